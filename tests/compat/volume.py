"""The scenario `volume`: the samples that explain a tenant's volume."""

from fixture import Fixture
from harness import Json, Sandbox, only, without
from rollups import strings
from traffic import send
from writer import BASE, NO_COMPACTION, Writer

TENANT = "growing"
HOURS = 6
# A new version adds a large attribute in this hour.
DEPLOY_HOUR = 4
REQUESTS_PER_HOUR = 60


def first_hour(written_at: int) -> int:
    return written_at - written_at % 3600 - HOURS * 3600


def request_spans(number: int, start: int) -> list[Json]:
    """Returns an entry span and its child. The IDs are consecutive, so that they compress well."""
    is_deployed = number >= DEPLOY_HOUR * REQUESTS_PER_HOUR
    common: Json = {
        "resource": strings(service_name="checkout", service_version="3.2" if is_deployed else "3.1"),
        "traceId": f"{number + 1:032x}",
        "startTimeUnixNano": start * 10**9,
        "endTimeUnixNano": start * 10**9 + 10**6,
    }
    body = strings(http_request_body="x" * 1000) if is_deployed else []
    root = common | {"spanId": f"{1:016x}", "name": "POST /orders", "kind": 2, "attributes": body}
    child = common | {"spanId": f"{2:016x}", "parentSpanId": root["spanId"], "name": "INSERT orders", "kind": 3}
    return [root, child | {"attributes": strings(db_statement="INSERT INTO orders VALUES (?)")}]


def write(box: Sandbox) -> Json:
    # Only compaction deletes old samples.
    writer = Writer(box, BASE, NO_COMPACTION)
    writer.start()
    writer.administer()
    box.ctl("tenant", "create", TENANT)
    for number in range(HOURS * REQUESTS_PER_HOUR):
        send(TENANT, request_spans(number, first_hour(writer.written_at) + number * 3600 // REQUESTS_PER_HOUR))
    box.stop()
    if not list(box.directory.glob(f"data/blocks/@volume/{TENANT}/*")):
        raise RuntimeError("the release has not saved any volume samples")
    return writer.fixture("data")


def read(fixture: Fixture) -> Json:
    start = first_hour(fixture.written_at)
    period = {"start": start * 10**9, "end": (start + HOURS * 3600) * 10**9}
    report = fixture.admin("VolumeService/GetVolume", tenant=TENANT, **period)
    tables = only(report["breakdown"], "services", "spans", "attributes")
    return {
        "hours": report["hours"],
        "breakdown": {name: [without(row, "share") for row in rows] for name, rows in tables.items()},
        "cause": only(report["change"]["causes"][0], "kind", "service", "version", "attribute"),
        "missing samples": report.get("missing", []),
    }
