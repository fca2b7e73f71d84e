//! Validates ring commands and turns them into events.

use takt_model::{Revision, UnixNano};

use super::{
    Added, Command, Event, Fact, Holder, MAX_ADDED, MAX_PARTITIONS, MAX_PER_NODE, MAX_WAIT,
    MAX_ZONES, Partition, Purpose, Rejection, Ring, Rings, Seat, Spec, Standing, Wish, name,
};
use crate::nodes::{Node, NodeName, Zone};
use crate::precondition::matches;
use crate::{Decided, Epoch, Facts, State};

pub(crate) fn decide(state: &State, command: &Command, facts: &Facts) -> Decided<Event> {
    let purpose = command.ring;
    let found = state.ring.by_purpose.get(&purpose);
    let ring = || found.ok_or(Rejection::Unknown(purpose));
    // The rules for a partition that exists and has the expected version.
    let at = |number, if_match| -> Result<_, crate::Rejection> {
        let ring = ring()?;
        let partition = ring.partitions.get(&number);
        let unknown = || Rejection::PartitionUnknown(name(purpose, number));
        let partition = partition.ok_or_else(unknown)?;
        matches(if_match, partition.version)?;
        Ok(PartitionRules {
            state,
            purpose,
            ring,
            number,
            partition,
            now: facts.at,
        })
    };
    let facts = match &command.wish {
        Wish::Configure { spec, if_match } => {
            matches(*if_match, found.map_or(Revision(0), |ring| ring.version))?;
            configure(found, spec)?
        }
        Wish::Add(added) => add(purpose, ring()?, *added)?,
        Wish::Activate {
            partition,
            if_match,
        } => at(*partition, *if_match)?.activate()?,
        Wish::Deactivate {
            partition,
            if_match,
        } => at(*partition, *if_match)?.deactivate()?,
        Wish::Remove {
            partition,
            abandon,
            if_match,
        } => at(*partition, *if_match)?.remove(*abandon)?,
        Wish::Assign {
            partition,
            node,
            if_match,
        } => at(*partition, *if_match)?.assign(node)?,
        Wish::Unassign {
            partition,
            zone,
            if_match,
        } => at(*partition, *if_match)?.unassign(zone)?,
        Wish::HandOver {
            partition,
            to,
            if_match,
        } => at(*partition, *if_match)?.hand_over(to)?,
        Wish::TakeOver {
            partition,
            node,
            epoch,
        } => at(*partition, None)?.take_over(node, *epoch)?,
        Wish::CancelHandover {
            partition,
            zone,
            if_match,
        } => at(*partition, *if_match)?.cancel(zone)?,
        Wish::Flushed {
            partition,
            node,
            epoch,
        } => at(*partition, None)?.flushed(node, *epoch)?,
    };
    let events = facts.into_iter().map(|fact| Event {
        ring: purpose,
        fact,
    });
    Ok(events.collect())
}

/// Returns a partition that the node owns or is taking over, if there is one.
pub(crate) fn held_by(rings: &Rings, node: &NodeName) -> Option<(Purpose, u32)> {
    let holds = |holder: &Option<Holder>| holder.as_ref().is_some_and(|held| held.node == *node);
    rings.by_purpose.iter().find_map(|(purpose, ring)| {
        let (number, _) = ring.partitions.iter().find(|(_, partition)| {
            let mut seats = partition.seats.values();
            seats.any(|seat| holds(&seat.owner) || holds(&seat.heir))
        })?;
        Some((*purpose, *number))
    })
}

fn configure(found: Option<&Ring>, spec: &Spec) -> Result<Vec<Fact>, Rejection> {
    let nanos = |wait: std::time::Duration| u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX);
    let most = u64::try_from(MAX_PARTITIONS).unwrap_or(u64::MAX);
    let zones = u64::try_from(MAX_ZONES).unwrap_or(u64::MAX);
    let longest = nanos(MAX_WAIT);
    let bounds = [
        (
            "partitions",
            u64::from(spec.partitions.unwrap_or(1)),
            1,
            most,
        ),
        (
            "per_node",
            u64::from(spec.per_node),
            1,
            u64::from(MAX_PER_NODE),
        ),
        ("min_owners", u64::from(spec.min_owners), 1, zones),
        ("min_wait", nanos(spec.min_wait), 0, longest),
        ("lookback", nanos(spec.lookback), 0, longest),
        ("reassign_after", nanos(spec.reassign_after), 0, longest),
    ];
    for (field, value, min, max) in bounds {
        if value < min || value > max {
            return Err(Rejection::SpecInvalid {
                field,
                value,
                min,
                max,
            });
        }
    }
    if found.is_some_and(|ring| ring.spec == *spec) {
        return Ok(Vec::new());
    }
    Ok(vec![Fact::Configured { spec: *spec }])
}

