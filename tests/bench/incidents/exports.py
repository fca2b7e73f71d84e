"""Groups spans into export requests, and delivers the requests in the order of their arrival."""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from otlp import RequestBuilder, TraceContext
from simulate import generate_traces
from world import NEVER, World

EXPORT_INTERVAL_SECONDS = 5
RANDOMNESS_RANGE = 2**56
"""Consistent probability sampling compares the last 7 bytes of the trace ID with a threshold."""


@dataclass(frozen=True)
class Export:
    arrival: float
    request: bytes


def trace_context(world: World, start: float, random: Random) -> TraceContext:
    trace_id = random.randbytes(16)
    sample_rate = world.sample_rate(start)
    if not world.records_sample_rate or sample_rate >= 1:
        return TraceContext(trace_id)

    threshold = int((1 - sample_rate) * RANDOMNESS_RANGE)
    randomness = random.randrange(threshold, RANDOMNESS_RANGE).to_bytes(7, "big")
    return TraceContext(trace_id[:9] + randomness, "ot=th:" + f"{threshold:014x}".rstrip("0"))


def exports_of_minute(world: World, minute: int, origin: int) -> list[Export]:
    """Returns the exports of the traces that start in a minute. `origin` is the Unix time of second 0."""
    random = world.random(minute)
    builders: defaultdict[float, RequestBuilder] = defaultdict(RequestBuilder)
    for spans in generate_traces(world, minute, random):
        context = trace_context(world, spans[-1].start, random)
        for span in spans:
            delay = world.export_delay(span.end, span.pod)
            if delay == NEVER:
                continue
            arrival = ((span.end + delay) // EXPORT_INTERVAL_SECONDS + 1) * EXPORT_INTERVAL_SECONDS
            builders[arrival].add(span, context, origin)
    return [Export(arrival, builder.encode()) for arrival, builder in builders.items()]


class Feed:
    """Generates minutes on demand, and stores their exports until they arrive."""

    def __init__(self, generate: Callable[[int], list[Export]], first_minute: int) -> None:
        self.generate, self.next_minute = generate, first_minute
        self.pending: list[Export] = []

    def take_until(self, time: float) -> list[bytes]:
        """Removes and returns the requests that have arrived by `time`."""
        while self.next_minute * 60 < time:
            self.pending += self.generate(self.next_minute)
            self.next_minute += 1

        arrived = [export for export in self.pending if export.arrival <= time]
        self.pending = [export for export in self.pending if export.arrival > time]
        arrived.sort(key=lambda export: export.arrival)
        return [export.request for export in arrived]
