//! The query log: any object must be decoded or rejected, and any query must be maskable.
//!
//! Each input is read as an object, as the decompressed content of an object, and as a query.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_follower::{View, ViewHandle};
use takt_kit::{ManualClock, ReadCaller};
use takt_model::{TenantId, UnixNano};
use takt_query_log::{Erasure, QueryLogEntry, QueryRecorder, ReadApi, ReadRequest, format};

use super::{Effect, FuzzTarget, hash_effect};

const QUERY: &str = r#"{ span.user.id = "ada@example.com" && span:name =~ `GET.*` || .n > 0x10 }"#;

pub(super) fn target() -> anyhow::Result<FuzzTarget> {
    let mut entry = entry_for(QUERY);
    entry.id = Default::default();
    entry.duration_nanos = 0;
    let object = format::encode([&entry, &entry])?;
    let json = zstd::decode_all(&object[format::MAGIC.len() + 1..])?;
    Ok(FuzzTarget {
        name: "query_log",
        seeds: vec![object, json, QUERY.into()],
        words: &[
            b"\\\"",
            b"\\u0000",
            b"null",
            b"//",
            b"span:",
            b"\xc3\xa9",
            b"\n",
        ],
        run,
    })
}

fn entry_for(query: &str) -> QueryLogEntry {
    let clock = Arc::new(ManualClock::new(UnixNano::MIN));
    let recorder = QueryRecorder::new(ViewHandle::new(View::default()), clock);
    let tenants = [TenantId::for_single_tenant_mode()];
    let request = ReadRequest::new("/api/search").with_parameter("q", query);
    let _read = recorder.begin(
        &ReadCaller::anonymous(None),
        ReadApi::Http,
        &tenants,
        request,
    );
    recorder.running(&tenants[0]).remove(0)
}

fn run(input: &[u8]) -> Effect {
    let compressed = zstd::encode_all(input, 1).expect("compression in memory succeeds");
    let framed = [format::MAGIC, &[format::VERSION], &compressed].concat();

    let mut entries = vec![entry_for(&String::from_utf8_lossy(input))];
    let mut outcomes = Vec::new();
    for object in [input, &framed] {
        match format::decode(object) {
            Ok(decoded) => {
                let encoded = format::encode(&decoded).expect("entries can be encoded");
                assert_eq!(format::decode(&encoded).ok().as_ref(), Some(&decoded));
                entries.extend(decoded);
            }
            Err(error) => outcomes.push(error.to_string()),
        }
    }

    let erasure = Erasure::new(r#"{ .user.id = "ada@example.com" }"#, BTreeSet::new(), None);
    for entry in &mut entries {
        outcomes.push(erasure.apply(entry).to_string());
    }
    hash_effect(&outcomes.join(" "))
}
