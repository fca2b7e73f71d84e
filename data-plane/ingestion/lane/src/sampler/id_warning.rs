//! Warns the operator about tenants whose trace IDs are not random enough for sampling (ADR 69).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::{Problem, Problems};
use takt_model::TenantId;
use tokio::time::Instant;

const PROBLEM: &str = "trace_ids";
/// How long the warning names a tenant after a sampler last found such IDs.
const DURATION: Duration = Duration::from_secs(3600);
/// Maximum number of tenants that the warning names.
const MAX_NAMES: usize = 10;

/// The warning about trace IDs that are not random. All samplers of a process share it through clones.
#[derive(Debug, Clone, Default)]
pub struct TraceIdWarning {
    problems: Problems,
    state: Arc<Mutex<WarningState>>,
}

#[derive(Debug, Default)]
struct WarningState {
    samplers: usize,
    detected_at: BTreeMap<TenantId, Instant>,
}

impl TraceIdWarning {
    pub(crate) fn new(problems: Problems) -> Self {
        Self {
            problems,
            state: Arc::default(),
        }
    }

    /// Adds the tenants in `detected` to the warning, and removes those that have not been detected for an hour.
    pub(super) fn update(&self, detected: BTreeSet<TenantId>, now: Instant) {
        let mut state = self.state.lock();
        let tenants = &mut state.detected_at;
        tenants.extend(detected.into_iter().map(|tenant| (tenant, now)));
        tenants.retain(|_, at| now < *at + DURATION);
        let problem = (!tenants.is_empty()).then(|| describe(tenants));
        self.problems.set(PROBLEM, problem);
    }

    pub(super) fn add_sampler(&self) {
        self.state.lock().samplers += 1;
    }

    /// Removes the warning if the last sampler has stopped, because no call to [`Self::update`] would end it.
    pub(super) fn remove_sampler(&self) {
        let mut state = self.state.lock();
        state.samplers -= 1;
        if state.samplers == 0 {
            state.detected_at.clear();
            self.problems.set(PROBLEM, None);
        }
    }
}

/// Names the tenants only in the detail, because `/ready` shows the summary without authentication.
fn describe(tenants: &BTreeMap<TenantId, Instant>) -> Problem {
    let count = tenants.len();
    let noun = if count == 1 { "tenant" } else { "tenants" };
    let names = tenants.keys().take(MAX_NAMES).map(TenantId::as_str);
    let names = names.collect::<Vec<_>>().join("`, `");
    let more = if count > MAX_NAMES { " and others" } else { "" };
    Problem::warning(
        format!("Sampling is inaccurate for {count} {noun} whose trace IDs are not random"),
        format!(
            "Policies keep too many or too few traces of `{names}`{more}, and estimates in metrics are wrong. \
             The last 7 bytes of the IDs may contain a timestamp or a counter, or an SDK may sample by them at a very low rate. \
             Make the senders generate random IDs, or write a random value to the trace state (`ot=rv:…`). \
             If you cannot, set `hash_salt` in the `probabilistic` policies; metrics then cannot estimate the full traffic. \
             This warning ends an hour after the last such IDs."
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_names_each_tenant_for_an_hour() {
        let problems = Problems::default();
        let (warning, start) = (TraceIdWarning::new(problems.clone()), Instant::now());
        let tenant = |name: &str| BTreeSet::from([TenantId::new(name).unwrap()]);
        let detail = || problems.local_problems().remove(0).detail;

        warning.update(tenant("a"), start);
        warning.update(tenant("b"), start + DURATION / 2);
        assert!(detail().contains("of `a`, `b`, and"), "{}", detail());
        warning.update(BTreeSet::new(), start + DURATION);
        assert!(detail().contains("of `b`, and"), "{}", detail());
        warning.update(BTreeSet::new(), start + DURATION * 2);
        assert_eq!(problems.local_problems(), []);
    }

    #[test]
    fn the_warning_stays_until_the_last_sampler_stops() {
        let problems = Problems::default();
        let warning = TraceIdWarning::new(problems.clone());
        warning.add_sampler();
        warning.add_sampler();
        let detected = BTreeSet::from([TenantId::new("a").unwrap()]);
        warning.update(detected, Instant::now());

        warning.remove_sampler();
        assert_eq!(problems.local_problems().len(), 1);
        warning.remove_sampler();
        assert_eq!(problems.local_problems(), []);
    }
}
