"""Holds an SDK against `scenario.yaml`, with a real server, a real OpenID provider and a proxy that makes faults.

The SDK's driver reads one JSON object a line and answers each with one line; README.md beside this file has the words.
Driver and examples run in the server's directory: arguments that name a file are made absolute.
"""

import argparse
import json
import os
import re
import shlex
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from contextlib import ExitStack
from importlib.resources import files
from pathlib import Path

import grpc
import yaml
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_tools import protoc
from ports import free_port
from proxy import Proxy

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
TOOLS = Path(sys.prefix).parent
PATIENCE_SECONDS = 90


class Contract:
    """The admin API's messages, straight from the protos."""

    def __init__(self, scratch: Path):
        protos, built = ROOT / "api/proto", scratch / "contract.binpb"
        includes = [f"-I{protos}", f"-I{files('grpc_tools') / '_proto'}"]
        sources = map(str, protos.glob("takt/admin/v1/*.proto"))
        protoc.main(["protoc", *includes, "--include_imports", f"-o{built}", *sources])
        self.pool = descriptor_pool.DescriptorPool()
        for file in descriptor_pb2.FileDescriptorSet.FromString(built.read_bytes()).file:
            self.pool.Add(file)

    def types(self, method: str):
        found = self.pool.FindMethodByName("takt.admin.v1." + method.replace("/", "."))
        return [message_factory.GetMessageClass(type) for type in (found.input_type, found.output_type)]

    def to_json(self, message) -> dict:
        return json_format.MessageToDict(message, preserving_proto_field_name=True, always_print_fields_with_no_presence=True)

    def answer(self, method: str, answer: dict) -> dict:
        """An answer in one spelling, with every field."""
        return self.to_json(json_format.ParseDict(answer, self.types(method)[1]()))


