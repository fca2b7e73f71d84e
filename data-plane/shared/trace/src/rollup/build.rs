//! Computes the rollup of span columns.

use hashbrown::HashMap;
use takt_policy::trace_state;

use super::{
    NodeRoleDurations, PEER_GROUPINGS, Rollup, ServiceActivity, SpanGroupRollup,
    durations_for_node_role, span_group_sort_key, span_variance_contribution, variance_group_keys,
};
use crate::services::ServiceModel;
use crate::span_groups::{
    self, MINUTE, SERVICE, SpanExemplar, SpanGroupKey, exemplar_trace_rank, offer_exemplar,
};
use crate::{NO_ROW, SpanColumns, ValueRef};

/// How far the number of service map nodes and labels in a rollup may exceed `max_cells`. Beyond that, the rollup drops
/// its optional data for service reports.
const EXTRA_NODES: usize = 1024;

/// Returns whether a rollup can count the span at `row`: its service name must be a string or absent, and its start
/// time must not overflow when rounded up to a minute. Otherwise [`Rollup::from_spans`] returns `None`.
#[must_use]
pub fn can_count_in_rollup(spans: &SpanColumns, row: u32) -> bool {
    let service = spans
        .resources
        .attrs
        .get(spans.resource[row as usize], SERVICE);
    matches!(service, None | Some(ValueRef::String(_)))
        && spans.start[row as usize]
            .checked_next_multiple_of(MINUTE)
            .is_some()
}

impl Rollup {
    /// Counts the spans of fully decoded columns. The rows may be in any order, and `parent` may be unresolved.
    ///
    /// Returns `None` if the spans form more than `max_cells` groups, or if a span is not
    /// [countable](can_count_in_rollup). Leaves out the optional data for service reports if that data would be very
    /// large, for example for a crawler that calls many hosts.
    #[must_use]
    pub fn from_spans(columns: &SpanColumns, max_cells: usize) -> Option<Self> {
        Self::from_selected_spans(columns, max_cells, |_| true)
    }

    /// Like [`from_spans`](Self::from_spans), but counts only the rows for which `is_selected` is true. The service
    /// model still reads all rows, because a span's role depends on its parent and children.
    #[must_use]
    pub fn from_selected_spans(
        columns: &SpanColumns,
        max_cells: usize,
        is_selected: impl Fn(u32) -> bool,
    ) -> Option<Self> {
        let (services, of_resources) = span_groups::service_codes(columns)?;
        let model = ServiceModel::new(columns);
        let mut builder = RollupBuilder {
            columns,
            services: of_resources,
            weights: row_weights(columns),
            cells: Vec::new(),
            cell_of_row: vec![NO_ROW; columns.len()],
        };
        builder.count_spans(&model, max_cells, &is_selected)?;
        if !builder.weights.is_empty() {
            builder.sum_variances();
        }
        let weight = |row: u32| is_selected(row).then(|| builder.weight(row as usize));
        let mut rollup = Self {
            activity: ServiceActivity::from_model(model, columns, weight),
            ..Self::default()
        };

        // Importing the keys leaves out the services and names that no span uses.
        rollup.cells.reserve_exact(builder.cells.len());
        for cell in builder.cells {
            let key = rollup.intern_group_key(cell.key, &services, &columns.names);
            rollup.cells.push((key, cell.finish(columns)));
        }
        rollup
            .cells
            .sort_unstable_by_key(|it| span_group_sort_key(it.0));
        let ServiceActivity { nodes, labels, .. } = &rollup.activity;
        if nodes.as_slice().len() + labels.len() > max_cells.saturating_add(EXTRA_NODES) {
            rollup.drop_detail();
        }
        Some(rollup)
    }
}

struct RollupBuilder<'a> {
    columns: &'a SpanColumns,
    /// The value of [`SpanGroupKey::service`] for each resource.
    services: Vec<u32>,
    /// The sample weight of each row. Empty if all weights are 1.
    weights: Vec<f64>,
    /// The span groups, in the order in which their first spans appear in `columns`.
    cells: Vec<SpanGroupBuilder>,
    /// An index into `cells` for each row, or [`NO_ROW`] if the row is not selected.
    cell_of_row: Vec<u32>,
}

