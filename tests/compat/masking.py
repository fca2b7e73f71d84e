"""The scenario `masking`: attribute rules, their secret for hashes, masked blocks, and unfinished redactions."""

import json
import time
from functools import cache

from fixture import Fixture
from harness import Json, Sandbox, only, wait_for
from rollups import strings
from traffic import Queries, send, span
from writer import BASE, COMPACTING, NO_COMPACTION, Writer

TENANT = "private"
RULES: list[Json] = [
    {"name": "bodies", "action": "drop", "keys": ["http.*.body"]},
    {"name": "sql", "action": "truncate", "keys": ["db.query.text"], "max_bytes": 8},
    {"name": "cookies", "action": "mask", "keys": ["cookie"]},
    {"name": "passwords", "action": "mask", "pattern": "password=([^&]+)", "group": 1},
    {"name": "email", "action": "mask", "detect": "email", "except_keys": ["support.*"]},
    {"name": "bearer", "action": "mask", "detect": "bearer"},
    {"name": "card", "action": "mask", "detect": "card"},
    {"name": "users", "action": "hash", "keys": ["user.id"]},
]
PERSONAL_DATA = strings(
    http_request_body="name=Ada",
    db_query_text="SELECT * FROM users",
    cookie="session=1",
    url_query="password=secret&plan=gold",
    contact="ada@example.com",
    support_contact="help@example.com",
    authorization="Bearer bWFkZS11cC10b2tlbi0xMjM0NTY3ODkw",
    payment="4111 1111 1111 1111",
    user_id="1815",
    customer="Ada Byron",
)
# The traces are named after what happens to them.
TRACES = ("masked-in-block", "masked-on-arrival", "masked-by-waiting-job", "deleted-by-waiting-job")
# The worker asks for a job at least once in each cycle, and finished redactions stay in the list of jobs.
JOBS: Json = {"compaction": {"cycle": "1s"}, "control": {"waits": {"proofs_kept": "36500d"}}}


def personal_span(trace: str) -> Json:
    created = span(f"{trace}/0", 1, failed=False)
    return created | {"attributes": created["attributes"] + PERSONAL_DATA}


def attributes_of(trace: str, at: int) -> Json:
    (found,) = Queries(TENANT, at).trace(f"{trace}/0").values()
    return {attribute["key"]: attribute["value"] for attribute in found["attributes"]}


def write_masked_block(writer: Writer) -> None:
    """Stores a span, and then makes a redaction apply the rules to its block."""
    box = writer.box
    writer.store(TENANT, [personal_span("masked-in-block")])
    for rule in RULES:
        writer.set_attribute_rule(TENANT, rule)
    box.ctl("job", "redact-attributes", "--tenant", TENANT, *(f"--rule-names={rule['name']}" for rule in RULES))
    wait_for("the end of the redaction", lambda: "JOB_STATE_DONE" in box.ctl("job", "list", "--kinds", "redaction"))


def write_waiting_redactions(box: Sandbox) -> None:
    erase = json.dumps([{"name": "erase", "action": "mask", "pattern": "Ada Byron"}])
    job = ["--tenant", TENANT, "--query"]
    box.ctl("job", "redact-attributes", *job, '{ span.batch = "masked-by-waiting-job" }', "--rules", erase)
    box.ctl("job", "redact-traces", *job, '{ span.batch = "deleted-by-waiting-job" }')
    if len(list(box.directory.glob(f"data/blocks/@redactions/{TENANT}/*"))) != 2:
        raise RuntimeError("the release has not stored the criteria of both redactions")


def write(box: Sandbox) -> Json:
    writer = Writer(box, BASE, JOBS)
    writer.start(COMPACTING)
    writer.administer()
    box.ctl("tenant", "create", TENANT)
    write_masked_block(writer)
    box.stop()

    writer.start(NO_COMPACTION)
    send(TENANT, [personal_span(trace) for trace in TRACES[1:]])
    for trace in TRACES:
        if not attributes_of(trace, writer.written_at)["user.id"]["stringValue"].startswith("[hash:"):
            raise RuntimeError(f"the release has not applied the rules to the trace `{trace}`")
    write_waiting_redactions(box)
    box.stop()

    # Reading the fixture adds and deletes spans.
    del writer.spans[TENANT]
    return writer.fixture("data")


@cache
def mask_new_span(fixture: Fixture) -> Json:
    """Shows that the rules still apply, and that a value keeps its hash. Runs once, because it adds a span."""
    sent_at = int(time.time())
    send(TENANT, [personal_span("new")])
    return attributes_of("new", sent_at)


def read(fixture: Fixture) -> Json:
    def finished_jobs() -> list[Json] | None:
        jobs: list[Json] = fixture.admin("JobService/ListJobs", tenant=TENANT, kinds=["redaction"])["jobs"]
        return jobs if all("result" in job or "error" in job for job in jobs) else None

    jobs = sorted(wait_for("the redactions", finished_jobs), key=lambda job: int(job["plannedAt"]))
    queries = Queries(TENANT, fixture.written_at)
    remaining = [trace for trace in TRACES if queries.search(f'{{ span.batch = "{trace}" }}')]
    new_span = mask_new_span(fixture)
    return {
        "attribute rules": fixture.overrides_with_rules(TENANT),
        "redactions": [only(job, "state", "payload") | only(job.get("result", {}), "traces") for job in jobs],
        # These are lists, because an object may gain keys.
        "stored spans": [sorted(map(list, attributes_of(it, fixture.written_at).items())) for it in remaining],
        "new span": sorted(map(list, new_span.items())),
    }
