//! Chooses how finely a rollup groups spans, and tells whether that is fine enough for a query's steps (ADR 114).

use hashbrown::HashSet;
use takt_model::TimeRange;

use super::{ResourceGroups, Rollup};
use crate::Dict;
use crate::services::ENVIRONMENT;
use crate::span_groups::{MINUTE, SpanGroupKey};

/// The lengths in minutes that a rollup's cells can have. Each is a multiple of the previous one.
pub const RESOLUTIONS: [u32; 3] = [1, 10, 60];

/// The resource attributes by which every tenant's rollups are grouped, besides the service name. Of two attributes that
/// have equally many values, the later one is left out first. This list is part of the stored format.
pub const STANDARD_ATTRIBUTES: [&str; 7] = [
    "deployment.environment.name",
    "deployment.environment",
    "service.namespace",
    "k8s.namespace.name",
    "service.version",
    "k8s.cluster.name",
    "cloud.region",
];

/// The factor by which attributes may multiply the limit on cells while a rollup is built from spans. Such a rollup is
/// regrouped before it is stored, and its coarser resolutions have room for more attributes.
const ATTRIBUTE_GROWTH: usize = 4;

/// The last minute that ends within the range of timestamps.
const LAST_MINUTE: u32 = (u64::MAX / MINUTE) as u32;

/// How finely a rollup groups spans.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RollupLayout {
    /// One of [`RESOLUTIONS`].
    pub minutes: u32,
    /// The keys of resource attributes, without the service name.
    pub attributes: Vec<String>,
}

impl Rollup {
    #[must_use]
    pub fn layout(&self) -> RollupLayout {
        RollupLayout {
            minutes: self.minutes,
            attributes: self.resources.attributes().to_vec(),
        }
    }

    /// Returns a layout with cells of `minutes` in which this rollup has at most `max_cells` cells, leaving out attributes as
    /// needed. Returns `None` if there is none.
    #[must_use]
    pub fn layout_within(&self, minutes: u32, max_cells: usize) -> Option<RollupLayout> {
        let keys = Vec::from_iter(self.cells.iter().map(|(key, _)| *key));
        let layout = minutes.is_multiple_of(self.minutes);
        layout.then(|| fit_attributes(&keys, &self.resources, minutes, max_cells))?
    }
}

/// Returns the end of the cell of `minutes` that contains `minute`.
#[must_use]
#[inline]
pub fn round_up_minute(minute: u32, minutes: u32) -> u32 {
    minute
        .min(LAST_MINUTE)
        .next_multiple_of(minutes)
        .min(LAST_MINUTE)
}

/// Whether each cell of `minutes` has spans of only one step, for spans that start within `starts`.
///
/// The steps are `step` nanoseconds long, and cover the time after `start` and up to `end`. The last cells must be
/// [shortened](Rollup::end_at) to the minute that contains the last start.
#[must_use]
pub fn steps_keep_cells_whole(
    start: u64,
    step: u64,
    end: u64,
    minutes: u32,
    starts: TimeRange,
) -> bool {
    let (first, last) = (
        starts.start.0,
        starts.end.0.div_ceil(MINUTE).saturating_mul(MINUTE),
    );
    let splits_cell = |edge: u64| {
        (first..last).contains(&edge) && !edge.is_multiple_of(u64::from(minutes) * MINUTE)
    };
    let skipped = first.saturating_sub(start).div_ceil(step);
    // If two consecutive edges are at the ends of cells, then all later ones are.
    let edges = [skipped, skipped.saturating_add(1)]
        .map(|it| it.saturating_mul(step).saturating_add(start));
    !splits_cell(end)
        && !edges
            .into_iter()
            .any(|edge| edge < end && splits_cell(edge))
}

/// Returns the layout for [`Rollup::from_spans`]. `keys` are the distinct keys by minute.
pub(super) fn finest_layout(
    keys: &[SpanGroupKey],
    resources: &ResourceGroups,
    max_cells: usize,
) -> Option<RollupLayout> {
    let fits = |minutes: &u32| {
        let layout = RollupLayout {
            minutes: *minutes,
            attributes: Vec::new(),
        };
        is_within(keys, resources, &layout, max_cells)
    };
    let minutes = RESOLUTIONS.into_iter().find(fits)?;
    fit_attributes(
        keys,
        resources,
        minutes,
        max_cells.saturating_mul(ATTRIBUTE_GROWTH),
    )
}

