//! Decides which rejections mean that a tenant is still throttled.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::overrides::effective_limits;
use takt_domain::{OverrideLayer, State};
use takt_log::LogHandle;
use takt_model::{Limits, Revision, TenantId, UnixNano};

use crate::RecentTraffic;
use crate::call::AdminCallContext;

/// How long after its last rejection a tenant counts as throttled.
const THROTTLED_FOR: Duration = Duration::from_mins(10);
/// How long after a change a distributor may still reject spans by the old limit.
const PROPAGATION_TIME: Duration = Duration::from_secs(5);
/// Number of a layer's most recent changes in which to look for a raised limit.
const MAX_CHANGES: usize = 4;
/// Maximum number of past states that one request rebuilds from the log.
const MAX_PAST_STATES: usize = 16;

/// A kind of rejection that a higher limit ends.
pub(super) struct Throttling {
    reason: &'static str,
    /// The overrides that set the limit, for messages.
    pub(super) overrides: &'static str,
    is_raised: fn(before: &Limits, after: &Limits) -> bool,
}

static THROTTLINGS: [Throttling; 3] = [
    Throttling {
        reason: "rate_limited",
        overrides: "`ingestion.rate_limit_bytes` or `ingestion.rate_limit_spans`",
        is_raised: |before, after| {
            after.ingestion_rate_limit.0 > before.ingestion_rate_limit.0
                || after.ingestion_burst.0 > before.ingestion_burst.0
                || allows_more(before.ingestion_span_rate, after.ingestion_span_rate)
        },
    },
    Throttling {
        reason: "credential_rate_limited",
        overrides: "`ingestion.credential_rate_limit_bytes`",
        is_raised: |before, after| {
            allows_more(
                before.credential_rate_limit.0,
                after.credential_rate_limit.0,
            )
        },
    },
    Throttling {
        reason: "live_traces_exceeded",
        overrides: "`ingestion.max_traces_per_user`",
        is_raised: |before, after| allows_more(before.max_live_traces, after.max_live_traces),
    },
];

/// Compares two values of a limit for which 0 means unlimited.
fn allows_more(before: u64, after: u64) -> bool {
    before != 0 && (after == 0 || after > before)
}

/// Returns the kind of throttling that caused `rejection`, if it is recent.
pub(super) fn current_throttling(
    rejection: &wire::Rejection,
    now: UnixNano,
) -> Option<&'static Throttling> {
    let is_recent = now.since(UnixNano(rejection.last_rejected_at)) < THROTTLED_FOR;
    let found = THROTTLINGS.iter().find(|it| it.reason == rejection.reason);
    found.filter(|_| is_recent)
}

/// Removes the rejections whose limit has been raised since. If that was not enough, the next rejection counts again.
pub(super) async fn remove_resolved_rejections(
    call: &AdminCallContext,
    state: &State,
    traffic: &mut RecentTraffic,
) {
    let (now, base) = (call.now(), &call.shared.base_limits);
    let mut history = LimitHistory {
        log: &call.shared.log,
        states: BTreeMap::new(),
    };

    for (tenant, traffic) in &mut traffic.tenants {
        for rejection in std::mem::take(&mut traffic.rejections) {
            if let Some(throttling) = current_throttling(&rejection, now) {
                let since = UnixNano(rejection.last_rejected_at).minus(PROPAGATION_TIME);
                let earlier = history.states_before_changes(tenant, since).await;
                let limits = |state: &State| effective_limits(state, base, tenant);
                if earlier
                    .iter()
                    .any(|it| (throttling.is_raised)(&limits(it), &limits(state)))
                {
                    continue;
                }
            }
            traffic.rejections.push(rejection);
        }
    }
}

/// Reads past states from the control log. Tenants share those from before a change of the defaults.
struct LimitHistory<'a> {
    log: &'a LogHandle,
    states: BTreeMap<Revision, Arc<State>>,
}

impl LimitHistory<'_> {
    /// Returns the state before each change of the tenant's limits after `since`. Omits what the log cannot provide, so
    /// that the tenant then stays listed.
    async fn states_before_changes(
        &mut self,
        tenant: &TenantId,
        since: UnixNano,
    ) -> Vec<Arc<State>> {
        let mut found = Vec::new();
        for layer in [
            OverrideLayer::Tenant(tenant.clone()),
            OverrideLayer::Defaults,
        ] {
            let key = layer.resource_key();
            let changes = self
                .log
                .batches_about_resource(&key, Revision(u64::MAX), MAX_CHANGES);
            for change in changes.await.unwrap_or_default() {
                if change.batch.at > since {
                    // A revision inside a change selects the state before that change.
                    let before = Revision(change.revision.0.saturating_sub(1));
                    found.extend(self.state_at(before).await);
                }
            }
        }
        found
    }

    async fn state_at(&mut self, revision: Revision) -> Option<Arc<State>> {
        if !self.states.contains_key(&revision) && self.states.len() < MAX_PAST_STATES {
            let state = self.log.state_at(revision).await.ok()?;
            self.states.insert(revision, state);
        }
        self.states.get(&revision).cloned()
    }
}
