"""Defines a scenario, its expected result, and the actions that scenarios share."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from world import Effect, World

DURATION_SECONDS = 1200
START_TOLERANCE_SECONDS = 120


class Group(StrEnum):
    PLAIN = "plain"
    HARD = "hard"
    HARMLESS = "harmless"
    TELEMETRY = "telemetry"


@dataclass(frozen=True)
class Fault:
    """The cause that an engineer would name. These labels are model-labelled."""

    culprit: str
    start: float
    end: float
    detail: str | None = None
    """A text that the cause should contain, such as the version or the customer."""
    max_start_delay: float = START_TOLERANCE_SECONDS
    """The seconds by which the reported start may be late."""


@dataclass(frozen=True)
class Stage:
    """The world, the core service and the period that a scenario acts on."""

    world: World
    service: str
    start: float
    end: float

    def is_active(self, time: float) -> bool:
        return self.start <= time < self.end

    def harm(self, culprit: str, detail: str | None = None, **effect: Any) -> Fault:
        """Adds an `Effect` with the given fields for the whole period."""
        self.world.effects[culprit].append(Effect(self.start, self.end, **effect))
        return Fault(culprit, self.start, self.end, detail)

    def harm_new_version(self, service: str, **effect: Any) -> Fault:
        """Rolls out a bad version at the start, and replaces it by the end."""
        earlier = [time for time in self.world.rollouts[service] if time < 0]
        self.world.rollouts[service] = [*earlier, self.start, self.end - 120]
        version = self.world.newest_version(service, self.start)
        return self.harm(service, version, condition=lambda pod, user: pod and pod.version == version, **effect)

    def harm_users(self, attribute_value: str, **effect: Any) -> Fault:
        """Harms the requests whose root span has an attribute with this value."""
        return self.harm(
            self.service, attribute_value, condition=lambda pod, user: attribute_value in user.values(), **effect
        )


@dataclass(frozen=True)
class Scenario:
    group: Group
    action: Callable[[Stage], list[Fault] | None]
    first_minute: int = 0
    """The first minute that differs from the healthy past."""

    @property
    def name(self) -> str:
        return self.action.__name__

    def apply(self, world: World) -> list[Fault]:
        """Changes the world, and returns the faults that Takt must find. The name seeds the start and the service."""
        start = world.random(self.name).uniform(0, 59)
        candidates = world.system.core_services
        service = candidates[(world.seed + len(self.name)) % len(candidates)]
        return self.action(Stage(world, service, start, start + DURATION_SECONDS)) or []
