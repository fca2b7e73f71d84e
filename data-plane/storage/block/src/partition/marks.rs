//! Marks the rows whose span is a later copy of another span (ADR 112).

use std::collections::{BTreeMap, HashSet};

use takt_trace::SpanColumns;

use super::{SplitTrace, StripeId, decode_split_traces, encode_split_traces};
use crate::codec::{ByteReader, ByteWriter};
use crate::{Error, TraceFilter};

/// The location of a span in a native block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpanRow {
    pub stripe: StripeId,
    /// The row group within the stripe.
    pub group: u32,
    /// The row within the row group.
    pub row: u32,
}

/// The duplicate spans of a trace that is in exactly the stripes of `trace`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkedTrace {
    pub trace: SplitTrace,
    pub rows: Vec<SpanRow>,
}

/// Some spans of one row group, and their rows.
#[derive(Debug)]
pub struct LocatedSpans {
    pub stripe: StripeId,
    pub group: u32,
    pub rows: Vec<u32>,
    pub spans: SpanColumns,
}

/// Returns the rows of all but the first copy of each span, by the fingerprint of their trace.
/// `parts` must be in order of arrival, and have trace IDs and the
/// [identity columns](takt_trace::reorder::IDENTITY_COLUMNS).
#[must_use]
pub fn find_later_copies(parts: &[LocatedSpans]) -> BTreeMap<u64, Vec<SpanRow>> {
    let mut seen = HashSet::with_capacity(parts.iter().map(|part| part.rows.len()).sum());
    let mut copies = BTreeMap::<u64, Vec<SpanRow>>::new();

    for part in parts {
        let spans = &part.spans;
        for (at, row) in part.rows.iter().enumerate() {
            let trace = spans.traces.id[spans.trace[at] as usize];
            let times = (spans.start[at], spans.duration[at]);
            if !seen.insert((trace, spans.span_id[at], spans.kind[at], times)) {
                let rows = copies.entry(TraceFilter::fingerprint(trace)).or_default();
                rows.push(SpanRow {
                    stripe: part.stripe,
                    group: part.group,
                    row: *row,
                });
            }
        }
    }
    copies
}

/// Encodes a mark list.
///
/// # Panics
/// When a row is not in one of the stripes of its trace.
#[must_use]
pub fn encode_marks(traces: &[&MarkedTrace]) -> Vec<u8> {
    let listed: Vec<&SplitTrace> = traces.iter().map(|marked| &marked.trace).collect();
    let mut out = ByteWriter::default();
    out.put_length_prefixed(&encode_split_traces(&listed));

    for marked in traces {
        out.put_usize(marked.rows.len());
        for row in &marked.rows {
            let position = marked.trace.stripes.iter().position(|it| *it == row.stripe);
            out.put_usize(position.expect("a trace's rows are in its stripes"));
            out.put_varint(row.group.into());
            out.put_varint(row.row.into());
        }
    }
    out.0
}

/// Decodes a list that [`encode_marks`] wrote.
///
/// # Errors
/// When the list is damaged.
pub fn decode_marks(bytes: &[u8]) -> Result<Vec<MarkedTrace>, Error> {
    let mut input = ByteReader::new("marks", bytes);
    let mut traces = Vec::new();

    for trace in decode_split_traces(input.read_length_prefixed()?)? {
        let count = input.read_list_length(3)?;
        let rows = input.read_list(count, |input| {
            let Some(stripe) = trace.stripes.get(input.read_varint32()? as usize) else {
                return Err(input.corruption_error("a row is in an unlisted stripe"));
            };
            Ok(SpanRow {
                stripe: *stripe,
                group: input.read_varint32()?,
                row: input.read_varint32()?,
            })
        })?;
        traces.push(MarkedTrace { trace, rows });
    }
    input.expect_end()?;
    Ok(traces)
}

#[cfg(test)]
mod tests {
    use takt_model::BlockId;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn marks_are_decoded_as_they_were_encoded_and_truncated_ones_are_rejected() {
        let stripes = [3, 9].map(|number: u32| StripeId {
            block: BlockId(Uuid::from_u128(number.into())),
            number,
        });
        let row = |row| SpanRow {
            stripe: stripes[1],
            group: 2,
            row,
        };
        let traces =
            [(7, vec![row(0), row(70_000)]), (8, Vec::new())].map(|(fingerprint, rows)| {
                let trace = SplitTrace {
                    fingerprint,
                    has_duplicates: true,
                    stripes: stripes.to_vec(),
                };
                MarkedTrace { trace, rows }
            });

        let bytes = encode_marks(&traces.each_ref());
        assert_eq!(decode_marks(&bytes).unwrap(), traces);
        assert!((0..bytes.len()).all(|length| decode_marks(&bytes[..length]).is_err()));
    }
}
