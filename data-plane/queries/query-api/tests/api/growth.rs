//! Counts the reads and the round trips of the first query of a new process, for a tenant and for one with ten times the traces.
//!
//! At this scale the catalogue and the partitions are as large as a stripe, so they are checked separately: the catalogue must
//! have nothing per trace, and a query may send only a few small requests to each partition.

use std::time::Duration;

use serde_json::Value;
use takt_model::TenantId;
use takt_query::Settings;
use tokio::time::{self, Instant};

use crate::fixture::{Asked, Fixture, ObjectRead, Span, stripes_of};
use crate::orders::{
    GATEWAY_MILLIS, ORDERS_PER_ERROR, PAYMENT_MILLIS, has_failed, order_spans, trace_id,
};
use crate::results::{partial_reason, range_query, search, trace_ids};
use crate::{essence, spans};

const ORDERS_PER_STRIPE: u64 = 16;
const ORDERS_PER_BLOCK: u64 = 128;
const STRIPES_PER_BLOCK: usize = 8;
const HOUR: u64 = 3600;
const START: u64 = 240 * HOUR;
/// Step of the metrics queries, in seconds.
const STEP: u64 = 1800;

/// Limits for each partition. A lookup reads one slot.
const MAX_PARTITION_REQUESTS: usize = 1;
const MAX_LOOKUP_BYTES: u64 = 2560;

/// Duration of each request to the store, on a paused clock.
const LATENCY: Duration = Duration::from_millis(100);
/// Every query reads the catalogue's index, lists what is newer, and then reads a partition or a block.
const MIN_ROUND_TRIPS: u128 = 3;
/// The targets of `docs/developers/benchmarks.md` for sequential round trips.
const MAX_TRACE_ROUND_TRIPS: u128 = 8;
const MAX_SEARCH_ROUND_TRIPS: u128 = 10;
const MAX_METRICS_ROUND_TRIPS: u128 = 8;

/// Returns when an order starts. Each block has the first minutes of one hour.
fn start_of(order: u64) -> u64 {
    START + order / ORDERS_PER_BLOCK * HOUR + 1 + 3 * (order % ORDERS_PER_BLOCK)
}

/// A tenant whose blocks are all striped and indexed.
struct Shop {
    fixture: Fixture,
    orders: u64,
    partitions: usize,
}

/// The reads of one query.
struct Usage {
    stripes: usize,
    block_requests: usize,
    block_bytes: u64,
    partition_bytes: u64,
    /// Requests that are sent at the same time count as one round trip.
    round_trips: u128,
}

impl Usage {
    #[track_caller]
    fn assert_round_trips(&self, max: u128) {
        let count = self.round_trips;
        assert!(
            (MIN_ROUND_TRIPS..=max).contains(&count),
            "{count} round trips"
        );
    }
}

impl Shop {
    async fn with_blocks(blocks: u64) -> Self {
        let (fixture, orders) = (
            Fixture::open(Settings::default()),
            blocks * ORDERS_PER_BLOCK,
        );
        let maintenance = fixture.maintenance(TenantId::SINGLE, stripes_of(ORDERS_PER_STRIPE));
        for block in 0..blocks {
            for half in [0, 1] {
                let first = block * ORDERS_PER_BLOCK + half * ORDERS_PER_BLOCK / 2;
                let orders = first..first + ORDERS_PER_BLOCK / 2;
                let spans = orders.flat_map(|order| order_spans(order, start_of(order)));
                let spans: Vec<Span> = spans.collect();
                fixture.store_spans(TenantId::SINGLE, &spans).await;
            }
            maintenance.merge_new_blocks().await;
        }
        maintenance.run_due_steps().await;
        maintenance.tidy().await;
        let listed = maintenance.blocks().await;
        for meta in &listed.metas {
            assert_eq!(meta.groups as usize, STRIPES_PER_BLOCK);
            assert!(meta.takt.filter.is_none(), "the catalogue has a filter");
        }
        Self {
            fixture,
            orders,
            partitions: listed.partitions.all().len(),
        }
    }

    /// Runs one query in a new process, and checks that its result is complete.
    async fn first_query(&self, path: &str) -> (Asked, Usage) {
        self.first_query_with_lookups(path, 1).await
    }

