"""Defines the simulated spans, and names them by the OpenTelemetry conventions."""

from dataclasses import dataclass
from enum import IntEnum

from system import Call, ExternalCall, Query, Request, service_of

type Attributes = tuple[tuple[str, str | int], ...]


class Kind(IntEnum):
    INTERNAL = 1
    SERVER = 2
    CLIENT = 3
    PRODUCER = 4
    CONSUMER = 5


@dataclass(frozen=True)
class Error:
    type: str
    message: str = ""


@dataclass(frozen=True)
class Pod:
    service: str
    number: int
    version: str
    node: int
    started: float
    location: Attributes
    """The resource attributes that the pod shares with its sidecar."""


@dataclass(frozen=True)
class Description:
    """The fields that many spans have in common."""

    name: str
    kind: Kind
    attributes: Attributes = ()


@dataclass
class Span:
    span_id: bytes
    parent_id: bytes
    start: float
    end: float
    pod: Pod
    description: Description
    error: Error | None = None
    from_sidecar: bool = False


def status_attributes(status: int | None) -> Attributes:
    return () if status is None else (("http.response.status_code", status),)


def describe_server(operation: str, status: int, extra: Attributes = ()) -> Description:
    route = "/" + operation.partition("/")[2]
    attributes = (("http.request.method", "POST"), *status_attributes(status), ("http.route", route), *extra)
    return Description(f"POST {route}", Kind.SERVER, attributes)


def describe_sidecar(status: int) -> Description:
    return Description("ingress", Kind.SERVER, (("component", "proxy"), ("http.status_code", status)))


def describe_client(request: Request, caller: str, status: int | None) -> Description:
    """Describes an outgoing request. The status is `None` if there was no response."""
    method = ("http.request.method", "POST")
    match request:
        case Call(operation):
            address = ("server.address", service_of(operation))
            return Description("POST", Kind.CLIENT, (method, *status_attributes(status), address))
        case ExternalCall(host):
            return Description("POST", Kind.CLIENT, (method, ("server.address", host), *status_attributes(status)))
        case Query(engine, database):
            attributes = (
                ("db.system.name", engine),
                ("db.namespace", database),
                ("db.query.text", f"SELECT * FROM {caller} WHERE id = ?"),
                ("server.address", f"{database}.db"),
            )
            return Description(f"read {database}", Kind.CLIENT, attributes)


def messaging_attributes(topic: str, operation_type: str) -> Attributes:
    return (
        ("messaging.system", "kafka"),
        ("messaging.destination.name", topic),
        ("messaging.operation.type", operation_type),
    )
