//! Removes the literals from database statements, so that statements which differ only in their values are equal.

pub const STATEMENT_KEYS: [&str; 2] = ["db.query.text", "db.statement"];
pub const SYSTEM_KEYS: [&str; 2] = ["db.system.name", "db.system"];

/// Databases whose statements have unquoted keys and values. Only the first word, the command, identifies such a call.
const KEY_VALUE_STORES: [&str; 3] = ["redis", "valkey", "memcached"];
const MAX_PATTERN_BYTES: usize = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TokenKind {
    Word,
    /// A string, a number or a placeholder.
    Literal,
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
    pattern
}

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
    let (mut rest, mut words, mut is_value) = (statement, 0, false);
    std::iter::from_fn(move || {
        let first = rest.chars().next().filter(|_| words < max_words)?;
        let length = match first {
            '\'' | '"' => quoted_string_length(rest, first),
            _ if is_word(first) => rest.find(|c| !is_word(c)).unwrap_or(rest.len()),
            _ if first.is_whitespace() => rest.len() - rest.trim_start().len(),
            _ => first.len_utf8(),
        };
        let kind = match first {
            // Double quotes enclose identifiers as well as values. The first value of a MongoDB command is its
            // collection.
            '"' if !is_value || words == 1 => TokenKind::Word,
            '"' | '\'' | '?' | '0'..='9' => TokenKind::Literal,
            _ if is_word(first) => TokenKind::Word,
            _ if first.is_whitespace() => TokenKind::Space,
            _ => TokenKind::Punctuation,
        };
        if kind != TokenKind::Space {
            is_value = matches!(first, '=' | ':');
        }
        words += usize::from(kind == TokenKind::Word);
        let token;
        (token, rest) = rest.split_at(length);
        Some((kind, token))
    })
}

/// Returns the length in bytes of the quoted string at the start of `text`, including its quotes. If the closing quote
/// is missing, returns the length of `text`.
fn quoted_string_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    for (position, character) in text.char_indices().skip(1) {
        if character == quote && !is_escaped {
            return position + 1;
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    text.len()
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
            ("SET session:secret token", "redis", "SET"),
        ] {
            assert_eq!(statement_pattern(statement, system), pattern);
        }
        assert!(statement_pattern(&"é ".repeat(1000), "").len() <= MAX_PATTERN_BYTES + 3);
    }
}
