//! Translates a search by tags (`tags=k=v …`), which predates TraceQL, into a TraceQL query.

use std::collections::BTreeMap;
use std::time::Duration;

use takt_traceql::{Field, Scope, Static};

/// Returns a TraceQL query for the traces that have all `tags`, on any of their spans, and a duration within the limits.
///
/// - `name`, `root.name`, `service.name` and `root.service.name` match a case-sensitive substring.
/// - `status.code` is `unset`, `ok` or `error`; any other text means `unset`. `error=true` means `status.code=error`.
/// - Any other tag equals an attribute of a resource or span: a string exactly, or a number if the value is an integer.
#[must_use]
pub fn tag_search_query(
    tags: &BTreeMap<String, String>,
    min_duration: Option<Duration>,
    max_duration: Option<Duration>,
) -> String {
    let mut conditions = Vec::from_iter(tags.iter().map(|(tag, value)| tag_condition(tag, value)));
    for (sign, limit) in [(">=", min_duration), ("<=", max_duration)] {
        if let Some(limit) = limit {
            let nanos = i64::try_from(limit.as_nanos()).unwrap_or(i64::MAX);
            conditions.push(format!("traceDuration {sign} {nanos}ns"));
        }
    }
    // Each condition gets its own spanset filter, because different spans may satisfy different tags.
    format!("{{ {} }}", conditions.join(" } && { "))
}

fn tag_condition(tag: &str, value: &str) -> String {
    let contains = |field: &str| {
        let pattern = Static::String(format!(".*{}.*", regex::escape(value)));
        format!("{field} =~ {pattern}")
    };
    let equals = |scope: Scope| {
        let field = Field::attribute(scope, tag);
        let text = format!("{field} = {}", Static::String(value.to_owned()));
        match value.parse::<i64>() {
            Ok(number) => format!("{text} || {field} = {}", Static::Int(number)),
            Err(_) => text,
        }
    };
    match (tag, value) {
        ("name", _) => contains("name"),
        ("root.name", _) => contains("rootName"),
        ("root.service.name", _) => contains("rootServiceName"),
        ("service.name", _) => contains("resource.service.name"),
        ("status.code", "error") | ("error", "true") => "status = error".to_owned(),
        ("status.code", "ok") => "status = ok".to_owned(),
        ("status.code", _) => "status = unset".to_owned(),
        _ => format!("{} || {}", equals(Scope::Resource), equals(Scope::Span)),
    }
}

#[cfg(test)]
mod tests {
    use takt_traceql::{Expr, parse_filter, parse_search};

    use super::*;

    #[test]
    fn a_value_is_taken_literally() {
        let filter = parse_filter(&format!("{{ {} }}", tag_condition("name", "a.b(`c\n"))).unwrap();
        let Some(Expr::Match { pattern, .. }) = filter.expr else {
            panic!("`name` matches a substring")
        };
        assert!(pattern.is_match("x a.b(`c\n y"));
        assert!(!pattern.is_match("axb(`c\n"));
    }

    #[test]
    fn the_largest_search_is_a_valid_query() {
        let tag = |number: i64| {
            (
                format!("}} \"\\\n{number}"),
                (i64::MIN + number).to_string(),
            )
        };
        let tags: BTreeMap<String, String> = (0..100).map(tag).collect();
        let query = tag_search_query(&tags, Some(Duration::ZERO), Some(Duration::MAX));
        parse_search(&query).unwrap();
    }
}
