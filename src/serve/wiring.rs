//! Converts the settings of the configuration file to the settings of each crate.

use std::time::Duration;

use anyhow::{Context as _, Result};
use takt_journal::bucket;
use takt_lane::{LiveAndBuilderSettings, builder};
use takt_log::Dialer;
use takt_model::UnixNano;
use takt_store::catalogue;
use takt_wire::takt::control::v1::{Heartbeat, NodeRole};
use tonic::transport::Channel;

use super::cors;
use crate::config::{ClusterConfig, ProcessRole, Settings};

/// Bytes that the live store decodes in one batch: enough to amortize the cost of a batch, but few enough that spans
/// become searchable within milliseconds.
const LIVE_BATCH_BYTES: usize = 8 << 20;
/// Interval at which the block builder checks whether a block is due.
const BUILDER_CHECK: Duration = Duration::from_millis(250);
/// The cache of block metadata in the catalogue (the list of blocks) gets `server.max_memory` divided by this number.
const CATALOGUE_MEMORY_DIVISOR: u64 = 16;
/// The blocks that are being written get `server.max_memory` divided by this number.
const WRITERS_MEMORY_DIVISOR: usize = 16;

/// The read cache of the journals in a bucket gets `server.max_memory` divided by this number.
const ENTRIES_MEMORY_DIVISOR: usize = 128;
/// Number of recent checkpoints to keep for each Kafka partition, so that a lagging live store can still read them.
const CHECKPOINTS_KEPT: u64 = 256;
/// How long the object store client keeps retrying one request for a journal.
const JOURNAL_DEADLINE: Duration = Duration::from_secs(2);

