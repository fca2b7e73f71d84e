//! Tests of `takt send`: how files are converted, what reaches the endpoint, and how rejections are handled.

mod collector_files;
mod endpoint;
mod exports;
mod formats;
mod invalid_spans;
mod refusals;
mod shapes;

use std::path::PathBuf;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use takt_model::UnixNano;

use super::rewrite::spans;
use super::{Args, DestinationArgs, read};

fn data(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data")
        .join(name)
}

/// Reads all spans of the test data file `name`.
fn resources(name: &str) -> Vec<ResourceSpans> {
    read_as(&data(name), None).unwrap()
}

fn read_as(
    path: &std::path::Path,
    format: Option<super::TraceFileFormat>,
) -> anyhow::Result<Vec<ResourceSpans>> {
    let mut all = Vec::new();
    for piece in read::open(path, format, UnixNano::MIN)? {
        let piece = piece?;
        assert_eq!(piece.skipped.count, 0, "{:?}", piece.skipped);
        all.extend(piece.resources);
    }
    Ok(all)
}

fn all_spans(requests: &[ExportTraceServiceRequest]) -> Vec<Span> {
    requests
        .iter()
        .flat_map(|request| spans(&request.resource_spans))
        .cloned()
        .collect()
}

/// Returns the arguments for sending test data files to `endpoint`.
fn replay_of(files: &[&str], endpoint: &str) -> Args {
    Args {
        files: files.iter().map(|name| data(name)).collect(),
        destination: DestinationArgs {
            endpoint: endpoint.to_owned(),
            tenant: None,
            headers: Vec::new(),
            token_file: None,
            ca: None,
            retry_for: Duration::from_secs(10),
        },
        format: None,
        batch: 400,
        rate: None,
        concurrency: 2,
        repeat: 1,
        fresh_ids: false,
        now: false,
    }
}
