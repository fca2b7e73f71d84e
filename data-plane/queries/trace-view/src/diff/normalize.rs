//! Converts a trace to a tree of comparable spans, in an order that does not depend on the order of arrival.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use opentelemetry_proto::tonic::trace::v1::Span;
use regex::Regex;
use takt_trace::{SpanKind, SpanStatusCode};
use takt_wire::tempopb::Trace;

use super::DiffError;
use super::document::{DiffWarning, SpanRef, TraceMeta};
use crate::value::{self, AttributeValue, hex, service_name};

/// Matches a UUID, or a word that contains a digit.
static ID_IN_NAME: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i-u)[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[a-z]*[0-9][0-9a-z]*")
        .expect("the pattern is a constant")
});

takt_model::named! {
    /// One of the two compared traces, as warnings name it.
    #[derive(Debug, Clone, Copy)]
    pub(super) enum DiffSide {
        Base => "base",
        Compare => "compare",
    }
}

/// A trace ready to be compared.
#[derive(Debug, Default)]
pub(super) struct NormalizedTrace<'a> {
    pub(super) meta: TraceMeta,
    /// In depth-first order, with siblings ordered by start time.
    pub(super) spans: Vec<NormalizedSpan<'a>>,
    pub(super) warnings: Vec<DiffWarning>,
}

#[derive(Debug)]
pub(super) struct NormalizedSpan<'a> {
    pub(super) identity: SpanMatchKey<'a>,
    /// The name, with a placeholder for each number or ID.
    name_pattern: Cow<'a, str>,
    /// The parent's index in [`NormalizedTrace::spans`].
    pub(super) parent: Option<usize>,
    /// The span's position among its siblings, or among the roots.
    index: u32,
    pub(super) start: u64,
    pub(super) end: u64,
    /// `None` if the span has no start or ends before it.
    pub(super) duration: Option<i64>,
    pub(super) status: &'static str,
    pub(super) attributes: BTreeMap<String, AttributeValue>,
}

/// The fields by which spans are matched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct SpanMatchKey<'a> {
    pub(super) service: &'a str,
    pub(super) name: &'a str,
    pub(super) kind: &'static str,
}

impl NormalizedSpan<'_> {
    /// Returns a key that is equal for spans whose names differ only in numbers or IDs.
    pub(super) fn operation(&self) -> SpanMatchKey<'_> {
        SpanMatchKey {
            service: self.identity.service,
            name: &self.name_pattern,
            kind: self.identity.kind,
        }
    }
}

impl NormalizedTrace<'_> {
    /// Returns the [operation](NormalizedSpan::operation) of the span's parent.
    pub(super) fn parent_key(&self, span: &NormalizedSpan<'_>) -> Option<SpanMatchKey<'_>> {
        span.parent.map(|parent| self.spans[parent].operation())
    }

    /// Returns the child index at each level, from the root down to the span at `at`.
    pub(super) fn child_index_path(&self, at: usize) -> Vec<u32> {
        let mut path: Vec<u32> = std::iter::successors(Some(at), |at| self.spans[*at].parent)
            .map(|at| self.spans[at].index)
            .collect();
        path.reverse();
        path
    }

    pub(super) fn span_ref(&self, at: usize) -> SpanRef {
        let identity = self.spans[at].identity;
        SpanRef {
            path: self.child_index_path(at),
            service: identity.service.to_owned(),
            name: identity.name.to_owned(),
            kind: identity.kind,
        }
    }
}

/// Maximum sum of the depths of all spans in a trace. The diff reports spans with their paths from the root, so its
/// memory grows with this sum. A trace above the limit is rejected.
const MAX_PATH_STEPS: usize = 16 << 20;

/// An OTLP span with the key by which it is matched to a span of the other trace.
#[derive(Clone, Copy)]
struct SpanWithMatchKey<'a> {
    span: &'a Span,
    /// The span's position in the OTLP trace. Its ID may not be unique.
    position: usize,
    identity: SpanMatchKey<'a>,
}

