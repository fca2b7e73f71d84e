use takt_model::RuleGroups;

use super::*;
use crate::evaluator::InstantSample;
use crate::group::EvaluationTimes;

const EVALUATED: EvaluationTimes = EvaluationTimes {
    at: UnixNano::from_secs(100),
    window_end: UnixNano::from_secs(90),
};
const RELOADED: UnixNano = UnixNano::from_secs(105);

/// Returns the JSON of a group with these rules.
fn group(name: &str, rules: &[&str]) -> String {
    let rules = rules.join(",");
    format!(r#"{{"name":"{name}","query_offset":"10s","rules":[{rules}]}}"#)
}

fn parse(groups: &[String]) -> RuleGroups {
    format!("[{}]", groups.join(",")).parse().unwrap()
}

/// Evaluates the groups `before`, and replaces them with `after` at `now`. Each rule finds one
/// series, whose label `query` is the rule's query.
fn reload_at(
    before: &[String],
    after: &[String],
    now: UnixNano,
) -> (Vec<RuleGroupState>, RemovedRuleOutput) {
    let mut former = Vec::new();
    for spec in parse(before).iter() {
        let mut state = RuleGroupState::new(Arc::clone(spec));
        for (index, rule) in spec.rules.iter().enumerate() {
            let sample = InstantSample {
                labels: vec![("query".to_owned(), rule.expr.clone())],
                value: 1.0,
                annotations: [].into(),
            };
            state
                .apply_query_result(index, EVALUATED, &[sample])
                .unwrap();
            let status = state.status_mut(index);
            status.replayed = true;
            status.health.evaluated_at = Some(EVALUATED.at);
        }
        former.push(state);
    }
    reload_groups(&former, &parse(after), &Settings::default(), now)
}

/// Returns for each rule the query whose alert or series it has, or `-` if it has none.
fn inherited_queries(groups: &[RuleGroupState]) -> Vec<&str> {
    let mut queries = Vec::new();
    for (_, status) in groups.iter().flat_map(|group| group.rules()) {
        let labels = match &status.state {
            RuleState::Alerts(alerts) => alerts.0.keys().next(),
            RuleState::Recorded(series) => series.0.first(),
        };
        queries.push(labels.and_then(|it| it.get("query")).unwrap_or("-"));
    }
    queries
}

const ALERT_X: &str = r#"{"alert":"A","expr":"x"}"#;
const ALERT_Y: &str = r#"{"alert":"A","expr":"y"}"#;
const ALERT_Z: &str = r#"{"alert":"A","expr":"z"}"#;
const RECORD_X: &str = r#"{"record":"r","expr":"x"}"#;

#[test]
fn a_rule_that_stays_keeps_its_state_and_one_that_goes_is_closed() {
    let before = [group("g", &[ALERT_X, RECORD_X])];
    let after = [group("g", &[r#"{"record":"new","expr":"z"}"#, ALERT_X])];
    let (mut groups, output) = reload_at(&before, &after, RELOADED);
    assert_eq!(output.notifications, []);
    assert_eq!(output.points.len(), 1, "the end of the series of `r`");
    assert_eq!(inherited_queries(&groups), ["-", "x"]);
    let kept = groups[0].status_mut(1);
    assert!(kept.replayed);
    assert_eq!(kept.health.evaluated_at, Some(EVALUATED.at));

    let (_, output) = reload_at(&before, &[group("g", &[])], RELOADED);
    assert_eq!(output.notifications[0].group, "g");
    assert_eq!(output.notifications[0].ends_at, RELOADED);
}

#[test]
fn an_edited_or_moved_rule_keeps_its_state_and_awaits_a_new_health() {
    for (before, after) in [
        (ALERT_X, ALERT_Y),
        (ALERT_X, r#"{"alert":"A","expr":"x","for":"1h"}"#),
        (
            ALERT_X,
            r#"{"alert":"A","expr":"x","keep_firing_for":"1h"}"#,
        ),
        (
            ALERT_X,
            r#"{"alert":"A","expr":"x","annotations":{"a":"b"}}"#,
        ),
        (RECORD_X, r#"{"record":"r","expr":"y"}"#),
    ] {
        for name in ["g", "renamed"] {
            let (mut groups, output) =
                reload_at(&[group("g", &[before])], &[group(name, &[after])], RELOADED);
            assert_eq!(output, RemovedRuleOutput::default(), "{after}");
            assert_eq!(inherited_queries(&groups), ["x"], "{after}");
            assert_eq!(groups[0].status_mut(0).health, RuleHealth::default());
        }
    }
}

#[test]
fn another_name_label_or_kind_makes_another_rule() {
    for (before, after) in [
        (ALERT_X, r#"{"alert":"B","expr":"x"}"#),
        (ALERT_X, r#"{"alert":"A","expr":"x","labels":{"a":"b"}}"#),
        (ALERT_X, r#"{"record":"A","expr":"x"}"#),
        (RECORD_X, r#"{"record":"s","expr":"x"}"#),
        (RECORD_X, r#"{"record":"r","expr":"x","labels":{"a":"b"}}"#),
    ] {
        let (groups, output) =
            reload_at(&[group("g", &[before])], &[group("g", &[after])], RELOADED);
        assert_eq!(inherited_queries(&groups), ["-"], "{after}");
        assert_eq!(output.notifications.len() + output.points.len(), 1);
    }
}

#[test]
fn unchanged_duplicates_are_paired_first_and_the_others_in_order() {
    let edited = r#"{"alert":"A","expr":"edited"}"#;
    let before = [group("g", &[ALERT_X, ALERT_Y, ALERT_Z])];
    let after = [group("g", &[edited, edited, edited, ALERT_X])];
    let (groups, output) = reload_at(&before, &after, RELOADED);
    assert_eq!(inherited_queries(&groups), ["y", "z", "-", "x"]);
    assert_eq!(output, RemovedRuleOutput::default());
}

#[test]
fn a_rule_of_the_same_group_is_paired_before_one_of_another() {
    let before = [group("a", &[ALERT_X]), group("b", &[ALERT_Y])];
    let after = [group("b", &[ALERT_Z])];
    let (groups, output) = reload_at(&before, &after, RELOADED);
    assert_eq!(inherited_queries(&groups), ["y"]);
    assert_eq!(output.notifications.len(), 1);
    assert_eq!(output.notifications[0].group, "a");
}

#[test]
fn a_staleness_marker_lies_between_the_last_sample_and_the_next() {
    let marked_at = |now| {
        let (_, output) = reload_at(&[group("g", &[RECORD_X])], &[], now);
        output.points[0].at
    };
    assert_eq!(marked_at(RELOADED), UnixNano::from_secs(95));
    assert_eq!(
        marked_at(EVALUATED.at),
        EVALUATED.window_end.plus(SAMPLE_RESOLUTION)
    );
}
