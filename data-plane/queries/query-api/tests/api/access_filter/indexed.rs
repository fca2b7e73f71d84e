//! Label policies on striped and indexed blocks.

use std::ops::Range;
use std::time::Duration;

use takt_model::TenantId;
use takt_policy::access_filter::{Redaction, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::Settings;
use tokio::time::Instant;

use super::cases::{RED, seeing};
use super::{Random, differences, escaped, for_caller};
use crate::fixture::{Fixture, Span, Where, ask_of, pages_of, span, stripes_of};
use crate::results::{instant_query, range_query, search};

/// Enough random worlds to have two tenants, sampling and other queriers in each layout.
const WORLDS: u64 = 10;
/// The part of [`WORLDS`] that `make test` checks.
const QUICK_WORLDS: u64 = 2;

/// How the stored traces of a world are divided into blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// One new block without a partition.
    Plain,
    /// An indexed block for each trace.
    Indexed,
    /// One block with a stripe for each trace.
    Striped,
}

impl Layout {
    /// Chooses which traces are stored. Only a plain world can be entirely live.
    pub(super) fn place(self, random: &mut Random) -> Where {
        match random.below(3) {
            0 if self == Self::Plain => Where::Live,
            0 | 1 => Where::Blocks,
            _ => Where::HalfAndHalf,
        }
    }

    pub(super) async fn store(self, fixture: &Fixture, tenant: &str, traces: &[Vec<Span>]) {
        let maintenance = fixture.maintenance(tenant, stripes_of(1));
        match self {
            Self::Plain => fixture.fill_for(tenant, traces, Where::Blocks).await,
            Self::Indexed => {
                for trace in traces.chunks(1) {
                    fixture.fill_for(tenant, trace, Where::Blocks).await;
                    maintenance.index_each_block().await;
                    maintenance.run_due_steps().await;
                }
            }
            Self::Striped => {
                fixture.fill_for(tenant, traces, Where::Blocks).await;
                maintenance.merge_all_blocks().await;
            }
        }
    }
}

#[tokio::test]
async fn striped_and_indexed_blocks_reveal_no_hidden_span() {
    check_worlds(0..QUICK_WORLDS).await;
}

#[tokio::test]
#[ignore = "takes long; run by `make test-all`"]
async fn striped_and_indexed_blocks_reveal_no_hidden_span_in_more_worlds() {
    check_worlds(QUICK_WORLDS..WORLDS).await;
}

async fn check_worlds(worlds: Range<u64>) {
    for world in worlds {
        let layout = match world % 2 {
            0 => Layout::Striped,
            _ => Layout::Indexed,
        };
        let found = Box::pin(differences(world, layout)).await;
        let first = &found.wrong[..found.wrong.len().min(5)];
        assert!(first.is_empty(), "{layout:?}:\n{}", first.join("\n"));
        assert!(found.answered * 2 > found.asked, "world {world}");
    }
}

/// Returns the bytes of blocks that a new process reads for a search that finds a trace. A
/// restricted caller sees only the service `red`.
async fn bytes_read(fixture: &Fixture, is_restricted: bool, path: &str) -> u64 {
    let process = fixture.start_process(Settings::default());
    let rule = VisibilityRule {
        allow: vec![Selector::parse(RED).unwrap()],
        deny: Vec::new(),
    };
    let router = match is_restricted {
        true => for_caller(&process.executor, vec![rule], Redaction::default()),
        false => pages_of(&process.executor),
    };
    let response = Box::pin(ask_of(&router, path)).await;
    assert!(response.text().contains("traceID"), "{}", response.text());
    let reads = process.reads();
    let of_blocks = reads.iter().filter(|it| it.is_of_block());
    of_blocks.map(|it| it.bytes).sum()
}

