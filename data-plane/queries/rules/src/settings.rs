//! Settings for evaluating rules and delivering their output.

use std::collections::BTreeMap;
use std::time::Duration;

use ::http::HeaderValue;
use reqwest::Url;
use takt_model::{SecretUrl, TenantId};

#[derive(Debug, Clone)]
pub struct Settings {
    /// Whether multi-tenancy is enabled. If so, requests name their tenant, and each tenant has its own rules.
    pub multitenancy: bool,
    /// Default for groups that do not set `interval`.
    pub evaluation_interval: Duration,
    /// Default for groups that do not set `query_offset`.
    pub query_offset: Duration,
    /// How long one query may take.
    pub evaluation_timeout: Duration,
    /// Maximum number of queries that run at once in each process. Tenants without a running query
    /// may exceed it, up to twice this number.
    pub concurrency: usize,
    /// Minimum time before a notification about the same alert is resent.
    pub resend_delay: Duration,
    /// Maximum time until another process replaces a failed ruler. Notifications stay valid for longer than this, so
    /// that alerts do not expire in Alertmanager during a failover.
    pub max_failover: Duration,
    /// The URL at which users reach this server. Alerts link to it.
    pub external_url: Url,
    /// The Alertmanagers to notify of each alert, by the name of their delivery queue. If there are none and no
    /// webhooks, alerts appear only in the API.
    pub alertmanagers: BTreeMap<String, Endpoint>,
    /// The webhooks to notify when an alert fires or resolves, by the name of their delivery queue.
    pub webhooks: BTreeMap<String, Webhook>,
    /// The endpoint for recorded samples. Without one, recording rules fail.
    pub remote_write: Option<Endpoint>,
    /// The name of a label for the tenant ID, if recorded series should have one.
    pub series_tenant_label: Option<String>,
    /// How long one request to an endpoint may take.
    pub request_timeout: Duration,
    /// How long samples are retried, and a notification that the receiver rejects while it accepts
    /// others.
    pub retry_for: Duration,
    /// Maximum number of alerts or samples in each delivery queue.
    pub queue_capacity: usize,
}

/// A receiver of Alertmanager's webhook payload.
#[derive(Debug, Clone)]
pub struct Webhook {
    pub endpoint: Endpoint,
    /// The only tenant whose alerts the webhook gets. `None` selects all tenants.
    pub tenant: Option<TenantId>,
}

/// The URL and credentials of an Alertmanager, a webhook or a remote write receiver.
#[derive(Debug, Clone)]
pub struct Endpoint {
    pub url: SecretUrl,
    /// The whole value of the `Authorization` header.
    pub authorization: Option<HeaderValue>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            multitenancy: false,
            evaluation_interval: Duration::from_secs(60),
            query_offset: Duration::from_secs(10),
            evaluation_timeout: Duration::from_secs(30),
            concurrency: 4,
            resend_delay: Duration::from_secs(60),
            max_failover: Duration::ZERO,
            external_url: Url::parse("http://127.0.0.1:3200").expect("a legal URL"),
            alertmanagers: BTreeMap::new(),
            webhooks: BTreeMap::new(),
            remote_write: None,
            series_tenant_label: None,
            request_timeout: Duration::from_secs(10),
            retry_for: Duration::from_secs(60),
            queue_capacity: 20_000,
        }
    }
}
