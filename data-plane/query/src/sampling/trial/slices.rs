//! Which parts of a time are looked at when all of it is too much (ADR 71).
//!
//! Budgets need all traces of a second, and a block is read as a whole. So the sample is of stretches of time, spread as the spans are, and
//! each stands for the spans that are nearest to it.

use takt_model::{TimeRange, UnixNano};

const MOST_SLICES: u32 = 48;

/// A block or a live segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Extent {
    pub(super) times: TimeRange,
    pub(super) spans: u64,
    /// What it takes to look at it, in spans.
    pub(super) effort: u64,
}

/// A time of which all traces are looked at.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Slice {
    pub(super) times: TimeRange,
    /// About so many spans around it are not.
    pub(super) passed_over: f64,
}

impl Extent {
    fn distance(&self, to: UnixNano) -> u64 {
        to.0.abs_diff(to.clamp(self.times.start, self.times.end).0)
    }

    fn clipped(self, to: TimeRange) -> Option<TimeRange> {
        let (start, end) = (self.times.start.max(to.start), self.times.end.min(to.end));
        (start <= end).then_some(TimeRange { start, end })
    }

    /// As if its spans were spread evenly.
    fn spans_within(&self, times: TimeRange) -> f64 {
        let length = |times: TimeRange| (times.end.0 - times.start.0) as f64 + 1.0;
        self.clipped(times).map_or(0.0, |it| {
            self.spans as f64 * length(it) / length(self.times)
        })
    }
}

/// Ascending and apart. The extents that overlap them take about `most` effort, or twice what any one moment takes if that is more.
pub(super) fn slices(extents: &[Extent], window: TimeRange, most: u64) -> Vec<Slice> {
    let mut extents: Vec<_> = extents.to_vec();
    extents.retain(|it| it.clipped(window).is_some());
    if effort(&extents) <= most {
        return vec![Slice {
            times: window,
            passed_over: 0.0,
        }];
    }
    // Half of the effort goes into the moments, and the rest widens them.
    let (mut moments, taken) = moments(&extents, window, most / 2);
    let distance = |it: &Extent| moments.iter().map(|at| it.distance(*at)).min();
    extents.sort_by_cached_key(distance);
    let mut left = most.max(taken.saturating_mul(2));
    let fits = |it: &&Extent| {
        left.checked_sub(it.effort)
            .map(|rest| left = rest)
            .is_some()
    };
    let unread = &extents[extents.iter().take_while(fits).count()..];
    moments.sort_unstable();
    let mut times: Vec<_> = moments.iter().map(|at| free(*at, unread, window)).collect();
    times.dedup();
    let halfway = |pair: &[TimeRange]| pair[0].end.0.midpoint(pair[1].start.0);
    let ends = times.windows(2).map(halfway).chain([window.end.0]);
    let spans = |times| extents.iter().map(|it| it.spans_within(times)).sum::<f64>();
    let mut start = window.start;
    let each = times.iter().zip(ends).map(|(times, end)| {
        let start = std::mem::replace(&mut start, UnixNano(end.saturating_add(1)));
        let end = UnixNano(end);
        Slice {
            times: *times,
            passed_over: (spans(TimeRange { start, end }) - spans(*times)).max(0.0),
        }
    });
    each.collect()
}

fn effort<'a>(extents: impl IntoIterator<Item = &'a Extent>) -> u64 {
    let efforts = extents.into_iter().map(|it| it.effort);
    efforts.fold(0, u64::saturating_add)
}

