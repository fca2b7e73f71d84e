"""Checks quantiles on the traffic of a company against exact ones, and measures their CPU time.

Each query runs by scan, and as written. It then uses rollups if the store has them for its step,
which by default is true only for hours. "First" is the first query of a new process, and "again"
repeats it with the result caches off. Runs on Linux.

--dir keeps the data, as for `company.py`. The exit status is 1 if a quantile is missing or off by
more than 2.5%, or if a query takes more than 1.5 times the CPU time of --before.
"""

import argparse
import json
import math
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import zstandard

from company_corpus import PODS_FILE, ROWS_FILE, Corpus
from company_cost import QueryCosts, median_costs
from company_takt import CompanyStore
from company_twins import group_of
from dataset import SECOND
from report import Report, ratio
from takt import BenchmarkError, Binary, Json, executable, interrupt_on_signals, url

MAX_ERROR, MAX_CPU_RATIO = 0.025, 1.5
STATUS_CODE = "http.response.status_code"


class Span(NamedTuple):
    start: int
    service: str
    name: str
    kind: str
    is_root: bool
    seconds: float
    status_code: int | None


class Quantiles(NamedTuple):
    name: str
    filter: str
    function: str
    step: str
    """Seconds, or the name of a fact of the corpus."""
    group: Callable[[Span], tuple[str, ...] | None]
    """Returns the values that the query groups a span by, or None if the span does not match."""
    value: Callable[[Span], float | None] = lambda span: span.seconds


QUERIES = [
    Quantiles("all spans", "true", "quantile_over_time(duration, .5, .99)", "60", lambda _: ()),
    Quantiles(
        "roots",
        "nestedSetParent < 0",
        "quantile_over_time(duration, .9)",
        "$step64",
        lambda span: () if span.is_root else None,
    ),
    Quantiles(
        "one service by name",
        'resource.service.name = "payment-api" && kind = server',
        "quantile_over_time(duration, .99) by (name)",
        "60",
        lambda span: (span.name,) if (span.service, span.kind) == ("payment-api", "server") else None,
    ),
    Quantiles(
        "servers by service",
        "kind = server",
        "quantile_over_time(duration, .5, .95, .99) by (resource.service.name)",
        "600",
        lambda span: (span.service,) if span.kind == "server" else None,
    ),
    Quantiles(
        "all spans by service",
        "true",
        "quantile_over_time(duration, .99) by (resource.service.name)",
        "180",
        lambda span: (span.service,),
    ),
    Quantiles("all spans by hour", "true", "quantile_over_time(duration, .5, .99)", "3600", lambda _: ()),
    Quantiles(
        "services by hour",
        "true",
        "quantile_over_time(duration, .99) by (resource.service.name)",
        "3600",
        lambda span: (span.service,),
    ),
    Quantiles(
        "an attribute by service",
        "true",
        f"quantile_over_time(span.{STATUS_CODE}, .99) by (resource.service.name)",
        "600",
        lambda span: (span.service,),
        lambda span: span.status_code,
    ),
]

type Key = tuple[tuple[object, ...], int]
"""A group, and the end of a step in Unix seconds."""


def read_spans(corpus: Corpus) -> Iterator[Span]:
    pods = map(json.loads, (corpus.directory / PODS_FILE).read_text().splitlines())
    services = {number: resource["service.name"] for number, resource in pods}

    with zstandard.open(corpus.directory / ROWS_FILE, "rt") as file:
        for line in file:
            rows: list[list[Any]] = json.loads(f"[{line}]")
            for start, pod, _, _, parent, _, name, kind, nanoseconds, _, _, attributes, *_ in rows:
                code = attributes.get(STATUS_CODE)
                number = code if isinstance(code, int) else None
                yield Span(start, services[pod], name, kind, not parent, nanoseconds / SECOND, number)


