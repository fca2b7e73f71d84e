use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::TracesData;
use proptest::prelude::*;
use prost::Message as _;

use super::*;
use crate::SpanColumns;
use crate::decode::{DecodeLimits, DecodeStats, Decoder};
use crate::encode::{encode_trace_proto, to_tempo_json};
use crate::wire::put_bytes;

fn decoded(request: &[u8]) -> Result<(SpanColumns, DecodeStats), ProtobufError> {
    let limits = DecodeLimits::UNLIMITED;
    let mut columns = SpanColumns::default();
    let appended = Decoder::default().append(&mut columns, request, &limits)?;
    Ok((columns, appended))
}

/// Encodes the columns as OTLP, and decodes the result with a strict protobuf decoder.
fn read_back(columns: &SpanColumns) -> TracesData {
    let rows: Vec<u32> = (0..u32::try_from(columns.len()).unwrap()).collect();
    let proto = encode_trace_proto(columns, &rows);
    to_tempo_json(&proto).unwrap();
    TracesData::decode(proto.as_slice()).unwrap()
}

fn field(number: u32, message: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes(&mut out, number, message);
    out
}

fn span_bytes(trace: u8, rest: &[u8]) -> Vec<u8> {
    [&field(1, &[trace; 16]), &field(2, &[trace; 8]), rest].concat()
}

fn resource_spans(resource: &[u8], scope: &[u8], spans: &[Vec<u8>]) -> Vec<u8> {
    let spans: Vec<u8> = spans.iter().flat_map(|span| field(2, span)).collect();
    let scope_spans = [field(1, scope), spans].concat();
    field(1, &[field(2, &scope_spans), field(1, resource)].concat())
}

/// Encodes an attribute whose value is nested in `levels` arrays.
fn nested(levels: usize, innermost: &[u8]) -> Vec<u8> {
    let value = (0..levels).fold(innermost.to_vec(), |value, _| field(5, &field(1, &value)));
    [field(1, b"k"), field(2, &value)].concat()
}

fn is_good(span: &ScannedSpan<'_>) -> bool {
    span.malformed.is_none()
}

/// Scans a request. Returns the error of each span, if any, and the request without the malformed spans.
fn judged(request: &[u8]) -> (Vec<Option<ProtobufError>>, Vec<u8>) {
    let mut faults = Vec::new();
    let found = scan(request, |span| {
        faults.push(span.malformed);
        is_good(span)
    });
    (faults, found.unwrap().copy_without_rejected(request))
}

fn faults(request: &[u8]) -> Vec<Option<ProtobufError>> {
    judged(request).0
}

const TRUNCATED: &[u8] = &[0x0a, 0x7f];

#[test]
fn a_malformed_span_is_told_apart_from_its_neighbours() {
    let request = resource_spans(
        b"",
        b"",
        &[
            span_bytes(1, b""),
            span_bytes(2, &field(11, &field(3, TRUNCATED))),
            span_bytes(3, &[0x39, 1]),
            span_bytes(4, &[0x28, 1]),
        ],
    );
    let (faults, kept) = judged(&request);
    let wrong_type = ProtobufError::Mismatch { field: 5, found: 0 };
    assert_eq!(
        faults,
        [
            None,
            Some(ProtobufError::Truncated),
            Some(ProtobufError::Truncated),
            Some(wrong_type)
        ]
    );
    assert_eq!(decoded(&kept).unwrap().1.spans, 1);
}

#[test]
fn a_malformed_resource_or_scope_takes_its_spans_along_and_no_others() {
    let request = [
        resource_spans(&field(1, TRUNCATED), b"", &[span_bytes(1, b"")]),
        resource_spans(b"", &field(3, TRUNCATED), &[span_bytes(2, b"")]),
        resource_spans(b"", b"", &[span_bytes(3, b"")]),
        resource_spans(&field(1, TRUNCATED), &field(3, TRUNCATED), &[]),
    ]
    .concat();
    let (faults, kept) = judged(&request);
    let truncated = Some(ProtobufError::Truncated);
    assert_eq!(faults, [truncated, truncated, None]);
    assert_eq!(decoded(&kept).unwrap().1.spans, 1);
}

#[test]
fn fields_after_the_attributes_override_those_before_them() {
    let attribute = |key: &[u8], value: &[u8]| field(9, &[field(1, key), field(2, value)].concat());
    // The second integer of `a` replaces the first.
    let rest = [
        field(5, b"first"),
        attribute(b"a", &[0x18, 1, 0x18, 0xac, 0x02]),
        field(1, &[2; 16]),
        attribute(b"b", &[0x18, 0x80, 0x80, 0x01]),
        field(5, b"last"),
    ];
    let request = resource_spans(&[], &[], &[span_bytes(1, &rest.concat())]);
    let found = scan(&request, |span| span.trace_id == Some(TraceId([2; 16]))).unwrap();
    assert_eq!((found.spans, found.rejected, found.attributes), (1, 0, 2));
    let (columns, _) = decoded(&request).unwrap();
    assert_eq!(columns.traces.id, [TraceId([2; 16])]);
    assert_eq!(columns.names.text(columns.name[0]), "last");
    let int = |number| Some(crate::ValueRef::Int(number));
    assert_eq!(columns.attrs.get(0, "a"), int(300));
    assert_eq!(columns.attrs.get(0, "b"), int(1 << 14));
}

