//! Counting for `compare()`. Step and side of each span are found once; a key then costs as much as it has values, not as there are spans.

use takt_trace::Value;
use takt_traceql::Field;

use super::SIDES;
use crate::guard::Guard;
use crate::metrics::accumulate::Run;
use crate::metrics::batch::each_batch;
use crate::metrics::codes::Codes;
use crate::metrics::partial::{Cells, Group, Partial};
use crate::{Bitmap, Stopped};

const NOWHERE: u32 = u32::MAX;

/// The matching spans within the interval.
pub(super) struct Spans<'a> {
    guard: &'a Guard<'a>,
    pub(super) each: Shares,
    /// By row: where it is in `each`.
    positions: Vec<u32>,
    /// Those of [`Cells`] that any span has, ascending. Shares name them by their position here.
    places: Vec<u32>,
}

/// Spans that have the same place and the values of one row, and what they weigh together.
pub(super) struct Shares {
    rows: Vec<u32>,
    places: Vec<u32>,
    weights: Vec<f64>,
}

/// A code, a place and a weight.
type Coded = (u32, u32, f64);

impl<'a> Spans<'a> {
    pub(super) fn new(run: &Run<'a>, selection: &Bitmap) -> Result<Self, Stopped> {
        let (guard, rows) = (&run.search.guard, run.search.columns.len());
        // Also for the sums of one key at a time.
        guard.hold_many::<(u32, [u32; 2], f64, Coded)>(rows)?;
        let steps = run.plan.interval.clock().steps();
        let (mut each, mut positions) =
            (Shares::with_capacity(run.rows.count()), vec![NOWHERE; rows]);
        let mut used = Bitmap::none((steps * SIDES) as usize);
        each_batch(run, |batch| {
            for (at, row) in batch
                .rows
                .iter()
                .enumerate()
                .filter(|(at, _)| batch.steps[*at] < steps)
            {
                let place = batch.steps[at] * SIDES + u32::from(selection.has(*row));
                used.insert(place);
                positions[*row as usize] = number(each.rows.len());
                each.push(*row, place, batch.weights[at]);
            }
            Ok(())
        })?;
        let places: Vec<u32> = used.iter().collect();
        let first = places.first().copied().unwrap_or(0);
        let length = places.last().map_or(0, |last| (last - first) as usize + 1);
        guard.hold_many::<u32>(length)?;
        let mut numbers = vec![0; length];
        (0..)
            .zip(&places)
            .for_each(|(at, place)| numbers[(place - first) as usize] = at);
        each.places
            .iter_mut()
            .for_each(|place| *place = numbers[(*place - first) as usize]);
        Ok(Self {
            guard,
            each,
            positions,
            places,
        })
    }

    /// One share for each place and entry of a table that rows refer to.
    pub(super) fn by(&self, references: &[u32], entries: usize) -> Result<Shares, Stopped> {
        let (each, mut rows) = (&self.each, vec![0; entries]);
        let coded =
            each.rows
                .iter()
                .zip(&each.places)
                .zip(&each.weights)
                .map(|((row, place), weight)| {
                    let entry = references[*row as usize];
                    rows[entry as usize] = *row;
                    (entry, *place, *weight)
                });
        let sums = self.sums(entries, coded, size_of::<u32>() * entries)?;
        self.guard.hold_many::<Coded>(sums.len())?;
        let mut shares = Shares::with_capacity(sums.len());
        for (entry, place, weight) in sums {
            shares.push(rows[entry as usize], place, weight);
        }
        Ok(shares)
    }

    /// Those of some rows with their codes that are among these spans.
    pub(super) fn among(
        &self,
        coded: impl Iterator<Item = (u32, u32)>,
    ) -> impl Iterator<Item = Coded> {
        coded.filter_map(|(row, code)| {
            let at = self.positions[row as usize] as usize;
            Some((code, *self.each.places.get(at)?, self.each.weights[at]))
        })
    }

