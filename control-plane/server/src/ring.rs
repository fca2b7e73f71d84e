//! API handlers for rings and their partitions.

mod convert;

use takt_domain::ring::{Added, Command, Purpose, Rejection, Ring, Wish, name};
use takt_domain::{CommandId, Facts, State, decide};
use takt_model::UnixNano;
use takt_policy::shards::{shard_of_tenant, shard_of_tenant_since};
use takt_reconcile::{Observed, Waits, plan};
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;
use uuid::Uuid;

use convert::{partition_to_wire, purpose, ring_to_wire, spec, standing_to_wire, zone};

use crate::call::{Call, Methods};
use crate::nodes::node_name;
use crate::page::Page;
use crate::refusal::{found, invalid, rejected};
use crate::request::tenant;

pub(crate) fn methods(methods: &mut Methods) {
    methods.on(|call, request: wire::GetRingRequest| async move {
        let purpose = purpose(request.ring)?;
        let state = call.read().await?;
        let ring = found(find(&state, purpose), Rejection::Unknown(purpose))?;
        Ok(wire::GetRingResponse { ring })
    });
    methods.on(|call, _: wire::ListRingsRequest| async move {
        let state = call.read().await?;
        let rings = state.ring.by_purpose.iter();
        let rings = rings.map(|(purpose, ring)| ring_to_wire(*purpose, ring));
        let rings = rings.collect();
        Ok(wire::ListRingsResponse { rings })
    });
    methods.on(|call, request: wire::UpdateRingRequest| async move {
        let ring = purpose(request.ring)?;
        let wish = Wish::Configure {
            spec: spec(request.spec.unwrap_or_default()),
            if_match: call.if_match(),
        };
        let command = Command { ring, wish };
        let (outcome, ring) = call.change_one(command, |state| find(state, ring)).await?;
        Ok(wire::UpdateRingResponse { outcome, ring })
    });
    methods.on(|call, _: wire::PreviewPlanRequest| async move {
        let state = call.read().await?;
        let now = call.now();
        let facts = Facts {
            at: now,
            command: CommandId(Uuid::nil()),
        };
        let steps = plan(&state, &Observed::default(), &Waits::default(), now);
        let steps = steps.iter().filter_map(|command| {
            let events = decide(&state, command, &facts).ok()?;
            Some(wire::PlannedStep {
                sentences: events.iter().map(ToString::to_string).collect(),
                events: takt_log::events_to_wire(&events),
            })
        });
        Ok(wire::PreviewPlanResponse {
            steps: steps.collect(),
            revision: state.revision.0,
        })
    });
    methods.on(|call, request: wire::GetTenantShardRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let purpose = purpose(request.ring)?;
        let state = call.read().await?;
        let ring = ring_of(&state, purpose)?;
        let partitions = match request.since {
            0 => shard_of_tenant(ring.candidates(), &tenant, request.size),
            since => {
                shard_of_tenant_since(ring.candidates(), &tenant, request.size, UnixNano(since))
            }
        };
        Ok(wire::GetTenantShardResponse { partitions })
    });
    partitions(methods);
    partition_standing(methods);
    partition_holders(methods);
}

fn partitions(methods: &mut Methods) {
    methods.on(|call, request: wire::GetPartitionRequest| async move {
        let (ring, number) = (purpose(request.ring)?, request.partition);
        let state = call.read().await?;
        ring_of(&state, ring)?;
        let partition = find_partition(&state, ring, number);
        let partition = found(partition, Rejection::PartitionUnknown(name(ring, number)))?;
        Ok(wire::GetPartitionResponse { partition })
    });
    methods.on(|call, request: wire::ListPartitionsRequest| async move {
        let purpose = purpose(request.ring)?;
        let page = Page::asked(request.page_size, &request.page_token, str::parse)?;
        let states: Vec<wire::PartitionState> = request.states().collect();
        let held = |seat: &wire::PartitionSeat| {
            let holders = [&seat.owner, &seat.heir].into_iter().flatten();
            holders.into_iter().any(|held| held.node == request.node)
        };
        let state = call.read().await?;
        let partitions = ring_of(&state, purpose)?.partitions.range(page.range());
        let rows = partitions
            .filter(|(_, it)| states.is_empty() || states.contains(&standing_to_wire(it.standing)))
            .map(|(number, it)| (*number, partition_to_wire(purpose, *number, it)))
            .filter(|(_, row)| request.node.is_empty() || row.seats.iter().any(held));
        let (partitions, next_page_token) = page.cut(rows);
        Ok(wire::ListPartitionsResponse {
            partitions,
            next_page_token,
        })
    });
    methods.on(|call, request: wire::AddPartitionsRequest| async move {
        use wire::add_partitions_request::Which;
        let ring = purpose(request.ring)?;
        let wish = Wish::Add(match request.which {
            Some(Which::Number(number)) => Added::Number(number),
            Some(Which::Count(count)) => Added::Count(count),
            None => {
                let text = "specify a partition `number` or a `count` of partitions";
                return Err(invalid("PARTITION_MISSING", text));
            }
        });
        let command = Command { ring, wish };
        let (outcome, ring) = call.make(command, |state| find(state, ring)).await?;
        Ok(wire::AddPartitionsResponse { outcome, ring })
    });
    methods.on(|call, request: wire::RemovePartitionRequest| async move {
        let ring = purpose(request.ring)?;
        let wish = Wish::Remove {
            partition: request.partition,
            abandon: request.abandon,
            if_match: call.if_match(),
        };
        let outcome = call.change(Command { ring, wish }).await?.outcome;
        Ok(wire::RemovePartitionResponse { outcome })
    });
}

