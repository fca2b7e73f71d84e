//! Tempo's `filter_policies`: which spans a processor counts.

use regex::Regex;
use serde_json::Value as Json;
use takt_model::re2::Expression;
use takt_model::{FilterPolicy, MatchType, PolicyMatch, format_float};

use super::attributes::{Key, Keys, Span, Type};

/// As much as an override may take to be accepted.
const REGEX_BYTES: usize = 1 << 20;

/// Each policy is some conditions, which all have to hold.
#[derive(Debug, Default)]
pub(super) struct Filter {
    exclude: Vec<Vec<Condition>>,
    include_any: Vec<Vec<Condition>>,
    include: Vec<Vec<Condition>>,
}

#[derive(Debug)]
struct Condition(Subject, Test);

#[derive(Debug)]
enum Subject {
    Name,
    Kind,
    Status,
    Span(Key),
    Resource(Key),
}

#[derive(Debug)]
enum Test {
    Equals(Type, String),
    /// Anywhere in a string.
    Matches(Regex),
}

impl Filter {
    pub(super) fn new(policies: &[FilterPolicy], keys: &mut Keys) -> Result<Self, String> {
        let mut filter = Self::default();
        for policy in policies {
            for (all, one) in [
                (&mut filter.exclude, &policy.exclude),
                (&mut filter.include_any, &policy.include_any),
                (&mut filter.include, &policy.include),
            ] {
                all.extend(one.as_ref().map(|it| conditions(it, keys)).transpose()?);
            }
        }
        Ok(filter)
    }

    #[inline]
    pub(super) fn keeps(&self, span: &Span<'_, '_>) -> bool {
        let holds = |policy: &Vec<Condition>| policy.iter().all(|it| it.holds(span));
        let is_included = || match self.include.is_empty() {
            true => self.include_any.is_empty(),
            false => self.include.iter().all(holds),
        };
        !self.exclude.iter().any(holds) && (self.include_any.iter().any(holds) || is_included())
    }
}

fn conditions(policy: &PolicyMatch, keys: &mut Keys) -> Result<Vec<Condition>, String> {
    let conditions = policy.attributes.iter().map(|attribute| {
        let subject = match attribute.key.split_once('.') {
            Some(("span", name)) => Subject::Span(keys.key(name)),
            Some((_, name)) => Subject::Resource(keys.key(name)),
            None if attribute.key == "kind" => Subject::Kind,
            None if attribute.key == "status" => Subject::Status,
            None => Subject::Name,
        };
        let test = match (&attribute.value, policy.match_type) {
            (Json::String(text), MatchType::Regex) => {
                Test::Matches(Expression::new(text)?.within(REGEX_BYTES)?)
            }
            (Json::String(text), MatchType::Strict) => Test::Equals(Type::String, text.clone()),
            (Json::Number(it), _) if it.is_f64() => {
                Test::Equals(Type::Float, format_float(it.as_f64().unwrap_or_default()))
            }
            (Json::Number(it), _) => Test::Equals(Type::Int, it.to_string()),
            (flag, _) => Test::Equals(Type::Bool, flag.to_string()),
        };
        Ok(Condition(subject, test))
    });
    conditions.collect()
}

impl Condition {
    fn holds(&self, span: &Span<'_, '_>) -> bool {
        let found = match self.0 {
            Subject::Name => Some((Type::String, span.name)),
            Subject::Kind => Some((Type::String, span.kind())),
            Subject::Status => Some((Type::String, span.status())),
            Subject::Span(key) => span.own.get(key).map(|it| (it.kind, &*it.text)),
            Subject::Resource(key) => span.resource.get(key).map(|it| (it.kind, &*it.text)),
        };
        found.is_some_and(|(kind, text)| match &self.1 {
            Test::Equals(wanted, value) => kind == *wanted && text == value,
            Test::Matches(regex) => kind == Type::String && regex.is_match(text),
        })
    }
}
