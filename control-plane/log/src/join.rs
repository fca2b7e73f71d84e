//! A node that wants to be a voter asks until the leader says that it is one.
//!
//! What its own log says does not count: while it catches up it reads of members of long ago.

use std::convert::Infallible;
use std::time::Duration;

use takt_kit::{Backoff, Tasks};

use crate::calls::Joined;
use crate::members::Members;

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Where members come and go, some of the addresses are nobody's any more.
const PAUSE_ELASTIC: Duration = Duration::from_secs(1);
/// A wish to join changes the members twice, each on the disks of a majority.
const ASK_WITHIN: Duration = Duration::from_secs(10);

/// Asks the addresses in turn, and whomever they name as leader. A node that knows nobody waits to be taken in.
pub(crate) async fn run(members: Members, at: Vec<String>, tasks: Tasks) -> Result<(), Infallible> {
    let Some(address) = members.address.clone() else {
        return Ok(());
    };
    let mut asked = 0_usize;
    let mut leader = None;
    let max_delay = if members.elastic {
        PAUSE_ELASTIC
    } else {
        PAUSE_MAX
    };
    let mut backoff = Backoff::new(PAUSE_MIN * 2, max_delay);
    loop {
        let known = members.others().into_iter().map(|(_, address)| address);
        let places: Vec<String> = at.iter().cloned().chain(known).collect();
        if places.is_empty() && members.elastic {
            // It is alone so far, and may be let go one day.
            tokio::select! {
                () = tasks.stopped() => return Ok(()),
                () = tokio::time::sleep(PAUSE_MAX) => continue,
            }
        }
        if places.is_empty() {
            return Ok(());
        }
        let place = leader.take();
        let place = place.unwrap_or_else(|| places[asked % places.len()].clone());
        asked = asked.wrapping_add(1);
        let asking = members
            .caller
            .join(&place, &address, members.level, ASK_WITHIN);
        let answer = tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            answer = asking => answer,
        };
        if answer.is_ok() {
            backoff.reset();
        }
        let pause = match answer {
            // Who was away may have been let go, and nobody tells it.
            Ok(Joined::Voter | Joined::Learner) if members.elastic => {
                leader = Some(place);
                PAUSE_MAX
            }
            Ok(Joined::Voter) => {
                tracing::info!(
                    node = members.node.0,
                    "this node is a voter of the control plane"
                );
                return Ok(());
            }
            Ok(Joined::AskAt(address)) => {
                leader = Some(address);
                PAUSE_MIN
            }
            Ok(Joined::Learner) => {
                leader = Some(place);
                PAUSE_MIN
            }
            Err(error) => {
                match members.elastic && members.leader().is_some() {
                    true => {
                        tracing::debug!(%place, %error, "cannot check whether this node is a member of the control plane")
                    }
                    false => {
                        tracing::warn!(%place, %error, "cannot join the control plane yet; retrying")
                    }
                }
                backoff.delay()
            }
        };
        tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            () = tokio::time::sleep(pause) => {}
        }
    }
}
