"""One Takt process of a cluster, which can be stopped and started again."""

import asyncio
import json
import os
import re
import signal
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from loopback import HttpClient, Request
from ports import free_port
from takt import HOST, BenchmarkError, Binary, Settings, nest

START_SECONDS = 180
STOP_SECONDS = 120
# Proxy settings and cloud credentials must not send a request anywhere but to the benchmark's own servers.
ENVIRONMENT = {"PATH": os.environ["PATH"]}


@dataclass(frozen=True)
class Identity:
    name: str
    zone: str
    role: str = "all"


def launch(command: list[str | Path], log: Path) -> subprocess.Popen[bytes]:
    with log.open("a") as output:
        return subprocess.Popen(command, cwd=log.parent, stdout=output, stderr=output, env=ENVIRONMENT)


async def run_command(binary: Binary, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    command = [binary.path, *arguments]
    return await asyncio.to_thread(
        subprocess.run, command, capture_output=True, text=True, env=ENVIRONMENT, timeout=START_SECONDS
    )


class Node:
    def __init__(self, identity: Identity, binary: Binary, directory: Path, http: HttpClient) -> None:
        self.name = identity.name
        self.zone = identity.zone
        self.role = identity.role
        self.binary = binary
        self.http = http
        self.data_dir = directory / self.name
        self.config = directory / f"{self.name}.json"
        self.log = directory / f"{self.name}.log"
        self.api_port = free_port()
        self.otlp_port = free_port()
        self.control_address = f"{HOST}:{free_port()}"
        self.process: subprocess.Popen[bytes] | None = None
        self.should_run = False

    def configure(self, cluster_settings: Settings) -> None:
        settings: Settings = {
            "target": self.role,
            "data_dir": str(self.data_dir),
            "control.node": self.name,
            "control.zone": self.zone,
            "control.listen_address": self.control_address,
            "server.http_listen_address": f"{HOST}:{self.api_port}",
            "server.grpc_listen_address": f"{HOST}:{free_port()}",
            "receivers.otlp.http.endpoint": f"{HOST}:{self.otlp_port}",
            "receivers.otlp.grpc.endpoint": f"{HOST}:{free_port()}",
        }
        self.config.write_text(json.dumps(nest(settings | cluster_settings), indent=2))

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    async def is_ready(self) -> bool:
        response = await self.http.call(self.api_port, Request("GET", "/ready"), timeout=2)
        return response.status == 200

    def failure(self, what: str) -> BenchmarkError:
        return BenchmarkError(f"{self.name} {what}; see {self.log}")

    async def start(self) -> None:
        """Returns once the process is ready."""
        self.should_run = True
        self.process = launch([self.binary.path, "serve", "--config", self.config], self.log)
        deadline = time.time() + START_SECONDS
        while not await self.is_ready():
            if not self.is_running() or time.time() > deadline:
                raise self.failure("did not become ready")
            await asyncio.sleep(0.3)

    def send_signal(self, number: signal.Signals) -> None:
        if self.process is None or not self.is_running():
            raise self.failure("has exited unexpectedly")
        self.process.send_signal(number)

    async def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        """Returns once the process has exited."""
        self.send_signal(number)
        self.should_run = False
        deadline = time.time() + STOP_SECONDS
        while self.is_running():
            if time.time() > deadline:
                raise self.failure("did not stop")
            await asyncio.sleep(0.1)

    async def kill(self) -> None:
        await self.stop(signal.SIGKILL)

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    async def metric(self, name: str) -> float:
        """Returns the sum of all series of one of Takt's own metrics."""
        response = await self.http.call(self.api_port, Request("GET", "/metrics"))
        if response.status != 200:
            raise self.failure(f"did not return its metrics ({response.summary})")
        values = re.findall(rf"^{name}(?:{{.*}})? (\S+)$", response.body.decode(), re.MULTILINE)
        return sum(map(float, values))

    def stat(self, number: int) -> int:
        """Returns a field of /proc/PID/stat, by its number in proc_pid_stat(5)."""
        if self.process is None or not self.is_running():
            raise self.failure("has exited unexpectedly")
        after_name = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return int(after_name[number - 3])

    def cpu_seconds(self) -> float:
        return (self.stat(14) + self.stat(15)) / os.sysconf("SC_CLK_TCK")

    def resident_bytes(self) -> int:
        return self.stat(24) * os.sysconf("SC_PAGE_SIZE")
