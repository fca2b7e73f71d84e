//! Compiles a caller's label policy, which restricts the spans that the caller may see, to TraceQL
//! filters.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_engine::Bitmap;
use takt_model::{TenantId, TimeRange};
use takt_policy::access_filter::{AccessFilter, Redaction, VisibilityRule};
use takt_policy::selector::{Comparison, FieldScope, Matcher, Selector, Value, compile_regex};
use takt_trace::SpanColumns;
use takt_traceql::{BinaryOp, Expr, Field, Filter, Scope, Static, UnaryOp};

use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};

/// A caller's label policy, with its selectors compiled to TraceQL filters.
#[derive(Debug)]
pub(crate) struct CompiledAccessFilter {
    pub(crate) rules: BTreeMap<TenantId, TenantAccessRules>,
    pub(crate) redaction: Redaction,
}

/// The compiled access rules for one tenant.
#[derive(Debug, PartialEq)]
pub(crate) struct TenantAccessRules {
    pub(crate) compiled: Arc<Vec<CompiledAccessRule>>,
    /// The rules as text. Part of the cache key, so callers with identical rules share cache entries.
    pub(crate) text: Arc<str>,
}

/// The filters of one rule. It shows the spans that match any filter in `allow` and none in `deny`.
#[derive(Debug, PartialEq)]
pub(crate) struct CompiledAccessRule {
    allow: Vec<Filter>,
    deny: Vec<Filter>,
}

impl CompiledAccessFilter {
    pub(crate) fn new(access_filter: &AccessFilter) -> Self {
        let rules = access_filter.rules.iter().map(|(tenant, rules)| {
            let text = format!("{rules:?}").into();
            let compiled = Arc::new(rules.iter().map(CompiledAccessRule::new).collect());
            (tenant.clone(), TenantAccessRules { compiled, text })
        });
        Self {
            rules: rules.collect(),
            redaction: access_filter.redaction.clone(),
        }
    }

    /// Whether the caller may see every span of `tenant`.
    pub(crate) fn has_full_access(&self, tenant: &TenantId) -> bool {
        !self.rules.contains_key(tenant)
    }

    /// Returns the policy as a filter on single spans, if it can be written as one and is the same for all `tenants`.
    pub(crate) fn to_span_filter(&self, tenants: &[TenantId]) -> Option<Filter> {
        let mut rules = tenants.iter().map(|tenant| self.rules.get(tenant));
        let first = rules.next()??;
        let is_same = rules.all(|other| other == Some(first));
        let conditions = first
            .compiled
            .iter()
            .map(CompiledAccessRule::to_expr)
            .collect::<Option<Vec<Expr>>>()?;
        let expr = Some(or_all(conditions));
        is_same.then_some(Filter { expr })
    }
}

/// Combines conditions with `||`. An empty list yields `false`.
fn or_all(conditions: Vec<Expr>) -> Expr {
    let or = |left, right| Expr::binary(BinaryOp::Or, left, right);
    let any = conditions.into_iter().reduce(or);
    any.unwrap_or(Expr::Static(Static::Bool(false)))
}

impl CompiledAccessRule {
    /// Compiles a rule. A selector that fails to compile shows no span in `allow`, and hides all spans in `deny`.
    fn new(rule: &VisibilityRule) -> Self {
        let allow = match rule.allow.is_empty() {
            true => vec![Filter::default()],
            false => Vec::from_iter(
                rule.allow
                    .iter()
                    .filter_map(|it| selector_to_filter(it, false)),
            ),
        };
        let deny = rule.deny.iter().flat_map(compile_deny_filters);
        // The default filter, `{ }`, matches every span.
        let deny = deny.map(Option::unwrap_or_default).collect();
        Self { allow, deny }
    }

    /// Converts the rule to one expression. Returns `None` if it tests events or links, whose conditions cannot be combined.
    fn to_expr(&self) -> Option<Expr> {
        let mut all = self.allow.iter().chain(&self.deny);
        if all.any(takt_traceql::references_events_or_links) {
            return None;
        }
        let any_of = |filters: &[Filter]| {
            let expr = |it: &Filter| it.expr.clone().unwrap_or(Expr::Static(Static::Bool(true)));
            or_all(filters.iter().map(expr).collect())
        };
        let allowed = any_of(&self.allow);
        if self.deny.is_empty() {
            return Some(allowed);
        }
        let denied = Expr::Unary {
            op: UnaryOp::Not,
            operand: Box::new(any_of(&self.deny)),
        };
        Some(Expr::binary(BinaryOp::And, allowed, denied))
    }

    pub(crate) fn visible_rows(
        &self,
        columns: &SpanColumns,
        handle: &QueryHandle,
    ) -> Result<Bitmap, QueryError> {
        let find = |filter: &Filter| {
            with_eval_context(TimeRange::ALL, None, handle, |scope| {
                takt_engine::filter_spans(columns, filter, scope)
            })
        };
        let mut shown = Bitmap::zeros(columns.len());
        for filter in &self.allow {
            shown.or(&find(filter)?);
        }
        for filter in &self.deny {
            shown.subtract(&find(filter)?);
        }
        Ok(shown)
    }
}

