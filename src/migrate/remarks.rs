//! Remarks that tell the user how the settings in a file were migrated.

use std::fmt::Write as _;

use super::reasons::{self, Reason};
use super::source::Node;
use crate::ctl::harmless;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Why {
    /// The user has to act or decide.
    ToDo,
    /// Takt does not support the feature.
    NotBuilt,
    /// Takt has an equivalent that behaves differently.
    Differs,
    /// Takt does this automatically, or has no such component.
    NotNeeded,
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct Remarks(Vec<Remark>);

#[derive(Debug, PartialEq, Eq)]
struct Remark {
    /// First and last line. `None` if the remark concerns the whole file.
    lines: Option<(usize, usize)>,
    key: String,
    why: Why,
    text: String,
}

impl Remarks {
    /// Adds a remark about one key.
    pub(super) fn on(&mut self, node: &Node, why: Why, text: impl Into<String>) {
        self.push(Some((node.line, node.line)), &node.path, why, text.into());
    }

    /// Adds a remark about a key and everything under it, and marks the key as handled.
    pub(super) fn on_all_of(&mut self, node: &Node, why: Why, text: impl Into<String>) {
        node.mark();
        let lines = (node.line, node.last_line());
        self.push(Some(lines), &node.path, why, text.into());
    }

    /// Adds a remark about the whole file.
    pub(super) fn on_file(&mut self, why: Why, text: impl Into<String>) {
        self.push(None, "", why, text.into());
    }

    /// Adds remarks for all settings that have not been handled.
    pub(super) fn on_the_rest(&mut self, root: &Node) {
        for node in &root.children {
            self.on_what_is_left(node, None);
        }
    }

    /// Formats the remarks, one per line, in the order of the file.
    pub(super) fn text(&self, file: &str) -> String {
        let mut remarks: Vec<&Remark> = self.0.iter().collect();
        remarks.sort_by_key(|remark| remark.lines.map(|(first, _)| first));
        let mut out = String::new();
        for remark in remarks {
            let place = match remark.lines {
                None => String::new(),
                Some((first, last)) if first == last => format!(":{first}: {}", remark.key),
                Some((first, last)) => format!(":{first}-{last}: {}", remark.key),
            };
            let why = match remark.why {
                Why::ToDo => "to do",
                Why::NotBuilt => "not supported",
                Why::Differs => "differs",
                Why::NotNeeded => "not needed",
                Why::Unknown => "unknown",
            };
            let line = format!("{file}{place}: {why}: {}", remark.text);
            let _infallible = writeln!(out, "{}", harmless(&line, ""));
        }
        out
    }

    fn on_what_is_left(&mut self, node: &Node, above: Option<&'static Reason>) {
        let reason = reasons::of(&node.path).or(above);
        if node.is_taken() || (node.is_blank() && reasons::may_be_blank(&node.path)) {
            return;
        }
        let has_fields = node
            .children
            .iter()
            .any(|it| !node.is_list || it.text.is_empty());
        if has_fields && (reason.is_none() || has_exception(node, reason)) {
            for child in &node.children {
                self.on_what_is_left(child, reason);
            }
            return;
        }
        match reason {
            Some((why, _, text)) => self.on_all_of(node, *why, *text),
            None => self.on_all_of(
                node,
                Why::Unknown,
                "not a recognized Tempo setting; it was omitted",
            ),
        }
    }

    fn push(&mut self, lines: Option<(usize, usize)>, key: &str, why: Why, text: String) {
        let key = key.to_owned();
        self.0.push(Remark {
            lines,
            key,
            why,
            text,
        });
    }
}

/// Whether any key under `node` has been handled, or has a reason other than `reason`.
fn has_exception(node: &Node, reason: Option<&'static Reason>) -> bool {
    node.children.iter().any(|child| {
        let own = reasons::of(&child.path);
        child.is_taken() || (own.is_some() && own != reason) || has_exception(child, reason)
    })
}
