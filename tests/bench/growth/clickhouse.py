"""Loads a store's spans into ClickHouse, and runs statements in a new process. That process executes this file."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import asdict, dataclass
from pathlib import Path

import duckdb

from fill import Store
from takt import BenchmarkError, bytes_read_by

# The usual layout for OpenTelemetry spans.
CREATE_TABLE = """
    CREATE TABLE spans (
        start DateTime64(9) CODEC(Delta, ZSTD(1)),
        trace_id String CODEC(ZSTD(1)),
        span_id String CODEC(ZSTD(1)),
        parent_id String CODEC(ZSTD(1)),
        name LowCardinality(String) CODEC(ZSTD(1)),
        kind UInt8 CODEC(ZSTD(1)),
        service LowCardinality(String) CODEC(ZSTD(1)),
        resource Map(LowCardinality(String), String) CODEC(ZSTD(1)),
        attributes Map(LowCardinality(String), String) CODEC(ZSTD(1)),
        duration UInt64 CODEC(ZSTD(1)),
        status UInt8 CODEC(ZSTD(1)),
        message String CODEC(ZSTD(1)),
        event_names Array(LowCardinality(String)) CODEC(ZSTD(1)),
        event_attributes Array(Map(LowCardinality(String), String)) CODEC(ZSTD(1)),
        INDEX by_trace trace_id TYPE bloom_filter(0.001) GRANULARITY 1,
        INDEX by_resource mapValues(resource) TYPE bloom_filter(0.01) GRANULARITY 1,
        INDEX by_attribute mapValues(attributes) TYPE bloom_filter(0.01) GRANULARITY 1,
        INDEX by_duration duration TYPE minmax GRANULARITY 1
    ) ENGINE = MergeTree PARTITION BY toDate(start) ORDER BY (service, name, toDateTime(start))"""

type Rows = list[list[str]]


@dataclass(frozen=True)
class Execution:
    seconds: float
    cpu_seconds: float
    bytes_read: int
    output: str

    @property
    def rows(self) -> Rows:
        """Splits output in the format `TSVRaw`."""
        return [line.split("\t") for line in self.output.splitlines()]


def run_statements(directory: Path, threads: int, output_format: str, *statements: str) -> list[Execution]:
    """Runs the statements in one new process. The times exclude its start-up."""
    command = [sys.executable, __file__, str(directory), str(threads), output_format, *statements]
    process = subprocess.run(command, capture_output=True, text=True)
    if process.returncode != 0:
        raise BenchmarkError(f"ClickHouse exited with status {process.returncode}: {process.stderr.strip()}")
    return [Execution(**json.loads(line)) for line in process.stdout.splitlines()]


def attribute_map(row: str, columns: list[str], prefix: str) -> str:
    """Returns a DuckDB expression that collects the attribute columns of `row` that start with `prefix` in a map."""
    overflow = f"{prefix}overflow"
    entries = ", ".join(
        f"""{{key: '{column.removeprefix(prefix)}', value: {row}."{column}"::varchar}}"""
        for column in columns
        if column.startswith(prefix) and column != overflow
    )
    frequent = f"map_from_entries([entry for entry in [{entries}] if entry.value is not null])"
    if overflow not in columns:
        return frequent
    return f"""map_concat({frequent}, {row}."{overflow}"::json::map(varchar, varchar))"""


def convert_block(source: Path, target: Path) -> None:
    """Writes a block's spans to a Parquet file that has the columns of `CREATE_TABLE`."""
    with duckdb.connect(config={"autoinstall_known_extensions": False, "temp_directory": f"{target}.tmp"}) as database:
        block = database.read_parquet(str(source), file_row_number=True)
        block.create_view("block")
        event_columns = database.sql("select unnest(events[1]) from block").columns
        database.sql(f"""
            with positions as (
                select span_id, trace_id, row_number() over (partition by trace_id order by file_row_number) - 1 as row
                from block
            )
            select make_timestamp_ns(start_time_unix_nano::bigint) as start,
                lower(hex(span.trace_id)) as trace_id,
                lower(hex(span.span_id)) as span_id,
                lower(hex(coalesce(parent_span_id, parent.span_id))) as parent_id,
                name,
                kind,
                "resource.service.name" as service,
                {attribute_map("span", block.columns, "resource.")} as resource,
                {attribute_map("span", block.columns, "span.")} as attributes,
                duration_nano as duration,
                status_code as status,
                status_message as message,
                [event.name for event in events] as event_names,
                [{attribute_map("event", event_columns, "attribute.")} for event in events] as event_attributes
            from block span
            left join positions parent on parent.trace_id = span.trace_id and parent.row = span.parent_row
        """).write_parquet(str(target))


class ClickHouse:
    """A database with the spans of a store. It is kept in the store's directory, so a refill removes it."""

    def __init__(self, store: Store, threads: int) -> None:
        self.directory, self.threads = store.directory / "clickhouse", threads
        if not (marker := self.directory / "loaded").exists():
            self.load(store)
            marker.touch()

    def load(self, store: Store) -> None:
        print(f"\nloading {store.dataset.spans:,} spans into {self.directory}")
        shutil.rmtree(self.directory, ignore_errors=True)
        with tempfile.TemporaryDirectory(dir=store.directory, prefix="convert-") as directory:
            for number, source in enumerate(store.objects.glob("*/*/data.parquet")):
                convert_block(source, Path(directory, f"{number}.parquet"))
            files = f"{directory}/*.parquet".replace("'", "''")
            self.run(CREATE_TABLE, f"INSERT INTO spans SELECT * FROM file('{files}')", "OPTIMIZE TABLE spans FINAL")
        loaded = int(self.run("SELECT count() FROM spans")[0].rows[0][0])
        if loaded != store.dataset.spans:
            raise BenchmarkError(f"{self.directory} has {loaded:,} of {store.dataset.spans:,} spans; use --refill")

    def run(self, *statements: str) -> list[Execution]:
        return run_statements(self.directory, self.threads, "TSVRaw", *statements)


def main() -> None:
    # Only the child process loads the library.
    from chdb.session.state import Session

    directory, threads, output_format, *statements = sys.argv[1:]
    with Session(directory) as session:
        session.query("CREATE DATABASE IF NOT EXISTS otel")
        session.query("USE otel")
        session.query(f"SET max_threads = {threads}, use_query_condition_cache = 0")
        # This statement waits until ClickHouse has loaded the table's metadata, which is part of the start-up.
        session.query("SELECT count() FROM system.parts")
        for statement in statements:
            bytes_before, cpu_before, started = bytes_read_by(os.getpid()), time.process_time(), time.monotonic()
            result = session.query(statement, output_format)
            seconds, cpu_seconds = time.monotonic() - started, time.process_time() - cpu_before
            bytes_read = bytes_read_by(os.getpid()) - bytes_before
            print(json.dumps(asdict(Execution(seconds, cpu_seconds, bytes_read, str(result)))))


if __name__ == "__main__":
    main()
