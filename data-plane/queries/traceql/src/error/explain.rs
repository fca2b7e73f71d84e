//! Formats a detailed error message, with the position, the expected input and a suggestion.

use std::fmt::Write;

use super::missing_braces::suggest_query;
use super::{ExpectedInput, ParseError, SyntaxErrorKind};
use crate::names::{attribute_scopes, closest_match, scoped_intrinsics, suggest_keyword};

/// Number of characters of a long line to show on each side of the error.
const CONTEXT: usize = 60;

impl ParseError {
    /// Returns a multi-line message that starts with the error itself.
    ///
    /// For a syntax error, it adds the line of `query` with a caret, the expected input, and a suggestion if a word
    /// looks misspelt.
    #[must_use]
    pub fn explain(&self, query: &str) -> String {
        let mut text = self.to_string();
        let (line, column, problem) = match self {
            Self::Syntax {
                line,
                column,
                problem,
            } => (line, column, problem),
            Self::Regex { cause, .. } => {
                text.push('\n');
                text.push_str(cause);
                return text;
            }
            Self::Invalid(_) | Self::Unsupported(_) => return text,
        };
        let shown = query.lines().nth(line - 1).unwrap_or_default();
        let (excerpt, caret) = excerpt(shown, column - 1);
        // Writing to a string cannot fail.
        let _ = write!(text, "\n  {excerpt}\n  {}^", " ".repeat(caret));
        if let Some(description) = describe_expected(problem) {
            let _ = write!(text, "\nexpected {description}");
        }
        if let Some(meant) = suggest_query(query) {
            let _ = write!(text, "\ndid you mean `{meant}`?");
        } else if let Some(hint) = suggest_fix(problem, shown, column - 1) {
            let _ = write!(text, "\n{hint}");
        }
        text
    }
}

/// Returns the part of `line` around `column`, and the position of that column in the part.
fn excerpt(line: &str, column: usize) -> (String, usize) {
    let skipped = column.saturating_sub(CONTEXT);
    let plain = |c: char| if c.is_control() { ' ' } else { c };
    let shown = line.chars().skip(skipped).take(2 * CONTEXT).map(plain);
    (shown.collect(), column - skipped)
}

fn describe_expected(problem: &SyntaxErrorKind) -> Option<String> {
    let SyntaxErrorKind::Unexpected { expected, .. } = problem else {
        return None;
    };
    Some(match expected {
        ExpectedInput::Any(description) => (*description).to_owned(),
        ExpectedInput::Tokens(tokens) => {
            let named: Vec<String> = tokens.iter().map(|token| describe_token(token)).collect();
            named.join(" or ")
        }
    })
}

/// Returns a human-readable name for a token.
fn describe_token(token: &str) -> String {
    match token {
        "IDENTIFIER" => "a name".to_owned(),
        "INTEGER" => "an integer".to_owned(),
        "FLOAT" => "a float".to_owned(),
        token => format!("`{token}`"),
    }
}

/// Operators of other query languages, and their TraceQL equivalents.
const FOREIGN: [(&str, &str); 6] = [
    ("and", "&&"),
    ("AND", "&&"),
    ("or", "||"),
    ("OR", "||"),
    ("not", "!"),
    ("NOT", "!"),
];

/// Namespaces of OpenTelemetry's semantic conventions that describe a resource.
pub(super) const RESOURCE_NAMESPACES: [&str; 8] = [
    "cloud",
    "container",
    "deployment",
    "host",
    "k8s",
    "os",
    "service",
    "telemetry",
];

/// Suggests a correction for the text at `column` of `line`, which is the position of the error.
fn suggest_fix(problem: &SyntaxErrorKind, line: &str, column: usize) -> Option<String> {
    if !matches!(
        problem,
        SyntaxErrorKind::Unexpected { .. } | SyntaxErrorKind::UnknownIdentifier(_)
    ) {
        return None;
    }
    let word = word_at(line, column);
    if let Some((_, ours)) = FOREIGN.iter().find(|(theirs, _)| *theirs == word) {
        return Some(format!("did you mean `{ours}`?"));
    }
    if let Some(name) = dotted_name_at(line, column).filter(|name| name.contains('.')) {
        return suggest_scope(name);
    }
    let meant = match problem {
        SyntaxErrorKind::Unexpected {
            expected: ExpectedInput::Tokens(tokens),
            ..
        } => closest_match(&word, tokens.iter().copied()).or_else(|| suggest_keyword(&word)),
        _ => suggest_keyword(&word),
    };
    match (meant, problem) {
        (Some(meant), _) => Some(format!("did you mean `{meant}`?")),
        (None, SyntaxErrorKind::UnknownIdentifier(name)) => Some(list_scopes(name)),
        (None, _) => None,
    }
}

/// Suggests a scope for a dotted name, such as `service.name`. Returns `None` if the name has a scope.
fn suggest_scope(name: &str) -> Option<String> {
    let (first, rest) = name.split_once('.')?;
    if !first.starts_with(char::is_alphabetic) || attribute_scopes().any(|scope| scope == first) {
        return None;
    }
    let mut intrinsics = scoped_intrinsics("trace:").iter();
    if first == "trace" && intrinsics.any(|(known, _)| *known == rest) {
        return Some(format!("did you mean `trace:{rest}`?"));
    }
    if RESOURCE_NAMESPACES.contains(&first) {
        return Some(format!(
            "attributes need a scope; did you mean `resource.{name}`?"
        ));
    }
    // A word that resembles a scope can also be part of the attribute's name, as in `source.address`.
    Some(match closest_match(first, attribute_scopes()) {
        Some(scope) => format!(
            "did you mean `{scope}.{rest}`? If not, {}",
            list_scopes(name)
        ),
        None => list_scopes(name),
    })
}

fn list_scopes(name: &str) -> String {
    format!(
        "attributes need a scope: `span.{name}`, `resource.{name}`, or `.{name}` for any scope; strings need quotes"
    )
}

/// Returns the name at `column`, including its dots. If the name starts with a keyword, as `error.type` does, the
/// parser reports the error at the first dot, so the name can start before `column`.
fn dotted_name_at(line: &str, column: usize) -> Option<&str> {
    let (at, found) = line.char_indices().nth(column)?;
    if found != '.' && !is_word_char(found) {
        return None;
    }
    let rest = &line[line[..at].trim_end_matches(is_word_char).len()..];
    let name = rest
        .split(|c: char| !is_word_char(c) && !"./-".contains(c))
        .next()?;
    Some(name.trim_end_matches('.'))
}

fn is_word_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the word that starts at `column`, or an empty string if there is none.
fn word_at(line: &str, column: usize) -> String {
    line.chars()
        .skip(column)
        .take_while(|c| is_word_char(*c))
        .collect()
}
