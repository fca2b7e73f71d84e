//! Sampling policies and the segments of the decision index.

use rand::RngExt as _;
use rand::rngs::SmallRng;
use takt_control_stored::{AlwaysSampleRule, PolicyRule, PolicyStage, TraceFlagsRule};
use takt_domain::decisions::{
    self, DecisionFileId, DecisionFileMeta, OffsetRange, SamplingOutcomeCounts, TraceIdSetEncoding,
};
use takt_domain::policies::{self, DesiredPolicy, PolicyRef, Rule, Spec};
use takt_domain::{Command, State};
use takt_model::{NodeId, Revision, TimeRange, UnixNano};
use uuid::Uuid;

use super::tenants::{random_if_match, random_tenant_id};
use crate::plan::pick;

pub(crate) fn policy_command(rng: &mut SmallRng, _known: &State) -> Command {
    let tenant = random_tenant_id(rng);
    let if_match = random_if_match(rng, None);
    let policy = PolicyRef::Name(random_name(rng));
    let command = match rng.random_range(0..8) {
        0..3 => policies::Command::Create {
            tenant,
            spec: Box::new(random_spec(rng)),
            if_match,
        },
        3..5 => policies::Command::Update {
            tenant,
            policy,
            spec: Box::new(random_spec(rng)),
            if_match,
        },
        5 => policies::Command::Delete {
            tenant,
            policy,
            if_match,
        },
        6 => policies::Command::Expire { tenant },
        _ => policies::Command::Replace {
            tenant,
            desired: vec![DesiredPolicy {
                policy: None,
                spec: random_spec(rng),
            }],
            if_match,
        },
    };
    command.into()
}

fn random_name(rng: &mut SmallRng) -> String {
    (*pick(rng, &["errors", "slow", "all"])).to_owned()
}

fn random_spec(rng: &mut SmallRng) -> Spec {
    let rule = match rng.random_range(0..2) {
        0 => Rule::AlwaysSample(AlwaysSampleRule {}),
        _ => Rule::TraceFlags(TraceFlagsRule {}),
    };
    Spec {
        name: random_name(rng),
        stage: PolicyStage::Tail.into(),
        rule: Some(PolicyRule { rule: Some(rule) }),
        ..Spec::default()
    }
}

pub(crate) fn segment_command(rng: &mut SmallRng, _known: &State) -> Command {
    let tenant = random_tenant_id(rng);
    let number = rng.random_range(0..10_u64);
    let id = DecisionFileId(Uuid::from_u128(number.into()));
    let command = match rng.random_range(0..8) {
        0..5 => decisions::Command::Register {
            segments: vec![(tenant, build_segment(id, number))],
        },
        5 => decisions::Command::Retire {
            tenant,
            segment: id,
            if_match: None,
        },
        6 => decisions::Command::Expire { tenant },
        _ => decisions::Command::Forget {
            tenant,
            segments: vec![id],
        },
    };
    command.into()
}

fn build_segment(id: DecisionFileId, number: u64) -> DecisionFileMeta {
    let times = TimeRange {
        start: UnixNano(100),
        end: UnixNano(200),
    };
    DecisionFileMeta {
        id,
        node: NodeId(1),
        epoch: 1,
        ranges: [OffsetRange {
            partition: 0,
            from: number * 10,
            to: number * 10 + 12,
        }]
        .into(),
        traces: times,
        decided: times,
        policy_versions: (Revision(0), Revision(0)),
        counts: SamplingOutcomeCounts {
            kept: 1,
            dropped: 1,
            discarded: 0,
        },
        policies: [].into(),
        path: format!("segments/{number}").into(),
        bytes: 100,
        format: 1,
        kept: TraceIdSetEncoding::Exact,
        dropped: TraceIdSetEncoding::Exact,
        expires_at: UnixNano(1_700_000_005_000_000_000),
    }
}
