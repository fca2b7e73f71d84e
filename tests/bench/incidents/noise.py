"""Adds the everyday noise of a healthy system. None of it is an incident."""

import math
from random import Random

from spans import Error, Pod
from system import System
from world import FIRST_MINUTE, LAST_MINUTE, Effect, Failure, TrafficSource, World

TICK_SECONDS = 10
"""The period in which the rate of requests is constant."""
CONNECTION_RESET = Failure(503, Error("SocketException", "Connection reset"), unreachable=True)


def noisy_world(system: System, seed: int, rate: float) -> World:
    world = World(system, seed, rate)
    add_bursts(world)
    add_connection_resets(world)
    add_deploys(world)
    add_bots(world)
    add_batch_job_and_streams(world)
    return world


def event_times(random: Random, per_hour: float) -> list[float]:
    count = round((LAST_MINUTE - FIRST_MINUTE) / 60 * per_hour)
    return sorted(random.uniform(FIRST_MINUTE, LAST_MINUTE) * 60 for _ in range(count))


def add_bursts(world: World) -> None:
    random = world.random("bursts")
    for time in event_times(random, per_hour=6):
        first_tick = int(time // TICK_SECONDS)
        world.burst_ticks.update(range(first_tick, first_tick + random.randint(1, 6)))


def add_connection_resets(world: World) -> None:
    """Resets a third of a service's connections for a few seconds, as one broken pod would."""
    random = world.random("blips")
    for time in event_times(random, per_hour=2):
        service = random.choice(world.system.servers)
        end = time + random.uniform(2, 8)
        world.effects[service].append(Effect(time, end, fraction=1 / 3, failure=CONNECTION_RESET, is_fault=False))


def add_deploys(world: World) -> None:
    random = world.random("deploys")
    for time in event_times(random, per_hour=1):
        world.rollouts[random.choice(world.system.servers)].append(time)


def add_bots(world: World) -> None:
    random = world.random("bots")
    for time in event_times(random, per_hour=0.5):
        end = time + random.uniform(60, 300)
        world.add_bots(time, end, random.choice([401, 404]), relative_rate=0.3)


def add_batch_job_and_streams(world: World) -> None:
    def batch_rate(time: float) -> float:
        return 0.15 * world.rate if world.is_batch_running(time) else 0

    def stream_rate(time: float) -> float:
        return 0.02 * world.rate * world.load_factor(time)

    world.sources.append(TrafficSource(world.system.batch_job, batch_rate))
    world.sources.append(TrafficSource(world.system.stream_operation, stream_rate))


def noisy_seconds(world: World, random: Random, name: str, median_ms: float, time: float, pod: Pod | None) -> float:
    """Returns the duration of some work in the service, database, host or topic `name`."""
    seconds = median_ms / 1000 * math.exp(random.gauss(0, 0.4)) * world.drift(name, int(time // 60))
    if median_ms > 1000:
        return seconds

    # Heavy tail.
    if random.random() < 0.02:
        seconds *= min(2 * random.paretovariate(1.5), 60)
    if name == world.system.main_database and world.is_batch_running(time):
        seconds *= 1.3
    if pod is None:
        return seconds

    # Cold start.
    if time - pod.started < 120:
        seconds *= 1 + 4 * math.exp((pod.started - time) / 20)
    # Garbage collection pauses each pod for 250 ms at regular intervals.
    interval = 71 + 7 * pod.number + len(name)
    return seconds + max(0, 0.25 - (time + 17 * pod.node) % interval)
