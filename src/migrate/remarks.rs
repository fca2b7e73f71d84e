//! Remarks that tell the user how the settings in a file were migrated.

use std::fmt::Write as _;

use super::reasons::{self, SettingExplanation};
use super::source::TempoConfigNode;
use crate::terminal::escape_for_terminal;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RemarkKind {
    /// The result could change which spans are kept, or who can read them. The conversion fails.
    Unsafe,
    /// The user has to act or decide.
    ToDo,
    /// Takt does not support the feature.
    Unsupported,
    /// Takt has an equivalent that behaves differently.
    Differs,
    /// Takt does this automatically, or has no such component.
    NotNeeded,
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct MigrationRemarks(Vec<MigrationRemark>);

#[derive(Debug, PartialEq, Eq)]
struct MigrationRemark {
    /// First and last line. `None` if the remark concerns the whole file.
    lines: Option<(usize, usize)>,
    key: String,
    kind: RemarkKind,
    text: String,
}

impl MigrationRemarks {
    /// Adds a remark about one key.
    pub(super) fn add_for_key(
        &mut self,
        node: &TempoConfigNode,
        kind: RemarkKind,
        text: impl Into<String>,
    ) {
        self.push(Some((node.line, node.line)), &node.path, kind, text.into());
    }

    /// Adds a remark about a key and everything under it, and marks the key as handled.
    pub(super) fn add_for_subtree(
        &mut self,
        node: &TempoConfigNode,
        kind: RemarkKind,
        text: impl Into<String>,
    ) {
        node.mark_handled();
        let lines = (node.line, node.last_line());
        self.push(Some(lines), &node.path, kind, text.into());
    }

    /// Adds a remark about the whole file.
    pub(super) fn add_for_file(&mut self, kind: RemarkKind, text: impl Into<String>) {
        self.push(None, "", kind, text.into());
    }

    /// Adds remarks for all settings that have not been handled. `is_unsafe` says whether an unknown setting at a path
    /// makes the conversion fail.
    pub(super) fn add_for_unhandled_settings(
        &mut self,
        root: &TempoConfigNode,
        is_unsafe: fn(&str) -> bool,
    ) {
        for node in &root.children {
            self.report_unhandled_subtree(node, None);
        }
        for remark in &mut self.0 {
            if remark.kind == RemarkKind::Unknown && is_unsafe(&remark.key) {
                remark.kind = RemarkKind::Unsafe;
                "Takt does not know what this setting or its value means; correct it, or remove it if you do not need it".clone_into(&mut remark.text);
            }
        }
    }

    pub(super) fn has_unsafe(&self) -> bool {
        self.0.iter().any(|it| it.kind == RemarkKind::Unsafe)
    }

    /// Formats the remarks, one per line, in the order of the file.
    pub(super) fn render(&self, file: &str) -> String {
        let mut remarks: Vec<&MigrationRemark> = self.0.iter().collect();
        remarks.sort_by_key(|remark| remark.lines.map(|(first, _)| first));
        let mut out = String::new();
        for remark in remarks {
            let location = match remark.lines {
                None => String::new(),
                Some((first, last)) if first == last => format!(":{first}: {}", remark.key),
                Some((first, last)) => format!(":{first}-{last}: {}", remark.key),
            };
            let kind = match remark.kind {
                RemarkKind::Unsafe => "unsafe",
                RemarkKind::ToDo => "to do",
                RemarkKind::Unsupported => "not supported",
                RemarkKind::Differs => "differs",
                RemarkKind::NotNeeded => "not needed",
                RemarkKind::Unknown => "unknown",
            };
            let line = format!("{file}{location}: {kind}: {}", remark.text);
            let _infallible = writeln!(out, "{}", escape_for_terminal(&line, ""));
        }
        out
    }

    fn report_unhandled_subtree(
        &mut self,
        node: &TempoConfigNode,
        above: Option<&'static SettingExplanation>,
    ) {
        let reason = reasons::explanation_for(&node.path).or(above);
        if node.is_handled() || (node.is_blank() && reasons::is_ignorable_when_empty(&node.path)) {
            return;
        }
        let has_fields = node
            .children
            .iter()
            .any(|it| !node.is_list || it.text.is_empty());
        if has_fields && (reason.is_none() || needs_separate_remarks(node, reason)) {
            for child in &node.children {
                self.report_unhandled_subtree(child, reason);
            }
            return;
        }
        match reason {
            Some((RemarkKind::Unsafe, ..)) if !node.has_value() => {
                self.add_for_subtree(node, RemarkKind::NotNeeded, "this setting is empty");
            }
            Some((kind, _, text)) => self.add_for_subtree(node, *kind, *text),
            None => self.add_for_subtree(
                node,
                RemarkKind::Unknown,
                "not a recognized Tempo setting; it was omitted",
            ),
        }
    }

    fn push(&mut self, lines: Option<(usize, usize)>, key: &str, kind: RemarkKind, text: String) {
        let key = key.to_owned();
        self.0.push(MigrationRemark {
            lines,
            key,
            kind,
            text,
        });
    }
}

/// Whether a key under `node` has already been migrated, or has an explanation of its own that differs from `reason`.
/// If so, a single remark cannot describe all of `node`.
fn needs_separate_remarks(
    node: &TempoConfigNode,
    reason: Option<&'static SettingExplanation>,
) -> bool {
    node.children.iter().any(|child| {
        let own = reasons::explanation_for(&child.path);
        child.is_handled()
            || (own.is_some() && own != reason)
            || needs_separate_remarks(child, reason)
    })
}
