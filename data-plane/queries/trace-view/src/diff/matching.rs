//! Matches the spans of two traces, and lists the changes in matched spans.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::Value as Json;

use super::document::{
    ChangeOp, ChangeTarget, DiffFormat, ModifiedSpan, PatchStats, SpanChange, SpanLocation,
    SpanSnapshot, TracePatch, UnmatchedSpan,
};
use super::normalize::{NormalizedSpan, NormalizedTrace, SpanMatchKey};
use super::tolerance;
use crate::value::AttributeValue;

pub(super) fn build_patch(base: &NormalizedTrace<'_>, compare: &NormalizedTrace<'_>) -> TracePatch {
    let partners = match_spans(base, compare);
    let spans = base.spans.iter().chain(&compare.spans);
    let longest = spans.filter_map(|span| span.duration).max().unwrap_or(0);
    let mut modified = Vec::new();
    let mut added = Vec::new();
    let mut unmatched = vec![true; base.spans.len()];
    for (at, span) in compare.spans.iter().enumerate() {
        let Some(partner) = partners[at] else {
            added.push(added_span(compare, at));
            continue;
        };
        unmatched[partner] = false;
        let changes = span_changes(&base.spans[partner], span, longest);
        if !changes.is_empty() {
            modified.push(ModifiedSpan {
                span: compare.span_ref(at),
                changes,
            });
        }
    }
    let removed: Vec<UnmatchedSpan> = (0..base.spans.len())
        .filter(|at| unmatched[*at])
        .map(|at| removed_span(base, at))
        .collect();
    TracePatch {
        version: DiffFormat::Patch.name(),
        base: base.meta.clone(),
        compare: compare.meta.clone(),
        stats: PatchStats {
            base_spans: base.meta.span_count,
            compare_spans: compare.meta.span_count,
            matched_spans: base.spans.len() - removed.len(),
            modified_spans: modified.len(),
            added_spans: added.len(),
            removed_spans: removed.len(),
            field_changes: count_changes(&modified, |target| {
                matches!(target, ChangeTarget::Field { .. })
            }),
            attribute_changes: count_changes(&modified, |target| {
                matches!(target, ChangeTarget::Attribute { .. })
            }),
            ..PatchStats::default()
        },
        modified,
        added,
        removed,
        warnings: [&base.warnings[..], &compare.warnings[..]].concat(),
    }
}

fn count_changes(modified: &[ModifiedSpan], counts: impl Fn(&ChangeTarget) -> bool) -> usize {
    let changes = modified.iter().flat_map(|span| &span.changes);
    changes.filter(|change| counts(&change.target)).count()
}

/// Returns, for each span of `compare`, the index of the matching span of `base`.
fn match_spans(base: &NormalizedTrace<'_>, compare: &NormalizedTrace<'_>) -> Vec<Option<usize>> {
    let mut partners = vec![None; compare.spans.len()];
    match_remaining(base, compare, &mut partners, |span| span.identity);
    match_remaining(base, compare, &mut partners, NormalizedSpan::operation);
    partners
}

/// Pairs the spans that have no partner yet, and for which `key` returns the same value.
fn match_remaining<'a>(
    base: &'a NormalizedTrace<'a>,
    compare: &'a NormalizedTrace<'a>,
    partners: &mut [Option<usize>],
    key: impl Fn(&'a NormalizedSpan<'a>) -> SpanMatchKey<'a>,
) {
    let taken: HashSet<usize> = partners.iter().flatten().copied().collect();
    let mut candidates = HashMap::<SpanMatchKey<'a>, SpanMatchCandidates<'a>>::new();
    for (at, span) in base.spans.iter().enumerate() {
        if !taken.contains(&at) {
            let candidates = candidates.entry(key(span)).or_default();
            candidates.push(base.parent_key(span), at);
        }
    }

    for (span, partner) in compare.spans.iter().zip(partners) {
        if partner.is_none()
            && let Some(candidates) = candidates.get_mut(&key(span))
        {
            *partner = candidates.take_match(compare.parent_key(span));
        }
    }
}

/// The spans of the base trace that share one [`SpanMatchKey`], in tree order.
///
/// A span that has been matched stays in the queues. It is added to `matched`, and each queue skips such spans later.
/// Removing them from the queues would take quadratic time for many similar spans.
#[derive(Debug, Default)]
struct SpanMatchCandidates<'a> {
    all: CandidateQueue,
    by_parent: HashMap<SpanMatchKey<'a>, CandidateQueue>,
    matched: BTreeSet<usize>,
}

