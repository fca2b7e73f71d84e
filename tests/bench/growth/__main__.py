"""Measures whether the cost of a query depends on what it touches or on what is stored. Runs on Linux.

steps:
  fill      sends the data set to a new store; reports CPU time, peak memory and stored bytes
  query     runs each query in a new process, over an S3 server with 20 ms of latency; checks results and limits
  services  like `query`, for the requests of the console's Services page and service map over 24 hours
  growth    compares the queries on a tenth of the traces with the queries on all of them
  price     compares stored bytes, CPU time and repeated queries with the binary in --before, filling in turns
  scans     compares first scans of 1.8 million shop spans with DuckDB
  dashboards
            compares ten everyday queries on the store of `scans` with ClickHouse
  rollups   measures what dashboards read from 36 million shop spans, over 6 hours and over 14 days; not part of `all`
  incidents measures what the incidents of 24 hours read from 100 million shop spans; not part of `all`
  simulate  runs `query` with a catalogue and indexes that are extended to --simulated-traces; not part of `all`
  differences
            times the first ranking of differences in 100 million spans, and compare() against --before if that
            is set; not part of `all`
  all       runs query, services, growth for both data sets, scans, dashboards, and price if --before is set

Stores are kept in --dir, and a step fills the stores that are missing. `all` also replaces the stores that a
different build has filled. The exit status is 1 if a result is wrong or a limit is exceeded.
"""

import argparse
import io
import json
import sys
from pathlib import Path

from compare import Price, print_growth, print_price
from dashboards import compare_dashboards
from differences import measure_first_ranking, measure_speedup
from fill import FillOptions, Store, fill, print_fill
from measure import Measurement, QueryOptions, measure_all, measure_each, print_queries
from report import Report
from rollups import INCIDENT_TRACES, QUERIES_BY_DATASET, ROLLUP_TRACES, measure_incidents, measure_rollups
from scans import SCAN_TRACES, compare_scans
from services import service_queries
from simulate import simulate
from slow_s3 import Bucket
from takt import BenchmarkError, Binary, executable, interrupt_on_signals

DEFAULT_TRACES = {"two-span": 100_000_000, "shop": 10 * SCAN_TRACES}
# Each of these is about 100 million spans.
DIFFERENCES_TRACES = {"two-span": 50_000_000, "shop": 5_560_000}
PRICE_TRACES = {"two-span": 5_000_000, "shop": 300_000}
STEPS = [
    "fill",
    "query",
    "services",
    "growth",
    "price",
    "scans",
    "dashboards",
    "rollups",
    "incidents",
    "simulate",
    "differences",
    "all",
]


def count(text: str) -> int:
    """Parses a positive number such as `3000`, `100k`, `2.5M` or `10G`."""
    value = round(float(text.replace("k", "e3").replace("M", "e6").replace("G", "e9")))
    if value < 1:
        raise ValueError(text)
    return value


