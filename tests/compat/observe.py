"""Opens a fixture and collects what a binary reports about it. Recording and testing run the same steps."""

import json
import re
import shutil
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress
from pathlib import Path

import pyarrow.parquet

import accidents
import administration
import harness
import incidents
import interface
import kafka_loss
import large_rollup
import masking
import problems
import quarantine
import query_log
import resources
import rollback
import rollups
import rule_layers
import rules
import scan_index
import spooled
import volume
from fixture import ADMIN, Fixture
from harness import HOST, Json, request, sandbox, status_of, wait_for, without
from receiver import receiver
from traffic import Queries, export, identifier, span
from writer import EXPIRED_TENANT, QUEUED_LABEL

READERS = {
    "rollups": rollups.read,
    "resources": resources.read,
    "accidents": accidents.read,
    "spooled": spooled.read,
    "quarantine": quarantine.read,
    "rollback": rollback.read,
    "problems": problems.read,
    "large-rollup": large_rollup.read,
    "kafka-loss": kafka_loss.read,
    "query-log": query_log.read,
    "volume": volume.read,
    "incidents": incidents.read,
    "rules": rules.read,
    "masking": masking.read,
    "rule-layers": rule_layers.read,
    "administration": administration.read,
    "scan-index": scan_index.read,
}
# Takt recovers from most unreadable files, for example by scanning spans, and only logs them.
COMPLAINT = re.compile(r" (WARN|ERROR) .*( path=\S*(journal|view)|cannot read|is damaged)")


def control_plane(fixture: Fixture) -> Json:
    entries = fixture.admin("AuditService/ListEntries", actor="admin", to=fixture.packed_at * 10**9)["entries"]
    tokens = fixture.admin("TokenService/ListTokens")["tokens"]
    secrets = {name: (fixture.box.directory / f"{name}.token").read_text() for name in ("valid", "revoked")}
    list_tenants = f"{ADMIN}TenantService/ListTenants"
    return {
        "tenants": fixture.admin("TenantService/ListTenants"),
        "overrides": fixture.overrides_with_rules("shop"),
        "access policies": fixture.admin("AccessPolicyService/ListAccessPolicies"),
        "tokens": [without(token, "lastUsedAt") for token in tokens],
        "authentication": {name: status_of(list_tenants, it, harness.GRPC).name for name, it in secrets.items()},
        "policies": fixture.admin("PolicyService/GetPolicySet", tenant="idle")["set"],
        "rate cards": fixture.admin("BillingService/ListRateCards"),
        "credits": fixture.admin("BillingService/ListCredits", tenant="idle"),
        # The sentences describe the events in words that may change.
        "audit log": [without(entry, "sentences") for entry in entries],
    }


def results(fixture: Fixture) -> Json:
    found = {tenant: Queries(tenant, fixture.written_at).results() for tenant in fixture.spans}
    observed: Json = {"control plane": control_plane(fixture), "tenants": found}
    if "metrics_generator" in fixture.config:
        observed |= {"generator": generator(fixture), "decisions": decisions(fixture), "usage": usage(fixture)}
    if fixture.scenario == "indexed":
        observed |= {"decisions": decisions(fixture), "index": index(fixture), "store": store_status(fixture)}
    if read := READERS.get(fixture.scenario):
        observed |= read(fixture) | {"damaged partitions": damaged_partitions()}
    return observed


def damaged_partitions() -> list[str]:
    """Queries read the blocks of a partition that they cannot parse, so only a metric shows that failure."""
    metrics = request("GET", "/metrics")[1].decode()
    return re.findall(r"^takt_store_partitions_damaged_total (\S+)", metrics, re.MULTILINE)


def index(fixture: Fixture) -> Json:
    traces = ",".join(identifier(f"stored/{number}", 16) for number in range(3))
    return {
        "damaged partitions": damaged_partitions(),
        "decision segments": fixture.admin("DecisionService/ListSegments", tenant="sampled")["segments"],
        "decisions": Queries("sampled", fixture.written_at).get("/api/sampling/decisions", ids=traces)["traces"],
    }


def store_status(fixture: Fixture) -> Json:
    status = fixture.box.run("store", "status", "--config", "takt.json")
    return dict(re.findall(r"^(Owner|This installation) +(\S+)", status, re.MULTILINE))


def generator(fixture: Fixture) -> Json:
    text = request("GET", "/metrics/tenants/books", {"X-Scope-OrgID": "books"})[1].decode()
    calls = re.findall(r"^traces_spanmetrics_calls_total\{.*\} (\S+)", text, re.MULTILINE)
    has_sent_queue = any(QUEUED_LABEL.encode() in body for body in fixture.received["/write"])
    return {"calls": sum(map(float, calls)), "sent queued samples": has_sent_queue}


