"""The scenario `incidents`: the records of an ongoing incident and of an accepted one."""

import json

from fixture import Fixture
from harness import Json, Sandbox, request, wait_for
from rollups import CLIENT, SERVER, strings
from traffic import Queries, send
from writer import BASE, Writer

ONGOING, ACCEPTED = "ongoing", "accepted"
# The outage lasts into the future, so that the services are not silent while the release examines them.
HEALTHY_MINUTES, PAST_MINUTES, ALL_MINUTES = 39, 45, 49
REQUESTS_PER_MINUTE = 12
IDS_FILE = "incidents.json"


def request_spans(number: int, began: int) -> list[Json]:
    """Returns a request from `web` to `api`, whose new version fails. The IDs are consecutive, to compress well."""
    has_failed = number >= HEALTHY_MINUTES * REQUESTS_PER_MINUTE
    web = strings(service_name="web", service_namespace="shop")
    api = strings(service_name="api", service_namespace="shop", service_version="3.2" if has_failed else "3.1")
    start = (began + number * 60 // REQUESTS_PER_MINUTE) * 10**9

    steps = [(web, "GET /", SERVER), (web, "GET", CLIENT), (api, "GET /stock", SERVER)]
    return [
        {
            "resource": resource,
            "traceId": f"{number + 1:032x}",
            "spanId": f"{depth + 1:016x}",
            "parentSpanId": f"{depth:016x}" if depth else "",
            "name": name,
            "kind": kind,
            "startTimeUnixNano": start + depth * 10**6,
            "endTimeUnixNano": start + (20 - depth) * 10**6,
            "status": {"code": 2, "message": "out of stock"} if has_failed else {},
        }
        for depth, (resource, name, kind) in enumerate(steps)
    ]


def listed_ids(tenant: str, written_at: int) -> list[str]:
    """Returns the IDs of the tenant's incidents. Only a stored incident has one."""
    incidents = Queries(tenant, written_at).get("/api/incidents")["incidents"]
    return [incident["id"] for incident in incidents if "id" in incident]


def write_incident(writer: Writer, tenant: str) -> str:
    writer.box.ctl("tenant", "create", tenant)
    began = writer.written_at - PAST_MINUTES * 60
    send(tenant, [span for number in range(ALL_MINUTES * REQUESTS_PER_MINUTE) for span in request_spans(number, began)])
    (incident,) = wait_for("a stored incident", lambda: listed_ids(tenant, writer.written_at))
    return incident


def write(box: Sandbox) -> Json:
    writer = Writer(box, BASE)
    writer.start({"incidents": {"interval": "1s"}})
    writer.administer()
    ids = {tenant: write_incident(writer, tenant) for tenant in (ONGOING, ACCEPTED)}
    (box.directory / IDS_FILE).write_text(json.dumps(ids))

    status, body = request("POST", f"/api/incidents/accept/{ids[ACCEPTED]}", {"X-Scope-OrgID": ACCEPTED})
    if status != 200:
        raise RuntimeError(f"cannot accept the incident: {status} {body!r}")
    box.stop()

    for tenant in ids:
        if not list(box.directory.glob(f"data/blocks/@incidents/{tenant}/records*")):
            raise RuntimeError(f"the release has not saved the incident records of `{tenant}`")
    return writer.fixture("data", IDS_FILE)


def read(fixture: Fixture) -> Json:
    ids = json.loads((fixture.box.directory / IDS_FILE).read_text())
    return {
        f"{tenant} incident": {
            "record": Queries(tenant, fixture.written_at).get(f"/api/incidents/{incident}")["incidents"],
            "listed": listed_ids(tenant, fixture.written_at),
        }
        for tenant, incident in ids.items()
    }
