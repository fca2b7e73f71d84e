"""Measures a cluster's S3 request charges, by its number of processes and for one small tenant."""

import asyncio
import random
import re
import time
from collections import Counter
from dataclasses import dataclass, replace
from functools import partial

from balancer import Outcome
from client import Attempts
from cluster import Cluster, Deployment, running_cluster
from report import Report, print_table
from s3 import RequestKind, monthly_dollars
from takt import Json
from traffic import single_spans

MIN_ACCEPTED = 0.95
WRITES_PER_SECOND = 10
SPANS_PER_WRITE = 40
MAX_GROWTH_OF_BILL = 2
# The time for which the first sampled traces wait for their decisions, with a margin.
SAMPLER_WARM_UP_SECONDS = 13

TENANT_KINDS = {
    "plain": "Default settings",
    "shard": "With a shard size of 1",
    "sampled": "With sampling",
    "rule": "With an alerting rule",
    "silent": "No longer sends spans",
}
TENANTS_PER_KIND = 4
MAX_TENANT_DOLLARS = 1.30
ALERT_GROUP: Json = {
    "name": "errors",
    "query_window": "5m",
    "rules": [{"alert": "Errors", "expr": "{ status = error } | rate() > 1"}],
}


def dollars(amount: float) -> str:
    return f"${amount:,.2f}"


def check_accepted(writes: Attempts, report: Report) -> str:
    """A cluster that rejects its traffic would look cheap."""
    accepted = writes.count_of(Outcome.OK) / len(writes)
    return report.at_least("accepted writes", accepted, MIN_ACCEPTED, lambda fraction: f"{fraction:.1%}")


@dataclass(frozen=True)
class Usage:
    seconds: float
    requests: Counter[RequestKind]
    cores: float

    @property
    def monthly_dollars(self) -> float:
        return monthly_dollars(self.requests, self.seconds)


async def measure_usage(cluster: Cluster, seconds: float) -> Usage:
    began = time.time()
    cpu_before = cluster.cpu_seconds()
    requests_before = cluster.s3.counts.copy()
    await asyncio.sleep(seconds)

    elapsed = time.time() - began
    return Usage(elapsed, cluster.s3.counts - requests_before, (cluster.cpu_seconds() - cpu_before) / elapsed)


def print_costliest_requests(usage: Usage, count: int) -> None:
    costs = {kind: monthly_dollars(Counter({kind: it}), usage.seconds) for kind, it in usage.requests.items()}
    for kind in sorted(costs, key=lambda kind: -costs[kind])[:count]:
        rate = usage.requests[kind] / usage.seconds
        print(f"    {dollars(costs[kind]):>9} {rate:7.3f}/s {kind.method} {kind.key_pattern}")


async def measure_ingestion(cluster: Cluster, tenant: str, seconds: float, report: Report) -> Usage:
    writes = Attempts()

    async def write() -> None:
        # Real senders are not in step with the journals' uploads.
        await asyncio.sleep(random.random() / WRITES_PER_SECOND)
        await writes.record(cluster.balancer.send(tenant, single_spans(SPANS_PER_WRITE)))

    sender = cluster.scheduler.every(1 / WRITES_PER_SECOND, write)
    await asyncio.sleep(SAMPLER_WARM_UP_SECONDS if tenant == "sampled" else 1)
    usage = await measure_usage(cluster, seconds)
    sender.cancel()

    print(f"{tenant}: accepted {check_accepted(writes, report)}, median write {writes.latency(0.5):.2f} s")
    print_costliest_requests(usage, 4)
    return usage


async def measure_cost_by_size(base: Deployment, sizes: list[int], seconds: float, report: Report) -> None:
    """Sends the same traffic to a cluster that grows through `sizes`."""
    deployment = replace(base, directory=base.directory / "cluster-cost", size=min(sizes))
    table = []
    bills = []
    async with running_cluster(deployment) as cluster:
        await cluster.create_tenant("plain")
        await cluster.create_tenant("sampled", is_sampled=True)
        for size in sorted(sizes):
            report.section(f"{size} processes")
            while (missing := size - len(cluster.nodes)) > 0:
                await cluster.start([cluster.add() for _ in range(min(missing, 6))])
            await asyncio.sleep(15)

            idle = await measure_usage(cluster, seconds)
            plain = await measure_ingestion(cluster, "plain", seconds, report)
            sampled = await measure_ingestion(cluster, "sampled", seconds, report)
            bills.append(plain.monthly_dollars)
            table.append([str(size), *(f"${usage.monthly_dollars:,.0f}" for usage in (idle, plain, sampled))])

    report.section("S3 requests per month")
    print_table(["Processes", "Idle", f"{WRITES_PER_SECOND * SPANS_PER_WRITE} spans/s", "With sampling"], table)
    print("Largest cluster:", report.at_most("bill", bills[-1], MAX_GROWTH_OF_BILL * bills[0], dollars))


async def start_small_tenant(cluster: Cluster, tenant: str, kind: str, writes: Attempts) -> None:
    await cluster.create_tenant(tenant, is_sampled=kind == "sampled")
    if kind == "shard":
        await cluster.ctl("overrides", "change", "--tenant", tenant, "--set", "ingestion.tenant_shard_size=1")
    if kind == "rule":
        await cluster.set_rules(tenant, [ALERT_GROUP])

    async def write() -> None:
        await writes.record(cluster.balancer.send(tenant, single_spans(10)))

    if kind == "silent":
        await write()
    else:
        cluster.scheduler.every(20, write)


def usage_of_kind(usage: Usage, kind: str) -> Usage:
    """Selects the requests for objects of the tenants of one kind, and averages them over these tenants."""
    without_name = partial(re.compile(rf"/t-{kind}-\d+").sub, "/TENANT")
    requests: Counter[RequestKind] = Counter()
    for (method, pattern), count in usage.requests.items():
        if without_name(pattern) != pattern:
            requests[RequestKind(method, without_name(pattern))] += count
    return replace(usage, seconds=usage.seconds * TENANTS_PER_KIND, requests=requests)


async def measure_tenant_cost(base: Deployment, warm_up_minutes: float, minutes: float, report: Report) -> None:
    """Measures tenants that each send half a span per second. Excludes the journals, which all tenants share."""
    deployment = replace(base, directory=base.directory / "tenant-cost", has_ruler=True)
    writes = Attempts()
    async with running_cluster(deployment) as cluster:
        for kind in TENANT_KINDS:
            for number in range(TENANTS_PER_KIND):
                await start_small_tenant(cluster, f"t-{kind}-{number}", kind, writes)
        await asyncio.sleep(60 * warm_up_minutes)
        usage = await measure_usage(cluster, 60 * minutes)

    report.section(f"S3 requests of a small tenant on {deployment.size} processes")
    print("Accepted writes:", check_accepted(writes, report))
    table = []
    for kind, title in TENANT_KINDS.items():
        tenant_usage = usage_of_kind(usage, kind)
        print(title)
        print_costliest_requests(tenant_usage, 6)
        table.append([title, report.at_most(title, tenant_usage.monthly_dollars, MAX_TENANT_DOLLARS, dollars)])
    print_table(["Tenant", "Per month"], table)
