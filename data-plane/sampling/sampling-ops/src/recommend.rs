//! Recommends sampling policies (ADR 71). One backtest evaluates the tenant's own policies together with all
//! candidates. The candidates run as *shadow* policies, whose votes are counted but have no effect.

use std::sync::Arc;
use std::time::Duration;

use takt_kit::ReadCaller;
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_policy::recommendation::{Recommendation, SLOW_MILLIS};
use takt_policy::sampling::PolicyId;
use takt_policy::support::{affects_tail_sampling, can_keep_traces};
use takt_query::{Executor, InvalidRequest, QueryError, ReadRequest, RequestContext};
use takt_sampling::TailPolicySet;
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::control::log::v1::PolicySpec;
use takt_wire::takt::control::log::v1::policy_rule::Rule;

use crate::admin::{run_admin_query, to_admin_status};
use crate::backtest::{BacktestResult, DEFAULT_BACKTEST_SPANS, TraceClass, run_backtest};

const DAY: Duration = Duration::from_hours(24);
/// Minimum number of traces for a recommendation.
const MIN_TRACES: u64 = 100;
/// The recommended latency threshold is the lowest one that at most one trace in this many exceeds. If there is none,
/// the highest threshold is recommended.
const SLOW_ONE_IN: u64 = 50;

/// The tenant's active policies, followed by the shadow policies that could be recommended.
struct CandidatePolicies {
    specs: Vec<PolicySpec>,
    own: usize,
    /// The names of all of the tenant's policies, including shadow and head policies.
    names: Vec<String>,
}

/// Recommends policies for the tenant of `set`, based on the traces of the last day.
///
/// # Errors
/// Fails if the backtest fails, or `set` uses an unsupported feature.
pub async fn recommend(
    executor: Executor,
    caller: ReadCaller,
    set: wire::PolicySet,
) -> Result<wire::ListRecommendationsResponse, tonic::Status> {
    let tenant = TenantId::new(&set.tenant)
        .map_err(|error| to_admin_status(InvalidRequest::message(error.to_string()).into()))?;
    let request = ReadRequest::new("PolicyService/ListRecommendations");
    let tenant = &tenant;
    let work =
        |context| async move { Box::pin(compute_recommendations(&context, tenant, set)).await };
    run_admin_query(&executor, caller, tenant, request, work).await
}

async fn compute_recommendations(
    context: &RequestContext,
    tenant: &TenantId,
    set: wire::PolicySet,
) -> Result<wire::ListRecommendationsResponse, QueryError> {
    let candidates = Arc::new(CandidatePolicies::new(set));
    let backtest = Arc::clone(&candidates);
    let compile = move || TailPolicySet::for_backtest((1..).map(PolicyId).zip(&backtest.specs));
    let backtest = context.handler_share(tenant).call(compile).await;
    let backtest = backtest.map_err(|hindered| InvalidRequest::message(hindered.to_string()))?;
    let retention = context.executor().view().limits(tenant).dropped_retention;
    let (end, since) = (
        context.executor().now(),
        if candidates.own > 0 {
            DAY.min(retention)
        } else {
            DAY
        },
    );
    let start = UnixNano::from_secs(end.as_secs().saturating_sub(since.as_secs()));
    run_backtest(
        context,
        tenant,
        (TimeRange { start, end }, DEFAULT_BACKTEST_SPANS),
        vec![Arc::new(backtest)],
        None,
        move |backtest| candidates.build_recommendations(backtest),
    )
    .await
}

impl CandidatePolicies {
    fn new(set: wire::PolicySet) -> Self {
        let mut specs: Vec<_> = set
            .policies
            .into_iter()
            .filter_map(|policy| policy.spec)
            .collect();
        let names = specs.iter().map(|spec| spec.name.clone()).collect();
        specs.retain(affects_tail_sampling);
        let mut this = Self {
            own: specs.len(),
            specs,
            names,
        };
        for spec in SLOW_MILLIS
            .into_iter()
            .flat_map(Recommendation::all)
            .flat_map(Recommendation::policies)
        {
            if this.find_shadow_policy(&spec).is_none() {
                this.specs.push(PolicySpec {
                    shadow: true,
                    ..spec
                });
            }
        }
        this
    }

    /// Returns the ID of the candidate shadow policy that has the same rule as `of`.
    fn find_shadow_policy(&self, of: &PolicySpec) -> Option<PolicyId> {
        let mut shadows = (1..).map(PolicyId).zip(&self.specs).skip(self.own);
        shadows.find_map(|(id, spec)| (spec.rule == of.rule).then_some(id))
    }

    /// Returns a predicate that is true for traces which one of the policies of `recommendation` would keep or drop.
    fn affected_traces_predicate(
        &self,
        recommendation: Recommendation,
    ) -> impl Fn(&TraceClass) -> bool + use<> {
        let policies = recommendation.policies();
        let shadows: Vec<_> = policies
            .iter()
            .filter_map(|spec| self.find_shadow_policy(spec))
            .collect();
        move |trace| {
            trace.outcomes[0]
                .shadows
                .iter()
                .any(|id| shadows.contains(id))
        }
    }

