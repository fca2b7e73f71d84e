//! Tests that rules reach every field of a request, however the request is encoded.

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::InstrumentationScope;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use opentelemetry_proto::tonic::trace::v1::{Span, Status};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use prost::Message as _;
use takt_trace::encode::SpanConversionError;
use takt_trace::scan::scan;
use takt_trace::wire::{ProtobufError, put_bytes, put_varint_field};

use crate::{MAX_BYTES, apply, array, attribute, list, ready_made, request_with, text};

const ADDRESS: &str = "ada.byron@example.com";

/// Returns a request that has `value` in every field that can contain text.
fn request_full_of(value: &str) -> ExportTraceServiceRequest {
    let long = format!("{0} {value} {0}", "x".repeat(200));
    let attributes = vec![
        attribute("before", Value::IntValue(1)),
        attribute(value, text(value)),
        attribute("long", text(&long)),
        attribute("bytes", Value::BytesValue(value.into())),
        attribute("nested", array([list([attribute(value, text(value))])])),
        attribute("after", Value::DoubleValue(0.5)),
    ];
    let mut request = request_with(Span {
        trace_id: vec![1; 16],
        span_id: vec![2; 8],
        parent_span_id: value.into(),
        trace_state: format!("user={value}"),
        name: value.to_owned(),
        start_time_unix_nano: 1,
        attributes: attributes.clone(),
        events: vec![Event {
            name: value.to_owned(),
            attributes: attributes.clone(),
            ..Event::default()
        }],
        links: vec![Link {
            trace_id: value.into(),
            trace_state: format!("user={value}"),
            attributes: attributes.clone(),
            flags: 1,
            ..Link::default()
        }],
        status: Some(Status {
            message: value.to_owned(),
            code: 2,
        }),
        flags: 1,
        ..Span::default()
    });

    let resource_spans = &mut request.resource_spans[0];
    resource_spans.schema_url = format!("https://example.org/{value}");
    resource_spans.resource = Some(Resource {
        attributes: attributes.clone(),
        ..Resource::default()
    });
    let scope_spans = &mut resource_spans.scope_spans[0];
    scope_spans.schema_url = format!("https://example.org/{value}");
    scope_spans.scope = Some(InstrumentationScope {
        name: value.to_owned(),
        version: value.to_owned(),
        attributes,
        dropped_attributes_count: 3,
    });
    request
}

/// Wraps `content` in length-delimited fields, the outermost first.
fn nest(path: &[u32], content: &[u8]) -> Vec<u8> {
    path.iter().rev().fold(content.to_vec(), |content, field| {
        let mut out = Vec::new();
        put_bytes(&mut out, *field, &content);
        out
    })
}

fn rewrite(request: &[u8]) -> Vec<u8> {
    let rewritten = ready_made().rewrite_request(request, MAX_BYTES).unwrap();
    rewritten.unwrap_or_else(|| request.to_vec())
}

fn contains_address(bytes: &[u8]) -> bool {
    let mut windows = bytes.windows(ADDRESS.len());
    windows.any(|window| window == ADDRESS.as_bytes())
}

/// Returns the distributor's verdict on a request: its error, or the error of each span.
fn verdict(request: &[u8]) -> Result<Vec<Option<ProtobufError>>, ProtobufError> {
    let mut errors = Vec::new();
    scan(request, |span| {
        errors.push(span.malformed);
        true
    })?;
    Ok(errors)
}

#[test]
fn every_field_is_masked_and_nothing_else_changes() {
    let masked = apply(&ready_made(), &request_full_of(ADDRESS));
    assert_eq!(masked, request_full_of("[email]"));
}

#[test]
fn span_types_and_entity_references_are_kept_and_masked() {
    for path in [&[1, 2, 2, 17], &[1, 1, 3, 2], &[1, 1, 3, 3]] {
        let harmless = nest(path, b"http.server");
        assert_eq!(rewrite(&harmless), harmless, "{path:?}");

        let masked = rewrite(&nest(path, ADDRESS.as_bytes()));
        assert_eq!(masked, nest(path, b"[email]"), "{path:?}");
    }
}

