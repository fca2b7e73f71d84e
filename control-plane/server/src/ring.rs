//! API handlers for rings, which assign partitions to nodes.

mod convert;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::ring::{
    Command, NewPartitions, Ring, RingCommand, RingError, RingKind, partition_name,
};
use takt_domain::{CommandContext, CommandId, State, decide};
use takt_model::UnixNano;
use takt_policy::shards::{tenant_partitions_since, tenant_write_partitions};
use takt_reconcile::{LeaderObservations, ReconcileTimeouts, plan};
use tonic::Status;
use uuid::Uuid;

use convert::{
    parse_ring_kind, parse_zone, partition_to_wire, ring_to_wire, spec_from_wire, status_to_wire,
};

use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::{command_rejection_status, invalid_argument, require_found};
use crate::nodes::parse_node_name;
use crate::page::PageRequest;
use crate::request::parse_tenant;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetRingRequest| async move {
        let purpose = parse_ring_kind(request.ring)?;
        let state = call.read_state().await?;
        let ring = require_found(find(&state, purpose), RingError::Unknown(purpose))?;
        Ok(wire::GetRingResponse { ring })
    });
    methods.add_unary(|call, _: wire::ListRingsRequest| async move {
        let state = call.read_state().await?;
        let rings = state.ring.by_purpose.iter();
        let rings = rings.map(|(purpose, ring)| ring_to_wire(*purpose, ring));
        let rings = rings.collect();
        Ok(wire::ListRingsResponse { rings })
    });
    methods.add_unary(|call, request: wire::UpdateRingRequest| async move {
        let ring = parse_ring_kind(request.ring)?;
        let wish = RingCommand::Configure {
            spec: spec_from_wire(request.spec.unwrap_or_default()),
            if_match: call.expected_version(),
        };
        let command = Command { ring, action: wish };
        let (outcome, ring) = call
            .execute_and_get(command, |state| find(state, ring))
            .await?;
        Ok(wire::UpdateRingResponse { outcome, ring })
    });
    methods.add_unary(|call, _: wire::PreviewPlanRequest| async move {
        let state = call.read_state().await?;
        let now = call.now();
        let facts = CommandContext {
            at: now,
            command: CommandId(Uuid::nil()),
        };
        let steps = plan(
            &state,
            &LeaderObservations::default(),
            &ReconcileTimeouts::default(),
            now,
        );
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
    methods.add_unary(|call, request: wire::GetTenantShardRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let purpose = parse_ring_kind(request.ring)?;
        let state = call.read_state().await?;
        let ring = require_ring(&state, purpose)?;
        let partitions = match request.since {
            0 => tenant_write_partitions(ring.partitions_for_sharding(), &tenant, request.size),
            since => tenant_partitions_since(
                ring.partitions_for_sharding(),
                &tenant,
                request.size,
                UnixNano(since),
            ),
        };
        Ok(wire::GetTenantShardResponse { partitions })
    });
    register_partition_handlers(methods);
    register_partition_status_handlers(methods);
    register_partition_owner_handlers(methods);
}

