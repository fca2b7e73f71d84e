//! Cuts an export request into pieces by trace, in one pass. Spans are copied as they are; each piece repeats the resources and scopes
//! of its spans.

use takt_model::TraceId;

use crate::pick::{note_size, noted_size};
use crate::scan::RESOURCE_SPANS;
use crate::wire::{Field, Fields, Malformed, put_message};

/// The field of a resource's spans that holds scopes, and that of a scope's that holds spans.
const CHILDREN: u32 = 2;
const TRACE_ID: u32 = 1;

/// The spans of one scope: each with its piece, as it lies on the wire.
struct Scope<'a> {
    others: Vec<&'a [u8]>,
    spans: Vec<(usize, &'a [u8])>,
}

/// Cuts an encoded `ExportTraceServiceRequest` into `count` of them; `piece_of` says of each trace into which it goes. Pieces without
/// spans are empty. Their [noted sizes](noted_size) sum to that of the request: nobody pays for what is repeated.
///
/// # Errors
/// When the bytes are no such message.
///
/// # Panics
/// When `piece_of` names none of `count`.
pub fn split(
    request: &[u8],
    count: usize,
    mut piece_of: impl FnMut(TraceId) -> usize,
) -> Result<Vec<Vec<u8>>, Malformed> {
    let mut pieces = vec![Vec::new(); count];
    let mut weights = vec![0; count];
    let mut last = None;
    let mut piece_of = |trace| match last {
        Some((known, piece)) if known == trace => piece,
        _ => last.insert((trace, piece_of(trace))).1,
    };
    for resource in children(request, RESOURCE_SPANS)?.1 {
        let (others, scopes) = children(resource.0, CHILDREN)?;
        let scopes = scopes.iter().map(|scope| read(scope.0, &mut piece_of));
        let scopes = scopes.collect::<Result<Vec<_>, _>>()?;
        let spans = || scopes.iter().flat_map(|scope| &scope.spans);
        spans().for_each(|(piece, span)| weights[*piece] += span.len() as u64);
        let mut present: Vec<usize> = spans().map(|(piece, _)| *piece).collect();
        present.sort_unstable();
        present.dedup();
        for piece in present {
            let out = &mut pieces[piece];
            if out.is_empty() {
                out.reserve(request.len() / count * 3 / 2);
            }
            put_message(out, RESOURCE_SPANS, |out| {
                others.iter().for_each(|field| out.extend_from_slice(field));
                scopes.iter().for_each(|scope| scope.put(out, piece));
            });
        }
    }
    let (mut size, mut weight) = (noted_size(request), weights.iter().sum::<u64>());
    for (piece, own) in pieces.iter_mut().zip(weights).filter(|(_, own)| *own > 0) {
        let share = size.saturating_mul(own) / weight;
        (size, weight) = (size - share, weight - own);
        note_size(piece, share);
    }
    Ok(pieces)
}

/// A child message, and the same with its tag and length.
type Child<'a> = (&'a [u8], &'a [u8]);

/// All other fields of a message, and its children.
fn children(message: &[u8], field: u32) -> Result<(Vec<&[u8]>, Vec<Child<'_>>), Malformed> {
    let (mut others, mut children) = (Vec::new(), Vec::new());
    let mut fields = Fields::new(message);
    while let Some((number, value, whole)) = fields.next_whole()? {
        match value {
            Field::Bytes(child) if number == field => children.push((child, whole)),
            _ => others.push(whole),
        }
    }
    Ok((others, children))
}

fn read<'a>(
    scope: &'a [u8],
    piece_of: &mut impl FnMut(TraceId) -> usize,
) -> Result<Scope<'a>, Malformed> {
    let (others, spans) = children(scope, CHILDREN)?;
    let spans = spans
        .into_iter()
        .map(|(span, whole)| Ok((piece_of(trace_of(span)?), whole)));
    let mut spans = spans.collect::<Result<Vec<_>, _>>()?;
    spans.sort_by_key(|(piece, _)| *piece);
    Ok(Scope { others, spans })
}

/// The first id counts, which nearly always is the first field. A span that names two may go to another piece than its trace, and is found there.
fn trace_of(span: &[u8]) -> Result<TraceId, Malformed> {
    let mut fields = Fields::new(span);
    while let Some((number, value)) = fields.next()? {
        if number == TRACE_ID {
            return Ok(TraceId(value.bytes(number)?.try_into().unwrap_or_default()));
        }
    }
    Ok(TraceId::default())
}

impl Scope<'_> {
    fn put(&self, out: &mut Vec<u8>, piece: usize) {
        let first = self.spans.partition_point(|(of, _)| *of < piece);
        let end = self.spans.partition_point(|(of, _)| *of <= piece);
        if first < end {
            put_message(out, CHILDREN, |out| {
                let spans = self.spans[first..end].iter().map(|(_, span)| span);
                let fields = self.others.iter().chain(spans);
                fields.for_each(|field| out.extend_from_slice(field));
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;
    use crate::pick::{Choice, pick};

    proptest! {
        #[test]
        fn each_piece_is_the_request_without_the_others_and_none_is_billed_twice(request in crate::arbitrary::request()) {
            let request = request.encode_to_vec();
            let piece_of = |trace: TraceId| usize::from(trace.0[15]) % 3;
            let pieces = split(&request, 3, piece_of).unwrap();
            for (number, piece) in pieces.iter().enumerate() {
                let picked = pick(&request, |trace, _| match piece_of(trace) == number {
                    true => Choice::AsItIs,
                    false => Choice::LeaveOut,
                });
                let decoded = |bytes: &[u8]| ExportTraceServiceRequest::decode(bytes).unwrap().encode_to_vec();
                prop_assert_eq!(decoded(piece), decoded(&picked.unwrap().request));
            }
            if pieces.iter().any(|piece| !piece.is_empty()) {
                let billed: u64 = pieces.iter().map(|piece| noted_size(piece)).sum();
                prop_assert_eq!(billed, request.len() as u64);
            }
        }
    }
}
