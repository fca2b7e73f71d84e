"""Stores the state of a simulated system: its load, pods and faults. Noise and scenarios change this state."""

import math
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from spans import Error, Pod
from system import Request, System

FIRST_MINUTE, LAST_MINUTE = -420, 900
"""The period that has noise."""
NEVER = math.inf
USUAL_POD_COUNT = 3
CANARY_POD_NUMBER, CANARY_VERSION, CANARY_FRACTION = 99, "4.0.0-rc1", 0.05

type User = dict[str, str]
"""The attributes of a request's root span."""
type Condition = Callable[[Pod | None, User], bool]
"""Selects calls by their user and the called pod. Databases and external hosts have no pod."""


@dataclass(frozen=True)
class Failure:
    status: int
    error: Error | None = None
    unreachable: bool = False
    """Whether the call fails before the callee receives it."""


@dataclass(frozen=True)
class Effect:
    """Delays or fails the calls to one service, database or host."""

    start: float
    end: float
    fraction: float = 1
    condition: Condition | None = None
    delay: float | Callable[[float], float] = 0
    """The added seconds, or a function of the time that returns them."""
    failure: Failure | None = None
    is_fault: bool = True
    """Whether the effect belongs to the fault that Takt must find."""

    def is_active(self, time: float) -> bool:
        return self.start <= time < self.end

    def delay_at(self, time: float) -> float:
        return self.delay(time) if callable(self.delay) else self.delay


@dataclass(frozen=True)
class TrafficSource:
    operation: str | None
    """`None` means that each trace chooses an entry operation."""
    traces_per_second: Callable[[float], float]
    bot_status: int | None = None
    """The status that the requests get, if a bot sends them."""


@dataclass(frozen=True)
class Canary:
    service: str
    start: float
    end: float


class World:
    def __init__(self, system: System, seed: int, rate: float) -> None:
        self.system, self.seed, self.rate = system, seed, rate
        self.seed_prefix = f"{seed}{system.traced_services[0]}"

        self.sources = [TrafficSource(system.polling_job, lambda time: 0.02 * rate)]
        self.load_factor: Callable[[float], float] = lambda time: 1
        self.burst_ticks: set[int] = set()
        self.batch_minute = self.random("batch").randrange(60)

        self.effects: defaultdict[str, list[Effect]] = defaultdict(list)
        self.queue_delay: Callable[[float], float] = lambda time: 0
        self.breaker_failures: defaultdict[tuple[str, int, Request], list[float]] = defaultdict(list)
        """The times of consecutive failures, by calling service, pod number and request."""

        self.rollouts: defaultdict[str, list[float]] = defaultdict(list)
        self.canary: Canary | None = None
        self.scaled_up_at = NEVER

        self.sample_rate: Callable[[float], float] = lambda time: 1
        self.records_sample_rate = False
        self.export_delay: Callable[[float, Pod], float] = lambda time, pod: 0

        self.harmed_services: set[str] = set()
        """The services in the traces that a fault has affected."""
        self.harmed_traces = 0

        self._drifts: dict[str, dict[int, float]] = {}
        self._pods: dict[tuple[str, int, str, float], Pod] = {}

    def random(self, *key: str | int) -> Random:
        """Returns a new generator that depends only on the system, the seed and the key."""
        return Random(f"{self.seed_prefix}{key}")

    def add_bots(self, start: float, end: float, status: int, relative_rate: float) -> None:
        def traces_per_second(time: float) -> float:
            return relative_rate * self.rate if start <= time < end else 0

        self.sources.append(TrafficSource(self.system.login_operation, traces_per_second, status))

    def is_batch_running(self, time: float) -> bool:
        return (time / 60 - self.batch_minute) % 60 < 5

    def drift(self, name: str, minute: int) -> float:
        """Returns a factor near 1 that changes slowly. Each name has its own series."""
        if name not in self._drifts:
            self._drifts[name] = self._drift_series(name)
        return self._drifts[name][minute]

    def _drift_series(self, name: str) -> dict[int, float]:
        random = self.random("drift", name)
        correlation = 0.97 if name == "load" else 0.9
        deviation = 0.1 * (1 - correlation**2) ** 0.5
        series = {}
        level = 0.0
        for minute in range(FIRST_MINUTE, LAST_MINUTE + 120):
            level = correlation * level + random.gauss(0, deviation)
            series[minute] = math.exp(level)
        return series

    def newest_version(self, service: str, time: float) -> str:
        return version_after(sum(start <= time for start in self.rollouts[service]))

    def choose_pod(self, service: str, time: float, random: Random) -> Pod:
        """Returns the pod that receives a request. A rollout replaces one pod every minute."""
        canary = self.canary
        has_canary = canary is not None and canary.service == service and canary.start <= time < canary.end
        if canary and has_canary and random.random() < CANARY_FRACTION:
            return self._pod(service, CANARY_POD_NUMBER, CANARY_VERSION, canary.start)

        pod_count = USUAL_POD_COUNT + 2 if time > self.scaled_up_at else USUAL_POD_COUNT
        number = int(random.random() * pod_count)
        restarts = [start + 60 * number for start in self.rollouts[service] if start + 60 * number <= time]
        started = max(restarts, default=-math.inf) if number < USUAL_POD_COUNT else self.scaled_up_at
        return self._pod(service, number, version_after(len(restarts)), started)

    def _pod(self, service: str, number: int, version: str, started: float) -> Pod:
        key = service, number, version, started
        if key not in self._pods:
            random = self.random(service, number, version)
            node = random.randrange(6)
            location = (
                ("k8s.pod.name", f"{service}-{random.getrandbits(36):09x}"),
                ("k8s.node.name", f"node-{node}"),
                ("cloud.availability_zone", f"zone-{node % 3}"),
            )
            self._pods[key] = Pod(service, number, version, node, started, location)
        return self._pods[key]


def version_after(rollout_count: int) -> str:
    return f"3.{rollout_count}.0"
