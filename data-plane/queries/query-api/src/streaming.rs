//! `tempopb.StreamingQuerier`: queries over gRPC, with intermediate results.
//!
//! - Every message reports progress. An intermediate message has the traces or samples that are new since the previous
//!   one. The last message has the complete result.
//! - A message that would be too large is split, and each part reports the progress. The result of an instant query
//!   is never split.
//! - If a message has no field for the reasons why a result is partial, they are sent in the trailers.

mod split;

use std::collections::VecDeque;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};
use http::HeaderMap;
use takt_model::TenantId;
use takt_query::request::{TagNamesRequest, TagValuesRequest, encode_tags};
use takt_query::work::{Deadline, MemoryLease, QueryPermit};
use takt_query::{
    Executor, MetricsRun, QueryError, QueryResponse, RequestContext, SearchRun, TagNamesResult,
    to_instant,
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

use crate::caller::request_context;
use crate::params::{FIRST_NANOSECONDS, Params};
use crate::{missing_data, request, response, tenancy};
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

    fn handler<T>(&self, request: &Request<T>) -> Result<StreamHandler, QueryError> {
        let context = request_context(&self.0, request.extensions());
        let headers = request.metadata().clone().into_headers();
        missing_data::apply_header(context, &headers).map(StreamHandler)
    }
}

/// Handles one streaming gRPC request in that request's context.
struct StreamHandler(RequestContext);

impl StreamHandler {
    fn admit(&self, metadata: &MetadataMap) -> Result<AdmittedGrpcCall, QueryError> {
        let headers: HeaderMap = metadata.clone().into_headers();
        let tenants =
            tenancy::tenants_from_headers(&headers, self.0.settings(), &self.0.executor().view())?;
        Ok(AdmittedGrpcCall {
            _admitted: self.0.admit_query(&tenants[0])?,
            lease: self.0.begin_query(&tenants).handle().new_memory_lease(),
            deadline: Deadline::after(self.0.settings().api_timeout),
            context: self.0.clone(),
            tenants,
        })
    }

    async fn start_search(
        &self,
        request: Request<SearchRequest>,
    ) -> Result<QueryStream<SearchRun>, QueryError> {
        let call = self.admit(request.metadata())?;
        let params = search_params(request.get_ref());
        let longest = self.0.executor().limits(&call.tenants).max_search_duration;
        let search =
            request::search::parse(&params, self.0.settings(), self.0.executor().now(), longest)?;
        let run = takt_query::plan_search(&self.0, &call.tenants, &search);
        let run = call.deadline.run(run).await?;
        Ok(QueryStream::new(&self.0, run, call))
    }

    async fn start_metrics<R: IncrementalQuery>(
        &self,
        metadata: &MetadataMap,
        params: &Params,
        is_instant: bool,
        form: impl FnOnce(MetricsRun) -> R,
    ) -> Result<QueryStream<R>, QueryError> {
        let call = self.admit(metadata)?;
        let longest = self.0.executor().limits(&call.tenants).max_metrics_duration;
        let parse = if is_instant {
            request::metrics::parse_instant
        } else {
            request::metrics::parse_range
        };
        let request = parse(params, self.0.settings(), self.0.executor().now(), longest)?;
        let run = takt_query::plan_metrics(&self.0, &call.tenants, request);
        let run = call.deadline.run(run).await?;
        Ok(QueryStream::new(&self.0, form(run), call))
    }

    async fn tag_names(
        &self,
        request: Request<SearchTagsRequest>,
    ) -> Result<(AdmittedGrpcCall, TagNamesResult), QueryError> {
        let call = self.admit(request.metadata())?;
        let names = self.parse_names_request(request.get_ref())?;
        let found = takt_query::tag_names(&self.0, &call.tenants, &names);
        let found = call.deadline.run(found).await?;
        Ok((call, found))
    }

    /// Streams a result that has no intermediate messages.
    fn stream_final_result<T: SplitResponse>(
        &self,
        mut call: AdmittedGrpcCall,
        response: QueryResponse<T>,
    ) -> StreamResult<T> {
        let packet = self.0.settings().max_grpc_streaming_packet_size;
        let messages = stream::iter(call.final_messages(response, packet)?);
        let messages = messages.map(move |message| {
            let _until_sent = &call;
            message
        });
        Ok(Response::new(messages.boxed()))
    }
}

type MessageStream<T> = BoxStream<'static, Result<T, Status>>;
type StreamResult<T> = Result<Response<MessageStream<T>>, Status>;

/// The tenants, deadline and resources of a gRPC request that has passed admission control.
struct AdmittedGrpcCall {
    context: RequestContext,
    tenants: Vec<TenantId>,
    /// The query's deadline. It uses `api_timeout`, as HTTP queries do.
    deadline: Deadline,
    /// Memory reserved for the messages that the client has not received yet.
    lease: MemoryLease,
    /// Counts the request as a running query until this permit is dropped.
    _admitted: QueryPermit,
}

