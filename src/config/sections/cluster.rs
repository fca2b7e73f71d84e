//! `cluster`: runs several processes as a cluster that depends only on a bucket.

use std::path::{Path, PathBuf};
use std::time::Duration;

use takt_journal::bucket;
use takt_reconcile::generation::BEACON_INTERVAL;

use super::{Backend, ProcessRole, TargetRoles, storage_path};
use crate::config::fields::SectionReader;
use crate::config::secrets::{PathOrUrl, PublicAddress};
use crate::config::value::words;

#[derive(Debug, Clone)]
pub(crate) struct ClusterConfig {
    bucket: Option<String>,
    prefix: String,
    pub(crate) ack: AckMode,
    pub(crate) journal: bucket::Settings,
    pub(crate) max_lanes: usize,
    pub(crate) restore_after: Duration,
}

/// Where spans must be stored before Takt acknowledges them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AckMode {
    Bucket,
    Disk,
}

words!(AckMode, "`bucket` or `disk`": AckMode::Bucket => "bucket", AckMode::Disk => "disk");

/// The kind of deployment that this process is part of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeploymentMode {
    Standalone,
    /// A cluster of identical processes with their journals in a bucket.
    Bucket,
    /// A cluster that uses Kafka. `has_control` says whether this process has the `control-plane` role.
    Kafka {
        has_control: bool,
    },
}

impl DeploymentMode {
    pub(super) fn new(
        fields: &mut SectionReader<'_>,
        target: &TargetRoles,
        cluster: Option<&ClusterConfig>,
        kafka: Option<&takt_kafka::Settings>,
    ) -> Self {
        if kafka.is_none() && !target.has_all_roles() {
            fields.reject_field("target", format!("running only the roles `{target}` requires Kafka; set `ingest.kafka.address` and `cluster.enabled`, or use `target: all`"));
        }
        match (cluster, kafka) {
            (None, None) => Self::Standalone,
            (Some(_), None) => Self::Bucket,
            (None, Some(_)) => {
                fields.reject_field("ingest.kafka.address", "requires `cluster.enabled`, because Takt stores its Kafka checkpoints in the cluster's bucket");
                Self::Standalone
            }
            (Some(cluster), Some(_)) => {
                if cluster.ack == AckMode::Disk {
                    fields.reject_field("cluster.ack", "`disk` cannot be used with Kafka, where spans are acknowledged once all in-sync replicas have them; remove this setting");
                }
                Self::Kafka {
                    has_control: target.has(ProcessRole::ControlPlane),
                }
            }
        }
    }
}

impl ClusterConfig {
    /// Reads the `cluster` section. Returns `None` unless `cluster.enabled` is set.
    pub(super) fn read(fields: &mut SectionReader<'_>) -> Option<Self> {
        let backend = fields.peek_text("storage.backend");
        let is_local = backend.is_none_or(|backend| backend == "local");

        fields.section("cluster", "Runs several processes as a cluster behind any load balancer. They share this configuration file and depend only on the object store in `storage`. See docs/scaling.md.", |fields| {
            let enabled: bool = fields.value("enabled", "false", "Whether this process is part of a cluster. Its journal is then in the bucket, or in Kafka if `ingest.kafka` is set. Processes discover each other through the bucket and connect at `control.listen_address`.");
            let defaults = bucket::Settings::default();
            let cluster = Self {
                bucket: read_bucket(fields, is_local),
                prefix: fields.value("prefix", "takt-cluster", "Key prefix for journals and the control plane backup. It must be outside the prefix of the blocks, because Takt treats every directory under that prefix as a tenant."),
                ack: fields.value("ack", "bucket", "When spans are acknowledged. `bucket`: once they are in the bucket, which takes up to `interval` plus one request; losing a machine loses no spans. `disk`: once they are in `journal.dir`, even while the bucket is unavailable; losing the disk loses spans not yet uploaded. `disk` suits SDKs that export without a collector."),
                journal: bucket::Settings {
                    interval: fields.value("interval", defaults.interval, "Minimum time between two journal writes to the bucket. With half the interval, spans are acknowledged sooner, but Takt makes twice as many billable write requests."),
                    ..defaults
                },
                max_lanes: fields.positive_value("max_lanes", "4", "When another process stops or is lost, this process can take over its journal and write the spans to blocks. This is the maximum number of such journals at the same time, including those that it reads as a standby. Together, these journals can use an additional `ingest.max_live_bytes` of memory."),
                restore_after: fields.value("restore_after", "2m", "How long to wait before restoring the control plane from its backup in the bucket. Takt restores the backup only if the control plane is down and all its voting nodes have lost their data."),
            };
            if cluster.journal.interval > Duration::from_secs(2) {
                fields.reject_field("interval", "must be 2 s or less, because exporters time out if acknowledgements take too long");
            }
            if cluster.restore_after < 2 * BEACON_INTERVAL {
                let every = BEACON_INTERVAL.as_secs();
                fields.reject_field("restore_after", format!("must be {} s or more, because the leader writes a heartbeat every {every} s", 2 * every));
            }
            if cluster.prefix.trim_matches('/').is_empty() {
                fields.reject_field("prefix", "must not be empty");
            }
            enabled.then_some(cluster)
        })
    }

