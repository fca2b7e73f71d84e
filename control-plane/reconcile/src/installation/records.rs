//! The small JSON objects that record who owns a block store, and which store a cluster uses.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use takt_domain::{CommandId, State};
use takt_model::{BlockId, UnixNano};
use uuid::Uuid;

use super::StoreOwnershipError;

pub(super) const BACKUP: &str = "@control.backup";
const VERSION: u32 = 1;
/// The highest feature level of release 0.3.0, which ignores [`ClusterStoreBinding::level`].
const LEVEL_OF_0_3_0: u32 = 8;
/// Timeout of one request, including retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A prefix in an object store, or a directory.
#[derive(Debug, Clone)]
pub struct StoreLocation {
    pub store: Arc<dyn ObjectStore>,
    pub prefix: Path,
    /// The root of `store`, if that is a local directory.
    pub directory: Option<PathBuf>,
    /// The location's name in messages, in the form that an operator would write.
    pub name: String,
}

/// A JSON record that is stored under a fixed object name.
pub(super) trait JsonRecord: Serialize + DeserializeOwned {
    const NAME: &'static str;
    /// The highest version of the record that this build reads.
    const MAX_VERSION: u32 = VERSION;

    /// Returns the version with which the record is written.
    fn version(&self) -> u32 {
        VERSION
    }
}

/// Record of the installation that owns the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreOwnerRecord {
    pub(super) installation: String,
    /// Number of times that the store has been taken over.
    pub(super) takeovers: u64,
}

/// The heartbeat that the installation that owns the block store writes to the store, to show that it is running.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreOwnerHeartbeat {
    pub(super) installation: String,
    /// The process that wrote the heartbeat.
    pub(super) holder: String,
    /// Sequence number, which increases with every write.
    pub(super) beat: u64,
    /// False after a clean shutdown.
    pub(super) running: bool,
    /// The last command in the newest backup of the control log, as far as known. A log without it is out of date.
    pub(super) backup: Option<BackupPosition>,
    /// The revision of the last change to tokens, tenants, overrides or attribute rules in that backup.
    /// Release 0.3.0 omits it.
    #[serde(default)]
    pub(super) settings_revision: Option<u64>,
    /// The paths of the cluster's blocks and journals, or `None` for a single process.
    pub(super) layout: Option<StorageLayout>,
    pub(super) restored: Option<LogRestoreRecord>,
    /// Always written as true, or release 0.3.0 would stop rejecting unknown host names after it restores the log.
    #[serde(default)]
    pub(super) checks_browsers: bool,
}

/// A point in the history of a block store: its owner, and the sequence number of a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StorePosition {
    pub(super) owner: StoreOwnerRecord,
    pub(super) beat: u64,
}

/// Record that a process found the cluster's block store to be an older copy. It is stored under the cluster's prefix,
/// and has no effect once the store has reached `expected`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RollbackRecord {
    pub(super) expected: StorePosition,
}

/// Record that a replica found its control log to lack the changes of `backup`. It is stored in the block store, and has
/// no effect once the heartbeat names another backup.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StaleLogRecord {
    pub(super) backup: BackupPosition,
    /// Whether the missing changes include any to tokens, tenants, overrides or attribute rules.
    #[serde(default)]
    pub(super) lacks_settings: bool,
}

/// Record that pairs a cluster with its block store. It is stored under the cluster's prefix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterStoreBinding {
    pub(super) layout: StorageLayout,
    /// Whether the cluster was created by release 0.1.0, which did not write this record. If so, and the store has
    /// no owner, the cluster is assumed to have written the store's blocks.
    pub(super) is_upgraded: bool,
    /// The feature level of the cluster's control log, which a member must support.
    #[serde(default)]
    pub(super) level: u32,
}

impl JsonRecord for StoreOwnerRecord {
    const NAME: &'static str = "@owner.json";
}

impl JsonRecord for StoreOwnerHeartbeat {
    const NAME: &'static str = "@control.json";
}

impl JsonRecord for StorePosition {
    const NAME: &'static str = "@position.json";
}

impl JsonRecord for RollbackRecord {
    const NAME: &'static str = "rollback.json";
}

