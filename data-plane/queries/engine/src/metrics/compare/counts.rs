//! The counts of `compare()`, stored as columns.
//!
//! An attribute can have a new value on every span, so nothing here allocates per value. An
//! attribute that exceeds its limit of values keeps the frequent ones, and records how much a count
//! can have lost. Its totals stay exact.

use takt_trace::{Dict, NO_ROW, Value};

use super::SIDES;
use super::key::{SortableValueKey, ValueTypeTag, encode};
use crate::metrics::partial::{GroupStepValues, MetricsGroup, PartialMetricsLimits, merge_sorted};

/// For ranking: the number of values of an attribute above which one row group drops the rare ones.
const MAX_COUNTED_VALUES: usize = 256;
/// For ranking: the fraction of a row group's spans below which a value is rare.
const RARE_IN_ROW_GROUP: f64 = 1.0 / 1024.0;
/// For ranking: the number of values of an attribute above which merged counts drop the rare ones.
const MAX_MERGED_VALUES: usize = 16_384;
/// For ranking: the fraction of the merged spans below which a value is rare.
const RARE_WHEN_MERGED: f64 = 1.0 / 4096.0;

/// Ratio of an attribute's limit of values to the number that each side keeps when the limit is
/// exceeded. The two sides keep at most half of the limit, which leaves capacity for new values.
pub(in crate::metrics) const LIMIT_PER_KEPT_VALUE: usize = 4;

/// How often each value of each attribute occurs in the selection and in the baseline.
#[derive(Debug, Clone, Default)]
pub struct ComparisonCounts {
    /// Sorted by name.
    attributes: Vec<AttributeCounts>,
}

/// The counts of one attribute.
#[derive(Debug, Clone, Default)]
pub struct AttributeCounts {
    name: String,
    /// The counts of all values together, including dropped values. Their code is 0.
    totals: Vec<ValueCount>,
    /// The encoded values, in no particular order.
    keys: Dict,
    /// The counts of the values. After normalization, they are sorted by code and cell, and each
    /// such pair occurs once.
    counts: Vec<ValueCount>,
    /// For each side, the maximum weight that is missing from the count of any value.
    max_undercount: [f64; 2],
}

/// The weight of the spans that have one value and belong to one side of one step.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ValueCount {
    pub(super) code: u32,
    /// The cell index, as described at [`GroupStepValues`].
    pub(super) cell: u32,
    pub weight: f64,
}

impl ValueCount {
    /// Returns 0 for the baseline and 1 for the selection.
    #[must_use]
    pub fn comparison_side(self) -> usize {
        (self.cell % SIDES) as usize
    }

    /// Returns the step, or the bucket of the trace if the plan is [for ranking](crate::MetricsPlan::for_attribute_ranking).
    #[must_use]
    pub fn step_or_trace_bucket(self) -> u32 {
        self.cell / SIDES
    }
}

impl ComparisonCounts {
    /// Takes the counts of one set of spans. Call [`normalize`](Self::normalize) afterwards.
    pub(super) fn new(mut attributes: Vec<AttributeCounts>, bounds: PartialMetricsLimits) -> Self {
        attributes.retain(|attribute| !attribute.totals.is_empty());
        attributes.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        if bounds.drops_rare_values {
            for attribute in &mut attributes {
                attribute.drop_rare_values(MAX_COUNTED_VALUES, RARE_IN_ROW_GROUP);
            }
        }
        Self { attributes }
    }

    /// Returns the attributes, sorted by name.
    #[must_use]
    pub fn attributes(&self) -> &[AttributeCounts] {
        &self.attributes
    }

    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&AttributeCounts> {
        let at = self.attributes.binary_search_by_key(&name, |it| it.name());
        at.ok().map(|at| &self.attributes[at])
    }

    /// Restores an attribute's [maximum undercount](AttributeCounts::max_undercount), which groups
    /// do not contain.
    pub fn add_undercount(&mut self, name: &str, weights: [f64; 2]) {
        if let Ok(at) = self.attributes.binary_search_by_key(&name, |it| it.name()) {
            self.attributes[at].add_undercount(weights);
        }
    }

    /// Adds the counts of other spans. Call [`normalize`](Self::normalize) before reading the
    /// result.
    pub(in crate::metrics) fn append(&mut self, other: Self) {
        self.attributes = merge_sorted(
            std::mem::take(&mut self.attributes),
            other.attributes,
            |a, b| a.name.cmp(&b.name),
            AttributeCounts::append,
        );
    }

