//! Rollups answer queries that filter or group by resource attributes, in the coarsest resolution that fits (ADR 114).

use serde_json::Value;
use takt_model::TenantId;
use takt_query::Settings;
use takt_trace::span_groups::mix_bits;

use crate::fixture::{Fixture, Span, span, stripes_of};
use crate::queries::escaped;
use crate::results::range_query;

const SINGLE: &str = TenantId::SINGLE;
const SERVER: i32 = 2;
const PRODUCTION: &str = r#"{ resource.deployment.environment = "production" }"#;
const BY_TEAM: &str = "{ } | count_over_time() by (resource.team)";

/// Returns traces of two spans in 18 minutes of the hour after second 3600. Each has a pod of its own.
fn traffic() -> Vec<Span> {
    let trace = |n: u64| {
        let (slot, variant) = (n % 18, usize::try_from(n / 18 % 4).unwrap());
        let second = 3601 + slot / 3 * 600 + slot % 3 * 120 + n % 59;
        let step = |id, service| {
            let it = span(&format!("{:x}", n + 1), id)
                .of(service)
                .kind(SERVER)
                .at(second, 1 + n % 500);
            it.with_resource(
                "deployment.environment",
                ["production", "staging"][variant % 2],
            )
            .with_resource("team", ["red", "blue"][variant / 2])
            .with_resource("k8s.pod.name", &format!("pod-{}", n % 101))
        };
        [step(1, "web"), step(2, "cart").under(1)]
    };
    (0..18 * 4 * 70).flat_map(trace).collect()
}

/// Returns a fixture with the spans in memory, and one with the spans in a merged block.
async fn live_and_merged() -> [Fixture; 2] {
    let (spans, fixtures) = (
        traffic(),
        [(); 2].map(|()| Fixture::open(Settings::default())),
    );
    for fixture in &fixtures {
        fixture.send(SINGLE, &spans).await;
    }
    fixtures[1].store_live(SINGLE).await;
    fixtures[1]
        .maintenance(SINGLE, stripes_of(4096))
        .merge_all_blocks()
        .await;
    fixtures
}

/// Asserts that both fixtures give the same result. Returns the bytes of the rollups that answered it, or `None` if the query
/// read the block.
async fn rollup_bytes([live, merged]: &[Fixture; 2], path: &str) -> Option<u64> {
    let without_cost = |mut body: Value| {
        let rows = ["series", "services", "groups"]
            .into_iter()
            .find_map(|key| body.get(key));
        assert!(rows.is_some_and(|it| it[0].is_object()), "{path}: {body}");
        body.as_object_mut().unwrap().remove("metrics");
        body
    };
    let process = merged.start_process(Settings::default());
    let found = without_cost(process.get(path).await.json());
    assert_eq!(found, without_cost(live.get(path).await.json()), "{path}");
    let reads = process.reads();
    let bytes = reads
        .iter()
        .filter(|it| it.is_of_partition())
        .map(|it| it.bytes);
    (!reads.iter().any(|it| it.is_of_block())).then(|| bytes.sum())
}

fn stepped(query: &str, step: u32) -> String {
    range_query(
        query,
        &format!("start=3600&end=7200&step={step}&exemplars=1"),
    )
}

#[tokio::test]
async fn longer_steps_read_smaller_rollups() {
    let fixtures = live_and_merged().await;
    let query =
        format!("{PRODUCTION} | quantile_over_time(duration, .9) by (resource.service.name)");
    let mut bytes = Vec::new();
    for step in [60, 600, 3600] {
        bytes.push(
            rollup_bytes(&fixtures, &stepped(&query, step))
                .await
                .unwrap(),
        );
    }
    assert!(
        bytes.is_sorted_by(|finer, coarser| finer > coarser),
        "{bytes:?}"
    );
    assert_eq!(
        rollup_bytes(&fixtures, &stepped(&query, 900)).await,
        Some(bytes[0])
    );
    assert_eq!(rollup_bytes(&fixtures, &stepped(&query, 90)).await, None);
    for fixture in fixtures {
        fixture.close().await;
    }
}

