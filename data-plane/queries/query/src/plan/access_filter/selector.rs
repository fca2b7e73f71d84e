//! Translates the selectors of a label policy to TraceQL syntax trees. `None` stands for a selector
//! that this version cannot evaluate.

use takt_policy::selector::{Comparison, FieldScope, Matcher, Selector, Value, compile_regex};
use takt_traceql::{
    BinaryOp, Expr, Field, Filter, Intrinsic, Kind, Pattern, Scope, Static, Status, UnaryOp,
};

/// The intrinsics that a selector can test. None of them depends on other spans.
const INTRINSICS: [Intrinsic; 10] = [
    Intrinsic::Name,
    Intrinsic::Kind,
    Intrinsic::Status,
    Intrinsic::StatusMessage,
    Intrinsic::Duration,
    Intrinsic::EventName,
    Intrinsic::InstrumentationName,
    Intrinsic::InstrumentationVersion,
    Intrinsic::LinkTraceId,
    Intrinsic::LinkSpanId,
];

/// Returns a filter for the spans that an `allow` selector shows.
pub(super) fn allow_filter(selector: &Selector) -> Option<Filter> {
    let matchers = selector.matchers().iter();
    filter_of_all(matchers.map(|matcher| matcher_condition(matcher, false)))
}

/// Returns the filters for the spans that a `deny` selector hides. Each matcher on an attribute of
/// events or links adds a filter for the spans in which that attribute has an unexpected type.
pub(super) fn deny_filters(selector: &Selector) -> Vec<Option<Filter>> {
    let matchers = selector.matchers().iter();
    let conditions = matchers.map(|matcher| matcher_condition(matcher, true));
    let mut filters = vec![filter_of_all(conditions)];

    // Unlike `!`, this negation applies to each event or link on its own.
    let is_false = |it| Expr::binary(BinaryOp::Eq, it, Expr::Static(Static::Bool(false)));
    for matcher in selector.matchers() {
        if matches!(matcher.scope, FieldScope::Event | FieldScope::Link) {
            filters.push(filter_of_all([has_other_type(matcher, is_false)]));
        }
    }
    filters
}

/// Combines conditions with `||`. No conditions yield `false`.
pub(super) fn any_of(conditions: impl IntoIterator<Item = Expr>) -> Expr {
    let or = |left, right| Expr::binary(BinaryOp::Or, left, right);
    let any = conditions.into_iter().reduce(or);
    any.unwrap_or(Expr::Static(Static::Bool(false)))
}

pub(super) fn not(operand: Expr) -> Expr {
    Expr::Unary {
        op: UnaryOp::Not,
        operand: Box::new(operand),
    }
}

fn and(left: Expr, right: Expr) -> Expr {
    Expr::binary(BinaryOp::And, left, right)
}

fn filter_of_all(conditions: impl IntoIterator<Item = Option<Expr>>) -> Option<Filter> {
    let conditions: Vec<Expr> = conditions.into_iter().collect::<Option<_>>()?;
    let filter = Filter {
        expr: conditions.into_iter().reduce(and),
    };
    takt_traceql::check_filter(&filter).ok()?;
    Some(filter)
}

/// Translates one matcher. In a `deny` selector, it also matches if its attribute has an unexpected
/// type, or if the attribute of a negated comparison is missing.
fn matcher_condition(matcher: &Matcher, is_deny: bool) -> Option<Expr> {
    if matcher.or_missing && matcher.tests_events_or_links() {
        return None;
    }
    let field = field_of(matcher)?;
    if let Some(words) = matcher.allowed_enum_values() {
        return keyword_condition(&field, words, matcher);
    }

    let denies_attribute = is_deny && matcher.scope != FieldScope::Intrinsic;
    let is_negated = matches!(
        matcher.comparison,
        Comparison::NotEqual | Comparison::MatchesNot
    );

    let mut alternatives = Vec::new();
    if matcher.or_missing || (denies_attribute && is_negated && !matcher.tests_events_or_links()) {
        // TraceQL rejects `= nil` for some attributes, although spans can lack them.
        alternatives.push(not(exists(&field)));
    }
    alternatives.push(comparison(&field, matcher)?);
    if denies_attribute {
        alternatives.push(has_other_type(matcher, not)?);
    }
    Some(any_of(alternatives))
}