    /// The counts of all values of a field together, then those of each of the smallest, as many as `partial` may have.
    pub(super) fn count(
        &self,
        field: &Field,
        codes: &Codes<'_>,
        coded: impl Iterator<Item = Coded>,
        partial: &mut Partial,
    ) -> Result<Vec<Group>, Stopped> {
        let beside = codes.memory() + 2 * size_of::<u32>() * codes.count() as usize;
        let sums = self.sums(codes.count() as usize, coded, beside)?;
        // Code 0 is for spans without a value.
        let sums = &sums[sums.partition_point(|(code, ..)| *code == 0)..];
        if sums.is_empty() {
            return Ok(Vec::new());
        }
        let all = sums.iter().map(|(_, place, weight)| (0, *place, *weight));
        let totals = self.sums(1, all, beside + size_of_val(sums))?;
        let (mut kept, mut firsts) = (Vec::new(), vec![0; codes.count() as usize]);
        for (at, (code, ..)) in (0_u32..).zip(sums) {
            if kept.last() != Some(code) {
                kept.push(*code);
                firsts[*code as usize] = at;
            }
        }
        let most = partial.bounds.groups_per_head.unwrap_or(usize::MAX) - 1;
        partial.groups_cut |= kept.len() > most;
        codes.keep_smallest(&mut kept, most);
        let values = kept.iter().map(|code| {
            let sums = &sums[firsts[*code as usize] as usize..];
            let length = sums.iter().take_while(|it| it.0 == *code).count();
            (codes.value(*code), &sums[..length])
        });
        let name = Some(Value::String(field.to_string()));
        let mut groups = Vec::with_capacity(kept.len() + 1);
        for (value, sums) in [(None, &totals[..])].into_iter().chain(values) {
            let cells = sums
                .iter()
                .map(|(_, place, weight)| (self.places[*place as usize], *weight));
            let group = Group {
                key: vec![name.clone(), value],
                cells: Cells::Counts(cells.collect()),
            };
            self.guard.hold(group.memory())?;
            groups.push(group);
        }
        Ok(groups)
    }

    /// What each code below `codes` weighs in each place, in their order, unless that is nothing. The caller holds so many bytes
    /// `beside` for now.
    fn sums(
        &self,
        codes: usize,
        coded: impl Iterator<Item = Coded>,
        beside: usize,
    ) -> Result<Vec<Coded>, Stopped> {
        /// An array is faster than sorting unless it has more places than so many for each that is filled.
        const EMPTY_PLACES: usize = 8;
        let (width, most) = (self.places.len(), coded.size_hint().1.unwrap_or(usize::MAX));
        let all = codes.saturating_mul(width);
        let is_dense = all <= most.saturating_mul(EMPTY_PLACES);
        let array = if is_dense { all } else { 0 };
        self.guard.check()?;
        self.guard.hold_for_now(beside + array * size_of::<f64>())?;
        let mut sums = Vec::new();
        if is_dense {
            let mut array = vec![0.0; all];
            coded.for_each(|(code, place, weight)| {
                array[code as usize * width + place as usize] += weight;
            });
            for (code, weights) in (0..).zip(array.chunks(width.max(1))) {
                let used = (0..).zip(weights).filter(|(_, weight)| **weight != 0.0);
                sums.extend(used.map(|(place, weight)| (code, place, *weight)));
            }
        } else {
            sums.extend(coded.filter(|(.., weight)| *weight != 0.0));
            // Sorting takes as much again.
            self.guard.hold_for_now(beside + size_of_val(&sums[..]))?;
            // Stable, so that weights are added in the order of their rows either way.
            sums.sort_by_key(|(code, place, _)| (*code, *place));
            sums.dedup_by(|next, first| {
                let is_same = (next.0, next.1) == (first.0, first.1);
                if is_same {
                    first.2 += next.2;
                }
                is_same
            });
        }
        Ok(sums)
    }
}

impl Shares {
    fn with_capacity(shares: usize) -> Self {
        Self {
            rows: Vec::with_capacity(shares),
            places: Vec::with_capacity(shares),
            weights: Vec::with_capacity(shares),
        }
    }

    fn push(&mut self, row: u32, place: u32, weight: f64) {
        self.rows.push(row);
        self.places.push(place);
        self.weights.push(weight);
    }

    pub(super) fn coded(&self, codes: &Codes<'_>) -> impl Iterator<Item = Coded> + use<'_> {
        let mut read = vec![0; self.rows.len()];
        codes.read(&self.rows, &mut read);
        let shares = self.places.iter().zip(&self.weights);
        read.into_iter()
            .zip(shares)
            .map(|(code, (place, weight))| (code, *place, *weight))
    }
}

fn number(count: usize) -> u32 {
    u32::try_from(count).expect("rows are u32 by construction")
}
