"""The scenario `administration`: invoice details, the scopes of leads and auditors, and a grace period."""

import json
from itertools import count

import harness
from fixture import ADMIN, Fixture
from harness import Json, Sandbox, only, status_of, wait_for
from resources import previous_month
from writer import BASE, NO_COMPACTION, Writer

TENANT = "shop"
DELETED_TENANT = "leaving"
SCOPES = {"lead": "tenant:lead", "auditor": "queries:audit"}


def write_final_invoice(box: Sandbox, month: str) -> None:
    card = ["--currency", "EUR", "--minimum", "5.00", "--issuer", "Platform team\nMain Street 1", "--payment-days=30"]
    box.ctl("billing", "update-rate-card", "flat", "--from", month, *card)
    terms = ["--recipient", "The shop\nMarket Square 2", "--cost-centre", "4711", "--payment-days=14"]
    box.ctl("billing", "set-terms", TENANT, "--from", month, "--card", "flat", *terms)
    box.ctl("ledger", "close-period", TENANT, month)
    (draft,) = wait_for("a draft", lambda: json.loads(box.ctl("billing", "list-invoices")).get("invoices"))

    final = json.loads(box.ctl("billing", "finalise-invoice", TENANT, draft["invoice"]))["invoice"]
    if missing := {"issuer", "recipient", "cost_centre", "due_at"} - set(final):
        raise RuntimeError(f"the final invoice has no {missing}")


def write_tokens(box: Sandbox) -> None:
    """Each policy also has an older scope, because release 06596fee stores those in another list."""
    for name, scope in SCOPES.items():
        scopes = ["--scopes", scope, "--scopes", "traces:write"]
        box.ctl("access-policy", "create", name, *scopes, "--realms", f"{{tenant: {TENANT}}}")
        created = json.loads(box.ctl("token", "create", name, "--policy", name))
        (box.directory / f"{name}.token").write_text(created["secret"])


def write_deleted_tenant(box: Sandbox) -> int:
    """Returns the revision of the deletion."""
    box.ctl("tenant", "create", DELETED_TENANT)
    box.ctl("tenant", "suspend", DELETED_TENANT, "--reason", "contract ended")
    deleted = json.loads(box.ctl("tenant", "delete", DELETED_TENANT, "--grace-period", "90d"))
    if "starts_at" not in deleted["tenant"]["purge"]:
        raise RuntimeError("the deleted tenant has no grace period")
    return int(deleted["outcome"]["revision"])


def write_snapshot(writer: Writer, revision: int) -> None:
    """Makes changes until a snapshot has replaced the history up to `revision`."""
    writer.start({"control": {"history_keep": 1}})
    changes = count()

    def is_trimmed() -> bool:
        writer.box.ctl("tenant", "update", "books", "--display-name", f"Books {next(changes)}")
        try:
            writer.box.ctl("log", "at", "--revision", str(revision))
        except RuntimeError as error:
            if "REVISION_FORGOTTEN" not in str(error):
                raise
            return True
        return False

    wait_for("a snapshot", is_trimmed)
    writer.box.stop()


def write(box: Sandbox) -> Json:
    # Only compaction purges the tenant after its grace period.
    writer = Writer(box, BASE, NO_COMPACTION, {"control": {"audit_keep": "36500d"}})
    writer.start()
    writer.administer()
    write_final_invoice(box, previous_month(writer.written_at))
    write_tokens(box)
    revision = write_deleted_tenant(box)

    # The backup has these changes as events, and the log has them in a snapshot.
    box.ctl("log", "backup", "--to", "control.backup")
    box.stop()
    write_snapshot(writer, revision)
    return writer.fixture("data", "control.backup", *(f"{name}.token" for name in SCOPES))


def permissions(fixture: Fixture, name: str) -> Json:
    token = (fixture.box.directory / f"{name}.token").read_text()
    methods = ("TokenService/ListTokens", "QueryService/ListRunningQueries")
    return {method: status_of(ADMIN + method, token, harness.GRPC).name for method in methods}


def read(fixture: Fixture) -> Json:
    month = previous_month(fixture.written_at)
    (invoice,) = fixture.admin("BillingService/ListInvoices", tenant=TENANT, period=month)["invoices"]
    # Only undeleting a tenant shows its earlier suspension.
    undeleted = fixture.admin("TenantService/UndeleteTenant", tenant=DELETED_TENANT, change={"dry_run": True})
    return {
        "invoice": fixture.admin("BillingService/GetInvoice", tenant=TENANT, invoice=invoice["invoice"]),
        "terms": fixture.admin("LedgerService/GetAccount", tenant=TENANT)["account"]["terms"],
        "permissions": {name: permissions(fixture, name) for name in SCOPES},
        "undeleted tenant": only(undeleted["tenant"], "state", "suspendReason"),
    }
