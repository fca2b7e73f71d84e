//! Compiles a tenant's sampling policies, and combines their votes into decisions.

use std::collections::BTreeSet;
use std::num::NonZeroU64;

use takt_model::UnixNano;
use takt_policy::sampling::{CombinedVote, PolicyId, SamplingVote, Threshold};
use takt_policy::schedule::PolicySchedule;
use takt_policy::support;
use takt_stored::{PolicySpec, PolicyStage};
use takt_trace::{Column, Projection, SpanColumns};

use crate::decision::{DecisionTiming, SamplingDecision, SamplingWeightMode};
use crate::features::{FeatureExtractor, TraceFeatures};
use crate::rule::{CompiledSamplingRule, RuleCompiler, RuleVote};
use crate::span::{SpanPredicate, TruncatedField, attribute_columns};
use crate::traffic::{RuleStateId, TrafficStats};

/// The error for a policy that cannot be applied. One such policy disables the tenant's whole policy set, because the
/// remaining policies alone could drop traces that the tenant wants.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("policy `{policy}` cannot be applied: {reason}")]
pub struct UnsupportedPolicy {
    pub policy: String,
    pub reason: String,
}

/// A tenant's compiled tail sampling policies. Includes shadow policies, whose votes are counted but have no effect.
#[derive(Debug, Default)]
pub struct TailPolicySet {
    /// The version of the policy set in the control plane. Decisions record it.
    pub version: u64,
    policies: Vec<Policy>,
    pub(crate) probes: FeatureExtractor,
    slots: BTreeSet<RuleStateId>,
    pub(crate) watches_operations: bool,
}

/// One policy's vote on a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PolicyVote {
    pub policy: PolicyId,
    pub is_shadow: bool,
    pub vote: SamplingVote,
    /// Whether the vote also depends on other traces.
    pub is_adaptive: bool,
}

#[derive(Debug)]
struct Policy {
    id: PolicyId,
    name: String,
    /// Whether the policy's votes are only counted, and have no effect.
    is_shadow: bool,
    can_keep_traces: bool,
    schedule: PolicySchedule,
    rule: CompiledSamplingRule,
}

/// The combined votes of the policies on one trace.
#[derive(Debug, Clone, Copy)]
struct PolicyVoteTally {
    verdict: CombinedVote,
    /// The lowest threshold of the votes without a salted hash (`plain`), and of those with one (`salted`).
    plain: Threshold,
    salted: Threshold,
}

/// Checks that samplers can compile the queries and conditions of a policy, which the control plane cannot check
/// itself. A policy that uses an unimplemented feature passes.
///
/// # Errors
/// Fails if a part of the policy does not compile. The message describes the first such part.
pub fn check_policy(spec: &PolicySpec) -> Result<(), String> {
    match support::unsupported_feature(spec) {
        Some(_) => Ok(()),
        None => RuleCompiler::default()
            .compile_policy(PolicyId(0), spec)
            .map(drop),
    }
}

impl TailPolicySet {
    /// Compiles a policy set. Returns `None` if it has only head and shadow policies, in which case every trace is
    /// kept.
    ///
    /// # Errors
    /// Fails if a non-shadow policy is invalid or unsupported.
    pub fn new<'a>(
        set: impl IntoIterator<Item = (PolicyId, &'a PolicySpec)>,
    ) -> Result<Option<Self>, UnsupportedPolicy> {
        let this = Self::compile(set)?;
        Ok(this
            .policies
            .iter()
            .any(|policy| !policy.is_shadow)
            .then_some(this))
    }

    /// Compiles a policy set for a [`Backtest`](crate::Backtest). Unlike [`Self::new`], it accepts an empty set. The
    /// result records the call pattern of each trace even if no policy needs it.
    ///
    /// # Errors
    /// Fails if a non-shadow policy is invalid or unsupported.
    pub fn for_backtest<'a>(
        set: impl IntoIterator<Item = (PolicyId, &'a PolicySpec)>,
    ) -> Result<Self, UnsupportedPolicy> {
        let mut this = Self::compile(set)?;
        this.probes.needs_rows = true;
        Ok(this)
    }

    fn compile<'a>(
        set: impl IntoIterator<Item = (PolicyId, &'a PolicySpec)>,
    ) -> Result<Self, UnsupportedPolicy> {
        let mut reader = RuleCompiler::default();
        let mut policies = Vec::new();
        for (id, spec) in set
            .into_iter()
            .filter(|(_, spec)| spec.stage() != PolicyStage::Head)
        {
            let rule = match support::unsupported_feature(spec) {
                Some(missing) => Err(format!("{missing} is not supported yet")),
                None => reader.compile_policy(id, spec),
            };
            let name = spec.name.clone();
            match rule {
                Ok(rule) => policies.push(Policy {
                    id,
                    name,
                    is_shadow: spec.shadow,
                    can_keep_traces: support::can_keep_traces(spec),
                    schedule: PolicySchedule::from_spec(spec),
                    rule,
                }),
                Err(_) if spec.shadow => {}
                Err(reason) => {
                    return Err(UnsupportedPolicy {
                        policy: name,
                        reason,
                    });
                }
            }
        }
        Ok(Self {
            version: 0,
            policies,
            probes: reader.probes,
            slots: reader.slots,
            watches_operations: reader.watches_operations,
        })
    }