/// The middles of the extents that have the median span, the quartiles, the octiles and so on (van der Corput's sequence), as many as are
/// within an effort and one at least; and what they take.
fn moments(extents: &[Extent], window: TimeRange, most: u64) -> (Vec<UnixNano>, u64) {
    let middles = extents.iter().filter_map(|it| {
        let times = it.clipped(window)?;
        let middle = UnixNano(times.start.0.midpoint(times.end.0));
        Some((middle, it.spans_within(window)))
    });
    let (mut middles, mut all): (Vec<_>, _) = (middles.collect(), 0.0);
    middles.sort_by_key(|(middle, _)| *middle);
    for (_, spans) in &mut middles {
        all += *spans;
        *spans = all;
    }
    let (mut moments, mut is_read, mut taken) = (Vec::new(), vec![false; extents.len()], 0);
    for number in 1..=MOST_SLICES {
        let part = f64::from(number.reverse_bits()) / f64::from(u32::MAX);
        let place = middles.partition_point(|(_, up_to)| *up_to < part * all);
        let Some((moment, _)) = middles.get(place) else {
            continue;
        };
        for (extent, is_read) in extents.iter().zip(&mut is_read) {
            *is_read |= extent.times.contains(*moment);
        }
        let read = extents.iter().zip(&is_read);
        let then = effort(read.filter_map(|(it, is_read)| is_read.then_some(it)));
        if then > most && !moments.is_empty() {
            break;
        }
        taken = then;
        moments.push(*moment);
    }
    (moments, taken)
}

/// The time around a moment in which none of the extents has spans.
fn free(moment: UnixNano, unread: &[Extent], mut times: TimeRange) -> TimeRange {
    for other in unread.iter().map(|it| it.times) {
        if other.end < moment {
            times.start = times.start.max(UnixNano(other.end.0 + 1));
        } else {
            times.end = times.end.min(UnixNano(other.start.0.saturating_sub(1)));
        }
    }
    times
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn extent(start: u64, seconds: u64, spans: u64) -> Extent {
        let (start, behind) = (
            UnixNano::from_secs(start),
            UnixNano::from_secs(start + seconds),
        );
        Extent {
            times: TimeRange {
                start,
                end: UnixNano(behind.0 - 1),
            },
            spans,
            effort: spans,
        }
    }

    fn read<'a>(extents: &'a [Extent], slices: &'a [Slice]) -> impl Iterator<Item = &'a Extent> {
        let is_read = |it: &&Extent| slices.iter().any(|slice| it.clipped(slice.times).is_some());
        extents.iter().filter(is_read)
    }

    #[test]
    fn every_part_of_a_day_is_looked_at_and_a_wide_block_does_not_have_its_hour_read() {
        let dropped = (0..576).map(|number| extent(number * 150, 150, 100_000));
        let kept = (0..24).map(|hour| extent(hour * 3600, 3600, 100_000));
        let extents: Vec<_> = dropped.chain(kept).collect();
        let slices = slices(&extents, TimeRange::ALL, 4_000_000);
        assert!(effort(read(&extents, &slices)) <= 4_000_000);
        let mut quarters: Vec<_> = slices
            .iter()
            .map(|it| it.times.start.as_secs() / 21_600)
            .collect();
        quarters.dedup();
        assert_eq!(quarters, [0, 1, 2, 3], "{slices:?}");
    }

    proptest! {
        #[test]
        fn slices_are_apart_and_stand_for_all_spans(
            extents in prop::collection::vec((0..1000_u64, 1..300_u64, 1..1000_u64), 1..60),
            (from, most) in (0..500_u64, 1..20_000_u64),
        ) {
            let extents: Vec<_> = extents.into_iter().map(|(start, long, spans)| extent(start, long, spans)).collect();
            let window = extent(from, 600, 0).times;
            let slices = slices(&extents, window, most);
            prop_assert!(slices.iter().all(|it| it.times.start <= it.times.end));
            prop_assert!(slices.windows(2).all(|pair| pair[0].times.end < pair[1].times.start));
            let spans = |times| extents.iter().map(|it| it.spans_within(times)).sum::<f64>();
            let stood_for: f64 = slices.iter().map(|it| spans(it.times) + it.passed_over).sum();
            prop_assert!((stood_for - spans(window)).abs() < 0.01, "{slices:?}");
            let at = |moment| effort(extents.iter().filter(|it| it.times.contains(moment)));
            let busiest = extents.iter().map(|it| at(it.times.start)).max().unwrap();
            prop_assert!(effort(read(&extents, &slices)) <= most.max(2 * busiest));
        }
    }
}