def setting(text: str) -> tuple[str, object]:
    key, value = text.split("=", 1)
    try:
        return key, json.loads(value)
    except json.JSONDecodeError:
        return key, value


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("bench-growth", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    add = parser.add_argument
    add("step", nargs="?", default="all", choices=STEPS)
    add("--takt", type=executable, required=True, metavar="BINARY", help="binary to measure")
    add("--before", type=executable, metavar="BINARY", help="earlier binary, for `price` and `differences`")
    add("--dir", type=Path, required=True, help="directory for the stores")
    add("--data", choices=DEFAULT_TRACES, default="two-span", help="data set of a single step (default: two-span)")
    add("--traces", type=count, metavar="N", help="traces of that data set (default: 100M two-span, 1020k shop)")
    add("--set", type=setting, action="append", default=[], metavar="KEY=VALUE", help="configures --takt; repeatable")
    add = parser.add_argument_group("filling").add_argument
    add("--refill", action="store_true", help="replaces the stores that the step uses")
    add("--max-backlog", type=int, metavar="BLOCKS", help="pauses sending while more blocks wait for compaction")
    add("--cycle", type=count, default=5, metavar="SECONDS", help="`compaction.cycle` (default: 5)")
    add("--quiet-cycles", type=count, default=4, metavar="N", help="idle cycles that end maintenance (default: 4)")
    add("--age", type=int, default=0, metavar="MINUTES", help="age of the newest spans (default: under a minute)")
    add = parser.add_argument_group("querying").add_argument
    add("--only", default="", metavar="REGEX", help="selects queries by name, except in `scans` and `dashboards`")
    add("--repeats", type=int, default=5, metavar="N", help="runs for each median (default: 5)")
    add("--simulated-traces", type=count, default="10G", metavar="N", help="total for `simulate` (default: 10G)")
    add("--verbose", action="store_true", help="prints every S3 request with its range and chain depth")
    arguments = parser.parse_args()
    if arguments.step == "price" and not arguments.before:
        parser.error("`price` needs --before")
    if arguments.step == "simulate" and arguments.data != "two-span":
        parser.error("`simulate` supports only --data two-span")
    if arguments.step == "simulate" and arguments.simulated_traces <= (arguments.traces or DEFAULT_TRACES["two-span"]):
        parser.error("--simulated-traces must be greater than --traces")
    return arguments


class Benchmark:
    """Fills and measures each store at most once."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments, self.report = arguments, Report()
        self.binary = Binary(arguments.takt, dict(arguments.set))
        self.fill_options = FillOptions(arguments.cycle, arguments.quiet_cycles, arguments.age, arguments.max_backlog)
        self.query_options = QueryOptions(arguments.only, arguments.repeats, arguments.verbose)
        self.stores: dict[Path, Store] = {}
        self.measurements: dict[Store, list[Measurement]] = {}

    def store(self, binary: Binary, data: str, traces: int, *, refill: bool = False) -> Store:
        is_current = binary is self.binary
        directory = self.arguments.dir.resolve() / f"{data}-{traces}{'' if is_current else '-before'}"
        if refill or directory not in self.stores:
            kept = None if refill else self.kept_store(binary, directory)
            store = kept or fill(binary, directory, data, traces, self.fill_options)
            print_fill(store, self.report if is_current else Report())
            self.stores[directory] = store
        return self.stores[directory]

    def kept_store(self, binary: Binary, directory: Path) -> Store | None:
        if self.arguments.refill or self.arguments.step == "fill" or not (directory / "fill.json").exists():
            return None
        store = Store(directory)
        if store.record.binary_digest != binary.digest:
            if self.arguments.step == "all":
                return None
            print(f"\nNote: a different build filled {directory}. Use --refill to replace it.")
        return store

    def query(self, binary: Binary, store: Store, check_limits: bool = False) -> list[Measurement]:
        if store not in self.measurements:
            self.measurements[store] = measure_all(binary, store, Bucket(store.objects), self.query_options)
            # The failures of an earlier binary are shown, but do not fail the benchmark.
            report = self.report if binary is self.binary else Report()
            print_queries(store.directory.name, self.measurements[store], report, check_limits)
        return self.measurements[store]

    def services(self, store: Store) -> None:
        queries = service_queries(store.dataset)
        measurements = measure_each(self.binary, store, Bucket(store.objects), queries, self.query_options)
        print_queries(f"services, {store.directory.name}", measurements, self.report, check_limits=True)

    def growth(self, data: str, traces: int) -> None:
        small, large = (self.query(self.binary, self.store(self.binary, data, size)) for size in (traces // 10, traces))
        print_growth(data, small, large, self.report)

    def price(self, data: str, traces: int) -> None:
        before = Binary(self.arguments.before, {})
        old: list[Price] = []
        new: list[Price] = []
        for _ in range(max(1, self.arguments.repeats)):
            old.append(Price.of(self.store(before, data, traces, refill=True)))
            new.append(Price.of(self.store(self.binary, data, traces, refill=True)))
        old_queries, new_queries = (self.query(it, self.store(it, data, traces)) for it in (before, self.binary))
        print_price(old, old_queries, new, new_queries, self.report)

    def differences(self, data: str, traces: int) -> None:
        store, runs = self.store(self.binary, data, traces), max(1, self.arguments.repeats)
        measure_first_ranking(self.binary, store, runs, self.report)
        if self.arguments.before:
            before = Binary(self.arguments.before, {})
            measure_speedup(before, self.store(before, data, traces), self.binary, store, runs, self.report)

    def run(self) -> None:
        step, data = self.arguments.step, self.arguments.data
        sizes = DEFAULT_TRACES | ({data: self.arguments.traces} if self.arguments.traces else {})
        if step == "fill":
            self.store(self.binary, data, sizes[data])
        if step in ("query", "all"):
            self.query(self.binary, self.store(self.binary, data, sizes[data]), check_limits=True)
        if step in ("services", "all"):
            self.services(self.store(self.binary, data, sizes[data]))
        if step in ("growth", "all"):
            for name in DEFAULT_TRACES if step == "all" else [data]:
                self.growth(name, sizes[name])
        for name, compare in (("scans", compare_scans), ("dashboards", compare_dashboards)):
            if step in (name, "all"):
                traces = self.arguments.traces if step == name and self.arguments.traces else SCAN_TRACES
                store = self.store(self.binary, "shop", traces)
                compare(self.binary, store, max(1, self.arguments.repeats), self.report)
        if step == "rollups":
            for name in QUERIES_BY_DATASET:
                store = self.store(self.binary, name, self.arguments.traces or ROLLUP_TRACES)
                measure_rollups(self.binary, store, self.report)
        if step == "incidents":
            store = self.store(self.binary, "shop-24h", self.arguments.traces or INCIDENT_TRACES)
            measure_incidents(self.binary, store, self.report)
        if step == "simulate":
            store = self.store(self.binary, data, sizes[data])
            simulate(self.binary, store, self.arguments.simulated_traces, self.query_options, self.report)
        if step == "differences":
            self.differences(data, self.arguments.traces or DIFFERENCES_TRACES[data])
        if step in ("price", "all") and self.arguments.before:
            self.price(data, self.arguments.traces or PRICE_TRACES[data])


def main() -> int:
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    interrupt_on_signals()
    benchmark = Benchmark(parse_arguments())
    try:
        benchmark.run()
    except BenchmarkError as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130
    benchmark.report.print_failures()
    return 1 if benchmark.report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
