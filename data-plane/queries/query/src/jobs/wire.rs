//! Converts jobs and their outputs to and from `takt.query.v1` messages.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_block::BlockMeta;
use takt_block::partition::SpanRow;
use takt_engine::metrics::AttributeCounts;
use takt_engine::{
    CompensatedSum, ExemplarCandidate, GroupStepValues, MetricsGroup, MetricsOptions, NEWEST_FIRST,
    PartialMetrics, SamplingStats, SearchOptions, SpanHit, SpansetHit, SteppedTimeRange, TagLimits,
    TagScope, TagValue, TagValueType, TraceHit, Value, WeightedSum,
};
use takt_model::{SpanId, TenantId, TimeRange, UnixNano};
use takt_wire::takt::query::v1::{self as proto, list_question, run_request, run_response, value};

use super::job::{BlockJob, JobOutput, QueryCost};
use crate::base::TraceFingerprint;
use crate::base::error::{InvalidRequest, QueryError};
use crate::base::work::{QueryHandle, WorkerPool};
use crate::executor::context::RequestContext;
use crate::plan::partial_result::PartialResult;
use crate::plan::tag_list::{TagListQuery, TagListTarget};
use crate::plan::{self, QueryPlan};
use crate::sources::recent::wire::decode_trace_id;

/// Encodes a job as a request to a querier.
pub(crate) fn encode_job(job: &BlockJob) -> proto::RunRequest {
    let mut request = encode_plan(&job.plan, &job.skip);
    let part = request.part.get_or_insert_default();
    part.meta = job.meta.without_trace_filter().to_json();
    (part.first_group, part.groups) = (
        saturating_u32(job.groups.start),
        saturating_u32(job.groups.len()),
    );

    let marks = job.marks.iter().map(|mark| proto::MarkedRow {
        group: mark.group,
        row: mark.row,
    });
    part.marks = marks.collect();
    request
}

/// Encodes a query plan, and the traces to skip, as a request.
pub(crate) fn encode_plan(plan: &QueryPlan, skip: &[TraceFingerprint]) -> proto::RunRequest {
    let plan = match plan {
        QueryPlan::Search(search) => run_request::Question::Search(proto::SearchQuestion {
            query: search.text.clone(),
            start: search.window.start.0,
            end: search.window.end.0,
            limit: saturating_u32(search.options.limit),
            spans_per_set: saturating_u32(search.options.spans_per_set),
            after: search.options.after.map(|(key, trace)| proto::Cursor {
                key,
                trace_id: trace.0.to_vec(),
            }),
            wants_split_roots: true,
        }),
        QueryPlan::Metrics(metrics) => run_request::Question::Metrics(proto::MetricsQuestion {
            query: metrics.text.clone(),
            start: metrics.interval.start,
            end: metrics.interval.end,
            step: metrics.interval.step,
            exemplars: saturating_u32(metrics.options.exemplars),
            max_groups: saturating_u32(metrics.options.max_groups),
            wants_all_values: true,
        }),
        QueryPlan::List(list) => run_request::Question::List(proto::ListQuestion {
            of: Some(match &list.target {
                TagListTarget::Names(None) => list_question::Of::NamesIn(String::new()),
                TagListTarget::Names(Some(scope)) => {
                    list_question::Of::NamesIn(scope.name().to_owned())
                }
                TagListTarget::Values(field) => list_question::Of::ValuesOf(field.to_string()),
            }),
            query: list.query.clone(),
            start: list.window.start.0,
            end: list.window.end.0,
            entries: list.limits.entries as u64,
            bytes: list.limits.bytes as u64,
        }),
    };
    proto::RunRequest {
        part: Some(proto::Part {
            skip_traces: skip.iter().flat_map(|trace| trace.to_be_bytes()).collect(),
            ..proto::Part::default()
        }),
        question: Some(plan),
    }
}

