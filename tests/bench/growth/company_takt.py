"""Sends the company's traffic to Takt, and runs queries on the resulting store."""

import json
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from company_corpus import Corpus, cached
from company_cost import Cost
from fill import list_objects
from takt import BenchmarkError, Binary, Json, Response, Settings, Takt, call, running

TENANT = "single-tenant"
SAMPLING_RULES = {
    "errors": "{status_code: {status_codes: [ERROR]}}",
    "slow": "{latency: {above_ns: 2s}}",
    "rest": "{probabilistic: {share: 10%}}",
}
SEND_ATTEMPTS = 120
MAX_IDLE_CORES = 0.02
PROGRESS_SECONDS = 300
STARTUP_SECONDS = 1


@dataclass(frozen=True)
class Reply:
    """The outcome of one query."""

    cost: Cost
    peak_memory: int
    body: Json
    """Empty after an error."""
    problem: str
    """Describes an error or a partial result. Empty if the result is complete."""
    warning: str


def partial_reason(response: Response, body: Json) -> str:
    if body.get("status") == "PARTIAL":
        return str(body.get("message", "?"))
    return response.headers.get("X-Takt-Partial", "")


def to_reply(response: Response, cost: Cost, peak_memory: int) -> Reply:
    if response.status != 200:
        return Reply(cost, peak_memory, {}, f"HTTP {response.status}: {response.body.decode()}", "")

    body = response.json()
    partial = partial_reason(response, body)
    # A search that only reached its limit is complete.
    is_only_limit = bool(response.headers.get("X-Takt-Next-Page")) and ";" not in partial and "limit" in partial
    problem = f"PARTIAL: {partial}" if partial and not is_only_limit else ""
    warning = response.headers.get("X-Takt-Warning") or ("" if partial else str(body.get("message", "")))
    return Reply(cost, peak_memory, body, problem, warning)


def timed_get(takt: Takt, path: str, token: str | None) -> Reply:
    """Runs a query. The time includes connecting."""
    bytes_before, cpu_before, started = takt.bytes_read(), takt.precise_cpu_seconds(), time.monotonic()
    response = takt.get(path, token)
    cost = Cost(time.monotonic() - started, takt.precise_cpu_seconds() - cpu_before, takt.bytes_read() - bytes_before)
    return to_reply(response, cost, takt.peak_memory())


def send(takt: Takt, request: bytes) -> None:
    for _ in range(SEND_ATTEMPTS):
        response = call(takt.otlp_port, "/v1/traces", request)
        if response.status == 200:
            return
        time.sleep(0.5)
    raise BenchmarkError(f"Takt rejected a request {SEND_ATTEMPTS} times, last with {response.summary}")


def wait_until_idle(takt: Takt, seconds: int) -> float:
    """Waits for `seconds` of idleness. Returns the CPU time that the process had used before."""
    used = [takt.precise_cpu_seconds()]
    while len(used) <= seconds or used[-1] - used[-seconds] > MAX_IDLE_CORES * seconds:
        time.sleep(1)
        used.append(takt.precise_cpu_seconds())
        if len(used) % PROGRESS_SECONDS == 0:
            print(f"Takt still uses over {MAX_IDLE_CORES:.0%} of a core. A debug build may never become idle.")
    return used[-seconds]


def compaction_window(start: int) -> int:
    """Returns a window of about an hour, in seconds, in which the corpus counts as recent data.

    Takt merges each group of 24 windows once it is over. The group of `start` must not be over.
    """
    now = int(time.time())
    return next(window for window in range(3600, 10**6, 60) if start // (24 * window) == now // (24 * window))


class CompanyStore:
    """A store that has received the corpus, including the retried batches."""

    def __init__(self, binary: Binary, corpus: Corpus, *, is_sampled: bool, is_fresh: bool, name: str = "takt") -> None:
        """Fills the store, unless it is already filled. A fresh store is not compacted."""
        self.binary, self.corpus, self.is_sampled, self.is_fresh = binary, corpus, is_sampled, is_fresh
        self.directory = corpus.directory / (("sampled" if is_sampled else name) + ("-fresh" if is_fresh else ""))
        self.fill_record: Json = cached(self.directory / "fill.json", self.fill)

    @contextmanager
    def serving(self, settings: Settings) -> Iterator[Takt]:
        """Runs a new process, by default without compaction, and shuts it down gracefully."""
        defaults: Settings = {"compaction.enabled": False}
        with running(self.binary, self.directory, defaults | settings) as takt:
            yield takt
            takt.stop()

    def fill(self) -> Json:
        """Ingests and compacts in separate processes, to measure their costs separately."""
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir()
        limits: Settings = {
            "overrides.defaults.ingestion.rate_limit_bytes": 10**10,
            "overrides.defaults.ingestion.burst_size_bytes": 10**10,
            "overrides.defaults.compaction.compaction_window": f"{compaction_window(self.corpus.facts['start'])}s",
        }
        compaction: Settings = {
            "compaction.enabled": not self.is_fresh,
            "compaction.cycle": "3s",
            "compaction.compacted_block_retention": "5s",
            "storage.blocklist_poll": "2s",
        }
        record: Json = {}

        # A round of detection on hours of imported spans would count as ingestion.
        with self.serving(limits | self.binary.settings_without_detection) as takt:
            self.ingest(takt)
            record["ingest"] = {"cpu_seconds": wait_until_idle(takt, 40), "peak_memory": takt.peak_memory()}
        with self.serving(limits | compaction) as takt:
            record["compact"] = {"cpu_seconds": wait_until_idle(takt, 45), "peak_memory": takt.peak_memory()}

        record["stored_bytes"] = sum(size for size, _ in list_objects(takt.data_dir / "blocks").values())
        return record

    def ingest(self, takt: Takt) -> None:
        if self.is_sampled:
            for name, rule in SAMPLING_RULES.items():
                takt.ctl("policy", "create", TENANT, "--name", name, "--rule", rule)
                time.sleep(1)

        for request in self.corpus.requests():
            send(takt, request)

    def create_token(self, selector: str) -> str:
        """Returns the token of a reader who may see only the spans that match `selector`."""
        name, realm = f"reader-{time.time_ns()}", json.dumps({"tenant": TENANT, "allow": [selector]})
        with self.serving({"auth": "required"}) as takt:
            policy = ["--scopes", "traces:read", "--realms", realm, "--mode", "SPANS"]
            takt.ctl("access-policy", "create", name, *policy)
            return str(takt.ctl("token", "create", name, "--policy", name)["secret"])

    def run_twice(self, path: str, token: str | None) -> tuple[Reply, Reply]:
        """Runs a query as the first one of a new process, and repeats it without the job cache."""
        settings: Settings = {"query.job_cache_bytes": 0}
        if token:
            settings["auth"] = "required"

        with self.serving(settings) as takt:
            # Background tasks are still starting when Takt reports that it is ready.
            time.sleep(STARTUP_SECONDS)
            return timed_get(takt, path, token), timed_get(takt, path, token)
