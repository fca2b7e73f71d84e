//! Sampling policies in the words of others: the OpenTelemetry Collector's `tail_sampling`, Refinery's rules, Grafana's Adaptive Traces.
//!
//! Nothing is left out silently: what decides differently is a remark, what has no counterpart or is not known is an error. Whether a
//! policy is within bounds is for the control plane to say.

mod collector;
mod fields;
pub mod grafana;
mod refinery;
mod remarks;
mod set;

use serde_json::Value;
use takt_stored::PolicySpec;

pub use collector::to_collector;
pub use refinery::to_refinery;
pub use remarks::{Error, Translated};

/// Reads a Collector's `tail_sampling` or Refinery's rules, alone or anywhere within a larger document.
///
/// # Errors
/// When there is not exactly one of them, or it says something that is not known or has no counterpart.
pub fn import(document: &Value) -> Result<Translated<Vec<PolicySpec>>, Error> {
    match &samplers(document, "")[..] {
        [(_, rules)] if rules["Samplers"].is_object() => refinery::import(rules),
        [(path, processor)] => {
            let mut translated = collector::import(processor)?;
            translated.remarks.extend(other_samplers(document, path));
            Ok(translated)
        }
        [] if document["policies"].is_array() => collector::import(document),
        [] => Err(Error::new(
            "the file has neither a Collector `tail_sampling` processor nor a Refinery 2 `Samplers` section; \
             if the configuration is embedded in this file as a string, save it as a separate file",
        )),
        [(one, _), (other, _), ..] => Err(Error::new(format!(
            "the file has several samplers, `{one}` and `{other}`: remove all but the one to import"
        ))),
    }
}

/// A remark on each processor beside the one at `path` that lets only a part of the traces through.
fn other_samplers(document: &Value, path: &str) -> Vec<String> {
    let parent = path.rsplit_once('.').map_or("", |(parent, _)| parent);
    let processors = document.pointer(&parent.replace('.', "/"));
    let names = processors
        .and_then(Value::as_object)
        .into_iter()
        .flat_map(|it| it.keys());
    let drops = |name: &&String| {
        matches!(
            name.split('/').next(),
            Some("probabilistic_sampler" | "filter")
        )
    };
    let remark = |name| {
        format!(
            "`{name}`: not imported: keep it in the Collector, because otherwise the data that this processor drops will reach the imported policies"
        )
    };
    names.filter(drops).map(remark).collect()
}

/// With their paths.
fn samplers<'a>(value: &'a Value, path: &str) -> Vec<(String, &'a Value)> {
    let inner: Vec<(String, &Value)> = match value {
        _ if value["Samplers"].is_object() => return vec![(path.to_owned(), value)],
        Value::Object(entries) => entries.keys().cloned().zip(entries.values()).collect(),
        Value::Array(items) => (0..).map(|at: u32| at.to_string()).zip(items).collect(),
        _ => Vec::new(),
    };
    let found = inner.into_iter().flat_map(|(key, value)| {
        let path = format!("{path}.{key}");
        if key.split('/').next() == Some("tail_sampling") && value["policies"].is_array() {
            return vec![(path, value)];
        }
        samplers(value, &path)
    });
    found.collect()
}

#[cfg(test)]
mod tests;
