//! Encodes the *detail* part of a rollup: the duration histograms of its span groups by service and role, and its [`ServiceActivity`].

use takt_trace::rollup::{
    ActivityKey, ActivityKind, ActivityMeasures, DurationHistogram, NodeRoleDurations, Rollup,
    RollupDetailLevel, ServiceActivity, SpanGroupRollup, WeightedCount,
};
use takt_trace::services::{Node, NodeKind, NodeTable, SpanWorkKind};

use super::counts::{Series, add_minutes};
use super::frame::DETAIL;
use super::histogram::{put_histogram, put_weight, read_histogram, read_weight};
use super::{Cell, split_into_series};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::index::tables::{put_dict, read_dict};

/// Minimum encoded size of a service graph node. The `MIN_*_BYTES` constants validate a stored count before memory is allocated.
const MIN_NODE_BYTES: usize = 6;
const MIN_PART_BYTES: usize = 2 + 3;
const MIN_ENTRY_BYTES: usize = 6 + 3 + 1;

/// Writes the detail of a rollup whose sorted cells are `cells`.
pub(super) fn put_detail(out: &mut ByteWriter, activity: &ServiceActivity, cells: &[&Cell]) {
    let ServiceActivity {
        nodes,
        labels,
        entries,
    } = activity;
    put_nodes(out, nodes);
    put_dict(out, labels);
    for series in split_into_series(cells) {
        let (mut parts, mut previous) = (ByteWriter::default(), 0);
        for (key, cell) in series {
            parts.put_varint((key.minute - previous).into());
            previous = key.minute;
            parts.put_usize(cell.parts.len());
            for part in &cell.parts {
                parts.put_varint(part.node.into());
                parts.put_byte(part.role as u8);
                put_histogram(&mut parts, &part.durations);
            }
        }
        out.put_length_prefixed(&parts.0);
    }
    let mut entries = Vec::from_iter(entries);
    entries.sort_by_cached_key(|(key, _)| *key);
    out.put_usize(entries.len());
    let mut previous = 0;
    for (key, measures) in entries {
        out.put_varint((key.minute - previous).into());
        previous = key.minute;
        out.put_varint(key.resource.into());
        put_activity_kind(out, key.subject);
        put_measures(out, measures);
    }
}

/// Decodes the detail, and adds it to a rollup. `series` has each stored series, or `None` if it is not wanted. The rollup
/// has the cells of the wanted series, or no cells if its chunks were not read.
pub(super) fn read_detail<'a>(
    mut input: ByteReader<'_>,
    series: impl Iterator<Item = Option<&'a Series>>,
    rollup: &mut Rollup,
) -> Result<(), Error> {
    let (nodes, labels) = (read_nodes(&mut input)?, read_dict(&mut input)?);
    let (node_count, mut position) = (nodes.as_slice().len(), 0);
    for series in series {
        let mut parts = ByteReader::new(DETAIL.name, input.read_length_prefixed()?);
        let Some(&Series { mut key, cells, .. }) = series else {
            continue;
        };
        for _ in 0..cells {
            let difference = parts.read_varint32()?;
            key.minute = add_minutes(&parts, key.minute, difference, rollup.minutes)?;
            if position == rollup.cells.len() {
                rollup.cells.push((key, SpanGroupRollup::default()));
            }
            let cell = &mut rollup.cells[position].1;
            cell.parts = read_node_role_durations(&mut parts, node_count)?;
            cell.durations = DurationHistogram::default();
            position += 1;
        }
        parts.expect_end()?;
    }
    let (count, mut minute) = (input.read_list_length(MIN_ENTRY_BYTES)?, 0);
    let entries = input.read_list(count, |input| {
        let (difference, resource) = (input.read_varint32()?, input.read_varint32()?);
        minute = add_minutes(input, minute, difference, rollup.minutes)?;
        input.check_codes(&[resource], rollup.resources.len())?;
        let subject = read_activity_kind(input, node_count, labels.len())?;
        Ok((
            ActivityKey {
                minute,
                resource,
                subject,
            },
            read_measures(input)?,
        ))
    })?;
    input.expect_end()?;
    rollup.activity = ServiceActivity {
        nodes,
        labels,
        entries,
    };
    rollup.detail = RollupDetailLevel::Full;
    Ok(())
}

pub(super) fn put_nodes(out: &mut ByteWriter, nodes: &NodeTable) {
    out.put_usize(nodes.as_slice().len());
    for node in nodes.as_slice() {
        out.put_byte(node.kind as u8);
        for text in node.text_fields() {
            out.put_length_prefixed(text.as_bytes());
        }
    }
}

