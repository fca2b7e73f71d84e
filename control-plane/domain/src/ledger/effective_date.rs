//! The days on which price lists take effect.

use std::fmt;
use std::str::FromStr;

use takt_model::{UnixNano, debug_with_name};

use super::BillingPeriod;

const DAY: u64 = 86_400;
/// Amount that each day after the first of the month adds to the result of `EffectiveDate::to_stored_number`.
const STEP: u32 = 1 << 16;

/// The day (UTC) on which a price list takes effect. The first of a month is written as `2026-11`, and any other day as
/// `2026-11-15`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EffectiveDate {
    period: BillingPeriod,
    /// Zero-based day of the month.
    day_index: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid start date for prices; use a month such as `2026-11` or a day such as `2026-11-15`"
)]
pub struct EffectiveDateError(String);

impl EffectiveDate {
    /// Returns the day that contains `moment`.
    #[must_use]
    pub fn containing(moment: UnixNano) -> Self {
        let period = BillingPeriod::containing(moment);
        let passed = moment.as_secs().saturating_sub(period.start().as_secs()) / DAY;
        Self {
            period,
            day_index: u32::try_from(passed)
                .map_or(0, |passed| passed.min(days_in_period(period) - 1)),
        }
    }

    #[must_use]
    pub fn period(self) -> BillingPeriod {
        self.period
    }

    /// Returns the midnight at which the day begins.
    pub(super) fn start(self) -> UnixNano {
        UnixNano::from_secs(self.period.start().as_secs() + u64::from(self.day_index) * DAY)
    }

    /// Returns whether this is the first day of a month.
    #[must_use]
    pub fn is_month_start(self) -> bool {
        self.day_index == 0
    }

    /// Encodes the date for storage as the month's number plus 65,536 times the zero-based day of the month.
    #[must_use]
    pub fn to_stored_number(self) -> u32 {
        self.period.to_month_number() + self.day_index * STEP
    }

    /// Decodes a result of [`Self::to_stored_number`]. Returns `None` if `number` is not a valid date.
    #[must_use]
    pub fn from_stored_number(number: u32) -> Option<Self> {
        let period = BillingPeriod::from_month_number(number % STEP)?;
        let day_index = number / STEP;
        (day_index < days_in_period(period)).then_some(Self { period, day_index })
    }
}

fn days_in_period(period: BillingPeriod) -> u32 {
    let seconds = period.end().as_secs() - period.start().as_secs();
    u32::try_from(seconds / DAY).unwrap_or(31)
}

impl From<BillingPeriod> for EffectiveDate {
    fn from(period: BillingPeriod) -> Self {
        Self {
            period,
            day_index: 0,
        }
    }
}

impl FromStr for EffectiveDate {
    type Err = EffectiveDateError;
    fn from_str(text: &str) -> Result<Self, EffectiveDateError> {
        let invalid = || EffectiveDateError(text.chars().take(16).collect());
        let (month, day) = text.split_at_checked(7).ok_or_else(invalid)?;
        let period: BillingPeriod = month.parse().map_err(|_| invalid())?;
        if day.is_empty() {
            return Ok(period.into());
        }
        let digits = day.strip_prefix('-').ok_or_else(invalid)?;
        if digits.len() != 2 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(invalid());
        }
        let day: u32 = digits.parse().map_err(|_| invalid())?;
        if !(1..=days_in_period(period)).contains(&day) {
            return Err(invalid());
        }
        Ok(Self {
            period,
            day_index: day - 1,
        })
    }
}

impl fmt::Display for EffectiveDate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.day_index {
            0 => write!(f, "{}", self.period),
            passed => write!(f, "{}-{:02}", self.period, passed + 1),
        }
    }
}

debug_with_name!(EffectiveDate);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_day_of_a_leap_year_is_read_as_it_is_written() {
        let first = "2028-01".parse::<BillingPeriod>().unwrap().start();
        let mut before = None;
        for day in 0..366 {
            let start =
                EffectiveDate::containing(UnixNano::from_secs(first.as_secs() + day * DAY + 7));
            assert_eq!(start.to_string().parse(), Ok(start));
            assert_eq!(
                EffectiveDate::from_stored_number(start.to_stored_number()),
                Some(start)
            );
            assert!(before < Some(start));
            before = Some(start);
        }
        assert_eq!(before.unwrap().to_string(), "2028-12-31");
    }

    #[test]
    fn what_is_no_day_is_refused() {
        for invalid in [
            "",
            "2026",
            "2026-02-29",
            "2026-02-00",
            "2026-02-1",
            "2026-02-+1",
            "2026-02x01",
            "2026-13",
            "2026-0ä",
        ] {
            assert!(invalid.parse::<EffectiveDate>().is_err(), "{invalid}");
        }
        assert_eq!(
            EffectiveDate::from_stored_number(2026 * 12 + 31 * STEP),
            None
        );
    }
}
