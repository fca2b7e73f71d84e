"""A tenant that writes, reads and has alerting rules. It checks each result against its acknowledged writes."""

import asyncio
import random
import time
from collections.abc import Awaitable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from balancer import COUNT_ALL, Outcome, Result
from cluster import Cluster
from ruler_output import Notification
from takt import BenchmarkError, Json
from traffic import FAILED_TRACES_PER_BATCH, SPANS_PER_TRACE, TRACES_PER_BATCH, Batch, Part

WRITES_PER_SECOND = 4
SPANS_PER_SECOND = WRITES_PER_SECOND * TRACES_PER_BATCH * SPANS_PER_TRACE
# A trace's root is sent two seconds after its other spans.
ROOT_DELAY_WRITES = 2 * WRITES_PER_SECOND
WRITE_ATTEMPTS = 30
RETRY_SECONDS = 5
HISTORY_MINUTES = 8
COUNTED_SECONDS = 120
# Lookups choose among the batches of the last 40 seconds.
LOOKUP_BATCHES = 40 * WRITES_PER_SECOND
# The documented delay of a kept trace: 10 seconds of decision wait, and 15 of sampler lag.
SAMPLING_DELAY_SECONDS = 25
COUNT_FAILED = '{ span.outcome = "failed" } | count_over_time() with (extrapolate=false)'

# Of these alerts, only `Always` should fire, and it should never resolve.
RULE_GROUPS: list[Json] = [
    {"name": "pulse", "interval": "5s", "query_window": "1m", "rules": [{"record": "pulse", "expr": "{ } | rate()"}]},
    {
        "name": "traffic",
        "interval": "15s",
        "query_window": "1m",
        "rules": [
            {"alert": "Always", "expr": "{ } | rate() > 0"},
            {"alert": "TrafficDrop", "expr": f"{{ }} | rate() < {0.7 * SPANS_PER_SECOND:.0f}"},
        ],
    },
    {"name": "incidents", "query_window": "1h", "rules": [{"alert": "Incident", "expr": "incidents()"}]},
]


@dataclass(frozen=True)
class Attempt:
    started: float
    ended: float
    result: Result

    @property
    def seconds(self) -> float:
        return self.ended - self.started


class Attempts(list[Attempt]):
    """A log of requests, in the order in which they ended."""

    async def record(self, request: Awaitable[Result]) -> Result:
        started = time.time()
        result = await request
        self.append(Attempt(started, time.time(), result))
        return result

    def ended_since(self, moment: float) -> Attempts:
        return Attempts(attempt for attempt in self if attempt.ended >= moment)

    def count_of(self, *outcomes: Outcome) -> int:
        return sum(attempt.result.outcome in outcomes for attempt in self)

    def latency(self, quantile: float) -> float:
        latencies = sorted(attempt.seconds for attempt in self)
        if not latencies:
            raise BenchmarkError("no request ended during the measurement")
        return latencies[min(int(quantile * len(latencies)), len(latencies) - 1)]

    def last_problem(self) -> float:
        """Returns the end of the last request that was not successful, or 0."""
        return next((attempt.ended for attempt in reversed(self) if attempt.result.outcome != Outcome.OK), 0)