    /// Returns the storage backend for the journals: a copy of `blocks`, the backend for blocks, with `cluster.prefix`
    /// and, if it is set, `cluster.bucket`.
    pub(crate) fn journal_backend(&self, blocks: &Backend) -> Backend {
        let mut backend = blocks.clone();
        let (bucket, prefix) = match &mut backend {
            Backend::Local { path } => {
                let beside = || format!("{}-cluster", path.components().as_path().display());
                *path =
                    PathBuf::from(self.bucket.clone().unwrap_or_else(beside)).join(&self.prefix);
                return backend;
            }
            Backend::S3(s3) => (&mut s3.bucket, &mut s3.prefix),
            Backend::Gcs(gcs) => (&mut gcs.bucket_name, &mut gcs.prefix),
            Backend::Azure(azure) => (&mut azure.container_name, &mut azure.prefix),
        };
        *prefix = Some(self.prefix.clone());
        if let Some(own) = &self.bucket {
            bucket.clone_from(own);
        }
        backend
    }

    /// Rejects a cluster that keeps its blocks in the default local directory, or whose block and journal locations
    /// overlap.
    ///
    /// An overlap is dangerous if Tempo shares the block location. Tempo would treat the journals' directory as a
    /// tenant without blocks, and may delete the objects of such a tenant.
    pub(super) fn check(
        &self,
        fields: &mut SectionReader<'_>,
        storage: &takt_store::Settings,
        data: &Path,
    ) {
        let blocks = &storage.backend;
        if matches!(blocks, Backend::Local { path } if *path == data.join("blocks")) {
            fields.reject_field("cluster", "requires storage that all its processes share, but blocks are in the local `data_dir`; configure a bucket in `storage`, or set `storage.local.path` to a shared directory");
        }
        let (journals, blocks) = (
            storage_path(&self.journal_backend(blocks)),
            storage_path(blocks),
        );
        if journals.starts_with(&blocks) || blocks.starts_with(&journals) {
            let (journals, blocks) = (journals.display(), blocks.display());
            fields.reject_field("cluster", format!("the journal location `{journals}` and the block location `{blocks}` must not overlap; set a `prefix` for the blocks in `storage`, or set a separate `cluster.bucket`"));
        }
        if storage.read_only {
            let reason = "cannot be used with `cluster.enabled`, because a cluster writes to its bucket; read the store with a single process";
            fields.reject_field("storage.read_only", reason);
        }
    }
}

/// Reads `cluster.bucket`. It is a directory if the storage backend is local, and otherwise the
/// name of a bucket, which has no `@` or `?` of its own.
fn read_bucket(fields: &mut SectionReader<'_>, is_local: bool) -> Option<String> {
    let absent = "the bucket of `storage`; for a local directory, `PATH-cluster` next to it";
    let doc = "Bucket, container or shared directory for journals and the control plane backup. It uses the endpoint and credentials in `storage`.";
    if is_local {
        let directory: Option<PathOrUrl> = fields.optional_value("bucket", absent, doc);
        directory.map(|directory| directory.0)
    } else {
        let name: Option<PublicAddress> = fields.optional_value("bucket", absent, doc);
        name.map(|name| name.0)
    }
}
