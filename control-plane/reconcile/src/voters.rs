//! Keeps three voters in a cluster as processes come and go. The other members are learners (ADR 57).

use std::convert::Infallible;
use std::time::Duration;

use takt_domain::State;
use takt_domain::nodes::{Standing, Zone};
use takt_kit::Tasks;
use takt_log::{Handle, Leader, MemberError};
use takt_model::NodeId;
use tokio::time::{Instant, sleep};

const VOTERS: usize = 3;
const EVERY: Duration = Duration::from_millis(500);

/// A Raft member, with the status of the process that runs it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Member {
    node: NodeId,
    votes: bool,
    /// Status of the process. It is `None` before the first heartbeat, and after the node is removed from the state.
    standing: Option<Standing>,
    zone: Option<Zone>,
    answers: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Promote(NodeId),
    Demote(NodeId),
    HandOver(NodeId),
    Remove(NodeId),
}

impl Member {
    fn is_fit(&self) -> bool {
        self.answers && self.standing == Some(Standing::Joined)
    }
}

/// Returns the next membership change, if one is needed.
fn plan(members: &[Member], leader: NodeId) -> Option<Step> {
    let voters = || members.iter().filter(|member| member.votes);
    let learners = || members.iter().filter(|member| !member.votes);
    let staying = || voters().filter(|voter| voter.standing == Some(Standing::Joined));
    if staying().count() < VOTERS {
        let beside = |learner: &&Member| staying().filter(|it| it.zone == learner.zone).count();
        let fit = learners().filter(|learner| learner.is_fit());
        if let Some(learner) = fit.min_by_key(beside) {
            return Some(Step::Promote(learner.node));
        }
    }
    let fit = || voters().filter(|voter| voter.is_fit());
    // A lost or draining voter keeps its vote until it has a replacement. It may come back, and demoting it earlier
    // would not make a majority easier to reach.
    let goes = |voter: &&Member| match voter.standing {
        Some(Standing::Joined) => false,
        Some(Standing::Draining | Standing::Lost) => fit().count() >= VOTERS,
        Some(Standing::Left) => true,
        None => !voter.answers,
    };
    // If all processes stop at once, they keep their votes, so that any two can restart the cluster.
    let is_majority_left = 2 * fit().count() >= voters().count();
    match voters().find(goes).filter(|_| is_majority_left) {
        Some(voter) if voter.node == leader => fit().next().map(|next| Step::HandOver(next.node)),
        Some(voter) => Some(Step::Demote(voter.node)),
        None => {
            let is_gone = |it: &&Member| !it.answers && !it.standing.is_some_and(Standing::present);
            learners().find(is_gone).map(|it| Step::Remove(it.node))
        }
    }
}

/// Maintains three voters whenever this node is the leader, until `tasks` stops. `address` is this node's own.
///
/// # Errors
/// Never fails. A change that fails is planned again.
pub async fn run(log: Handle, address: String, tasks: Tasks) -> Result<(), Infallible> {
    loop {
        let turn = async {
            sleep(EVERY).await;
            if log.leader() == Leader::Here
                && let Err(error) = step(&log, &address).await
            {
                tracing::warn!(%error, "cannot change the control plane's voters yet");
            }
        };
        tokio::select! {
            () = tasks.stopped() => return Ok(()),
            () = turn => {}
        }
    }
}

async fn step(log: &Handle, address: &str) -> Result<(), MemberError> {
    let own = log.status().node;
    let mut members = members(log, address);
    let is_joined = |member: &Member| member.standing == Some(Standing::Joined);
    if members.iter().all(is_joined) && plan(&members, own).is_none() {
        return Ok(());
    }
    // Probe the members directly, because missing heartbeats reveal a failure only after about 30 seconds.
    let surveyed = log.cluster().await.members;
    for member in &mut members {
        let asked = surveyed.iter().find(|asked| asked.node == member.node);
        member.answers = asked.is_some_and(|asked| asked.description.is_some());
    }
    let Some(step) = plan(&members, own) else {
        return Ok(());
    };
    match step {
        Step::Promote(node) => log.promote_member(node).await?,
        Step::Demote(node) => log.demote_member(node).await?,
        Step::HandOver(node) => log.transfer_leader(node).await?,
        Step::Remove(node) => log.remove_member(node).await?,
    }
    tracing::info!(?step, "control plane membership changed");
    Ok(())
}

