//! Masks the data that a redaction removes.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_attribute_rules::{MASKED_VALUE, Rewriter, ValueSubject};
use takt_model::TraceId;
use takt_traceql::{LiteralComparison, Pattern, QueryLiteral, find_literals};

use super::{SERVICE_NAME, TRACE_ID, ValueMask, mask_entry, subject_of};
use crate::QueryLogEntry;

/// A value of this length is masked wherever it appears. A shorter one is masked only under its key.
const MIN_DISTINCTIVE_BYTES: usize = 5;
/// Outside a field for trace IDs, only this many hexadecimal digits can be a trace ID.
const MIN_TRACE_ID_DIGITS: usize = 15;

/// The data that a redaction removes from a tenant's log.
#[derive(derive_more::Debug)]
#[debug("Erasure")]
pub struct Erasure {
    values: Vec<ErasedValue>,
    traces: BTreeSet<TraceId>,
    rules: Option<Arc<Rewriter>>,
}

/// A literal by which the redaction's query selects traces.
struct ErasedValue {
    literal: QueryLiteral,
    lowercase: String,
    pattern: Option<Pattern>,
}

impl Erasure {
    /// Selects the values that `query` compares with `=` or `=~`, the IDs of `traces`, and the
    /// values that `rules` match.
    #[must_use]
    pub fn new(query: &str, traces: BTreeSet<TraceId>, rules: Option<Arc<Rewriter>>) -> Self {
        let literals = find_literals(query).literals.into_iter();
        Self {
            values: literals.filter_map(ErasedValue::new).collect(),
            traces,
            rules,
        }
    }

    /// Masks the selected data in an entry. Returns whether the entry has changed.
    pub fn apply(&self, entry: &mut QueryLogEntry) -> bool {
        let rules = self.rules.as_deref();
        mask_entry(entry, self) | rules.is_some_and(|rules| mask_entry(entry, rules))
    }

    /// Whether a name from a span contains the selected data. A service's name in the query does not
    /// count as such data, because it only says where to look.
    #[must_use]
    pub fn affects_name(&self, subject: ValueSubject<'_>, name: &str) -> bool {
        let lowercase = name.to_lowercase();
        let mut values = self.values.iter();
        let is_in_query = values.any(|erased| {
            !erased.has_subject(SERVICE_NAME) && erased.is_in(subject, name, &lowercase)
        });
        let rules = self.rules.as_deref();
        is_in_query || rules.is_some_and(|it| it.rewrite_query_value(subject, name).is_some())
    }

    fn mask_trace_ids(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        let ends_id = |it: char| !it.is_ascii_hexdigit();
        let is_erased = |digits: &str| {
            (subject == TRACE_ID || digits.len() >= MIN_TRACE_ID_DIGITS)
                && TraceId::parse(digits).is_ok_and(|id| self.traces.contains(&id))
        };

        let mut masked = String::new();
        for part in value.split_inclusive(ends_id) {
            let digits = part.trim_end_matches(ends_id);
            masked.push_str(if is_erased(digits) {
                MASKED_VALUE
            } else {
                digits
            });
            masked.push_str(&part[digits.len()..]);
        }
        (masked != value).then_some(masked)
    }
}

impl ValueMask for Erasure {
    fn mask_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        if value == MASKED_VALUE {
            return None;
        }

        let lowercase = value.to_lowercase();
        let is_erased = |erased: &ErasedValue| erased.is_in(subject, value, &lowercase);
        match self.values.iter().any(is_erased) {
            true => Some(MASKED_VALUE.to_owned()),
            false => self.mask_trace_ids(subject, value),
        }
    }

    fn covers(&self, subject: ValueSubject<'_>) -> bool {
        self.values.iter().any(|erased| erased.has_subject(subject))
    }
}

impl ErasedValue {
    fn new(literal: QueryLiteral) -> Option<Self> {
        let pattern = match literal.comparison {
            LiteralComparison::Equal => None,
            LiteralComparison::Regex => Pattern::new(&literal.value).ok(),
            LiteralComparison::Other => return None,
        };
        Some(Self {
            lowercase: literal.value.replace('\\', "").to_lowercase(),
            literal,
            pattern,
        })
    }

    /// Whether `value`, which is also given in lower case, is this value or contains it.
    fn is_in(&self, subject: ValueSubject<'_>, value: &str, lowercase: &str) -> bool {
        let is_distinctive = self.lowercase.len() >= MIN_DISTINCTIVE_BYTES;
        let is_selected = match &self.pattern {
            Some(pattern) => pattern.is_match(value),
            None => self.literal.value == value,
        };
        (is_selected && self.has_subject(subject))
            || (is_distinctive && lowercase.contains(&self.lowercase))
    }

    fn has_subject(&self, subject: ValueSubject<'_>) -> bool {
        use ValueSubject::{AnyAttribute, Attribute};

        let mut own_subjects = self.literal.fields.iter().map(subject_of);
        own_subjects.any(|own| {
            own == subject
                || matches!(
                    (own, subject),
                    (AnyAttribute, Attribute(_)) | (Attribute(_), AnyAttribute)
                )
        })
    }
}
