//! The index section that lists every trace of a block, with its rows and the summary shown in search results.
//!
//! Traces are numbered in row order, so a trace's first row is the total number of spans in the traces before it.

use std::sync::OnceLock;

use hashbrown::HashTable;
use takt_model::TraceId;
use takt_trace::columns::build_id_index;
use takt_trace::{Dict, NO_ROW, SpanColumns, SpanStatusCode, TraceSummary, dict};

use super::tables::{put_dict, put_varints, read_dict};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::scan::IDS_PER_CHUNK;

/// Typical encoded size of one trace, used to preallocate the section's buffer.
const USUAL_TRACE_BYTES: usize = 56;

#[derive(Debug)]
pub(crate) struct BlockTraceTable {
    pub(crate) id: Vec<TraceId>,
    /// The first row of each trace within the block, followed by the total number of rows.
    pub(crate) first: Vec<u32>,
    pub(crate) start: Vec<u64>,
    pub(crate) end: Vec<u64>,
    /// The row of each trace's root span relative to the trace's first row, or [`NO_ROW`].
    pub(crate) root: Vec<u32>,
    pub(crate) bytes: Vec<u64>,
    /// Maps a trace ID to its position in this table. Built on the first lookup, since scans and merges do not need it.
    by_id: OnceLock<HashTable<u32>>,
    /// The byte offset of the [`TraceSummaries`] in the uncompressed section.
    summaries_offset: usize,
}

/// The root span and per-service span counts of each trace. Decoded lazily, because only search results need them.
#[derive(Debug)]
pub(crate) struct TraceSummaries {
    /// The start time of each root span, relative to the start of its trace.
    root_start: Vec<u64>,
    root_service: Vec<u32>,
    root_name: Vec<u32>,
    names: Dict,
    services: Dict,
    /// The offset of each trace's first entry in the three lists below, followed by their length.
    counts_at: Vec<u32>,
    /// The code of each service of each trace. `span_counts` and `error_counts` have the same order.
    service_codes: Vec<u32>,
    span_counts: Vec<u32>,
    error_counts: Vec<u32>,
}

/// Encodes the trace table. Also returns the offsets of the start of its IDs, and of the end of each chunk of IDs.
/// In `columns`, the rows of trace `t` must directly follow those of trace `t - 1`.
pub(crate) fn encode(columns: &SpanColumns) -> (Vec<u8>, Vec<usize>) {
    let traces = &columns.traces;
    let mut out = ByteWriter(Vec::with_capacity(USUAL_TRACE_BYTES * traces.len()));
    out.put_usize(traces.len());
    let mut id_chunks = vec![out.0.len()];
    for ids in traces.id.chunks(IDS_PER_CHUNK) {
        ids.iter().for_each(|id| out.put_raw(&id.0));
        id_chunks.push(out.0.len());
    }
    put_varints(&mut out, &traces.spans);
    let firsts: Vec<u32> = traces
        .spans
        .iter()
        .scan(0, |next, spans| {
            let first = *next;
            *next += spans;
            Some(first)
        })
        .collect();
    let mut before = 0_u64;
    for start in &traces.start {
        out.put_zigzag(start.wrapping_sub(before).cast_signed());
        before = *start;
    }
    for (start, end) in traces.start.iter().zip(&traces.end) {
        out.put_varint(end.wrapping_sub(*start));
    }
    for (root, first) in traces.root.iter().zip(&firsts) {
        out.put_varint(match *root {
            NO_ROW => 0,
            root => u64::from(root - first) + 1,
        });
    }
    for bytes in &traces.bytes {
        out.put_varint(*bytes);
    }
    put_roots(&mut out, columns);
    put_service_counts(&mut out, columns, &firsts);
    (out.0, id_chunks)
}

fn root_rows(columns: &SpanColumns) -> impl Iterator<Item = (usize, usize)> + '_ {
    let known = |(trace, root): (usize, &u32)| (*root != NO_ROW).then_some((trace, *root as usize));
    columns.traces.root.iter().enumerate().filter_map(known)
}

/// Writes the name, service and start time of the root span of each trace that has one.
fn put_roots(out: &mut ByteWriter, columns: &SpanColumns) {
    let mut codes = Vec::from_iter(root_rows(columns).map(|(_, root)| columns.name[root]));
    let names = columns.names.recode(&mut codes);
    put_dict(out, &names);
    put_varints(out, &codes);
    put_dict(out, &columns.resources.services);
    for (_, root) in root_rows(columns) {
        let resource = columns.resource[root] as usize;
        out.put_varint(u64::from(columns.resources.service[resource]));
    }
    for (trace, root) in root_rows(columns) {
        out.put_varint(columns.start[root].wrapping_sub(columns.traces.start[trace]));
    }
}

fn put_service_counts(out: &mut ByteWriter, columns: &SpanColumns, firsts: &[u32]) {
    let mut sizes = Vec::with_capacity(firsts.len());
    let mut all: Vec<(u32, u32, u32)> = Vec::new();
    for (first, spans) in firsts.iter().zip(&columns.traces.spans) {
        let begin = all.len();
        for row in *first..first + spans {
            let at = row as usize;
            let service = columns.resources.service[columns.resource[at] as usize];
            let error = u32::from(columns.status[at] == SpanStatusCode::ERROR.0);
            match all[begin..].iter_mut().find(|count| count.0 == service) {
                Some(count) => {
                    count.1 += 1;
                    count.2 += error;
                }
                None => all.push((service, 1, error)),
            }
        }
        all[begin..].sort_unstable();
        sizes.push(all.len() - begin);
    }
    for size in sizes {
        out.put_usize(size);
    }
    for part in [0, 1, 2] {
        for count in &all {
            out.put_varint(u64::from([count.0, count.1, count.2][part]));
        }
    }
}

