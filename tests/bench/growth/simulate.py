"""Runs the queries on a filled store that is extended backwards in time with simulated blocks and partitions.

A simulated block is a catalogue entry without content. A simulated partition serves the sorted runs of the largest
real partition, so a lookup reads a real directory entry and a real bucket. The S3 server rejects every other read of a
simulated object, and the benchmark then fails.
"""

import itertools
import json
import random
import uuid
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime

import zstandard

from dataset import SECOND
from fill import Store
from measure import Measurement, QueryOptions, measure_all, print_queries
from queries import STEP, STEPS
from report import Report, megabytes, print_table
from slow_s3 import Bucket, Request, StoredObject
from takt import BenchmarkError, Binary, Json
from two_span import MAX_DURATION, TRACE_INTERVAL

TENANT = "single-tenant"
INDEX, PARTITIONS = f"{TENANT}/takt/index", f"{TENANT}/takt/partitions/"
MINUTE, HOUR = 60 * SECOND, 3600 * SECOND
# These values are from data-plane/storage/compact/src/index/plan.rs and the formats in docs/.
DEFAULT_BLOCK_SPANS, FULL_BLOCKS, MERGED_AT_ONCE = 8_000_000, 4, 4
STRIPED_VERSION = 3


def compress(document: object) -> bytes:
    """Encodes JSON in the way that Takt encodes the tenant index."""
    text = json.dumps(document, separators=(",", ":")).encode()
    return zstandard.ZstdCompressor(level=3, write_checksum=True).compress(text)


def timestamp(nanos: int) -> str:
    return f"{datetime.fromtimestamp(nanos // SECOND, UTC):%Y-%m-%dT%H:%M:%S}.{nanos % SECOND:09}Z"


