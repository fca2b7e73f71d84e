//! Computes the rollup of span columns.

use hashbrown::HashMap;
use takt_policy::trace_state;

use super::activity_builder::ActivityBuilder;
use super::histogram::HistogramsBuilder;
use super::merge::KeyImporter;
use super::{
    PEER_GROUPINGS, ResourceGroups, Rollup, RollupDetailLevel, RollupLayout, ServiceActivity,
    SpanGroupRollup, durations_for_node_role, fine_bucket_index, layout,
    span_variance_contribution,
};
use crate::services::ServiceModel;
use crate::span_groups::{MINUTE, SERVICE, SpanExemplar, SpanGroupKey, exemplar_trace_rank};
use crate::{Dict, NO_ROW, SpanColumns, ValueRef};

/// How far the number of service map nodes and labels in a rollup may exceed `max_cells`. Beyond that, the rollup drops
/// its optional data for service reports.
const EXTRA_NODES: usize = 1024;

/// Returns whether a rollup can count the span at `row`: its service name must be a string or absent, and its start
/// time must not overflow when rounded up to a minute. Otherwise [`Rollup::from_spans`] returns `None`.
#[must_use]
pub fn can_count_in_rollup(spans: &SpanColumns, row: u32) -> bool {
    is_countable_resource(spans, spans.resource[row as usize])
        && is_countable_start(spans.start[row as usize])
}

/// Returns whether a rollup [can count](can_count_in_rollup) all spans.
#[must_use]
pub fn can_count_all_in_rollup(spans: &SpanColumns) -> bool {
    let mut resources = (0..).take(spans.resources.service.len());
    resources.all(|resource| is_countable_resource(spans, resource))
        && spans.start.iter().all(|start| is_countable_start(*start))
}

fn is_countable_resource(spans: &SpanColumns, resource: u32) -> bool {
    let service = spans.resources.attrs.get(resource, SERVICE);
    matches!(service, None | Some(ValueRef::String(_)))
}

fn is_countable_start(start: u64) -> bool {
    start.checked_next_multiple_of(MINUTE).is_some()
}

impl Rollup {
    /// Counts the spans of fully decoded columns. The rows may be in any order, and `parent` may be unresolved.
    ///
    /// The rollup has the finest resolution at which the spans form at most `max_cells` cells, not counting the division
    /// by `attributes`. It leaves out attributes whose values are too many, too long or not strings. It leaves out the
    /// optional data for service reports if that would be very large, for example for a crawler that calls many hosts.
    ///
    /// Returns `None` if there are too many cells at every resolution, or if a span is not [countable](can_count_in_rollup).
    #[must_use]
    pub fn from_spans(
        columns: &SpanColumns,
        attributes: &[String],
        max_cells: usize,
    ) -> Option<Self> {
        if !can_count_all_in_rollup(columns) {
            return None;
        }
        let model = ServiceModel::new(columns);
        Self::from_selected_spans(columns, &model, attributes, max_cells, |_| true)
    }

    /// Like [`from_spans`](Self::from_spans), but counts only the rows for which `is_selected` is
    /// true. `model` must be that of all rows, because a span's role depends on its parent and
    /// children.
    #[must_use]
    pub fn from_selected_spans(
        columns: &SpanColumns,
        model: &ServiceModel<'_>,
        attributes: &[String],
        max_cells: usize,
        is_selected: impl Fn(u32) -> bool,
    ) -> Option<Self> {
        let (resources, groups) = ResourceGroups::from_resources(columns, attributes)?;
        let (keys, key_of_row) = distinct_keys(columns, &groups, is_selected)?;
        let layout = layout::finest_layout(&keys, &resources, max_cells)?;
        let mut builder = RollupBuilder::new(columns, layout, &resources, &keys, key_of_row);
        builder.count_spans(model);
        if !builder.weights.is_empty() {
            builder.sum_variances();
        }
        // The keys alone stay in the processor's cache, but the cells would not.
        let cell_keys = Vec::from_iter(builder.rollup.cells.iter().map(|(key, _)| *key));
        let mut activity = ActivityBuilder::new(model, columns, |row: u32| {
            let key = cell_keys.get(builder.cell_of_row[row as usize] as usize)?;
            Some((*key, builder.weight(row as usize)))
        });
        activity.count_own_times();
        let activity = activity.finish();
        let texts = activity.nodes.as_slice().len() + activity.labels.len();
        let mut rollup = Self {
            activity,
            ..builder.rollup
        };
        if texts > max_cells.saturating_add(EXTRA_NODES) {
            rollup.drop_detail();
        }
        Some(rollup)
    }

