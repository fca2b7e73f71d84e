"""Compares the results and times of ten everyday queries on Takt and on ClickHouse, with the same shop spans."""

import os
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from statistics import geometric_mean, median

from clickhouse import ClickHouse, Rows
from dataset import SECOND, Dataset
from fill import Store
from queries import (
    BUCKETS,
    SEARCH_LIMIT,
    STEP,
    Result,
    decode_search,
    decode_series,
    find_problem,
    quantile,
    sample_key,
)
from report import Report, milliseconds, print_table, ratio
from scans import RATE_STEP, reading
from takt import Binary, Json, Response, url

MIN_SPEEDUP, MIN_MEAN_FIRST_SPEEDUP, MIN_MEAN_REPEATED_SPEEDUP = 1, 5, 8
MAX_BYTES_PER_SPAN = 3
STARTUP_SECONDS = 1
# Takt's steps exclude their start and include their end.
STEP_END = f"intDiv(toUnixTimestamp64Nano(start) + {STEP * SECOND - 1}, {STEP * SECOND}) * {STEP}"


@dataclass(frozen=True)
class Expression:
    """A filter or a field in both query languages."""

    traceql: str
    sql: str

    def __and__(self, other: Expression) -> Expression:
        return Expression(f"{self.traceql} && {other.traceql}", f"{self.sql} AND {other.sql}")


@dataclass(frozen=True)
class DashboardQuery:
    name: str
    traceql: str
    timed_sql: str
    """The statement that a ClickHouse user would write."""
    exact_sql: str
    """An untimed statement that follows Takt's rules for steps, buckets and the order of traces."""
    decode_exact: Callable[[Rows], Result]
    is_search: bool = False
    has_matches: bool = True

    def path(self, dataset: Dataset, step: int = STEP) -> str:
        if self.is_search:
            return url("/api/search", q=self.traceql, start=dataset.start, end=dataset.end, limit=SEARCH_LIMIT)
        return url("/api/metrics/query_range", q=self.traceql, start=dataset.start, end=dataset.end, step=step)


def counts(name: str, where: Expression, by: Expression) -> DashboardQuery:
    source = f"FROM spans WHERE {where.sql} GROUP BY ALL"
    return DashboardQuery(
        name,
        f"{{ {where.traceql} }} | count_over_time() by ({by.traceql})",
        f"SELECT {by.sql}, toStartOfMinute(start), count() {source}",
        f"SELECT {by.sql}, {STEP_END}, count() {source}",
        lambda rows: {sample_key(group, int(second)): int(count) for group, second, count in rows},
    )


def p99(name: str, where: Expression, by: Expression) -> DashboardQuery:
    def decode_buckets(rows: Rows) -> Result:
        histograms = defaultdict[str, list[int]](lambda: [0] * BUCKETS)
        for group, second, bucket, count in rows:
            histograms[sample_key(group, int(second))][int(bucket)] = int(count)
        return {key: quantile(0.99, histogram) for key, histogram in histograms.items()}

    source = f"FROM spans WHERE {where.sql} GROUP BY ALL"
    return DashboardQuery(
        name,
        f"{{ {where.traceql} }} | quantile_over_time(duration, .99) by ({by.traceql})",
        f"SELECT {by.sql}, toStartOfMinute(start), quantileDD(0.01, 0.99)(duration) {source}",
        f"SELECT {by.sql}, {STEP_END}, toUInt8(ceil(log2(duration))), count() {source}",
        decode_buckets,
    )


def search(name: str, where: Expression, has_matches: bool = True) -> DashboardQuery:
    matches = f"SELECT trace_id FROM spans WHERE {where.sql}"
    return DashboardQuery(
        name,
        f"{{ {where.traceql} }}",
        f"{matches} GROUP BY trace_id ORDER BY max(start) DESC LIMIT {SEARCH_LIMIT}",
        f"""SELECT trace_id FROM spans WHERE trace_id IN ({matches})
            GROUP BY trace_id ORDER BY min(start) DESC LIMIT {SEARCH_LIMIT}""",
        lambda rows: {trace_id: rank for rank, (trace_id,) in enumerate(rows, 1)},
        is_search=True,
        has_matches=has_matches,
    )


def dashboard_queries() -> list[DashboardQuery]:
    def resource(key: str) -> Expression:
        return Expression(f"resource.{key}", f"resource['{key}']")

    def attribute(key: str) -> Expression:
        return Expression(f"span.{key}", f"attributes['{key}']")

    def equals(field: Expression, text: str) -> Expression:
        return Expression(f'{field.traceql} = "{text}"', f"{field.sql} = '{text}'")

    service = Expression("resource.service.name", "service")
    status_code = attribute("http.response.status_code")
    is_error = Expression("status = error", "status = 2")
    is_server = Expression("kind = server", "kind = 2")
    is_5xx = Expression(f"{status_code.traceql} >= 500", f"toUInt16OrZero({status_code.sql}) >= 500")
    is_slow = Expression("duration > 10m", f"duration > {600 * SECOND}")
    has_route = Expression("span.http.route != nil", "mapContains(attributes, 'http.route')")
    has_text = Expression('span.db.statement =~ ".*deadlock.*"', "attributes['db.statement'] LIKE '%deadlock%'")
    in_production = equals(resource("deployment.environment"), "production")
    in_region = equals(resource("cloud.region"), "us-east-1")
    return [
        counts("errors by service", is_error, service),
        counts("errors by service in production", in_production & is_error, service),
        p99("p99 by route in a region", in_region & has_route, attribute("http.route")),
        counts("one service by pod", equals(service, "payment"), resource("k8s.pod.name")),
        p99("p99 of one service by version", equals(service, "catalog") & is_server, resource("service.version")),
        counts("5xx by status code", is_5xx, status_code),
        search("newest errors of a service", equals(service, "payment") & is_error),
        search("one user", equals(attribute("app.user_id"), "u-0000590")),
        search("slow calls, no match", is_slow, has_matches=False),
        search("text in a statement, no match", has_text, has_matches=False),
    ]


