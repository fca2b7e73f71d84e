//! Removes the literals from database statements, so that statements which differ only in their values are equal.

use std::hash::{DefaultHasher, Hasher as _};

use takt_trace::services::uuid_length;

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
/// The words that can precede the quote of a string, as in `N'text'`.
const STRING_PREFIXES: [&str; 7] = ["N", "E", "X", "B", "_binary", "_utf8", "_utf8mb4"];
const CONSTANTS: [&str; 3] = ["TRUE", "FALSE", "NULL"];
/// A longer pattern ends with a hash of its rest.
const MAX_PATTERN_BYTES: usize = 8192;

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

/// Returns a statement on one line, with `?` for each literal or placeholder. Of a list of values or
/// of equal rows, it keeps only the first.
#[must_use]
pub fn statement_pattern(statement: &str, system: &str) -> String {
    let mut pattern = String::new();
    let mut open_brackets = Vec::new();
    for (kind, token) in tokens(statement.trim(), system) {
        let start = pattern.len();
        match kind {
            TokenKind::Literal => push_literal(&mut pattern),
            TokenKind::Space if pattern.is_empty() || pattern.ends_with(' ') => {}
            TokenKind::Space => pattern.push(' '),
            TokenKind::Word | TokenKind::Punctuation => pattern.push_str(token),
        }

        let item_start = match (kind, token) {
            (TokenKind::Punctuation, "(" | "{") => {
                open_brackets.push(start);
                None
            }
            (TokenKind::Punctuation, ")" | "}") => open_brackets.pop(),
            (TokenKind::Word, _) => pattern[..start].strip_suffix("?::").map(str::len),
            _ => None,
        };
        if let Some(item_start) = item_start {
            remove_repeated_item(&mut pattern, item_start);
        }
    }
    pattern.truncate(pattern.trim_end().len());
    if pattern.len() <= MAX_PATTERN_BYTES {
        return pattern;
    }

    let (kept, rest) = pattern.split_at(pattern.floor_char_boundary(MAX_PATTERN_BYTES));
    let mut hasher = DefaultHasher::new();
    hasher.write(rest.as_bytes());
    format!("{kept}… #{:016x}", hasher.finish())
}

/// Appends `?`, unless the literal continues a list or a number.
fn push_literal(pattern: &mut String) {
    let before = pattern.trim_end_matches([' ', ',', '.', '-']);
    if before.ends_with('?') {
        pattern.truncate(before.len());
        return;
    }
    let before_sign = pattern.strip_suffix('-').map(str::trim_end);
    if before_sign.is_some_and(|it| it.ends_with(['=', '<', '>', '(', '[', ',', ':'])) {
        pattern.pop();
    }
    pattern.push('?');
}

/// Removes the list item from `start` to the end of the pattern, if the item before it is equal.
fn remove_repeated_item(pattern: &mut String, start: usize) {
    let (before, item) = pattern.split_at(start);
    if let Some(earlier) = before.trim_end().strip_suffix(',')
        && earlier.ends_with(item)
    {
        pattern.truncate(earlier.len());
    }
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn is_one_of(keywords: &[&str], token: &str) -> bool {
    keywords.iter().any(|it| it.eq_ignore_ascii_case(token))
}

/// Returns the length of the placeholder at the start of `text`, such as `%s`, `%(id)s`, `:id`,
/// `@p1` or `$1`. `before` is the statement up to there.
fn placeholder_length(before: &str, text: &str, system: &str) -> Option<usize> {
    let marker = text.chars().next()?;
    let rest = text.strip_prefix(['%', ':', '@', '$', '{'])?;
    // These are part of other syntax in `a::int`, `@@version`, `v$session` and `a[i:j]`.
    if before.ends_with(|it| is_word(it) || it == marker || matches!(it, '"' | '\'')) {
        return None;
    }
    let name_length = |text: &str| text.find(|it| !is_word(it)).unwrap_or(text.len());
    let length = match (marker, system) {
        (':', "neo4j") | (_, "mongodb") => 0,
        ('%', _) => match rest.strip_prefix('(') {
            Some(name) if name[name_length(name)..].starts_with(")s") => name_length(name) + 3,
            _ => usize::from(matches!(&rest[..name_length(rest)], "s" | "d" | "b" | "t")),
        },
        // ClickHouse writes `{id:UInt32}`.
        ('{', "clickhouse") => rest.find(['{', '}']).map_or(0, |it| it + 1),
        ('{', _) => 0,
        _ => name_length(rest),
    };
    (length > 0).then_some(length + 1)
}

/// Splits a statement into tokens. In case of doubt a quoted text is a literal, because literals can be personal data.
fn tokens<'a, 's>(
    statement: &'a str,
    system: &'s str,
) -> impl Iterator<Item = (TokenKind, &'a str)> + use<'a, 's> {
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
        let before = &statement[..statement.len() - rest.len()];
        // Cassandra does not quote UUIDs.
        let unquoted = dollar_quoted_length(rest)
            .or_else(|| uuid_length(rest))
            .or_else(|| placeholder_length(before, rest, system).filter(|_| !is_json));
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
                    || is_one_of(&BEFORE_TABLES, last)
            }
        };
        let kind = match first {
            _ if first.is_whitespace() => return Some((TokenKind::Space, token)),
            _ if is_value(last, token, rest) => TokenKind::Literal,
            '"' if is_identifier() => TokenKind::Word,
            '"' | '\'' | '?' | '0'..='9' => TokenKind::Literal,
            _ if unquoted.is_some() => TokenKind::Literal,
            _ if is_word(first) => TokenKind::Word,
            _ => TokenKind::Punctuation,
        };
        last = token;
        if kind == TokenKind::Word {
            (words, last_word) = (words + 1, token);
        }
        Some((kind, token))
    })
}

