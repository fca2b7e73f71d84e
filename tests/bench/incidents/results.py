"""Adds up the scores, prints them, and checks them against the targets."""

from collections import defaultdict
from dataclasses import dataclass, field
from statistics import median

from recording import Incident, Recording
from report import Report, print_table
from scenarios import HEALTHY
from scoring import DistinctIncident, FaultScore, false_alarms, false_incidents, score_fault
from takt import BenchmarkError

MIN_RIGHT_CAUSES, MIN_RIGHT_STARTS, MIN_RIGHT_DETAILS = 0.9, 0.85, 0.75
MAX_ALARMED_CHANGES = 0.1
MAX_FALSE_INCIDENTS_PER_HOUR = 0.1
ALL = "ALL"


@dataclass
class Totals:
    """The scores of one table row."""

    faults: list[FaultScore] = field(default_factory=list)
    alarms_by_change: list[list[Incident]] = field(default_factory=list)
    healthy_hours: float = 0
    false_incidents: list[DistinctIncident] = field(default_factory=list)

    def add(self, recording: Recording, healthy: Recording) -> None:
        if recording.scenario == HEALTHY.name:
            self.healthy_hours += max(recording.polls) / 60
            self.false_incidents += false_incidents(recording)
        elif recording.faults:
            self.faults += [score_fault(fault, recording, healthy) for fault in recording.faults]
        else:
            self.alarms_by_change.append(false_alarms(recording, healthy))

    def fault_columns(self) -> dict[str, float]:
        return {
            "faults": len(self.faults),
            "found": sum(score.found for score in self.faults),
            "cause": sum(score.right_cause for score in self.faults),
            "wrong": sum(score.wrong_cause for score in self.faults),
            "details": sum(score.has_detail for score in self.faults),
            "detail": sum(score.right_detail for score in self.faults),
            "start": sum(score.right_start for score in self.faults),
            "single": sum(score.single_incident for score in self.faults),
            "one page": sum(score.one_page for score in self.faults),
            "ended": sum(score.ended for score in self.faults),
        }

    def median_minutes(self) -> str:
        minutes = [score.minutes_until_found for score in self.faults if score.minutes_until_found is not None]
        return f"{median(minutes):.1f}" if minutes else "-"

    def harmless_columns(self) -> dict[str, float]:
        return {
            "harmless": len(self.alarms_by_change),
            "alarmed": sum(bool(alarms) for alarms in self.alarms_by_change),
            "blamed": sum(any(alarm.first_cause for alarm in alarms) for alarms in self.alarms_by_change),
        }

    def healthy_columns(self) -> dict[str, float]:
        return {
            "hours": self.healthy_hours,
            "false": len(self.false_incidents),
            "paged": sum(incident.was_open for incident in self.false_incidents),
        }


def healthy_run_of(recording: Recording, recordings: list[Recording]) -> Recording:
    for other in reversed(recordings):
        if other.world == recording.world and other.scenario == HEALTHY.name:
            return other
    raise BenchmarkError(f"{recording.world} has no recording of `{HEALTHY.name}`; load a complete run")


def add_up(recordings: list[Recording]) -> dict[str, Totals]:
    """Returns a row for each scenario, a row for each group, and the row `ALL`."""
    scenarios: defaultdict[str, Totals] = defaultdict(Totals)
    groups: defaultdict[str, Totals] = defaultdict(Totals)
    overall = Totals()
    for recording in recordings:
        healthy = healthy_run_of(recording, recordings)
        for totals in (scenarios[recording.scenario], groups[recording.group.upper()], overall):
            totals.add(recording, healthy)
    return {**scenarios, **groups, ALL: overall}


def print_incidents(recordings: list[Recording]) -> None:
    """Prints the incidents behind the scores, with the minutes of their start and end."""
    for recording in recordings:
        totals = Totals()
        totals.add(recording, healthy_run_of(recording, recordings))
        incidents = [known.first_report for known in totals.false_incidents]
        for score in totals.faults:
            incidents += [incident for incident in score.incidents if incident not in incidents]
        for alarms in totals.alarms_by_change:
            incidents += alarms if len(alarms) <= 2 else [alarms[0], alarms[-1]]

        culprits = ", ".join(fault.culprit for fault in recording.faults) or "no fault"
        print(f"{recording.world} {recording.scenario}: {culprits}; {recording.harmed_traces} traces harmed")
        for incident in incidents:
            end = "" if incident.end is None else incident.end // 60
            print(f"    {incident.start // 60}..{end} {incident.fields['summary']}")


def number(value: float) -> str:
    return f"{value:g}"


def cells(columns: dict[str, float]) -> list[str]:
    return [number(value) for value in columns.values()]


def print_scores(rows: dict[str, Totals], report: Report) -> None:
    overall = rows[ALL]
    if overall.faults:
        report.section("Faults (model-labelled)")
        table = [[name, *cells(row.fault_columns()), row.median_minutes()] for name, row in rows.items() if row.faults]
        print_table(["scenario", *overall.fault_columns(), "minutes"], table)
    if overall.alarms_by_change:
        report.section("Harmless changes (model-labelled)")
        table = [[name, *cells(row.harmless_columns())] for name, row in rows.items() if row.alarms_by_change]
        print_table(["scenario", *overall.harmless_columns()], table)
    report.section("Healthy traffic")
    print_table(["scenario", *overall.healthy_columns()], [[HEALTHY.name, *cells(overall.healthy_columns())]])


def check_targets(overall: Totals, report: Report) -> None:
    report.section("Targets")
    counts = overall.fault_columns() | overall.harmless_columns() | overall.healthy_columns()
    checks = [
        ("right causes", "cause", report.at_least, MIN_RIGHT_CAUSES, "faults"),
        ("right starts", "start", report.at_least, MIN_RIGHT_STARTS, "faults"),
        ("right details", "detail", report.at_least, MIN_RIGHT_DETAILS, "details"),
        ("harmless changes with an alarm", "alarmed", report.at_most, MAX_ALARMED_CHANGES, "harmless"),
        ("false incidents", "false", report.at_most, MAX_FALSE_INCIDENTS_PER_HOUR, "hours"),
    ]
    table = []
    for title, column, check, fraction, total_column in checks:
        result = check(title, counts[column], fraction * counts[total_column], number)
        table.append([title, result, f"{number(counts[total_column])} {total_column}"])
    print_table(["check", "result", "out of"], table)
