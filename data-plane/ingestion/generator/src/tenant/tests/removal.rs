use std::sync::Arc;

use takt_lifecycle::{Erasure, Retention, Sweep};

use super::*;
use crate::removal::Removal;

/// Returns a generator with the series of two users, and a waiting call of each.
fn two_users() -> World {
    let mut world = World::new(&[
        "processors=span-metrics-count,service-graphs-request",
        "spans.dimensions=user,city",
        "graph.dimensions=user",
    ]);
    for (trace, user, city) in [(1_u64, "eve", "rome"), (2, "bob", "eve")] {
        let call = span(trace, 1_u64).with_kind(Client).starting_at(NOW.0);
        let call = call
            .with_attribute("user", user)
            .with_attribute("city", city);
        world.send(json!("web"), [call.with_attribute("peer.service", "db")]);
    }
    world
}

#[test]
fn a_redaction_removes_a_value_only_from_the_labels_of_its_attribute() {
    let mut world = two_users();
    let erasure = Erasure::new(r#"{ span.user = "eve" }"#, [].into(), None);
    let removal = Removal::Erase(world.tenant.clone(), Arc::new(erasure));

    assert!(world.state.apply_removal(&removal));
    assert!(!world.state.apply_removal(&removal));

    world.restart();
    world.wait(60);
    assert_eq!(world.lines(r#"user="eve""#), [""; 0]);
    assert_eq!(world.lines(r#"city="eve""#).len(), 1);
    assert_eq!(world.lines(r#"server="db""#).len(), 1);
}

#[test]
fn a_redaction_removes_a_label_that_is_truncated_within_its_value() {
    let mut world = two_users();
    let long = "x".repeat(crate::labels::MAX_VALUE_BYTES - 5) + "ada@example.com";
    let call = span(3_u64, 1_u64).starting_at(NOW.0);
    world.send(json!("web"), [call.with_attribute("user", long.as_str())]);
    assert_eq!(world.lines("ada@e").len(), 1);

    let erasure = Erasure::new(r#"{ span.user =~ ".*ada@example.com" }"#, [].into(), None);
    let removal = Removal::Erase(world.tenant.clone(), Arc::new(erasure));
    world.state.apply_removal(&removal);

    assert_eq!(world.lines("ada@e"), [""; 0]);
    assert_eq!(world.lines("calls_total").len(), 2);
}

#[test]
fn a_series_expires_with_its_last_span() {
    let mut world = two_users();
    world.state.collect(NOW, None, false);
    Arc::make_mut(&mut world.view.defaults).block_retention = Duration::from_secs(60);

    for (seconds, remaining) in [(59, 2), (60, 0)] {
        let sweep = Sweep {
            now: NOW.plus(Duration::from_secs(seconds)),
            ..Sweep::default()
        };
        let retention = Retention::new(sweep, Arc::new(world.view.clone()));
        world.state.apply_removal(&Removal::Expire(retention));
        assert_eq!(world.lines("calls_total").len(), remaining);
    }
}
