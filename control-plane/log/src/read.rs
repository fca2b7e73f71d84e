//! Linearizable reads on any replica.
//!
//! The leader confirms its leadership. A follower requests the read index from the leader, and waits until it has
//! applied the log up to that index.

use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use takt_domain::State;
use takt_model::NodeId;

use crate::members::Members;
use crate::proposer::{ProposeError, Setback, read_setback, retry_within};

/// Timeout of a read index request to the leader.
const INDEX_WITHIN: Duration = Duration::from_secs(1);

/// Performs linearizable reads. It is cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    pub(crate) members: Members,
    pub(crate) policy: ReadPolicy,
}

impl Reader {
    /// Returns a state that includes every change acknowledged before this call.
    pub(crate) async fn current(&self) -> Result<Arc<State>, ProposeError> {
        self.patiently(|| self.caught_up()).await?;
        Ok(self.members.published.state.load_full())
    }

    async fn caught_up(&self) -> Result<(), Setback> {
        let index = match self.index_once().await {
            Err(Setback::NotLeader(Some(leader))) => self.ask(leader).await?,
            answered => answered?,
        };
        self.applied(index).await
    }

    /// Returns the log index that a replica must apply before it serves a linearizable read. Works only on the leader.
    pub(crate) async fn index(&self) -> Result<u64, ProposeError> {
        self.patiently(|| self.index_once()).await
    }

    async fn index_once(&self) -> Result<u64, Setback> {
        let raft = &self.members.raft;
        match raft.get_read_linearizer(self.policy.clone()).await {
            Ok(linearizer) => Ok(linearizer.read_log_id().index()),
            Err(error) => Err(read_setback(self.members.node, error)),
        }
    }

    async fn ask(&self, leader: NodeId) -> Result<u64, Setback> {
        let address = self.members.address_of(leader);
        let address = address.ok_or(Setback::Later("leader unknown"))?;
        let caller = &self.members.caller;
        let answer = caller.read_index(leader, &address, INDEX_WITHIN).await;
        answer.map_err(|error| {
            tracing::debug!(%leader, %error, "cannot get the latest committed position (Raft read index) from the control plane leader");
            Setback::Later("leader silent")
        })
    }

    async fn applied(&self, index: u64) -> Result<(), Setback> {
        let wait = self.members.raft.wait(Some(self.members.timeout));
        wait.applied_index_at_least(Some(index), "a current read")
            .await
            .map(|_| ())
            .map_err(|_| Setback::Later("not applied"))
    }

    async fn patiently<T, F: Future<Output = Result<T, Setback>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<T, ProposeError> {
        if self.members.identity.known().is_none() {
            return Err(ProposeError::NoCluster);
        }
        retry_within(self.members.timeout, attempt).await
    }
}
