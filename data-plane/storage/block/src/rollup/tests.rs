//! Tests of the stored form of rollups.

use takt_model::{SpanId, TraceId};
use takt_trace::rollup::{
    ActivityKey, ActivityKind, ActivityMeasures, DurationBucket, DurationHistogram,
    NodeRoleDurations, PEER_GROUPINGS, ResourceGroups, RollupLayout, RollupMerger, WeightedCount,
};
use takt_trace::services::{Node, NodeKind, SpanWorkKind};
use takt_trace::span_groups::{MINUTE, SpanExemplar, mix_bits};

use super::frame::SUMMARY;
use super::histogram::put_histogram;
use super::*;

/// The weights of a generated rollup.
#[derive(Clone, Copy)]
enum SampleWeights {
    Uniform(f64),
    /// Fractions that differ between buckets.
    Mixed,
}

fn histogram(seed: u64, weights: SampleWeights) -> DurationHistogram {
    let bucket = |n: u16| {
        let random = u32::try_from(mix_bits(seed * 16 + u64::from(n)) % 1000).unwrap();
        let count = random + 1;
        let weight = match weights {
            SampleWeights::Uniform(weight) => weight * f64::from(count),
            SampleWeights::Mixed => f64::from(random * random) / 1024.0,
        };
        DurationBucket {
            index: 300 + n * 15,
            count,
            weight,
        }
    };
    DurationHistogram {
        buckets: (0..10).map(bucket).collect(),
    }
}

/// Returns an exemplar of a trace that no other exemplar refers to, which is the worst case for compression.
fn example(seed: u64, key: &SpanGroupKey) -> SpanExemplar {
    let random = |n: u64| mix_bits(!(seed * 8 + n));
    let id = (u128::from(random(0)) << 64) | u128::from(random(1));
    SpanExemplar {
        trace: TraceId(id.to_be_bytes()),
        span: SpanId(random(2).to_be_bytes()),
        start: key.minute_end() - random(3) % MINUTE,
        duration: random(4) % 200_000_000,
    }
}

fn add_nodes_and_labels(rollup: &mut Rollup) {
    for kind in NodeKind::ALL {
        let [namespace, environment, version, server] = ["a", "b", "c", "d"].map(str::to_owned);
        let node = Node {
            namespace,
            environment,
            version,
            server,
            ..Node::new(kind, "shop")
        };
        rollup.activity.nodes.intern(&node);
    }
    rollup.activity.labels.intern(b"label");
}

const SUBJECTS: [ActivityKind; 6] = [
    ActivityKind::Calls {
        caller: 0,
        callee: 1,
        is_batch: true,
    },
    ActivityKind::QueueDelay {
        queue: 2,
        consumer: 0,
    },
    ActivityKind::Address {
        peer: 3,
        service: 0,
    },
    ActivityKind::Errors {
        service: 0,
        operation: 0,
        description: 0,
    },
    ActivityKind::Model {
        service: 0,
        model: 0,
    },
    ActivityKind::OwnTime {
        service: 0,
        operation: 0,
    },
];

fn generate(minutes: u32, names: u32, weights: SampleWeights) -> Rollup {
    let attributes = vec!["team".to_owned()];
    let mut rollup = Rollup::empty(RollupLayout {
        minutes: 1,
        attributes,
    });
    rollup.resources.intern([None, Some("")]);
    rollup.resources.intern([Some("shop"), None]);
    add_nodes_and_labels(&mut rollup);
    for name in 0..names {
        rollup.names.intern(format!("GET /{name}").as_bytes());
    }
    for minute in (29_000_000_u32..).take(minutes as usize) {
        for name in 0..names {
            let key = SpanGroupKey {
                resource: 1,
                name,
                kind: 2,
                status: 0,
                is_root: true,
                minute,
            };
            let seed = rollup.cells.len() as u64;
            let fine = histogram(seed, weights);
            let variance = (fine.weight() - fine.count() as f64).max(0.0).round();
            let cell = SpanGroupRollup {
                durations: DurationHistogram::default(),
                parts: vec![NodeRoleDurations {
                    node: 0,
                    role: SpanWorkKind::Request,
                    durations: fine,
                }],
                variances: [variance; PEER_GROUPINGS].into(),
                exemplar: example(seed, &key),
            };
            rollup.cells.push((key, cell));
        }
        for subject in SUBJECTS {
            let mut measures = ActivityMeasures {
                durations: histogram(minute.into(), weights),
                ..ActivityMeasures::default()
            };
            measures.tallies[minute as usize % 3] = WeightedCount {
                count: 3,
                weight: 4.5,
            };
            rollup.activity.entries.push((
                ActivityKey {
                    minute,
                    resource: 1,
                    subject,
                },
                measures,
            ));
        }
    }
    rollup.cells.sort_by_key(|cell| cell.0);
    rollup
}

