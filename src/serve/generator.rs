//! Sets up the metrics generator: its remote write queue and its scrape endpoint.

use std::sync::Arc;

use anyhow::Result;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Router};
use http::HeaderMap;
use http::header::{ACCEPT, CONTENT_TYPE};
use takt_endpoints::table;
use takt_follower::ViewHandle;
use takt_gateway::EndpointRouter as _;
use takt_generator::remote_write::{Queue, QueuedSamples, client_builder};
use takt_generator::{Format, GeneratorDeps, Generators, Metrics};
use takt_journal::{Appender, JournalEngine as _, LocalJournals, Topic};
use takt_kit::{ApiError, ErrorCode};
use takt_lifecycle::{LocalHolders, SendGate, inventory};
use takt_model::TenantId;
use takt_policy::access_filter::AccessFilter;
use tower_http::compression::{CompressionLayer, CompressionLevel};

use super::{ServerBuilder, SpanStorage};
use crate::config::{ProcessRole, Settings};

/// Minimum number of files into which the remote write queue's size limit is divided. The queue frees disk space one
/// whole file at a time, so each file must be small.
const QUEUE_SEGMENTS: u64 = 8;

#[derive(Debug, Clone)]
struct ScrapeState {
    generators: Generators,
    view: ViewHandle,
    multitenancy: bool,
}

impl ServerBuilder<'_> {
    pub(super) async fn start_generators(
        &mut self,
        view: &ViewHandle,
        holders: &LocalHolders,
    ) -> Result<Generators> {
        let (own, metrics) = (
            &self.settings.generator,
            Metrics::register(&mut self.registry),
        );
        let queue = match own.endpoints.is_empty()
            || !self.settings.target.has(ProcessRole::MetricsGenerator)
        {
            true => None,
            false => {
                let is_in_cluster = self.settings.cluster.is_some();
                let gate = holders.send_gate().with_strictness(is_in_cluster);
                Some(
                    self.start_remote_write_queue(view, &gate, metrics.clone())
                        .await?,
                )
            }
        };
        let (samples, queued) = queue.unzip();
        let (view, clock) = (view.clone(), Arc::clone(&self.clock));
        let generators = Generators::new(
            own.settings.clone(),
            GeneratorDeps {
                view,
                clock,
                samples,
                metrics,
            },
        );

        // The series come first, because the generators keep adding them to the queue.
        holders.register(&inventory::GENERATOR, generators.clone());
        if let Some(queued) = queued {
            holders.register(&inventory::GENERATOR, queued);
        }
        Ok(generators)
    }

    /// Opens the remote write queue and starts sending its contents. Returns the handles for adding and
    /// removing samples.
    async fn start_remote_write_queue(
        &self,
        view: &ViewHandle,
        gate: &SendGate,
        metrics: Metrics,
    ) -> Result<(Arc<dyn Appender>, QueuedSamples)> {
        let (own, journal) = (&self.settings.generator, &self.settings.journal);
        let mut endpoints = Vec::new();
        for (endpoint, ca_file) in own.endpoints.iter().cloned() {
            let section = format!("metrics_generator.storage.remote_write.{}", endpoint.name);
            let timeout = endpoint.timeout;
            let builder = move || client_builder(timeout);
            let client = super::tls::reloading_client(builder, ca_file, &section, &self.reloader)?;
            endpoints.push((endpoint, client));
        }
        // Double the reserve, so that the queue never uses the last disk space that spans need.
        let settings = takt_journal::Settings {
            reserve_bytes: 2 * journal.reserve_bytes,
            segment_bytes: journal
                .segment_bytes
                .min(own.queue_bytes.0 / QUEUE_SEGMENTS),
            max_bytes: None,
            ..journal.clone()
        };
        let taken = LocalJournals::new(settings, takt_journal::Metrics::default())
            .open(Topic::SAMPLES)
            .await?;
        let (intake, tasks) = (Arc::clone(&taken.appender), &self.stages.api);
        let max_bytes = own.queue_bytes.as_usize();
        let queue = Queue::new(taken, endpoints, max_bytes, view, gate, metrics);
        let queued = queue.holder();
        tasks.spawn("remote_write", queue.run(tasks.clone()));
        Ok((intake, queued))
    }
}

/// Returns the route for scraping a tenant's metrics, or no route without the `metrics-generator` role.
pub(super) fn router(storage: &SpanStorage, settings: &Settings) -> Router {
    if !settings.target.has(ProcessRole::MetricsGenerator) {
        return Router::new();
    }
    let page = ScrapeState {
        generators: storage.generators.clone(),
        view: storage.view.clone(),
        multitenancy: settings.multitenancy.enabled,
    };
    let packed = CompressionLayer::new().quality(CompressionLevel::Fastest);
    Router::new()
        .endpoint(&table::TENANT_METRICS, scrape)
        .layer(packed)
        .with_state(page)
}

async fn scrape(
    State(page): State<ScrapeState>,
    Path(tenant): Path<String>,
    access_filter: Option<Extension<Arc<AccessFilter>>>,
    headers: HeaderMap,
) -> Response {
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    let format = match accepted.is_some_and(|it| it.contains("application/openmetrics-text")) {
        true => Format::OpenMetrics,
        false => Format::Prometheus,
    };
    let text = takt_kit::blocking(move || {
        page.generators.scrape(
            &page.authorize_tenant(&tenant, access_filter.is_some())?,
            format,
        )
    });
    match text.await {
        Ok(text) => {
            let body = Body::from_stream(futures::stream::iter(text));
            ([(CONTENT_TYPE, format.content_type())], body).into_response()
        }
        Err(reject) => (reject.code.to_http(), format!("{reject}\n")).into_response(),
    }
}

impl ScrapeState {
    fn authorize_tenant(
        &self,
        tenant: &str,
        has_access_filter: bool,
    ) -> Result<TenantId, ApiError> {
        let unknown = |text: String| ApiError::new(ErrorCode::NotFound, "TENANT_UNKNOWN", text);
        let tenant = TenantId::new(tenant).map_err(|error| unknown(error.to_string()))?;
        if !self.multitenancy && tenant != TenantId::for_single_tenant_mode() {
            return Err(unknown(format!(
                "multi-tenancy is off, so the only tenant is `{}`",
                TenantId::SINGLE
            )));
        }
        if has_access_filter {
            let text = "generated metrics cover all spans, but this caller can see only some of them; use a token without label policies or redaction";
            return Err(ApiError::new(ErrorCode::Denied, "NOT_ALLOWED", text));
        }
        let view = self.view.load();
        view.ensure_tenant_may_read(&tenant)?;
        if !view.limits(&tenant).generator.is_enabled() {
            let text = format!(
                "the metrics generator is off for tenant `{tenant}`; set its `metrics_generator.processors` override, for example to `span-metrics,service-graphs`"
            );
            return Err(ApiError::new(ErrorCode::NotFound, "GENERATOR_OFF", text));
        }
        Ok(tenant)
    }
}
