//! Enforces required attributes (*stamps*) on the resources of an export request. Spans are copied unchanged.
//!
//! A resource's value counts as equal to the required value only if it is encoded in the usual way. An unusual
//! encoding, which two decoders could read differently, counts as a different value.

use takt_policy::enforced_attribute::EnforcedAttribute;

use crate::scan::{RESOURCE_SPANS, scan};
use crate::walk::{self, AnyValue};
use crate::wire::{
    Field, ProtobufError, ProtobufReader, parse_resource_or_scope_header, put_bytes, put_message,
};

/// The field number of `Resource.attributes`.
const ATTRIBUTES: u32 = 1;
/// The field numbers of `KeyValue.key`, `KeyValue.value` and `AnyValue.string_value`.
const KEY: u32 = 1;
const VALUE: u32 = 2;
const TEXT: u32 = 1;

/// The resource attribute that, if `false`, excludes the resource's spans from generated metrics.
pub const GENERATE_METRICS: &str = "takt.generate_metrics";

/// Returns the required resource attribute (stamp) that excludes spans from generated metrics. It implements Tempo's
/// header `no-generate-metrics`.
#[must_use]
pub fn metrics_opt_out_attribute() -> EnforcedAttribute {
    EnforcedAttribute::with_fixed_value(GENERATE_METRICS, "false")
}

/// Returns whether a key and an encoded value set [`GENERATE_METRICS`] to false, as a string or a boolean.
#[must_use]
#[inline]
pub fn is_metrics_opt_out((key, value): (&[u8], &[u8])) -> bool {
    key == GENERATE_METRICS.as_bytes()
        && matches!(
            AnyValue::decode(value),
            Some(AnyValue::String(b"false") | AnyValue::Bool(false))
        )
}

/// Returns an upper limit for the length of `request` after the required attributes `stamps` are added. Every resource
/// can get all the attributes, so a request with many tiny resources can grow a lot.
#[must_use]
pub fn max_len_after_enforcement(request: &[u8], stamps: &[EnforcedAttribute]) -> usize {
    /// Maximum bytes of tags and lengths for one attribute, or for a resource and its `ResourceSpans`.
    const FRAMING: usize = 24;
    let of_stamp = |stamp: &EnforcedAttribute| {
        let longest = stamp.values.iter().map(String::len).max();
        stamp.key.len() + longest.unwrap_or(0) + FRAMING
    };
    let each = FRAMING + stamps.iter().map(of_stamp).sum::<usize>();
    let resources = walk::resource_spans(request).count();
    request.len().saturating_add(resources.saturating_mul(each))
}

/// A request in which every resource has the required attributes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AttributeEnforcementResult {
    pub request: Vec<u8>,
    /// Number of spans that were removed because their resource has a conflicting value or is malformed.
    pub rejected: u64,
    /// Encoded size of the removed spans, including their resources and scopes.
    pub rejected_bytes: u64,
}

/// Sets or checks the required attributes `stamps` on each resource of an encoded `ExportTraceServiceRequest`. Returns
/// the new request, without the spans of resources that have a conflicting value. Allocates
/// [`max_len_after_enforcement`] bytes for the result.
///
/// # Errors
/// Fails if the request is malformed outside its resources and spans.
pub fn enforce_required_attributes(
    request: &[u8],
    stamps: &[EnforcedAttribute],
) -> Result<AttributeEnforcementResult, ProtobufError> {
    let mut stamped = AttributeEnforcementResult {
        request: Vec::with_capacity(max_len_after_enforcement(request, stamps)),
        ..AttributeEnforcementResult::default()
    };
    let mut fields = ProtobufReader::new(request);
    while let Some((number, value, whole)) = fields.next_with_encoding()? {
        if number != RESOURCE_SPANS {
            stamped.request.extend_from_slice(whole);
            continue;
        }
        let message = value.bytes(number)?;
        let (resource, _) = parse_resource_or_scope_header(message)?;
        // A malformed resource causes only its own spans to be rejected.
        let Ok(Some(resource)) = enforce_resource_attributes(resource, stamps) else {
            stamped.rejected += scan(whole, |_| false)?.spans;
            stamped.rejected_bytes += whole.len() as u64;
            continue;
        };
        put_with_resource(&mut stamped.request, message, &resource)?;
    }
    Ok(stamped)
}

