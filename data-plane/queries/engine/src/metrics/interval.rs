//! Divides a time range into steps.

/// The time range and step of a metrics query, in nanoseconds. Times count from the Unix epoch.
///
/// Step `i` covers the spans whose time is in `(start + i * step, start + (i + 1) * step]`, and its
/// sample has the end of the step as its timestamp. If `end - start` equals `step`, the query is an
/// instant query, and its one step also includes `start`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SteppedTimeRange {
    pub start: u64,
    pub end: u64,
    pub step: u64,
}

/// Maximum length of an interval, in nanoseconds (about 146 years). A plan rejects longer
/// intervals, and those with more than `MAX_STEPS` steps.
const MAX_LENGTH: u64 = 1 << 62;
const MAX_STEPS: u64 = 1 << 24;

impl SteppedTimeRange {
    /// Whether the interval is exactly one step long.
    #[must_use]
    pub fn is_instant(&self) -> bool {
        self.end - self.start == self.step
    }

    /// Returns the number of steps. The last step may be shorter than the others.
    #[must_use]
    pub fn steps(&self) -> usize {
        usize::try_from((self.end - self.start).div_ceil(self.step))
            .expect("a plan has at most 2^24 steps")
    }

    /// Returns the timestamp of a step's sample.
    #[must_use]
    pub fn step_timestamp(&self, step: usize) -> u64 {
        self.start + (step as u64 + 1) * self.step
    }

    /// Whether every step begins and ends on a whole second.
    #[must_use]
    pub fn has_whole_seconds(&self) -> bool {
        [self.start, self.end, self.step]
            .iter()
            .all(|it| it.is_multiple_of(1_000_000_000))
    }

    pub(super) fn is_valid(&self) -> bool {
        self.step > 0
            && self.start < self.end
            && self.end - self.start <= MAX_LENGTH
            && (self.end - self.start).div_ceil(self.step) <= MAX_STEPS
    }

    /// Whether the timestamp of the last step fits in 64 bits. The interval must be valid.
    pub(super) fn has_last_timestamp(&self) -> bool {
        let length = (self.steps() as u64).checked_mul(self.step);
        length.is_some_and(|length| self.start.checked_add(length).is_some())
    }

    pub(super) fn step_mapper(&self) -> TimeToStepMapper {
        let steps = u32::try_from(self.steps()).expect("a plan has at most 2^24 steps");
        if self.is_instant() {
            let length = self.end - self.start + 1;
            TimeToStepMapper::new(self.start, length, length, steps)
        } else {
            TimeToStepMapper::new(self.start + 1, self.end - self.start, self.step, steps)
        }
    }
}

/// Maps times to steps with a multiplication instead of a division.
#[derive(Debug, Clone, Copy)]
pub(super) struct TimeToStepMapper {
    /// The first nanosecond of the interval, which covers `length` nanoseconds.
    first: u64,
    length: u64,
    /// `2^(63 + shift) / step`, rounded up. For an offset below 2^62, the rounding adds less than
    /// `1 / step` to the quotient, so its integer part is exact.
    factor: u64,
    shift: u32,
    steps: u32,
}

impl TimeToStepMapper {
    fn new(first: u64, length: u64, step: u64, steps: u32) -> Self {
        let shift = step.ilog2();
        let factor = (1u128 << (63 + shift)).div_ceil(u128::from(step));
        Self {
            first,
            length,
            factor: u64::try_from(factor).expect("2^shift is not above the step"),
            shift,
            steps,
        }
    }

    /// Returns the number of steps.
    pub(super) fn steps(&self) -> u32 {
        self.steps
    }

    /// Returns the step that contains `time`, or the number of steps if it is outside the interval.
    pub(super) fn step_index(&self, time: u64) -> u32 {
        let offset = time.wrapping_sub(self.first);
        let product = u128::from(offset << 1) * u128::from(self.factor);
        let step = ((product >> 64) as u64 >> self.shift) as u32;
        if offset < self.length {
            step
        } else {
            self.steps
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn step_at(interval: SteppedTimeRange, time: u64) -> Option<u32> {
        let clock = interval.step_mapper();
        Some(clock.step_index(time)).filter(|step| *step < clock.steps())
    }

    #[test]
    fn steps_are_closed_on_the_right() {
        let interval = SteppedTimeRange {
            start: 100,
            end: 160,
            step: 20,
        };
        let steps = [100, 101, 120, 121, 160, 161].map(|time| step_at(interval, time));
        assert_eq!(steps, [None, Some(0), Some(0), Some(1), Some(2), None]);
        assert_eq!((interval.steps(), interval.step_timestamp(2)), (3, 160));
    }

    #[test]
    fn an_instant_interval_has_both_of_its_ends() {
        let interval = SteppedTimeRange {
            start: 100,
            end: 160,
            step: 60,
        };
        let steps = [99, 100, 160, 161].map(|time| step_at(interval, time));
        assert_eq!(steps, [None, Some(0), Some(0), None]);
    }

    #[test]
    fn a_last_step_may_be_cut() {
        let interval = SteppedTimeRange {
            start: 0,
            end: 50,
            step: 20,
        };
        let steps = [40, 41, 50, 51].map(|time| step_at(interval, time));
        assert_eq!(
            (interval.steps(), steps),
            (3, [Some(1), Some(2), Some(2), None])
        );
    }

    #[test]
    fn a_cut_step_must_not_end_after_the_largest_time() {
        let ending_at = |end: u64| SteppedTimeRange {
            start: end - 50,
            end,
            step: 20,
        };
        assert!(ending_at(u64::MAX - 10).has_last_timestamp());
        assert!(!ending_at(u64::MAX - 9).has_last_timestamp());
    }

    proptest! {
        #[test]
        fn multiplying_is_dividing(start in 0u64..1 << 62, step in 1u64..1 << 45, steps in 2u64..10_000, at in 0.0f64..1.0) {
            let length = step * steps;
            let interval = SteppedTimeRange { start, end: start + length, step };
            #[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "any number will do")]
            let offset = ((length as f64 * at) as u64).min(length - 1);
            for offset in [offset, offset / step * step, (offset / step * step).saturating_sub(1), length - 1] {
                prop_assert_eq!(step_at(interval, start + 1 + offset), u32::try_from(offset / step).ok());
            }
        }
    }
}
