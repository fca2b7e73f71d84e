//! Rules of a sampled tenant, which wait for the samplers' progress.

use super::*;

impl Told {
    fn set_sampling_delay(&self, seconds: u64) {
        self.0.lock().sampling_delay = Some(Duration::from_secs(seconds));
    }

    fn set_sampler_stalled(&self, is_stalled: bool) {
        self.0.lock().is_sampler_stalled = is_stalled;
    }
}

/// Starts a ruler whose query finds a series in the seconds `found`.
fn start_sampled(rules: &str, found: Range<u64>, delay_seconds: u64) -> World {
    let told = present(found);
    told.set_sampling_delay(delay_seconds);
    World::start(rules, told)
}

#[tokio::test(start_paused = true)]
async fn an_idle_sampler_delays_no_evaluation() {
    let world = start_sampled(ALERT, 0..0, 0);
    world.pass_to(20).await;
    assert_eq!(world.asked(), [10, 20]);
}

#[tokio::test(start_paused = true)]
async fn a_delay_of_several_intervals_postpones_evaluations_and_skips_none() {
    let world = start_sampled(ALERT, 0..0, 35);
    world.pass_to(44).await;
    assert_eq!(world.asked(), [0; 0]);
    world.pass_to(69).await;
    assert_eq!(world.asked(), [10, 20, 30]);

    // The held traces are decided, so the samplers' progress jumps.
    world.told.set_sampling_delay(0);
    world.pass_to(79).await;
    assert_eq!(world.asked(), [40, 50, 60, 70]);
    assert_eq!(world.errors(), [None]);
    assert_eq!(world.metrics.missed.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_sampler_shows_as_a_failure_and_its_windows_are_evaluated_afterwards() {
    let mut world = start_sampled(RECORD, 0..35, 0);
    world.pass_to(11).await;
    world.told.set_sampler_stalled(true);
    world.pass_to(41).await;
    assert_eq!(world.written(), [(10, false)]);
    let error = world.errors().remove(0).unwrap();
    assert!(error.starts_with("waiting for tail sampling"), "{error}");
    assert_eq!(world.problems.local_problems().len(), 1);

    world.told.set_sampler_stalled(false);
    world.pass_to(49).await;
    assert_eq!(world.written(), [(20, false), (30, false), (40, true)]);
    assert_eq!(world.errors(), [None]);
    assert_eq!(world.problems.local_problems(), []);
}

#[tokio::test(start_paused = true)]
async fn a_sampler_that_starts_after_the_ruler_is_no_failure() {
    let world = start_sampled(ALERT, 0..0, 0);
    world.told.set_sampler_stalled(true);
    world.pass_to(21).await;
    assert_eq!(world.errors(), [None]);
    assert_eq!(world.problems.local_problems(), []);

    world.told.set_sampler_stalled(false);
    world.pass_to(29).await;
    assert_eq!(world.asked(), [10, 20]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_keeps_firing_through_a_long_stall_whose_oldest_windows_are_skipped() {
    let mut world = start_sampled(ALERT, 0..15, 0);
    world.pass_to(11).await;
    world.told.set_sampler_stalled(true);
    world.pass_to(1001).await;
    assert_eq!(world.asked(), [10]);
    let (began, valid_until) = world.told().pop().unwrap();
    assert!(began == 10 && valid_until > 1001, "{began} {valid_until}");

    world.told.set_sampler_stalled(false);
    world.pass_to(1009).await;
    assert_eq!(world.asked(), Vec::from_iter((100..=1000).step_by(10)));
    assert_eq!(world.metrics.missed.get(), 8);
}

#[tokio::test(start_paused = true)]
async fn a_new_ruler_evaluates_the_windows_for_which_the_previous_one_was_waiting() {
    let first = start_sampled(ALERT, 0..0, 35);
    first.pass_to(49).await;
    assert_eq!(first.asked(), [10]);

    let second = first.hand_over_with(Settings::default(), 51).await;
    second.pass_to(79).await;
    assert_eq!(second.asked(), [20, 30, 40]);
}

#[tokio::test(start_paused = true)]
async fn a_group_can_be_deleted_while_it_waits() {
    let world = start_sampled(ALERT, 0..0, 600);
    world.pass_to(11).await;
    let no_rules = view(&[("single-tenant", "[]", TenantState::Active)]);
    world.view.publish(no_rules);
    world.pass_to(19).await;
    assert_eq!(world.metrics.groups.get(), 0);
}
