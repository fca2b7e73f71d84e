//! Writes a tenant's acknowledged spans to blocks, so that a redaction or a deletion finds them there.
//!
//! With Kafka, a live store reads a partition again if the tenant's traces are still receiving spans,
//! so results can be partial for a short time. A live store that does not respond fails the job, which
//! is then retried. The job does not wait for a live store that the control plane considers lost.
//! That live store discards the redacted spans when it reconnects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use takt_follower::Role;
use takt_journal::bucket::{JournalName, PartitionRole};
use takt_model::TenantId;
use takt_peers::{Peer, Peers};
use takt_wire::takt::ingest::v1::FlushRequest;
use takt_wire::takt::ingest::v1::ingest_service_client::IngestServiceClient;

use crate::{FlushScope, Placement};

const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);

/// The names of the flushed journals, by the address of the process that flushed them.
struct FlushedJournals(BTreeMap<String, Vec<String>>);

impl FlushedJournals {
    fn contains_all(&self, journals: &BTreeSet<JournalName>) -> bool {
        let flushed: BTreeSet<&String> = self.0.values().flatten().collect();
        journals.iter().all(|it| flushed.contains(&it.to_string()))
    }

    /// Returns whether `node` has flushed at `address`. Another node may have taken over the address.
    fn contains_node(&self, node: &str, address: &str) -> bool {
        let mut journals = self.0.get(address).into_iter().flatten();
        journals.any(|it| it.parse::<JournalName>().is_ok_and(|it| it.node == node))
    }
}

fn to_flush_request(scope: &FlushScope) -> FlushRequest {
    FlushRequest {
        tenant: scope.tenant().map(ToString::to_string).unwrap_or_default(),
        keeps_copies: matches!(scope, FlushScope::Store(_)),
    }
}

/// Returns the scope of another process's request.
///
/// # Errors
/// Fails with the reason why the tenant is invalid.
pub fn parse_flush_request(request: &FlushRequest) -> Result<FlushScope, String> {
    // A process of release 0.3.0 names no tenant.
    if request.tenant.is_empty() {
        return Ok(FlushScope::All);
    }
    let tenant = TenantId::new(&request.tenant).map_err(|error| error.to_string())?;
    Ok(match request.keeps_copies {
        true => FlushScope::Store(tenant),
        false => FlushScope::Erase(tenant),
    })
}

impl Placement {
    /// Makes the processes write the acknowledged spans in `scope` to blocks. Returns the nodes that have also emptied
    /// their spools, which exist only in a bucket cluster. Returns `None` if some spans may remain in a journal, for
    /// example because a process did not respond.
    pub async fn flush(&self, scope: &FlushScope) -> Option<BTreeSet<String>> {
        match self {
            Self::Local(_) => self.flush_local(scope).await.map(|_| BTreeSet::new()),
            Self::Bucket(cluster) => {
                let open = cluster.deps.bucket.list_open_journals().await.ok()?;
                let flushed = self
                    .flush_with_peers(scope, cluster.peers(), |_| true)
                    .await;
                let (view, own) = (cluster.deps.lane.view.load(), cluster.peers().identity());
                let nodes = view.nodes.iter().map(|it| (&it.node, &it.address));
                let nodes = nodes
                    .chain([(&own.node, &own.address)])
                    .filter(|(node, address)| flushed.contains_node(node, address))
                    .map(|(node, _)| node.clone());
                flushed.contains_all(&open).then(|| nodes.collect())
            }
            Self::Kafka(cluster) => {
                let open = |duty| cluster.deps.partitions.open_journals(&cluster.view(), duty);
                let peers = &cluster.deps.peers;
                let at = async |role| {
                    self.flush_with_peers(scope, peers, |it| it.has_role(role))
                        .await
                };
                // Samplers feed the block builders, and live stores discard what the block builders have stored.
                let sampled = open(PartitionRole::Sample);
                if !sampled.is_empty() && !at(Role::Sampler).await.contains_all(&sampled) {
                    return None;
                }
                let (built, view) = (open(PartitionRole::Build), cluster.view());
                if !at(Role::BlockBuilder).await.contains_all(&built) {
                    return None;
                }
                let FlushedJournals(purged) = at(Role::LiveStore).await;
                view.members
                    .iter()
                    .all(|it| purged.contains_key(&it.address))
                    .then(BTreeSet::new)
            }
        }
    }

    /// Writes the acknowledged spans in `scope` from this process's lanes to blocks. Returns the names of the flushed
    /// cluster journals, or `None` after a failure or timeout.
    pub async fn flush_local(&self, scope: &FlushScope) -> Option<Vec<String>> {
        if let Some(spool) = self.spool()
            && !spool.flush(FLUSH_TIMEOUT).await
        {
            return None;
        }
        let mut lanes = self.local_lanes().all();
        let purged = join_all(lanes.iter().map(|lane| lane.discard_stored_spans(scope)));
        tokio::time::timeout(FLUSH_TIMEOUT, purged).await.ok()?;
        lanes.retain(|lane| lane.writes_blocks());
        let flushed = join_all(lanes.iter().map(|lane| lane.flush(scope, FLUSH_TIMEOUT))).await;
        let tenures = lanes.iter().filter_map(|lane| lane.epoch.as_ref());
        (!flushed.contains(&false)).then(|| tenures.map(|it| it.log.to_string()).collect())
    }

    /// Flushes this process and the selected peers.
    async fn flush_with_peers(
        &self,
        scope: &FlushScope,
        peers: &Peers,
        is_selected: impl Fn(&Peer) -> bool,
    ) -> FlushedJournals {
        let others = peers.responsive_peers().into_iter().filter(is_selected);
        let others = others.map(|peer| async move {
            let mut client = IngestServiceClient::new(peer.channel.clone());
            let request = to_flush_request(scope);
            let flushed = peer.call(client.flush(request)).await.ok()?;
            Some((peer.address.to_string(), flushed.into_inner().logs))
        });
        let (here, others) = futures::join!(self.flush_local(scope), join_all(others));
        let here = here.map(|journals| (peers.identity().address.clone(), journals));
        FlushedJournals(others.into_iter().flatten().chain(here).collect())
    }
}
