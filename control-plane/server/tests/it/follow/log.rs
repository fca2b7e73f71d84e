//! Tests of the log service: its entries, the state at past revisions, and backups.

use std::collections::BTreeMap;

use takt_control_wire::takt::admin::v1::log_service_client::LogServiceClient;
use takt_control_wire::takt::admin::v1::{self as admin, Resource, row};
use takt_model::Revision;
use tonic::service::Routes;

use super::fixture::{Fixture, create, refused, rename};

type Client = LogServiceClient<Routes>;

/// Returns a log with four changes of one event each: two tenants are created, and one of them is renamed twice.
async fn fixture() -> (Fixture, Client) {
    let fixture = Fixture::new().await;
    fixture.change(1, create("a")).await;
    fixture.change(2, create("b")).await;
    fixture.change(3, rename("a", "first")).await;
    fixture.change(4, rename("a", "second")).await;
    let log = LogServiceClient::new(fixture.services.routes(&fixture.guard));
    (fixture, log)
}

async fn shown(log: &mut Client, request: admin::ShowLogRequest) -> Vec<u64> {
    let mut told = log.show_log(request).await.unwrap().into_inner();
    let mut revisions = Vec::new();
    while let Some(shown) = told.message().await.unwrap() {
        revisions.push(shown.entry.unwrap().revision);
    }
    revisions
}

/// Returns each tenant's display name at `revision`.
async fn at(log: &mut Client, revision: u64) -> BTreeMap<String, String> {
    let request = admin::AtRequest {
        revision,
        resources: vec![Resource::Tenant.into()],
        ..admin::AtRequest::default()
    };
    let mut told = log.at(request).await.unwrap().into_inner();
    let mut names = BTreeMap::new();
    while let Some(part) = told.message().await.unwrap() {
        assert_eq!(part.revision, revision);
        for thing in part.things {
            names.insert(thing.subject.unwrap().tenant, name(thing.row).unwrap());
        }
    }
    names
}

fn name(row: Option<admin::Row>) -> Option<String> {
    match row?.row? {
        row::Row::Tenant(tenant) => Some(tenant.display_name),
        other => panic!("{other:?} is no tenant"),
    }
}

#[tokio::test(start_paused = true)]
async fn decisions_are_shown_from_the_oldest_on_and_followed() {
    let (fixture, mut log) = fixture().await;
    let all = admin::ShowLogRequest::default();
    assert_eq!(shown(&mut log, all.clone()).await, [1, 2, 3, 4]);
    let later = admin::ShowLogRequest {
        after_revision: 2,
        ..all.clone()
    };
    assert_eq!(shown(&mut log, later).await, [3, 4]);
    let of_b = admin::ShowLogRequest {
        tenant: "b".into(),
        ..all.clone()
    };
    assert_eq!(shown(&mut log, of_b.clone()).await, [2]);

    let follow = admin::ShowLogRequest {
        follow: true,
        ..of_b
    };
    let mut told = log.show_log(follow).await.unwrap().into_inner();
    fixture.change(5, rename("a", "third")).await;
    fixture.change(6, rename("b", "other")).await;
    for revision in [2, 6] {
        let heard = told.message().await.unwrap().unwrap();
        assert_eq!(heard.entry.unwrap().revision, revision);
    }
    let ahead = admin::ShowLogRequest {
        after_revision: 7,
        ..all
    };
    refused(log.show_log(ahead).await.unwrap_err(), "REVISION_IN_FUTURE");
    drop(told);
    drop(log);
    fixture.stop().await;
}

#[tokio::test(start_paused = true)]
async fn what_stood_at_a_revision_can_be_asked_for() {
    let (fixture, mut log) = fixture().await;
    let names = |all: &[(&str, &str)]| {
        let all = all
            .iter()
            .map(|(tenant, name)| ((*tenant).into(), (*name).into()));
        all.collect::<BTreeMap<String, String>>()
    };
    assert_eq!(at(&mut log, 1).await, names(&[("a", "")]));
    assert_eq!(at(&mut log, 3).await, names(&[("a", "first"), ("b", "")]));
    assert_eq!(at(&mut log, 4).await, names(&[("a", "second"), ("b", "")]));
    let ahead = admin::AtRequest {
        revision: 5,
        ..admin::AtRequest::default()
    };
    refused(log.at(ahead).await.unwrap_err(), "REVISION_IN_FUTURE");
    drop(log);
    fixture.stop().await;
}

#[tokio::test(start_paused = true)]
async fn two_revisions_differ_in_what_was_decided_between_them() {
    let (fixture, mut log) = fixture().await;
    let request = |from_revision, to_revision| admin::DiffRequest {
        from_revision,
        to_revision,
        ..admin::DiffRequest::default()
    };
    let mut told = log.diff(request(1, 4)).await.unwrap().into_inner();
    let mut found = Vec::new();
    while let Some(difference) = told.message().await.unwrap() {
        let tenant = difference.subject.unwrap().tenant;
        found.push((tenant, name(difference.before), name(difference.after)));
    }
    let text = |text: &str| Some(text.to_owned());
    assert_eq!(
        found,
        [
            ("a".to_owned(), text(""), text("second")),
            ("b".to_owned(), None, text(""))
        ]
    );
    fixture.change(5, rename("a", "first")).await;
    let same = log.diff(request(3, 0)).await.unwrap().into_inner();
    let mut same = same;
    let last = same.message().await.unwrap();
    // The display name is the same as before, but the diff lists the tenant because its version has changed.
    assert_eq!(
        last.map(|last| name(last.before) == name(last.after)),
        Some(true)
    );
    refused(
        log.diff(request(4, 1)).await.unwrap_err(),
        "REVISIONS_REVERSED",
    );
    drop((log, same, told));
    fixture.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_backup_leads_to_the_same_state() {
    let (fixture, mut log) = fixture().await;
    let mut told = log
        .backup(admin::BackupRequest {})
        .await
        .unwrap()
        .into_inner();
    let mut backup = Vec::new();
    while let Some(piece) = told.message().await.unwrap() {
        backup.extend(piece.piece);
    }
    let (state, restored) = takt_log::replay_backup(backup.as_slice()).unwrap();
    assert_eq!((restored.newest, restored.batches), (Revision(4), 4));
    assert_eq!(state.tenants.len(), 2);
    drop((log, told));
    fixture.stop().await;
}
