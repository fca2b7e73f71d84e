"""Prints two hours of traces of a fictional delivery service, as one OTLP/JSON request per line.

The last 20 minutes contain an incident. Version 2.4.1 of `routes` runs in two of its four pods, and reads the stops
of a route one at a time. Tracking requests that reach those pods are slow, and some of them time out.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

MILLISECOND = 1_000_000
SECOND = 1000 * MILLISECOND
# `takt send --now` moves the traces to the present.
START = 1_790_000_000 * SECOND
END = START + 2 * 3600 * SECOND
ROLLOUT = END - 20 * 60 * SECOND
TRACES = 2400
TIMEOUT = 400 * MILLISECOND

SERVER, CLIENT, PRODUCER = 2, 3, 4
STATUS_ERROR = 2
VERSIONS = {"tracking-web": "5.1.0", "routes": "2.4.0", "geocoder": "1.8.2"}

Json = dict[str, Any]


def attributes(values: dict[str, str | int]) -> list[Json]:
    return [
        {"key": key, "value": {"intValue": str(value)} if isinstance(value, int) else {"stringValue": value}}
        for key, value in values.items()
    ]


class Trace:
    """Builds one trace. Its clock advances as the spans do work."""

    def __init__(self, rng: random.Random, start: int) -> None:
        self.rng = rng
        self.now = start
        self.id = rng.randbytes(16).hex()
        self.pods = {service: rng.randrange(4) for service in VERSIONS}
        self.has_new_routes = start >= ROLLOUT and self.pods["routes"] < 2
        self.spans: dict[str, list[Json]] = {}
        self.open_spans: list[str] = []

    def work(self, median_ms: float) -> None:
        self.now += round(median_ms * self.rng.lognormvariate(0, 0.3) * MILLISECOND)

    @contextmanager
    def span(self, service: str, name: str, kind: int, values: dict[str, str | int]) -> Iterator[None]:
        span: Json = {
            "traceId": self.id,
            "spanId": self.rng.randbytes(8).hex(),
            "parentSpanId": self.open_spans[-1] if self.open_spans else "",
            "name": name,
            "kind": kind,
            "startTimeUnixNano": str(self.now),
            "attributes": attributes(values),
        }
        self.spans.setdefault(service, []).append(span)
        self.open_spans.append(span["spanId"])
        self.work(0.2)
        try:
            yield
        except TimeoutError as error:
            span["status"] = {"code": STATUS_ERROR, "message": str(error)}
            raise
        finally:
            self.work(0.2)
            span["endTimeUnixNano"] = str(self.now)
            self.open_spans.pop()

    @contextmanager
    def call(self, caller: str, callee: str, method: str) -> Iterator[None]:
        rpc: dict[str, str | int] = {"rpc.system": "grpc", "rpc.method": method}
        with self.span(caller, method, CLIENT, rpc), self.span(callee, method, SERVER, rpc):
            yield

    def query(self, service: str, system: str, name: str, text: str, median_ms: float) -> None:
        with self.span(service, name, CLIENT, {"db.system": system, "db.name": service, "db.statement": text}):
            self.work(median_ms)

    def resource(self, service: str) -> Json:
        pod = self.pods[service]
        version = "2.4.1" if service == "routes" and self.has_new_routes else VERSIONS[service]
        values: dict[str, str | int] = {
            "service.name": service,
            "service.version": version,
            "k8s.pod.name": f"{service}-{pod}",
            "cloud.availability_zone": f"eu-west-1{'ab'[pod % 2]}",
        }
        return {"attributes": attributes(values)}

    def request(self) -> Json:
        return {
            "resourceSpans": [
                {"resource": self.resource(service), "scopeSpans": [{"spans": spans}]}
                for service, spans in self.spans.items()
            ]
        }


def get_route(trace: Trace) -> None:
    with trace.call("tracking-web", "routes", "GetRoute"):
        deadline = trace.now + TIMEOUT
        trace.query("routes", "postgresql", "SELECT routes", "SELECT * FROM routes WHERE parcel_id = $1", 6)
        if not trace.has_new_routes:
            trace.query("routes", "postgresql", "SELECT stops", "SELECT * FROM stops WHERE route_id = $1", 12)
            return
        for _ in range(trace.rng.randint(15, 45)):
            trace.query("routes", "postgresql", "SELECT stops", "SELECT * FROM stops WHERE id = $1", 10)
            if trace.now > deadline:
                raise TimeoutError("deadline exceeded")


def geocode(trace: Trace) -> None:
    with trace.call("tracking-web", "geocoder", "Geocode"):
        trace.query("geocoder", "redis", "GET", "GET address:?", 0.5)
        trace.work(8)


def serve_request(trace: Trace) -> None:
    route = trace.rng.choices(["/parcels/{id}", "/estimate"], weights=[7, 3])[0]
    values: dict[str, str | int] = {
        "http.request.method": "GET",
        "http.route": route,
        "app.parcel_id": f"P-{trace.rng.randrange(10**8):08}",
        "app.carrier": trace.rng.choice(["post", "courier", "locker"]),
    }
    with trace.span("tracking-web", f"GET {route}", SERVER, values):
        if route == "/parcels/{id}":
            get_route(trace)
        geocode(trace)
        queue: dict[str, str | int] = {"messaging.system": "kafka", "messaging.destination.name": "page-views"}
        with trace.span("tracking-web", "publish page-views", PRODUCER, queue):
            trace.work(1)


def main() -> None:
    rng = random.Random(1)
    for start in range(START, END, (END - START) // TRACES):
        trace = Trace(rng, start)
        with suppress(TimeoutError):
            serve_request(trace)
        print(json.dumps(trace.request()))


if __name__ == "__main__":
    main()