class World:
    """The processes of a run, and a method for each kind of step."""

    def __init__(self, takt: str, command: list[str], stack: ExitStack):
        self.takt, self.command, self.stack = takt, command, stack
        self.dir = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.log = stack.enter_context(open(self.dir / "log", "w+"))
        self.contract = Contract(self.dir)
        self.driver = None
        port, issuer, self.otlp_port = (free_port() for _ in range(3))
        self.spawn(["node", ROOT / "tests/services/issuer.mjs", str(issuer), TOOLS], stdout=self.log, stderr=self.log)
        certify(self.dir)
        config = (HERE / "takt.yaml").read_text().replace("${PORT}", str(port)).replace("${OTLP_PORT}", str(self.otlp_port))
        (self.dir / "takt.yaml").write_text(config)
        trust = grpc.ssl_channel_credentials((self.dir / "ca.pem").read_bytes())
        self.proxy = Proxy(grpc.secure_channel(f"localhost:{port}", trust, [("grpc.max_reconnect_backoff_ms", 200)]), self.contract)
        stack.callback(self.proxy.server.stop, 0)
        self.names = {
            "server": f"https://localhost:{port}",
            "proxy": f"http://127.0.0.1:{self.proxy.port}",
            "issuer": f"http://127.0.0.1:{issuer}",
            "dir": str(self.dir),
        }
        self.start_server(None)
        await_answer(self.names["issuer"] + "/jwks")
        self.names["admin"] = (self.dir / "takt-data/control/admin.token").read_text().strip()

    def spawn(self, command, variables=None, **options):
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("TAKT_")}
        process = subprocess.Popen(command, cwd=self.dir, env=inherited | (variables or {}), text=True, **options)
        self.stack.callback(end, process)
        return process

    def output(self, command, variables=None) -> str:
        process = self.spawn(command, variables, stdout=subprocess.PIPE)
        printed, _ = process.communicate(timeout=PATIENCE_SECONDS)
        assert process.returncode == 0, f"{command} ended with {process.returncode}"
        return printed

    def ask(self, **request):
        print(json.dumps(request), file=self.driver.stdin, flush=True)
        return json.loads(self.line())

    def line(self) -> str:
        watchdog = threading.Timer(PATIENCE_SECONDS, self.driver.kill)
        watchdog.start()
        line = self.driver.stdout.readline()
        watchdog.cancel()
        assert line, f"{self.driver.args} ended, or was silent for {PATIENCE_SECONDS} s"
        return line

    def prints(self, pattern):
        while not re.search(pattern, self.line()):
            pass

    def start_server(self, _):
        self.server = self.spawn([self.takt, "serve", "--config", "takt.yaml"], stdout=self.log, stderr=self.log)
        await_answer(self.names["server"] + "/ready", ssl.create_default_context(cafile=self.dir / "ca.pem"))

    def kill_server(self, _):
        end(self.server)

    def new_server(self, _):
        end(self.server)
        shutil.rmtree(self.dir / "takt-data")
        self.start_server(None)

    def ctl(self, words):
        self.output([self.takt, "ctl", "--endpoint", self.names["server"], "--ca", "ca.pem", *shlex.split(words)])

    def send(self, trace):
        now = time.time_ns()
        span = {"traceId": trace["trace_id"].zfill(32), "spanId": "1" * 16, "startTimeUnixNano": now, "endTimeUnixNano": now}
        body = json.dumps({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).encode()
        headers = {"Content-Type": "application/json", "X-Scope-OrgID": trace["tenant"]}
        urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{self.otlp_port}/v1/traces", body, headers)).close()

    def settle(self, work: str) -> None:
        """Waits until the server has done this kind of work for all acknowledged requests."""
        url = f"{self.names['server']}/status/settled?work={work}&timeout={PATIENCE_SECONDS}s"
        request = urllib.request.Request(url, headers={"Authorization": f"Bearer {self.names['admin']}"})
        try:
            urllib.request.urlopen(request, context=ssl.create_default_context(cafile=self.dir / "ca.pem")).close()
        except urllib.error.HTTPError as error:
            raise AssertionError(f"the server has not settled: {error.read().decode()}") from error

    def write(self, contents):
        for name, text in contents.items():
            (self.dir / name).write_text(text)

    def faults(self, faults):
        self.proxy.faults[:], self.proxy.heard[:] = faults, []

    def heard(self, _):
        return self.proxy.heard

    def revision_before_cut(self, _: None) -> str | None:
        return self.proxy.revision_before_cut

    def environment(self, variables, command=None):
        if self.driver:
            end(self.driver)
        self.driver = self.spawn(command or self.command, variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def connect(self, options):
        return self.ask(do="connect", **options)

    def call(self, call):
        said = self.ask(do="call", **call)
        return self.contract.answer(call["method"], said["answer"]) if "answer" in said else said

    def list(self, call):
        said = self.ask(do="list", **call)
        return [item["tenant"] for item in said["items"]] if "items" in said else said

    def watch(self, request):
        return self.ask(do="watch", request=request)

    def next(self, _):
        said = self.ask(do="next")
        return self.contract.answer("ResourceService/Watch", said["answer"]) if "answer" in said else said

    def run(self, step: dict):
        step = dict(step)
        expected = step.pop("expect", {})
        ((kind, argument),) = step.items()
        argument = re.sub(r"\$(\w+)", lambda name: self.names[name[1]], json.dumps(argument))
        seen = getattr(self, kind)(json.loads(argument)) or {}
        refused = isinstance(seen, dict) and "refusal" in seen and "refusal" not in expected
        assert not refused and self.fits(expected, seen), f"{step}\n  expected {expected}\n  seen     {seen}"

    def fits(self, expected, seen) -> bool:
        if isinstance(expected, dict):
            return isinstance(seen, dict) and all(self.fits(value, seen.get(key)) for key, value in expected.items())
        if isinstance(expected, list):
            return len(expected) == len(seen) and all(map(self.fits, expected, seen))
        match str(expected)[:1], str(expected)[1:]:
            case "$", name:
                return bool(seen) and self.names.setdefault(name, seen) == seen
            case "!", name:
                return bool(seen) and self.names[name] != seen
            case "~", pattern:
                return re.fullmatch(pattern, str(seen)) is not None
        return expected == seen


def certify(directory: Path):
    def make(name, *more):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
        command = [TOOLS / "python/bin/openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", f"{name}.pem", *more]
        subprocess.run(command, cwd=directory, check=True, capture_output=True)

    make("ca", "-addext", "keyUsage=critical,keyCertSign")
    leaf = ["-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    make("server", *leaf, "-addext", "subjectAltName=DNS:localhost")
    make("client", *leaf)


def await_answer(url: str, tls=None):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return urllib.request.urlopen(url, context=tls).close()
        except OSError as error:
            assert time.monotonic() < deadline, f"{url} does not answer: {error}"
            time.sleep(0.05)


def end(process: subprocess.Popen):
    process.kill()
    process.wait()


def absolute(words: list[str]) -> list[str]:
    return [os.path.abspath(word) if os.path.isfile(word) else word for word in words]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--takt", required=True, type=os.path.abspath, help="the server's binary")
    parser.add_argument("--example", required=True, type=shlex.split, help="the command of the README's first program")
    parser.add_argument("--tour", required=True, type=shlex.split, help="that of its other examples, the last of which watches")
    parser.add_argument("driver", nargs="+", help="the command of the driver")
    args = parser.parse_args()
    with ExitStack() as stack:
        world = World(args.takt, absolute(args.driver), stack)
        world.example = lambda variables: world.output(absolute(args.example), variables)
        world.tour = lambda variables: world.environment(variables, absolute(args.tour))
        for chapter, steps in yaml.safe_load((HERE / "scenario.yaml").read_text()).items():
            try:
                for step in steps:
                    world.run(step)
            except AssertionError as failure:
                sys.exit(f"{(world.dir / 'log').read_text()[-2000:]}\nFAILED  {chapter}\n  {failure}")
            print(f"ok  {chapter}")


if __name__ == "__main__":
    main()