struct SpanGroupBuilder {
    key: SpanGroupKey,
    parts: Vec<NodeRoleDurations>,
    variances: [f64; PEER_GROUPINGS],
    exemplars: Vec<SpanExemplar>,
}

impl RollupBuilder<'_> {
    fn weight(&self, row: usize) -> f64 {
        self.weights.get(row).copied().unwrap_or(1.0)
    }

    /// Adds each selected span to the histogram and the examples of its group. Returns `None` if there are more than
    /// `max_cells` groups, or if a span's start time is out of range.
    fn count_spans(
        &mut self,
        model: &ServiceModel<'_>,
        max_cells: usize,
        is_selected: impl Fn(u32) -> bool,
    ) -> Option<()> {
        let columns = self.columns;
        let ranks: Vec<u64> = columns
            .traces
            .id
            .iter()
            .copied()
            .map(exemplar_trace_rank)
            .collect();
        let order = |trace: u32| (ranks[trace as usize], columns.traces.id[trace as usize]);
        let mut by_key = HashMap::<SpanGroupKey, u32>::new();
        // A span usually belongs to the same cell as the previous span with its name, which saves the hash lookup.
        let mut last_by_name = vec![u32::MAX; columns.names.len()];
        for row in (0..).take(columns.len()).filter(|row| is_selected(*row)) {
            let row = row as usize;
            let key = SpanGroupKey::from_row(columns, row, &self.services)?;
            let at = &mut last_by_name[key.name as usize];
            let last = self.cells.get(*at as usize);
            if last.is_none_or(|cell| cell.key != key) {
                let next = u32::try_from(self.cells.len()).ok()?;
                *at = *by_key.entry(key).or_insert(next);
                if by_key.len() > max_cells {
                    return None;
                }
                if *at == next {
                    self.cells.push(SpanGroupBuilder::new(key));
                }
            }
            let (span, weight) = (SpanExemplar::from_row(columns, row), self.weight(row));
            let cell = &mut self.cells[*at as usize];
            let node = model.resource_nodes[columns.resource[row] as usize];
            durations_for_node_role(&mut cell.parts, node, model.roles[row])
                .record(span.duration, weight);
            offer_exemplar(&mut cell.exemplars, span, order);
            self.cell_of_row[row] = *at;
        }
        Some(())
    }

    /// Computes [`SpanGroupRollup::variances`], one trace at a time.
    fn sum_variances(&mut self) {
        // Number the groups of `variance_group_keys`, so that counting their spans needs only an array.
        let mut numbers = HashMap::<(usize, (u32, u32)), usize>::new();
        let mut groups_of_cell: Vec<[usize; PEER_GROUPINGS]> = Vec::with_capacity(self.cells.len());
        for cell in &self.cells {
            let groups = variance_group_keys(&cell.key);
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
                let sums = self.cells[*cell].variances.iter_mut();
                for (sum, group) in sums.zip(groups_of_cell[*cell]) {
                    *sum += span_variance_contribution(*weight, sizes[group]);
                }
            }
            for (cell, _) in &spans {
                for group in groups_of_cell[*cell] {
                    sizes[group] = 0;
                }
            }
        }
    }
}

impl SpanGroupBuilder {
    fn new(key: SpanGroupKey) -> Self {
        Self {
            key,
            parts: Vec::new(),
            variances: [0.0; PEER_GROUPINGS],
            exemplars: Vec::new(),
        }
    }

    fn finish(mut self, columns: &SpanColumns) -> SpanGroupRollup {
        let with_id = |it: &SpanExemplar| it.with_trace(columns.traces.id[it.trace as usize]);
        for part in &mut self.parts {
            part.durations.buckets.shrink_to_fit();
        }
        let mut cell = SpanGroupRollup {
            parts: self.parts,
            variances: self.variances,
            exemplars: self.exemplars.iter().map(with_id).collect(),
            ..SpanGroupRollup::default()
        };
        cell.powers = cell.fine_duration_histogram().to_powers_of_two();
        cell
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