fn members(log: &Handle, address: &str) -> Vec<Member> {
    let (status, state) = (log.status(), log.state());
    let mut all = log.others();
    all.push((status.node, address.to_owned()));
    let member = |(node, address): (NodeId, String)| {
        let nodes = state.nodes.by_name.values();
        let there = nodes.filter(|known| known.profile.address == address);
        let process = there.max_by_key(|known| known.incarnation);
        Member {
            node,
            votes: status.voters.contains(&node),
            standing: process.map(|process| process.standing),
            zone: process.map(|process| process.profile.zone.clone()),
            answers: true,
        }
    };
    all.into_iter().map(member).collect()
}

/// Waits until this process, which has announced that it is leaving, is no longer a voter. Returns early if no joined
/// node remains, or after `at_most`.
pub async fn relieved(log: &Handle, at_most: Duration) {
    let deadline = Instant::now() + at_most;
    let others_stay = |state: &State| {
        let mut nodes = state.nodes.by_name.values();
        nodes.any(|node| node.standing == Standing::Joined)
    };
    while Instant::now() < deadline {
        let status = log.status();
        if !status.voters.contains(&status.node) || !others_stay(&log.state()) {
            return;
        }
        sleep(EVERY / 10).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One word a member, numbered from 1, of which the first leads: `V` voter or `L` learner; `j` joined, `d` draining, `g` gone on purpose, `l` lost or
    /// `u` unknown; its zone; `?` if it does not answer.
    fn planned(members: &str) -> Option<Step> {
        let member = |(node, word): (u64, &str)| Member {
            node: NodeId(node),
            votes: word.starts_with('V'),
            standing: match &word[1..2] {
                "j" => Some(Standing::Joined),
                "d" => Some(Standing::Draining),
                "g" => Some(Standing::Left),
                "l" => Some(Standing::Lost),
                _ => None,
            },
            zone: Zone::new(&word[2..3]).ok(),
            answers: !word.ends_with('?'),
        };
        let members: Vec<Member> = (1..).zip(members.split(' ')).map(member).collect();
        plan(&members, NodeId(1))
    }

    #[test]
    fn three_vote_in_as_many_zones_as_there_are() {
        assert_eq!(planned("Vja Lja Ljb"), Some(Step::Promote(NodeId(3))));
        assert_eq!(planned("Vja Vja Vjb Ljc"), None);
        assert_eq!(planned("Vja Lua Ljb?"), None, "neither is known to work");
    }

    #[test]
    fn who_goes_is_replaced_first() {
        assert_eq!(planned("Vja Vja Vla? Lja"), Some(Step::Promote(NodeId(4))));
        assert_eq!(planned("Vja Vja Vla? Vja"), Some(Step::Demote(NodeId(3))));
        assert_eq!(planned("Vja Vja Lla? Vja"), Some(Step::Remove(NodeId(3))));
        assert_eq!(planned("Vja Vja Vla?"), None, "it may come back");
        assert_eq!(planned("Vja Vja Vga"), Some(Step::Demote(NodeId(3))));
        assert_eq!(planned("Vga Vja"), Some(Step::HandOver(NodeId(2))));
    }

    #[test]
    fn no_vote_is_taken_that_a_majority_needs() {
        assert_eq!(planned("Vga Vga Vga"), None);
        assert_eq!(planned("Vja Vga Vja?"), None);
        assert_eq!(planned("Vja Vja Vja Lua"), None, "it has only just come");
    }
}
