//! Encodes Tempo's tenant index, in protobuf and JSON: the list of blocks that Tempo downloads instead of listing the bucket.

use std::io::Write as _;

use chrono::{DateTime, SecondsFormat};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use takt_model::UnixNano;
use takt_trace::wire::{put_bytes, put_message, put_varint_field};

use crate::BlockMeta;

/// The names of the protobuf and JSON index objects in the tenant's directory.
pub const NAMES: [&str; 2] = ["index.pb.zst", "index.json.gz"];

/// Encodes both index objects, in the order of [`NAMES`]. Omits compacted blocks, which Tempo finds when it rebuilds the index.
#[must_use]
pub fn write(metas: &[&BlockMeta], now: UnixNano) -> [Vec<u8>; 2] {
    let mut proto = Vec::new();
    put_time(&mut proto, 1, now);
    for meta in metas {
        put_message(&mut proto, 2, |out| put_meta(out, meta));
    }
    let without_ours = |meta: &&BlockMeta| {
        let mut meta = json!(meta.without_trace_filter());
        meta.as_object_mut().map(|keys| keys.remove("takt"));
        meta
    };
    let now = DateTime::from_timestamp_nanos(now.0.cast_signed());
    let json = json!({
        "created_at": now.to_rfc3339_opts(SecondsFormat::AutoSi, true),
        "meta": metas.iter().map(without_ours).collect::<Vec<Value>>(),
        "compacted": [],
    });
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    let json = gzip
        .write_all(json.to_string().as_bytes())
        .and_then(|()| gzip.finish());
    [zstd::bulk::compress(&proto, 0), json]
        .map(|packed| packed.expect("memory is a place to write to"))
}

/// Encodes `meta` as the `BlockMeta` message of Tempo's `backend/v1/v1.proto`.
fn put_meta(out: &mut Vec<u8>, meta: &BlockMeta) {
    put_bytes(out, 1, meta.format.as_bytes());
    put_bytes(out, 2, meta.block.0.as_bytes());
    put_bytes(out, 5, meta.tenant.as_str().as_bytes());
    put_time(out, 6, meta.start);
    put_time(out, 7, meta.end);
    put_nonzero(out, 8, meta.traces);
    put_nonzero(out, 9, meta.size);
    put_nonzero(out, 10, meta.compaction_level.into());
    put_nonzero(out, 13, meta.groups.into());
    put_nonzero(out, 15, meta.bloom_shards.unwrap_or(0).into());
    put_nonzero(out, 16, meta.footer_size.into());
    if !meta.dedicated_columns.is_empty() {
        let columns = serde_json::to_vec(&meta.dedicated_columns);
        put_bytes(out, 17, &columns.expect("texts serialise"));
    }
    put_nonzero(out, 18, meta.replication_factor.into());
}

fn put_time(out: &mut Vec<u8>, field: u32, time: UnixNano) {
    put_message(out, field, |out| {
        put_nonzero(out, 1, time.as_secs());
        put_nonzero(out, 2, time.0 % 1_000_000_000);
    });
}

fn put_nonzero(out: &mut Vec<u8>, field: u32, number: u64) {
    if number != 0 {
        put_varint_field(out, field, number);
    }
}
