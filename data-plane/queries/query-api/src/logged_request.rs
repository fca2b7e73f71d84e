//! Describes requests for the query log, and logs those that are rejected before they have tenants.

use http::{HeaderMap, Uri};
use takt_endpoints::{Endpoint, Parameter, ParameterKind, table};
use takt_kit::ReadCaller;
use takt_model::TenantId;
use takt_query::{Executor, QueryError, ReadApi, ReadRequest, RequestContext};

use crate::params::{Params, decode_path_segment};
use crate::request::{diff, logfmt};
use crate::tenancy;

/// Describes a request by its path, without the API prefix, and its parameters.
pub(crate) fn describe_request(path: &str, params: &Params) -> ReadRequest {
    let mut request = describe_path(path);
    for (name, value) in params.iter() {
        if Parameter::kind_in_queries(name) == Some(ParameterKind::Opaque) {
            continue;
        }
        match logfmt_pairs(name, value) {
            Some(tags) => {
                for (key, value) in tags {
                    request = request.with_parameter(&format!("tags.{key}"), value);
                }
            }
            None => request = request.with_parameter(name, value),
        }
    }
    request
}

fn logfmt_pairs(name: &str, value: &str) -> Option<Vec<(String, String)>> {
    (name == "tags").then(|| logfmt::parse(value).ok())?
}

/// Describes a path. A value in it is logged, and so masked, as a parameter.
fn describe_path(path: &str) -> ReadRequest {
    if let Some(endpoint) = Endpoint::find(path)
        && let Some(parameter) = endpoint.path_parameter
        && let Some(value) = endpoint.path_value(path)
    {
        let value = decode_path_segment(value).unwrap_or_else(|| value.to_owned());
        return ReadRequest::new(&endpoint.template()).with_parameter(parameter.name, value);
    }
    ReadRequest::new(path)
}

/// Returns the trace IDs that the body of a request names, with commas between them.
pub(crate) fn trace_ids_in_body(endpoint: &Endpoint, body: &[u8]) -> Option<String> {
    let is_diff = endpoint.name == table::TRACE_DIFF.name;
    let request = is_diff.then(|| diff::parse(body))?.ok()?;
    Some(format!("{},{}", request.base.id, request.compare.id))
}

/// Returns the tenants of a request. If they are rejected, logs the read that `describe` returns.
pub(crate) fn tenants_or_log_rejection(
    context: &RequestContext,
    headers: &HeaderMap,
    describe: impl FnOnce() -> ReadRequest,
) -> Result<Vec<TenantId>, QueryError> {
    let executor = context.executor();
    let tenants = tenancy::tenants_from_headers(headers, executor.settings(), &executor.view());
    tenants.inspect_err(|error| {
        let header = headers.get(tenancy::HEADER).and_then(|it| it.to_str().ok());
        let names = header.unwrap_or_default().split('|');
        let mut named = Vec::from_iter(names.filter_map(|name| TenantId::new(name).ok()));
        if !executor.settings().multitenancy_enabled {
            named = vec![TenantId::for_single_tenant_mode()];
        }

        let message = error.to_string();
        let recorder = executor.recorder();
        recorder.record_rejection(
            context.reader(),
            context.api(),
            &named,
            describe(),
            &message,
        );
    })
}

/// Logs a read that the gateway has rejected. The body of such a request is never read.
pub fn log_rejected_read(
    executor: &Executor,
    caller: &ReadCaller,
    api: ReadApi,
    named_tenants: &[TenantId],
    uri: &Uri,
    message: &str,
) {
    let prefix = executor.settings().http_api_prefix.trim_end_matches('/');
    let path = uri.path();
    let path = match api {
        ReadApi::Grpc => path.trim_start_matches("/tempopb."),
        _ => path.strip_prefix(prefix).unwrap_or(path),
    };

    let request = describe_request(path, &Params::parse(uri.query().unwrap_or_default()));
    let recorder = executor.recorder();
    recorder.record_rejection(caller, api, named_tenants, request, message);
}
