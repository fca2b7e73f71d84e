//! A file on the process's own disk that records which store it used last.

use std::io::{self, Write as _};

use serde::{Deserialize, Serialize};

use super::records::{LogRestoreRecord, StoreOwnerRecord, StorePosition, decode, encode};
use super::{Settings, StoreOwnershipChecker};

const FILE: &str = "store.json";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LastUsedStoreRecord {
    pub(super) location: String,
    /// The installation that owned the block store when this process last checked.
    pub(super) owner: Option<StoreOwnerRecord>,
    /// Sequence number of the last heartbeat that this process wrote.
    pub(super) beat: u64,
    /// The newest position of the store that this process has seen, if other processes may write the heartbeat.
    #[serde(default)]
    pub(super) position: Option<StorePosition>,
    /// Whether this installation may record itself as the owner of a store that has none. That is allowed if the store
    /// had no Takt blocks, or if this installation presumably wrote them before an upgrade.
    pub(super) may_claim: bool,
    /// Revision of the backup in the block store, if the last check found changes in it that the local control log
    /// lacks. It is saved for CLI commands, which cannot open the log to compare it.
    #[serde(default)]
    pub(super) lacks_backup: Option<u64>,
    /// When and to which revision this process restored the control log. Cleared once the store's heartbeat has it.
    pub(super) restored: Option<LogRestoreRecord>,
}

impl LastUsedStoreRecord {
    pub(super) fn load(settings: &Settings) -> Self {
        let path = settings.dir.join(FILE);
        let new = |may_claim| Self {
            location: settings.blocks.name.clone(),
            may_claim,
            ..Self::default()
        };
        let read = match std::fs::read(&path) {
            // Local state without this file comes from release 0.1.0 or earlier, which did not record the store's owner.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return new(settings.has_local_state && settings.maintains_blocks);
            }
            read => read.map_err(|error| error.to_string()),
        };
        match read.and_then(|bytes| decode::<Self>(&bytes)) {
            Ok(record) if record.owner.is_none() && record.location != settings.blocks.name => {
                new(false)
            }
            Ok(record) => record,
            Err(error) => {
                tracing::warn!(path = %path.display(), error, "cannot read which store this process used before; a change of `storage` since then goes unnoticed");
                new(false)
            }
        }
    }
}

impl StoreOwnershipChecker {
    /// Saves the local record. A failure is only logged, because a full disk must not stop the ownership check.
    pub(super) async fn save_last_used_store(&self) {
        let (dir, bytes) = (self.settings.dir.clone(), encode(&self.local));
        let save = move || {
            takt_kit::file::create_private_dir(&dir)?;
            takt_kit::file::replace_atomically(&dir.join(FILE), |file| file.write_all(&bytes))
        };
        if let Err(error) = takt_kit::blocking(save).await
            && self.save_warnings.allow()
        {
            tracing::warn!(%error, file = FILE, "cannot record which store this process uses");
        }
    }
}
