"""Measures how long one tenant's costliest requests delay another tenant's writes and `/ready`.

A delay is the CPU time that the server uses while one write or probe waits, so it does not depend on
the machine's other load. The exit status is 1 if a delay exceeds 100 ms.
"""

import argparse
import gzip
import http.client
import json
import os
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from itertools import batched, count
from pathlib import Path
from random import Random

from protobuf_wire import field, fixed64_field, string_attribute, varint_field
from takt import HOST, TIMEOUT_SECONDS, BenchmarkError, Binary, Takt, executable, interrupt_on_signals, running, url

MAX_DELAY_SECONDS = 0.1
PROCESSORS = 2
CLIENTS = 4
PROBE_INTERVAL_SECONDS = 0.02
BUSY, OTHER = "busy", "other"
SERVER_KIND, ERROR_STATUS = 2, 2
# The numbers of fields in sampling policies.
LINT_POLICIES, SPEC_RULE, STRING_ATTRIBUTE, REGEX_FLAG = 2, 13, 5, 3

RANDOM = Random(1)


@dataclass(frozen=True)
class Request:
    path: str
    body: bytes | None = None
    headers: tuple[tuple[str, str], ...] = ()
    is_write: bool = False

    def send(self, takt: Takt, tenant: str) -> int:
        """Reads the whole response, and returns its status."""
        port = takt.otlp_port if self.is_write else takt.http_port
        connection = http.client.HTTPConnection(HOST, port, timeout=TIMEOUT_SECONDS)
        try:
            headers = {"X-Scope-OrgID": tenant, **dict(self.headers)}
            connection.request("GET" if self.body is None else "POST", self.path, self.body, headers)
            response = connection.getresponse()
            response.read()
            return response.status
        finally:
            connection.close()


def span(*, trace: bytes = b"", value: str = "", error: str = "", age_seconds: int = 0) -> bytes:
    start = time.time_ns() - age_seconds * 10**9
    ids = field(1, trace or RANDOM.randbytes(16)) + field(2, RANDOM.randbytes(8))
    times = fixed64_field(7, start) + fixed64_field(8, start + 10**6)
    status = field(15, field(2, error.encode()) + varint_field(3, ERROR_STATUS)) if error else b""
    attribute = field(9, string_attribute("body", value)) if value else b""
    return ids + field(5, b"POST /login") + varint_field(6, SERVER_KIND) + times + attribute + status


def export(*spans: bytes) -> Request:
    resource = field(1, field(1, string_attribute("service.name", "login")))
    body = field(1, resource + field(2, b"".join(field(2, it) for it in spans)))
    return Request("/v1/traces", body, (("Content-Type", "application/x-protobuf"),), is_write=True)


def fill(takt: Takt, large_trace: bytes) -> None:
    """Gives the busy tenant large values, a large trace, and many new error groups."""
    spans = [span(value=RANDOM.randbytes(1000).hex()) for _ in range(2000)]
    spans += [span(trace=large_trace, value=str(number)) for number in range(20_000)]
    spans += [span(age_seconds=RANDOM.randrange(600, 3600)) for _ in range(5000)]
    for _ in range(1000):
        user = "".join(RANDOM.choices("bcdfghjklmnp", k=8))
        spans += [span(error=f"cannot load the profile of {user}", age_seconds=200) for _ in range(3)]

    for batch in batched(spans, 1000, strict=False):
        while (status := export(*batch).send(takt, BUSY)) == 429:
            time.sleep(1)
        if status != 200:
            raise takt.failure(f"rejected spans with status {status}")


def costly_filters() -> Iterator[str]:
    """Yields short filters whose regular expressions are large, and differ from all earlier ones."""
    for number in count():
        yield "{ " + " || ".join(rf"span.a{n} =~ `[\pL\pN_-]{{1,190}}{number}-{n}`" for n in range(2)) + " }"


def post_json(path: str, document: object, *headers: tuple[str, str]) -> Request:
    return Request(path, json.dumps(document).encode(), (("Content-Type", "application/json"), *headers))


def mcp_search(query: str) -> Request:
    call = {"name": "traceql-search", "arguments": {"query": query}}
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    return post_json("/api/mcp", message, ("Accept", "application/json, text/event-stream"))


def grpc_web_lint(takt: Takt) -> Request:
    """Validates sampling policies with as many large regular expressions as a tenant may have."""
    policies = b""
    for number in range(16):
        patterns = b"".join(field(2, rf"(?i)\pL{{3}}{number}-{n}".encode()) for n in range(16))
        rule = field(STRING_ATTRIBUTE, field(1, b"body") + patterns + varint_field(REGEX_FLAG, 1))
        policies += field(LINT_POLICIES, field(1, f"policy-{number}".encode()) + field(SPEC_RULE, rule))
    message = field(1, BUSY.encode()) + policies

    token = (takt.data_dir / "control/admin.token").read_text().strip()
    headers = (("Content-Type", "application/grpc-web+proto"), ("Authorization", f"Bearer {token}"))
    return Request("/takt.admin.v1.PolicyService/LintPolicySet", b"\0" + len(message).to_bytes(4) + message, headers)


