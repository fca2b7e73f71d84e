"""Runs everyday queries on the traffic of a company with 300 services, in Takt and in ClickHouse.

"First" is the first query of a new process, without its startup. "Again" repeats that query with
the result caches off. Takt also receives the retried batches. ClickHouse receives each span once,
so its results are the expected ones. Runs on Linux.

--dir keeps the data, so a second run only queries. Delete its subdirectory `takt` to fill Takt
again. Delete the whole directory after a day, because the data must be recent.

The exit status is 1 if:
  - a result is an error, is partial or differs from ClickHouse's;
  - a first query takes both 10 ms and 15% longer than in ClickHouse; or
  - by geometric mean, Takt is less than 3 times as fast for first queries, or 5 times for
    repeated ones.

With --allow, ClickHouse only checks the results, on the visible spans. A first query may then take
twice the CPU time of an unrestricted one that uses no rollups, plus 50 ms.
"""

import argparse
import re
import runpy
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from statistics import geometric_mean, median

from company_clickhouse import CompanyClickHouse, visibility_settings
from company_corpus import Corpus
from company_cost import QueryCosts, median_costs
from company_takt import CompanyStore, Reply
from company_twins import Query, Row
from report import MB, Report, mebibytes, milliseconds, ratio
from takt import BenchmarkError, Binary, executable, interrupt_on_signals, url

MIN_MEAN_FIRST_SPEEDUP, MIN_MEAN_REPEATED_SPEEDUP = 3, 5
# A first query counts as slower than ClickHouse's only if its time exceeds each of these margins.
NOISE_RATIO, NOISE_SECONDS = 1.15, 0.01
MAX_RESTRICTED_CPU_RATIO, MAX_RESTRICTED_EXTRA_SECONDS = 2, 0.05
NAME_WIDTH, CELL_WIDTH, MAX_NOTE_LENGTH = 32, 15, 250


@dataclass(frozen=True)
class Column:
    title: str
    value: Callable[[QueryCosts], float]
    decimals: int = 0


FIRST = Column("first, ms", lambda costs: costs.first.seconds * 1e3)
REPEATED = Column("again, ms", lambda costs: costs.repeated.seconds * 1e3)
TIME_COLUMNS = [
    FIRST,
    REPEATED,
    Column("first, CPU ms", lambda costs: costs.first.cpu_seconds * 1e3),
    Column("again, CPU ms", lambda costs: costs.repeated.cpu_seconds * 1e3),
]
COLUMNS = [*TIME_COLUMNS, Column("first, MB read", lambda costs: costs.first.bytes_read / MB, decimals=1)]


@dataclass
class Measurement:
    """The medians of one query."""

    query: Query
    takt: QueryCosts
    peak_memory: float
    """Takt's peak resident memory after the first query."""
    problem: str
    """Describes an error, a partial result or a difference. Empty if there is none."""
    note: str
    clickhouse: QueryCosts | None = None
    unrestricted: QueryCosts | None = None
    """Under a label policy, the costs without that policy and without rollups."""


@dataclass(frozen=True)
class Comparison:
    """The costs of a query for which both engines return the same result."""

    name: str
    takt: QueryCosts
    clickhouse: QueryCosts

    def speedup(self, column: Column) -> float:
        return column.value(self.clickhouse) / column.value(self.takt)


def parse_arguments() -> argparse.Namespace:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser("bench-company", description=__doc__, formatter_class=formatter)
    add = parser.add_argument
    add("--takt", type=executable, required=True, metavar="BINARY", help="binary to measure")
    add("--dir", type=Path, required=True, help="directory for one corpus and its stores")
    add("--memory", default="4GiB", metavar="SIZE", help="Takt's `server.max_memory` (default: 4GiB)")

    add = parser.add_argument_group("filling").add_argument
    add("--spans", type=int, default=1_600_000, metavar="N", help="size of the corpus (default: 1600000)")
    add("--minutes", type=int, default=180, metavar="N", help="period of the corpus; shorter is busier (default: 180)")
    add(
        "--sampling",
        action="store_true",
        help="uses a second store that keeps errors, slow traces and a tenth of the rest; skips ClickHouse",
    )
    add(
        "--fresh",
        action="store_true",
        help="uses a second store that is not merged or indexed yet, like the newest minutes, and checks "
        "only the results; try --minutes 5",
    )

    add = parser.add_argument_group("querying").add_argument
    default_queries = Path(__file__).with_name("company_queries.py")
    add("--queries", type=Path, default=default_queries, metavar="FILE", help="Python file that defines QUERIES")
    add("--only", default="", metavar="REGEX", help="selects queries by name")
    add("--runs", type=int, default=3, metavar="N", help="new processes for each query (default: 3)")
    add("--keep-times", action="store_true", help="reuses ClickHouse's times from the last run")
    add("--no-clickhouse", action="store_true", help="measures only Takt")
    add("--allow", metavar="SELECTOR", help='queries as a reader with this label policy: {resource.KEY="VALUE"}')
    return parser.parse_args()


