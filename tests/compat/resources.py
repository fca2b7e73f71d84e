"""The scenario `resources`: rare records of the control log, alert state, and vParquet blocks."""

import json
import re
from datetime import UTC, datetime, timedelta

import harness
from fixture import Fixture
from harness import HOST, Json, Sandbox, merge, only, request, wait_for, without
from traffic import batch_of, send
from writer import BASE, QUICK_BLOCKS, Writer

TENANT = "shop"
CENTURY_DAYS = 36_500
ALERTING_TENANT = "alerting"
RULE = {"alert": "Errors", "expr": "{ status = error } | count_over_time() by (name)"}


def previous_month(seconds: int) -> str:
    last_day = datetime.fromtimestamp(seconds, UTC).replace(day=1) - timedelta(days=1)
    return f"{last_day:%Y-%m}"


def alerts() -> list[Json]:
    _, body = request("GET", "/prometheus/api/v1/alerts", {"X-Scope-OrgID": ALERTING_TENANT})
    return [only(alert, "labels", "state", "activeAt") for alert in json.loads(body)["data"]["alerts"]]


def write_billing(box: Sandbox, month: str) -> None:
    box.ctl("billing", "update-rate-card", "flat", "--currency", "EUR", "--from", month, "--minimum", "5.00")
    box.ctl("billing", "set-terms", TENANT, "--from", month, "--card", "flat", "--tax-ppm", "19%")
    box.ctl("ledger", "close-period", TENANT, month)
    drafts = wait_for("a draft", lambda: json.loads(box.ctl("billing", "list-invoices")).get("invoices"))
    box.ctl("billing", "finalise-invoice", TENANT, drafts[0]["invoice"])
    box.ctl("billing", "pay-invoice", TENANT, drafts[0]["invoice"], "--reference", "transfer 1")
    commitment = ["--currency", "EUR", "--amount", "100.00", "--from", month, "--through", "2199-12"]
    box.ctl("billing", "create-commitment", "books", *commitment, "--reason", "prepaid")
    debit = json.dumps({"account": "ADJUSTMENTS", "currency": "EUR", "amount": 350000})
    credit = json.dumps({"account": "RECEIVABLE", "currency": "EUR", "amount": -350000})
    box.ctl("ledger", "post-adjustment", "books", "--memo", "bank charges", "--lines", debit, "--lines", credit)


def write_issuer_and_job(box: Sandbox, written_at: int) -> None:
    issuer = f"https://{HOST}:{harness.REMOTE_WRITE}"
    keys = ["--issuer", issuer, "--jwks-url", f"{issuer}/jwks", "--audiences", "takt", "--algorithms", "ES256"]
    box.ctl("oidc-issuer", "create", "corp", *keys, "--mappings", '{claim: groups, pattern: "takt-(.*)"}', "--inactive")
    not_before = (written_at + CENTURY_DAYS * 86_400) * 10**9
    box.ctl(
        "job",
        "create",
        "--jobs",
        json.dumps({"tenant": "idle", "payload": {"retention": {}}, "not_before": not_before}),
    )


def write_firing_alert(writer: Writer) -> None:
    """Makes an alert fire and then its rule fail, so that only the saved state has the alert."""
    writer.box.ctl("tenant", "create", ALERTING_TENANT)
    send(ALERTING_TENANT, batch_of("alerting", range(10)))
    groups = [{"name": "errors", "query_window": "5m", "rules": [RULE]}]
    writer.set_rule_groups(ALERTING_TENANT, groups)
    wait_for("a firing alert", alerts)
    writer.override(ALERTING_TENANT, "read.max_metrics_duration=1m")


def write(box: Sandbox) -> Json:
    made = box.run("ctl", "licence", "make-key", "vendor", "--file", "vendor.key")
    (public_key,) = re.findall(r'vendor=[^\s"]+', made)[:1]
    writer = Writer(box, merge(BASE, {"control": {"product": "fixture", "licence_keys": public_key}}))
    writer.start({"ruler": {"evaluation_interval": "1s", "query_offset": "0s"}})
    writer.administer()
    write_billing(box, previous_month(writer.written_at))
    write_issuer_and_job(box, writer.written_at)
    write_firing_alert(writer)
    for block_format in ("vparquet4", "vparquet5"):
        box.stop()
        writer.start(QUICK_BLOCKS, {"overrides": {"defaults": {"block_format": block_format}}})
        box.ctl("tenant", "create", block_format)
        writer.store(block_format, batch_of(block_format, range(10)))
    claims = ["--product", "fixture", "--customer", "The shop", "--limit", "tenants=50", "--days", str(CENTURY_DAYS)]
    envelope = box.run("ctl", "licence", "issue", "shop-1", "--key-name", "vendor", "--key-file", "vendor.key", *claims)
    box.ctl("licence", "add", "--envelope", envelope.strip())
    box.stop()
    return writer.fixture("data")


def read(fixture: Fixture) -> Json:
    month = previous_month(fixture.written_at)
    (invoice,) = fixture.admin("BillingService/ListInvoices", tenant=TENANT, period=month)["invoices"]
    jobs = fixture.admin("JobService/ListJobs", tenant="idle", states=["JOB_STATE_WAITING"])["jobs"]
    return {
        "invoice": fixture.admin("BillingService/GetInvoice", tenant=TENANT, invoice=invoice["invoice"]),
        "commitments": fixture.admin("BillingService/ListCommitments", tenant="books"),
        "postings": fixture.admin("LedgerService/ListPostings", tenant="books"),
        "issuers": fixture.admin("OidcIssuerService/ListOidcIssuers"),
        "jobs": [without(job, "sentence") for job in jobs],
        "licences": fixture.admin("LicenceService/ListLicences"),
        "alerts": alerts(),
    }
