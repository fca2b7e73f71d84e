//! Derives the settings that depend on several sections of the configuration, or on the process.

use std::time::Duration;

use anyhow::{Context as _, Result};
use takt_control_wire::takt::control::v1::{Heartbeat, NodeRole};
use takt_journal::bucket;
use takt_log::Dialer;
use takt_model::UnixNano;
use tonic::transport::Channel;

use super::cors;
use crate::config::{ClusterConfig, ProcessRole, Settings};

/// The read cache of the journals in a bucket gets `server.max_memory` divided by this number.
const ENTRIES_MEMORY_DIVISOR: usize = 128;
/// Number of recent checkpoints to keep for each Kafka partition, so that a lagging live store can still read them.
const CHECKPOINTS_KEPT: u64 = 256;
/// How long the object store client keeps retrying one request for a journal.
const JOURNAL_DEADLINE: Duration = Duration::from_secs(2);

/// Returns the follower's settings. `now` distinguishes this run from earlier runs on the same disk.
pub(super) fn follower_settings(settings: &Settings, now: UnixNano) -> takt_follower::Settings {
    let roles = node_roles(settings);
    takt_follower::Settings {
        dir: settings.control.view_dir.clone(),
        base: settings.overrides.clone(),
        unknown: settings.multitenancy.unknown_tenants,
        default_block_format: settings.default_block_format,
        heartbeat: Heartbeat {
            node: settings.control.node.clone().unwrap_or_default(),
            incarnation: now.0,
            roles: roles.into_iter().map(i32::from).collect(),
            zone: settings.control.zone.clone(),
            build: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level: takt_log::LEVEL,
            address: advertised_address(settings),
            ..Heartbeat::default()
        },
    }
}

/// Returns the roles that this process reports to the control plane and to other nodes.
pub(super) fn node_roles(settings: &Settings) -> Vec<NodeRole> {
    if settings.kafka.is_none() {
        let mut roles = vec![
            NodeRole::Distributor,
            NodeRole::Ingester,
            NodeRole::Querier,
            NodeRole::QueryFrontend,
        ];
        // The workers of a cluster divide the planning of compaction among themselves.
        if settings.cluster.is_some() && settings.compaction.is_some() {
            roles.push(NodeRole::Worker);
        }
        return roles;
    }
    let roles: [(&[ProcessRole], _); 9] = [
        (&[ProcessRole::ControlPlane], NodeRole::Control),
        (&[ProcessRole::Distributor], NodeRole::Distributor),
        (&[ProcessRole::LiveStore], NodeRole::LiveStore),
        (&[ProcessRole::BlockBuilder], NodeRole::BlockBuilder),
        (&[ProcessRole::MetricsGenerator], NodeRole::MetricsGenerator),
        (&[ProcessRole::Querier], NodeRole::Querier),
        (&[ProcessRole::QueryFrontend], NodeRole::QueryFrontend),
        (&[ProcessRole::Sampler], NodeRole::Sampler),
        (
            &[ProcessRole::BackendScheduler, ProcessRole::BackendWorker],
            NodeRole::Worker,
        ),
    ];
    let played = roles
        .into_iter()
        .filter(|(of, _)| settings.target.has_any(of));
    let mut played: Vec<NodeRole> = played.map(|(_, role)| role).collect();
    // A canary must register as a node to get its lease, and a node needs a role. No component acts on the `Gateway`
    // role (ADR 17).
    if played.is_empty() {
        played.push(NodeRole::Gateway);
    }
    played
}

/// Returns the address at which other nodes reach this process.
pub(super) fn advertised_address(settings: &Settings) -> String {
    match (&settings.cluster, &settings.control.log.address) {
        (Some(_), Some(address)) => address.clone(),
        _ => settings.server.grpc_listen_address.to_string(),
    }
}

/// Returns this process's node name, or `worker` if it has none.
pub(super) fn node_name(settings: &Settings) -> &str {
    settings.control.node.as_deref().unwrap_or("worker")
}

/// Creates a channel to each address of a remote control plane.
pub(super) fn control_channels(addresses: &[String], dial: &dyn Dialer) -> Result<Vec<Channel>> {
    let channels = addresses.iter().map(|address| dial.dial(address));
    channels
        .collect::<Result<_, _>>()
        .context("cannot set up connections to the addresses in `control.addresses`")
}

/// Returns the object store settings without the disk cache. Only the server's store of blocks uses
/// that cache, because commands can run at the same time with the same configuration.
pub(crate) fn store_settings(settings: &Settings) -> takt_store::Settings {
    takt_store::Settings {
        disk_cache: None,
        ..settings.storage.clone()
    }
}

/// Returns the object store settings for a cluster's journals. The client stops retrying early, because the journal
/// then retries by itself, with shorter delays than the client's backoff.
pub(crate) fn journal_store_settings(
    settings: &Settings,
    cluster: &ClusterConfig,
) -> takt_store::Settings {
    takt_store::Settings {
        backend: cluster.journal_backend(&settings.storage.backend),
        deadline: JOURNAL_DEADLINE,
        ..store_settings(settings)
    }
}

pub(crate) fn bucket_journal_settings(
    settings: &Settings,
    cluster: &ClusterConfig,
) -> bucket::Settings {
    bucket::Settings {
        queue_bytes: settings.journal.queue_bytes,
        cache_bytes: settings.server.max_memory.as_usize() / ENTRIES_MEMORY_DIVISOR,
        max_record_bytes: settings.journal.max_record_bytes,
        checkpoints_kept: settings.kafka.as_ref().map_or(0, |_| CHECKPOINTS_KEPT),
        ..cluster.journal
    }
}

pub(crate) fn receiver_settings(settings: &Settings) -> takt_receive::Settings {
    let receivers = &settings.receivers;
    let max_age = receivers.settings.max_connection_age;
    takt_receive::Settings {
        multitenancy: settings.multitenancy.enabled,
        conversion_threads: crate::config::cpu_count(),
        // A single process has no other process to which a sender could move.
        max_connection_age: max_age.filter(|_| settings.cluster.is_some()),
        cors: receivers.cors.as_ref().map(cors::otlp_layer),
        ..receivers.settings.clone()
    }
}
