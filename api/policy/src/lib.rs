//! Rules that both planes apply and must apply alike: the control plane where it decides and explains,
//! the data plane on every request and span.
//!
//! Pure functions over values. Where the values come from, a state or a view, is the caller's business.

pub mod carried_out;
pub mod credentials;
pub mod head;
pub mod network;
pub mod recommendation;
pub mod rule;
pub mod sampling;
pub mod schedule;
pub mod scope;
pub mod secret;
pub mod selector;
pub mod shards;
pub mod sight;
pub mod size;
pub mod stamp;
pub mod token;
pub mod trace_state;
