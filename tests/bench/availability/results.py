"""Computes, checks and prints the figures of a case, and keeps them for the manual's table."""

import json
import math
import os
import re
from collections import defaultdict
from dataclasses import asdict, dataclass, fields
from pathlib import Path

from balancer import Outcome
from cases import Kind, Limits, cases_of
from client import WRITES_PER_SECOND, Client
from report import print_table
from workload import Mode, Workload

MAX_LAG_SECONDS = 0.5
MODE_TITLES = {Mode.BUCKET: "Bucket", Mode.SAMPLING: "With sampling", Mode.KAFKA: "Kafka"}


@dataclass(frozen=True)
class Row:
    """The experience of one tenant during a case. Requests are counted in seconds of traffic."""

    failed_writes: float
    """First attempts that failed or timed out."""
    median_write: float
    slowest_write: float
    partial_reads: int
    failed_reads: int
    slowest_read: float
    wrong_reads: int
    """Wrong results that were not marked as partial."""
    bystander: int
    """Partial or failed reads of a tenant without spans."""
    rule_gap: float
    """The longest time between results of a rule that runs every five seconds."""
    false_alerts: int
    lag: float
    """The benchmark's own longest scheduling delay."""
    load: float
    """The machine's load average."""

    @property
    def incomplete_reads(self) -> int:
        return self.partial_reads + self.failed_reads

    def exceeded(self, limits: Limits) -> list[str]:
        maximums = asdict(limits) | {"wrong_reads": 0}
        return [
            f"{name} is {getattr(self, name):.3g}, above the limit of {maximum}"
            for name, maximum in maximums.items()
            if getattr(self, name) > maximum
        ]


def measure_row(workload: Workload, client: Client, since: float) -> Row:
    writes = client.writes.ended_since(since)
    reads = client.reads.ended_since(since)
    return Row(
        failed_writes=writes.count_of(Outcome.FAILED) / WRITES_PER_SECOND,
        median_write=writes.latency(0.5),
        slowest_write=writes.latency(1),
        partial_reads=reads.count_of(Outcome.PARTIAL),
        failed_reads=reads.count_of(Outcome.FAILED),
        slowest_read=reads.latency(1),
        wrong_reads=reads.count_of(Outcome.WRONG),
        bystander=workload.bystander_reads.ended_since(since).count_of(Outcome.PARTIAL, Outcome.FAILED),
        rule_gap=workload.cluster.ruler_output.longest_gap(client.tenant, since),
        false_alerts=len(client.false_alerts(since)),
        lag=workload.cluster.scheduler.max_lag(since),
        load=os.getloadavg()[0],
    )


def print_line(case: str, tenant: str, cells: list[str]) -> None:
    print(f"{case:15}{tenant:8}" + "".join(f"{cell:>10}" for cell in cells))


def print_header() -> None:
    names = [field.name.rpartition("_") for field in fields(Row)]
    print_line("", "", [first_word for first_word, _, _ in names])
    print_line("case", "tenant", [last_word for _, _, last_word in names])


def print_row(case: str, tenant: str, row: Row) -> None:
    print_line(case, tenant, [f"{round(value, 2):.3g}" for value in asdict(row).values()])


def print_problems(client: Client, since: float) -> None:
    """Prints one example for each group of problems whose messages differ only in their numbers."""
    problems = [(it.received, f"false alert {it.alert}: {it.summary}") for it in client.false_alerts(since)]
    for what, attempts in (("write", client.writes), ("read", client.reads)):
        for attempt in attempts.ended_since(since):
            if attempt.result.outcome != Outcome.OK:
                message = f"{attempt.result.outcome.name.lower()} {what}: {attempt.result.detail}"
                problems.append((attempt.started, message))

    groups: defaultdict[str, list[tuple[float, str]]] = defaultdict(list)
    for moment, message in sorted(problems):
        groups[re.sub(r"\d+", "", message)[:85]].append((moment - since, message))
    for group in groups.values():
        first, _ = group[0]
        last, _ = group[-1]
        _, example = group[len(group) // 2]
        print(f"    {len(group)} from {first:.0f} to {last:.0f} s, such as {example[:220]!r}")


class SavedRows:
    """The latest rows of each case for one binary, so that separate and repeated runs add up to one table."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir(parents=True, exist_ok=True)

    def path(self, mode: Mode, case: str) -> Path:
        return self.directory / f"{mode}-{case}.json"

    def save(self, mode: Mode, case: str, rows: list[Row]) -> None:
        self.path(mode, case).write_text(json.dumps([asdict(row) for row in rows], indent=2))

    def load(self, mode: Mode, case: str) -> list[Row]:
        path = self.path(mode, case)
        return [Row(**row) for row in json.loads(path.read_text())] if path.exists() else []

    def summarize(self, mode: Mode, kind: Kind) -> str:
        """Returns the worst figures among all cases of a kind, and all tenants."""
        cases = [self.load(mode, name) for name, case in cases_of(mode).items() if case.kind == kind]
        if not cases:
            return "n/a"
        if not all(cases):
            return "?"

        rows = [row for rows in cases for row in rows]
        failed_writes = math.ceil(max(row.failed_writes for row in rows))
        incomplete_reads = max(row.incomplete_reads for row in rows)
        rule_gap = round(max(row.rule_gap for row in rows))
        return f"{failed_writes}/{incomplete_reads}/{rule_gap}"

    def print_summary(self) -> None:
        print("\nSeconds of failed writes / of partial or failed reads / between results of a five-second rule.")
        print("Each figure is the worst of its cases. A question mark means that a case has not run with this binary.")
        kinds = [kind for kind in Kind if kind != Kind.UPGRADE]
        table = [[kind.value, *(self.summarize(mode, kind) for mode in Mode)] for kind in kinds]
        print_table(["Event", *(MODE_TITLES[mode] for mode in Mode)], table)

        for mode in Mode:
            lagged = [
                name for name in cases_of(mode) if any(row.lag > MAX_LAG_SECONDS for row in self.load(mode, name))
            ]
            if lagged:
                print(f"The machine was too busy. Repeat MODE={mode} CASES='{' '.join(lagged)}'.")
