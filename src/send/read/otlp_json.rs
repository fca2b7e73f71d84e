//! OTLP JSON: export requests, and the traces that Takt, Tempo, Grafana and Jaeger's API v3 return.

use std::collections::HashMap;

use anyhow::Context as _;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use serde::de::IgnoredAny;
use takt_trace::decode::ProtobufError;
use takt_trace::encode::from_otlp_json;
use takt_trace::lossless;
use takt_trace::scan::scan;

use super::{SkippedSpans, json};

/// Keys of a request with spans.
const REQUEST_KEYS: &[&str] = &["resourceSpans", "resource_spans", "batches"];
/// Keys of one resource with spans, which some tools write without a request around it.
const RESOURCE_KEYS: &[&str] = &["scopeSpans", "scope_spans", "instrumentationLibrarySpans"];
/// Keys of a request or a resource with logs, metrics or profiles.
const OTHER_SIGNAL_KEYS: &[&str] = &[
    "resourceLogs",
    "resource_logs",
    "scopeLogs",
    "scope_logs",
    "resourceMetrics",
    "resource_metrics",
    "scopeMetrics",
    "scope_metrics",
    "resourceProfiles",
    "resource_profiles",
    "scopeProfiles",
    "scope_profiles",
];

/// Returns the keys by which a file is recognized as OTLP JSON.
pub(super) fn top_level_keys() -> impl Iterator<Item = &'static str> {
    [REQUEST_KEYS, RESOURCE_KEYS, OTHER_SIGNAL_KEYS]
        .into_iter()
        .flatten()
        .copied()
}

pub(super) fn read_spans(
    file: &str,
    skipped: &mut SkippedSpans,
) -> anyhow::Result<Vec<ResourceSpans>> {
    let mut all = Vec::new();
    for item in json::split_items(file, &["trace", "result"])? {
        // If the item is not an object, the conversion reports that.
        let members: HashMap<String, IgnoredAny> = serde_json::from_str(item).unwrap_or_default();
        let has_any = |keys: &[&str]| keys.iter().any(|key| members.contains_key(*key));
        let is_request = has_any(REQUEST_KEYS);
        let is_resource = !is_request && has_any(RESOURCE_KEYS);
        if has_any(OTHER_SIGNAL_KEYS) {
            skipped.other_signals += 1;
            if !is_request && !is_resource {
                continue;
            }
        }

        let convert = |text: &str| {
            let mut text = to_standard_otlp(text);
            if is_resource {
                text = format!("{{\"resourceSpans\":[{text}]}}");
            }
            from_otlp_json(text.as_bytes())
        };
        let request = convert(item).or_else(|_| convert(&json::pad_to_file_position(file, item)));
        let mut request = request.context("the file is not OTLP JSON")?;
        let mut number = 0;
        let scanned = scan(&request, |span| {
            number += 1;
            let Some(ProtobufError::Unconverted(reason)) = span.malformed else {
                return true;
            };
            skipped.add(|| {
                let (line, _) = json::line_and_column(file, item);
                format!(
                    "span {number} of the request that starts on line {line} is invalid: {reason}"
                )
            });
            false
        })?;
        if scanned.rejected > 0 {
            request = scanned.copy_without_rejected(&request);
        }
        let request: ExportTraceServiceRequest = lossless::decode(&request)?;
        all.extend(request.resource_spans);
    }
    Ok(all)
}

/// Rewrites a JSON trace from Tempo or Grafana as standard OTLP/JSON. Renames old fields such as `batches`, and
/// converts IDs from base64 to hex.
fn to_standard_otlp(text: &str) -> String {
    // Some old exporters wrote each span under both names.
    let has_scopes = text.contains("\"scopeSpans\"");
    json::rewrite_tokens(text, |token| {
        let replacement = match (token.key, token.value) {
            ("batches", None) => "resourceSpans".to_owned(),
            ("instrumentationLibrarySpans", None) if !has_scopes => "scopeSpans".to_owned(),
            ("instrumentationLibrary", None) => "scope".to_owned(),
            (
                "traceId" | "spanId" | "parentSpanId" | "trace_id" | "span_id" | "parent_span_id",
                Some(id),
            ) => base64_to_hex(id)?,
            _ => return None,
        };
        Some(format!("\"{replacement}\""))
    })
}

/// Converts a JSON string with a base64 ID to hex. Such an ID always ends with `=`, so it is never valid hex.
fn base64_to_hex(string: &str) -> Option<String> {
    let id: String = serde_json::from_str(string).ok()?;
    let bytes = BASE64_STANDARD.decode(&id).ok()?;
    let is_id = id.ends_with('=') && matches!(bytes.len(), 8 | 16);
    is_id.then(|| const_hex::encode(bytes))
}
