//! Encodes the *counts* of a rollup: the list of series, and the histogram, variances and exemplar of each cell.

use std::ops::Range;

use takt_model::{SpanId, TraceId};
use takt_trace::rollup::{
    MAX_POWER, PEER_GROUPINGS, RESOLUTIONS, ResourceGroups, Rollup, RollupDetailLevel,
    RollupLayout, SpanGroupRollup, round_up_minute,
};
use takt_trace::span_groups::{MINUTE, SpanExemplar, SpanGroupKey};

use super::frame::COUNTS;
use super::histogram::{non_negative_float, put_histogram, read_histogram};
use super::{Cell, split_into_series};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::index::tables::{put_dict, read_dict};

/// Minimum encoded size of an entry in the list of series. Used to validate a stored count before allocating.
const MIN_SERIES_BYTES: usize = 8;
const MIN_EXEMPLAR_BYTES: usize = 26;
/// Number of low bits of an `f64` variance that are not stored. The remaining 20 bits of the mantissa are rounded up.
const DROPPED_BITS: u32 = 32;

/// Where the cells of a series are in the payload.
#[derive(Debug)]
pub(super) struct SeriesLocation {
    /// The key of the cells, with the minute 0.
    pub(super) key: SpanGroupKey,
    pub(super) cells: usize,
    measures: Range<usize>,
    exemplars: Range<usize>,
}

/// Returns the payload for the sorted `cells` of a rollup. Exemplars come last, because the rest compresses better without them.
pub(super) fn encode(rollup: &Rollup, cells: &[&Cell]) -> Vec<u8> {
    let [mut out, mut measures, mut exemplars] = std::array::from_fn(|_| ByteWriter::default());
    out.put_varint(rollup.minutes.into());
    put_resources(&mut out, &rollup.resources);
    put_dict(&mut out, &rollup.names);
    out.put_usize(split_into_series(cells).count());
    for series in split_into_series(cells) {
        let (before, mut previous) = ([measures.0.len(), exemplars.0.len()], 0);
        for (key, cell) in series {
            let is_sampled = cell.variances.iter().any(|it| *it > 0.0);
            measures.put_varint(u64::from(key.minute - previous) * 2 + u64::from(is_sampled));
            previous = key.minute;
            put_histogram(&mut measures, &cell.powers);
            if is_sampled {
                put_variances(&mut measures, cell.variances);
            }
            put_exemplar(&mut exemplars, &cell.exemplar, key);
        }
        let key = series[0].0;
        out.put_varint(key.resource.into());
        out.put_varint(key.name.into());
        out.put_raw(&[key.kind, key.status, key.is_root.into()]);
        out.put_usize(series.len());
        out.put_usize(measures.0.len() - before[0]);
        out.put_usize(exemplars.0.len() - before[1]);
    }
    [out.0, measures.0, exemplars.0].concat()
}

/// Returns the rollup without its cells, and the location of each series.
pub(super) fn read_series_list(payload: &[u8]) -> Result<(Rollup, Vec<SeriesLocation>), Error> {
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
    let count = input.read_list_length(MIN_SERIES_BYTES)?;
    let listed = input.read_list(count, |input| {
        let (resource, name) = (input.read_varint32()?, input.read_varint32()?);
        let key = read_key(input, &rollup, resource, name)?;
        let cells = input.read_list_length(1)?;
        let (measures, exemplars) = (input.read_list_length(1)?, input.read_list_length(1)?);
        match (1..=exemplars / MIN_EXEMPLAR_BYTES).contains(&cells) {
            true => Ok((key, cells, measures, exemplars)),
            false => Err(input.corruption_error("a series has no cells or too many")),
        }
    })?;
    let mut next_range = |length: usize| {
        let start = payload.len() - input.remaining();
        input.read_raw(length).map(|_| start..start + length)
    };
    let measures = listed
        .iter()
        .map(|it| next_range(it.2))
        .collect::<Result<Vec<_>, _>>()?;
    let series = listed
        .into_iter()
        .zip(measures)
        .map(|((key, cells, _, exemplars), measures)| {
            let exemplars = next_range(exemplars)?;
            Ok(SeriesLocation {
                key,
                cells,
                measures,
                exemplars,
            })
        });
    let series = series.collect::<Result<_, Error>>()?;
    input.expect_end()?;
    Ok((rollup, series))
}

/// Appends the cells of a series to `rollup`.
pub(super) fn read_cells(
    payload: &[u8],
    series: &SeriesLocation,
    rollup: &mut Rollup,
) -> Result<(), Error> {
    let [mut measures, mut exemplars] = [&series.measures, &series.exemplars]
        .map(|it| ByteReader::new(COUNTS.name, &payload[it.clone()]));
    let mut key = series.key;
    for _ in 0..series.cells {
        let header = measures.read_varint32()?;
        key.minute = add_minutes(&measures, key.minute, header / 2, rollup.minutes)?;
        let cell = SpanGroupRollup {
            powers: read_histogram(&mut measures, MAX_POWER)?,
            parts: Vec::new(),
            variances: match header % 2 {
                0 => [0.0; PEER_GROUPINGS],
                _ => read_variances(&mut measures)?,
            },
            exemplar: read_exemplar(&mut exemplars, &key, rollup.minutes)?,
        };
        rollup.cells.push((key, cell));
    }
    measures.expect_end()?;
    exemplars.expect_end()
}

fn put_resources(out: &mut ByteWriter, resources: &ResourceGroups) {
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

fn read_resources(input: &mut ByteReader<'_>) -> Result<ResourceGroups, Error> {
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
pub(super) fn read_key(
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

pub(super) fn read_variances(input: &mut ByteReader<'_>) -> Result<[f64; PEER_GROUPINGS], Error> {
    let (mut variances, mut high) = ([0.0; PEER_GROUPINGS], 0_u64);
    for variance in &mut variances {
        high ^= u64::from(input.read_varint32()?);
        *variance = non_negative_float(input, high << DROPPED_BITS)?;
    }
    Ok(variances)
}

fn put_exemplar(out: &mut ByteWriter, exemplar: &SpanExemplar, key: &SpanGroupKey) {
    out.put_raw(&exemplar.trace.0);
    out.put_raw(&exemplar.span.0);
    out.put_varint(key.minute_end() - exemplar.start);
    out.put_varint(exemplar.duration);
}

pub(super) fn read_exemplar(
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
