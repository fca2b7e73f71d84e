//! Translates regular expressions from RE2 syntax, which Tempo, Prometheus and the Collector use, to the syntax of the
//! `regex` crate.
//!
//! Most expressions stay unchanged. The translation differs for text that RE2 reads literally (`/{id}`, `[^[]`, `\<`),
//! for classes and word boundaries, which are ASCII-only in RE2, and for `\Q…\E` and octal escapes. The additional
//! Unicode classes of the `regex` crate are allowed.
//!
//! A [`Matcher`] runs an expression within a limit on its work.

mod matcher;
mod nfa;
mod shared;

use regex::{Regex, RegexBuilder};

pub use self::matcher::{CheckedExpression, Matcher, OverBudget, WorkBudget};
pub use self::shared::SharedMatcher;

const TOO_LARGE: &str = "the expression is too large";

/// An RE2 expression that has been translated but not yet compiled.
#[derive(Debug)]
pub struct Re2Expression {
    /// The expression in the syntax of the `regex` crate. That crate reports any remaining errors when it compiles the
    /// expression. The text has no unmatched `)`, so it is safe to wrap in a group.
    translation: String,
    classes: usize,
    wide_classes: usize,
}

/// Maximum number of character classes. Each takes tens of microseconds to parse in case-insensitive mode.
const MAX_CLASSES: usize = 1_000;
/// Maximum number of wide character classes (named Unicode classes and very large ranges). Each takes milliseconds to
/// compile in case-insensitive mode.
const MAX_WIDE_CLASSES: usize = 8;
/// Minimum size, in characters, of a range that counts as a wide character class.
const WIDE_CLASS_CHARS: u32 = 1 << 12;

impl Re2Expression {
    /// Translates the RE2 expression `text`.
    ///
    /// # Errors
    /// Fails if `text` has an RE2 syntax error that the `regex` crate might not detect, or if the expression would take
    /// too long to compile.
    pub fn new(text: &str) -> Result<Self, String> {
        let mut read = Self {
            translation: String::with_capacity(text.len()),
            classes: 0,
            wide_classes: 0,
        };
        read.translate(text)?;
        if read.classes > MAX_CLASSES {
            return Err(format!(
                "the expression has more than {MAX_CLASSES} character classes"
            ));
        }
        if read.wide_classes > MAX_WIDE_CLASSES {
            return Err(format!(
                "the expression has more than {MAX_WIDE_CLASSES} large character classes (thousands of characters each)"
            ));
        }
        Ok(read)
    }

    /// Returns the number of character classes in the expression that are slow to compile: named Unicode classes, and
    /// ranges with thousands of characters.
    #[must_use]
    pub fn wide_class_count(&self) -> usize {
        self.wide_classes
    }

    /// Compiles the expression to match anywhere in a string.
    ///
    /// # Errors
    /// Fails if the expression is invalid, or if its compiled size exceeds `max_bytes`.
    pub fn compile_unanchored(&self, max_bytes: usize) -> Result<Regex, String> {
        compile_regex(&self.translation, max_bytes)
    }

    /// Compiles the expression to match a whole string. `.` also matches a line break.
    ///
    /// # Errors
    /// Fails in the same cases as [`Re2Expression::compile_unanchored`].
    pub fn compile_anchored(&self, max_bytes: usize) -> Result<Regex, String> {
        compile_regex(&self.anchored(), max_bytes)
    }

    /// Returns the text that [`Re2Expression::compile_anchored`] compiles.
    #[must_use]
    pub fn anchored(&self) -> String {
        format!(r"\A(?s:{})\z", self.translation)
    }