/// The traces that wait for a sampling decision get `server.max_memory` divided by this number. The sampler's record of
/// past decisions uses the same amount again.
const SAMPLER_MEMORY_DIVISOR: usize = 64;
/// Size limit of the journal for dropped traces, unless `journal.max_bytes` is set. Traces that do not fit cannot be
/// restored.
const DROPPED_JOURNAL_BYTES: u64 = 4 << 30;
/// Traces that sampling has dropped may stay in memory this many times longer than kept traces before they are flushed.
const DROPPED_BLOCK_AGES: u32 = 5;
/// How long the sampler remembers a decision. Spans that arrive later are treated as a new trace.
const DECISIONS_REMEMBERED: Duration = Duration::from_secs(3600);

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
    if settings.ingest.kafka.is_none() {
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

pub(crate) fn store_settings(settings: &Settings) -> takt_store::Settings {
    let storage = &settings.storage;
    takt_store::Settings {
        backend: storage.backend.clone(),
        environment: storage.environment.clone(),
        ca_file: storage.tls_ca_path.clone(),
        cache_bytes: storage.cache_bytes.0,
        merged_class: storage.merged_class.clone(),
        adopt: storage.adopt_tempo_blocks,
        read_only: storage.read_only,
        hedge_requests_at: storage.hedge_requests_at,
        ..takt_store::Settings::local("".into())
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
        interval: cluster.interval,
        queue_bytes: settings.journal.queue_bytes,
        cache_bytes: settings.server.max_memory.as_usize() / ENTRIES_MEMORY_DIVISOR,
        max_record_bytes: settings.journal.max_record_bytes,
        checkpoints_kept: settings
            .ingest
            .kafka
            .as_ref()
            .map_or(0, |_| CHECKPOINTS_KEPT),
        ..bucket::Settings::default()
    }
}

pub(super) fn catalogue_settings(settings: &Settings) -> catalogue::Settings {
    catalogue::Settings {
        poll: settings.storage.blocklist_poll,
        cache_bytes: settings.server.max_memory.0 / CATALOGUE_MEMORY_DIVISOR,
    }
}

pub(super) fn ingestion_lane_settings(settings: &Settings) -> takt_lane::Settings {
    takt_lane::Settings {
        kept: LiveAndBuilderSettings {
            live: live_store_settings(settings),
            builder: block_builder_settings(settings),
        },
        dropped: dropped_lane_settings(settings),
        sampler: sampler_settings(settings),
        learned_state_path: Some(settings.journal.dir.join("sampling.json")),
    }
}

fn live_store_settings(settings: &Settings) -> takt_live::Settings {
    let ingest = &settings.ingest;
    takt_live::Settings {
        max_bytes: ingest.max_live_bytes.as_usize(),
        max_journal_bytes: open_segments_journal_share(settings, &settings.journal),
        batch_bytes: LIVE_BATCH_BYTES,
        max_record_bytes: settings.journal.max_record_bytes,
        max_segment_spans: ingest.max_block_spans,
        max_segment_bytes: ingest.max_block_bytes.as_usize(),
        trace_idle: ingest.trace_idle,
        // A trace that is held back from one flush goes into the next, so a span is in a block within two block ages.
        max_trace_age: ingest
            .max_block_age
            .saturating_mul(2)
            .saturating_sub(Duration::from_secs(1))
            .max(ingest.trace_idle),
    }
}

/// Returns how much of a local journal's size limit may wait for segments that are still open. The
/// rest is for the blocks that are being written. The journals of a cluster have no size limit.
fn open_segments_journal_share(
    settings: &Settings,
    journal: &takt_journal::Settings,
) -> Option<u64> {
    let max_bytes = journal.max_bytes.filter(|_| settings.cluster.is_none())?;
    Some(max_bytes / 2)
}

fn block_builder_settings(settings: &Settings) -> builder::Settings {
    builder::Settings {
        max_block_age: settings.ingest.max_block_age,
        check_period: BUILDER_CHECK,
        write_bytes: settings.server.max_memory.as_usize() / WRITERS_MEMORY_DIVISOR,
    }
}

/// Returns the settings of the journal for traces that sampling has dropped. Compared with the main journal, it has a
/// lower size limit and leaves twice as much disk space free, so that it fills up first.
pub(super) fn dropped_journal_settings(settings: &Settings) -> takt_journal::Settings {
    let journal = &settings.journal;
    let max = journal
        .max_bytes
        .map_or(DROPPED_JOURNAL_BYTES, |max| max / 4);
    takt_journal::Settings {
        reserve_bytes: 2 * journal.reserve_bytes,
        segment_bytes: journal.segment_bytes.min(max / 4),
        max_bytes: Some(max),
        ..journal.clone()
    }
}

/// Returns the ingestion settings for traces that sampling has dropped. These traces are not urgent, so they are
/// flushed later, in larger blocks, and get less memory.
fn dropped_lane_settings(settings: &Settings) -> LiveAndBuilderSettings {
    let (live, builder) = (
        live_store_settings(settings),
        block_builder_settings(settings),
    );
    let live = takt_live::Settings {
        max_bytes: live.max_bytes / 4,
        max_journal_bytes: open_segments_journal_share(
            settings,
            &dropped_journal_settings(settings),
        ),
        max_segment_bytes: live.max_segment_bytes / 4,
        max_trace_age: live.max_trace_age * DROPPED_BLOCK_AGES,
        ..live
    };
    let builder = builder::Settings {
        max_block_age: builder.max_block_age * DROPPED_BLOCK_AGES,
        write_bytes: builder.write_bytes / 4,
        ..builder
    };
    LiveAndBuilderSettings { live, builder }
}

fn sampler_settings(settings: &Settings) -> takt_sampling::Settings {
    takt_sampling::Settings {
        wait: settings.ingest.decision_wait,
        max_wait: settings.ingest.max_decision_wait,
        max_bytes: settings.server.max_memory.as_usize() / SAMPLER_MEMORY_DIVISOR,
        decision_ttl: DECISIONS_REMEMBERED,
    }
}

pub(crate) fn receiver_settings(settings: &Settings) -> takt_receive::Settings {
    let receivers = &settings.receivers;
    // A single process has no other process to which a sender could move.
    let limits_age = settings.cluster.is_some() && !receivers.max_connection_age.is_zero();
    takt_receive::Settings {
        multitenancy: settings.multitenancy.enabled,
        max_request_bytes: receivers.max_request_bytes.as_usize(),
        conversion_threads: crate::config::cpu_count(),
        read_timeout: receivers.read_timeout,
        max_connection_age: limits_age.then_some(receivers.max_connection_age),
        cors: receivers.cors.as_ref().map(cors::otlp_layer),
        traces_path: receivers.traces_path.clone(),
        sender_keys: receivers.sender_keys.clone(),
        parse_string_tags: receivers.extra.parse_string_tags,
        ..takt_receive::Settings::for_request_size(receivers.max_decompressed_bytes.as_usize())
    }
}
