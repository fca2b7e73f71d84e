//! Defines the configuration, with one module per section and one definition per field.
//!
//! A field takes its default from its component's settings, if they have one (ADR 6). Each section
//! must read its own fields before its subsections.

mod auth;
mod cache;
mod canary;
mod cluster;
mod compaction;
mod console;
mod control;
mod cors;
mod extra_receivers;
mod generator;
mod incidents;
mod ingest;
mod journal;
mod kafka;
mod metering;
mod overrides;
mod query;
mod query_log;
mod receivers;
mod routing;
mod ruler;
mod server;
mod sign_in;
mod storage;
mod target;
mod telemetry;
mod warnings;

use std::path::PathBuf;
use std::time::Duration;

pub(crate) use canary::CanaryConfig;
use cluster::DeploymentMode;
pub(crate) use cluster::{AckMode, ClusterConfig};
pub(crate) use control::{ControlConfig, NodePortConfig};
pub(crate) use cors::CorsConfig;
pub(crate) use journal::dropped_journal_settings;
pub(crate) use receivers::ReceiversConfig;
pub(crate) use server::{
    ClientAuth, ListenerTlsConfig, MultitenancyConfig, ServerConfig, connectable_address,
};
pub(crate) use storage::storage_path;
pub(crate) use takt_store::Backend;
pub(crate) use target::{ProcessRole, TargetRoles};
pub(crate) use telemetry::{LogFormat, SelfTracingConfig, TelemetryConfig};

use super::fields::SectionReader;

/// The validated startup settings. For the tenants' [`Limits`](takt_model::Limits), it has only the defaults, because
/// operators change those limits at runtime through the control plane.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) target: TargetRoles,
    pub(crate) server: ServerConfig,
    pub(crate) console: console::ConsoleConfig,
    pub(crate) gateway: takt_gateway::Settings,
    pub(crate) multitenancy: MultitenancyConfig,
    pub(crate) routing: takt_cells::Settings,
    pub(crate) receivers: ReceiversConfig,
    pub(crate) forwarders: extra_receivers::ForwarderConfigs,
    pub(crate) journal: takt_journal::Settings,
    /// Cluster settings, or `None` for a standalone process.
    pub(crate) cluster: Option<ClusterConfig>,
    pub(crate) lanes: takt_lane::Settings,
    /// Settings for Kafka as the journal, or `None` if the journal is on disk or in a bucket.
    pub(crate) kafka: Option<takt_kafka::Settings>,
    pub(crate) storage: takt_store::Settings,
    pub(crate) catalogue: takt_store::catalogue::Settings,
    pub(crate) caches: Vec<takt_store::shared::Settings>,
    pub(crate) compaction: Option<takt_compact::Settings>,
    /// Interval between usage reports to the control plane.
    pub(crate) report_every: Duration,
    pub(crate) query: takt_query::Settings,
    pub(crate) query_log: takt_query_log_store::Settings,
    pub(crate) incidents: takt_incidents::Settings,
    /// Settings for alerting and recording rules, or `None` if this process does not evaluate rules.
    pub(crate) ruler: Option<takt_rules::Settings>,
    pub(crate) generator: generator::GeneratorConfig,
    /// Settings of the canary (the end-to-end monitor), or `None` if this process does not run it.
    pub(crate) canary: Option<CanaryConfig>,
    pub(crate) control: ControlConfig,
    pub(crate) overrides: takt_model::Limits,
    pub(crate) default_block_format: takt_model::BlockFormat,
    pub(crate) telemetry: TelemetryConfig,
    /// A warning, if the file names a bucket although the backend is `local`.
    unused_bucket: Option<takt_kit::Problem>,
    /// Paths of the fields whose addresses are used without their credentials.
    pub(super) ignored_credentials: Vec<String>,
}

impl Settings {
    pub(super) fn read(fields: &mut SectionReader<'_>) -> Self {
        let data: PathBuf = fields.value(
            "data_dir",
            "./takt-data",
            "Default parent directory for all local data: `journal/`, `blocks/` and `control/`.",
        );
        let target = TargetRoles::read(fields);
        let callers = auth::CallerAuthSettings::read(fields);
        let server = ServerConfig::read(fields);
        let multitenancy = MultitenancyConfig::read(fields);
        let routing = routing::read_section(fields);
        let requirements = extra_receivers::SenderAuthRequirements {
            tenant: multitenancy.enabled,
            credentials: callers.gateway.auth == takt_gateway::AuthMode::Required,
        };
        let receivers = ReceiversConfig::read(fields, requirements);
        let forwarders = extra_receivers::read_forwarders(fields);
        let journal = journal::read_section(fields, &data, &receivers.settings);
        let cluster = ClusterConfig::read(fields);
        let (lanes, kafka) = ingest::read_section(fields, &server, &journal, cluster.is_some());
        let (storage, catalogue) = storage::read_section(fields, &server, &data);
        if let Some(cluster) = &cluster {
            cluster.check(fields, &storage, &data);
        }
        let deployment = DeploymentMode::new(fields, &target, cluster.as_ref(), kafka.as_ref());
        let caches = cache::read_section(fields);
        let compaction = compaction::read_section(fields, &server).filter(|_| !storage.read_only);
        let report_every = metering::read_section(fields);
        let query = query::read_section(fields, &server, &multitenancy);
        let query_log = query_log::read_section(fields, &storage);
        let incidents = incidents::read_section(fields, &storage);
        let ruler = ruler::read_section(fields, &server, &multitenancy)
            .filter(|_| target.has(ProcessRole::QueryFrontend));
        let generator = generator::read_section(fields, &server, &multitenancy, kafka.as_ref());
        let tenant_label = generator.settings.tenant_label.clone();
        let ruler = ruler.map(|ruler| takt_rules::Settings {
            series_tenant_label: tenant_label.filter(|_| multitenancy.enabled),
            ..ruler
        });
        let canary = canary::read_section(fields, &server, &receivers, &target);
        if let Some(canary) = &canary {
            canary.check(fields, callers.gateway.auth, &multitenancy);
        }
        let control = ControlConfig::read(fields, &data, deployment);
        query::check_querier_token(fields, &query, callers.gateway.auth);
        callers.check(fields, &server, &receivers, &control);
        let (overrides, default_block_format) = overrides::read_section(fields);
        storage::check_adoption(fields, &storage);
        routing::check_cell_references(fields, &routing, &overrides);
        extra_receivers::check_forwarders(fields, &forwarders, &overrides);
        Self {
            gateway: gateway_settings(callers, &multitenancy, &query.http_api_prefix),
            unused_bucket: storage::unused_bucket_warning(fields, &storage),
            target,
            server,
            multitenancy,
            routing,
            receivers,
            forwarders,
            journal,
            cluster,
            lanes,
            kafka,
            storage,
            catalogue,
            caches,
            compaction,
            report_every,
            query,
            query_log,
            incidents,
            ruler,
            generator,
            canary,
            control,
            overrides,
            ignored_credentials: Vec::new(),
            default_block_format,
            console: console::ConsoleConfig::read(fields),
            telemetry: TelemetryConfig::read(fields),
        }
    }
}

fn gateway_settings(
    callers: auth::CallerAuthSettings,
    multitenancy: &MultitenancyConfig,
    api_prefix: &str,
) -> takt_gateway::Settings {
    takt_gateway::Settings {
        multitenancy: multitenancy.enabled,
        prefix: api_prefix.trim_end_matches('/').to_owned(),
        ..callers.gateway
    }
}