@dataclass(frozen=True)
class TaktRun:
    first: Response
    repeated: Response
    bytes_read: int
    """Bytes that the process read during the first query."""


def run_takt(path: str, binary: Binary, store: Store, threads: int) -> TaktRun:
    with reading(binary, store, {"query.workers": threads, "query.job_cache_bytes": 0}) as takt:
        # Background tasks are still starting when Takt reports that it is ready.
        time.sleep(STARTUP_SECONDS)
        before = takt.bytes_read()
        first = takt.get(path)
        bytes_read = takt.bytes_read() - before
        return TaktRun(first, takt.get(path), bytes_read)


def check_results(query: DashboardQuery, responses: list[Response], timed: Rows, exact: Rows) -> str | None:
    """Describes the first difference between the results of Takt and ClickHouse."""
    expected = query.decode_exact(exact)
    if bool(expected) != query.has_matches:
        return "ClickHouse found nothing" if query.has_matches else "ClickHouse found unexpected matches"
    if len(timed) != len(expected):
        return f"the timed SQL statement returned {len(timed):,} rows, expected {len(expected):,}"
    decode = decode_search if query.is_search else decode_series
    return next(filter(None, (find_problem(response, decode, expected) for response in responses)), None)


def count_series(body: Json) -> Result:
    return {"series": len(body.get("series", []))}


def compare_dashboards(binary: Binary, store: Store, runs: int, report: Report) -> None:
    """Both engines use every CPU that this process may use. They take turns, so that other load affects both."""
    threads, dataset = len(os.sched_getaffinity(0)), store.dataset
    clickhouse = ClickHouse(store, threads)
    version = clickhouse.run("SELECT version()")[0].rows[0][0]
    report.section(f"Everyday queries on {dataset.spans:,} spans, ClickHouse {version}, {threads} threads")
    time_rows, byte_rows, first_speedups, repeated_speedups = [], [], [], []

    def check_bytes(what: str, run: TaktRun) -> str:
        return report.at_most(f"{what}: bytes per span", run.bytes_read / dataset.spans, MAX_BYTES_PER_SPAN, ratio)

    for query in dashboard_queries():
        # This run also loads the columns into the page cache.
        (exact,) = clickhouse.run(query.exact_sql)
        ours, theirs = [], []
        for _ in range(runs):
            ours.append(run_takt(query.path(dataset), binary, store, threads))
            theirs.append(clickhouse.run(query.timed_sql, query.timed_sql))
        responses = [response for run in ours for response in (run.first, run.repeated)]
        if problem := check_results(query, responses, theirs[0][0].rows, exact.rows):
            report.fail(f"{query.name}: {problem}")

        our_first, our_repeated = median(it.first.seconds for it in ours), median(it.repeated.seconds for it in ours)
        their_first, their_repeated = (median(it[position].seconds for it in theirs) for position in (0, 1))
        first_speedups.append(their_first / our_first)
        repeated_speedups.append(their_repeated / our_repeated)
        speedup = report.at_least(f"{query.name}: speedup of the first query", first_speedups[-1], MIN_SPEEDUP, ratio)
        first_cells = [milliseconds(our_first), milliseconds(their_first), speedup]
        repeated_cells = [milliseconds(our_repeated), milliseconds(their_repeated), ratio(repeated_speedups[-1])]
        time_rows.append([query.name, "FAIL" if problem else "equal", *first_cells, *repeated_cells])

        if not query.is_search:
            scan = run_takt(query.path(dataset, RATE_STEP), binary, store, threads)
            if problem := find_problem(scan.first, count_series, count_series(ours[0].first.json())):
                report.fail(f"{query.name}, without rollups: {problem}")
            timed_bytes = check_bytes(query.name, max(ours, key=lambda it: it.bytes_read))
            byte_rows.append([query.name, timed_bytes, check_bytes(f"{query.name}, without rollups", scan)])

    first, repeated = geometric_mean(first_speedups), geometric_mean(repeated_speedups)
    first_mean = report.at_least("mean speedup of first queries", first, MIN_MEAN_FIRST_SPEEDUP, ratio)
    repeated_mean = report.at_least("mean speedup of repeated queries", repeated, MIN_MEAN_REPEATED_SPEEDUP, ratio)
    time_rows.append(["geometric mean", "", "", "", first_mean, "", "", repeated_mean])
    columns = ["first: Takt", "ClickHouse", "speedup", "repeated: Takt", "ClickHouse", "speedup"]
    print_table([f"query (median of {runs})", "results", *columns], time_rows)
    print_table(["bytes that Takt reads per span", f"step {STEP} s", f"step {RATE_STEP} s (no rollups)"], byte_rows)