fn partition_standing(methods: &mut Methods) {
    methods.on(|call, request: wire::ActivatePartitionRequest| async move {
        let wish = Wish::Activate {
            partition: request.partition,
            if_match: call.if_match(),
        };
        let (outcome, partition) = change(&call, request.ring, request.partition, wish).await?;
        Ok(wire::ActivatePartitionResponse { outcome, partition })
    });
    methods.on(
        |call, request: wire::DeactivatePartitionRequest| async move {
            let wish = Wish::Deactivate {
                partition: request.partition,
                if_match: call.if_match(),
            };
            let (outcome, partition) = change(&call, request.ring, request.partition, wish).await?;
            Ok(wire::DeactivatePartitionResponse { outcome, partition })
        },
    );
}

fn partition_holders(methods: &mut Methods) {
    methods.on(|call, request: wire::AssignPartitionRequest| async move {
        let wish = Wish::Assign {
            partition: request.partition,
            node: node_name(&request.node)?,
            if_match: call.if_match(),
        };
        let (outcome, partition) = change(&call, request.ring, request.partition, wish).await?;
        Ok(wire::AssignPartitionResponse { outcome, partition })
    });
    methods.on(|call, request: wire::UnassignPartitionRequest| async move {
        let wish = Wish::Unassign {
            partition: request.partition,
            zone: zone(&request.zone)?,
            if_match: call.if_match(),
        };
        let (outcome, partition) = change(&call, request.ring, request.partition, wish).await?;
        Ok(wire::UnassignPartitionResponse { outcome, partition })
    });
    methods.on(|call, request: wire::HandOverPartitionRequest| async move {
        let wish = Wish::HandOver {
            partition: request.partition,
            to: node_name(&request.node)?,
            if_match: call.if_match(),
        };
        let (outcome, partition) = change(&call, request.ring, request.partition, wish).await?;
        Ok(wire::HandOverPartitionResponse { outcome, partition })
    });
    methods.on(|call, request: wire::CancelHandoverRequest| async move {
        let wish = Wish::CancelHandover {
            partition: request.partition,
            zone: zone(&request.zone)?,
            if_match: call.if_match(),
        };
        let (outcome, partition) = change(&call, request.ring, request.partition, wish).await?;
        Ok(wire::CancelHandoverResponse { outcome, partition })
    });
}

/// Runs a command on a partition, and returns the outcome and the updated partition.
async fn change(
    call: &Call,
    ring: i32,
    partition: u32,
    wish: Wish,
) -> Result<(Option<wire::Outcome>, Option<wire::Partition>), Status> {
    let ring = purpose(ring)?;
    let find = |state: &State| find_partition(state, ring, partition);
    call.change_one(Command { ring, wish }, find).await
}

/// Looks up a ring and converts it to its API message.
pub(crate) fn find(state: &State, purpose: Purpose) -> Option<wire::Ring> {
    let ring = state.ring.by_purpose.get(&purpose)?;
    Some(ring_to_wire(purpose, ring))
}

/// Looks up a partition and converts it to its API message.
pub(crate) fn find_partition(
    state: &State,
    purpose: Purpose,
    number: u32,
) -> Option<wire::Partition> {
    let ring = state.ring.by_purpose.get(&purpose)?;
    let partition = ring.partitions.get(&number)?;
    Some(partition_to_wire(purpose, number, partition))
}

fn ring_of(state: &State, purpose: Purpose) -> Result<&Ring, Status> {
    let found = state.ring.by_purpose.get(&purpose);
    found.ok_or_else(|| rejected(&Rejection::Unknown(purpose).into()))
}
