//! Suggests a query for input that has no braces, such as `errors` or `service.name=shop`.

use std::sync::LazyLock;

use regex::Regex;
use takt_model::TraceId;

use super::explain::RESOURCE_NAMESPACES;
use crate::names::attribute_scopes;
use crate::parse;
use crate::tree::INTRINSIC_TAGS;

/// Longer input is not a short form of a query, and would make the suggestion hard to read.
const MAX_INPUT_BYTES: usize = 200;
/// An operator comes before those that are a part of it.
const COMPARISONS: [&str; 9] = ["=~", "!~", "!=", ">=", "<=", "==", "=", ">", "<"];
const QUOTES: [char; 3] = ['"', '`', '\''];
/// The endings of attributes whose values are strings, even if they look like numbers.
const STRING_ATTRIBUTES: [&str; 2] = [".name", ".version"];
/// A shorter hexadecimal word is more likely a value than a trace ID.
const MIN_TRACE_ID_BYTES: usize = 16;

/// Matches a quoted string, or captures an operator between two conditions.
static CONNECTIVE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#""(?:[^"\\]|\\.)*"|`[^`]*`|'[^']*'|(&&|\|\||\s(?i:and|or)\s)"#)
        .expect("the pattern is valid")
});

/// Returns a valid query that `input` probably means.
pub(super) fn suggest_query(input: &str) -> Option<String> {
    let input = input.trim();
    if input.is_empty() || input.len() > MAX_INPUT_BYTES || input.contains(['{', '}', '\n']) {
        return None;
    }

    repair_conditions(input)
        .into_iter()
        .chain([input.to_owned()])
        .chain(search_for_word(input))
        .map(|condition| format!("{{ {condition} }}"))
        .find(|query| parse(query).is_ok())
}

/// Returns a condition that finds a trace ID, or another word in any attribute.
fn search_for_word(input: &str) -> Option<String> {
    // A UUID is more likely a request ID, which an attribute has.
    let is_uuid = input.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    if input.len() >= MIN_TRACE_ID_BYTES
        && !is_uuid
        && let Some(id) = TraceId::parse_pasted(input)
    {
        return Some(format!("trace:id = {}", quote(&id.to_unpadded_hex())));
    }

    let is_word = (is_uuid || input.starts_with(char::is_alphabetic))
        && input
            .chars()
            .all(|it| it.is_alphanumeric() || matches!(it, '-' | '_'));
    is_word.then(|| format!("anyAttribute = {}", quote(input)))
}

/// Rewrites conditions that are joined by `&&`, `||`, `and` or `or`.
fn repair_conditions(input: &str) -> Option<String> {
    let mut repaired = String::new();
    let mut start = 0;
    for connective in CONNECTIVE.captures_iter(input).filter_map(|it| it.get(1)) {
        let word = connective.as_str().trim().to_lowercase();
        let is_or = matches!(word.as_str(), "||" | "or");

        repaired.push_str(&repair_condition(&input[start..connective.start()])?);
        repaired.push_str(if is_or { " || " } else { " && " });
        start = connective.end();
    }
    repaired.push_str(&repair_condition(&input[start..])?);
    Some(repaired)
}

fn repair_condition(condition: &str) -> Option<String> {
    match condition.to_lowercase().replace(' ', "").as_str() {
        "error" | "errors" | "failed" | "failures" | "error=true" => {
            return Some("status = error".to_owned());
        }
        "slow" => return Some("duration > 1s".to_owned()),
        _ => {}
    }

    let (name, operator, value) = split_comparison(condition)?;
    if name.contains(char::is_whitespace) || value.is_empty() || has_more_syntax(operator, value) {
        return None;
    }

    // In `ext=.js`, the dot is part of a string. In `.sent=.received`, it begins an attribute.
    let is_dotted_word = value
        .strip_prefix('.')
        .is_some_and(|it| it.starts_with(char::is_alphabetic) && !it.contains(' '));
    let is_string = is_dotted_word && matches!(operator, "=" | "!=") && !is_attribute(name);
    let name = well_known_name(name).map_or_else(|| with_scope(name), str::to_owned);
    let as_typed = format!("{name} {operator} {value}");
    let keeps_value = !is_string && needs_no_quotes(&name, operator, value);
    if keeps_value && parse(&format!("{{ {as_typed} }}")).is_ok() {
        return Some(as_typed);
    }

    let text = value.trim_matches(QUOTES);
    let comparison = if matches!(name.trim_start_matches("span:"), "status" | "kind") {
        format!("{name} {operator} {}", text.to_lowercase())
    } else if text == value && text.contains('*') && matches!(operator, "=" | "!=") {
        let operator = if operator == "=" { "=~" } else { "!~" };
        format!("{name} {operator} {}", quote(&wildcards_to_regex(text)))
    } else {
        format!("{name} {operator} {}", quote(text))
    };
    Some(comparison)
}

