//! Applies a caller's label policy, which restricts the spans that the caller may see.
//!
//! The policy's selectors are evaluated on the source data, and the visible spans are decoded into new segments. The query then
//! runs on those segments only, so structure, durations, counts and tag values reveal nothing about hidden spans.
//! A metrics query that evaluates each span independently uses the selectors as its first filter instead.

mod sampling_decisions;
mod scope;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{FutureExt as _, TryStreamExt as _};
use moka::sync::Cache;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use prost::Message as _;
use takt_block::{BlockMeta, StripeKey};
use takt_engine::Bitmap;
use takt_model::{TenantId, TimeRange, TraceId};
use takt_policy::access_filter::{AccessFilter, Redaction, RedactionLevel, VisibilityRule};
use takt_policy::selector::{Comparison, FieldScope, Matcher, Selector, Value, compile_regex};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{Projection, Segment, SpanColumns, encode, reorder};
use takt_traceql::{BinaryOp, Expr, Field, Filter, Scope, Static, UnaryOp};

use self::sampling_decisions::ReadPurpose;
pub(crate) use self::scope::VisibleScope;
use super::QuerySources;
use super::recent::{RecentSegment, SegmentLocation};
use super::stripes::list_stripes;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::jobs::job::{load_columns, trace_ordinals, with_eval_context};
use crate::operations::trace_by_id::read_block_fragment;

/// A caller's label policy, with its selectors compiled to TraceQL filters.
#[derive(Debug)]
pub(crate) struct CompiledAccessFilter {
    rules: BTreeMap<TenantId, TenantAccessRules>,
    redaction: Redaction,
}

/// The compiled access rules for one tenant.
#[derive(Debug, PartialEq)]
struct TenantAccessRules {
    compiled: Arc<Vec<CompiledAccessRule>>,
    /// The rules as text. Part of the cache key, so callers with identical rules share cache entries.
    text: Arc<str>,
}

/// The filters of one rule. It shows the spans that match any filter in `allow` and none in `deny`.
#[derive(Debug, PartialEq)]
struct CompiledAccessRule {
    allow: Vec<Filter>,
    deny: Vec<Filter>,
}

/// The spans of one source after the label policy is applied, encoded as OTLP.
#[derive(Debug, Default)]
struct AccessFilteredSpans {
    visible: Vec<u8>,
    /// The spans that the caller may not see. Only filled for a lookup by trace ID.
    hidden: Vec<u8>,
}

impl CompiledAccessFilter {
    pub(crate) fn new(access_filter: &AccessFilter) -> Self {
        let rules = access_filter.rules.iter().map(|(tenant, rules)| {
            let text = format!("{rules:?}").into();
            let compiled = Arc::new(rules.iter().map(CompiledAccessRule::new).collect());
            (tenant.clone(), TenantAccessRules { compiled, text })
        });
        Self {
            rules: rules.collect(),
            redaction: access_filter.redaction.clone(),
        }
    }

    /// Whether the caller may see every span of `tenant`.
    pub(crate) fn has_full_access(&self, tenant: &TenantId) -> bool {
        !self.rules.contains_key(tenant)
    }

    /// Returns the policy as a filter on single spans, if it can be written as one and is the same for all `tenants`.
    pub(crate) fn to_span_filter(&self, tenants: &[TenantId]) -> Option<Filter> {
        let mut rules = tenants.iter().map(|tenant| self.rules.get(tenant));
        let first = rules.next()??;
        let is_same = rules.all(|other| other == Some(first));
        let conditions = first
            .compiled
            .iter()
            .map(CompiledAccessRule::to_expr)
            .collect::<Option<Vec<Expr>>>()?;
        let expr = Some(or_all(conditions));
        is_same.then_some(Filter { expr })
    }

