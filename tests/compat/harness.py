"""Runs Takt and Kafka in a temporary directory, and calls Takt as a client of one release would."""

import fcntl
import http.client
import json
import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

ROOT = Path(__file__).resolve().parents[2]
# A control log stores the addresses of its nodes, so fixtures are written and opened on the same fixed addresses.
HOST = "127.82.0.1"
HTTP, GRPC, OTLP_GRPC, OTLP_HTTP, NODES, ZIPKIN, JAEGER, REMOTE_WRITE, KAFKA, KAFKA_CONTROLLER = range(23600, 23610)
OTHER_NODE = 23610
TIMEOUT_SECONDS = 120
CHANNEL_OPTIONS = [("grpc.enable_http_proxy", 0)]

type Json = dict[str, Any]


def wait_for[T](what: str, probe: Callable[[], T | None]) -> T:
    """Returns the first true result of `probe`."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (result := probe()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        time.sleep(0.02)
    return result


def request(
    method: str, path: str, headers: dict[str, str] | None = None, body: bytes | None = None, port: int = HTTP
) -> tuple[int, bytes]:
    """Returns the status and the body. The status is 0 if the connection fails."""
    connection = http.client.HTTPConnection(HOST, port, timeout=TIMEOUT_SECONDS)
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read()
    except ConnectionError:
        return 0, b""
    finally:
        connection.close()


def is_open(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


class Api:
    """The gRPC API as the descriptors of a release define it. Fields that were added later are invisible."""

    def __init__(self, release: str | None) -> None:
        """Without a release, the API is today's."""
        file_name = f"api/proto/released/{release}.binpb" if release else "api/control-wire/src/gen/descriptors.bin"
        descriptors = (ROOT / file_name).read_bytes()
        self.pool = descriptor_pool.DescriptorPool()
        self.methods: list[str] = []
        for file in descriptor_pb2.FileDescriptorSet.FromString(descriptors).file:
            self.pool.Add(file)
            for service in file.service:
                self.methods += [f"{file.package}.{service.name}/{method.name}" for method in service.method]

    def call(self, method: str, fields: Json, token: str | None, port: int = GRPC) -> Json:
        """Calls a unary method such as `takt.admin.v1.TenantService/ListTenants`. Raises `grpc.RpcError`."""
        descriptor = self.pool.FindMethodByName(method.replace("/", "."))
        message = json_format.ParseDict(fields, message_factory.GetMessageClass(descriptor.input_type)())
        with connect(port) as channel:
            stub: Any = channel.unary_unary(f"/{method}")
            encoded = stub(message.SerializeToString(), TIMEOUT_SECONDS, credentials_of(token))
        return json_format.MessageToDict(message_factory.GetMessageClass(descriptor.output_type).FromString(encoded))


def connect(port: int) -> grpc.Channel:
    return grpc.insecure_channel(f"{HOST}:{port}", CHANNEL_OPTIONS)


def credentials_of(token: str | None) -> list[tuple[str, str]]:
    return [("authorization", f"Bearer {token}")] if token else []


def status_of(method: str, token: str | None, port: int) -> grpc.StatusCode:
    with connect(port) as channel:
        return status_on(channel, method, token)


def status_on(channel: grpc.Channel, method: str, token: str | None) -> grpc.StatusCode:
    """Sends an empty request to a method of any kind and waits for the response headers."""
    stub: Any = channel.unary_stream(f"/{method}")
    call = stub(b"", TIMEOUT_SECONDS, credentials_of(token))
    try:
        next(call, None)
    except grpc.RpcError as error:
        return error.code()
    call.cancel()
    return grpc.StatusCode.OK


