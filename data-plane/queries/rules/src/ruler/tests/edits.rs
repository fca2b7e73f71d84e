//! Rules that are edited while a ruler runs, or while none does.

use super::webhooks::{settings, start_firing};
use super::*;
use crate::snapshot::RuleStateVersion;

/// Versions of [`ALERT`] with the same name and labels.
const EDITS: [&str; 4] = [
    r#"[{"name":"g","interval":"10s","rules":[{"alert":"A","expr":"y"}]}]"#,
    r#"[{"name":"g","interval":"10s","rules":[{"alert":"A","expr":"x","annotations":{"summary":"new"}}]}]"#,
    r#"[{"name":"renamed","interval":"10s","rules":[{"alert":"A","expr":"x"}]}]"#,
    r#"[{"name":"g"},{"name":"g","namespace":"n","interval":"10s","rules":[{"alert":"A","expr":"y"}]}]"#,
];
const HELD_FOR_A_MINUTE: &str =
    r#"[{"name":"g","interval":"10s","rules":[{"alert":"A","expr":"x","for":"1m"}]}]"#;

fn publish(world: &World, rules: &str) {
    let tenants = view(&[("single-tenant", rules, TenantState::Active)]);
    world.view.publish(tenants);
}

/// Checks that the alert that began at 10 s fires without interruption until 50 s.
async fn assert_fires_until_its_series_ends(world: &World, edit: &str) {
    world.pass_to(49).await;
    assert_eq!(accept_all(&world.other_notices[0]), [], "{edit}");
    let resent = accept_all(&world.notices);
    assert!(matches!(resent[..], [(10, 250..)]), "{edit}: {resent:?}");

    world.pass_to(51).await;
    assert_eq!(accept_all(&world.other_notices[0]), [(10, 50)], "{edit}");
    assert_eq!(accept_all(&world.notices), [(10, 50)], "{edit}");
}

#[tokio::test(start_paused = true)]
async fn an_alert_keeps_firing_when_its_rule_is_edited_or_moved() {
    for edit in EDITS {
        let world = start_firing(45).await;
        publish(&world, edit);
        assert_fires_until_its_series_ends(&world, edit).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_alert_keeps_firing_when_its_rule_is_edited_while_no_ruler_runs() {
    for edit in EDITS {
        let first = start_firing(45).await;
        first.tasks.stop();
        publish(&first, edit);
        let second = first.hand_over_with(settings(), 25).await;
        assert_fires_until_its_series_ends(&second, edit).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_alert_keeps_firing_when_its_rule_is_edited_during_its_query() {
    for edit in EDITS {
        let world = start_firing(45).await;
        world.told.0.lock().takes = Duration::from_secs(15);
        world.pass_to(22).await;
        world.told.0.lock().takes = Duration::ZERO;
        publish(&world, edit);
        assert_fires_until_its_series_ends(&world, edit).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_longer_interval_extends_the_validity_of_firing_alerts_at_once() {
    let mut world = World::start(ALERT, present(0..1000));
    world.pass_to(11).await;
    assert_eq!(world.told(), [(10, 250)]);

    publish(&world, &ALERT.replace("10s", "1h"));
    world.pass_to(13).await;
    let resent = world.told();
    assert!(matches!(resent[..], [(10, 7200..)]), "{resent:?}");
}

#[tokio::test(start_paused = true)]
async fn a_longer_for_pauses_an_alert_without_an_all_clear() {
    let first = start_firing(1000).await;
    publish(&first, HELD_FOR_A_MINUTE);
    first.pass_to(21).await;

    let second = first.hand_over_with(settings(), 25).await;
    second.pass_to(69).await;
    assert_eq!(accept_all(&second.notices), []);

    second.pass_to(71).await;
    assert_eq!(accept_all(&second.notices), [(10, 310)]);
    assert_eq!(accept_all(&second.other_notices[0]), []);
}

#[tokio::test(start_paused = true)]
async fn a_paused_alert_is_resolved_when_its_series_or_its_rule_ends() {
    for (until, rules, ended) in [(25, HELD_FOR_A_MINUTE, 30_u64..=30), (1000, "[]", 21..=22)] {
        let world = start_firing(until).await;
        publish(&world, HELD_FOR_A_MINUTE);
        world.pass_to(21).await;
        publish(&world, rules);
        world.pass_to(31).await;

        let told = accept_all(&world.other_notices[0]);
        let is_resolved = matches!(told[..], [(10, end)] if ended.contains(&end));
        assert!(is_resolved, "{told:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_alert_is_a_firing_one_in_the_format_of_earlier_releases() {
    let world = start_firing(1000).await;
    publish(&world, HELD_FOR_A_MINUTE);
    world.pass_to(21).await;

    let snapshot = world
        .board
        .snapshot(RuleStateVersion::default(), world.clock.now());
    let text = serde_json::to_string(&snapshot).unwrap();
    let earlier = text.replace(r#","is_pending_again":true"#, "");

    for (text, is_firing) in [(text, false), (earlier, true)] {
        let copy = RuleStateStore::default();
        assert!(copy.apply_snapshot(serde_json::from_str(&text).unwrap()));
        let groups = copy.tenant_groups(&TenantId::for_single_tenant_mode());
        let (_, status) = groups[0].group.rules().next().unwrap();
        let RuleState::Alerts(alerts) = &status.state else {
            panic!("expected the state of an alerting rule");
        };
        assert_eq!(alerts.active().count(), 1);
        assert_eq!(alerts.is_firing(), is_firing);
    }
}

#[tokio::test(start_paused = true)]
async fn a_series_continues_when_its_rule_is_edited_or_moved() {
    for (old, new) in [(r#""x""#, r#""y""#), (r#""g""#, r#""renamed""#)] {
        let mut world = World::start(RECORD, present(0..25));
        world.pass_to(11).await;
        publish(&world, &RECORD.replace(old, new));
        world.pass_to(31).await;
        assert_eq!(world.written(), [(10, false), (20, false), (30, true)]);
    }
}
