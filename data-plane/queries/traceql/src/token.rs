//! The lexer. An attribute name and its scope form one token, because even `span.foo+1` is a single name.
//!
//! The patterns must be literals, so they repeat the scopes, units and operators. `tests::vocabulary` checks them.

use logos::Logos;

use crate::error::{ExpectedInput, ParseError, SyntaxErrorKind};
use crate::names;

#[derive(Logos, Debug, Clone, Copy, PartialEq, Eq)]
#[logos(skip r"[ \t\r\n\f]+")]
#[logos(skip(r"//[^\n]*", allow_greedy = true))]
#[logos(skip r"/\*([^*]|\*+[^*/])*\*+/")]
pub(crate) enum Token {
    #[token("{")]
    OpenBrace,
    #[token("}")]
    CloseBrace,
    #[token("(")]
    OpenParen,
    #[token(")")]
    CloseParen,
    #[token(",")]
    Comma,
    #[token("|")]
    Pipe,

    #[token("=")]
    Eq,
    #[token("!=")]
    Ne,
    #[token("=~")]
    Match,
    #[token("!~")]
    NotMatch,
    #[token(">")]
    Gt,
    #[token(">=")]
    Ge,
    #[token("<")]
    Lt,
    #[token("<=")]
    Le,
    #[token("+")]
    Add,
    #[token("-")]
    Sub,
    #[token("*")]
    Mul,
    #[token("/")]
    Div,
    #[token("%")]
    Mod,
    #[token("^")]
    Pow,
    #[token("&&")]
    And,
    #[token("||")]
    Or,
    #[token("!")]
    Not,
    /// A structural operator that is valid only between spansets.
    #[token(">>")]
    #[token("<<")]
    #[token("~")]
    #[token("!>")]
    #[token("!<")]
    #[token("!>>")]
    #[token("!<<")]
    #[token("&~")]
    #[token("&>")]
    #[token("&<")]
    #[token("&>>")]
    #[token("&<<")]
    Structural,

    #[regex(r#""([^"\\\n]|\\.)*""#)]
    Quoted,
    #[regex(r"`[^`]*`")]
    Raw,
    #[regex(r"[0-9][0-9_]*|0[xX][0-9a-fA-F_]+|0[bB][01_]+|0[oO][0-7_]+")]
    Integer,
    #[regex(r"[0-9]+\.[0-9]*([eE][+-]?[0-9]+)?|\.[0-9]+([eE][+-]?[0-9]+)?|[0-9]+[eE][+-]?[0-9]+")]
    Float,
    #[regex(r"([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d|w|y)(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d|w|y))*")]
    Duration,

    /// An attribute name with its scope, such as `span.foo`, `.foo`, `parent.span.foo` or `span."a b".c`.
    #[regex(r#"(span|resource|event|link|instrumentation|parent)\.([^ \t\r\n\f{}()=~!<>&|^,"]|"([^"\\]|\\.)*")+"#)]
    #[regex(r#"\.([^ \t\r\n\f{}()=~!<>&|^,"0-9]|"([^"\\]|\\.)*")([^ \t\r\n\f{}()=~!<>&|^,"]|"([^"\\]|\\.)*")*"#)]
    Attribute,
    /// A scope prefix without an attribute name after it.
    #[regex(r"(span|resource|event|link|instrumentation|parent)?\.")]
    Dot,
    /// A scope with a colon, such as `span:`. The name of an intrinsic must follow.
    #[regex(r"(span|trace|event|link|instrumentation):")]
    Colon,
    #[regex(r"[A-Za-z_][A-Za-z0-9_]*")]
    Word,

    /// The end of the input.
    End,
}

/// A token with its text and its byte offset in the query.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lexeme<'a> {
    pub(crate) token: Token,
    pub(crate) text: &'a str,
    pub(crate) at: usize,
}

/// Maximum length of a query in bytes. The API has its own configurable limit, which is normally much lower.
const MAX_LENGTH: usize = 16 << 20;

/// Splits `query` into tokens, and appends [`Token::End`].
pub(crate) fn lex(query: &str) -> Result<Vec<Lexeme<'_>>, ParseError> {
    if query.len() > MAX_LENGTH {
        let problem = SyntaxErrorKind::LimitExceeded("the query is too long");
        return Err(syntax_error(query, 0, problem));
    }
    let mut lexemes = Vec::new();
    for (token, span) in Token::lexer(query).spanned() {
        let text = &query[span.clone()];
        match token {
            Ok(token) => lexemes.push(Lexeme {
                token,
                text,
                at: span.start,
            }),
            Err(()) => {
                let first: String = text.chars().take(1).collect();
                let expected = ExpectedInput::Any(match first.as_str() {
                    "'" => "a string in double quotes or backquotes",
                    "\"" | "`" => "a string with a closing quote",
                    _ => "a valid TraceQL token",
                });
                let problem = SyntaxErrorKind::Unexpected {
                    token: first,
                    expected,
                };
                return Err(syntax_error(query, span.start, problem));
            }
        }
    }
    lexemes.push(Lexeme {
        token: Token::End,
        text: "$end",
        at: query.len(),
    });
    Ok(lexemes)
}

pub(crate) fn syntax_error(query: &str, at: usize, problem: SyntaxErrorKind) -> ParseError {
    let before = &query[..at];
    let line_start = before.rfind('\n').map_or(0, |i| i + 1);
    ParseError::Syntax {
        line: before.matches('\n').count() + 1,
        column: before[line_start..].chars().count() + 1,
        problem,
    }
}

pub(crate) fn unexpected_token(
    query: &str,
    found: Lexeme<'_>,
    expected: ExpectedInput,
) -> ParseError {
    let token = describe_token(found);
    syntax_error(
        query,
        found.at,
        SyntaxErrorKind::Unexpected { token, expected },
    )
}

/// Returns the name of a token for error messages.
fn describe_token(lexeme: Lexeme<'_>) -> String {
    match lexeme.token {
        Token::Quoted | Token::Raw => "STRING",
        Token::Integer => "INTEGER",
        Token::Float => "FLOAT",
        Token::Duration => "DURATION",
        Token::Attribute => {
            let scope = lexeme.text.find('.').map_or(0, |i| i + 1);
            &lexeme.text[..scope]
        }
        Token::Word if !names::is_keyword(lexeme.text) => "IDENTIFIER",
        _ => lexeme.text,
    }
    .to_owned()
}
