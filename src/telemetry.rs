//! Takt's own telemetry: logs on standard error, and traces of its work.
//!
//! The traces are exported with OTLP to any endpoint, including this process. They omit the spans of third-party crates
//! and the spans of background tasks. A task lives as long as the process, so all its requests would form one trace.

use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_otlp::{WithExportConfig as _, WithTonicConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use tonic::metadata::{MetadataMap, MetadataValue};
use tracing::Metadata;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer, Registry, fmt};

use crate::config::{LogFormat, SelfTracingConfig, TelemetryConfig};
use crate::terminal;

/// Timeout for exporting the remaining spans at shutdown.
const FLUSH_BUDGET: Duration = Duration::from_secs(3);

/// Handle to the running telemetry. Call [`TelemetryHandle::flush`] as the last step of shutdown.
#[derive(Debug)]
#[must_use = "own spans are lost unless it is flushed at the end"]
pub(crate) struct TelemetryHandle(Option<SdkTracerProvider>);

/// Starts logging and, where configured, self-tracing. Call it inside the runtime.
///
/// # Errors
/// Fails if the exporter cannot be created, or if a logger is already installed.
pub(crate) fn start(settings: &TelemetryConfig) -> Result<TelemetryHandle> {
    let provider = settings
        .self_tracing
        .as_ref()
        .map(tracer_provider)
        .transpose()?;
    let traces = provider.as_ref().map(|provider| {
        tracing_opentelemetry::layer()
            .with_tracer(provider.tracer("takt"))
            .with_filter(filter_fn(is_exported_span))
    });
    tracing_subscriber::registry()
        .with(log_layer(settings))
        .with(traces)
        .with(global_filter(
            settings.log_level.targets(),
            provider.is_some(),
        ))
        .try_init()
        .context("cannot start logging: another logger is already installed")?;
    Ok(TelemetryHandle(provider))
}

impl TelemetryHandle {
    /// Exports the remaining spans, waiting at most `FLUSH_BUDGET`.
    pub(crate) async fn flush(self) {
        let Some(provider) = self.0 else { return };
        let shutdown =
            tokio::task::spawn_blocking(move || provider.shutdown_with_timeout(FLUSH_BUDGET));
        if let Ok(Err(error)) = shutdown.await {
            tracing::warn!(%error, "failed to export Takt's own remaining spans at shutdown");
        }
    }
}

/// Prints a fatal error with its chain of causes.
pub(crate) fn print_fatal_error(error: &anyhow::Error) {
    let message = format!("{error:#}");
    let message = terminal::escape_for_terminal(&message, "\n");
    // `eprintln!` would panic if the terminal or the pipe has closed.
    let _unwritten = writeln!(terminal::masked_stderr(), "takt: {message}");
}

fn log_layer(settings: &TelemetryConfig) -> Box<dyn Layer<Registry> + Send + Sync> {
    use std::io::IsTerminal as _;
    let levels = settings.log_level.targets();
    match settings.log_format {
        LogFormat::Text => fmt::layer()
            .with_writer(terminal::masked_stderr)
            .with_ansi(std::io::stderr().is_terminal())
            .fmt_fields(terminal::EscapedFields)
            .with_filter(levels)
            .boxed(),
        LogFormat::Json => fmt::layer()
            .with_writer(terminal::stderr)
            .json()
            .flatten_event(true)
            .with_filter(levels)
            .boxed(),
    }
}