fn encode_both(rollup: &Rollup) -> [Vec<u8>; 2] {
    let (counts, detail) = encode_with_detail(rollup);
    [counts, detail.unwrap()]
}

/// Decodes the payloads of a head, of the two frames of its only chunk and of a detail.
fn decode_payloads([head, cells, histograms, detail]: &[Vec<u8>; 4]) -> Result<Rollup, Error> {
    let [head, cells] = [head, cells].map(|payload| COUNTS.encode_frame(payload));
    let histograms = HISTOGRAMS.encode_frame(histograms);
    let chunk = |extent: Extent| match extent.offset == head.len() as u64 {
        true => Some(&cells[..]),
        false => Some(&histograms[..]),
    };
    let detail = DETAIL.encode_frame(detail);
    RollupReader::open(&head)?.read_series(|_| true, chunk, Some(&detail))
}

#[test]
fn totals_are_read_without_the_frames_of_the_histograms() {
    let rollup = generate(200, 30, SampleWeights::Mixed);
    let counts = encode(&rollup);
    let open = |needs| RollupReader::open(&counts).unwrap().with_histograms(needs);
    let chunks = open(false).chunks_with(|_| true);
    assert_eq!(open(true).chunks_with(|_| true).len(), 2 * chunks.len());

    let chunk = |extent| chunk_within(&counts, extent).filter(|_| chunks.contains(&extent));
    let read = open(false).read_series(|_| true, chunk, None).unwrap();

    let totals = |it: &Rollup| Vec::from_iter(it.cells.iter().map(|it| (it.0, it.1.total())));
    assert_eq!(totals(&read), totals(&rollup));
}

#[test]
fn a_rollup_is_decoded_unchanged() {
    let uniform = [0.0, 1.0, 2.5].map(SampleWeights::Uniform);
    for weights in uniform.into_iter().chain([SampleWeights::Mixed]) {
        for minutes in [0, 3] {
            let rollup = generate(minutes, 4, weights);
            let [counts, detail] = encode_both(&rollup);
            let whole = decode(&counts, Some(&detail)).unwrap();
            assert_eq!(
                (&whole.cells, whole.layout()),
                (&rollup.cells, rollup.layout())
            );
            assert_eq!(whole.activity.entries, rollup.activity.entries);
            assert_eq!(
                whole.activity.nodes.as_slice(),
                rollup.activity.nodes.as_slice()
            );
            assert!(whole.names.iter().eq(rollup.names.iter()));
            let values = [0, 1].map(|it| Vec::from_iter(whole.resources.values(it)));
            assert_eq!(values, [[None, Some("")], [Some("shop"), None]]);

            let partial = decode(&counts, None).unwrap();
            assert_eq!(
                (partial.detail, whole.detail),
                (RollupDetailLevel::None, RollupDetailLevel::Full)
            );
            assert_eq!(encode_with_detail(&partial), (counts, None));
        }
    }
}