#[test]
fn a_request_without_matches_is_not_copied() {
    let request = request_full_of("harmless").encode_to_vec();
    assert_eq!(ready_made().rewrite_request(&request, 0), Ok(None));
}

#[test]
fn unknown_fields_lose_their_content() {
    let span = [1, 2, 2];
    for path in [&[][..], &[1], &[1, 1], &[1, 2], &[1, 2, 1], &span] {
        let request = nest(path, &nest(&[99], ADDRESS.as_bytes()));
        assert!(!contains_address(&rewrite(&request)), "{path:?}");
    }
    for path in [
        &[11][..],
        &[13],
        &[15],
        &[9],
        &[9, 2],
        &[9, 2, 5],
        &[9, 2, 6],
    ] {
        let path = [&span, path].concat();
        let mut unknown = nest(&[99], ADDRESS.as_bytes());
        put_varint_field(&mut unknown, 98, 4_111_111_111_111_111);

        let rewritten = rewrite(&nest(&path, &unknown));
        assert!(rewritten.len() <= 2 * path.len() + 4, "{path:?}");
        assert_eq!(verdict(&rewritten), Ok(vec![None]));
    }

    let rewritten = rewrite(&nest(&[7], ADDRESS.as_bytes()));
    assert_eq!(scan(&rewritten, |_| true).unwrap().unknown, Some(7));
}

#[test]
fn a_repeated_key_or_value_cannot_hide_a_match() {
    let address = nest(&[1], ADDRESS.as_bytes());
    let harmless = nest(&[1], b"x");
    let in_one_value = [address.clone(), harmless.clone()].concat();
    for fields in [
        vec![address.clone(), harmless.clone(), nest(&[2], &harmless)],
        vec![
            nest(&[2], &address),
            nest(&[2], &harmless),
            harmless.clone(),
        ],
        vec![harmless.clone(), nest(&[2], &in_one_value)],
    ] {
        let rewritten = rewrite(&nest(&[1, 2, 2, 9], &fields.concat()));
        let expected = request_with(Span {
            attributes: vec![attribute("x", text("x"))],
            ..Span::default()
        });
        assert_eq!(rewritten, expected.encode_to_vec());
    }
}

#[test]
fn a_malformed_span_keeps_its_error_but_not_its_content() {
    let address = ADDRESS.as_bytes();
    let too_deep = [vec![9, 2], [5, 1].repeat(1000), vec![1]].concat();
    for span in [
        [b"\x2a\x7f", address].concat(),
        [b"\x0b", address].concat(),
        [b"\x00", address].concat(),
        [&[0xff; 11], address].concat(),
        nest(&[6], address),
        nest(&[9], &[b"\x12\x7f", address].concat()),
        nest(&[9, 2, 3], address),
        nest(&too_deep, address),
        SpanConversionError::Invalid.placeholder().to_vec(),
    ] {
        let request = nest(&[1, 2, 2], &span);
        let rewritten = rewrite(&request);
        assert!(!contains_address(&rewritten));
        assert!(verdict(&request).unwrap()[0].is_some());
        assert_eq!(verdict(&rewritten), verdict(&request));
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        rng_seed: RngSeed::Fixed(139),
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_damaged_request_has_the_same_spans_afterwards(
        damage in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4),
    ) {
        let mut request = request_full_of(ADDRESS).encode_to_vec();
        for (index, byte) in damage {
            *index.get_mut(&mut request) = byte;
        }

        let before = verdict(&request);
        let after = verdict(&rewrite(&request));
        prop_assert_eq!(before.as_ref().map(Vec::len), after.as_ref().map(Vec::len));
        if before == Ok(vec![None]) {
            prop_assert_eq!(after, before);
        }
    }
}