impl JsonRecord for StaleLogRecord {
    const NAME: &'static str = "@stale-log.json";
}

impl JsonRecord for ClusterStoreBinding {
    const NAME: &'static str = "blocks.json";
    const MAX_VERSION: u32 = 2;

    /// A member of release 0.3.0 does not start if it cannot read this record.
    fn version(&self) -> u32 {
        match self.level > LEVEL_OF_0_3_0 {
            true => Self::MAX_VERSION,
            false => VERSION,
        }
    }
}

/// Where a cluster's blocks and journals are relative to each other: their paths without the common prefix. So the
/// layout stays the same when a bucket is renamed or a directory is mounted elsewhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageLayout {
    pub blocks: String,
    pub cluster: String,
}

impl StorageLayout {
    #[must_use]
    pub fn new(blocks: &std::path::Path, cluster: &std::path::Path) -> Self {
        let pairs = blocks.iter().zip(cluster);
        let shared = pairs.take_while(|(one, other)| one == other).count();
        let rest = |path: &std::path::Path| {
            let rest: PathBuf = path.iter().skip(shared).collect();
            rest.display().to_string()
        };
        Self {
            blocks: rest(blocks),
            cluster: rest(cluster),
        }
    }
}

/// How far a backup of the control log reaches: the ID of a command that it contains, and that command's revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BackupPosition {
    pub(super) revision: u64,
    command: String,
}

impl BackupPosition {
    pub(super) fn from_state(state: &State) -> Option<Self> {
        let (id, revision) = state.recent_commands.newest()?;
        Some(Self {
            revision: revision.0,
            command: id.0.to_string(),
        })
    }

    pub(super) fn is_applied_in(&self, state: &State) -> bool {
        let id = Uuid::parse_str(&self.command).ok().map(CommandId);
        id.and_then(|id| state.command_revision(id))
            .is_some_and(|revision| revision.0 == self.revision)
    }
}

/// A restore of the control log from its backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogRestoreRecord {
    /// Time of the restore, in Unix seconds.
    pub(super) at: u64,
    pub(super) revision: u64,
}

#[derive(Serialize, Deserialize)]
struct VersionedRecord<T> {
    version: u32,
    #[serde(flatten)]
    record: T,
}

pub(super) fn encode(record: &impl Serialize) -> Vec<u8> {
    encode_version(record, VERSION)
}

fn encode_version(record: &impl Serialize, version: u32) -> Vec<u8> {
    serde_json::to_vec(&VersionedRecord { version, record }).expect("text and numbers serialise")
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    decode_up_to(bytes, VERSION)
}

fn decode_up_to<T: DeserializeOwned>(bytes: &[u8], max_version: u32) -> Result<T, String> {
    let VersionedRecord::<T> { version, record } =
        serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    match (VERSION..=max_version).contains(&version) {
        true => Ok(record),
        false => Err(format!(
            "its version is {version}, and this build reads {max_version}"
        )),
    }
}

impl StoreLocation {
    pub(super) fn path(&self, name: &str) -> Path {
        self.prefix.clone().join(name)
    }

    /// Runs a request with a time limit.
    pub(super) async fn with_timeout<T>(
        &self,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, StoreOwnershipError> {
        match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
            Ok(done) => done.map_err(|error| StoreOwnershipError::Store(self.name.clone(), error)),
            Err(_) => Err(StoreOwnershipError::Timeout(self.name.clone())),
        }
    }

    pub(super) async fn read<T: JsonRecord>(&self) -> Result<Option<T>, StoreOwnershipError> {
        let found = self.read_up_to(&self.path(T::NAME), T::MAX_VERSION).await?;
        Ok(found.map(|(record, _)| record))
    }

    /// Reads the record at `path`, and returns it with the object's modification time.
    pub(super) async fn read_with_modified_time<T: DeserializeOwned>(
        &self,
        path: &Path,
    ) -> Result<Option<(T, UnixNano)>, StoreOwnershipError> {
        self.read_up_to(path, VERSION).await
    }

