//! Regular expressions as users of Tempo, Prometheus and the Collector write them: in RE2's syntax, of
//! which the `regex` crate reads most, and some of it otherwise.
//!
//! Where both mean the same, the translation is the expression itself. It differs for what RE2 takes
//! literally (`/{id}`, `[^[]`, `\<`), for classes and word boundaries, which are ASCII there, and for
//! `\Q…\E` and octal escapes. The `regex` crate knows some more Unicode classes; they may be used.

use regex::{Regex, RegexBuilder};

/// An expression that has been read.
#[derive(Debug)]
pub struct Expression {
    /// In the syntax of the `regex` crate, which says what else is wrong with it. It closes no parenthesis
    /// but its own, so that it can stand between others.
    translation: String,
    classes: usize,
    wide_classes: usize,
}

/// Where case does not count, each takes tens of microseconds to read.
const MAX_CLASSES: usize = 1_000;
/// Each takes milliseconds to compile where case does not count.
const MAX_WIDE_CLASSES: usize = 8;
/// From how many characters on a class is wide.
const WIDE: u32 = 1 << 12;

impl Expression {
    /// # Errors
    /// When RE2 refuses it where the `regex` crate might not, or it would take too long to compile.
    pub fn new(text: &str) -> Result<Self, String> {
        let mut read = Self {
            translation: String::with_capacity(text.len()),
            classes: 0,
            wide_classes: 0,
        };
        read.all(text)?;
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

    /// How many classes have a name in Unicode, or thousands of characters.
    #[must_use]
    pub fn wide_classes(&self) -> usize {
        self.wide_classes
    }

    /// Compiles it to match within a text.
    ///
    /// # Errors
    /// When it is wrong, or would take more than `max_bytes`; the text says why.
    pub fn within(&self, max_bytes: usize) -> Result<Regex, String> {
        build(&self.translation, max_bytes)
    }

    /// Compiles it to match a text as a whole, where `.` is a line break too.
    ///
    /// # Errors
    /// As [`Expression::within`].
    pub fn whole(&self, max_bytes: usize) -> Result<Regex, String> {
        build(&format!(r"\A(?s:{})\z", self.translation), max_bytes)
    }

    fn all(&mut self, text: &str) -> Result<(), String> {
        let (mut rest, mut open, mut repeated) = (text, 0_usize, false);
        while let Some(next) = rest.chars().next() {
            let length = repetition(rest)?;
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
                '\\' => rest = self.escape(rest)?,
                '[' => rest = self.class(rest)?,
                '(' => rest = self.group(rest, &mut open)?,
                ')' => {
                    open = open.checked_sub(1).ok_or("a `)` has no matching `(`")?;
                    self.translation.push(next);
                }
                '{' | '}' | ']' => self.literal(next),
                _ => self.translation.push(next),
            }
        }
        Ok(())
    }

