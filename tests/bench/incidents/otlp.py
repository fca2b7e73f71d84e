"""Encodes spans as OTLP requests."""

import functools
from collections import defaultdict
from dataclasses import dataclass

from protobuf_wire import field, fixed64_field, string_attribute, varint_field
from spans import Attributes, Description, Error, Pod, Span

STATUS_ERROR = 2


@dataclass(frozen=True)
class TraceContext:
    trace_id: bytes
    trace_state: str = ""


def key_value(key: str, value: str | int) -> bytes:
    if isinstance(value, str):
        return string_attribute(key, value)
    return field(1, key.encode()) + field(2, varint_field(3, value))


def attribute_fields(number: int, attributes: Attributes) -> bytes:
    return b"".join(field(number, key_value(key, value)) for key, value in attributes)


@functools.cache
def resource_field(pod: Pod, from_sidecar: bool) -> bytes:
    """Encodes `ResourceSpans.resource`. A sidecar has its own service name and no version."""
    identity: Attributes = (("service.name", pod.service), ("service.version", pod.version))
    if from_sidecar:
        identity = (("service.name", f"{pod.service}.prod"),)
    return field(1, attribute_fields(1, identity + pod.location))


@functools.cache
def shared_span_fields(description: Description, error: Error | None) -> bytes:
    encoded = field(5, description.name.encode()) + varint_field(6, description.kind)
    encoded += attribute_fields(9, description.attributes)
    if error is None:
        return encoded

    encoded += field(15, field(2, error.message.encode()) + varint_field(3, STATUS_ERROR))
    encoded += attribute_fields(9, (("error.type", error.type),))
    if error.type.endswith("Exception"):
        details = (("exception.type", error.type), ("exception.message", error.message))
        encoded += field(11, field(2, b"exception") + attribute_fields(3, details))
    return encoded


def span_field(span: Span, context: TraceContext, origin: int) -> bytes:
    """Encodes an element of `ScopeSpans.spans`. `origin` is the Unix time of the simulation's second 0."""
    parts = [
        field(1, context.trace_id),
        field(2, span.span_id),
        field(4, span.parent_id) if span.parent_id else b"",
        fixed64_field(7, int((origin + span.start) * 1e9)),
        fixed64_field(8, int((origin + span.end) * 1e9)),
        shared_span_fields(span.description, span.error),
        field(3, context.trace_state.encode()) if context.trace_state else b"",
    ]
    return field(2, b"".join(parts))


class RequestBuilder:
    """Collects the spans of one request. Concatenated requests are also a valid request."""

    def __init__(self) -> None:
        self.spans_by_resource: defaultdict[bytes, list[bytes]] = defaultdict(list)

    def add(self, span: Span, context: TraceContext, origin: int) -> None:
        resource = resource_field(span.pod, span.from_sidecar)
        self.spans_by_resource[resource].append(span_field(span, context, origin))

    def encode(self) -> bytes:
        groups = self.spans_by_resource.items()
        return b"".join(field(1, resource + field(2, b"".join(spans))) for resource, spans in groups)
