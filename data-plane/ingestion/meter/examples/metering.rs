//! Measures the time that metering adds to each ingested request, including the time to save the counts.
//!
//! The requests have 400 spans and come from ten thousand tenants. They are metered once without labels and once with a
//! cost attribution label. Fails if metering takes more than a third of the time to decode the request, which is one part
//! of the cost of ingestion.
//!
//! `cargo run --release --example metering -p takt-meter`
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a program for measuring, run by hand"
)]

use std::hint::black_box;
use std::process::ExitCode;
use std::time::Duration;

use prometheus_client::registry::Registry;
use takt_follower::View;
use takt_journal::{LogId, Offset, Record};
use takt_meter::Meter;
use takt_model::{Limits, TenantId, UnixNano};
use takt_testkit::{Corpus, ReplayOptions};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use tokio::time::Instant;
use uuid::Uuid;

const RECORDS: u64 = 50_000;
const TENANTS: u64 = 10_000;
/// Number of records between two saves. Takt saves the counts whenever it truncates the journal, every few seconds.
const RECORDS_A_SAVE: usize = 10_000;
const DECODED: u32 = 1000;
const CORPUS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../tests/golden/shop-3k/shop-3k.otlp.zst"
);

/// The target: the maximum time for metering a request, in percent of the time for decoding it.
const MARK: f64 = 33.0;

fn main() -> ExitCode {
    let mut exit = ExitCode::SUCCESS;
    let dir = tempfile::tempdir().unwrap();
    let corpus = Corpus::open(CORPUS.as_ref()).unwrap();
    let body = corpus.request(0, ReplayOptions::default());
    let started = Instant::now();
    for _ in 0..DECODED {
        let mut columns = SpanColumns::default();
        let all = DecodeLimits::UNLIMITED;
        let decoded = Decoder::default().append(&mut columns, &body, &all);
        decoded.unwrap();
        black_box(columns);
    }
    let decoding = started.elapsed() / DECODED;
    let tenants = (0..TENANTS).map(|number| TenantId::new(&format!("tenant-{number}")).unwrap());
    let tenants: Vec<_> = tenants.collect();
    // Each tenant sends each of these requests once, so that no span is a repeat.
    let salted = |salt| corpus.request(0, ReplayOptions { salt, shift: 0 });
    let bodies: Vec<_> = (0..RECORDS / TENANTS).map(salted).collect();
    let labelled = Limits {
        cost_labels: r#"{ "resource.service.name": "service" }"#.parse().unwrap(),
        ..Limits::default()
    };
    for (name, limits) in [("counted", Limits::default()), ("by service", labelled)] {
        let path = dir.path().join(name);
        let log = LogId(Uuid::nil());
        let meter = Meter::open(&path, log, Offset(0), &mut Registry::default());
        let view = View {
            defaults: limits.into(),
            ..View::default()
        };
        let records = (0..RECORDS).zip(tenants.iter().cycle());
        let records = records.map(|(offset, tenant)| Record {
            offset: Offset(offset),
            tenant: tenant.clone(),
            received: UnixNano::from_secs(offset / 1000),
            origin: None,
            body: bodies[usize::try_from(offset / TENANTS).unwrap()].clone(),
        });
        let records: Vec<_> = records.collect();
        let started = Instant::now();
        for records in records.chunks(RECORDS_A_SAVE) {
            for record in records {
                _ = meter.record(log, record, &view);
            }
            meter.save_if_file_backed().unwrap();
        }
        let each = started
            .elapsed()
            .div_duration_f64(Duration::from_nanos(RECORDS));
        let percent = 100.0 * each / decoding.as_nanos() as f64;
        let bytes = body.len();
        println!("{name}: {each:.0} ns a request of {bytes} bytes, {percent:.2} % of decoding it");
        if percent > MARK {
            println!("more than {MARK} %");
            exit = ExitCode::FAILURE;
        }
    }
    exit
}
