"""Starts and administers a Takt cluster with default timers, together with the servers around it."""

import asyncio
import json
import shutil
import time
from collections.abc import AsyncIterator, Iterable
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from balancer import Balancer
from loopback import HttpClient, Request, serve
from node import START_SECONDS, Identity, Node, launch, run_command
from ports import free_port
from ruler_output import RulerOutput
from s3 import S3
from scheduler import Scheduler, scheduling
from takt import HOST, BenchmarkError, Binary, Json, Settings

KAFKA_BROKER = Path(__file__).resolve().parents[2] / "kit/kafka-broker"
ZONES = "abc"
KAFKA_NODES = [
    *(Identity(f"control-{zone}", zone, "control-plane") for zone in ZONES),
    *(
        Identity(f"{role}-{zone}", zone, role)
        for role in ("gateway", "live-store", "block-builder", "sampler")
        for zone in ZONES[:2]
    ),
    Identity("compactor", "a", "compactor"),
]
SAMPLING_POLICIES = {"errors": "{status_code: {status_codes: [ERROR]}}", "rest": "{probabilistic: {share: 30%}}"}
ADMIN_ATTEMPTS = 10
# The exit status of `takt ctl` after an error that is worth a retry.
CTL_UNAVAILABLE = 4


@dataclass(frozen=True)
class Deployment:
    binary: Binary
    directory: Path
    """Is emptied first, and keeps the processes' logs and data afterwards."""
    size: int = 3
    """The number of processes, unless the cluster uses Kafka."""
    kafka_jars: Path | None = None
    """If set, the cluster uses Kafka, and each role has its own processes."""
    has_ruler: bool = False