pub(super) fn normalize_trace(
    trace: &Trace,
    side: DiffSide,
) -> Result<NormalizedTrace<'_>, DiffError> {
    let spans = collect_keyed_spans(trace);
    let meta = TraceMeta {
        trace_id: spans
            .iter()
            .find(|raw| !raw.span.trace_id.is_empty())
            .map(|raw| hex(&raw.span.trace_id))
            .unwrap_or_default(),
        span_count: spans.len(),
    };
    let mut normal = NormalizedTrace {
        meta,
        spans: Vec::with_capacity(spans.len()),
        warnings: collect_warnings(&spans, side),
    };
    add_spans_depth_first(&spans, &mut normal)?;
    Ok(normal)
}

fn collect_keyed_spans(trace: &Trace) -> Vec<SpanWithMatchKey<'_>> {
    let mut spans = Vec::new();
    for group in &trace.resource_spans {
        let of_resource = group
            .resource
            .as_ref()
            .map_or("", |resource| service_name(&resource.attributes));
        for span in group.scope_spans.iter().flat_map(|scope| &scope.spans) {
            let own = service_name(&span.attributes);
            let identity = SpanMatchKey {
                service: if own.is_empty() { of_resource } else { own },
                name: &span.name,
                kind: enum_name(&SpanKind::NAMES, span.kind),
            };
            spans.push(SpanWithMatchKey {
                span,
                position: spans.len(),
                identity,
            });
        }
    }
    spans
}

fn enum_name<const N: usize>(names: &[&'static str; N], number: i32) -> &'static str {
    usize::try_from(number)
        .ok()
        .and_then(|number| names.get(number))
        .copied()
        .unwrap_or("unknown")
}

/// Adds the spans to `normal` in depth-first order. A span whose parent is missing is a root. Spans that are reachable
/// only through a cycle come last, under further roots. If spans share an ID, the first one reached gets the children.
fn add_spans_depth_first<'a>(
    spans: &[SpanWithMatchKey<'a>],
    normal: &mut NormalizedTrace<'a>,
) -> Result<(), DiffError> {
    let known: HashMap<&[u8], ()> = spans.iter().map(|raw| (span_id(raw), ())).collect();
    let mut children = HashMap::<&[u8], Vec<SpanWithMatchKey<'a>>>::new();
    let mut sorted = spans.to_vec();
    sorted.sort_by_key(|raw| (raw.span.start_time_unix_nano, span_id(raw)));
    for raw in &sorted {
        let parent = raw.span.parent_span_id.as_slice();
        let parent = if known.contains_key(parent) {
            parent
        } else {
            &[]
        };
        children.entry(parent).or_default().push(*raw);
    }
    let roots = children.remove([].as_slice()).unwrap_or_default();
    let mut layout = TreeBuilder {
        children,
        is_placed: vec![false; spans.len()],
        steps: 0,
    };
    let mut next_root = 0;
    for root in roots.into_iter().chain(sorted) {
        if layout.add_subtree(root, next_root, normal)? {
            next_root += 1;
        }
    }
    Ok(())
}

fn span_id<'a>(raw: &SpanWithMatchKey<'a>) -> &'a [u8] {
    &raw.span.span_id
}

struct TreeBuilder<'a> {
    /// The ordered children of each span, keyed by that span's ID.
    children: HashMap<&'a [u8], Vec<SpanWithMatchKey<'a>>>,
    /// Whether the span at each position has been added.
    is_placed: Vec<bool>,
    /// The summed length of the root-to-span paths of all spans added so far. [`MAX_PATH_STEPS`] limits it.
    steps: usize,
}

/// A stack frame of the depth-first traversal: a parent span and the children that remain to be added.
struct ParentStackFrame<'a> {
    parent: usize,
    depth: usize,
    rest: std::vec::IntoIter<SpanWithMatchKey<'a>>,
    next_index: u32,
}

