"""Measures the CPU time of ingesting the company's traffic, with and without attribute rules.

Each run starts a new process for each variant, sends all requests, and stops the processes, which
write their blocks. The variants take turns for every request, so that changes in the machine's speed
affect them equally. With --one-at-a-time, they take turns for whole runs, which needs an idle machine.
With --before, an earlier binary is the reference. Otherwise, it is the same binary without rules.

The exit status is 1 if the median without rules is more than 5% above the reference, or the one with
the three ready-made rules more than 60%.
"""

import argparse
import gc
import sys
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from random import Random
from statistics import median

from company_otlp import export_requests
from company_services import Company
from company_takt import TENANT, send
from company_traffic import generate_traces
from dataset import SECOND
from takt import BenchmarkError, Binary, Settings, Takt, executable, interrupt_on_signals, running

PERIOD = 600 * SECOND
SETTINGS: Settings = {
    "compaction.enabled": False,
    "server.max_memory": "4GiB",
    "overrides.defaults.ingestion.rate_limit_bytes": 10**10,
    "overrides.defaults.ingestion.burst_size_bytes": 10**10,
}


@dataclass(frozen=True)
class Variant:
    name: str
    binary: Path
    has_rules: bool
    max_ratio: float


def start(variant: Variant, stack: ExitStack) -> Takt:
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    takt = stack.enter_context(running(Binary(variant.binary, {}), directory, SETTINGS))
    if variant.has_rules:
        rules = [{"name": kind, "action": "mask", "detect": kind} for kind in ("email", "bearer", "card")]
        takt.ctl("tenant", "create", TENANT)
        for rule in rules:
            takt.set_attribute_rule(TENANT, rule)
    return takt


def ingestion_seconds(variants: list[Variant], requests: list[bytes]) -> list[float]:
    """Returns the CPU time of each variant in one run."""
    random = Random(1)
    with ExitStack() as stack:
        servers = [start(variant, stack) for variant in variants]
        startup_seconds = [takt.precise_cpu_seconds() for takt in servers]
        for request in requests:
            for takt in random.sample(servers, len(servers)):
                send(takt, request)
        return [takt.stop() - startup for takt, startup in zip(servers, startup_seconds, strict=True)]


def measure_groups(groups: list[list[Variant]], requests: list[bytes]) -> list[float]:
    """Runs one group of variants after the other, and returns the CPU time of each variant."""
    return [seconds for group in groups for seconds in ingestion_seconds(group, requests)]


def parse_arguments() -> argparse.Namespace:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser("bench-rules", description=__doc__, formatter_class=formatter)
    add = parser.add_argument
    add("--takt", type=executable, required=True, metavar="BINARY", help="binary to measure")
    add("--before", type=executable, metavar="BINARY", help="earlier binary to compare with")
    add("--spans", type=int, default=1_000_000, metavar="N", help="spans in each run (default: 1000000)")
    add("--runs", type=int, default=5, metavar="N", help="runs of each variant (default: 5)")
    add("--one-at-a-time", action="store_true", help="alternates whole runs instead of requests")
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    interrupt_on_signals()
    # The spans have no reference cycles, so garbage collection would only cost time.
    gc.disable()

    company = Company(time.time_ns() - PERIOD, PERIOD)
    requests = list(export_requests(company.pods, generate_traces(company, arguments.spans)))
    variants = [Variant("before", arguments.before, has_rules=False, max_ratio=1)] if arguments.before else []
    variants.append(Variant("without rules", arguments.takt, has_rules=False, max_ratio=1.05))
    variants.append(Variant("ready-made rules", arguments.takt, has_rules=True, max_ratio=1.6))

    groups = [[variant] for variant in variants] if arguments.one_at_a_time else [variants]
    try:
        runs = [measure_groups(groups, requests) for _ in range(arguments.runs)]
    except BenchmarkError as error:
        sys.exit(str(error))

    reference = median(run[0] for run in runs)
    holds = True
    for variant, seconds in zip(variants, zip(*runs, strict=True), strict=True):
        ratio = median(seconds) / reference
        holds &= ratio <= variant.max_ratio
        spread = f"{min(seconds):.2f} to {max(seconds):.2f}"
        print(f"{variant.name}: {median(seconds):.2f} CPU-seconds ({spread}), {ratio - 1:+.1%}")
    sys.exit(0 if holds else 1)


if __name__ == "__main__":
    main()