    /// What follows a `(`: a group, named or with flags, or flags alone. Nobody asks for the names.
    fn group<'a>(&mut self, text: &'a str, open: &mut usize) -> Result<&'a str, String> {
        let named = ["?P<", "?<"].iter().find_map(|start| {
            let (name, inside) = text.strip_prefix(start)?.split_once('>')?;
            (!name.is_empty() && name.bytes().all(is_of_word)).then_some(inside)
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

    /// What follows a `\` outside of brackets.
    fn escape<'a>(&mut self, text: &'a str) -> Result<&'a str, String> {
        let same = match text.chars().next() {
            Some('Q') => {
                // Without its end it would take in what is put around the expression.
                let (quoted, rest) = text[1..]
                    .split_once(r"\E")
                    .ok_or(r"a `\Q` has no closing `\E`")?;
                quoted.chars().for_each(|c| self.literal(c));
                return Ok(rest);
            }
            Some('A') => r"\A",
            Some('z') => r"\z",
            Some('b') => r"(?-u:\b)",
            Some('B') => r"(?-u:\B)",
            _ => {
                if let Some(rest) = self.named_class(text)? {
                    return Ok(rest);
                }
                let (c, rest) = character(text)?;
                self.literal(c);
                return Ok(rest);
            }
        };
        self.translation.push_str(same);
        Ok(&text[1..])
    }

    /// What follows a `[`, to its `]`.
    fn class<'a>(&mut self, text: &'a str) -> Result<&'a str, String> {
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
            if let Some(name) = posix(rest) {
                if !POSIX.contains(&name.trim_start_matches('^')) {
                    return Err(format!("`[:{name}:]` is not a POSIX character class"));
                }
                let (named, after) = rest.split_at(name.len() + 4);
                self.translation.push_str(named);
                rest = after;
                continue;
            }
            if let Some(escaped) = rest.strip_prefix('\\')
                && let Some(after) = self.named_class(escaped)?
            {
                rest = after;
                continue;
            }
            let (from, after) = member(rest)?.ok_or(UNCLOSED)?;
            self.literal(from);
            rest = after;
            if let Some(after) = rest.strip_prefix('-').filter(|s| !s.starts_with(']')) {
                let (to, after) = member(after)?.ok_or(UNCLOSED)?;
                self.translation.push('-');
                self.literal(to);
                self.wide_classes += usize::from(u32::from(to).saturating_sub(from.into()) >= WIDE);
                rest = after;
            }
        }
    }

    /// `d`, `W`, `pL`, `P{Greek}` after a `\`, if it is one of these; within brackets or without.
    fn named_class<'a>(&mut self, text: &'a str) -> Result<Option<&'a str>, String> {
        let ascii = match text.chars().next() {
            Some('d') => "[0-9]",
            Some('D') => "[^0-9]",
            Some('s') => r"[\t\n\f\r ]",
            Some('S') => r"[^\t\n\f\r ]",
            Some('w') => "[0-9A-Za-z_]",
            Some('W') => "[^0-9A-Za-z_]",
            Some(sign @ ('p' | 'P')) => return self.unicode_class(sign, &text[1..]).map(Some),
            _ => return Ok(None),
        };
        self.classes += 1;
        self.translation.push_str(ascii);
        Ok(Some(&text[1..]))
    }

    fn unicode_class<'a>(&mut self, sign: char, text: &'a str) -> Result<&'a str, String> {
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
                .all(|byte| is_of_word(byte) || b" -".contains(&byte))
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

    fn literal(&mut self, c: char) {
        // `\<` and `\>` are boundaries of words to the `regex` crate.
        if c.is_ascii_punctuation() && !"<>_".contains(c) {
            self.translation.push('\\');
        }
        self.translation.push(c);
    }
}

fn build(translation: &str, max_bytes: usize) -> Result<Regex, String> {
    let regex = RegexBuilder::new(translation).size_limit(max_bytes).build();
    regex.map_err(|error| match error {
        regex::Error::CompiledTooBig(_) => "the expression is too large".to_owned(),
        // What stands before the last line shows the translation, which the user never wrote.
        error => {
            let text = error.to_string();
            let last = text.lines().last().unwrap_or_default();
            last.trim_start_matches("error: ").to_owned()
        }
    })
}

/// How often something may be repeated by a number.
const MAX_COUNT: u32 = 1_000;

/// How long the repetition is that `text` starts with. A brace that begins none is literal.
fn repetition(text: &str) -> Result<usize, String> {
    let length = match text.as_bytes().first() {
        Some(b'*' | b'+' | b'?') => 1,
        Some(b'{') => {
            let end = text[1..].find(|c: char| !c.is_ascii_digit() && c != ',');
            let end = 1 + end.unwrap_or_default();
            match counts(&text[1..end]).filter(|_| text[end..].starts_with('}')) {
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

/// `2`, `2,` and `2,3`, but not `,3` or `02`.
fn counts(inside: &str) -> Option<[u32; 2]> {
    let count = |text: &str| {
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit()) && !text.is_empty();
        let is_plain = is_number && (text.len() == 1 || !text.starts_with('0'));
        is_plain.then(|| text.parse().unwrap_or(u32::MAX))
    };
    match inside.split_once(',') {
        Some((least, "")) => Some([count(least)?, 0]),
        Some((least, most)) => Some([count(least)?, count(most)?]),
        None => Some([count(inside)?, 0]),
    }
}

const POSIX: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
    "space", "upper", "word", "xdigit",
];

/// The name between `[:` and `:]`, if `text` starts so.
fn posix(text: &str) -> Option<&str> {
    let inside = text.strip_prefix("[:")?;
    let end = inside.find(|c: char| !c.is_ascii_alphanumeric() && c != '^')?;
    inside[end..].starts_with(":]").then(|| &inside[..end])
}

/// The next character of a class, unless the text ends.
fn member(text: &str) -> Result<Option<(char, &str)>, String> {
    if let Some(escaped) = text.strip_prefix('\\') {
        return character(escaped).map(Some);
    }
    let next = text.chars().next();
    Ok(next.map(|c| (c, &text[c.len_utf8()..])))
}

/// The one character that stands after a `\`.
fn character(text: &str) -> Result<(char, &str), String> {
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
        // A digit alone would be a reference to a group.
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

fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