    /// Replaces the sources of one tenant by segments with the spans that the caller may see.
    pub(crate) async fn filter_sources(
        &self,
        context: &RequestContext,
        tenant: &TenantId,
        sources: &mut QuerySources,
        scope: &VisibleScope,
        handle: &QueryHandle,
    ) -> Result<(), QueryError> {
        let Some(rules) = self.rules.get(tenant) else {
            return Ok(());
        };
        let trace_id = match scope {
            VisibleScope::Trace(id) => Some(*id),
            VisibleScope::Window { .. } => None,
        };
        // Only the visible spans count toward the query's own memory limit.
        let (all, mut lease) = (
            handle.without_query_memory_limit(),
            handle.new_memory_lease(),
        );
        let (mut parts, mut parts_lease) = (Vec::new(), all.new_memory_lease());
        for segment in &sources.fetch_segments(context, &all).await? {
            let compiled = Arc::clone(&rules.compiled);
            let filter = move |columns: &SpanColumns, handle: &QueryHandle| {
                filter_columns(columns, &compiled, trace_id, handle)
            };
            parts.push(
                context
                    .workers()
                    .run_on_segment(segment, &all, filter)
                    .await?,
            );
            parts_lease.resize_waiting(total_bytes(&parts)).await?;
        }
        let mut purpose = ReadPurpose::Evaluation;
        if let Some(id) = trace_id {
            purpose = ReadPurpose::Response;
            let stored = sources.blocks.iter().map(|meta| {
                let stored = filter_stored_trace(context, meta, &rules.compiled, id, &all);
                all.job_tolerating_block_errors(meta.key(), stored)
            });
            let mut stored =
                buffered_in_order(stored.collect(), context.settings().concurrent_blocks);
            while let Some(part) = stored.try_next().await? {
                parts.extend(part);
                parts_lease.resize_waiting(total_bytes(&parts)).await?;
            }
        }
        let mut segments = vec![self.decode_segment(context, parts, purpose, handle).await?];
        lease.resize_waiting(segments[0].columns().memory()).await?;
        segments.extend(
            Box::pin(self.visible_stripes(context, tenant, &sources.blocks, scope, handle)).await?,
        );
        handle.retain_lease(lease);
        segments.retain(|segment| !segment.columns().is_empty());
        // Each segment gets its own lane number, because two segments may contain copies of the same span.
        let recent = |(lane, segment)| RecentSegment {
            lane,
            location: SegmentLocation::Local(segment),
        };
        *sources = QuerySources {
            recent: segments.into_iter().enumerate().map(recent).collect(),
            trace: sources.trace,
            warnings: std::mem::take(&mut sources.warnings),
            ..QuerySources::default()
        };
        Ok(())
    }

    /// Returns the visible spans of each stripe in a time-range `scope`. Returns nothing for a lookup by trace ID.
    async fn visible_stripes(
        &self,
        context: &RequestContext,
        tenant: &TenantId,
        blocks: &[Arc<BlockMeta>],
        scope: &VisibleScope,
        handle: &QueryHandle,
    ) -> Result<Vec<Segment>, QueryError> {
        let (VisibleScope::Window { window, outside }, Some(rules)) =
            (scope, self.rules.get(tenant))
        else {
            return Ok(Vec::new());
        };
        let (mut segments, mut bytes, mut lease) = (Vec::new(), 0, handle.new_memory_lease());
        let is_in_window = |meta: &BlockMeta| meta.may_have_spans_in(*window);
        let within = Box::pin(list_stripes(context.store(), blocks, &is_in_window)).await;
        let within = within
            .skip_failed_blocks(handle)
            .into_iter()
            .map(|meta| (meta, None));
        let outside = outside.values().filter(|(meta, _)| meta.tenant == *tenant);
        let stripes = Vec::from_iter(
            within.chain(outside.map(|(meta, traces)| (Arc::clone(meta), Some(traces)))),
        );
        for (meta, traces) in stripes {
            let visible = handle
                .retry_for_memory(|| self.visible_segment(context, &meta, rules, handle).boxed());
            let Some(mut segment) = handle.tolerate_block_error(meta.key(), visible.await)? else {
                continue;
            };
            if let Some(traces) = traces.cloned() {
                let select = move |spans: &SpanColumns, _: &QueryHandle| {
                    Ok(reorder::select_traces(
                        spans,
                        &trace_ordinals(spans, &traces),
                    ))
                };
                segment = Segment::new(
                    context
                        .workers()
                        .run_on_segment(&segment, handle, select)
                        .await?,
                );
            }
            bytes += segment.columns().memory();
            lease.resize_waiting(bytes).await?;
            segments.push(segment);
        }
        handle.retain_lease(lease);
        Ok(segments)
    }

