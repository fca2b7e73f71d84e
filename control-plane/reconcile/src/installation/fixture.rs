//! Installations with stores in memory, for tests.

use std::sync::Arc;

use object_store::memory::InMemory;
use takt_kit::{Problems, SystemClock};
use tempfile::TempDir;

use super::{CHECK_INTERVAL, Settings, StorageLayout, StoreLocation, StoreOwnershipChecker};

pub(super) fn location(name: &str) -> StoreLocation {
    StoreLocation {
        store: Arc::new(InMemory::new()),
        prefix: name.into(),
        directory: None,
        name: name.to_owned(),
    }
}

pub(super) fn settings(dir: &TempDir, blocks: &str) -> Settings {
    Settings {
        blocks: location(blocks),
        cluster: None,
        dir: dir.path().to_owned(),
        has_local_state: false,
        node: "node".to_owned(),
        maintains_blocks: true,
        period: CHECK_INTERVAL,
    }
}

pub(super) fn installation(settings: Settings) -> StoreOwnershipChecker {
    StoreOwnershipChecker::new(settings, Problems::default(), Arc::new(SystemClock))
}

pub(super) fn layout() -> StorageLayout {
    StorageLayout::new("blocks".as_ref(), "cluster".as_ref())
}
