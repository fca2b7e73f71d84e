//! Derives from a query which columns its scans read, and by which conditions they skip rows.

use std::sync::Arc;

use takt_block::{ScanRequest, TraceDetail};
use takt_engine::{predicate_columns, tag_columns};
use takt_trace::{Column, Projection};
use takt_traceql::{Field, FieldKind, Filter, Intrinsic, MetricsFunction, Pipeline, Scope};

use super::QueryPlan;
use super::tag_list::TagListTarget;

/// Maximum number of required spans that a scan looks for. Each costs a round trip.
const MAX_REQUIRED_SPANS: usize = 2;

/// The columns that an unscoped attribute adds to a projection, besides those named after its key.
const UNSCOPED_COLUMNS: [Column; 4] = [
    Column::Resource,
    Column::Scope,
    Column::Events,
    Column::Links,
];

/// The fields that a query or filter refers to.
#[derive(Debug, Clone, Default)]
pub(crate) struct QueryFields {
    fields: Vec<Field>,
    /// The columns that the query needs without naming a field, as `compare()` does.
    implied: Vec<Column>,
    has_whole_resources: bool,
}

impl QueryFields {
    pub(crate) fn of_plan(plan: &QueryPlan) -> Self {
        let mut fields = Self::default();

        match plan {
            QueryPlan::Search(search) => fields.add_pipeline(&search.pipeline),
            QueryPlan::List(list) => {
                fields.add_filter(list.filter.as_ref());
                match &list.target {
                    TagListTarget::Values(field) => fields.add(field),
                    TagListTarget::Names(_) => fields.include_everything(),
                }
            }
            QueryPlan::Metrics(metrics) => {
                for (query, plan) in metrics.queries().into_iter().zip(&metrics.plans) {
                    fields.add_pipeline(&query.pipeline);
                    plan.fields_read().into_iter().for_each(|it| fields.add(it));

                    if let MetricsFunction::Compare(compare) = &query.function {
                        fields.add_filter(Some(&compare.selection));
                        fields.add(&Field::intrinsic(Intrinsic::TraceRootName));
                        fields.include_everything();
                    }
                }
                if metrics.services.is_some() {
                    fields.add(&Field::intrinsic(Intrinsic::TraceRootName));
                    fields.include_everything();
                }
            }
        }
        fields
    }

    pub(crate) fn of_filter(filter: Option<&Filter>) -> Self {
        let mut fields = Self::default();
        fields.add_filter(filter);
        fields
    }

    fn add(&mut self, field: &Field) {
        self.has_whole_resources |= field.is_any_attribute();
        self.fields.push(field.clone());
    }

    fn add_pipeline(&mut self, pipeline: &Pipeline) {
        takt_engine::for_each_field(pipeline, &mut |field| self.add(field));
    }

    fn add_filter(&mut self, filter: Option<&Filter>) {
        if let Some(expr) = filter.and_then(|it| it.expr.as_ref()) {
            expr.for_each_field(&mut |field| self.add(field));
        }
    }

    fn include_everything(&mut self) {
        self.implied = UNSCOPED_COLUMNS.to_vec();
        self.has_whole_resources = true;
    }

    fn has_any(&self, intrinsics: &[Intrinsic]) -> bool {
        let mut kinds = self.fields.iter().map(|field| &field.kind);
        kinds.any(|kind| matches!(kind, FieldKind::Intrinsic(it) if intrinsics.contains(it)))
    }

    /// Whether the query needs the root span of each trace.
    pub(crate) fn needs_roots(&self) -> bool {
        self.has_any(&[Intrinsic::TraceRootName, Intrinsic::TraceRootService])
    }

    /// Whether the query needs the IDs, times or roots of traces.
    pub(crate) fn needs_trace_table(&self) -> bool {
        self.needs_roots() || self.has_any(&[Intrinsic::TraceId, Intrinsic::TraceDuration])
    }

    /// Whether the query tests attributes that it does not name.
    pub(crate) fn tests_any_attribute(&self) -> bool {
        self.has_any(&[Intrinsic::AnyAttribute])
    }

