"""Runs a Takt process and calls it over HTTP."""

import argparse
import functools
import hashlib
import http.client
import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from ports import free_port

HOST = "127.0.0.1"
MAX_MEMORY = 1 << 30
TIMEOUT_SECONDS = 600

type Json = dict[str, Any]
type Settings = dict[str, object]
"""Configuration values by dotted key, such as `storage.read_only`."""


class BenchmarkError(Exception):
    """The benchmark cannot continue."""


def executable(text: str) -> Path:
    if not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"{text} is not a file")
    return Path(text).resolve()


def interrupt_on_signals() -> None:
    """Makes SIGTERM and SIGHUP raise the exception of Ctrl-C, which stops the child processes."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)


@dataclass(frozen=True)
class Binary:
    path: Path
    settings: Settings
    """Overrides the configuration that the benchmark generates."""

    @functools.cached_property
    def digest(self) -> str:
        with self.path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()

    @functools.cached_property
    def default_config(self) -> str:
        return subprocess.run([self.path, "print-config"], capture_output=True, text=True, check=True).stdout

    @property
    def settings_without_detection(self) -> Settings:
        """Settings that turn off the background detection of incidents, if the binary has it."""
        return {"incidents.enabled": False} if "\nincidents:" in self.default_config else {}

    @property
    def read_only_settings(self) -> Settings:
        """Settings that keep the binary from changing its store. Release e206c8d0 has no `storage.read_only`."""
        return {"storage.read_only": True} if "read_only:" in self.default_config else {"compaction.enabled": False}


@dataclass(frozen=True)
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes
    started: float
    ended: float

    @property
    def seconds(self) -> float:
        return self.ended - self.started

    @property
    def summary(self) -> str:
        return f"status {self.status}: {self.body.decode(errors='replace').partition('\n')[0][:300]}"

    def json(self) -> Json:
        return dict(json.loads(self.body))


def call(
    port: int, path: str, protobuf: bytes | None = None, token: str | None = None, tenant: str | None = None
) -> Response:
    """Sends a GET request, or a POST request if there is a body. The time excludes connecting."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    if tenant:
        headers["X-Scope-OrgID"] = tenant
    connection = http.client.HTTPConnection(HOST, port, timeout=TIMEOUT_SECONDS)
    try:
        connection.connect()
        started = time.monotonic()
        if protobuf is None:
            connection.request("GET", path, headers=headers)
        else:
            # Takt can reject a request and close the connection before it has read the body.
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.request("POST", path, protobuf, headers | {"Content-Type": "application/x-protobuf"})
        response = connection.getresponse()
        body = response.read()
        return Response(response.status, response.headers, body, started, time.monotonic())
    finally:
        connection.close()


def url(path: str, **parameters: object) -> str:
    return f"{path}?{urlencode(parameters)}"


def nest(settings: Settings) -> Json:
    config: Json = {}
    for key, value in settings.items():
        *sections, name = key.split(".")
        functools.reduce(lambda parent, section: parent.setdefault(section, {}), sections, config)[name] = value
    return config


def bytes_read_by(pid: int) -> int:
    """Returns the bytes that a process has read with system calls, also from the page cache."""
    counters = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return int(counters["rchar"])


