"""Opens a fixture and collects what a binary reports about it. Recording and testing run the same steps."""

import json
import re
import shutil
import tarfile
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pyarrow
import pyarrow.parquet

import harness
import interface
from harness import HOST, Api, Json, Sandbox, request, sandbox, status_of, wait_for
from scenarios import EXPIRED_TENANT, QUEUED_LABEL
from traffic import Queries, export, identifier, span

RELEASES = Path(__file__).parent / "releases"
ADMIN = "takt.admin.v1."


class Fixture:
    """The unpacked files of one scenario of one release."""

    def __init__(self, box: Sandbox, release: str, scenario: str) -> None:
        with tarfile.open(RELEASES / release / f"{scenario}.tar.xz") as archive:
            archive.extractall(box.directory, filter="data")
        described = json.loads((box.directory / "fixture.json").read_text())
        self.box, self.api = box, Api(release)
        self.config: Json = described["config"]
        self.spans: dict[str, int] = described["spans"]
        self.written_at: int = described["written_at"]
        self.packed_at: int = described["packed_at"]
        self.has_generator = "metrics_generator" in self.config
        self.is_indexed = scenario == "indexed"
        self.has_queued_samples = False

    def admin(self, method: str, **fields: object) -> Json:
        return self.api.call(ADMIN + method, fields, self.box.admin_token())

    def control_plane(self) -> Json:
        entries = self.admin("AuditService/ListEntries", actor="admin", to=self.packed_at * 10**9)["entries"]
        tokens = self.admin("TokenService/ListTokens")["tokens"]
        secrets = {name: (self.box.directory / f"{name}.token").read_text() for name in ("valid", "revoked")}
        list_tenants = f"{ADMIN}TenantService/ListTenants"
        return {
            "tenants": self.admin("TenantService/ListTenants"),
            "overrides": self.admin("OverridesService/GetOverrides", scope={"tenant": "shop"})["overrides"],
            "access policies": self.admin("AccessPolicyService/ListAccessPolicies"),
            "tokens": [without(token, "lastUsedAt") for token in tokens],
            "authentication": {name: status_of(list_tenants, it, harness.GRPC).name for name, it in secrets.items()},
            "policies": self.admin("PolicyService/GetPolicySet", tenant="idle")["set"],
            "rate cards": self.admin("BillingService/ListRateCards"),
            "credits": self.admin("BillingService/ListCredits", tenant="idle"),
            # The sentences describe the events in words that may change.
            "audit log": [without(entry, "sentences") for entry in entries],
        }

    def results(self) -> Json:
        found = {tenant: Queries(tenant, self.written_at).results() for tenant in self.spans}
        results = {"control plane": self.control_plane(), "tenants": found}
        if self.has_generator:
            results |= {"generator": self.generator(), "decisions": self.decisions(), "usage": self.usage()}
        if self.is_indexed:
            results |= {"decisions": self.decisions(), "index": self.index(), "store": self.store_status()}
        return results

    def index(self) -> Json:
        """Queries read the blocks of a partition that they cannot parse, so only a metric shows that failure."""
        metrics = request("GET", "/metrics")[1].decode()
        traces = ",".join(identifier(f"stored/{number}", 16) for number in range(3))
        return {
            "damaged partitions": re.findall(r"^takt_store_partitions_damaged_total (\S+)", metrics, re.MULTILINE),
            "decision segments": self.admin("DecisionService/ListSegments", tenant="sampled")["segments"],
            "decisions": Queries("sampled", self.written_at).get("/api/sampling/decisions", ids=traces)["traces"],
        }

    def store_status(self) -> Json:
        status = self.box.run("store", "status", "--config", "takt.json")
        return dict(re.findall(r"^(Owner|This installation) +(\S+)", status, re.MULTILINE))

    def generator(self) -> Json:
        text = request("GET", "/metrics/tenants/books", {"X-Scope-OrgID": "books"})[1].decode()
        calls = re.findall(r"^traces_spanmetrics_calls_total\{.*\} (\S+)", text, re.MULTILINE)
        return {"calls": sum(map(float, calls)), "sent queued samples": self.has_queued_samples}

    def decisions(self) -> Json:
        return Queries("sampled", self.written_at).get(f"/api/sampling/explain/{identifier('stored/0', 16)}")

    def usage(self) -> Json:
        """Returns what each tenant is billed for, over all months."""
        totals: Counter[str] = Counter()
        for tenant in self.spans:
            for usage in self.admin("LedgerService/GetUsage", tenant=tenant).get("usage", []):
                for dimension in ("received_bytes", "received_spans", "kept_bytes"):
                    totals[f"{tenant} {dimension}"] += int(usage.get("quantities", {}).get(dimension, 0))
        return dict(totals)

    def stored_spans(self) -> dict[str, int]:
        """Counts the rows of all blocks that no other replaces. Queries would hide spans that are stored twice."""
        counts = {}
        for tenant in self.spans:
            files = [it for it in self.box.directory.glob(f"**/{tenant}/*/meta.json") if "@" not in str(it)]
            metas = {file.parent: json.loads(file.read_text()) for file in files}
            replaced = {block for meta in metas.values() for block in meta["takt"].get("replaces", [])}
            current = [block for block in metas if block.name not in replaced]
            counts[tenant] = sum(pyarrow.parquet.read_metadata(it / "data.parquet").num_rows for it in current)
        return counts


