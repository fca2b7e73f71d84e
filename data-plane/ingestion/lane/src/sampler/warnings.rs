//! Warns the operator about tenants whose policies cannot keep the traces that they should.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::{Problem, Problems};
use takt_model::TenantId;
use takt_sampling::SamplingIssue;
use tokio::time::Instant;

/// The kind of problem that reports each issue.
const PROBLEMS: [(SamplingIssue, &str); 2] = [
    (SamplingIssue::LongValues, "sampling_long_values"),
    (SamplingIssue::TooManyGroups, "sampling_groups"),
];
/// How long a warning names a tenant after a sampler last found the issue.
const DURATION: Duration = Duration::from_secs(3600);
/// Maximum number of tenants that a warning names.
const MAX_NAMES: usize = 10;

/// The warnings about inaccurate sampling. All samplers of a process share them through clones.
#[derive(Debug, Clone, Default)]
pub struct SamplingWarnings {
    problems: Problems,
    state: Arc<Mutex<WarningState>>,
}

#[derive(Debug, Default)]
struct WarningState {
    samplers: usize,
    detected_at: BTreeMap<(SamplingIssue, TenantId), Instant>,
}

impl SamplingWarnings {
    pub(crate) fn new(problems: Problems) -> Self {
        Self {
            problems,
            state: Arc::default(),
        }
    }

    /// Adds the `detected` issues to the warnings, and removes those that have not been detected for an hour.
    pub(super) fn update(&self, detected: BTreeSet<(SamplingIssue, TenantId)>, now: Instant) {
        let mut state = self.state.lock();
        let issues = &mut state.detected_at;
        issues.extend(detected.into_iter().map(|issue| (issue, now)));
        issues.retain(|_, at| now < *at + DURATION);
        self.publish(&state);
    }

    fn publish(&self, state: &WarningState) {
        for (issue, kind) in PROBLEMS {
            let found = state.detected_at.keys().filter(|(it, _)| *it == issue);
            let tenants: Vec<&str> = found.map(|(_, tenant)| tenant.as_str()).collect();
            let problem = (!tenants.is_empty()).then(|| describe(issue, &tenants));
            self.problems.set(kind, problem);
        }
    }

    pub(super) fn add_sampler(&self) {
        self.state.lock().samplers += 1;
    }

    /// Removes the warnings if the last sampler has stopped, because no call to [`Self::update`] would end them.
    pub(super) fn remove_sampler(&self) {
        let mut state = self.state.lock();
        state.samplers -= 1;
        if state.samplers == 0 {
            state.detected_at.clear();
            self.publish(&state);
        }
    }
}

/// Names the tenants only in the detail, because `/ready` shows the summary without authentication.
fn describe(issue: SamplingIssue, tenants: &[&str]) -> Problem {
    let count = tenants.len();
    let noun = if count == 1 { "tenant" } else { "tenants" };
    let names = tenants[..count.min(MAX_NAMES)].join("`, `");
    let more = if count > MAX_NAMES { " and others" } else { "" };
    let (cause, detail) = match issue {
        SamplingIssue::LongValues => (
            "policies test values longer than 64 KiB",
            format!(
                "Policies of `{names}`{more} may miss traces, because they see only the first 64 KiB of a string, and no item of a larger list or map. \
                 Make the senders record the tested fact in a short attribute, and test that attribute instead."
            ),
        ),
        SamplingIssue::TooManyGroups => (
            "policies track too many kinds of traces",
            format!(
                "A `diversity`, `adaptive`, `volumetric` or `anomaly` policy of `{names}`{more} has reached its limit on groups, operations or call patterns, so it may miss rare or unusual traces. \
                 Remove IDs from span names, or group by attributes with fewer values. Then delete the policy and create it again, because it can remember old traces for weeks."
            ),
        ),
    };
    Problem::warning(
        format!("Sampling is inaccurate for {count} {noun} whose {cause}"),
        format!("{detail} This warning ends an hour after its cause."),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn long_values(tenant: &str) -> BTreeSet<(SamplingIssue, TenantId)> {
        BTreeSet::from([(SamplingIssue::LongValues, TenantId::new(tenant).unwrap())])
    }

    #[test]
    fn the_warning_names_each_tenant_for_an_hour() {
        let problems = Problems::default();
        let (warning, start) = (SamplingWarnings::new(problems.clone()), Instant::now());
        let detail = || problems.local_problems().remove(0).detail;

        warning.update(long_values("a"), start);
        warning.update(long_values("b"), start + DURATION / 2);
        assert!(detail().contains("of `a`, `b` may"), "{}", detail());
        warning.update(BTreeSet::new(), start + DURATION);
        assert!(detail().contains("of `b` may"), "{}", detail());
        warning.update(BTreeSet::new(), start + DURATION * 2);
        assert_eq!(problems.local_problems(), []);
    }

    #[test]
    fn the_warning_stays_until_the_last_sampler_stops() {
        let problems = Problems::default();
        let warning = SamplingWarnings::new(problems.clone());
        warning.add_sampler();
        warning.add_sampler();
        warning.update(long_values("a"), Instant::now());

        warning.remove_sampler();
        assert_eq!(problems.local_problems().len(), 1);
        warning.remove_sampler();
        assert_eq!(problems.local_problems(), []);
    }
}
