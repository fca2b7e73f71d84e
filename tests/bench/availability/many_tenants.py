"""Measures a cluster with many small tenants: its resources, the wait of its jobs, and the loss of a process."""

import asyncio
import itertools
import signal
import time
from dataclasses import dataclass, replace

from balancer import Outcome
from client import Attempts
from cluster import Cluster, Deployment, running_cluster
from costs import check_accepted, measure_usage
from dataset import SECOND
from node import Node
from report import Report, mebibytes
from takt import Json
from traffic import single_spans

# Each tenant sends ten spans every 40 seconds. The tenants take turns in groups.
SPANS_PER_WRITE = 10
GROUPS = 160
GROUP_SECONDS = 0.25
PERIOD_SECONDS = 150
JOB_POLL_SECONDS = 10
MAX_JOB_WAIT_SECONDS = 600
MAX_INCOMPLETE_SECONDS = 5


def seconds(value: float) -> str:
    return f"{value:.0f} s"


async def waiting_jobs(cluster: Cluster) -> list[Json]:
    jobs: list[Json] = []
    page = await cluster.ctl_json("job", "list", "--states=waiting")
    while True:
        jobs += page.get("jobs", [])
        if not page.get("next_page_token"):
            return jobs
        page = await cluster.ctl_json("job", "list", "--states=waiting", f"--page-token={page['next_page_token']}")


@dataclass
class Backlog:
    """The peaks of the jobs that are due and wait. They come from the job list, not from Takt's backlog metrics."""

    max_jobs: int = 0
    max_wait: float = 0

    async def watch(self, cluster: Cluster) -> None:
        while True:
            now = time.time()
            jobs = await waiting_jobs(cluster)
            due_times = [max(int(job["since"]), int(job.get("not_before", 0))) / SECOND for job in jobs]
            waits = [now - due for due in due_times if due <= now]
            self.max_jobs = max(self.max_jobs, len(waits))
            self.max_wait = max([self.max_wait, *waits])
            await asyncio.sleep(JOB_POLL_SECONDS)


async def start_tenants(cluster: Cluster, tenants: list[str], writes: Attempts) -> None:
    for batch in itertools.batched(tenants, 50, strict=False):
        await asyncio.gather(*map(cluster.create_tenant, batch))
    groups = itertools.cycle(tenants[first::GROUPS] for first in range(GROUPS))

    async def write_next_group() -> None:
        requests = (cluster.balancer.send(tenant, single_spans(SPANS_PER_WRITE)) for tenant in next(groups))
        await asyncio.gather(*map(writes.record, requests))

    cluster.scheduler.every(GROUP_SECONDS, write_next_group)


async def measure_steady_state(cluster: Cluster, minutes: float, writes: Attempts, report: Report) -> None:
    backlog = Backlog()
    watcher = cluster.scheduler.spawn(backlog.watch(cluster))
    periods = max(1, round(60 * minutes / PERIOD_SECONDS))
    started = time.time()
    for _ in range(periods):
        began = time.time()
        usage = await measure_usage(cluster, 60 * minutes / periods)
        memory = max(node.resident_bytes() for node in cluster.running())
        gauges = [await node.metric("takt_compact_backlog_seconds") for node in cluster.running()]
        print(
            f"{seconds(time.time() - started):>7}: ${usage.monthly_dollars:,.0f} a month, {usage.cores:.2f} cores,",
            f"largest process {mebibytes(memory)}, write p99 {writes.ended_since(began).latency(0.99):.2f} s,",
            f"backlog metric {seconds(max(gauges))}, longest wait so far {seconds(backlog.max_wait)},",
            f"lag {cluster.scheduler.max_lag(began):.2f} s",
        )
    watcher.cancel()

    print("Accepted writes:", check_accepted(writes, report))
    print("Most jobs that were due at once:", backlog.max_jobs)
    print("Longest wait of a due job:", report.at_most("job wait", backlog.max_wait, MAX_JOB_WAIT_SECONDS, seconds))


async def measure_stop(cluster: Cluster, node: Node, number: signal.Signals, tenant: str, report: Report) -> None:
    """Counts a tenant's partial or failed reads until the cluster has recovered from the loss of a process."""
    reads = Attempts()
    reader = cluster.scheduler.every(
        1, lambda: reads.record(cluster.balancer.count(tenant, time.time() - 600, time.time()))
    )
    began = time.time()
    await node.stop(number)
    exited = time.time()

    await asyncio.sleep(15)
    while reads.last_problem() > time.time() - 10 and time.time() < exited + 180:
        await asyncio.sleep(1)
    reader.cancel()

    incomplete = reads.count_of(Outcome.PARTIAL, Outcome.FAILED)
    checked = report.at_most(f"partial reads after {number.name}", incomplete, MAX_INCOMPLETE_SECONDS, seconds)
    print(f"{number.name}: exit after {seconds(exited - began)}, partial or failed reads for {checked}")
    await cluster.start([node])


async def measure_many_tenants(base: Deployment, count: int, minutes: float, report: Report) -> None:
    report.section(f"{count:,} small tenants")
    tenants = [f"t-{number}" for number in range(count)]
    writes = Attempts()
    async with running_cluster(replace(base, directory=base.directory / "many-tenants")) as cluster:
        await start_tenants(cluster, tenants, writes)
        await measure_steady_state(cluster, minutes, writes, report)

        for node, number in zip(cluster.running()[1:], (signal.SIGTERM, signal.SIGKILL), strict=True):
            await asyncio.sleep(5)
            await measure_stop(cluster, node, number, tenants[0], report)