def print_corpus(corpus: Corpus) -> None:
    facts = corpus.facts
    size = f"{corpus.spans:,} spans in {facts['traces']:,} traces over {facts['seconds'] // 60} minutes"
    print(f"{size}, {facts['otlp_bytes'] / corpus.spans:.0f} bytes of OTLP per span", flush=True)


def print_takt_fill(store: CompanyStore) -> None:
    record, spans = store.fill_record, store.corpus.spans
    stages = ", ".join(
        f"{stage} {record[stage]['cpu_seconds'] * 1e6 / spans:.1f} and {mebibytes(record[stage]['peak_memory'])}"
        for stage in ("ingest", "compact")
    )
    stored = f"{record['stored_bytes'] / spans:.1f} bytes per span"
    print(f"Takt: {stored}; CPU-seconds per million spans and peak memory: {stages}", flush=True)


def print_clickhouse_fill(clickhouse: CompanyClickHouse) -> None:
    record, spans = clickhouse.fill_record, clickhouse.corpus.spans
    stored = f"{record['stored_bytes'] / spans:.1f} bytes per span"
    print(f"ClickHouse: {stored}; {record['cpu_seconds'] * 1e6 / spans:.1f} CPU-seconds per million spans, from JSON")


def print_line(name: str, cells: list[str], memory: str, note: str = "") -> None:
    """Prints a line of the table at once, because the whole table takes minutes."""
    columns = "".join(cell.rjust(CELL_WIDTH) for cell in cells)
    print(f"{name:{NAME_WIDTH}}{columns}{memory:>10}  {note[:MAX_NOTE_LENGTH]}".rstrip(), flush=True)


def print_measurement(measurement: Measurement) -> None:
    reference = measurement.clickhouse or measurement.unrestricted
    engines = [costs for costs in (measurement.takt, reference) if costs is not None]
    cells = [" /".join(f"{column.value(costs):6.{column.decimals}f}" for costs in engines) for column in COLUMNS]
    note = f"{measurement.problem} {measurement.note}".strip()
    print_line(measurement.query.name, cells, f"{measurement.peak_memory / (1 << 20):.0f}", note)


def print_speedups(comparisons: list[Comparison]) -> None:
    for column in TIME_COLUMNS:
        speedups = [comparison.speedup(column) for comparison in comparisons]
        summary = f"x{ratio(geometric_mean(speedups))} (worst {ratio(min(speedups))})"
        losses = sum(speedup < 1 for speedup in speedups)
        print(f"ClickHouse over Takt, {column.title}: {summary}; Takt loses {losses} of {len(speedups)}")


def check_speed(comparisons: list[Comparison], report: Report) -> None:
    for column, target in ((FIRST, MIN_MEAN_FIRST_SPEEDUP), (REPEATED, MIN_MEAN_REPEATED_SPEEDUP)):
        speedup = geometric_mean(comparison.speedup(column) for comparison in comparisons)
        report.at_least(f"mean speedup ({column.title})", speedup, target, ratio)

    for comparison in comparisons:
        reference = comparison.clickhouse.first.seconds
        limit = max(reference + NOISE_SECONDS, reference * NOISE_RATIO)
        report.at_most(f"{comparison.name}: first query", comparison.takt.first.seconds, limit, milliseconds)


def check_restricted_cpu(measurements: list[Measurement], report: Report) -> None:
    for measurement in measurements:
        if measurement.unrestricted is not None:
            reference = measurement.unrestricted.first.cpu_seconds
            limit = MAX_RESTRICTED_CPU_RATIO * reference + MAX_RESTRICTED_EXTRA_SECONDS
            used = measurement.takt.first.cpu_seconds
            report.at_most(f"{measurement.query.name}: CPU time", used, limit, milliseconds)


def check_results(measurements: list[Measurement], report: Report) -> None:
    # The table shows a problem of the incidents query, but other benchmarks check that query.
    failed = [it for it in measurements if it.problem and it.query.path != "incidents"]
    print(f"{len(failed)} results are errors, are partial or differ")
    for measurement in failed:
        report.fail(f"{measurement.query.name}: {measurement.problem.strip()[:MAX_NOTE_LENGTH]}")


