"""Runs Takt with one tenant, sends spans to it, and reads its incidents."""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from takt import Binary, Json, Response, Settings, Takt, call, running, url

TENANT = "case"
REQUEST_BYTES = 2_000_000
RETRYABLE_STATUSES = (429, 503, 504)
SETTINGS: Settings = {"multitenancy.enabled": True, "server.max_memory": "4GiB"}
TAIL_SAMPLING_SETTINGS: Settings = {"ingest.decision_wait": "1s", "ingest.max_decision_wait": "1s"}


class Server:
    def __init__(self, takt: Takt) -> None:
        self.takt = takt

    def enable_tail_sampling(self, percent: int) -> None:
        """Keeps failed traces, traces above one second, and a percentage of the others."""
        rules = {
            "errors": "{status_code: {status_codes: [ERROR]}}",
            "slow": "{latency: {above_ns: 1s}}",
            "rest": f"{{probabilistic: {{share: {percent}%}}}}",
        }
        self.takt.ctl("tenant", "create", TENANT)
        for name, rule in rules.items():
            self.takt.ctl("policy", "create", TENANT, "--name", name, "--rule", rule)
        # The sampler receives the policies in the background.
        time.sleep(3)

    def call_with_retries(self, port: int, path: str, protobuf: bytes | None = None) -> Response:
        problem = "no response"
        for _ in range(300):
            if self.takt.has_exited():
                raise self.takt.failure("exited")
            with suppress(ConnectionError):
                response = call(port, path, protobuf, tenant=TENANT)
                if response.status == 200:
                    return response
                problem = response.summary
                if response.status not in RETRYABLE_STATUSES:
                    break
            time.sleep(0.3)
        raise self.takt.failure(f"failed the request {path} ({problem})")

    def send(self, requests: list[bytes]) -> None:
        for body in concatenate(requests):
            response = self.call_with_retries(self.takt.otlp_port, "/v1/traces", body)
            # An empty `partial_success` field has two bytes.
            if len(response.body) > 2:
                raise self.takt.failure(f"rejected spans ({response.summary})")

    def incidents_of_hour_before(self, end: int) -> list[Json]:
        """Repeats the query while the result is partial, that is, until Takt has read all acknowledged spans."""
        path = url("/api/incidents", start=end - 3600, end=end)
        for _ in range(120):
            result = self.call_with_retries(self.takt.http_port, path).json()
            if result.get("status") != "PARTIAL":
                return list(result.get("incidents", []))
            time.sleep(0.5)
        raise self.takt.failure(f"returned only partial results for {path} ({result.get('message')})")


def concatenate(requests: list[bytes]) -> Iterator[bytes]:
    """Joins small requests into bodies of about `REQUEST_BYTES`."""
    body = bytearray()
    for request in requests:
        body += request
        if len(body) > REQUEST_BYTES:
            yield bytes(body)
            body.clear()
    if body:
        yield bytes(body)


@contextmanager
def running_server(binary: Binary, directory: Path, tail_sampling: int | None) -> Iterator[Server]:
    """Starts Takt on the data in `directory`. If there is no data yet, also creates the sampling policies."""
    is_new = not (directory / "data").exists()
    settings = SETTINGS | TAIL_SAMPLING_SETTINGS if tail_sampling else SETTINGS
    with running(binary, directory, settings) as takt:
        server = Server(takt)
        if tail_sampling and is_new:
            server.enable_tail_sampling(tail_sampling)
        yield server