    /// Drops the rarer values of the attributes that exceed their limit.
    pub(in crate::metrics) fn enforce_limits(&mut self, bounds: PartialMetricsLimits) {
        for attribute in &mut self.attributes {
            if bounds.drops_rare_values {
                attribute.drop_rare_values(MAX_MERGED_VALUES, RARE_WHEN_MERGED);
            } else if attribute.keys.len() > bounds.max_values() {
                attribute.keep_most_frequent(bounds.max_values() / LIMIT_PER_KEPT_VALUE);
            }
        }
    }

    /// Sorts the counts, and combines those of the same value and cell.
    pub(in crate::metrics) fn normalize(&mut self) {
        for attribute in &mut self.attributes {
            sum_duplicates(&mut attribute.counts, attribute.keys.len());
            sum_duplicates(&mut attribute.totals, 1);
        }
    }

    /// Adds `offset` to every cell index.
    pub(in crate::metrics) fn shift_cells(&mut self, offset: u32) {
        for attribute in &mut self.attributes {
            attribute.shift_step_indexes(offset);
        }
    }

    pub(in crate::metrics) fn memory(&self) -> usize {
        self.attributes.iter().map(AttributeCounts::memory).sum()
    }

    /// Returns sorted groups whose key is a name and a value. The totals of an attribute have no value.
    pub(in crate::metrics) fn to_groups(&self) -> Vec<MetricsGroup> {
        let mut groups = Vec::new();
        for attribute in &self.attributes {
            let group = |value, counts: &[ValueCount]| MetricsGroup {
                key: vec![Some(Value::String(attribute.name.clone())), value],
                cells: GroupStepValues::Counts(
                    counts.iter().map(|it| (it.cell, it.weight)).collect(),
                ),
            };
            let mut values = Vec::from_iter(attribute.values());
            values.sort_unstable_by_key(|(key, _)| *key);
            groups.push(group(None, &attribute.totals));
            for (key, counts) in values {
                groups.push(group(Some(key.decode()), counts));
            }
        }
        groups
    }

    /// Reverses [`to_groups`](Self::to_groups).
    pub(in crate::metrics) fn from_groups(groups: &[MetricsGroup]) -> Self {
        let mut attributes = Vec::new();
        for groups in groups.chunk_by(|a, b| a.key.first() == b.key.first()) {
            let Some(Some(Value::String(name))) = groups[0].key.first() else {
                continue;
            };
            let mut attribute = AttributeCounts::new(name.clone());
            for group in groups {
                let GroupStepValues::Counts(cells) = &group.cells else {
                    continue;
                };
                let (code, counts) = match group.key.get(1).and_then(Option::as_ref) {
                    Some(value) => (attribute.keys.intern(&encode(value)), &mut attribute.counts),
                    None => (0, &mut attribute.totals),
                };
                counts.extend(cells.iter().map(|&(cell, weight)| ValueCount {
                    code,
                    cell,
                    weight,
                }));
            }
            attributes.push(attribute);
        }
        Self { attributes }
    }
}

impl PartialEq for ComparisonCounts {
    fn eq(&self, other: &Self) -> bool {
        self.to_groups() == other.to_groups()
    }
}

impl AttributeCounts {
    pub(super) fn new(name: String) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    /// Returns the name in TraceQL syntax, such as `span.http.method`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the counts of the spans that have the attribute.
    #[must_use]
    pub fn totals(&self) -> &[ValueCount] {
        &self.totals
    }

    /// Returns, for the baseline and the selection, how much too low the count of a value can be.
    /// Both are zero unless the attribute has exceeded the limit of values of `compare()`.
    #[must_use]
    pub fn max_undercount(&self) -> [f64; 2] {
        self.max_undercount
    }

    /// Returns the larger of the two [undercounts](Self::max_undercount), each as a fraction of its
    /// side's total.
    #[must_use]
    pub fn max_relative_undercount(&self) -> f64 {
        let sides = self.max_undercount.into_iter().zip(self.side_totals());
        let undercounted = sides.filter(|(lost, _)| *lost > 0.0);
        let fractions = undercounted.map(|(lost, total)| lost / total);
        fractions.fold(0.0, f64::max)
    }