#[test]
fn only_the_chunks_of_the_wanted_series_are_needed() {
    let mut rollup = generate(200, 30, SampleWeights::Mixed);
    let mut set = RollupSet::new(&[]);
    set.push(&rollup, true);
    let (stored, tier) = (
        &set.tiers[0],
        set.map(|bytes, _, _| Extent::from_bytes(0, bytes)).tiers[0],
    );
    let reader = RollupReader::open(chunk_within(&stored.counts, tier.head()).unwrap()).unwrap();
    let names = reader.series_rows().name;
    let is_wanted = |at: u32| [1, 29].contains(&names[at as usize]);
    let chunks = reader.chunks_with(is_wanted);
    assert!(chunks.len() == 4 && reader.chunks_with(|_| true).len() > 6);

    let chunk = |extent: Extent| {
        let bytes = chunk_within(&stored.counts, extent).filter(|_| chunks.contains(&extent));
        bytes.filter(|it| extent.verify_checksum(it).is_ok())
    };
    let read = reader
        .read_series(is_wanted, chunk, stored.detail.as_deref())
        .unwrap();
    rollup.cells.retain(|(key, _)| [1, 29].contains(&key.name));
    let histograms = |rollup: &Rollup| {
        Vec::from_iter(
            rollup
                .cells
                .iter()
                .map(|(key, it)| (*key, it.parts.clone(), it.exemplar)),
        )
    };
    assert_eq!(
        (read.cells.len(), histograms(&read)),
        (400, histograms(&rollup))
    );
}

#[test]
fn the_head_and_the_detail_give_all_parts_and_entries() {
    let rollup = generate(5, 3, SampleWeights::Mixed);
    let [counts, detail] = encode_both(&rollup);
    let reader = RollupReader::open(first_frame(&counts)).unwrap();
    let read = reader.read_only_detail(&detail).unwrap();
    let parts = |it: &Rollup| Vec::from_iter(it.cells.iter().map(|it| (it.0, it.1.parts.clone())));
    assert_eq!(parts(&read), parts(&rollup));
    assert_eq!(read.activity.entries, rollup.activity.entries);
}

#[test]
fn a_correction_is_decoded_unchanged_and_a_truncated_one_is_rejected() {
    let traces = [crate::partition::SplitTrace {
        fingerprint: 7,
        has_duplicates: true,
        stripes: Vec::new(),
    }];
    let rollups = [1, 2].map(|minutes| generate(minutes, 2, SampleWeights::Mixed));
    let stored = SplitTraceCorrection::encode(&traces, &rollups[0], &rollups[1]).unwrap();
    let stored = bytes::Bytes::from(stored);
    let correction = SplitTraceCorrection::parse(&stored).unwrap();
    assert_eq!(correction.traces, traces);
    for (read, written) in correction.decode_rollups().unwrap().iter().zip(&rollups) {
        assert_eq!(read.activity.entries, written.activity.entries);
    }
    for length in 0..stored.len() {
        let truncated = SplitTraceCorrection::parse(&stored.slice(..length));
        assert!(truncated.and_then(|it| it.decode_rollups()).is_err());
    }
}

/// Returns a service summary of `minutes` minutes, with one series for each subject.
fn summary(minutes: u32) -> Rollup {
    let mut activity = generate(minutes, 0, SampleWeights::Mixed).activity;
    for (key, _) in &mut activity.entries {
        key.resource = 0;
        if let ActivityKind::OwnTime { service, .. } = key.subject {
            let role = SpanWorkKind::Other;
            key.subject = ActivityKind::Spans { service, role };
        }
    }
    let mut resources = ResourceGroups::new(Vec::new());
    resources.intern([Some("shop")]);
    Rollup::from_service_summary(resources, activity)
}

fn encode_summaries(summaries: &[Rollup]) -> Vec<u8> {
    let mut writer = ServiceSummaryWriter::default();
    for summary in summaries {
        writer.add(summary);
    }
    writer.finish()
}