class Simulation:
    """Builds the bucket. Its content depends only on the store and the arguments."""

    def __init__(self, store: Store, traces: int, block_spans: int) -> None:
        self.random, self.bucket = random.Random(0), Bucket(store.objects)
        real_index = self.bucket.objects.get(INDEX)
        stored = (store.objects / INDEX).read_bytes() if real_index else compress({})
        self.real: Json = json.loads(zstandard.decompress(stored))
        self.real_bytes = len(stored)
        self.real_partitions: list[Json] = self.real.get("partitions", {}).get("current", [])
        if not real_index or not self.real_partitions:
            raise BenchmarkError(f"{store.directory} has no index partitions; raise --traces")
        self.partition_template = max(self.real_partitions, key=lambda partition: partition["traces"]["postings"])
        self.indexed = {entry["block"]: entry for it in self.real_partitions for entry in it["blocks"]}
        indexed = [meta for meta in self.real["blocks"] if meta["blockID"] in self.indexed]
        # Old data is in blocks of full size.
        largest = max(meta["totalObjects"] for meta in indexed)
        self.templates = [deepcopy(meta) for meta in indexed if meta["totalObjects"] >= 0.8 * largest]
        for meta in self.templates:
            # The catalogue omits the sources of a striped block once they are deleted.
            if meta["takt"]["version"] >= STRIPED_VERSION:
                meta["takt"].pop("replaces", None)
        self.end = min(store.dataset.start, store.dataset.end - STEPS * STEP) - 1
        """Unix second before which all simulated spans end. The metrics queries begin after it."""

        self.blocks: list[Json] = []
        self.created: dict[str, int] = {}
        self.add_blocks(traces - store.dataset.traces)
        self.partitions = list(self.make_partitions(block_spans))
        index = self.real | {"blocks": self.blocks + self.real["blocks"]}
        index["partitions"] = self.real["partitions"] | {"current": self.partitions + self.real_partitions}
        self.index = compress(index)
        self.bucket.add(INDEX, StoredObject(len(self.index), real_index.modified, self.index))

    def vary(self, value: float) -> int:
        """Changes a value by up to 2 %, so that copies of a template do not compress better than real entries."""
        return round(value * self.random.uniform(0.98, 1.02))

    def after(self, nanos: int, max_delay: int) -> int:
        return nanos + self.random.randrange(max_delay)

    def new_id(self, nanos: int) -> str:
        """Returns a version 7 UUID."""
        high = nanos // 10**6 << 16 | 7 << 12 | self.random.getrandbits(12)
        return str(uuid.UUID(int=high << 64 | 2 << 62 | self.random.getrandbits(62)))

    def add_blocks(self, traces: int) -> None:
        end = self.end * SECOND - MAX_DURATION
        while traces > 0:
            template = self.templates[len(self.blocks) % len(self.templates)]
            count = self.vary(template["totalObjects"])
            self.blocks.append(self.make_block(template, count, end))
            traces, end = traces - count, end - count * TRACE_INTERVAL
        self.blocks.reverse()

    def make_block(self, template: Json, traces: int, end: int) -> Json:
        start = self.after(end - traces * TRACE_INTERVAL, TRACE_INTERVAL)
        created = self.after(end + 2 * MAX_DURATION, 10 * MINUTE)
        meta, block = deepcopy(template), self.new_id(created)
        meta |= {"blockID": block, "totalObjects": traces}
        meta |= {"startTime": timestamp(start), "endTime": timestamp(self.after(end, MAX_DURATION))}
        meta |= {key: self.vary(meta[key]) for key in ("size", "footerSize")}
        takt = meta["takt"]
        takt |= {key: self.vary(takt[key]) for key in ("memory", "indexSize", "tailSize") if key in takt}
        takt |= {"spans": 2 * traces, "crc": self.random.getrandbits(32)}
        takt["starts"] = {"from": timestamp(start), "to": timestamp(self.after(end, SECOND))}
        arrivals = (timestamp(self.after(moment + MAX_DURATION, MAX_DURATION)) for moment in (start, end))
        takt["arrived"] = dict(zip(("from", "to"), arrivals, strict=True))
        if "journal" in takt:
            takt["journal"] |= {"from": start // SECOND, "to": end // SECOND}
        if "replaces" in takt:
            takt["replaces"] = sorted(self.new_id(self.after(start, end - start)) for _ in takt["replaces"])
        self.indexed[block], self.created[block] = self.indexed[template["blockID"]], created
        meta_size = self.bucket.objects[f"{TENANT}/{template['blockID']}/meta.json"].size
        for name, size in {"data.parquet": meta["size"], "index": takt["indexSize"], "meta.json": meta_size}.items():
            self.bucket.add(f"{TENANT}/{block}/{name}", StoredObject(size, created, b"", readable=0))
        return meta

    def make_partitions(self, block_spans: int) -> Iterator[Json]:
        """Takt merges four partitions into one until it is full. That takes 16 blocks of full size."""
        block_traces = sum(meta["totalObjects"] for meta in self.blocks) / len(self.blocks)
        size = 1
        while size * block_traces < FULL_BLOCKS * block_spans:
            size *= MERGED_AT_ONCE
        return (self.make_partition(blocks) for blocks in itertools.batched(self.blocks, size, strict=False))

    def make_partition(self, blocks: tuple[Json, ...]) -> Json:
        template = self.partition_template
        traces = sum(meta["totalObjects"] for meta in blocks)
        scale = traces / template["traces"]["postings"]
        # With one more hash bit, Takt reads the same bucket but decodes other hashes from it. The simulated partition
        # therefore does not contain the traces and order IDs of the real one.
        runs = {name: template[name] | {"hashBits": template[name]["hashBits"] + 1} for name in ("traces", "values")}
        runs["traces"]["postings"] = traces
        runs["values"]["postings"] = self.vary(scale * template["values"]["postings"])
        runs_end = template["values"]["directory"] + (12 << template["values"]["bucketBits"]) + 8
        size = max(runs_end, self.vary(scale * runs_end))

        def append(length: int, crc: int) -> Json:
            nonlocal size
            size += length
            return {"offset": size - length, "length": length, "crc": crc}

        entries = [
            {"block": it["blockID"], "stripes": self.indexed[it["blockID"]]["stripes"], "traces": it["totalObjects"]}
            for it in blocks
        ]
        for entry in entries:
            indexed = deepcopy(self.indexed[entry["block"]])
            entry |= {key: indexed[key] for key in ("rollups", "rollup", "rollupDetail") if key in indexed}
            rollups = entry.get("rollups", {})
            tiers = [*rollups.get("tiers", []), rollups.get("summary", {})]
            for owner, part in itertools.product([entry, *tiers], ("rollup", "rollupDetail", "counts", "detail")):
                # A rollup ends with its own CRC-32, so the extents of real rollups also have one constant checksum.
                if extent := owner.get(part):
                    owner[part] = append(self.vary(extent["length"]), extent["crc"])
        created = self.after(self.created[blocks[-1]["blockID"]] + HOUR, 10 * MINUTE)
        partition: Json = {"id": self.new_id(created), "size": size, "crc": self.random.getrandbits(32)}
        partition |= {"blocks": entries, **runs, "compared": "all"}
        content = self.bucket.objects[PARTITIONS + template["id"]].content
        self.bucket.add(PARTITIONS + partition["id"], StoredObject(size, created, content, readable=runs_end))
        return partition


def print_catalogue(store: Store, simulation: Simulation, report: Report) -> None:
    def column(traces: int, blocks: list[Json], partitions: list[Json], size: int, sample: list[Json]) -> list[str]:
        counts = [traces, len(blocks), len(partitions), size, size / len(blocks)]
        return [f"{count:,.0f}" for count in [*counts, len(compress(sample)) / len(sample)]]

    real, templates = simulation.real["blocks"], simulation.templates[: len(simulation.blocks)]
    sample = simulation.blocks[-len(templates) :]
    traces = store.dataset.traces + sum(meta["totalObjects"] for meta in simulation.blocks)
    partitions = simulation.partitions + simulation.real_partitions
    names = ["traces", "blocks", "partitions", "compressed catalogue, bytes"]
    columns = [
        [*names, "bytes per block", f"bytes per block, entries of {len(templates)} full blocks alone"],
        column(store.dataset.traces, real, simulation.real_partitions, simulation.real_bytes, templates),
        column(traces, simulation.blocks + real, partitions, len(simulation.index), sample),
    ]
    print_table(["measure", "real", "with simulated data"], [list(row) for row in zip(*columns, strict=True)])
    # A long catalogue compresses better than a short one, so only samples of equal length are comparable.
    if len(compress(sample)) < len(compress(templates)):
        report.fail("simulated catalogue entries compress better than real ones")
    print(f"- The simulated spans start at {simulation.blocks[0]['startTime'][:19]}Z.")
    if (gap := store.dataset.start - simulation.end) > 1:
        print(
            f"- The real store is shorter than a day, so {gap / 3600:.1f} hours between the simulated and the real",
            "spans are empty. The metrics queries read only the real spans.",
        )


def print_reads(measurements: list[Measurement], report: Report) -> None:
    """Shows which objects the bytes come from, and fails if a query needed content that is not simulated."""

    def kind(request: Request) -> str:
        if request.method == "LIST":
            return "listings"
        if request.key.startswith(PARTITIONS):
            return "partitions"
        return "catalogue" if request.key.startswith(f"{TENANT}/takt/") else "blocks"

    kinds, rows = ["catalogue", "listings", "partitions", "blocks"], []
    for it in measurements:
        requests = it.startup_requests + it.requests
        sizes = ([request.body_bytes for request in requests if kind(request) == name] for name in kinds)
        rows.append([it.query.name, *(f"{megabytes(sum(each))} in {len(each):,}" for each in sizes)])
        rows[-1].append(str(it.round_trips))
        if rejected := [request.key for request in requests if request.status == 403]:
            report.fail(f"{it.query.name}: {len(rejected):,} reads of content that is not simulated: {rejected[0]}")
    print_table(["bytes and requests", *kinds, "longest chain at 20 ms"], rows)


def simulate(binary: Binary, store: Store, traces: int, options: QueryOptions, report: Report) -> None:
    block_spans = int(str(binary.settings.get("compaction.block_spans", DEFAULT_BLOCK_SPANS)))
    simulation = Simulation(store, traces, block_spans)
    name = f"{store.directory.name} extended to {traces:,} traces"
    report.section(f"Simulated catalogue, {name}")
    print_catalogue(store, simulation, report)
    measurements = measure_all(binary, store, simulation.bucket, options)
    # A lookup reads all partitions in parallel. At 20 ms of latency, the first responses overtake the last requests,
    # which looks like a chain of requests.
    lockstep = measure_all(binary, store, simulation.bucket, replace(options, repeats=0, is_lockstep=True))
    combined = [
        replace(timed, round_trips=counted.round_trips, problem=timed.problem or counted.problem)
        for timed, counted in zip(measurements, lockstep, strict=True)
    ]
    print_queries(name, combined, report, check_limits=True)
    print("- Round trips are from a second run, in which the S3 server responds to all parallel requests together.")
    print_reads(measurements, report)