class Takt:
    """A server process. Use `running` to start one."""

    def __init__(self, binary: Binary, directory: Path, settings: Settings) -> None:
        self.binary, self.data_dir, self.log = binary, directory / "data", directory / "takt.log"
        self.http_port, self.otlp_port, grpc_port, otlp_grpc_port = (free_port() for _ in range(4))
        defaults: Settings = {
            "data_dir": str(self.data_dir),
            "server.max_memory": "1GiB",
            "server.http_listen_address": f"{HOST}:{self.http_port}",
            "server.grpc_listen_address": f"{HOST}:{grpc_port}",
            "receivers.otlp.http.endpoint": f"{HOST}:{self.otlp_port}",
            "receivers.otlp.grpc.endpoint": f"{HOST}:{otlp_grpc_port}",
        }
        config = directory / "takt.json"
        config.write_text(json.dumps(nest(defaults | settings | binary.settings), indent=2))
        self.known_peak = 0
        # Proxy settings and cloud credentials must not send a request anywhere but to the benchmark's own servers.
        self.environment = {
            name: value for name, value in os.environ.items() if not re.match(r"(?i)aws_|takt_|.*_proxy$", name)
        }
        with self.log.open("a") as log:
            command = [str(binary.path), "serve", "--config", str(config)]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self.environment)

    def has_exited(self) -> bool:
        """Does not reap the process, so its CPU time remains readable."""
        return os.waitid(os.P_PID, self.process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def failure(self, what: str) -> BenchmarkError:
        last_lines = self.log.read_text().splitlines()[-15:]
        return BenchmarkError("\n".join([f"Takt {what}. The end of {self.log}:", *last_lines]))

    def wait_until_ready(self) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not self.has_exited() and time.monotonic() < deadline:
            with suppress(ConnectionError):
                if self.get("/ready").status == 200:
                    return
            time.sleep(0.05)
        raise self.failure("did not become ready")

    def stop(self) -> float:
        """Shuts the process down gracefully and returns the CPU seconds of its whole life."""
        self.process.terminate()
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not self.has_exited():
            if time.monotonic() > deadline:
                raise self.failure("did not stop")
            self.peak_memory()
            time.sleep(0.01)
        cpu_seconds = self.cpu_seconds()
        if self.process.wait() != 0:
            raise self.failure(f"exited with status {self.process.returncode}")
        return cpu_seconds

    def cpu_seconds(self) -> float:
        after_name = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        user, system = after_name[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def precise_cpu_seconds(self) -> float:
        """Reads the CPU clock of the running process. `cpu_seconds` counts only whole ticks."""
        # Linux derives the clock's ID from the process ID, as in `clock_getcpuclockid`.
        return time.clock_gettime(~self.process.pid << 3 | 2)

    def peak_memory(self) -> int:
        """Returns the peak resident memory in bytes. After the process has exited, returns the last value seen."""
        if self.process.returncode is None:
            status = Path(f"/proc/{self.process.pid}/status").read_text()
            if found := re.search(r"VmHWM:\s+(\d+) kB", status):
                self.known_peak = max(self.known_peak, int(found[1]) * 1024)
        return self.known_peak

    def bytes_read(self) -> int:
        return bytes_read_by(self.process.pid)

    def get(self, path: str, token: str | None = None) -> Response:
        return call(self.http_port, path, token=token)

    def metric(self, name: str) -> int:
        """Returns the sum of all series of one of Takt's own metrics."""
        values = re.findall(rf"^{name}(?:{{.*}})? (\S+)$", self.get("/metrics").body.decode(), re.MULTILINE)
        return round(sum(map(float, values)))

    def set_attribute_rule(self, tenant: str, rule: Json) -> None:
        values = {name: ",".join(it) if isinstance(it, list) else it for name, it in rule.items()}
        flags = [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]
        self.ctl_text("attribute-rules", "set", tenant, *flags)

    def ctl(self, *arguments: str) -> Json:
        """Runs a command of `takt ctl` that prints a JSON object, and returns that."""
        return dict(json.loads(self.ctl_text(*arguments)))

    def ctl_text(self, *arguments: str) -> str:
        """Runs `takt ctl` with the admin token, and returns its output."""
        command = [str(self.binary.path), "ctl", "--output", "json"]
        command += ["--endpoint", f"http://{HOST}:{self.http_port}"]
        command += ["--token-file", str(self.data_dir / "control/admin.token")]
        command += arguments
        result = subprocess.run(command, capture_output=True, text=True, env=self.environment, timeout=TIMEOUT_SECONDS)
        if result.returncode != 0:
            raise self.failure(f"did not run `ctl {' '.join(arguments)}`: {result.stderr.strip()}")
        return result.stdout

    def jobs(self, *states: str) -> list[Json]:
        return list(self.ctl("job", "list", *(f"--states={state}" for state in states)).get("jobs", []))


@contextmanager
def running(binary: Binary, directory: Path, settings: Settings) -> Iterator[Takt]:
    """Starts Takt with its configuration, log and local data in `directory`. Kills it on leaving the context."""
    takt = Takt(binary, directory, settings)
    try:
        takt.wait_until_ready()
        yield takt
    except (ConnectionError, http.client.HTTPException) as error:
        raise takt.failure(f"did not respond ({error})") from error
    finally:
        takt.process.kill()
        takt.process.wait()
