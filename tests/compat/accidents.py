"""The scenario `accidents`: records of losses, a clock jump, an outdated log and a rejection."""

import json
import re
import shutil
import time

from fixture import DAY_SECONDS, Fixture
from harness import Json, Sandbox, only, request, wait_for
from traffic import Queries, batch_of, export, identifier, span
from writer import BASE, COMPACTING, Writer

STORE = "data/blocks"


def write_clock_gap(writer: Writer) -> None:
    """Sets the recorded time back, so that the release finds a jump of two days."""
    record = writer.box.directory / STORE / "@clock-gaps.json"
    wait_for("the recorded time", record.exists)
    writer.box.stop()
    recorded = json.loads(record.read_text())
    record.write_text(json.dumps(recorded | {"seen": int(recorded["seen"]) - 2 * DAY_SECONDS * 10**9}))
    writer.start(COMPACTING)
    wait_for("a clock gap", lambda: json.loads(record.read_text())["gaps"])


def write_missing_block(writer: Writer) -> None:
    """Deletes the only block of `books`, once the tenant index lists it."""
    (meta,) = writer.blocks("books")
    wait_for("the index of books", lambda: writer.partitions("books"))
    writer.box.stop()
    shutil.rmtree(meta.parent)
    writer.start(COMPACTING)
    # Takt looks for missing blocks when it updates the tenant index.
    writer.store("books", batch_of("later", range(10)))
    wait_for("the marker of a missing block", (meta.parent / "missing").exists)


def write_disk_loss(writer: Writer) -> None:
    writer.box.crash()
    shutil.rmtree(writer.box.directory / "data/journal")
    writer.start()


def write_stale_log(writer: Writer) -> None:
    """Replaces the control log with an older copy."""
    box = writer.box
    box.stop()
    shutil.copytree(box.directory / "data/control", box.directory / "older")
    writer.start()
    # Without a lost change to tokens, tenants, overrides or attribute rules, Takt still accepts spans.
    month = time.strftime("%Y-%m", time.gmtime())
    box.ctl("billing", "update-rate-card", "forgotten", "--currency", "EUR", "--from", month, "--minimum", "5.00")
    box.stop()
    shutil.copy(box.directory / "older/control.redb", box.directory / "data/control")
    writer.start()
    wait_for("the record of an outdated log", (box.directory / STORE / "@stale-log.json").exists)


def write(box: Sandbox) -> Json:
    writer = Writer(box, BASE)
    writer.start(COMPACTING)
    writer.administer()
    writer.override("shop", "compaction.block_retention=36500d")
    writer.override("books", "compaction.block_retention=36500d")
    box.ctl("tenant", "create", "limited")
    writer.override("limited", "ingestion.rate_limit_bytes=1")
    writer.override("limited", "ingestion.burst_size_bytes=1000")
    for tenant in ("shop", "books"):
        writer.store(tenant, batch_of("stored", range(10)))
    write_clock_gap(writer)
    write_missing_block(writer)
    write_disk_loss(writer)
    write_stale_log(writer)
    statuses = [export("limited", [span(f"limited/{number}", 1, failed=False)])[0] for number in range(10)]
    if statuses[-1] != 429:
        raise RuntimeError(f"the last trace is not rate limited: {statuses}")
    box.stop()
    # All results are partial, so they have no total.
    writer.spans.clear()
    return writer.fixture("data")


def read(fixture: Fixture) -> Json:
    rejected = fixture.admin("DecisionService/GetDecision", tenant="limited", trace_id=identifier("limited/9", 16))
    metrics = request("GET", "/metrics")[1].decode()
    return {
        "losses": json.loads(request("GET", "/partition/losses")[1])["losses"],
        "queries": {tenant: Queries(tenant, fixture.written_at).count_with_status() for tenant in ("shop", "books")},
        "problems": dict.fromkeys(re.findall(r'^takt_problems\{kind="(\w+)".*\} 1', metrics, re.MULTILINE), True),
        "rejection": only(rejected["decision"], "outcome", "rejectionReason"),
    }
