//! Encodes the *counts* of a rollup: a *head* with the list of series, and *chunks* with their cells.
//!
//! A chunk has two frames. The first has the totals, variances and exemplars. The second has the duration histograms, which rates
//! and counts do not read.

use std::ops::Range;

use takt_model::{SpanId, TraceId};
use takt_trace::rollup::{
    DurationBucket, DurationHistogram, MAX_POWER, PEER_GROUPINGS, RESOLUTIONS, ResourceGroups,
    Rollup, RollupDetailLevel, RollupLayout, SpanGroupRollup, Variances, round_up_minute,
};
use takt_trace::span_groups::{MINUTE, SpanExemplar, SpanGroupKey};

use super::frame::{COUNTS, HISTOGRAMS, RollupFrameFormat};
use super::histogram::{
    non_negative_float, put_histogram, put_weight, read_histogram, read_weight,
};
use super::{Cell, split_into_series};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::index::tables::{put_dict, read_dict};

/// Minimum encoded size of an entry in the list of series. Used to validate a stored count before allocating.
const MIN_SERIES_BYTES: usize = 9;
/// Number of low bits of an `f64` variance that are not stored. The remaining 20 bits of the mantissa are rounded up.
const DROPPED_BITS: u32 = 32;

/// A chunk ends with the series that brings the payload of its first frame to this size.
const CHUNK_BYTES: usize = 64 << 10;

/// An entry of the list of series.
#[derive(Debug)]
pub(super) struct Series {
    /// The key of the cells, with the minute 0.
    pub(super) key: SpanGroupKey,
    pub(super) cells: usize,
    /// The bytes that the cells have in their chunk.
    sizes: CellFields<usize>,
}

/// One value for each of the three fields in which a chunk stores its cells.
#[derive(Debug, Default)]
struct CellFields<T> {
    /// The minutes, totals and variances.
    measures: T,
    exemplars: T,
    histograms: T,
}

/// The cells of consecutive series.
#[derive(Debug)]
pub(super) struct Chunk {
    /// Positions in the list of series.
    pub(super) series: Range<u32>,
    pub(super) cell_bytes: u32,
    pub(super) histogram_bytes: u32,
}

/// Returns the payload of the head for the sorted `cells` of a rollup, and the frames that follow it. `frame` turns a payload
/// into a frame.
pub(super) fn encode(
    rollup: &Rollup,
    cells: &[&Cell],
    frame: impl Fn(&RollupFrameFormat, &[u8]) -> Vec<u8>,
) -> (Vec<u8>, Vec<Vec<u8>>) {
    let mut list = ByteWriter::default();
    let (mut cell_frames, mut histogram_frames) = (Vec::new(), Vec::new());
    let mut remaining = split_into_series(cells).peekable();
    while remaining.peek().is_some() {
        let (mut entries, mut fields) =
            (ByteWriter::default(), CellFields::<ByteWriter>::default());
        let mut count = 0;
        while let Some(series) =
            remaining.next_if(|_| fields.measures.0.len() + fields.exemplars.0.len() < CHUNK_BYTES)
        {
            put_series(&mut entries, &mut fields, series);
            count += 1;
        }

        // Exemplars come last, because the rest compresses better without them.
        let cells = frame(&COUNTS, &[fields.measures.0, fields.exemplars.0].concat());
        let histograms = frame(&HISTOGRAMS, &fields.histograms.0);
        list.put_usize(cells.len());
        list.put_usize(histograms.len());
        list.put_usize(count);
        list.put_raw(&entries.0);
        cell_frames.push(cells);
        histogram_frames.push(histograms);
    }

    let mut head = ByteWriter::default();
    head.put_varint(rollup.minutes.into());
    put_resources(&mut head, &rollup.resources);
    put_dict(&mut head, &rollup.names);
    head.put_usize(cell_frames.len());
    head.put_raw(&list.0);
    cell_frames.extend(histogram_frames);
    (head.0, cell_frames)
}

fn put_series(entries: &mut ByteWriter, fields: &mut CellFields<ByteWriter>, series: &[&Cell]) {
    let CellFields {
        measures,
        exemplars,
        histograms,
    } = fields;
    let before = [measures.0.len(), exemplars.0.len(), histograms.0.len()];
    let mut previous = 0;
    for (key, cell) in series {
        let variances = cell.variances.to_array();
        let is_sampled = variances.iter().any(|it| *it > 0.0);
        measures.put_varint(u64::from(key.minute - previous) * 2 + u64::from(is_sampled));
        previous = key.minute;

        let durations = cell.all_durations();
        put_total(measures, &durations);
        put_histogram(histograms, &durations);
        if is_sampled {
            put_variances(measures, variances);
        }
        put_exemplar(exemplars, &cell.exemplar, key);
    }
    let key = series[0].0;
    entries.put_varint(key.resource.into());
    entries.put_varint(key.name.into());
    entries.put_raw(&[key.kind, key.status, key.is_root.into()]);
    entries.put_usize(series.len());
    entries.put_usize(measures.0.len() - before[0]);
    entries.put_usize(exemplars.0.len() - before[1]);
    entries.put_usize(histograms.0.len() - before[2]);
}

