"""The compose files as Compose reads them, and their services as processes.

Each has its command, environment and files, and an address on loopback for its name. There is no container and no Grafana.
"""

import functools
import json
import re
import subprocess
import unittest
from pathlib import Path

import yaml
from kubelet import SHIFT, Kubelet, ask, until
from programs import ROOT, TAKT, TOOLS, TRACE, request_with_a_span

COMPOSE = ROOT / "deploy/compose"


@functools.cache
def services(file, auth="off"):
    command = [TOOLS / "python/bin/docker-compose", "--file", COMPOSE / file, "config", "--format", "json"]
    return json.loads(subprocess.check_output(command, env={"TAKT_AUTH": auth}))["services"]


def processes(file, auth="off"):
    return {name: it for name, it in services(file, auth).items() if it["image"].startswith("takt:")}


def sources(service):
    return {it["target"]: it["source"] for it in service["volumes"]}


class Started(unittest.TestCase):
    def assert_a_span_comes_back(self, file):
        self.kubelet, self.services = Kubelet(self, {}), services(file)
        self.hosts = {name: f"{self.kubelet.net}.{10 + number}" for number, name in enumerate(self.services)}
        for name in self.services.keys() & {"s3", "kafka"}:
            self.start(name)
        for name in self.services.keys() & {"s3", "kafka"}:
            port = re.search(r"127\.0\.0\.1[:/](\d+)", self.services[name]["healthcheck"]["test"][-1])[1]
            probe = ["bash", "-c", f"exec 3<>/dev/tcp/{self.hosts[name]}/{int(port) + SHIFT}"]
            self.wait(f"{name} listens", lambda probe=probe: subprocess.run(probe, capture_output=True).returncode == 0)
        for name in self.services.keys() - {"s3", "kafka", "grafana"}:
            self.start(name)
        for name in processes(file):
            self.wait(f"{name} is ready", lambda name=name: ask(self.address(name, 3200), "/ready").status == 200)

        published = {
            it["published"]: self.address(name, it["target"])
            for name, service in self.services.items()
            for it in service.get("ports", [])
        }
        span = request_with_a_span(), {"content-type": "application/json"}
        self.wait("a span is taken", lambda: ask(published["4318"], "/v1/traces", *span).status == 200)
        self.wait("it is found", lambda: b"checkout" in ask(published["3200"], f"/api/traces/{TRACE}").body)
        self.assertEqual(ask(published["3200"], "/console/").status, 200)

    def wait(self, what, check):
        def checked():
            for name, process in self.kubelet.running.items():
                assert process.poll() is None, f"{name} has ended:\n{self.kubelet.log(name)[-3000:]}"
            return check()

        until(what, checked)

    def address(self, name, port):
        return f"{self.hosts[name]}:{int(port) + SHIFT}"

    def start(self, name):
        service, root = self.services[name], self.kubelet.root / name
        root.mkdir()
        for volume in service["volumes"]:
            if volume["type"] == "volume":
                Path(f"{root}{volume['target']}").mkdir(parents=True)

        def on_loopback(text):
            text = re.sub(r"(?<![\w/])(/var/lib|/data|/etc/takt)\b", rf"{root}\1", text)
            own = ("", "0.0.0.0", "127.0.0.1")
            return re.sub(r"([-.\w]*):(\d{4})\b", lambda it: self.address(name if it[1] in own else it[1], it[2]), text)

        environment = {key: on_loopback(value) for key, value in service.get("environment", {}).items()}
        arguments = list(map(on_loopback, service.get("command") or []))
        files = {it["target"]: on_loopback(Path(it["source"]).read_text()) for it in service["volumes"] if it["type"] == "bind"}
        match service["image"].partition(":")[0]:
            case "takt":
                config = yaml.safe_load(files["/etc/takt/takt.yaml"])
                if "hostname" in service:
                    config["control"]["node"] = service["hostname"]
                (root / "etc/takt").mkdir(parents=True)
                (root / "etc/takt/takt.yaml").write_text(yaml.safe_dump(config))
                command = [TAKT, *arguments]
            case "versity/versitygw":
                command = [TOOLS / "bin/versitygw", *arguments]
            case "haproxy":
                (text,) = files.values()
                (root / "haproxy.cfg").write_text(text.replace("port 3200", f"port {3200 + SHIFT}"))
                command = ["/usr/sbin/haproxy", "-f", root / "haproxy.cfg"]
            case "apache/kafka":
                settings = {key.removeprefix("KAFKA_").lower().replace("_", "."): it for key, it in environment.items()}
                self.kubelet.running[name] = self.kubelet.kafka(settings)
                return
        self.kubelet.running[name] = self.kubelet.spawn(name, command, environment)
