"""Sends made-up traces and queries them."""

import hashlib
import json
import re
import time
from collections import defaultdict
from typing import Any
from urllib.parse import urlencode

from harness import OTLP_HTTP, Json, request, without

SPANS_PER_TRACE = 4
# Every fifth trace has an error.
ERROR_EVERY = 5


def identifier(name: str, length: int) -> str:
    return hashlib.sha256(name.encode()).hexdigest()[: 2 * length]


def attributes(**values: Json) -> list[Json]:
    return [{"key": key.replace("_", "."), "value": value} for key, value in values.items()]


def span(trace: str, index: int, failed: bool) -> Json:
    """Returns a child of span 0, or span 0 itself with every type of attribute, an event and a link."""
    start = time.time_ns()
    fields: Json = {
        "traceId": identifier(trace, 16),
        "spanId": identifier(f"{trace}/{index}", 8),
        "name": "query" if index else "checkout",
        "kind": 3 if index else 2,
        "startTimeUnixNano": str(start),
        "endTimeUnixNano": str(start + 100_000_000 // (index + 1)),
        "attributes": attributes(index={"intValue": str(index)}, batch={"stringValue": trace.partition("/")[0]}),
        "status": {"code": 2, "message": "declined"} if failed else {},
    }
    if index:
        return fields | {"parentSpanId": identifier(f"{trace}/0", 8)}
    fields["attributes"] += attributes(
        cached={"boolValue": True},
        ratio={"doubleValue": 0.25},
        digest={"bytesValue": "AAEC"},
        tags={"arrayValue": {"values": [{"stringValue": "a"}, {"stringValue": "ü"}]}},
        cart={"kvlistValue": {"values": attributes(items={"intValue": "2"})}},
    )
    event = {"timeUnixNano": str(start + 1000), "name": "retry", "attributes": attributes(attempt={"intValue": "1"})}
    link = {"traceId": identifier("linked", 16), "spanId": identifier("linked", 8)}
    return fields | {"events": [event], "links": [link], "traceState": "vendor=1"}


def export(tenant: str, spans: list[Json]) -> tuple[int, bytes]:
    """A span belongs to the service `storefront`, unless it has attributes under `resource`."""
    by_resource: dict[str, list[Json]] = defaultdict(list)
    for one in spans:
        resource = one.get("resource", attributes(service_name={"stringValue": "storefront"}))
        by_resource[json.dumps(resource)].append(without(one, "resource"))
    scope = {"name": "fixture", "version": "1"}
    batches = [
        {"resource": {"attributes": json.loads(resource)}, "scopeSpans": [{"scope": scope, "spans": group}]}
        for resource, group in by_resource.items()
    ]
    body = json.dumps({"resourceSpans": batches}).encode()
    headers = {"Content-Type": "application/json", "X-Scope-OrgID": tenant}
    return request("POST", "/v1/traces", headers, body, OTLP_HTTP)


def send(tenant: str, spans: list[Json]) -> int:
    """Returns the number of acknowledged spans."""
    status, response = export(tenant, spans)
    if status != 200 or b"rejectedSpans" in response:
        raise RuntimeError(f"spans were rejected: {status} {response!r}")
    return len(spans)


def batch_of(batch: str, traces: range) -> list[Json]:
    """Returns the spans of a trace named `BATCH/N` for each number."""
    return [
        span(f"{batch}/{trace}", index, failed=index == 1 and trace % ERROR_EVERY == 0)
        for trace in traces
        for index in range(SPANS_PER_TRACE)
    ]


class Queries:
    """Queries one tenant over the hours around the time at which a fixture was written."""

    def __init__(self, tenant: str, written_at: int) -> None:
        hour = written_at - written_at % 3600
        self.tenant, self.window = tenant, {"start": hour - 3600, "end": hour + 7200}

    def get(self, path: str, **parameters: Any) -> Json:
        query = urlencode(self.window | parameters)
        status, body = request("GET", f"{path}?{query}", {"X-Scope-OrgID": self.tenant})
        if status != 200:
            raise RuntimeError(f"{path}?{query} failed: {status} {body!r}")
        response: Json = json.loads(body)
        return response

    def count(self) -> int | None:
        """Returns the number of spans, or `None` if the result is partial."""
        response = self.get("/api/metrics/query", q="{ } | count_over_time()")
        total = sum(series.get("value", 0) for series in response.get("series", []))
        return None if response.get("status") == "PARTIAL" else round(total)

    def count_with_status(self) -> Json:
        """Returns the number of spans even if the result is partial."""
        response = self.get("/api/metrics/query", q="{ } | count_over_time()")
        return {"status": response.get("status"), "spans": [it.get("value") for it in response.get("series", [])]}

    def search(self, query: str) -> dict[str, int]:
        """Returns the number of matching spans in each trace."""
        traces = self.get("/api/search", q=query, limit=1000).get("traces", [])
        return {trace["traceID"]: sum(found["matched"] for found in trace["spanSets"]) for trace in traces}

    def series(self, query: str, step: str = "1m") -> dict[str, float]:
        """Returns the sum of each series over all steps. Quantiles are Tempo's estimates, which every release has."""
        if "quantile_over_time" in query:
            query += " with (precise=false)"
        series = self.get("/api/metrics/query_range", q=query, step=step, exemplars=0).get("series", [])
        return {
            json.dumps(one["labels"], sort_keys=True): round(sum(point.get("value", 0) for point in one["samples"]), 6)
            for one in series
        }

    def trace(self, name: str) -> dict[str, Json]:
        """Returns each span by its id, with its resource and scope."""
        text = json.dumps(self.get(f"/api/v2/traces/{identifier(name, 16)}")["trace"])
        # The sampler writes the time of its decision into the trace state, and may decide when the fixture is opened.
        found = json.loads(re.sub(r"takt=at:\d+", "takt=at:TIME", text))
        return {
            one["spanId"]: one | {"resource": resource["resource"], "scope": scope["scope"]}
            for resource in found.get("resourceSpans", [])
            for scope in resource["scopeSpans"]
            for one in scope["spans"]
        }

    def results(self) -> Json:
        searches = ["{ status = error }", '{ name = "checkout" && event.attempt = 1 } > { status = error }']
        # In the scenario `indexed`, the first needs the index of values and the second a list of split traces.
        searches += ['{ span.batch = "striped-4" && span.index = 0 }', "{ span.index = 0 } > { span.index = 4 }"]
        metrics = ["{ } | count_over_time() by (span.batch)", "{ } | count_over_time() by (name, status)"]
        tags = self.get("/api/v2/search/tags", scope="span")["scopes"]
        batches = self.get("/api/v2/search/tag/span.batch/values")["tagValues"]
        names = sorted(batch["value"] for batch in batches)
        return {
            "spans": self.count(),
            "searches": {query: sorted(map(list, self.search(query).items())) for query in searches},
            "metrics": {query: sorted(map(list, self.series(query).items())) for query in metrics},
            "tags": sorted(tag for scope in tags for tag in scope["tags"]),
            "batches": names,
            "traces": {name: [found for _, found in sorted(self.trace(f"{name}/0").items())] for name in names},
        }
