"""The scenario `query-log`: a batch of the query log, and the object of one tenant."""

import json
from urllib.parse import quote

from fixture import ADMIN, Fixture
from harness import Json, Sandbox, request, wait_for
from writer import BASE, Writer

TENANT = "shop"
KEPT_FOR_A_CENTURY: Json = {"query_log": {"retention": "36500d"}}
RUNS_JOBS: Json = {"compaction": {"enabled": True, "cycle": "1s"}}


def search(query: str) -> None:
    request("GET", f"/api/search?q={quote(query)}", {"X-Scope-OrgID": TENANT})


def write(box: Sandbox) -> Json:
    writer = Writer(box, BASE, KEPT_FOR_A_CENTURY)
    writer.start(RUNS_JOBS)
    writer.administer()
    box.ctl("attribute-rules", "enable", TENANT)
    box.ctl("access-policy", "create", "auditors", "--scopes", "queries:audit", "--realms", f"{{tenant: {TENANT}}}")
    created = json.loads(box.ctl("token", "create", "auditor", "--policy", "auditors"))
    (box.directory / "auditor.token").write_text(created["secret"])

    # A redaction sorts the batches into the objects of their tenants.
    log = box.directory / "data/blocks/@query-log"
    search("{.sorted=1}")
    box.ctl("job", "redact-traces", "--tenant", TENANT, "--trace-ids", "abc")
    wait_for("an object of the tenant", lambda: [file for file in log.glob(f"*/{TENANT}/*") if "#" not in file.name])
    box.stop()

    writer.start()
    search("{.batched=1}")
    search('{.contact="ada@example.com"}')
    search("{invalid")
    box.stop()
    if not list(log.glob("batches/*")):
        raise RuntimeError("the release has not written a batch of the query log")
    return writer.fixture("data", "auditor.token")


def read(fixture: Fixture) -> Json:
    token = (fixture.box.directory / "auditor.token").read_text()
    fields = {"tenant": TENANT, "to": fixture.packed_at * 10**9}
    listed = fixture.api.call(f"{ADMIN}QueryService/ListQueries", fields, token)
    return {"query log": listed["queries"], "unreadable objects": listed.get("unreadableObjects", 0)}
