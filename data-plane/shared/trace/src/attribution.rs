//! Cost attribution: divides the bytes of an export request among the values of configured attributes.
//!
//! As in Tempo, each span counts with its own bytes plus an equal part of the other bytes of its `ResourceSpans`. The
//! first span also gets the remainder, so the parts add up to the length of the request.

use std::collections::BTreeMap;

use takt_model::{CostAttributeScope, CostAttributionLabel};

use crate::label::readable_label;
use crate::scan::RESOURCE_SPANS;
use crate::wire::{ProtobufError, ProtobufReader, parse_resource_or_scope_header};

const SCOPE_SPANS: u32 = 2;
const SPANS: u32 = 2;
const RESOURCE_ATTRIBUTES: u32 = 1;
const SPAN_ATTRIBUTES: u32 = 9;

/// The value of each configured cost attribution label, or `None` if the label's attribute is missing.
pub type LabelValues = Vec<Option<String>>;

/// Sums the bytes of an encoded `ExportTraceServiceRequest` for each combination of values of `labels`.
///
/// # Errors
/// Fails if the request is malformed.
pub fn bytes_by_labels(
    request: &[u8],
    labels: &[CostAttributionLabel],
) -> Result<BTreeMap<LabelValues, u64>, ProtobufError> {
    let mut sums: BTreeMap<LabelValues, u64> = BTreeMap::new();
    let mut add = |values: LabelValues, bytes: u64| *sums.entry(values).or_default() += bytes;
    // Bytes that belong to no span are charged to the next `ResourceSpans` with spans, or else to the last span.
    let (mut loose, mut last) = (0, None);
    let mut fields = ProtobufReader::new(request);
    while let Some((number, value, whole)) = fields.next_with_encoding()? {
        loose += whole.len() as u64;
        if number != RESOURCE_SPANS {
            continue;
        }
        let message = value.bytes(number)?;
        let (resource, _) = parse_resource_or_scope_header(message)?;
        let of_resource = read_label_values(
            resource,
            RESOURCE_ATTRIBUTES,
            labels,
            CostAttributeScope::Resource,
        )?;
        let spans = spans_with_sizes(message)?;
        let own: u64 = spans.iter().map(|(_, bytes)| bytes).sum();
        if spans.is_empty() {
            continue;
        }
        let (shared, all) = (loose - own, spans.len() as u64);
        let (part, mut over) = (shared / all, shared % all);
        loose = 0;
        for (span, bytes) in spans {
            let mut of_span =
                read_label_values(span, SPAN_ATTRIBUTES, labels, CostAttributeScope::Span)?;
            for (value, other) in of_span.iter_mut().zip(&of_resource) {
                if value.is_none() {
                    value.clone_from(other);
                }
            }
            add(of_span.clone(), bytes + part + std::mem::take(&mut over));
            last = Some(of_span);
        }
    }
    if let Some(last) = last {
        add(last, loose);
    }
    Ok(sums)
}

/// Returns each span of a `ResourceSpans` with its size, including its tag and length.
fn spans_with_sizes(batch: &[u8]) -> Result<Vec<(&[u8], u64)>, ProtobufError> {
    let mut spans = Vec::new();
    let mut fields = ProtobufReader::new(batch);
    while let Some((number, value)) = fields.next()? {
        if number != SCOPE_SPANS {
            continue;
        }
        let mut scope = ProtobufReader::new(value.bytes(number)?);
        while let Some((number, value, whole)) = scope.next_with_encoding()? {
            if number == SPANS {
                spans.push((value.bytes(number)?, whole.len() as u64));
            }
        }
    }
    Ok(spans)
}

/// Returns the value of each label from the attributes in protobuf field number `field` of `message`. `on` says whether
/// `message` is a resource or a span. Labels that do not apply to that kind of message get no value.
fn read_label_values(
    message: &[u8],
    field: u32,
    labels: &[CostAttributionLabel],
    on: CostAttributeScope,
) -> Result<LabelValues, ProtobufError> {
    let mut values = vec![None; labels.len()];
    if labels
        .iter()
        .all(|label| label.scope != on && label.scope != CostAttributeScope::Any)
    {
        return Ok(values);
    }
    let mut fields = ProtobufReader::new(message);
    while let Some((number, attribute)) = fields.next()? {
        if number != field {
            continue;
        }
        let (mut key, mut text) = (&b""[..], None);
        let mut parts = ProtobufReader::new(attribute.bytes(number)?);
        while let Some((number, part)) = parts.next()? {
            match number {
                1 => key = part.bytes(number)?,
                2 => text = readable_label(part.bytes(number)?),
                _ => {}
            }
        }
        let meant = labels
            .iter()
            .zip(&mut values)
            .filter(|(label, _)| label.scope == on || label.scope == CostAttributeScope::Any)
            .filter(|(label, value)| value.is_none() && label.attribute.as_bytes() == key);
        for (_, value) in meant {
            value.clone_from(&text);
        }
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;
    use takt_model::CostAttributionLabels;

    use super::*;
    use crate::arbitrary::request;

    #[test]
    fn an_array_becomes_a_readable_label() {
        use serde_json::json;
        use takt_test_spans::{WithAttributes as _, encode, service, span};

        let labels: CostAttributionLabels = r#"{ "span.team": "" }"#.parse().unwrap();
        for (value, expected) in [
            (json!(["red"]), Some("red")),
            (json!([7]), Some("7")),
            (json!(["red", 7]), Some(r#"["red",7]"#)),
            (json!({ "name": "red" }), Some(r#"{"name":"red"}"#)),
            (json!([]), None),
        ] {
            let spans = [span(1_u64, 1).with_attribute("team", value)];
            let bytes = encode([service("app", spans)]);
            let parts = bytes_by_labels(&bytes, labels.labels()).unwrap();
            let values = vec![expected.map(str::to_owned)];
            assert_eq!(parts, BTreeMap::from([(values, bytes.len() as u64)]));
        }
    }

    proptest! {
        #[test]
        fn the_parts_sum_to_the_request(request in request()) {
            let labels: CostAttributionLabels = r#"{ "service.name": "", "span.a": "", "resource.b": "" }"#.parse().unwrap();
            let bytes = request.encode_to_vec();
            let parts = bytes_by_labels(&bytes, labels.labels()).unwrap();
            let spans = request.resource_spans.iter().flat_map(|batch| &batch.scope_spans).map(|scope| scope.spans.len()).sum::<usize>();
            let all = if spans == 0 { 0 } else { bytes.len() as u64 };
            prop_assert_eq!(parts.values().sum::<u64>(), all);
        }
    }
}
