"""Checks at the end of a run that the cluster counts every acknowledged span exactly once."""

import asyncio
import time

from balancer import Outcome, Result
from client import WRITES_PER_SECOND, Client

# Short ranges keep lost spans and duplicates from cancelling out.
RANGE_SECONDS = 5
TIMEOUT_SECONDS = 180


async def audit(client: Client) -> list[str]:
    """Checks all spans that started before the call, and returns the problems."""
    end = int(time.time())
    start = min(batch.second for batch in client.history)
    batches = client.batches_between(start, end)

    # Once all writes are acknowledged and visible, each count has only one correct value.
    deadline = time.time() + TIMEOUT_SECONDS
    while (missing := len(batches) - len(client.visible(batches))) > 0:
        if time.time() > deadline:
            return [f"{missing} batches were never acknowledged"]
        await asyncio.sleep(1)

    ranges = [(second, min(second + RANGE_SECONDS, end)) for second in range(start, end, RANGE_SECONDS)]
    deadline = time.time() + TIMEOUT_SECONDS
    total = await count_until_complete(client, start, end, deadline)
    counts = [await count_until_complete(client, first, last, deadline) for first, last in ranges]
    problems = [result for result in (total, *counts) if result.outcome != Outcome.OK]

    # A trace that two samplers have decided on stays partial until its repair, which waits for blocks.
    lookups = [await client.check_lookup(batch) for batch in batches[::WRITES_PER_SECOND]]
    partial_lookups = sum(result.outcome == Outcome.PARTIAL for result in lookups)
    problems += [result for result in lookups if result.outcome in (Outcome.FAILED, Outcome.WRONG)]

    print(
        f"Audit of {client.tenant}: {total.spans:,} spans in {len(counts)} ranges,",
        f"{len(lookups)} lookups ({partial_lookups} partial), {len(problems)} problems",
    )
    return [f"{result.outcome.name.lower()}: {result.detail}" for result in problems]


async def count_until_complete(client: Client, start: int, end: int, deadline: float) -> Result:
    """Repeats a count that fails or is partial, but never one that is wrong."""
    while True:
        result = await client.check_count(start, end)
        if result.outcome in (Outcome.OK, Outcome.WRONG) or time.time() > deadline:
            return result
        await asyncio.sleep(1)
