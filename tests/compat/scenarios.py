"""Makes a release write each of its stored formats. Every scenario ends with a crash."""

import json
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import harness
from harness import HOST, Json, Sandbox, merge, wait_for
from traffic import ERROR_EVERY, SPANS_PER_TRACE, Queries, batch_of, send, span

BASE: Json = {
    "data_dir": "data",
    "multitenancy": {"enabled": True},
    "server": {
        "http_listen_address": f"{HOST}:{harness.HTTP}",
        "grpc_listen_address": f"{HOST}:{harness.GRPC}",
        "max_memory": "1GiB",
    },
    "receivers": {
        "otlp": {
            "grpc": {"endpoint": f"{HOST}:{harness.OTLP_GRPC}"},
            "http": {"endpoint": f"{HOST}:{harness.OTLP_HTTP}"},
        }
    },
    "ingest": {"max_block_age": "1h"},
    "query": {"mcp_server": {"enabled": True}},
    "ruler": {"enabled": True},
    "control": {"snapshot_every": 4, "auth": {"admin_token_file": "admin.token"}},
    # Fixtures are opened years after they were written.
    "overrides": {"defaults": {"compaction": {"block_retention": 0}}},
}
FEATURES: Json = {
    "receivers": {
        "zipkin": {"endpoint": f"{HOST}:{harness.ZIPKIN}"},
        "jaeger": {"thrift_http": {"endpoint": f"{HOST}:{harness.JAEGER}"}},
    },
    "ingest": {"decision_wait": "500ms"},
    "compaction": {"enabled": False},
    "metering": {"report_every": "1s"},
    "metrics_generator": {
        "instance_id": "fixture",
        "registry": {"collection_interval": "1s", "stale_duration": "36500d"},
        "storage": {"remote_write": {"sink": {"url": f"http://{HOST}:{harness.REMOTE_WRITE}/write"}}},
    },
}
CLUSTER: Json = {
    "cluster": {"enabled": True, "interval": "50ms", "restore_after": "30s"},
    "storage": {"local": {"path": "bucket"}},
    "control": {"node": "a", "listen_address": f"{HOST}:{harness.NODES}", "waits": {"lost_after": "9s"}},
}
OVER_KAFKA: Json = {"ingest": {"kafka": {"address": f"{HOST}:{harness.KAFKA}"}}}
QUICK_BLOCKS: Json = {"ingest": {"max_block_age": "2s", "trace_idle": "1s"}}
# Blocks are full at 1,000 spans, and then have stripes of about 30 traces.
# Expired blocks and dropped traces stay in the store for a century.
SMALL_STRIPES: Json = {
    "ingest": {"decision_wait": "500ms"},
    "compaction": {"enabled": False, "block_spans": 1000, "retention_grace": "36500d"},
    "overrides": {"defaults": {"sampling": {"dropped_retention": "36500d"}}},
}
# All blocks of this tenant have expired.
EXPIRED_TENANT = "archive"
# This label is configured only while a fixture is written, so only its queued samples have it.
QUEUED_LABEL = "queued_by_release"


