//! The routes of Tempo's searches, attribute lists and metrics queries.

use prost::Message as _;
use takt_endpoints::table;
use takt_wire::tempopb;

use super::queries::{AdmittedQuery, OperationLabel};
use super::route::{QueryResult, QueryRoute};
use crate::openapi::Protobuf;
use crate::{request, response};

pub(super) fn routes() -> Vec<QueryRoute> {
    vec![
        QueryRoute::new(&table::SEARCH, OperationLabel::Search, search),
        QueryRoute::new(&table::TAG_NAMES_V1, OperationLabel::Metadata, tag_names_v1),
        QueryRoute::new(&table::TAG_NAMES_V2, OperationLabel::Metadata, tag_names_v2),
        QueryRoute::new(
            &table::TAG_VALUES_V1,
            OperationLabel::Metadata,
            tag_values_v1,
        ),
        QueryRoute::new(
            &table::TAG_VALUES_V2,
            OperationLabel::Metadata,
            tag_values_v2,
        ),
        QueryRoute::new(&table::METRICS_RANGE, OperationLabel::Metrics, query_range),
        QueryRoute::new(
            &table::METRICS_INSTANT,
            OperationLabel::Metrics,
            query_instant,
        ),
    ]
}

async fn search(call: AdmittedQuery) -> QueryResult<Protobuf<tempopb::SearchResponse>> {
    let longest = call.limits().max_search_duration;
    let request = request::search::parse(&call.params, call.settings(), call.now(), longest)?;
    let found = takt_query::search(&call.context, &call.tenants, &request).await?;
    call.respond_message(found).await
}

async fn tag_names_v1(call: AdmittedQuery) -> QueryResult<Protobuf<tempopb::SearchTagsResponse>> {
    let request = request::tags::parse_names_request(&call.params, call.settings(), call.now())?;
    let found = takt_query::tag_names(&call.context, &call.tenants, &request).await?;
    call.respond_message(found.into_v1_response()).await
}

async fn tag_names_v2(call: AdmittedQuery) -> QueryResult<Protobuf<tempopb::SearchTagsV2Response>> {
    let request = request::tags::parse_names_request(&call.params, call.settings(), call.now())?;
    let found = takt_query::tag_names(&call.context, &call.tenants, &request).await?;
    call.respond_message(found.into_v2_response()).await
}

async fn tag_values_v1(
    call: AdmittedQuery,
) -> QueryResult<Protobuf<tempopb::SearchTagValuesResponse>> {
    let request = request::tags::parse_values_request(
        &call.path_value,
        &call.params,
        call.settings(),
        call.now(),
    )?;
    let found = takt_query::tag_values_v1(&call.context, &call.tenants, &request).await?;
    call.respond_message(found).await
}

async fn tag_values_v2(
    call: AdmittedQuery,
) -> QueryResult<Protobuf<tempopb::SearchTagValuesV2Response>> {
    let request = request::tags::parse_values_request(
        &call.path_value,
        &call.params,
        call.settings(),
        call.now(),
    )?;
    let found = takt_query::tag_values_v2(&call.context, &call.tenants, &request).await?;
    let size = found.message.encoded_len();
    call.encode_response(size, move |form| response::encode_tag_values(form, &found))
        .await
}

async fn query_range(call: AdmittedQuery) -> QueryResult<Protobuf<tempopb::QueryRangeResponse>> {
    let longest = call.limits().max_metrics_duration;
    let request =
        request::metrics::parse_range(&call.params, call.settings(), call.now(), longest)?;
    let found = takt_query::query_range(&call.context, &call.tenants, request).await?;
    let size = found.encoded_len();
    let scope = call.context.cell_scope();
    let encode = move |form| response::encode_series(form, scope, &found);
    call.encode_response(size, encode).await
}

async fn query_instant(
    call: AdmittedQuery,
) -> QueryResult<Protobuf<tempopb::QueryInstantResponse>> {
    let longest = call.limits().max_metrics_duration;
    let request =
        request::metrics::parse_instant(&call.params, call.settings(), call.now(), longest)?;
    let found = takt_query::query_instant(&call.context, &call.tenants, request).await?;
    let size = found.encoded_len();
    let scope = call.context.cell_scope();
    let encode = move |form| response::encode_series(form, scope, &found);
    call.encode_response(size, encode).await
}