#[test]
fn a_service_summary_adds_up_its_inputs_in_the_minutes_that_the_reader_chooses() {
    let summaries = [summary(25), summary(3)];
    let stored = encode_summaries(&summaries);
    let is_wanted = |subject| !matches!(subject, ActivityKind::Address { .. });
    let last = 29_000_020;
    for minutes in [1, 10] {
        let mut merger = RollupMerger::new(RollupLayout {
            minutes,
            attributes: Vec::new(),
        });
        for summary in &summaries {
            merger.add(summary);
        }
        let mut expected = merger.sum().activity.entries.clone();
        expected.retain(|(key, _)| is_wanted(key.subject) && key.minute <= last);
        expected.sort_by_key(|(key, _)| (key.subject, key.minute));

        let merged = |_, minute: u32| (minute <= last).then_some(minute.next_multiple_of(minutes));
        let decoded = decode_service_summary(&stored, is_wanted, merged).unwrap();
        assert_eq!(expected.len(), 5 * (1 + 20 / minutes as usize));
        assert_eq!(decoded.activity.entries, expected);
        assert_eq!(decoded.resources.value(0, 0), Some("shop"));
        assert_eq!(
            decoded.activity.nodes.as_slice(),
            summaries[0].activity.nodes.as_slice()
        );
    }
}

#[test]
fn a_damaged_service_summary_is_rejected_or_safe_to_use() {
    let stored = encode_summaries(&[summary(1)]);
    let payload = SUMMARY.decode_frame(&stored).unwrap();
    let decode_payload = |payload: &[u8]| {
        let frame = SUMMARY.encode_frame(payload);
        decode_service_summary(&frame, |_| true, |_, minute| Some(minute))
    };
    for at in 0..payload.len() {
        assert!(decode_payload(&payload[..at]).is_err());
        for byte in [0, 0x7f, 0xff] {
            let mut damaged = payload.clone();
            damaged[at] = byte;
            if let Ok(decoded) = decode_payload(&damaged) {
                // The merger looks up every code.
                let mut merger = RollupMerger::new(decoded.layout());
                merger.add(&decoded);
            }
        }
    }
}

#[test]
fn a_set_of_an_earlier_revision_is_outdated_and_offers_nothing() {
    let mut set = RollupSet::new(&[]);
    set.push(&generate(1, 1, SampleWeights::Mixed), true);
    set.set_service_summary(encode_summaries(&[summary(1)]));
    let set = set.map(|bytes, _, _| Extent::from_bytes(0, bytes));
    let mut json = serde_json::to_value(&set).unwrap();

    for (revision, is_current) in [(None, false), (Some(1), false), (Some(u32::MAX), true)] {
        json["revision"] = revision.into();
        let stored: RollupSet = serde_json::from_value(json.clone()).unwrap();
        assert_eq!(stored.is_outdated(), !is_current);
        assert_eq!(stored.service_summary().is_some(), is_current);
        assert_eq!(stored.tiers_with(&[]).next().is_some(), is_current);
    }
}

#[test]
fn variances_are_rounded_up_only_once() {
    let mut rollup = generate(1, 3, SampleWeights::Uniform(1.0));
    let exact = [1e40, 0.1, 0.0, 1e6 / 3.0, 2.0, 2.0, 123_456_789.0];
    rollup.cells[1].1.variances = exact.into();
    let decoded = decode(&encode(&rollup), None).unwrap();
    let variances = |cell: usize| decoded.cells[cell].1.variances.to_array();
    for (stored, exact) in variances(1).into_iter().zip(exact) {
        assert!((exact..=exact * 1.000_001).contains(&stored), "{stored}");
    }
    assert_eq!(variances(2), [0.0; PEER_GROUPINGS]);
    assert_eq!(
        decode(&encode(&decoded), None).unwrap().cells,
        decoded.cells
    );
}

#[test]
fn a_day_of_twenty_keys_takes_less_than_two_mebibytes() {
    let size = encode(&generate(1440, 20, SampleWeights::Uniform(1.0))).len();
    assert!(size < (2 << 20), "{size} bytes");
}

#[test]
fn weights_of_one_take_no_space() {
    let buckets = vec![DurationBucket {
        index: 20,
        count: 5,
        weight: 5.0,
    }];
    let mut out = ByteWriter::default();
    put_histogram(&mut out, &DurationHistogram { buckets });
    assert_eq!(out.0, [2, 20, 5]);
}

