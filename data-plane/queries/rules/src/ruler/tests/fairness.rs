//! Tenants with more rules than the ruler can evaluate in time.

use super::*;

const LIGHT: &str = r#"[{"name":"g","interval":"2s","rules":[{"alert":"A","expr":"light"}]}]"#;

/// Returns 100 groups of ten rules, each of which also replays the last hour.
fn heavy_rules() -> String {
    let rule = |number| format!(r#"{{"alert":"A{number}","expr":"heavy","for":"1h"}}"#);
    let rules = Vec::from_iter((0..10).map(rule)).join(",");
    let group = |number| format!(r#"{{"name":"{number}","interval":"1s","rules":[{rules}]}}"#);
    format!("[{}]", Vec::from_iter((0..100).map(group)).join(","))
}

/// Starts a ruler whose queries take one second, with one light tenant and `heavy_tenants` others.
fn start(heavy_tenants: usize) -> World {
    let heavy = heavy_rules();
    let names = Vec::from_iter((0..heavy_tenants).map(|number| format!("heavy-{number}")));
    let mut tenants = vec![("light", LIGHT, TenantState::Active)];
    for name in &names {
        tenants.push((name.as_str(), heavy.as_str(), TenantState::Active));
    }

    let told = Told::default();
    told.0.lock().takes = Duration::from_secs(1);
    let settings = Settings {
        multitenancy: true,
        ..Settings::default()
    };
    World::with(view(&tenants), told, settings)
}

/// Returns the evaluation times of the queries `expr` since the last call.
fn take_evaluations(world: &World, expr: &str) -> Vec<u64> {
    let mut asked = std::mem::take(&mut world.told.0.lock().asked);
    asked.retain(|(_, query, _)| query == expr);
    asked.into_iter().map(|(_, _, end)| end).collect()
}

#[tokio::test(start_paused = true)]
async fn a_heavy_tenant_delays_no_other() {
    let world = start(1);
    world.pass_to(41).await;
    assert_eq!(
        take_evaluations(&world, "light"),
        Vec::from_iter((2..=40).step_by(2))
    );
    assert_eq!(world.told.0.lock().at_once, 5);
}

#[tokio::test(start_paused = true)]
async fn more_heavy_tenants_than_permits_take_turns_with_a_light_one() {
    let world = start(15);
    world.pass_to(41).await;
    let evaluations = take_evaluations(&world, "light");
    assert!(evaluations.len() >= 13, "{evaluations:?}");
    assert_eq!(world.told.0.lock().at_once, 8);
}

#[tokio::test(start_paused = true)]
async fn each_process_has_permits_of_its_own() {
    let world = start(3);
    let processes = [("heavy-0", "a"), ("heavy-1", "b"), ("heavy-2", "b")];
    let processes = processes.map(|(tenant, address)| (tenant.to_owned(), address.into()));
    world.told.0.lock().processes = processes.into();
    world.pass_to(41).await;
    assert_eq!(take_evaluations(&world, "light").len(), 20);

    // Four queries in each of `a` and `b`, and the light one here. In `b`, the tenant that starts
    // second may borrow a permit.
    let at_once = world.told.0.lock().at_once;
    assert!((9..=10).contains(&at_once), "{at_once}");
}

#[tokio::test(start_paused = true)]
async fn waiting_rules_that_are_deleted_run_no_query() {
    let rules = heavy_rules().replace(r#","for":"1h""#, "");
    let world = World::start(&rules, Told::default());
    world.told.0.lock().takes = Duration::from_secs(1);
    world.pass_to(5).await;
    assert_eq!(take_evaluations(&world, "heavy").len(), 20);

    world.view.publish(view(&[]));
    world.pass_to(8).await;
    assert_eq!(take_evaluations(&world, "heavy"), [0; 0]);
    assert_eq!(world.metrics.groups.get(), 0);
}