impl AdmittedGrpcCall {
    /// Splits the final result into messages of about `packet` bytes each. If the result has gRPC trailers, the last
    /// item is an `Err` with the status code `Ok`, because tonic sends a stream's trailers only as part of a status.
    fn final_messages<T: SplitResponse>(
        &mut self,
        response: QueryResponse<T>,
        packet: usize,
    ) -> Result<VecDeque<Result<T, Status>>, QueryError> {
        self.lease.resize(response.message.encoded_len())?;
        let trailers = response::metadata_headers(&response);
        missing_data::check_result(&self.context, &trailers)?;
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
    fn new(context: &RequestContext, run: R, call: AdmittedGrpcCall) -> Self {
        Self {
            run: Some(run),
            ready: VecDeque::new(),
            sent: Instant::now(),
            interval: context.settings().stream_every,
            max_message_bytes: context.settings().max_grpc_streaming_packet_size,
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
        let deadline = self.call.deadline;
        if !deadline.run(run.advance()).await? {
            let answer = deadline.run(run.finish()).await?;
            self.ready = self.call.final_messages(answer, self.max_message_bytes)?;
            return Ok(());
        }
        if self.sent.elapsed() >= self.interval {
            let diff = deadline.run(run.next_intermediate_result()).await?;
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
        let handler = self.handler(&request)?;
        let stepping = handler.start_search(request).await?;
        Ok(Response::new(stepping.into_stream()))
    }

    async fn search_tags(
        &self,
        request: Request<SearchTagsRequest>,
    ) -> StreamResult<SearchTagsResponse> {
        let handler = self.handler(&request)?;
        let (call, found) = handler.tag_names(request).await?;
        handler.stream_final_result(call, found.into_v1_response())
    }

    async fn search_tags_v2(
        &self,
        request: Request<SearchTagsRequest>,
    ) -> StreamResult<SearchTagsV2Response> {
        let handler = self.handler(&request)?;
        let (call, found) = handler.tag_names(request).await?;
        handler.stream_final_result(call, found.into_v2_response())
    }

    async fn search_tag_values(
        &self,
        request: Request<SearchTagValuesRequest>,
    ) -> StreamResult<SearchTagValuesResponse> {
        let handler = self.handler(&request)?;
        let call = handler.admit(request.metadata())?;
        let values = handler.parse_values_request(request.get_ref())?;
        let found = takt_query::tag_values_v1(&handler.0, &call.tenants, &values);
        let found = call.deadline.run(found).await?;
        handler.stream_final_result(call, found)
    }

    async fn search_tag_values_v2(
        &self,
        request: Request<SearchTagValuesRequest>,
    ) -> StreamResult<SearchTagValuesV2Response> {
        let handler = self.handler(&request)?;
        let call = handler.admit(request.metadata())?;
        let values = handler.parse_values_request(request.get_ref())?;
        let found = takt_query::tag_values_v2(&handler.0, &call.tenants, &values);
        let found = call.deadline.run(found).await?;
        handler.stream_final_result(call, found)
    }

    async fn metrics_query_range(
        &self,
        request: Request<QueryRangeRequest>,
    ) -> StreamResult<QueryRangeResponse> {
        let handler = self.handler(&request)?;
        let params = range_query_params(request.get_ref());
        let stepping = handler
            .start_metrics(request.metadata(), &params, false, |run| run)
            .await?;
        Ok(Response::new(stepping.into_stream()))
    }

    async fn metrics_query_instant(
        &self,
        request: Request<QueryInstantRequest>,
    ) -> StreamResult<QueryInstantResponse> {
        let handler = self.handler(&request)?;
        let message = request.get_ref();
        let params = Params::from_iter([
            ("q", message.query.clone()),
            ("start", timestamp_param(message.start)),
            ("end", timestamp_param(message.end)),
        ]);
        let stepping = handler
            .start_metrics(request.metadata(), &params, true, InstantQuery)
            .await?;
        Ok(Response::new(stepping.into_stream()))
    }
}

impl StreamHandler {
    fn parse_names_request(
        &self,
        message: &SearchTagsRequest,
    ) -> Result<TagNamesRequest, QueryError> {
        let params = Params::from_iter([
            ("scope", message.scope.clone()),
            ("q", message.query.clone()),
            ("start", nonzero_param(message.start)),
            ("end", nonzero_param(message.end)),
            ("limit", nonzero_param(message.max_tags_per_scope)),
        ]);
        Ok(request::tags::parse_names_request(
            &params,
            self.0.settings(),
            self.0.executor().now(),
        )?)
    }

    fn parse_values_request(
        &self,
        message: &SearchTagValuesRequest,
    ) -> Result<TagValuesRequest, QueryError> {
        let params = Params::from_iter([
            ("q", message.query.clone()),
            ("start", nonzero_param(message.start)),
            ("end", nonzero_param(message.end)),
            ("limit", nonzero_param(message.max_tag_values)),
        ]);
        let settings = self.0.settings();
        Ok(request::tags::parse_values_request(
            &message.tag_name,
            &params,
            settings,
            self.0.executor().now(),
        )?)
    }
}

/// Converts a gRPC search request to HTTP parameters, so that both APIs share one parser.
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
