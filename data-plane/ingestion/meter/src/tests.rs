use bytes::Bytes;
use takt_test_spans::{SpanExt as _, encode, service, span};
use takt_trace::filter::record_original_size;

use super::*;

/// Returns a request with one span for each number. Spans with different numbers have the same size.
pub(crate) fn request(numbers: impl IntoIterator<Item = u64>) -> Bytes {
    let spans = numbers.into_iter().map(|number| span(1, number + 1));
    encode([service("web", spans)]).into()
}

/// Returns a request with one span, which is billed as ten bytes.
fn ten_bytes(number: u64) -> Bytes {
    let mut body = Vec::from(request([number]));
    record_original_size(&mut body, 10);
    body.into()
}

pub(crate) fn record_of(offset: u64, second: u64, body: Bytes) -> Record {
    Record {
        offset: Offset(offset),
        tenant: TenantId::for_single_tenant_mode(),
        received: UnixNano::from_secs(second),
        origin: None,
        body,
    }
}

pub(crate) fn open_in(dir: &tempfile::TempDir, log: LogId) -> Meter {
    let path = dir.path().join("usage.json");
    Meter::open(&path, log, Offset(0), &mut Registry::default())
}

/// Returns the received bytes, the received spans and the kept bytes.
pub(crate) fn billed(meter: &Meter) -> [u64; 3] {
    let (_, ranges) = meter.0.counts.lock().next.next_report_batch();
    ["received_bytes", "received_spans", "kept_bytes"].map(|dimension| {
        let ranges = ranges.iter().filter(|range| range.dimension == dimension);
        ranges.map(|range| range.quantity).sum()
    })
}

#[test]
fn only_the_new_spans_of_a_request_are_billed() {
    let (dir, log) = (tempfile::tempdir().unwrap(), LogId(Uuid::from_u128(1)));
    let (meter, view) = (open_in(&dir, log), View::default());
    let size = request(0..4).len() as u64;

    _ = meter.record(log, &record_of(0, 0, request(0..4)), &view);
    _ = meter.record(log, &record_of(1, 5, request(0..4)), &view);
    assert_eq!(billed(&meter), [size, 4, size]);

    _ = meter.record(log, &record_of(2, 300, request(2..6)), &view);
    let size = size + size / 2;
    assert_eq!(billed(&meter), [size, 6, size]);

    let of_other_tenant = Record {
        tenant: TenantId::new("bank").unwrap(),
        ..record_of(3, 300, request(0..4))
    };
    _ = meter.record(log, &of_other_tenant, &view);
    assert_eq!(billed(&meter)[1], 10);

    _ = meter.record(log, &record_of(4, 900, request(0..4)), &view);
    assert_eq!(billed(&meter)[1], 14);
}

#[test]
fn a_sampled_span_is_received_once_and_kept_once() {
    let dir = tempfile::tempdir().unwrap();
    let [spans, arrivals] = [1, 2].map(|number| LogId(Uuid::from_u128(number)));
    let meter = open_in(&dir, spans);
    meter.track_sampler_input_log(arrivals, Offset(0));

    for attempt in 0..2 {
        let arrival = record_of(attempt, attempt, ten_bytes(0));
        _ = meter.record(arrivals, &arrival, &View::default());
        let origin = RecordOrigin {
            log: arrivals,
            offset: arrival.offset,
        };
        let copy = Record {
            origin: Some(origin),
            ..arrival
        };
        _ = meter.record(spans, &copy, &View::default());
        assert_eq!(billed(&meter), [10, 1, 10]);
    }
}

#[tokio::test]
async fn a_restart_neither_bills_a_retry_nor_loses_a_replayed_record() {
    let (dir, log) = (tempfile::tempdir().unwrap(), LogId(Uuid::from_u128(1)));
    let (meter, view) = (open_in(&dir, log), View::default());
    _ = meter.record(log, &record_of(0, 0, ten_bytes(0)), &view);
    meter.save_for_restart().await;
    _ = meter.record(log, &record_of(1, 0, ten_bytes(1)), &view);

    let meter = open_in(&dir, log);
    _ = meter.record(log, &record_of(1, 0, ten_bytes(1)), &view);
    _ = meter.record(log, &record_of(2, 60, ten_bytes(0)), &view);
    assert_eq!(billed(&meter), [20, 2, 20]);

    // After a crash, the meter knows the spans that are still in the journal.
    meter.save_if_file_backed().unwrap();
    let meter = open_in(&dir, log);
    _ = meter.record(log, &record_of(1, 0, ten_bytes(1)), &view);
    _ = meter.record(log, &record_of(3, 90, ten_bytes(1)), &view);
    assert_eq!(billed(&meter), [20, 2, 20]);
}

