//! Tests that undo finds previous values after the history has been trimmed.

use std::time::Duration;

use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::overrides_service_client::OverridesServiceClient;
use takt_control_wire::takt::admin::v1::resource_service_client::ResourceServiceClient;
use takt_control_wire::takt::admin::v1::scope::Scope;
use takt_model::Revision;
use tonic::Status;

use super::fixture::{Fixture, create, refused, rename};

const LIMIT: &str = "ingestion.rate_limit_bytes";

fn keep_a_short_history(settings: &mut takt_log::Settings) {
    settings.snapshot_every = 10;
    settings.history_keep = 30;
}

async fn set_limit(fixture: &Fixture, value: &str) -> u64 {
    let request = wire::ChangeOverridesRequest {
        scope: Some(wire::Scope {
            scope: Some(Scope::Tenant("shop".into())),
        }),
        set: [(LIMIT.to_owned(), value.to_owned())].into(),
        ..wire::ChangeOverridesRequest::default()
    };
    let mut client = OverridesServiceClient::new(fixture.services.routes(&fixture.guard));
    let response = client.change_overrides(request).await.unwrap();
    response.into_inner().outcome.unwrap().revision
}

fn limit(fixture: &Fixture) -> Option<String> {
    let state = fixture.log.local_state();
    let mut layers = state.overrides.values();
    layers.next().unwrap().public_fields().remove(LIMIT)
}

async fn undo(fixture: &Fixture, revision: u64) -> Result<(), Status> {
    let mut client = ResourceServiceClient::new(fixture.services.routes(&fixture.guard));
    let change = None;
    let response = client.undo_change(wire::UndoChangeRequest { change, revision });
    response.await.map(drop)
}

/// Makes other changes until the log can no longer rebuild the state at `revision`.
async fn trim_history_past(fixture: &Fixture, revision: u64) {
    while fixture.log.history_start_revision().await.unwrap() <= Revision(revision) {
        let number = fixture.log.local_state().revision.0 + 1;
        assert!(number < 2000, "the history is never trimmed");
        let command = rename("shop", &number.to_string());
        fixture.change(number, command).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_that_only_the_audit_trail_has_can_be_undone() {
    let fixture = Box::pin(Fixture::with_log_settings(keep_a_short_history)).await;
    fixture.change(1, create("shop")).await;
    let first = set_limit(&fixture, "1").await;
    let second = set_limit(&fixture, "2").await;
    trim_history_past(&fixture, second).await;

    undo(&fixture, second).await.unwrap();
    assert_eq!(limit(&fixture).as_deref(), Some("1"));
    undo(&fixture, first).await.unwrap();
    assert_eq!(limit(&fixture), None);
    fixture.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_value_whose_event_is_forgotten_comes_from_the_past_state_or_is_reported_as_lost() {
    let fixture = Box::pin(Fixture::with_log_settings(|settings| {
        keep_a_short_history(settings);
        settings.audit_keep = Duration::from_hours(1);
    }))
    .await;
    fixture.change(1, create("shop")).await;
    let forgotten = set_limit(&fixture, "1").await;
    fixture.clock.advance(Duration::from_hours(2));
    trim_history_past(&fixture, forgotten).await;
    refused(
        undo(&fixture, forgotten).await.unwrap_err(),
        "CHANGE_UNKNOWN",
    );

    let second = set_limit(&fixture, "2").await;
    let undone = fixture.log.local_state().revision.0 + 1;
    undo(&fixture, second).await.unwrap();
    assert_eq!(limit(&fixture).as_deref(), Some("1"));

    undo(&fixture, undone).await.unwrap();
    trim_history_past(&fixture, undone).await;
    refused(undo(&fixture, second).await.unwrap_err(), "UNDO_IMPOSSIBLE");
    assert_eq!(limit(&fixture).as_deref(), Some("2"));
    fixture.stop().await;
}
