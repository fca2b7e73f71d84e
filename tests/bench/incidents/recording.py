"""Stores the incidents that Takt reported during a scenario, and converts them to and from JSON."""

import json
from dataclasses import astuple, dataclass

from stage import Fault, Group
from takt import Json


@dataclass(frozen=True)
class Incident:
    fields: Json
    """The incident from the API, with `start` and `end` in the simulation's time."""

    @staticmethod
    def from_response(fields: Json, origin: int) -> Incident:
        times = {key: int(fields[key]) - origin for key in ("start", "end") if key in fields}
        return Incident(fields | times | {"chart": None})

    @property
    def start(self) -> int:
        return int(self.fields["start"])

    @property
    def end(self) -> int | None:
        return self.fields.get("end")

    @property
    def is_open(self) -> bool:
        return self.end is None

    @property
    def causes(self) -> list[Json]:
        return list(self.fields.get("causes", []))

    @property
    def first_cause(self) -> Json:
        """Returns the first cause, or an empty object if there is none."""
        return self.causes[0] if self.causes else {}

    @property
    def label(self) -> tuple[str | None, str | None]:
        """Returns the kind and the name that identify the incident's alert."""
        name = self.first_cause.get("name") or self.fields["symptoms"][0].get("service")
        return self.first_cause.get("kind"), name

    @property
    def affected_services(self) -> set[str]:
        """Returns the services with symptoms. A sidecar counts as its service."""
        return {symptom.get("service", "").replace(".prod", "") for symptom in self.fields["symptoms"]}

    @property
    def is_about_telemetry(self) -> bool:
        cause = self.first_cause
        return cause.get("kind") == "telemetry" or "stopped sending spans" in cause.get("summary", "")

    def lasts_beyond(self, time: float) -> bool:
        return self.end is None or self.end > time

    def blames(self, fault: Fault, among_first: int = 1) -> bool:
        names = [cause["name"].removesuffix(".prod").split("/")[-1] for cause in self.causes[:among_first]]
        return fault.culprit in names


type Polls = dict[int, list[Incident]]
"""The reported incidents by the minute of the query, in ascending order."""


@dataclass(frozen=True)
class Recording:
    world: str
    """The name of the system and the seed."""
    scenario: str
    group: Group
    faults: list[Fault]
    harmed_services: set[str]
    harmed_traces: int
    polls: Polls

    def to_json(self) -> str:
        polls = [(minute, [incident.fields for incident in incidents]) for minute, incidents in self.polls.items()]
        saved = {
            "world": self.world,
            "name": self.scenario,
            "group": self.group,
            "truths": [astuple(fault) for fault in self.faults],
            "harmed": sorted(self.harmed_services),
            "traces": self.harmed_traces,
            "takt": polls,
        }
        return json.dumps(saved)

    @staticmethod
    def from_json(line: str) -> Recording:
        saved = json.loads(line)
        return Recording(
            world=saved["world"],
            scenario=saved["name"],
            group=Group(saved["group"]),
            faults=[Fault(*values) for values in saved["truths"]],
            harmed_services=set(saved["harmed"]),
            harmed_traces=saved["traces"],
            polls={minute: [Incident(fields) for fields in incidents] for minute, incidents in saved["takt"]},
        )
