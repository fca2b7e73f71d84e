//! The reads of Tempo's streaming gRPC API.

use std::time::Duration;

use anyhow::{Result, ensure};
use takt_testkit::Server;
use takt_wire::methods::DataMethod;
use takt_wire::tempopb::streaming_querier_client::StreamingQuerierClient;
use takt_wire::tempopb::{
    QueryInstantRequest, QueryRangeRequest, SearchRequest, SearchTagValuesRequest,
    SearchTagsRequest,
};
use tonic::{Code, Request, Response, Status, Streaming};

use super::installation::TENANT;
use crate::search::Decoded;

const COUNT_BY_NAME: &str = "{ } | count_over_time() by (name)";

/// Returns the names of all methods of the API.
pub(super) fn streaming_methods() -> Vec<&'static str> {
    let paths = DataMethod::ALL.iter().map(|method| method.path());
    let names = paths.filter_map(|path| path.strip_prefix("/tempopb.StreamingQuerier/"));
    names.collect()
}

/// Calls a method with a request that contains no marker. Returns the intermediate and final
/// results, and the error if there is one. Fails if the call has to be repeated.
pub(super) async fn call_streaming(server: &Server, token: &str, method: &str) -> Result<Decoded> {
    let url = server.client().base_url().to_owned();
    let mut client = StreamingQuerierClient::connect(url).await?;

    let search = SearchRequest {
        query: "{ } | select(span.user.id)".to_owned(),
        ..Default::default()
    };
    let tags = SearchTagsRequest::default();
    let values = |tag: &str| SearchTagValuesRequest {
        tag_name: tag.to_owned(),
        ..Default::default()
    };
    let range = QueryRangeRequest {
        query: COUNT_BY_NAME.to_owned(),
        step: u64::try_from(Duration::from_mins(10).as_nanos())?,
        ..Default::default()
    };
    let instant = QueryInstantRequest {
        query: COUNT_BY_NAME.to_owned(),
        ..Default::default()
    };

    match method {
        "Search" => read(client.search(request(search, token)).await).await,
        "SearchTags" => read(client.search_tags(request(tags, token)).await).await,
        "SearchTagsV2" => read(client.search_tags_v2(request(tags, token)).await).await,
        "SearchTagValues" => {
            let values = request(values("user.id"), token);
            read(client.search_tag_values(values).await).await
        }
        "SearchTagValuesV2" => {
            let values = request(values("span.user.id"), token);
            read(client.search_tag_values_v2(values).await).await
        }
        "MetricsQueryRange" => read(client.metrics_query_range(request(range, token)).await).await,
        "MetricsQueryInstant" => {
            read(client.metrics_query_instant(request(instant, token)).await).await
        }
        _ => panic!("add `{method}` to `call_streaming`"),
    }
}

fn request<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    let bearer = format!("Bearer {token}");
    for (name, value) in [
        ("authorization", bearer.as_str()),
        ("x-scope-orgid", TENANT),
        ("x-takt-fail-on-missing-data", "true"),
    ] {
        request.metadata_mut().insert(name, value.parse().unwrap());
    }
    request
}

async fn read<T: prost::Message>(
    response: Result<Response<Streaming<T>>, Status>,
) -> Result<Decoded> {
    let mut content = Vec::new();
    if let Err(status) = append_messages(response, &mut content).await {
        let has_failed = matches!(
            status.code(),
            Code::Unauthenticated
                | Code::ResourceExhausted
                | Code::Unavailable
                | Code::DeadlineExceeded
                | Code::Internal
                | Code::Unknown
        );
        ensure!(!has_failed, "{status:?}");
        content.extend_from_slice(format!("{status:?}").as_bytes());
    }
    Ok(Decoded::new(content))
}

async fn append_messages<T: prost::Message>(
    response: Result<Response<Streaming<T>>, Status>,
    content: &mut Vec<u8>,
) -> Result<(), Status> {
    let mut stream = response?.into_inner();
    while let Some(message) = stream.message().await? {
        content.extend(message.encode_to_vec());
    }
    Ok(())
}