fn register_partition_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetPartitionRequest| async move {
        let (ring, number) = (parse_ring_kind(request.ring)?, request.partition);
        let state = call.read_state().await?;
        require_ring(&state, ring)?;
        let partition = find_partition(&state, ring, number);
        let partition = require_found(
            partition,
            RingError::PartitionUnknown(partition_name(ring, number)),
        )?;
        Ok(wire::GetPartitionResponse { partition })
    });
    methods.add_unary(|call, request: wire::ListPartitionsRequest| async move {
        let purpose = parse_ring_kind(request.ring)?;
        let page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
        let states: Vec<wire::PartitionState> = request.states().collect();
        let held = |seat: &wire::PartitionSeat| {
            let holders = [&seat.owner, &seat.heir].into_iter().flatten();
            holders.into_iter().any(|held| held.node == request.node)
        };
        let state = call.read_state().await?;
        let partitions = require_ring(&state, purpose)?
            .partitions
            .range(page.key_range());
        let rows = partitions
            .filter(|(_, it)| states.is_empty() || states.contains(&status_to_wire(it.status)))
            .map(|(number, it)| (*number, partition_to_wire(purpose, *number, it)))
            .filter(|(_, row)| request.node.is_empty() || row.seats.iter().any(held));
        let (partitions, next_page_token) = page.take_page(rows);
        Ok(wire::ListPartitionsResponse {
            partitions,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::AddPartitionsRequest| async move {
        use wire::add_partitions_request::Which;
        let ring = parse_ring_kind(request.ring)?;
        let wish = RingCommand::Add(match request.which {
            Some(Which::Number(number)) => NewPartitions::Number(number),
            Some(Which::Count(count)) => NewPartitions::Count(count),
            None => {
                let text = "specify a partition `number` or a `count` of partitions";
                return Err(invalid_argument("PARTITION_MISSING", text));
            }
        });
        let command = Command { ring, action: wish };
        let (outcome, ring) = call
            .execute_create(command, |state| find(state, ring))
            .await?;
        Ok(wire::AddPartitionsResponse { outcome, ring })
    });
    methods.add_unary(|call, request: wire::RemovePartitionRequest| async move {
        let ring = parse_ring_kind(request.ring)?;
        let wish = RingCommand::Remove {
            partition: request.partition,
            abandon: request.abandon,
            if_match: call.expected_version(),
        };
        let outcome = call.execute(Command { ring, action: wish }).await?.outcome;
        Ok(wire::RemovePartitionResponse { outcome })
    });
}

fn register_partition_status_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::ActivatePartitionRequest| async move {
        let command = RingCommand::Activate {
            partition: request.partition,
            if_match: call.expected_version(),
        };
        let (outcome, partition) =
            change_partition(&call, request.ring, request.partition, command).await?;
        Ok(wire::ActivatePartitionResponse { outcome, partition })
    });
    methods.add_unary(
        |call, request: wire::DeactivatePartitionRequest| async move {
            let command = RingCommand::Deactivate {
                partition: request.partition,
                if_match: call.expected_version(),
            };
            let (outcome, partition) =
                change_partition(&call, request.ring, request.partition, command).await?;
            Ok(wire::DeactivatePartitionResponse { outcome, partition })
        },
    );
}

fn register_partition_owner_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::AssignPartitionRequest| async move {
        let command = RingCommand::Assign {
            partition: request.partition,
            node: parse_node_name(&request.node)?,
            if_match: call.expected_version(),
        };
        let (outcome, partition) =
            change_partition(&call, request.ring, request.partition, command).await?;
        Ok(wire::AssignPartitionResponse { outcome, partition })
    });
    methods.add_unary(|call, request: wire::UnassignPartitionRequest| async move {
        let command = RingCommand::Unassign {
            partition: request.partition,
            zone: parse_zone(&request.zone)?,
            if_match: call.expected_version(),
        };
        let (outcome, partition) =
            change_partition(&call, request.ring, request.partition, command).await?;
        Ok(wire::UnassignPartitionResponse { outcome, partition })
    });
    methods.add_unary(|call, request: wire::HandOverPartitionRequest| async move {
        let command = RingCommand::HandOver {
            partition: request.partition,
            to: parse_node_name(&request.node)?,
            if_match: call.expected_version(),
        };
        let (outcome, partition) =
            change_partition(&call, request.ring, request.partition, command).await?;
        Ok(wire::HandOverPartitionResponse { outcome, partition })
    });
    methods.add_unary(|call, request: wire::CancelHandoverRequest| async move {
        let command = RingCommand::CancelHandover {
            partition: request.partition,
            zone: parse_zone(&request.zone)?,
            if_match: call.expected_version(),
        };
        let (outcome, partition) =
            change_partition(&call, request.ring, request.partition, command).await?;
        Ok(wire::CancelHandoverResponse { outcome, partition })
    });
}

/// Runs a command on a partition, and returns the outcome and the updated partition.
async fn change_partition(
    call: &AdminCallContext,
    ring: i32,
    partition: u32,
    command: RingCommand,
) -> Result<(Option<wire::Outcome>, Option<wire::Partition>), Status> {
    let ring = parse_ring_kind(ring)?;
    let find = |state: &State| find_partition(state, ring, partition);
    call.execute_and_get(
        Command {
            ring,
            action: command,
        },
        find,
    )
    .await
}

/// Looks up a ring and converts it to its API message.
pub(crate) fn find(state: &State, purpose: RingKind) -> Option<wire::Ring> {
    let ring = state.ring.by_purpose.get(&purpose)?;
    Some(ring_to_wire(purpose, ring))
}

/// Looks up a partition and converts it to its API message.
pub(crate) fn find_partition(
    state: &State,
    purpose: RingKind,
    number: u32,
) -> Option<wire::Partition> {
    let ring = state.ring.by_purpose.get(&purpose)?;
    let partition = ring.partitions.get(&number)?;
    Some(partition_to_wire(purpose, number, partition))
}

fn require_ring(state: &State, purpose: RingKind) -> Result<&Ring, Status> {
    let found = state.ring.by_purpose.get(&purpose);
    found.ok_or_else(|| command_rejection_status(&RingError::Unknown(purpose).into()))
}
