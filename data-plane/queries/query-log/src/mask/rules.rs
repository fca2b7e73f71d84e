//! Masks entries with the attribute rules of their tenants.

use takt_attribute_rules::{MASKED_VALUE, Rewriter, ValueSubject};
use takt_follower::View;
use takt_model::attribute_rules::{AttributeAction, AttributeRules, CompiledAttributeRule};
use takt_model::{Limits, TenantId, TraceId};

use super::{TRACE_ID, ValueMask, mask_entry};
use crate::QueryLogEntry;

/// Applies the current attribute rules of each of the entry's tenants.
pub fn apply_attribute_rules(entry: &mut QueryLogEntry, view: &View) {
    for tenant in entry.tenants.clone() {
        let limits = view.limits(&tenant);
        if limits.attribute_rules.is_empty() {
            continue;
        }
        match TenantRules::new(limits, &tenant) {
            Some(rules) => mask_entry(entry, &rules),
            None => mask_entry(entry, &UnknownRules),
        };
    }
}

/// The rules of a tenant. A team lead can change them, so they must not be able to hide what a
/// query has read. Only the built-in detectors therefore apply outside values.
struct TenantRules {
    all: Rewriter,
    detectors: Rewriter,
}

impl TenantRules {
    /// Returns `None` if this process cannot apply the rules.
    fn new(limits: &Limits, tenant: &TenantId) -> Option<Self> {
        let mut detectors = limits.attribute_rules.to_vec();
        detectors.retain(|rule| rule.detect.is_some());
        // Dropping a match would remove the text around it too.
        for rule in &mut detectors {
            rule.action = AttributeAction::Mask;
            rule.max_bytes = None;
        }
        let detectors = detectors.into_iter();
        let detectors = detectors.map(|rule| CompiledAttributeRule::new(rule, false).ok());
        let detectors = AttributeRules::combined(detectors.collect::<Option<_>>()?);

        let secret = limits.hash_secret.as_ref();
        Some(Self {
            all: Rewriter::new(&limits.attribute_rules, secret, tenant).ok()?,
            detectors: Rewriter::new(&detectors, secret, tenant).ok()?,
        })
    }
}

impl ValueMask for TenantRules {
    fn mask_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        self.all.mask_value(subject, value)
    }

    fn mask_structure(&self, text: &str) -> Option<String> {
        self.detectors.mask_structure(text)
    }

    fn covers(&self, subject: ValueSubject<'_>) -> bool {
        self.all.covers(subject)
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
pub(super) struct UnknownRules;

impl ValueMask for UnknownRules {
    fn mask_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        let is_value = subject != ValueSubject::Text && !is_trace_id_lookup(subject, value);
        is_value.then(|| MASKED_VALUE.to_owned())
    }

    fn covers(&self, _: ValueSubject<'_>) -> bool {
        true
    }
}