/// Chooses attributes with which `keys` form at most `max_cells` cells. The environment comes
/// first, because most dashboards filter by it, and then those with the fewest values per service.
fn fit_attributes(
    keys: &[SpanGroupKey],
    resources: &ResourceGroups,
    minutes: u32,
    max_cells: usize,
) -> Option<RollupLayout> {
    let mut layout = RollupLayout {
        minutes,
        attributes: Vec::new(),
    };
    if !is_within(keys, resources, &layout, max_cells) {
        return None;
    }
    layout.attributes = resources.attributes().to_vec();
    if is_within(keys, resources, &layout, max_cells) {
        return Some(layout);
    }

    let values_by_service = |position: usize| {
        let pair = |group| {
            (
                resources.service_code(group),
                resources.value_code(group, position),
            )
        };
        resources.codes().map(pair).collect::<HashSet<_>>().len()
    };
    let mut by_priority = Vec::from_iter(resources.attributes().iter().zip(1..));
    by_priority.sort_by_cached_key(|(key, position)| {
        let is_environment = ENVIRONMENT.contains(&key.as_str());
        (!is_environment, values_by_service(*position))
    });

    layout.attributes.clear();
    for (key, _) in by_priority {
        layout.attributes.push(key.clone());
        if !is_within(keys, resources, &layout, max_cells) {
            layout.attributes.pop();
        }
    }

    let in_order = resources.attributes().iter();
    let attributes = in_order.filter(|key| layout.attributes.contains(key));
    Some(RollupLayout {
        minutes,
        attributes: attributes.cloned().collect(),
    })
}

/// Whether `keys` form at most `max_cells` cells in `layout`.
fn is_within(
    keys: &[SpanGroupKey],
    resources: &ResourceGroups,
    layout: &RollupLayout,
    max_cells: usize,
) -> bool {
    if keys.len() <= max_cells {
        return true;
    }
    let (positions, mut groups) = (resources.positions(&layout.attributes), Dict::default());
    let new_codes = Vec::from_iter(resources.codes().map(|group| {
        let codes = positions.iter().map(|it| resources.value_code(group, *it));
        groups.intern(&Vec::from_iter(codes.flat_map(u32::to_le_bytes)))
    }));
    let mut cells = HashSet::new();
    keys.iter().all(|key| {
        cells.insert(SpanGroupKey {
            resource: new_codes[key.resource as usize],
            minute: round_up_minute(key.minute, layout.minutes),
            ..*key
        });
        cells.len() <= max_cells
    })
}

#[cfg(test)]
mod tests {
    use takt_model::UnixNano;

    use super::*;
    use crate::span_groups::mix_bits;

    #[test]
    fn the_environment_is_kept_if_it_fits_and_does_not_displace_others_if_not() {
        let names = ["service.version", "deployment.environment", "cloud.region"];
        let mut resources = ResourceGroups::new(names.map(str::to_owned).to_vec());
        let mut keys = Vec::new();
        for version in ["1", "2"] {
            for environment in ["production", "staging", "test"] {
                let values = ["shop", version, environment, "east"].map(Some);
                keys.push(SpanGroupKey {
                    resource: resources.intern(values),
                    ..SpanGroupKey::default()
                });
            }
        }

        let kept = |max_cells| {
            let layout = fit_attributes(&keys, &resources, 1, max_cells);
            layout.unwrap().attributes
        };
        assert_eq!(kept(6), names);
        assert_eq!(kept(5), ["deployment.environment", "cloud.region"]);
        assert_eq!(kept(2), ["service.version", "cloud.region"]);
    }

    #[test]
    fn steps_that_keep_cells_whole_count_each_span_in_its_own_step() {
        const UNIT: u64 = MINUTE / 2;
        let mut accepted = 0;
        for case in 0..20_000 {
            let random = |n: u64, limit: u64| mix_bits(case * 8 + n) % limit;
            let minutes = [1, 10][usize::from(random(0, 2) == 0)];
            let (start, step) = (
                random(1, 12) * 5 * UNIT,
                [1, 2, 20, 30, 40][usize::try_from(random(2, 5)).unwrap()] * UNIT,
            );
            let (end, first) = (
                start + (1 + random(3, 100)) * UNIT,
                random(4, 100) * UNIT + random(5, 2),
            );
            let last = first + random(6, 50) * UNIT;
            let starts = TimeRange {
                start: UnixNano(first),
                end: UnixNano(last),
            };
            if !steps_keep_cells_whole(start, step, end, minutes, starts) {
                let is_aligned = [start, step, end]
                    .iter()
                    .all(|it| it % (u64::from(minutes) * MINUTE) == 0);
                assert!(!is_aligned, "case {case}");
                continue;
            }
            accepted += 1;
            let step_of =
                |time: u64| (start < time && time <= end).then(|| (time - start - 1) / step);
            for time in (first..=last).step_by(usize::try_from(UNIT).unwrap()) {
                let cell_end = time
                    .div_ceil(MINUTE)
                    .next_multiple_of(minutes.into())
                    .min(last.div_ceil(MINUTE));
                assert_eq!(step_of(cell_end * MINUTE), step_of(time), "case {case}");
            }
        }
        assert!((2000..18_000).contains(&accepted), "{accepted}");
    }
}