    /// Returns a request for `projection` that every source fills with the same columns, so that
    /// the results can be joined.
    pub(crate) fn uniform_request(&self, projection: Projection) -> ScanRequest {
        let has_resources = projection.has(&Column::Resource);
        let mut request = ScanRequest {
            has_whole_resources: has_resources && self.has_whole_resources,
            is_rest_only_trace_state: true,
            ..ScanRequest::new(projection)
        };

        for field in self.fields.iter().filter(|_| has_resources) {
            if let FieldKind::Attribute(Scope::Resource | Scope::Any, key) = &field.kind {
                request.resource_keys.insert(key.to_string());
            }
        }
        request
    }

    /// Returns a request for `projection`. For an unscoped attribute, it reads only the scopes that
    /// have the key.
    pub(crate) fn request(&self, projection: Projection, traces: TraceDetail) -> ScanRequest {
        let mut request = ScanRequest {
            traces,
            ..self.uniform_request(projection)
        };
        let Projection::Only(columns) = &mut request.projection else {
            return request;
        };

        let mut needed = Projection::only(self.implied.iter().cloned());
        for field in &self.fields {
            match &field.kind {
                FieldKind::Attribute(Scope::Any, key) => {
                    if columns.contains(&Column::Attr(key.to_string())) {
                        request.unscoped_keys.insert(key.to_string());
                    }
                }
                _ => needed = needed.union(tag_columns(field, None)),
            }
        }

        for key in &request.unscoped_keys {
            columns.remove(&Column::EventAttr(key.clone()));
            columns.remove(&Column::LinkAttr(key.clone()));
        }
        if !request.unscoped_keys.is_empty() {
            columns.retain(|column| !UNSCOPED_COLUMNS.contains(column) || needed.has(column));
        }
        request
    }
}

/// A filter that depends only on a span's own values.
#[derive(Debug)]
pub(crate) struct SpanCondition {
    pub(crate) filter: Filter,
    pub(crate) columns: ScanRequest,
}

/// Conditions that a span must all satisfy.
#[derive(Debug, Clone, Default)]
pub(crate) struct SpanConditions(pub(crate) Arc<[SpanCondition]>);

impl SpanConditions {
    pub(crate) fn new(filters: Vec<Filter>) -> Self {
        let conditions = filters.into_iter().map(|filter| {
            let fields = QueryFields::of_filter(Some(&filter));
            let columns = fields.request(predicate_columns(&filter), TraceDetail::None);
            SpanCondition { filter, columns }
        });
        Self(conditions.collect())
    }

    /// Returns a request for the columns of all conditions.
    pub(crate) fn request(&self) -> ScanRequest {
        let mut fields = QueryFields::default();
        let mut projection = Projection::only([]);
        for condition in self.0.iter() {
            fields.add_filter(Some(&condition.filter));
            projection = projection.union(predicate_columns(&condition.filter));
        }
        fields.request(projection, TraceDetail::None)
    }
}

/// The rows that can affect a query's result.
#[derive(Debug)]
pub(crate) enum RelevantRows {
    /// The spans that satisfy the conditions.
    Spans(SpanConditions),
    /// All spans of the traces that have, for each entry, a span that satisfies its conditions.
    Traces(Vec<SpanConditions>),
}

impl RelevantRows {
    /// Chooses the rows for evaluating `pipelines`. `needs_relatives` says that a matching span's
    /// result depends on other spans of its trace.
    pub(crate) fn new(pipelines: &[&Pipeline], needs_relatives: bool) -> Self {
        let leading = takt_engine::span_conditions(pipelines.iter().copied());
        if !needs_relatives && !leading.is_empty() {
            return Self::Spans(SpanConditions::new(leading));
        }

        let required = match pipelines {
            [pipeline] => takt_engine::required_spans(pipeline),
            _ => Vec::from_iter((!leading.is_empty()).then_some(leading)),
        };
        let required = required.into_iter().take(MAX_REQUIRED_SPANS);
        Self::Traces(required.map(SpanConditions::new).collect())
    }
}
