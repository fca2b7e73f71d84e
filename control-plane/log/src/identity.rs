//! The cluster that this node belongs to, which the log file records permanently.

use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use prost::Message as _;
use redb::Durability;
use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::cluster::ClusterId;

use crate::codec::Stored as _;
use crate::store::{IDENTITY, LogStore, corruption_error, put_value};

/// A node's cluster, and how the node joined it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClusterAdmission {
    pub(crate) cluster: ClusterId,
    /// Whether this node created the cluster.
    pub(crate) founder: bool,
    /// Raft log index at which this node was admitted to the cluster. The node starts no election before its log
    /// reaches this index, because earlier entries may list it as a voter from before it lost its disk.
    pub(crate) admitted_at: u64,
}

impl ClusterAdmission {
    pub(crate) fn for_founder(cluster: ClusterId) -> Self {
        Self {
            cluster,
            founder: true,
            admitted_at: 0,
        }
    }
}

/// Records which cluster this node belongs to, in memory and in the log file. Clones share the same state.
#[derive(Debug, Clone)]
pub(crate) struct ClusterIdentity {
    store: LogStore,
    membership: Arc<RwLock<Option<ClusterAdmission>>>,
    /// The cluster that sent this node a Raft message while the node had no cluster. Such a message shows that the node
    /// was a member and lost its disk.
    claimed_by: Arc<RwLock<Option<ClusterId>>>,
}

impl ClusterIdentity {
    pub(crate) fn open(store: LogStore) -> io::Result<Self> {
        let membership = match store.get_value_blocking(IDENTITY)? {
            None => None,
            Some(bytes) => {
                let stored =
                    stored::Identity::decode(bytes.as_slice()).map_err(corruption_error)?;
                let cluster =
                    Option::<ClusterId>::from_stored(stored.cluster).map_err(corruption_error)?;
                cluster.map(|cluster| ClusterAdmission {
                    cluster,
                    founder: stored.founder,
                    admitted_at: stored.admitted_at,
                })
            }
        };
        Ok(Self {
            store,
            membership: Arc::new(RwLock::new(membership)),
            claimed_by: Arc::default(),
        })
    }

    /// Returns this node's cluster and how the node joined. Returns `None` if the node belongs to no cluster, and so
    /// takes no part in Raft.
    pub(crate) fn admission(&self) -> Option<ClusterAdmission> {
        *self.membership.read()
    }

    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.admission().map(|membership| membership.cluster)
    }

    pub(crate) fn record_former_cluster(&self, cluster: ClusterId) {
        *self.claimed_by.write() = Some(cluster);
    }

    pub(crate) fn former_cluster(&self) -> Option<ClusterId> {
        *self.claimed_by.read()
    }

    /// Sets the node's cluster identity, and syncs it to disk before returning.
    pub(crate) async fn persist(&self, membership: ClusterAdmission) -> io::Result<()> {
        let identity = stored::Identity {
            cluster: membership.cluster.to_stored(),
            founder: membership.founder,
            admitted_at: membership.admitted_at,
        };
        let bytes = identity.encode_to_vec();
        self.store
            .write(Durability::Immediate, move |txn| {
                put_value(txn, IDENTITY, &bytes)
            })
            .await?;
        *self.membership.write() = Some(membership);
        Ok(())
    }
}