    /// Like [`first_query`](Self::first_query), for a query that looks up several values in each partition.
    async fn first_query_with_lookups(&self, path: &str, lookups: usize) -> (Asked, Usage) {
        let process = self
            .fixture
            .start_process_with_latency(Settings::default(), LATENCY);
        // A paused clock advances only while all tasks wait and no blocking task runs, so it measures only the store's latency.
        time::pause();
        let began = Instant::now();
        let response = Box::pin(process.get(path)).await;
        let round_trips = began.elapsed().as_millis() / LATENCY.as_millis();
        time::resume();
        assert_eq!(partial_reason(&response), None, "{path}");
        assert_eq!(response.warning, None, "{path}");
        let reads = process.reads();
        let total = |is_counted: fn(&ObjectRead) -> bool| -> (usize, u64) {
            let counted = reads.iter().filter(|read| is_counted(read));
            (counted.clone().count(), counted.map(|it| it.bytes).sum())
        };
        let (block_requests, block_bytes) = total(ObjectRead::is_of_block);
        let (partition_requests, partition_bytes) = total(ObjectRead::is_of_partition);
        let max_requests = MAX_PARTITION_REQUESTS * self.partitions * lookups;
        assert!(partition_requests <= max_requests, "{path}: {reads:#?}");
        let usage = Usage {
            stripes: process.opened_stripes(),
            block_requests,
            block_bytes,
            partition_bytes,
            round_trips,
        };
        (response, usage)
    }