/// Whether an unquoted value continues with another condition or a pipeline.
fn has_more_syntax(operator: &str, value: &str) -> bool {
    let has_pipe = value.contains(if operator.contains('~') { " |" } else { "|" });
    let has_colon = value.split_whitespace().skip(1).any(|word| {
        word.split_once(':')
            .is_some_and(|(name, _)| well_known_name(name).is_some())
    });
    !value.starts_with(QUOTES) && (has_pipe || has_colon || value.contains(['=', '<', '>', '&']))
}

/// Splits a comparison into its name, operator and value. As in many search boxes, a colon after a
/// well-known name means `=`.
fn split_comparison(condition: &str) -> Option<(&str, &str, &str)> {
    let operators = COMPARISONS.into_iter();
    let first = operators
        .filter_map(|operator| Some((condition.find(operator)?, operator)))
        .min_by_key(|(position, _)| *position);
    let Some((position, operator)) = first else {
        let (name, value) = condition.rsplit_once(':')?;
        return Some((well_known_name(name.trim())?, "=", value.trim()));
    };

    let name = condition[..position].trim();
    let value = condition[position + operator.len()..].trim();
    Some((name, if operator == "==" { "=" } else { operator }, value))
}

/// Returns the intrinsic or the service name that `name` spells, in any case and with any
/// separators, as in `trace_id`.
fn well_known_name(name: &str) -> Option<&'static str> {
    // These are attributes, such as `.name` and OpenTelemetry's `event.name`.
    if name.starts_with('.') || name.starts_with("event.") {
        return None;
    }

    let letters = |name: &str| name.replace(['.', ':', '_', '-'], "").to_lowercase();
    let typed = letters(name);
    if matches!(typed.as_str(), "service" | "servicename") {
        return Some("resource.service.name");
    }
    INTRINSIC_TAGS.into_iter().find(|it| letters(it) == typed)
}

fn with_scope(name: &str) -> String {
    if parse(&format!("{{ }} | select({name})")).is_ok() {
        return name.to_owned();
    }
    match name.split_once('.') {
        Some((namespace, _)) if RESOURCE_NAMESPACES.contains(&namespace) => {
            format!("resource.{name}")
        }
        _ => format!(".{name}"),
    }
}

/// Whether TraceQL reads `value` as the user means it, provided that it is valid.
///
/// Many words are valid without quotes, but mean something else: `server` is a kind of span, `name`
/// an intrinsic, and `2024-01-05` a subtraction. Such a query would run, and find nothing.
fn needs_no_quotes(name: &str, operator: &str, value: &str) -> bool {
    let is_constant = value.starts_with(['"', '`']) || matches!(value, "true" | "false" | "nil");
    let is_arithmetic = value
        .split_whitespace()
        .any(|word| matches!(word, "+" | "-" | "*" | "/"));

    let unsigned = value.strip_prefix('-').unwrap_or(value);
    let is_number = unsigned.starts_with(|it: char| it.is_ascii_digit())
        && unsigned.chars().all(|it| it.is_alphanumeric() || it == '.');
    let is_string_equality =
        matches!(operator, "=" | "!=") && STRING_ATTRIBUTES.iter().any(|it| name.ends_with(it));

    is_constant || is_attribute(value) || is_arithmetic || (is_number && !is_string_equality)
}

/// Whether `text` begins with a dot or a scope.
fn is_attribute(text: &str) -> bool {
    text.split_once('.').is_some_and(|(scope, _)| {
        scope.is_empty() || attribute_scopes().any(|known| known == scope)
    })
}

/// Converts a pattern in which `*` stands for any text.
fn wildcards_to_regex(pattern: &str) -> String {
    // A hyphen is special only in a character class.
    let escape = |text| regex::escape(text).replace(r"\-", "-");
    Vec::from_iter(pattern.split('*').map(escape)).join(".*")
}

