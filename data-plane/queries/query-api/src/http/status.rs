//! The pages for operators: readiness, metrics, version, configuration and limits.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use axum::extract::{Path, Query, State};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::{Json, Router};
use chrono::DateTime;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, StatusCode};
use takt_endpoints::parameters::CONFIG_MODE;
use takt_endpoints::responses::{BuildInfo, TenantList, TenantOverrides};
use takt_endpoints::table;
use takt_follower::View;
use takt_gateway::EndpointRouter as _;
use takt_model::attribute_rules::RULES_FIELD;
use takt_model::{Limits, TenantId, UnixNano};

use super::ApiState;
use crate::response;

type PageRenderer = Box<dyn Fn() -> String + Send + Sync>;

/// The contents of the status pages, which the binary provides. The functions are called for every request.
#[derive(derive_more::Debug)]
#[debug("StatusPages {{ build: {build:?}, .. }}")]
pub struct StatusPages {
    /// Text for the page at `/`: the addresses that the process listens on, and what to try first.
    pub first_steps: String,
    pub build: BuildInfo,
    /// Checks readiness. Returns extra text for the `/ready` page, or the reason why the process should get no traffic.
    pub ready: Box<dyn Fn() -> Result<String, String> + Send + Sync>,
    /// Renders the process's metrics in the OpenMetrics text format.
    pub metrics: PageRenderer,
    /// Renders one line for each role of the process, with its name and state.
    pub services: PageRenderer,
    /// Renders the effective configuration as YAML, with secrets masked.
    pub config: PageRenderer,
}

pub(super) fn router() -> Router<ApiState> {
    Router::new()
        .endpoint(&table::BUILD_INFO, async |State(state): State<ApiState>| {
            Json(state.pages.build.clone())
        })
        .endpoint(&table::HOME, home)
        .endpoint(&table::READY, ready)
        .endpoint(&table::METRICS, metrics)
        .endpoint(
            &table::USAGE_METRICS,
            async |State(state): State<ApiState>| {
                text_page(state.executor.cost_attribution_metrics())
            },
        )
        .endpoint(&table::STATUS, full_status)
        .endpoint(
            &table::STATUS_VERSION,
            async |State(state): State<ApiState>| text_page(version_text(&state)),
        )
        .endpoint(
            &table::STATUS_SERVICES,
            async |State(state): State<ApiState>| text_page((state.pages.services)()),
        )
        .endpoint(
            &table::STATUS_ENDPOINTS,
            async |State(state): State<ApiState>| text_page(endpoints_text(&state)),
        )
        .endpoint(
            &table::STATUS_CONFIG,
            async |State(state): State<ApiState>| text_page(config_text(&state)),
        )
        .endpoint(&table::RUNTIME_CONFIG, runtime_config)
        .endpoint(&table::OVERRIDES, list_overrides)
        .endpoint(&table::TENANT_OVERRIDES, tenant_overrides)
        .endpoint(
            &table::SLOWEST_QUERIES,
            async |State(state): State<ApiState>| Json(state.executor.recorder().slowest()),
        )
}

/// Redirects browsers to the console, and shows the first steps to other clients.
async fn home(State(state): State<ApiState>, headers: HeaderMap) -> Response {
    if accepts_media_type(&headers, "text/html") {
        return Redirect::to("/console/").into_response();
    }
    let links = [
        "/status",
        "/status/endpoints",
        "/status/overrides",
        "/metrics",
    ];
    let links = links.map(|path| format!("<a href=\"{path}\">{path}</a>"));
    let steps = escape_html(&state.pages.first_steps);
    html_page(
        "Takt",
        &format!("<pre>{steps}</pre>\n<p>{}</p>\n", links.join(" ")),
    )
}

