//! The index section that lists every trace of a block, with its rows and the summary shown in search results.
//!
//! Traces are numbered in row order, so a trace's first row is the total number of spans in the traces before it.

use std::ops::Range;
use std::sync::OnceLock;

use hashbrown::HashTable;
use takt_model::TraceId;
use takt_trace::columns::build_id_index;
use takt_trace::{NO_ROW, SpanColumns, SpanStatusCode, TraceSummary, dict};

use super::tables::{put_dict, put_varints};
use crate::codec::{ByteReader, ByteWriter};
use crate::extent::decompress;
use crate::scan::IDS_PER_CHUNK;
use crate::{BlockMeta, Error, TraceFilter};

/// Typical encoded size of one trace, used to preallocate the section's buffer.
const USUAL_TRACE_BYTES: usize = 56;

/// The traces of a stripe, or of a block without stripes, indexed by their numbers.
#[derive(Debug)]
pub struct BlockTraceTable {
    id: Vec<TraceId>,
    /// The first row of each trace, followed by the total number of rows.
    pub(crate) first: Vec<u32>,
    pub(crate) start: Vec<u64>,
    pub(crate) end: Vec<u64>,
    /// The row of each trace's root span relative to the trace's first row, or [`NO_ROW`].
    pub(crate) root: Vec<u32>,
    pub(crate) bytes: Vec<u64>,
    /// The root spans and the span counts by service. They stay encoded, because a search needs
    /// them for just a few traces.
    summaries: Vec<u8>,
    /// Maps a trace ID to its number. Built on the first lookup, which scans and merges never do.
    by_id: OnceLock<HashTable<u32>>,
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
    /// Parses the bytes at [`StripeLocation::traces`](crate::StripeLocation::traces).
    ///
    /// # Errors
    /// When the bytes are damaged, or do not match `stripe`.
    pub fn parse(stripe: &BlockMeta, stored: &[u8]) -> Result<Self, Error> {
        let table = Self::decode(&decompress("traces", stored)?)?;
        if !table.matches(stripe) {
            return Err(Error::Traces("their number does not match the metadata"));
        }
        Ok(table)
    }

    /// Whether the table has as many traces and spans as the metadata of `stripe` says.
    fn matches(&self, stripe: &BlockMeta) -> bool {
        self.len() as u64 == stripe.traces && u64::from(self.row_count()) == stripe.takt.spans
    }

