//! What other policies would have kept.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Bytes;
use prost::Message as _;
use serde::Serialize;
use takt_model::{TenantId, TimeRange};
use takt_policy::sampling::PolicyId;
use takt_policy::size::{self, MAX_PATTERNS, MAX_POLICIES, MAX_SET_BYTES};
use takt_sampling::{Decision, Policies};
use takt_wire::takt::admin::v1::{PolicySet, TraceCounts};
use takt_wire::takt::control::log::v1::PolicyStage;

use super::trial::{Trace, counts, scaled};
use crate::failure::Failure;
use crate::frontend::Frontend;
use crate::params::Invalid;

/// So many kinds of traces are told of.
const MOST_KINDS: usize = 100;

#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Amount {
    traces: u64,
    spans: u64,
    bytes: u64,
}

#[derive(Debug, Serialize)]
struct Patterns {
    seen: u64,
    kept: u64,
}

#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Part {
    traces: u64,
    kept: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Kind {
    root_service_name: String,
    root_trace_name: String,
    #[serde(flatten)]
    part: Part,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct OfPolicy {
    name: String,
    /// It is for SDKs, and not tried.
    is_head: bool,
    /// Of a shadow: how many it would keep or drop.
    #[serde(skip_serializing_if = "Option::is_none")]
    would: Option<u64>,
    kept: u64,
    /// Of those, what no other keeps.
    alone: u64,
    /// By its veto.
    dropped: u64,
}

/// What came of it. But for the patterns, numbers are scaled up to all traces.
#[derive(Debug, Serialize)]
pub(crate) struct Simulated {
    seen: Amount,
    /// By the policies that were tried, and by those in force. Both begin with nothing learned.
    kept: Amount,
    now: Amount,
    errors: Part,
    /// The ways in which operations call each other.
    patterns: Patterns,
    /// The most frequent ones first.
    kinds: Vec<Kind>,
    policies: Vec<OfPolicy>,
    /// Which part of the spans was looked at.
    share: f64,
}

impl Frontend {
    /// Asks the policies of an encoded `PolicySet` about the traces that began within a time.
    ///
    /// # Errors
    /// When a policy is not carried out, the caller sees a part of the spans only, or a block cannot be read.
    pub(crate) async fn simulate(
        &self,
        tenants: &[TenantId],
        window: TimeRange,
        set: Bytes,
    ) -> Result<Simulated, Failure> {
        let tenant = self.one(tenants)?;
        let (tried, policies) = takt_kit::blocking(move || read(&set)).await?;
        let now = self.view().sampling.of(tenant).cloned().unwrap_or_default();
        self.trial(
            tenant,
            window,
            vec![Arc::new(tried), now],
            |traces, share| Simulated::of(traces, policies, share),
        )
        .await
    }
}

/// The policies of an encoded set, and each with nothing counted yet. Those that are not there yet have no number, so their place is one.
fn read(set: &[u8]) -> Result<(Policies, Vec<OfPolicy>), Invalid> {
    let too_large = || {
        Invalid::rule(format!(
            "a set has at most {MAX_POLICIES} policies, {MAX_PATTERNS} regular expressions and {MAX_SET_BYTES} bytes"
        ))
    };
    // Beside what is written of a policy, it has a few numbers.
    if set.len() > 2 * MAX_SET_BYTES {
        return Err(too_large());
    }
    let set = PolicySet::decode(set).map_err(|error| {
        Invalid::rule(format!("the body is no `takt.admin.v1.PolicySet`: {error}"))
    })?;
    let specs = || {
        set.policies
            .iter()
            .filter_map(|policy| policy.spec.as_ref())
    };
    let (patterns, bytes): (usize, usize) = (
        specs().map(size::patterns).sum(),
        specs().map(size::weight).sum(),
    );
    if specs().count() > MAX_POLICIES || patterns > MAX_PATTERNS || bytes > MAX_SET_BYTES {
        return Err(too_large());
    }
    let policies = Policies::for_backtest((1..).map(PolicyId).zip(specs()));
    let policies = policies.map_err(|hindered| Invalid::rule(hindered.to_string()))?;
    let each = specs().map(|spec| OfPolicy {
        name: spec.name.clone(),
        is_head: spec.stage() == PolicyStage::Head,
        would: spec.shadow.then_some(0),
        ..OfPolicy::default()
    });
    Ok((policies, each.collect()))
}

impl Simulated {
    fn of(traces: &[Trace], policies: Vec<OfPolicy>, share: f64) -> Self {
        let all = |part| scaled(part, 1.0 / share);
        let amount = |of: TraceCounts| Amount {
            traces: all(of.traces),
            spans: all(of.spans),
            bytes: all(of.bytes),
        };
        let part = |traces, kept| Part {
            traces: all(traces),
            kept: all(kept),
        };
        let kept_by = |set: usize| {
            traces
                .iter()
                .filter(move |trace| trace.outcomes[set].decision.is_kept)
        };
        let (seen, kept) = (counts(traces), counts(kept_by(0)));
        let vetoes = traces
            .iter()
            .map(|trace| trace.outcomes[0].decision)
            .filter(Decision::is_vetoed);
        let policies = (1..).map(PolicyId).zip(policies).map(|(id, policy)| {
            let would = traces
                .iter()
                .filter(|it| it.outcomes[0].shadows.contains(&id));
            let own = kept_by(0)
                .map(|trace| &trace.outcomes[0].kept_by)
                .filter(|policies| policies.contains(&id));
            let (kept, alone) = own.fold((0, 0), |(kept, alone), policies| {
                (kept + 1, alone + u64::from(policies.len() == 1))
            });
            OfPolicy {
                would: policy.would.map(|_| all(would.count() as u64)),
                kept: all(kept),
                alone: all(alone),
                dropped: all(vetoes
                    .clone()
                    .filter(|decision| decision.by == Some(id))
                    .count() as u64),
                ..policy
            }
        });
        let kinds = kinds(traces)
            .into_iter()
            .take(MOST_KINDS)
            .map(|((service, name), of)| Kind {
                root_service_name: service.clone(),
                root_trace_name: name.clone(),
                part: part(of.traces, of.kept),
            });
        Self {
            seen: amount(seen),
            kept: amount(kept),
            now: amount(counts(kept_by(1))),
            errors: part(seen.errors, kept.errors),
            patterns: Patterns {
                seen: seen.patterns,
                kept: kept.patterns,
            },
            kinds: kinds.collect(),
            policies: policies.collect(),
            share,
        }
    }
}

/// The most frequent first.
fn kinds(traces: &[Trace]) -> Vec<(&(String, String), Part)> {
    let mut kinds = BTreeMap::<_, Part>::new();
    for trace in traces {
        let part = kinds.entry(&trace.kind).or_default();
        part.traces += 1;
        part.kept += u64::from(trace.outcomes[0].decision.is_kept);
    }
    let mut kinds = Vec::from_iter(kinds);
    kinds.sort_by_key(|(_, part)| Reverse(part.traces));
    kinds
}