/// Uses double quotes, because the message puts backticks around the whole query.
fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_suggestions(cases: &[(&str, &str)]) {
        for (input, query) in cases {
            let explained = parse(input).unwrap_err().explain(input);
            let hint = format!("\ndid you mean `{query}`?");
            assert!(explained.ends_with(&hint), "{explained}");
        }
    }

    #[test]
    fn short_forms_get_the_query_that_they_mean() {
        assert_suggestions(&[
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
            ("span.a=span.b", "{ span.a = span.b }"),
            ("(.a = 1 || .b = 2)", "{ (.a = 1 || .b = 2) }"),
            ("checkout", r#"{ anyAttribute = "checkout" }"#),
            ("af59640d0df2675c", r#"{ trace:id = "af59640d0df2675c" }"#),
            (
                "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
                r#"{ trace:id = "4bf92f3577b34da6a3ce929d0e0e4736" }"#,
            ),
            (
                "547ac10b-58cc-4372-a567-0e02b2c3d479",
                r#"{ anyAttribute = "547ac10b-58cc-4372-a567-0e02b2c3d479" }"#,
            ),
            (".sent=.received", "{ .sent = .received }"),
            ("sent=.received * 2", "{ .sent = .received * 2 }"),
            ("span.sent>.received", "{ span.sent > .received }"),
            ("span.size > 2 * 1024", "{ span.size > 2 * 1024 }"),
            ("span.a = span.b * 2", "{ span.a = span.b * 2 }"),
            ("service=span.peer", "{ resource.service.name = span.peer }"),
            ("schema.version>=10", "{ .schema.version >= 10 }"),
            ("region=~eu|us", r#"{ .region =~ "eu|us" }"#),
            ("cached=true", "{ .cached = true }"),
            ("offset>-1.5", "{ .offset > -1.5 }"),
            ("user.name!=nil", "{ .user.name != nil }"),
        ]);
    }

    #[test]
    fn a_string_gets_quotes_even_if_it_is_valid_without_them() {
        assert_suggestions(&[
            ("service=server", r#"{ resource.service.name = "server" }"#),
            ("service=123", r#"{ resource.service.name = "123" }"#),
            (
                "service.version=1.2",
                r#"{ resource.service.version = "1.2" }"#,
            ),
            ("span.level=error", r#"{ span.level = "error" }"#),
            ("sort=name", r#"{ .sort = "name" }"#),
            ("ext=.js", r#"{ .ext = ".js" }"#),
            ("day=2024-01-05", r#"{ .day = "2024-01-05" }"#),
            ("peer=10.0.0.1", r#"{ .peer = "10.0.0.1" }"#),
            ("code=~5..", r#"{ .code =~ "5.." }"#),
            ("url='/a?b=1'", r#"{ .url = "/a?b=1" }"#),
            (r"dir=C:\new", r#"{ .dir = "C:\\new" }"#),
        ]);
    }

    #[test]
    fn other_spellings_of_intrinsics_are_not_read_as_attributes() {
        assert_suggestions(&[
            ("Status=ERROR", "{ status = error }"),
            (r#"status="error""#, "{ status = error }"),
            ("status:error", "{ status = error }"),
            ("error=true", "{ status = error }"),
            ("span.kind=SERVER", "{ span:kind = server }"),
            ("trace_id=1234", r#"{ trace:id = "1234" }"#),
            ("spanId=ab12", r#"{ span:id = "ab12" }"#),
            (".status=open", r#"{ .status = "open" }"#),
            ("event.name=login", r#"{ event.name = "login" }"#),
        ]);
    }

    #[test]
    fn wildcards_become_a_regular_expression() {
        assert_suggestions(&[
            (
                "service=shop-*",
                r#"{ resource.service.name =~ "shop-.*" }"#,
            ),
            ("name!=*.js", r#"{ name !~ ".*\\.js" }"#),
            (r#"name="SELECT *""#, r#"{ name = "SELECT *" }"#),
        ]);
    }

    #[test]
    fn each_of_several_conditions_is_repaired() {
        assert_suggestions(&[
            (
                "service=shop and errors",
                r#"{ resource.service.name = "shop" && status = error }"#,
            ),
            (
                "errors OR duration>1s",
                "{ status = error || duration > 1s }",
            ),
            ("a=x&&b=2", r#"{ .a = "x" && .b = 2 }"#),
            ("name='this and that'", r#"{ name = "this and that" }"#),
        ]);
    }

    #[test]
    fn other_input_gets_no_query() {
        for input in [
            "two words",
            "=",
            "a=1 b=2",
            "{ status=error",
            "status=broken",
            "service=",
            "service=shop | rate()",
            "service=shop|cart",
            "service=shop duration>1s",
            "service=shop status:error",
            "service=shop and checkout",
            "http://shop",
            "",
        ] {
            assert_eq!(suggest_query(input), None, "{input}");
        }
    }
}