fn field_of(matcher: &Matcher) -> Option<Field> {
    let scope = match matcher.scope {
        FieldScope::Resource => Scope::Resource,
        FieldScope::Span => Scope::Span,
        FieldScope::Instrumentation => Scope::Instrumentation,
        FieldScope::Event => Scope::Event,
        FieldScope::Link => Scope::Link,
        FieldScope::Intrinsic => {
            let intrinsic = INTRINSICS.into_iter().find(|it| it.name() == matcher.key);
            return intrinsic.map(Field::intrinsic);
        }
    };
    Some(Field::attribute(scope, matcher.key.as_str()))
}

fn comparison(field: &Field, matcher: &Matcher) -> Option<Expr> {
    let op = match (matcher.comparison, &matcher.value) {
        (Comparison::Matches, Value::Text(text)) => return regex_match(field, text, false),
        (Comparison::MatchesNot, Value::Text(text)) => return regex_match(field, text, true),
        (Comparison::Matches | Comparison::MatchesNot, _) => return None,
        (Comparison::Equal, _) => BinaryOp::Eq,
        (Comparison::NotEqual, _) => BinaryOp::Ne,
        (Comparison::Greater, _) => BinaryOp::Gt,
        (Comparison::GreaterOrEqual, _) => BinaryOp::Ge,
        (Comparison::Less, _) => BinaryOp::Lt,
        (Comparison::LessOrEqual, _) => BinaryOp::Le,
    };
    let value = match &matcher.value {
        Value::Text(text) => Static::String(text.clone()),
        Value::Int(nanos) if matcher.scope == FieldScope::Intrinsic => Static::Duration(*nanos),
        Value::Int(number) => Static::Int(*number),
        Value::Double(number) => Static::Float(number.get()),
        Value::Bool(flag) => Static::Bool(*flag),
    };
    Some(compare(field, op, value))
}

/// Returns a condition that the matcher's attribute exists, with another type than the matcher's
/// value.
fn has_other_type(matcher: &Matcher, negate: impl Fn(Expr) -> Expr) -> Option<Expr> {
    let field = field_of(matcher)?;
    let differs_from = |value| compare(&field, BinaryOp::Ne, value);

    // Each value of the expected type passes one of these tests.
    let tests = match matcher.value {
        // The pattern `a^` never matches.
        Value::Text(_) => vec![regex_match(&field, "a^", true)?],
        // 2^53 + 1 is unlikely to occur.
        Value::Int(_) | Value::Double(_) => vec![differs_from(Static::Int((1 << 53) + 1))],
        Value::Bool(_) => vec![
            differs_from(Static::Bool(true)),
            differs_from(Static::Bool(false)),
        ],
    };
    Some(tests.into_iter().map(negate).fold(exists(&field), and))
}

/// Returns a condition on `status` or `kind`, which lists those of `words` that satisfy `matcher`.
fn keyword_condition(field: &Field, words: &[&str], matcher: &Matcher) -> Option<Expr> {
    let Value::Text(value) = &matcher.value else {
        return None;
    };

    let mut alternatives = Vec::new();
    for word in words.iter().copied() {
        let is_match = match matcher.comparison {
            Comparison::Equal => word == value,
            Comparison::NotEqual => word != value,
            Comparison::Matches => compile_regex(value).ok()?.is_match(word),
            Comparison::MatchesNot => !compile_regex(value).ok()?.is_match(word),
            _ => return None,
        };
        if is_match {
            alternatives.push(compare(field, BinaryOp::Eq, keyword(word)?));
        }
    }
    Some(any_of(alternatives))
}

