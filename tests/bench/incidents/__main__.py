"""Scores `GET /api/incidents` on a simulated system with everyday noise. The labels are model-labelled.

After three healthy hours, a scenario lasts for 20 minutes. The benchmark sends the spans in the order of their
arrival, and queries the last hour at each minute of --polls. An incident that Takt also reports without the
scenario does not count for the scenario. Do not tune Takt on the default seeds.

found     Takt reports the fault by minute 15.
cause     At minute 15 the incident is open and its first cause is right. With two faults, the first two count.
wrong     The incident names another cause.
detail    The cause names the version, customer or error. `details` counts the faults that have such a detail.
start     At minute 15, the start is right within 2 minutes. A gradual fault and a cron job have more tolerance.
single    The fault never has more than one incident.
one page  The labels of the alert do not change or disappear while the fault lasts.
ended     The incident has ended at the last poll.
minutes   The median time until the first report.
alarmed   A harmless change causes an incident. `blamed` counts those that name a cause.
false     Incidents in healthy traffic. `paged` counts those that were open at a poll.

The exit status is 1 if a target is missed.
"""

import argparse
import gc
import io
import sys
from pathlib import Path

from clinic import CLINIC
from recording import Recording
from replay import MAX_HEALTHY_HOURS, Options, Replay
from report import Report
from results import ALL, add_up, check_targets, print_incidents, print_scores
from scenarios import SCENARIOS, select_scenarios
from scoring import VERDICT_MINUTE
from stage import Group
from takt import BenchmarkError, Binary, executable, interrupt_on_signals


def parse_arguments() -> argparse.Namespace:
    names = [group.value for group in Group] + [scenario.name for scenario in SCENARIOS]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--takt", type=executable, required=True, help="the binary to measure")
    parser.add_argument("--seeds", type=int, nargs="+", default=[201, 202, 203], help="default: 201 202 203")
    parser.add_argument(
        "--only", nargs="+", default=[], choices=names, metavar="NAME", help="groups or scenarios: %(choices)s"
    )
    parser.add_argument("--rate", type=float, default=1.5, help="traces per second; default: 1.5")
    parser.add_argument(
        "--healthy-hours",
        type=int,
        default=MAX_HEALTHY_HOURS,
        choices=range(MAX_HEALTHY_HOURS + 1),
        metavar="HOURS",
        help="for each seed; default and maximum: %(default)s",
    )
    parser.add_argument(
        "--tail-sampling",
        type=int,
        metavar="PERCENT",
        help="keep failed traces, traces above 1 s, and this percentage of the others",
    )
    parser.add_argument(
        "--polls",
        type=int,
        nargs="+",
        default=[2, 3, 5, 10, 15, 30],
        metavar="MINUTE",
        help="default: 2 3 5 10 15 30",
    )
    parser.add_argument("--save", type=Path, metavar="FILE", help="append the reported incidents to this file")
    parser.add_argument("--load", type=Path, nargs="+", metavar="FILE", help="score saved incidents; runs no server")
    parser.add_argument("--verbose", action="store_true", help="print the incidents behind the scores")

    arguments = parser.parse_args()
    if VERDICT_MINUTE not in arguments.polls or min(arguments.polls) < 1:
        parser.error(f"--polls must be positive and include {VERDICT_MINUTE}")
    return arguments


def load(paths: list[Path]) -> list[Recording]:
    return [Recording.from_json(line) for path in paths for line in path.read_text().splitlines()]


def record(arguments: argparse.Namespace) -> list[Recording]:
    options = Options(
        binary=Binary(arguments.takt, {}),
        system=CLINIC,
        rate=arguments.rate,
        healthy_hours=arguments.healthy_hours,
        poll_minutes=arguments.polls,
        tail_sampling=arguments.tail_sampling,
    )
    recordings = []
    for seed in arguments.seeds:
        for recording in Replay(options, seed).run(select_scenarios(arguments.only)):
            print(f"Finished {recording.world} {recording.scenario}", file=sys.stderr)
            recordings.append(recording)
            if arguments.save:
                with arguments.save.open("a") as file:
                    print(recording.to_json(), file=file)
    return recordings


def run(arguments: argparse.Namespace, report: Report) -> None:
    report.section("Incidents")
    recordings = load(arguments.load) if arguments.load else record(arguments)
    if arguments.verbose:
        print_incidents(recordings)
    rows = add_up(recordings)
    print_scores(rows, report)
    check_targets(rows[ALL], report)


def main() -> int:
    arguments = parse_arguments()
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    interrupt_on_signals()
    # The simulation allocates many small objects, and frequent collections would slow it down.
    gc.set_threshold(200_000)

    report = Report()
    try:
        run(arguments, report)
    except BenchmarkError as error:
        report.fail(str(error))
    report.print_failures()
    return 1 if report.failures else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
