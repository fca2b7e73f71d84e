"""The configuration of the fixtures, and the steps that several scenarios share."""

import json
import time
from collections import Counter
from pathlib import Path

import harness
from harness import HOST, Json, Sandbox, merge, wait_for
from traffic import ERROR_EVERY, Queries, batch_of, send, span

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
NO_COMPACTION: Json = {"compaction": {"enabled": False}}
COMPACTING: Json = {
    "ingest": {"max_block_age": "300ms", "trace_idle": "100ms"},
    "compaction": {"enabled": True, "cycle": "1s"},
}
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
        self.override("shop", "ingestion.rate_limit_bytes=5MB")
        ctl("access-policy", "create", "viewers", "--scopes", "control:read", "--realms", '{tenant: "*"}')
        for name in ("valid", "revoked"):
            created = json.loads(ctl("token", "create", name, "--policy", "viewers"))
            (self.box.directory / f"{name}.token").write_text(created["secret"])
        ctl("token", "revoke", "revoked")
        ctl("policy", "create", "idle", "--name", "slow", "--rule", "{latency: {above_ns: 1000000000}}")
        # Every release reads a whole number in JSON as millionths.
        ingest = {"dimension": "received_bytes", "unit": 1000, "scheme": "PRICE_SCHEME_GRADUATED"}
        price = "ingest=" + json.dumps(ingest | {"tiers": [{"unitPrice": 4}]})
        ctl("billing", "update-rate-card", "standard", "--currency", "EUR", "--from", month, "--prices", price)
        credit = {"grant": {"currency": "EUR", "amount": 2500000, "reason": "outage"}}
        (self.box.directory / "credit.json").write_text(json.dumps(credit))
        ctl("billing", "grant-credit", "idle", "--file", "credit.json")

    def add_sampling_and_metrics(self) -> None:
        ctl = self.box.ctl
        ctl("tenant", "create", "sampled")
        ctl("policy", "create", "sampled", "--name", "errors", "--rule", "{status_code: {status_codes: [ERROR]}}")
        limits = "false_discovery: 1%, hold_ns: 1m, extra_spans_per_second: 10, max_share: 3%"
        unusual = f"{{anomaly: {{detectors: [LATENCY_OUTLIER], {limits}}}}}"
        ctl("policy", "create", "sampled", "--name", "unusual", "--shadow", "--rule", unusual)
        self.override("books", "metrics_generator.processors=span-metrics")

    def override(self, tenant: str, setting: str) -> None:
        self.box.ctl("overrides", "change", "--tenant", tenant, "--set", setting)

    def set_rule_groups(self, tenant: str, groups: list[Json]) -> None:
        (self.box.directory / "rules.json").write_text(json.dumps({"groups": groups}))
        self.box.ctl("rules", "set", tenant, "--file", "rules.json")

    def set_attribute_rule(self, tenant: str, rule: Json) -> None:
        values = {name: ",".join(it) if isinstance(it, list) else it for name, it in rule.items()}
        flags = [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]
        self.box.ctl("attribute-rules", "set", tenant, *flags)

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