    /// Returns each value with its counts, in no particular order.
    pub fn values(&self) -> impl Iterator<Item = (SortableValueKey<'_>, &[ValueCount])> {
        let values = self.counts.chunk_by(|a, b| a.code == b.code);
        values.map(|counts| (SortableValueKey(self.keys.get(counts[0].code)), counts))
    }

    /// Adds values of the type `tag`, of which the attribute must have none yet. `counts` must be
    /// sorted by code, and `content` returns the value of a code.
    pub(super) fn add_values<B: AsRef<[u8]>>(
        &mut self,
        tag: ValueTypeTag,
        mut counts: Vec<ValueCount>,
        content: impl Fn(u32) -> B,
    ) {
        let mut key = vec![tag as u8];
        for counts in counts.chunk_by_mut(|a, b| a.code == b.code) {
            key.truncate(1);
            key.extend_from_slice(content(counts[0].code).as_ref());
            let code = self.keys.push(&key);
            counts.iter_mut().for_each(|count| count.code = code);
        }
        if self.counts.is_empty() {
            counts.shrink_to_fit();
            self.counts = counts;
        } else {
            self.counts.append(&mut counts);
        }
    }

    /// Computes the totals of the added values, whose cell indexes must be below `places`.
    pub(super) fn compute_totals(&mut self, places: usize) {
        let mut totals = vec![0.0; places];
        for count in &self.counts {
            totals[count.cell as usize] += count.weight;
        }
        let used = (0..).zip(totals).filter(|(_, weight)| *weight != 0.0);
        self.totals.extend(used.map(|(cell, weight)| ValueCount {
            code: 0,
            cell,
            weight,
        }));
    }

    /// Replaces the totals, for an attribute of which one span can have several values.
    pub(super) fn set_totals(&mut self, totals: Vec<ValueCount>) {
        self.totals = totals;
    }

    pub(super) fn shift_step_indexes(&mut self, offset: u32) {
        if offset > 0 {
            let counts = self.counts.iter_mut().chain(&mut self.totals);
            counts.for_each(|count| count.cell += offset);
        }
    }

    pub(super) fn memory(&self) -> usize {
        let counts = (self.counts.capacity() + self.totals.capacity()) * size_of::<ValueCount>();
        size_of::<Self>() + self.name.len() + self.keys.memory() + counts
    }

    fn append(&mut self, mut other: Self) {
        let codes = Vec::from_iter(other.keys.iter().map(|key| self.keys.intern(key)));
        remap_codes(&mut other.counts, &codes);
        append_counts(&mut self.counts, &other.counts, self.keys.len());
        append_counts(&mut self.totals, &other.totals, 1);
        self.add_undercount(other.max_undercount);
    }

    fn add_undercount(&mut self, weights: [f64; 2]) {
        for (sum, weight) in self.max_undercount.iter_mut().zip(weights) {
            *sum += weight;
        }
    }

    /// Returns the total weight of the baseline and of the selection.
    fn side_totals(&self) -> [f64; 2] {
        let mut sums = [0.0; 2];
        for total in &self.totals {
            sums[total.comparison_side()] += total.weight;
        }
        sums
    }

    /// Returns, for each code, the weight of its value in the baseline and in the selection.
    fn value_weights(&self) -> Vec<[f64; 2]> {
        let mut sums = vec![[0.0; 2]; self.keys.len()];
        for count in &self.counts {
            sums[count.code as usize][count.comparison_side()] += count.weight;
        }
        sums
    }

    /// Keeps the `max` most frequent values of each side. Among equally frequent values it keeps
    /// the smallest, because the result lists those first.
    fn keep_most_frequent(&mut self, max: usize) {
        let weights = self.value_weights();
        let mut is_kept = vec![false; weights.len()];
        let mut ranked = Vec::new();
        for side in 0..2 {
            let values = weights.iter().zip(self.keys.iter()).enumerate();
            let values = values.map(|(code, (weights, key))| (weights[side], key, code));
            ranked.clear();
            ranked.extend(values.filter(|(weight, ..)| *weight > 0.0));

            if ranked.len() > max {
                ranked.select_nth_unstable_by(max, |a, b| {
                    b.0.total_cmp(&a.0).then_with(|| a.1.cmp(b.1))
                });
            }
            for (.., code) in ranked.iter().take(max) {
                is_kept[*code] = true;
            }
        }

        let mut lost = [0.0_f64; 2];
        for (weights, _) in weights.iter().zip(&is_kept).filter(|(_, kept)| !**kept) {
            lost = [0, 1].map(|side| lost[side].max(weights[side]));
        }
        self.add_undercount(lost);
        self.retain(|code| is_kept[code]);
    }

