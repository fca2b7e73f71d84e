"""Sends each scenario to its own Takt process, faster than in real time, and records the reported incidents."""

import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from exports import Export, Feed, exports_of_minute
from noise import noisy_world
from recording import Incident, Polls, Recording
from scenarios import HEALTHY
from server import Server, running_server
from stage import Scenario
from system import System
from takt import Binary

FIRST_PAST_MINUTE = -180
MIN_HEALTHY_MINUTES = 120
"""The healthy time before a scenario that begins in the past."""
MAX_HEALTHY_HOURS = 14
RULER_DELAY_SECONDS = 10
"""The time that the ruler waits for spans before it evaluates a minute."""


@dataclass(frozen=True)
class Options:
    binary: Binary
    system: System
    rate: float
    healthy_hours: int
    poll_minutes: list[int]
    tail_sampling: int | None


class Replay:
    """Runs scenarios with one seed. They share the spans of their healthy past."""

    def __init__(self, options: Options, seed: int) -> None:
        self.options, self.seed = options, seed
        # Second 0 is a full hour, and so early that no span is in the future.
        self.origin = (int(time.time()) // 3600 - MAX_HEALTHY_HOURS - 2) * 3600
        self.healthy_world = noisy_world(options.system, seed, options.rate)
        self.healthy_minutes: dict[int, list[Export]] = {}

    def run(self, scenarios: list[Scenario]) -> Iterator[Recording]:
        with TemporaryDirectory(prefix="takt-incidents-") as past:
            self.store_healthy_past(Path(past))
            for scenario in scenarios:
                yield self.run_scenario(scenario, Path(past))

    def healthy_exports(self, minute: int) -> list[Export]:
        if minute not in self.healthy_minutes:
            self.healthy_minutes[minute] = exports_of_minute(self.healthy_world, minute, self.origin)
        return self.healthy_minutes[minute]

    def store_healthy_past(self, directory: Path) -> None:
        with running_server(self.options.binary, directory, self.options.tail_sampling) as server:
            server.send(Feed(self.healthy_exports, FIRST_PAST_MINUTE).take_until(0))
            # The pause lets tail sampling decide, and the query waits until Takt has read all spans.
            time.sleep(6)
            server.incidents_of_hour_before(self.origin)
            server.takt.stop()

    def run_scenario(self, scenario: Scenario, past: Path) -> Recording:
        world = noisy_world(self.options.system, self.seed, self.options.rate)
        faults = scenario.apply(world)

        def generate(minute: int) -> list[Export]:
            if minute < scenario.first_minute:
                return self.healthy_exports(minute)
            return exports_of_minute(world, minute, self.origin)

        feed = Feed(generate, min(FIRST_PAST_MINUTE, scenario.first_minute - MIN_HEALTHY_MINUTES))
        with TemporaryDirectory(prefix="takt-incidents-") as directory:
            if scenario.first_minute == 0:
                # The copy already has the spans up to second 0.
                shutil.copytree(past / "data", Path(directory, "data"))
                feed.take_until(0)
            with running_server(self.options.binary, Path(directory), self.options.tail_sampling) as server:
                polls = self.poll(server, feed, self.poll_minutes(scenario))

        return Recording(
            world=f"{world.system.name}-{self.seed}",
            scenario=scenario.name,
            group=scenario.group,
            faults=faults,
            harmed_services=world.harmed_services,
            harmed_traces=world.harmed_traces,
            polls=polls,
        )

    def poll_minutes(self, scenario: Scenario) -> list[int]:
        minutes = set(self.options.poll_minutes)
        if scenario == HEALTHY:
            minutes.update(range(40, self.options.healthy_hours * 60 + 1, 10))
        return sorted(minutes)

    def poll(self, server: Server, feed: Feed, minutes: list[int]) -> Polls:
        polls: Polls = {}
        for minute in minutes:
            server.send(feed.take_until(minute * 60 + RULER_DELAY_SECONDS))
            time.sleep(4 if self.options.tail_sampling else 0.2)
            incidents = server.incidents_of_hour_before(self.origin + minute * 60)
            polls[minute] = [Incident.from_response(fields, self.origin) for fields in incidents]
        return polls
