"""The maintenance and the failures that a cluster goes through."""

import asyncio
import random
import shutil
import signal
from collections.abc import Awaitable, Callable

from cluster import Cluster
from node import Identity, Node, run_command
from s3 import FAILING, HEALTHY, Behaviour, Fault
from takt import BenchmarkError, Binary
from workload import Mode, Workload

PAUSE_SECONDS = 45
MIN_DOWN_SECONDS = 25
# The time that an upgrade spends in each state with mixed versions.
MIXED_SECONDS = {Mode.BUCKET: 30, Mode.SAMPLING: 30, Mode.KAFKA: 15}

type Victim = Callable[[Cluster], Awaitable[Node]]


async def leader(cluster: Cluster) -> Node:
    return await cluster.find_voter(is_leader=True)


async def follower(cluster: Cluster) -> Node:
    return await cluster.find_voter(is_leader=False)


async def block_builder(cluster: Cluster) -> Node:
    return await cluster.find_lease_owner("build/")


async def sampler(cluster: Cluster) -> Node:
    return await cluster.find_lease_owner("sample/")


async def live_store_a(cluster: Cluster) -> Node:
    return cluster.nodes["live-store-a"]


async def live_store_b(cluster: Cluster) -> Node:
    return cluster.nodes["live-store-b"]


class Events:
    def __init__(self, workload: Workload, new_binary: Binary) -> None:
        self.workload = workload
        self.cluster = workload.cluster
        self.has_kafka = workload.mode == Mode.KAFKA
        self.new_binary = new_binary
        self.added: list[Node] = []

    async def restart_all(self) -> None:
        for node in self.cluster.running():
            await node.stop()
            await self.cluster.start([node])

    async def scale_out(self) -> None:
        """Adds a process, or with Kafka a live store in each zone."""
        if self.has_kafka:
            number = len(self.cluster.nodes)
            identities = [Identity(f"live-store-{zone}{number}", zone, "live-store") for zone in "ab"]
            self.added = [self.cluster.add(identity) for identity in identities]
        else:
            self.added = [self.cluster.add()]

        await self.cluster.start(self.added)
        if self.has_kafka:
            await asyncio.sleep(15)

    async def scale_in(self) -> None:
        """Removes the processes that `scale_out` has added."""
        if not self.added:
            await self.scale_out()
        if self.has_kafka:
            await asyncio.gather(*(self.cluster.ctl("node", "drain", node.name) for node in self.added))
            await asyncio.sleep(20)

        await asyncio.gather(*(node.stop() for node in self.added))
        self.added = []

    async def kill_until_recovery(self, nodes: list[Node]) -> None:
        """Kills the processes, and starts them again only after the cluster has recovered without them."""
        await asyncio.gather(*(node.kill() for node in nodes))
        await asyncio.sleep(MIN_DOWN_SECONDS)
        await self.workload.wait_for_recovery()
        await self.cluster.start(nodes)

    async def kill(self, victim: Victim) -> None:
        await self.kill_until_recovery([await victim(self.cluster)])

    def in_zone(self, zone: str) -> list[Node]:
        return [node for node in self.cluster.running() if node.zone == zone]

    async def kill_zone(self, victim: Victim) -> None:
        node = await victim(self.cluster)
        await self.kill_until_recovery(self.in_zone(node.zone))

    async def kill_and_restart(self, victim: Victim, loses_disk: bool = False) -> None:
        node = await victim(self.cluster)
        await node.kill()
        if loses_disk:
            shutil.rmtree(node.data_dir)
        await self.cluster.start([node])

    async def pause(self, victim: Victim) -> None:
        node = await victim(self.cluster)
        node.send_signal(signal.SIGSTOP)
        await asyncio.sleep(PAUSE_SECONDS)
        node.send_signal(signal.SIGCONT)

    async def inject(self, fault: Fault, seconds: float) -> None:
        self.cluster.s3.fault = fault
        await asyncio.sleep(seconds)
        self.cluster.s3.fault = None

    async def degrade_bucket(self, behaviour: Behaviour, fraction: float = 1) -> None:
        """Affects a fraction of the requests of all processes."""
        await self.inject(lambda _process, _method: behaviour if random.random() < fraction else HEALTHY, 30)

    async def degrade_link(self, behaviour: Behaviour) -> None:
        """Affects all bucket requests of one process."""
        seconds = 60 if behaviour == FAILING else 45
        await self.inject(lambda process, _method: behaviour if process == "takt-2" else HEALTHY, seconds)

    async def upgrade_nodes(self, nodes: list[Node]) -> None:
        """Follows the steps of docs/compatibility.md for one process at a time."""
        for node in nodes:
            check = await run_command(self.new_binary, "check-config", "--config", node.config)
            if check.returncode != 0:
                raise BenchmarkError(f"the new binary rejects {node.config}: {check.stdout}{check.stderr}")

            await node.stop()
            node.binary = self.new_binary
            await self.cluster.start([node])
            await asyncio.sleep(MIXED_SECONDS[self.workload.mode])

    async def upgrade(self) -> None:
        """Upgrades the remaining old processes, and waits until the control log uses the newest format."""
        await self.upgrade_nodes([node for node in self.cluster.running() if node.binary != self.new_binary])
        for _ in range(60):
            state = (await self.cluster.ctl_json("cluster", "get"))["cluster"]
            if all(member.get("level") == state["level"] for member in state["members"]):
                return
            await asyncio.sleep(1)
        raise BenchmarkError(f"the feature level did not rise after the upgrade: {state}")

    async def upgrade_with_kills(self) -> None:
        """Upgrades one zone, and then makes each version take over from the other."""
        await self.upgrade_nodes(self.in_zone("a"))
        for zone in "ba":
            await self.kill_until_recovery(self.in_zone(zone))
            await self.workload.wait_for_recovery()
        await self.upgrade()