    /// Returns the visible spans of a stripe. The result is cached, and shared by callers with the same rules.
    async fn visible_segment(
        &self,
        context: &RequestContext,
        meta: &Arc<BlockMeta>,
        rules: &TenantAccessRules,
        handle: &QueryHandle,
    ) -> Result<Segment, QueryError> {
        let key = FilteredBlockKey {
            stripe: meta.stripe_key(),
            size: meta.size,
            rules: Arc::clone(&rules.text),
        };
        let cache = &context.executor().state().visible_blocks.0;
        if let Some(known) = cache.get(&key) {
            return Ok(known);
        }
        let parts = filter_block(
            context,
            meta,
            &rules.compiled,
            &handle.without_query_memory_limit(),
        )
        .await?;
        let segment = self
            .decode_segment(context, parts, ReadPurpose::Evaluation, handle)
            .await?;
        cache.insert(key, segment.clone());
        Ok(segment)
    }

    async fn decode_segment(
        &self,
        context: &RequestContext,
        parts: Vec<AccessFilteredSpans>,
        purpose: ReadPurpose,
        handle: &QueryHandle,
    ) -> Result<Segment, QueryError> {
        let redaction = self.redaction.clone();
        let decode = move |_: &QueryHandle| {
            let mut columns = merge_visible_spans(&parts, &redaction)?;
            sampling_decisions::strip_sampling_decisions(&mut columns, purpose);
            Ok(columns)
        };
        let columns = context.workers().run(handle, decode).await?;
        Ok(Segment::new(columns))
    }
}

/// Caches the visible spans of recently read stripes, for each set of access rules.
#[derive(Debug)]
pub(crate) struct FilteredBlockCache(Cache<FilteredBlockKey, Segment>);

#[derive(Debug, PartialEq, Eq, Hash)]
struct FilteredBlockKey {
    stripe: StripeKey,
    /// The block's size. It is part of the key because Tempo can rewrite a block under the same ID.
    size: u64,
    rules: Arc<str>,
}

impl FilteredBlockCache {
    pub(crate) fn new(max_bytes: usize) -> Self {
        // The key counts too, so that a stripe without visible spans still has a weight.
        let weight = |key: &FilteredBlockKey, segment: &Segment| {
            let key = key.rules.len() + 128;
            u32::try_from(key + segment.columns().memory()).unwrap_or(u32::MAX)
        };
        let kept = Cache::builder().max_capacity(max_bytes as u64);
        Self(kept.weigher(weight).build())
    }
}

fn total_bytes(parts: &[AccessFilteredSpans]) -> usize {
    parts
        .iter()
        .map(|part| part.visible.len() + part.hidden.len())
        .sum()
}

/// Reads every row group of a block, and returns the visible spans of each.
async fn filter_block(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    rules: &Arc<Vec<CompiledAccessRule>>,
    handle: &QueryHandle,
) -> Result<Vec<AccessFilteredSpans>, QueryError> {
    let opened = context.store().open_cached(meta).await?;
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for group in 0..opened.group_count() {
        let (mut lease, all) = (handle.new_memory_lease(), &Projection::All);
        let rows = takt_block::RowSelector::All;
        let columns = load_columns(context, &opened, group, rows, all, handle, &mut lease).await?;
        bytes += columns.memory() as u64;
        let rules = Arc::clone(rules);
        let work = move |handle: &QueryHandle| filter_columns(&columns, &rules, None, handle);
        parts.push(context.workers().run(handle, work).await?);
    }
    context
        .executor()
        .record_bytes_read(std::slice::from_ref(&meta.tenant), bytes);
    Ok(parts)
}

