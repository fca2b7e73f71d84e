//! Expands `${VAR}`, `${VAR:-default}` and `${VAR:?advice}` in the values of the configuration file.
//!
//! Expansion happens after YAML parsing, so a variable always yields a single value and cannot add structure.

/// Errors give this hint instead of quoting the text, which may be a password that contains `${`.
const ESCAPE_HINT: &str = "for a literal `${`, write `$${`";

/// Substitutes the variables in `text`. `$${` produces a literal `${`, and any other `$` is left as it is.
///
/// # Errors
/// Fails if a variable is unset or empty and has no default, if its name is invalid, or if a `${` is not closed.
pub(super) fn expand_variables(
    text: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<String, String> {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        if let Some(after) = rest.strip_prefix("$${") {
            out.push_str("${");
            rest = after;
        } else if let Some(after) = rest.strip_prefix("${") {
            let (inner, after) = after
                .split_once('}')
                .ok_or_else(|| format!("a `${{` has no closing `}}`; {ESCAPE_HINT}"))?;
            out.push_str(&resolve_variable(inner, variable)?);
            rest = after;
        } else {
            out.push('$');
            rest = &rest[1..];
        }
    }
    out.push_str(rest);
    Ok(out)
}

fn resolve_variable(
    inner: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<String, String> {
    let (name, rest) = inner.split_at(inner.find(':').unwrap_or(inner.len()));
    let (default, advice) = (rest.strip_prefix(":-"), rest.strip_prefix(":?"));
    let has_valid_rest = rest.is_empty() || default.is_some() || advice.is_some();
    let legal = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let is_name = name.chars().all(legal) && name.starts_with(|c: char| !c.is_ascii_digit());
    if !is_name || !has_valid_rest {
        return Err(format!(
            "a `${{` is not a valid variable reference: write `${{NAME}}` or `${{NAME:-default}}`; {ESCAPE_HINT}"
        ));
    }
    match (variable(name).filter(|value| !value.is_empty()), default) {
        (Some(value), _) => Ok(value),
        (None, Some(default)) => Ok(default.to_owned()),
        (None, None) => {
            let usual = format!("set it, or write `${{{name}:-default}}`");
            let advice = advice.unwrap_or(&usual);
            Err(format!(
                "the environment variable `{name}` is not set; {advice}"
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(text: &str) -> Result<String, String> {
        expand_variables(text, &|name| match name {
            "HOST" => Some("db.internal".to_owned()),
            "EMPTY" => Some(String::new()),
            _ => None,
        })
    }

    #[test]
    fn variables_and_defaults_are_put_in() {
        for (text, expanded) in [
            ("plain", "plain"),
            ("${HOST}", "db.internal"),
            (
                "https://${HOST}:${PORT:-9000}/x",
                "https://db.internal:9000/x",
            ),
            ("${EMPTY:-fallback}", "fallback"),
            ("${NOTHING:-}", ""),
            ("costs 5$", "costs 5$"),
            ("$${HOST} stays", "${HOST} stays"),
            ("${A:-b:-c}", "b:-c"),
            ("${HOST:?choose one}", "db.internal"),
        ] {
            assert_eq!(with(text).as_deref(), Ok(expanded), "{text}");
        }
    }

    #[test]
    fn what_cannot_be_put_in_is_said() {
        for (text, words) in [
            ("${MISSING}", "`MISSING` is not set"),
            ("${EMPTY}", "`EMPTY` is not set"),
            ("${EMPTY:?choose one}", "`EMPTY` is not set; choose one"),
            ("${HOST:x}", "not a valid variable reference"),
            ("${HOST", "no closing `}`"),
            ("${}", "not a valid variable reference"),
            ("${a b}", "not a valid variable reference"),
            ("${1}", "not a valid variable reference"),
        ] {
            let error = with(text).unwrap_err();
            assert!(error.contains(words), "{text}: {error}");
        }
    }
}
