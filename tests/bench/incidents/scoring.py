"""Compares the reported incidents with the faults of a scenario."""

import json
from dataclasses import dataclass

from faults import flapping
from recording import Incident, Polls, Recording
from stage import START_TOLERANCE_SECONDS, Fault, Group

VERDICT_MINUTE = 15
LAST_SCENARIO_MINUTE = 30
SAME_START_SECONDS = 300


@dataclass(frozen=True)
class FaultScore:
    """The result for one fault. `--help` explains the criteria."""

    found: bool
    right_cause: bool
    wrong_cause: bool
    has_detail: bool
    right_detail: bool
    right_start: bool
    single_incident: bool
    one_page: bool
    ended: bool
    minutes_until_found: float | None
    incidents: list[Incident]


@dataclass
class DistinctIncident:
    """An incident that one or more polls reported."""

    first_report: Incident
    last_time: int = 0
    was_open: bool = False


def have_similar_start(first: Incident, second: Incident) -> bool:
    return abs(first.start - second.start) <= SAME_START_SECONDS


def continues(incident: Incident, end: int, known: DistinctIncident) -> bool:
    """Two reports are one incident if they overlap, and have the same label or a similar start."""
    first = known.first_report
    overlaps = first.start <= end and incident.start <= known.last_time
    return overlaps and (first.label == incident.label or have_similar_start(first, incident))


def false_incidents(healthy: Recording) -> list[DistinctIncident]:
    """Returns the distinct incidents of the healthy run that last beyond second 0."""
    distinct: list[DistinctIncident] = []
    for minute, incidents in healthy.polls.items():
        unmatched = list(distinct)
        for incident in incidents:
            end = minute * 60 if incident.end is None else incident.end
            known = next((known for known in unmatched if continues(incident, end, known)), None)
            if known:
                unmatched.remove(known)
            else:
                known = DistinctIncident(incident)
                distinct.append(known)
            known.last_time = end
            known.was_open |= incident.is_open
    return [known for known in distinct if known.last_time > 0]


def polls_without_noise(recording: Recording, healthy: Recording) -> Polls:
    """Removes the incidents that the healthy run also has, unless they blame one of the faults."""
    noise: list[Incident] = []
    for minute, incidents in healthy.polls.items():
        if minute <= LAST_SCENARIO_MINUTE:
            noise += incidents

    def is_relevant(incident: Incident) -> bool:
        if any(incident.blames(fault) for fault in recording.faults):
            return True
        return not any(incident.label == other.label and have_similar_start(incident, other) for other in noise)

    return {minute: list(filter(is_relevant, incidents)) for minute, incidents in recording.polls.items()}


def false_alarms(recording: Recording, healthy: Recording) -> list[Incident]:
    """Returns every report of an incident that a harmless change has caused."""
    alarms = []
    for incidents in polls_without_noise(recording, healthy).values():
        for incident in incidents:
            is_allowed = recording.group == Group.TELEMETRY and incident.is_about_telemetry
            if incident.lasts_beyond(0) and not is_allowed:
                alarms.append(incident)
    return alarms


def is_about(incident: Incident, fault: Fault, recording: Recording) -> bool:
    """Returns whether an incident reports the fault, even with a wrong cause."""
    if not incident.lasts_beyond(fault.start) or incident.start > fault.end:
        return False
    if incident.blames(fault, among_first=len(recording.faults)):
        return True
    if any(incident.blames(other) for other in recording.faults):
        return False
    return incident.start > fault.start - 600 and bool(incident.affected_services & recording.harmed_services)


def first_report_minute(polls: Polls) -> int | None:
    for minute, incidents in polls.items():
        if minute <= VERDICT_MINUTE and any(incident.lasts_beyond(0) for incident in incidents):
            return minute
    return None


def pages_once(polls: Polls, first_minute: int, fault: Fault) -> bool:
    """Returns whether exactly one alert fires, with the same label, from the first report until the fault ends."""
    alerts = [
        {incident.label for incident in incidents if incident.is_open}
        for minute, incidents in polls.items()
        if minute == first_minute or first_minute < minute <= fault.end / 60
    ]
    return all(len(labels) == 1 and labels == alerts[0] for labels in alerts)


def mentions_detail(incident: Incident, fault: Fault) -> bool:
    # The IDs of the example traces could contain a detail such as "429" by chance.
    cause = {key: value for key, value in incident.first_cause.items() if key != "examples"}
    return fault.detail is not None and fault.detail in json.dumps(cause)


def has_right_start(incident: Incident, fault: Fault) -> bool:
    return -START_TOLERANCE_SECONDS <= incident.start - fault.start <= fault.max_start_delay


def score_fault(fault: Fault, recording: Recording, healthy: Recording) -> FaultScore:
    polls: Polls = {}
    for minute, incidents in polls_without_noise(recording, healthy).items():
        polls[minute] = [incident for incident in incidents if is_about(incident, fault, recording)]

    first_minute = first_report_minute(polls)
    found = first_minute is not None
    minutes_until_found = None
    if first_minute is not None and fault.start >= 0:
        minutes_until_found = first_minute - fault.start / 60

    may_have_ended = fault.end < VERDICT_MINUTE * 60 or recording.scenario == flapping.__name__
    judged = next((incident for incident in polls[VERDICT_MINUTE] if incident.is_open or may_have_ended), None)
    right_cause = judged is not None and judged.blames(fault, among_first=len(recording.faults))

    return FaultScore(
        found=found,
        right_cause=right_cause,
        wrong_cause=judged is not None and bool(judged.first_cause) and not right_cause,
        has_detail=fault.detail is not None,
        right_detail=judged is not None and right_cause and mentions_detail(judged, fault),
        right_start=judged is not None and has_right_start(judged, fault),
        single_incident=found and all(len(incidents) <= 1 for incidents in polls.values()),
        one_page=first_minute is not None and pages_once(polls, first_minute, fault),
        ended=found and not any(incident.is_open for incident in polls[max(polls)]),
        minutes_until_found=minutes_until_found,
        incidents=polls[VERDICT_MINUTE],
    )
