//! Defines the configuration, with one module per section and one definition per field.
//!
//! Each section must read its own fields before its subsections.

mod auth;
mod cache;
mod canary;
mod cluster;
mod compaction;
mod console;
mod control;
mod cors;
mod generator;
mod ingest;
mod inlets;
mod journal;
mod kafka;
mod metering;
mod overrides;
mod query;
mod receivers;
mod routing;
mod ruler;
mod server;
mod sign_in;
mod storage;
mod target;
mod telemetry;

use std::path::PathBuf;
use std::time::Duration;

pub(crate) use canary::Canary;
use cluster::Company;
pub(crate) use cluster::{Ack, Cluster};
pub(crate) use control::{Auth, Control, Nodes};
pub(crate) use cors::Cors;
pub(crate) use ingest::Ingest;
pub(crate) use receivers::Receivers;
pub(crate) use server::{ClientAuth, Multitenancy, Server, Tls, reachable};
pub(crate) use storage::{Storage, storage_path};
pub(crate) use takt_store::Backend;
pub(crate) use target::{Role, Target};
pub(crate) use telemetry::{LogFormat, SelfTracing, Telemetry};

use super::fields::Fields;

/// The validated startup settings. The [`Limits`](takt_model::Limits) that can change at runtime are in the control
/// log, and only their defaults are here.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) target: Target,
    pub(crate) server: Server,
    pub(crate) console: console::Console,
    pub(crate) gateway: takt_gateway::Settings,
    pub(crate) multitenancy: Multitenancy,
    pub(crate) routing: takt_cells::Settings,
    pub(crate) receivers: Receivers,
    pub(crate) forwarders: inlets::Forwarders,
    pub(crate) journal: takt_journal::Settings,
    /// `None` for a standalone process.
    pub(crate) cluster: Option<Cluster>,
    pub(crate) ingest: Ingest,
    pub(crate) storage: Storage,
    pub(crate) caches: Vec<takt_store::shared::Settings>,
    pub(crate) compaction: Option<takt_compact::Settings>,
    /// Interval between usage reports to the control plane.
    pub(crate) report_every: Duration,
    pub(crate) query: takt_query::Settings,
    /// `None` if this process does not evaluate rules.
    pub(crate) ruler: Option<takt_rules::Settings>,
    pub(crate) generator: generator::Generator,
    /// `None` if this process does not run the canary.
    pub(crate) canary: Option<Canary>,
    pub(crate) control: Control,
    pub(crate) overrides: takt_model::Limits,
    pub(crate) default_block_format: takt_model::BlockFormat,
    pub(crate) telemetry: Telemetry,
}

impl Settings {
    pub(super) fn read(fields: &mut Fields<'_>) -> Self {
        let data: PathBuf = fields.value(
            "data_dir",
            "./takt-data",
            "Default parent directory for all local data: `journal/`, `blocks/` and `control/`.",
        );
        let target = Target::read(fields);
        let callers = auth::Callers::read(fields);
        let server = Server::read(fields);
        let multitenancy = Multitenancy::read(fields);
        let routing = routing::read(fields);
        let asked = inlets::Asked {
            tenant: multitenancy.enabled,
            credentials: callers.auth == takt_gateway::Auth::Required,
        };
        let receivers = Receivers::read(fields, asked);
        let forwarders = inlets::forwarders(fields);
        let journal = journal::read(fields, &data, receivers.max_decompressed_bytes);
        let cluster = Cluster::read(fields);
        let ingest = Ingest::read(fields, &server, cluster.is_some());
        let storage = Storage::read(fields, &server, &data);
        if let Some(cluster) = &cluster {
            cluster.check(fields, &storage.backend, &data);
            if storage.read_only {
                let why = "cannot be used with `cluster.enabled`, because a cluster writes to its bucket; read the store with a single process";
                fields.refuse("storage.read_only", why);
            }
        }
        let company = Company::of(fields, &target, cluster.as_ref(), &ingest);
        let caches = cache::read(fields);
        let compaction = compaction::read(fields, &server).filter(|_| !storage.read_only);
        let report_every = metering::read(fields);
        let query = query::read(fields, &server, &multitenancy);
        let ruler =
            ruler::read(fields, &server, &multitenancy).filter(|_| target.has(Role::QueryFrontend));
        let of_builders = ingest.kafka.as_ref().map(|it| it.consumer_group.as_str());
        let generator = generator::read(fields, &server, of_builders);
        let canary = canary::read(fields, &server, &receivers, &target);
        if let Some(canary) = &canary {
            canary.check(fields, callers.auth, &multitenancy);
        }
        let control = Control::read(fields, &data, company);
        query::check(fields, &query, callers.auth);
        callers.check(fields, &server, &receivers, &control);
        let (overrides, default_block_format) = overrides::read(fields);
        storage.check(fields);
        routing::check(fields, &routing, &overrides);
        inlets::check(fields, &forwarders, &overrides);
        Self {
            gateway: takt_gateway::Settings {
                auth: callers.auth,
                multitenancy: multitenancy.enabled,
                prefix: query.http_api_prefix.trim_end_matches('/').to_owned(),
                certificates: callers.certificates,
                forward: callers.forward,
                requests_per_second: callers.requests_per_second,
            },
            target,
            server,
            multitenancy,
            routing,
            receivers,
            forwarders,
            journal,
            cluster,
            ingest,
            storage,
            caches,
            compaction,
            report_every,
            query,
            ruler,
            generator,
            canary,
            control,
            overrides,
            default_block_format,
            console: console::Console::read(fields),
            telemetry: Telemetry::read(fields),
        }
    }
}