    /// Computes the *service summary* of the selected spans: a rollup by minute without attributes,
    /// cells or own times. It counts spans [by service and role](super::ActivityKind::Spans), so
    /// its size hardly depends on the number of span names.
    ///
    /// Returns `None` if a span is not [countable](can_count_in_rollup).
    #[must_use]
    pub fn summarize_services(
        columns: &SpanColumns,
        model: &ServiceModel<'_>,
        is_selected: impl Fn(u32) -> bool,
    ) -> Option<Self> {
        let (resources, groups) = ResourceGroups::from_resources(columns, &[])?;
        if !columns.start.iter().all(|start| is_countable_start(*start)) {
            return None;
        }

        let weights = row_weights(columns);
        let mut activity = ActivityBuilder::new(model, columns, |row: u32| {
            let key = SpanGroupKey::from_row(columns, row as usize, &groups)?;
            let weight = weights.get(row as usize).copied().unwrap_or(1.0);
            is_selected(row).then_some((key, weight))
        });
        activity.count_spans();
        Some(Self::from_service_summary(resources, activity.finish()))
    }

    /// Assembles a [service summary](Self::summarize_services) from its parts.
    #[must_use]
    pub fn from_service_summary(resources: ResourceGroups, activity: ServiceActivity) -> Self {
        // The rows that stand for the resource groups refer to the first name.
        let mut names = Dict::default();
        names.intern(b"");
        Self {
            minutes: 1,
            resources,
            names,
            cells: Vec::new(),
            activity,
            detail: RollupDetailLevel::Full,
        }
    }
}

/// Returns the distinct keys of the selected spans, by minute and with all attributes. Also returns the position of each
/// row's key, or [`NO_ROW`] if the row is not selected. Returns `None` if a span's start time is out of range.
fn distinct_keys(
    columns: &SpanColumns,
    groups: &[u32],
    is_selected: impl Fn(u32) -> bool,
) -> Option<(Vec<SpanGroupKey>, Vec<u32>)> {
    let (mut keys, mut key_of_row) = (Vec::new(), vec![NO_ROW; columns.len()]);
    let mut positions = HashMap::<SpanGroupKey, u32>::new();
    for row in (0..).take(columns.len()).filter(|row| is_selected(*row)) {
        let key = SpanGroupKey::from_row(columns, row as usize, groups)?;
        let next = u32::try_from(keys.len()).ok()?;
        key_of_row[row as usize] = *positions.entry(key).or_insert_with(|| {
            keys.push(key);
            next
        });
    }
    Some((keys, key_of_row))
}

struct RollupBuilder<'a> {
    columns: &'a SpanColumns,
    /// The sample weight of each row. Empty if all weights are 1.
    weights: Vec<f64>,
    rollup: Rollup,
    /// An index into the rollup's cells for each row, or [`NO_ROW`] if the row is not selected.
    cell_of_row: Vec<u32>,
}

impl<'a> RollupBuilder<'a> {
    /// Creates the empty cells that the result of [`distinct_keys`] has in `layout`.
    fn new(
        columns: &'a SpanColumns,
        layout: RollupLayout,
        resources: &ResourceGroups,
        keys: &[SpanGroupKey],
        mut key_of_row: Vec<u32>,
    ) -> Self {
        let mut rollup = Rollup::empty(layout);
        let mut importer = KeyImporter::new(resources, &columns.names, &rollup);
        let mut positions = HashMap::with_capacity(keys.len());
        let cell_of_key = Vec::from_iter(keys.iter().map(|key| {
            let key = importer.import(*key, &mut rollup);
            *positions.entry(key).or_insert_with(|| {
                rollup.cells.push((key, SpanGroupRollup::default()));
                u32::try_from(rollup.cells.len() - 1).expect("there are no more cells than keys")
            })
        }));
        for position in key_of_row.iter_mut().filter(|it| **it != NO_ROW) {
            *position = cell_of_key[*position as usize];
        }
        Self {
            columns,
            weights: row_weights(columns),
            rollup,
            cell_of_row: key_of_row,
        }
    }

