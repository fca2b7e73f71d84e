//! Describes requests for the query log, and logs those that are rejected before they have tenants.

use http::{HeaderMap, Uri};
use takt_kit::ReadCaller;
use takt_model::TenantId;
use takt_query::{Executor, QueryError, ReadApi, ReadRequest, RequestContext};

use crate::params::{Params, decode_path_segment};
use crate::request::logfmt;
use crate::tenancy;

/// A part of a path that is a value, and so is logged and masked as a parameter.
struct PathParameter {
    /// The text before the value.
    after: &'static str,
    /// The text that may follow the value.
    before: &'static str,
    name: &'static str,
}

const PATH_PARAMETERS: [PathParameter; 4] = [
    PathParameter {
        after: "/search/tag/",
        before: "/values",
        name: "tag",
    },
    PathParameter {
        after: "/traces/",
        before: "/analysis",
        name: "traceId",
    },
    PathParameter {
        after: "/sampling/explain/",
        before: "",
        name: "traceId",
    },
    PathParameter {
        after: "/sampling/restore/",
        before: "",
        name: "traceId",
    },
];

const DIFF_PATH: &str = "/api/v2/traces/diff";

/// Describes a request by its path, without the API prefix, and its parameters.
pub(crate) fn describe_request(path: &str, params: &Params) -> ReadRequest {
    let mut request = describe_path(path);
    for (name, value) in params.iter() {
        match (name, logfmt_pairs(name, value)) {
            // A page token can encode a trace ID, and a previewed rule a value to be erased.
            ("page" | "rules", _) => {}
            (_, Some(tags)) => {
                for (key, value) in tags {
                    request = request.with_parameter(&format!("tags.{key}"), value);
                }
            }
            (_, None) => request = request.with_parameter(name, value),
        }
    }
    request
}

fn logfmt_pairs(name: &str, value: &str) -> Option<Vec<(String, String)>> {
    (name == "tags").then(|| logfmt::parse(value).ok())?
}

fn describe_path(path: &str) -> ReadRequest {
    let with_parameter = |parameter: &PathParameter| {
        let (start, rest) = path.split_once(parameter.after)?;
        let value = rest.strip_suffix(parameter.before).unwrap_or(rest);
        let end = &rest[value.len()..];

        let route = format!("{start}{}{{{}}}{end}", parameter.after, parameter.name);
        let value = decode_path_segment(value).unwrap_or_else(|| value.to_owned());
        Some(ReadRequest::new(&route).with_parameter(parameter.name, value))
    };
    let described = PATH_PARAMETERS.iter().find_map(with_parameter);
    described
        .filter(|_| path != DIFF_PATH)
        .unwrap_or_else(|| ReadRequest::new(path))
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