#[tokio::test]
async fn a_restricted_search_for_a_rare_value_reads_about_as_much_as_an_unrestricted_one() {
    let traces = Vec::from_iter((1..=16).map(|number: u8| {
        let id = number.to_string();
        let visible = span(&id, 2).under(1).of("red").at(100, 5);
        vec![
            span(&id, 1).of("blue").at(100, 9),
            visible.with("request", &*format!("r-{number}")),
        ]
    }));
    let fixture = Fixture::open(Settings::default());
    Box::pin(Layout::Indexed.store(&fixture, TenantId::SINGLE, &traces)).await;

    let rare = search(r#"{ span.request = "r-7" }"#, "");
    let unrestricted = bytes_read(&fixture, false, &rare).await;
    let restricted = bytes_read(&fixture, true, &rare).await;
    assert!(
        restricted <= 3 * unrestricted,
        "{restricted} {unrestricted}"
    );

    let everything = bytes_read(&fixture, true, &search("{ }", "")).await;
    assert!(4 * restricted < everything, "{restricted} {everything}");
    fixture.close().await;
}

#[tokio::test]
async fn a_restricted_query_for_a_hidden_value_ends_like_one_for_an_absent_value() {
    // Trace 2 has a hidden child, and trace 3 is entirely hidden.
    let of = |trace, id, service| span(trace, id).of(service).at(100, 5);
    let traces = [
        vec![of("1", 1, "red").with("card", "visible")],
        vec![
            of("2", 1, "red"),
            of("2", 2, "blue").under(1).with("card", "of-child"),
        ],
        vec![of("3", 1, "blue").with("card", "of-trace")],
    ];
    let paths = |value: &str| {
        let filter = format!(r#"{{ span.card = "{value}" }}"#);
        let count = format!("{filter} | count_over_time()");
        [
            search(&filter, ""),
            search(&format!(r#"{{ anyAttribute = "{value}" }}"#), ""),
            range_query(&count, "start=60&end=600&step=60"),
            instant_query(&format!("{{ }} > {count}"), "start=60&end=600"),
        ]
    };
    let step = Duration::from_secs(5);
    let mut settings = Settings::default();
    settings.trace_by_id.not_found_after = step;

    for layout in [Layout::Indexed, Layout::Striped] {
        let fixture = Fixture::open(settings.clone());
        Box::pin(layout.store(&fixture, TenantId::SINGLE, &traces)).await;
        let caller = seeing(&fixture, &[RED], &[]);
        tokio::time::pause();
        let ask = async |path: &str| {
            let began = Instant::now();
            let response = Box::pin(ask_of(&caller, path)).await;
            let steps = began.elapsed().as_millis() / step.as_millis();
            (response.status, steps, response.text())
        };

        for (at, absent) in paths("absent").iter().enumerate() {
            let expected = ask(absent).await;
            assert_eq!(expected.0, 200, "{}", expected.2);
            assert_eq!(expected.1, 1, "{layout:?}, query {at}");
            for hidden in [paths("of-child"), paths("of-trace")] {
                assert_eq!(ask(&hidden[at]).await, expected, "{layout:?}, query {at}");
            }
        }
        tokio::time::resume();
        fixture.close().await;
    }
}

#[tokio::test]
async fn the_size_of_a_sample_does_not_confirm_a_hidden_value() {
    let of = |trace, id, service| span(trace, id).of(service).at(100, 5);
    let hidden = of("2", 2, "blue").under(1).with("card", "hidden");
    let traces = [vec![of("1", 1, "red")], vec![of("2", 1, "red"), hidden]];
    let fixture = Fixture::open(Settings::default());
    Box::pin(Layout::Indexed.store(&fixture, TenantId::SINGLE, &traces)).await;
    let caller = seeing(&fixture, &[RED], &[]);

    for value in ["hidden", "absent"] {
        let query = format!(r#"{{ span.card = "{value}" }} | rate() with (sample=0.001)"#);
        let path = instant_query(&query, "start=60&end=600");
        let text = Box::pin(ask_of(&caller, &path)).await.text();
        assert!(text.contains("0 of 2 spans were read"), "{value}: {text}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn the_read_limit_counts_only_visible_spans_whatever_value_is_guessed() {
    let traces = Vec::from_iter((1..=4).map(|number: u8| {
        let id = number.to_string();
        let hidden = span(&id, 2).under(1).of("blue").at(100, 5);
        vec![
            span(&id, 1).of("red").at(100, 9),
            hidden.with("card", &*format!("c-{number}")),
        ]
    }));
    let fixture = Fixture::open(Settings::default());
    Box::pin(Layout::Indexed.store(&fixture, TenantId::SINGLE, &traces)).await;
    let caller = seeing(&fixture, &[RED], &[]);

    // Four visible spans count as 128 bytes.
    for (limit, status) in [("127", 422), ("128", 200)] {
        fixture.limit("read.max_bytes_per_query", limit);
        for value in ["c-2", "absent"] {
            let filter = format!(r#"{{ span.card = "{value}" }}"#);
            let count = format!("{filter} | count_over_time()");
            let report = "/api/services?start=60&end=360&compare=false";
            for path in [
                format!("{report}&q={}", escaped(&filter)),
                search(&filter, ""),
                range_query(&count, "start=60&end=600&step=60"),
            ] {
                let response = Box::pin(ask_of(&caller, &path)).await;
                assert_eq!(response.status, status, "{limit}: {path}");
            }
        }
    }
    fixture.close().await;
}

#[tokio::test]
async fn tag_names_omit_the_keys_of_hidden_spans_in_other_row_groups() {
    let fixture = Fixture::open(Settings::default());
    Box::pin(fixture.store_released_block_with_row_groups()).await;
    let path = "/api/search/tags?scope=span&start=1789999000&end=1790001000";
    let all = Box::pin(fixture.get(path)).await.text();
    assert!(all.contains("seldom"), "{all}");

    // Only this span has the key `seldom`.
    let caller = seeing(&fixture, &[], &["{ span.items = 5 }"]);
    let visible = Box::pin(ask_of(&caller, path)).await.text();
    assert!(visible.contains("items"), "{visible}");
    assert!(!visible.contains("seldom"), "{visible}");
    fixture.close().await;
}
