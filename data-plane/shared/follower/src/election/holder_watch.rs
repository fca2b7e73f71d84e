//! Detects that the process with the lease has failed, before the control plane revokes the lease.

use std::time::Duration;

use tokio::time::Instant;

use super::{CandidateStatus, ELECTION_TTL};

/// Interval between checks of a lease holder that responds.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum silence that one check adds. A longer gap between two checks means that this process
/// was paused itself.
const MAX_SILENCE_PER_CHECK: Duration = Duration::from_secs(4);
/// Silence after which another candidate may stand in. By then, the election of a paused holder has
/// expired, so the holder does not resume the task next to its stand-in.
const STAND_IN_AFTER: Duration = ELECTION_TTL.saturating_add(CHECK_INTERVAL);
/// Silence, as a multiple of the lease's time to live, after which a holder that still has its
/// lease must be alive. Only the network between the candidates has failed.
const MAX_SILENT_LEASES: u32 = 4;

/// This process's observations of another process that holds the lease.
#[derive(Debug)]
pub(super) struct HolderWatch {
    pub(super) node: String,
    /// Whether the holder has ever responded. Not all candidates can reach each other.
    has_responded: bool,
    silence: Duration,
    checked_at: Option<Instant>,
}

impl HolderWatch {
    pub(super) fn new(node: &str) -> Self {
        Self {
            node: node.to_owned(),
            has_responded: false,
            silence: Duration::ZERO,
            checked_at: None,
        }
    }

    pub(super) fn is_check_due(&self, now: Instant) -> bool {
        let is_suspect = self.has_responded && !self.silence.is_zero();
        is_suspect || self.checked_at.is_none_or(|at| now - at >= CHECK_INTERVAL)
    }

    /// Records the statuses of the candidates that have responded. Returns whether the holder is
    /// among them. A new process with the holder's name counts only once it runs the task.
    pub(super) fn record_check(&mut self, rivals: &[CandidateStatus], now: Instant) -> bool {
        let is_holder = |it: &CandidateStatus| it.has_lease || it.is_active && it.node == self.node;
        let sees_holder = rivals.iter().any(is_holder);

        let previous = self.checked_at.replace(now).unwrap_or(now);
        if sees_holder {
            self.has_responded = true;
            self.silence = Duration::ZERO;
        } else {
            self.silence += (now - previous).min(MAX_SILENCE_PER_CHECK);
        }
        sees_holder
    }

    /// Whether the holder has stopped responding to this process and to all `rivals`.
    pub(super) fn needs_stand_in(&self, rivals: &[CandidateStatus], lease_ttl: Duration) -> bool {
        self.has_responded
            && (STAND_IN_AFTER..lease_ttl * MAX_SILENT_LEASES).contains(&self.silence)
            && !rivals.iter().any(|it| it.sees_holder)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE_TTL: Duration = Duration::from_secs(20);

    fn candidate(node: &str) -> CandidateStatus {
        CandidateStatus::idle(node.to_owned())
    }

    fn holder() -> CandidateStatus {
        CandidateStatus {
            has_lease: true,
            ..candidate("holder")
        }
    }

    /// Checks the holder at each of `seconds`, and returns those at which it needs a stand-in. The
    /// candidates `first` respond at second 0, and the candidates `later` afterwards.
    fn stand_in_times(
        first: &[CandidateStatus],
        later: &[CandidateStatus],
        seconds: impl Iterator<Item = u64>,
    ) -> Vec<u64> {
        let start = Instant::now();
        let mut watch = HolderWatch::new("holder");
        watch.record_check(first, start);

        let needs_stand_in = |second: &u64| {
            watch.record_check(later, start + Duration::from_secs(*second));
            watch.needs_stand_in(later, LEASE_TTL)
        };
        seconds.filter(needs_stand_in).collect()
    }

    #[test]
    fn a_silent_holder_needs_a_stand_in_until_its_lease_should_have_expired() {
        let restarted = candidate("holder");
        for later in [vec![], vec![candidate("other")], vec![restarted]] {
            let times = stand_in_times(&[holder()], &later, 1..200);
            assert_eq!(times, Vec::from_iter(11..80));
        }
    }

    #[test]
    fn a_holder_that_some_candidate_reaches_needs_no_stand_in() {
        let without_control_plane = CandidateStatus {
            is_active: true,
            ..candidate("holder")
        };
        let witness = CandidateStatus {
            sees_holder: true,
            ..candidate("other")
        };
        for rival in [holder(), without_control_plane, witness] {
            assert_eq!(stand_in_times(&[holder()], &[rival], 1..200), [0; 0]);
        }
    }

    #[test]
    fn a_holder_that_was_never_reachable_needs_no_stand_in() {
        assert_eq!(stand_in_times(&[], &[], 1..200), [0; 0]);
    }

    #[test]
    fn a_pause_of_this_process_is_not_silence_of_the_holder() {
        assert_eq!(stand_in_times(&[holder()], &[], 45..53), [52]);
    }
}
