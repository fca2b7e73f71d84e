//! Splits an action of a template, the text between `{{` and `}}`, into tokens.

use derive_more::Display;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub(super) enum Token<'a> {
    /// A keyword, a function name, a number, or an operand such as `$labels.name`.
    #[display("{_0}")]
    Word(&'a str),
    /// A string literal, including its double quotes.
    #[display("{_0}")]
    Quoted(&'a str),
    /// The contents of a string literal in backticks.
    #[display("{_0}")]
    Raw(&'a str),
    /// The fields that directly follow a closing parenthesis, without their first dot.
    #[display(".{_0}")]
    Fields(&'a str),
    /// One of [`SYMBOLS`].
    #[display("{_0}")]
    Symbol(&'a str),
    #[display("/*")]
    Comment,
}

const SYMBOLS: [&str; 6] = ["|", "(", ")", ",", ":=", "="];

#[derive(Debug)]
pub(super) struct Action<'a> {
    /// The text between the braces.
    pub(super) text: &'a str,
    pub(super) tokens: Vec<Token<'a>>,
    /// Whether the action starts with `{{- `, which removes the white space before it.
    pub(super) trims_before: bool,
    /// The rest of the template, without leading white space if the action ends with ` -}}`.
    pub(super) after: &'a str,
}

impl<'a> Action<'a> {
    /// Reads an action from the text after its `{{`. Returns `None` if the action does not end.
    pub(super) fn read(inside: &'a str) -> Option<Self> {
        let after_marker = inside.strip_prefix('-');
        let after_marker = after_marker.filter(|rest| rest.starts_with(char::is_whitespace));
        let mut rest = after_marker.unwrap_or(inside).trim_start();

        let mut tokens = Vec::new();
        while !rest.starts_with("}}") && !rest.starts_with("-}}") {
            let (token, mut after) = Token::read(rest)?;
            tokens.push(token);
            if token == Token::Symbol(")")
                && let Some(fields) = after.strip_prefix('.')
            {
                let length = word_length(fields)?;
                tokens.push(Token::Fields(&fields[..length]));
                after = &fields[length..];
            }
            rest = after.trim_start();
        }

        let (end_marker, after) = rest.split_once("}}")?;
        Some(Self {
            text: &inside[..inside.len() - rest.len() + end_marker.len()],
            tokens,
            trims_before: after_marker.is_some(),
            after: match end_marker {
                "" => after,
                _ => after.trim_ascii_start(),
            },
        })
    }
}

impl<'a> Token<'a> {
    /// Returns the first token of `text` and the text after it, or `None` if the token does not
    /// end.
    fn read(text: &'a str) -> Option<(Self, &'a str)> {
        if let Some(symbol) = leading_symbol(text) {
            return Some((Self::Symbol(symbol), &text[symbol.len()..]));
        }
        if let Some(rest) = text.strip_prefix("/*") {
            return Some((Self::Comment, rest.split_once("*/")?.1));
        }
        if let Some(rest) = text.strip_prefix('`') {
            let (contents, rest) = rest.split_once('`')?;
            return Some((Self::Raw(contents), rest));
        }
        if text.starts_with('"') {
            let (literal, rest) = text.split_at(quoted_length(text)?);
            return Some((Self::Quoted(literal), rest));
        }
        let (word, rest) = text.split_at(word_length(text)?);
        Some((Self::Word(word), rest))
    }
}

fn leading_symbol(text: &str) -> Option<&'static str> {
    SYMBOLS.into_iter().find(|symbol| text.starts_with(symbol))
}

fn word_length(text: &str) -> Option<usize> {
    let ends_word = |&(at, c): &(usize, char)| {
        c.is_whitespace() || text[at..].starts_with("}}") || leading_symbol(&text[at..]).is_some()
    };
    text.char_indices().find(ends_word).map(|(at, _)| at)
}

/// Returns the length of the string literal at the start of `text`, including its quotes.
fn quoted_length(text: &str) -> Option<usize> {
    let mut at = 1;
    loop {
        match text.as_bytes().get(at)? {
            b'"' => return Some(at + 1),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

/// Returns the value of a literal in double quotes, which has the escape sequences of Go or of JSON.
pub(super) fn unquote(literal: &str) -> Option<String> {
    unescape(&literal[1..literal.len() - 1]).or_else(|| serde_json::from_str(literal).ok())
}

/// Replaces the escape sequences of Go.
fn unescape(mut text: &str) -> Option<String> {
    let mut bytes = Vec::new();
    while let Some((before, escape)) = text.split_once('\\') {
        bytes.extend(before.bytes());

        let letter = escape.chars().next()?;
        let (digits, radix) = match letter {
            '0'..='7' => (0..3, 8),
            'x' => (1..3, 16),
            'u' => (1..5, 16),
            'U' => (1..9, 16),
            _ => {
                bytes.push(b"\x07\x08\x0c\n\r\t\x0b\\\""["abfnrtv\\\"".find(letter)?]);
                text = &escape[1..];
                continue;
            }
        };
        text = escape.get(digits.end..)?;
        let code = u32::from_str_radix(&escape[digits], radix).ok()?;
        match letter {
            'u' | 'U' => bytes.extend(char::from_u32(code)?.to_string().bytes()),
            _ => bytes.push(u8::try_from(code).ok()?),
        }
    }
    bytes.extend(text.bytes());
    String::from_utf8(bytes).ok()
}