class Cluster:
    """Use `running_cluster` to start one."""

    def __init__(self, deployment: Deployment, scheduler: Scheduler, cleanup: ExitStack) -> None:
        self.deployment = deployment
        self.scheduler = scheduler
        self.cleanup = cleanup
        self.http = HttpClient()
        self.balancer = Balancer(self.http)
        self.s3 = S3()
        self.ruler_output = RulerOutput()
        self.nodes: dict[str, Node] = {}
        self.token_file = deployment.directory / "admin.token"
        self.settings: Settings = {
            "cluster.enabled": True,
            "multitenancy.enabled": True,
            "server.max_memory": "1GiB",
            "control.auth.admin_token_file": str(self.token_file),
        }
        if deployment.has_ruler:
            self.settings |= self.ruler_output.takt_settings()

    async def boot(self) -> None:
        self.cleanup.callback(self.http.close)
        for service in (self.s3, self.ruler_output):
            server = await serve(service.port, service.handle)
            self.cleanup.callback(server.close)

        if self.deployment.kafka_jars:
            self.settings["ingest.kafka.address"] = await self.start_broker(self.deployment.kafka_jars)
            nodes = [self.add(identity) for identity in KAFKA_NODES]
            self.settings["control.addresses"] = ",".join(node.control_address for node in self.voters(nodes))
        else:
            nodes = [self.add() for _ in range(self.deployment.size)]

        # The first process creates the admin token.
        await self.start(nodes[:1])
        await self.start(nodes[1:])
        self.scheduler.every(1, self.balancer.check_health)

    async def start_broker(self, jars: Path) -> str:
        """Returns the address for clients."""
        log = self.deployment.directory / "kafka.log"
        ports = [str(free_port()) for _ in range(3)]
        broker = launch([KAFKA_BROKER, jars, self.deployment.directory / "kafka", *ports], log)
        self.cleanup.callback(broker.wait)
        self.cleanup.callback(broker.kill)

        deadline = time.time() + START_SECONDS
        while "Kafka Server started" not in log.read_text():
            if broker.poll() is not None or time.time() > deadline:
                raise BenchmarkError(f"Kafka did not start; see {log}")
            await asyncio.sleep(1)
        return f"{HOST}:{ports[0]}"

    def add(self, identity: Identity | None = None) -> Node:
        """Adds a process without starting it. By default, it has all roles and is in the next zone."""
        identity = identity or Identity(f"takt-{len(self.nodes) + 1}", ZONES[len(self.nodes) % len(ZONES)])
        node = Node(identity, self.deployment.binary, self.deployment.directory, self.http)
        self.nodes[node.name] = node
        self.cleanup.callback(node.close)
        return node

    async def start(self, nodes: Iterable[Node]) -> None:
        """Starts the processes at the same time, and waits until all are ready."""

        async def start_one(node: Node) -> None:
            if not node.config.exists():
                node.configure(self.settings | self.s3.takt_settings(node.name))
            await node.start()
            if node.role in ("all", "gateway"):
                self.balancer.admit(node)

        await asyncio.gather(*map(start_one, nodes))

    def running(self) -> list[Node]:
        return [node for node in self.nodes.values() if node.is_running()]

    @staticmethod
    def voters(nodes: list[Node]) -> list[Node]:
        """Selects the processes that can run the control plane."""
        return [node for node in nodes if node.role in ("all", "control-plane")]

    def cpu_seconds(self) -> float:
        return sum(node.cpu_seconds() for node in self.running())

    async def ctl(self, *arguments: str | Path) -> str:
        """Runs `takt ctl` with the admin token, and returns its output."""
        node = self.running()[0]
        options = [f"--endpoint=http://{HOST}:{node.api_port}", f"--token-file={self.token_file}"]
        for _ in range(ADMIN_ATTEMPTS):
            result = await run_command(node.binary, "ctl", *options, *arguments)
            if result.returncode != CTL_UNAVAILABLE:
                break
            await asyncio.sleep(2)
        if result.returncode != 0:
            raise node.failure(f"did not run `ctl {' '.join(map(str, arguments))}`: {result.stderr.strip()}")
        return result.stdout

    async def ctl_json(self, *arguments: str) -> Json:
        return dict(json.loads(await self.ctl("--output=json", *arguments)))

    async def create_tenant(self, name: str, is_sampled: bool = False) -> None:
        """Calls the admin API directly, because `takt ctl` would take minutes for thousands of tenants."""
        node = self.running()[0]
        headers = {"Authorization": f"Bearer {self.token_file.read_text().strip()}"}
        request = Request("POST", "/admin/api/v3/tenants", headers, json.dumps({"name": name}).encode())
        for _ in range(ADMIN_ATTEMPTS):
            response = await self.http.call(node.api_port, request)
            # After a conflict, an earlier attempt has succeeded.
            if response.status in (200, 201, 409):
                break
            await asyncio.sleep(1)
        else:
            raise node.failure(f"did not create tenant {name} ({response.summary})")

        if is_sampled:
            for policy, rule in SAMPLING_POLICIES.items():
                await self.ctl("policy", "create", name, "--name", policy, "--rule", rule)

    async def set_rules(self, tenant: str, groups: list[Json]) -> None:
        file = self.deployment.directory / f"{tenant}.rules.json"
        file.write_text(json.dumps({"groups": groups}))
        await self.ctl("rules", "set", tenant, "--file", file)

    async def find_voter(self, is_leader: bool) -> Node:
        for _ in range(30):
            for node in self.voters(self.running()):
                if bool(await node.metric("takt_log_leads")) == is_leader:
                    return node
            await asyncio.sleep(1)
        raise BenchmarkError(f"the control plane has no {'leader' if is_leader else 'follower'}")

    async def find_lease_owner(self, prefix: str) -> Node:
        running = {node.name: node for node in self.running()}
        for lease in (await self.ctl_json("node", "list-leases")).get("leases", []):
            if lease["lease"].startswith(prefix) and lease["node"] in running:
                return running[lease["node"]]
        raise BenchmarkError(f"no running process owns a lease that starts with {prefix}")


@asynccontextmanager
async def running_cluster(deployment: Deployment) -> AsyncIterator[Cluster]:
    """Kills all processes on leaving the context."""
    if deployment.directory.exists():
        shutil.rmtree(deployment.directory)
    deployment.directory.mkdir(parents=True)

    with ExitStack() as cleanup:
        async with scheduling() as scheduler:
            cluster = Cluster(deployment, scheduler, cleanup)
            await cluster.boot()
            yield cluster
            for node in cluster.nodes.values():
                if node.should_run and not node.is_running():
                    raise node.failure("has exited unexpectedly")
