"""The clients of a cluster whose availability is measured."""

import asyncio
import time
from enum import StrEnum

from client import Attempts, Client
from cluster import Cluster

MAX_RECOVERY_SECONDS = 180
DAY_SECONDS = 86_400


class Mode(StrEnum):
    BUCKET = "bucket"
    """Three identical processes, and a tenant without sampling."""
    SAMPLING = "sampling"
    """Three identical processes, and a tenant with sampling."""
    KAFKA = "kafka"
    """Separate roles with Kafka, and both tenants."""


class Workload:
    def __init__(self, cluster: Cluster, mode: Mode) -> None:
        self.cluster = cluster
        self.mode = mode
        self.clients: list[Client] = []
        if mode != Mode.SAMPLING:
            self.clients.append(Client(cluster, is_sampled=False))
        if mode != Mode.BUCKET:
            self.clients.append(Client(cluster, is_sampled=True))
        self.bystander_reads = Attempts()

    async def start(self) -> None:
        await asyncio.gather(*(client.start() for client in self.clients))
        self.cluster.scheduler.every(1, self.read_as_bystander)
        await self.wait_for_recovery()

    async def read_as_bystander(self) -> None:
        """Queries an hour of yesterday for a tenant without spans, which no failure of a process should affect."""
        end = time.time() - DAY_SECONDS
        await self.bystander_reads.record(self.cluster.balancer.count("other", end - 3600, end))

    async def wait_for_recovery(self) -> None:
        """Waits until all requests have succeeded for a while. Without a recovery, the case exceeds its limits."""
        healthy_seconds = 10 if self.mode == Mode.BUCKET else 20
        deadline = time.time() + MAX_RECOVERY_SECONDS
        await asyncio.sleep(healthy_seconds)
        while time.time() < deadline:
            if all(client.is_healthy_since(time.time() - healthy_seconds) for client in self.clients):
                return
            await asyncio.sleep(1)