/// Decodes a job from a request.
pub(crate) async fn decode_job(
    context: &RequestContext,
    request: proto::RunRequest,
) -> Result<BlockJob, QueryError> {
    let part = request
        .part
        .as_ref()
        .ok_or_else(|| missing_field_error("part"))?;
    let meta = BlockMeta::from_json(&part.meta).map_err(|error| {
        InvalidRequest::message(format!("cannot read the block's metadata: {error}"))
    })?;
    let first = part.first_group as usize;
    let groups = first..first.saturating_add(part.groups as usize);

    let marks = part.marks.iter().map(|mark| SpanRow {
        stripe: meta.stripe_id(),
        group: mark.group,
        row: mark.row,
    });
    let mut marks = Vec::from_iter(marks);
    marks.sort_unstable();

    let (plan, skip) = decode_plan(context, &meta.tenant, request).await?;
    Ok(BlockJob {
        plan,
        meta: Arc::new(meta),
        groups,
        skip,
        marks: Arc::new(marks),
        rollup: None,
    })
}

/// Decodes the query plan, and the traces to skip, from a request. That compiles the query, so it
/// runs on the tenant's share of the handler pool.
pub(crate) async fn decode_plan(
    context: &RequestContext,
    tenant: &TenantId,
    request: proto::RunRequest,
) -> Result<(Arc<QueryPlan>, Arc<Vec<TraceFingerprint>>), QueryError> {
    let share = context.handler_share(tenant);
    share.call(move || compile_plan(request)).await
}

fn compile_plan(
    request: proto::RunRequest,
) -> Result<(Arc<QueryPlan>, Arc<Vec<TraceFingerprint>>), QueryError> {
    let plan = match request
        .question
        .ok_or_else(|| missing_field_error("question"))?
    {
        run_request::Question::Search(search) => QueryPlan::Search(decode_search(&search)?),
        run_request::Question::Metrics(metrics) => decode_metrics_plan(&metrics)?,
        run_request::Question::List(list) => decode_tag_list_plan(list)?,
    };
    let skip = request.part.unwrap_or_default().skip_traces;
    let skip = skip
        .as_chunks()
        .0
        .iter()
        .map(|bytes| u64::from_be_bytes(*bytes));
    Ok((Arc::new(plan), Arc::new(skip.collect())))
}

fn missing_field_error(what: &str) -> InvalidRequest {
    InvalidRequest::message(format!("the query job is missing its {what}"))
}

fn decode_search(search: &proto::SearchQuestion) -> Result<plan::CompiledSearch, QueryError> {
    let (query, _) = plan::parse_query(&search.query)?;
    let options = SearchOptions {
        limit: search.limit as usize,
        spans_per_set: search.spans_per_set as usize,
        order: query.order.unwrap_or(NEWEST_FIRST),
        after: search
            .after
            .as_ref()
            .map(|after| (after.key, decode_trace_id(&after.trace_id))),
    };
    let window = TimeRange {
        start: UnixNano(search.start),
        end: UnixNano(search.end),
    };

    let mut compiled = plan::CompiledSearch::new(&query, window, options)?;
    // A frontend of release 0.3.0 would take the parts of split traces for results.
    if !search.wants_split_roots && compiled.is_search_for_roots() {
        compiled.evaluates_spans_independently = false;
    }
    Ok(compiled)
}

/// Whether `response` lacks the traces in `skip` that match, because it comes from release 0.3.0.
pub(super) fn omits_split_roots(
    response: &proto::RunResponse,
    plan: &QueryPlan,
    skip: &[TraceFingerprint],
) -> bool {
    !response.has_split_roots
        && !skip.is_empty()
        && matches!(plan, QueryPlan::Search(search) if search.is_search_for_roots())
}

/// Whether `response` has other buckets than the plan, because it comes from release 0.3.0.
pub(super) fn has_other_buckets(response: &proto::RunResponse, plan: &QueryPlan) -> bool {
    !response.has_all_values && plan.has_buckets() && precise_hint(plan).is_none()
}