/// Returns the rollup without its cells, its series, and its chunks.
pub(super) fn read_head(payload: &[u8]) -> Result<(Rollup, Vec<Series>, Vec<Chunk>), Error> {
    let mut input = ByteReader::new(COUNTS.name, payload);
    let minutes = input.read_varint32()?;
    if !RESOLUTIONS.contains(&minutes) {
        return Err(input.corruption_error("its resolution is unknown"));
    }
    let rollup = Rollup {
        resources: read_resources(&mut input)?,
        names: read_dict(&mut input)?,
        detail: RollupDetailLevel::None,
        ..Rollup::empty(RollupLayout {
            minutes,
            attributes: Vec::new(),
        })
    };
    let (count, mut series, mut end) = (input.read_list_length(3)?, Vec::new(), 0);
    let chunks = input.read_list(count, |input| {
        let (cell_bytes, histogram_bytes) = (input.read_varint32()?, input.read_varint32()?);
        let start = end;
        for _ in 0..input.read_list_length(MIN_SERIES_BYTES)? {
            let (resource, name) = (input.read_varint32()?, input.read_varint32()?);
            series.push(Series {
                key: read_key(input, &rollup, resource, name)?,
                cells: input.read_varint32()? as usize,
                sizes: CellFields {
                    measures: input.read_varint32()? as usize,
                    exemplars: input.read_varint32()? as usize,
                    histograms: input.read_varint32()? as usize,
                },
            });
            end += 1;
        }
        Ok(Chunk {
            series: start..end,
            cell_bytes,
            histogram_bytes,
        })
    })?;
    input.expect_end()?;
    Ok((rollup, series, chunks))
}

/// Appends the cells of a chunk's `series` to `rollup`. Each comes with whether it is wanted. Without the payload of the
/// `histograms`, all spans are in the first bucket.
pub(super) fn read_chunk<'a>(
    cells: &[u8],
    histograms: Option<&[u8]>,
    series: impl Iterator<Item = (&'a Series, bool)> + Clone,
    rollup: &mut Rollup,
) -> Result<(), Error> {
    let mut exemplars = ByteReader::new(COUNTS.name, cells);
    let measures = exemplars.read_raw(series.clone().map(|(it, _)| it.sizes.measures).sum())?;
    let mut measures = ByteReader::new(COUNTS.name, measures);
    let mut histograms = histograms.map(|it| ByteReader::new(HISTOGRAMS.name, it));

    for (series, is_wanted) in series {
        let sizes = &series.sizes;
        let parts = [
            measures.read_raw(sizes.measures)?,
            exemplars.read_raw(sizes.exemplars)?,
        ];
        let histograms = histograms.as_mut().map(|it| it.read_raw(sizes.histograms));
        let histograms = histograms.transpose()?;
        if is_wanted {
            read_cells(parts, histograms, series, rollup)?;
        }
    }
    exemplars.expect_end()?;
    histograms.map_or(Ok(()), ByteReader::expect_end)
}

fn read_cells(
    parts: [&[u8]; 2],
    histograms: Option<&[u8]>,
    series: &Series,
    rollup: &mut Rollup,
) -> Result<(), Error> {
    let [mut measures, mut exemplars] = parts.map(|it| ByteReader::new(COUNTS.name, it));
    let mut histograms = histograms.map(|it| ByteReader::new(HISTOGRAMS.name, it));
    let mut key = series.key;
    for _ in 0..series.cells {
        let header = measures.read_varint32()?;
        key.minute = add_minutes(&measures, key.minute, header / 2, rollup.minutes)?;
        let total = read_total(&mut measures)?;
        let cell = SpanGroupRollup {
            durations: match &mut histograms {
                Some(histograms) => read_histogram(histograms)?,
                None => DurationHistogram {
                    buckets: vec![total],
                },
            },
            parts: Vec::new(),
            variances: match header % 2 {
                0 => Variances::default(),
                _ => read_variances(&mut measures)?,
            },
            exemplar: read_exemplar(&mut exemplars, &key, rollup.minutes)?,
        };
        rollup.cells.push((key, cell));
    }
    measures.expect_end()?;
    exemplars.expect_end()?;
    histograms.map_or(Ok(()), ByteReader::expect_end)
}

