"""An upgrade and back while spans flow, with what the chart renders.

`BEFORE=BINARY` is the previous release. Without it that is the same program as `TAKT`: then the rollout is tried, and
not whether two versions understand each other.
"""

import collections
import functools
import itertools
import json
import os
import random
import shutil
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

from chart import TAKT, TOOLS, Release
from kubelet import Kubelet, ask, at_once, until

BEFORE = os.environ.get("BEFORE") or TAKT
SPANS_A_REQUEST = 10
SEARCH = "/api/search?" + urlencode({"q": "{ }", "limit": 100_000, "spss": 100})
COUNT = "/api/metrics/query?" + urlencode({"q": "{ } | count_over_time()"})
# The shortest waits that the chart takes: nothing here has a cache of DNS.
ROLLOUT = {"stopDelaySeconds": 1, "readyDelaySeconds": 0}


class Upgrade(unittest.TestCase):
    def setUp(self):
        self.kubelet = Kubelet(self, {"takt:before": BEFORE, "takt:after": TAKT})
        self.began = int(time.time())
        self.acknowledged, self.repeated, self.answers = [], 0, collections.Counter()

    def bucket(self):
        """Starts an S3 server, and returns the `storage` for it."""
        kubelet, address = self.kubelet, f"{self.kubelet.net}.2:29000"
        (kubelet.root / "s3/traces").mkdir(parents=True)
        keys = ["--access", "takt", "--secret", "takt-test"]
        kubelet.spawn(
            "s3", [TOOLS / "bin/versitygw", "--quiet", *keys, "--port", address, "posix", kubelet.root / "s3"]
        )
        kubelet.secrets["takt-bucket"] = {"S3_ACCESS_KEY": "takt", "S3_SECRET_KEY": "takt-test"}
        until("the bucket answers", lambda: ask(address, "/").status)
        return {"s3": {"endpoint": address, "insecure": True, "forcepathstyle": True}}

    def there_and_back(self, example, values, steps=({},)):
        """Upgrades all but one pod and rolls back, and then does the same with all pods.

        Each way is one `helm upgrade` for each of `steps`, which are values besides `values`.
        """

        def release(tag, step):
            return Release(example, values | step | {"rollout": ROLLOUT, "image": {"tag": tag}})

        def roll_out(tag, skipped=None):
            old = {process for name, process in self.kubelet.running.items() if name != skipped}
            for step in steps:
                self.kubelet.upgrade(release(tag, step), skipped)
            self.assertFalse(old & set(self.kubelet.running.values()), "pods were not replaced")
            self.flow(sending)

        installed = release("before", {})
        self.services = installed.all("Service")
        self.kubelet.install(installed)
        self.headers = {"authorization": f"Bearer {self.token()}", "content-type": "application/json"}
        enough = threading.Event()
        with ThreadPoolExecutor(2) as pool:
            sending, asking = pool.submit(self.send, enough), pool.submit(self.keep_asking, enough)
            try:
                self.flow(sending)
                level, backup = self.feature_level(), self.kubelet.root / "control.backup"
                if len(pods := installed.every_pod()) > 1 and BEFORE != TAKT:
                    roll_out("after", skipped=pods[0].name)
                    self.assertEqual(self.feature_level(), level)
                    roll_out("before", skipped=pods[0].name)

                self.ctl("log", "backup", "--to", backup)
                roll_out("after")
                supported = max(it.get("level", 0) for it in self.cluster()["members"])
                until("the feature level is the highest", lambda: self.feature_level() == supported)
                self.flow(sending)

                if supported == level:
                    roll_out("before")
                else:
                    self.roll_back_with(backup, installed)
                    self.flow(sending)
            finally:
                enough.set()
        sending.result()
        asking.result()
        self.each_is_found_once()
        which = "the same program before and after" if BEFORE == TAKT else "from BEFORE and back"
        seen = f"{len(self.acknowledged)} spans, {self.repeated} requests sent again, answers {dict(self.answers)}"
        print(f"{example}, {which}: {seen}", file=sys.stderr)

    def roll_back_with(self, backup, release):
        """Follows docs/compatibility.md for a rollback after the feature level has risen."""
        kubelet, pods = self.kubelet, release.every_pod()
        members = [pod for pod in pods if pod.has(self.services["takt-admin"]["spec"]["selector"])]
        at_once(kubelet.stop, list(kubelet.ready))

        binary = TAKT
        if len(pods) == 1:
            binary = BEFORE
            shutil.rmtree(kubelet.root / f"data-{pods[0].name}" / "control")
        arguments = kubelet.mount(members[0])
        config = arguments[arguments.index("--config") + 1]
        restore = [binary, "ctl", "log", "restore", "--from", backup, "--config", config]
        subprocess.run(restore, env=members[0].environment(kubelet.secrets), check=True, stdout=subprocess.DEVNULL)

        at_once(kubelet.start, pods)

    def feature_level(self):
        return self.cluster()["level"]

    def cluster(self):
        return json.loads(self.ctl("cluster", "get"))["cluster"]

    def ctl(self, *arguments):
        admin = self.kubelet.endpoints(self.services["takt-admin"], 3200)[0]
        environment = {"TAKT_ENDPOINT": f"http://{admin}", "TAKT_TOKEN_FILE": self.kubelet.root / "secrets/admin/token"}
        return subprocess.check_output([BEFORE, "ctl", *arguments, "-o", "json"], env=environment)

    def token(self):
        self.ctl(
            "access-policy",
            "create",
            "test",
            "--scopes",
            "traces:write",
            "--scopes",
            "traces:read",
            "--realms",
            '{tenant: "*"}',
        )
        return json.loads(self.ctl("token", "create", "test", "--policy", "test"))["secret"]

    def send(self, enough):
        """As an exporter does: a request is sent again until it is acknowledged. Each trace is in two of them."""
        for number in itertools.count():
            if enough.wait(0.05):
                return
            now = time.time_ns()
            spans = [
                {
                    "traceId": f"{number // 2 + 1:016x}{it + 1:016x}",
                    "spanId": f"{number + 1:08x}{it:08x}",
                    "name": "step",
                }
                | {"startTimeUnixNano": str(now), "endTimeUnixNano": str(now + 1000)}
                for it in range(SPANS_A_REQUEST)
            ]
            body = json.dumps({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]})
            until("a request is acknowledged", lambda body=body: self.export(body))
            self.acknowledged += [it["spanId"] for it in spans]

    def export(self, body):
        if not (endpoints := self.kubelet.endpoints(self.services["takt-otlp"], 4318)):
            return False
        status, answer, _ = ask(random.choice(endpoints), "/v1/traces", body, self.headers)
        self.assertNotIn(b"rejectedSpans", answer)
        # An exporter drops what is refused otherwise. The token is new to a process for a moment.
        self.assertIn(status, (0, 200, 429, 502, 503, 504) + (() if self.acknowledged else (401,)), answer)
        self.repeated += status != 200
        return status == 200

    def flow(self, sending):
        """Waits for two more requests."""
        wanted = len(self.acknowledged) + 2 * SPANS_A_REQUEST
        until("spans flow", lambda: len(self.acknowledged) >= wanted or (sending.done() and sending.result()))

    def keep_asking(self, enough):
        """An answer has all that was acknowledged before the question, or says that it may not."""
        while not enough.wait(0.3):
            acknowledged = len(self.acknowledged)
            if acknowledged and (endpoints := self.kubelet.endpoints(self.services["takt-query"], 3200)):
                answer = self.question(random.choice(endpoints), COUNT)
                self.answers["whole" if answer else "partial or none"] += 1
                if answer:
                    self.assertGreaterEqual(sum(it.get("value", 0) for it in answer["series"]), acknowledged, answer)

    def each_is_found_once(self):
        for address in self.kubelet.endpoints(self.services["takt-query"], 3200):
            found = until("a whole answer", functools.partial(self.question, address, SEARCH))
            spans = (span for trace in found["traces"] for it in trace["spanSets"] for span in it["spans"])
            found, sent = collections.Counter(it["spanID"] for it in spans), collections.Counter(self.acknowledged)
            self.assertEqual({"lost": (sent - found).total(), "twice": (found - sent).total()}, {"lost": 0, "twice": 0})
            counted = until("a whole answer", functools.partial(self.question, address, COUNT))
            self.assertEqual([it["value"] for it in counted["series"]], [len(self.acknowledged)])

    def question(self, address, path):
        """The answer, unless it fails or says that something is missing."""
        answer = ask(address, f"{path}&start={self.began - 60}&end={int(time.time()) + 60}", headers=self.headers)
        is_partial = answer.missing or b'"status":"PARTIAL"' in answer.body  # a header of searches, a field of metrics
        return json.loads(answer.body) if answer.status == 200 and not is_partial else None
