//! Stored form of the events and state about the Raft cluster itself, such as its ID and its feature level.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::cluster::{Cluster, Event, FIRST_LEVEL};
use takt_domain::time::ClockJump;

use super::DecodeError;
use super::mapping::{Stored, field, message, required, variants};

variants! { Event = ClusterEvent { event: cluster_event::Event } {
    Founded = ClusterFounded { cluster }
    LevelRaised = ClusterLevelRaised { level }
    TimeNoted = ClusterTimeNoted {}
} }

message! { ClockJump = ClockAhead { at, hours } }

impl Stored<stored::Cluster> for Cluster {
    fn to_stored(&self) -> stored::Cluster {
        stored::Cluster {
            cluster: self.id.to_stored(),
            founded_at: self.founded_at.to_stored(),
            level: self.level,
            version: self.version.to_stored(),
        }
    }

    fn from_stored(cluster: stored::Cluster) -> Result<Self, DecodeError> {
        Ok(Self {
            id: field("cluster", cluster.cluster)?,
            founded_at: field("founded_at", cluster.founded_at)?,
            level: cluster.level.max(FIRST_LEVEL),
            version: field("version", cluster.version)?,
        })
    }
}
