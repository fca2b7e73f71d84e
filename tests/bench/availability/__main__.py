"""Measures what the clients of a Takt cluster see during maintenance and failures, and what the cluster costs.

Everything runs on Linux over loopback, with Takt's default timers. The benchmark is the S3 server, the load
balancer, the receiver of alerts and the clients. docs/developers/benchmarks.md has the method.

The logs of the last run stay in --dir. The exit status is 1 if a result is wrong or a limit is exceeded.
"""

import argparse
import asyncio
import io
import random
import sys
from dataclasses import replace
from pathlib import Path

from availability import Selection, measure_availability
from cases import CASES
from cluster import Deployment
from costs import measure_cost_by_size, measure_tenant_cost
from many_tenants import measure_many_tenants
from report import Report
from takt import BenchmarkError, Binary, executable, interrupt_on_signals
from workload import Mode


def absolute_path(text: str) -> Path:
    return Path(text).resolve()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--takt", type=executable, required=True, help="the binary to measure")
    parser.add_argument("--dir", type=absolute_path, required=True, help="the directory for logs, data and results")
    parser.add_argument("--kafka-jars", type=absolute_path, help="the directory with Kafka's JAR files")
    commands = parser.add_subparsers(dest="command", required=True)

    case_names = " ".join(dict.fromkeys(case.name for case in CASES)).replace("%", "%%")
    events = commands.add_parser("events", help="restarts, failures and upgrades under load")
    events.add_argument("--modes", type=Mode, choices=list(Mode), nargs="*", help="default: all")
    events.add_argument("--cases", nargs="*", default=[], metavar="CASE", help=f"default: all of {case_names}")
    events.add_argument("--before", type=executable, help="the old binary, which the upgrade cases need")

    cluster_cost = commands.add_parser("cluster-cost", help="the S3 bill of the same traffic on more processes")
    cluster_cost.add_argument("--processes", type=int, nargs="+", default=[3, 12, 24], help="default: 3 12 24")
    cluster_cost.add_argument("--seconds", type=float, default=30, help="of each measurement; default: 30")

    tenant_cost = commands.add_parser("tenant-cost", help="the S3 bill of a small tenant")
    tenant_cost.add_argument("--processes", type=int, default=3, help="default: 3")
    tenant_cost.add_argument("--warm-up-minutes", type=float, default=15, help="default: 15")
    tenant_cost.add_argument("--minutes", type=float, default=40, help="after the warm-up; default: 40")

    many_tenants = commands.add_parser("many-tenants", help="resources, job waits and failover with many tenants")
    many_tenants.add_argument("--tenants", type=int, default=1500, help="default: 1500")
    many_tenants.add_argument("--minutes", type=float, default=20, help="default: 20")
    return parser.parse_args()


def run(arguments: argparse.Namespace, report: Report) -> None:
    base = Deployment(Binary(arguments.takt, {}), arguments.dir)
    match arguments.command:
        case "events":
            old_binary = Binary(arguments.before, {}) if arguments.before else None
            selection = Selection(arguments.modes or list(Mode), arguments.cases, old_binary, arguments.kafka_jars)
            measure_availability(base, selection, report)
        case "cluster-cost":
            asyncio.run(measure_cost_by_size(base, arguments.processes, arguments.seconds, report))
        case "tenant-cost":
            deployment = replace(base, size=arguments.processes)
            asyncio.run(measure_tenant_cost(deployment, arguments.warm_up_minutes, arguments.minutes, report))
        case "many-tenants":
            asyncio.run(measure_many_tenants(base, arguments.tenants, arguments.minutes, report))


def main() -> int:
    arguments = parse_arguments()
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    interrupt_on_signals()
    random.seed(1)

    report = Report()
    try:
        run(arguments, report)
    except* BenchmarkError as errors:
        for error in errors.exceptions:
            report.fail(str(error))
    report.print_failures()
    return 1 if report.failures else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
