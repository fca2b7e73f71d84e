//! The warning about rules that cannot be evaluated.

use super::*;

/// A rule whose window is longer than a metrics query may be.
const FAILING: &str =
    r#"[{"name":"g","interval":"10s","query_window":"25h","rules":[{"alert":"A","expr":"x"}]}]"#;

fn view_with_rules_of_shop(rules: &str) -> View {
    view(&[
        ("bank", ALERT, TenantState::Active),
        ("shop", rules, TenantState::Active),
    ])
}

/// Runs a ruler until it has reported the failing rule of the tenant `shop`.
async fn start_failing() -> World {
    let settings = Settings {
        multitenancy: true,
        ..Settings::default()
    };
    let world = World::with(view_with_rules_of_shop(FAILING), Told::default(), settings);
    world.pass_to(9).await;
    assert_eq!(world.problems.local_problems(), []);

    world.pass_to(13).await;
    assert_eq!(world.problems.local_problems().len(), 1);
    world
}

#[tokio::test(start_paused = true)]
async fn a_failing_rule_is_a_warning_that_names_its_tenant_only_in_the_detail() {
    let world = start_failing().await;
    let problem = world.problems.local_problems().remove(0);
    assert!(!problem.is_critical);
    assert!(!problem.summary.contains("shop"), "{problem:?}");
    assert!(problem.detail.contains("`shop`"), "{problem:?}");
    assert!(!problem.detail.contains("bank"), "{problem:?}");
}

#[tokio::test(start_paused = true)]
async fn the_warning_ends_when_the_rule_recovers_or_is_deleted() {
    for rules in [ALERT, "[]"] {
        let world = start_failing().await;
        world.view.publish(view_with_rules_of_shop(rules));
        world.pass_to(23).await;
        assert_eq!(world.problems.local_problems(), [], "{rules}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_warning_ends_when_the_ruler_stops() {
    let world = start_failing().await;
    world.tasks.stop();
    assert_eq!(world.tasks.drain(Duration::from_secs(5)).await, [""; 0]);
    assert_eq!(world.problems.local_problems(), []);
}

#[tokio::test(start_paused = true)]
async fn a_failed_delivery_is_not_a_failing_rule() {
    let world = World::start(ALERT, present(0..1000));
    world.pass_to(11).await;
    world.notices.time_out_next_request();
    world.pass_to(23).await;
    assert_ne!(world.errors(), [None]);
    assert_eq!(world.problems.local_problems(), []);
}
