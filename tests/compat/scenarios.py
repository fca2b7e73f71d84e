"""Makes a release write its stored formats. A scenario that adds queries has its own module."""

import json
import time
from collections.abc import Callable

import accidents
import administration
import incidents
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
from harness import Json, Sandbox, wait_for
from traffic import ERROR_EVERY, SPANS_PER_TRACE, batch_of, span
from writer import (
    BASE,
    CLUSTER,
    COMPACTING,
    EXPIRED_TENANT,
    FEATURES,
    OVER_KAFKA,
    QUEUED_LABEL,
    QUICK_BLOCKS,
    SMALL_STRIPES,
    Writer,
)


def single(box: Sandbox) -> Json:
    """One process: control log and snapshot, backup, saved view, blocks, and a journal that is partly in blocks."""
    writer = Writer(box, BASE)
    writer.start()
    writer.administer()
    writer.send("shop", "stored")
    writer.send("books", "stored")
    box.ctl("log", "backup", "--to", "control.backup")
    box.stop()
    writer.start(QUICK_BLOCKS)
    writer.store_all_but_one_trace()
    writer.send("shop", "unstored")
    writer.send("books", "unstored")
    box.crash()
    return writer.fixture("data", "control.backup")


def features(box: Sandbox) -> Json:
    """One process: merged blocks, tenant index and changes, usage, and the state of the sampler and the generator."""
    writer = Writer(box, BASE, FEATURES)
    queued = {"metrics_generator": {"registry": {"external_labels": {QUEUED_LABEL: "true"}}}}
    writer.start(queued, COMPACTING)
    writer.administer()
    writer.add_sampling_and_metrics()
    writer.send("sampled", "stored")
    writer.send("books", "stored")
    # This block has enough spans for aggregates.
    writer.send("shop", "large", range(100))
    trace = 0
    while not list(box.directory.glob("data/blocks/shop/takt/changes/*")):
        writer.send("shop", "small", range(trace, trace + 1))
        trace += 1
        time.sleep(0.5)
    wait_for("the tenant index", (box.directory / "data/blocks/shop/takt/index").exists)
    box.stop()
    writer.start(queued)
    writer.send("sampled", "kept")
    writer.wait_until_found("sampled")
    box.crash()
    writer.start(queued, {"ingest": {"decision_wait": "1m"}})
    for tenant in ("shop", "books", "sampled"):
        writer.send(tenant, "unstored")
    box.crash()
    return writer.fixture("data")


def write_striped_blocks(writer: Writer) -> None:
    """Fills two striped blocks of `shop`, and adds a late span and a retried span to a trace of the first."""
    batches = [batch_of(f"striped-{number}", range(90)) for number in range(7)]
    for spans in batches:
        writer.store("shop", spans)

    def indexed_blocks() -> list[Json]:
        return [block for partition in writer.partitions("shop") for block in partition["blocks"]]

    wait_for("striped blocks", lambda: len({it["block"] for it in indexed_blocks() if it["stripes"] > 1}) >= 2)
    writer.store("shop", [span("striped-0/0", SPANS_PER_TRACE, failed=True), batches[0][1]])
    writer.spans["shop"] -= 1
    writer.copies["shop"] += 1

    def split_lists() -> list[Json]:
        return [lists for partition in writer.partitions("shop") for lists in partition.get("splits", [])]

    wait_for("a copy list", lambda: any("copied" in lists for lists in split_lists()))
    if not any("rollupDetail" in block or block.get("rollups", {}).get("tiers") for block in indexed_blocks()):
        raise RuntimeError("no partition has a rollup")


def write_expired_block(writer: Writer) -> None:
    writer.box.ctl("tenant", "create", EXPIRED_TENANT)
    writer.store(EXPIRED_TENANT, batch_of("expired", range(10)))
    writer.override(EXPIRED_TENANT, "compaction.block_retention=1s")
    wait_for("an expired block", lambda: any("expires" in change for change in writer.catalogue(EXPIRED_TENANT)))
    writer.override(EXPIRED_TENANT, "compaction.block_retention=0s")
    del writer.spans[EXPIRED_TENANT]


def write_decision_segments(writer: Writer) -> None:
    """Sends enough traces that both the kept and the dropped ones are indexed."""
    traces = 130 * ERROR_EVERY
    writer.send("sampled", "stored", range(traces))

    def indexed_traces() -> int:
        segments = json.loads(writer.box.ctl("decision", "list-segments", "--tenant", "sampled")).get("segments", [])
        live = [it["spec"] for it in segments if it["state"] == "SEGMENT_STATE_LIVE"]
        return sum(int(spec.get(outcome, 0)) for spec in live for outcome in ("kept", "dropped"))

    wait_for("the decision segments", lambda: indexed_traces() == traces)


def indexed(box: Sandbox) -> Json:
    """One process: striped blocks, index partitions, decision segments, an expired block and store ownership."""
    writer = Writer(box, BASE, SMALL_STRIPES)
    writer.start(COMPACTING)
    writer.administer()
    writer.add_sampling_and_metrics()
    write_striped_blocks(writer)
    write_expired_block(writer)
    write_decision_segments(writer)
    box.crash()
    return writer.fixture("data")


def fill_cluster(writer: Writer) -> None:
    writer.start(QUICK_BLOCKS)
    writer.administer()
    writer.add_sampling_and_metrics()
    for tenant in ("books", "sampled"):
        writer.send(tenant, "stored")
    writer.wait_until_found("sampled")
    writer.box.stop()
    writer.start(QUICK_BLOCKS)
    writer.store_all_but_one_trace()
    for tenant in ("shop", "books", "sampled"):
        writer.send(tenant, "unstored")
    writer.box.crash()


def cluster(box: Sandbox) -> Json:
    """A cluster's bucket without any disk: open journals, blocks, and the backup of the control log."""
    writer = Writer(box, BASE, FEATURES, CLUSTER)
    fill_cluster(writer)
    return writer.fixture("bucket", "bucket-cluster")


def kafka(box: Sandbox) -> Json:
    """Records in Kafka, their checkpoints in the bucket, and the disk of the control plane."""
    broker = box.start_kafka()
    writer = Writer(box, BASE, FEATURES, CLUSTER, OVER_KAFKA)
    fill_cluster(writer)
    broker.terminate()
    broker.wait()
    return writer.fixture("data", "bucket", "bucket-cluster", "kafka")


SCENARIOS: dict[str, Callable[[Sandbox], Json]] = {
    "single": single,
    "features": features,
    "indexed": indexed,
    "cluster": cluster,
    "kafka": kafka,
    "rollups": rollups.write,
    "resources": resources.write,
    "accidents": accidents.write,
    "spooled": spooled.write,
    "quarantine": quarantine.write,
    "rollback": rollback.write,
    "problems": problems.write,
    "large-rollup": large_rollup.write,
    "kafka-loss": kafka_loss.write,
    "query-log": query_log.write,
    "volume": volume.write,
    "incidents": incidents.write,
    "rules": rules.write,
    "masking": masking.write,
    "rule-layers": rule_layers.write,
    "administration": administration.write,
    "scan-index": scan_index.write,
}
# Today's binary cannot write these formats, so a new release does not record them.
OUTDATED_SCENARIOS = {"rule-layers"}