/// Gives the attributes `stamps` of each resource in `rewritten` the values that they have in
/// `enforced`, which is a result of [`enforce_required_attributes`]. Both requests must have the
/// same resources in the same order. Allocates [`max_len_after_enforcement`] bytes for the result.
///
/// # Errors
/// Fails if a request is malformed outside its spans.
pub fn restore_required_attributes(
    rewritten: &[u8],
    enforced: &[u8],
    stamps: &[EnforcedAttribute],
) -> Result<Vec<u8>, ProtobufError> {
    let mut restored = Vec::with_capacity(max_len_after_enforcement(rewritten, stamps));
    for (message, original) in walk::resource_spans(rewritten).zip(walk::resource_spans(enforced)) {
        let (original, _) = parse_resource_or_scope_header(original)?;
        let fixed = with_values_of(original, stamps)?;

        let (resource, _) = parse_resource_or_scope_header(message)?;
        // Fixed values overwrite, so they reject no resource.
        if let Some(resource) = enforce_resource_attributes(resource, &fixed)? {
            put_with_resource(&mut restored, message, &resource)?;
        }
    }
    Ok(restored)
}

/// Returns the attributes of `resource` that `stamps` names, as attributes with fixed values.
fn with_values_of(
    resource: &[u8],
    stamps: &[EnforcedAttribute],
) -> Result<Vec<EnforcedAttribute>, ProtobufError> {
    let mut fixed = Vec::with_capacity(stamps.len());
    let mut fields = ProtobufReader::new(resource);
    while let Some((number, value)) = fields.next()? {
        if let (ATTRIBUTES, Field::Bytes(attribute)) = (number, value)
            && let Some(at) = find_required_attribute(attribute, stamps)?
        {
            let text = String::from_utf8_lossy(string_value(attribute)?.unwrap_or_default());
            fixed.push(EnforcedAttribute::with_fixed_value(&stamps[at].key, &text));
        }
    }
    Ok(fixed)
}

/// Appends the encoded `ResourceSpans` in `message` to a request, with another resource.
fn put_with_resource(
    request: &mut Vec<u8>,
    message: &[u8],
    resource: &[u8],
) -> Result<(), ProtobufError> {
    put_message(request, RESOURCE_SPANS, |out| {
        put_bytes(out, 1, resource);
        let mut fields = ProtobufReader::new(message);
        while let Some((number, _, whole)) = fields.next_with_encoding()? {
            if number != 1 {
                out.extend_from_slice(whole);
            }
        }
        Ok(())
    })
}

/// Returns the encoded resource with the required attributes `stamps` applied. Returns `None` if the resource's spans
/// must be rejected.
fn enforce_resource_attributes(
    resource: &[u8],
    stamps: &[EnforcedAttribute],
) -> Result<Option<Vec<u8>>, ProtobufError> {
    let mut out = Vec::with_capacity(resource.len());
    let mut matched = vec![None; stamps.len()];
    let mut fields = ProtobufReader::new(resource);
    while let Some((number, value, whole)) = fields.next_with_encoding()? {
        let attribute = match value {
            Field::Bytes(attribute) if number == ATTRIBUTES => attribute,
            _ => &[],
        };
        let Some(at) = find_required_attribute(attribute, stamps)? else {
            out.extend_from_slice(whole);
            continue;
        };
        let values = &stamps[at].values;
        let text = string_value(attribute)?.unwrap_or_default();
        match values.iter().find(|value| value.as_bytes() == text) {
            Some(right) => matched[at] = Some(right),
            None if stamps[at].overwrites => {}
            None => return Ok(None),
        }
    }
    for (stamp, matched) in stamps.iter().zip(matched) {
        let value = matched
            .or_else(|| stamp.values.first())
            .map(String::as_bytes);
        put_message(&mut out, ATTRIBUTES, |out| {
            put_bytes(out, KEY, stamp.key.as_bytes());
            put_message(out, VALUE, |out| {
                put_bytes(out, TEXT, value.unwrap_or_default());
            });
        });
    }
    Ok(Some(out))
}

/// Returns the index of the entry in `stamps` that has the attribute's key. An encoded attribute can repeat its key
/// field, and decoders may use any of the copies, so this function checks every copy.
fn find_required_attribute(
    attribute: &[u8],
    stamps: &[EnforcedAttribute],
) -> Result<Option<usize>, ProtobufError> {
    let mut fields = ProtobufReader::new(attribute);
    while let Some((number, value)) = fields.next()? {
        if number == KEY {
            let key = value.bytes(number)?;
            let is_it = |stamp: &EnforcedAttribute| stamp.key.as_bytes() == key;
            if let Some(at) = stamps.iter().position(is_it) {
                return Ok(Some(at));
            }
        }
    }
    Ok(None)
}