    pub(crate) fn decode(section: &[u8]) -> Result<Self, Error> {
        let mut input = ByteReader::new("traces", section);
        let count = input.read_list_length(16)?;
        let ids = input.read_raw(16 * count)?.as_chunks().0;
        let first = read_prefix_sums(&mut input, count)?;

        let mut previous = 0_u64;
        let start = input.read_list(count, |input| {
            previous = previous.wrapping_add(input.read_zigzag()?.cast_unsigned());
            Ok(previous)
        })?;
        let mut end = input.read_list(count, ByteReader::read_varint)?;
        for (end, start) in end.iter_mut().zip(&start) {
            *end = start.wrapping_add(*end);
        }

        Ok(Self {
            id: ids.iter().copied().map(TraceId).collect(),
            root: read_roots(&mut input, &first)?,
            bytes: input.read_list(count, ByteReader::read_varint)?,
            summaries: input.read_raw(input.remaining())?.to_vec(),
            first,
            start,
            end,
            by_id: OnceLock::new(),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.id.len()
    }

    pub(crate) fn row_count(&self) -> u32 {
        self.first.last().copied().unwrap_or(0)
    }

    /// Returns the IDs of all traces, indexed by trace number.
    #[must_use]
    pub fn ids(&self) -> &[TraceId] {
        &self.id
    }

    /// Returns the number of the trace with this ID. The first call indexes all IDs.
    pub(crate) fn find(&self, id: TraceId) -> Option<u32> {
        self.by_id
            .get_or_init(|| build_id_index(&self.id))
            .find(dict::hash(&id.0), |trace| self.id[*trace as usize] == id)
            .copied()
    }

    /// Returns the ascending numbers of the traces that have one of `ids`.
    #[must_use]
    pub fn find_all(&self, ids: &[TraceId]) -> Vec<u32> {
        let mut wanted = Vec::from_iter(ids.iter().map(|id| u128::from_le_bytes(id.0)));
        wanted.sort_unstable();
        self.find_where(|id| wanted.binary_search(&u128::from_le_bytes(id.0)).is_ok())
    }

    /// Returns the ascending numbers of the traces that have one of the sorted `fingerprints`.
    #[must_use]
    pub fn find_by_fingerprints(&self, fingerprints: &[u64]) -> Vec<u32> {
        self.find_where(|id| {
            fingerprints
                .binary_search(&TraceFilter::fingerprint(id))
                .is_ok()
        })
    }

    fn find_where(&self, is_wanted: impl Fn(TraceId) -> bool) -> Vec<u32> {
        let numbered = (0..).zip(&self.id);
        numbered
            .filter_map(|(number, id)| is_wanted(*id).then_some(number))
            .collect()
    }

    /// Returns the summaries of the traces with the given numbers, which must ascend.
    ///
    /// # Errors
    /// When the summaries are damaged.
    ///
    /// # Panics
    /// When the table has no such trace.
    pub fn summaries(&self, numbers: &[u32]) -> Result<Vec<TraceSummary>, Error> {
        let numbers = Vec::from_iter(numbers.iter().map(|it| *it as usize));
        let summary = |at: &usize| TraceSummary {
            id: self.id[*at],
            start: self.start[*at],
            end: self.end[*at],
            ..TraceSummary::default()
        };
        let mut summaries = Vec::from_iter(numbers.iter().map(summary));
        let mut input = ByteReader::new("traces", &self.summaries);

        // Only the traces with a root span have entries in the first three lists.
        let has_root = self.root.iter().map(|root| usize::from(*root != NO_ROW));
        let (roots, total) = entries_of(&numbers, has_root);
        let names = read_texts(&mut input)?;
        let root_names = read_entries(&mut input, &roots, total)?;
        let services = read_texts(&mut input)?;
        let root_services = read_entries(&mut input, &roots, total)?;
        let root_starts = read_entries(&mut input, &roots, total)?;
        let with_roots = summaries
            .iter_mut()
            .zip(&roots)
            .filter(|(_, entries)| !entries.is_empty());
        for (at, (summary, _)) in with_roots.enumerate() {
            summary.root_name = text_at(&names, root_names[at])?;
            summary.root_service = text_at(&services, root_services[at])?;
            summary.root_start = Some(summary.start.wrapping_add(root_starts[at]));
        }

        let sizes = input.read_varints32(self.len())?;
        let (counts, total) = entries_of(&numbers, sizes.into_iter().map(|it| it as usize));
        let mut list = || read_entries(&mut input, &counts, total);
        let mut entries = list()?.into_iter().zip(list()?).zip(list()?);
        for (summary, own) in summaries.iter_mut().zip(&counts) {
            for ((service, spans), errors) in entries.by_ref().take(own.len()) {
                let [spans, errors] =
                    [spans, errors].map(|it| u32::try_from(it).unwrap_or(u32::MAX));
                summary
                    .services
                    .push((text_at(&services, service)?, spans, errors));
            }
            summary.services.sort_unstable();
        }
        input.expect_end()?;
        Ok(summaries)
    }

    /// Estimates the memory in bytes that the table uses.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.summaries.len() + self.len() * (16 + 4 + 8 + 8 + 4 + 8 + 5)
    }
}

/// Returns the positions that the traces `numbers` have in a list with `sizes` entries for each trace, and the list's length.
fn entries_of(numbers: &[usize], sizes: impl Iterator<Item = usize>) -> (Vec<Range<usize>>, usize) {
    let (mut entries, mut total) = (Vec::with_capacity(numbers.len()), 0);
    for (trace, size) in sizes.enumerate() {
        if numbers.get(entries.len()) == Some(&trace) {
            entries.push(total..total + size);
        }
        total += size;
    }
    (entries, total)
}

/// Passes over a list of `total` varints, and returns those at the ascending positions `wanted`.
fn read_entries(
    input: &mut ByteReader<'_>,
    wanted: &[Range<usize>],
    total: usize,
) -> Result<Vec<u64>, Error> {
    let (mut values, mut next) = (Vec::new(), 0);
    for entries in wanted {
        input.skip_varints(entries.start - next)?;
        values.extend(input.read_list(entries.len(), ByteReader::read_varint)?);
        next = entries.end;
    }
    input.skip_varints(total - next)?;
    Ok(values)
}

fn read_texts<'a>(input: &mut ByteReader<'a>) -> Result<Vec<&'a [u8]>, Error> {
    let count = input.read_list_length(1)?;
    input.read_list(count, ByteReader::read_length_prefixed)
}

fn text_at(texts: &[&[u8]], code: u64) -> Result<String, Error> {
    let text = usize::try_from(code).ok().and_then(|code| texts.get(code));
    let text = text.ok_or_else(|| {
        Error::corrupt_index(
            "traces",
            "a value refers to a dictionary entry that does not exist",
        )
    })?;
    Ok(str::from_utf8(text).unwrap_or_default().to_owned())
}

/// Reads `count` varints and returns their prefix sums, starting with 0 and ending with the total.
fn read_prefix_sums(input: &mut ByteReader<'_>, count: usize) -> Result<Vec<u32>, Error> {
    let mut sums = Vec::with_capacity(count + 1);
    let mut sum = 0_u32;
    sums.push(sum);
    for size in input.read_varints32(count)? {
        sum = sum
            .checked_add(size)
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
