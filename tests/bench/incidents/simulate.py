"""Generates the traces of a system with everyday noise. Times are seconds, and a scenario begins shortly after 0.

Each minute has its own random numbers, so that scenarios can share their healthy past. A change to the order of
the random draws changes the spans of every seed, and with them the benchmark's results.

The size of the drift follows measurements. Latency: PetShop data set (Amazon), where 5-minute means vary by about 10 %
with an autocorrelation near 0.6, and p99 is about 3 times p50. Load: Cloud Monitoring Dataset (Microsoft), 3 to 14 %
within three hours. The other kinds of noise are estimates.
"""

from collections.abc import Iterator
from random import Random

from noise import TICK_SECONDS
from spans import Span, describe_server
from trace_builder import OK, TraceBuilder
from world import TrafficSource, World

BURST_FACTOR = 2.5
CRON_INTERVAL_MINUTES = 3
HEALTH_CHECKS_PER_MINUTE = 4


def generate_traces(world: World, minute: int, random: Random) -> Iterator[list[Span]]:
    """Yields the sampled traces that start in a minute."""
    yield from requests(world, minute, random)
    if minute % CRON_INTERVAL_MINUTES == 0 and random.random() < world.sample_rate(minute * 60):
        yield TraceBuilder(world, random, world.system.cron_job).build(minute * 60 + 1)
    yield from health_checks(world, minute, random)


def requests(world: World, minute: int, random: Random) -> Iterator[list[Span]]:
    def user_rate(time: float) -> float:
        burst_factor = BURST_FACTOR if time // TICK_SECONDS in world.burst_ticks else 1
        return world.rate * world.load_factor(time) * world.drift("load", minute) * burst_factor

    entries: list[str] = []
    for operation, weight in world.system.entry_weights.items():
        entries += [operation] * round(weight * world.drift(operation, minute))

    sources = [TrafficSource(None, user_rate), *world.sources]
    for tick_start in range(minute * 60, minute * 60 + 60, TICK_SECONDS):
        for source in sources:
            per_second = source.traces_per_second(tick_start) * world.sample_rate(tick_start)
            for time in start_times(tick_start, per_second, random):
                operation = source.operation or random.choice(entries)
                yield TraceBuilder(world, random, operation, source.bot_status).build(time)


def start_times(tick_start: float, per_second: float, random: Random) -> Iterator[float]:
    """Yields the events of a Poisson process during one tick."""
    if per_second == 0:
        return
    time = tick_start + random.expovariate(per_second)
    while time < tick_start + TICK_SECONDS:
        yield time
        time += random.expovariate(per_second)


def health_checks(world: World, minute: int, random: Random) -> Iterator[list[Span]]:
    for service in world.system.servers * HEALTH_CHECKS_PER_MINUTE:
        time = (minute + random.random()) * 60
        if random.random() > world.sample_rate(time) or is_down(world, service, time):
            continue
        pod = world.choose_pod(service, time, random)
        description = describe_server(f"{service}/healthz", OK)
        yield [Span(random.randbytes(8), b"", time, time + 3e-4, pod, description)]


def is_down(world: World, service: str, time: float) -> bool:
    faults = (effect for effect in world.effects[service] if effect.is_fault and effect.is_active(time))
    return any(fault.failure is not None and fault.failure.unreachable for fault in faults)
