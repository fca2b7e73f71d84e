//! Reduces an error message to its pattern, which has `?` for each value.
//!
//! Patterns group errors, and appear in titles and notifications. They must not contain names or
//! secrets.

mod codes;

pub(super) const MAX_PATTERN_BYTES: usize = 200;
/// Maximum length of the part of a message that is read.
const MAX_LINE_BYTES: usize = 2048;
/// Marks a value until it is replaced with `?`. A word that starts with a value is replaced as a
/// whole.
const VALUE: char = '\0';

/// Each opening quotation mark, with the marks that can close it. Ruby and GNU tools write
/// `` `this' ``.
const QUOTES: [(char, &str); 10] = [
    ('"', "\""),
    ('\'', "'"),
    ('`', "`'"),
    ('“', "”"),
    ('‘', "’"),
    ('„', "“”"),
    ('«', "»"),
    ('»', "«"),
    ('「', "」"),
    ('『', "』"),
];
/// The pairs of brackets that can enclose a value with spaces.
const BRACKETS: [(char, char); 6] = [
    ('[', ']'),
    ('(', ')'),
    ('{', '}'),
    ('<', '>'),
    ('（', '）'),
    ('【', '】'),
];
/// The prefixes of string literals in Python and SQL, as in `b'…'`.
const LITERAL_PREFIXES: [&str; 7] = ["b", "u", "r", "f", "x", "N", "E"];
/// The endings of keys whose unquoted value is masked after `=` or `:`.
const SECRET_KEYS: [&str; 13] = [
    "password",
    "passwd",
    "passphrase",
    "pwd",
    "secret",
    "token",
    "apikey",
    "api_key",
    "api-key",
    "access_key",
    "authorization",
    "cookie",
    "username",
];
/// The endings of keys whose unquoted value is masked only after `=`. In prose, a colon after them
/// introduces a cause.
const ASSIGNED_KEYS: [&str; 13] = [
    "pass",
    "key",
    "auth",
    "credential",
    "credentials",
    "signature",
    "session",
    "user",
    "user id",
    "uid",
    "login",
    "name",
    "email",
];
/// Minimum length of a word after `Bearer` for it to count as a token.
const MIN_TOKEN_BYTES: usize = 8;
/// Keys whose values programs generate, so that a plain word after them is the start of a cause.
const GENERATED_KEYS: [&str; 3] = [" token", " cookie", " authorization"];
const MAX_PLAIN_WORD_BYTES: usize = 12;
/// The endings of names that programs number, as in `HikariPool-1`. Other names can be a user's.
const NUMBERED_NAMES: [&str; 3] = ["pool", "thread", "worker"];

/// Returns the [summary](summary_line) of an error message, with `?` for each quoted string, each
/// value of a key such as `password`, and each word with a digit, `@` or `/`. Status and error codes
/// are kept.
pub(super) fn message_pattern(message: &str) -> String {
    let marked = mark_values(&summary_line(message));
    let words = Vec::from_iter(marked.split_whitespace());
    let mut pattern = String::new();
    for (position, word) in words.iter().enumerate() {
        if word.starts_with(VALUE) || word.contains('@') {
            pattern.push('?');
        } else if varies(word) && codes::has_code(&words, position) {
            pattern.push_str(&word.replace(VALUE, "?"));
        } else {
            // Chinese and Japanese have no spaces, so a word also ends where their characters begin.
            for part in split_by_script(word) {
                pattern.push_str(&mask_word(part).replace(VALUE, "?"));
                // The rest of the word may belong to the path, and name a person.
                if part.contains('/') {
                    break;
                }
            }
        }
        pattern.push(' ');
        if pattern.len() > MAX_PATTERN_BYTES {
            break;
        }
    }
    pattern.truncate(pattern.floor_char_boundary(MAX_PATTERN_BYTES));
    mask_pattern(&pattern)
}

/// Returns the first line of a message. A line that ends with a colon only introduces the next one,
/// so that line is appended.
fn summary_line(message: &str) -> String {
    let message = message.trim_start();
    let message = &message[..message.floor_char_boundary(MAX_LINE_BYTES)];

    let mut lines = Vec::new();
    for line in message.lines().map(str::trim).filter(|it| !it.is_empty()) {
        lines.push(line);
        if !line.ends_with(':') {
            break;
        }
    }
    lines.join(" ")
}

fn varies(text: &str) -> bool {
    text.contains(|it: char| it.is_ascii_digit() || matches!(it, '@' | '/'))
}

