//! Validation errors of a configuration file, with their positions.

use std::collections::BTreeSet;
use std::fmt;

use crate::input::yaml::{self, YamlPosition};

/// One validation error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ConfigProblem {
    pub(super) position: YamlPosition,
    /// Dotted path of the field, such as `receivers.otlp.grpc.endpoint`. Empty if the error concerns the whole file.
    pub(super) path: String,
    pub(super) message: String,
}

/// All validation errors of one file, sorted by position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConfigProblems {
    file: String,
    /// The lines of the file, with `None` for those that may contain a secret.
    lines: Vec<Option<String>>,
    pub(super) problems: Vec<ConfigProblem>,
}

impl ConfigProblems {
    /// Collects the problems of a file. They do not quote the lines numbered in `secret_lines`.
    pub(super) fn new(
        file: &str,
        text: &str,
        secret_lines: &BTreeSet<usize>,
        mut problems: Vec<ConfigProblem>,
    ) -> Self {
        problems.sort_by_key(|problem| problem.position);
        let lines = text.lines().zip(1_usize..).map(|(line, number)| {
            let is_secret = secret_lines.contains(&number) || may_have_secret(line);
            (!is_secret).then(|| line.to_owned())
        });
        Self {
            file: file.to_owned(),
            lines: lines.collect(),
            problems,
        }
    }

    /// Reports that a file is not valid YAML.
    pub(super) fn from_yaml_error(file: &str, text: &str, error: yaml::Error) -> Self {
        let yaml::Error { position, message } = error;

        // YAML reads an unquoted password that starts with `!` as a tag, and the message names it.
        let lines = text.lines().filter(|line| may_have_secret(line));
        let words = lines.flat_map(|line| line.split([' ', ',', '}', ']']));
        let tags = words.filter(|word| word.starts_with('!'));
        let problem = ConfigProblem {
            position,
            path: String::new(),
            message: takt_model::mask_secrets(&message, tags.collect()),
        };
        Self::new(file, text, &BTreeSet::new(), vec![problem])
    }

    fn write_problem(&self, f: &mut fmt::Formatter<'_>, problem: &ConfigProblem) -> fmt::Result {
        let YamlPosition {
            line,
            column,
            width,
        } = problem.position;
        write!(f, "{}:{line}:{column}: ", self.file)?;
        if !problem.path.is_empty() {
            write!(f, "{}: ", problem.path)?;
        }
        writeln!(f, "{}", problem.message)?;
        let Some(Some(source)) = self.lines.get(line.saturating_sub(1)) else {
            return Ok(());
        };
        let indent = column.saturating_sub(1);
        let room = source.chars().count().saturating_sub(indent);
        let marks = "^".repeat(width.min(room).max(1));
        writeln!(f, "{line:>5} | {source}")?;
        writeln!(f, "      | {:indent$}{marks}", "")
    }
}

impl fmt::Display for ConfigProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for problem in &self.problems {
            self.write_problem(f, problem)?;
        }
        let count = takt_model::format_count(self.problems.len() as u64, "problem");
        write!(f, "{count} in {}", self.file)
    }
}

impl std::error::Error for ConfigProblems {}

/// Whether a line may contain a secret. Errors do not quote such lines, because they end up in logs and tickets.
///
/// This guess covers what the definitions cannot: invalid YAML, and fields in the wrong section.
fn may_have_secret(text: &str) -> bool {
    let words = [
        "secret",
        "token",
        "pass",
        "authorization",
        "key:",
        "key\":",
        "@",
        "://",
        "?",
        ";",
        "url",
        "hook",
    ];
    if text.contains(super::value::PEM_START) {
        return true;
    }
    let text = text.to_lowercase();
    // A line without a key continues a value, which may be any field's.
    !text.contains(':') || words.iter().any(|word| text.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_with_a_secret_is_named_and_not_quoted() {
        for (text, is_quoted) in [
            ("bucket: 7", true),
            ("secretkey: 7", false),
            ("url: http://a:7@b", false),
        ] {
            let (line, column, width) = (1, 1, 1);
            let problem = ConfigProblem {
                position: YamlPosition {
                    line,
                    column,
                    width,
                },
                path: String::new(),
                message: "wrong".to_owned(),
            };
            let told = ConfigProblems::new("f", text, &BTreeSet::new(), vec![problem]).to_string();
            assert!(told.starts_with("f:1:1: wrong"), "{told}");
            assert_eq!(told.contains('7'), is_quoted, "{told}");
        }
    }
}