    /// Checks the queries for one trace, and returns the bytes that each has read from blocks.
    async fn check_lookups(&self) -> Vec<(&'static str, u64)> {
        let order = self.orders / 2 + 37;
        let max_partition_bytes = MAX_LOOKUP_BYTES * self.partitions as u64;
        let mut bytes = Vec::new();

        let path = format!("/api/traces/{}", trace_id(order));
        let (response, usage) = self.first_query(&path).await;
        assert_eq!(spans(&essence(&response)).len(), 2);
        assert!(response.text().contains(&format!("order-{order}")));
        assert_eq!(usage.stripes, 1);
        // The head, the trace table, the scan index, the resources and scopes, and the spans.
        assert!(usage.block_requests <= 5, "{}", usage.block_requests);
        assert!(usage.partition_bytes <= max_partition_bytes);
        usage.assert_round_trips(MAX_TRACE_ROUND_TRIPS);
        bytes.push(("trace by id", usage.block_bytes));

        let (response, usage) = self.first_query("/api/traces/abcdef").await;
        assert_eq!((response.status, usage.block_requests), (404, 0));
        assert!(usage.partition_bytes <= max_partition_bytes);
        usage.assert_round_trips(MAX_TRACE_ROUND_TRIPS);

        // `anyAttribute` also needs the resources and scopes.
        for (field, max_requests) in [("span.order.id", 5), ("anyAttribute", 6)] {
            let path = search(&format!(r#"{{ {field} = "order-{order}" }}"#), "");
            let (response, usage) = self.first_query(&path).await;
            assert_eq!(trace_ids(&response), [trace_id(order)], "{field}");
            assert_eq!(usage.stripes, 1, "{field}");
            // A search reads the spans twice: first to find the matches, and then to show them.
            let requests = usage.block_requests;
            assert!(requests <= max_requests, "{field}: {requests}");
            assert!(usage.partition_bytes <= max_partition_bytes, "{field}");
            usage.assert_round_trips(MAX_SEARCH_ROUND_TRIPS);
            bytes.push((field, usage.block_bytes));

            let path = search(&format!(r#"{{ {field} = "absent" }}"#), "");
            let (response, usage) = self.first_query(&path).await;
            assert!(trace_ids(&response).is_empty(), "{field}");
            assert_eq!(usage.block_requests, 0, "{field}");
            usage.assert_round_trips(MAX_SEARCH_ROUND_TRIPS);
        }

        let path = format!("/api/v2/find?value=order-{order}");
        let (response, usage) = self.first_query(&path).await;
        assert_eq!(response.json()["traces"][0]["matched"], 1);
        assert_eq!(usage.stripes, 1);
        // This value is looked up as a trace ID, as a string and as a number.
        let path = "/api/v2/find?value=987654321";
        let (response, usage) = self.first_query_with_lookups(path, 3).await;
        assert_eq!((response.status, usage.block_requests), (200, 0));
        bytes
    }

    /// Checks the searches for the newest errors. Returns the bytes that the search of 15 minutes has read from blocks.
    async fn check_newest_errors(&self) -> u64 {
        let newest = |count: u64| -> Vec<String> {
            let failed = (0..self.orders).rev().filter(|order| has_failed(*order));
            let count = usize::try_from(count).unwrap();
            failed.take(count).map(trace_id).collect()
        };
        // Two blocks have enough errors. The search may have started on a third when it ends.
        let (response, usage) = self.first_query(&search("{ status = error }", "")).await;
        assert_eq!(trace_ids(&response), newest(20));
        assert!(usage.stripes <= 3 * STRIPES_PER_BLOCK, "{}", usage.stripes);

        let end = start_of(self.orders - 1) + 1;
        let window = format!("&start={}&end={end}", end - 900);
        let path = search("{ status = error }", &window);
        let (response, usage) = self.first_query(&path).await;
        let errors = ORDERS_PER_BLOCK / ORDERS_PER_ERROR;
        assert_eq!(trace_ids(&response), newest(errors));
        assert!(usage.stripes <= STRIPES_PER_BLOCK, "{}", usage.stripes);
        usage.assert_round_trips(MAX_SEARCH_ROUND_TRIPS);
        usage.block_bytes
    }

    /// Runs a metrics query by service over a day, and checks that it reads no block.
    async fn by_service(&self, query: &str) -> Value {
        let (start, end) = (START - HOUR, START + 22 * HOUR);
        let query = format!("{query} by (resource.service.name)");
        let path = range_query(&query, &format!("start={start}&end={end}&step={STEP}"));
        let (response, usage) = self.first_query(&path).await;
        assert_eq!(usage.block_requests, 0, "{query}");
        usage.assert_round_trips(MAX_METRICS_ROUND_TRIPS);
        response.json()
    }

    async fn check_metrics(&self) {
        let count = |result: &Value, service: &str| {
            (samples(result, service).iter().sum::<f64>() * STEP as f64).round()
        };
        let rates = self.by_service("{ } | rate()").await;
        assert_eq!(count(&rates, "gateway"), self.orders as f64);
        assert_eq!(count(&rates, "payment"), self.orders as f64);

        let errors = self.by_service("{ status = error } | rate()").await;
        let failed = self.orders / ORDERS_PER_ERROR;
        assert_eq!(count(&errors, "gateway"), 0.0);
        assert_eq!(count(&errors, "payment"), failed as f64);

        let query = "{ } | quantile_over_time(duration, .99)";
        let quantiles = self.by_service(query).await;
        for (service, millis) in [("gateway", GATEWAY_MILLIS), ("payment", PAYMENT_MILLIS)] {
            // Durations are counted by powers of two.
            let seconds = millis as f64 / 1000.0;
            let is_near = |value: &f64| (seconds / 2.0..=seconds * 2.0).contains(value);
            let samples = samples(&quantiles, service);
            assert_eq!(samples.len() as u64, self.orders / ORDERS_PER_BLOCK);
            assert!(samples.iter().all(is_near), "{service}: {samples:?}");
        }
    }

    /// Checks every query. Returns the bytes that the queries of a fixed size have read from blocks.
    async fn check(self) -> Vec<(&'static str, u64)> {
        let mut bytes = Box::pin(self.check_lookups()).await;
        bytes.push(("newest errors", Box::pin(self.check_newest_errors()).await));
        Box::pin(self.check_metrics()).await;
        self.fixture.close().await;
        bytes
    }
}

/// Returns the positive samples of a service's series.
fn samples(result: &Value, service: &str) -> Vec<f64> {
    let series = result["series"].as_array().into_iter().flatten();
    let series = series.filter(|series| series["labels"].to_string().contains(service));
    let samples = series.flat_map(|series| series["samples"].as_array().into_iter().flatten());
    let values = samples.filter_map(|sample| sample["value"].as_f64());
    values.filter(|value| *value > 0.0).collect()
}

#[tokio::test]
async fn a_first_query_reads_what_it_touches_and_not_what_is_stored() {
    let small = Box::pin(Shop::with_blocks(2)).await;
    let small = Box::pin(small.check()).await;

    let large = Box::pin(Shop::with_blocks(20)).await;
    let partitions = large.partitions;
    assert!((2..=8).contains(&partitions), "{partitions} partitions");
    let large = Box::pin(large.check()).await;

    for ((query, small), (_, large)) in small.into_iter().zip(large) {
        assert!(
            2 * large <= 3 * small,
            "{query} reads {small} bytes of blocks, and {large} with ten times the traces"
        );
    }
}