    fn build_recommendations(
        &self,
        backtest: &BacktestResult,
    ) -> wire::ListRecommendationsResponse {
        let seen = backtest.estimate_counts(|_| true);
        let is_rare = |millis: &u64| {
            backtest.estimate_traces(self.affected_traces_predicate(Recommendation::Slow(*millis)))
                * SLOW_ONE_IN
                <= seen.traces
        };
        let [.., slowest] = SLOW_MILLIS;
        let all = Recommendation::all(SLOW_MILLIS.into_iter().find(is_rare).unwrap_or(slowest));
        let kept = backtest.estimate_counts(|class| class.outcomes[0].is_kept);
        let hourly =
            backtest.estimate_traces(self.affected_traces_predicate(Recommendation::Patterns));
        let patterns = Recommendation::choose_pattern_interval(hourly, seen.traces);
        let open = all
            .into_iter()
            .filter(|one| one.kind() != patterns.kind() || *one == patterns)
            .filter(|one| seen.traces >= MIN_TRACES && self.is_applicable(*one));
        let recommendations = open.filter_map(|one| {
            let forecast = self.forecast_kept_traces(one, backtest);
            Some(wire::Recommendation {
                id: one.to_string(),
                message: describe_benefit(one, backtest, kept, forecast)?,
                policies: one.policies_to_add(self.is_sampled()),
                forecast: Some(forecast),
                dismissed: false,
            })
        });
        wire::ListRecommendationsResponse {
            recommendations: recommendations.collect(),
            seen: Some(seen),
            kept: Some(kept),
            missing: backtest.missing.clone(),
        }
    }

    fn is_sampled(&self) -> bool {
        self.specs[..self.own].iter().any(can_keep_traces)
    }

    /// Whether the recommendation suits the tenant, and the tenant has no similar policy yet.
    fn is_applicable(&self, recommendation: Recommendation) -> bool {
        let is_like = |one: &PolicySpec, other: &PolicySpec| match [one, other]
            .map(|spec| spec.rule.as_ref()?.rule.as_ref())
        {
            [Some(Rule::Latency(_)), Some(Rule::Latency(_))]
            | [Some(Rule::Anomaly(_)), Some(Rule::Anomaly(_))] => true,
            [Some(Rule::Diversity(one)), Some(Rule::Diversity(other))] => {
                (one.fingerprint, &one.attributes) == (other.fingerprint, &other.attributes)
            }
            [one, other] => one == other,
        };
        let is_there = |spec: &PolicySpec| {
            self.names.contains(&spec.name)
                || self.specs[..self.own].iter().any(|own| is_like(own, spec))
        };
        let is_sampled = self.is_sampled();
        let added = recommendation.policies_to_add(is_sampled);
        recommendation.is_applicable(is_sampled) && !added.iter().any(is_there)
    }

    fn forecast_kept_traces(
        &self,
        recommendation: Recommendation,
        backtest: &BacktestResult,
    ) -> wire::TraceCounts {
        let concerns = self.affected_traces_predicate(recommendation);
        backtest.estimate_counts(|class| {
            let now = &class.outcomes[0];
            match recommendation {
                Recommendation::Start(_) => concerns(class) && now.vetoed_by.is_none(),
                Recommendation::HealthChecks => now.is_kept && !concerns(class),
                _ => now.is_kept || concerns(class) && now.vetoed_by.is_none(),
            }
        })
    }
}

/// Describes the benefit of a recommendation. Returns `None` if it would change nothing.
fn describe_benefit(
    recommendation: Recommendation,
    backtest: &BacktestResult,
    now: wire::TraceCounts,
    then: wire::TraceCounts,
) -> Option<String> {
    let differ = now.traces.abs_diff(then.traces);
    let (count, reason) = match recommendation {
        Recommendation::Start(millis) => (
            differ,
            format!(
                "Start sampling: keep traces with errors, traces longer than {millis} ms, one trace an hour for each call pattern, and 10 % of the rest."
            ),
        ),
        Recommendation::Errors => (
            differ,
            format!("Keep traces with an error: the current policies drop {differ} of them."),
        ),
        Recommendation::Debug => (
            differ,
            format!(
                "Keep traces that the sender flagged for debugging: the current policies drop {differ} of them."
            ),
        ),
        Recommendation::Slow(millis) => (
            differ,
            format!(
                "Keep traces that take longer than {millis} ms: the current policies drop {differ} of them."
            ),
        ),
        Recommendation::Share => {
            let hopeless = backtest.estimate_traces(|class| {
                let now = &class.outcomes[0];
                !now.had_a_chance && now.vetoed_by.is_none()
            });
            (
                hopeless,
                format!(
                    "Keep 1 % of the remaining traces: {hopeless} traces have no chance of being kept by any policy. Metrics are estimated from kept traces, so they do not count these traces."
                ),
            )
        }
        Recommendation::Patterns | Recommendation::DailyPatterns => {
            let lost = then.patterns - now.patterns;
            let often = match recommendation {
                Recommendation::Patterns => "an hour",
                _ => "a day",
            };
            (
                lost,
                format!(
                    "Keep one trace {often} for each call pattern: the current policies keep no trace for {lost} of these patterns."
                ),
            )
        }
        Recommendation::Anomalies => (
            backtest.estimate_traces(|class| !class.outcomes[0].is_kept),
            "Keep more traces while an operation is slower, fails more often or makes fewer calls than usual."
                .to_owned(),
        ),
        Recommendation::HealthChecks => (
            differ,
            format!("Drop successful health checks: the current policies keep {differ} of them."),
        ),
    };
    let mut sentences = vec![reason];
    if backtest.slice_count() != 1 {
        sentences.push("The numbers are estimated from samples of the time range.".to_owned());
    }
    if !backtest.missing.is_empty() {
        let reasons = backtest.missing.join("; ");
        sentences.push(format!("The numbers are based on partial data: {reasons}."));
    }
    (count > 0).then(|| sentences.join(" "))
}
