use std::sync::Arc;
use std::time::Duration;

use takt_follower::View;
use takt_kit::ManualClock;
use takt_lifecycle::{Erasure, Holder as _, Retention, Sweep};
use takt_model::{RuleGroups, TenantId, UnixNano};

use crate::deliver::{Outbox, ReceiverKind};
use crate::{
    EvaluationTimes, InstantSample, Metrics, ResendPolicy, RuleGroupState, RuleStateStore,
    SavedRuleState, Settings,
};

const NOW: UnixNano = UnixNano::from_secs(1_800_000_000);
const MINUTE: Duration = Duration::from_secs(60);
const RULES: &str = r#"[{"name": "g", "rules": [
    {"alert": "ByUser", "expr": "{ } | rate() by (span.user)", "labels": {"team": "ada"}},
    {"record": "by_user", "expr": "{ } | rate() by (span.user)"},
    {"alert": "ByCity", "expr": "{ } | rate() by (span.city)"},
    {"alert": "Total", "expr": "{ } | rate()"}
]}]"#;

/// A ruler whose rules have fired, with one resolution for each user in its outbox.
struct World {
    state: SavedRuleState,
    outbox: Outbox,
    dir: tempfile::TempDir,
}

fn tenant() -> TenantId {
    TenantId::for_single_tenant_mode()
}

fn samples(field: &str, values: &[&str]) -> Vec<InstantSample> {
    let sample = |value: &&str| InstantSample {
        labels: vec![(field.to_owned(), (*value).to_owned())],
        value: 1.0,
        annotations: [].into(),
    };
    values.iter().map(sample).collect()
}

impl World {
    fn new() -> Self {
        let definitions: RuleGroups = RULES.parse().unwrap();
        let mut group = RuleGroupState::new(Arc::clone(&definitions[0]));
        let users = samples("span.user", &["eve", "bob"]);
        let results = [
            &users,
            &users,
            &samples("span.city", &["eve"]),
            &samples("", &[""]),
        ];
        let tick = EvaluationTimes {
            at: NOW,
            window_end: NOW,
        };
        for (index, result) in results.into_iter().enumerate() {
            group.apply_query_result(index, tick, result).unwrap();
        }

        let at_once = ResendPolicy {
            resend_after: Duration::ZERO,
            valid_for: Duration::ZERO,
        };
        let mut resolutions = group.clone().close(NOW, at_once);
        resolutions.retain(|it| it.labels.get("span_user").is_some());
        let (kind, metrics) = (ReceiverKind::Alertmanager, Metrics::default());
        let outbox = Outbox::new("a", kind, &Settings::default(), &metrics.queues);
        outbox.push(&tenant(), &resolutions).unwrap();

        let store = RuleStateStore::default();
        store.activate_local_ruler(NOW, |_, _, _| true);
        store.put((tenant(), "g".to_owned()), group, definitions, MINUTE);
        store.attach_outboxes(std::slice::from_ref(&outbox), NOW);

        let dir = tempfile::tempdir().unwrap();
        let clock = Arc::new(ManualClock::new(NOW));
        let state = SavedRuleState::new(store, dir.path().join("ruler.json"), clock);
        state.save().unwrap();
        Self { state, outbox, dir }
    }

    /// Counts a text in the saved state.
    fn count(&self, text: &str) -> usize {
        let saved = std::fs::read_to_string(self.dir.path().join("ruler.json"));
        saved.unwrap().matches(text).count()
    }

    async fn erase(&self, erasure: Erasure) {
        self.state
            .erase(&tenant(), &Arc::new(erasure))
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_redaction_removes_a_value_only_from_the_labels_of_its_attribute() {
    let world = World::new();
    assert_eq!(world.count(r#""span_user":"eve""#), 3);

    let query = r#"{ span.user = "eve" || span.user = "ada" }"#;
    world.erase(Erasure::new(query, [].into(), None)).await;

    assert_eq!(world.count(r#""span_user":"eve""#), 0);
    assert_eq!(world.count(r#""span_user":"bob""#), 3);
    assert_eq!(world.count(r#""span_city":"eve""#), 1);
    assert_eq!(world.outbox.resolutions().len(), 1);
}

#[tokio::test]
async fn a_missed_redaction_leaves_only_the_alerts_without_labels_from_spans() {
    let world = World::new();

    world.erase(Erasure::everything()).await;

    assert_eq!(world.count(r#""eve""#) + world.count(r#""bob""#), 0);
    assert_eq!(world.count(r#""alertname":"Total""#), 1);
}

#[tokio::test]
async fn the_labels_of_a_rule_that_is_no_longer_evaluated_expire() {
    let world = World::new();
    for (days, count) in [(13, 4), (15, 0)] {
        let sweep = Sweep {
            now: NOW.plus(Duration::from_hours(24 * days)),
            ..Sweep::default()
        };
        let retention = Retention::new(sweep, Arc::new(View::default()));
        world.state.expire(&retention).await.unwrap();
        assert_eq!(world.count(r#""eve""#), count);
    }
    assert_eq!(world.count(r#""alertname":"Total""#), 1);
}