def decisions(fixture: Fixture) -> Json:
    return Queries("sampled", fixture.written_at).get(f"/api/sampling/explain/{identifier('stored/0', 16)}")


def usage(fixture: Fixture) -> Json:
    """Returns what each tenant is billed for, over all months."""
    totals: Counter[str] = Counter()
    for tenant in fixture.spans:
        for usage in fixture.admin("LedgerService/GetUsage", tenant=tenant).get("usage", []):
            for dimension in ("received_bytes", "received_spans", "kept_bytes"):
                totals[f"{tenant} {dimension}"] += int(usage.get("quantities", {}).get(dimension, 0))
    return dict(totals)


def stored_spans(fixture: Fixture) -> dict[str, int]:
    """Counts the rows of all blocks that no other replaces. Queries would hide spans that are stored twice."""
    counts = {}
    for tenant in fixture.spans:
        files = [it for it in fixture.box.directory.glob(f"**/{tenant}/*/meta.json") if "@" not in str(it)]
        metas = {file.parent: json.loads(file.read_text()) for file in files}
        replaced = {block for meta in metas.values() for block in meta["takt"].get("replaces", [])}
        counts[tenant] = sum(spans_in(block, meta) for block, meta in metas.items() if block.name not in replaced)
    return counts


def spans_in(block: Path, meta: Json) -> int:
    # A row of a vParquet block is a whole trace.
    if meta["format"].startswith("vParquet"):
        return int(meta["takt"]["spans"])
    return int(pyarrow.parquet.read_metadata(block / "data.parquet").num_rows)


def skip_wait_for_restore(fixture: Fixture) -> None:
    """Marks the bucket as a manual restore does, so that Takt does not wait 30 seconds for voters.

    This deletes the list of voters, so a first process shows that it can read that list.
    """
    box = fixture.box
    box.launch(fixture.config, {"control": {"listen_address": f"{HOST}:{harness.OTHER_NODE}"}})
    voters = f"{HOST}:{harness.NODES}"
    wait_for("a search for the voters", lambda: any("voters=" in line and voters in line for line in box.log()))
    box.crash()
    (generation,) = box.directory.glob("bucket-cluster/takt-cluster/control/*")
    (generation / "voters").unlink()
    (generation / "founder").write_text("manual-restore")


def open_fixture(
    binary: str, release: str, scenario: str, is_settled: Callable[[Json], bool], methods: Collection[str]
) -> Json:
    """Runs `binary` on a fixture until `is_settled` accepts what it reports.

    Unless `methods` is empty, it also tries these RPCs and all routes.
    """
    with sandbox(binary) as box:
        fixture = Fixture(box, release, scenario)
        if (box.directory / "kafka").exists():
            box.start_kafka()
        if scenario == "cluster":
            skip_wait_for_restore(fixture)
        if scenario == "spooled":
            spooled.create_certificates(box.directory)
        observed: Json = {}

        def observe() -> bool:
            observed.update(results=results(fixture), interface=sorted(interface.metrics()))
            return is_settled(observed)

        with receiver(fixture.received):
            box.start(fixture.config, until_ready=scenario not in ("cluster", "spooled", "rollback"))
            # Replays and reports run in the background. After a timeout the caller shows what differs.
            with suppress(TimeoutError):
                wait_for("the results", observe)
            if methods:
                observed["interface"] += sorted(interface.routes(box.admin_token()))
                observed["interface"] += sorted(interface.rpcs(methods, box.admin_token()))
            if scenario == "rollback":
                # Takt writes nothing to this store, and a clean stop would wait seconds for it.
                box.crash()
            else:
                box.stop()
        complaints = [line for line in box.log() if COMPLAINT.search(line)]
        return observed | {"after a clean stop": {"stored spans": stored_spans(fixture), "bad files": complaints}}


def restore_backup(binary: str, release: str, scenario: str) -> Json:
    """Returns the control plane that `binary` restores from the backup in a fixture."""
    with sandbox(binary) as box:
        fixture = Fixture(box, release, scenario)
        shutil.rmtree(box.directory / "data")
        box.configure(fixture.config)
        box.run("ctl", "log", "restore", "--from", "control.backup", "--config", "takt.json")
        box.start(fixture.config)
        read = READERS.get(scenario)
        return control_plane(fixture) | (read(fixture) if read else {})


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
