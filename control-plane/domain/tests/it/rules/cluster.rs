//! Tests of the commands that set the cluster's ID and feature level.

use takt_domain::Event;
use takt_domain::cluster::{ClusterError, ClusterId, Command, Event as Fact, FIRST_LEVEL};
use takt_model::{Revision, UnixNano};
use uuid::Uuid;

use crate::rules::given::given;

const NOTHING: [Event; 0] = [];
const NAME: ClusterId = ClusterId(Uuid::from_u128(1));

#[test]
fn a_cluster_gets_its_name_once() {
    given(NOTHING)
        .when(Command::Bootstrap { id: NAME })
        .then([Fact::Founded { cluster: NAME }])
        .state(|state| {
            assert_eq!(state.cluster.id, Some(NAME));
            assert_eq!(state.cluster.founded_at, UnixNano(1));
            assert_eq!(state.cluster.version, Revision(1));
        });
    given([Fact::Founded { cluster: NAME }])
        .when(Command::Bootstrap { id: NAME })
        .nothing();
    let id = ClusterId(Uuid::from_u128(2));
    given([Fact::Founded { cluster: NAME }])
        .when(Command::Bootstrap { id })
        .refused(ClusterError::Founded(NAME));
}

#[test]
fn the_level_rises_and_never_falls() {
    let level = FIRST_LEVEL + 1;
    given(NOTHING)
        .when(Command::RaiseLevel {
            level,
            configured_rules: Vec::new(),
        })
        .then([Fact::LevelRaised { level }])
        .state(|state| assert_eq!(state.cluster.level, level));
    given([Fact::LevelRaised { level }])
        .when(Command::RaiseLevel {
            level,
            configured_rules: Vec::new(),
        })
        .nothing();
    let refused = ClusterError::LevelFalls {
        asked: FIRST_LEVEL,
        current: level,
    };
    given([Fact::LevelRaised { level }])
        .when(Command::RaiseLevel {
            level: FIRST_LEVEL,
            configured_rules: Vec::new(),
        })
        .refused(refused);
}
