//! Applies rules to the values in a query, for the query log.

use takt_model::attribute_rules::AttributeAction;

use crate::Rewriter;
use crate::selection::Selection;
use crate::unescape::Unescaped;

/// The replacement for a whole value in a query.
pub const MASKED_VALUE: &str = "[masked]";

/// The work for each byte of a value, for all patterns together. It is less than for a span, because
/// a read that is dropped masks its entry on an async thread.
const STEPS_PER_BYTE: usize = 128;

/// The part of a span with which a query compares a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueSubject<'a> {
    /// The attribute with this key.
    Attribute(&'a str),
    /// A field such as `span:name`.
    Field(&'a str),
    /// Every attribute, so all rules apply.
    AnyAttribute,
    /// No part, so only the rules without `keys` apply.
    Text,
}

/// Returns `value` as rules search it, without percent-encoding and other escapes.
#[must_use]
pub fn unescape_query_value(value: &str) -> String {
    String::from_utf8_lossy(&Unescaped::new(value.as_bytes(), |_| true).text).into_owned()
}

impl Rewriter {
    /// Applies the rules for `subject` to a value in a query. Returns `None` if no rule changes it.
    ///
    /// A rule that would drop or hash the whole value masks it instead. The query then keeps its
    /// structure, and a second application changes nothing.
    #[must_use]
    pub fn rewrite_query_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        let active = self.select_subject(subject).active();
        if self.rules.whole_value_action(active).is_some() {
            return Some(MASKED_VALUE.to_owned());
        }

        let key = match subject {
            ValueSubject::Attribute(key) => key,
            ValueSubject::Field(_) | ValueSubject::AnyAttribute | ValueSubject::Text => "",
        };
        let (key, value) = (key.as_bytes(), value.as_bytes());
        match self.rewrite_text(active, key, value, STEPS_PER_BYTE, &|_| true) {
            Ok(None) => None,
            Ok(Some(rewritten)) if !rewritten.is_dropped => {
                Some(String::from_utf8_lossy(&rewritten.text).into_owned())
            }
            Ok(Some(_)) | Err(_) => Some(MASKED_VALUE.to_owned()),
        }
    }

    /// Whether a rule selects `subject` by its key, and does more than limit its length.
    #[must_use]
    pub fn has_rule_for(&self, subject: ValueSubject<'_>) -> bool {
        let by_key = self.select_subject(subject).active() & !self.rules.root().selected;
        let mut rules = self.rules.iter(by_key);
        rules.any(|rule| rule.action != AttributeAction::Truncate)
    }

    /// Whether a rule searches `subject` with a pattern or a detector.
    #[must_use]
    pub fn searches(&self, subject: ValueSubject<'_>) -> bool {
        self.select_subject(subject).active() & !self.rules.whole_value != 0
    }

    fn select_subject(&self, subject: ValueSubject<'_>) -> Selection {
        let rules = &self.rules;
        match subject {
            ValueSubject::Attribute(key) => rules.select_attribute(rules.root(), key.as_bytes()),
            ValueSubject::Field(name) => rules.select_field(name),
            ValueSubject::AnyAttribute => rules.select_all(),
            ValueSubject::Text => rules.root(),
        }
    }
}