    fn translate(&mut self, text: &str) -> Result<(), String> {
        let (mut rest, mut open, mut repeated) = (text, 0_usize, false);
        while let Some(next) = rest.chars().next() {
            let length = repetition_operator_len(rest)?;
            if length > 0 && repeated {
                let way = "a repetition operator follows another one; put the first repetition in parentheses";
                return Err(way.to_owned());
            }
            repeated = length > 0;
            if repeated {
                self.translation.push_str(&rest[..length]);
                rest = &rest[length..];
                continue;
            }
            rest = &rest[next.len_utf8()..];
            match next {
                '\\' => rest = self.translate_escape(rest)?,
                '[' => rest = self.translate_class(rest)?,
                '(' => rest = self.translate_group(rest, &mut open)?,
                ')' => {
                    open = open.checked_sub(1).ok_or("a `)` has no matching `(`")?;
                    self.translation.push(next);
                }
                '{' | '}' | ']' => self.push_literal(next),
                _ => self.translation.push(next),
            }
        }
        Ok(())
    }

    /// Translates the start of a group, where `text` follows the `(`, and returns the remaining text. Keeps flags and
    /// drops a group name. Increments `open`, the number of unclosed groups, unless the parentheses contain only flags.
    fn translate_group<'a>(&mut self, text: &'a str, open: &mut usize) -> Result<&'a str, String> {
        let named = ["?P<", "?<"].iter().find_map(|start| {
            let (name, inside) = text.strip_prefix(start)?.split_once('>')?;
            (!name.is_empty() && name.bytes().all(is_word_byte)).then_some(inside)
        });
        let flags = text.strip_prefix('?').and_then(|flags| {
            let end = 1 + flags.find(|c| !"imsU-".contains(c))?;
            text[end..].starts_with([':', ')']).then_some(end + 1)
        });
        self.translation.push('(');
        if let Some(length) = flags {
            let (flags, rest) = text.split_at(length);
            self.translation.push_str(flags);
            *open += usize::from(flags.ends_with(':'));
            return Ok(rest);
        }
        if named.is_none() && text.starts_with('?') {
            let legal = "`(?` must be followed by flags (`(?i)`), `:` or a name (`(?P<name>`); look-around is not supported";
            return Err(legal.to_owned());
        }
        *open += 1;
        Ok(named.unwrap_or(text))
    }

    /// Translates the escape after a `\` outside brackets, and returns the remaining text.
    fn translate_escape<'a>(&mut self, text: &'a str) -> Result<&'a str, String> {
        let same = match text.chars().next() {
            Some('Q') => {
                // Require `\E`: an unclosed `\Q` would swallow any text that is later wrapped around the expression.
                let (quoted, rest) = text[1..]
                    .split_once(r"\E")
                    .ok_or(r"a `\Q` has no closing `\E`")?;
                quoted.chars().for_each(|c| self.push_literal(c));
                return Ok(rest);
            }
            Some('A') => r"\A",
            Some('z') => r"\z",
            Some('b') => r"(?-u:\b)",
            Some('B') => r"(?-u:\B)",
            _ => {
                if let Some(rest) = self.translate_named_class(text)? {
                    return Ok(rest);
                }
                let (c, rest) = parse_escaped_char(text)?;
                self.push_literal(c);
                return Ok(rest);
            }
        };
        self.translation.push_str(same);
        Ok(&text[1..])
    }

    /// Translates the character class after a `[`, and returns the text after its `]`.
    fn translate_class<'a>(&mut self, text: &'a str) -> Result<&'a str, String> {
        const UNCLOSED: &str = "a `[` has no closing `]`";
        self.translation.push('[');
        self.classes += 1;
        let mut rest = text;
        if let Some(after) = rest.strip_prefix('^') {
            self.translation.push('^');
            rest = after;
        }
        let mut is_first = true;
        loop {
            match rest.strip_prefix(']') {
                Some(after) if !is_first => {
                    self.translation.push(']');
                    return Ok(after);
                }
                _ => is_first = false,
            }
            if let Some(name) = posix_class_name(rest) {
                if !POSIX.contains(&name.trim_start_matches('^')) {
                    return Err(format!("`[:{name}:]` is not a POSIX character class"));
                }
                let (named, after) = rest.split_at(name.len() + 4);
                self.translation.push_str(named);
                rest = after;
                continue;
            }
            if let Some(escaped) = rest.strip_prefix('\\')
                && let Some(after) = self.translate_named_class(escaped)?
            {
                rest = after;
                continue;
            }
            let (from, after) = parse_class_member(rest)?.ok_or(UNCLOSED)?;
            self.push_literal(from);
            rest = after;
            if let Some(after) = rest.strip_prefix('-').filter(|s| !s.starts_with(']')) {
                let (to, after) = parse_class_member(after)?.ok_or(UNCLOSED)?;
                self.translation.push('-');
                self.push_literal(to);
                self.wide_classes +=
                    usize::from(u32::from(to).saturating_sub(from.into()) >= WIDE_CLASS_CHARS);
                rest = after;
            }
        }
    }

    /// Translates a class such as `d`, `W`, `pL` or `P{Greek}` after a `\`, inside or outside brackets. Returns the
    /// remaining text, or `None` if `text` does not start with such a class.
    fn translate_named_class<'a>(&mut self, text: &'a str) -> Result<Option<&'a str>, String> {
        let ascii = match text.chars().next() {
            Some('d') => "[0-9]",
            Some('D') => "[^0-9]",
            Some('s') => r"[\t\n\f\r ]",
            Some('S') => r"[^\t\n\f\r ]",
            Some('w') => "[0-9A-Za-z_]",
            Some('W') => "[^0-9A-Za-z_]",
            Some(sign @ ('p' | 'P')) => {
                return self.translate_unicode_class(sign, &text[1..]).map(Some);
            }
            _ => return Ok(None),
        };
        self.classes += 1;
        self.translation.push_str(ascii);
        Ok(Some(&text[1..]))
    }

    fn translate_unicode_class<'a>(
        &mut self,
        sign: char,
        text: &'a str,
    ) -> Result<&'a str, String> {
        let (name, rest) = match text.strip_prefix('{') {
            Some(inside) => inside
                .split_once('}')
                .ok_or(r"a `\p{` has no closing `}`")?,
            None => text.split_at(text.chars().next().map_or(0, char::len_utf8)),
        };
        let (negated, name) = match name.strip_prefix('^') {
            Some(name) => (sign == 'p', name),
            None => (sign == 'P', name),
        };
        if name.is_empty()
            || !name
                .bytes()
                .all(|byte| is_word_byte(byte) || b" -".contains(&byte))
        {
            return Err(format!("`{name}` is not a Unicode character class"));
        }
        self.wide_classes += 1;
        self.translation
            .push_str(if negated { r"\P{" } else { r"\p{" });
        self.translation.push_str(name);
        self.translation.push('}');
        Ok(rest)
    }

    fn push_literal(&mut self, c: char) {
        // Do not escape `<` and `>`: the `regex` crate reads `\<` and `\>` as word boundaries.
        if c.is_ascii_punctuation() && !"<>_".contains(c) {
            self.translation.push('\\');
        }
        self.translation.push(c);
    }
}

