"""The scenario `quarantine`: a file of spans that are not in any block."""

from functools import cache
from pathlib import Path
from uuid import UUID

import harness
from fixture import Fixture
from harness import HOST, Json, Sandbox, request, wait_for
from traffic import Queries, identifier
from writer import BASE, Writer

TENANT = "shop"
# Each request in the file has up to 1,000 spans, so these traces need two.
TRACES = 260
# Release 0.3.0 and earlier ones keep the spans in this file, and later ones move it to the store.
FILE = f"data/journal/set-aside/{TENANT}.{UUID(int=1)}.otlp"
OBJECTS = f"data/blocks/{TENANT}/takt/quarantine/*.otlp"
# The worker asks for a job at least once in each cycle.
QUICK_JOBS: Json = {"compaction": {"cycle": "1s"}}


def as_request(tenant: str, trace: str) -> bytes:
    """Returns a trace as an OTLP request that is preceded by its length."""
    headers = {"X-Scope-OrgID": tenant, "Accept": "application/protobuf"}
    status, body = request("GET", f"/api/traces/{identifier(trace, 16)}", headers)
    if status != 200:
        raise RuntimeError(f"cannot fetch the trace {trace}: {status} {body!r}")
    return len(body).to_bytes(4, "little") + body


def find_spans(box: Sandbox) -> Path:
    """Returns the only file with quarantined spans."""
    [path] = [*box.directory.glob(FILE), *box.directory.glob(OBJECTS)]
    return path


def write(box: Sandbox) -> Json:
    """Only a bug makes Takt create the file, so this creates it and makes the release rewrite it.

    A redaction encodes the remaining spans with the same function as the block builder.
    """
    writer = Writer(box, BASE, QUICK_JOBS)
    writer.start()
    writer.administer()
    writer.send("books", "quarantined", range(TRACES))
    writer.wait_until_found("books")
    seed = b"".join(as_request("books", f"quarantined/{number}") for number in range(TRACES))
    file = box.directory / FILE
    file.parent.mkdir()
    file.write_bytes(seed)
    box.ctl("job", "redact-traces", "--tenant", TENANT, "--trace-ids", identifier("quarantined/5", 16))
    wait_for("the end of the redaction", lambda: "JOB_STATE_DONE" in box.ctl("job", "list", "--kinds", "redaction"))
    if find_spans(box).read_bytes() == seed:
        raise RuntimeError("the redaction has not rewritten the quarantined spans")
    box.stop()
    return writer.fixture("data")


@cache
def count_and_restore(fixture: Fixture) -> Json:
    """Reads the file with a redaction and with `takt send`. Runs once, because it adds spans."""
    started = fixture.admin("JobService/RedactTraces", tenant=TENANT, query="{ status = error }", count_only=True)

    def finished() -> Json | None:
        job: Json = fixture.admin("JobService/GetJob", job=started["job"]["job"])["job"]
        return job if "result" in job or "error" in job else None

    job = wait_for("the count of a redaction", finished)
    file = str(find_spans(fixture.box))
    fixture.box.run("send", file, "--tenant", TENANT, "--endpoint", f"http://{HOST}:{harness.OTLP_HTTP}")
    return {"traces": job.get("result", {}).get("traces"), "error": job.get("error")}


def read(fixture: Fixture) -> Json:
    counted = count_and_restore(fixture)
    queries = Queries(TENANT, fixture.written_at)
    return {
        "count of a redaction": counted,
        "restored spans": queries.count(),
        "restored trace": queries.trace("quarantined/0"),
    }