class Writer:
    """Fills a sandbox and keeps track of the spans that queries must find."""

    def __init__(self, box: Sandbox, *layers: Json) -> None:
        self.box, self.config = box, merge(*layers)
        self.spans: Counter[str] = Counter()
        # Spans that are stored a second time, because they were sent twice.
        self.copies: Counter[str] = Counter()
        self.written_at = int(time.time())

    def start(self, *layers: Json) -> None:
        self.box.start(self.config, *layers)

    def send(self, tenant: str, batch: str, traces: range = range(10)) -> None:
        sent = send(tenant, batch_of(batch, traces))
        # The policies of `sampled` keep the traces that have an error.
        self.spans[tenant] += sent // ERROR_EVERY if tenant == "sampled" else sent

    def wait_until_found(self, tenant: str) -> None:
        queries = Queries(tenant, self.written_at)
        wait_for(f"the spans of {tenant}", lambda: queries.count() == self.spans[tenant])

    def administer(self) -> None:
        """Creates one resource of most kinds, with commands that every release has."""
        ctl, month = self.box.ctl, time.strftime("%Y-%m", time.gmtime())
        ctl("tenant", "create", "shop", "--display-name", "The shop", "--labels", "team=red")
        for tenant in ("books", "idle"):
            ctl("tenant", "create", tenant)
        ctl("tenant", "suspend", "idle", "--reason", "unpaid")
        ctl("overrides", "change", "--tenant", "shop", "--set", "ingestion.rate_limit_bytes=5MB")
        ctl("access-policy", "create", "viewers", "--scopes", "control:read", "--realms", '{tenant: "*"}')
        for name in ("valid", "revoked"):
            created = json.loads(ctl("token", "create", name, "--policy", "viewers"))
            (self.box.directory / f"{name}.token").write_text(created["secret"])
        ctl("token", "revoke", "revoked")
        ctl("policy", "create", "idle", "--name", "slow", "--rule", "{latency: {above_ns: 1000000000}}")
        price = (
            "ingest={dimension: received_bytes, unit: 1000, scheme: PRICE_SCHEME_GRADUATED, tiers: [{unitPrice: 4}]}"
        )
        ctl("billing", "update-rate-card", "standard", "--currency", "EUR", "--from", month, "--prices", price)
        ctl("billing", "grant-credit", "idle", "--currency", "EUR", "--amount", "2500000", "--reason", "outage")

    def add_sampling_and_metrics(self) -> None:
        ctl = self.box.ctl
        ctl("tenant", "create", "sampled")
        ctl("policy", "create", "sampled", "--name", "errors", "--rule", "{status_code: {status_codes: [ERROR]}}")
        limits = "false_discovery: 1%, hold_ns: 1m, extra_spans_per_second: 10, max_share: 3%"
        unusual = f"{{anomaly: {{detectors: [LATENCY_OUTLIER], {limits}}}}}"
        ctl("policy", "create", "sampled", "--name", "unusual", "--shadow", "--rule", unusual)
        ctl("overrides", "change", "--tenant", "books", "--set", "metrics_generator.processors=span-metrics")

    def blocks(self, tenant: str) -> list[Path]:
        return list(self.box.directory.glob(f"**/{tenant}/*/meta.json"))

    def store(self, tenant: str, spans: list[Json]) -> None:
        """Sends spans and waits until the block builder has stored them."""

        def unmerged() -> set[Path]:
            return {file for file in self.blocks(tenant) if not json.loads(file.read_text())["takt"].get("replaces")}

        before = unmerged()
        self.spans[tenant] += send(tenant, spans)
        wait_for(f"a block of {tenant}", lambda: unmerged() - before)

    def catalogue(self, tenant: str) -> list[Json]:
        """Returns the change records of a tenant's catalogue."""
        files = self.box.directory.glob(f"data/blocks/{tenant}/takt/changes/*")
        return [json.loads(file.read_text()) for file in files if file.name.isdigit()]

    def partitions(self, tenant: str) -> list[Json]:
        return [partition for change in self.catalogue(tenant) for partition in change.get("addsPartitions", [])]

    def store_all_but_one_trace(self) -> None:
        """Extends one trace until a block is stored without it. A replay must skip the block's spans but not these."""
        before, index = len(self.blocks("shop")), 0
        self.send("shop", "covered")
        while len(self.blocks("shop")) == before:
            self.spans["shop"] += send("shop", [span("carried/0", index, failed=False)])
            index += 1
            time.sleep(0.25)

    def fixture(self, *paths: str) -> Json:
        """Describes the fixture. `paths` are the files and directories that belong to it."""
        paths += ("valid.token", "revoked.token")
        counts = {"spans": dict(self.spans), "copies": dict(self.copies)}
        return {"config": self.config, "written_at": self.written_at, "paths": paths} | counts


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
    merging = {
        "ingest": {"max_block_age": "300ms", "trace_idle": "100ms"},
        "compaction": {"enabled": True, "cycle": "1s"},
    }
    writer.start(queued, merging)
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
    ctl = writer.box.ctl
    ctl("tenant", "create", EXPIRED_TENANT)
    writer.store(EXPIRED_TENANT, batch_of("expired", range(10)))
    ctl("overrides", "change", "--tenant", EXPIRED_TENANT, "--set", "compaction.block_retention=1s")
    wait_for("an expired block", lambda: any("expires" in change for change in writer.catalogue(EXPIRED_TENANT)))
    ctl("overrides", "change", "--tenant", EXPIRED_TENANT, "--set", "compaction.block_retention=0s")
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
    compacting = {
        "ingest": {"max_block_age": "300ms", "trace_idle": "100ms"},
        "compaction": {"enabled": True, "cycle": "1s"},
    }
    writer.start(compacting)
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
    it.__name__: it for it in (single, features, indexed, cluster, kafka)
}
