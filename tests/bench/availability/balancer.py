"""A load balancer like that of deploy/scale, and the requests that clients send through it."""

import asyncio
import random
from collections.abc import Callable
from dataclasses import dataclass
from enum import IntEnum

from loopback import CONNECTION_REFUSED, HttpClient, Request, Response
from node import Node
from takt import url

MAX_FAILED_CHECKS = 2
WRITE_TIMEOUT_SECONDS = 10
READ_TIMEOUT_SECONDS = 30
COUNT_ALL = "{ } | count_over_time()"


class Outcome(IntEnum):
    """The result of a request, from best to worst."""

    OK = 0
    PARTIAL = 1
    FAILED = 2
    WRONG = 3
    """The result is wrong, and is not marked as partial."""


@dataclass(frozen=True)
class Result:
    outcome: Outcome
    detail: str = ""
    spans: int = 0

    def expecting(self, what: str, min_spans: int, max_spans: int) -> Result:
        """Turns a complete result into a wrong one if its number of spans is outside the range."""
        if self.outcome != Outcome.OK or min_spans <= self.spans <= max_spans:
            return self
        detail = f"{what} has {self.spans} spans, expected {min_spans} to {max_spans} {self.detail}"
        return Result(Outcome.WRONG, detail.strip(), self.spans)


class Balancer:
    def __init__(self, http: HttpClient) -> None:
        self.http = http
        self.failed_checks: dict[Node, int] = {}

    def admit(self, node: Node) -> None:
        """Adds a process that has just become ready."""
        self.failed_checks[node] = 0

    async def check_health(self) -> None:
        async def check(node: Node) -> None:
            is_ready = await node.is_ready()
            self.failed_checks[node] = 0 if is_ready else self.failed_checks[node] + 1

        await asyncio.gather(*map(check, self.failed_checks))

    async def forward(self, port_of: Callable[[Node], int], request: Request, timeout: float) -> Response:
        """Tries another process only if the connection is refused."""
        healthy = [node for node, failures in self.failed_checks.items() if failures < MAX_FAILED_CHECKS]
        random.shuffle(healthy)
        for node in healthy:
            response = await self.http.call(port_of(node), request, timeout)
            if response.status != CONNECTION_REFUSED:
                return response
        return Response(503, b"the balancer has no ready process")

    async def send(self, tenant: str, spans: bytes) -> Result:
        headers = {"Content-Type": "application/x-protobuf", "X-Scope-OrgID": tenant}
        request = Request("POST", "/v1/traces", headers, spans)
        response = await self.forward(lambda node: node.otlp_port, request, WRITE_TIMEOUT_SECONDS)
        return Result(Outcome.OK) if response.status == 200 else Result(Outcome.FAILED, response.summary)

    async def get(self, tenant: str, target: str) -> Response:
        request = Request("GET", target, {"Accept": "application/json", "X-Scope-OrgID": tenant})
        return await self.forward(lambda node: node.api_port, request, READ_TIMEOUT_SECONDS)

    async def count(self, tenant: str, start: float, end: float, query: str = COUNT_ALL) -> Result:
        response = await self.get(tenant, url("/api/metrics/query", q=query, start=int(start), end=int(end)))
        if response.status != 200:
            return Result(Outcome.FAILED, response.summary)

        body = response.json()
        outcome = Outcome.PARTIAL if body.get("status") == "PARTIAL" else Outcome.OK
        spans = sum(float(series.get("value", 0)) for series in body.get("series", []))
        return Result(outcome, body.get("message", ""), round(spans))

    async def look_up(self, tenant: str, trace_id: bytes) -> Result:
        response = await self.get(tenant, f"/api/v2/traces/{trace_id.hex()}")
        if "x-takt-partial" in response.headers:
            return Result(Outcome.PARTIAL, response.headers["x-takt-partial"])
        if response.status not in (200, 404):
            return Result(Outcome.FAILED, response.summary)
        return Result(Outcome.OK, response.headers.get("x-takt-warning", ""), response.body.count(b'"spanId"'))