def find_difference(rows: Iterable[Row], expected: list[tuple[str, ...]]) -> str:
    """Describes how Takt's rows differ from ClickHouse's sorted rows. Empty if they are equal."""
    actual = sorted(tuple(str(value) for value in row) for row in rows)
    if actual == expected:
        return ""
    examples = sorted(set(actual) ^ set(expected))[:2]
    return f"DIFFERS: {len(actual)} rows for {len(expected)}, such as {examples}"


def costs_of(runs: list[tuple[Reply, Reply]]) -> QueryCosts:
    return median_costs([QueryCosts(first.cost, repeated.cost) for first, repeated in runs])


class Benchmark:
    def __init__(self, arguments: argparse.Namespace) -> None:
        """Generates the corpus and fills the stores, if they are missing."""
        self.arguments = arguments
        self.corpus = Corpus(arguments.dir.resolve(), arguments.spans, 60 * arguments.minutes)
        print_corpus(self.corpus)

        binary = Binary(arguments.takt, {"server.max_memory": arguments.memory})
        self.store = CompanyStore(binary, self.corpus, is_sampled=arguments.sampling, is_fresh=arguments.fresh)
        print_takt_fill(self.store)
        self.token = self.store.create_token(arguments.allow) if arguments.allow else None

        self.clickhouse: CompanyClickHouse | None = None
        self.visibility = ""
        if not (arguments.no_clickhouse or arguments.sampling):
            self.visibility = f" {visibility_settings(arguments.allow)}" if arguments.allow else ""
            self.clickhouse = CompanyClickHouse(self.corpus)
            print_clickhouse_fill(self.clickhouse)

    def request_path(self, query: Query) -> str:
        templates: dict[str, object] = {"start": "$start", "end": "$end", **query.params}
        parameters = {key: self.corpus.substitute(str(value)) for key, value in templates.items()}
        return url(f"/api/{self.corpus.substitute(query.path)}", **parameters)

    def run_in_takt(self, query: Query, token: str | None) -> list[tuple[Reply, Reply]]:
        return [self.store.run_twice(self.request_path(query), token) for _ in range(self.arguments.runs)]

    def measure(self, query: Query) -> Measurement:
        runs = self.run_in_takt(query, self.token)
        measurement = Measurement(
            query=query,
            takt=costs_of(runs),
            peak_memory=median(first.peak_memory for first, _ in runs),
            problem=max(reply.problem for run in runs for reply in run),
            note=runs[0][0].warning,
        )
        # The console's pages have no way to avoid rollups.
        if self.token and query.sql:
            measurement.unrestricted = costs_of(self.run_in_takt(query.without_rollups(), None))
        if self.clickhouse is None or not query.sql or query.rows is None:
            return measurement

        if not self.token:
            sql = self.corpus.substitute(query.sql)
            measurement.clickhouse = self.clickhouse.measure(sql, self.arguments.runs, self.arguments.keep_times)
        expected = self.clickhouse.rows(self.corpus.substitute(query.check) + self.visibility)

        for reply in runs[0]:
            if reply.body and (difference := find_difference(query.rows(reply.body, self.corpus.facts), expected)):
                measurement.problem = f"{difference} {measurement.problem}"
                break
        if not measurement.problem:
            measurement.note = f"{len(expected)} equal rows {measurement.note}"
        return measurement

    def run(self, report: Report) -> None:
        queries: list[Query] = runpy.run_path(str(self.arguments.queries))["QUERIES"]
        report.section("Queries")
        title = "Restricted / unrestricted" if self.token else "Takt / ClickHouse"
        print_line(title, [column.title for column in COLUMNS], "peak MiB")
        measurements = []
        for query in queries:
            if re.search(self.arguments.only, query.name):
                measurements.append(self.measure(query))
                print_measurement(measurements[-1])

        comparisons = [
            Comparison(it.query.name, it.takt, it.clickhouse)
            for it in measurements
            if it.clickhouse is not None and not it.problem
        ]
        if comparisons:
            print_speedups(comparisons)
        check_results(measurements, report)
        check_restricted_cpu(measurements, report)
        # A fresh store has no target against ClickHouse. Compare it with the merged store.
        if comparisons and not self.arguments.fresh:
            check_speed(comparisons, report)


def main() -> int:
    interrupt_on_signals()
    report = Report()
    try:
        Benchmark(parse_arguments()).run(report)
    except BenchmarkError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130

    report.print_failures()
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
