//! Tests the log store and the state machine together, mostly with openraft's conformance suite.

use std::sync::Arc;
use std::time::Duration;

use openraft::storage::RaftStateMachine as _;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftSnapshotBuilder as _, StorageError};
use takt_domain::{CommandId, EventBatch, State, tenants};
use takt_kit::{ManualClock, Tasks};
use takt_model::{ByteSize, TenantId, UnixNano};
use tempfile::TempDir;
use uuid::Uuid;

use super::{Disk, LogStore};
use crate::LEVEL;
use crate::audit::AuditRetention;
use crate::checkpoints::LogRetention;
use crate::digest::StateDigestTracker;
use crate::machine::StateMachine;
use crate::snapshot_schedule::SnapshotSchedule;
use crate::types::{AppliedRaftPosition, TypeConfig};

/// Restores the state machine from `store`, as a node does when it starts.
fn restore(store: &LogStore) -> StateMachine {
    let retention = LogRetention {
        history: 10,
        audit: AuditRetention {
            age: Duration::ZERO,
            size: ByteSize(0),
            archived: false,
        },
        clock: Arc::new(ManualClock::new(UnixNano(0))),
    };
    let (digests, _) = StateDigestTracker::new(0);
    let schedule = SnapshotSchedule::new(1000);
    StateMachine::restore(store.clone(), digests, retention, schedule).unwrap()
}

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("control.redb");
        let store = LogStore::open(Disk::File, &file, LEVEL).unwrap().unwrap();
        let tasks = Tasks::default();
        tasks.spawn("writer", store.clone().run_writer());
        let machine = restore(&store);
        Ok((dir, store, machine))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn log_and_machine_keep_the_contract_of_openraft() {
    Suite::test_all(Builder).await.unwrap();
}

#[tokio::test]
async fn a_snapshot_that_finishes_late_does_not_replace_a_newer_one_from_the_leader() {
    let (_dir, store, mut machine) = Builder.build().await.unwrap();
    let mut late_build = machine.get_snapshot_builder().await;

    let mut leader_state = State::default();
    leader_state.apply(&EventBatch {
        command: CommandId(Uuid::from_u128(1)),
        actor: "test".into(),
        at: UnixNano(1),
        decided_at: leader_state.revision,
        after: None,
        fingerprint: None,
        events: vec![
            tenants::Event::Created {
                tenant: TenantId::new("shop").unwrap(),
                display_name: "Shop".into(),
            }
            .into(),
        ],
    });
    let applied = AppliedRaftPosition {
        last: Some(openraft::testing::log_id::<TypeConfig>(1, 1, 5)),
        ..AppliedRaftPosition::default()
    };
    let meta = applied.snapshot_meta();
    let received = store.write_snapshot(&leader_state, &applied).unwrap();
    machine.install_snapshot(&meta, received).await.unwrap();

    late_build.build_snapshot().await.unwrap();

    let after_restart = restore(&store).shared_applied_state().state.load_full();
    assert_eq!(*after_restart, leader_state);
    let current = machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(current.meta.last_log_id, applied.last);
}