/// Creates the exporter of Takt's own traces, without connecting. Call it inside the runtime.
///
/// # Errors
/// Fails if the endpoint, the tenant or the token cannot be used in a request.
pub(crate) fn span_exporter(
    settings: &SelfTracingConfig,
) -> Result<opentelemetry_otlp::SpanExporter> {
    let tenant = settings.tenant.to_string();
    let Ok(header) = MetadataValue::try_from(&tenant) else {
        bail!(
            "tenant `{tenant}` (`telemetry.self_tracing.tenant`) is not a valid gRPC header value"
        );
    };
    let mut headers = MetadataMap::new();
    headers.insert("x-scope-orgid", header);
    if let Some(token) = &settings.token {
        let bearer = format!("Bearer {}", token.reveal());
        let Ok(mut bearer) = MetadataValue::try_from(bearer) else {
            bail!(
                "`telemetry.self_tracing.token` contains characters that are not allowed in a gRPC header"
            );
        };
        bearer.set_sensitive(true);
        headers.insert("authorization", bearer);
    }
    let endpoint = &settings.endpoint;
    opentelemetry_otlp::SpanExporter::builder()
        .with_tonic()
        .with_endpoint(endpoint.reveal().as_str())
        .with_metadata(headers)
        .build()
        .map_err(|error| anyhow::Error::msg(endpoint.mask_echoes(&error.to_string(), None)))
        .with_context(|| {
            format!("cannot set up the export of Takt's own traces to `{endpoint}` (`telemetry.self_tracing.endpoint`)")
        })
}

fn tracer_provider(settings: &SelfTracingConfig) -> Result<SdkTracerProvider> {
    let exporter = span_exporter(settings)?;
    let sampler = Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(settings.sample_ratio)));
    Ok(SdkTracerProvider::builder()
        .with_resource(Resource::builder().with_service_name("takt").build())
        .with_sampler(sampler)
        .with_batch_exporter(exporter)
        .build())
}

/// Returns a filter that rejects the events and spans that are neither logged nor exported. It runs before the
/// filters of the individual `tracing` layers.
///
/// Without this filter, log lines could be lost. A layer's own filter remembers a rejection until the next event on
/// the same thread. A library may ask whether a level is enabled and then emit no event, as rdkafka does for each new
/// client. The remembered rejection would then apply to the next, unrelated event.
fn global_filter<S: tracing::Subscriber>(
    levels: tracing_subscriber::filter::Targets,
    is_traced: bool,
) -> impl Layer<S> {
    filter_fn(move |it| {
        levels.would_enable(it.target(), it.level()) || (is_traced && is_exported_span(it))
    })
}

/// Whether a span should be exported: it is Takt's own, at level debug or above, and not that of a long-lived task.
fn is_exported_span(metadata: &Metadata<'_>) -> bool {
    metadata.is_span()
        && metadata.name() != "task"
        && metadata.target().starts_with("takt")
        && *metadata.level() <= LevelFilter::DEBUG
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_spans_are_traced_but_not_tasks_nor_libraries() {
        let seen = |name, target| {
            let metadata = Metadata::new(
                name,
                target,
                tracing::Level::INFO,
                None,
                None,
                None,
                tracing::field::FieldSet::new(&[], tracing::callsite::Identifier(&Nowhere)),
                tracing::metadata::Kind::SPAN,
            );
            is_exported_span(&metadata)
        };
        assert!(seen("search", "takt_query::search"));
        assert!(!seen("task", "takt_kit::tasks"));
        assert!(!seen("request", "h2::server"));
    }

    #[test]
    fn an_event_is_logged_after_a_library_has_asked_for_a_disabled_level() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let levels: tracing_subscriber::filter::Targets = "warn,takt=info".parse().unwrap();
        let lines = fmt::layer().with_writer(file.reopen().unwrap());
        let subscriber = tracing_subscriber::registry()
            .with(lines.with_filter(levels.clone()))
            .with(global_filter(levels, false));
        let probe = Metadata::new(
            "log record",
            "librdkafka",
            tracing::Level::INFO,
            None,
            None,
            None,
            tracing::field::FieldSet::new(&[], tracing::callsite::Identifier(&Nowhere)),
            tracing::metadata::Kind::EVENT,
        );
        tracing::subscriber::with_default(subscriber, || {
            assert!(!tracing::dispatcher::get_default(|it| it.enabled(&probe)));
            tracing::warn!("the next event");
        });
        let log = std::fs::read_to_string(file.path()).unwrap();
        assert!(log.contains("the next event"), "{log}");
    }

    struct Nowhere;
    impl tracing::Callsite for Nowhere {
        fn set_interest(&self, _: tracing::subscriber::Interest) {}
        fn metadata(&self) -> &Metadata<'_> {
            unreachable!("nobody asks")
        }
    }
}