/// Replaces a word with `?` if it varies. A label that says what the value is stays, as in `idle=?`.
fn mask_word(word: &str) -> String {
    if !varies(word) {
        return word.to_owned();
    }

    let text = word.trim_start_matches(['(', '[', '{']);
    let value = text.trim_start_matches(|it: char| it.is_ascii_alphabetic() || it == '_');
    let name = &text[..text.len() - value.len()];
    let has_label = (!name.is_empty() && value.starts_with('='))
        || (value.starts_with('-') && ends_with_any(name, &NUMBERED_NAMES));
    if !has_label {
        return "?".to_owned();
    }

    let label = &word[..=word.len() - value.len()];
    let punctuation = &value[value.trim_end_matches([',', ';', ')', ']', '}']).len()..];
    format!("{label}?{punctuation}")
}

/// Masks the values that are left in a pattern, because replacing words and truncating can break a
/// pair of quotes.
fn mask_pattern(pattern: &str) -> String {
    let marked = mark_values(pattern);
    let words = marked
        .split_whitespace()
        .map(|word| if word.starts_with(VALUE) { "?" } else { word });
    Vec::from_iter(words).join(" ").replace(VALUE, "?")
}

/// Replaces each quoted string, and each unquoted value of a sensitive key, with [`VALUE`].
fn mark_values(line: &str) -> String {
    let mut marked = String::with_capacity(line.len());
    let mut position = 0;
    while let Some(next) = line[position..].chars().next() {
        let (before, rest) = line.split_at(position);
        if let Some(length) = quoted_length(before, rest).or_else(|| secret_length(before, rest)) {
            // The text after an East Asian quote continues the sentence, so it is not dropped with
            // the value.
            let mark = if is_east_asian(next) { '?' } else { VALUE };
            if !marked.ends_with(VALUE) {
                marked.push(mark);
            }
            position += length;
            continue;
        }
        // In a pattern, the opening quote may have vanished in a `?`, as in `? Smith')`.
        match closes_quote(before, rest).then(|| marked.rfind('?')) {
            Some(Some(start)) => {
                marked.truncate(start);
                marked.push(VALUE);
            }
            _ => marked.push(next),
        }
        position += next.len_utf8();
    }
    marked
}

/// Returns the length of the quoted string at the start of `rest`, if one starts there. A string
/// that is not closed extends to the end of the line.
fn quoted_length(before: &str, rest: &str) -> Option<usize> {
    // JSON within a string has `\"` for its quotes.
    let unescaped = rest.strip_prefix('\\').unwrap_or(rest);
    let is_escaped = unescaped.len() < rest.len();
    let opening = unescaped.chars().next()?;
    let (_, closing) = QUOTES.iter().find(|(it, _)| *it == opening)?;
    let content = &unescaped[opening.len_utf8()..];

    let find_end = || {
        let mut follows_backslash = false;
        content.char_indices().find_map(|(at, it)| {
            let end = at + it.len_utf8();
            let is_end = closing.contains(it)
                && follows_backslash == is_escaped
                && (is_east_asian(it) || !content[end..].starts_with(is_word_character));
            follows_backslash = it == '\\' && (is_escaped || !follows_backslash);
            is_end.then_some(rest.len() - content.len() + end)
        })
    };
    let follows_word = before.ends_with(|it| is_word_character(it) || matches!(it, ')' | ']'));
    if !follows_word || is_east_asian(opening) {
        return Some(find_end().unwrap_or(rest.len()));
    }
    // After a word, the mark is usually an apostrophe, as in `can't` and `users'`.
    let word = before.rsplit(|it| !is_word_character(it)).next()?;
    match opening {
        '"' if content.starts_with(is_word_character) => Some(find_end().unwrap_or(rest.len())),
        '"' | '\'' if LITERAL_PREFIXES.contains(&word) => find_end(),
        _ => None,
    }
}

/// Whether `rest` starts with a quotation mark that ends a word, and is not the apostrophe of a
/// plural.
fn closes_quote(before: &str, rest: &str) -> bool {
    let Some(after) = rest.strip_prefix(['"', '\'']) else {
        return false;
    };
    let is_plural = before.ends_with('s') && rest.starts_with("' ");
    !is_plural && !after.starts_with(is_word_character)
}

