//! A weighted sample of the bytes that a tenant sent on one day.

use std::collections::BTreeSet;
use std::ops::Range;

use takt_lifecycle::Generation;
use takt_trace::Dict;

/// The resolution of time in a profile. Times are counted in *ticks* since the Unix epoch.
pub(crate) const TICK_SECONDS: u32 = 10;
pub(crate) const TICKS_PER_MINUTE: u32 = 60 / TICK_SECONDS;
pub(crate) const TICKS_PER_HOUR: u32 = 60 * TICKS_PER_MINUTE;
pub(crate) const TICKS_PER_DAY: u32 = 24 * TICKS_PER_HOUR;
pub(crate) const TICKS_PER_WEEK: u32 = 7 * TICKS_PER_DAY;

/// Thinning preserves the total of each period of this length.
const STRATUM_TICKS: u32 = 10 * TICKS_PER_MINUTE;
/// A span name or key is rare if it has less than this fraction of a profile's bytes.
const RARE_FRACTION: f64 = 0.0005;

/// The code of a name in [`Profile::names`].
pub(crate) type NameCode = u32;
/// The code of the empty name, which stands for a name that is missing, rare or erased.
pub(crate) const NO_NAME: NameCode = 0;

/// The part of an export request that a byte belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Part {
    /// A resource or an instrumentation scope, which a batch of spans shares.
    Resource,
    /// A span that handles a request or a message, or has no parent.
    EntrySpan,
    OtherSpan,
}

/// Where and when some bytes were sent. `Name` is a name itself, or its code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin<Name> {
    pub(crate) key: Name,
    /// Whether the bytes are in a string value, beyond [`TRUNCATED_BYTES`](crate::TRUNCATED_BYTES).
    pub(crate) is_tail: bool,
    pub(crate) service: Name,
    pub(crate) span: Name,
    pub(crate) part: Part,
    pub(crate) version: Name,
    pub(crate) tick: u32,
}

impl<Name> Origin<Name> {
    pub(crate) fn map_names<New>(self, mut map: impl FnMut(Name) -> New) -> Origin<New> {
        Origin {
            key: map(self.key),
            is_tail: self.is_tail,
            service: map(self.service),
            span: map(self.span),
            part: self.part,
            version: map(self.version),
            tick: self.tick,
        }
    }
}

/// The estimated bytes of one origin.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Row {
    pub(crate) origin: Origin<NameCode>,
    pub(crate) bytes: f32,
    /// The number of spans that the bytes amount to. Half of one span's bytes count as 0.5.
    pub(crate) spans: f32,
}

/// A weighted sample of a tenant's bytes. The sum over any subset of its rows is an unbiased estimate.
#[derive(Debug, Clone)]
pub struct Profile {
    /// The IDs of the batches that the profile covers. A batch is what one process sampled between
    /// two saves. Two profiles with a common batch must not be added up.
    pub(crate) batches: BTreeSet<u64>,
    pub(crate) names: Dict,
    pub(crate) rows: Vec<Row>,
    /// The rows before this tick may have lost their span names and versions to retention.
    pub(crate) expired_before: u32,
    /// The tenant's generation when the profile was stored. Release 0.3.0 did not record it.
    pub(crate) generation: Option<Generation>,
}

impl Default for Profile {
    fn default() -> Self {
        let mut names = Dict::default();
        names.intern(b"");
        Self {
            batches: BTreeSet::new(),
            names,
            rows: Vec::new(),
            expired_before: 0,
            generation: None,
        }
    }
}

impl Profile {
    pub(crate) fn add(&mut self, origin: Origin<&[u8]>, bytes: f32, spans: f32) {
        let origin = origin.map_names(|name| self.names.intern(name));
        self.rows.push(Row {
            origin,
            bytes,
            spans,
        });
    }

    /// Adds up profiles, and skips those that repeat a batch. A reader sees such profiles while a
    /// batch is being saved or merged.
    #[must_use]
    pub fn combine(mut profiles: Vec<Self>) -> Self {
        profiles.sort_by_key(|profile| std::cmp::Reverse(profile.batches.len()));

        let mut sum = Self::default();
        for profile in &profiles {
            if sum.batches.is_disjoint(&profile.batches) {
                sum.batches.extend(&profile.batches);
                sum.add_rows_of(profile);
            }
        }
        sum
    }

    pub(crate) fn add_rows_of(&mut self, other: &Self) {
        self.expired_before = self.expired_before.max(other.expired_before);
        let names = other.names.iter();
        let codes: Vec<NameCode> = names.map(|name| self.names.intern(name)).collect();
        self.rows.extend(other.rows.iter().map(|row| Row {
            origin: row.origin.map_names(|code| codes[code as usize]),
            ..*row
        }));
    }

