//! OTLP JSON: export requests (or `TracesData`, which looks the same).

use anyhow::Context as _;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use prost::Message as _;
use serde_json::value::RawValue;

pub(super) fn read(text: &[u8]) -> anyhow::Result<Vec<ResourceSpans>> {
    const WRONG: &str = "the file is not OTLP JSON";
    let mut all = Vec::new();
    for request in serde_json::Deserializer::from_slice(text).into_iter::<&RawValue>() {
        let request = request.context(WRONG)?.get().as_bytes();
        let request = takt_trace::encode::from_otlp_json(request).context(WRONG)?;
        all.extend(ExportTraceServiceRequest::decode(&request[..])?.resource_spans);
    }
    Ok(all)
}
