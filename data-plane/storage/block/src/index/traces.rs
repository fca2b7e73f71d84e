//! The index section that lists every trace of a block, with its rows and the summary shown in search results.
//!
//! Traces are numbered in row order, so a trace's first row is the total number of spans in the traces before it.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use hashbrown::HashTable;
use takt_model::TraceId;
use takt_trace::columns::build_id_index;
use takt_trace::{NO_ROW, SpanColumns, SpanStatusCode, TraceSummary, TraceTable, dict};

use super::tables::{put_dict, put_varints};
use super::{IndexFile, IndexSection};
use crate::codec::{ByteReader, ByteWriter};
use crate::scan::IDS_PER_CHUNK;
use crate::{BlockMeta, Error};

/// Typical encoded size of one trace, used to preallocate the section's buffer.
const USUAL_TRACE_BYTES: usize = 56;

/// The traces of a stripe, or of a block without stripes, indexed by their numbers.
///
/// Only their times are decoded, because a search needs everything else for just a few traces.
#[derive(Debug)]
pub struct BlockTraceTable {
    section: Vec<u8>,
    /// The positions in `section` of the IDs and of the root rows.
    ids: Range<usize>,
    roots: Range<usize>,
    /// The offset in `section` of the root spans and the span counts by service.
    summaries_offset: usize,
    spans: u64,
    pub(crate) start: Vec<u64>,
    pub(crate) end: Vec<u64>,
}

/// A trace table with the columns that an opened block needs to read the rows of traces.
#[derive(Debug)]
pub(crate) struct TraceRows {
    pub(crate) table: Arc<BlockTraceTable>,
    pub(crate) id: Vec<TraceId>,
    /// The first row of each trace within the block, followed by the total number of rows.
    pub(crate) first: Vec<u32>,
    /// The row of each trace's root span relative to the trace's first row, or [`NO_ROW`].
    pub(crate) root: Vec<u32>,
    pub(crate) bytes: Vec<u64>,
    /// Maps a trace ID to its number. Built on the first lookup, since scans and merges do not need it.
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
    /// Reads only the trace table from the bytes at [`StripeLocation::index`](crate::StripeLocation::index).
    ///
    /// # Errors
    /// When the bytes are damaged, or do not match `stripe`.
    pub fn parse(stripe: &BlockMeta, index: &Bytes) -> Result<Self, Error> {
        let section = IndexFile::parse(index)?.decompress_section(IndexSection::Traces)?;
        let table = Self::decode(section)?;
        match table.matches(stripe) {
            true => Ok(table),
            false => Err(Error::Traces("their number does not match the metadata")),
        }
    }

    /// Whether the table has as many traces and spans as the metadata of `stripe` says.
    #[must_use]
    pub fn matches(&self, stripe: &BlockMeta) -> bool {
        (self.len() as u64, self.spans) == (stripe.traces, stripe.takt.spans)
    }

    fn decode(section: Vec<u8>) -> Result<Self, Error> {
        let (mut input, length) = (ByteReader::new("traces", &section), section.len());
        let offset = |input: &ByteReader<'_>| length - input.remaining();
        let count = input.read_list_length(16)?;
        let ids = offset(&input)..offset(&input) + 16 * count;
        input.read_raw(ids.len())?;
        let mut spans = 0;
        for _ in 0..count {
            spans += u64::from(input.read_varint32()?);
        }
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
        let roots_offset = offset(&input);
        input.skip_varints(count)?;
        let roots = roots_offset..offset(&input);
        // Skip the size of each trace in bytes.
        input.skip_varints(count)?;
        let summaries_offset = offset(&input);
        Ok(Self {
            section,
            ids,
            roots,
            summaries_offset,
            spans,
            start,
            end,
        })
    }

    fn len(&self) -> usize {
        self.start.len()
    }

    fn ids(&self) -> &[[u8; 16]] {
        self.section[self.ids.clone()].as_chunks().0
    }

    fn reader_at(&self, offset: usize) -> ByteReader<'_> {
        ByteReader::new("traces", &self.section[offset..])
    }

    /// Returns the ascending numbers of the traces that have one of `ids`.
    #[must_use]
    pub fn find_all(&self, ids: &[TraceId]) -> Vec<u32> {
        let mut wanted = Vec::from_iter(ids.iter().map(|id| u128::from_le_bytes(id.0)));
        wanted.sort_unstable();
        let numbered = (0..).zip(self.ids());
        numbered
            .filter(|(_, id)| wanted.binary_search(&u128::from_le_bytes(**id)).is_ok())
            .map(|(number, _)| number)
            .collect()
    }

    /// Sets the IDs and times in `out` to those of the traces with the given `numbers`.
    ///
    /// # Panics
    /// When the table has no such trace.
    pub fn fill_ids_and_times(&self, numbers: &[u32], out: &mut TraceTable) {
        let numbers = || numbers.iter().map(|it| *it as usize);
        let ids = self.ids();
        out.id = numbers().map(|at| TraceId(ids[at])).collect();
        out.start = numbers().map(|at| self.start[at]).collect();
        out.end = numbers().map(|at| self.end[at]).collect();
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
            id: TraceId(self.ids()[*at]),
            start: self.start[*at],
            end: self.end[*at],
            ..TraceSummary::default()
        };
        let mut summaries = Vec::from_iter(numbers.iter().map(summary));
        let mut input = self.reader_at(self.summaries_offset);

        // Only the traces with a root span have entries in the first three lists.
        // A trace without one has the root row 0, and the last byte of any other varint is not 0.
        let encoded = self.section[self.roots.clone()].iter();
        let last_bytes = encoded.filter(|byte| **byte < 0x80);
        let (roots, total) = entries_of(&numbers, last_bytes.map(|byte| usize::from(*byte != 0)));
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

        let sizes = input.read_list(self.len(), ByteReader::read_varint32)?;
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
        self.section.len() + self.len() * (8 + 8)
    }
}

impl TraceRows {
    pub(crate) fn decode(section: Vec<u8>) -> Result<Self, Error> {
        let table = BlockTraceTable::decode(section)?;
        let first = read_prefix_sums(&mut table.reader_at(table.ids.end), table.len())?;
        let mut input = table.reader_at(table.roots.start);
        let root = read_roots(&mut input, &first)?;
        let bytes = input.read_list(table.len(), ByteReader::read_varint)?;
        let id = table.ids().iter().copied().map(TraceId).collect();
        Ok(Self {
            table: Arc::new(table),
            id,
            first,
            root,
            bytes,
            by_id: OnceLock::new(),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.id.len()
    }

    pub(crate) fn row_count(&self) -> u32 {
        self.first.last().copied().unwrap_or(0)
    }

    /// Returns the number of the trace with this ID.
    pub(crate) fn find(&self, id: TraceId) -> Option<u32> {
        self.by_id
            .get_or_init(|| build_id_index(&self.id))
            .find(dict::hash(&id.0), |trace| self.id[*trace as usize] == id)
            .copied()
    }

    /// Estimates the memory in bytes that the table uses.
    pub(crate) fn memory(&self) -> usize {
        self.table.memory() + self.len() * (16 + 4 + 4 + 8 + 5)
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