/// Returns an attribute's string value, if the attribute consists of exactly one key and one string.
fn string_value(attribute: &[u8]) -> Result<Option<&[u8]>, ProtobufError> {
    let mut fields = ProtobufReader::new(attribute);
    let (mut keys, mut values) = (0, Vec::new());
    while let Some((number, value)) = fields.next()? {
        match (number, value) {
            (KEY, _) => keys += 1,
            (VALUE, Field::Bytes(value)) => values.push(value),
            _ => return Ok(None),
        }
    }
    let (1, &[value]) = (keys, &values[..]) else {
        return Ok(None);
    };
    let mut fields = ProtobufReader::new(value);
    let first = fields.next()?;
    let is_all = fields.remaining() == 0;
    Ok(match first {
        Some((TEXT, Field::Bytes(text))) if is_all => Some(text),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use takt_test_spans::prelude::*;

    use super::*;

    fn team(name: &str) -> KeyValue {
        attribute("team", name)
    }

    /// Builds a resource with these attributes and two spans.
    fn sent(attributes: Vec<KeyValue>) -> ResourceSpans {
        ResourceSpans {
            schema_url: "a".into(),
            ..resource([span(1, 1), span(1, 2)]).with_attributes(attributes)
        }
    }

    #[test]
    fn a_resource_has_what_it_must_or_its_spans_are_refused() {
        let host = || attribute("host", "one");
        let number = || attribute("team", 1);
        for (told, rejecting, overwriting) in [
            (vec![host()], Some("red"), "red"),
            (vec![team("blue"), host()], Some("blue"), "blue"),
            (vec![team("green"), host()], None, "red"),
            (vec![host(), team("blue"), team("green")], None, "blue"),
            (vec![number(), host()], None, "red"),
        ] {
            let all = request([sent(told), sent(vec![team("red"), host()])]);
            for (overwrites, first) in [(false, rejecting), (true, Some(overwriting))] {
                let stamps = [EnforcedAttribute {
                    key: "team".into(),
                    values: vec!["red".into(), "blue".into()],
                    overwrites,
                }];
                let stamped = enforce_required_attributes(&all.encode_to_vec(), &stamps).unwrap();
                let left = first.map(|first| sent(vec![host(), team(first)]));
                let left = left.into_iter().chain([sent(vec![host(), team("red")])]);
                let read = ExportTraceServiceRequest::decode(&stamped.request[..]).unwrap();
                assert_eq!(read, request(left));
                assert_eq!(stamped.rejected, if first.is_some() { 0 } else { 2 });
            }
        }
    }

    #[test]
    fn empty_resources_grow_no_further_than_was_said() {
        let stamps = [
            metrics_opt_out_attribute(),
            EnforcedAttribute::with_fixed_value("agent", &"x".repeat(200)),
        ];
        let sent = request(vec![ResourceSpans::default(); 1000]).encode_to_vec();
        let stamped = enforce_required_attributes(&sent, &stamps).unwrap().request;
        assert!(stamped.len() > 100 * sent.len());
        assert!(stamped.len() <= max_len_after_enforcement(&sent, &stamps));
        let mut attributes = walk::resource_spans(&stamped).flat_map(walk::resource_attributes);
        assert!(attributes.any(is_metrics_opt_out));
    }

    #[test]
    fn what_readers_may_take_differently_is_another_value() {
        let stamps = [EnforcedAttribute {
            key: "team".into(),
            values: vec!["red".into()],
            overwrites: false,
        }];
        let red = team("red").encode_to_vec();
        let other = KeyValue {
            key: String::new(),
            ..team("blue")
        };
        let renamed = KeyValue {
            key: "other".into(),
            ..KeyValue::default()
        };
        for twice in [other, renamed] {
            // Most protobuf decoders merge two concatenated messages into one.
            let attribute = [&red[..], &twice.encode_to_vec()].concat();
            let mut resource = Vec::new();
            put_bytes(&mut resource, ATTRIBUTES, &attribute);
            assert_eq!(enforce_resource_attributes(&resource, &stamps), Ok(None));
        }
    }
}
