//! Postpones an evaluation until tail sampling has decided on the spans that arrived before its
//! scheduled time (ADR 17).

use std::time::Duration;

use takt_model::{TenantId, UnixNano};
use tokio::time::{sleep, timeout};

use crate::evaluation::EvaluationContext;
use crate::evaluator::QueryEvaluator;
use crate::group::{RuleEvaluationError, RuleHealth};
use crate::state_store::RuleGroupKey;

/// Minimum time between two checks of the samplers' progress for one group.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// Maximum time between two such checks. A change of the group waits for the pause to end.
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// How long after a ruler's start a stall is not reported, because the samplers may be starting too.
pub(crate) const STARTUP_GRACE: Duration = Duration::from_secs(30);

/// The state of tail sampling for the spans that one evaluation needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SamplingStatus {
    /// Queries find all kept spans, or the tenant is not sampled.
    Done,
    /// The samplers are on time, but some traces still wait for their decision.
    Waiting,
    /// A sampler is behind or unreachable.
    Stalled,
}

impl<E: QueryEvaluator> EvaluationContext<E> {
    /// Checks whether the group `key` can be evaluated for the time `at`. If not, pauses until the
    /// next check is worthwhile. Unless the ruler `is_starting`, a stall becomes the error of the
    /// group's rules.
    pub(crate) async fn wait_for_sampling(
        &self,
        key: &RuleGroupKey,
        at: UnixNano,
        is_starting: bool,
    ) -> SamplingStatus {
        if !self.deps.evaluator.is_sampled(&key.0) {
            return SamplingStatus::Done;
        }
        match self.sampled_until(&key.0).await {
            Ok(until) if until >= at => SamplingStatus::Done,
            Ok(until) => {
                sleep(at.since(until).clamp(MIN_PAUSE, MAX_PAUSE)).await;
                SamplingStatus::Waiting
            }
            Err(failure) => {
                if !is_starting {
                    self.report_stall(key, at, &failure);
                }
                sleep(MAX_PAUSE).await;
                SamplingStatus::Stalled
            }
        }
    }

    /// Returns the time up to which the spans that arrived for `tenant` are sampled.
    async fn sampled_until(&self, tenant: &TenantId) -> Result<UnixNano, RuleEvaluationError> {
        let _permit = self.query_permits.acquire(None, tenant).await;
        let began = self.now();
        let limit = self.settings.evaluation_timeout;
        match timeout(limit, self.deps.evaluator.sampling_delay(tenant)).await {
            Ok(delay) => Ok(began.minus(delay?)),
            Err(_) => Err(RuleEvaluationError::TimedOut(limit)),
        }
    }

    fn report_stall(&self, key: &RuleGroupKey, at: UnixNano, failure: &RuleEvaluationError) {
        tracing::warn!(tenant = %key.0, group = key.1, %failure, "cannot evaluate a rule group until sampling has caught up");
        self.deps.board.update(key, |group| {
            for index in 0..group.spec().rules.len() {
                self.deps.metrics.record_evaluation(false);
                group.status_mut(index).health = RuleHealth {
                    evaluated_at: Some(at),
                    duration: Duration::ZERO,
                    error: Some(format!("waiting for tail sampling: {failure}")),
                };
            }
        });
    }
}
