//! Reports what a proposed policy set would have kept.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::{TenantId, TimeRange};
use takt_policy::sampling::PolicyId;
use takt_policy::size::{self, MAX_PATTERNS, MAX_POLICIES, MAX_SET_BYTES};
use takt_query::{InvalidRequest, QueryError, RequestContext};
use takt_sampling::{BacktestOutcome, TailPolicySet};
use takt_wire::takt::admin::v1::{PolicySet, TraceCounts};
use takt_wire::takt::control::log::v1::PolicyStage;

use crate::backtest::{BacktestResult, round_count, run_backtest};
use crate::single_tenant;

/// Maximum number of root operations in a report.
const MAX_ROOT_OPERATIONS: usize = 100;
/// Limit on stale traces, whose sampling decision is older than `dropped_retention`. A backtest fails if more than one
/// trace in this many is stale. A few are tolerated, because the decision time comes from the trace state, which
/// clients can write too.
const STALE_ONE_IN: u64 = 100;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
pub struct TrafficVolume {
    pub traces: u64,
    pub spans: u64,
    pub bytes: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CallPatternCounts {
    pub seen: u64,
    pub kept: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TotalAndKeptTraces {
    pub traces: u64,
    pub kept: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RootOperationCounts {
    pub root_service_name: String,
    pub root_trace_name: String,
    #[serde(flatten)]
    pub part: TotalAndKeptTraces,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyBacktestReport {
    pub name: String,
    /// Whether this is a head sampling policy, which SDKs apply and the backtest ignores.
    pub is_head: bool,
    /// Whether the policy has a monetary budget but no byte rate. Only the control plane can convert the budget to a
    /// rate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unpriced: bool,
    /// For a shadow policy, the number of traces that it would keep or drop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would: Option<u64>,
    pub kept: u64,
    /// The number of traces that only this policy keeps.
    pub alone: u64,
    /// The number of traces that this policy drops explicitly.
    pub dropped: u64,
}

/// The result of evaluating proposed policies on past traces. If only a sample was read, the counts are extrapolated to
/// all traces, except for the counts of call patterns.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct BacktestReport {
    pub seen: TrafficVolume,
    /// The volume that the proposed policies keep. `now` is the volume that the current policies keep. The backtest
    /// runs both policy sets without any earlier traffic statistics.
    pub kept: TrafficVolume,
    pub now: TrafficVolume,
    pub errors: TotalAndKeptTraces,
    /// The number of distinct call patterns (which operations call which), in all traces and in the kept ones.
    pub patterns: CallPatternCounts,
    /// Counts by root operation, the most frequent first.
    pub kinds: Vec<RootOperationCounts>,
    pub policies: Vec<PolicyBacktestReport>,
    /// The fraction of spans that the backtest read. The spans were read in `stretches` separate time slices.
    pub share: f64,
    pub stretches: usize,
    /// The reasons why traces may be missing or incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
}

/// Reports what the policies in `set`, an encoded `PolicySet`, would have kept. `within` has the time range and a limit
/// on spans. If the range has more spans than the limit, only a sample is read.
///
/// # Errors
/// Fails if a policy is not supported, the caller has a label policy, or a block cannot be read.
pub async fn simulate(
    context: &RequestContext,
    tenants: &[TenantId],
    within: (TimeRange, u64),
    set: Bytes,
) -> Result<BacktestReport, QueryError> {
    let tenant = single_tenant(context, tenants)?;
    let share = context.handler_share(tenant);
    let (backtest, policies) = share.call(move || decode_policy_set(&set)).await?;
    let view = context.executor().view();
    let now = view
        .sampling
        .tail_policies(tenant)
        .cloned()
        .unwrap_or_default();
    let report = |backtest: &BacktestResult| BacktestReport::from_result(backtest, policies);
    let simulated = run_backtest(
        context,
        tenant,
        within,
        vec![Arc::new(backtest), now],
        None,
        report,
    );
    Ok(simulated.await??)
}

/// Decodes a policy set, and returns an empty report entry for each policy. Policies are numbered by their position.
fn decode_policy_set(
    set: &[u8],
) -> Result<(TailPolicySet, Vec<PolicyBacktestReport>), InvalidRequest> {
    let too_large = || {
        InvalidRequest::message(format!(
            "a policy set can have at most {MAX_POLICIES} policies, {MAX_PATTERNS} regular expressions and {MAX_SET_BYTES} bytes"
        ))
    };
    // Allow for the few numeric fields that each policy has besides its spec.
    if set.len() > 2 * MAX_SET_BYTES {
        return Err(too_large());
    }
    let set = PolicySet::decode(set).map_err(|error| {
        InvalidRequest::message(format!(
            "the body is not a valid `takt.admin.v1.PolicySet`: {error}"
        ))
    })?;
    let specs = || {
        set.policies
            .iter()
            .filter_map(|policy| policy.spec.as_ref())
    };
    let (patterns, bytes): (usize, usize) = (
        specs().map(size::count_regexes).sum(),
        specs().map(size::estimate_bytes).sum(),
    );
    if specs().count() > MAX_POLICIES || patterns > MAX_PATTERNS || bytes > MAX_SET_BYTES {
        return Err(too_large());
    }
    let policies = TailPolicySet::for_backtest((1..).map(PolicyId).zip(specs()));
    let policies = policies.map_err(|hindered| InvalidRequest::message(hindered.to_string()))?;
    let each = specs().map(|spec| PolicyBacktestReport {
        name: spec.name.clone(),
        is_head: spec.stage() == PolicyStage::Head,
        is_unpriced: spec.max_amount_per_month.is_some() && spec.max_bytes_per_second.is_none(),
        would: spec.shadow.then_some(0),
        ..PolicyBacktestReport::default()
    });
    Ok((policies, each.collect()))
}

impl From<TraceCounts> for TrafficVolume {
    fn from(counts: TraceCounts) -> Self {
        Self {
            traces: counts.traces,
            spans: counts.spans,
            bytes: counts.bytes,
        }
    }
}

impl BacktestReport {
    fn from_result(
        backtest: &BacktestResult,
        policies: Vec<PolicyBacktestReport>,
    ) -> Result<Self, InvalidRequest> {
        let kept_by = |set: usize| backtest.estimate_counts(|class| class.outcomes[set].is_kept);
        let (seen, kept) = (backtest.estimate_counts(|_| true), kept_by(0));
        if backtest.stale * STALE_ONE_IN > round_count(seen.traces as f64 * backtest.fraction_read)
        {
            return Err(InvalidRequest::message(
                "a backtest needs all traces, but the dropped traces from this time range have expired; choose a time range within `sampling.dropped_retention`",
            ));
        }
        let policies = (1..).map(PolicyId).zip(policies).map(|(id, policy)| {
            let count = |is: &dyn Fn(&BacktestOutcome) -> bool| {
                backtest.estimate_traces(|it| is(&it.outcomes[0]))
            };
            PolicyBacktestReport {
                would: policy.would.map(|_| count(&|it| it.shadows.contains(&id))),
                kept: count(&|it| it.is_kept && it.kept_by.contains(&id)),
                alone: count(&|it| it.is_kept && it.kept_by == [id]),
                dropped: count(&|it| it.vetoed_by == Some(id)),
                ..policy
            }
        });
        Ok(Self {
            seen: seen.into(),
            kept: kept.into(),
            now: kept_by(1).into(),
            errors: TotalAndKeptTraces {
                traces: seen.errors,
                kept: kept.errors,
            },
            patterns: CallPatternCounts {
                seen: seen.patterns,
                kept: kept.patterns,
            },
            kinds: top_root_operations(backtest),
            policies: policies.collect(),
            share: backtest.fraction_read,
            stretches: backtest.slice_count(),
            missing: backtest.missing.clone(),
        })
    }
}

/// Returns the counts of the most frequent root operations.
fn top_root_operations(backtest: &BacktestResult) -> Vec<RootOperationCounts> {
    let mut kinds = BTreeMap::<_, (f64, f64)>::new();
    for (class, traces) in backtest.classes() {
        let (all, kept) = kinds.entry(&class.root_operation).or_default();
        *all += traces;
        *kept += if class.outcomes[0].is_kept {
            traces
        } else {
            0.0
        };
    }
    let mut kinds = Vec::from_iter(kinds);
    kinds.sort_by_key(|(_, (all, _))| Reverse(round_count(*all)));
    let kinds = kinds.into_iter().take(MAX_ROOT_OPERATIONS);
    let kinds = kinds.map(|((service, name), (all, kept))| RootOperationCounts {
        root_service_name: service.clone(),
        root_trace_name: name.clone(),
        part: TotalAndKeptTraces {
            traces: round_count(all),
            kept: round_count(kept),
        },
    });
    kinds.collect()
}