impl<'a> TreeBuilder<'a> {
    /// Adds `root` and its descendants. Returns false if it was already added.
    fn add_subtree(
        &mut self,
        root: SpanWithMatchKey<'a>,
        index: u32,
        normal: &mut NormalizedTrace<'a>,
    ) -> Result<bool, DiffError> {
        let Some(first) = self.add_span(root, None, index, 1, normal)? else {
            return Ok(false);
        };
        let mut open = vec![first];
        while let Some(level) = open.last_mut() {
            let Some(child) = level.rest.next() else {
                open.pop();
                continue;
            };
            let (parent, depth, index) = (level.parent, level.depth, level.next_index);
            if let Some(below) = self.add_span(child, Some(parent), index, depth + 1, normal)? {
                level.next_index += 1;
                open.push(below);
            }
        }
        Ok(true)
    }

    fn add_span(
        &mut self,
        raw: SpanWithMatchKey<'a>,
        parent: Option<usize>,
        index: u32,
        depth: usize,
        normal: &mut NormalizedTrace<'a>,
    ) -> Result<Option<ParentStackFrame<'a>>, DiffError> {
        if std::mem::replace(&mut self.is_placed[raw.position], true) {
            return Ok(None);
        }
        self.steps += depth;
        if self.steps > MAX_PATH_STEPS {
            return Err(DiffError::TooDeep);
        }
        let at = normal.spans.len();
        normal.spans.push(NormalizedSpan {
            identity: raw.identity,
            name_pattern: ID_IN_NAME.replace_all(raw.identity.name, "{id}"),
            parent,
            index,
            start: raw.span.start_time_unix_nano,
            end: raw.span.end_time_unix_nano,
            duration: duration(raw.span),
            status: enum_name(
                &SpanStatusCode::NAMES,
                raw.span.status.as_ref().map_or(0, |status| status.code),
            ),
            attributes: value::attribute_map(&raw.span.attributes),
        });
        Ok(Some(ParentStackFrame {
            parent: at,
            depth,
            rest: self
                .children
                .remove(span_id(&raw))
                .unwrap_or_default()
                .into_iter(),
            next_index: 0,
        }))
    }
}

/// Returns the duration in nanoseconds, or `None` if the span has no start (which OTLP requires) or ends before it.
fn duration(span: &Span) -> Option<i64> {
    let (start, end) = (span.start_time_unix_nano, span.end_time_unix_nano);
    let nanos = end.checked_sub(start)?;
    i64::try_from(nanos).ok().filter(|_| start > 0)
}

fn collect_warnings(spans: &[SpanWithMatchKey<'_>], side: DiffSide) -> Vec<DiffWarning> {
    let side = side.name();
    let mut warnings = Vec::new();
    let mut invalid: Vec<SpanMatchKey<'_>> = spans
        .iter()
        .filter(|raw| duration(raw.span).is_none())
        .map(|raw| raw.identity)
        .collect();
    if !invalid.is_empty() {
        invalid.sort_unstable();
        let mut examples: Vec<String> = invalid.iter().take(3).map(ToString::to_string).collect();
        if invalid.len() > 3 {
            examples.push(format!("and {} more", invalid.len() - 3));
        }
        warnings.push(DiffWarning {
            code: "invalid_duration",
            message: format!(
                "{side} trace has {} span(s) without a valid duration, shown as null in the changes: [{}]",
                invalid.len(),
                examples.join("; ")
            ),
        });
    }
    if spans.is_empty() {
        warnings.push(DiffWarning {
            code: "zero_span_trace",
            message: format!("{side} trace has no spans, so nothing matches"),
        });
    }
    warnings
}

impl std::fmt::Display for SpanMatchKey<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{:?} service {:?} kind {:?}",
            self.name, self.service, self.kind
        )
    }
}
