use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use parking_lot::Mutex;
use takt_follower::{View, ViewHandle};
use takt_model::{TenantId, UnixNano};
use takt_store::generations::GenerationClaim;
use takt_store::{Metrics, Store};

use crate::inventory::{self, Root, owner_of};
use crate::{
    Erasure, Generation, Holder, HolderError, Holders, LocalHolders, LocalRequest, PeerHolders,
    Redaction, Retention, Sweep, async_trait,
};

const DAY: Duration = Duration::from_hours(24);

/// Span names of one tenant.
#[derive(Debug, Clone)]
struct Names(Arc<Mutex<Vec<&'static str>>>);

#[async_trait]
impl Holder for Names {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        if retention.has_expired(&shop(), UnixNano::MIN) {
            self.0.lock().clear();
        }
        Ok(())
    }

    async fn erase(&self, _: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        let mut names = self.0.lock();
        names.retain(|name| !erasure.affects_field("name", name));
        Ok(())
    }

    async fn purge(&self, _: &TenantId) -> Result<(), HolderError> {
        self.0.lock().clear();
        Ok(())
    }
}

#[derive(Debug, Clone)]
struct Process {
    local: LocalHolders,
    names: Names,
    /// A paused process counts as lost, so no request waits for it.
    is_paused: Arc<AtomicBool>,
}

impl Process {
    fn start(store: &Store, file: Option<PathBuf>) -> Self {
        Self::start_with_view(store, ViewHandle::default(), file)
    }

    fn start_with_view(store: &Store, view: ViewHandle, file: Option<PathBuf>) -> Self {
        let local = LocalHolders::new(store, view, file);
        let names = Names(Arc::new(Mutex::new(vec!["GET /ada", "GET /bob", "GET /"])));
        local.register(&inventory::RULER, names.clone());
        Self {
            local,
            names,
            is_paused: Arc::default(),
        }
    }

    /// Returns the registry of a worker whose only peer is this process.
    fn worker(&self, store: &Store) -> Holders {
        Holders::empty(store).with_peers(self.clone())
    }

    async fn names_after_catching_up(&self) -> Vec<&'static str> {
        self.local.catch_up().await.unwrap();
        self.names.0.lock().clone()
    }
}

#[async_trait]
impl PeerHolders for Process {
    async fn call_all(&self, request: &LocalRequest) -> Vec<String> {
        if !self.is_paused.load(Ordering::Relaxed) {
            let sent = serde_json::to_vec(request).unwrap();
            let received = serde_json::from_slice(&sent).unwrap();
            self.local.serve(received).await.unwrap();
        }
        Vec::new()
    }
}

fn shop() -> TenantId {
    TenantId::new("shop").unwrap()
}

fn new_store() -> Store {
    Store::from_client(Arc::new(InMemory::new()), "".into(), 0, Metrics::default())
}

