//! Tests the ruler with Tokio's paused clock and a scripted evaluator.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use takt_follower::Tenant;
use takt_model::{Limits, RuleGroups, TimeRange};
use tokio::sync::mpsc;
use tokio::time::Instant;

mod alertmanagers;
mod edits;
mod failures;
mod fairness;
mod sampling;
mod takeover;
mod webhooks;
mod world;

use self::world::*;
use super::*;
use crate::deliver::{Deliveries, Outbox, ReceiverKind, SampleQueue};
use crate::evaluator::{InstantSample, RuleQueryError};
use crate::group::RuleState;
use crate::record::STALE;

const ALERT: &str = r#"[{"name":"g","interval":"10s","rules":[{"alert":"A","expr":"x"}]}]"#;
const HELD: &str =
    r#"[{"name":"g","interval":"10s","rules":[{"alert":"A","expr":"x","for":"20s"}]}]"#;
const RECORD: &str = r#"[{"name":"g","interval":"10s","rules":[{"record":"r","expr":"x"}]}]"#;

#[tokio::test(start_paused = true)]
async fn a_query_gets_the_start_of_an_incident_without_a_record() {
    let told = present(0..25);
    let start = (crate::INCIDENT_START.to_owned(), "600".to_owned());
    told.0.lock().annotations.extend([start]);
    let world = World::start(ALERT, told);

    world.pass_to(20).await;
    assert_eq!(world.told.0.lock().alerting, ["600"]);
}

#[tokio::test(start_paused = true)]
async fn a_query_also_gets_the_start_of_a_recorded_incident() {
    let told = present(0..25);
    let id = (crate::INCIDENT_ID.to_owned(), "7".to_owned());
    let start = (crate::INCIDENT_START.to_owned(), "600".to_owned());
    told.0.lock().annotations.extend([id, start]);
    let world = World::start(ALERT, told);

    world.pass_to(20).await;
    assert_eq!(world.told.0.lock().alerting, ["7", "600"]);
}

#[tokio::test(start_paused = true)]
async fn a_query_gets_the_incidents_for_which_its_rule_has_alerts() {
    let told = present(0..25);
    let id = (crate::INCIDENT_ID.to_owned(), "7".to_owned());
    told.0.lock().annotations.extend([id]);
    let world = World::start(ALERT, told);

    for (second, is_alerting) in [(10, false), (20, true), (30, true), (40, false)] {
        world.pass_to(second).await;
        let expected = Vec::from_iter(is_alerting.then_some("7"));
        assert_eq!(world.told.0.lock().alerting, expected, "{second}");
    }
}

