"""Encodes the company's traces as the OTLP requests that a gateway Collector would send.

Each pod exports a batch every five seconds, and the gateway joins the batches of all pods. A few
batches arrive late or twice.
"""

import functools
import heapq
import struct
from collections import defaultdict
from collections.abc import Iterable, Iterator
from random import Random

from company_services import Attribute, Attributes, Value
from company_traffic import Span
from dataset import SECOND
from protobuf_wire import FIXED64, field, fixed64_field, varint, varint_field

EXPORT_INTERVAL = 5 * SECOND
RETRIED_FRACTION, LATE_FRACTION = 0.002, 0.002
REQUEST_BYTES = 1 << 20
STATUS_ERROR = 2

type BatchKey = tuple[int, int]
"""The time of an export, and the pod."""
type Batch = defaultdict[str, list[bytes]]
"""Encoded spans by instrumentation scope."""


def any_value(value: Value) -> bytes:
    """Encodes an OTLP `AnyValue`."""
    if isinstance(value, str):
        return field(1, value.encode())
    if isinstance(value, tuple):
        return field(5, b"".join(field(1, any_value(item)) for item in value))
    if isinstance(value, bool):
        return varint_field(2, int(value))
    if isinstance(value, int):
        return varint_field(3, value)
    return varint(4 << 3 | FIXED64) + struct.pack("<d", value)


# Without `typed`, the cache would confuse 1, 1.0 and True.
@functools.lru_cache(50_000, typed=True)
def attribute_field(number: int, key: str, value: Value) -> bytes:
    return field(number, field(1, key.encode()) + field(2, any_value(value)))


def attribute_fields(number: int, attributes: Iterable[Attribute]) -> bytes:
    return b"".join([attribute_field(number, key, value) for key, value in attributes])


@functools.cache
def shared_span_fields(name: str, kind: int, attributes: Attributes) -> bytes:
    return field(5, name.encode()) + varint_field(6, kind) + attribute_fields(9, attributes)


@functools.cache
def scope_field(name: str) -> bytes:
    """Encodes `ScopeSpans.scope`."""
    return field(1, field(1, f"io.opentelemetry.{name}".encode()) + field(2, b"2.9.0"))


def span_field(span: Span) -> bytes:
    """Encodes an element of `ScopeSpans.spans`."""
    parts = [
        field(1, span.trace_id),
        field(2, span.span_id),
        field(4, span.parent_id) if span.parent_id else b"",
        fixed64_field(7, span.start),
        fixed64_field(8, span.end),
        shared_span_fields(span.name, span.kind, span.shared_attributes),
        attribute_fields(9, span.own_attributes),
    ]

    for event in span.events:
        content = fixed64_field(1, span.end) + field(2, event.name.encode()) + attribute_fields(3, event.attributes)
        parts.append(field(11, content))
    for link in span.links:
        parts.append(field(13, field(1, link.trace_id) + field(2, link.span_id) + attribute_fields(4, link.attributes)))
    if span.error:
        parts.append(field(15, field(2, span.error.encode()) + varint_field(3, STATUS_ERROR)))
    return field(2, b"".join(parts))


class Exporters:
    """Collects the spans of each pod in batches, and schedules the arrival of each batch."""

    def __init__(self, pods: list[dict[str, Value]]) -> None:
        self.random = Random(0)
        self.resources = [field(1, attribute_fields(1, pod.items())) for pod in pods]
        self.phases = [self.random.randrange(EXPORT_INTERVAL) for _ in pods]
        self.batches: dict[BatchKey, Batch] = {}
        self.arrivals: list[tuple[int, BatchKey, Batch]] = []

    def add(self, span: Span) -> None:
        export_time = span.end + (self.phases[span.pod] - span.end) % EXPORT_INTERVAL
        key = export_time, span.pod
        if key not in self.batches:
            self.batches[key] = defaultdict(list)
            for seconds in self.random_delays():
                heapq.heappush(self.arrivals, (export_time + seconds * SECOND, key, self.batches[key]))

        self.batches[key][span.scope].append(span_field(span))

    def random_delays(self) -> list[int]:
        """Returns the seconds from the export of a batch to each of its arrivals."""
        draw = self.random.random()
        if draw < RETRIED_FRACTION:
            return [0, self.random.randint(5, 60)]
        if draw < RETRIED_FRACTION + LATE_FRACTION:
            return [self.random.randint(30, 600)]
        return [0]

    def arrivals_before(self, time: float) -> Iterator[bytes]:
        """Removes the batches that arrive before `time`, and yields each as `ResourceSpans`."""
        while self.arrivals and self.arrivals[0][0] < time:
            _, key, batch = heapq.heappop(self.arrivals)
            self.batches.pop(key, None)
            scopes = [field(2, scope_field(scope) + b"".join(spans)) for scope, spans in batch.items()]
            yield self.resources[key[1]] + b"".join(scopes)


def arriving_batches(pods: list[dict[str, Value]], traces: Iterable[list[Span]]) -> Iterator[bytes]:
    exporters = Exporters(pods)
    for trace in traces:
        for span in trace:
            exporters.add(span)
        # No later trace starts a second before this one, so these batches are complete.
        yield from exporters.arrivals_before(trace[-1].start - SECOND)
    yield from exporters.arrivals_before(float("inf"))


def export_requests(pods: list[dict[str, Value]], traces: Iterable[list[Span]]) -> Iterator[bytes]:
    """Yields the requests in the order of their arrival."""
    request = bytearray()
    for batch in arriving_batches(pods, traces):
        request += field(1, batch)
        if len(request) >= REQUEST_BYTES:
            yield bytes(request)
            request.clear()
    if request:
        yield bytes(request)