def sorted_values(query: Quantiles, spans: list[Span], corpus: Corpus) -> dict[Key, list[float]]:
    step = int(corpus.substitute(query.step))
    values: defaultdict[Key, list[float]] = defaultdict(list)
    for span in spans:
        group, value = query.group(span), query.value(span)
        if group is not None and value is not None:
            values[group, -(-span.start // (step * SECOND)) * step].append(value)
    return {key: sorted(of_step) for key, of_step in values.items()}


def largest_error(body: Json, values: dict[Key, list[float]], end: int) -> float:
    """Returns the largest relative error of a sample. It is infinite if one is missing or extra."""
    largest, seen = 0.0, set()
    for series in body.get("series", []):
        fraction = next(it["value"]["doubleValue"] for it in series["labels"] if it["key"] == "p")
        for sample in series["samples"]:
            key = group_of(series), int(sample["timestampMs"]) // 1000
            if key not in values:
                return math.inf

            seen.add(key)
            exact = values[key][math.ceil(round(fraction * len(values[key]), 6)) - 1]
            difference = abs(sample.get("value", 0) - exact)
            largest = max(largest, difference / exact if exact else difference)
    return largest if all(key in seen for key in values if key[1] <= end) else math.inf


def measure(stores: list[CompanyStore], path: str, runs: int) -> tuple[list[QueryCosts], Json]:
    """Returns the costs in each store, and the response of the first. The stores take turns."""
    rounds = [[store.run_twice(path, None) for store in stores] for _ in range(runs)]
    reply = rounds[0][0][0]
    if reply.problem:
        raise BenchmarkError(reply.problem)

    by_store = zip(*rounds, strict=True)
    costs = [median_costs([QueryCosts(first.cost, again.cost) for first, again in it]) for it in by_store]
    return costs, reply.body


def compare(report: Report, what: str, cpu_seconds: list[float]) -> str:
    """Describes the CPU time of each store, and checks their ratio if there are two."""
    times = " / ".join(f"{it * 1e3:.1f}" for it in cpu_seconds) + " ms"
    if len(cpu_seconds) < 2:
        return times
    return f"{times} ({report.at_most(what, cpu_seconds[0] / cpu_seconds[1], MAX_CPU_RATIO, ratio)})"


def run(arguments: argparse.Namespace, report: Report) -> None:
    corpus = Corpus(arguments.dir.resolve(), arguments.spans, 60 * arguments.minutes)
    binaries = {"takt": arguments.takt} | ({"before": arguments.before} if arguments.before else {})
    stores = [
        CompanyStore(Binary(file, {"server.max_memory": "4GiB"}), corpus, is_sampled=False, is_fresh=False, name=name)
        for name, file in binaries.items()
    ]
    spans = list(read_spans(corpus))
    report.section("Largest errors and CPU times")

    for query in QUERIES:
        values = sorted_values(query, spans, corpus)
        filters = {"scan": f"{query.filter} && span.absent = nil"}
        if "(duration" in query.function:
            filters["as written"] = query.filter

        for source, span_filter in filters.items():
            traceql = f"{{ {span_filter} }} | {query.function}"
            start, end, step = corpus.facts["start"], corpus.facts["end"], corpus.substitute(query.step)
            path = url("/api/metrics/query_range", q=traceql, start=start, end=end, step=step)
            costs, body = measure(stores, path, arguments.runs)

            name = f"{query.name}, {source}"
            error = report.at_most(f"{name}: error", largest_error(body, values, end), MAX_ERROR, "{:.2%}".format)
            first = compare(report, f"{name}: first", [it.first.cpu_seconds for it in costs])
            again = compare(report, f"{name}: again", [it.repeated.cpu_seconds for it in costs])
            print(f"{name:36} error {error}; first {first}; again {again}", flush=True)


def main() -> int:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser("bench-quantiles", description=__doc__, formatter_class=formatter)
    add = parser.add_argument
    add("--takt", type=executable, required=True, metavar="BINARY", help="binary to measure")
    add("--before", type=executable, metavar="BINARY", help="binary to compare with, which gets its own store")
    add("--dir", type=Path, required=True, help="directory for one corpus and its stores")
    add("--spans", type=int, default=1_600_000, metavar="N", help="size of the corpus (default: 1600000)")
    add("--minutes", type=int, default=180, metavar="N", help="period of the corpus (default: 180)")
    add("--runs", type=int, default=3, metavar="N", help="new processes for each query (default: 3)")

    interrupt_on_signals()
    report = Report()
    try:
        run(parser.parse_args(), report)
    except BenchmarkError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130

    report.print_failures()
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
