//! Masks the data that a redaction removes.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use takt_attribute_rules::{MASKED_VALUE, Rewriter, ValueSubject, unescape_query_value};
use takt_model::TraceId;
use takt_traceql::{LiteralComparison, Pattern, QueryLiteral, find_literals, parse_tag};

use super::{
    SERVICE_NAME, SPAN_NAME, STATUS_MESSAGE, TRACE_ID, ValueMask, mask_compared_value, mask_entry,
    mask_whole_entry, subject_of, without_regex_escapes,
};
use crate::QueryLogEntry;

/// A value of this length is masked wherever it appears. A shorter one is masked only under its key.
const MIN_DISTINCTIVE_BYTES: usize = 5;
/// Outside a field for trace IDs, only this many hexadecimal digits can be a trace ID.
const MIN_TRACE_ID_DIGITS: usize = 15;
/// A pattern that matches all of these texts matches practically every value.
const UNRELATED_TEXTS: [&str; 3] = ["x", "7", "Qé 0-_/@:.,"];

/// The data that a redaction removes from everything that is derived from a tenant's spans.
#[derive(derive_more::Debug)]
#[debug("Erasure")]
pub struct Erasure {
    values: Vec<ErasedValue>,
    traces: BTreeSet<TraceId>,
    rules: Option<Arc<Rewriter>>,
    is_everything: bool,
}

/// A literal by which the redaction's query selects traces.
struct ErasedValue {
    literal: QueryLiteral,
    spelling: Spelling,
    pattern: Option<Pattern>,
}

/// The forms of a text in which different spellings of one value are equal.
struct Spelling {
    lowercase: String,
    /// The letters and digits of the unescaped text, in lower case. Each run of them is enclosed in
    /// single spaces.
    words: String,
}

impl Spelling {
    fn new(text: &str) -> Self {
        let unescaped = unescape_query_value(text).to_lowercase();
        let words = unescaped.split(|it: char| !it.is_alphanumeric());
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
        Self {
            lowercase: text.to_lowercase(),
            words: format!(" {} ", words.join(" ")),
        }
    }

    /// Whether this text contains `value`, and `value` is too long for that to be a coincidence.
    fn contains(&self, value: &Self) -> bool {
        let letters = value.words.bytes().filter(|byte| *byte != b' ').count();
        (value.lowercase.len() >= MIN_DISTINCTIVE_BYTES
            && self.lowercase.contains(&value.lowercase))
            || (letters >= MIN_DISTINCTIVE_BYTES && self.words.contains(&value.words))
    }
}

impl Erasure {
    /// Selects the values that `query` compares with `=` or `=~`, the IDs of `traces`, and the
    /// values that `rules` match.
    ///
    /// Some values in a query only say where to look: a service's name, a pattern that matches
    /// everything, and with `rules`, a value that they leave alone. Those are not selected.
    #[must_use]
    pub fn new(query: &str, traces: BTreeSet<TraceId>, rules: Option<Arc<Rewriter>>) -> Self {
        let literals = find_literals(query).literals.into_iter();
        let values = literals
            .filter_map(ErasedValue::new)
            .filter(|value| !value.is_service_name() && !value.matches_everything())
            .filter(|value| rules.as_deref().is_none_or(|it| value.is_changed_by(it)));
        Self {
            values: values.collect(),
            traces,
            rules,
            is_everything: false,
        }
    }

    /// Selects all names and values. It stands for a redaction whose criteria are unknown.
    #[must_use]
    pub fn everything() -> Self {
        Self {
            values: Vec::new(),
            traces: BTreeSet::new(),
            rules: None,
            is_everything: true,
        }
    }

    #[must_use]
    pub fn is_everything(&self) -> bool {
        self.is_everything
    }

    /// Whether the redaction deletes traces, instead of applying rules to them.
    #[must_use]
    pub fn deletes_traces(&self) -> bool {
        self.rules.is_none()
    }

    /// Masks the selected data in an entry. Returns whether the entry has changed.
    pub fn apply(&self, entry: &mut QueryLogEntry) -> bool {
        if self.is_everything {
            return mask_whole_entry(entry);
        }
        let rules = self.rules.as_deref();
        mask_entry(entry, self) | rules.is_some_and(|rules| mask_entry(entry, rules))
    }

