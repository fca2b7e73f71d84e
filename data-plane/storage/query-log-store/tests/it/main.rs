//! Tests the query log, from the start of a read to its stored entry.
#![cfg(test)]

mod crashes;
mod masking;
mod recording;
mod stamps;
mod storage;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use takt_follower::{View, ViewHandle};
use takt_kit::{ManualClock, ReadCaller};
use takt_lifecycle::{LocalHolders, inventory};
use takt_model::{TenantId, UnixNano};
use takt_query_log::{
    EntryFilter, QueryLogEntry, QueryRecorder, ReadApi, ReadOutcome, ReadRequest, RunningRead,
    format,
};
use takt_query_log_store::{QueryLogStore, Settings, UnstoredQueries};
use takt_store::{Metrics, Store};
use tempfile::TempDir;

const DAY: Duration = Duration::from_hours(24);

fn tenant(name: &str) -> TenantId {
    TenantId::new(name).unwrap()
}

fn caller(name: &str) -> ReadCaller {
    ReadCaller {
        name: name.to_owned(),
        address: None,
    }
}

fn search(query: &str) -> ReadRequest {
    ReadRequest::new("/api/search").with_parameter("q", query)
}

fn file_on(disk: &TempDir) -> PathBuf {
    disk.path().join("query-log.pending")
}

/// One process, with a retention of 30 days.
struct Process {
    log: QueryLogStore,
    store: Store,
    objects: Arc<dyn ObjectStore>,
    view: ViewHandle,
    clock: ManualClock,
    unstored: UnstoredQueries,
    disk: TempDir,
}

impl Process {
    fn new() -> Self {
        let clock = ManualClock::new(UnixNano::from_secs(1_800_000_000));
        Self::with_objects(Arc::new(InMemory::new()), clock)
    }

    fn with_objects(objects: Arc<dyn ObjectStore>, clock: ManualClock) -> Self {
        Self::start(objects, clock, TempDir::new().unwrap())
    }

    fn start(objects: Arc<dyn ObjectStore>, clock: ManualClock, disk: TempDir) -> Self {
        let settings = Settings {
            is_enabled: true,
            retention: DAY * 30,
            flush_interval: Duration::from_mins(1),
        };
        let store = Store::from_client(Arc::clone(&objects), "p".into(), 0, Metrics::default());
        let view = ViewHandle::new(View::default());
        let recorder = QueryRecorder::new(view.clone(), Arc::new(clock.clone()));
        let holders = LocalHolders::new(&store, view.clone(), None);
        let unstored = UnstoredQueries::open(recorder, file_on(&disk));
        holders.register(&inventory::QUERY_LOG, unstored.clone());
        let time = Arc::new(clock.clone());
        Self {
            log: QueryLogStore::new(
                settings,
                store.clone(),
                unstored.clone(),
                holders,
                view.clone(),
                time,
            ),
            store,
            objects,
            view,
            clock,
            unstored,
            disk,
        }
    }

    /// Returns another process with the same store and clock.
    fn peer(&self) -> Self {
        Self::with_objects(Arc::clone(&self.objects), self.clock.clone())
    }

    /// Sets the attribute rules of all tenants.
    fn set_rules(&self, rules: &str) {
        let mut view = View::default();
        Arc::make_mut(&mut view.defaults).attribute_rules = rules.parse().unwrap();
        self.view.publish(view);
    }

    /// Begins a read, a second after the previous one.
    fn begin(&self, name: &str, request: ReadRequest) -> RunningRead {
        self.clock.advance(Duration::from_secs(1));
        let tenants = Vec::from_iter(name.split('|').map(tenant));
        let recorder = self.log.recorder();
        recorder.begin(&caller("token:ada"), ReadApi::Http, &tenants, request)
    }

    fn read(&self, name: &str, query: &str) {
        let read = self.begin(name, search(query));
        read.finish(ReadOutcome::Succeeded, "");
    }

    /// Returns the entries of all pages.
    async fn list_all(&self, mut filter: EntryFilter) -> Vec<QueryLogEntry> {
        let mut entries = Vec::new();
        loop {
            let unflushed = self.log.recorder().unflushed(&filter);
            let page = self.log.list(&filter, unflushed).await.unwrap();
            assert!(page.entries.len() <= filter.limit);
            entries.extend(page.entries);
            match page.next {
                Some(next) => filter.before = next,
                None => return entries,
            }
        }
    }

    async fn entries(&self, name: &str) -> Vec<QueryLogEntry> {
        self.list_all(EntryFilter::new(tenant(name), 1000)).await
    }

    async fn queries(&self, name: &str) -> Vec<String> {
        let entries = self.entries(name).await.into_iter();
        entries.map(|entry| entry.request.query).collect()
    }

    /// Makes the batches old enough, and sorts them.
    async fn sort(&self) {
        self.clock.advance(Duration::from_mins(15));
        self.log.sort_batches_if_due().await.unwrap();
    }

    async fn object_paths(&self) -> Vec<Path> {
        let dir = self.store.query_log_dir();
        let objects = self.objects.list(Some(&dir));
        let objects = objects.map_ok(|object| object.location);
        objects.try_collect().await.unwrap()
    }

    /// Returns the decoded content of all objects.
    async fn stored_text(&self) -> String {
        let mut entries = Vec::new();
        for path in self.object_paths().await {
            let object = self.objects.get(&path).await.unwrap();
            entries.extend(format::decode(&object.bytes().await.unwrap()).unwrap());
        }
        format!("{entries:?}")
    }
}
