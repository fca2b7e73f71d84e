//! Suggests a query for input that has no braces, such as `errors` or `service.name=shop`.

use super::explain::RESOURCE_NAMESPACES;
use crate::parse;

/// Longer input is not a short form of a query, and would make the suggestion hard to read.
const MAX_INPUT_BYTES: usize = 200;
/// An operator comes before those that are a part of it.
const COMPARISONS: [&str; 9] = ["=~", "!~", "!=", ">=", "<=", "==", "=", ">", "<"];

/// Returns a valid query that `input` probably means.
pub(super) fn suggest_query(input: &str) -> Option<String> {
    let input = input.trim();
    if input.is_empty() || input.len() > MAX_INPUT_BYTES || input.contains(['{', '}', '\n']) {
        return None;
    }

    let mut conditions = match input.to_lowercase().as_str() {
        "error" | "errors" | "failed" | "failures" => vec!["status = error".to_owned()],
        "slow" => vec!["duration > 1s".to_owned()],
        _ => repair_comparison(input),
    };
    conditions.push(input.to_owned());

    conditions
        .into_iter()
        .map(|condition| format!("{{ {condition} }}"))
        .find(|query| parse(query).is_ok())
}

/// Returns ways to read `input` as one comparison, with and without an added scope or quotes. The
/// one with the fewest changes comes first.
fn repair_comparison(input: &str) -> Vec<String> {
    let split = COMPARISONS.iter().find_map(|operator| {
        let (name, value) = input.split_once(operator)?;
        Some((name.trim(), *operator, value.trim()))
    });
    let Some((name, operator, value)) = split else {
        return Vec::new();
    };
    if name.contains(char::is_whitespace) || value.contains(['&', '|', '=']) {
        return Vec::new();
    }

    let operator = if operator == "==" { "=" } else { operator };
    let quoted = format!("\"{}\"", value.trim_matches('\''));
    let mut readings = Vec::new();
    for name in [name, &with_scope(name)] {
        for value in [value, &quoted] {
            readings.push(format!("{name} {operator} {value}"));
        }
    }
    readings
}

fn with_scope(name: &str) -> String {
    // An intrinsic such as `status` needs no scope, so its value is what is wrong.
    if parse(&format!("{{ }} | select({name})")).is_ok() {
        return name.to_owned();
    }
    match name.split_once('.') {
        None if name == "service" => "resource.service.name".to_owned(),
        Some((namespace, _)) if RESOURCE_NAMESPACES.contains(&namespace) => {
            format!("resource.{name}")
        }
        _ => format!(".{name}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_forms_get_the_query_that_they_mean() {
        for (input, query) in [
            ("errors", "{ status = error }"),
            (" Error ", "{ status = error }"),
            ("status=error", "{ status = error }"),
            ("status == error", "{ status = error }"),
            ("duration>=2s", "{ duration >= 2s }"),
            ("name=GET /cart", r#"{ name = "GET /cart" }"#),
            ("service=shop", r#"{ resource.service.name = "shop" }"#),
            ("k8s.pod.name='a-1'", r#"{ resource.k8s.pod.name = "a-1" }"#),
            ("http.status_code=500", "{ .http.status_code = 500 }"),
            ("span.a = 1 && .b = 2", "{ span.a = 1 && .b = 2 }"),
        ] {
            let explained = parse(input).unwrap_err().explain(input);
            let hint = format!("\ndid you mean `{query}`?");
            assert!(explained.ends_with(&hint), "{explained}");
        }
    }

    #[test]
    fn other_input_gets_no_query() {
        for input in [
            "checkout",
            "=",
            "a=1 b=2",
            "{ status=error",
            "status=broken",
            "",
        ] {
            assert_eq!(suggest_query(input), None, "{input}");
        }
    }
}
