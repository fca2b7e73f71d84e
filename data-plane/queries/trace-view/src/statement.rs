//! Removes the literals from database statements, so that statements which differ only in their values are equal.

use takt_trace::services::uuid_length;

pub const STATEMENT_KEYS: [&str; 2] = ["db.query.text", "db.statement"];
pub const SYSTEM_KEYS: [&str; 2] = ["db.system.name", "db.system"];

/// Databases whose statements have unquoted keys and values. Only the first word, the command, identifies such a call.
const KEY_VALUE_STORES: [&str; 3] = ["redis", "valkey", "memcached"];
/// Prefixes of the systems in which double quotes always enclose an identifier, and a backslash is an ordinary character.
const STANDARD_SQL: [&str; 7] = [
    "postgres",
    "cockroach",
    "oracle",
    "mssql",
    "microsoft.sql",
    "db2",
    "ibm.db2",
];
/// The SQL keywords after which double quotes enclose an identifier in every system.
const BEFORE_TABLES: [&str; 5] = ["FROM", "JOIN", "INTO", "UPDATE", "TABLE"];
/// The commands whose value is the name of a collection.
const MONGODB_COMMANDS: [&str; 8] = [
    "find",
    "findAndModify",
    "insert",
    "update",
    "delete",
    "aggregate",
    "count",
    "distinct",
];
const MAX_PATTERN_BYTES: usize = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TokenKind {
    Word,
    /// A string, a number or a placeholder.
    Literal,
    /// White space or a comment.
    Space,
    Punctuation,
}

/// Returns the keywords and identifiers of a statement in SQL or JSON.
pub(crate) fn statement_words<'a>(statement: &'a str, system: &str) -> Vec<&'a str> {
    let words = tokens(statement, system).filter(|(kind, _)| *kind == TokenKind::Word);
    words.map(|(_, word)| word).collect()
}

/// Returns a statement on one line, with `?` for each literal and for each list of literals. Long results are truncated.
#[must_use]
pub fn statement_pattern(statement: &str, system: &str) -> String {
    let mut pattern = String::new();
    for (kind, token) in tokens(statement.trim(), system) {
        match kind {
            TokenKind::Literal => {
                let before = pattern.trim_end_matches([' ', ',', '.', '$', '-']);
                match before.ends_with('?') {
                    true => pattern.truncate(before.len()),
                    false => pattern = pattern.trim_end_matches('$').to_owned() + "?",
                }
            }
            TokenKind::Space if pattern.is_empty() || pattern.ends_with(' ') => {}
            TokenKind::Space => pattern.push(' '),
            TokenKind::Word | TokenKind::Punctuation => pattern.push_str(token),
        }
        if let Some(row) = [", (?)", ",(?)"]
            .iter()
            .find_map(|it| pattern.strip_suffix(it))
            && row.ends_with("(?)")
        {
            pattern.truncate(row.len());
        }
        if pattern.len() > MAX_PATTERN_BYTES {
            pattern.truncate(pattern.floor_char_boundary(MAX_PATTERN_BYTES));
            return pattern + "…";
        }
    }
    pattern.trim_end().to_owned()
}

/// Splits a statement into tokens. In case of doubt a quoted text is a literal, because literals can be personal data.
fn tokens<'a>(
    statement: &'a str,
    system: &str,
) -> impl Iterator<Item = (TokenKind, &'a str)> + use<'a> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let max_words = if KEY_VALUE_STORES.contains(&system) {
        1
    } else {
        usize::MAX
    };
    let is_json = statement.trim_start().starts_with(['{', '[']);
    let is_standard = !is_json && STANDARD_SQL.iter().any(|it| system.starts_with(it));
    let line_comments = line_comment_markers(system);
    // `last` is the last token that is not a space.
    let (mut rest, mut words, mut last_word, mut last) = (statement, 0, "", "");
    std::iter::from_fn(move || {
        let first = rest.chars().next().filter(|_| words < max_words)?;
        if let Some(length) = comment_length(rest, line_comments).filter(|_| !is_json) {
            rest = &rest[length..];
            return Some((TokenKind::Space, " "));
        }
        // Cassandra does not quote UUIDs.
        let unquoted = dollar_quoted_length(rest).or_else(|| uuid_length(rest));
        let length = match first {
            '\'' | '"' => {
                quoted_length(rest, first, !is_standard || last.eq_ignore_ascii_case("E"))
            }
            _ if unquoted.is_none() && is_word(first) => {
                rest.find(|c| !is_word(c)).unwrap_or(rest.len())
            }
            _ if first.is_whitespace() => rest.len() - rest.trim_start().len(),
            _ => unquoted.unwrap_or_else(|| first.len_utf8()),
        };
        let token;
        (token, rest) = rest.split_at(length);
        let is_identifier = || match is_json {
            true => {
                rest.trim_start().starts_with(':')
                    || (words == 1 && MONGODB_COMMANDS.contains(&last_word.trim_matches('"')))
            }
            false => {
                is_standard
                    || last == "."
                    || rest.starts_with('.')
                    || BEFORE_TABLES.iter().any(|it| it.eq_ignore_ascii_case(last))
            }
        };
        let kind = match first {
            '"' if is_identifier() => TokenKind::Word,
            '"' | '\'' | '?' | '0'..='9' => TokenKind::Literal,
            _ if unquoted.is_some() => TokenKind::Literal,
            _ if is_word(first) => TokenKind::Word,
            _ if first.is_whitespace() => return Some((TokenKind::Space, token)),
            _ => TokenKind::Punctuation,
        };
        last = token;
        if kind == TokenKind::Word {
            (words, last_word) = (words + 1, token);
        }
        Some((kind, token))
    })
}