/// Reads one trace from a block and applies the access rules. Returns `None` if the block does not have the trace.
async fn filter_stored_trace(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    rules: &Arc<Vec<CompiledAccessRule>>,
    id: TraceId,
    handle: &QueryHandle,
) -> Result<Option<AccessFilteredSpans>, QueryError> {
    let Some(fragment) = read_block_fragment(context, meta, id, &Projection::All, handle).await?
    else {
        return Ok(None);
    };
    context
        .executor()
        .record_bytes_read(std::slice::from_ref(&meta.tenant), fragment.bytes_read);
    let rules = Arc::clone(rules);
    let work =
        move |handle: &QueryHandle| filter_columns(&fragment.columns, &rules, Some(id), handle);
    context.workers().run(handle, work).await.map(Some)
}

/// Applies the access rules to in-memory spans. If `trace_id` is set, returns only that trace's spans, including hidden ones.
fn filter_columns(
    columns: &SpanColumns,
    rules: &[CompiledAccessRule],
    trace_id: Option<TraceId>,
    handle: &QueryHandle,
) -> Result<AccessFilteredSpans, QueryError> {
    let one;
    let columns = match trace_id {
        None => columns,
        Some(id) => {
            let Some(trace) = columns.traces.find(id) else {
                return Ok(AccessFilteredSpans::default());
            };
            one = reorder::select_traces(columns, &[trace]);
            &one
        }
    };
    let mut seen = Bitmap::zeros(columns.len());
    for rule in rules {
        seen.or(&rule.visible_rows(columns, handle)?);
    }
    let message = |rows: &Bitmap| {
        let rows: Vec<u32> = rows.iter().collect();
        encode::encode_trace_proto(columns, &rows)
    };
    let mut part = AccessFilteredSpans {
        visible: message(&seen),
        hidden: Vec::new(),
    };
    if trace_id.is_some() {
        let mut hidden = Bitmap::ones(columns.len());
        hidden.subtract(&seen);
        part.hidden = message(&hidden);
    }
    Ok(part)
}

/// Combines conditions with `||`. An empty list yields `false`.
fn or_all(conditions: Vec<Expr>) -> Expr {
    let or = |left, right| Expr::binary(BinaryOp::Or, left, right);
    let any = conditions.into_iter().reduce(or);
    any.unwrap_or(Expr::Static(Static::Bool(false)))
}

impl CompiledAccessRule {
    /// Compiles a rule. A selector that fails to compile shows no span in `allow`, and hides all spans in `deny`.
    fn new(rule: &VisibilityRule) -> Self {
        let allow = match rule.allow.is_empty() {
            true => vec![Filter::default()],
            false => Vec::from_iter(
                rule.allow
                    .iter()
                    .filter_map(|it| selector_to_filter(it, false)),
            ),
        };
        let deny = rule.deny.iter().flat_map(compile_deny_filters);
        // The default filter, `{ }`, matches every span.
        let deny = deny.map(Option::unwrap_or_default).collect();
        Self { allow, deny }
    }

    /// Converts the rule to one expression. Returns `None` if it tests events or links, whose conditions cannot be combined.
    fn to_expr(&self) -> Option<Expr> {
        let mut all = self.allow.iter().chain(&self.deny);
        if all.any(takt_traceql::references_events_or_links) {
            return None;
        }
        let any_of = |filters: &[Filter]| {
            let expr = |it: &Filter| it.expr.clone().unwrap_or(Expr::Static(Static::Bool(true)));
            or_all(filters.iter().map(expr).collect())
        };
        let allowed = any_of(&self.allow);
        if self.deny.is_empty() {
            return Some(allowed);
        }
        let denied = Expr::Unary {
            op: UnaryOp::Not,
            operand: Box::new(any_of(&self.deny)),
        };
        Some(Expr::binary(BinaryOp::And, allowed, denied))
    }

    fn visible_rows(
        &self,
        columns: &SpanColumns,
        handle: &QueryHandle,
    ) -> Result<Bitmap, QueryError> {
        let find = |filter: &Filter| {
            with_eval_context(TimeRange::ALL, None, handle, |scope| {
                takt_engine::filter_spans(columns, filter, scope)
            })
        };
        let mut shown = Bitmap::zeros(columns.len());
        for filter in &self.allow {
            shown.or(&find(filter)?);
        }
        for filter in &self.deny {
            shown.subtract(&find(filter)?);
        }
        Ok(shown)
    }
}

