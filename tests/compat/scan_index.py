"""The scenario `scan-index`: a scan index with several pages, key buckets, key sets and rare values."""

import json
from compression import zstd
from pathlib import Path

from fixture import Fixture
from harness import Json, Sandbox
from rollups import strings
from traffic import Queries, send
from writer import BASE, NO_COMPACTION, Writer

TENANT = "wide"
VERSION = 3
# These fill two pages of 4,096 rows.
TRACES, SPANS_PER_TRACE = 500, 10
# The directory of this many keys needs more than 16 KiB, so it is stored in buckets.
RARE_KEYS = 400


def span_of(trace: int, index: int, hour: int) -> Json:
    """Returns one span. The IDs are consecutive, so that they compress well."""
    start = (hour + 5 * trace) * 10**9 + index * 10**6
    tags = strings(customer=f"customer-{trace % 4}")
    if index == 1 and trace < RARE_KEYS:
        tags += strings(**{f"rare_key_with_a_name_that_fills_the_directory_{trace}": f"value-{trace}"})
    events = [{"name": "retry", "timeUnixNano": start, "attributes": strings(reason="timeout")}]
    return {
        "resource": strings(service_name=f"service-{index % 3}", team=f"team-{index % 3}", notes="long " * 200),
        "traceId": f"{trace + 1:032x}",
        "spanId": f"{index + 1:016x}",
        "parentSpanId": f"{1:016x}" if index else "",
        "name": f"step-{index % 4}",
        "startTimeUnixNano": start,
        "endTimeUnixNano": start + 2 ** (SPANS_PER_TRACE - index) * 10**6,
        "attributes": tags,
        "events": events if index == 2 and trace % 100 == 0 else [],
    }


def scan_index_of(meta: Path) -> bytes:
    extent = json.loads(meta.read_text())["takt"]["onlyStripe"]["location"]["scan"]
    return zstd.decompress(meta.with_name("index").read_bytes()[extent["offset"] :][: extent["length"]])


def write(box: Sandbox) -> Json:
    # Without compaction the block gets no rollups, so every query scans it.
    writer = Writer(box, BASE, NO_COMPACTION)
    hour = writer.written_at - writer.written_at % 3600 - 3600
    writer.start()
    writer.administer()
    box.ctl("tenant", "create", TENANT)
    spans = [span_of(trace, index, hour) for trace in range(TRACES) for index in range(SPANS_PER_TRACE)]
    send(TENANT, spans)
    box.stop()

    (meta,) = writer.blocks(TENANT)
    index = scan_index_of(meta)
    if index[0] != VERSION:
        raise RuntimeError(f"the block's scan index has version {index[0]} instead of {VERSION}")
    if b"rare.key" in index:
        raise RuntimeError("the key directory is in the scan index, instead of in buckets")
    return writer.fixture("data")


def read(fixture: Fixture) -> Json:
    queries = Queries(TENANT, fixture.written_at)
    rare_key = "span.rare.key.with.a.name.that.fills.the.directory.7"
    metrics = [
        "{ duration > 100ms } | count_over_time() by (span.customer)",
        "{ nestedSetParent < 0 } | count_over_time() by (name)",
        '{ resource.service.name = "service-1" } | count_over_time() by (resource.team, name)',
        '{ resource.notes =~ "long.*" } | count_over_time()',
        f"{{ {rare_key} != nil }} | count_over_time() by ({rare_key})",
        '{ event.reason = "timeout" } | count_over_time() by (span.customer)',
    ]
    scopes = queries.get("/api/v2/search/tags", q='{ name = "step-2" }')["scopes"]
    return {
        "scans": {query: sorted(map(list, queries.series(query).items())) for query in metrics},
        "search": sorted(map(list, queries.search(f'{{ {rare_key} = "value-7" }}').items())),
        "keys": sorted(tag for scope in scopes if scope["name"] != "intrinsic" for tag in scope["tags"]),
    }