    pub(crate) fn is_stamped_before(&self, generation: Generation) -> bool {
        self.generation.is_some_and(|own| own < generation)
    }

    pub(crate) fn name(&self, code: NameCode) -> &str {
        self.names.text(code)
    }

    pub(crate) fn rows_in(&self, ticks: Range<u32>) -> impl Iterator<Item = &Row> {
        let rows = self.rows.iter();
        rows.filter(move |row| ticks.contains(&row.origin.tick))
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.rows.len() * size_of::<Row>() + self.names.concatenated().len()
    }

    /// Thins the rows until the profile fits into `max_bytes`, and removes the unused names.
    pub(crate) fn shrink_to(&mut self, max_bytes: usize) {
        self.merge_equal_rows();
        self.remove_unused_names();
        while self.size_bytes() > max_bytes && self.rows.len() > 1 {
            let count = self.rows.len() * max_bytes / self.size_bytes();
            self.thin(count.max(1));
            self.remove_unused_names();
        }
    }

    /// Forgets the rare span names and keys. They explain nothing, and are the ones that are likely
    /// to contain IDs or personal data.
    pub(crate) fn erase_rare_names(&mut self) {
        let mut total = 0.0;
        let mut bytes_by_name = vec![0.0; self.names.len()];
        for row in &self.rows {
            let bytes = f64::from(row.bytes);
            total += bytes;
            bytes_by_name[row.origin.span as usize] += bytes;
            bytes_by_name[row.origin.key as usize] += bytes;
        }

        for row in &mut self.rows {
            for name in [&mut row.origin.span, &mut row.origin.key] {
                if bytes_by_name[*name as usize] < RARE_FRACTION * total {
                    *name = NO_NAME;
                }
            }
        }
        self.remove_unused_names();
    }

    /// Sorts the rows into the order that [`Self::thin`] needs, and adds up those of one origin.
    fn merge_equal_rows(&mut self) {
        self.rows
            .sort_unstable_by_key(|row| (row.origin.tick / STRATUM_TICKS, row.origin));
        self.rows.dedup_by(|row, kept| {
            let is_equal = row.origin == kept.origin;
            if is_equal {
                kept.bytes += row.bytes;
                kept.spans += row.spans;
            }
            is_equal
        });
    }

    /// Keeps `count` rows, by systematic sampling with a probability proportional to size.
    ///
    /// Large rows stay as they are. A small row that stays also represents its removed neighbours.
    /// Because the rows are sorted, those mostly have the same key and service.
    #[expect(clippy::cast_possible_truncation, reason = "estimates need few digits")]
    fn thin(&mut self, count: usize) {
        let threshold = self.thinning_threshold(count);

        let mut unrepresented = threshold / 2.0;
        self.rows.retain_mut(|row| {
            let bytes = f64::from(row.bytes);
            if bytes >= threshold {
                return true;
            }
            unrepresented += bytes;
            if unrepresented < threshold {
                return false;
            }
            unrepresented -= threshold;
            row.spans *= (threshold / bytes) as f32;
            row.bytes = threshold as f32;
            true
        });
    }

    /// Returns the size below which rows are sampled, such that `count` rows remain.
    fn thinning_threshold(&self, count: usize) -> f64 {
        let mut sizes: Vec<f64> = self.rows.iter().map(|row| f64::from(row.bytes)).collect();
        sizes.sort_unstable_by(|a, b| b.total_cmp(a));

        let mut rest: f64 = sizes.iter().sum();
        let mut slots = count;
        for size in sizes {
            if slots == 1 || size * (slots as f64) < rest {
                break;
            }
            rest -= size;
            slots -= 1;
        }
        rest / slots as f64
    }

    pub(crate) fn remove_unused_names(&mut self) {
        let old = std::mem::replace(&mut self.names, Self::default().names);
        let mut codes = vec![None; old.len()];
        for row in &mut self.rows {
            row.origin = row.origin.map_names(|code| {
                *codes[code as usize].get_or_insert_with(|| self.names.intern(old.get(code)))
            });
        }
    }
}

/// Converts seconds since the Unix epoch to ticks.
pub(crate) fn tick_of(seconds: u64) -> u32 {
    u32::try_from(seconds / u64::from(TICK_SECONDS)).unwrap_or(u32::MAX)
}

/// Converts ticks to seconds.
pub(crate) fn seconds_of(ticks: u32) -> u64 {
    u64::from(ticks) * u64::from(TICK_SECONDS)
}