    /// Whether the redaction has deleted this trace.
    #[must_use]
    pub fn has_trace(&self, id: TraceId) -> bool {
        self.traces.contains(&id)
    }

    /// Whether a name from a span contains the selected data. A name that comes from an attribute can
    /// have bytes, which Takt writes in Base64.
    #[must_use]
    pub fn affects_name(&self, subject: ValueSubject<'_>, name: &str) -> bool {
        let may_have_bytes = matches!(
            subject,
            ValueSubject::Attribute(_) | ValueSubject::AnyAttribute
        );
        let is_selected = |text: &str| {
            let rules = self.rules.as_deref();
            self.has_value_in(subject, text)
                || rules.is_some_and(|it| it.rewrite_query_value(subject, text).is_some())
        };
        self.is_everything
            || is_selected(name)
            || (may_have_bytes && texts_in_base64(name).iter().any(|it| is_selected(it)))
    }

    /// Whether the redaction looks for a value in `subject`. It cannot recognize that value in a
    /// truncated text.
    #[must_use]
    pub fn searches(&self, subject: ValueSubject<'_>) -> bool {
        self.covers(subject) || self.rules.as_deref().is_some_and(|it| it.searches(subject))
    }

    /// Whether a value of the TraceQL field `field`, such as `span.user`, contains the selected data.
    #[must_use]
    pub fn affects_field(&self, field: &str, value: &str) -> bool {
        match parse_tag(field) {
            Some(field) => self.affects_name(subject_of(&field), value),
            None => self.may_affect(value),
        }
    }

    /// Whether a text can contain the selected data, whichever part of a span it comes from.
    #[must_use]
    pub fn may_affect(&self, text: &str) -> bool {
        let subjects = [ValueSubject::AnyAttribute, SPAN_NAME, STATUS_MESSAGE];
        subjects.into_iter().any(|it| self.affects_name(it, text))
    }

    fn has_value_in(&self, subject: ValueSubject<'_>, text: &str) -> bool {
        let spelling = Spelling::new(text);
        let mut values = self.values.iter();
        values.any(|erased| erased.is_in(subject, text, &spelling))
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

/// Decodes the words of `name` that are valid Base64, and returns the texts in them. It omits short
/// texts among other bytes, which ordinary words yield by chance.
fn texts_in_base64(name: &str) -> Vec<String> {
    let words = name.split(|it: char| !it.is_ascii_alphanumeric() && !"+/=".contains(it));
    let mut texts = Vec::new();
    for bytes in words.filter_map(|word| STANDARD.decode(word).ok()) {
        let decoded = String::from_utf8_lossy(&bytes);
        let parts = decoded.split(|it: char| it.is_control() || it == char::REPLACEMENT_CHARACTER);
        let min_bytes = MIN_DISTINCTIVE_BYTES.min(bytes.len()).max(1);
        texts.extend(parts.filter(|it| it.len() >= min_bytes).map(str::to_owned));
    }
    texts
}

impl ValueMask for Erasure {
    fn mask_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        if value == MASKED_VALUE {
            return None;
        }

        match self.has_value_in(subject, value) {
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
            spelling: Spelling::new(&without_regex_escapes(&literal.value)),
            literal,
            pattern,
        })
    }

    fn is_service_name(&self) -> bool {
        let mut subjects = self.literal.fields.iter().map(subject_of);
        subjects.any(|subject| subject == SERVICE_NAME)
    }

    fn matches_everything(&self) -> bool {
        let matches_all = |pattern: &Pattern| UNRELATED_TEXTS.iter().all(|it| pattern.is_match(it));
        self.pattern.as_ref().is_some_and(matches_all)
    }

    fn is_changed_by(&self, rules: &Rewriter) -> bool {
        let subjects = Vec::from_iter(self.literal.fields.iter().map(subject_of));
        mask_compared_value(&mut self.literal.value.clone(), &subjects, rules)
    }

    /// Whether `value`, which has the given `spelling`, is this value or contains it.
    fn is_in(&self, subject: ValueSubject<'_>, value: &str, spelling: &Spelling) -> bool {
        let is_selected = match &self.pattern {
            Some(pattern) => pattern.is_match(value),
            None => self.literal.value == value,
        };
        (is_selected && self.has_subject(subject)) || spelling.contains(&self.spelling)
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