fn keyword(word: &str) -> Option<Static> {
    let status = Status::ALL.into_iter().find(|it| it.name() == word);
    let kind = Kind::ALL.into_iter().find(|it| it.name() == word);
    status
        .map(Static::Status)
        .or_else(|| kind.map(Static::Kind))
}

fn compare(field: &Field, op: BinaryOp, value: Static) -> Expr {
    Expr::binary(op, Expr::Field(field.clone()), Expr::Static(value))
}

fn regex_match(field: &Field, pattern: &str, negated: bool) -> Option<Expr> {
    Some(Expr::Match {
        negated,
        operand: Box::new(Expr::Field(field.clone())),
        pattern: Pattern::new(pattern).ok()?,
    })
}

fn exists(field: &Field) -> Expr {
    Expr::Exists {
        negated: false,
        operand: Box::new(Expr::Field(field.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(condition: &str) -> Filter {
        takt_traceql::parse_filter(&format!("{{ {condition} }}")).unwrap()
    }

    fn selector(matchers: &str) -> Selector {
        Selector::parse(&format!("{{ {matchers} }}")).unwrap()
    }

    #[test]
    fn an_allow_selector_equals_its_traceql() {
        for (matchers, traceql) in [
            (r#"resource.team = "a""#, r#"resource.team = "a""#),
            ("span.a >= 2, span.b < 1.5", "span.a >= 2 && span.b < 1.5"),
            ("span.a != true", "span.a != true"),
            ("span.a? <= 3", "!(span.a != nil) || span.a <= 3"),
            (r#"span:name !~ "a|b""#, r#"name !~ "a|b""#),
            (r#"span:status = "error""#, "status = error"),
            (r#"span:kind =~ "c.*""#, "kind = client || kind = consumer"),
            (r#"span:kind =~ "x""#, "false"),
            (r#"event:name = "retry""#, r#"event:name = "retry""#),
            (r#"link:traceID =~ ".+""#, r#"link:traceID =~ ".+""#),
            (
                r#"instrumentation:name != "sql""#,
                r#"instrumentation:name != "sql""#,
            ),
        ] {
            let filter = allow_filter(&selector(matchers));
            assert_eq!(filter, Some(parse(traceql)), "{matchers}");
        }
    }

    #[test]
    fn a_deny_selector_equals_its_traceql() {
        let cases: [(&str, &[&str]); 5] = [
            (r#"span:name != "a""#, &[r#"name != "a""#]),
            (
                r#"span.a != "x""#,
                &[r#"!(span.a != nil) || span.a != "x" || (span.a != nil && !(span.a !~ "a^"))"#],
            ),
            (
                "span.a > 0",
                &["span.a > 0 || (span.a != nil && !(span.a != 9007199254740993))"],
            ),
            (
                "span.a = true",
                &["span.a = true || (span.a != nil && !(span.a != true) && !(span.a != false))"],
            ),
            (
                r#"event.a != "x""#,
                &[
                    r#"event.a != "x" || (event.a != nil && !(event.a !~ "a^"))"#,
                    r#"event.a != nil && (event.a !~ "a^") = false"#,
                ],
            ),
        ];
        for (matchers, traceql) in cases {
            let expected = Vec::from_iter(traceql.iter().map(|it| Some(parse(it))));
            assert_eq!(deny_filters(&selector(matchers)), expected, "{matchers}");
        }
    }

    #[test]
    fn a_stored_selector_on_an_intrinsic_compiles_only_if_it_is_valid() {
        for (key, expected) in [
            ("duration", Some(parse("duration > 5ns"))),
            ("traceDuration", None),
            ("name", None),
        ] {
            let selector = Selector::new_unchecked(vec![Matcher {
                scope: FieldScope::Intrinsic,
                key: key.to_owned(),
                or_missing: false,
                comparison: Comparison::Greater,
                value: Value::Int(5),
            }]);
            assert_eq!(allow_filter(&selector), expected, "{key}");
            assert_eq!(deny_filters(&selector), [expected], "{key}");
        }
    }
}