fn compile_regex(translation: &str, max_bytes: usize) -> Result<Regex, String> {
    let regex = RegexBuilder::new(translation).size_limit(max_bytes).build();
    regex.map_err(|error| match error {
        regex::Error::CompiledTooBig(_) => TOO_LARGE.to_owned(),
        error => syntax_error_reason(&error),
    })
}

/// Returns the last line of a syntax error. The others quote the translation, which the user did not write.
fn syntax_error_reason(error: &impl ToString) -> String {
    let text = error.to_string();
    let last = text.lines().last().unwrap_or_default();
    last.trim_start_matches("error: ").to_owned()
}

/// Maximum count in a repetition such as `{2,3}`.
const MAX_COUNT: u32 = 1_000;

/// Returns the length of the repetition operator at the start of `text`. Returns 0 if there is none, which includes a
/// literal `{`.
fn repetition_operator_len(text: &str) -> Result<usize, String> {
    let length = match text.as_bytes().first() {
        Some(b'*' | b'+' | b'?') => 1,
        Some(b'{') => {
            let end = text[1..].find(|c: char| !c.is_ascii_digit() && c != ',');
            let end = 1 + end.unwrap_or_default();
            match parse_repetition_counts(&text[1..end]).filter(|_| text[end..].starts_with('}')) {
                Some(counts) if counts.iter().any(|count| *count > MAX_COUNT) => {
                    return Err(format!("a repetition count must not exceed {MAX_COUNT}"));
                }
                Some(_) => end + 1,
                None => 0,
            }
        }
        _ => 0,
    };
    let is_lazy = length > 0 && text[length..].starts_with('?');
    Ok(length + usize::from(is_lazy))
}