class Client:
    def __init__(self, cluster: Cluster, is_sampled: bool) -> None:
        self.cluster = cluster
        self.is_sampled = is_sampled
        self.tenant = "sampled" if is_sampled else "plain"
        self.visible_after = SAMPLING_DELAY_SECONDS if is_sampled else 0
        self.history: list[Batch] = []
        self.batches: list[Batch] = []
        # Only the first attempt of a write is recorded.
        self.writes = Attempts()
        self.reads = Attempts()
        self.unfinished_since: list[float] = []

    async def start(self) -> None:
        await self.cluster.create_tenant(self.tenant, self.is_sampled)
        await asyncio.sleep(3)

        began = time.time()
        self.cluster.scheduler.every(1 / WRITES_PER_SECOND, self.write)
        await self.write_history(began)
        await asyncio.sleep(15)

        self.cluster.scheduler.every(1, self.read)
        await self.cluster.set_rules(self.tenant, RULE_GROUPS)

    async def write_history(self, end: float) -> None:
        """Sends the traffic of the minutes before `end`, which incident detection needs as a baseline."""
        for minute in range(HISTORY_MINUTES):
            ages = (60 * minute + (number + 1) / WRITES_PER_SECOND for number in range(60 * WRITES_PER_SECOND))
            batches = [Batch(end - age) for age in ages]
            self.history += batches
            await self.deliver([part for batch in batches for part in batch.parts], Attempts())

    @contextmanager
    def unfinished(self) -> Iterator[None]:
        started = time.time()
        self.unfinished_since.append(started)
        yield
        self.unfinished_since.remove(started)

    async def write(self) -> None:
        self.batches.append(Batch(time.time()))
        parts = [self.batches[-1].children]
        if len(self.batches) > ROOT_DELAY_WRITES:
            parts.append(self.batches[-1 - ROOT_DELAY_WRITES].roots)
        with self.unfinished():
            await self.deliver(parts, self.writes)

    async def deliver(self, parts: list[Part], first_attempts: Attempts) -> None:
        """Sends the parts in one request, and retries like a collector."""
        request = b"".join(part.request for part in parts)
        for part in parts:
            part.sent = time.time()

        for attempt in range(WRITE_ATTEMPTS):
            sending = self.cluster.balancer.send(self.tenant, request)
            result = await (first_attempts.record(sending) if attempt == 0 else sending)
            if result.outcome == Outcome.OK:
                for part in parts:
                    part.acknowledged = time.time()
                return
            await asyncio.sleep(RETRY_SECONDS)

    async def read(self) -> None:
        with self.unfinished():
            await self.reads.record(self.check_recent_spans())

    async def check_recent_spans(self) -> Result:
        """Counts the recent spans and looks up one trace. Returns the worse result."""
        now = int(time.time())
        start = max(self.batches[0].second + 1, now - COUNTED_SECONDS)
        checks = [self.check_count(start, now + 60)]
        if visible := self.visible(self.batches_between(start, now + 60)):
            checks.append(self.check_lookup(random.choice(visible[-LOOKUP_BATCHES:])))
        return max(await asyncio.gather(*checks), key=lambda result: result.outcome)

    def batches_between(self, start: int, end: int) -> list[Batch]:
        return [batch for batch in self.history + self.batches if start <= batch.second < end]

    def visible(self, batches: list[Batch]) -> list[Batch]:
        """Selects the batches whose failed traces a query must find whole by now."""
        deadline = time.time() - self.visible_after
        return [batch for batch in batches if batch.acknowledged < deadline]

    async def check_count(self, start: int, end: int) -> Result:
        """A count must include the spans acknowledged before the query, and may include those sent until its end.

        With sampling, it counts only the spans of failed traces.
        """
        traces = FAILED_TRACES_PER_BATCH if self.is_sampled else TRACES_PER_BATCH

        def spans(parts: Iterator[Part]) -> int:
            return traces * sum(part.spans_per_trace for part in parts)

        batches = self.batches_between(start, end)
        if self.is_sampled:
            batches = self.visible(batches)
        now = time.time()
        min_spans = spans(part for batch in batches for part in batch.parts if part.acknowledged <= now)

        query = COUNT_FAILED if self.is_sampled else COUNT_ALL
        result = await self.cluster.balancer.count(self.tenant, start, end, query)

        batches = self.batches_between(start, end)
        now = time.time()
        max_spans = spans(part for batch in batches for part in batch.parts if part.sent <= now)
        return result.expecting(f"the count from {start} to {end}", min_spans, max_spans)

    async def check_lookup(self, batch: Batch) -> Result:
        result = await self.cluster.balancer.look_up(self.tenant, batch.failed_trace_id)
        return result.expecting(batch.describe_failed_trace(), SPANS_PER_TRACE, SPANS_PER_TRACE)

    def is_healthy_since(self, moment: float) -> bool:
        """Whether all requests since `moment` have succeeded, and none is stalled."""
        is_stalled = any(time.time() - started >= 3 for started in self.unfinished_since)
        return not is_stalled and max(self.writes.last_problem(), self.reads.last_problem()) < moment

    def false_alerts(self, since: float) -> list[Notification]:
        notifications = self.cluster.ruler_output.notifications[self.tenant]
        return [it for it in notifications if it.received >= since and it.is_firing != (it.alert == "Always")]
