//! Codec tests for segments of the decision index, covering every event and every kind of filter.

use takt_domain::decisions::{
    DecisionFileId, DecisionFileMeta, Event, FileRetirementReason, OffsetRange, PolicyTraceCounts,
    SamplingOutcomeCounts, TraceIdSetEncoding,
};
use takt_domain::policies::PolicyId;
use takt_model::{NodeId, TimeRange};

use super::*;

pub(super) fn corpus() -> Vec<(&'static str, crate::codec::Event)> {
    let tenant = || TenantId::new("team-1").unwrap();
    let retired = |number, reason| Event::Retired {
        tenant: tenant(),
        segment: name(number),
        reason,
    };
    let mut corpus = vec![
        (
            "decisions-0001-registered",
            Event::Registered {
                tenant: tenant(),
                segment: Box::new(segment(1, TraceIdSetEncoding::Exact)),
            }
            .into(),
        ),
        (
            "decisions-0002-superseded",
            Event::Superseded {
                tenant: tenant(),
                replaced: vec![name(1), name(2)],
                by: Box::new(segment(3, TraceIdSetEncoding::Derived)),
            }
            .into(),
        ),
        (
            "decisions-0003-retired-expired",
            retired(3, FileRetirementReason::Expired).into(),
        ),
        (
            "decisions-0003-retired-superseded",
            retired(3, FileRetirementReason::Superseded).into(),
        ),
        (
            "decisions-0003-retired-asked",
            retired(3, FileRetirementReason::Asked).into(),
        ),
        (
            "decisions-0004-forgotten",
            Event::Forgotten {
                tenant: tenant(),
                segment: name(3),
            }
            .into(),
        ),
        (
            "decisions-0005-cleared",
            Event::Cleared { tenant: tenant() }.into(),
        ),
    ];
    let named = [
        "decisions-0001-registered-none",
        "decisions-0001-registered-hashed",
        "decisions-0001-registered-xor",
        "decisions-0001-registered-binary-fuse",
        "decisions-0001-registered-bloom",
        "decisions-0001-registered-cuckoo",
    ];
    for (file, filter) in named.into_iter().zip(filters()) {
        let event = Event::Registered {
            tenant: tenant(),
            segment: Box::new(segment(4, filter)),
        };
        corpus.push((file, event.into()));
    }
    corpus
}

#[test]
fn a_segment_with_a_part_that_is_missing_is_not_read() {
    let read = |change: &dyn Fn(&mut stored::SegmentSpec)| {
        let mut segment = segment(1, TraceIdSetEncoding::Exact).to_stored().unwrap();
        change(&mut segment);
        stored_field::<DecisionFileMeta, _>("segment", Some(segment))
            .map_err(|error| error.to_string())
    };
    assert!(read(&|_| ()).is_ok());
    let refused = |why: &str| Err(why.to_owned());
    assert_eq!(
        read(&|it| it.id.truncate(15)),
        refused("`segment.id` is invalid: invalid byte length: expected 16 bytes, found 15")
    );
    assert_eq!(
        read(&|it| it.kept_filter = None),
        refused("`kept_filter` is missing")
    );
    let too_wide = |it: &mut stored::SegmentSpec| {
        let (fingerprint_bits, seed) = (256, 0);
        let filter = stored::XorFilter {
            fingerprint_bits,
            seed,
        };
        it.dropped_filter = Some(stored::IdFilter {
            filter: Some(stored::id_filter::Filter::Xor(filter)),
        });
    };
    assert_eq!(
        read(&too_wide),
        refused("`fingerprint_bits` is invalid: number too large to fit in target type")
    );
}

proptest! {
    #[test]
    fn segments_survive_their_snapshot(fates in prop::collection::vec(0_u8..4, 0..12)) {
        let mut state = State::default();
        let tenant = TenantId::new("team-1").unwrap();
        let mut events = Vec::new();
        for (fate, number) in fates.into_iter().zip(1_u128..) {
            let filter = filters()[usize::try_from(number % 6).unwrap()];
            let mut segment = segment(number, filter);
            let from = u64::try_from(number).unwrap() * 10;
            segment.ranges = [OffsetRange { partition: 1, from, to: from + 10 }].into();
            let (tenant, id) = (tenant.clone(), segment.id);
            events.push(Event::Registered { tenant: tenant.clone(), segment: Box::new(segment) }.into());
            if fate > 0 {
                let reason = FileRetirementReason::Expired;
                events.push(Event::Retired { tenant: tenant.clone(), segment: id, reason }.into());
            }
            if fate > 2 {
                events.push(Event::Forgotten { tenant, segment: id }.into());
            }
        }
        state.apply(&EventBatch { decided_at: Revision(0), ..batch_of(events) });
        let sealed = encode_snapshot(&state, &AppliedRaftPosition::default());
        let (opened, applied) = decode_snapshot(&sealed).unwrap();
        prop_assert_eq!(encode_snapshot(&opened, &applied), sealed);
        prop_assert_eq!(opened, state);
    }
}

fn name(number: u128) -> DecisionFileId {
    DecisionFileId(Uuid::from_u128(number))
}

fn filters() -> [TraceIdSetEncoding; 6] {
    let seed = 42;
    [
        TraceIdSetEncoding::None,
        TraceIdSetEncoding::Hashed {
            hash_bits: 64,
            seed,
        },
        TraceIdSetEncoding::Xor {
            fingerprint_bits: 8,
            seed,
        },
        TraceIdSetEncoding::BinaryFuse {
            fingerprint_bits: 16,
            seed,
        },
        TraceIdSetEncoding::Bloom {
            bits: 1 << 20,
            hashes: 7,
            seed,
        },
        TraceIdSetEncoding::Cuckoo {
            fingerprint_bits: 12,
            bucket: 4,
            seed,
        },
    ]
}

fn segment(number: u128, dropped: TraceIdSetEncoding) -> DecisionFileMeta {
    let range = |partition, from, to| OffsetRange {
        partition,
        from,
        to,
    };
    let times = |start, end| TimeRange {
        start: UnixNano(start),
        end: UnixNano(end),
    };
    DecisionFileMeta {
        id: name(number),
        node: NodeId(5),
        epoch: 6,
        ranges: [range(1, 100, 200), range(2, 0, 50)].into(),
        traces: times(1_700_000_000_000_000_000, 1_700_000_060_000_000_000),
        decided: times(1_700_000_030_000_000_000, 1_700_000_090_000_000_000),
        policy_versions: (Revision(7), Revision(9)),
        counts: SamplingOutcomeCounts {
            kept: 10,
            dropped: 200,
            discarded: 3,
        },
        policies: [PolicyTraceCounts {
            policy: PolicyId(1),
            matched: 20,
            decided: 10,
        }]
        .into(),
        path: "team-1/decisions/0001".into(),
        bytes: 4096,
        format: 1,
        kept: TraceIdSetEncoding::Exact,
        dropped,
        expires_at: UnixNano(1_700_086_400_000_000_000),
    }
}