fn add(purpose: Purpose, ring: &Ring, added: Added) -> Result<Vec<Fact>, Rejection> {
    match added {
        Added::Number(partition) => {
            if usize::try_from(partition).is_ok_and(|number| number >= MAX_PARTITIONS) {
                return Err(Rejection::NumberTooHigh(partition));
            }
            if ring.partitions.contains_key(&partition) {
                return Err(Rejection::PartitionExists(name(purpose, partition)));
            }
            Ok(vec![Fact::Added { partition }])
        }
        Added::Count(count) => {
            if count == 0 || count > MAX_ADDED {
                return Err(Rejection::CountInvalid(count));
            }
            let most = u32::try_from(MAX_PARTITIONS).unwrap_or(u32::MAX);
            let free = (0..most).filter(|number| !ring.partitions.contains_key(number));
            let wanted = usize::try_from(count).unwrap_or(usize::MAX);
            let facts: Vec<Fact> = free
                .take(wanted)
                .map(|partition| Fact::Added { partition })
                .collect();
            if facts.len() < wanted {
                return Err(Rejection::TooMany);
            }
            Ok(facts)
        }
    }
}

/// Decides the commands for one partition.
struct PartitionRules<'a> {
    state: &'a State,
    purpose: Purpose,
    ring: &'a Ring,
    number: u32,
    partition: &'a Partition,
    now: UnixNano,
}

