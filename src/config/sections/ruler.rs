//! `ruler`: evaluation of tenants' rules. The rules themselves are set at runtime, with `takt ctl rules`.

use std::collections::BTreeMap;

use http::HeaderValue;
use reqwest::Url;
use takt_model::Secret;
use takt_model::rules::{MAX_LIMIT, MIN_INTERVAL};
use takt_rules::{Endpoint, Settings, Webhook};

use super::{MultitenancyConfig, ServerConfig};
use crate::config::fields::SectionReader;

/// Name of the delivery queue for `alertmanager_url`, and prefix of the queues for `alertmanagers`.
const ALERTMANAGER: &str = "alertmanager";

/// Reads the `ruler` section. Returns `None` unless `ruler.enabled` is set.
pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
    multitenancy: &MultitenancyConfig,
) -> Option<Settings> {
    let doc = "Alerting and recording rules, which run TraceQL metrics queries on a schedule. Manage each tenant's rules at runtime with `takt ctl rules`.";
    fields.section("ruler", doc, |fields| {
        let enabled: bool = fields.value("enabled", "false", "Whether to evaluate rules. In a cluster, one of the processes that have this enabled is elected to evaluate them, and another takes over if it fails.");
        let defaults = Settings::default();
        let own_url = default_external_url(server, fields.context().host.as_deref());
        let mut settings = Settings {
            multitenancy: multitenancy.enabled,
            evaluation_interval: fields.value("evaluation_interval", defaults.evaluation_interval, "How often a rule group is evaluated, unless the group sets `interval`. Evaluation times are whole multiples of the interval."),
            query_offset: fields.value("query_offset", defaults.query_offset, "How far evaluation lags behind the current time, unless the group sets `query_offset`. The lag gives spans time to arrive."),
            evaluation_timeout: fields.value("evaluation_timeout", defaults.evaluation_timeout, "Timeout for a rule's query. On timeout, the evaluation fails and the rule's alerts keep their state."),
            concurrency: fields.value("concurrency", defaults.concurrency, "Maximum number of rule queries that run at once in each query frontend. Tenants take turns. Tenants without a running query may exceed the limit, up to twice this number."),
            resend_delay: fields.value("resend_delay", defaults.resend_delay, "How often a firing alert is resent to Alertmanager. If Alertmanager does not receive the alert again within four intervals, it treats the alert as resolved."),
            external_url: fields.value_or("external_url", own_url, "the URL of `server.http_listen_address`, with the host name in place of `0.0.0.0`", "URL at which users reach this server. Alerts use its scheme, host and port to link to the console. In a cluster, set it to the load balancer's URL."),
            alertmanagers: read_endpoint(fields, "alertmanager_url", "alertmanager_authorization", "none: alerts are visible but not sent", "URL of an Alertmanager or a compatible service. Takt appends `/api/v2/alerts` and sends the tenant in `X-Scope-OrgID`. To send alerts to several Alertmanagers, list them under `alertmanagers`.")
                .map(|endpoint| BTreeMap::from([(ALERTMANAGER.to_owned(), endpoint)]))
                .unwrap_or_default(),
            remote_write: read_endpoint(fields, "remote_write_url", "remote_write_authorization", "none: recording rules fail with an error", "Prometheus remote write URL for recorded series, such as `http://prometheus:9090/api/v1/write`. The tenant is sent in `X-Scope-OrgID`."),
            request_timeout: fields.value("request_timeout", defaults.request_timeout, "Timeout for one request to an Alertmanager, a webhook or the remote write endpoint."),
            retry_for: fields.value("retry_for", defaults.retry_for, "How long recorded samples are retried, and a notification whose content the receiver rejects. Other notifications are retried until they are delivered."),
            queue_capacity: fields.value("queue_capacity", defaults.queue_capacity, "Size of each delivery queue. There is one queue for each Alertmanager and webhook, and one for recorded samples. A full queue rejects the tenant with the most entries. Samples that do not fit are dropped. Alerts that do not fit are offered again with their next resend."),
            ..defaults
        };
        settings.alertmanagers.extend(read_alertmanagers(fields));
        settings.webhooks = read_webhooks(fields);
        if settings.evaluation_interval < MIN_INTERVAL {
            fields.reject_field("evaluation_interval", "expected at least `1s`");
        }
        if settings.concurrency == 0 {
            fields.reject_field("concurrency", "expected at least 1");
        }
        if settings.queue_capacity < MAX_LIMIT {
            fields.reject_field("queue_capacity", format!("expected at least {MAX_LIMIT}, the maximum number of series per rule"));
        }
        enabled.then_some(settings)
    })
}

