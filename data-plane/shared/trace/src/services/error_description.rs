//! The description of an error, which identifies its group in rollups and in the results of jobs.

use std::fmt;

use super::messages::MAX_PATTERN_BYTES;
use crate::truncation::reaches_limit;

const FRAME_SEPARATOR: &str = "\t";
/// Number of lines of a description that identify its group.
const IDENTIFYING_LINES: usize = 3;

/// An error, written as one line for each field. Empty lines after the message are left out, so an
/// error without a stack trace has two lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ErrorDescription<'a> {
    /// The type of the innermost cause.
    pub kind: &'a str,
    /// The message of the innermost cause, with `?` for each value.
    pub message: &'a str,
    pub(super) frames: &'a str,
    /// The type of the reported exception, if that wraps the cause. It is not part of the group.
    pub wrapper: &'a str,
}

impl<'a> ErrorDescription<'a> {
    #[must_use]
    pub fn parse(text: &'a str) -> Self {
        let mut lines = text.split('\n');
        let [kind, message, frames, wrapper] =
            std::array::from_fn(|_| lines.next().unwrap_or_default());
        Self {
            kind,
            message,
            frames,
            wrapper,
        }
    }

    /// Returns the description of the group that the error with this description belongs to.
    #[must_use]
    pub fn group_of(text: &str) -> &str {
        match text.match_indices('\n').nth(IDENTIFYING_LINES - 1) {
            Some((end, _)) => text[..end].strip_suffix('\n').unwrap_or(&text[..end]),
            None => text,
        }
    }

    /// Whether the message is so long that it may end inside a word.
    #[must_use]
    pub fn may_have_truncated_message(self) -> bool {
        reaches_limit(self.message, MAX_PATTERN_BYTES)
    }

    pub(super) fn join_frames(frames: &[String]) -> String {
        frames.join(FRAME_SEPARATOR)
    }

    /// Returns the functions in which the error was thrown, the innermost first.
    pub fn frames(self) -> impl Iterator<Item = &'a str> {
        let frames = self.frames.split(FRAME_SEPARATOR);
        frames.filter(|it| !it.is_empty())
    }
}

impl fmt::Display for ErrorDescription<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}\n{}", self.kind, self.message)?;
        match (self.frames, self.wrapper) {
            ("", "") => Ok(()),
            (frames, "") => write!(out, "\n{frames}"),
            (frames, wrapper) => write!(out, "\n{frames}\n{wrapper}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wrapper_is_not_part_of_the_group() {
        for (text, group) in [
            ("\n", "\n"),
            ("Error\nfull", "Error\nfull"),
            ("Error\n\na\tb", "Error\n\na\tb"),
            ("Error\nfull\na\nWrapper", "Error\nfull\na"),
            ("Error\n\n\nWrapper", "Error\n"),
        ] {
            assert_eq!(ErrorDescription::parse(text).to_string(), text);
            assert_eq!(ErrorDescription::group_of(text), group);
        }
    }
}
