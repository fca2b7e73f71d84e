//! Compiles a caller's label policy to a mask for each tenant, which selects the spans that the
//! caller may see (ADR 45).

mod selector;

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_block::ScanRequest;
use takt_engine::Bitmap;
use takt_model::{TenantId, TimeRange};
use takt_policy::access_filter::{AccessFilter, Redaction, VisibilityRule};
use takt_trace::SpanColumns;
use takt_traceql::{BinaryOp, Expr, Filter, Pipeline, Static};

use self::selector::{allow_filter, any_of, deny_filters, not};
use super::scan::SpanConditions;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};

/// A caller's label policy, with its selectors compiled to TraceQL filters.
#[derive(Debug)]
pub(crate) struct CompiledAccessFilter {
    /// A tenant without an entry is unrestricted.
    pub(crate) masks: BTreeMap<TenantId, Arc<SpanMask>>,
    /// The rules as text. Callers with the same text share the cached results of jobs.
    pub(crate) cache_key: String,
    pub(crate) redaction: Redaction,
}

impl CompiledAccessFilter {
    pub(crate) fn new(access_filter: &AccessFilter) -> Self {
        let rules = access_filter.rules.iter();
        let masks = rules.map(|(tenant, rules)| (tenant.clone(), Arc::new(SpanMask::new(rules))));
        Self {
            masks: masks.collect(),
            cache_key: format!("{:?}", access_filter.rules),
            redaction: access_filter.redaction.clone(),
        }
    }
}

/// Selects the spans of one tenant that any of a caller's rules shows.
#[derive(Debug)]
pub(crate) struct SpanMask {
    /// The rules before compilation, which jobs carry to other processes.
    pub(crate) source: Vec<VisibilityRule>,
    rules: Vec<CompiledRule>,
    /// The columns that the rules test.
    pub(crate) columns: ScanRequest,
    /// Conditions that every visible span satisfies. A scan tests them on dictionaries.
    pub(crate) conditions: SpanConditions,
}

impl SpanMask {
    pub(crate) fn new(source: &[VisibilityRule]) -> Self {
        let rules = Vec::from_iter(source.iter().map(CompiledRule::new));
        let filters = rules.iter().flat_map(CompiledRule::filters).cloned();
        let columns = SpanConditions::new(filters.collect()).request();

        let each: Option<Vec<Expr>> = rules.iter().map(CompiledRule::to_expr).collect();
        let conditions = each.map_or_else(Vec::new, |each| {
            let expr = Some(any_of(each));
            takt_engine::span_conditions([&Pipeline::from_filter(Filter { expr })])
        });
        Self {
            source: source.to_vec(),
            rules,
            columns,
            conditions: SpanConditions::new(conditions),
        }
    }

    /// Returns the visible rows of `spans`, which must have the mask's columns.
    pub(crate) fn visible_rows(
        &self,
        spans: &SpanColumns,
        handle: &QueryHandle,
    ) -> Result<Bitmap, QueryError> {
        let mut visible = Bitmap::zeros(spans.len());
        if !spans.is_empty() {
            for rule in &self.rules {
                visible.or(&rule.visible_rows(spans, handle)?);
            }
        }
        Ok(visible)
    }
}

/// The filters of one rule. It shows the spans that match any filter in `allow` and none in `deny`.
#[derive(Debug)]
struct CompiledRule {
    allow: Vec<Filter>,
    deny: Vec<Filter>,
}

impl CompiledRule {
    /// Compiles a rule. A selector that fails to compile shows no span in `allow`, and hides all
    /// spans in `deny`.
    fn new(rule: &VisibilityRule) -> Self {
        // The default filter, `{ }`, matches every span.
        let allow = if rule.allow.is_empty() {
            vec![Filter::default()]
        } else {
            rule.allow.iter().filter_map(allow_filter).collect()
        };
        let deny = rule.deny.iter().flat_map(deny_filters);
        let deny = deny.map(Option::unwrap_or_default).collect();
        Self { allow, deny }
    }

    fn filters(&self) -> impl Iterator<Item = &Filter> {
        self.allow.iter().chain(&self.deny)
    }

    /// Converts the rule to one expression. Returns `None` if it tests events or links, whose
    /// conditions cannot be combined.
    fn to_expr(&self) -> Option<Expr> {
        if self.filters().any(takt_traceql::references_events_or_links) {
            return None;
        }

        let matches_any = |filters: &[Filter]| {
            let expr = |it: &Filter| it.expr.clone().unwrap_or(Expr::Static(Static::Bool(true)));
            any_of(filters.iter().map(expr))
        };
        let allowed = matches_any(&self.allow);
        if self.deny.is_empty() {
            return Some(allowed);
        }
        let not_denied = not(matches_any(&self.deny));
        Some(Expr::binary(BinaryOp::And, allowed, not_denied))
    }

    fn visible_rows(
        &self,
        spans: &SpanColumns,
        handle: &QueryHandle,
    ) -> Result<Bitmap, QueryError> {
        let find = |filter: &Filter| {
            with_eval_context(TimeRange::ALL, None, handle, |scope| {
                takt_engine::filter_spans(spans, filter, scope)
            })
        };

        let mut shown = Bitmap::zeros(spans.len());
        for filter in &self.allow {
            shown.or(&find(filter)?);
        }
        for filter in &self.deny {
            shown.subtract(&find(filter)?);
        }
        Ok(shown)
    }
}
