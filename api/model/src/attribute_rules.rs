//! Attribute rules, which drop, truncate, mask or hash values before Takt stores them (ADR 139).
//!
//! This module defines and validates the setting. The crate `takt-attribute-rules` applies it.

use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use crate::named;
use crate::re2::{CheckedExpression, Matcher, Re2Expression, SharedMatcher};

/// Name of the rules in the configuration file, and among the overrides of release 0.3.0.
pub const RULES_FIELD: &str = "ingestion.attribute_rules";

/// Name under which a layer of overrides stores the secret for hashes. The control plane generates
/// the value, and the admin API can neither read nor change it.
pub const HASH_SECRET_FIELD: &str = "ingestion.attribute_hash_secret";

/// Maximum number of rules in a list, such as the defaults or a tenant's own rules.
pub const MAX_RULES: usize = 64;

/// Maximum number of rules that apply to a tenant: the defaults and its own.
pub const MAX_COMBINED_RULES: usize = 2 * MAX_RULES;

/// The keys by which rules select the fields outside attributes.
const FIELD_KEYS: [&str; 11] = [
    "span:name",
    "span:statusMessage",
    "span:traceState",
    "span:type",
    "event:name",
    "link:traceState",
    "resource:schemaUrl",
    "resource:entityRefs",
    "instrumentation:name",
    "instrumentation:version",
    "instrumentation:schemaUrl",
];

const MAX_NAME_BYTES: usize = 64;
const MAX_PATTERN_BYTES: usize = 1024;
const MAX_COMPILED_PATTERN_BYTES: usize = 1 << 20;
const MAX_LIST_BYTES: usize = 64 << 10;

named! {
    /// The change that a rule makes.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum AttributeAction {
        Drop => "drop",
        Truncate => "truncate",
        Mask => "mask",
        Hash => "hash",
    }
}

named! {
    /// A kind of sensitive value that Takt recognises without a pattern.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum SensitiveValue {
        Email => "email",
        Bearer => "bearer",
        Card => "card",
    }
}

/// One rule as users write it. Without `detect` and `pattern`, it applies to whole values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AttributeRule {
    pub name: String,
    pub action: AttributeAction,
    /// The keys that the rule applies to, in which `*` stands for any text. If there are none, the
    /// rule applies everywhere.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
    /// The keys that the rule leaves alone, including the values nested under them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except_keys: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detect: Option<SensitiveValue>,
    /// An RE2 expression, which may match anywhere in a value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// The capture group of `pattern` to change, instead of the whole match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<usize>,
    /// The number of bytes that `truncate` keeps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<usize>,
}

impl AttributeRule {
    /// Returns the ready-made rule that masks one kind of value everywhere.
    #[must_use]
    pub fn ready_made(kind: SensitiveValue) -> Self {
        Self {
            name: kind.name().to_owned(),
            action: AttributeAction::Mask,
            keys: Vec::new(),
            except_keys: Vec::new(),
            detect: Some(kind),
            pattern: None,
            group: None,
            max_bytes: None,
        }
    }

    /// Parses one rule, without validating it. [`AttributeRules::new`] does that.
    ///
    /// # Errors
    /// Fails if `text` is no JSON object with the fields of a rule.
    pub fn from_json(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|error| format!("not an attribute rule: {error}"))
    }

    /// Returns the rule as a JSON object, in its canonical form.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a rule has only strings and numbers")
    }

    /// Whether the rule applies to whole values, and not to matches inside them.
    #[must_use]
    pub fn applies_to_whole_values(&self) -> bool {
        self.detect.is_none() && self.pattern.is_none()
    }

    fn check_fields(&self) -> Result<(), String> {
        let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if !(1..=MAX_NAME_BYTES).contains(&self.name.len()) || !self.name.bytes().all(is_name_byte)
        {
            return Err(format!(
                "`name` must have 1 to {MAX_NAME_BYTES} characters from `a-z A-Z 0-9 - _ .`"
            ));
        }

        if self.pattern.as_ref().map_or(0, String::len) > MAX_PATTERN_BYTES {
            return Err(format!(
                "`pattern` is longer than {MAX_PATTERN_BYTES} bytes"
            ));
        }

        let truncates = self.action == AttributeAction::Truncate;
        let mut keys = self.keys.iter().chain(&self.except_keys);
        let problem = if self.applies_to_whole_values() && self.keys.is_empty() {
            "set `keys`, `detect` or `pattern`; to select every attribute, use the key `*`"
        } else if keys.any(|key| key.is_empty() || key.trim() != key) {
            "a key is empty, or starts or ends with a space"
        } else if self.detect.is_some() && self.pattern.is_some() {
            "set either `detect` or `pattern`, not both"
        } else if self.group.is_some() && self.pattern.is_none() {
            "`group` needs a `pattern`"
        } else if truncates && self.max_bytes.unwrap_or(0) == 0 {
            "`truncate` needs `max_bytes` above 0"
        } else if !truncates && self.max_bytes.is_some() {
            "`max_bytes` applies only to the action `truncate`"
        } else {
            return Ok(());
        };
        Err(problem.to_owned())
    }

    fn check_pattern(&self) -> Result<(), String> {
        let Some(pattern) = &self.pattern else {
            return Ok(());
        };
        let checked = Re2Expression::new(pattern)
            .and_then(|expression| CheckedExpression::new(&expression, MAX_COMPILED_PATTERN_BYTES))
            .map_err(|error| format!("`pattern` is invalid: {error}"))?;

        if checked.matches_empty_text() {
            return Err("`pattern` matches empty text; use `+` instead of `*`".to_owned());
        }
        match self.group {
            Some(group) if group >= checked.group_count() => {
                Err(format!("`pattern` has no capture group {group}"))
            }
            _ => Ok(()),
        }
    }

    fn prefix_error(&self, error: &str) -> String {
        format!("rule `{:.64}`: {error}", self.name)
    }
}

