//! Zipkin's v2 JSON: an array of spans, or arrays one after the other. They are mapped as the receiver maps them.

use anyhow::Context as _;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, TracesData};
use prost::Message as _;
use serde_json::value::RawValue;
use takt_formats::{Format, Options, translate};

pub(super) fn read(json: &[u8]) -> anyhow::Result<Vec<ResourceSpans>> {
    let mut all = TracesData::default();
    for array in serde_json::Deserializer::from_slice(json).into_iter::<&RawValue>() {
        let array = array
            .context("the file is not valid JSON")?
            .get()
            .as_bytes();
        let request = translate(Format::ZipkinJson, array, Options::default(), &mut |_| true);
        all.merge(&*request.context("the file is not an array of Zipkin spans")?)?;
    }
    let scopes = all.resource_spans.iter().flat_map(|it| &it.scope_spans);
    let mut spans = scopes.flat_map(|it| &it.spans);
    anyhow::ensure!(
        all.resource_spans.is_empty() || spans.any(|it| !it.trace_id.is_empty()),
        "the file is not an array of Zipkin spans: no element has a `traceId`"
    );
    Ok(all.resource_spans)
}