/// Compiles a deny selector. Each matcher on an event or link attribute adds a separate filter, which hides the spans where
/// that attribute has an unexpected type.
fn compile_deny_filters(selector: &Selector) -> Vec<Option<Filter>> {
    let several = selector.matchers().iter().filter(|matcher| {
        matcher.tests_events_or_links() && matcher.scope != FieldScope::Intrinsic
    });
    let of_another_type = several.map(|matcher| {
        let field = field_name(matcher);
        let no = |condition: &str| format!("({field} {condition}) = false");
        let other = type_mismatch_condition(&matcher.value, no);
        takt_traceql::parse_filter(&format!("{{ {field} != nil && {other} }}")).ok()
    });
    let denied = selector_to_filter(selector, true);
    [denied].into_iter().chain(of_another_type).collect()
}

/// Returns a TraceQL condition that is true if an attribute's type differs from that of `value`. `no` negates a comparison.
fn type_mismatch_condition(value: &Value, no: impl Fn(&str) -> String) -> String {
    match value {
        // The pattern `a^` never matches, so this comparison is true for every string.
        Value::Text(_) => no("!~ \"a^\""),
        // 2^53 + 1 is unlikely to occur, so this comparison is true for practically every number.
        Value::Int(_) | Value::Double(_) => no("!= 9007199254740993"),
        Value::Bool(_) => format!("{} && {}", no("!= true"), no("!= false")),
    }
}

/// Compiles a selector to a TraceQL filter. A deny selector (`hides`) also matches if an attribute has an unexpected type, or
/// if the attribute of a negated comparison is missing.
fn selector_to_filter(selector: &Selector, hides: bool) -> Option<Filter> {
    let matchers = selector.matchers().iter();
    let conditions = matchers.map(|matcher| matcher_condition(matcher, hides));
    let conditions: Vec<String> = conditions.collect::<Option<_>>()?;
    takt_traceql::parse_filter(&format!("{{ {} }}", conditions.join(" && "))).ok()
}

fn matcher_condition(matcher: &Matcher, hides: bool) -> Option<String> {
    if matcher.or_missing && matcher.tests_events_or_links() {
        return None;
    }
    let field = field_name(matcher);
    let sign = match matcher.comparison {
        Comparison::Equal => "=",
        Comparison::NotEqual => "!=",
        Comparison::Matches => "=~",
        Comparison::MatchesNot => "!~",
        Comparison::Greater => ">",
        Comparison::GreaterOrEqual => ">=",
        Comparison::Less => "<",
        Comparison::LessOrEqual => "<=",
    };
    if let Some(words) = matcher.allowed_enum_values() {
        return keyword_condition(&field, words, matcher);
    }
    let value = match &matcher.value {
        Value::Text(value) => Static::String(value.clone()).to_string(),
        Value::Int(nanoseconds) if matcher.scope == FieldScope::Intrinsic => {
            format!("{nanoseconds}ns")
        }
        Value::Int(number) => number.to_string(),
        Value::Double(number) => format!("{:?}", number.get()),
        Value::Bool(flag) => flag.to_string(),
    };
    // In a deny selector, a missing attribute satisfies `!=` and `!~`.
    let negates = matches!(
        matcher.comparison,
        Comparison::NotEqual | Comparison::MatchesNot
    );
    let hides_missing = hides
        && negates
        && matcher.scope != FieldScope::Intrinsic
        && !matcher.tests_events_or_links();
    let missing = match matcher.or_missing || hides_missing {
        // TraceQL rejects `= nil` for some attributes, although spans can lack them.
        true => format!("!({field} != nil) || "),
        false => String::new(),
    };
    let other = match hides && matcher.scope != FieldScope::Intrinsic {
        true => {
            let no = |condition: &str| format!("!({field} {condition})");
            let other = type_mismatch_condition(&matcher.value, no);
            format!(" || ({field} != nil && {other})")
        }
        false => String::new(),
    };
    Some(format!("({missing}{field} {sign} {value}{other})"))
}

fn field_name(matcher: &Matcher) -> String {
    let scope = match matcher.scope {
        FieldScope::Resource => Scope::Resource,
        FieldScope::Span => Scope::Span,
        FieldScope::Instrumentation => Scope::Instrumentation,
        FieldScope::Event => Scope::Event,
        FieldScope::Link => Scope::Link,
        FieldScope::Intrinsic => return matcher.key.clone(),
    };
    Field::attribute(scope, matcher.key.as_str()).to_string()
}

/// Returns a condition on an enum field such as `status`, by listing the keywords in `words` that satisfy `matcher`.
fn keyword_condition(field: &str, words: &[&str], matcher: &Matcher) -> Option<String> {
    let Value::Text(value) = &matcher.value else {
        return None;
    };
    let fits = |word: &str| {
        Some(match matcher.comparison {
            Comparison::Equal => word == value,
            Comparison::NotEqual => word != value,
            Comparison::Matches => compile_regex(value).ok()?.is_match(word),
            Comparison::MatchesNot => !compile_regex(value).ok()?.is_match(word),
            _ => return None,
        })
    };
    let mut fitting = Vec::new();
    for word in words {
        if fits(word)? {
            fitting.push(format!("{field} = {word}"));
        }
    }
    Some(match fitting.is_empty() {
        true => "(false)".to_owned(),
        false => format!("({})", fitting.join(" || ")),
    })
}