/// Whether `key` matches `pattern`, in which `*` stands for any text.
#[inline]
#[must_use]
pub fn matches_key(pattern: &[u8], key: &[u8]) -> bool {
    // Most keys differ from the pattern in their first byte.
    if pattern.first() != key.first() && pattern.first() != Some(&b'*') {
        return false;
    }

    let mut parts = pattern.split(|byte| *byte == b'*');
    let Some(mut rest) = parts.next().and_then(|first| key.strip_prefix(first)) else {
        return false;
    };
    let Some(last) = parts.next_back() else {
        return rest.is_empty();
    };
    for part in parts.filter(|part| !part.is_empty()) {
        match rest.windows(part.len()).position(|window| window == part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}

/// A rule of a list, with its pattern once that is compiled.
#[derive(Debug, Clone, derive_more::Deref)]
pub struct CompiledAttributeRule {
    #[deref]
    rule: AttributeRule,
    is_set_by_lead: bool,
    matcher: OnceLock<Option<Arc<SharedMatcher>>>,
}

impl CompiledAttributeRule {
    /// Validates all of `rule` except its pattern, which is compiled on first use.
    ///
    /// # Errors
    /// Fails if a field is invalid.
    pub fn new(rule: AttributeRule, is_set_by_lead: bool) -> Result<Self, String> {
        rule.check_fields().map_err(|why| rule.prefix_error(&why))?;
        Ok(Self {
            rule,
            is_set_by_lead,
            matcher: OnceLock::new(),
        })
    }

    /// Whether a team lead has set the rule. It must then not reveal what another rule removes.
    #[must_use]
    pub fn is_set_by_lead(&self) -> bool {
        self.is_set_by_lead
    }

    /// Returns the compiled pattern, or `None` if the rule has none or it does not compile. It is
    /// compiled on first use, which must not be on an async thread.
    #[must_use]
    pub fn matcher(&self) -> Option<&Matcher> {
        let pattern = self.pattern.as_deref()?;
        let compile = || SharedMatcher::compile(pattern, MAX_COMPILED_PATTERN_BYTES).ok();
        let shared: &SharedMatcher = self.matcher.get_or_init(compile).as_ref()?;
        Some(shared)
    }
}

impl PartialEq for CompiledAttributeRule {
    fn eq(&self, other: &Self) -> bool {
        self.rule == other.rule && self.is_set_by_lead == other.is_set_by_lead
    }
}

/// A valid list of rules. Its text form is a JSON array. Clones share the rules.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AttributeRules {
    rules: Arc<[CompiledAttributeRule]>,
    is_unsupported: bool,
}

impl AttributeRules {
    /// Validates `rules`. Checking a pattern can take tens of milliseconds.
    ///
    /// # Errors
    /// Fails if a rule is invalid, two rules have the same name, or the list is too long.
    pub fn new(rules: &[AttributeRule]) -> Result<Self, String> {
        let rules = Self::with_unchecked_patterns(rules)?;
        rules.check_patterns()?;
        Ok(rules)
    }

    /// Parses a JSON array of rules, and validates all but their patterns. This is fast enough for
    /// an async thread.
    ///
    /// # Errors
    /// Fails like [`new`](Self::new), or if `text` is not such an array.
    pub fn parse_with_unchecked_patterns(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let rules: Vec<AttributeRule> = serde_json::from_str(text)
            .map_err(|error| format!("expected a JSON array of rules: {error}"))?;
        Self::with_unchecked_patterns(&rules)
    }

    /// Joins the rules of several scopes, starting with the inherited ones. Names may repeat, and a
    /// copy of an earlier rule is left out. More than [`MAX_COMBINED_RULES`] rules are unsupported.
    #[must_use]
    pub fn combined(rules: Vec<CompiledAttributeRule>) -> Self {
        let mut distinct: Vec<CompiledAttributeRule> = Vec::new();
        for rule in rules {
            if !distinct.iter().any(|earlier| earlier.rule == rule.rule) {
                distinct.push(rule);
            }
        }
        if distinct.len() > MAX_COMBINED_RULES {
            return Self::unsupported();
        }
        Self {
            rules: distinct.into(),
            is_unsupported: false,
        }
    }

    /// Parses rules that have been validated before, and compiles their patterns.
    pub(crate) fn parse_and_compile(text: &str) -> Result<Self, String> {
        let rules = Self::parse_with_unchecked_patterns(text)?;
        if !rules.compile() {
            // Only the check says which pattern is invalid, and why.
            rules.check_patterns()?;
        }
        Ok(rules)
    }

    fn with_unchecked_patterns(rules: &[AttributeRule]) -> Result<Self, String> {
        if rules.len() > MAX_RULES {
            return Err(format!(
                "{} rules are too many, at most {MAX_RULES} are allowed; one rule can have several keys",
                rules.len()
            ));
        }

        let mut compiled: Vec<CompiledAttributeRule> = Vec::new();
        for rule in rules {
            let name = &rule.name;
            if compiled.iter().any(|earlier| earlier.name == *name) {
                return Err(format!("two rules have the name `{name}`; rename one"));
            }
            compiled.push(CompiledAttributeRule::new(rule.clone(), false)?);
        }

        let rules = Self {
            rules: compiled.into(),
            is_unsupported: false,
        };
        if rules.to_string().len() > MAX_LIST_BYTES {
            return Err(format!(
                "the rules are longer than {MAX_LIST_BYTES} bytes; use `*` to shorten the lists of keys"
            ));
        }
        Ok(rules)
    }

    /// Validates the patterns, which can take tens of milliseconds for each.
    fn check_patterns(&self) -> Result<(), String> {
        let mut rules = self.rules.iter();
        rules.try_for_each(|rule| rule.check_pattern().map_err(|why| rule.prefix_error(&why)))
    }

    /// Compiles the patterns for this list and its clones, unless that has been done. Returns
    /// whether this version of Takt can apply the rules.
    #[must_use]
    pub fn compile(&self) -> bool {
        let mut with_pattern = self.rules.iter().filter(|rule| rule.pattern.is_some());
        !self.is_unsupported && with_pattern.all(|rule| rule.matcher().is_some())
    }

    /// Returns the text form, but with `<secret>` for each pattern. A pattern can contain the very
    /// data that it removes.
    #[must_use]
    pub fn to_string_without_patterns(&self) -> String {
        let mut rules = self.to_vec();
        for pattern in rules.iter_mut().filter_map(|rule| rule.pattern.as_mut()) {
            "<secret>".clone_into(pattern);
        }
        serde_json::to_string(&rules).expect("a rule has only strings and numbers")
    }

    /// Checks that each key with the prefix of a field, such as `span:`, names a field.
    ///
    /// # Errors
    /// Fails on a key such as `span:title`, which would silently select nothing.
    pub fn check_field_keys(&self) -> Result<(), String> {
        let has_field_prefix = |key: &str| {
            let colon = key.find(':');
            colon.is_some_and(|at| FIELD_KEYS.iter().any(|it| it.starts_with(&key[..=at])))
        };
        for rule in self.as_slice() {
            let mut keys = rule.keys.iter().chain(&rule.except_keys);
            let unknown =
                keys.find(|key| has_field_prefix(key) && !FIELD_KEYS.contains(&key.as_str()));
            if let Some(key) = unknown {
                return Err(format!(
                    "rule `{}`: `{key:.64}` is not a field; use one of `{}`",
                    rule.name,
                    FIELD_KEYS.join("`, `")
                ));
            }
        }
        Ok(())
    }

    /// Returns a marker for stored rules that this version of Takt cannot parse. Spans must not be
    /// accepted without those rules.
    #[must_use]
    pub fn unsupported() -> Self {
        Self {
            is_unsupported: true,
            ..Self::default()
        }
    }

    #[must_use]
    pub fn is_unsupported(&self) -> bool {
        self.is_unsupported
    }

    /// Whether spans can be stored as they are.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty() && !self.is_unsupported
    }

    #[must_use]
    pub fn as_slice(&self) -> &[CompiledAttributeRule] {
        &self.rules
    }

    /// Copies the rules as users write them.
    #[must_use]
    pub fn to_vec(&self) -> Vec<AttributeRule> {
        self.rules.iter().map(|it| it.rule.clone()).collect()
    }

    #[must_use]
    pub fn needs_hash_secret(&self) -> bool {
        let mut rules = self.rules.iter();
        rules.any(|rule| rule.action == AttributeAction::Hash)
    }
}

