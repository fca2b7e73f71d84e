use std::sync::Arc;

use takt_follower::{Tenant, TenantState, View};
use takt_model::{Limits, OverridesPatch};

use super::*;

fn tenant(name: &str) -> TenantId {
    TenantId::new(name).unwrap()
}

/// Returns the routing for the tenant `shop`, which is in the cell `home` and has the given overrides.
fn cells(home: &str, overrides: &[(&str, &str)]) -> CellRouter {
    let mut patch = OverridesPatch::default();
    for (name, value) in overrides {
        patch.set(name, value).unwrap();
    }
    let known = Tenant {
        state: TenantState::Active,
        limits: Arc::new(patch.apply_to(&Limits::default())),
        cell: home.to_owned(),
        block_format: takt_model::BlockFormat::Native,
    };
    let view = ViewHandle::new(View {
        tenants: [(tenant("shop"), known)].into_iter().collect(),
        ..View::default()
    });
    let address = CellConfig {
        otlp: "http://127.0.0.1:9".parse().unwrap(),
        query: "http://127.0.0.1:9".parse().unwrap(),
        authorization: None,
        timeout: Duration::from_secs(1),
    };
    let others = ["eu-1", "us-1"].map(|name| (name.to_owned(), address.clone()));
    let settings = Settings {
        name: Some("eu-2".to_owned()),
        others: others.into_iter().collect(),
    };
    CellRouter::new(settings, view, &mut Registry::default()).unwrap()
}

/// Returns the names of the cells that a query for the tenant goes to. The local cell is named `here`.
fn asked(home: &str, overrides: &[(&str, &str)]) -> Result<Vec<String>, &'static str> {
    let cells = cells(home, overrides);
    let places = cells
        .query_targets(&[tenant("shop")])
        .map_err(|reject| reject.reason)?;
    let here = places.local.iter().map(|_| "here".to_owned());
    let elsewhere = places.remote.iter();
    let elsewhere = elsewhere.map(|(cell, _)| cell.name().to_owned());
    Ok(here.chain(elsewhere).collect())
}

#[tokio::test]
async fn each_tenant_is_asked_where_it_is() {
    for (home, also, places) in [
        ("", "none", &["here"][..]),
        ("here", "eu-2", &["here"]),
        ("eu-2", "eu-1", &["here", "eu-1"]),
        ("eu-1", "eu-1", &["eu-1"]),
        ("eu-1", "here", &["here", "eu-1"]),
        ("eu-1", "us-1", &["eu-1", "us-1"]),
    ] {
        let found = asked(home, &[("routing.read_also", also)]);
        assert_eq!(found.unwrap(), places, "{home} and {also}");
    }
    assert_eq!(asked("ap-1", &[]), Err("CELL_UNKNOWN"));
    assert_eq!(
        asked("", &[("routing.read_also", "ap-1")]),
        Err("CELL_UNKNOWN")
    );
}

#[tokio::test]
async fn what_another_cell_sends_stays_and_what_is_off_is_off_for_it_too() {
    let shop = tenant("shop");
    let there = cells("eu-1", &[]);
    let name = |cell: Option<Arc<CellClient>>| cell.map(|cell| cell.name().to_owned());
    assert_eq!(
        name(there.write_target(&shop, false).unwrap()).as_deref(),
        Some("eu-1")
    );
    assert_eq!(name(there.write_target(&shop, true).unwrap()), None);

    let off = cells("eu-1", &[("routing.off", "writes")]);
    let said = off.write_target(&shop, true).unwrap_err();
    assert_eq!((said.reason, said.retry_after), ("ROUTE_OFF", None));
    assert!(
        off.check_category_enabled(&shop, RequestCategory::Search)
            .is_ok()
    );
}

#[tokio::test]
async fn a_cell_that_is_dead_is_named_and_may_be_tried_again() {
    let shop = tenant("shop");
    let cells = cells("eu-1", &[]);
    let cell = cells.write_target(&shop, false).unwrap().unwrap();
    let refused = cell
        .get(&[shop], "/api/echo", &[], "*/*")
        .await
        .unwrap_err();
    assert_eq!(refused.reason, "CELL_UNAVAILABLE");
    assert!(refused.message.contains("`eu-1`"));
    assert!(refused.retry_after.is_some());
}
