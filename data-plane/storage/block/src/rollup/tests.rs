//! Tests of the stored form of rollups.

use takt_model::{SpanId, TraceId};
use takt_trace::rollup::{
    ActivityKey, ActivityKind, ActivityMeasures, DurationBucket, DurationHistogram,
    NodeRoleDurations, WeightedCount,
};
use takt_trace::services::{Node, NodeKind, SpanWorkKind};
use takt_trace::span_groups::{SpanExemplar, mix_bits};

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
fn example(seed: u64, key: &SpanGroupKey) -> SpanExemplar<TraceId> {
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

fn generate(minutes: u32, names: u32, weights: SampleWeights) -> Rollup {
    let mut rollup = Rollup::default();
    rollup.services.intern(b"shop");
    add_nodes_and_labels(&mut rollup);
    for name in 0..names {
        rollup.names.intern(format!("GET /{name}").as_bytes());
    }
    for minute in (29_000_000_u32..).take(minutes as usize) {
        for name in 0..names {
            let key = SpanGroupKey {
                service: 1,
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
                powers: fine.to_powers_of_two(),
                parts: vec![NodeRoleDurations {
                    node: 0,
                    role: SpanWorkKind::Request,
                    durations: fine,
                }],
                variances: [variance; PEER_GROUPINGS],
                exemplars: vec![example(seed * 2, &key), example(seed * 2 + 1, &key)],
            };
            rollup.cells.push((key, cell));
        }
        for subject in [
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
        ] {
            let mut measures = ActivityMeasures {
                durations: histogram(minute.into(), weights),
                ..ActivityMeasures::default()
            };
            measures.tallies[minute as usize % 3] = WeightedCount {
                count: 3,
                weight: 4.5,
            };
            rollup
                .activity
                .entries
                .push((ActivityKey { minute, subject }, measures));
        }
    }
    rollup
}

#[test]
fn a_rollup_is_decoded_unchanged() {
    let uniform = [0.0, 1.0, 2.5].map(SampleWeights::Uniform);
    for weights in uniform.into_iter().chain([SampleWeights::Mixed]) {
        for minutes in [0, 3] {
            let rollup = generate(minutes, 4, weights);
            let (counts, detail) = (encode(&rollup), encode_detail(&rollup));
            let whole = decode_with_detail(&counts, &detail).unwrap();
            assert_eq!(whole.cells, rollup.cells);
            assert_eq!(whole.activity.entries, rollup.activity.entries);
            assert_eq!(
                whole.activity.nodes.as_slice(),
                rollup.activity.nodes.as_slice()
            );
            assert!(whole.names.iter().eq(rollup.names.iter()));
            assert_eq!([0, 1].map(|it| whole.service(it)), [None, Some("shop")]);

            let partial = decode(&counts).unwrap();
            assert_eq!(
                (partial.detail, whole.detail),
                (RollupDetailLevel::None, RollupDetailLevel::Full)
            );
            assert_eq!(encode(&partial), counts);
        }
    }
}

#[test]
fn a_detail_of_version_1_gives_its_fine_histograms() {
    let rollup = generate(2, 2, SampleWeights::Mixed);
    let (counts, mut detail) = (encode_counts_payload(&rollup), ByteWriter::default());
    detail.put_raw(&crc32fast::hash(&counts).to_le_bytes());
    for (_, cell) in &rollup.cells {
        put_histogram(&mut detail, &cell.fine_duration_histogram());
    }
    detail.put_usize(0);
    let decoded = decode_payloads(&counts, &detail.0, 1).unwrap();
    assert_eq!(decoded.detail, RollupDetailLevel::Durations);
    for (read, written) in decoded.cells.iter().zip(&rollup.cells) {
        assert_eq!(
            read.1.fine_duration_histogram(),
            written.1.fine_duration_histogram()
        );
    }
}

#[test]
fn variances_are_rounded_up_only_once() {
    let mut rollup = generate(1, 3, SampleWeights::Uniform(1.0));
    let exact = [1e40, 0.1, 0.0, 1e6 / 3.0, 2.0, 2.0, 123_456_789.0];
    rollup.cells[1].1.variances = exact;
    let decoded = decode(&encode(&rollup)).unwrap();
    for (stored, exact) in decoded.cells[1].1.variances.into_iter().zip(exact) {
        assert!((exact..=exact * 1.000_001).contains(&stored), "{stored}");
    }
    assert_eq!(decoded.cells[2].1.variances, [0.0; PEER_GROUPINGS]);
    assert_eq!(decode(&encode(&decoded)).unwrap().cells, decoded.cells);
}

#[test]
fn a_day_of_twenty_keys_takes_less_than_three_mebibytes() {
    let size = encode(&generate(1440, 20, SampleWeights::Uniform(1.0))).len();
    assert!(size < (3 << 20), "{size} bytes");
}

#[test]
fn weights_of_one_take_no_space() {
    let bucket = DurationBucket {
        index: 20,
        count: 5,
        weight: 5.0,
    };
    let buckets = vec![bucket];
    let mut out = ByteWriter::default();
    put_histogram(&mut out, &DurationHistogram { buckets });
    put_variances(&mut out, &generate(2, 2, SampleWeights::Uniform(1.0)).cells);
    assert_eq!(out.0, [2, 20, 5, 0]);
}

#[test]
fn detail_is_accepted_only_with_its_own_counts() {
    let rollup = generate(2, 2, SampleWeights::Mixed);
    let (counts, detail) = (encode(&rollup), encode_detail(&rollup));
    let other = encode_detail(&generate(2, 2, SampleWeights::Uniform(1.0)));
    assert_eq!(
        decode_with_detail(&counts, &other).unwrap_err().to_string(),
        "the index is damaged in `rollup detail`: it belongs to another rollup"
    );
    let lacking = encode_detail(&decode(&counts).unwrap());
    assert!(decode_with_detail(&counts, &lacking).is_err());
    assert!(decode(&detail).is_err());
}

#[test]
fn every_truncation_and_every_changed_byte_is_detected() {
    let rollup = generate(2, 2, SampleWeights::Mixed);
    let parts = [encode(&rollup), encode_detail(&rollup)];
    for (part, bytes) in parts.iter().enumerate() {
        for at in 0..bytes.len() {
            let mut damaged = parts.clone();
            damaged[part][at] ^= 1 << (at % 8);
            assert!(decode_with_detail(&damaged[0], &damaged[1]).is_err());
            damaged[part].truncate(at);
            assert!(decode_with_detail(&damaged[0], &damaged[1]).is_err());
        }
    }
}

/// A faulty writer produces wrong bytes with correct checksums.
#[test]
fn a_damaged_payload_is_rejected_or_safe_to_use() {
    let rollup = generate(2, 2, SampleWeights::Mixed);
    let payloads = [
        encode_counts_payload(&rollup),
        encode_detail_payload(&rollup),
    ];
    for (part, bytes) in payloads.iter().enumerate() {
        for at in 0..bytes.len() {
            for byte in [0, 1, 0x7f, 0x80, 0xff] {
                let mut damaged = payloads.clone();
                damaged[part][at] = byte;
                let [counts, mut detail] = damaged;
                detail[..4].copy_from_slice(&crc32fast::hash(&counts).to_le_bytes());
                let Ok(mut decoded) = decode_payloads(&counts, &detail, 2) else {
                    continue;
                };
                decoded.merge(&rollup);
                let cells: Vec<_> = decoded.cells.iter().collect();
                assert!(decoded.duration_bucket_rows(&cells).len() >= cells.len());
                assert!(decoded.exemplar_rows(&cells).len() >= cells.len());
                decode_payloads(
                    &encode_counts_payload(&decoded),
                    &encode_detail_payload(&decoded),
                    2,
                )
                .unwrap();
            }
            let mut truncated = payloads.clone();
            truncated[part].truncate(at);
            assert!(decode_payloads(&truncated[0], &truncated[1], 2).is_err());
        }
    }
}