#[test]
fn detail_is_accepted_only_with_its_own_counts() {
    let [counts, detail] = encode_both(&generate(2, 2, SampleWeights::Mixed));
    let [_, other] = encode_both(&generate(2, 2, SampleWeights::Uniform(1.0)));
    assert_eq!(
        decode(&counts, Some(&other)).unwrap_err().to_string(),
        "the index is damaged in `rollup detail`: it belongs to another rollup"
    );
    assert!(decode(&detail, None).is_err());
}

#[test]
fn a_set_offers_only_the_rollups_that_have_the_attributes() {
    let mut set = RollupSet::new(&["zone", "cloud.region", "team"].map(str::to_owned));
    set.push(&generate(1, 1, SampleWeights::Mixed), false);
    let set = set.map(|bytes, _, _| Extent::from_bytes(0, bytes));
    let json = serde_json::to_string(&set).unwrap();
    assert_eq!(serde_json::from_str::<RollupSet>(&json).unwrap(), set);
    for (attributes, count) in [
        (&[][..], 1),
        (&["team"], 1),
        (&["team", "zone"], 0),
        (&["other"], 0),
    ] {
        assert_eq!(set.tiers_with(attributes).count(), count, "{attributes:?}");
    }
    assert!(!set.is_outdated() && !set.predates_any(&["zone".to_owned()]));
    assert!(set.predates_any(&["other".to_owned()]));

    let later: RollupSet =
        serde_json::from_str(&json.replace("\"version\":3", "\"version\":4")).unwrap();
    assert!(later.tiers_with(&[]).next().is_none());
    assert!(!later.is_outdated() && !later.predates_any(&["other".to_owned()]));
}

#[test]
fn every_truncation_and_every_changed_byte_is_detected() {
    let parts = encode_both(&generate(2, 2, SampleWeights::Mixed));
    for (part, bytes) in parts.iter().enumerate() {
        for at in 0..bytes.len() {
            let mut damaged = parts.clone();
            damaged[part][at] ^= 1 << (at % 8);
            assert!(decode(&damaged[0], Some(&damaged[1])).is_err());
            damaged[part].truncate(at);
            assert!(decode(&damaged[0], Some(&damaged[1])).is_err());
        }
    }
}

/// A faulty writer produces wrong bytes with correct checksums.
#[test]
fn a_damaged_payload_is_rejected_or_safe_to_use() {
    let payloads_of = |rollup: &Rollup| {
        let cells = sorted_cells(rollup);
        let (head, frames) = counts::encode(rollup, &cells, |_, payload| payload.to_vec());
        let [cell_frame, histograms] = frames.try_into().unwrap();
        let detail = encode_detail_payload(rollup, &cells, &head);
        [head, cell_frame, histograms, detail]
    };
    let rollup = generate(2, 2, SampleWeights::Mixed);
    let payloads = payloads_of(&rollup);
    for (part, bytes) in payloads.iter().enumerate() {
        for at in 0..bytes.len() {
            for byte in [0, 1, 0x7f, 0x80, 0xff] {
                let mut damaged = payloads.clone();
                damaged[part][at] = byte;
                let checksum = crc32fast::hash(&damaged[0]);
                damaged[3][..4].copy_from_slice(&checksum.to_le_bytes());
                let Ok(decoded) = decode_payloads(&damaged) else {
                    continue;
                };
                let cells: Vec<_> = decoded.cells.iter().collect();
                assert_eq!(decoded.exemplar_rows(&cells).len(), cells.len());
                let mut merger = RollupMerger::new(RollupLayout {
                    minutes: 60,
                    ..rollup.layout()
                });
                merger.add(&decoded);
                merger.add(&rollup);
                decode_payloads(&payloads_of(merger.sum())).unwrap();
            }
            let mut truncated = payloads.clone();
            truncated[part].truncate(at);
            assert!(decode_payloads(&truncated).is_err());
        }
    }
}