#[tokio::test(start_paused = true)]
async fn rules_are_asked_at_whole_multiples_of_their_interval() {
    let rules = r#"[{"name":"a","interval":"10s","rules":[{"alert":"A","expr":"x"},{"record":"r","expr":"y"}]},
                    {"name":"b","interval":"15s","query_offset":"5s","rules":[{"alert":"B","expr":"z"}]}]"#;
    let world = World::start(rules, Told::default());
    world.pass_to(31).await;
    let mut asked: Vec<_> = world.told.0.lock().asked.clone();
    asked.sort();
    let asked: Vec<_> = asked
        .iter()
        .map(|(_, query, end)| (query.as_str(), *end))
        .collect();
    assert_eq!(
        asked,
        [
            ("x", 10),
            ("x", 20),
            ("x", 30),
            ("y", 10),
            ("y", 20),
            ("y", 30),
            ("z", 10),
            ("z", 25)
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_set_back_holds_no_rule_up() {
    let mut world = World::start(ALERT, present(0..10_000));
    world.pass_to(3605).await;
    assert_eq!(world.asked().last(), Some(&3600));
    assert_ne!(world.told(), []);
    world.clock.set_back.store(3600, Ordering::Relaxed);
    world.pass_to(3621).await;
    assert_eq!(world.asked(), [10, 20]);
    assert_eq!(world.told(), [(10, 250)], "an alert that fires goes on");
}

#[tokio::test(start_paused = true)]
async fn an_alert_is_told_when_it_fires_and_when_it_ends() {
    let mut world = World::start(HELD, present(20..65));
    world.pass_to(39).await;
    assert_eq!(world.told(), []);
    world.pass_to(61).await;
    assert_eq!(world.told(), [(40, 40 + 240)]);
    world.pass_to(71).await;
    assert_eq!(world.told(), [(40, 70)]);
}

#[tokio::test(start_paused = true)]
async fn what_a_rule_remembers_is_asked_for_when_it_is_first_seen() {
    // The series has existed for longer than `for` when the ruler starts.
    let told = Told::default();
    told.0.lock().present.push(0..1000);
    let mut world = World::start(HELD, told);
    world.pass_to(11).await;
    // Both replayed evaluations show as 0, because `since` returns no negative times.
    assert_eq!(world.asked(), [0, 0, 10]);
    assert_eq!(world.told(), [(10, 250)]);
    world.pass_to(21).await;
    assert_eq!(world.asked(), [20], "once");
}

#[tokio::test(start_paused = true)]
async fn a_failed_or_partial_answer_changes_nothing_and_is_shown() {
    let mut world = World::start(ALERT, present(0..1000));
    world.pass_to(11).await;
    assert_eq!(world.told().len(), 1);
    assert_eq!(world.errors(), [None]);
    world.told.0.lock().fails = true;
    world.pass_to(31).await;
    assert_eq!(world.told(), []);
    assert_eq!(
        world.errors(),
        [Some(
            "the query result is partial: a block is away".to_owned()
        )]
    );
    let shown = world
        .board
        .tenant_groups(&TenantId::for_single_tenant_mode());
    let (_, standing) = shown[0].group.rules().next().unwrap();
    assert!(matches!(&standing.state, RuleState::Alerts(alerts) if alerts.is_firing()));
    world.told.0.lock().fails = false;
    world.pass_to(41).await;
    assert_eq!(world.errors(), [None]);
}

#[tokio::test(start_paused = true)]
async fn a_firing_alert_is_resent_while_its_rule_fails_panics_or_hangs() {
    let faults: [fn(&mut Knobs); 3] = [
        |knobs| knobs.fails = true,
        |knobs| knobs.panics = true,
        |knobs| knobs.takes = Duration::from_secs(3600),
    ];
    // While one group hangs, the other waits for its turn.
    let rules = r#"[{"name":"a","interval":"10s","rules":[{"alert":"A","expr":"x"}]},
                    {"name":"b","interval":"10s","rules":[{"alert":"B","expr":"x"}]}]"#;
    for fault in faults {
        let settings = Settings {
            concurrency: 1,
            evaluation_timeout: Duration::from_secs(3600),
            ..Settings::default()
        };
        let view = view(&[("single-tenant", rules, TenantState::Active)]);
        let mut world = World::with(view, present(0..1000), settings);
        world.pass_to(11).await;
        assert_eq!(world.told(), [(10, 250); 2]);
        fault(&mut world.told.0.lock());
        for resent in [70, 130, 190, 250, 310] {
            world.pass_to(resent + 2).await;
            assert_eq!(world.told(), [(10, resent + 240); 2]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_evaluation_resolves_an_alert_that_was_resent_meanwhile() {
    let mut world = World::start(ALERT, present(0..55));
    world.pass_to(51).await;
    assert_eq!(world.told(), [(10, 250)]);
    world.told.0.lock().takes = Duration::from_secs(15);
    world.pass_to(76).await;
    assert_eq!(world.told(), [(10, 310), (10, 60)]);
}

#[tokio::test(start_paused = true)]
async fn a_panic_costs_one_evaluation_of_one_group() {
    let mut world = World::start(ALERT, present(0..1000));
    world.pass_to(11).await;
    world.told.0.lock().panics = true;
    world.pass_to(21).await;
    world.told.0.lock().panics = false;
    world.pass_to(31).await;
    assert_eq!(world.asked(), [10, 20, 30]);
    assert_eq!(world.told().len(), 1, "the alert fires as it did");
    assert!(!world.tasks.is_stopped());
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_takes_too_long_is_given_up() {
    let world = World::start(ALERT, Told::default());
    world.told.0.lock().takes = Duration::from_secs(3600);
    world.pass_to(41).await;
    assert_eq!(
        world.errors(),
        [Some("the query did not finish within 30s".to_owned())]
    );
}

#[tokio::test(start_paused = true)]
async fn a_window_longer_than_a_metrics_query_may_be_is_not_asked() {
    let rules = r#"[{"name":"g","interval":"10s","query_window":"25h","rules":[{"alert":"A","expr":"x"}]}]"#;
    let world = World::start(rules, Told::default());
    world.pass_to(11).await;
    assert_eq!(
        world.errors(),
        [Some(
            "the query's time range is longer than `read.max_metrics_duration` allows (24h)"
                .to_owned()
        )]
    );
    assert_eq!(world.asked(), [0; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_slow_group_leaves_moments_out_and_counts_them() {
    let world = World::start(ALERT, Told::default());
    world.told.0.lock().takes = Duration::from_secs(25);
    world.pass_to(61).await;
    // The evaluation for 10 s ends at 35 s, so the next one is for 30 s. That one ends at 60 s, so the third is
    // for 60 s.
    assert_eq!(world.asked(), [10, 30, 60]);
    assert_eq!(world.metrics.missed.get(), 3);
}

#[tokio::test(start_paused = true)]
async fn no_more_groups_are_asked_at_once_than_there_may_be_and_none_starves() {
    let group = |number: usize| {
        format!(
            r#"{{"name":"{number}","interval":"10s","rules":[{{"alert":"A","expr":"{number}"}}]}}"#
        )
    };
    let groups: Vec<_> = (0..6).map(group).collect();
    let rules = format!("[{}]", groups.join(","));
    let told = Told::default();
    told.0.lock().takes = Duration::from_secs(4);
    let settings = Settings {
        concurrency: 2,
        ..Settings::default()
    };
    let one = view(&[("single-tenant", &rules, TenantState::Active)]);
    let world = World::with(one, told, settings);
    world.pass_to(60).await;
    let knobs = world.told.0.lock();
    assert_eq!(knobs.at_once, 2);
    let count = |number: usize| {
        let asked = knobs.asked.iter();
        asked
            .filter(|(_, query, _)| *query == number.to_string())
            .count()
    };
    for number in 0..6 {
        assert!(count(number) >= 3, "{number}: {:?}", knobs.asked);
    }
}

#[tokio::test(start_paused = true)]
async fn points_are_written_and_a_series_that_went_is_ended_once() {
    let mut world = World::start(RECORD, present(10..25));
    world.pass_to(41).await;
    assert_eq!(world.written(), [(10, false), (20, false), (30, true)]);
}

#[tokio::test(start_paused = true)]
async fn rules_that_change_are_followed_and_what_they_began_is_ended() {
    let rules = |rules: &str| view(&[("single-tenant", rules, TenantState::Active)]);
    let both = r#"[{"name":"g","interval":"10s","rules":[{"alert":"A","expr":"x"},{"record":"r","expr":"x"}]}]"#;
    let mut world = World::start(both, present(0..1000));
    world.pass_to(11).await;
    assert_eq!((world.told().len(), world.written().len()), (1, 1));
    // The alerting rule stays, so its alert is not resent early. The recording rule is removed.
    world.view.publish(rules(ALERT));
    world.pass_to(21).await;
    assert_eq!(world.told(), []);
    let ended = world.written();
    assert!(matches!(ended[..], [(11..=12, true)]), "{ended:?}");
    world.view.publish(rules("[]"));
    world.pass_to(31).await;
    let ended = world.told();
    assert!(matches!(ended[..], [(10, 21..=22)]), "{ended:?}");
    assert_eq!(
        world
            .board
            .tenant_groups(&TenantId::for_single_tenant_mode())
            .len(),
        0
    );
    assert_eq!(world.metrics.groups.get(), 0);
    assert_eq!(world.asked(), [10, 10, 20]);
}

#[tokio::test(start_paused = true)]
async fn a_group_that_goes_while_it_is_asked_is_ended_when_it_is_back() {
    let mut world = World::start(ALERT, present(0..1000));
    world.told.0.lock().takes = Duration::from_secs(5);
    world.pass_to(12).await;
    world.view.publish(view(&[]));
    world.pass_to(14).await;
    assert_eq!(
        world
            .board
            .tenant_groups(&TenantId::for_single_tenant_mode())
            .len(),
        1,
        "still lent"
    );
    world.pass_to(16).await;
    assert_eq!(world.told(), [(10, 250), (10, 15)]);
    assert_eq!(
        world
            .board
            .tenant_groups(&TenantId::for_single_tenant_mode())
            .len(),
        0
    );
}

#[tokio::test(start_paused = true)]
async fn notices_wait_while_the_queue_is_full_and_points_are_counted_as_lost() {
    let rules = r#"[{"name":"g","interval":"10s","rules":[{"alert":"A","expr":"x"},{"alert":"B","expr":"x"},
        {"alert":"C","expr":"x"},{"alert":"D","expr":"x"},{"record":"r","expr":"x"}]}]"#;
    let mut world = World::start(rules, present(0..1000));
    world.pass_to(11).await;
    let full = Some("the delivery queue for `alertmanager` is full".to_owned());
    assert_eq!(world.errors(), [None, None, None, full, None]);
    assert_eq!(world.told().len(), 3);
    world.pass_to(21).await;
    assert_eq!(world.told(), [(10, 260)], "the one that waited");
    world.pass_to(41).await;
    let full = Some("the delivery queue for `remote_write` is full".to_owned());
    assert_eq!(world.errors()[4], full);
    assert_eq!(world.written().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn tenants_have_rules_of_their_own_unless_they_are_being_deleted() {
    let settings = Settings {
        multitenancy: true,
        ..Settings::default()
    };
    let tenants = view(&[
        ("a", ALERT, TenantState::Active),
        ("b", ALERT, TenantState::Suspended),
        ("c", ALERT, TenantState::Deleting),
    ]);
    let world = World::with(tenants, present(0..1000), settings);
    world.pass_to(11).await;
    let mut asked: Vec<_> = world.told.0.lock().asked.clone();
    asked.sort();
    let asked: Vec<_> = asked.iter().map(|(tenant, _, _)| tenant.as_str()).collect();
    assert_eq!(asked, ["a", "b"]);
    let accepted = world.notices.accept_all();
    let told: Vec<_> = accepted.iter().map(|(tenant, _)| tenant.as_str()).collect();
    assert_eq!(told, ["a", "b"]);
    assert_eq!(
        world
            .board
            .tenant_groups(&TenantId::new("a").unwrap())
            .len(),
        1
    );
}

#[tokio::test(start_paused = true)]
async fn when_the_process_stops_nothing_is_resolved() {
    let mut world = World::start(ALERT, present(0..1000));
    world.pass_to(11).await;
    assert_eq!(world.told().len(), 1);
    world.tasks.stop();
    assert_eq!(world.tasks.drain(Duration::from_secs(5)).await, [""; 0]);
    assert_eq!(world.told(), []);
}
