//! Runs a `compare()` query one row group at a time, so that the caller can choose a sample.

use takt_engine::{PartialMetrics, SteppedTimeRange};
use takt_model::{RequestCategory, TenantId, TimeRange};
use takt_traceql::{
    CompareArgs, Filter, Hint, MetricsExpr, MetricsFunction, MetricsQuery, Query, QueryBody, Static,
};

use crate::base::error::{InvalidRequest, QueryError};
use crate::base::response::QueryResponse;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::merge::{MergedResult, QueryExecution, RowGroup};
use crate::operations::cells::route_to_cells;
use crate::operations::series::prepare_extrapolation;
use crate::plan;
use crate::plan::hints::{self, DROPPED, EXTRAPOLATE, RANKING};
use crate::plan::partial_result::PartialResult;

/// A request to compare selected spans with the baseline, which is the rest of the spans that a search matches.
#[derive(Debug, Clone, Copy)]
pub struct SpanComparisonQuery<'a> {
    /// A TraceQL search that matches both the selection and the baseline.
    pub query: &'a str,
    pub selection: &'a Filter,
    /// The selection as the user wrote it, for warnings.
    pub selection_text: &'a str,
    pub window: TimeRange,
    /// Limits the selection to the spans that start in this range.
    pub selection_window: Option<TimeRange>,
}

/// A running span comparison. Its `read_*` methods fail if the query exceeds a limit or is cancelled.
#[derive(Debug)]
pub struct SpanComparisonRun {
    run: QueryExecution,
    skips_other_cells: bool,
    warnings: Vec<String>,
}

impl SpanComparisonRun {
    /// Compiles the comparison and lists its sources.
    ///
    /// # Errors
    /// When the query is invalid.
    pub async fn start(
        context: &RequestContext,
        tenants: &[TenantId],
        request: SpanComparisonQuery<'_>,
    ) -> Result<Self, QueryError> {
        let (mut query, mut warnings) = build_compare_query(request)?;
        let context = &context.apply_dropped_hint(&query);
        let routes = route_to_cells(context, tenants, RequestCategory::Metrics)?;
        warnings.extend(prepare_extrapolation(
            context, tenants, &mut query, &routes,
        )?);
        let (start, end) = (request.window.start.0, request.window.end.0);
        let step = end - start;
        let interval = SteppedTimeRange { start, end, step };
        let query = takt_traceql::optimise(query);
        let plan = plan::compile_without_exemplars(context.settings(), &query, interval)?;
        Ok(Self {
            run: QueryExecution::start(context, &routes.local, plan).await?,
            skips_other_cells: !routes.remote.is_empty(),
            warnings,
        })
    }

    pub fn handle(&self) -> &QueryHandle {
        self.run.handle()
    }

    /// Lists the row groups that may contain matching spans, or none under a label policy.
    pub async fn row_groups(&mut self) -> Vec<RowGroup> {
        self.run.row_groups().await
    }

    /// Calls `visit` with the counts of each row group, in order. Returns the number of spans in the row groups.
    pub async fn read_row_groups(
        &mut self,
        groups: &[RowGroup],
        mut visit: impl FnMut(Vec<PartialMetrics>) -> Result<(), QueryError>,
    ) -> Result<u64, QueryError> {
        let visit = |found| visit(into_partials(found));
        self.run.read_row_groups(groups, visit).await
    }

    /// Calls `visit` with the counts of each live segment.
    pub async fn read_live_segments(
        &mut self,
        mut visit: impl FnMut(Vec<PartialMetrics>) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        self.run
            .read_live_segments(|found| visit(into_partials(found)))
            .await
    }

    /// Returns the merged counts of all sources.
    pub async fn read_all(&mut self) -> Result<Vec<PartialMetrics>, QueryError> {
        while self.run.advance().await? {}
        Ok(match &mut self.run.result {
            MergedResult::Merged(partial_result) => into_partials(std::mem::replace(
                partial_result,
                PartialResult::Metrics(Vec::new()),
            )),
            MergedResult::Search(_) => unreachable!("a comparison is a metrics query"),
        })
    }

    /// Records the cost of the query. Returns its warnings, and the reasons why it is partial.
    ///
    /// # Errors
    /// When no block could be read.
    pub fn finish(&mut self) -> Result<QueryResponse<()>, QueryError> {
        self.run.record_cost();
        let mut reply = QueryResponse::new((), self.run.partial_reasons()?);
        if self.skips_other_cells {
            let reason = "spans in other cells were not compared; query each cell separately";
            reply.partial_reasons.push(reason.to_owned());
        }
        reply.warnings.append(&mut self.warnings);
        reply.warnings.append(&mut self.run.progress.warnings);
        Ok(reply)
    }
}

fn into_partials(partial_result: PartialResult) -> Vec<PartialMetrics> {
    let PartialResult::Metrics(partials) = partial_result else {
        unreachable!("a comparison is a metrics query");
    };
    partials
}

/// Returns the `compare()` query of a request, and the warnings about it.
fn build_compare_query(
    request: SpanComparisonQuery<'_>,
) -> Result<(Query, Vec<String>), QueryError> {
    let (mut query, mut warnings) = plan::parse_query(request.query)?;
    warnings.extend(takt_traceql::warnings(request.selection_text));
    warnings.extend(hints::normalize(&mut query));
    let Query {
        body: QueryBody::Search(pipeline),
        mut hints,
        ..
    } = query
    else {
        let reason = "it must match spans; remove the metrics function";
        return Err(InvalidRequest::parameter("q", reason).into());
    };
    hints.retain(|hint| [DROPPED, EXTRAPOLATE].contains(&hint.name.as_str()));
    hints.push(Hint {
        name: RANKING.to_owned(),
        value: Static::Bool(true),
    });
    let window = request.selection_window;
    let function = MetricsFunction::Compare(CompareArgs {
        selection: request.selection.clone(),
        top: 1,
        window: window.map(|window| (window.start.0, window.end.0)),
    });
    let query = Query {
        body: QueryBody::Metrics(MetricsExpr::Query(MetricsQuery {
            pipeline,
            function,
            by: Vec::new(),
        })),
        order: None,
        hints,
    };
    // Queriers receive the query as text, so it must pass the same validation here.
    let (query, _) = plan::parse_query(&query.to_string())?;
    Ok((query, warnings))
}
