//! Cluster commands that must have no effect, because only the leader names the cluster and raises
//! its format level.

use rand::RngExt as _;
use rand::rngs::SmallRng;
use takt_domain::cluster::{ClusterId, Command as Wish, FIRST_LEVEL};
use takt_domain::{Command, State};
use uuid::Uuid;

pub(crate) fn cluster_command(rng: &mut SmallRng, known: &State) -> Command {
    let wish = match (known.cluster.id, rng.random_range(0..4)) {
        (Some(id), 0) => Wish::Bootstrap { id },
        (Some(_), 1) => Wish::Bootstrap {
            id: ClusterId(Uuid::from_u128(rng.random())),
        },
        (_, 2) => Wish::RaiseLevel {
            level: FIRST_LEVEL,
            configured_rules: Vec::new(),
        },
        _ => Wish::RaiseLevel {
            level: FIRST_LEVEL - 1,
            configured_rules: Vec::new(),
        },
    };
    wish.into()
}