impl BlockTraceTable {
    pub(crate) fn decode(section: &[u8]) -> Result<Self, Error> {
        let mut input = ByteReader::new("traces", section);
        let count = input.read_list_length(16)?;
        let (ids, _) = input.read_raw(16 * count)?.as_chunks();
        let id: Vec<TraceId> = ids.iter().copied().map(TraceId).collect();
        let first = read_prefix_sums(&mut input, count)?;
        let mut start = Vec::with_capacity(count);
        let mut before = 0_u64;
        for _ in 0..count {
            before = before.wrapping_add(input.read_zigzag()?.cast_unsigned());
            start.push(before);
        }
        let mut end = Vec::with_capacity(count);
        for start in &start {
            end.push(start.wrapping_add(input.read_varint()?));
        }
        let root = read_roots(&mut input, &first)?;
        Ok(Self {
            bytes: input.read_list(count, ByteReader::read_varint)?,
            summaries_offset: section.len() - input.remaining(),
            by_id: OnceLock::new(),
            id,
            first,
            start,
            end,
            root,
        })
    }

    /// Decodes the trace summaries from the end of `section`, which must be the section that this table was decoded from.
    pub(crate) fn decode_summaries(&self, section: &[u8]) -> Result<TraceSummaries, Error> {
        let mut input = ByteReader::new("traces", section);
        input.read_raw(self.summaries_offset)?;
        let roots = self.root.iter().filter(|root| **root != NO_ROW).count();
        let names = read_dict(&mut input)?;
        let root_name = self.pad_for_rootless_traces(input.read_codes(roots, names.len())?);
        let services = read_dict(&mut input)?;
        let root_service = self.pad_for_rootless_traces(input.read_codes(roots, services.len())?);
        let root_start =
            self.pad_for_rootless_traces(input.read_list(roots, ByteReader::read_varint)?);
        let counts_at = read_prefix_sums(&mut input, self.id.len())?;
        let total = counts_at.last().copied().unwrap_or(0) as usize;
        let summaries = TraceSummaries {
            root_start,
            root_service,
            root_name,
            counts_at,
            service_codes: input.read_codes(total, services.len())?,
            span_counts: input.read_list(total, ByteReader::read_varint32)?,
            error_counts: input.read_list(total, ByteReader::read_varint32)?,
            names,
            services,
        };
        input.expect_end()?;
        Ok(summaries)
    }

    /// Expands `of_roots`, which has values only for traces with a root span, to one value per trace. The other traces get the default.
    fn pad_for_rootless_traces<T: Default>(&self, of_roots: Vec<T>) -> Vec<T> {
        let mut of_roots = of_roots.into_iter();
        let each = self.root.iter().map(|root| match *root {
            NO_ROW => T::default(),
            _ => of_roots.next().unwrap_or_default(),
        });
        each.collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.id.len()
    }

    pub(crate) fn row_count(&self) -> u32 {
        self.first.last().copied().unwrap_or(0)
    }

    pub(crate) fn find(&self, id: TraceId) -> Option<u32> {
        self.by_id
            .get_or_init(|| build_id_index(&self.id))
            .find(dict::hash(&id.0), |trace| self.id[*trace as usize] == id)
            .copied()
    }

    pub(crate) fn summary(&self, heads: &TraceSummaries, trace: u32) -> TraceSummary {
        let at = trace as usize;
        let known = self.root[at] != NO_ROW;
        let text = |dict: &Dict, code: u32| match known {
            true => dict.text(code).to_owned(),
            false => String::new(),
        };
        let counts = heads.counts_at[at] as usize..heads.counts_at[at + 1] as usize;
        let mut services = Vec::from_iter(counts.map(|entry| {
            let name = heads.services.text(heads.service_codes[entry]).to_owned();
            (name, heads.span_counts[entry], heads.error_counts[entry])
        }));
        services.sort_unstable();
        TraceSummary {
            id: self.id[at],
            start: self.start[at],
            end: self.end[at],
            root_service: text(&heads.services, heads.root_service[at]),
            root_name: text(&heads.names, heads.root_name[at]),
            root_start: known.then(|| self.start[at].wrapping_add(heads.root_start[at])),
            services,
        }
    }

    /// Estimates the memory used by the table and its decoded summaries, given the size of the uncompressed section.
    pub(crate) fn memory(&self, section: usize) -> usize {
        self.id.len() * (16 + 4 + 8 + 8 + 4 + 8 + 5)
            + 4 * section.saturating_sub(self.summaries_offset)
    }
}

/// Reads `count` varints and returns their prefix sums, starting with 0 and ending with the total.
fn read_prefix_sums(input: &mut ByteReader<'_>, count: usize) -> Result<Vec<u32>, Error> {
    let mut sums = Vec::with_capacity(count + 1);
    let mut sum = 0_u32;
    sums.push(sum);
    for _ in 0..count {
        sum = sum
            .checked_add(input.read_varint32()?)
            .filter(|sum| *sum < NO_ROW)
            .ok_or_else(|| input.corruption_error("the row count exceeds 32 bits"))?;
        sums.push(sum);
    }
    Ok(sums)
}

fn read_roots(input: &mut ByteReader<'_>, first: &[u32]) -> Result<Vec<u32>, Error> {
    let mut spans = first.windows(2).map(|rows| rows[1] - rows[0]);
    input.read_list(spans.len(), |input| {
        match (input.read_varint32()?, spans.next()) {
            (0, _) => Ok(NO_ROW),
            (root, Some(spans)) if root <= spans => Ok(root - 1),
            _ => {
                Err(input
                    .corruption_error("a trace's root span refers to a row outside that trace"))
            }
        }
    })
}
