//! Tests that the stored records survive failovers, crashes and damage.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use takt_follower::{View, ViewHandle};
use takt_incidents::{Frontends, IncidentMemory, OwnerRequest, OwnerResponse};
use takt_kit::Clock as _;
use takt_lifecycle::{Holders, LocalHolders, Redaction, Retention, Sweep, inventory};
use takt_model::TenantId;
use takt_query_log::Erasure;
use takt_store::Store;
use takt_store::incidents::Revision;

use super::{Health, ONSET, SINGLE, World};
use crate::fixture::ask_of;

#[tokio::test]
async fn two_owners_keep_each_others_changes() {
    // Both owners read the records before either has written them.
    let slow_writes = ThrottleConfig {
        wait_put_per_call: Duration::from_millis(200),
        ..ThrottleConfig::default()
    };
    let objects = Arc::new(ThrottledStore::new(InMemory::new(), slow_writes));
    let mut world = World::new().await;
    world.store = Store::from_client(objects, "".into(), 0, takt_store::Metrics::default());
    let (old_owner, id) = world.open_incident().await;
    let new_owner = world.start_frontend();

    let tenant = TenantId::for_single_tenant_mode();
    let erasure = Erasure::new(r#"{ .user = "wendolyn" }"#, [].into(), None);
    let (status, erased) = tokio::join!(
        old_owner.accept(&id),
        new_owner.incidents.erase_records(&tenant, &erasure)
    );
    assert_eq!((status, erased), (200, Ok(())));

    let record = new_owner.record(&id).await;
    assert!(record["accepted"].is_object(), "{record}");
    assert!(!record.to_string().contains("wendolyn"), "{record}");
    world.fixture.close().await;
}

#[tokio::test]
async fn a_new_owner_sees_that_the_old_one_has_accepted_a_long_incident() {
    let world = World::new().await;
    let (old_owner, id) = world.open_incident().await;
    let new_owner = world.start_frontend();
    for _ in 0..6 {
        world.step(&new_owner, 55, Health::Failing).await;
    }

    assert_eq!(old_owner.accept(&id).await, 200);
    let incidents = world.step(&new_owner, 2, Health::Failing).await;
    assert!(incidents[0]["accepted"].is_object(), "{incidents:?}");
    world.fixture.close().await;
}

/// A cluster in which this process loses its tenants right after its first check.
#[derive(Debug, Default)]
struct Failover {
    has_happened: AtomicBool,
}

#[tonic::async_trait]
impl Frontends for Failover {
    fn is_owner(&self, _: &TenantId) -> bool {
        !self.has_happened.swap(true, Ordering::Relaxed)
    }

    async fn call_owner(&self, _: &TenantId, _: &OwnerRequest) -> OwnerResponse {
        OwnerResponse::Unavailable("no other process runs".to_owned())
    }

    async fn call_all(&self, _: &TenantId, _: &OwnerRequest) -> bool {
        true
    }
}

#[tokio::test]
async fn a_process_that_loses_a_tenant_during_a_round_stores_nothing() {
    let world = World::new().await;
    world.pass(5, Health::Failing).await;
    let former_owner = world.start_frontend_among(Some(Box::new(Failover::default())));

    former_owner.examine().await;

    assert_eq!(former_owner.counter("rounds"), 1);
    let tenant = TenantId::for_single_tenant_mode();
    let stored = world.store.read_incident_records(&tenant).await.unwrap();
    assert_eq!(stored, None);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_redaction_deletes_a_revision_that_a_crash_has_left() {
    let objects = Arc::new(InMemory::new());
    let mut world = World::new().await;
    world.store = Store::from_client(
        objects.clone(),
        "".into(),
        0,
        takt_store::Metrics::default(),
    );
    let (frontend, id) = world.open_incident().await;
    assert_eq!(frontend.accept(&id).await, 200);
    let leftover = Path::from(format!("@incidents/{SINGLE}/records"));
    objects.put(&leftover, "ada".into()).await.unwrap();

    let tenant = TenantId::for_single_tenant_mode();
    let erasure = Erasure::new(r#"{ .user = "unrelated" }"#, [].into(), None);
    frontend
        .incidents
        .erase_records(&tenant, &erasure)
        .await
        .unwrap();

    assert!(objects.head(&leftover).await.is_err());
    assert!(frontend.record(&id).await["accepted"].is_object());
    world.fixture.close().await;
}

#[tokio::test]
async fn damaged_records_are_reported_and_never_overwritten() {
    let world = World::new().await;
    let tenant = TenantId::for_single_tenant_mode();
    let damage = world
        .store
        .put_incident_records(&tenant, Revision::FIRST, "damaged".into());
    assert!(damage.await.unwrap());
    world.pass(5, Health::Failing).await;

    let frontend = world.start_frontend();
    frontend
        .incidents
        .examine_tenants(&[tenant.clone()].into())
        .await;
    assert_eq!(frontend.counter("round_failures"), 1);
    let response = ask_of(&frontend.pages, "/api/incidents?since=1h").await;
    assert_eq!(response.json()["incidents"][0]["start"], 60 * ONSET);
    assert!(response.warning.unwrap().contains("damaged"));
    let stored = world.store.read_incident_records(&tenant).await.unwrap();
    assert_eq!(stored, Some((Revision::FIRST, "damaged".into())));

    let erasure = Erasure::new(r#"{ .user = "wendolyn" }"#, [].into(), None);
    frontend
        .incidents
        .erase_records(&tenant, &erasure)
        .await
        .unwrap();
    let recorded = world.step(&frontend, 2, Health::Failing).await;
    assert!(recorded[0]["id"].is_string());
    world.fixture.close().await;
}

#[tokio::test]
async fn rounds_that_keep_failing_are_a_problem_until_one_succeeds() {
    let world = World::new().await;
    let tenant = TenantId::for_single_tenant_mode();
    let damage = world
        .store
        .put_incident_records(&tenant, Revision::FIRST, "damaged".into());
    assert!(damage.await.unwrap());

    let frontend = world.start_frontend();
    let active = [tenant.clone()].into();
    for _ in 0..3 {
        assert_eq!(frontend.incidents.problem(), None);
        frontend.incidents.examine_tenants(&active).await;
    }
    let problem = frontend.incidents.problem().unwrap();
    assert!(problem.summary.contains(SINGLE), "{problem:?}");
    assert!(problem.detail.contains("damaged"), "{problem:?}");

    let erasure = Erasure::new(r#"{ .user = "wendolyn" }"#, [].into(), None);
    let erased = frontend.incidents.erase_records(&tenant, &erasure).await;
    assert_eq!(erased, Ok(()));
    frontend.examine().await;
    assert_eq!(frontend.incidents.problem(), None);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_process_that_has_missed_a_redaction_examines_the_spans_again() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    let tenant = TenantId::for_single_tenant_mode();
    let holders = Holders::empty(&world.store);
    let holders = holders.with_shared(&inventory::INCIDENTS, world.start_frontend().incidents);
    let redaction = Redaction {
        query: r#"{ .user = "wendolyn" }"#.to_owned(),
        ..Redaction::default()
    };
    Box::pin(holders.erase(&tenant, redaction)).await.unwrap();
    assert!(!frontend.record(&id).await.to_string().contains("wendolyn"));

    world.step(&frontend, 1, Health::Failing).await;

    // The first attempt of the round was rejected, because it used explanations from memory.
    assert_eq!(frontend.counter("rounds"), 3);
    assert_eq!(frontend.counter("round_failures"), 0);
    world.fixture.close().await;
}

#[tokio::test]
async fn messages_and_endpoints_expire_in_the_store_and_in_memory() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    let local = LocalHolders::new(&world.store, ViewHandle::default(), None);
    local.register(
        &inventory::INCIDENTS,
        IncidentMemory(frontend.incidents.clone()),
    );
    let holders =
        Holders::new(local).with_shared(&inventory::INCIDENTS, frontend.incidents.clone());

    for (days, has_details) in [(13, true), (15, false)] {
        let sweep = Sweep {
            now: world.clock.now().plus(Duration::from_hours(24 * days)),
            is_full: true,
            ..Sweep::default()
        };
        let retention = Retention::new(sweep, Arc::new(View::default()));
        Box::pin(holders.expire(&retention)).await.unwrap();

        let listed = frontend.list("since=1h").await.remove(0);
        for incident in [frontend.record(&id).await, listed] {
            let text = incident.to_string();
            assert_eq!(text.contains("wendolyn"), has_details, "{text}");
            assert_eq!(text.contains("GET /"), has_details, "{text}");
            assert_eq!(incident["symptoms"][0]["service"], "shop");
        }
    }
    world.fixture.close().await;
}
