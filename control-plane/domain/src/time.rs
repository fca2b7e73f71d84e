//! Protects the state against wrong clocks.
//!
//! Each batch has a timestamp, and [`State::at`] is the latest timestamp that is trusted. A clock that is up to a day
//! ahead of that time is trusted too. The leader writes the time to an idle log to keep the gap small.
//!
//! A clock that is further ahead is not trusted yet: either it is wrong, or the control plane was down for that long.
//! [`State::trusted_now`] then stays at the trusted time. So the control plane does not remove sampling policies as
//! expired, does not expire licences, and does not close billing months automatically. It does not
//! end the grace period of a deleted tenant either.
//!
//! A token or an access policy expires once the clock of the process that checks it, or the trusted time, reaches its
//! expiry. The leader writes the time to the log at that moment, for the processes whose clock is up to a day behind.
//! A sampler also checks the start and expiry of a sampling policy itself, even if the policy is not removed yet.
//!
//! The clock becomes trusted once the log has seen it advance for [`CONFIRMED_AFTER`] hours, under any leader. A batch
//! with a trusted timestamp resets that count.
//!
//! A clock that is set back does not lower the trusted time. See
//! [`licences::trusted_now`](crate::licences::trusted_now).
//!
//! The protection has these limits:
//!
//! - At the first start, the log is empty, so a wrong clock cannot be detected.
//! - A leader whose clock was up to a day ahead expires tokens that much too early.
//! - A process ignores the log's time if that is more than a day ahead of its own clock, and so
//!   accepts expired tokens.
//! - An operator's billing commands use the leader's clock even if it is not trusted yet.

use std::time::Duration;

use takt_model::UnixNano;

use crate::State;

/// One day. A clock that is further than this ahead of the state's time is treated as possibly wrong.
pub const DAY: Duration = Duration::from_hours(24);
const HOUR: Duration = Duration::from_hours(1);
/// Number of hours for which a clock that jumped ahead must keep advancing before it is trusted.
pub const CONFIRMED_AFTER: u32 = 24;

/// Tracks a clock that is implausibly far ahead and not trusted yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockJump {
    /// The clock's reading when `hours` was last updated.
    pub at: UnixNano,
    /// Number of hours for which the clock has kept advancing since it jumped. A further jump ahead adds only one.
    pub hours: u32,
}

impl State {
    /// Returns `clock`, unless it is more than a day ahead of the state's time and so may be wrong. In that case,
    /// returns the state's time.
    #[must_use]
    pub fn trusted_now(&self, clock: UnixNano) -> UnixNano {
        if self.has_clock_jumped_ahead(clock) {
            self.at
        } else {
            clock
        }
    }

    /// Returns whether `clock` is more than a day ahead of the state's time. Always `false` before the first batch.
    #[must_use]
    pub fn has_clock_jumped_ahead(&self, clock: UnixNano) -> bool {
        self.at > UnixNano(0) && clock > self.at.plus(DAY)
    }

    /// Returns whether the leader should write the current time to the log.
    pub(crate) fn should_record_current_time(&self, clock: UnixNano) -> bool {
        if self.at == UnixNano(0) {
            return false;
        }
        match self.clock_jump {
            _ if !self.has_clock_jumped_ahead(clock) => {
                clock >= self.at.plus(DAY / 2) || self.has_unrecorded_expiry(clock)
            }
            Some(ahead) => clock >= ahead.at.plus(HOUR) || clock.plus(HOUR) <= ahead.at,
            None => true,
        }
    }

    /// Returns whether a token or an access policy has expired by `clock`, but not by the state's time.
    fn has_unrecorded_expiry(&self, clock: UnixNano) -> bool {
        let (tokens, policies) = (self.access.tokens(), self.access.policies());
        let of_tokens = tokens.values().filter_map(|it| it.spec.expires_at);
        let of_policies = policies.values().filter_map(|it| it.spec.expires_at);
        let mut expiries = of_tokens.chain(of_policies);
        expiries.any(|expiry| self.at < expiry && expiry <= clock)
    }

    /// Advances the state's time to `clock`, the timestamp of an applied batch. If `clock` is more than a day ahead,
    /// the time advances only once that clock has kept running for [`CONFIRMED_AFTER`] hours.
    pub(crate) fn advance_trusted_time(&mut self, clock: UnixNano) {
        if !self.has_clock_jumped_ahead(clock) {
            self.at = self.at.max(clock);
            self.clock_jump = None;
            return;
        }
        let ahead = match self.clock_jump {
            Some(ahead) if clock >= ahead.at.plus(HOUR) => ClockJump {
                at: clock,
                hours: ahead.hours + 1,
            },
            Some(ahead) if clock.plus(HOUR) > ahead.at => ahead,
            _ => ClockJump {
                at: clock,
                hours: 0,
            },
        };
        if ahead.hours < CONFIRMED_AFTER {
            self.clock_jump = Some(ahead);
        } else {
            self.at = clock;
            self.clock_jump = None;
        }
    }
}