/// Decodes the visible spans of all parts, without duplicates. If a trace also has hidden spans, `redaction` decides whether
/// to omit the hidden spans, include them in redacted form, or hide the whole trace.
fn merge_visible_spans(
    parts: &[AccessFilteredSpans],
    redaction: &Redaction,
) -> Result<SpanColumns, QueryError> {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::with_deduplication(&columns);
    let mut enter = |message: &[u8]| {
        let entered = decoder.append(&mut columns, message, &DecodeLimits::UNLIMITED);
        let entered = entered.map_err(|error| QueryError::Internal(error.to_string()));
        entered.map(drop)
    };
    let is_hidden = parts.iter().any(|part| !part.hidden.is_empty());
    let is_seen = parts.iter().any(|part| !part.visible.is_empty());
    if !is_seen || (is_hidden && redaction.mode == RedactionLevel::Hide) {
        return Ok(SpanColumns::default());
    }
    for part in parts {
        enter(&part.visible)?;
    }
    if redaction.mode == RedactionLevel::Attributes {
        for part in parts.iter().filter(|part| !part.hidden.is_empty()) {
            enter(&redact_spans(&part.hidden, redaction)?)?;
        }
    }
    Ok(columns)
}

/// Strips encoded spans down to their IDs, name, kind, times, status code and the attributes that `redaction` reveals.
fn redact_spans(message: &[u8], redaction: &Redaction) -> Result<Vec<u8>, QueryError> {
    let request = ExportTraceServiceRequest::decode(message);
    let mut request = request.map_err(|error| QueryError::Internal(error.to_string()))?;
    let keep = |scope: &str, attributes: &mut Vec<KeyValue>| {
        let revealed = |attribute: &KeyValue| {
            let name = format!("{scope}.{}", attribute.key);
            redaction.reveal.contains(&name)
        };
        attributes.retain(revealed);
    };
    for of in &mut request.resource_spans {
        of.schema_url.clear();
        if let Some(resource) = &mut of.resource {
            keep("resource", &mut resource.attributes);
            resource.dropped_attributes_count = 0;
            resource.entity_refs.clear();
        }
        for of in &mut of.scope_spans {
            of.scope = None;
            of.schema_url.clear();
            for span in &mut of.spans {
                keep("span", &mut span.attributes);
                span.events.clear();
                span.links.clear();
                span.trace_state.clear();
                span.dropped_attributes_count = 0;
                span.dropped_events_count = 0;
                span.dropped_links_count = 0;
                if let Some(status) = &mut span.status {
                    status.message.clear();
                }
            }
        }
    }
    Ok(request.encode_to_vec())
}

/// Compiles a deny selector. Each matcher on an event or link attribute adds a separate filter, which hides the spans where
/// that attribute has an unexpected type.
fn compile_deny_filters(selector: &Selector) -> Vec<Option<Filter>> {
    let several = selector.matchers().iter().filter(|matcher| {
        matcher.tests_events_or_links() && matcher.scope != FieldScope::Intrinsic
    });
    let of_another_type = several.map(|matcher| {
        let field = field_name(matcher);
        let no = |condition: &str| format!("({field} {condition}) = false");
        let other = type_mismatch_condition(&matcher.value, no);
        takt_traceql::parse_filter(&format!("{{ {field} != nil && {other} }}")).ok()
    });
    let denied = selector_to_filter(selector, true);
    [denied].into_iter().chain(of_another_type).collect()
}

/// Returns a TraceQL condition that is true if an attribute's type differs from that of `value`. `no` negates a comparison.
fn type_mismatch_condition(value: &Value, no: impl Fn(&str) -> String) -> String {
    match value {
        // The pattern `a^` never matches, so this comparison is true for every string.
        Value::Text(_) => no("!~ \"a^\""),
        // 2^53 + 1 is unlikely to occur, so this comparison is true for practically every number.
        Value::Int(_) | Value::Double(_) => no("!= 9007199254740993"),
        Value::Bool(_) => format!("{} && {}", no("!= true"), no("!= false")),
    }
}

