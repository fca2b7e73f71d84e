//! Queries on single spans read a stripe through its scan index: they give the results of live spans, and read few bytes.

use serde_json::Value;
use takt_model::TenantId;
use takt_query::Settings;
use takt_trace::span_groups::mix_bits;

use crate::fixture::{Asked, Fixture, Span, span};
use crate::results::{instant_query, partial_reason, range_query, search, trace_ids};

const START: u64 = 240 * 3600;
const RANGE: &str = "start=864000&end=867600";
/// Enough for three pages.
const TRACES: u64 = 1200;
const SPANS_PER_TRACE: u8 = 8;

fn spans() -> Vec<Span> {
    let of_trace = |trace: u64| {
        (1..=SPANS_PER_TRACE).map(move |id| {
            let random = mix_bits(trace << 8 | u64::from(id));
            let it = span(&format!("{:x}", mix_bits(trace + 1)), id)
                .of(["web", "cart"][usize::from(id % 2)]);
            let it = it
                .at(START + 3 * trace, 1 + random % 5000)
                .with("route", format!("/{}", trace % 5).as_str());
            let it = if id > 1 { it.under(1) } else { it };
            if random.is_multiple_of(97) {
                it.failed("declined")
            } else {
                it
            }
        })
    };
    (0..TRACES).flat_map(of_trace).collect()
}

/// Runs the first query of a new process, and also returns the bytes that it read from blocks.
async fn first_query(fixture: &Fixture, path: &str) -> (Asked, u64) {
    let process = fixture.start_process(Settings::default());
    let response = Box::pin(process.get(path)).await;
    assert_eq!(response.status, 200, "{path}: {}", response.text());
    let reads = process.reads();
    (
        response,
        reads
            .iter()
            .filter(|it| it.is_of_block())
            .map(|it| it.bytes)
            .sum(),
    )
}

#[tokio::test]
async fn a_scan_gives_the_results_of_live_spans_without_opening_the_stripe() {
    let [live, stored] = [(); 2].map(|()| Fixture::open(Settings::default()));
    live.send(TenantId::SINGLE, &spans()).await;
    stored.store_spans(TenantId::SINGLE, &spans()).await;
    let meta = stored.metas(TenantId::SINGLE).await[0]
        .only_stripe()
        .unwrap();
    let index_bytes = meta.takt.stripe.as_ref().unwrap().index.length;

    for query in [
        "{ status = error } | count_over_time() by (resource.service.name)",
        r#"{ span.route = "/1" } | quantile_over_time(duration, .5, .99) by (resource.service.name)"#,
        "{ duration > 4s } | avg_over_time(duration) by (span.route)",
        "{ status = error } | rate() by (trace:id)",
        "{ status = error } | max_over_time(parent.duration)",
        r#"{ span.absent = nil && span.route =~ "/[12]" && resource.service.name = "web" } | rate() by (status)"#,
        r#"({ span.route = "/1" && status = error } | rate()) / ({ span.route = "/1" } | rate())"#,
    ] {
        // The spans start on whole seconds, so some are exactly at the ends of steps.
        let steps =
            ["3s", "1500ms", "60s"].map(|step| range_query(query, &format!("{RANGE}&step={step}")));
        for path in steps
            .into_iter()
            .chain([instant_query(query, "start=864003&end=864300")])
        {
            let (found, expected) = (first_query(&stored, &path).await.0, live.get(&path).await);
            assert_eq!(partial_reason(&found), None, "{path}");
            assert!(
                matches!(&expected.json()["series"], Value::Array(all) if !all.is_empty()),
                "{path}"
            );
            assert_eq!(found.json()["series"], expected.json()["series"], "{path}");
        }
    }

    for query in [
        "{ }",
        r#"{ status = error && span.route != "/1" }"#,
        r#"{ resource.service.name = "cart" && duration > 4900ms } | select(span.route)"#,
        r#"{ status = error || span.route = "/3" } | order by duration desc"#,
    ] {
        let path = search(query, &format!("&{RANGE}"));
        let (found, _) = first_query(&stored, &path).await;
        assert_eq!(trace_ids(&found).len(), 20, "{query}");
        assert_eq!(
            found.json()["traces"],
            live.get(&path).await.json()["traces"],
            "{query}"
        );
    }

    let count = "{ status = error } | rate() by (span.route) with (exemplars=false)";
    let (_, bytes) = first_query(&stored, &range_query(count, &format!("{RANGE}&step=60s"))).await;
    assert!(
        (1..index_bytes / 2).contains(&bytes),
        "{bytes} of {index_bytes}"
    );
    for (query, bytes) in [
        (r#"{ span.route =~ ".*none.*" }"#, 1..index_bytes / 2),
        ("{ duration > 6s }", 0..1),
    ] {
        let (found, read) = first_query(&stored, &search(query, &format!("&{RANGE}"))).await;
        assert!(
            trace_ids(&found).is_empty() && bytes.contains(&read),
            "{query}: {read}"
        );
    }

    // Without a usable scan index, the query opens the stripe.
    let path = stored.object_path(&format!("{}/index", meta.block));
    let mut index = std::fs::read(&path).unwrap();
    index[usize::try_from(meta.takt.stripe.unwrap().scan.unwrap().offset).unwrap()] ^= 1;
    std::fs::write(path, index).unwrap();
    let count = range_query(count, &format!("{RANGE}&step=60s"));
    let (found, bytes) = first_query(&stored, &count).await;
    assert!(
        partial_reason(&found).is_none() && bytes > index_bytes,
        "{bytes}"
    );
    assert_eq!(
        found.json()["series"],
        live.get(&count).await.json()["series"]
    );
    live.close().await;
    stored.close().await;
}
