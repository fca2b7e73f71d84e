//! `telemetry`: Takt's own logs and traces.

use takt_model::{Secret, SecretUrl, TenantId};
use tracing_subscriber::filter::Targets;

use crate::config::fields::SectionReader;
use crate::config::secrets::UrlWithUserInfo;
use crate::config::value::{Value, words};

#[derive(Debug, Clone)]
pub(crate) struct TelemetryConfig {
    pub(crate) log_level: LogLevel,
    pub(crate) log_format: LogFormat,
    /// Settings for exporting Takt's own traces, or `None` if self-tracing is disabled.
    pub(crate) self_tracing: Option<SelfTracingConfig>,
}

/// A filter such as `info` or `info,takt_query=debug`.
#[derive(Debug, Clone)]
pub(crate) struct LogLevel(Targets);

impl LogLevel {
    pub(crate) fn targets(&self) -> Targets {
        self.0.clone()
    }
}

impl Value for LogLevel {
    const UNIT: &'static str = "`error`, `warn`, `info`, `debug`, `trace`, or `level,crate=level`";
    fn parse(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(targets) if !text.is_empty() => Ok(Self(targets)),
            _ => Err(format!(
                "`{text}` is not a log level: write `error`, `warn`, `info`, `debug` or `trace`, or a filter such as `info,takt_query=debug`"
            )),
        }
    }
    fn print(&self) -> String {
        self.0.to_string()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

words!(LogFormat, "`text` or `json`": LogFormat::Text => "text", LogFormat::Json => "json");

/// Where Takt sends the traces of its own work.
#[derive(Debug, Clone)]
pub(crate) struct SelfTracingConfig {
    pub(crate) endpoint: SecretUrl,
    pub(crate) tenant: TenantId,
    pub(crate) sample_ratio: f64,
    pub(crate) token: Option<Secret>,
}

impl TelemetryConfig {
    pub(super) fn read(fields: &mut SectionReader<'_>) -> Self {
        fields.section("telemetry", "Takt's own logs and traces.", |fields| {
            let (log_level, log_format) = fields.section("log", "Logging to standard error.", |fields| {
                (
                    fields.value("level", "warn,takt=info,openraft=error", "Minimum level of the messages to log, for all of Takt or for one component (a Rust crate, such as `takt_query`)."),
                    fields.value("format", "text", "Log format. Use `json` for machine-readable output."),
                )
            });
            let self_tracing = fields.section("self_tracing", "Traces of Takt's own work, exported with OTLP over gRPC.", |fields| {
                let endpoint: Option<UrlWithUserInfo> = fields.optional_value("endpoint", "none: off", "OTLP endpoint for these traces, such as `http://127.0.0.1:4317`. It can be this process.");
                let tenant = fields.value("tenant", "takt", "Tenant for these traces, sent as `X-Scope-OrgID`.");
                let sample_ratio = fields.value("sample_ratio", "0.01", "Fraction of traces to export.");
                let token = fields.optional_value("token", "none", "Token sent as `Authorization: Bearer …`, if the endpoint requires authentication.");
                endpoint.map(|UrlWithUserInfo(endpoint)| SelfTracingConfig { endpoint, tenant, sample_ratio, token })
            });
            Self { log_level, log_format, self_tracing }
        })
    }
}
