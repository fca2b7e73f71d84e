//! Which cluster this node belongs to. The file remembers, for ever.

use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use prost::Message as _;
use redb::Durability;
use takt_domain::cluster::ClusterId;
use takt_wire::takt::control::log::v1 as stored;

use crate::codec::Stored as _;
use crate::store::{IDENTITY, Store, corrupt, put_value};

/// How a node came to its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Belongs {
    pub(crate) cluster: ClusterId,
    /// It named the cluster itself.
    pub(crate) founder: bool,
    /// The log index at which it was admitted. Earlier entries may list it as a voter from before it lost its disk.
    pub(crate) admitted_at: u64,
}

impl Belongs {
    pub(crate) fn as_founder(cluster: ClusterId) -> Self {
        Self {
            cluster,
            founder: true,
            admitted_at: 0,
        }
    }
}

/// Clones are the same.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    store: Store,
    belongs: Arc<RwLock<Option<Belongs>>>,
    /// Who spoke to this node as to one of its own, while it belonged to none: it has lost its disk.
    claimed_by: Arc<RwLock<Option<ClusterId>>>,
}

impl Identity {
    pub(crate) fn open(store: Store) -> io::Result<Self> {
        let belongs = match store.value_now(IDENTITY)? {
            None => None,
            Some(bytes) => {
                let stored = stored::Identity::decode(bytes.as_slice()).map_err(corrupt)?;
                let cluster = Option::<ClusterId>::from_stored(stored.cluster).map_err(corrupt)?;
                cluster.map(|cluster| Belongs {
                    cluster,
                    founder: stored.founder,
                    admitted_at: stored.admitted_at,
                })
            }
        };
        Ok(Self {
            store,
            belongs: Arc::new(RwLock::new(belongs)),
            claimed_by: Arc::default(),
        })
    }

    /// `None` while it belongs to none: it then takes no part in anything.
    pub(crate) fn known(&self) -> Option<Belongs> {
        *self.belongs.read()
    }

    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.known().map(|belongs| belongs.cluster)
    }

    pub(crate) fn claim(&self, cluster: ClusterId) {
        *self.claimed_by.write() = Some(cluster);
    }

    pub(crate) fn claimed_by(&self) -> Option<ClusterId> {
        *self.claimed_by.read()
    }

    /// On disk when this returns.
    pub(crate) async fn settle(&self, belongs: Belongs) -> io::Result<()> {
        let identity = stored::Identity {
            cluster: belongs.cluster.to_stored(),
            founder: belongs.founder,
            admitted_at: belongs.admitted_at,
        };
        let bytes = identity.encode_to_vec();
        self.store
            .write(Durability::Immediate, move |txn| {
                put_value(txn, IDENTITY, &bytes)
            })
            .await?;
        *self.belongs.write() = Some(belongs);
        Ok(())
    }
}