impl FromStr for AttributeRules {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let rules = Self::parse_with_unchecked_patterns(text)?;
        rules.check_patterns()?;
        Ok(rules)
    }
}

impl fmt::Display for AttributeRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let json = serde_json::to_string(&self.to_vec()).map_err(|_| fmt::Error)?;
        f.write_str(&json)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_printed_in_a_form_that_parses_again() {
        let text = r#"[ {"action": "mask", "name": "email", "detect": "email", "keys": []},
            {"name": "sql", "action": "truncate", "keys": ["db.*"], "max_bytes": 100} ]"#;
        let rules: AttributeRules = text.parse().unwrap();

        assert_eq!(
            rules.to_string(),
            r#"[{"name":"email","action":"mask","detect":"email"},{"name":"sql","action":"truncate","keys":["db.*"],"max_bytes":100}]"#
        );
        assert_eq!(rules.to_string().parse(), Ok(rules));
    }

    #[test]
    fn an_invalid_rule_is_rejected_with_its_fault() {
        for (fields, expected) in [
            (r#""action":"drop""#, "set `keys`, `detect` or `pattern`"),
            (r#""action":"erase","keys":["a"]"#, "unknown variant"),
            (r#""action":"drop","key":"a""#, "unknown field `key`"),
            (r#""action":"drop","keys":[" a"]"#, "with a space"),
            (r#""action":"mask","detect":"phone""#, "unknown variant"),
            (r#""action":"mask","detect":"card","pattern":"a""#, "both"),
            (r#""action":"mask","pattern":"(a""#, "is invalid"),
            (r#""action":"mask","pattern":"a*""#, "matches empty text"),
            (r#""action":"mask","pattern":"a","group":1"#, "no capture"),
            (r#""action":"mask","keys":["a"],"group":1"#, "needs a `pat"),
            (r#""action":"truncate","keys":["a"]"#, "needs `max_bytes`"),
            (r#""action":"hash","keys":["a"],"max_bytes":1"#, "only to"),
        ] {
            let text = format!(r#"[{{"name":"one",{fields}}}]"#);
            let error = text.parse::<AttributeRules>().unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn a_pattern_is_compiled_only_for_use_and_once_for_all_lists() {
        let text = r#"[{"name":"one","action":"mask","pattern":"pin=[0-9]+"}]"#;
        let [first, second] = [text; 2].map(|text| text.parse::<AttributeRules>().unwrap());
        assert!(first.rules[0].matcher.get().is_none());

        let [first, second] = [&first, &second].map(|list| list.rules[0].matcher().unwrap());
        assert!(std::ptr::eq(first, second));
    }

    #[test]
    fn an_unchecked_pattern_that_is_invalid_makes_the_rules_unusable() {
        let text = r#"[{"name":"one","action":"mask","pattern":"(a"}]"#;
        let rules = AttributeRules::parse_with_unchecked_patterns(text).unwrap();
        assert!(!rules.compile());
    }

    #[test]
    fn patterns_can_be_left_out_of_the_text() {
        let text = r#"[{"name":"one","action":"mask","pattern":"Ada Byron"}]"#;
        let rules: AttributeRules = text.parse().unwrap();
        let expected = text.replace("Ada Byron", "<secret>");
        assert_eq!(rules.to_string_without_patterns(), expected);
    }

    #[test]
    fn names_are_unique_and_the_list_is_limited() {
        let rule = AttributeRule::ready_made(SensitiveValue::Card);
        let error = AttributeRules::new(&[rule.clone(), rule.clone()]).unwrap_err();
        assert!(error.contains("two rules have the name `card`"), "{error}");

        let error = AttributeRules::new(&vec![rule; MAX_RULES + 1]).unwrap_err();
        assert!(error.contains("too many"), "{error}");
    }
}