/// Returns the length of the unquoted value at the start of `rest`, if `before` ends with a
/// sensitive key.
fn secret_length(before: &str, rest: &str) -> Option<usize> {
    let is_masked = rest
        .strip_prefix('?')
        .is_some_and(|it| !it.starts_with(is_word_character));
    if !before.ends_with([' ', '=', ':', '>'])
        || rest.starts_with([' ', '=', ':', '>', ';'])
        || is_masked
    {
        return None;
    }
    let head = before.trim_end();

    let assigned = head.strip_suffix("=>").or_else(|| head.strip_suffix('='));
    let Some(key) = assigned.or_else(|| head.strip_suffix(':')) else {
        let is_flag = head
            .rsplit(' ')
            .next()
            .is_some_and(|it| it.starts_with("--"));
        if is_flag && ends_with_any(head, &SECRET_KEYS) {
            let bracketed = bracketed_length(rest);
            let length = bracketed + first_word(&rest[bracketed..]).map_or(0, str::len);
            return (length > 0).then_some(length);
        }
        let token = ends_with_any(head, &["bearer"]).then(|| first_word(rest))??;
        return (token.len() >= MIN_TOKEN_BYTES).then_some(token.len());
    };
    let key = key.trim_end().trim_end_matches(['"', '\'', '\\']);
    let is_sensitive = ends_with_any(key, &SECRET_KEYS)
        || (assigned.is_some() && ends_with_any(key, &ASSIGNED_KEYS));
    if !is_sensitive {
        return None;
    }
    let word = first_word(rest)?;
    // `invalid token: expired` and `invalid token: revoked` are different errors.
    if assigned.is_none() && ends_with_any(key, &GENERATED_KEYS) && is_plain_word(word) {
        return None;
    }

    // Parsers report `unexpected token: < in JSON`.
    let is_symbol = !word.contains(char::is_alphanumeric);
    let group = group_length(rest);
    if assigned.is_none() && ends_with_any(key, &[" token"]) && is_symbol && group.is_none() {
        return None;
    }
    // A list ends at its closing bracket, unless it is only the start of a password.
    if let Some(list) = group.filter(|_| rest.starts_with('['))
        && rest[list..].starts_with([' ', ',', ';', ')', ']', '}', '>'])
    {
        return Some(list);
    }

    let bracketed = bracketed_length(rest);
    let tail = &rest[bracketed..];
    if ends_with_any(key, &["authorization", "cookie"]) {
        // These headers have several words.
        return Some(rest.len());
    }
    // In a connection string, a value can contain spaces, and ends at a semicolon.
    let follows_pair = key
        .rsplit_once(';')
        .is_some_and(|(earlier, _)| earlier.contains('='));
    if assigned.is_some() && follows_pair {
        return Some(bracketed + tail.find(';').unwrap_or(tail.len()));
    }
    // The next value may be quoted and contain spaces, as in `user=ada,password='a b'`.
    let word = first_word(tail).unwrap_or_default();
    let next_quote = ["='", "=\"", ":'", ":\""]
        .into_iter()
        .filter_map(|it| word.find(it));
    Some(bracketed + next_quote.min().map_or(word.len(), |at| at + 1))
}

/// Returns `text` up to its first space, without the punctuation that can follow a value.
fn first_word(text: &str) -> Option<&str> {
    let word = &text[..text.find(char::is_whitespace).unwrap_or(text.len())];
    Some(word.trim_end_matches([',', ';', ')', ']', '}', '>'])).filter(|it| !it.is_empty())
}

/// Returns the length of a value up to its last closing bracket, or 0 if it has no brackets. Spaces
/// within brackets do not end the value, as in `Some(a b)`. A value that starts with a bracket and
/// does not close it extends to the end of the line.
fn bracketed_length(value: &str) -> usize {
    let is_opening = |it: char| BRACKETS.iter().any(|(opening, _)| *opening == it);
    let ends_search = |it: char| is_opening(it) || it.is_whitespace() || matches!(it, '"' | '\'');

    let mut length = 0;
    while let Some(offset) = value[length..].find(ends_search)
        && let Some(group) = group_length(&value[length + offset..])
    {
        length += offset + group;
    }
    if length == 0 && value.starts_with(is_opening) {
        return value.len();
    }
    length
}

/// Returns the length of `text` up to and including the bracket that closes its first character.
/// Returns `None` if that is not an opening bracket, or is never closed.
fn group_length(text: &str) -> Option<usize> {
    let &(opening, closing) = BRACKETS.iter().find(|(it, _)| text.starts_with(*it))?;

    let mut depth = 0_usize;
    let mut position = 0;
    loop {
        // Brackets within a quoted string do not count.
        let (before, rest) = text.split_at(position);
        let next = rest.chars().next()?;
        position += quoted_length(before, rest).unwrap_or_else(|| next.len_utf8());
        if next == opening {
            depth += 1;
        } else if next == closing {
            depth -= 1;
        }
        if depth == 0 {
            return Some(position);
        }
    }
}

