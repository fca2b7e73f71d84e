//! Tail sampling: decides which traces to keep after their spans have arrived. The crate does no I/O.
//!
//! - [`TailPolicySet`] is a tenant's compiled policy set. Each policy that keeps a trace gives a sample rate, and the
//!   highest rate applies. A policy that drops the trace overrides all others ([`takt_policy::sampling`]).
//! - [`SamplingWindow`] follows the *arrivals log*, the journal topic of spans that wait for a decision. It stores a
//!   small summary of each trace, not the spans, until the trace's waiting time ends. It then remembers the
//!   [`SamplingDecision`] for late spans. A trace that is certain to be kept does not wait. A trace without a root span
//!   can be *held*: it waits about as long as the roots of similar traces have taken before.
//! - The traces that began in the same second are decided together, so that budget, rate, diversity and anomaly rules
//!   can compare them. [`TrafficStats`] stores the statistics of these adaptive rules for one tenant.
//! - [`Backtest`] runs the same logic on stored traces.
//!
//! `takt_lane::sampler` drives the window, `takt-follower` compiles the policies, and `takt-sampling-ops` runs
//! backtests. Start reading at [`SamplingWindow`].

mod backtest;
mod counts;
mod decision;
mod features;
mod hash;
mod matching;
mod ottl;
mod policies;
mod randomness;
mod rule;
mod selector;
mod span;
mod traffic;
mod window;

pub use backtest::{Backtest, BacktestOutcome};
pub use counts::{
    DailySamplingCounts, DecisionCounts, PendingCounts, PolicyEffectCount, SamplerCounts,
};
pub use decision::{
    DecisionTiming, END_OF_DECISIONS, PolicyEffect, SamplingDecision, SamplingWeightMode,
    SpanCopyOffsets, SpanToCopy, decode, encode,
};
pub use policies::{PolicyVote, TailPolicySet, UnsupportedPolicy, check_policy};
pub use randomness::trace_randomness;
pub use selector::SpanSelector;
pub use span::{TruncatedField, truncate_strings};
pub use traffic::TrafficStats;
pub use traffic::anomaly::{Anomaly, Symptom};
pub use window::{
    ActivePolicySets, ArrivalLogRecord, DecisionsByTenant, EvaluatedRecords, PolicyEffectCounts,
    ResumeOffsets, SamplingIssue, SamplingWindow, Settings, TenantSamplingDecisions,
    TrafficStatsByTenant,
};
