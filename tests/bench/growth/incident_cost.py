"""Measures background detection of incidents on the company's traffic, in real time.

Two servers get the same spans, and only one of them detects incidents. The hours before the bad
deploy are sent at once, and the rest as it happens. The cost of detection is the difference between
the CPU times of the servers after the deploy. A run takes about 25 minutes.

The exit status is 1 if a target is missed.
"""

import argparse
import gc
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from company_otlp import export_requests
from company_services import FAULTY_SERVICE, Company
from company_takt import send, timed_get
from company_traffic import Span, generate_traces
from dataset import SECOND
from report import Report, milliseconds
from takt import BenchmarkError, Binary, Settings, Takt, executable, interrupt_on_signals, running, url

SPANS, PERIOD_SECONDS = 1_600_000, 3 * 3600
# The time of the bad deploy, as a fraction of the period. See `company_services.py`.
DEPLOY_FRACTION = 0.85
MAX_DETECTION_CORES, MAX_READ_CPU_SECONDS = 0.03, 0.1
READS = 5
SETTINGS: Settings = {
    "server.max_memory": "4GiB",
    "overrides.defaults.ingestion.rate_limit_bytes": 10**10,
    "overrides.defaults.ingestion.burst_size_bytes": 10**10,
}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--takt", type=executable, required=True, metavar="BINARY", help="binary to measure")
    add("--lead", type=int, default=10, metavar="MINUTES", help="time for sending the history (default: 10)")
    add(
        "--minutes", type=int, default=15, choices=range(5, 26), metavar="N", help="time after the deploy (default: 15)"
    )
    return parser.parse_args()


def in_real_time(traces: Iterable[list[Span]]) -> Iterator[list[Span]]:
    """Yields no trace before its root has started."""
    for trace in traces:
        early_seconds = trace[-1].start / SECOND - time.time()
        if early_seconds > 0:
            time.sleep(early_seconds)
        yield trace


def send_until(deadline: float, requests: Iterator[bytes], servers: list[Takt]) -> None:
    for request in requests:
        for takt in servers:
            send(takt, request)
        if time.time() >= deadline:
            return
    raise BenchmarkError("the traffic has ended early")


def measure_detection(deadline: float, requests: Iterator[bytes], servers: list[Takt], report: Report) -> None:
    started = time.monotonic()
    before = [takt.precise_cpu_seconds() for takt in servers]
    send_until(deadline, requests, servers)
    seconds = time.monotonic() - started

    cores = [(takt.precise_cpu_seconds() - used) / seconds for takt, used in zip(servers, before, strict=True)]
    detecting, other = cores
    difference = report.at_most("detection", detecting - other, MAX_DETECTION_CORES, "{:.1%}".format)
    print(f"Share of a core: {detecting:.1%} with detection, and {other:.1%} without; difference {difference}")


def check_record(takt: Takt, report: Report) -> None:
    replies = [timed_get(takt, url("/api/incidents", since="1h"), None) for _ in range(READS)]
    cpu_seconds = median(reply.cost.cpu_seconds for reply in replies)
    print("CPU time of a read:", report.at_most("read", cpu_seconds, MAX_READ_CPU_SECONDS, milliseconds))

    incidents = replies[-1].body.get("incidents", [])
    for incident in incidents:
        print(incident.get("id", "no record"), incident["summary"])
    blamed = [[cause["name"] for cause in incident["causes"][:1]] for incident in incidents]
    if blamed != [[FAULTY_SERVICE]] or "id" not in incidents[0]:
        report.fail(f"expected one record that blames {FAULTY_SERVICE}. {replies[-1].problem}")


def main() -> int:
    arguments = parse_arguments()
    interrupt_on_signals()
    # The spans have no reference cycles, so garbage collection would only cost time.
    gc.disable()

    deployed_at = int(time.time()) + 60 * arguments.lead
    start = deployed_at - int(DEPLOY_FRACTION * PERIOD_SECONDS)
    company = Company(start * SECOND, PERIOD_SECONDS * SECOND)
    requests = export_requests(company.pods, in_real_time(generate_traces(company, SPANS)))
    report = Report()
    report.section("Background detection")

    with ExitStack() as stack:
        servers = []
        for is_enabled in (True, False):
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            settings = SETTINGS | {"incidents.enabled": is_enabled}
            servers.append(stack.enter_context(running(Binary(arguments.takt, {}), directory, settings)))

        send_until(deployed_at, requests, servers)
        measure_detection(deployed_at + 60 * arguments.minutes, requests, servers, report)
        check_record(servers[0], report)

    report.print_failures()
    return 1 if report.failures else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except BenchmarkError as error:
        sys.exit(str(error))
