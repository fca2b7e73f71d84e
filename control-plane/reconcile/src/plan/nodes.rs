//! Plans node changes from heartbeats (join, update, drain, leave and loss), and the removal of nodes that are gone.

use std::time::Duration;

use takt_domain::nodes::{Command, Standing};
use takt_domain::{Command as Any, State};
use takt_model::UnixNano;

use super::{Observed, Waits};

pub(super) fn seen(state: &State, observed: &Observed, waits: &Waits, now: UnixNano) -> Vec<Any> {
    let mut wishes = Vec::new();
    for (name, heard) in &observed.heard {
        if heard.ago > waits.lost_after {
            continue;
        }
        let heartbeat = &heard.heartbeat;
        wishes.push(if heartbeat.leaving {
            // If this process leaves before its join was recorded, its predecessor has left too.
            let known = state.nodes.by_name.get(name);
            let known = known.map_or(heartbeat.incarnation, |node| node.incarnation);
            Command::Leave {
                node: name.clone(),
                incarnation: heartbeat.incarnation.min(known),
            }
        } else {
            Command::Join {
                node: name.clone(),
                incarnation: heartbeat.incarnation,
                profile: heartbeat.profile.clone(),
            }
        });
        let known = state.nodes.by_name.get(name);
        if known.is_some_and(|node| node.incarnation == heartbeat.incarnation) {
            let (node, if_match) = (name.clone(), None);
            wishes.extend(heartbeat.drain.map(|drain| match drain {
                true => Command::Drain { node, if_match },
                false => Command::Resume { node, if_match },
            }));
        }
    }
    for (name, node) in &state.nodes.by_name {
        let heard = observed
            .heard
            .get(name)
            .filter(|heard| heard.heartbeat.incarnation >= node.incarnation)
            .map_or(Duration::MAX, |heard| heard.ago);
        // Silence from before this replica became the leader does not count.
        let silent = heard.min(observed.listening);
        if node.standing.present() && silent > waits.lost_after {
            wishes.push(Command::Lose {
                node: name.clone(),
                incarnation: node.incarnation,
                last_heard: now.minus(silent),
            });
        }
    }
    wishes.into_iter().map(Any::from).collect()
}

pub(super) fn forget(state: &State, observed: &Observed, waits: &Waits) -> Vec<Any> {
    state
        .nodes
        .by_name
        .iter()
        .filter(|(_, node)| match node.standing {
            Standing::Joined | Standing::Draining => false,
            Standing::Left => observed.stood(node.version, waits.forget_left_after),
            Standing::Lost => observed.stood(node.version, waits.forget_lost_after),
        })
        .map(|(name, node)| {
            Any::from(Command::Forget {
                node: name.clone(),
                if_match: Some(node.version),
            })
        })
        .collect()
}
