//! A webhook lets no alert expire, so it must get a resolution for each alert.

use super::*;
use crate::settings::{Endpoint, Webhook};
use crate::snapshot::RuleStateVersion;

const HOUR: u64 = 3600;

pub(super) fn settings() -> Settings {
    let mut settings = Settings::default();
    let webhook = Webhook {
        endpoint: Endpoint {
            url: settings.external_url.clone().into(),
            authorization: None,
        },
        tenant: None,
    };
    settings.webhooks.insert("pager".to_owned(), webhook);
    settings
}

/// Starts a ruler whose alert fires from 10 s until `until`. The webhook accepts the first
/// notification.
pub(super) async fn start_firing(until: u64) -> World {
    let tenants = view(&[("single-tenant", ALERT, TenantState::Active)]);
    let world = World::with(tenants, present(0..until), settings());
    world.pass_to(11).await;
    assert_eq!(accept_all(&world.other_notices[0]), [(10, 250)]);
    world
}

#[tokio::test(start_paused = true)]
async fn a_resolution_outlasts_an_outage_the_deletion_of_its_rule_and_a_restart() {
    let first = start_firing(15).await;
    first.pass_to(HOUR).await;
    first.view.publish(view(&[]));
    first.pass_to(HOUR + 5).await;

    let second = first.hand_over_with(settings(), 2 * HOUR).await;
    second.pass_to(2 * HOUR + 1).await;
    assert_eq!(accept_all(&second.other_notices[0]), [(10, 20)]);

    let third = second.hand_over_with(settings(), 2 * HOUR + 5).await;
    third.pass_to(2 * HOUR + 6).await;
    assert_eq!(accept_all(&third.other_notices[0]), []);
}

#[tokio::test(start_paused = true)]
async fn a_failed_delivery_is_the_error_of_its_rule_in_every_copy_until_it_succeeds() {
    let world = start_firing(15).await;
    let copy = RuleStateStore::default();
    let copied_error = || {
        world.copy_to(&copy);
        let groups = copy.tenant_groups(&TenantId::for_single_tenant_mode());
        let (_, status) = groups[0].group.rules().next().unwrap();
        status.health.error.clone()
    };
    world.pass_to(21).await;
    world.other_notices[0].time_out_next_request();

    world.pass_to(31).await;
    let expected = "cannot deliver to `pager`: it did not respond";
    assert_eq!(copied_error().as_deref(), Some(expected));

    assert_eq!(accept_all(&world.other_notices[0]), [(10, 20)]);
    world.pass_to(41).await;
    assert_eq!(copied_error(), None);
}

