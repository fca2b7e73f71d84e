//! Label policies in rankings of differences.

use takt_model::TenantId;
use takt_query::Settings;

use super::cases::{RED, seeing};
use crate::differences::{ERRORS, conditions, path};
use crate::fixture::{Fixture, ask_of, span};

#[tokio::test]
async fn differences_come_only_from_visible_spans() {
    let fixture = Fixture::open(Settings::default());
    // Enough blocks for a sample, whose size would tell how many spans are hidden.
    for block in 0..20 {
        let of = |number: u64| {
            let service = if number < 10 { "red" } else { "blue" };
            let one = span(&format!("{:x}", 1 + block * 30 + number), 1);
            let one = one.of(service).at(100 + block, 5);
            match number.is_multiple_of(2) {
                true => one.failed("").with("cause", service),
                false => one.with("cause", "none"),
            }
        };
        let spans = Vec::from_iter((0..30).map(of));
        fixture.store_spans(TenantId::SINGLE, &spans).await;
    }
    let path = path(ERRORS, "sampleSpans=1");
    let all = fixture.get(&path).await.json();
    assert_eq!(conditions(&all)[0], r#"span.cause = "blue""#);
    assert_eq!(all["sample"]["totalSpans"], 600);

    let visible = ask_of(&seeing(&fixture, &[RED], &[]), &path).await.json();
    assert_eq!(conditions(&visible), [r#"span.cause = "red""#]);
    assert_eq!(visible["selectionSpans"], 100.0);
    assert_eq!(visible["baselineSpans"], 100.0);
    assert!(visible.get("sample").is_none(), "{visible}");
    fixture.close().await;
}

#[tokio::test]
async fn a_hidden_root_span_adds_no_differences() {
    let fixture = Fixture::open(Settings::default());
    let trace = |number: u64| {
        let id = format!("{number:x}");
        let root = span(&id, 1).of("blue").at(100, 5);
        let leaf = span(&id, 2).under(1).of("red").at(100, 2);
        match number.is_multiple_of(2) {
            true => [root.with("plan", "secret"), leaf.failed("")],
            false => [root, leaf],
        }
    };
    let spans = Vec::from_iter((1..=200).flat_map(trace));
    fixture.store_spans(TenantId::SINGLE, &spans).await;
    let path = path(ERRORS, "");
    let all = fixture.get(&path).await.json();
    assert!(all.to_string().contains("root.span.plan"), "{all}");

    let visible = ask_of(&seeing(&fixture, &[RED], &[]), &path).await.json();
    assert_eq!(visible["selectionSpans"], 100.0);
    assert!(conditions(&visible).is_empty(), "{visible}");
    fixture.close().await;
}