fn masking(pattern: &str) -> Redaction {
    let rules = format!(r#"[{{"name": "erase", "action": "mask", "pattern": "{pattern}"}}]"#);
    Redaction {
        rules: Some(rules),
        ..Redaction::default()
    }
}

#[tokio::test]
async fn a_process_that_serves_each_redaction_keeps_its_other_names() {
    let store = new_store();
    let process = Process::start(&store, None);
    let worker = process.worker(&store);

    for pattern in ["ada", "bob", "eve", "ada"] {
        worker.erase(&shop(), masking(pattern)).await.unwrap();
    }

    assert_eq!(process.names_after_catching_up().await, ["GET /"]);
    assert_eq!(store.read_generation(&shop()).await.unwrap(), Generation(4));
}

#[tokio::test]
async fn a_process_that_has_missed_a_redaction_erases_all_names() {
    for serves_the_next_one in [false, true] {
        let store = new_store();
        let process = Process::start(&store, None);
        let worker = process.worker(&store);

        process.is_paused.store(true, Ordering::Relaxed);
        worker.erase(&shop(), masking("ada")).await.unwrap();
        process.is_paused.store(false, Ordering::Relaxed);
        if serves_the_next_one {
            worker.erase(&shop(), masking("bob")).await.unwrap();
        }

        assert_eq!(process.names_after_catching_up().await, [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_resumed_process_erases_its_names_before_it_sends() {
    let store = new_store();
    let process = Process::start(&store, None);
    let gate = process.local.send_gate();

    let pause_and_resume = async {
        gate.wait().await;
        assert_eq!(process.names.0.lock().len(), 3);

        let without_peers = Holders::empty(&store);
        without_peers.erase(&shop(), masking("ada")).await.unwrap();
        tokio::time::advance(Duration::from_secs(30)).await;

        gate.wait().await;
        assert_eq!(process.names.0.lock().len(), 0);
    };
    tokio::select! {
        () = process.local.clone().operate_send_gate() => unreachable!(),
        () = Box::pin(pause_and_resume) => {}
    }

    // At shutdown, senders no longer wait for a check.
    tokio::time::advance(Duration::from_secs(30)).await;
    let waited = tokio::time::timeout(DAY, gate.wait()).await;
    waited.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_strict_gate_holds_back_requests_until_the_store_responds() {
    let slow = ThrottleConfig {
        wait_list_per_call: DAY,
        ..ThrottleConfig::default()
    };
    let objects = Arc::new(ThrottledStore::new(InMemory::new(), slow));
    let throttle = Arc::clone(&objects);
    let store = Store::from_client(objects, "".into(), 0, Metrics::default());
    let process = Process::start(&store, None);
    let gate = process.local.send_gate();
    let strict = gate.clone().with_strictness(true);

    let outage_and_recovery = async {
        strict.wait().await;
        assert!(strict.must_hold_back() && !gate.must_hold_back());

        throttle.config_mut(|it| it.wait_list_per_call = Duration::ZERO);
        tokio::time::advance(Duration::from_secs(30)).await;
        strict.wait().await;
        assert!(!strict.must_hold_back());
    };
    tokio::select! {
        () = process.local.clone().operate_send_gate() => unreachable!(),
        () = Box::pin(outage_and_recovery) => {}
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_store_the_view_tells_a_process_of_a_missed_redaction() {
    let objects = Arc::new(ThrottledStore::new(
        InMemory::new(),
        ThrottleConfig::default(),
    ));
    let throttle = Arc::clone(&objects);
    let store = Store::from_client(objects, "".into(), 0, Metrics::default());
    let view = ViewHandle::default();
    let finish_redaction = |seconds: u64| {
        let redacted_at = UnixNano::from_secs(seconds);
        view.publish(View {
            redacted_at,
            redacted_tenants: [(shop(), redacted_at)].into_iter().collect(),
            ..View::default()
        });
    };
    let process = Process::start_with_view(&store, view.clone(), None);
    finish_redaction(1);
    process.local.catch_up().await.unwrap();
    throttle.config_mut(|it| it.wait_list_per_call = DAY);
    let gate = process.local.send_gate();

    let outage = async {
        gate.wait().await;
        assert_eq!(process.names.0.lock().len(), 3);

        finish_redaction(2);
        tokio::time::advance(Duration::from_secs(30)).await;
        gate.wait().await;
        assert_eq!(process.names.0.lock().len(), 0);
    };
    tokio::select! {
        () = process.local.clone().operate_send_gate() => unreachable!(),
        () = Box::pin(outage) => {}
    }
}

#[tokio::test]
async fn an_attempt_that_has_failed_does_not_stand_for_another_redaction() {
    let store = new_store();
    let process = Process::start(&store, None);
    let failed = LocalRequest::Erase {
        tenant: shop(),
        claim: GenerationClaim {
            generation: Generation(1),
            attempt: 7,
        },
        redaction: masking("bob"),
    };
    process.local.serve(failed).await.unwrap();
    assert_eq!(process.names_after_catching_up().await.len(), 2);

    let without_peers = Holders::empty(&store);
    without_peers.erase(&shop(), masking("ada")).await.unwrap();

    assert_eq!(process.names_after_catching_up().await, [""; 0]);
}

#[tokio::test]
async fn a_restarted_process_knows_which_redactions_it_has_applied() {
    let dir = tempfile::tempdir().unwrap();
    let store = new_store();
    let start = || Process::start(&store, Some(dir.path().join("generations.json")));
    let worker = start().worker(&store);

    worker.erase(&shop(), masking("eve")).await.unwrap();
    assert_eq!(start().names_after_catching_up().await.len(), 3);

    Holders::empty(&store).purge(&shop()).await.unwrap();
    assert_eq!(start().names_after_catching_up().await, [""; 0]);
}

#[tokio::test]
async fn only_one_attempt_begins_a_generation() {
    let store = new_store();
    let tenant = TenantId::new("shop*").unwrap();
    let begin = async |generation: u64, attempt: u64| {
        let claim = GenerationClaim {
            generation: Generation(generation),
            attempt,
        };
        store.begin_generation(&tenant, claim).await.unwrap()
    };

    for generation in 1..=4 {
        assert!(begin(generation, 1).await);
    }
    // The first object is already deleted.
    assert!(!begin(4, 2).await && !begin(1, 2).await);
    let generations = store.list_generations().await.unwrap();
    assert_eq!(
        Vec::from_iter(generations),
        [(tenant.clone(), Generation(4))]
    );
}

#[tokio::test]
async fn retention_reaches_other_processes_unless_the_clock_is_unconfirmed() {
    let store = new_store();
    let process = Process::start(&store, None);

    for (days, remaining) in [(0, 3), (13, 3), (14, 0)] {
        let sweep = Sweep {
            now: UnixNano::MIN.plus(DAY * days),
            ..Sweep::default()
        };
        let retention = Retention::new(sweep, Arc::new(View::default()));
        process.worker(&store).expire(&retention).await.unwrap();
        assert_eq!(process.names.0.lock().len(), remaining);
    }
}

#[test]
fn a_new_prefix_or_file_has_no_owner() {
    let known = [
        (Root::Store, "shop/takt/index", "blocks"),
        (Root::Store, "@dropped/shop/7/data.parquet", "blocks"),
        (Root::DataDir, "blocks/@volume/shop/1-2", "volume profiles"),
        (Root::DataDir, "journal/ruler.json", "alerts"),
        (Root::Cluster, "logs/a.1.0/series/7", "generated metrics"),
    ];
    for (root, path, owner) in known {
        assert_eq!(owner_of(root, path).unwrap().name, owner);
    }

    let unknown = [
        (Root::Store, "@notes/shop/1"),
        (Root::Store, "shop/takt/notes/1"),
        (Root::Store, "@volumes/shop/1"),
        (Root::DataDir, "journal/notes.json"),
        (Root::Cluster, "logs/a.1.0/notes/7"),
    ];
    for (root, path) in unknown {
        assert_eq!(owner_of(root, path), None, "{path}");
    }
}
