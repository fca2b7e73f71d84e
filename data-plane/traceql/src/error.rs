//! Why a text is not a query Takt can run.

mod explain;

/// Why a query is refused, in the words of Tempo where Tempo refuses it too.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// Not TraceQL. `line` and `column` count from 1, columns in characters.
    #[error("parse error at line {line}, col {column}: {problem}")]
    Syntax {
        line: usize,
        column: usize,
        problem: Problem,
    },
    /// TraceQL by its syntax, but the types do not fit.
    #[error("{0}")]
    Invalid(String),
    #[error("invalid regex: {pattern}")]
    Regex {
        /// As a literal.
        pattern: String,
        cause: String,
    },
    /// TraceQL by its syntax, but nobody can run it.
    #[error("{0} not yet supported")]
    Unsupported(String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("syntax error: unexpected {token}{}", expecting(.expected))]
    Unexpected { token: String, expected: Expected },
    #[error("unknown identifier: {0}")]
    UnknownIdentifier(String),
    /// A literal that does not fit its type, or arithmetic that leaves it.
    #[error("literal `{0}` is out of range")]
    OutOfRange(String),
    #[error("division by zero")]
    DivisionByZero,
    #[error("duration cannot be used in scalar arithmetic")]
    DurationInArithmetic,
    #[error("duration cannot be used as a scalar operand in metric arithmetic")]
    DurationInMetrics,
    /// More than a query may have of something.
    #[error("{0}")]
    TooMuch(&'static str),
}

/// What could have stood where the error is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expected {
    /// Exactly these tokens; the first line of the error names them if there are at most four.
    Tokens(Vec<&'static str>),
    /// Too many to name: a description, for [`ParseError::explain`].
    Any(&'static str),
}

/// Lists the expected tokens at the end of a syntax error, if there are only a few.
fn expecting(expected: &Expected) -> String {
    match expected {
        Expected::Tokens(tokens) if tokens.len() <= 4 => {
            format!(", expecting {}", tokens.join(" or "))
        }
        Expected::Tokens(_) | Expected::Any(_) => String::new(),
    }
}