#[tokio::test]
async fn a_replayed_span_is_not_reported_as_a_repeat_of_itself() {
    let (dir, log) = (tempfile::tempdir().unwrap(), LogId(Uuid::from_u128(1)));
    let (meter, view) = (open_in(&dir, log), View::default());
    let first = record_of(0, 0, request(0..2));
    assert_eq!(meter.record(log, &first, &view), [false, false]);
    meter.save_for_restart().await;

    let meter = open_in(&dir, log);
    assert!(!meter.record(log, &first, &view).contains(&true));
    let retry = record_of(1, 9, request(1..3));
    assert_eq!(meter.record(log, &retry, &view), [true, false]);
}

#[tokio::test]
async fn a_replayed_arrival_has_the_same_repeats_as_before_the_restart() {
    let dir = tempfile::tempdir().unwrap();
    let [spans, arrivals] = [1, 2].map(|number| LogId(Uuid::from_u128(number)));
    let records = [
        record_of(0, 0, request([1, 3])),
        record_of(1, 5, request(0..4)),
    ];
    let read_all = |meter: &Meter| {
        meter.track_sampler_input_log(arrivals, Offset(0));
        let read = |record: &Record| meter.record(arrivals, record, &View::default());
        records.each_ref().map(read)
    };

    let meter = open_in(&dir, spans);
    assert_eq!(read_all(&meter)[1], [false, true, false, true]);
    meter.save_for_restart().await;

    let [original, retry] = read_all(&open_in(&dir, spans));
    assert!(!original.contains(&true));
    assert_eq!(retry, [false, true, false, true]);
}

#[test]
fn what_a_tenant_tells_apart_sums_to_what_it_sent() {
    let body = Bytes::from(encode([
        service(
            "web",
            [span(1, 1).named("GET /"), span(2, 1).named("GET /cart")],
        ),
        service("cart", [span(2, 2).child_of(1).named("load")]),
        service("web", [span(3, 1).named("GET /health")]),
    ]));
    let dir = tempfile::tempdir().unwrap();
    let log = LogId(Uuid::from_u128(1));
    let path = dir.path().join("usage.json");
    let meter = Meter::open(&path, log, Offset(0), &mut Registry::default());
    let limits = takt_model::Limits {
        cost_labels: r#"{ "resource.service.name": "service", "none": "" }"#
            .parse()
            .unwrap(),
        ..takt_model::Limits::default()
    };
    let view = View {
        defaults: limits.into(),
        ..View::default()
    };
    let record = Record {
        offset: Offset(0),
        tenant: TenantId::for_single_tenant_mode(),
        received: UnixNano(0),
        origin: None,
        body: body.clone(),
    };
    _ = meter.record(log, &record, &view);
    let (_, ranges) = meter.0.counts.lock().next.next_report_batch();
    let received = ranges
        .iter()
        .filter(|range| range.dimension == "received_bytes");
    let received: Vec<_> = received.collect();
    assert!(!received.is_empty());
    let bytes: u64 = received.iter().map(|range| range.quantity).sum();
    assert_eq!(bytes, body.len() as u64);
    assert!(
        received
            .iter()
            .all(|range| range.labels["none"] == "__missing__")
    );
    assert!(
        received
            .iter()
            .all(|range| range.labels["service"] != "__missing__")
    );
}

#[test]
fn where_the_count_of_arrivals_begins_outlasts_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let [spans, arrivals] = [1, 2].map(|number| LogId(Uuid::from_u128(number)));
    for end in [0, 7] {
        let meter = Meter::open(
            &dir.path().join("usage"),
            spans,
            Offset(0),
            &mut Registry::default(),
        );
        meter.track_sampler_input_log(arrivals, Offset(end));
        assert_eq!(
            meter.0.counts.lock().next_offset_mut(arrivals),
            Some(&mut 0)
        );
    }
}

#[test]
fn what_a_sampler_copies_again_is_billed_once() {
    let dir = tempfile::tempdir().unwrap();
    let (path, log) = (dir.path().join("usage"), LogId(Uuid::from_u128(1)));
    // Each case has the source log, the offset in that log, the second of the copy, and whether the copy counts.
    let copies = [
        (7, 1, 0, true),
        (7, 2, 0, true),
        (7, 2, 0, true),
        (8, 1, 0, true),
        (7, 1, 9, false),
        (7, 2, 9, false),
        (7, 3, 9, true),
        (7, 0, 4000, true),
    ];
    let mut billed = 0;
    for (offset, (source, at, second, counts)) in (0..).zip(copies) {
        let meter = Meter::open(&path, log, Offset(0), &mut Registry::default());
        let record = Record {
            offset: Offset(offset),
            tenant: TenantId::for_single_tenant_mode(),
            received: UnixNano::from_secs(second),
            origin: Some(RecordOrigin {
                log: LogId(Uuid::from_u128(source)),
                offset: Offset(at),
            }),
            body: ten_bytes(offset),
        };
        _ = meter.record(log, &record, &View::default());
        meter.save_if_file_backed().unwrap();
        billed += 10 * u64::from(counts);
        let (_, ranges) = meter.0.counts.lock().next.next_report_batch();
        let quantities = ranges.iter().map(|range| range.quantity);
        assert_eq!(quantities.sum::<u64>(), billed, "copy {offset}");
    }
}

