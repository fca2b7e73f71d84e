//! `tempopb.StreamingQuerier`: queries over gRPC, with intermediate results.
//!
//! - Every message reports progress. An intermediate message has the traces or samples that are new since the previous
//!   one. The last message has the complete result.
//! - A message that would be too large is split, and each part reports the progress. The result of an instant query
//!   is never split.
//! - If a message has no field for the reasons why a result is partial, they are sent in the trailers.
//! - A metrics query fails if data is missing, unless the request's header accepts that.

mod split;

use std::collections::VecDeque;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};
use takt_model::TenantId;
use takt_query::request::{TagValuesRequest, encode_tags};
use takt_query::work::MemoryLease;
use takt_query::{
    Executor, MetricsRun, QueryError, QueryResponse, ReadApi, RequestContext, SearchRun,
    TagNamesResult, TrackedRead, to_instant,
};
use takt_wire::tempopb::streaming_querier_server::{StreamingQuerier, StreamingQuerierServer};
use takt_wire::tempopb::{
    QueryInstantRequest, QueryInstantResponse, QueryRangeRequest, QueryRangeResponse,
    SearchRequest, SearchResponse, SearchTagValuesRequest, SearchTagValuesResponse,
    SearchTagValuesV2Response, SearchTagsRequest, SearchTagsResponse, SearchTagsV2Response,
};
use tokio::time::Instant;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};

use crate::caller::context_for_api;
use crate::logged_request::{describe_request, tenants_or_log_rejection};
use crate::params::{FIRST_NANOSECONDS, Params};
use crate::{missing_data, request, response};
use split::SplitResponse;

/// Tempo's streaming gRPC API.
#[derive(Debug, Clone)]
pub struct StreamingService(Executor);

impl StreamingService {
    #[must_use]
    pub fn new(executor: Executor) -> Self {
        Self(executor)
    }

    /// Wraps the service in a tonic server that can be added to a router.
    #[must_use]
    pub fn into_server(self) -> StreamingQuerierServer<Self> {
        StreamingQuerierServer::new(self)
    }

    /// Identifies the tenants of a request, logs it as a call of `method`, and admits it.
    fn admit<T>(
        &self,
        request: &Request<T>,
        method: &str,
        params: Params,
    ) -> Result<AdmittedGrpcCall, QueryError> {
        let context = context_for_api(&self.0, request.extensions(), ReadApi::Grpc)
            .with_failure_on_missing_data(method.starts_with("MetricsQuery"));
        let headers = request.metadata().clone().into_headers();
        let describe = || describe_request(&format!("StreamingQuerier/{method}"), &params);
        let tenants = tenants_or_log_rejection(&context, &headers, describe)?;

        let prepared = missing_data::apply_header(context.clone(), &headers);
        let context = prepared.as_ref().unwrap_or(&context);
        let lease = context.begin_query(&tenants).handle().new_memory_lease();
        let mut read = TrackedRead::begin(context, tenants, describe());
        read.check(prepared)?;
        read.admit()?;
        Ok(AdmittedGrpcCall {
            read,
            params,
            lease,
        })
    }
}

type MessageStream<T> = BoxStream<'static, Result<T, Status>>;
type StreamResult<T> = Result<Response<MessageStream<T>>, Status>;

/// A gRPC request that has passed admission control.
struct AdmittedGrpcCall {
    read: TrackedRead,
    /// The request as HTTP parameters, so that both APIs share their parsers.
    params: Params,
    /// Memory reserved for the messages that the client has not received yet.
    lease: MemoryLease,
}

impl AdmittedGrpcCall {
    fn context(&self) -> &RequestContext {
        self.read.context()
    }

    fn tenants(&self) -> &[TenantId] {
        self.read.tenants()
    }

    async fn plan_search(&self) -> Result<SearchRun, QueryError> {
        let executor = self.context().executor();
        let longest = executor.limits(self.tenants()).max_search_duration;
        let search =
            request::search::parse(&self.params, executor.settings(), executor.now(), longest)?;
        takt_query::plan_search(self.context(), self.tenants(), &search).await
    }

