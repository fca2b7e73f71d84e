//! Splits an action of a template, the text between `{{` and `}}`, into tokens.

/// Maximum number of tokens in an action.
const MAX_TOKENS: usize = 64;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A function name, or an operand such as `$value`.
    Word(&'a str),
    /// A string literal, including its double quotes.
    Quoted(&'a str),
    /// The contents of a string literal in backticks.
    Raw(&'a str),
    Pipe,
    Comment,
}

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
            let (token, after) = Token::read(rest)?;
            tokens.push(token);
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

    /// Whether the action has so many tokens that its function calls could nest too deeply.
    pub(super) fn is_too_long(&self) -> bool {
        self.tokens.len() > MAX_TOKENS
    }
}

impl<'a> Token<'a> {
    /// Returns the first token of `text` and the text after it, or `None` if the token does not
    /// end.
    fn read(text: &'a str) -> Option<(Self, &'a str)> {
        if let Some(rest) = text.strip_prefix('|') {
            return Some((Self::Pipe, rest));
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
        let ends_word = |&(at, c): &(usize, char)| {
            c.is_whitespace() || c == '|' || text[at..].starts_with("}}")
        };
        let (end, _) = text.char_indices().find(ends_word)?;
        Some((Self::Word(&text[..end]), &text[end..]))
    }

    /// Returns the value of a string literal. Of Go's escape sequences, it supports those of JSON.
    pub(super) fn string(&self) -> Option<String> {
        match self {
            Self::Quoted(literal) => serde_json::from_str(literal).ok(),
            Self::Raw(contents) => Some((*contents).to_owned()),
            Self::Word(_) | Self::Pipe | Self::Comment => None,
        }
    }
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