    async fn read_up_to<T: DeserializeOwned>(
        &self,
        path: &Path,
        max_version: u32,
    ) -> Result<Option<(T, UnixNano)>, StoreOwnershipError> {
        let get = async {
            let found = match self.store.get(path).await {
                Err(object_store::Error::NotFound { .. }) => return Ok(None),
                found => found?,
            };
            let seconds = found.meta.last_modified.timestamp();
            let written = UnixNano::from_secs(u64::try_from(seconds).unwrap_or(0));
            Ok(Some((found.bytes().await?, written)))
        };
        let Some((bytes, written)) = self.with_timeout(get).await? else {
            return Ok(None);
        };
        let record = decode_up_to(&bytes, max_version);
        let record = record.map_err(|reason| StoreOwnershipError::Damaged {
            path: format!("{}/{}", self.name, path.filename().unwrap_or_default()),
            reason,
        })?;
        Ok(Some((record, written)))
    }

    pub(super) async fn write<T: JsonRecord>(&self, record: &T) -> Result<(), StoreOwnershipError> {
        let (path, bytes) = (self.path(T::NAME), encode_version(record, record.version()));
        let put = self.store.put(&path, bytes.into());
        self.with_timeout(put).await.map(drop)
    }

    /// Writes a record unless it already exists, and returns the stored record.
    pub(super) async fn create_if_absent<T: JsonRecord>(
        &self,
        record: T,
    ) -> Result<T, StoreOwnershipError> {
        let (path, bytes) = (
            self.path(T::NAME),
            encode_version(&record, record.version()),
        );
        let create = async {
            let put = self
                .store
                .put_opts(&path, bytes.into(), PutMode::Create.into());
            match put.await {
                Ok(_) => Ok(true),
                Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
                Err(error) => Err(error),
            }
        };
        if self.with_timeout(create).await? {
            return Ok(record);
        }
        // S3 also reports a conflict between two writers of which neither has succeeded yet.
        let found = self.read().await?;
        found.ok_or_else(|| StoreOwnershipError::Conflict(self.name.clone()))
    }

    pub(super) async fn delete(&self, path: &Path) -> Result<(), StoreOwnershipError> {
        let delete = async {
            match self.store.delete(path).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                deleted => deleted,
            }
        };
        self.with_timeout(delete).await
    }

    pub(super) async fn list_directories(
        &self,
        below: &Path,
    ) -> Result<Vec<Path>, StoreOwnershipError> {
        let list = self.store.list_with_delimiter(Some(below));
        Ok(self.with_timeout(list).await?.common_prefixes)
    }

    /// Returns whether any tenant in the store has a block that Takt wrote. Blocks that Tempo wrote do not count,
    /// because the setting `storage.adopt_tempo_blocks` protects those.
    pub(super) async fn has_takt_blocks(&self) -> Result<bool, StoreOwnershipError> {
        for tenant in self.list_directories(&self.prefix).await? {
            let names = self.list_directories(&tenant).await?;
            let mut blocks = names.iter().filter_map(|it| it.filename()?.parse().ok());
            if blocks.any(|block: BlockId| !block.is_from_other_program()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_layout_does_not_depend_on_the_bucket_or_the_mount_point() {
        let layout =
            |blocks: &str, cluster: &str| StorageLayout::new(blocks.as_ref(), cluster.as_ref());
        let prod = layout("traces/prod", "traces/takt-cluster");
        assert_eq!((&*prod.blocks, &*prod.cluster), ("prod", "takt-cluster"));
        assert_eq!(prod, layout("/mnt/a/prod/", "/mnt/a/takt-cluster"));
        assert_ne!(prod, layout("traces/staging", "traces/takt-cluster"));
        assert_ne!(prod, layout("other/prod", "traces/takt-cluster"));
    }

    #[test]
    fn a_record_of_a_later_version_is_not_read() {
        let owner = StoreOwnerRecord {
            installation: "a".to_owned(),
            takeovers: 1,
        };
        assert_eq!(decode(&encode(&owner)), Ok(owner));
        let later =
            decode::<StoreOwnerRecord>(br#"{"version":2,"installation":"a","takeovers":1}"#);
        assert!(later.unwrap_err().contains("version is 2"));
    }
}
