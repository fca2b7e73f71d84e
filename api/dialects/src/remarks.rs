//! What a translation tells people.

use std::fmt::Display;

/// Why something cannot be translated: where it stands, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

/// Policies in other words.
#[derive(Debug, Clone, PartialEq)]
pub struct Translated<T> {
    pub value: T,
    /// The ways in which they decide differently.
    pub remarks: Vec<String>,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Each remark once, with the policies that it is about.
#[derive(Default)]
pub(crate) struct Remarks {
    said: Vec<(String, Vec<String>)>,
    about: Option<String>,
}

impl Error {
    pub(crate) fn new(words: impl Into<String>) -> Self {
        Self(words.into())
    }

    pub(crate) fn within(self, name: impl Display) -> Self {
        Self(format!("`{name}`: {self}"))
    }
}

impl Remarks {
    pub(crate) fn say(&mut self, words: impl Into<String>) {
        let (words, about) = (words.into(), self.about.clone());
        match self.said.iter_mut().find(|(said, _)| *said == words) {
            Some((_, names)) if names.last() == about.as_ref() => {}
            Some((_, names)) => names.extend(about),
            None => self.said.push((words, Vec::from_iter(about))),
        }
    }

    /// Remarks and errors of `translate` carry this name.
    pub(crate) fn about<T>(
        &mut self,
        name: &str,
        translate: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let outer = self.about.replace(name.to_owned());
        let translated = translate(self);
        self.about = outer;
        translated.map_err(|error| error.within(name))
    }

    pub(crate) fn on<T>(self, value: T) -> Translated<T> {
        let remarks = self.said.into_iter().map(|(words, names)| match names[..] {
            [] => words,
            _ => format!("`{}`: {words}", names.join("`, `")),
        });
        Translated {
            value,
            remarks: remarks.collect(),
        }
    }
}
