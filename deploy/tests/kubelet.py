"""Processes in the place of a release's pods: started, probed, put behind Services and replaced as its objects say.

Each has an address on loopback for its name. There is no container, no DNS and no network policy.
"""

import http.client
import random
import re
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from chart import TOOLS, make_secrets

# For a machine that is busy with something else.
PATIENCE_SECONDS = 300
# Added to every port, as something else may have the usual ones on all addresses.
SHIFT = 20000


class Answer(NamedTuple):
    status: int  # 0 if nobody answers
    body: bytes
    missing: str | None  # what it says that it lacks


def until(what, check):
    """What `check` returns, as soon as that is something."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (found := check()):
        assert time.monotonic() < deadline, f"never: {what}"
        time.sleep(0.1)
    return found


def ask(address, path, body=None, headers=None):
    """A GET, or a POST if there is a `body`."""
    connection = http.client.HTTPConnection(address, timeout=60)
    try:
        connection.request("POST" if body else "GET", path, body, headers or {})
        answer = connection.getresponse()
        return Answer(answer.status, answer.read(), answer.getheader("x-takt-partial"))
    except (OSError, http.client.HTTPException) as error:
        return Answer(0, str(error).encode(), None)
    finally:
        connection.close()


def at_once(function, items):
    with ThreadPoolExecutor(len(items)) as pool:
        list(pool.map(function, items))


class Kubelet:
    """`images` has the program of each image. All ends with `test`."""

    def __init__(self, test, images):
        self.images, self.secrets = images, {}
        self.root = Path(test.enterContext(tempfile.TemporaryDirectory()))
        self.net = f"127.{random.randrange(1, 255)}.{random.randrange(255)}"
        self.hosts, self.running, self.ready, self.started = {}, {}, {}, []
        test.addCleanup(self.end)

    def spawn(self, name, command, environment=None):
        with (self.root / f"{name}.log").open("a") as log:
            self.started.append(subprocess.Popen(command, env=environment, stdout=log, stderr=log))
        return self.started[-1]

    def kafka(self, settings):
        """A broker, whose `node.id` has to be 1."""
        data, file = Path(settings["log.dirs"]), self.root / "server.properties"
        data.mkdir(exist_ok=True)
        identity = "version=1\nnode.id=1\ncluster.id=dGFrdC1yb2xlcy1rYWZrYQ\ndirectory.id=dGFrdC1yb2xlcy1maWxlcw\n"
        (data / "meta.properties").write_text(identity)
        file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        java = ["java", "-XX:+UseSerialGC", "-Xmx512m", "-cp", f"{TOOLS}/kafka/*"]
        return self.spawn("kafka", [*java, "kafka.Kafka", file])

    def end(self):
        for process in self.started:
            process.kill()
            process.wait()

    def log(self, name):
        return (self.root / f"{name}.log").read_text()

    def install(self, release):
        pods = release.every_pod()
        self.hosts = {pod.host: f"{self.net}.{10 + number}" for number, pod in enumerate(pods)}
        # The addresses stand in for DNS. The name makes the processes members.
        domain = "DNS:*." + pods[0].host.partition(".")[2]
        self.secrets |= make_secrets(self.root / "secrets", domain, *(f"IP:{it}" for it in self.hosts.values()))
        assert all(pod.set["podManagementPolicy"] == "Parallel" for pod in pods)
        at_once(self.start, pods)

    def upgrade(self, release, skipped=None):
        """All StatefulSets at once, and in each one pod after the other from the last, as Helm and Kubernetes do.

        The pod with the name `skipped` stays as it is.
        """

        def roll(name):
            pods = release.pods(name)
            for pod in reversed(pods[pods[0].set["updateStrategy"]["rollingUpdate"]["partition"] :]):
                if pod.name != skipped and self.ready[pod.name].set["template"] != pod.set["template"]:
                    self.stop(pod.name)
                    self.start(pod)

        at_once(roll, release.all("StatefulSet"))

    def mount(self, pod):
        """Lays out the pod's volumes, and returns its arguments."""

        def on_loopback(text):
            text = text.replace("${POD_NAME}.", f"{pod.name}.").replace("0.0.0.0:", f"{pod.host}:")
            return re.sub(r"([-.\w]+\.svc):(\d+)", lambda it: f"{self.hosts[it[1]]}:{int(it[2]) + SHIFT}", text)

        return pod.mount(Path(tempfile.mkdtemp(dir=self.root)), self.root, self.secrets, on_loopback)

    def start(self, pod):
        command = [self.images[pod.container["image"]], *self.mount(pod)]
        process = self.running[pod.name] = self.spawn(pod.name, command, pod.environment(self.secrets))

        def passes(probe):
            assert process.poll() is None, f"{pod.name} has ended:\n{self.log(pod.name)[-3000:]}"
            get = pod.container[probe]["httpGet"]
            return ask(self.address(pod, pod.ports[get["port"]]), get["path"]).status == 200

        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            time.sleep(pod.container[probe].get("initialDelaySeconds", 0))
            until(f"the {probe} of {pod.name} passes", lambda probe=probe: passes(probe))
        self.ready[pod.name] = pod

    def stop(self, name):
        """Fails if the pod does not drain and end well within its grace period."""
        pod, process = self.ready.pop(name), self.running.pop(name)
        delay = pod.container["lifecycle"]["preStop"]["sleep"]["seconds"]
        time.sleep(delay)
        process.terminate()
        code = process.wait(pod.spec["terminationGracePeriodSeconds"] - delay)
        log = self.log(name)
        assert code == 0 and "shutdown exceeded `server.drain_budget`" not in log, f"{name} has ended with {code}:\n{log[-3000:]}"

    def address(self, pod, port):
        return f"{self.hosts[pod.host]}:{port + SHIFT}"

    def endpoints(self, service, port):
        """Addresses of the pods that are behind a Service now."""
        pods = (it for it in self.ready.copy().values() if it.has(service["spec"]["selector"]))
        return [self.address(pod, port) for pod in pods]