/// Compiles a selector to a TraceQL filter. A deny selector (`hides`) also matches if an attribute has an unexpected type, or
/// if the attribute of a negated comparison is missing.
fn selector_to_filter(selector: &Selector, hides: bool) -> Option<Filter> {
    let matchers = selector.matchers().iter();
    let conditions = matchers.map(|matcher| matcher_condition(matcher, hides));
    let conditions: Vec<String> = conditions.collect::<Option<_>>()?;
    takt_traceql::parse_filter(&format!("{{ {} }}", conditions.join(" && "))).ok()
}

fn matcher_condition(matcher: &Matcher, hides: bool) -> Option<String> {
    if matcher.or_missing && matcher.tests_events_or_links() {
        return None;
    }
    let field = field_name(matcher);
    let sign = match matcher.comparison {
        Comparison::Equal => "=",
        Comparison::NotEqual => "!=",
        Comparison::Matches => "=~",
        Comparison::MatchesNot => "!~",
        Comparison::Greater => ">",
        Comparison::GreaterOrEqual => ">=",
        Comparison::Less => "<",
        Comparison::LessOrEqual => "<=",
    };
    if let Some(words) = matcher.allowed_enum_values() {
        return keyword_condition(&field, words, matcher);
    }
    let value = match &matcher.value {
        Value::Text(value) => Static::String(value.clone()).to_string(),
        Value::Int(nanoseconds) if matcher.scope == FieldScope::Intrinsic => {
            format!("{nanoseconds}ns")
        }
        Value::Int(number) => number.to_string(),
        Value::Double(number) => format!("{:?}", number.get()),
        Value::Bool(flag) => flag.to_string(),
    };
    // In a deny selector, a missing attribute satisfies `!=` and `!~`.
    let negates = matches!(
        matcher.comparison,
        Comparison::NotEqual | Comparison::MatchesNot
    );
    let hides_missing = hides
        && negates
        && matcher.scope != FieldScope::Intrinsic
        && !matcher.tests_events_or_links();
    let missing = match matcher.or_missing || hides_missing {
        // TraceQL rejects `= nil` for some attributes, although spans can lack them.
        true => format!("!({field} != nil) || "),
        false => String::new(),
    };
    let other = match hides && matcher.scope != FieldScope::Intrinsic {
        true => {
            let no = |condition: &str| format!("!({field} {condition})");
            let other = type_mismatch_condition(&matcher.value, no);
            format!(" || ({field} != nil && {other})")
        }
        false => String::new(),
    };
    Some(format!("({missing}{field} {sign} {value}{other})"))
}

fn field_name(matcher: &Matcher) -> String {
    let scope = match matcher.scope {
        FieldScope::Resource => Scope::Resource,
        FieldScope::Span => Scope::Span,
        FieldScope::Instrumentation => Scope::Instrumentation,
        FieldScope::Event => Scope::Event,
        FieldScope::Link => Scope::Link,
        FieldScope::Intrinsic => return matcher.key.clone(),
    };
    Field::attribute(scope, matcher.key.as_str()).to_string()
}

/// Returns a condition on an enum field such as `status`, by listing the keywords in `words` that satisfy `matcher`.
fn keyword_condition(field: &str, words: &[&str], matcher: &Matcher) -> Option<String> {
    let Value::Text(value) = &matcher.value else {
        return None;
    };
    let fits = |word: &str| {
        Some(match matcher.comparison {
            Comparison::Equal => word == value,
            Comparison::NotEqual => word != value,
            Comparison::Matches => compile_regex(value).ok()?.is_match(word),
            Comparison::MatchesNot => !compile_regex(value).ok()?.is_match(word),
            _ => return None,
        })
    };
    let mut fitting = Vec::new();
    for word in words {
        if fits(word)? {
            fitting.push(format!("{field} = {word}"));
        }
    }
    Some(match fitting.is_empty() {
        true => "(false)".to_owned(),
        false => format!("({})", fitting.join(" || ")),
    })
}
