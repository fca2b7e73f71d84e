//! Access filters: the spans that a caller may see, according to the selectors of its access policies.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::TenantId;

use crate::selector::{FieldScope, Selector};

/// The access filter of a caller that may not see every span.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessFilter {
    /// Rules by tenant. A span is visible if any rule of its tenant allows it. A tenant without an entry is
    /// unrestricted.
    pub rules: BTreeMap<TenantId, Vec<VisibilityRule>>,
    pub redaction: Redaction,
}

/// A rule that decides whether a span is visible. The span must match no `deny` selector. Unless `allow` is empty, the
/// span must also match at least one `allow` selector.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VisibilityRule {
    pub allow: Vec<Selector>,
    pub deny: Vec<Selector>,
}

/// How hidden spans appear when a caller fetches a trace that also has visible spans.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Redaction {
    pub mode: RedactionLevel,
    /// Attributes that remain visible on hidden spans, such as `resource.service.name`, or `span:name` for their names.
    pub reveal: BTreeSet<String>,
}

/// The redaction modes, from the least strict to the strictest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RedactionLevel {
    /// Hidden spans keep their IDs, kind, times and status.
    #[default]
    Attributes,
    /// Hidden spans are omitted.
    Spans,
    /// The whole trace is reported as not found.
    Hide,
}

impl VisibilityRule {
    /// Whether the rule allows every span.
    #[must_use]
    pub fn is_unrestricted(&self) -> bool {
        self.allow.is_empty() && self.deny.is_empty()
    }

    /// Whether the rule selects spans by a field that [`RedactionLevel::Attributes`] would show.
    #[must_use]
    pub fn tests_unredacted_field(&self) -> bool {
        let selectors = self.allow.iter().chain(&self.deny);
        selectors.flat_map(Selector::matchers).any(|matcher| {
            matcher.scope == FieldScope::Intrinsic
                && matches!(matcher.key.as_str(), "kind" | "status" | "duration")
        })
    }
}

impl Redaction {
    /// Combines the redactions of two policies: the stricter mode, and only the attributes that both reveal.
    #[must_use]
    pub fn combine(self, other: &Self) -> Self {
        Self {
            mode: self.mode.max(other.mode),
            reveal: self.reveal.intersection(&other.reveal).cloned().collect(),
        }
    }
}
