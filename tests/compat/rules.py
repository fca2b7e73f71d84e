"""The scenario `rules`: alerting and recording rules, and all parts of the ruler's state."""

import json
from collections import defaultdict

from fixture import Fixture
from harness import Json, Sandbox, merge, only, request, wait_for
from receiver import RECEIVER_URL, Received, receiver
from traffic import batch_of, send
from writer import BASE, Writer

TENANT = "alerting"
RECORDED_METRIC = "shop:spans:count"
ERRORS = "{ status = error } | count_over_time() by (name)"
FIRING: Json = {
    "alert": "Firing",
    "expr": f"{ERRORS} with (span_time=end)",
    "keep_firing_for": "5m",
    "labels": {"severity": "page"},
    "annotations": {"summary": '{{ $labels.name | toUpper }} has {{ printf "%.1f" $value }} errors'},
}
PENDING: Json = {"alert": "Pending", "expr": ERRORS, "for": "1h"}
RECORDING: Json = {"record": RECORDED_METRIC, "expr": "{ } | count_over_time() by (name)"}
# The groups have the same name, so only their namespaces tell them apart.
KEPT_GROUPS: list[Json] = [
    {
        "namespace": "alerts",
        "name": "shop",
        "query_window": "5m",
        "labels": {"team": "red"},
        "rules": [FIRING, PENDING],
    },
    {"namespace": "records", "name": "shop", "query_window": "5s", "labels": {"team": "blue"}, "rules": [RECORDING]},
]
REMOVED_GROUP: Json = {"name": "removed", "query_window": "5m", "rules": [{"alert": "Removed", "expr": ERRORS}]}
RULER: Json = {
    "ruler": {
        "evaluation_interval": "1s",
        "query_offset": "0s",
        "resend_delay": "1s",
        "remote_write_url": f"{RECEIVER_URL}/records",
        "webhooks": {"known": {"url": f"{RECEIVER_URL}/known"}},
    }
}
# This webhook has no receipts, so it gets the firing alert that `known` must not get again.
ADDED_WEBHOOK: Json = {"ruler": {"webhooks": {"added": {"url": f"{RECEIVER_URL}/added"}}}}


def notifications(bodies: list[bytes]) -> list[Json]:
    alerts = [alert for body in bodies for alert in json.loads(body)["alerts"]]
    return [only(alert, "status", "labels", "annotations", "startsAt", "fingerprint") for alert in alerts]


def rule_groups() -> list[Json]:
    _, body = request("GET", "/prometheus/api/v1/rules", {"X-Scope-OrgID": TENANT})
    groups: list[Json] = json.loads(body)["data"]["groups"]
    return groups


def missing_state(box: Sandbox) -> list[str]:
    """Returns the parts that the ruler's saved state lacks."""
    state = json.loads((box.directory / "data/journal/ruler.json").read_text())
    rules = [rule for group in state["groups"] for rule in group["state"]["rules"]]
    parts = {
        "alerts": sum(len(rule["alerts"]) for rule in rules) == 2,
        "series": any(rule["series"] for rule in rules),
        "resolutions": state["resolutions"],
        "receipts": state["receipts"].get("webhook/known"),
    }
    return [name for name, is_present in parts.items() if not is_present]


def write(box: Sandbox) -> Json:
    writer = Writer(box, BASE, RULER)
    writer.start()
    writer.administer()
    box.ctl("tenant", "create", TENANT)
    send(TENANT, batch_of("alerting", range(10)))

    received: Received = defaultdict(list)
    with receiver(received):
        writer.set_rule_groups(TENANT, [*KEPT_GROUPS, REMOVED_GROUP])
        wait_for("two notifications", lambda: len(received["/known"]) == 2)

        # From now on the alerting rules fail, so only the saved state has their alerts.
        writer.override(TENANT, "read.max_metrics_duration=1m")
        wait_for("a failed rule", lambda: all(rule["health"] == "err" for rule in rule_groups()[0]["rules"]))

    # The webhook is down, so the resolution of the removed alert waits.
    writer.set_rule_groups(TENANT, KEPT_GROUPS)
    wait_for("the removal of a group", lambda: len(rule_groups()) == len(KEPT_GROUPS))

    # These spans leave the rule's window before a test runs. The saved series then get their staleness markers.
    send(TENANT, batch_of("recorded", range(1)))
    evaluated_at = rule_groups()[1]["lastEvaluation"]
    wait_for("an evaluation", lambda: rule_groups()[1]["lastEvaluation"] != evaluated_at)
    box.stop()

    if missing := missing_state(box):
        raise RuntimeError(f"the ruler's state has no {missing}")
    writer.config = merge(writer.config, ADDED_WEBHOOK)
    return writer.fixture("data")


def describe(rule: Json) -> Json:
    alerts = [only(alert, "labels", "annotations", "state", "activeAt", "value") for alert in rule.get("alerts", [])]
    return only(rule, "name", "type", "query", "duration", "keepFiringFor", "labels", "annotations") | {
        "alerts": alerts
    }


def read(fixture: Fixture) -> Json:
    groups = [only(it, "name", "file") | {"rules": list(map(describe, it["rules"]))} for it in rule_groups()]
    return {
        "rule groups": groups,
        "rule file": fixture.overrides_with_rules(TENANT),
        "notifications": {name: notifications(fixture.received[f"/{name}"]) for name in ("known", "added")},
        "ended the recorded series": any(RECORDED_METRIC.encode() in body for body in fixture.received["/records"]),
    }
