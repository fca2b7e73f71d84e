"""The requests of the console's Services page and service map, with their limits and expected results."""

from collections import Counter

from dataset import SECOND, Dataset
from queries import DAY, Query, Result
from report import MB
from takt import Json, url

MAX_BYTES = 60 * MB
MAX_ROUND_TRIPS = 10
PERIODS = ("previous", "current")


def decode_requests(body: Json) -> Result:
    """Returns the requests and the errors of each service in both periods."""
    return {
        f"{measure} of {service['name']}, {period}": service[period][measure]
        for service in body["services"]
        for period in PERIODS
        if period in service
        for measure in ("requests", "errors")
    }


def count_requests(dataset: Dataset) -> Result:
    counts = Counter[str]()
    first = dataset.end - len(PERIODS) * DAY
    for spans in dataset.spans_since(first):
        # A period includes its end and excludes its start.
        periods = (spans.start - first * SECOND - 1) // (DAY * SECOND)
        for number, period in enumerate(PERIODS):
            for position, service in enumerate(dataset.services):
                rows = spans.is_request & (periods == number) & (spans.service == position)
                counts[f"requests of {service}, {period}"] += int(rows.sum())
                counts[f"errors of {service}, {period}"] += int((rows & spans.is_error).sum())
    return counts


def service_queries(dataset: Dataset) -> list[Query]:
    """Both pages compare the last day with the day before, so they read 48 hours."""
    expected = count_requests(dataset)

    def query(name: str, points: int) -> Query:
        path = url("/api/services", start=dataset.end - DAY, end=dataset.end, points=points)
        return Query(name, path, decode_requests, expected, MAX_BYTES, MAX_ROUND_TRIPS, is_fixed_size=False)

    return [query("services page, 24 h", 30), query("service map, 24 h", 0)]