/// Parses the counts of a repetition: `2`, `2,` or `2,3`, but not `,3` or `02`.
fn parse_repetition_counts(inside: &str) -> Option<[u32; 2]> {
    let count = |text: &str| {
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit()) && !text.is_empty();
        let is_plain = is_number && (text.len() == 1 || !text.starts_with('0'));
        is_plain.then(|| text.parse().unwrap_or(u32::MAX))
    };
    match inside.split_once(',') {
        Some((min, "")) => Some([count(min)?, 0]),
        Some((min, max)) => Some([count(min)?, count(max)?]),
        None => Some([count(inside)?, 0]),
    }
}

const POSIX: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
    "space", "upper", "word", "xdigit",
];

/// Returns the name of the POSIX class, such as `[:alpha:]`, at the start of `text`.
fn posix_class_name(text: &str) -> Option<&str> {
    let inside = text.strip_prefix("[:")?;
    let end = inside.find(|c: char| !c.is_ascii_alphanumeric() && c != '^')?;
    inside[end..].starts_with(":]").then(|| &inside[..end])
}

/// Parses the next, possibly escaped, character of a class. Returns `None` at the end of the text.
fn parse_class_member(text: &str) -> Result<Option<(char, &str)>, String> {
    if let Some(escaped) = text.strip_prefix('\\') {
        return parse_escaped_char(escaped).map(Some);
    }
    let next = text.chars().next();
    Ok(next.map(|c| (c, &text[c.len_utf8()..])))
}

/// Decodes the escaped character after a `\`, and returns it with the remaining text.
fn parse_escaped_char(text: &str) -> Result<(char, &str), String> {
    let kind = text
        .chars()
        .next()
        .ok_or(r"the expression ends with an unescaped `\`")?;
    let rest = &text[kind.len_utf8()..];
    let octal = text
        .bytes()
        .take(3)
        .take_while(|b| (b'0'..=b'7').contains(b));
    let (code, rest) = match (kind, octal.count()) {
        ('a', _) => (Some(7), rest),
        ('f', _) => (Some(12), rest),
        ('n', _) => (Some(10), rest),
        ('r', _) => (Some(13), rest),
        ('t', _) => (Some(9), rest),
        ('v', _) => (Some(11), rest),
        ('x', _) => {
            let (digits, rest) = match rest.strip_prefix('{') {
                Some(inside) => inside.split_once('}').unwrap_or_default(),
                None => rest.split_at_checked(2).unwrap_or_default(),
            };
            let is_number = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
            let code = u32::from_str_radix(digits, 16).ok();
            (code.filter(|_| is_number), rest)
        }
        // A single digit from 1 to 7 would be a backreference, not an octal escape.
        ('0', length) | ('1'..='7', length @ 2..) => (
            u32::from_str_radix(&text[..length], 8).ok(),
            &text[length..],
        ),
        (kind, _) if kind.is_ascii() && !kind.is_ascii_alphanumeric() => (Some(kind.into()), rest),
        _ => (None, rest),
    };
    let character = code.and_then(char::from_u32);
    let character =
        character.ok_or_else(|| format!(r"`\{kind}` is not a valid RE2 escape sequence"))?;
    Ok((character, rest))
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