#[tokio::test]
async fn steps_that_divide_a_minute_scan_only_the_stripes_of_that_minute() {
    // Each of 16 stripes covers half a minute, and has too many operations for a rollup of its own.
    let fixture = Fixture::open(Settings::default());
    for stripe in 0..16_u64 {
        let spans = (0..500).map(|n| {
            let id = format!("{:x}", mix_bits(1 + stripe * 500 + n));
            let it = span(&id, 1).named(&format!("operation-{}", n % 40));
            it.at(3601 + stripe * 30 + n % 30, 1 + n)
        });
        fixture.store_spans(SINGLE, &Vec::from_iter(spans)).await;
    }
    let maintenance = fixture.maintenance(SINGLE, stripes_of(500));
    maintenance.merge_all_blocks().await;

    // One process runs all queries, because its cache must tell the results of their jobs apart.
    let process = fixture.start_process(Settings::default());
    let run = async |filter: &str, step: u32| {
        let query = format!("{{ {filter} }} | count_over_time() by (name) with (exemplars=false)");
        let path = range_query(&query, &format!("start=3000&end=4800&step={step}"));
        let body = process.get(&path).await.json();
        assert_eq!(body["series"].as_array().unwrap().len(), 40);
        let jobs = body["metrics"]["completedJobs"].as_u64().unwrap();
        (body["series"].clone(), jobs)
    };
    // The steps end at the seconds 3750 and 4050, and at 3800 and 4000.
    for (step, expected_jobs) in [(150, 1 + 2 + 2), (200, 1 + 3 + 2)] {
        let (series, jobs) = run("", step).await;
        let (scanned, scan_jobs) = run("duration < 1000h", step).await;
        assert_eq!(series, scanned, "step {step}");
        assert_eq!((jobs, scan_jobs), (expected_jobs, 16), "step {step}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_service_report_with_a_filter_on_the_environment_reads_no_spans() {
    let fixtures = live_and_merged().await;
    let pod = r#"{ resource.k8s.pod.name = "pod-1" }"#;
    for (filter, range, has_rollup) in [
        (PRODUCTION, "start=3600&end=7200&points=6", true),
        (
            PRODUCTION,
            "start=4920&end=6180&points=7&service=cart",
            true,
        ),
        // The range ends after the last span, but within the last cell of the coarser rollups.
        (PRODUCTION, "start=3600&end=6960", true),
        (pod, "start=3600&end=7200", false),
    ] {
        let path = format!("/api/services?{range}&q={}", escaped(filter));
        assert_eq!(
            rollup_bytes(&fixtures, &path).await.is_some(),
            has_rollup,
            "{path}"
        );
    }
    for fixture in fixtures {
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_tenant_with_too_many_operations_for_rollups_gets_its_reports_without_a_scan() {
    // Each of 1,000 operations has only two spans, so no resolution is small enough.
    let trace = |n: u64| {
        let step = |id, service| {
            span(&format!("{:x}", n + 1), id)
                .of(service)
                .named(&format!("operation-{}", n % 500))
                .kind(SERVER)
                .at(3601 + n % 7 * 60, 1 + n % 3)
                .with_resource("deployment.environment", "production")
        };
        let mut child = step(2, "cart").under(1);
        if n.is_multiple_of(250) {
            child = child.failed("out of stock");
        }
        [step(1, "web"), child]
    };
    let spans = Vec::from_iter((0..1000).flat_map(trace));
    let fixtures = [(); 2].map(|()| Fixture::open(Settings::default()));
    for fixture in &fixtures {
        fixture.send(SINGLE, &spans).await;
    }
    fixtures[1].store_live(SINGLE).await;
    let maintenance = fixtures[1].maintenance(SINGLE, stripes_of(4096));
    maintenance.index_each_block().await;

    for (path, has_summary) in [
        ("/api/services?start=3780&end=4020&points=2", true),
        (
            "/api/services?start=3600&end=3900&environment=production",
            true,
        ),
        ("/api/errors?start=3660&end=4020", true),
        ("/api/services?start=3600&end=4020&service=cart", false),
    ] {
        let bytes = rollup_bytes(&fixtures, path).await;
        assert_eq!(bytes.is_some(), has_summary, "{path}");
    }
    for fixture in fixtures {
        fixture.close().await;
    }
}

#[tokio::test]
async fn the_attributes_that_a_tenant_adds_reach_old_blocks_unless_they_have_too_many_values() {
    let fixtures = live_and_merged().await;
    assert_eq!(rollup_bytes(&fixtures, &stepped(BY_TEAM, 60)).await, None);

    fixtures[1].limit("compaction.rollup_attributes", "resource.k8s.pod.name,team");
    let maintenance = fixtures[1].maintenance(SINGLE, stripes_of(4096));
    let blocks = maintenance.blocks().await.metas.clone();
    maintenance.run_due_steps().await;
    assert_eq!(
        maintenance.blocks().await.metas,
        blocks,
        "no block is rewritten"
    );

    assert!(
        rollup_bytes(&fixtures, &stepped(BY_TEAM, 60))
            .await
            .is_some()
    );
    let by_pod = "{ } | count_over_time() by (resource.k8s.pod.name)";
    assert_eq!(rollup_bytes(&fixtures, &stepped(by_pod, 60)).await, None);
    for fixture in fixtures {
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_filter_reads_only_its_part_of_a_large_rollup() {
    // Random durations and sample weights make the cells large.
    let spans = (0..93_600_u64).map(|n| {
        let (cell, random) = (n / 26, mix_bits(n));
        let it = span(&format!("{random:x}"), 1).of(&format!("service-{}", cell % 60));
        let it = it.state(&format!(
            "ot=th:{:x}",
            0x10_0000 + (random >> 8) % 0xe0_0000
        ));
        it.at(3601 + cell / 60 * 60, 1 << (random % 20))
    });
    let fixture = Fixture::open(Settings::default());
    fixture.send(SINGLE, &Vec::from_iter(spans)).await;
    fixture.store_live(SINGLE).await;
    fixture
        .maintenance(SINGLE, stripes_of(1 << 16))
        .merge_all_blocks()
        .await;

    // One process runs all queries, because its cache must tell a rollup from the head of that rollup.
    let process = fixture.start_process(Settings::default());
    let run = async |filter: &str| {
        let query =
            format!("{{ {filter} }} | histogram_over_time(duration) with (exemplars=false)");
        let body = process
            .get(&range_query(&query, "start=3600&end=7200&step=60"))
            .await
            .json();
        let bytes: u64 = body["metrics"]["inspectedBytes"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap();
        (body["series"].clone(), bytes)
    };
    let one = r#"resource.service.name = "service-7""#;
    let (selected, all) = (run(one).await, run("").await);
    assert!(!process.reads().iter().any(|it| it.is_of_block()));
    assert!(3 * selected.1 < all.1, "{} of {} bytes", selected.1, all.1);
    assert_eq!(
        selected.0,
        run(&format!("{one} && duration < 1000h")).await.0
    );
    assert_eq!(all.0, run("duration < 1000h").await.0);
    fixture.close().await;
}
