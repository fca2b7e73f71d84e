"""Runs the background work of a benchmark, and records how late the event loop is."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any

LAG_PROBE_SECONDS = 0.25

type Work = Coroutine[Any, Any, object]


class Scheduler:
    """Use `scheduling` to create one. An exception in any of its tasks ends the benchmark."""

    def __init__(self, group: asyncio.TaskGroup) -> None:
        self.group = group
        self.tasks: set[asyncio.Task[object]] = set()
        self.lags: list[tuple[float, float]] = []

    def spawn(self, work: Work) -> asyncio.Task[object]:
        task = self.group.create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    def every(self, seconds: float, work: Callable[[], Work]) -> asyncio.Task[object]:
        """Starts `work` at a fixed rate, whether or not its previous call has ended."""

        async def repeat() -> None:
            due = time.time()
            while True:
                self.spawn(work())
                due += seconds
                await asyncio.sleep(due - time.time())

        return self.spawn(repeat())

    async def record_lags(self) -> None:
        while True:
            due = time.time() + LAG_PROBE_SECONDS
            await asyncio.sleep(LAG_PROBE_SECONDS)
            self.lags.append((due, time.time() - due))

    def max_lag(self, since: float) -> float:
        """Returns the longest delay of a timer. A long one means that the machine was too busy to measure."""
        return max((lag for due, lag in self.lags if due >= since), default=0)


@asynccontextmanager
async def scheduling() -> AsyncIterator[Scheduler]:
    """Cancels the remaining tasks on leaving the context."""
    async with asyncio.TaskGroup() as group:
        scheduler = Scheduler(group)
        scheduler.spawn(scheduler.record_lags())
        yield scheduler
        for task in scheduler.tasks:
            task.cancel()
