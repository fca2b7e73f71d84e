"""Loads the company's spans into ClickHouse, and runs the SQL twins of the queries there."""

import hashlib
import json
import re
import shutil
from dataclasses import asdict
from pathlib import Path

from clickhouse import Execution, run_statements
from company_corpus import PODS_FILE, ROWS_FILE, Corpus, cached
from company_cost import Cost, QueryCosts, median_costs
from takt import BenchmarkError, Json

THREADS = 2
TEXT, MAP = "LowCardinality(String)", "Map(LowCardinality(String), String)"
SPAN_COLUMNS = {
    "trace": "String",
    "span": "String",
    "parent": "String",
    "scope": "String",
    "name": TEXT,
    "kind": TEXT,
    "duration": "UInt64",
    "status": TEXT,
    "message": "String",
    "attrs": MAP,
    "events": f"Array({TEXT})",
    "event_attrs": f"Array({MAP})",
    "link_traces": "Array(String)",
    "link_spans": "Array(String)",
    "link_attrs": f"Array({MAP})",
}
MATERIALIZED_KEYS = [
    "deployment.environment.name",
    "k8s.cluster.name",
    "k8s.namespace.name",
    "k8s.node.name",
    "k8s.pod.name",
]


def map_indexes(column: str, pairs: str) -> list[str]:
    """Defines `pairs`, an array of a map's `key=value` strings, and indexes it and the keys."""
    entries = f"CAST({column}, 'Array(Tuple(String, String))')"
    return [
        f"{pairs} Array(String) ALIAS arrayMap(p -> concat(p.1, '=', p.2), {entries})",
        f"INDEX by_{pairs} {pairs} TYPE text(tokenizer = 'array')",
        f"INDEX by_{column}_key mapKeys({column}) TYPE bloom_filter(0.01) GRANULARITY 1",
    ]


def create_table_statement() -> str:
    """Follows ClickStack's table of traces for ClickHouse 26.2 and later.

    The materialized columns are among those that ClickStack has for logs.
    """
    columns = {"service": TEXT, "resource": MAP} | SPAN_COLUMNS
    definitions = [
        "ts DateTime64(9) CODEC(Delta, ZSTD(1))",
        *(f"{name} {column_type} CODEC(ZSTD(1))" for name, column_type in columns.items()),
        *(f"`{key}` {TEXT} MATERIALIZED resource['{key}'] CODEC(ZSTD(1))" for key in MATERIALIZED_KEYS),
        *map_indexes("attrs", "attr_pairs"),
        *map_indexes("resource", "resource_pairs"),
        "INDEX by_trace trace TYPE bloom_filter(0.001) GRANULARITY 1",
        "INDEX by_duration duration TYPE minmax GRANULARITY 1",
    ]
    return f"CREATE TABLE spans ({', '.join(definitions)}) ENGINE = MergeTree ORDER BY (service, name, toDateTime(ts))"


def insert_statement(corpus: Corpus) -> str:
    directory = str(corpus.directory).replace("'", "''")
    columns = {"start": "Int64", "pod": "UInt32"} | SPAN_COLUMNS
    structure = ", ".join(f"{name} {column_type}" for name, column_type in columns.items())
    return f"""INSERT INTO spans
        SELECT fromUnixTimestamp64Nano(start), resource['service.name'], resource, {", ".join(SPAN_COLUMNS)}
        FROM file('{directory}/{ROWS_FILE}', JSONCompactEachRow, '{structure}') s
        JOIN file('{directory}/{PODS_FILE}', JSONCompactEachRow, 'pod UInt32, resource {MAP}') p USING pod
        SETTINGS query_plan_join_swap_table = false"""


def visibility_settings(selector: str) -> str:
    """Returns the clause that limits a statement to the spans that a label policy shows."""
    match = re.fullmatch(r'\{\s*resource\.([\w.]+)\s*=\s*"([\w.-]+)"\s*\}', selector)
    if match is None:
        raise BenchmarkError(f'{selector} has no twin in SQL; use {{resource.KEY="VALUE"}}, or add --no-clickhouse')

    key, value = match.groups()
    condition = f"resource['{key}'] = '{value}'"
    return f"SETTINGS additional_table_filters = {{'spans': $${condition}$$}}"


class CompanyClickHouse:
    """A database that has each span once, so its results are the expected ones."""

    def __init__(self, corpus: Corpus) -> None:
        """Fills the database, unless it is already filled."""
        self.corpus, self.directory = corpus, corpus.directory / "clickhouse"
        self.fill_record: Json = cached(self.directory / "fill.json", self.fill)

    def run(self, *statements: str) -> list[Execution]:
        return run_statements(self.directory, THREADS, "JSONCompactStringsEachRow", *statements)

    def fill(self) -> Json:
        shutil.rmtree(self.directory, ignore_errors=True)
        executions = self.run(
            create_table_statement(),
            insert_statement(self.corpus),
            "OPTIMIZE TABLE spans FINAL",
            "SELECT sum(bytes_on_disk) FROM system.parts WHERE active AND table = 'spans'",
        )
        return {
            "cpu_seconds": sum(execution.cpu_seconds for execution in executions),
            "stored_bytes": int(json.loads(executions[-1].output)[0]),
        }

    def result_file(self, kind: str, sql: str) -> Path:
        return self.corpus.directory / "results" / f"{kind}-{hashlib.sha1(sql.encode()).hexdigest()}"

    def rows(self, sql: str) -> list[tuple[str, ...]]:
        """Returns the sorted result. Later runs of the benchmark reuse it."""
        output = cached(self.result_file("rows", sql), lambda: self.run(sql)[0].output)
        return sorted(tuple(json.loads(line)) for line in output.splitlines())

    def measure(self, sql: str, runs: int, keep_times: bool) -> QueryCosts:
        """Returns the medians of `runs` processes, or with `keep_times` the last saved ones."""
        file = self.result_file("times", sql)
        if not keep_times:
            file.unlink(missing_ok=True)

        saved = cached(file, lambda: asdict(median_costs([self.run_twice(sql) for _ in range(runs)])))
        return QueryCosts(Cost(**saved["first"]), Cost(**saved["repeated"]))

    def run_twice(self, sql: str) -> QueryCosts:
        first, repeated = (Cost(it.seconds, it.cpu_seconds, it.bytes_read) for it in self.run(sql, sql))
        return QueryCosts(first, repeated)