/// Returns the length in bytes of the quoted string at the start of `text`, including its quotes. If the closing quote
/// is missing, returns the length of `text`.
fn quoted_length(text: &str, quote: char, has_escapes: bool) -> usize {
    let mut is_escaped = false;
    for (position, character) in text.char_indices().skip(1) {
        if character == quote && !is_escaped {
            return position + 1;
        }
        is_escaped = has_escapes && character == '\\' && !is_escaped;
    }
    text.len()
}

/// Returns the texts that start a comment which ends with its line.
fn line_comment_markers(system: &str) -> &'static [&'static str] {
    match system {
        _ if system.starts_with("mysql") || system.starts_with("mariadb") => &["--", "#"],
        "cassandra" => &["--", "//"],
        // Cypher writes relationships as `(a)-->(b)` and `(a)--(b)`.
        "neo4j" => &["//"],
        _ => &["--"],
    }
}

/// Returns the length of the comment at the start of `text`. Comments can have personal data, and unpaired quotes.
fn comment_length(text: &str, line_comments: &[&str]) -> Option<usize> {
    let end = match text.strip_prefix("/*") {
        Some(comment) => comment.find("*/").map(|it| it + 4),
        None if line_comments.iter().any(|it| text.starts_with(it)) => text.find('\n'),
        None => return None,
    };
    Some(end.unwrap_or(text.len()))
}

/// Like [`quoted_length`] for PostgreSQL's `$$text$$` and `$tag$text$tag$`. Returns `None` if `text` starts otherwise.
fn dollar_quoted_length(text: &str) -> Option<usize> {
    let after_tag = text
        .strip_prefix('$')?
        .trim_start_matches(|c: char| c.is_alphabetic() || c == '_');
    let content = after_tag.strip_prefix('$')?;
    let quote = &text[..text.len() - content.len()];
    Some(
        content
            .find(quote)
            .map_or(text.len(), |end| end + 2 * quote.len()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_have_no_literals() {
        for (statement, system, pattern) in [
            (
                " SELECT a\n  FROM t1 WHERE id = 17 AND n = 'O''Hara' ",
                "",
                "SELECT a FROM t1 WHERE id = ? AND n = ?",
            ),
            (
                "DELETE FROM t WHERE id IN (1, -2.5, $3, ?)",
                "",
                "DELETE FROM t WHERE id IN (?)",
            ),
            (
                "INSERT INTO \"t\" VALUES ($1, 'a'), ($2, 'b')",
                "",
                "INSERT INTO \"t\" VALUES (?)",
            ),
            (
                r#"{"find": "users", "name": "Ann"}"#,
                "mongodb",
                r#"{"find": "users", "name": ?}"#,
            ),
            (
                r#"{"email": "ann", "id": {"$in": ["a", "b"]}}"#,
                "mongodb",
                r#"{"email": ?, "id": {"$in": [?]}}"#,
            ),
            (
                r#"SELECT a FROM t WHERE b LIKE "ann" OR c IN ("x")"#,
                "mysql",
                "SELECT a FROM t WHERE b LIKE ? OR c IN (?)",
            ),
            (
                r#"SELECT "a" WHERE p = 'C:\' AND q = 'x' AND r = $t$y$t$"#,
                "postgresql",
                r#"SELECT "a" WHERE p = ? AND q = ? AND r = ?"#,
            ),
            (
                "/* don't */ SELECT a -- it's me\n FROM t WHERE b = 'ann' /* bob@example.com",
                "postgresql",
                "SELECT a FROM t WHERE b = ?",
            ),
            (
                "SELECT a # it's\nWHERE b = 'ann'",
                "mysql",
                "SELECT a WHERE b = ?",
            ),
            (
                "SELECT a WHERE id = ab12cd34-ef56-4a78-9b00-c0ffee123456",
                "cassandra",
                "SELECT a WHERE id = ?",
            ),
            (
                "SELECT a --> it's\nWHERE b = 'ann'",
                "postgresql",
                "SELECT a WHERE b = ?",
            ),
            (
                "MATCH (a)-->(b)--(c) // it's\nWHERE a.n = 'ann'",
                "neo4j",
                "MATCH (a)-->(b)--(c) WHERE a.n = ?",
            ),
            ("SET session:secret token", "redis", "SET"),
        ] {
            assert_eq!(statement_pattern(statement, system), pattern);
        }
        assert!(statement_pattern(&"é ".repeat(1000), "").len() <= MAX_PATTERN_BYTES + 3);
    }
}
