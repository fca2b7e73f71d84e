"""The scenario `rule-layers`: alerting and attribute rules in every layer of the overrides.

Only release 0.3.0 can write it, because later releases store rules as resources.
"""

import json
import time
from collections import defaultdict

from fixture import Fixture
from harness import Json, Sandbox, request, wait_for
from receiver import RECEIVER_URL, Received, receiver
from rollups import strings
from traffic import Queries, batch_of, send, span
from writer import BASE, Writer

EMAIL: Json = {"name": "email", "action": "mask", "detect": "email"}
CARD: Json = {"name": "card", "action": "mask", "detect": "card"}
WEAK_EMAIL: Json = EMAIL | {"except_keys": ["support.*"]}
BODIES: Json = {"name": "bodies", "action": "drop", "keys": ["http.*.body"]}
USERS: Json = {"name": "users", "action": "hash", "keys": ["user.id"]}
VALUES = {
    "contact": "ada@example.com",
    "support.contact": "help@example.com",
    "payment": "4111 1111 1111 1111",
    "http.request.body": "name=Ada",
    "user.id": "1815",
}

# The lists of the configuration and of the defaults. The second replaces the first.
CONFIGURED_MASKING = [WEAK_EMAIL, CARD, BODIES]
DEFAULT_MASKING = [EMAIL, CARD]
# The tenants, with their own attribute rules.
MASKING: dict[str, list[Json] | None] = {
    "inheriting": None,
    "hashing": [USERS],
    "weaker": [WEAK_EMAIL, CARD],
    "silent": [],
    "self-managed": [EMAIL, CARD, BODIES],
}
# The alerts that fire for each tenant.
FIRING = {
    "inheriting": ["Default"],
    "hashing": ["Operator"],
    "weaker": ["Default"],
    "silent": [],
    "self-managed": ["Own"],
}
# These tenants lack the default rules, so the upgrade adds them.
GAINING = ("hashing", "silent")


def groups(alert: str) -> str:
    rule = {"alert": alert, "expr": "{ status = error } | count_over_time() > 0"}
    return json.dumps([{"name": alert.lower(), "query_window": "5m", "rules": [rule]}])


CONFIG: Json = {
    "ruler": {
        "evaluation_interval": "1s",
        "query_offset": "0s",
        "webhooks": {"pager": {"url": f"{RECEIVER_URL}/pager"}},
    },
    "overrides": {
        "defaults": {
            "ingestion": {"attribute_rules": json.dumps(CONFIGURED_MASKING)},
            "rules": {"groups": groups("Configured")},
        }
    },
}


def get(tenant: str, path: str) -> Json:
    data: Json = json.loads(request("GET", f"/prometheus/api/v1/{path}", {"X-Scope-OrgID": tenant})[1])["data"]
    return data


def firing_alerts() -> dict[str, list[str]]:
    def of(tenant: str) -> list[str]:
        return [it["labels"]["alertname"] for it in get(tenant, "alerts")["alerts"] if it["state"] == "firing"]

    return {tenant: of(tenant) for tenant in MASKING}


def rules_of_all_tenants() -> list[Json]:
    return [rule for tenant in MASKING for group in get(tenant, "rules")["groups"] for rule in group["rules"]]


def stored_values(tenant: str) -> dict[str, str]:
    """Sends a new span with `VALUES`, and returns what is left of them."""
    name, sent_at = f"new-{time.time_ns()}/0", int(time.time())
    send(tenant, [span(name, 1, failed=False) | {"attributes": strings(**VALUES)}])
    (found,) = wait_for("the new span", lambda: Queries(tenant, sent_at).trace(name)).values()
    return {attribute["key"]: attribute["value"]["stringValue"] for attribute in found["attributes"]}


def write(box: Sandbox) -> Json:
    def set_in(layer: list[str], name: str, value: str) -> None:
        box.ctl("overrides", "change", *layer, "--set", f"{name}={value}")

    writer = Writer(box, BASE, CONFIG)
    writer.start()
    writer.administer()
    set_in(["--defaults"], "ingestion.attribute_rules", json.dumps(DEFAULT_MASKING))
    set_in(["--defaults"], "rules.groups", groups("Default"))
    for tenant, rules in MASKING.items():
        box.ctl("tenant", "create", tenant)
        if rules is not None:
            set_in(["--tenant", tenant], "ingestion.attribute_rules", json.dumps(rules))
    set_in(["--tenant", "hashing"], "rules.groups", groups("Operator"))
    set_in(["--tenant", "silent"], "rules.groups", "[]")
    set_in(["--tenant", "self-managed"], "rules.groups", groups("Hidden"))
    set_in(["--user-configurable", "self-managed"], "rules.groups", groups("Own"))

    expected = sorted(alert for alerts in FIRING.values() for alert in alerts)
    wait_for("the rules", lambda: sorted(rule["name"] for rule in rules_of_all_tenants()) == expected)
    received: Received = defaultdict(list)
    with receiver(received):
        for tenant in MASKING:
            send(tenant, batch_of("alerting", range(10)))
        wait_for("the notifications", lambda: len(statuses(received)) == len(expected))

        # From now on the rules fail, so the alerts fire for as long as their rules exist.
        set_in(["--defaults"], "read.max_metrics_duration", "1m")
        wait_for("failed rules", lambda: all(rule["health"] == "err" for rule in rules_of_all_tenants()))
        box.stop()
    return writer.fixture("data")


def statuses(received: Received) -> list[str]:
    return [alert["status"] for body in received["/pager"] for alert in json.loads(body)["alerts"]]


def read(fixture: Fixture) -> Json:
    """Returns what must stay the same. `test_rule_upgrade.py` checks what the upgrade adds."""
    values = {tenant: stored_values(tenant) for tenant in MASKING}
    for tenant in GAINING:
        values[tenant] = {key: values[tenant].get(key, "") for key in ("http.request.body", "user.id")}
    return {
        "firing alerts": firing_alerts(),
        "resolutions": statuses(fixture.received).count("resolved"),
        # These are lists, because an object may gain keys.
        "stored values": {tenant: sorted(map(list, found.items())) for tenant, found in values.items()},
    }
