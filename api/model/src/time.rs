//! Timestamps and time ranges, in nanoseconds since the Unix epoch.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Nanoseconds since 1970-01-01T00:00:00Z; reaches to the year 2554.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct UnixNano(pub u64);

impl UnixNano {
    pub const MIN: Self = Self(0);
    pub const MAX: Self = Self(u64::MAX);

    #[must_use]
    pub const fn from_secs(seconds: u64) -> Self {
        Self(seconds.saturating_mul(1_000_000_000))
    }

    #[must_use]
    pub const fn as_secs(self) -> u64 {
        self.0 / 1_000_000_000
    }

    #[must_use]
    pub fn plus(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(saturating_nanos(duration)))
    }

    #[must_use]
    pub fn minus(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(saturating_nanos(duration)))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// Returns the time between two timestamps, whichever is later. Unlike [`Self::since`], it does not return zero if
    /// the clock was set back.
    #[must_use]
    pub const fn abs_diff(self, other: Self) -> Duration {
        Duration::from_nanos(self.0.abs_diff(other.0))
    }
}

fn saturating_nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

impl fmt::Debug for UnixNano {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{:09}s",
            self.0 / 1_000_000_000,
            self.0 % 1_000_000_000
        )
    }
}

/// A time range that includes both `start` and `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct TimeRange {
    pub start: UnixNano,
    pub end: UnixNano,
}

impl TimeRange {
    pub const ALL: Self = Self {
        start: UnixNano::MIN,
        end: UnixNano::MAX,
    };

    #[must_use]
    pub fn overlaps(&self, start: UnixNano, end: UnixNano) -> bool {
        start <= self.end && end >= self.start
    }

    /// Returns the range with `margin` added at both ends.
    #[must_use]
    pub fn widen(self, margin: Duration) -> Self {
        Self {
            start: self.start.minus(margin),
            end: self.end.plus(margin),
        }
    }

    #[must_use]
    pub fn contains(&self, moment: UnixNano) -> bool {
        self.start <= moment && moment <= self.end
    }
}
