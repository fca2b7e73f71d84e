//! Adds up rollups, and regroups them into coarser layouts.

use hashbrown::HashMap;

use super::{
    ActivityKey, ActivityMeasures, ResourceGroups, Rollup, RollupDetailLevel, RollupLayout,
    SpanGroupRollup, durations_for_node_role, round_up_minute,
};
use crate::Dict;
use crate::span_groups::SpanGroupKey;

/// The sum of several rollups that cover different traces.
#[derive(Debug)]
pub struct RollupMerger {
    sum: Rollup,
    /// The position of each cell in `sum`.
    cells: HashMap<SpanGroupKey, u32>,
    /// The position of each activity entry in `sum`.
    entries: HashMap<ActivityKey, u32>,
}

impl RollupMerger {
    #[must_use]
    pub fn new(layout: RollupLayout) -> Self {
        Self {
            sum: Rollup::empty(layout),
            cells: HashMap::new(),
            entries: HashMap::new(),
        }
    }

    #[must_use]
    pub fn sum(&self) -> &Rollup {
        &self.sum
    }

    /// Returns the bytes that the merger has allocated on the heap.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.sum.memory() + self.cells.allocation_size() + self.entries.allocation_size()
    }

    /// Removes the optional data for service reports, and adds none from now on.
    pub fn drop_detail(&mut self) {
        self.sum.drop_detail();
        self.entries = HashMap::new();
    }

    /// Regroups the sum without the attributes that are not in `attributes`.
    pub fn retain_attributes(&mut self, attributes: &[String]) {
        let mut layout = self.sum.layout();
        layout.attributes.retain(|it| attributes.contains(it));
        if layout.attributes != self.sum.resources.attributes() {
            let finer = std::mem::replace(self, Self::new(layout));
            self.add(&finer.sum);
        }
    }

    /// Adds the counts of `other`. The sum loses the attributes that `other` lacks, and loses its optional data for service
    /// reports unless `other` has [all of it](RollupDetailLevel::Full).
    ///
    /// # Panics
    /// If `other` has a coarser resolution than the sum.
    pub fn add(&mut self, other: &Rollup) {
        assert!(self.sum.minutes.is_multiple_of(other.minutes));
        self.retain_attributes(other.resources.attributes());
        if other.detail != RollupDetailLevel::Full {
            self.drop_detail();
        }
        let mut importer = KeyImporter::new(&other.resources, &other.names, &self.sum);
        let has_detail = self.sum.detail == RollupDetailLevel::Full;
        let nodes = has_detail.then(|| self.add_activity(other, &mut importer));
        for (key, cell) in &other.cells {
            let key = importer.import(*key, &mut self.sum);
            let cells = &mut self.sum.cells;
            let at = *self.cells.entry(key).or_insert_with(|| {
                let empty = SpanGroupRollup {
                    exemplar: cell.exemplar,
                    ..SpanGroupRollup::default()
                };
                push_compactly(cells, (key, empty))
            });
            add_cell(&mut cells[at as usize].1, cell, nodes.as_deref());
        }
    }

    /// Adds the activity of `other`. Returns the sum's code for each of its nodes.
    fn add_activity(&mut self, other: &Rollup, importer: &mut KeyImporter<'_>) -> Vec<u32> {
        let (sum, other) = (&mut self.sum, &other.activity);
        let nodes = Vec::from_iter(
            other
                .nodes
                .as_slice()
                .iter()
                .map(|it| sum.activity.nodes.intern(it)),
        );
        let labels = Vec::from_iter(other.labels.iter().map(|it| sum.activity.labels.intern(it)));
        for (key, measures) in &other.entries {
            let key = ActivityKey {
                minute: round_up_minute(key.minute, sum.minutes),
                resource: importer.import_resource(key.resource, &mut sum.resources),
                subject: key
                    .subject
                    .map_codes(|it| nodes[it as usize], |it| labels[it as usize]),
            };
            let entries = &mut sum.activity.entries;
            let insert = || push_compactly(entries, (key, ActivityMeasures::default()));
            let at = *self.entries.entry(key).or_insert_with(insert);
            entries[at as usize].1.merge(measures);
        }
        nodes
    }
}

/// Appends an item, and returns its position. A full list grows by only an eighth, because its
/// unused capacity counts against the memory limit of a rollup.
fn push_compactly<T>(list: &mut Vec<T>, item: T) -> u32 {
    let position = list.len();
    if position == list.capacity() {
        list.reserve_exact(position / 8 + 16);
    }
    list.push(item);
    u32::try_from(position).expect("a rollup has fewer than 2^32 cells and entries")
}

/// Adds the measures of `other` to `sum`. `nodes` translates the node codes of `other`. Without it, the sum has no parts.
fn add_cell(sum: &mut SpanGroupRollup, other: &SpanGroupRollup, nodes: Option<&[u32]>) {
    if let Some(nodes) = nodes {
        for part in &other.parts {
            durations_for_node_role(&mut sum.parts, nodes[part.node as usize], part.role)
                .merge(&part.durations);
        }
    } else {
        sum.durations.merge(&other.all_durations());
    }
    sum.variances.add(other.variances.to_array());
    sum.exemplar.keep_lower_rank(other.exemplar);
}

/// Translates keys into the layout and the codes of another rollup. It copies only the texts that these keys use, so that a
/// rollup reveals nothing about spans that it does not count.
pub(super) struct KeyImporter<'a> {
    resources: &'a ResourceGroups,
    names: &'a Dict,
    /// The positions in `resources` of the values that the target has.
    positions: Vec<usize>,
    resource_codes: Vec<Option<u32>>,
    name_codes: Vec<Option<u32>>,
}

impl<'a> KeyImporter<'a> {
    /// Prepares to import keys whose codes refer to `resources` and `names`.
    pub(super) fn new(resources: &'a ResourceGroups, names: &'a Dict, target: &Rollup) -> Self {
        Self {
            resources,
            names,
            positions: resources.positions(target.resources.attributes()),
            resource_codes: vec![None; resources.len()],
            name_codes: vec![None; names.len()],
        }
    }

    pub(super) fn import(&mut self, key: SpanGroupKey, target: &mut Rollup) -> SpanGroupKey {
        let intern_name = || target.names.intern(self.names.get(key.name));
        SpanGroupKey {
            name: *self.name_codes[key.name as usize].get_or_insert_with(intern_name),
            resource: self.import_resource(key.resource, &mut target.resources),
            minute: round_up_minute(key.minute, target.minutes),
            ..key
        }
    }

    fn import_resource(&mut self, group: u32, target: &mut ResourceGroups) -> u32 {
        let values = self
            .positions
            .iter()
            .map(|it| self.resources.value(group, *it));
        *self.resource_codes[group as usize].get_or_insert_with(|| target.intern(values))
    }
}
