"""Generates OTLP requests."""

import math
import random
import time
from dataclasses import dataclass

from dataset import SECOND
from protobuf_wire import field, fixed64_field, string_attribute, varint_field

TRACES_PER_BATCH = 12
FAILED_TRACES_PER_BATCH = 3
SPANS_PER_TRACE = 4

INTERNAL, SERVER, CLIENT = 1, 2, 3
ERROR_STATUS = field(15, varint_field(3, 2))
# Every span of a failed trace has this attribute, so a query can count the spans that sampling must keep.
FAILED_ATTRIBUTE = field(9, string_attribute("outcome", "failed"))


@dataclass(frozen=True)
class Operation:
    name: str
    kind: int
    start_millis: int
    """Relative to the start of the trace."""
    duration_millis: int


# Each operation is the parent of the next. The first two are in the service `front`, and the others in `back`.
CALL_CHAIN = [
    Operation("GET /cart", SERVER, 0, 20),
    Operation("call", CLIENT, 1, 15),
    Operation("GET /price", SERVER, 2, 12),
    Operation("compute", INTERNAL, 3, 8),
]
SINGLE_CALL = [Operation("GET /", SERVER, 0, 5)]


def trace_spans(trace_id: bytes, started: float, chain: list[Operation], is_failed: bool = False) -> list[bytes]:
    """Encodes one span for each operation."""
    spans = []
    parent_id = b""
    for operation in chain:
        span_id = random.randbytes(8)
        start = int(started * SECOND) + operation.start_millis * 10**6
        span = field(1, trace_id) + field(2, span_id)
        if parent_id:
            span += field(4, parent_id)
        span += field(5, operation.name.encode()) + varint_field(6, operation.kind)
        span += fixed64_field(7, start) + fixed64_field(8, start + operation.duration_millis * 10**6)
        if is_failed:
            span += FAILED_ATTRIBUTE if parent_id else FAILED_ATTRIBUTE + ERROR_STATUS
        spans.append(span)
        parent_id = span_id
    return spans


def export_request(service: str, spans: list[bytes]) -> bytes:
    """Encodes the spans of one service. The concatenation of two requests is also a request."""
    resource = field(1, string_attribute("service.name", service))
    scope_spans = b"".join(field(2, span) for span in spans)
    return field(1, field(1, resource) + field(2, scope_spans))


def single_spans(count: int) -> bytes:
    """Encodes a request with traces of one span each, which start now."""
    spans = [trace_spans(random.randbytes(16), time.time(), SINGLE_CALL)[0] for _ in range(count)]
    return export_request("shop", spans)


@dataclass
class Part:
    """The spans of a batch that are sent in the same request."""

    request: bytes
    spans_per_trace: int
    sent: float = math.inf
    acknowledged: float = math.inf


class Batch:
    """Traces that start at the same time. Some have a failed root, so sampling must keep them whole."""

    def __init__(self, now: float) -> None:
        self.second = int(now)
        # All spans start well within one second, so they are on the same side of a query's start and end.
        started = self.second + 0.1 + 0.8 * (now - self.second)
        trace_ids = [random.randbytes(16) for _ in range(TRACES_PER_BATCH)]
        self.failed_trace_id = trace_ids[0]

        roots: list[bytes] = []
        front: list[bytes] = []
        back: list[bytes] = []
        for number, trace_id in enumerate(trace_ids):
            root, call, *called = trace_spans(trace_id, started, CALL_CHAIN, number < FAILED_TRACES_PER_BATCH)
            roots.append(root)
            front.append(call)
            back += called

        self.roots = Part(export_request("front", roots), 1)
        self.children = Part(export_request("front", front) + export_request("back", back), SPANS_PER_TRACE - 1)
        self.parts = (self.children, self.roots)

    @property
    def acknowledged(self) -> float:
        """The time since which all spans are acknowledged."""
        return max(part.acknowledged for part in self.parts)

    def describe_failed_trace(self) -> str:
        started = time.strftime("%H:%M:%S", time.gmtime(self.second))
        children, root = (f"{part.acknowledged - self.second:.0f} s" for part in self.parts)
        return f"a trace of {started} UTC (children acknowledged after {children}, root after {root})"