#[tokio::test(start_paused = true)]
async fn an_inherited_resolution_is_sent_before_the_alert_fires_again() {
    let first = start_firing(15).await;
    first.told.0.lock().present.push(30..1000);
    first.pass_to(31).await;

    let second = first.hand_over_with(settings(), 45).await;
    second.pass_to(46).await;
    assert_eq!(accept_all(&second.other_notices[0]), [(10, 20), (30, 280)]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_whose_saved_state_has_expired_is_resolved() {
    let first = start_firing(15).await;
    let second = first.hand_over_with(settings(), HOUR).await;
    second.pass_to(HOUR + 1).await;
    assert_eq!(accept_all(&second.other_notices[0]), [(10, HOUR)]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_outlasts_a_long_time_without_a_ruler_is_not_resolved() {
    let first = start_firing(2 * HOUR).await;
    first.told.0.lock().fails = true;
    let second = first.hand_over_with(settings(), HOUR).await;
    second.pass_to(HOUR + 1).await;
    assert_eq!(accept_all(&second.other_notices[0]), []);

    second.told.0.lock().fails = false;
    second.pass_to(HOUR + 11).await;
    assert_eq!(accept_all(&second.notices), [(10, HOUR + 250)]);
    assert_eq!(accept_all(&second.other_notices[0]), []);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_ended_without_a_ruler_is_resolved_although_it_is_pending_again() {
    let told = present(20..45);
    told.0.lock().present.push(HOUR - 5..2 * HOUR);
    let tenants = view(&[("single-tenant", HELD, TenantState::Active)]);
    let first = World::with(tenants, told, settings());
    first.pass_to(41).await;
    assert_eq!(accept_all(&first.other_notices[0]), [(40, 280)]);

    let second = first.hand_over_with(settings(), HOUR).await;
    second.pass_to(HOUR + 1).await;
    assert_eq!(accept_all(&second.other_notices[0]), [(40, HOUR)]);
}

#[tokio::test(start_paused = true)]
async fn groups_of_the_same_name_in_two_namespaces_keep_their_own_alerts() {
    let shop =
        r#"{"name":"g","namespace":"shop","interval":"10s","rules":[{"alert":"A","expr":"x"}]}"#;
    let bank =
        r#"{"name":"g","namespace":"bank","interval":"15s","rules":[{"alert":"B","expr":"x"}]}"#;
    let tenants = |rules: String| view(&[("single-tenant", rules.as_str(), TenantState::Active)]);
    let both = tenants(format!("[{shop},{bank}]"));
    let first = World::with(both, present(0..1000), settings());
    first.pass_to(16).await;
    assert_eq!(accept_all(&first.other_notices[0]), [(10, 250), (15, 255)]);

    first.tasks.stop();
    first.view.publish(tenants(format!("[{bank}]")));
    let second = first.hand_over_with(settings(), 20).await;
    second.pass_to(31).await;
    assert_eq!(accept_all(&second.other_notices[0]), [(10, 20)]);
    assert_eq!(accept_all(&second.notices), [(15, 255)]);
}

#[tokio::test(start_paused = true)]
async fn a_new_ruler_repeats_an_accepted_notification_only_after_the_repeat_interval() {
    let first = start_firing(5 * HOUR).await;
    let second = first.hand_over_with(settings(), 25).await;
    second.pass_to(4 * HOUR).await;
    assert_eq!(accept_all(&second.other_notices[0]), []);

    second.pass_to(4 * HOUR + 70).await;
    let repeated = accept_all(&second.other_notices[0]);
    assert!(matches!(repeated[..], [(10, _)]), "{repeated:?}");
}

/// A group whose alert resolves at 20 s in [`start_two_rules_with_one_alert`].
const BRIEF: &str =
    r#"{"name":"g","namespace":"a","interval":"10s","rules":[{"alert":"A","expr":"x"}]}"#;
/// A group whose alert has the same labels, and resolves at 50 s.
const LASTING: &str = r#"{"name":"g","namespace":"b","interval":"10s",
    "rules":[{"alert":"A","expr":"x","keep_firing_for":"30s"}]}"#;

fn view_of_groups(groups: &[&str]) -> View {
    let rules = format!("[{}]", groups.join(","));
    view(&[("single-tenant", rules.as_str(), TenantState::Active)])
}

/// Runs a ruler until 31 s, when only one of its two rules still fires.
async fn start_two_rules_with_one_alert() -> World {
    let tenants = view_of_groups(&[BRIEF, LASTING]);
    let world = World::with(tenants, present(5..15), settings());
    world.pass_to(31).await;
    assert_eq!(accept_all(&world.other_notices[0]), [(10, 250)]);
    assert_eq!(accept_all(&world.notices), [(10, 250)]);
    world
}

#[tokio::test(start_paused = true)]
async fn an_alert_of_two_rules_is_resolved_when_the_last_one_stops_firing() {
    let world = start_two_rules_with_one_alert().await;
    world.view.publish(view_of_groups(&[LASTING]));
    world.pass_to(49).await;
    assert_eq!(accept_all(&world.other_notices[0]), []);

    world.pass_to(51).await;
    assert_eq!(accept_all(&world.other_notices[0]), [(10, 50)]);
    assert_eq!(accept_all(&world.notices), [(10, 50)]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_of_two_rules_is_resolved_when_the_last_one_is_deleted() {
    let emptied = r#"{"name":"g","namespace":"b","interval":"10s"}"#;
    for remaining in [vec![BRIEF], vec![BRIEF, emptied]] {
        let world = start_two_rules_with_one_alert().await;
        world.view.publish(view_of_groups(&remaining));
        world.pass_to(33).await;

        let ended = accept_all(&world.other_notices[0]);
        assert!(matches!(ended[..], [(10, 31..=32)]), "{ended:?}");
        assert_eq!(accept_all(&world.notices), ended);
    }
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_fires_and_resolves_in_an_outage_outlasts_a_restart() {
    let tenants = view(&[("single-tenant", ALERT, TenantState::Active)]);
    let first = World::with(tenants, present(0..15), settings());
    first.pass_to(21).await;

    let second = first.hand_over_with(settings(), 25).await;
    second.pass_to(26).await;
    assert_eq!(accept_all(&second.other_notices[0]), [(10, 250), (10, 20)]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_is_resolved_if_its_rule_was_deleted_while_no_ruler_ran() {
    let first = start_firing(1000).await;
    first.tasks.stop();
    first.view.publish(view(&[]));
    let second = first.hand_over_with(settings(), 20).await;
    second.pass_to(21).await;
    assert_eq!(accept_all(&second.other_notices[0]), [(10, 20)]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_keeps_its_resolutions_if_a_snapshot_omits_them() {
    let world = start_firing(15).await;
    world.pass_to(21).await;
    let copy = RuleStateStore::default();
    world.copy_to(&copy);

    // A snapshot that an earlier release saved has no such field.
    let changes = world.board.snapshot(copy.version(), world.clock.now());
    let mut changes = serde_json::to_value(changes).unwrap();
    let unchanged = changes.as_object_mut().unwrap().remove("resolutions");
    assert_eq!(unchanged, Some(serde_json::Value::Null));
    assert!(copy.apply_snapshot(serde_json::from_value(changes).unwrap()));

    let kept = copy.snapshot(RuleStateVersion::default(), world.clock.now());
    let kept = kept.resolutions.unwrap();
    assert!(kept.iter().any(|it| it.receiver == "pager"), "{kept:?}");
}

#[tokio::test(start_paused = true)]
async fn a_replaced_ruler_leaves_its_notifications_to_its_successor() {
    let first = start_firing(15).await;
    first.pass_to(21).await;
    let second = first.hand_over_with(settings(), 25).await;
    second.pass_to(26).await;

    second.copy_to(&first.board);
    assert_eq!(accept_all(&first.other_notices[0]), []);
    assert_eq!(accept_all(&second.other_notices[0]), [(10, 20)]);
}
