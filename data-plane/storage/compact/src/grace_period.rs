//! Confirms that the grace period of a deleted tenant has ended, with the same checks of the clock
//! as retention (ADR 43).
//!
//! A worker checks before it asks for a purge job, because a lease ends the grace period.

use takt_kit::Problem;
use takt_model::UnixNano;
use takt_wire::takt::admin::v1::Purge;

use crate::CompactorContext;
use crate::clock::MAX_SKEW;

const PROBLEM: &str = "grace_period";

impl CompactorContext {
    /// Returns whether a worker may ask for a purge job, given the `purges` of all deleted tenants.
    ///
    /// The leader chooses the job. A worker therefore asks only if a purge is due, and if it can
    /// confirm the end of every grace period that the leader may regard as over.
    ///
    /// # Errors
    /// Fails if the store is unreachable.
    pub(crate) async fn may_lease_purge(
        &self,
        purges: &[Purge],
    ) -> Result<bool, takt_store::Error> {
        let latest_time = self.clock.now().max(self.view.load().decided_at);
        let ended: Vec<&Purge> = purges
            .iter()
            .filter(|purge| purge.starts_at != 0 && purge.starts_at <= latest_time.0)
            .collect();
        if ended.is_empty() {
            self.problems.set(PROBLEM, None);
            let is_any_due = purges.iter().any(|purge| purge.starts_at == 0);
            // Without any deletion, the job of a cancelled one must still be leased to end it.
            return Ok(is_any_due || purges.is_empty());
        }

        let Some(now) = self.now_unless_clock_skewed().await? else {
            self.problems.set(PROBLEM, Some(paused_problem()));
            return Ok(false);
        };
        let gaps = self.clock_gaps(now).await?;
        let remaining = ended.iter().map(|purge| {
            let counted_until = gaps.subtract(UnixNano(purge.deleted_at), now);
            UnixNano(purge.starts_at).since(counted_until)
        });
        let remaining = remaining.max().unwrap_or_default();
        self.problems
            .set(PROBLEM, (remaining > MAX_SKEW).then(paused_problem));
        Ok(remaining.is_zero())
    }
}

fn paused_problem() -> Problem {
    Problem::warning(
        "Tenant deletions are paused because the end of a grace period cannot be confirmed",
        "A clock is wrong, or Takt was stopped for more than a day. Deletions resume once the \
         grace period has certainly ended. To resume them now, undelete each tenant whose grace \
         period appears to be over, and delete it again.",
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use takt_follower::View;

    use super::*;
    use crate::fixture::{Fixture, YEAR};

    const HOUR: Duration = Duration::from_hours(1);

    fn purge(deleted_at: UnixNano, grace_period: Duration) -> Purge {
        Purge {
            deleted_at: deleted_at.0,
            starts_at: deleted_at.plus(grace_period).0,
            ..Purge::default()
        }
    }

    async fn may_lease(fixture: &Fixture, log_time: UnixNano, purges: &[Purge]) -> bool {
        fixture.parts.view.publish(View {
            decided_at: log_time,
            ..View::default()
        });
        let allowed = Box::pin(fixture.parts.may_lease_purge(purges));
        allowed.await.unwrap()
    }

    #[tokio::test]
    async fn a_worker_asks_for_a_purge_only_while_one_is_due() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let now = fixture.parts.clock.now();
        let waiting = || purge(now, HOUR);
        let ended = purge(now.minus(2 * HOUR), HOUR);

        assert!(!may_lease(&fixture, now, &[waiting()]).await);
        assert!(may_lease(&fixture, now, &[waiting(), ended]).await);
        assert!(may_lease(&fixture, now, &[waiting(), Purge::default()]).await);
        assert!(fixture.parts.problems.all().is_empty());
    }

    #[tokio::test]
    async fn a_leader_whose_clock_is_ahead_ends_no_grace_period() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let now = fixture.parts.clock.now();
        let purges = [purge(now, HOUR), Purge::default()];

        assert!(!may_lease(&fixture, now.plus(2 * HOUR), &purges).await);
        assert_eq!(fixture.parts.problems.all().len(), 1);
    }

    #[tokio::test]
    async fn a_clock_that_differs_from_the_stores_ends_no_grace_period() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let purges = [purge(fixture.parts.clock.now(), HOUR)];
        fixture.clock.advance(2 * HOUR);

        assert!(!may_lease(&fixture, fixture.parts.clock.now(), &purges).await);
    }

    #[tokio::test]
    async fn a_grace_period_in_a_directory_does_not_count_a_jump_of_the_clock() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let now = fixture.parts.clock.now();
        let before_jump = now.minus(YEAR);
        let purges = [purge(before_jump, HOUR)];

        assert!(!may_lease(&fixture, before_jump, &purges).await);
        assert!(!may_lease(&fixture, now, &purges).await);
    }
}