    async fn plan_metrics(&self, is_instant: bool) -> Result<MetricsRun, QueryError> {
        let executor = self.context().executor();
        let longest = executor.limits(self.tenants()).max_metrics_duration;
        let parse = if is_instant {
            request::metrics::parse_instant
        } else {
            request::metrics::parse_range
        };
        let request = parse(&self.params, executor.settings(), executor.now(), longest)?;
        takt_query::plan_metrics(self.context(), self.tenants(), request).await
    }

    async fn tag_names(&self) -> Result<TagNamesResult, QueryError> {
        let executor = self.context().executor();
        let names =
            request::tags::parse_names_request(&self.params, executor.settings(), executor.now())?;
        takt_query::tag_names(self.context(), self.tenants(), &names).await
    }

    fn parse_values_request(&self, tag: &str) -> Result<TagValuesRequest, QueryError> {
        let executor = self.context().executor();
        let settings = executor.settings();
        let parsed =
            request::tags::parse_values_request(tag, &self.params, settings, executor.now());
        self.read.check(parsed.map_err(QueryError::from))
    }

    /// Streams a result that has no intermediate messages.
    fn stream_final_result<T: SplitResponse>(
        mut self,
        response: QueryResponse<T>,
    ) -> StreamResult<T> {
        let packet = self.context().settings().max_grpc_streaming_packet_size;
        let messages = stream::iter(self.final_messages(response, packet)?);
        let messages = messages.map(move |message| {
            let _until_sent = &self;
            message
        });
        Ok(Response::new(messages.boxed()))
    }

    /// Splits the final result into messages of about `packet` bytes each. If the result has gRPC trailers, the last
    /// item is an `Err` with the status code `Ok`, because tonic sends a stream's trailers only as part of a status.
    fn final_messages<T: SplitResponse>(
        &mut self,
        response: QueryResponse<T>,
        packet: usize,
    ) -> Result<VecDeque<Result<T, Status>>, QueryError> {
        let trailers = response::metadata_headers(&response);
        let reserved = self.lease.resize(response.message.encoded_len());
        let checked = reserved.and_then(|()| missing_data::check_result(self.context(), &trailers));
        self.read.finish(checked)?;

        let parts = response.message.into_parts(packet).into_iter();
        let mut messages: VecDeque<_> = parts.map(Ok).collect();
        if !trailers.is_empty() {
            let trailers = MetadataMap::from_headers(trailers);
            messages.push_back(Err(Status::with_metadata(Code::Ok, "", trailers)));
        }
        Ok(messages)
    }
}

/// A query with intermediate results.
trait IncrementalQuery: Send + 'static {
    type Message: SplitResponse;

    fn advance(&mut self) -> impl Future<Output = Result<bool, QueryError>> + Send;
    fn next_intermediate_result(
        &mut self,
    ) -> impl Future<Output = Result<Self::Message, QueryError>> + Send;
    fn finish(
        self,
    ) -> impl Future<Output = Result<QueryResponse<Self::Message>, QueryError>> + Send;
}

impl IncrementalQuery for SearchRun {
    type Message = SearchResponse;

    async fn advance(&mut self) -> Result<bool, QueryError> {
        Self::advance(self).await
    }

    async fn next_intermediate_result(&mut self) -> Result<SearchResponse, QueryError> {
        Self::next_update(self).await
    }

    async fn finish(self) -> Result<QueryResponse<SearchResponse>, QueryError> {
        self.finish().await
    }
}

impl IncrementalQuery for MetricsRun {
    type Message = QueryRangeResponse;

    async fn advance(&mut self) -> Result<bool, QueryError> {
        Self::advance(self).await
    }

    async fn next_intermediate_result(&mut self) -> Result<QueryRangeResponse, QueryError> {
        Self::next_range_update(self).await
    }

    async fn finish(mut self) -> Result<QueryResponse<QueryRangeResponse>, QueryError> {
        Ok(QueryResponse::new(
            Self::finish_range(&mut self).await?,
            Vec::new(),
        ))
    }
}

/// An instant metrics query, which runs as a range query with a single interval.
struct InstantQuery(MetricsRun);

impl IncrementalQuery for InstantQuery {
    type Message = QueryInstantResponse;

    async fn advance(&mut self) -> Result<bool, QueryError> {
        self.0.advance().await
    }

    async fn next_intermediate_result(&mut self) -> Result<QueryInstantResponse, QueryError> {
        Ok(to_instant(self.0.next_range_update().await?))
    }

