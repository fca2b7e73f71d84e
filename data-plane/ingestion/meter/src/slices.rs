//! Records when a tenant used one dimension on one day, in a few *slices*: quantities with their time ranges.
//!
//! The ledger divides a slice by time if the tenant's terms start or end inside it. Slices are therefore not merged
//! across such a boundary. Otherwise the closest ones are merged, so that bursts stay apart for terms that are set later.

use serde::{Deserialize, Serialize};
use takt_model::UnixNano;

/// Maximum number of slices in a report for one tenant, dimension and day. Each adds a posting to the control log.
pub(crate) const MAX_SLICES: usize = 6;
/// A pause ends a slice only if the slices beside it are at most this many times longer. Steady usage is thus one slice.
const MAX_LENGTH_PER_PAUSE: u64 = 10;

/// A quantity, and the times of its first and last use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Slice {
    pub(crate) first: UnixNano,
    pub(crate) last: UnixNano,
    pub(crate) quantity: u64,
}

impl Slice {
    fn length(self) -> u64 {
        self.last.0.saturating_sub(self.first.0)
    }
}

/// The pause between two neighbouring slices. The pause that is best to remove sorts first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Pause {
    /// Whether merging the slices would mix usage from both sides of a boundary.
    is_boundary: bool,
    is_long: bool,
    nanos: u64,
}

impl Pause {
    fn between(earlier: Slice, later: Slice, boundaries: &[UnixNano]) -> Self {
        let is_boundary = boundaries.iter().any(|boundary| {
            let sides = |slice: Slice| (slice.first < *boundary, slice.last < *boundary);
            sides(earlier) != sides(later)
        });
        let nanos = later.first.0.saturating_sub(earlier.last.0);
        Self {
            is_boundary,
            is_long: nanos > earlier.length().max(later.length()) / MAX_LENGTH_PER_PAUSE,
            nanos,
        }
    }
}

/// At most [`MAX_SLICES`] slices, sorted by their first use.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Slices(Vec<Slice>);

impl Slices {
    /// Adds a slice. `boundaries` are the times at which the tenant's terms start or end.
    pub(crate) fn add(&mut self, slice: Slice, boundaries: &[UnixNano]) {
        let index = self.0.partition_point(|it| it.first <= slice.first);
        self.0.insert(index, slice);

        while let Some(index) = self.next_to_merge(boundaries) {
            let later = self.0.remove(index + 1);
            let earlier = &mut self.0[index];
            earlier.last = earlier.last.max(later.last);
            earlier.quantity = earlier.quantity.saturating_add(later.quantity);
        }
    }

    /// Returns the index of a slice that should be merged with its successor.
    fn next_to_merge(&self, boundaries: &[UnixNano]) -> Option<usize> {
        let pairs = self.0.windows(2);
        let pauses = pairs.map(|pair| Pause::between(pair[0], pair[1], boundaries));
        let (pause, index) = pauses.zip(0_usize..).min()?;

        let is_worth_keeping = pause.is_boundary || pause.is_long;
        (self.0.len() > MAX_SLICES || !is_worth_keeping).then_some(index)
    }

    pub(crate) fn as_slice(&self) -> &[Slice] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds one use at each of `times`, and returns each slice's first time, last time and quantity.
    fn slices_of(
        times: impl IntoIterator<Item = u64>,
        boundaries: &[UnixNano],
    ) -> Vec<(u64, u64, u64)> {
        let mut slices = Slices::default();
        for at in times.into_iter().map(UnixNano) {
            let slice = Slice {
                first: at,
                last: at,
                quantity: 1,
            };
            slices.add(slice, boundaries);
            assert!(slices.0.len() <= MAX_SLICES);
        }
        let slices = slices.0.iter();
        slices
            .map(|it| (it.first.0, it.last.0, it.quantity))
            .collect()
    }

    #[test]
    fn steady_usage_is_one_slice() {
        assert_eq!(slices_of(0..1000, &[]), [(0, 999, 1000)]);
    }

    #[test]
    fn bursts_stay_apart_without_a_boundary() {
        let times = (0..1000).chain([1500]).chain(3000..3100);
        let expected = [(0, 999, 1000), (1500, 1500, 1), (3000, 3099, 100)];
        assert_eq!(slices_of(times, &[]), expected);
    }

    #[test]
    fn no_slice_crosses_a_boundary_in_any_order_of_arrival() {
        let boundaries = [UnixNano(700), UnixNano(300)];
        for step in [1, 7, 333, 999] {
            let times = (0..1000).map(|index| index * step % 1000);
            let expected = [(0, 299, 300), (300, 699, 400), (700, 999, 300)];
            assert_eq!(slices_of(times, &boundaries), expected, "{step}");
        }
    }
}