fn put_total(out: &mut ByteWriter, durations: &DurationHistogram) {
    let count = u32::try_from(durations.count()).unwrap_or(u32::MAX);
    out.put_varint(count.into());
    put_weight(out, durations.weight(), count.into());
}

/// Reads the number and the weight of a cell's spans, as the first bucket of a histogram.
fn read_total(input: &mut ByteReader<'_>) -> Result<DurationBucket, Error> {
    let count = input.read_varint32()?;
    if count == 0 {
        return Err(input.corruption_error("a cell has no spans"));
    }
    Ok(DurationBucket {
        index: 0,
        count,
        weight: read_weight(input, count.into())?,
    })
}

pub(super) fn put_resources(out: &mut ByteWriter, resources: &ResourceGroups) {
    out.put_usize(resources.attributes().len());
    for key in resources.attributes() {
        out.put_length_prefixed(key.as_bytes());
    }
    out.put_usize(resources.len());
    for value in resources.codes().flat_map(|it| resources.values(it)) {
        out.put_byte(value.is_some().into());
        if let Some(text) = value {
            out.put_length_prefixed(text.as_bytes());
        }
    }
}

pub(super) fn read_resources(input: &mut ByteReader<'_>) -> Result<ResourceGroups, Error> {
    let attributes = input.read_list_length(1)?;
    let mut resources =
        ResourceGroups::new(input.read_list(attributes, |it| it.read_str().map(str::to_owned))?);
    for code in 0..input.read_list_length(attributes + 1)? {
        let values = input.read_list(attributes + 1, |input| match input.read_byte()? {
            0 => Ok(None),
            _ => input.read_str().map(Some),
        })?;
        if resources.intern(values) as usize != code {
            return Err(input.corruption_error("a resource group is listed twice"));
        }
    }
    Ok(resources)
}

/// Reads the kind, status and root flag of a key, and checks its codes. The key's minute is 0.
fn read_key(
    input: &mut ByteReader<'_>,
    rollup: &Rollup,
    resource: u32,
    name: u32,
) -> Result<SpanGroupKey, Error> {
    let [kind, status, is_root] = input.read_array()?;
    input.check_codes(&[resource], rollup.resources.len())?;
    input.check_codes(&[name], rollup.names.len())?;
    Ok(SpanGroupKey {
        resource,
        name,
        kind,
        status,
        is_root: is_root != 0,
        minute: 0,
    })
}

/// Returns `previous + difference`, and fails unless a cell of `minutes` can end then.
pub(super) fn add_minutes(
    input: &ByteReader<'_>,
    previous: u32,
    difference: u32,
    minutes: u32,
) -> Result<u32, Error> {
    previous
        .checked_add(difference)
        .filter(|minute| round_up_minute(*minute, minutes) == *minute)
        .ok_or_else(|| input.corruption_error("a minute is not the end of a cell"))
}

fn put_variances(out: &mut ByteWriter, variances: [f64; PEER_GROUPINGS]) {
    let mut previous = 0;
    for variance in variances {
        // Rounding up keeps the value an upper bound.
        let high = variance.to_bits().div_ceil(1 << DROPPED_BITS);
        out.put_varint(high ^ previous);
        previous = high;
    }
}

fn read_variances(input: &mut ByteReader<'_>) -> Result<Variances, Error> {
    let (mut variances, mut high) = ([0.0; PEER_GROUPINGS], 0_u64);
    for variance in &mut variances {
        high ^= u64::from(input.read_varint32()?);
        *variance = non_negative_float(input, high << DROPPED_BITS)?;
    }
    Ok(variances.into())
}

fn put_exemplar(out: &mut ByteWriter, exemplar: &SpanExemplar, key: &SpanGroupKey) {
    out.put_raw(&exemplar.trace.0);
    out.put_raw(&exemplar.span.0);
    out.put_varint(key.minute_end() - exemplar.start);
    out.put_varint(exemplar.duration);
}

fn read_exemplar(
    input: &mut ByteReader<'_>,
    key: &SpanGroupKey,
    minutes: u32,
) -> Result<SpanExemplar, Error> {
    let (trace, span) = (TraceId(input.read_array()?), SpanId(input.read_array()?));
    let (before, duration) = (input.read_varint()?, input.read_varint()?);
    match key.minute_end().checked_sub(before) {
        Some(start) if before < u64::from(minutes) * MINUTE && duration < (1 << MAX_POWER) => {
            Ok(SpanExemplar {
                trace,
                span,
                start,
                duration,
            })
        }
        _ => Err(input.corruption_error("an exemplar's start or duration is out of range")),
    }
}
