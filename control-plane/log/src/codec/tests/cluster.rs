//! Example events about the control plane's own cluster, for the codec tests.

use prost::Message as _;
use takt_control_wire::takt::control::log::v1::Snapshot;
use takt_domain::State;
use takt_domain::cluster::{ClusterId, Event};
use uuid::Uuid;

use super::super::encode_snapshot;
use crate::LEVEL;
use crate::types::AppliedRaftPosition;

pub(super) fn corpus() -> Vec<(&'static str, takt_domain::Event)> {
    let id = ClusterId(Uuid::from_u128(0x1234));
    vec![
        (
            "cluster-0001-founded",
            Event::Founded { cluster: id }.into(),
        ),
        (
            "cluster-0002-level-raised",
            Event::LevelRaised { level: 9 }.into(),
        ),
    ]
}

/// Returns the `TimeNoted` example, which was added after the other level 8 events but before the first release.
pub(super) fn noted() -> Vec<(&'static str, takt_domain::Event)> {
    vec![("cluster-0003-time-noted", Event::TimeNoted.into())]
}

#[test]
fn a_snapshot_is_of_the_level_of_the_cluster_and_not_of_the_build() {
    let mut state = State::default();
    state.cluster.level = LEVEL - 1;
    let bytes = encode_snapshot(&state, &AppliedRaftPosition::default());
    let snapshot = Snapshot::decode(bytes.as_slice()).unwrap();
    assert_eq!(snapshot.level, LEVEL - 1);
}