#[test]
fn long_values_are_one() {
    let labels: takt_model::CostAttributionLabels = r#"{ "a": "team" }"#.parse().unwrap();
    let part = |text: String, bytes| (vec![Some(text)], bytes);
    let long = "x".repeat(1000);
    let parts = [
        part(long.clone(), 4),
        part(long + "y", 8),
        part("1".to_owned(), 1),
    ];
    let parts = costs::replace_long_values(parts.into());
    let attributed = parts.iter().map(|(values, bytes)| {
        let attributed = costs::to_ledger_labels(labels.labels(), values);
        (attributed["team"].clone(), *bytes)
    });
    let attributed: Vec<_> = attributed.collect();
    assert_eq!(
        attributed,
        [("1".to_owned(), 1), ("__overflow__".to_owned(), 12)]
    );
}

#[test]
fn a_record_that_is_read_again_is_not_counted_again() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("usage.json");
    let open = |log, end| {
        let log = LogId(Uuid::from_u128(log));
        Meter::open(&path, log, Offset(end), &mut Registry::default())
    };
    let read_of = |meter: &Meter, log: u128, from: u64, to: u64, origin: Option<RecordOrigin>| {
        for offset in from..to {
            let record = Record {
                offset: Offset(offset),
                tenant: TenantId::for_single_tenant_mode(),
                received: UnixNano(0),
                origin,
                body: ten_bytes(100 * u64::try_from(log).unwrap() + offset),
            };
            _ = meter.record(LogId(Uuid::from_u128(log)), &record, &View::default());
        }
        let (_, ranges) = meter.0.counts.lock().next.next_report_batch();
        let quantities: Vec<u64> = ranges.iter().map(|range| range.quantity).collect();
        quantities
    };
    let read = |meter: &Meter, from, to| {
        let log = meter.0.counts.lock().log.as_u128();
        read_of(meter, log, from, to, None)
    };
    let meter = open(1, 0);
    assert_eq!(read(&meter, 0, 3), [30, 3, 30]);
    meter.save_if_file_backed().unwrap();
    assert_eq!(read(&meter, 3, 5), [50, 5, 50]);
    // Simulate a crash: the meter reads the unsaved records again, and then further ones.
    let meter = open(1, 5);
    assert_eq!(read(&meter, 1, 6), [60, 6, 60]);
    meter.save_if_file_backed().unwrap();
    let meter = open(2, 0);
    assert_eq!(read(&meter, 0, 1), [70, 7, 70], "another log begins at 0");
    for damage in [
        |path: &Path| fs::write(path, "{"),
        |path: &Path| fs::remove_file(path),
    ] {
        damage(&path).unwrap();
        let meter = open(2, 4);
        let nothing: [u64; 0] = [];
        assert_eq!(read(&meter, 0, 4), nothing, "it may be billed already");
        assert_eq!(read(&meter, 4, 5), [10, 1, 10]);
        meter.save_if_file_backed().unwrap();
    }
    assert!(dir.path().join("usage.damaged").exists());

    // Sampled spans count as received in the log in which they arrived. Their copies count only as kept bytes.
    let log = LogId(Uuid::from_u128(7));
    let origin = Some(RecordOrigin {
        log,
        offset: Offset(1),
    });
    let meter = open(2, 5);
    let before = read(&meter, 0, 0);
    assert_eq!(
        read_of(&meter, 7, 0, 1, None),
        before,
        "nobody said that it counts"
    );
    meter.track_sampler_input_log(log, Offset(0));
    let after: Vec<u64> = before
        .iter()
        .zip([20, 2, 0])
        .map(|(one, more)| one + more)
        .collect();
    assert_eq!(read_of(&meter, 7, 0, 2, None), after);
    let after = vec![after[0], after[1], after[2] + 20];
    assert_eq!(read_of(&meter, 2, 5, 7, origin), after);
    meter.save_if_file_backed().unwrap();
    let meter = open(2, 7);
    meter.track_sampler_input_log(log, Offset(9));
    assert_eq!(read_of(&meter, 7, 0, 2, None), after);
}