class Sandbox:
    """A directory with one Takt process and, optionally, a Kafka broker."""

    def __init__(self, binary: str, directory: Path, cleanup: ExitStack) -> None:
        self.binary, self.directory, self.cleanup = os.path.abspath(binary), directory, cleanup
        self.process: subprocess.Popen[bytes] | None = None

    def spawn(self, command: list[str], log: str) -> subprocess.Popen[bytes]:
        with (self.directory / log).open("a") as output:
            process = subprocess.Popen(command, cwd=self.directory, stdout=output, stderr=output)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def configure(self, *layers: Json) -> None:
        """Writes `takt.json` from the layers; later ones win."""
        (self.directory / "takt.json").write_text(json.dumps(merge(*layers)))

    def launch(self, *layers: Json) -> subprocess.Popen[bytes]:
        """Starts Takt with the merged configuration."""
        self.configure(*layers)
        self.process = self.spawn([self.binary, "serve", "--config", "takt.json"], "takt.log")
        return self.process

    def start(self, *layers: Json, until_ready: bool = True) -> None:
        """Starts Takt and waits until it is ready, or only until it responds.

        A cluster serves requests at once, but reports that it is ready only seconds later.
        """
        process = self.launch(*layers)
        statuses = (200,) if until_ready else (200, 503)
        wait_for("/ready", lambda: process.poll() is not None or request("GET", "/ready")[0] in statuses)
        if process.poll() is not None:
            raise RuntimeError(f"the server exited with {process.returncode}")

    def stop(self) -> None:
        assert self.process
        self.process.terminate()
        if self.process.wait(TIMEOUT_SECONDS) != 0:
            raise RuntimeError(f"the server exited with {self.process.returncode}")

    def crash(self) -> None:
        assert self.process
        self.process.kill()
        self.process.wait()

    def log(self) -> list[str]:
        """Returns the server's log lines and error messages, without its greeting."""
        log = self.directory / "takt.log"
        lines = log.read_text().splitlines() if log.exists() else []
        return [line for line in lines if line[:4].isdigit() or line.startswith("takt:")]

    def admin_token(self) -> str:
        return (self.directory / "admin.token").read_text().strip()

    def ctl(self, *arguments: str) -> str:
        options = ["--endpoint", f"http://{HOST}:{HTTP}", "--token-file", "admin.token", "--output", "json"]
        return self.run("ctl", *options, *arguments)

    def run(self, *arguments: str) -> str:
        done = subprocess.run([self.binary, *arguments], cwd=self.directory, capture_output=True, text=True, env={})
        if done.returncode != 0:
            raise RuntimeError(f"takt {' '.join(arguments)} failed: {done.stderr}")
        return done.stdout

    def start_kafka(self) -> subprocess.Popen[bytes]:
        """Starts a broker that keeps its data in `kafka` and never deletes records."""
        data = self.directory / "kafka"
        if not data.exists():
            data.mkdir()
            ids = "cluster.id=takt-test-kafka-000000\ndirectory.id=dGFrdC1maXh0dXJlLWRpcg\n"
            (data / "meta.properties").write_text(f"version=1\nnode.id=1\n{ids}")
        (self.directory / "kafka.properties").write_text(
            "process.roles=broker,controller\nnode.id=1\nlog.dirs=kafka\nlog.retention.ms=-1\n"
            f"listeners=PLAINTEXT://{HOST}:{KAFKA},CONTROLLER://{HOST}:{KAFKA_CONTROLLER}\n"
            f"controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@{HOST}:{KAFKA_CONTROLLER}\n"
            "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\n"
            "log.index.size.max.bytes=4096\nlog.cleaner.dedupe.buffer.size=2097152\n"
        )
        java = ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx384m"]
        jars = f"{os.environ['TOOLS']}/kafka/*"
        broker = self.spawn([*java, "-cp", jars, "kafka.Kafka", "kafka.properties"], "kafka.log")
        log = self.directory / "kafka.log"
        wait_for("Kafka", lambda: broker.poll() is not None or "Kafka Server started" in log.read_text())
        if broker.poll() is not None:
            raise RuntimeError(f"Kafka did not start:\n{log.read_text()[-4000:]}")
        return broker


def merge(*layers: Json) -> Json:
    merged: Json = {}
    for layer in layers:
        for key, value in layer.items():
            merged[key] = merge(merged.get(key, {}), value) if isinstance(value, dict) else value
    return merged


def without(message: Json, *fields: str) -> Json:
    return {name: value for name, value in message.items() if name not in fields}


def only(message: Json, *fields: str) -> Json:
    return {name: value for name, value in message.items() if name in fields}


@contextmanager
def sandbox(binary: str) -> Iterator[Sandbox]:
    """Waits until no other sandbox on this machine uses the fixed addresses. Errors carry the server's log."""
    with ExitStack() as cleanup:
        lock = cleanup.enter_context(open(Path(tempfile.gettempdir(), f"takt-compat-{os.getuid()}.lock"), "w"))
        fcntl.flock(lock, fcntl.LOCK_EX)
        box = Sandbox(binary, Path(cleanup.enter_context(tempfile.TemporaryDirectory())), cleanup)
        try:
            yield box
        except Exception as error:
            error.add_note("\n".join(["server log:", *box.log()[-20:]]))
            raise
