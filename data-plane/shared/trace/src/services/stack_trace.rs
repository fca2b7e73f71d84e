//! Finds the innermost cause of an exception, and the functions of the application in which it was
//! thrown.
//!
//! [`parse`] reads the formats of the JVM, .NET, JavaScript, Python, Go, Ruby and PHP. [`frames`]
//! tells the application from its libraries, and gives each frame a name that is the same in every
//! build.

mod frames;
mod parse;
#[cfg(test)]
mod tests;

use self::frames::{Frame, Owner};

/// Number of frames that identify an error. One is too few if a shared helper throws, and each
/// further one splits an error by its callers.
const IDENTIFYING_FRAMES: usize = 2;

/// The type and the message of an exception, as its stack trace prints them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Heading<'a> {
    pub(super) kind: &'a str,
    pub(super) message: &'a str,
}

/// One exception in a chain of causes.
#[derive(Debug, Default)]
struct Exception<'a> {
    heading: Option<Heading<'a>>,
    /// The innermost frame is first.
    frames: Vec<Frame<'a>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RootCause<'a> {
    /// The innermost cause, if the exception wraps another one.
    pub(super) heading: Option<Heading<'a>>,
    /// The names of the identifying frames, innermost first. Empty if the format is unknown.
    pub(super) frames: Vec<String>,
}

pub(super) fn find_root_cause(stack_trace: &str) -> RootCause<'_> {
    let chain = parse::parse_chain(stack_trace);
    let heading = chain.iter().skip(1).rev().find_map(|it| it.heading);
    let heading = heading.map(|it| Heading {
        message: parse::with_continuation(stack_trace, it.message),
        ..it
    });

    // A cause from a library's own thread has no frame of the application, but its wrapper does.
    let innermost_frames = |owner: Owner| {
        let mut names = chain.iter().rev().map(|it| frame_names(it, owner));
        names.find(|it| !it.is_empty())
    };
    let frames = innermost_frames(Owner::Application).or_else(|| innermost_frames(Owner::Library));
    RootCause {
        heading,
        frames: frames.unwrap_or_default(),
    }
}

/// Returns the first distinct names among the frames of `owner`. Recursion and closures repeat a
/// name.
fn frame_names(exception: &Exception<'_>, owner: Owner) -> Vec<String> {
    let frames = exception.frames.iter().filter(|it| it.owner() == owner);
    let mut names = Vec::new();
    for name in frames.filter_map(Frame::stable_name) {
        if !names.contains(&name) {
            names.push(name);
        }
        if names.len() == IDENTIFYING_FRAMES {
            break;
        }
    }
    names
}
