//! Errors from parsing and validating a query.

mod explain;
mod missing_braces;

/// The reason why a query is rejected. If Tempo rejects the query too, the message uses Tempo's wording.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// A syntax error. `line` and `column` start at 1, and columns count characters.
    #[error("parse error at line {line}, col {column}: {problem}")]
    Syntax {
        line: usize,
        column: usize,
        problem: SyntaxErrorKind,
    },
    /// The syntax is correct, but the query has a type error or an invalid argument.
    #[error("{0}")]
    Invalid(String),
    #[error("invalid regex: {pattern}")]
    Regex {
        /// The pattern, formatted as a string literal.
        pattern: String,
        cause: String,
    },
    /// The syntax is correct, but the query uses an unsupported feature.
    #[error("{0} not yet supported")]
    Unsupported(String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxErrorKind {
    #[error("syntax error: unexpected {token}{}", format_expected(.expected))]
    Unexpected {
        token: String,
        expected: ExpectedInput,
    },
    #[error("unknown identifier: {0}")]
    UnknownIdentifier(String),
    /// A literal, or the result of arithmetic on literals, does not fit its type.
    #[error("literal `{0}` is out of range")]
    OutOfRange(String),
    #[error("division by zero")]
    DivisionByZero,
    #[error("duration cannot be used in scalar arithmetic")]
    DurationInArithmetic,
    #[error("duration cannot be used as a scalar operand in metric arithmetic")]
    DurationInMetrics,
    /// The query exceeds a limit on its size or complexity.
    #[error("{0}")]
    LimitExceeded(&'static str),
}

/// The input that the parser expected at the position of an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExpectedInput {
    /// All tokens that are valid at this position. The error's one-line message lists them if there are at most four.
    Tokens(Vec<&'static str>),
    /// A description for [`ParseError::explain`], used when there are too many tokens to list.
    Any(&'static str),
}

/// Returns the suffix `, expecting a or b` for a syntax error. It is empty unless `expected` lists at most four tokens.
fn format_expected(expected: &ExpectedInput) -> String {
    match expected {
        ExpectedInput::Tokens(tokens) if tokens.len() <= 4 => {
            format!(", expecting {}", tokens.join(" or "))
        }
        ExpectedInput::Tokens(_) | ExpectedInput::Any(_) => String::new(),
    }
}