async fn ready(State(state): State<ApiState>) -> Response {
    match (state.pages.ready)() {
        Ok(more) => response::plain_text(StatusCode::OK, format!("ready\n{more}")),
        Err(reason) => response::plain_text(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

async fn metrics(State(state): State<ApiState>) -> Response {
    let mut response = text_page((state.pages.metrics)());
    let form =
        HeaderValue::from_static("application/openmetrics-text; version=1.0.0; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, form);
    response
}

async fn full_status(State(state): State<ApiState>) -> Response {
    let view = state.executor.view();
    let sections = [
        ("version", version_text(&state)),
        ("services", (state.pages.services)()),
        ("endpoints", endpoints_text(&state)),
        ("config", config_text(&state)),
        ("runtime_config", tenant_limits_yaml(&view, false)),
    ];
    text_page(
        sections
            .into_iter()
            .fold(String::new(), |mut out, (name, text)| {
                let _ = writeln!(out, "GET /status/{name}\n{text}");
                out
            }),
    )
}

async fn runtime_config(
    State(state): State<ApiState>,
    Query(query): Query<BTreeMap<String, String>>,
) -> Response {
    let diff = query
        .get(CONFIG_MODE.name)
        .is_some_and(|mode| mode == "diff");
    text_page(tenant_limits_yaml(&state.executor.view(), diff))
}

fn version_text(state: &ApiState) -> String {
    let BuildInfo {
        version,
        revision,
        branch,
        ..
    } = &state.pages.build;
    format!("takt, version {version} (branch: {branch}, revision: {revision})\n")
}

fn endpoints_text(state: &ApiState) -> String {
    let listed = table::ALL.iter().filter(|it| it.label.is_some());
    listed.fold(String::new(), |mut out, endpoint| {
        let prefix = if endpoint.is_prefixed {
            state.api_prefix()
        } else {
            ""
        };
        let _ = writeln!(out, "{prefix}{}", endpoint.path.replace('*', ""));
        out
    })
}

fn config_text(state: &ApiState) -> String {
    format!("---\n{}", (state.pages.config)())
}

/// Renders the current limits of the tenants as YAML. With `diff`, omits the defaults and the values that equal them.
fn tenant_limits_yaml(view: &View, diff: bool) -> String {
    let mut out = String::from("---\noverrides:\n");
    if !diff {
        append_limits_yaml(&mut out, "\"*\"", &view.defaults, None);
    }
    for (tenant, known) in &view.tenants {
        append_limits_yaml(
            &mut out,
            &format!("{:?}", tenant.as_str()),
            &known.limits,
            diff.then_some(&*view.defaults),
        );
    }
    out
}

fn append_limits_yaml(out: &mut String, tenant: &str, limits: &Limits, except: Option<&Limits>) {
    let except = except.map_or_else(Vec::new, redacted_limits);
    let _ = writeln!(out, "  {tenant}:");
    for entry in redacted_limits(limits)
        .into_iter()
        .filter(|entry| !except.contains(entry))
    {
        let _ = writeln!(out, "    {}: {}", entry.0, entry.1);
    }
}

/// Returns the limits as name-value pairs. Masks the values of headers, which may contain credentials, and the
/// patterns of attribute rules, which may contain personal data.
fn redacted_limits(limits: &Limits) -> Vec<(&'static str, String)> {
    let hide = |(name, value): (&'static str, String)| match name {
        RULES_FIELD => (name, limits.attribute_rules.to_string_without_patterns()),
        _ => (name, takt_model::mask_override(name, &value)),
    };
    limits.entries().into_iter().map(hide).collect()
}

async fn list_overrides(State(state): State<ApiState>, headers: HeaderMap) -> Response {
    let view = state.executor.view();
    let tenants = Vec::from_iter(view.tenants.keys().map(|it| it.as_str().to_owned()));
    if accepts_media_type(&headers, "application/json") {
        let now = rfc3339(state.executor.now());
        return Json(TenantList { now, tenants }).into_response();
    }
    let rows = tenants.iter().fold(String::new(), |mut out, tenant| {
        let escaped = escape_html(tenant);
        let _ = writeln!(
            out,
            "<li><a href=\"/status/overrides/{escaped}\">{escaped}</a></li>"
        );
        out
    });
    html_page(
        "Overrides",
        &format!(
            "<p>At revision {}.</p>\n<ul>\n{rows}</ul>\n",
            view.revision.0
        ),
    )
}

async fn tenant_overrides(
    State(state): State<ApiState>,
    Path(tenant): Path<String>,
    headers: HeaderMap,
) -> Response {
    let tenant = match TenantId::new(&tenant) {
        Ok(tenant) => tenant,
        Err(error) => return response::plain_text(StatusCode::BAD_REQUEST, error.to_string()),
    };
    let view = state.executor.view();
    let limits = redacted_limits(view.limits(&tenant)).into_iter().fold(
        String::new(),
        |mut out, (name, value)| {
            let _ = writeln!(out, "{name}: {value}");
            out
        },
    );
    let using_default = !view.tenants.contains_key(&tenant);
    if accepts_media_type(&headers, "application/json") {
        return Json(TenantOverrides {
            now: rfc3339(state.executor.now()),
            runtime_overrides: limits,
            tenant: tenant.as_str().to_owned(),
            user_configurable_overrides: String::new(),
            using_default_or_wildcard_runtime_overrides: using_default,
        })
        .into_response();
    }
    html_page(
        &format!("Overrides of {}", escape_html(tenant.as_str())),
        &format!("<pre>{}</pre>\n", escape_html(&limits)),
    )
}

fn accepts_media_type(headers: &HeaderMap, media_type: &str) -> bool {
    headers
        .get(ACCEPT)
        .and_then(|value| value.to_str().ok())
        .is_some_and(|accept| accept.contains(media_type))
}

fn rfc3339(timestamp: UnixNano) -> String {
    DateTime::from_timestamp_nanos(timestamp.0.cast_signed()).to_rfc3339()
}

fn text_page(text: String) -> Response {
    response::plain_text(StatusCode::OK, text)
}

fn html_page(title: &str, body: &str) -> Response {
    let html = format!("<!doctype html>\n<title>{title}</title>\n<h1>{title}</h1>\n{body}");
    Html(html).into_response()
}

fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_see_attribute_rules_without_their_patterns() {
        let rules = r#"[{"name":"erase","action":"mask","pattern":"Ada Byron"}]"#;
        let limits = Limits {
            attribute_rules: rules.parse().unwrap(),
            ..Limits::default()
        };
        let shown = (RULES_FIELD, rules.replace("Ada Byron", "<secret>"));
        assert!(redacted_limits(&limits).contains(&shown));
    }
}