def open_fixture(binary: str, release: str, scenario: str, is_settled: Callable[[Json], bool]) -> Json:
    """Starts `binary` on a fixture, observes it until `is_settled` accepts what it reports, and stops it."""
    with sandbox(binary) as box:
        fixture = Fixture(box, release, scenario)
        if (box.directory / "kafka").exists():
            box.start_kafka()
        observed: Json = {}

        def observe() -> bool:
            observed.update(results=fixture.results(), interface=sorted(interface.metrics()))
            return is_settled(observed)

        with remote_write_receiver(fixture):
            box.start(fixture.config)
            # Replays and reports run in the background. After a timeout the caller shows what differs.
            with suppress(TimeoutError):
                wait_for("the results", observe)
            observed["interface"] += sorted(interface.routes(box.admin_token()))
            observed["interface"] += sorted(interface.rpcs(fixture.api, box.admin_token()))
            box.stop()
        complaints = [line for line in box.log() if re.search(r" (WARN|ERROR) .* path=\S*(journal|view)", line)]
        return observed | {"after a clean stop": {"stored spans": fixture.stored_spans(), "bad files": complaints}}


def restore_backup(binary: str, release: str) -> Json:
    """Returns the control plane that `binary` restores from the backup of a release."""
    with sandbox(binary) as box:
        fixture = Fixture(box, release, "single")
        shutil.rmtree(box.directory / "data")
        box.configure(fixture.config)
        box.run("ctl", "log", "restore", "--from", "control.backup", "--config", "takt.json")
        box.start(fixture.config)
        return fixture.control_plane()


def restore_expired_blocks(binary: str, release: str) -> Json:
    """Returns what `binary` finds before and after it restores the blocks that a release has expired."""
    with sandbox(binary) as box:
        fixture = Fixture(box, release, "indexed")
        queries = Queries(EXPIRED_TENANT, fixture.written_at)
        box.start(fixture.config)
        before = queries.count()
        box.run("block", "restore", "--config", "takt.json", "--tenant", EXPIRED_TENANT)
        box.stop()
        box.start(fixture.config)
        return {"spans before": before, "after": queries.results()}


def serve_saved_view(binary: str, release: str) -> Json:
    """Returns what `binary` knows about tenants from the view of a release, while the control plane is down."""
    with sandbox(binary) as box:
        fixture = Fixture(box, release, "single")
        (box.directory / "data/control/control.redb").unlink()
        box.start(fixture.config, {"control": {"addresses": f"{HOST}:{harness.NODES}"}})
        overrides = request("GET", "/status/overrides/shop")[1].decode()
        return {
            "rate limit": re.findall(r"\brate_limit_bytes: (\S+)", overrides)[:1],
            "status of a suspended tenant": export("idle", [span("rejected/0", 0, failed=False)])[0],
        }


def without(message: Json, field: str) -> Json:
    return {name: value for name, value in message.items() if name != field}


@contextmanager
def remote_write_receiver(fixture: Fixture) -> Iterator[None]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            fixture.has_queued_samples |= QUEUED_LABEL.encode() in unsnappy(body)
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer((HOST, harness.REMOTE_WRITE), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


def unsnappy(block: bytes) -> bytes:
    """Decompresses a Snappy block, which begins with its uncompressed size as a varint."""
    digits = next(index for index, byte in enumerate(block) if byte < 128) + 1
    size = sum((byte & 127) << 7 * index for index, byte in enumerate(block[:digits]))
    return bytes(pyarrow.decompress(block, size, "snappy"))