    /// Returns whether a non-shadow policy samples by a salted hash, which leaves the weight of its traces unknown.
    #[must_use]
    pub fn uses_salted_hash(&self) -> bool {
        self.policies
            .iter()
            .any(|policy| !policy.is_shadow && policy.rule.uses_salted_hash())
    }

    /// Returns whether the policies that are active at `at` give each trace a chance to be kept, except for explicitly
    /// dropped traces. If not, estimates based on the kept traces can miss some kinds of trace.
    #[must_use]
    pub fn can_keep_any_trace(&self, at: UnixNano) -> bool {
        let mut policies = self.policies_active_at(at);
        policies.any(|policy| !policy.is_shadow && policy.rule.can_keep_any_trace())
            || self.keeps_by_default(at)
    }

    /// Returns whether every trace that no policy drops is kept, because no policy that is active at `at` can keep one.
    fn keeps_by_default(&self, at: UnixNano) -> bool {
        !self
            .policies_active_at(at)
            .any(|policy| policy.can_keep_traces)
    }

    /// Returns the name of the policy `id`, if it is in the set.
    #[must_use]
    pub fn policy_name(&self, id: PolicyId) -> Option<&str> {
        let mut policies = self.policies.iter();
        policies
            .find(|policy| policy.id == id)
            .map(|policy| policy.name.as_str())
    }

    /// Returns whether a policy's condition may depend on the removed part of one of the `truncated` fields.
    #[must_use]
    pub fn may_read(&self, truncated: &BTreeSet<TruncatedField>) -> bool {
        let tests = &self.probes.tests;
        truncated
            .iter()
            .any(|field| tests.iter().any(|test| test.may_read(field)))
    }

    /// Returns the span columns that are needed to evaluate the policies.
    #[must_use]
    pub fn required_columns(&self) -> Projection {
        use Column::{
            Duration, Kind, Name, Parent, ParentId, Resource, Rest, SpanId, Start, Status,
        };
        let fields = [
            SpanId, ParentId, Parent, Start, Duration, Name, Kind, Status, Resource, Rest,
        ];
        let asked = self
            .probes
            .tests
            .iter()
            .map(SpanPredicate::required_columns);
        let keys = self.probes.attributes.iter();
        let keys = keys
            .map(|key| attribute_columns(key.strip_prefix(support::ROOT_PREFIX).unwrap_or(key)));
        asked
            .chain(keys)
            .fold(Projection::only(fields), Projection::union)
    }

    /// Returns each active policy's vote on one trace. `ordinal` is the trace's index in `columns`, and `at` is the
    /// time at which the policies' schedules are checked.
    ///
    /// Other traces are not considered, so an adaptive policy votes with its highest possible sample rate. The result
    /// is meaningless if `keep_going` returns false.
    #[must_use]
    pub fn votes(
        &self,
        columns: &SpanColumns,
        ordinal: u32,
        at: UnixNano,
        keep_going: &dyn Fn() -> bool,
    ) -> Vec<PolicyVote> {
        let mut trace = self
            .probes
            .empty_trace_features(columns.traces.id[ordinal as usize]);
        let probed = self.probes.for_batch(columns, keep_going);
        columns
            .trace_rows(ordinal)
            .for_each(|row| probed.add_span_to_trace(&mut trace, row));
        let opinions = self
            .policies_active_at(at)
            .map(|policy| policy.to_vote(policy.rule.vote(&trace)));
        opinions.collect()
    }

    /// Returns a decision for each of `traces`, which began in the Unix second `second`, and updates `traffic`. Calls
    /// `on_vote` with the trace's index for each vote of each active policy.
    pub(crate) fn decide(
        &self,
        traces: &[TraceFeatures],
        second: u64,
        traffic: &mut TrafficStats,
        mut on_vote: impl FnMut(usize, PolicyVote),
    ) -> Vec<SamplingDecision> {
        let in_force = || self.policies_active_at(UnixNano::from_secs(second));
        let vetoes: Vec<_> = in_force()
            .filter(|policy| !policy.is_shadow && policy.rule.has_drop_action())
            .collect();
        let is_vetoed = |trace| {
            vetoes
                .iter()
                .any(|policy| policy.rule.vote(trace).vote == SamplingVote::Drop)
        };
        let is_vetoed: Vec<bool> = traces.iter().map(is_vetoed).collect();
        traffic.advance_to_second(second, &self.slots);
        let mut counts = vec![None; traces.len()];
        for policy in in_force() {
            let ballots = policy.rule.vote_on_batch(traces, &is_vetoed, traffic);
            for (at, (ballot, count)) in ballots.into_iter().zip(&mut counts).enumerate() {
                on_vote(at, policy.to_vote(ballot));
                if !policy.is_shadow {
                    count
                        .get_or_insert(PolicyVoteTally::NONE)
                        .add(policy.id, ballot);
                }
            }
        }
        let keeps_by_default = self.keeps_by_default(UnixNano::from_secs(second));
        let counts = counts.into_iter().zip(traces);
        counts
            .map(|(count, trace)| {
                count.filter(|_| !trace.is_unevaluated).map_or(
                    SamplingDecision::UNTOUCHED,
                    |mut count| {
                        if keeps_by_default && !count.verdict.vetoed {
                            count = PolicyVoteTally::KEPT_BY_DEFAULT;
                        }
                        count.decision(trace, self.version)
                    },
                )
            })
            .collect()
    }