pub(super) fn read_nodes(input: &mut ByteReader<'_>) -> Result<NodeTable, Error> {
    let mut nodes = NodeTable::default();
    for code in 0..input.read_list_length(MIN_NODE_BYTES)? {
        let Some(&kind) = NodeKind::ALL.get(usize::from(input.read_byte()?)) else {
            return Err(input.corruption_error("a node has an unknown kind"));
        };
        let mut text = || input.read_str().map(str::to_owned);
        let node = Node {
            kind,
            name: text()?,
            namespace: text()?,
            environment: text()?,
            version: text()?,
            server: text()?,
        };
        if nodes.intern(&node) as usize != code {
            return Err(input.corruption_error("a node is listed twice"));
        }
    }
    Ok(nodes)
}

fn read_node_role_durations(
    input: &mut ByteReader<'_>,
    node_count: usize,
) -> Result<Vec<NodeRoleDurations>, Error> {
    let count = input.read_list_length(MIN_PART_BYTES)?;
    let parts = input.read_list(count, |input| {
        let (node, role) = (input.read_varint32()?, input.read_byte()?);
        let role = SpanWorkKind::ALL.get(usize::from(role));
        let Some(&role) = role.filter(|_| (node as usize) < node_count) else {
            return Err(
                input.corruption_error("a cell refers to a node or role that does not exist")
            );
        };
        let durations = read_histogram(input)?;
        Ok(NodeRoleDurations {
            node,
            role,
            durations,
        })
    })?;
    if parts.is_empty() || !parts.is_sorted_by(|a, b| (a.node, a.role) < (b.node, b.role)) {
        return Err(input.corruption_error("a cell has no parts, or they are not sorted"));
    }
    Ok(parts)
}

/// Writes an `ActivityKind` as a variant tag followed by three fields.
pub(super) fn put_activity_kind(out: &mut ByteWriter, subject: ActivityKind) {
    let numbers: [u32; 4] = match subject {
        ActivityKind::Calls {
            caller,
            callee,
            is_batch,
        } => [0, caller, callee, is_batch.into()],
        ActivityKind::QueueDelay { queue, consumer } => [1, queue, consumer, 0],
        ActivityKind::Address { peer, service } => [2, peer, service, 0],
        ActivityKind::Errors {
            service,
            operation,
            description,
        } => [3, service, operation, description],
        ActivityKind::Model { service, model } => [4, service, model, 0],
        ActivityKind::OwnTime { service, operation } => [5, service, operation, 0],
        ActivityKind::Spans { service, role } => [6, service, role as u32, 0],
    };
    for number in numbers {
        out.put_varint(number.into());
    }
}

pub(super) fn read_activity_kind(
    input: &mut ByteReader<'_>,
    nodes: usize,
    labels: usize,
) -> Result<ActivityKind, Error> {
    let mut number = || input.read_varint32();
    let subject = match [number()?, number()?, number()?, number()?] {
        [0, caller, callee, flag @ (0 | 1)] => ActivityKind::Calls {
            caller,
            callee,
            is_batch: flag == 1,
        },
        [1, queue, consumer, 0] => ActivityKind::QueueDelay { queue, consumer },
        [2, peer, service, 0] => ActivityKind::Address { peer, service },
        [3, service, operation, description] => ActivityKind::Errors {
            service,
            operation,
            description,
        },
        [4, service, model, 0] => ActivityKind::Model { service, model },
        [5, service, operation, 0] => ActivityKind::OwnTime { service, operation },
        [6, service, role @ 0..=2, 0] => ActivityKind::Spans {
            service,
            role: SpanWorkKind::ALL[role as usize],
        },
        _ => return Err(input.corruption_error("an entry has an unknown subject")),
    };
    // `check` changes a code only if it is out of range, so the mapped subject is equal only if all codes are valid.
    let check = |count: usize| move |code: u32| code ^ u32::from(code as usize >= count);
    match subject.map_codes(check(nodes), check(labels)) == subject {
        true => Ok(subject),
        false => {
            Err(input.corruption_error("an entry refers to a node or label that does not exist"))
        }
    }
}

/// Writes the duration histogram and the counters (`tallies`) of a service activity entry. Omits trailing counters that are zero.
pub(super) fn put_measures(out: &mut ByteWriter, measures: &ActivityMeasures) {
    put_histogram(out, &measures.durations);
    let last = measures.tallies.iter().rposition(|it| it.count > 0);
    let tallies = &measures.tallies[..last.map_or(0, |last| last + 1)];
    out.put_usize(tallies.len());
    for tally in tallies {
        out.put_varint(tally.count);
        put_weight(out, tally.weight, tally.count as f64);
    }
}

pub(super) fn read_measures(input: &mut ByteReader<'_>) -> Result<ActivityMeasures, Error> {
    let mut measures = ActivityMeasures {
        durations: read_histogram(input)?,
        ..ActivityMeasures::default()
    };
    let Some(tallies) = measures.tallies.get_mut(..input.read_list_length(2)?) else {
        return Err(input.corruption_error("an entry has too many tallies"));
    };
    for tally in tallies {
        let count = input.read_varint()?;
        let weight = read_weight(input, count as f64)?;
        *tally = WeightedCount { count, weight };
    }
    Ok(measures)
}