/// Returns the entries of `alertmanagers`, by the name of their delivery queue.
fn read_alertmanagers(fields: &mut SectionReader<'_>) -> BTreeMap<String, Endpoint> {
    let doc = "An Alertmanager, under a name of your choice. Takt sends every alert to each Alertmanager in this section, and to `alertmanager_url` if that is set.";
    let all = fields.named_sections("alertmanagers", doc, |_, fields| {
        let doc = "URL of the Alertmanager. Takt appends `/api/v2/alerts`.";
        let found = read_endpoint(fields, "url", "authorization", "none; required", doc);
        if found.is_none() {
            fields.reject_field("url", "is required; set the URL of this Alertmanager");
        }
        found
    });
    all.into_iter()
        .filter_map(|(name, it)| Some((format!("{ALERTMANAGER}/{name}"), it?)))
        .collect()
}

/// Returns the entries of `webhooks`, by the name of their delivery queue.
fn read_webhooks(fields: &mut SectionReader<'_>) -> BTreeMap<String, Webhook> {
    let doc = "A webhook, under a name of your choice. Takt sends it Alertmanager's webhook payload when an alert fires or resolves.";
    let all = fields.named_sections("webhooks", doc, |_, fields| {
        let doc = "URL of the webhook. The tenant is sent in `X-Scope-OrgID`.";
        let endpoint = read_endpoint(fields, "url", "authorization", "none; required", doc);
        if endpoint.is_none() {
            fields.reject_field("url", "is required; set the URL of this webhook");
        }
        let doc = "The only tenant whose alerts this webhook gets.";
        let tenant = fields.optional_value("tenant", "none: all tenants", doc);
        endpoint.map(|endpoint| Webhook { endpoint, tenant })
    });
    all.into_iter()
        .filter_map(|(name, it)| Some((format!("webhook/{name}"), it?)))
        .collect()
}

fn default_external_url(server: &ServerConfig, host: Option<&str>) -> Url {
    let scheme = if server.tls.is_some() {
        "https"
    } else {
        "http"
    };
    let address = server.http_listen_address;
    let host = host.filter(|_| address.ip().is_unspecified());
    let named = host.and_then(|host| format!("{scheme}://{host}:{}", address.port()).parse().ok());
    named.unwrap_or_else(|| {
        let url = format!("{scheme}://{address}");
        url.parse()
            .expect("a socket address is the authority of a URL")
    })
}

fn read_endpoint(
    fields: &mut SectionReader<'_>,
    url: &'static str,
    authorization: &'static str,
    absent: &'static str,
    doc: &'static str,
) -> Option<Endpoint> {
    let url = fields.optional_value(url, absent, doc);
    let authorization = read_authorization(fields, authorization);
    Some(Endpoint {
        url: url?,
        authorization,
    })
}

pub(super) fn read_authorization(
    fields: &mut SectionReader<'_>,
    name: &'static str,
) -> Option<HeaderValue> {
    let doc = "Full value of the `Authorization` header, such as `Bearer ${TOKEN}`.";
    let secret: Secret = fields.optional_value(name, "none", doc)?;
    let Ok(mut header) = HeaderValue::from_str(secret.reveal()) else {
        fields.reject_field(
            name,
            "contains characters that are not allowed in an HTTP header",
        );
        return None;
    };
    header.set_sensitive(true);
    Some(header)
}
