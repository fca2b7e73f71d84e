//! A ruler that continues from another ruler's state.

use super::*;
use crate::snapshot::RuleStateVersion;

impl World {
    /// Sends the changes of this ruler's state to `copy`, serialized as between processes.
    pub(super) fn copy_to(&self, copy: &RuleStateStore) {
        let snapshot = self.board.snapshot(copy.version(), self.clock.now());
        let text = serde_json::to_string(&snapshot).unwrap();
        assert!(copy.apply_snapshot(serde_json::from_str(&text).unwrap()));
    }

    /// Stops this ruler, and starts another with a copy of its state at `seconds`.
    async fn hand_over(&self, seconds: u64) -> Self {
        self.hand_over_with(Settings::default(), seconds).await
    }

    pub(super) async fn hand_over_with(&self, settings: Settings, seconds: u64) -> Self {
        let copy = RuleStateStore::default();
        self.copy_to(&copy);
        self.tasks.stop();
        self.pass_to(seconds).await;
        let (view, told) = (self.view.clone(), self.told.clone());
        Self::over(view, told, settings, self.clock.clone(), copy)
    }
}

#[tokio::test(start_paused = true)]
async fn an_inherited_alert_fires_while_results_are_partial_and_resolves_later() {
    let first = World::start(ALERT, present(0..100));
    first.pass_to(11).await;
    first.told.0.lock().fails = true;
    let mut second = first.hand_over(45).await;
    second.pass_to(46).await;
    assert_eq!(second.told(), [(10, 280)]);
    second.pass_to(99).await;
    second.told.0.lock().fails = false;
    second.pass_to(101).await;
    assert_eq!(second.told(), [(10, 100)]);
}

#[tokio::test(start_paused = true)]
async fn each_sample_is_written_once_and_an_inherited_series_is_ended() {
    for takeover in [22, 35] {
        let mut first = World::start(RECORD, present(0..25));
        first.pass_to(21).await;
        let mut second = first.hand_over(takeover).await;
        second.pass_to(41).await;
        assert_eq!(first.written(), [(10, false), (20, false)]);
        assert_eq!(second.written(), [(30, true)]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_time_without_a_ruler_counts_towards_for() {
    let first = World::start(HELD, present(20..1000));
    first.pass_to(11).await;
    let mut second = first.hand_over(45).await;
    second.pass_to(46).await;
    assert_eq!(second.told(), [(40, 280)]);
}

#[tokio::test(start_paused = true)]
async fn state_that_has_expired_or_lies_in_the_future_is_not_inherited() {
    for (takeover, set_back) in [(4000, 0), (3606, 3600)] {
        let first = World::start(ALERT, present(0..10_000));
        first.pass_to(3605).await;
        first.told.0.lock().fails = true;
        let mut second = first.hand_over(takeover).await;
        second.clock.set_back.store(set_back, Ordering::Relaxed);
        second.pass_to(takeover + 30).await;
        assert_eq!(second.told(), []);
        assert_ne!(second.errors(), [None], "the rule is evaluated");
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_gets_only_changes_and_never_goes_back() {
    let (world, copy) = (
        World::start(ALERT, present(0..1000)),
        RuleStateStore::default(),
    );
    world.pass_to(1).await;
    let old = world
        .board
        .snapshot(RuleStateVersion::default(), world.clock.now());
    world.pass_to(11).await;
    world.copy_to(&copy);
    let changes = || world.board.snapshot(copy.version(), world.clock.now());
    let text = serde_json::to_string(&changes()).unwrap();
    assert!(!text.contains("alertname"), "{text}");
    assert!(copy.apply_snapshot(changes()));
    assert!(
        !RuleStateStore::default().apply_snapshot(changes()),
        "it lacks the group"
    );
    assert!(!copy.apply_snapshot(old));
    world.view.publish(view(&[]));
    world.pass_to(13).await;
    world.copy_to(&copy);
    assert_eq!(
        copy.tenant_groups(&TenantId::for_single_tenant_mode())
            .len(),
        0
    );
}

#[tokio::test(start_paused = true)]
async fn a_ruler_that_was_paused_continues_from_its_stand_in() {
    let paused = World::start(ALERT, present(0..15));
    paused.pass_to(11).await;
    let copy = RuleStateStore::default();
    paused.copy_to(&copy);

    // The stand-in's clock is at second 31, which the paused ruler sees only when it resumes.
    let pause = Duration::from_secs(20);
    let clock = Ticking {
        began: paused.clock.began - pause,
        set_back: Arc::default(),
    };
    let view = paused.view.clone();
    let mut stand_in = World::over(view, paused.told.clone(), Settings::default(), clock, copy);
    stand_in.pass_to(31).await;
    sleep(Duration::from_millis(1)).await;
    assert_eq!(stand_in.told().last(), Some(&(10, 30)));
    stand_in.tasks.stop();
    stand_in.tasks.drain(Duration::from_secs(5)).await;

    paused.tasks.stop();
    tokio::time::advance(2 * pause).await;
    paused.tasks.drain(Duration::from_secs(5)).await;
    stand_in.copy_to(&paused.board);
}
