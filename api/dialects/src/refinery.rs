//! Refinery's rules, version 2: ordered, the first that matches decides, and what none matches is kept.

mod condition;
mod export;
mod import;
mod sampler;

pub use export::to_refinery;
pub(crate) use import::import;

/// The environment that stands for all that are not named.
const DEFAULT: &str = "__default__";

const OTHER_TRACES: &str =
    "Takt and Refinery keep the same fraction of traces, but not the same traces";
const EVENTS: &str = "Refinery evaluates and counts events and links as spans, and sees scope attributes; Takt evaluates only spans and their resources";
