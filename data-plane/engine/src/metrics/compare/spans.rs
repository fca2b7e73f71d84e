//! Counting for `compare()`. Step and side of each span are found once; a key then costs as much as it has values, not as there are spans.

use takt_trace::Value;
use takt_traceql::Field;

use super::SIDES;
use crate::guard::Guard;
use crate::metrics::accumulate::Run;
use crate::metrics::batch::each_batch;
use crate::metrics::cells::Tally;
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
#[derive(Default)]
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
        // Also for what is coded of one key at a time.
        guard.hold_many::<(u32, [u32; 2], f64, Coded)>(rows)?;
        let steps = run.plan.interval.clock().steps();
        let (mut each, mut positions) = (Shares::default(), vec![NOWHERE; rows]);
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
        let mut shares = Shares::default();
        for (entry, place, weight) in sums {
            shares.push(rows[entry as usize], place, weight);
        }
        Ok(shares)
    }

    /// Those of some rows with their codes that are among these spans.
    pub(super) fn among(&self, coded: impl Iterator<Item = (u32, u32)>) -> Vec<Coded> {
        let found = coded.filter_map(|(row, code)| {
            let at = self.positions[row as usize] as usize;
            Some((code, *self.each.places.get(at)?, self.each.weights[at]))
        });
        found.collect()
    }

    /// The counts of all values of a field together, then those of each of the smallest, as many as `partial` may have.
    pub(super) fn count(
        &self,
        field: &Field,
        codes: &Codes<'_>,
        coded: Vec<Coded>,
        partial: &mut Partial,
    ) -> Result<Vec<Group>, Stopped> {
        let beside = codes.memory() + 2 * size_of::<u32>() * codes.count() as usize;
        self.guard.hold_for_now(beside)?;
        // Code 0 is for spans without a value.
        let coded = || {
            coded
                .iter()
                .copied()
                .filter(|(code, _, weight)| *code != 0 && *weight != 0.0)
        };
        let mut numbers = vec![NOWHERE; codes.count() as usize];
        coded().for_each(|(code, ..)| numbers[code as usize] = 0);
        let mut kept: Vec<u32> = (0..codes.count())
            .filter(|code| numbers[*code as usize] == 0)
            .collect();
        let (seen, most) = (
            kept.len(),
            partial.bounds.groups_per_head.unwrap_or(usize::MAX) - 1,
        );
        codes.keep_smallest(&mut kept, most);
        // The values that are left out share the number after the last.
        numbers.fill(number(kept.len()));
        (0..)
            .zip(&kept)
            .for_each(|(at, code)| numbers[*code as usize] = at);
        let sums = self.sums(
            kept.len() + 1,
            coded().map(|(code, place, weight)| (numbers[code as usize], place, weight)),
            beside,
        )?;
        if sums.is_empty() {
            return Ok(Vec::new());
        }
        partial.groups_cut |= seen > most;
        let totals = self.sums(
            1,
            sums.iter().map(|(_, place, weight)| (0, *place, *weight)),
            beside + size_of_val(&sums[..]),
        )?;
        let values = sums.chunk_by(|one, next| one.0 == next.0);
        let values =
            values.filter_map(|sums| Some((codes.value(*kept.get(sums[0].0 as usize)?), sums)));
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

    /// The weights of each code below `codes` and place, in their order. The caller holds so many bytes `beside` for now.
    fn sums(
        &self,
        codes: usize,
        coded: impl Iterator<Item = Coded>,
        beside: usize,
    ) -> Result<Vec<Coded>, Stopped> {
        let width = self.places.len() as u64;
        let (mut tally, all) = (Tally::<f64>::new(), codes as u64 * width);
        self.guard.check()?;
        self.guard.hold_for_now(beside + tally.memory_with(all))?;
        let cells =
            coded.map(|(code, place, weight)| (u64::from(code) * width + u64::from(place), weight));
        match tally.reserve(all) {
            Some(array) => cells.for_each(|(at, weight)| {
                array[usize::try_from(at).expect("a few million")] += weight
            }),
            None => cells.for_each(|(at, weight)| *tally.place(at) += weight),
        }
        let listed = tally.len() * size_of::<Coded>();
        self.guard
            .hold_for_now(beside + tally.memory_with(all) + listed)?;
        let part = |part: u64| u32::try_from(part).expect("it was made of such");
        Ok(tally
            .used()
            .into_iter()
            .map(|(at, weight)| (part(at / width), part(at % width), weight))
            .collect())
    }
}

impl Shares {
    fn push(&mut self, row: u32, place: u32, weight: f64) {
        self.rows.push(row);
        self.places.push(place);
        self.weights.push(weight);
    }

    pub(super) fn coded(&self, codes: &Codes<'_>) -> Vec<Coded> {
        let mut read = vec![0; self.rows.len()];
        codes.read(&self.rows, &mut read);
        let shares = self.places.iter().zip(&self.weights);
        read.into_iter()
            .zip(shares)
            .map(|(code, (place, weight))| (code, *place, *weight))
            .collect()
    }
}

fn number(count: usize) -> u32 {
    u32::try_from(count).expect("rows are u32 by construction")
}
