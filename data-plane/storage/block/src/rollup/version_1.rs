//! Decodes the rollups that release 613eef3b wrote. They have cells of one minute, and no attribute but the service name.

use takt_trace::rollup::{
    MAX_FINE, MAX_POWER, NodeRoleDurations, PEER_GROUPINGS, Rollup, RollupDetailLevel,
    RollupLayout, SpanGroupRollup,
};
use takt_trace::services::SpanWorkKind;

use super::counts::{add_minutes, read_exemplar, read_key, read_variances};
use super::frame::COUNTS;
use super::histogram::read_histogram;
use crate::Error;
use crate::codec::ByteReader;
use crate::index::tables::read_dict;

/// Minimum encoded size of a cell (a key, one bucket and one exemplar). Used to validate a stored cell count before allocating.
const MIN_CELL_BYTES: usize = 6 + 3 + 27;

pub(super) fn read_counts(payload: &[u8]) -> Result<Rollup, Error> {
    let mut input = ByteReader::new(COUNTS.name, payload);
    let mut rollup = Rollup::empty(RollupLayout {
        minutes: 1,
        attributes: Vec::new(),
    });
    // A cell refers to its service by the code plus 1, or by 0 if it has none.
    let services = read_dict(&mut input)?;
    rollup.resources.intern([None]);
    for code in (0..).take(services.len()) {
        rollup.resources.intern([Some(services.text(code))]);
    }
    (rollup.names, rollup.detail) = (read_dict(&mut input)?, RollupDetailLevel::None);
    let (count, mut minute) = (input.read_list_length(MIN_CELL_BYTES)?, 0);
    rollup.cells = input.read_list(count, |input| {
        let (service, name, difference) = (
            input.read_varint32()?,
            input.read_varint32()?,
            input.read_varint32()?,
        );
        let mut key = read_key(input, &rollup, service, name)?;
        minute = add_minutes(input, minute, difference, 1)?;
        key.minute = minute;
        let powers = read_histogram(input, MAX_POWER)?;
        Ok((
            key,
            SpanGroupRollup {
                powers,
                ..SpanGroupRollup::default()
            },
        ))
    })?;
    let mut rest = rollup.cells.iter_mut();
    for _ in 0..input.read_list_length(1 + PEER_GROUPINGS)? {
        let Some((_, cell)) = rest.nth(input.read_varint32()? as usize) else {
            return Err(input.corruption_error("a variance refers to a cell that does not exist"));
        };
        cell.variances = read_variances(&mut input)?;
    }
    for (key, cell) in &mut rollup.cells {
        let count = input.read_varint()?;
        if !(1..=2).contains(&count) {
            return Err(input.corruption_error("a cell has no exemplars or too many"));
        }
        // The first exemplar has the lower rank.
        cell.exemplar = read_exemplar(&mut input, key, 1)?;
        if count == 2 {
            read_exemplar(&mut input, key, 1)?;
        }
    }
    input.expect_end()?;
    Ok(rollup)
}

/// Reads the histograms of the detail. Ignores its service graph edges, which version 2 counts differently.
pub(super) fn read_detail(input: &mut ByteReader<'_>, rollup: &mut Rollup) -> Result<(), Error> {
    for (_, cell) in &mut rollup.cells {
        cell.parts = vec![NodeRoleDurations {
            node: 0,
            role: SpanWorkKind::Other,
            durations: read_histogram(input, MAX_FINE)?,
        }];
    }
    rollup.detail = RollupDetailLevel::Durations;
    Ok(())
}