    async fn finish(mut self) -> Result<QueryResponse<QueryInstantResponse>, QueryError> {
        Ok(QueryResponse::new(
            to_instant(self.0.finish_range().await?),
            Vec::new(),
        ))
    }
}

/// A running query and the messages that are ready for its client.
struct QueryStream<R: IncrementalQuery> {
    /// The running query. `None` once it has finished or failed.
    run: Option<R>,
    ready: VecDeque<Result<R::Message, Status>>,
    /// Time of the last intermediate result, or of the start of the stream.
    sent: Instant,
    interval: Duration,
    max_message_bytes: usize,
    call: AdmittedGrpcCall,
}

impl<R: IncrementalQuery> QueryStream<R> {
    fn new(run: R, call: AdmittedGrpcCall) -> Self {
        let settings = call.context().settings();
        Self {
            run: Some(run),
            ready: VecDeque::new(),
            sent: Instant::now(),
            interval: settings.stream_every,
            max_message_bytes: settings.max_grpc_streaming_packet_size,
            call,
        }
    }

    /// Returns a stream of intermediate results, at most one per `interval`, followed by the complete result.
    fn into_stream(self) -> MessageStream<R::Message> {
        stream::unfold(self, |mut stepping| async move {
            loop {
                if let Some(message) = stepping.ready.pop_front() {
                    return Some((message, stepping));
                }
                let run = stepping.run.take()?;
                if let Err(failure) = stepping.step(run).await {
                    stepping.ready.push_back(Err(failure.into()));
                }
            }
        })
        .boxed()
    }

    /// Advances the query by one step, and queues the final result or, if one is due, an intermediate result.
    async fn step(&mut self, mut run: R) -> Result<(), QueryError> {
        let read = &self.call.read;
        if !read.run(run.advance()).await? {
            let answer = read.run(run.finish()).await?;
            self.ready = self.call.final_messages(answer, self.max_message_bytes)?;
            return Ok(());
        }
        if self.sent.elapsed() >= self.interval {
            let diff = read.run(run.next_intermediate_result()).await?;
            self.ready = diff
                .into_parts(self.max_message_bytes)
                .into_iter()
                .map(Ok)
                .collect();
            self.sent = Instant::now();
        }
        self.run = Some(run);
        Ok(())
    }
}

#[tonic::async_trait]
impl StreamingQuerier for StreamingService {
    type SearchStream = MessageStream<SearchResponse>;
    type SearchTagsStream = MessageStream<SearchTagsResponse>;
    type SearchTagsV2Stream = MessageStream<SearchTagsV2Response>;
    type SearchTagValuesStream = MessageStream<SearchTagValuesResponse>;
    type SearchTagValuesV2Stream = MessageStream<SearchTagValuesV2Response>;
    type MetricsQueryRangeStream = MessageStream<QueryRangeResponse>;
    type MetricsQueryInstantStream = MessageStream<QueryInstantResponse>;

    async fn search(&self, request: Request<SearchRequest>) -> StreamResult<SearchResponse> {
        let call = self.admit(&request, "Search", search_params(request.get_ref()))?;
        let run = call.read.run(call.plan_search()).await?;
        Ok(Response::new(QueryStream::new(run, call).into_stream()))
    }

    async fn search_tags(
        &self,
        request: Request<SearchTagsRequest>,
    ) -> StreamResult<SearchTagsResponse> {
        let call = self.admit(&request, "SearchTags", tag_names_params(request.get_ref()))?;
        let found = call.read.run(call.tag_names()).await?;
        call.stream_final_result(found.into_v1_response())
    }

    async fn search_tags_v2(
        &self,
        request: Request<SearchTagsRequest>,
    ) -> StreamResult<SearchTagsV2Response> {
        let call = self.admit(
            &request,
            "SearchTagsV2",
            tag_names_params(request.get_ref()),
        )?;
        let found = call.read.run(call.tag_names()).await?;
        call.stream_final_result(found.into_v2_response())
    }

    async fn search_tag_values(
        &self,
        request: Request<SearchTagValuesRequest>,
    ) -> StreamResult<SearchTagValuesResponse> {
        let message = request.get_ref();
        let call = self.admit(&request, "SearchTagValues", tag_values_params(message))?;
        let values = call.parse_values_request(&message.tag_name)?;
        let found = takt_query::tag_values_v1(call.context(), call.tenants(), &values);
        let found = call.read.run(found).await?;
        call.stream_final_result(found)
    }

