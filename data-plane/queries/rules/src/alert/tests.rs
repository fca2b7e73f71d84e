use takt_model::RuleGroups;
use takt_model::rules::RuleKind;

use super::*;

const MINUTE: u64 = 60;
const PACE: ResendPolicy = ResendPolicy {
    resend_after: Duration::from_secs(2 * MINUTE),
    valid_for: Duration::from_secs(8 * MINUTE),
};

fn minute(number: u64) -> UnixNano {
    UnixNano::from_secs((1000 + number) * MINUTE)
}

fn rule(fields: &str) -> AlertRule {
    let text = format!(r#"[{{"name":"g","rules":[{{"alert":"Slow","expr":"x"{fields}}}]}}]"#);
    let groups: RuleGroups = text.parse().unwrap();
    match &groups[0].rules[0].kind {
        RuleKind::Alert(alert) => alert.clone(),
        RuleKind::Record(record) => panic!("{record:?}"),
    }
}

fn series(name: &str, value: f64) -> AlertSeries {
    AlertSeries {
        labels: Labels::default().with("s", name),
        value,
        annotations: BTreeMap::new(),
    }
}

/// Simulates one alert, with one character per minute in the input and the result.
///
/// In `presence`, `x` means that the series exists, `.` that it does not, and `!` that the evaluation failed. In the
/// result, `p` is pending, `F` firing, `K` kept firing, `R` resolved, and `-` no alert.
fn life(fields: &str, presence: &str) -> String {
    let rule = rule(fields);
    let mut alerts = Alerts::default();
    let step = |(number, presence): (u64, char)| {
        let found = [series("a", 1.0)];
        match presence {
            'x' => alerts.evaluate(&rule, minute(number), &found).unwrap(),
            '.' => alerts.evaluate(&rule, minute(number), &[]).unwrap(),
            _ => {}
        }
        match alerts.0.values().next().map(|alert| alert.phase) {
            None => '-',
            Some(AlertPhase::Pending | AlertPhase::PendingAgain { .. }) => 'p',
            Some(AlertPhase::Firing {
                missing_since: None,
                ..
            }) => 'F',
            Some(AlertPhase::Firing { .. }) => 'K',
            Some(AlertPhase::Resolved { .. }) => 'R',
        }
    };
    (0..).zip(presence.chars()).map(step).collect()
}

#[test]
fn an_alert_fires_when_its_series_was_there_for_long_enough() {
    assert_eq!(life("", ".xx"), "-FF");
    assert_eq!(life(r#","for":"2m""#, "xxxx"), "ppFF");
    assert_eq!(life(r#","for":"90s""#, "xxxx"), "ppFF");
    assert_eq!(life(r#","for":"2m""#, "xx.xxx"), "pp-ppF");
}

#[test]
fn an_alert_resolves_when_its_series_goes_and_begins_anew_when_it_comes_back() {
    assert_eq!(life("", "x..x"), "FRRF");
    assert_eq!(life(r#","for":"2m""#, "xxx.xxx"), "ppFRppF");
}

#[test]
fn a_kept_alert_bridges_gaps() {
    let kept = r#","keep_firing_for":"2m""#;
    assert_eq!(life(kept, "x...."), "FKKRR");
    assert_eq!(life(kept, "x.x..."), "FKFKKR");
    assert_eq!(
        life(r#","for":"1m","keep_firing_for":"2m""#, "x.xx.x"),
        "p-pFKF"
    );
}

#[test]
fn an_edited_for_counts_from_the_appearance_of_the_series() {
    let mut alerts = Alerts::default();
    let mut firing = Vec::new();
    for (number, pending_for) in (0..).zip(["1h", "1m", "3m", "3m"]) {
        let rule = rule(&format!(r#","for":"{pending_for}""#));
        let found = [series("a", 1.0)];
        alerts.evaluate(&rule, minute(number), &found).unwrap();
        firing.push(alerts.is_firing());
    }
    assert_eq!(firing, [false, true, false, true]);
}

#[test]
fn a_failed_evaluation_changes_nothing() {
    assert_eq!(life("", "x!!x"), "FFFF");
    assert_eq!(life(r#","for":"3m""#, "x!!x"), "pppF");
}

#[test]
fn a_resolved_alert_is_forgotten_after_a_quarter_of_an_hour() {
    let gone = ".".repeat(17);
    assert_eq!(
        life("", &format!("x{gone}")),
        format!("F{}-", "R".repeat(16))
    );
}

#[test]
fn every_set_of_labels_is_an_alert_of_its_own() {
    let mut alerts = Alerts::default();
    let rule = rule(r#","for":"1m""#);
    let (a, b) = (series("a", 1.0), series("b", 2.0));
    alerts
        .evaluate(&rule, minute(0), std::slice::from_ref(&a))
        .unwrap();
    alerts.evaluate(&rule, minute(1), &[a, b]).unwrap();
    let shown = alerts.active().map(|(labels, alert)| {
        let firing = matches!(alert.phase, AlertPhase::Firing { .. });
        (labels.get("s").unwrap(), firing, alert.value)
    });
    assert_eq!(
        shown.collect::<Vec<_>>(),
        [("a", true, 1.0), ("b", false, 2.0)]
    );
    assert!(alerts.is_firing());
}

#[test]
fn labels_of_the_rule_go_over_those_of_the_series_and_texts_are_filled_in() {
    let fields = r#","labels":{"severity":"page","s":"own {{ $labels.s }}"},"annotations":{"summary":"{{ $labels.s }} has {{ $value }}"}"#;
    let mut alerts = Alerts::default();
    alerts
        .evaluate(&rule(fields), minute(0), &[series("a", 1.5)])
        .unwrap();
    let (labels, alert) = alerts.active().next().unwrap();
    assert_eq!(
        labels.to_string(),
        r#"{alertname="Slow", s="own a", severity="page"}"#
    );
    assert_eq!(alert.annotations["summary"], "a has 1.5");
}

#[test]
fn annotations_tell_the_value_of_the_last_evaluation_that_found_one() {
    let rule = rule(r#","keep_firing_for":"5m","annotations":{"v":"{{ $value }}"}"#);
    let mut alerts = Alerts::default();
    alerts
        .evaluate(&rule, minute(0), &[series("a", 1.0)])
        .unwrap();
    alerts
        .evaluate(&rule, minute(1), &[series("a", 2.0)])
        .unwrap();
    alerts.evaluate(&rule, minute(2), &[]).unwrap();
    let (_, alert) = alerts.active().next().unwrap();
    assert_eq!(alert.annotations["v"], "2");
    assert_eq!(alert.active_at, minute(0));
}

#[test]
fn two_series_that_make_one_alert_are_an_error_and_change_nothing() {
    let mut alerts = Alerts::default();
    let rule = rule(r#","labels":{"s":"same"}"#);
    alerts
        .evaluate(&rule, minute(0), &[series("a", 1.0)])
        .unwrap();
    let before = alerts.clone();
    let both = [series("a", 1.0), series("b", 2.0)];
    let error = alerts.evaluate(&rule, minute(1), &both).unwrap_err();
    assert_eq!(
        error.to_string(),
        r#"the rule returned two series with the same labels: {alertname="Slow", s="same"}"#
    );
    assert_eq!(alerts, before);
}

/// Returns the minute at which each notification of one alert is due, with the end time that it states, in minutes.
fn told(fields: &str, presence: &str) -> Vec<(u64, u64)> {
    let rule = rule(fields);
    let mut alerts = Alerts::default();
    let mut told = Vec::new();
    for (number, presence) in (0..).zip(presence.chars()) {
        let (at, found) = (minute(number), [series("a", 1.0)]);
        let found = if presence == 'x' { &found[..] } else { &[] };
        alerts.evaluate(&rule, at, found).unwrap();
        for notice in alerts.due_notifications("x", at, PACE) {
            told.push((number, notice.ends_at.as_secs() / MINUTE - 1000));
        }
        alerts.mark_sent(at, PACE);
    }
    told
}

#[test]
fn a_firing_alert_is_told_at_once_and_again_before_the_notice_runs_out() {
    assert_eq!(told("", "xxxxx"), [(0, 8), (2, 10), (4, 12)]);
    assert_eq!(told(r#","for":"1m""#, "xxx"), [(1, 9)]);
    assert_eq!(told(r#","for":"9m""#, "xxx"), []);
}

#[test]
fn a_resolved_alert_is_told_at_once_with_its_end_and_again_for_a_while() {
    assert_eq!(told("", "x....."), [(0, 8), (1, 1), (3, 1), (5, 1)]);
    // When the series returns, the new alert is sent, and the end of the old alert is not sent again.
    assert_eq!(told("", "x.x"), [(0, 8), (1, 1), (2, 10)]);
}

#[test]
fn a_notice_that_could_not_be_handed_over_stays_due() {
    let mut alerts = Alerts::default();
    alerts
        .evaluate(&rule(""), minute(0), &[series("a", 1.0)])
        .unwrap();
    assert_eq!(alerts.due_notifications("x", minute(0), PACE).len(), 1);
    assert_eq!(alerts.due_notifications("x", minute(1), PACE).len(), 1);
    alerts.mark_sent(minute(1), PACE);
    assert_eq!(alerts.due_notifications("x", minute(2), PACE), []);
}

#[test]
fn a_rule_that_goes_resolves_what_fires() {
    let mut alerts = Alerts::default();
    alerts
        .evaluate(&rule(""), minute(0), &[series("a", 1.0)])
        .unwrap();
    alerts.mark_sent(minute(0), PACE);
    alerts.resolve_all(minute(1));
    let notices = alerts.due_notifications("x", minute(1), PACE);
    assert_eq!(notices.len(), 1);
    assert_eq!(
        (notices[0].starts_at, notices[0].ends_at),
        (minute(0), minute(1))
    );
    assert_eq!(alerts.active().count(), 0);
}

fn incident(cause: &str, start: u64, services: &str) -> AlertSeries {
    let annotations = [
        ("summary", cause.to_owned()),
        (INCIDENT_START, start.to_string()),
        (crate::INCIDENT_SERVICES, services.to_owned()),
    ];
    AlertSeries {
        annotations: annotations.map(|(key, text)| (key.to_owned(), text)).into(),
        ..series(cause, 1.0)
    }
}

/// Evaluates one result each minute. Returns the label and the summary of each firing alert.
fn firing_incidents(results: &[&[AlertSeries]]) -> Vec<String> {
    let mut alerts = Alerts::default();
    for (number, result) in (0..).zip(results) {
        alerts.evaluate(&rule(""), minute(number), result).unwrap();
    }
    let firing = alerts.0.iter();
    let firing = firing.filter(|(_, it)| matches!(it.phase, AlertPhase::Firing { .. }));
    firing
        .map(|(labels, it)| format!("{} {}", labels.get("s").unwrap(), it.annotations["summary"]))
        .collect()
}

#[test]
fn a_revised_cause_changes_only_the_annotations_of_an_incident() {
    let first = [incident("web", 600, "web")];
    let revised = incident("db", 540, "api, web");
    let firing = firing_incidents(&[&first, std::slice::from_ref(&revised)]);
    assert_eq!(firing, ["web db"]);

    let second = incident("bank", 660, "pay, web");
    let both = firing_incidents(&[
        &first,
        std::slice::from_ref(&revised),
        &[revised.clone(), second],
    ]);
    assert_eq!(both.len(), 2, "{both:?}");
}

#[test]
fn another_incident_gets_its_own_alert() {
    let first = [incident("web", 600, "web")];
    for other in [incident("db", 600, "api"), incident("db", 900, "web")] {
        assert_eq!(firing_incidents(&[&first, &[other]]), ["db db"]);
    }
}

fn record(id: &str, cause: &str) -> AlertSeries {
    let mut series = incident(cause, 600, "web");
    let annotations = [("summary", id), (INCIDENT_ID, id)];
    let annotations = annotations.map(|(key, text)| (key.to_owned(), text.to_owned()));
    series.annotations.extend(annotations);
    series
}

#[test]
fn each_record_keeps_its_alert_whatever_the_causes_of_the_others() {
    let firing = |results: &[&[AlertSeries]]| {
        let mut firing = firing_incidents(results);
        firing.sort();
        firing
    };
    let first = [record("a", "db")];

    let same_cause = [record("b", "db"), record("a", "db")];
    assert_eq!(firing(&[&first, &same_cause]), ["db a", "db b"]);

    let former_cause = [record("b", "db"), record("a", "api")];
    assert_eq!(firing(&[&first, &former_cause]), ["db a", "db b"]);

    let different_causes = [record("a", "db"), record("b", "api")];
    assert_eq!(firing(&[&different_causes, &same_cause]), ["api b", "db a"]);
}

#[test]
fn a_label_that_compares_the_value_follows_it() {
    let severity = "{{ if gt $value 10.0 }}page{{ else }}ticket{{ end }}";
    let rule = rule(&format!(r#","labels":{{"severity":"{severity}"}}"#));
    let mut alerts = Alerts::default();
    for (number, value, expected) in [(0, 1.0, "ticket"), (1, 20.0, "page")] {
        let found = [series("a", value)];
        alerts.evaluate(&rule, minute(number), &found).unwrap();

        let labels = alerts.active().map(|(labels, _)| labels.as_map());
        let severities = Vec::from_iter(labels.map(|labels| labels["severity"].as_str()));
        assert_eq!(severities, [expected]);
    }
}

#[test]
fn a_value_in_a_label_neither_restarts_for_nor_pages_again() {
    let rule = rule(r#","for":"2m","labels":{"first":"{{ $value | humanize }}"}"#);
    let mut alerts = Alerts::default();
    for (number, value) in (0..).zip([1.0, 2.0, 3.0, 4.0]) {
        let found = [series("a", value), series("b", value * 10.0)];
        alerts.evaluate(&rule, minute(number), &found).unwrap();
        assert_eq!(alerts.is_firing(), number >= 2);
    }

    let labels = Vec::from_iter(alerts.0.keys().map(Labels::to_string));
    let expected = [
        r#"{alertname="Slow", first="1", s="a"}"#,
        r#"{alertname="Slow", first="10", s="b"}"#,
    ];
    assert_eq!(labels, expected);
    let values = Vec::from_iter(alerts.active().map(|(_, alert)| alert.value));
    assert_eq!(values, [4.0, 40.0]);
}
