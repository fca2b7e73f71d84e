"""Stores the company's traffic as OTLP requests for Takt, and as JSON rows for ClickHouse."""

import gc
import json
import string
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import zstandard

from company_otlp import export_requests
from company_services import Company
from company_traffic import Span, generate_traces
from dataset import SECOND
from takt import BenchmarkError, Json

PODS_FILE, ROWS_FILE, REQUESTS_FILE = "pods.json", "rows.zst", "requests.zst"
# In the file of requests, each request follows its length.
LENGTH_BYTES = 4
MIN_AGE_SECONDS = 1200
KIND_NAMES = ["unspecified", "internal", "server", "client", "producer", "consumer"]


def cached(file: Path, compute: Callable[[], object]) -> Any:
    """Returns the JSON value in `file`. If the file is missing, computes and stores the value."""
    if not file.exists():
        content = json.dumps(compute())
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content)
    return json.loads(file.read_text())


class Corpus:
    """The traffic in a directory. It is generated if it is missing."""

    def __init__(self, directory: Path, spans: int, seconds: int) -> None:
        self.directory = directory
        self.facts: Json = cached(directory / "facts.json", lambda: generate(directory, spans, seconds))
        self.spans: int = self.facts["spans"]
        if self.facts["seconds"] != seconds or not 0.9 < self.spans / spans < 1.2:
            size = f"{self.spans:,} spans over {self.facts['seconds'] // 60} minutes"
            raise BenchmarkError(f"{directory} has a corpus of another size ({size}); choose a new --dir")

    def substitute(self, template: str) -> str:
        """Replaces each `$name` with the fact of that name."""
        return string.Template(template).safe_substitute(self.facts)

    def requests(self) -> Iterator[bytes]:
        with zstandard.ZstdDecompressor().stream_reader((self.directory / REQUESTS_FILE).open("rb")) as file:
            while length := file.read(LENGTH_BYTES):
                yield file.read(int.from_bytes(length, "little"))


def generate(directory: Path, spans: int, seconds: int) -> Json:
    """Writes traffic that ends on a whole hour, and returns the facts that queries can refer to."""
    end = (int(time.time()) - MIN_AGE_SECONDS) // 3600 * 3600
    facts: Json = {"start": end - seconds, "end": end, "seconds": seconds, "recent": end - seconds // 3}
    facts |= {"spans": 0, "traces": 0, "otlp_bytes": 0, "most_spans": 0}
    facts |= {f"step{points}": max(1, seconds // points) for points in (24, 64, 240)}

    company = Company((end - seconds) * SECOND, seconds * SECOND)
    directory.mkdir(parents=True, exist_ok=True)
    (directory / PODS_FILE).write_text("\n".join(json.dumps(pod) for pod in enumerate(company.pods)))

    # The spans have no reference cycles, so garbage collection would only cost time.
    gc.disable()
    write_traffic(directory, company, spans, facts)
    gc.enable()
    return facts


def write_traffic(directory: Path, company: Company, spans: int, facts: Json) -> None:
    """Writes the rows and the requests in one pass, and updates `facts`."""
    with (
        zstandard.ZstdCompressor(level=1).stream_writer((directory / ROWS_FILE).open("wb")) as rows,
        zstandard.ZstdCompressor(level=1).stream_writer((directory / REQUESTS_FILE).open("wb")) as requests,
    ):

        def recorded_traces() -> Iterator[list[Span]]:
            for trace in generate_traces(company, spans):
                record_facts(facts, trace, spans)
                rows.write(json.dumps([clickhouse_row(span) for span in trace])[1:-1].encode() + b"\n")
                yield trace

        for request in export_requests(company.pods, recorded_traces()):
            requests.write(len(request).to_bytes(LENGTH_BYTES, "little") + request)
            facts["otlp_bytes"] += len(request)


def record_facts(facts: Json, trace: list[Span], total_spans: int) -> None:
    root = trace[-1]
    facts["spans"] += len(trace)
    facts["traces"] += 1
    if len(trace) > facts["most_spans"]:
        facts.update(most_spans=len(trace), largest=root.trace_id.hex())

    # Queries search for the last suitable values before the middle of the period.
    if facts["spans"] >= total_spans / 2:
        return
    attributes = dict(root.own_attributes)
    if root.links:
        facts.update(linked=root.links[0].trace_id.hex())
    elif len(trace) > 20 and "request.id" in attributes:
        facts.update(trace=root.trace_id.hex(), request=attributes["request.id"], user=attributes["user.id"])


def clickhouse_row(span: Span) -> list[object]:
    """Returns the start, the pod, and the values of `SPAN_COLUMNS` in `company_clickhouse.py`."""
    return [
        span.start,
        span.pod,
        span.trace_id.hex(),
        span.span_id.hex(),
        span.parent_id.hex(),
        span.scope,
        span.name,
        KIND_NAMES[span.kind],
        span.end - span.start,
        "error" if span.error else "unset",
        span.error,
        dict(span.shared_attributes) | dict(span.own_attributes),
        [event.name for event in span.events],
        [dict(event.attributes) for event in span.events],
        [link.trace_id.hex() for link in span.links],
        [link.span_id.hex() for link in span.links],
        [dict(link.attributes) for link in span.links],
    ]
