//! Tail sampling: which traces are kept, once they are there. Pure.
//!
//! - [`Policies`] are a tenant's sampling policies, ready to be asked. Each that keeps gives a threshold, the lowest counts,
//!   and one that drops beats them all ([`takt_policy::sampling`]).
//! - [`Window`] follows a log of arriving spans. Of a trace it holds a few numbers, not its spans, until the trace is due by
//!   the time of the log, and remembers the [`Decision`] for spans that come later. What is sure to be kept does not wait,
//!   and what lacks its root waits as long as that has taken before.
//! - The traces that began in one second are decided together, so that budgets, rates, diversity and anomalies can go by the
//!   others. What those have learned is the tenant's [`Traffic`].
//! - A [`Backtest`] does the same with traces that are stored.
//!
//! What runs it is `takt_lane::sampler`. Start reading at [`Window`].

mod backtest;
mod decision;
mod features;
mod hash;
mod matching;
mod ottl;
mod policies;
mod rule;
mod selector;
mod span;
mod traffic;
mod window;

pub use backtest::{Backtest, Outcome};
pub use decision::{
    Copied, Decision, END_OF_DECISIONS, Effect, Stamp, Timing, Weight, decode, encode,
};
pub use policies::{Hindered, Opinion, Policies, check};
pub use selector::Selector;
pub use span::shorten;
pub use traffic::Traffic;
pub use traffic::anomaly::{Anomaly, Symptom};
pub use traffic::days::{Day, OfPolicy};
pub use window::{Arrival, Decided, Learned, Made, Resumed, Sets, Settings, Spans, Tally, Window};