#[test]
fn a_malformed_resource_without_spans_hurts_nobody() {
    let request = [
        resource_spans(&field(1, TRUNCATED), b"", &[]),
        resource_spans(b"", b"", &[span_bytes(3, b"")]),
    ]
    .concat();
    assert_eq!(faults(&request), [None]);
    let (columns, appended) = decoded(&request).unwrap();
    assert_eq!((appended.spans, columns.resources.service.len()), (1, 1));
}

#[test]
fn values_nest_as_deep_as_common_readers_follow() {
    let list = |levels: usize| {
        (0..levels).fold(Vec::new(), |value, _| {
            field(6, &field(1, &field(2, &value)))
        })
    };
    let with_event = |value: &[u8]| {
        let attribute = [field(1, b"k"), field(2, value)].concat();
        resource_spans(
            b"",
            b"",
            &[span_bytes(1, &field(11, &field(3, &attribute)))],
        )
    };
    let deepest = with_event(&list(30));
    assert_eq!(faults(&deepest), [None]);
    read_back(&decoded(&deepest).unwrap().0);

    let deeper = with_event(&list(31));
    assert_eq!(faults(&deeper), [Some(ProtobufError::TooDeep)]);
    assert_eq!(decoded(&deeper).unwrap_err(), ProtobufError::TooDeep);
}

#[test]
fn texts_within_values_are_repaired() {
    let attribute = nested(2, &field(1, b"a\xffb"));
    let request = resource_spans(b"", b"", &[span_bytes(1, &field(9, &attribute))]);
    assert_eq!(faults(&request), [None]);
    let (columns, appended) = decoded(&request).unwrap();
    assert_eq!(appended.invalid_strings, 1);
    let back = format!("{:?}", read_back(&columns));
    assert!(back.contains("a\u{fffd}b"), "{back}");
}

#[test]
fn field_numbers_and_numbers_beyond_their_range_are_refused() {
    let faults_of = |rest: &[u8]| faults(&resource_spans(b"", b"", &[span_bytes(1, rest)]));
    let too_long = [&[0x30][..], &[0xff; 9], &[0x02]].concat();
    assert_eq!(faults_of(&too_long), [Some(ProtobufError::Varint)]);
    assert_eq!(faults_of(&[0x02, 0]), [Some(ProtobufError::FieldNumber)]);
}

/// Encodes `count` spans with distinct IDs. `of` returns the other encoded fields of each span.
fn spans(count: u32, of: impl Fn(u32) -> Vec<u8>) -> Vec<Vec<u8>> {
    let span = |at: u32| {
        let id = [at.to_le_bytes(), [1; 4], [2; 4], [3; 4]].concat();
        [field(1, &id), field(2, &id[..8]), of(at)].concat()
    };
    (0..count).map(span).collect()
}

#[test]
fn small_things_that_take_much_memory_are_counted_before_they_are_kept() {
    let attribute = |key: u32| field(9, &field(1, &key.to_le_bytes()));
    let shapes: [(&str, Vec<Vec<u8>>); 5] = [
        ("bare spans", spans(5000, |_| Vec::new())),
        ("links", spans(1, |_| field(13, b"").repeat(50_000))),
        ("events", spans(1, |_| field(11, b"").repeat(50_000))),
        (
            "keys",
            spans(50, |at| {
                (0..100).flat_map(|key| attribute(at * 100 + key)).collect()
            }),
        ),
        (
            "few keys",
            spans(50, |_| (0..100).flat_map(attribute).collect()),
        ),
    ];
    for (name, spans) in shapes {
        let request = resource_spans(b"", b"", &spans);
        let found = scan(&request, is_good).unwrap();
        let mut columns = decoded(&request).unwrap().0;
        columns.shrink();
        let taken = columns.memory();
        assert!(
            found.fits_memory_budget(&request, 8 * taken),
            "{name}: {taken} bytes are overrated"
        );
        assert!(
            !found.fits_memory_budget(&request, taken / 2),
            "{name}: {taken} bytes are underrated"
        );
    }
}

