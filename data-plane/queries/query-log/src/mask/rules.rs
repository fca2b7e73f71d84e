//! Masks entries with the attribute rules of their tenants.

use takt_attribute_rules::{MASKED_VALUE, Rewriter, ValueSubject};
use takt_follower::View;
use takt_model::TraceId;

use super::{TRACE_ID, ValueMask, mask_entry};
use crate::QueryLogEntry;

/// Applies the current attribute rules of each of the entry's tenants.
pub fn apply_attribute_rules(entry: &mut QueryLogEntry, view: &View) {
    for tenant in entry.tenants.clone() {
        let limits = view.limits(&tenant);
        if limits.attribute_rules.is_empty() {
            continue;
        }
        match Rewriter::new(
            &limits.attribute_rules,
            limits.hash_secret.as_ref(),
            &tenant,
        ) {
            Ok(rewriter) => mask_entry(entry, &rewriter),
            Err(_) => mask_entry(entry, &UnknownRules),
        };
    }
}

impl ValueMask for Rewriter {
    fn mask_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        if is_trace_id_lookup(subject, value) {
            return None;
        }
        self.rewrite_query_value(subject, value)
    }

    fn covers(&self, subject: ValueSubject<'_>) -> bool {
        self.has_rule_for(subject)
    }
}

/// Whether `value` consists of trace IDs, which attribute rules never change.
fn is_trace_id_lookup(subject: ValueSubject<'_>, value: &str) -> bool {
    subject == TRACE_ID && value.split(',').all(|id| TraceId::parse(id).is_ok())
}

/// Stands for rules that this process cannot apply. It masks every value that they could select.
struct UnknownRules;

impl ValueMask for UnknownRules {
    fn mask_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        let is_value = subject != ValueSubject::Text && !is_trace_id_lookup(subject, value);
        is_value.then(|| MASKED_VALUE.to_owned())
    }

    fn covers(&self, _: ValueSubject<'_>) -> bool {
        true
    }
}