    fn weight(&self, row: usize) -> f64 {
        self.weights.get(row).copied().unwrap_or(1.0)
    }

    /// Adds each selected span to the histograms of its cell, and chooses the exemplars.
    fn count_spans(&mut self, model: &ServiceModel<'_>) {
        let columns = self.columns;
        let ranks = Vec::from_iter(columns.traces.id.iter().copied().map(exemplar_trace_rank));
        let mut lowest_ranks = vec![None; self.rollup.cells.len()];
        let mut parts = HistogramsBuilder::with_capacity(columns.len());
        for (row, at) in self
            .cell_of_row
            .iter()
            .enumerate()
            .filter(|it| *it.1 != NO_ROW)
        {
            let node = model.service_node(u32::try_from(row).expect("rows have 32 bits"));
            let bucket = fine_bucket_index(columns.duration[row]);
            parts.record((*at, node, model.role(row)), bucket, self.weight(row));
            let cell = &mut self.rollup.cells[*at as usize].1;
            let (rank, lowest) = (
                ranks[columns.trace[row] as usize],
                &mut lowest_ranks[*at as usize],
            );
            if lowest.is_none_or(|lowest| rank < lowest) {
                (*lowest, cell.exemplar) = (Some(rank), SpanExemplar::from_row(columns, row));
            } else if *lowest == Some(rank) {
                cell.exemplar
                    .keep_lower_rank(SpanExemplar::from_row(columns, row));
            }
        }
        for ((at, node, role), durations) in parts.finish() {
            let cell = &mut self.rollup.cells[at as usize].1;
            *durations_for_node_role(&mut cell.parts, node, role) = durations;
        }
    }

    /// Computes [`SpanGroupRollup::variances`], one trace at a time.
    fn sum_variances(&mut self) {
        // Number the groups of `variance_group_keys`, so that counting their spans needs only an array.
        let mut numbers = HashMap::<(usize, (u32, u32)), usize>::new();
        let mut groups_of_cell: Vec<[usize; PEER_GROUPINGS]> =
            Vec::with_capacity(self.rollup.cells.len());
        for (key, _) in &self.rollup.cells {
            let groups = self.rollup.variance_group_keys(key);
            groups_of_cell.push(std::array::from_fn(|grouping| {
                let next = numbers.len();
                *numbers.entry((grouping, groups[grouping])).or_insert(next)
            }));
        }
        let mut sizes = vec![0_u32; numbers.len()];
        // The cell and the weight of each span of the current trace.
        let mut spans: Vec<(usize, f64)> = Vec::new();
        for trace in (0..).take(self.columns.traces.len()) {
            let rows = self.columns.trace_rows(trace).map(|row| row as usize);
            let rows = rows.filter(|row| self.cell_of_row[*row] != NO_ROW);
            spans.clear();
            spans.extend(rows.map(|row| (self.cell_of_row[row] as usize, self.weights[row])));
            if spans.iter().all(|(_, weight)| *weight <= 1.0) {
                continue;
            }
            for (cell, _) in &spans {
                for group in groups_of_cell[*cell] {
                    sizes[group] += 1;
                }
            }
            for (cell, weight) in &spans {
                let groups = groups_of_cell[*cell];
                let amounts = groups.map(|group| span_variance_contribution(*weight, sizes[group]));
                self.rollup.cells[*cell].1.variances.add(amounts);
            }
            for (cell, _) in &spans {
                for group in groups_of_cell[*cell] {
                    sizes[group] = 0;
                }
            }
        }
    }
}

/// Returns the sample weight of each row, or an empty list if all weights are 1.
fn row_weights(columns: &SpanColumns) -> Vec<f64> {
    let states = &columns.trace_states;
    let by_state: Vec<f64> = (0..)
        .take(states.len())
        .map(|code| trace_state::span_weight(states.text(code)))
        .collect();
    if by_state.iter().all(|weight| *weight == 1.0) {
        return Vec::new();
    }
    let mut weights = vec![1.0; columns.len()];
    for (row, state) in columns.trace_state.iter() {
        weights[row as usize] = by_state[state as usize];
    }
    weights
}