/// A journal may contain requests that were never checked against the memory budget. Decoding must still respect it.
#[test]
fn what_does_not_fit_is_left_out_when_decoded_and_its_spans_are_found() {
    let attribute = |key: u32| field(9, &field(1, &key.to_le_bytes()));
    let many = |at: u32| {
        let keys = (0..1000).flat_map(|key| attribute(at * 1000 + key));
        [
            keys.collect::<Vec<u8>>(),
            field(13, b"").repeat(9000),
            field(11, b"").repeat(9000),
        ]
        .concat()
    };
    let request = resource_spans(b"", b"", &spans(9, many));
    let limits = DecodeLimits::UNLIMITED;
    let mut columns = SpanColumns::default();
    let appended = Decoder::default()
        .append_with_budget(&mut columns, &request, &limits, 1 << 20)
        .unwrap();
    assert_eq!(appended.spans, 9);
    assert!(appended.dropped_items > 100_000);
    assert!(columns.memory() < 3 << 20, "{} bytes", columns.memory());
    read_back(&columns);
}

#[test]
fn a_request_without_its_refused_spans_keeps_the_rest_byte_for_byte() {
    let spans = spans(6, |at| [0x28, 1].repeat(usize::from(at % 3 == 1)));
    let request = [
        resource_spans(b"", b"", &spans[..3]),
        resource_spans(b"", b"", &spans[4..5]),
        resource_spans(&field(9, b"unknown"), b"", &spans[4..]),
    ]
    .concat();
    let (_, kept) = judged(&request);
    let expected = [
        resource_spans(b"", b"", &[spans[0].clone(), spans[2].clone()]),
        resource_spans(&field(9, b"unknown"), b"", &spans[5..]),
    ]
    .concat();
    assert_eq!(kept, expected);
}

/// A corruption of a request's bytes, such as a faulty client or network may cause.
#[derive(Debug, Clone)]
enum Damage {
    Set(usize, u8),
    Insert(usize, u8),
    Remove(usize),
    Cut(usize),
}

impl Damage {
    fn to(&self, bytes: &mut Vec<u8>) {
        if bytes.is_empty() {
            return;
        }
        let length = bytes.len();
        match *self {
            Self::Set(at, byte) => bytes[at % length] = byte,
            Self::Insert(at, byte) => bytes.insert(at % length, byte),
            Self::Remove(at) => drop(bytes.remove(at % length)),
            Self::Cut(at) => bytes.truncate(length - at % length.min(8)),
        }
    }
}

fn damage() -> impl Strategy<Value = Damage> {
    let at = any::<usize>();
    prop_oneof![
        6 => (at, any::<u8>()).prop_map(|(at, byte)| Damage::Set(at, byte)),
        1 => (at, any::<u8>()).prop_map(|(at, byte)| Damage::Insert(at, byte)),
        1 => at.prop_map(Damage::Remove),
        1 => at.prop_map(Damage::Cut),
    ]
}

/// Encodes a request in which only the spans' bytes are corrupted. The enclosing messages stay valid, so the scan
/// always reaches the damage.
fn damaged_inside(request: &ExportTraceServiceRequest, damage: &[Damage]) -> Vec<u8> {
    let mut spans = Vec::new();
    for resource in &request.resource_spans {
        for scope in &resource.scope_spans {
            spans.extend(scope.spans.iter().map(prost::Message::encode_to_vec));
        }
    }
    let count = spans.len().max(1);
    for (at, damage) in damage.iter().enumerate() {
        if let Some(span) = spans.get_mut(at * 7 % count) {
            damage.to(span);
        }
    }
    resource_spans(b"", b"", &spans)
}

fn what_is_kept_decodes(request: &[u8]) -> Result<(), TestCaseError> {
    let Ok(found) = scan(request, is_good) else {
        return Ok(());
    };
    let kept = usize::try_from(found.spans - found.rejected).unwrap();
    let reframed = found.copy_without_rejected(request);
    let (columns, appended) = decoded(&reframed).expect("what was kept decodes");
    prop_assert_eq!((columns.len(), appended.spans), (kept, kept));
    let again = scan(&reframed, is_good).unwrap();
    prop_assert_eq!((again.spans, again.rejected), (kept as u64, 0));
    prop_assert_eq!(&again.copy_without_rejected(&reframed), &reframed);
    let mut taken = columns.clone();
    taken.shrink();
    let foretold = reframed.len() + found.overhead + found.attributes * KEY;
    prop_assert!(taken.memory() <= foretold + 4096);
    let spans: usize = read_back(&columns)
        .resource_spans
        .iter()
        .flat_map(|resource| &resource.scope_spans)
        .map(|scope| scope.spans.len())
        .sum();
    prop_assert_eq!(spans, kept);
    if found.rejected == 0 {
        // No span is rejected, so the distributor passes the request on unchanged.
        prop_assert_eq!(
            decoded(request).expect("and so does the whole").1.spans,
            kept
        );
    }
    Ok(())
}

proptest! {
    #[test]
    fn what_a_scan_keeps_decodes(request in crate::arbitrary::request(), damage in proptest::collection::vec(damage(), 0..4)) {
        let mut bytes = request.encode_to_vec();
        damage.iter().for_each(|damage| damage.to(&mut bytes));
        what_is_kept_decodes(&bytes)?;
        what_is_kept_decodes(&damaged_inside(&request, &damage))?;
    }
}
