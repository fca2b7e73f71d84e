//! The errors of parsing and expanding a template.

use super::tree::MAX_DEPTH;
use crate::rules::PrintfError;

/// The reason why a template is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    #[error("`{{{{` at byte {0} has no closing `}}}}`")]
    Open(usize),
    #[error("template `{{{{{action}}}}}`: {problem}")]
    Action {
        action: String,
        problem: InvalidAction,
    },
}

/// A mistake in one action, which is the text between `{{` and `}}`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAction {
    #[error("`{0}` is not expected here")]
    Unexpected(String),
    #[error("a value is missing")]
    MissingValue,
    #[error("`(` has no closing `)`")]
    MissingParenthesis,
    #[error("its `{{{{ end }}}}` is missing")]
    MissingEnd,
    #[error("blocks or function calls are nested more than {MAX_DEPTH} deep")]
    TooDeep,
    #[error("{0} has an invalid escape sequence: write `\\\\` for a backslash")]
    Escape(String),
    #[error("`{0}` is not a decimal number")]
    Number(String),
    #[error("the function `{0}` does not exist")]
    UnknownFunction(String),
    #[error("the variable `{0}` is not defined")]
    UnknownVariable(String),
    #[error("{owner} has no field `{field}`")]
    UnknownField { owner: &'static str, field: String },
    #[error("`{name}` is not supported, because {reason}")]
    Unsupported { name: String, reason: &'static str },
    #[error("the alert as a whole is not a value: use `.Labels` or `.Value`")]
    WholeAlert,
    #[error("only a function can take arguments or follow `|`")]
    NotFunction,
    #[error("`{name}` takes {expected}, but got {actual}")]
    Types {
        name: String,
        expected: &'static str,
        actual: String,
    },
    #[error("the first argument of `printf` must be a format in quotes")]
    MissingFormat,
    #[error("`printf`: {0}")]
    Printf(#[from] PrintfError),
    #[error(transparent)]
    Regexp(#[from] RegexpError),
}

/// The reason why a regular expression cannot be compiled.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid regular expression: {0}")]
pub struct RegexpError(pub(super) regex_lite::Error);

/// The reason why a valid template has no text for a series. It quotes no label, so it is short.
#[derive(Debug, thiserror::Error)]
pub(super) enum ExpandError {
    #[error("the text is longer than {0} bytes")]
    TooLong(usize),
    #[error("the template needs too many steps")]
    TooManySteps,
    #[error("the argument of a function is not a number")]
    NotNumber,
    #[error("the argument of `parseDuration` is not a duration")]
    NotDuration,
    #[error("the argument of `toDuration` is out of range")]
    DurationOutOfRange,
    #[error("an index of `slice` is out of range")]
    IndexOutOfRange,
    #[error(transparent)]
    Regexp(#[from] RegexpError),
}