    /// If there are more than `max` values, drops those that make up at most the fraction `rare` of
    /// both sides.
    fn drop_rare_values(&mut self, max: usize, rare: f64) {
        if self.keys.len() <= max {
            return;
        }
        let min = self.side_totals().map(|total| total * rare);
        let weights = self.value_weights();
        self.retain(|code| (0..2).any(|side| weights[code][side] > min[side]));
    }

    fn retain(&mut self, keep: impl Fn(usize) -> bool) {
        let mut kept = Dict::default();
        let new_code = |(code, key): (usize, &[u8])| match keep(code) {
            true => kept.push(key),
            false => NO_ROW,
        };
        let codes = Vec::from_iter(self.keys.iter().enumerate().map(new_code));
        remap_codes(&mut self.counts, &codes);
        self.counts.shrink_to_fit();
        self.keys = kept;
    }
}

/// Replaces each code by its entry in `codes`, and removes the counts whose entry is [`NO_ROW`].
fn remap_codes(counts: &mut Vec<ValueCount>, codes: &[u32]) {
    counts.retain_mut(|count| {
        count.code = codes[count.code as usize];
        count.code != NO_ROW
    });
}

/// Appends counts. Sums the duplicates before the vector grows, so that its size follows the number of distinct counts.
fn append_counts(counts: &mut Vec<ValueCount>, more: &[ValueCount], codes: usize) {
    if counts.len() + more.len() > counts.capacity() {
        sum_duplicates(counts, codes);
        counts.reserve_exact(counts.len() / 2 + more.len());
    }
    counts.extend_from_slice(more);
}

/// Sorts by code and cell, and sums the counts that agree in both, in their original order. All
/// codes must be below `codes`.
pub(super) fn sum_duplicates(counts: &mut Vec<ValueCount>, codes: usize) {
    if counts.is_sorted_by(|a, b| (a.code, a.cell) < (b.code, b.cell)) {
        return;
    }
    // A counting sort by code.
    let mut next = code_offsets(counts, codes);
    let mut sorted = vec![ValueCount::default(); counts.len()];
    for count in counts.iter() {
        let at = &mut next[count.code as usize];
        sorted[*at] = *count;
        *at += 1;
    }
    for of_code in sorted.chunk_by_mut(|a, b| a.code == b.code) {
        of_code.sort_by_key(|count| count.cell);
    }
    sorted.dedup_by(|next, first| {
        let is_same = (next.code, next.cell) == (first.code, first.cell);
        if is_same {
            first.weight += next.weight;
        }
        is_same
    });
    *counts = sorted;
}

/// Returns the position at which each code starts when `counts` is sorted by code, followed by the length of `counts`.
pub(super) fn code_offsets(counts: &[ValueCount], codes: usize) -> Vec<usize> {
    let mut starts = vec![0; codes + 1];
    for count in counts {
        starts[count.code as usize + 1] += 1;
    }
    for code in 0..codes {
        starts[code + 1] += starts[code];
    }
    starts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_dropped_only_if_it_is_rare_on_both_sides() {
        let count = |code, cell, weight| ValueCount { code, cell, weight };
        // Value 0 is half of the baseline. Value 1 occurs as rarely as the others, but is the whole selection.
        let mut counts = vec![count(0, 0, 100.0), count(1, 1, 1.0)];
        counts.extend((2..102).map(|code| count(code, 0, 1.0)));
        let mut attribute = AttributeCounts::new("span.user".to_owned());
        attribute.add_values(ValueTypeTag::String, counts, |code| code.to_string());
        attribute.compute_totals(2);

        attribute.drop_rare_values(102, 0.04);
        assert_eq!(attribute.values().count(), 102);
        attribute.drop_rare_values(101, 0.04);
        let kept = Vec::from_iter(attribute.values().map(|(key, _)| key.decode()));
        assert_eq!(kept, ["0", "1"].map(|it| Value::String(it.to_owned())));
        assert_eq!(attribute.totals(), [count(0, 0, 200.0), count(0, 1, 1.0)]);
    }
}