fn precise_hint(plan: &QueryPlan) -> Option<bool> {
    match plan {
        QueryPlan::Metrics(metrics) => metrics.options.precise,
        QueryPlan::Search(_) | QueryPlan::List(_) => None,
    }
}

fn decode_metrics_plan(metrics: &proto::MetricsQuestion) -> Result<QueryPlan, QueryError> {
    let (query, _) = plan::parse_query(&metrics.query)?;
    let interval = SteppedTimeRange {
        start: metrics.start,
        end: metrics.end,
        step: metrics.step,
    };
    let exemplars = metrics.exemplars as usize;
    // The frontend has already applied the `exemplars` hint, and may have raised the count for a job with a narrowed time range.
    let mut options = MetricsOptions {
        exemplars,
        ..plan::metrics_options(&query, exemplars, metrics.max_groups as usize)
    };
    // A frontend of release 0.3.0 expects Tempo's buckets by default.
    if !metrics.wants_all_values {
        options.precise.get_or_insert(false);
    }
    plan::CompiledMetrics::new(&query, interval, options).map(QueryPlan::Metrics)
}

fn decode_tag_list_plan(message: proto::ListQuestion) -> Result<QueryPlan, QueryError> {
    let unknown = |what: &str| InvalidRequest::message(format!("unknown tag or scope `{what}`"));
    let of = match message.of.ok_or_else(|| unknown(""))? {
        list_question::Of::NamesIn(scope) if scope.is_empty() => TagListTarget::Names(None),
        list_question::Of::NamesIn(scope) => TagListTarget::Names(Some(
            TagScope::from_name(&scope).ok_or_else(|| unknown(&scope))?,
        )),
        list_question::Of::ValuesOf(tag) => {
            TagListTarget::Values(takt_traceql::parse_tag(&tag).ok_or_else(|| unknown(&tag))?)
        }
    };
    let window = TimeRange {
        start: UnixNano(message.start),
        end: UnixNano(message.end),
    };
    let whole = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let bounds = TagLimits {
        entries: whole(message.entries),
        bytes: whole(message.bytes),
    };
    let list = TagListQuery::new(of, message.query, window, bounds);
    Ok(QueryPlan::List(list))
}

/// Like [`encode_output`], but encodes a large output on a worker.
pub(crate) async fn encode_reply(
    workers: &WorkerPool,
    output: JobOutput,
    plan: Arc<QueryPlan>,
    handle: &QueryHandle,
) -> Result<proto::RunResponse, QueryError> {
    let bytes = output.result.memory();
    let cpu_nanoseconds = handle.cpu_nanoseconds();
    let encode = move || Ok(encode_output(output, &plan, cpu_nanoseconds));
    workers.run_if_large(handle, bytes, encode).await
}

/// Like [`decode_output`], but decodes a large response on a worker.
pub(crate) async fn decode_reply(
    workers: &WorkerPool,
    response: proto::RunResponse,
    plan: Arc<QueryPlan>,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let bytes = prost::Message::encoded_len(&response);
    let decode = move || decode_output(response, &plan);
    workers.run_if_large(handle, bytes, decode).await
}

/// Encodes a job's output as a response.
pub(crate) fn encode_output(
    output: JobOutput,
    plan: &QueryPlan,
    cpu_nanoseconds: u64,
) -> proto::RunResponse {
    let partial_result = match output.result {
        PartialResult::Search(hits) => run_response::Found::Search(proto::SearchFound {
            traces: hits.into_iter().map(encode_trace_hit).collect(),
        }),
        PartialResult::Metrics(partials) => {
            // A frontend of release 0.3.0 rejects fine buckets without this empty entry.
            let is_precise = plan.has_buckets() && precise_hint(plan) == Some(true);
            let marker = is_precise.then(proto::Accumulated::default);
            run_response::Found::Metrics(proto::MetricsFound {
                accumulated: partials
                    .into_iter()
                    .map(encode_partial)
                    .chain(marker)
                    .collect(),
            })
        }
        PartialResult::List(listed) => run_response::Found::List(proto::ListFound {
            cut: listed.truncated,
            entries: listed.into_entries().flat_map(encode_tag_entries).collect(),
        }),
    };
    proto::RunResponse {
        cost: Some(proto::Cost {
            bytes: output.cost.bytes,
            spans: output.cost.spans,
            traces: output.cost.traces,
            cpu_nanoseconds,
        }),
        found: Some(partial_result),
        // Without it, a frontend of release 0.3.0 repeats a job that has marks.
        applies_marks: true,
        has_split_roots: true,
        has_all_values: true,
    }
}