#[derive(Debug, Default)]
struct CandidateQueue {
    spans: Vec<usize>,
    next: usize,
}

impl<'a> SpanMatchCandidates<'a> {
    fn push(&mut self, parent: Option<SpanMatchKey<'a>>, at: usize) {
        self.all.spans.push(at);
        if let Some(parent) = parent {
            self.by_parent.entry(parent).or_default().spans.push(at);
        }
    }

    /// Marks a span as matched and returns its index. Prefers the first unmatched span whose parent has the key
    /// `parent`, and otherwise takes the first unmatched span.
    fn take_match(&mut self, parent: Option<SpanMatchKey<'a>>) -> Option<usize> {
        let alike = parent
            .and_then(|parent| self.by_parent.get_mut(&parent))
            .and_then(|queue| queue.first_unmatched(&self.matched));
        let found = alike.or_else(|| self.all.first_unmatched(&self.matched))?;
        self.matched.insert(found);
        Some(found)
    }
}

impl CandidateQueue {
    fn first_unmatched(&mut self, taken: &BTreeSet<usize>) -> Option<usize> {
        let rest = &self.spans[self.next..];
        let gone = rest.iter().take_while(|at| taken.contains(at)).count();
        self.next += gone;
        self.spans.get(self.next).copied()
    }
}

fn added_span(trace: &NormalizedTrace<'_>, at: usize) -> UnmatchedSpan {
    let span = span_snapshot(trace, at);
    let (index, parent) = span.span.path.split_last().expect("a path names its span");
    let target = SpanLocation {
        what: "span",
        path: Vec::new(),
        parent_path: parent.to_vec(),
        index: Some(*index),
    };
    UnmatchedSpan { target, span }
}

fn removed_span(trace: &NormalizedTrace<'_>, at: usize) -> UnmatchedSpan {
    let span = span_snapshot(trace, at);
    let target = SpanLocation {
        what: "span",
        path: span.span.path.clone(),
        parent_path: Vec::new(),
        index: None,
    };
    UnmatchedSpan { target, span }
}

fn span_snapshot(trace: &NormalizedTrace<'_>, at: usize) -> SpanSnapshot {
    SpanSnapshot {
        span: trace.span_ref(at),
        duration_nanos: trace.spans[at].duration.unwrap_or_default(),
        status: trace.spans[at].status,
    }
}

/// Lists the changes between two matching spans. `longest` is the duration of the longest span of both traces.
fn span_changes(
    base: &NormalizedSpan<'_>,
    compare: &NormalizedSpan<'_>,
    longest: i64,
) -> Vec<SpanChange> {
    let mut changes = Vec::new();
    if base.identity.name != compare.identity.name {
        changes.push(modified_value_change(
            ChangeTarget::NAME,
            base.identity.name,
            compare.identity.name,
        ));
    }
    let differs = match (base.duration, compare.duration) {
        (Some(a), Some(b)) => tolerance::duration_differs(a, b, longest),
        (a, b) => a != b,
    };
    if differs {
        changes.push(modified_value_change(
            ChangeTarget::DURATION,
            base.duration,
            compare.duration,
        ));
    }
    if base.status != compare.status {
        changes.push(modified_value_change(
            ChangeTarget::STATUS,
            base.status,
            compare.status,
        ));
    }
    let keys: BTreeSet<&String> = base
        .attributes
        .keys()
        .chain(compare.attributes.keys())
        .collect();
    for key in keys {
        changes.extend(attribute_change(
            key,
            base.attributes.get(key),
            compare.attributes.get(key),
        ));
    }
    changes
}

fn modified_value_change(
    target: ChangeTarget,
    before: impl Into<Json>,
    after: impl Into<Json>,
) -> SpanChange {
    SpanChange {
        op: ChangeOp::Modify,
        target,
        before: before.into(),
        after: after.into(),
    }
}

fn attribute_change(
    key: &str,
    before: Option<&AttributeValue>,
    after: Option<&AttributeValue>,
) -> Option<SpanChange> {
    let op = match (before, after) {
        (None, None) => return None,
        (None, Some(_)) => ChangeOp::Add,
        (Some(_), None) => ChangeOp::Remove,
        (Some(a), Some(b)) if tolerance::attribute_differs(key, a, b) => ChangeOp::Modify,
        (Some(_), Some(_)) => return None,
    };
    let json =
        |value: Option<&AttributeValue>| value.map_or(Json::Null, |value| value.to_json(base64));
    Some(SpanChange {
        op,
        target: ChangeTarget::attribute(key),
        before: json(before),
        after: json(after),
    })
}

fn base64(bytes: &[u8]) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(bytes)
}