    /// Returns a decision to keep `trace` now, if it will be kept with probability 1 whatever spans follow. `second` is
    /// the Unix second in which the trace began.
    pub(crate) fn early_keep_decision(
        &self,
        trace: &TraceFeatures,
        second: u64,
    ) -> Option<SamplingDecision> {
        let by =
            Some(self.policy_certain_to_keep(trace, second, |rule| {
                rule.is_certain_not_to_drop(trace)
            })?);
        Some(SamplingDecision {
            by,
            weight: SamplingWeightMode::Known,
            version: self.version,
            timing: DecisionTiming::Early,
            ..SamplingDecision::UNTOUCHED
        })
    }

    /// Returns a policy that is certain to keep an already decided trace, judging only by its `late` spans.
    ///
    /// Returns `None` if the late spans make any policy certain to drop the trace. `vetoed_by` is the policy that
    /// dropped the trace explicitly, if any. The check is then stricter: the late spans must prove that no policy can
    /// drop the trace. While traces are kept by default, that proof is enough, and the result is `vetoed_by` itself.
    pub(crate) fn policy_keeping_late_spans(
        &self,
        late: &TraceFeatures,
        second: u64,
        vetoed_by: Option<PolicyId>,
    ) -> Option<PolicyId> {
        let at = UnixNano::from_secs(second);
        if self.keeps_by_default(at) {
            let mut active = self.policies_active_at(at);
            let is_cleared =
                active.all(|policy| policy.is_shadow || policy.rule.is_certain_not_to_drop(late));
            return vetoed_by.filter(|_| is_cleared);
        }
        self.policy_certain_to_keep(late, second, |rule| {
            if vetoed_by.is_some() {
                rule.is_certain_not_to_drop(late)
            } else {
                !rule.is_certain_to_drop(late)
            }
        })
    }

    fn policy_certain_to_keep(
        &self,
        trace: &TraceFeatures,
        second: u64,
        allows: impl Fn(&CompiledSamplingRule) -> bool,
    ) -> Option<PolicyId> {
        let deciding = || {
            self.policies_active_at(UnixNano::from_secs(second))
                .filter(|policy| !policy.is_shadow)
        };
        let by = deciding().find(|policy| policy.rule.is_certain_to_keep(trace))?;
        deciding()
            .all(|policy| allows(&policy.rule))
            .then_some(by.id)
    }

    fn policies_active_at(&self, at: UnixNano) -> impl Iterator<Item = &Policy> {
        self.policies
            .iter()
            .filter(move |policy| policy.schedule.is_active(at))
    }
}

impl Policy {
    fn to_vote(&self, ballot: RuleVote) -> PolicyVote {
        PolicyVote {
            policy: self.id,
            is_shadow: self.is_shadow,
            vote: ballot.vote,
            is_adaptive: ballot.is_adaptive,
        }
    }
}

impl PolicyVoteTally {
    const NONE: Self = Self {
        verdict: CombinedVote::NONE,
        plain: Threshold::NEVER,
        salted: Threshold::NEVER,
    };

    const KEPT_BY_DEFAULT: Self = Self {
        verdict: CombinedVote {
            threshold: Threshold::ALWAYS,
            ..CombinedVote::NONE
        },
        plain: Threshold::ALWAYS,
        salted: Threshold::NEVER,
    };

    fn add(&mut self, policy: PolicyId, ballot: RuleVote) {
        self.verdict = self.verdict.with_vote(policy, ballot.vote);
        match (ballot.if_salted, ballot.vote) {
            (Some(threshold), _) => self.salted = self.salted.min(threshold),
            (None, SamplingVote::Keep(threshold)) => self.plain = self.plain.min(threshold),
            (None, SamplingVote::Pass | SamplingVote::Drop) => {}
        }
    }

    fn decision(self, trace: &TraceFeatures, version: u64) -> SamplingDecision {
        let CombinedVote {
            threshold,
            policy,
            vetoed,
        } = self.verdict;
        let hangs_on_salt = !vetoed && self.salted < self.plain;
        let is_kept = threshold.keeps_trace(trace.randomness.value);
        let is_by_chance = is_kept && threshold != Threshold::ALWAYS;
        SamplingDecision {
            is_kept,
            threshold,
            randomness: NonZeroU64::new(trace.randomness.value).filter(|_| is_by_chance),
            by: policy.filter(|_| vetoed || threshold != Threshold::NEVER),
            version,
            weight: if hangs_on_salt {
                SamplingWeightMode::Unknown
            } else {
                SamplingWeightMode::Known
            },
            ..SamplingDecision::UNTOUCHED
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
