//! Access control, sampling and sharding logic on which the control plane and the data plane must agree.
//!
//! The control plane calls it to validate and explain settings, and the data plane for every request and span. The
//! functions are pure: callers pass in values from their own state or view. Start with [`credentials`] and
//! [`selector`] for access control, [`sampling`] for sampling, or [`shards`] for sharding.

pub mod access_filter;
pub mod credentials;
pub mod enforced_attribute;
pub mod head_sampling;
pub mod network;
pub mod recommendation;
pub mod rule;
pub mod sampling;
pub mod schedule;
pub mod scope;
pub mod secret;
pub mod selector;
pub mod shards;
pub mod size;
pub mod support;
pub mod token;
pub mod token_search;
pub mod trace_state;
