"""Compares the first scans of a new Takt process with DuckDB, on the same local Parquet files."""

import os
import statistics
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import duckdb

from dataset import SECOND, Dataset
from fill import Store
from queries import BY_SERVICE, Result, decode_series, find_problem, sample_key
from report import Report, milliseconds, print_table, ratio
from takt import Binary, Json, Response, Settings, running, url

# 34 repetitions of the shop corpus, which have 1.8 million spans.
SCAN_TRACES = 102_000
USER_ID = "u-0000012"
# The steps are not whole minutes, so that Takt cannot use precomputed aggregates.
RATE_STEP, HISTOGRAM_STEP = 59, 3599


@dataclass(frozen=True)
class Scan:
    name: str
    path: str
    decode: Callable[[Json], Result]
    sql: str
    """Reads the files in the parameter `$files`. The last column is a value, and the other columns identify it."""
    key: Callable[..., str]


def decode_matches(body: Json) -> Result:
    """Returns the number of matching spans in each trace."""
    traces = body.get("traces", [])
    return {trace["traceID"].zfill(32): sum(spans["matched"] for spans in trace["spanSets"]) for trace in traces}


def scans(dataset: Dataset) -> list[Scan]:
    def metrics(function: str, step: int) -> str:
        traceql = f"{{ }} | {function} {BY_SERVICE} with (exemplars=false)"
        return url("/api/metrics/query_range", q=traceql, start=dataset.start, end=dataset.end, step=step)

    def series(step: int) -> str:
        return f'"resource.service.name", (start_time_unix_nano + {step * SECOND - 1}) // {step * SECOND} * {step}'

    return [
        Scan(
            f"rate by service, step {RATE_STEP} s",
            metrics("rate()", RATE_STEP),
            decode_series,
            f"select {series(RATE_STEP)}, count(*) / {RATE_STEP} from read_parquet($files) group by all",
            sample_key,
        ),
        Scan(
            "duration histogram by service",
            metrics("histogram_over_time(duration)", HISTOGRAM_STEP),
            decode_series,
            f"""select {series(HISTOGRAM_STEP)}, ceil(log2(duration_nano))::int, count(*)
                from read_parquet($files) where duration_nano >= 2 group by all""",
            sample_key,
        ),
        # The limit is above the number of matches, so neither engine can stop early.
        Scan(
            "search by user ID",
            url("/api/search", q=f'{{ span.app.user_id = "{USER_ID}" }}', limit=dataset.traces // 100),
            decode_matches,
            f"""select trace_id, count(*) from read_parquet($files)
                where "span.app.user_id" = '{USER_ID}' group by all""",
            bytes.hex,
        ),
    ]


def run_duckdb(scan: Scan, files: list[str], threads: int) -> tuple[float, list[Any]]:
    """Uses a new database, which has nothing cached."""
    with duckdb.connect(config={"threads": threads, "autoinstall_known_extensions": False}) as database:
        started = time.monotonic()
        rows = database.execute(scan.sql, {"files": files}).fetchall()
        return time.monotonic() - started, rows


def run_takt(scan: Scan, binary: Binary, store: Store, threads: int) -> Response:
    settings: Settings = {"storage.local.path": str(store.objects), "storage.read_only": True, "query.workers": threads}
    with (
        tempfile.TemporaryDirectory(dir=store.directory, prefix="scan-") as directory,
        running(binary, Path(directory), settings) as takt,
    ):
        return takt.get(scan.path)


def compare_scans(binary: Binary, store: Store, runs: int, report: Report) -> None:
    """Both engines use every CPU that this process may use. They take turns, so that other load affects both."""
    threads = len(os.sched_getaffinity(0))
    files = sorted(map(str, store.objects.glob("*/*/data.parquet")))
    report.section(f"First scans of {store.dataset.spans:,} spans in {len(files)} blocks, {threads} threads")
    rows = []
    for scan in scans(store.dataset):
        # This run also loads the columns into the page cache.
        _, reference = run_duckdb(scan, files, threads)
        expected = {scan.key(*key): value for *key, value in reference}
        responses, duckdb_times = [], []
        for _ in range(runs):
            responses.append(run_takt(scan, binary, store, threads))
            duckdb_times.append(run_duckdb(scan, files, threads)[0])
        problems = (find_problem(response, scan.decode, expected) for response in responses)
        if problem := next(filter(None, problems), None if expected else "DuckDB found nothing"):
            report.fail(f"{scan.name}: {problem}")
        ours, theirs = statistics.median(it.seconds for it in responses), statistics.median(duckdb_times)
        cell = report.at_most(f"{scan.name}: time relative to DuckDB", ours / theirs, 1, ratio)
        rows.append([scan.name, "FAIL" if problem else "equal", milliseconds(ours), milliseconds(theirs), cell])
    print_table([f"query (median of {runs})", "results", "Takt", f"DuckDB {duckdb.__version__}", "ratio"], rows)