/// Decodes a job's output from a response.
pub(crate) fn decode_output(
    response: proto::RunResponse,
    question: &QueryPlan,
) -> Result<JobOutput, QueryError> {
    let cost = response.cost.unwrap_or_default();
    let result = match (response.found, question) {
        (Some(run_response::Found::Search(result)), QueryPlan::Search(_)) => {
            PartialResult::Search(result.traces.into_iter().map(decode_trace_hit).collect())
        }
        (Some(run_response::Found::Metrics(result)), QueryPlan::Metrics(metrics))
            if result.accumulated.len() >= metrics.plans.len() =>
        {
            let partials = result.accumulated.into_iter().zip(&metrics.plans);
            PartialResult::Metrics(
                partials
                    .map(|(accumulated, plan)| decode_partial(accumulated, plan.empty_partial()))
                    .collect::<Result<_, _>>()?,
            )
        }
        (Some(run_response::Found::List(result)), QueryPlan::List(list)) => {
            let mut listed = list.empty_result();
            listed.truncated = result.cut;
            for entry in result.entries {
                let kind = TagValueType::from_name(&entry.r#type).unwrap_or(TagValueType::String);
                let text = entry.text;
                listed.add(TagScope::from_name(&entry.scope), [TagValue { kind, text }]);
            }
            PartialResult::List(listed)
        }
        _ => {
            return Err(QueryError::Querier(
                "the querier's response does not match the type of the query".to_owned(),
            ));
        }
    };
    Ok(JobOutput {
        result,
        cost: QueryCost {
            bytes: cost.bytes,
            spans: cost.spans,
            traces: cost.traces,
        },
    })
}

fn encode_tag_entries(
    (scope, items): (Option<TagScope>, BTreeSet<TagValue>),
) -> impl Iterator<Item = proto::Entry> {
    items.into_iter().map(move |item| proto::Entry {
        scope: scope.map_or("", TagScope::name).to_owned(),
        r#type: item.kind.name().to_owned(),
        text: item.text,
    })
}

fn encode_trace_hit(hit: TraceHit) -> proto::Trace {
    proto::Trace {
        trace_id: hit.trace.0.to_vec(),
        start: hit.start,
        end: hit.end,
        sets: hit
            .sets
            .into_iter()
            .map(|set| proto::Spanset {
                matched: set.matched,
                spans: set.spans.into_iter().map(encode_span_hit).collect(),
                attributes: set.attributes.into_iter().map(encode_attribute).collect(),
            })
            .collect(),
    }
}

fn decode_trace_hit(trace: proto::Trace) -> TraceHit {
    TraceHit {
        trace: decode_trace_id(&trace.trace_id),
        start: trace.start,
        end: trace.end,
        sets: trace
            .sets
            .into_iter()
            .map(|set| SpansetHit {
                matched: set.matched,
                spans: set.spans.into_iter().map(decode_span_hit).collect(),
                attributes: set.attributes.into_iter().map(decode_attribute).collect(),
            })
            .collect(),
    }
}

fn encode_span_hit(hit: SpanHit) -> proto::Span {
    proto::Span {
        span_id: hit.span_id.0.to_vec(),
        start: hit.start,
        duration: hit.duration,
        name: hit.name,
        attributes: hit.attributes.into_iter().map(encode_attribute).collect(),
    }
}

fn decode_span_hit(span: proto::Span) -> SpanHit {
    SpanHit {
        span_id: decode_span_id(&span.span_id),
        start: span.start,
        duration: span.duration,
        name: span.name,
        attributes: span.attributes.into_iter().map(decode_attribute).collect(),
    }
}

fn encode_attribute((key, value): (String, Value)) -> proto::Attribute {
    proto::Attribute {
        key,
        value: Some(encode_value(value)),
    }
}

fn decode_attribute(attribute: proto::Attribute) -> (String, Value) {
    (
        attribute.key,
        decode_value(attribute.value.unwrap_or_default()),
    )
}

fn encode_value(value: Value) -> proto::Value {
    let is = match value {
        Value::String(text) => value::Is::String(text),
        Value::Int(number) => value::Is::Int(number),
        Value::Float(number) => value::Is::Float(number),
        Value::Bool(flag) => value::Is::Bool(flag),
        Value::Other(bytes) => value::Is::Other(bytes),
    };
    proto::Value { is: Some(is) }
}

/// Decodes a value. A type that this version does not know becomes an empty value.
fn decode_value(value: proto::Value) -> Value {
    match value.is {
        Some(value::Is::String(text)) => Value::String(text),
        Some(value::Is::Int(number)) => Value::Int(number),
        Some(value::Is::Float(number)) => Value::Float(number),
        Some(value::Is::Bool(flag)) => Value::Bool(flag),
        Some(value::Is::Other(bytes)) => Value::Other(bytes),
        None => Value::Other(Vec::new()),
    }
}

fn encode_group_key(key: Vec<Option<Value>>) -> Vec<proto::OptionalValue> {
    key.into_iter()
        .map(|value| proto::OptionalValue {
            value: value.map(encode_value),
        })
        .collect()
}

fn decode_group_key(key: Vec<proto::OptionalValue>) -> Vec<Option<Value>> {
    key.into_iter()
        .map(|value| value.value.map(decode_value))
        .collect()
}

fn encode_partial(partial: PartialMetrics) -> proto::Accumulated {
    let attributes = partial.comparison.attributes().iter();
    let undercounts = Vec::from_iter(attributes.filter_map(encode_undercount));

    let partial = partial.into_wire_form();
    proto::Accumulated {
        groups: partial.groups.into_iter().map(encode_group).collect(),
        groups_cut: partial.groups_truncated,
        undercounts,
        exemplars: partial.exemplars.into_iter().map(encode_exemplar).collect(),
        sampling: Some(proto::Sampling {
            sampled: partial.sampling.sampled,
            skipped: partial.sampling.skipped,
            matched: partial.sampling.matched,
            squares: partial.sampling.squares,
            weight: partial.sampling.weight,
            variance: partial.sampling.variance,
            heaviest: partial.sampling.max_weight,
        }),
    }
}

fn encode_undercount(attribute: &AttributeCounts) -> Option<proto::Undercount> {
    let [baseline, selection] = attribute.max_undercount();
    (baseline > 0.0 || selection > 0.0).then(|| proto::Undercount {
        attribute: attribute.name().to_owned(),
        baseline,
        selection,
    })
}

/// Decodes partial metrics. `empty` supplies the plan's limits, which the message does not contain.
fn decode_partial(
    accumulated: proto::Accumulated,
    empty: PartialMetrics,
) -> Result<PartialMetrics, QueryError> {
    let sampling = accumulated.sampling.unwrap_or_default();
    let partial = PartialMetrics {
        groups: accumulated
            .groups
            .into_iter()
            .map(decode_group)
            .collect::<Result<_, _>>()?,
        // A querier of release 0.3.0 also sets the flag for undercounts.
        groups_truncated: accumulated.groups_cut && accumulated.undercounts.is_empty(),
        exemplars: accumulated
            .exemplars
            .into_iter()
            .map(decode_exemplar)
            .collect(),
        sampling: SamplingStats {
            sampled: sampling.sampled,
            skipped: sampling.skipped,
            matched: sampling.matched,
            squares: sampling.squares,
            weight: sampling.weight,
            variance: sampling.variance,
            max_weight: sampling.heaviest,
        },
        ..empty
    };

    let mut partial = partial.into_in_memory_form();
    for undercount in accumulated.undercounts {
        let weights = [undercount.baseline, undercount.selection];
        partial
            .comparison
            .add_undercount(&undercount.attribute, weights);
    }
    Ok(partial)
}

fn encode_group(group: MetricsGroup) -> proto::Group {
    use proto::group::Kind;
    let mut message = proto::Group {
        key: encode_group_key(group.key),
        ..proto::Group::default()
    };
    let (kind, cells) = match group.cells {
        GroupStepValues::Counts(cells) => (Kind::Counts, cells),
        GroupStepValues::Min(cells) => (Kind::Least, cells),
        GroupStepValues::Max(cells) => (Kind::Greatest, cells),
        GroupStepValues::Means(cells) => {
            message.set_kind(Kind::Means);
            for (place, mean) in cells {
                message.places.push(place);
                message.numbers.push(mean.sum.high);
                message.lows.push(mean.sum.low);
                message.weights.push(mean.weight);
            }
            return message;
        }
    };
    message.set_kind(kind);
    (message.places, message.numbers) = cells.into_iter().unzip();
    message
}

fn decode_group(message: proto::Group) -> Result<MetricsGroup, QueryError> {
    use proto::group::Kind;
    let odd =
        || QueryError::Querier("the querier's response contains malformed metrics data".to_owned());
    let kind = message.kind();
    let numbers = message.numbers.len();
    let of_means = if kind == Kind::Means { numbers } else { 0 };
    if message.places.len() != numbers
        || message.lows.len() != of_means
        || message.weights.len() != of_means
        || !message.places.is_sorted()
    {
        return Err(odd());
    }
    let places = message.places.into_iter();
    let cells = match kind {
        Kind::Counts => GroupStepValues::Counts(places.zip(message.numbers).collect()),
        Kind::Least => GroupStepValues::Min(places.zip(message.numbers).collect()),
        Kind::Greatest => GroupStepValues::Max(places.zip(message.numbers).collect()),
        Kind::Means => {
            let sums = message.numbers.into_iter().zip(message.lows);
            let means = sums
                .zip(message.weights)
                .map(|((high, low), weight)| WeightedSum {
                    sum: CompensatedSum { high, low },
                    weight,
                });
            GroupStepValues::Means(places.zip(means).collect())
        }
        Kind::Unspecified => return Err(odd()),
    };
    Ok(MetricsGroup {
        key: decode_group_key(message.key),
        cells,
    })
}

fn encode_exemplar(candidate: ExemplarCandidate) -> proto::Candidate {
    proto::Candidate {
        slot: candidate.slot,
        rank: candidate.rank,
        trace_id: candidate.trace.0.to_vec(),
        span_id: candidate.span.0.to_vec(),
        time: candidate.time,
        value: candidate.value,
        key: encode_group_key(candidate.key),
        labels: candidate.labels.into_iter().map(encode_attribute).collect(),
    }
}

fn decode_exemplar(message: proto::Candidate) -> ExemplarCandidate {
    ExemplarCandidate {
        slot: message.slot,
        rank: message.rank,
        trace: decode_trace_id(&message.trace_id),
        span: decode_span_id(&message.span_id),
        time: message.time,
        value: message.value,
        key: decode_group_key(message.key),
        labels: message.labels.into_iter().map(decode_attribute).collect(),
    }
}

fn decode_span_id(bytes: &[u8]) -> SpanId {
    SpanId(bytes.try_into().unwrap_or_default())
}

pub(crate) fn saturating_u32(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
