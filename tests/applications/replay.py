"""Repeats recorded traces at other times, so that a few seconds of real traffic become a history with an incident."""

import random
from collections import defaultdict
from collections.abc import Sequence

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import ResourceSpans, ScopeSpans, Span

SECOND = 1_000_000_000
INTERVAL_SECONDS = 6

# Each span of a trace, with its resource and scope.
type Trace = list[ResourceSpans]


def span_of(batch: ResourceSpans) -> Span:
    return batch.scope_spans[0].spans[0]


def start_of(trace: Trace) -> int:
    return min(span_of(batch).start_time_unix_nano for batch in trace)


def request_traces(exports: list[ExportTraceServiceRequest]) -> list[Trace]:
    """Returns the traces that have a server span, oldest first."""
    traces: dict[bytes, Trace] = defaultdict(list)
    for batch in (batch for export in exports for batch in export.resource_spans):
        for scope in batch.scope_spans:
            for span in scope.spans:
                single = ScopeSpans(scope=scope.scope, spans=[span])
                traces[span.trace_id].append(ResourceSpans(resource=batch.resource, scope_spans=[single]))
    requests = [it for it in traces.values() if any(span_of(batch).kind == Span.SPAN_KIND_SERVER for batch in it)]
    return sorted(requests, key=start_of)


def repeat(traces: Sequence[Trace], start: int, end: int) -> bytes:
    """Returns an OTLP request with randomly chosen copies of `traces` between two Unix times in seconds."""
    choices, request = random.Random(len(traces)), ExportTraceServiceRequest()
    for second in range(start + 1, end, INTERVAL_SECONDS):
        trace = choices.choice(traces)
        trace_id, shift = choices.randbytes(8) + second.to_bytes(8), second * SECOND - start_of(trace)
        for batch in trace:
            request.resource_spans.append(batch)
            span = span_of(request.resource_spans[-1])
            span.trace_id = trace_id
            span.start_time_unix_nano += shift
            span.end_time_unix_nano += shift
    return request.SerializeToString()