/// Whether `word` is short and in lower case, and is not a scheme of the `Authorization` header.
fn is_plain_word(word: &str) -> bool {
    word.len() <= MAX_PLAIN_WORD_BYTES
        && word.bytes().all(|it| it.is_ascii_lowercase())
        && !matches!(word, "basic" | "bearer" | "digest" | "token")
}

fn ends_with_any(text: &str, endings: &[&str]) -> bool {
    endings.iter().any(|ending| {
        let start = text.len().saturating_sub(ending.len());
        text.as_bytes()[start..].eq_ignore_ascii_case(ending.as_bytes())
    })
}

fn is_word_character(character: char) -> bool {
    character.is_alphanumeric() && !is_east_asian(character)
}

fn is_east_asian(character: char) -> bool {
    character >= '\u{2e80}'
}

/// Splits a text where it changes between characters of East Asian scripts and other characters.
fn split_by_script(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let first = is_east_asian(text.chars().next()?);
        let length = text
            .find(|it| is_east_asian(it) != first)
            .unwrap_or(text.len());
        let part;
        (part, text) = text.split_at(length);
        Some(part)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_patterns(cases: &[(&str, &str)]) {
        for (message, expected) in cases {
            assert_eq!(message_pattern(message), *expected, "{message}");
            assert_eq!(mask_pattern(expected), *expected);
        }
    }

    #[test]
    fn messages_that_differ_only_in_their_values_have_one_pattern() {
        assert_patterns(&[
            (
                "user 17 (a@example.com) not found\n  at main",
                "user ? ? not found",
            ),
            (
                "no product 'blue suede shoes' in \"cart\", sorry",
                "no product ? in ? sorry",
            ),
            ("can't open /tmp/x: 'unfinished quote", "can't open ? ?"),
            ("用户123不存在：商品a42", "用户?不存在：商品?"),
            ("无法打开/home/张三/a.txt now", "无法打开? now"),
            ("", ""),
        ]);
        assert!(message_pattern(&"é".repeat(500)).len() <= MAX_PATTERN_BYTES);
    }

    #[test]
    fn the_label_of_a_value_is_kept() {
        assert_patterns(&[
            (
                "HikariPool-1 - Connection is not available, request timed out after 30000ms \
                 (total=10, active=10, idle=0, waiting=5)",
                "HikariPool-? - Connection is not available, request timed out after ? \
                 (total=?, active=?, idle=?, waiting=?)",
            ),
            ("no file path=/home/ada/a.txt", "no file path=?"),
            ("no account ada-17", "no account ?"),
            ("bad value YWRh0mFi==", "bad value ?"),
        ]);
    }

    #[test]
    fn a_line_that_ends_with_a_colon_continues_in_the_next() {
        assert_patterns(&[
            (
                "RPC terminated with:\n\tstatus = StatusCode.UNAVAILABLE\n\tdetails = no",
                "RPC terminated with: status = StatusCode.UNAVAILABLE",
            ),
            (
                "\nfailed:\r\n\r\ncause: \nfull\nmore",
                "failed: cause: full",
            ),
            ("wrong password:\nhunter", "wrong password: ?"),
            ("failed:\n", "failed:"),
        ]);
    }

    #[test]
    fn quoted_values_are_masked_wherever_they_start() {
        assert_patterns(&[
            (
                "cannot open Account(user='Ada O'Hara', password='a\\' b1')",
                "cannot open Account(user=?, password=?)",
            ),
            (
                "undefined method `greet' for #<struct Member name=\"Ada Byron\">",
                "undefined method ? for #<struct Member name=?>",
            ),
            (
                r#"rejected {"name":"Ada Byron"} twice"#,
                "rejected {?:?} twice",
            ),
            (r#"rejected {\"name\":\"Ada Byron\"}"#, "rejected {?:?}"),
            ("bad b'a b', ('it''s so')", "bad b?, (?)"),
            ("no “Ada Byron” or «Ada Byron» here", "no ? or ? here"),
            ("「张三」不存在", "?不存在"),
        ]);
    }

    #[test]
    fn unquoted_credentials_are_masked() {
        assert_patterns(&[
            (
                "login(user=ada, password=a,b) failed",
                "login(user=?, password=?) failed",
            ),
            ("psql --password hunter failed", "psql --password ? failed"),
            ("bad password=[a hunter] here", "bad password=? here"),
            ("bad DB_PASSWORD: hunter here", "bad DB_PASSWORD: ? here"),
            (
                "Server=db;User Id=ada;Pwd=a b;Pool=on",
                "Server=db;User Id=?;Pwd=?;Pool=on",
            ),
            ("(user=ada,password='a b')", "(user=?)"),
            ("failed; user=ada is locked", "failed; user=? is locked"),
            ("invalid token: aBcDeFgH", "invalid token: ?"),
            (
                "sent Authorization: Basic YWRhOmFi",
                "sent Authorization: ?",
            ),
            ("Bearer abcdefgh expired", "Bearer ? expired"),
            ("dial postgres://ada:a/b@db/shop failed", "dial ? failed"),
        ]);
    }

    #[test]
    fn a_value_in_brackets_is_masked_up_to_its_closing_bracket() {
        for (value, expected) in [
            ("[[a] b]", "? here"),
            ("((a) b)", "? here"),
            ("{{a} b}", "? here"),
            ("<<a> b>", "? here"),
            ("[{a [b]} (c]", "? here"),
            (r#"["a] b", 'c] d']"#, "? here"),
            ("[a b]c", "? here"),
            ("(a b)!c", "? here"),
            ("[a]-b", "? here"),
            ("Some(a b)", "? here"),
            ("[]string{a b}", "? here"),
            ("map[a:b c:d]", "? here"),
            ("（a b）", "? here"),
            ("【a b】", "? here"),
            ("a(b", "? here"),
            ("[[a] b", "?"),
            ("((a) b", "?"),
            ("{{a} b", "?"),
            ("<<a> b", "?"),
        ] {
            for key in ["password=", "secret: ", "--password "] {
                let pattern = message_pattern(&format!("bad {key}{value} here"));
                assert_eq!(pattern, format!("bad {key}{expected}"), "{value}");
            }
        }
        assert_patterns(&[
            ("map[Cookie:[[a] b] Via:[c]]", "map[Cookie:? Via:[c]]"),
            ("sent Cookie: (a) b", "sent Cookie: ?"),
            ("bad token: { a b } here", "bad token: ? here"),
            ("(user=ada,password=Some(a b)) here", "(user=?) here"),
            ("(pwd=[a],user=[b c])", "(pwd=?,user=?)"),
            ("Server=db;Pwd={a;b};Pool=on", "Server=db;Pwd=?;Pool=on"),
        ]);
    }

    #[test]
    fn codes_are_kept() {
        for message in [
            "Request failed with status code 401",
            "HTTP Error 503: Service Unavailable",
            "429 Client Error: Too Many Requests",
            "Response status code does not indicate success: 404 (Not Found).",
            "upstream returned 502",
            "[Errno 111] Connection refused",
            "SQLSTATE[42S02]: Base table not found",
            "deadlock detected (SQLSTATE 40P01)",
            "ORA-00942: table or view does not exist",
            "write failed: E11000 duplicate key",
            "rpc error: code = 14 desc = closed",
            "exit status 137",
            "failed (StatusCode=500, errno=-104)",
            "HRESULT: 0x80070005",
        ] {
            assert_patterns(&[(message, message)]);
        }
        assert_patterns(&[
            ("(1213, 'Deadlock found')", "(1213, ?"),
            ("Error 1062: no entry 17", "Error 1062: no entry ?"),
            ("got HTTP/1.1 503 now", "got ? ? now"),
        ]);
    }

    #[test]
    fn other_numbers_are_not_taken_for_codes() {
        assert_patterns(&[
            ("user 404 not found", "user ? not found"),
            ("wrong verification code 4711", "wrong verification code ?"),
            ("query returned 500 rows", "query returned ? rows"),
            ("error: 17 items failed", "error: ? items failed"),
            ("status 1234567", "status ?"),
            ("ORD-12345: no such order", "? no such order"),
            ("no employee E12345", "no employee ?"),
            ("id=7,status=500", "id=?"),
            ("error: 10.0.0.1:443", "error: ?"),
            ("(17, 4) is outside", "? ? is outside"),
        ]);
    }

    #[test]
    fn prose_is_not_masked() {
        for message in [
            "unexpected token: < in JSON",
            "unexpected token: <= in filter clause",
            "Unexpected token: { expected identifier",
            "can't read the users' list, it's locked",
            "l'utilisateur n'existe pas",
            "invalid token: expired",
            "failed authorization: account is locked",
            "rpc error: code = Unavailable desc = closed",
            "cannot load user: connection refused, reason=Timeout",
        ] {
            assert_eq!(message_pattern(message), message);
        }
    }

    #[test]
    fn the_values_that_are_left_in_a_pattern_are_masked() {
        for (pattern, expected) in [
            ("bill Member(name='Ada Byron')", "bill Member(name=?)"),
            ("bill ? Byron') again", "bill ? again"),
            ("at /app/card2.js", "at /app/card2.js"),
        ] {
            assert_eq!(mask_pattern(pattern), expected);
        }
    }
}