    async fn search_tag_values_v2(
        &self,
        request: Request<SearchTagValuesRequest>,
    ) -> StreamResult<SearchTagValuesV2Response> {
        let message = request.get_ref();
        let call = self.admit(&request, "SearchTagValuesV2", tag_values_params(message))?;
        let values = call.parse_values_request(&message.tag_name)?;
        let found = takt_query::tag_values_v2(call.context(), call.tenants(), &values);
        let found = call.read.run(found).await?;
        call.stream_final_result(found)
    }

    async fn metrics_query_range(
        &self,
        request: Request<QueryRangeRequest>,
    ) -> StreamResult<QueryRangeResponse> {
        let params = range_query_params(request.get_ref());
        let call = self.admit(&request, "MetricsQueryRange", params)?;
        let run = call.read.run(call.plan_metrics(false)).await?;
        Ok(Response::new(QueryStream::new(run, call).into_stream()))
    }

    async fn metrics_query_instant(
        &self,
        request: Request<QueryInstantRequest>,
    ) -> StreamResult<QueryInstantResponse> {
        let message = request.get_ref();
        let params = Params::from_iter([
            ("q", message.query.clone()),
            ("start", timestamp_param(message.start)),
            ("end", timestamp_param(message.end)),
        ]);
        let call = self.admit(&request, "MetricsQueryInstant", params)?;
        let run = InstantQuery(call.read.run(call.plan_metrics(true)).await?);
        Ok(Response::new(QueryStream::new(run, call).into_stream()))
    }
}

fn tag_names_params(message: &SearchTagsRequest) -> Params {
    Params::from_iter([
        ("scope", message.scope.clone()),
        ("q", message.query.clone()),
        ("start", nonzero_param(message.start)),
        ("end", nonzero_param(message.end)),
        ("limit", nonzero_param(message.max_tags_per_scope)),
    ])
}

fn tag_values_params(message: &SearchTagValuesRequest) -> Params {
    Params::from_iter([
        ("tag", message.tag_name.clone()),
        ("q", message.query.clone()),
        ("start", nonzero_param(message.start)),
        ("end", nonzero_param(message.end)),
        ("limit", nonzero_param(message.max_tag_values)),
    ])
}

/// Converts a gRPC search request to HTTP parameters.
fn search_params(message: &SearchRequest) -> Params {
    Params::from_iter([
        ("q", message.query.clone()),
        ("tags", encode_tags(&message.tags)),
        ("minDuration", format!("{}ms", message.min_duration_ms)),
        ("maxDuration", format!("{}ms", message.max_duration_ms)),
        ("limit", nonzero_param(message.limit)),
        ("start", message.start.to_string()),
        ("end", message.end.to_string()),
        ("spss", nonzero_param(message.spans_per_span_set)),
    ])
}

fn range_query_params(message: &QueryRangeRequest) -> Params {
    let step = Duration::from_nanos(message.step).as_secs_f64();
    Params::from_iter([
        ("q", message.query.clone()),
        ("start", timestamp_param(message.start)),
        ("end", timestamp_param(message.end)),
        (
            "step",
            if message.step == 0 {
                String::new()
            } else {
                step.to_string()
            },
        ),
        ("exemplars", nonzero_param(message.exemplars)),
        ("maxSeries", nonzero_param(message.max_series)),
    ])
}

/// Formats a number as a parameter. Zero means that the parameter is absent.
fn nonzero_param(number: u32) -> String {
    if number == 0 {
        String::new()
    } else {
        number.to_string()
    }
}

/// Formats Unix nanoseconds as a parameter value. The parser infers the unit of an integer from its size, so a small
/// value is written as fractional seconds instead. Zero becomes an empty string, which counts as absent.
fn timestamp_param(moment: u64) -> String {
    if moment == 0 {
        return String::new();
    }
    if moment >= FIRST_NANOSECONDS {
        return moment.to_string();
    }
    let (seconds, rest) = (moment / 1_000_000_000, moment % 1_000_000_000);
    format!("{seconds}.{rest:09}")
}