impl PartitionRules<'_> {
    fn name(&self) -> String {
        name(self.purpose, self.number)
    }

    /// Activates the partition if it has enough owners. An inactive one skips `min_wait`, because its owners already
    /// know it.
    fn activate(&self) -> Result<Vec<Fact>, Rejection> {
        match self.partition.standing {
            Standing::Active => return Ok(Vec::new()),
            Standing::Pending | Standing::Inactive => {}
        }
        let present = |holder: &&Holder| self.present(&holder.node);
        let mut since: Vec<UnixNano> = self
            .partition
            .seats
            .values()
            .filter_map(|seat| seat.owner.as_ref().filter(present))
            .map(|owner| owner.since)
            .collect();
        since.sort_unstable();
        let needed = self.ring.spec.min_owners;
        let enough = usize::try_from(needed)
            .ok()
            .and_then(|needed| since.get(needed.checked_sub(1)?));
        let Some(enough) = enough else {
            return Err(Rejection::TooFewOwners {
                partition: self.name(),
                owners: u32::try_from(since.len()).unwrap_or(u32::MAX),
                needed,
            });
        };
        let ready = enough.plus(self.ring.spec.min_wait);
        // If the clock was set back to before the wait began, do not wait.
        if self.partition.standing == Standing::Pending && (*enough..ready).contains(&self.now) {
            return Err(Rejection::TooSoon {
                partition: self.name(),
                seconds: seconds_up(self.now, ready),
            });
        }
        let partition = self.number;
        Ok(vec![Fact::Activated { partition }])
    }

    fn deactivate(&self) -> Result<Vec<Fact>, Rejection> {
        match self.partition.standing {
            Standing::Inactive => return Ok(Vec::new()),
            Standing::Pending => return Err(self.wrong_standing("active")),
            Standing::Active => {}
        }
        let partitions = self.ring.partitions.values();
        if partitions.filter(|other| other.standing.writable()).count() < 2 {
            return Err(Rejection::LastActive(self.name()));
        }
        let partition = self.number;
        Ok(vec![Fact::Deactivated { partition }])
    }

    fn remove(&self, abandon: bool) -> Result<Vec<Fact>, Rejection> {
        if self.partition.standing == Standing::Active {
            return Err(self.wrong_standing("pending or inactive"));
        }
        let removed = |abandoned| {
            Ok(vec![Fact::Removed {
                partition: self.number,
                abandoned,
            }])
        };
        if !self.partition.flushed() {
            return if abandon {
                removed(true)
            } else {
                Err(Rejection::NotFlushed(self.name()))
            };
        }
        let unread = self.partition.since.plus(self.ring.spec.lookback);
        if self.partition.standing == Standing::Inactive && self.now < unread && !abandon {
            return Err(Rejection::Lookback {
                partition: self.name(),
                seconds: seconds_up(self.now, unread),
            });
        }
        removed(false)
    }

    fn assign(&self, node: &NodeName) -> Result<Vec<Fact>, Rejection> {
        let zone = self.fit(node)?.profile.zone.clone();
        if !self.partition.seats.contains_key(&zone) && self.partition.seats.len() >= MAX_ZONES {
            return Err(Rejection::TooManyZones);
        }
        let seat = self.partition.seats.get(&zone);
        let owner = seat.and_then(|seat| seat.owner.as_ref());
        if let Some(owner) = owner {
            if owner.node == *node {
                return Ok(Vec::new());
            }
            if self.present(&owner.node) {
                return Err(self.seat_taken(&zone, owner));
            }
        }
        Ok(vec![Fact::Assigned {
            partition: self.number,
            zone,
            node: node.clone(),
            epoch: self.ring.epoch.next(),
            replaced: owner.map(|owner| owner.node.clone()),
        }])
    }

    fn unassign(&self, zone: &Zone) -> Result<Vec<Fact>, Rejection> {
        let (_, owner) = self.seat(zone)?;
        if self.present(&owner.node) {
            return Err(self.seat_taken(zone, owner));
        }
        Ok(vec![Fact::Unassigned {
            partition: self.number,
            zone: zone.clone(),
            node: owner.node.clone(),
            epoch: owner.epoch,
        }])
    }

    fn hand_over(&self, to: &NodeName) -> Result<Vec<Fact>, Rejection> {
        let zone = &self.fit(to)?.profile.zone;
        let (seat, owner) = self.seat(zone)?;
        if owner.node == *to {
            return Ok(Vec::new());
        }
        match &seat.heir {
            Some(heir) if heir.node == *to => return Ok(Vec::new()),
            Some(heir) => {
                return Err(Rejection::HandoverUnderWay {
                    partition: self.name(),
                    zone: zone.clone(),
                    heir: heir.node.clone(),
                });
            }
            None => {}
        }
        Ok(vec![Fact::HandoverStarted {
            partition: self.number,
            zone: zone.clone(),
            from: owner.node.clone(),
            to: to.clone(),
            epoch: self.ring.epoch.next(),
        }])
    }

    fn take_over(&self, node: &NodeName, epoch: Epoch) -> Result<Vec<Fact>, Rejection> {
        for (zone, seat) in &self.partition.seats {
            let (Some(owner), heir) = (&seat.owner, &seat.heir) else {
                continue;
            };
            if held(owner, node, epoch) {
                return Ok(Vec::new());
            }
            if heir.as_ref().is_some_and(|heir| held(heir, node, epoch)) {
                return Ok(vec![Fact::HandoverCompleted {
                    partition: self.number,
                    zone: zone.clone(),
                    from: owner.node.clone(),
                    to: node.clone(),
                    epoch,
                }]);
            }
        }
        Err(self.fenced(node, epoch))
    }

    fn cancel(&self, zone: &Zone) -> Result<Vec<Fact>, Rejection> {
        let (seat, _) = self.seat(zone)?;
        match &seat.heir {
            Some(heir) => Ok(vec![Fact::HandoverCancelled {
                partition: self.number,
                zone: zone.clone(),
                to: heir.node.clone(),
                epoch: heir.epoch,
            }]),
            None => Err(Rejection::NoHandover {
                partition: self.name(),
                zone: zone.clone(),
            }),
        }
    }

    fn flushed(&self, node: &NodeName, epoch: Epoch) -> Result<Vec<Fact>, Rejection> {
        let owned = self.partition.seats.iter().find(|(_, seat)| {
            let owner = seat.owner.as_ref();
            owner.is_some_and(|owner| held(owner, node, epoch))
        });
        let Some((zone, seat)) = owned else {
            return Err(self.fenced(node, epoch));
        };
        if self.partition.standing != Standing::Inactive {
            return Err(self.wrong_standing("inactive"));
        }
        if seat.flushed_at.is_some() {
            return Ok(Vec::new());
        }
        Ok(vec![Fact::Flushed {
            partition: self.number,
            zone: zone.clone(),
            node: node.clone(),
            epoch,
        }])
    }

    /// Returns the node, if it is joined and has a role that can own partitions of this ring.
    fn fit(&self, node: &NodeName) -> Result<&Node, Rejection> {
        let found = self
            .state
            .nodes
            .by_name
            .get(node)
            .ok_or_else(|| Rejection::NodeUnknown(node.clone()))?;
        if found.standing != crate::nodes::Standing::Joined {
            return Err(Rejection::NodeAway(node.clone()));
        }
        let mut roles = found.profile.roles.iter();
        if !roles.any(|role| self.purpose.takes(*role)) {
            return Err(Rejection::NodeUnfit {
                node: node.clone(),
                ring: self.purpose,
            });
        }
        Ok(found)
    }

    fn present(&self, node: &NodeName) -> bool {
        let found = self.state.nodes.by_name.get(node);
        found.is_some_and(|found| found.standing.present())
    }

    fn seat(&self, zone: &Zone) -> Result<(&Seat, &Holder), Rejection> {
        let seat = self.partition.seats.get(zone);
        seat.and_then(|seat| Some((seat, seat.owner.as_ref()?)))
            .ok_or_else(|| Rejection::SeatEmpty {
                partition: self.name(),
                zone: zone.clone(),
            })
    }

    fn seat_taken(&self, zone: &Zone, owner: &Holder) -> Rejection {
        Rejection::SeatTaken {
            partition: self.name(),
            zone: zone.clone(),
            owner: owner.node.clone(),
        }
    }

    fn fenced(&self, node: &NodeName, epoch: Epoch) -> Rejection {
        Rejection::Fenced {
            partition: self.name(),
            node: node.clone(),
            epoch,
        }
    }

    fn wrong_standing(&self, wanted: &'static str) -> Rejection {
        Rejection::WrongStanding {
            partition: self.name(),
            standing: self.partition.standing,
            wanted,
        }
    }
}

fn held(holder: &Holder, node: &NodeName, epoch: Epoch) -> bool {
    holder.node == *node && holder.epoch == epoch
}

fn seconds_up(now: UnixNano, until: UnixNano) -> u64 {
    until
        .since(now)
        .as_nanos()
        .div_ceil(1_000_000_000)
        .try_into()
        .unwrap_or(u64::MAX)
}