/// Whether a token is a value, or the start of one, although it looks like a keyword or a name.
fn is_value(last: &str, token: &str, rest: &str) -> bool {
    (is_one_of(&CONSTANTS, token) && !is_one_of(&["IS", "NOT"], last))
        || (is_one_of(&STRING_PREFIXES, token) && rest.starts_with('\''))
        // Frameworks number their savepoints.
        || last.eq_ignore_ascii_case("SAVEPOINT")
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
    }

    #[test]
    fn the_placeholders_of_all_drivers_give_one_pattern() {
        for values in [
            "?, ?",
            "?1,?2",
            "$1, $2, $3",
            "$id, $other",
            "%s, %s",
            "%(id_1)s, %(id_2)s",
            ":1, :2",
            ":id_1, :id_2",
            "@p0, @__id_1",
            "N'a', N'b'",
            "-1, NULL, true",
        ] {
            let statement = format!("SELECT a FROM t WHERE id IN ({values})");
            let pattern = statement_pattern(&statement, "");
            assert_eq!(pattern, "SELECT a FROM t WHERE id IN (?)", "{values}");
        }
        assert_eq!(
            statement_pattern("LIMIT {n:UInt8}", "clickhouse"),
            "LIMIT ?"
        );
    }

    #[test]
    fn syntax_that_resembles_a_placeholder_is_kept() {
        for (statement, system) in [
            (
                "SELECT a::text, b[i:j], c % size, @@version FROM v$session",
                "",
            ),
            ("SELECT a WHERE b IS NOT NULL AND c @> d", "postgresql"),
            ("MATCH (:User)-[:KNOWS]->(b:User)", "neo4j"),
            ("db.users.find({age: {$gt: ?}})", "mongodb"),
        ] {
            assert_eq!(statement_pattern(statement, system), statement);
        }
    }

    #[test]
    fn the_number_of_rows_and_savepoints_does_not_matter() {
        for (statement, pattern) in [
            (
                "VALUES (%s, now()), (%s, now()),(%s, now())",
                "VALUES (?, now())",
            ),
            ("IN ($1::uuid, $2::uuid, $3::uuid)", "IN (?::uuid)"),
            ("RELEASE SAVEPOINT \"s1407_x12\"", "RELEASE SAVEPOINT ?"),
        ] {
            assert_eq!(statement_pattern(statement, "postgresql"), pattern);
        }
    }

    #[test]
    fn long_statements_differ_by_their_end() {
        let columns = "é ".repeat(MAX_PATTERN_BYTES);
        let [first, second, third] = ["a = 1", "a = 2", "b = 1"]
            .map(|condition| statement_pattern(&format!("SELECT {columns} WHERE {condition}"), ""));
        assert_eq!(first, second);
        assert_ne!(first, third);
        assert!(first.len() < MAX_PATTERN_BYTES + 32);
    }
}
