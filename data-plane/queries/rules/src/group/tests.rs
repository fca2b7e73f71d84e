use takt_model::{RuleGroups, TenantId};

use super::*;
use crate::state_store::RuleStateStore;

const PACE: ResendPolicy = ResendPolicy {
    resend_after: Duration::from_secs(60),
    valid_for: Duration::from_secs(240),
};

fn tick(seconds: u64) -> EvaluationTimes {
    EvaluationTimes {
        at: UnixNano::from_secs(seconds),
        window_end: UnixNano::from_secs(seconds - 10),
    }
}

fn spec(fields: &str) -> Arc<RuleGroup> {
    let text = format!(r#"[{{"name":"g",{fields}}}]"#);
    Arc::clone(&text.parse::<RuleGroups>().unwrap()[0])
}

fn sample(service: &str, value: f64) -> InstantSample {
    InstantSample {
        labels: vec![("resource.service.name".to_owned(), service.to_owned())],
        value,
        annotations: [].into(),
    }
}

const BOTH: &str = r#""rules":[{"alert":"A","expr":"x"},{"record":"r","expr":"y"}]"#;

#[test]
fn alerts_are_of_the_moment_and_points_of_the_end_of_the_window() {
    let mut group = RuleGroupState::new(spec(BOTH));
    let nothing = group
        .apply_query_result(0, tick(100), &[sample("a", 1.0)])
        .unwrap();
    assert_eq!(nothing, []);
    let points = group
        .apply_query_result(1, tick(100), &[sample("a", 2.0)])
        .unwrap();
    assert_eq!(points[0].at, UnixNano::from_secs(90));
    assert_eq!(
        points[0].labels.to_string(),
        r#"{__name__="r", resource_service_name="a"}"#
    );
    let notices = group.due_notifications(0, tick(100).at, PACE);
    assert_eq!(notices[0].group, "g");
    assert_eq!(notices[0].starts_at, UnixNano::from_secs(100));
    assert_eq!(group.due_notifications(1, tick(100).at, PACE), []);
}

#[test]
fn of_two_incidents_with_the_same_labels_the_first_is_recorded() {
    let incident = |id: &str, seconds| InstantSample {
        annotations: [(INCIDENT_ID.to_owned(), id.to_owned())].into(),
        ..sample("a", seconds)
    };
    let samples = [incident("first", 60.0), incident("second", 120.0)];

    let mut group = RuleGroupState::new(spec(BOTH));
    let points = group.apply_query_result(1, tick(100), &samples).unwrap();
    assert_eq!(Vec::from_iter(points.iter().map(|it| it.value)), [60.0]);
}

#[test]
fn no_value_is_no_series() {
    let mut group = RuleGroupState::new(spec(BOTH));
    let points = group
        .apply_query_result(1, tick(100), &[sample("a", f64::NAN)])
        .unwrap();
    assert_eq!(points, []);
}

#[test]
fn more_series_than_the_limit_are_an_error() {
    let mut group = RuleGroupState::new(spec(&format!(r#""limit":1,{BOTH}"#)));
    let two = [sample("a", 1.0), sample("b", 1.0)];
    let error = group.apply_query_result(0, tick(100), &two).unwrap_err();
    assert_eq!(
        error.to_string(),
        "the rule returned 2 series, but the group's limit is 1"
    );
    assert_eq!(group.due_notifications(0, tick(100).at, PACE), []);
}

#[test]
fn a_sample_supplies_the_annotations_that_its_rule_does_not_set() {
    let rules = r#""rules":[{"alert":"A","expr":"x","annotations":{"summary":"rule"}}]"#;
    let mut group = RuleGroupState::new(spec(rules));
    let mut found = sample("a", 1.0);
    found.annotations = ["summary", "link"]
        .map(|name| (name.to_owned(), "sample".to_owned()))
        .into();
    group.apply_query_result(0, tick(100), &[found]).unwrap();
    let firing = group.due_notifications(0, tick(100).at, PACE).remove(0);
    assert_eq!(firing.annotations["summary"], "rule");
    assert_eq!(firing.annotations["link"], "sample");
    assert!(!firing.is_resolved);

    group.apply_query_result(0, tick(160), &[]).unwrap();
    let resolved = group.due_notifications(0, tick(160).at, PACE).remove(0);
    assert_eq!(resolved.annotations, firing.annotations);
    assert!(resolved.is_resolved);
}

#[test]
fn only_resolutions_of_alerts_that_the_same_tenant_fires_are_removed() {
    let firing = |service: &str| {
        let mut group = RuleGroupState::new(spec(BOTH));
        group
            .apply_query_result(0, tick(100), &[sample(service, 1.0)])
            .unwrap();
        group
    };
    let resolution = |service: &str| firing(service).close(tick(110).at, PACE).remove(0);

    let store = RuleStateStore::default();
    for (tenant, service) in [("one", "a"), ("two", "b")] {
        let key = (TenantId::new(tenant).unwrap(), "g".to_owned());
        store.put(
            key,
            firing(service),
            RuleGroups::default(),
            Duration::from_secs(10),
        );
    }

    let tenant = TenantId::new("one").unwrap();
    let resend = firing("a")
        .due_notifications(0, tick(100).at, PACE)
        .remove(0);
    let mut notifications = vec![resend.clone(), resolution("a"), resolution("b")];
    store
        .contents()
        .remove_early_resolutions(&tenant, &mut notifications);
    assert_eq!(notifications, [resend, resolution("b")]);
}
