"""The kinds of queries in the company benchmark.

Each query has a request to Takt, a twin in SQL, and a way to compare their results. In requests
and in SQL, `$name` stands for a value from the corpus's `facts.json`.
"""

import base64
import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from takt import Json

ROOT, ERROR = "parent = ''", "status = 'error'"

type Row = tuple[object, ...]


class Query(NamedTuple):
    name: str
    path: str
    """Relative to `/api/`."""
    params: Mapping[str, object]
    """`start` and `end` default to the whole period."""
    sql: str = ""
    """The timed statement, which a ClickHouse user would write. Empty if the query has no twin."""
    check: str = ""
    """An untimed statement that returns the expected rows. It can cost more than `sql`."""
    rows: Callable[[Json, Json], Iterable[Row]] | None = None
    """Converts Takt's response and the corpus's facts to the rows of `check`, in any order."""

    def without_rollups(self) -> Query:
        """Adds a condition to a metrics query that every span passes, but no rollup can test."""
        if not self.path.startswith("metrics/"):
            return self
        traceql = str(self.params["q"]).replace("}", " && span.absent = nil }", 1)
        return self._replace(params={**self.params, "q": traceql})


def text(any_value: Json) -> str:
    """Formats an OTLP `AnyValue` as ClickHouse stores it."""
    value = next(iter(any_value.values()))
    return str(value).lower() if isinstance(value, bool) else str(value)


def group_of(series: Json) -> Row:
    """Returns the values that a series is grouped by. A bucket becomes its power of two."""
    labels = {label["key"]: text(label["value"]) for label in series["labels"]}
    return tuple(
        round(math.log2(float(value) * 1e9)) if key == "__bucket" else value
        for key, value in labels.items()
        if key not in ("__name__", "p")
    )


def metric(
    name: str, traceql: str, where: str, by: Sequence[str] = (), step: str = "$step64", value: str = "count()"
) -> Query:
    """Compares every series and step. Quantiles are estimates, so only their presence is compared.

    Drilldown divides the range into 64 steps (24 for a histogram), and Explore into about 240.
    Dashboards often use 60 seconds.
    """
    is_quantile = "quantile" in traceql

    def rows(body: Json, facts: Json) -> Iterator[Row]:
        scale = int(facts.get(step.removeprefix("$"), step)) if "rate()" in traceql else 1
        for series in body.get("series", []):
            group = group_of(series)
            for sample in series["samples"]:
                if (number := float(sample.get("value", 0))) > 0:
                    yield *group, int(sample["timestampMs"]) // 1000, 1 if is_quantile else round(number * scale)

    # Takt's steps exclude their start and include their end.
    keys = ", ".join([*by, f"(intDiv(toUnixTimestamp64Nano(ts) - 1, {step} * 1000000000) + 1) * {step}"])
    source = f"FROM spans WHERE {where} GROUP BY ALL"
    sql = f"SELECT {keys}, {value} {source}"
    check = f"SELECT {keys}, min(1) {source}" if is_quantile else sql
    return Query(name, "metrics/query_range", {"q": traceql, "step": step}, sql, check, rows)


def search(name: str, traceql: str, where: str, having: str = "1", show: str = "name", limit: int = 20) -> Query:
    """Compares the newest traces and their numbers of matching spans.

    The timed statement ranks traces by their matching spans, and returns no trace summaries.
    """

    def rows(body: Json, _facts: Json) -> Iterator[Row]:
        for found in body.get("traces", []):
            yield found["traceID"].zfill(32), sum(span_set["matched"] for span_set in found["spanSets"])

    matches = f"SELECT trace, count() n, max(ts) t, any(({show})) FROM spans WHERE {where} GROUP BY trace"
    matches += f" HAVING {having}"
    starts = "SELECT trace, min(ts) start FROM spans GROUP BY trace"
    sql = f"{matches} ORDER BY t DESC LIMIT {limit}"
    check = f"SELECT trace, n FROM ({starts}) s JOIN ({matches}) m USING trace ORDER BY s.start DESC LIMIT {limit}"
    return Query(name, "search", {"q": traceql, "limit": limit}, sql, check, rows)


def comparison(name: str, traceql: str, where: str, selection: str) -> Query:
    """Compares how many spans of the selection and of the baseline have each span attribute."""

    def rows(body: Json, _facts: Json) -> Iterator[Row]:
        for series in body["series"]:
            labels = {label["key"]: label["value"] for label in series["labels"]}
            series_type = text(labels["__meta_type"]) if "__meta_type" in labels else ""
            total = sum(sample.get("value", 0) for sample in series.get("samples", []))
            if series_type.endswith("_total") and total:
                yield from ((series_type, key, round(total)) for key in labels if key.startswith("span."))

    side = f"if({selection}, 'selection_total', 'baseline_total') side"
    sql = f"""SELECT {side}, pair.1 key, pair.2 value, count() n
        FROM spans ARRAY JOIN mapConcat(attrs, resource) AS pair
        WHERE {where} GROUP BY ALL ORDER BY n DESC LIMIT 10 BY side, key"""
    check = f"SELECT {side}, 'span.' || arrayJoin(mapKeys(attrs)), count() FROM spans WHERE {where} GROUP BY ALL"
    return Query(name, "metrics/query_range", {"q": traceql, "step": "$seconds"}, sql, check, rows)


def tag_names(name: str, traceql: str, where: str) -> Query:
    """Compares the keys of the span attributes."""

    def rows(body: Json, _facts: Json) -> list[Row]:
        return [(tag,) for scope in body["scopes"] for tag in scope["tags"]]

    sql = f"SELECT DISTINCT arrayJoin(mapKeys(attrs)) FROM spans WHERE {where}"
    return Query(name, "v2/search/tags", {"q": traceql, "scope": "span"}, sql, sql, rows)


def tag_values(name: str, tag: str, traceql: str, value: str, where: str) -> Query:
    """Compares the values of `tag` with those of the SQL expression `value`."""

    def rows(body: Json, _facts: Json) -> list[Row]:
        return [(found["value"],) for found in body.get("tagValues", [])]

    sql = f"SELECT DISTINCT {value} v FROM spans WHERE {where} AND v != ''"
    return Query(name, f"v2/search/tag/{tag}/values", {"q": traceql}, sql, sql, rows)


def trace(name: str, trace_id: str) -> Query:
    """Compares the ID, the name and the number of attributes of each span."""

    def rows(body: Json, _facts: Json) -> Iterator[Row]:
        for resource in body["trace"]["resourceSpans"]:
            for scope in resource["scopeSpans"]:
                for span in scope["spans"]:
                    yield base64.b64decode(span["spanId"]).hex(), span["name"], len(span.get("attributes", []))

    source = f"FROM spans WHERE trace = '{trace_id}'"
    sql, check = f"SELECT * {source}", f"SELECT span, name, length(attrs) {source}"
    return Query(name, f"v2/traces/{trace_id}", {}, sql, check, rows)
