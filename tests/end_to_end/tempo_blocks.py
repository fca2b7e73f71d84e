"""Holds a tenant that Takt wrote against one that Tempo wrote of the same spans: `tempo_blocks.py TAKTS TEMPOS`, each with one block.

Read with pyarrow. The order of resources, scopes, spans and attributes is that of their arrival, and differs between Tempo's own two blocks;
so each list is sorted, and the nested sets, which follow that order, are worked out again for both files.
"""

import gzip
import json
import sys
from pathlib import Path

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq

NESTED = ("ParentID", "NestedSetLeft", "NestedSetRight")
# They differ from block to block.
OWN = {"blockID", "size", "footerSize", "compactionLevel", "takt", "crc"}


def same(what, ours, theirs):
    if ours != theirs:
        sys.exit(f"{what} differs:\nTakt:  {ours!r:.3000}\nTempo: {theirs!r:.3000}")


def take_nested_sets(trace):
    spans = [span for rs in trace["rs"] for ss in rs["ss"] for span in ss["Spans"]]
    children = {}
    for span in spans:
        children.setdefault(span["ParentSpanID"], []).append(span)

    def walk(parent_id, parent, counter):
        for span in children.get(parent_id, []):
            left = counter + 1
            counter = walk(span["SpanID"], left, left) + 1
            same("a nested set", [span.pop(name) for name in NESTED], [parent, left, counter])
        return counter

    same("the last of a nested set", walk(b"", -1, 0), 2 * len(spans))


def settle(trace):
    take_nested_sets(trace)
    for rs in trace["rs"]:
        owners = [rs["Resource"]]
        for ss in rs["ss"]:
            ss["Spans"].sort(key=lambda span: span["SpanID"])
            owners += [ss["Scope"], *ss["Spans"]]
            owners += [it for span in ss["Spans"] for it in span["Events"] + span["Links"]]
        rs["ss"].sort(key=lambda ss: ss["Spans"][0]["SpanID"])
        for owner in owners:
            owner["Attrs"].sort(key=lambda attribute: attribute["Key"])
    trace["rs"].sort(key=lambda rs: rs["ss"][0]["Spans"][0]["SpanID"])
    return trace


def chunks(file):
    group = file.metadata.row_group(0)
    columns = map(group.column, range(group.num_columns))
    # PLAIN is also that of a dictionary's page, and RLE that of levels.
    return [(it.path_in_schema, it.compression, set(it.encodings) - {"PLAIN", "RLE"}, it.has_offset_index) for it in columns]


def traces(file):
    """DuckDB turns pyarrow's nested columns into Python objects much faster than pyarrow does."""
    table = file.read()
    rows = duckdb.connect().from_arrow(table)
    return (dict(zip(table.column_names, row)) for row in iter(rows.fetchone, None))


def meta_keys(meta):
    """Tempo cuts times off at the second."""
    return {key: value[:19] if key.endswith("Time") else value for key, value in meta.items() if key not in OWN}


def fields(message):
    at = 0

    def varint():
        nonlocal at
        number = shift = 0
        while True:
            at += 1
            number |= (message[at - 1] & 127) << shift
            shift += 7
            if message[at - 1] < 128:
                return number

    found = {}
    while at < len(message):
        tag, value = varint(), varint()
        if tag & 7 == 2:
            value, at = message[at : at + value], at + value
        found[tag >> 3] = value
    return found


def tenant_index(tenant, meta):
    (listed,) = json.loads(gzip.decompress((tenant / "index.json.gz").read_bytes()))["meta"]
    same("index.json.gz", listed, {key: value for key, value in meta.items() if key not in ("takt", "crc")})
    proto = fields(fields(pa.input_stream(tenant / "index.pb.zst", compression="zstd").read())[2])
    own = [proto.pop(2).hex(), proto.pop(9), proto.pop(16), proto.pop(10, 0)]
    same("index.pb.zst", own, [meta["blockID"].replace("-", ""), meta["size"], meta["footerSize"], meta["compactionLevel"]])
    return {number: fields(value)[1] if number in (6, 7) else value for number, value in proto.items()}


tenants = [Path(argument) for argument in sys.argv[1:]]
blocks = []
for tenant in tenants:
    (meta,) = tenant.glob("*/meta.json")
    blocks.append(meta.parent)
metas = [json.loads((block / "meta.json").read_text()) for block in blocks]
same("meta.json", *map(meta_keys, metas))
same("the tenant's index", *map(tenant_index, tenants, metas))
same("the list of objects", *(sorted(path.name for path in block.iterdir()) for block in blocks))
for name in ("bloom-0", "index"):
    same(name, *((block / name).read_bytes() for block in blocks))
files = [pq.ParquetFile(block / "data.parquet") for block in blocks]
same("the schema", *(str(file.schema).splitlines()[1:] for file in files))
for pair in zip(*map(chunks, files), strict=True):
    same("an encoding", *pair)
for pair in zip(*(traces(file) for file in files), strict=True):
    same("a trace", *map(settle, pair))
print(f"{files[0].metadata.num_rows} traces agree in {files[0].metadata.num_columns} columns")
