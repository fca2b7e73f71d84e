//! Detects replicas whose states have diverged.
//!
//! Each replica computes digests of its state (see [`crate::digest`]) and requests the other voters' digests for the
//! same revision. A replica in the minority stops and marks its file. Without the mark, it could restart and then vote
//! or lead with the wrong state until the next comparison. Comparisons bypass the log, because they check its result.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use redb::Durability;
use takt_domain::State;
use takt_kit::Tasks;
use takt_model::{NodeId, Revision};
use tokio::sync::mpsc;

use crate::codec::digest;
use crate::digest::{Digest, Digests};
use crate::members::Members;
use crate::metrics::Metrics;
use crate::store::{DIVERGED, Store, put_value};

const ASK_WITHIN: Duration = Duration::from_secs(2);
/// Maximum attempts to get the digests. Other voters may need a moment to reach the revision.
const ASK_TIMES: u32 = 5;
const ASK_PAUSE: Duration = Duration::from_secs(1);

/// Result of comparing this replica's digest with those of the other voters.
#[derive(Debug, PartialEq, Eq)]
enum Comparison {
    Same,
    /// A majority of the voters agrees on a different digest, so this replica has diverged.
    Minority,
    /// Some voters have a different digest, but no majority agrees on one, so this replica continues.
    Majority,
    /// Too few voters responded.
    Unknown,
}

/// Task that computes digests of the states that the state machine offers, and compares them with other voters.
#[derive(Debug)]
pub(crate) struct Comparing {
    pub(crate) digests: Digests,
    pub(crate) members: Members,
    pub(crate) store: Store,
    pub(crate) metrics: Metrics,
}

impl Comparing {
    /// Runs until shutdown. Fails, which stops the task group, if this replica is in the minority.
    pub(crate) async fn run(
        self,
        mut due: mpsc::Receiver<Arc<State>>,
        tasks: Tasks,
    ) -> io::Result<()> {
        loop {
            let state = tokio::select! {
                biased;
                () = tasks.stopped() => return Ok(()),
                state = due.recv() => state,
            };
            let Some(state) = state else {
                return Ok(());
            };
            let revision = state.revision;
            let own = self.store.disk().run(move || Ok(digest(&state))).await?;
            self.digests.remember(revision, own);
            tokio::select! {
                biased;
                () = tasks.stopped() => return Ok(()),
                comparison = compare(&self.members, revision, own) => self.conclude(revision, comparison).await?,
            }
        }
    }

    async fn conclude(&self, revision: Revision, comparison: Comparison) -> io::Result<()> {
        let (node, revision) = (self.members.node.0, revision.0);
        match comparison {
            Comparison::Same => self.metrics.compared("same"),
            Comparison::Unknown => self.metrics.compared("unknown"),
            Comparison::Majority => {
                self.metrics.compared("majority");
                tracing::error!(
                    revision,
                    "another voter's control plane state has diverged from this node's"
                );
            }
            Comparison::Minority => {
                self.metrics.compared("minority");
                tracing::error!(
                    node,
                    revision,
                    "this replica's state has diverged from the other voters, so it stops permanently; move its control \
                     log file elsewhere, then restart it with an empty directory and `control.join` set, so that it copies the state from the other voters"
                );
                let mark = move |txn: &_| put_value(txn, DIVERGED, &revision.to_be_bytes());
                self.store.write(Durability::Immediate, mark).await?;
                let text = format!("diverged from the other voters at revision {revision}");
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
        }
        Ok(())
    }
}

async fn compare(members: &Members, revision: Revision, own: Digest) -> Comparison {
    let mut said = BTreeMap::new();
    for attempt in 0..ASK_TIMES {
        let voters = members.voters();
        let others: Vec<(NodeId, String)> = members
            .others()
            .into_iter()
            .filter(|(node, _)| voters.contains(node))
            .collect();
        for (node, address) in &others {
            if said.contains_key(node) {
                continue;
            }
            let asked = members.caller.digest(*node, address, revision, ASK_WITHIN);
            match asked.await {
                Ok(Some(digest)) => {
                    said.insert(*node, digest);
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::debug!(%node, %error, "cannot get another voter's state digest for comparison")
                }
            }
        }
        if said.len() == others.len() {
            break;
        }
        if attempt + 1 < ASK_TIMES {
            tokio::time::sleep(ASK_PAUSE).await;
        }
    }
    judge(own, said.values(), members.voters().len())
}

/// Classifies the digests. This replica is in the minority only if a majority of all voters agrees on another digest.
fn judge<'a>(own: Digest, others: impl Iterator<Item = &'a Digest>, voters: usize) -> Comparison {
    let mut counts: BTreeMap<Digest, usize> = BTreeMap::from([(own, 1)]);
    for digest in others {
        *counts.entry(*digest).or_default() += 1;
    }
    let majority = voters / 2 + 1;
    let agreed = counts.iter().find(|(_, count)| **count >= majority);
    match agreed {
        Some((digest, _)) if *digest != own => Comparison::Minority,
        Some(_) if counts.len() > 1 => Comparison::Majority,
        Some(_) => Comparison::Same,
        None if counts.len() > 1 => Comparison::Majority,
        None => Comparison::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Digest = [1; 32];
    const B: Digest = [2; 32];

    #[test]
    fn only_a_majority_that_says_something_else_makes_a_replica_stop() {
        assert_eq!(judge(A, [A, A].iter(), 3), Comparison::Same);
        assert_eq!(judge(A, [B, B].iter(), 3), Comparison::Minority);
        assert_eq!(judge(A, [A, B].iter(), 3), Comparison::Majority);
        assert_eq!(judge(A, [B].iter(), 3), Comparison::Majority);
        assert_eq!(judge(A, [].iter(), 3), Comparison::Unknown);
        assert_eq!(judge(A, [B, B].iter(), 5), Comparison::Majority);
        assert_eq!(judge(A, [B, B, B].iter(), 5), Comparison::Minority);
        assert_eq!(judge(A, [].iter(), 1), Comparison::Same);
    }
}
