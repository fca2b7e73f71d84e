//! Defines each HTTP endpoint of the API port once (ADR 159).
//!
//! The routers, the gateway, the request metrics, the status page, the query log, the MCP tools and the OpenAPI
//! document all read these definitions. Start reading at [`table`].

pub mod parameters;
pub mod responses;
pub mod table;

use std::sync::LazyLock;

use http::Method;
use schemars::{Schema, SchemaGenerator};
use takt_policy::scope::Scope;

pub use parameters::{Parameter, ParameterKind};

/// The access that an endpoint requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteAccess {
    /// The gateway requires no authentication, because the endpoint returns no tenant data.
    Public,
    /// The control plane authenticates and authorises the request itself.
    ControlPlane,
    RequiresScope(Scope),
}

/// Returns the JSON schema of a type, and registers the types that it refers to.
pub type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// The body of a successful response.
#[derive(Debug, Clone, Copy)]
pub enum ResponseBody {
    Text,
    Html,
    OpenMetrics,
    Json(SchemaFn),
    /// The JSON result of a query. Its type belongs to a higher layer, so the signature of the handler states it.
    QueryResult,
}

/// An HTTP endpoint. Only [`table`] can create one, so the gateway knows them all.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Endpoint {
    /// The name of the definition in [`table`].
    pub name: &'static str,
    pub summary: &'static str,
    /// The path, with at most one placeholder. `{id}` matches one segment, and `{*name}` matches several.
    pub path: &'static str,
    /// Whether `query.http_api_prefix` goes before the path.
    pub is_prefixed: bool,
    pub methods: &'static [Method],
    /// Whether the handler also gets the requests with other methods, as in Tempo.
    pub accepts_other_methods: bool,
    pub access: RouteAccess,
    /// The `route` label of the request metrics. `/status/endpoints` lists the endpoints that have one.
    pub label: Option<&'static str>,
    /// The parameter that the placeholder stands for.
    pub path_parameter: Option<Parameter>,
    /// The parameters of the query string or form.
    pub parameters: &'static [Parameter],
    /// The media type of the request's body, unless that is a form.
    pub request_body: Option<&'static str>,
    pub response: ResponseBody,
}

/// Uses the same library as the routers, so the gateway and the routers choose the same endpoint.
static MATCHER: LazyLock<matchit::Router<&Endpoint>> = LazyLock::new(|| {
    let mut matcher = matchit::Router::new();
    for &endpoint in table::ALL {
        let inserted = matcher.insert(endpoint.router_path(), endpoint);
        inserted.expect("the paths of the table do not conflict");
    }
    matcher
});

impl Endpoint {
    /// Returns the endpoint that serves `path`, which must not include the API prefix.
    #[must_use]
    pub fn find(path: &str) -> Option<&'static Self> {
        MATCHER.at(path).ok().map(|found| *found.value)
    }

    /// Returns the path for a router, in which nothing can follow `{*name}`.
    #[must_use]
    pub fn router_path(&self) -> &'static str {
        let path = self.path;
        match path.find('}') {
            Some(end) if path.contains("{*") => &path[..=end],
            _ => path,
        }
    }

    /// Returns the path with `value` instead of its placeholder.
    #[must_use]
    pub fn path_with(&self, value: &str) -> String {
        match self.around_placeholder() {
            Some((before, after)) => format!("{before}{value}{after}"),
            None => self.path.to_owned(),
        }
    }

    /// Returns the path with the name of its parameter, as in `/api/traces/{traceId}`.
    #[must_use]
    pub fn template(&self) -> String {
        let name = self.path_parameter.map_or("", |parameter| parameter.name);
        self.path_with(&format!("{{{name}}}"))
    }

    /// Returns the part of a request's path that is in place of the placeholder, still percent-encoded.
    #[must_use]
    pub fn path_value<'a>(&self, path: &'a str) -> Option<&'a str> {
        let (before, after) = self.around_placeholder()?;
        let rest = path.strip_prefix(before)?;
        Some(rest.strip_suffix(after).unwrap_or(rest))
    }

    fn around_placeholder(&self) -> Option<(&'static str, &'static str)> {
        let (before, rest) = self.path.split_once('{')?;
        Some((before, rest.split_once('}')?.1))
    }
}
