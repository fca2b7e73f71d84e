"""Measures attribute rules on the worst known inputs for patterns and for the ready-made rules.

For each input, it prints two figures. The growth compares the CPU time for values of two lengths,
of which one is ten times the other. The wait is the most CPU time that the server uses during another
tenant's write or a request to /ready, while several requests with the long values are in progress.

The exit status is 1 if a growth exceeds 15, or a wait 100 ms.
"""

import argparse
import json
import os
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from random import Random

from protobuf_wire import field, fixed64_field, string_attribute
from takt import BenchmarkError, Binary, Json, Settings, Takt, call, executable, interrupt_on_signals, running

MAX_GROWTH = 15
MAX_WAIT_SECONDS = 0.1

VALUES_PER_REQUEST = 4
CONCURRENT_REQUESTS = 4
REPETITIONS = 3
QUIET_TENANT = "quiet"
SETTINGS: Settings = {
    "multitenancy.enabled": True,
    "compaction.enabled": False,
    "overrides.defaults.ingestion.rate_limit_bytes": 10**10,
    "overrides.defaults.ingestion.burst_size_bytes": 10**10,
}
READY_MADE: list[Json] = [{"name": kind, "action": "mask", "detect": kind} for kind in ("email", "bearer", "card")]


@dataclass(frozen=True)
class Case:
    name: str
    """Also the name of the tenant that has the rules."""
    rules: list[Json]
    value: Callable[[int], str]
    """Returns a value of about the given number of bytes."""


def pattern_rule(pattern: str, group: int = 0) -> list[Json]:
    return [{"name": "pattern", "action": "mask", "pattern": pattern, "group": group}]


def random_text(alphabet: str) -> Callable[[int], str]:
    random = Random(1)
    return lambda length: "".join(random.choices(alphabet, k=length * len(alphabet) // len(alphabet.encode())))


def repeated(unit: str, around: str = "{}") -> Callable[[int], str]:
    return lambda length: around.format(unit * (length // len(unit)))


def nested_json(length: int) -> str:
    text = json.dumps([{"pin": "1"}] * (length // 40))
    for _ in range(3):
        text = json.dumps([text])
    return text


CASES = [
    Case("quadratic-matches", pattern_rule(r"[\w.+-]+@[\w.-]+|\d{4}"), random_text("0123456789abcdef")),
    Case("exponential-dfa", pattern_rule(r"[01]*1[01]{20}[^01]"), random_text("01")),
    Case("counted-repetition", pattern_rule(r"[01]*1[01]{900}[^01]"), random_text("01")),
    Case("unicode-classes", pattern_rule(r"(\pL{1,8})\pN|\pL+@", group=1), random_text("aéжあ")),
    Case("nested-json", pattern_rule(r'"pin": "([^"]+)', group=1), nested_json),
    Case("json-whitespace", [{"name": "pattern", "action": "drop", "pattern": " "}], repeated(" ", "[{}1]")),
    Case("nested-urls", READY_MADE, repeated("to%25253Da%25252540b.de%252526")),
    Case("near-addresses", READY_MADE, repeated("a@a.bc.de.js ")),
    Case("near-tokens", READY_MADE, repeated("access_token=bearer+")),
    Case("near-cards", READY_MADE, repeated("4444 ")),
    Case("base64", READY_MADE, repeated("UVVGQlFVRkJRVUZC")),
]


def export_request(values: list[str]) -> bytes:
    """Encodes one span of a new trace, with an attribute for each value."""
    now = time.time_ns()
    span = field(1, os.urandom(16)) + field(2, os.urandom(8)) + field(5, b"send")
    span += fixed64_field(7, now) + fixed64_field(8, now)
    span += b"".join(field(9, string_attribute(f"body.{at}", value)) for at, value in enumerate(values))
    return field(1, field(2, field(2, span)))


def case_request(case: Case, length: int) -> bytes:
    return export_request([case.value(length) for _ in range(VALUES_PER_REQUEST)])


def send(takt: Takt, tenant: str, request: bytes) -> None:
    response = call(takt.otlp_port, "/v1/traces", request, tenant=tenant)
    if response.status != 200:
        raise BenchmarkError(f"Takt rejected a request of {tenant} with {response.summary}")


def cpu_seconds_during(takt: Takt, action: Callable[[], object]) -> float:
    before = takt.precise_cpu_seconds()
    action()
    return takt.precise_cpu_seconds() - before


def request_seconds(takt: Takt, case: Case, length: int) -> float:
    """Returns the lowest CPU time of several requests, because background work can only add to it."""

    def measure(request: bytes) -> float:
        return cpu_seconds_during(takt, lambda: send(takt, case.name, request))

    return min(measure(case_request(case, length)) for _ in range(REPETITIONS))


def longest_wait(takt: Takt, case: Case, length: int) -> float:
    requests = [case_request(case, length) for _ in range(CONCURRENT_REQUESTS)]
    waits: list[float] = []
    with ThreadPoolExecutor(CONCURRENT_REQUESTS) as pool:
        sending = [pool.submit(send, takt, case.name, request) for request in requests]
        while not waits or not all(future.done() for future in sending):
            waits.append(cpu_seconds_during(takt, lambda: send(takt, QUIET_TENANT, export_request([]))))
            waits.append(cpu_seconds_during(takt, lambda: takt.get("/ready")))
        for future in sending:
            future.result()
    return max(waits)


def set_rules(takt: Takt, case: Case) -> None:
    takt.ctl("tenant", "create", case.name)
    for rule in case.rules:
        takt.set_attribute_rule(case.name, rule)

    deadline = time.monotonic() + 30
    while takt.get(f"/status/overrides/{case.name}").body.count(b"&quot;action&quot;") < len(case.rules):
        if time.monotonic() > deadline:
            raise takt.failure(f"did not apply the rules of {case.name}")
        time.sleep(0.05)


def is_within_limits(takt: Takt, case: Case, length: int) -> bool:
    """Measures a case, and prints its figures."""
    set_rules(takt, case)
    short, long = request_seconds(takt, case, length // 10), request_seconds(takt, case, length)
    growth, wait = long / short, longest_wait(takt, case, length)

    is_within = growth <= MAX_GROWTH and wait <= MAX_WAIT_SECONDS
    figures = f"{short * 1000:9.1f} {long * 1000:9.1f} {growth:7.1f} {wait * 1000:8.1f}"
    print(f"{case.name:20}{figures}{'' if is_within else '  above the limit'}", flush=True)
    return is_within


def parse_arguments() -> argparse.Namespace:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser("bench-rules-worst-case", description=__doc__, formatter_class=formatter)
    add = parser.add_argument
    add("--takt", type=executable, required=True, metavar="BINARY", help="binary to measure")
    add("--bytes", type=int, default=30_000, metavar="N", help="length of the long values (default: 30000)")
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    interrupt_on_signals()

    binary = Binary(arguments.takt, {})
    settings = SETTINGS | binary.settings_without_detection
    try:
        with tempfile.TemporaryDirectory() as directory, running(binary, Path(directory), settings) as takt:
            takt.ctl("tenant", "create", QUIET_TENANT)
            print(f"{'Input':20}{'Short, ms':>9} {'Long, ms':>9} {'Growth':>7} {'Wait, ms':>8}")
            results = [is_within_limits(takt, case, arguments.bytes) for case in CASES]
    except BenchmarkError as error:
        sys.exit(str(error))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
