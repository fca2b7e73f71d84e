//! `cluster`: many processes, and nothing but a bucket.

use std::path::{Path, PathBuf};
use std::time::Duration;

use takt_reconcile::generation::BEACON_EVERY;

use super::{Backend, Ingest, Role, Target};
use crate::config::fields::Fields;
use crate::config::value::words;

#[derive(Debug, Clone)]
pub(crate) struct Cluster {
    bucket: Option<String>,
    prefix: String,
    pub(crate) ack: Ack,
    pub(crate) interval: Duration,
    pub(crate) max_lanes: usize,
    pub(crate) restore_after: Duration,
}

/// What spans are in when their sender is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ack {
    Bucket,
    Disk,
}

words!(Ack, "`bucket` or `disk`": Ack::Bucket = "bucket", Ack::Disk = "disk");

/// With whom a process has to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Company {
    Alone,
    /// Others like itself, and a bucket.
    Bucket,
    /// Other roles, over Kafka; the control plane is one of its own, or not.
    Kafka {
        has_control: bool,
    },
}

impl Company {
    pub(super) fn of(
        fields: &mut Fields<'_, '_, '_>,
        target: &Target,
        cluster: Option<&Cluster>,
        ingest: &Ingest,
    ) -> Self {
        if ingest.kafka.is_none() && !target.is_all() {
            fields.refuse("target", format!("is `{target}`, and roles apart meet in Kafka: set `ingest.kafka.address` and `cluster.enabled`, or play `all`"));
        }
        match (cluster, &ingest.kafka) {
            (None, None) => Self::Alone,
            (Some(_), None) => Self::Bucket,
            (None, Some(_)) => {
                fields.refuse("ingest.kafka.address", "needs `cluster.enabled`, which says where in the bucket it is noted what is in blocks");
                Self::Alone
            }
            (Some(cluster), Some(_)) => {
                if cluster.ack == Ack::Disk {
                    fields.refuse("cluster.ack", "is for journals in the bucket; over Kafka spans are acknowledged when all in-sync replicas have them");
                }
                Self::Kafka {
                    has_control: target.has(Role::ControlPlane),
                }
            }
        }
    }
}

impl Cluster {
    /// Nothing for a process that is alone.
    pub(super) fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        fields.section("cluster", "Many processes with this same file behind any balancer, and nothing beside them but the object store of `storage`; see docs/scaling.md.", |fields| {
            let enabled: bool = fields.value("enabled", "false", "Whether this process is one of them. Its journal is in the bucket then, or in `ingest.kafka`. The bucket is where it also finds the others; they reach it at `control.listen_address`.");
            let cluster = Self {
                bucket: fields.optional("bucket", "that of the blocks; for a directory, `PATH-cluster` beside it", "The bucket, container or shared directory for journals and for the backup of the control plane. It is reached like that of the blocks."),
                prefix: fields.value("prefix", "takt-cluster", "Below which they are there. It must lie outside the prefix of the blocks, where every name is taken for a tenant's."),
                ack: fields.value("ack", "bucket", "`bucket`: spans are acknowledged when the bucket has them, after up to `interval` and one request, and no machine's loss loses any. `disk`: when `journal.dir` has them, also while the bucket is away; a lost disk takes what was not sent yet. For SDKs that export without a collector."),
                interval: fields.value("interval", "250ms", "The shortest time between two entries of a journal. Half of it makes answers come sooner, and requests to the bucket cost twice as much."),
                max_lanes: fields.value("max_lanes", "4", "How many journals of processes that are gone this one brings into blocks at once. Together they may take `ingest.max_live_bytes` once more."),
                restore_after: fields.value("restore_after", "2m", "How long the control plane must have shown no life, with no voter that has its disk, until a process restores it from the bucket."),
            };
            if cluster.max_lanes == 0 {
                fields.refuse("max_lanes", "must be greater than zero");
            }
            if cluster.interval > Duration::from_secs(2) {
                fields.refuse("interval", "must be 2 s or less: exporters give up when they wait for long");
            }
            if cluster.restore_after < 2 * BEACON_EVERY {
                let every = BEACON_EVERY.as_secs();
                fields.refuse("restore_after", format!("must be {} s or more: the leader shows every {every} s that it lives", 2 * every));
            }
            if cluster.prefix.trim_matches('/').is_empty() {
                fields.refuse("prefix", "must not be empty");
            }
            enabled.then_some(cluster)
        })
    }

    /// Where journals are, by where the blocks are.
    pub(crate) fn backend(&self, blocks: &Backend) -> Backend {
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

    /// Tempo takes every name below its prefix for a tenant, and may delete what one without blocks holds.
    pub(super) fn check(&self, fields: &mut Fields<'_, '_, '_>, blocks: &Backend, data: &Path) {
        if matches!(blocks, Backend::Local { path } if *path == data.join("blocks")) {
            fields.refuse("cluster", "needs a `storage` that all its processes share, and this one is in `data_dir`: name a bucket, or a shared directory as `storage.local.path`");
        }
        let (journals, blocks) = (whereabouts(&self.backend(blocks)), whereabouts(blocks));
        if journals.starts_with(&blocks) || blocks.starts_with(&journals) {
            let (journals, blocks) = (journals.display(), blocks.display());
            fields.refuse("cluster", format!("would have its journals at `{journals}`, and blocks are at `{blocks}`: neither may lie within the other. Give the blocks a `prefix` in `storage`, or the journals a `cluster.bucket` of their own"));
        }
    }
}

fn whereabouts(backend: &Backend) -> PathBuf {
    let (bucket, prefix) = match backend {
        Backend::Local { path } => return path.clone(),
        Backend::S3(s3) => (&s3.bucket, &s3.prefix),
        Backend::Gcs(gcs) => (&gcs.bucket_name, &gcs.prefix),
        Backend::Azure(azure) => (&azure.container_name, &azure.prefix),
    };
    PathBuf::from(format!(
        "{bucket}/{}",
        prefix.as_deref().unwrap_or_default()
    ))
}