def cases(takt: Takt, large_trace: bytes) -> dict[str, Callable[[], Request]]:
    filters = costly_filters()
    compressed = (("Accept-Encoding", "gzip"),)
    trace = f"/api/v2/traces/{large_trace.hex()}"
    blanks = gzip.compress(b"{" + b" " * (16 << 20) + b"}")
    json_gzip = (("Content-Type", "application/json"), ("Content-Encoding", "gzip"))
    return {
        "search": lambda: Request(url("/api/search", q=next(filters))),
        "metrics": lambda: Request(url("/api/metrics/query_range", q=f"{next(filters)} | rate()", since="5m")),
        "tag values": lambda: Request(url("/api/v2/search/tag/name/values", q=next(filters))),
        "services": lambda: Request(url("/api/services", q=next(filters), since="5m")),
        "trace filter": lambda: Request(url(trace, q=next(filters))),
        "MCP search": lambda: mcp_search(next(filters)),
        "large result": lambda: Request(url("/api/search", q="{ } | select(span.body)", limit=2000), None, compressed),
        "large trace": lambda: Request(trace, None, compressed),
        "trace analysis": lambda: Request(f"{trace}/analysis"),
        "error groups": lambda: Request(url("/api/errors", since="1h")),
        "sampling policies": lambda: grpc_web_lint(takt),
        "compressed writes": lambda: Request("/v1/traces", blanks, json_gzip, is_write=True),
    }


def longest_delay(takt: Takt, probe: Callable[[], Request], load: list[Future[int]]) -> float:
    """Repeats a request of the other tenant until `load` is done."""
    longest = 0.0
    while True:
        request, before = probe(), takt.precise_cpu_seconds()
        if (status := request.send(takt, OTHER)) != 200:
            raise takt.failure(f"responded to {request.path} with status {status}")
        longest = max(longest, takt.precise_cpu_seconds() - before)

        if all(it.done() for it in load):
            return longest
        time.sleep(PROBE_INTERVAL_SECONDS)


def measure(takt: Takt, name: str, requests: list[Request]) -> float:
    """Sends `requests` at once. Prints the delays, and returns the longer one."""
    before = takt.precise_cpu_seconds()
    with ThreadPoolExecutor(len(requests) + 2) as threads:
        load = [threads.submit(request.send, takt, BUSY) for request in requests]
        write = threads.submit(longest_delay, takt, lambda: export(span()), load)
        ready = threads.submit(longest_delay, takt, lambda: Request("/ready"), load)

    statuses = Counter(it.result() for it in load)
    if statuses.keys() - {200, 429}:
        raise takt.failure(f"responded to the case `{name}` with the statuses {dict(statuses)}")
    work = takt.precise_cpu_seconds() - before
    print(f"{name:<20}{work:>8.2f} s{write.result() * 1000:>8.0f} ms{ready.result() * 1000:>8.0f} ms", flush=True)
    return max(write.result(), ready.result())


def run(binary: Binary, directory: Path) -> float:
    settings = {
        "multitenancy.enabled": True,
        "query.api_timeout": "0s",
        "query.mcp_server.enabled": True,
        **binary.settings_without_detection,
    }
    with running(binary, directory, settings) as takt:
        large_trace = RANDOM.randbytes(16)
        takt.ctl("tenant", "create", BUSY)
        fill(takt, large_trace)
        export(span()).send(takt, OTHER)

        print(f"{'Case':<20}{'CPU time':>10}{'Write':>11}{'/ready':>11}")
        all_cases = cases(takt, large_trace).items()
        return max(measure(takt, name, [request() for _ in range(CLIENTS)]) for name, request in all_cases)


def main() -> None:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser("bench-isolation", description=__doc__, formatter_class=formatter)
    parser.add_argument("--takt", type=executable, required=True, metavar="BINARY", help="binary to measure")
    arguments = parser.parse_args()
    interrupt_on_signals()
    # The server inherits this, so its thread pools have the same size on every machine.
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:PROCESSORS])

    try:
        with tempfile.TemporaryDirectory() as directory:
            longest = run(Binary(arguments.takt, {}), Path(directory))
    except BenchmarkError as error:
        sys.exit(str(error))
    print(f"Longest delay: {longest * 1000:.0f} ms of CPU time; the limit is {MAX_DELAY_SECONDS * 1000:.0f} ms.")
    sys.exit(0 if longest <= MAX_DELAY_SECONDS else 1)


if __name__ == "__main__":
    main()
