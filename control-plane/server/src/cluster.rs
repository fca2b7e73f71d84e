//! API handlers for the membership of the control plane's Raft cluster.

use std::time::Duration;

use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::{ApiError, ErrorCode};
use takt_log::{ClusterStatus, LogHandle, Member, MembershipChangeError, RaftRole};
use takt_model::NodeId;
use tonic::Status;

use crate::call::HandlerRegistry;
use crate::errors::{NOT_LEADER, STOPPED};

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, _: wire::GetClusterRequest| async move {
        let cluster = cluster_after_change(&call.shared.log, Ok(())).await?;
        Ok(wire::GetClusterResponse { cluster })
    });
    methods.add_unary(|call, _: wire::BootstrapClusterRequest| async move {
        let log = &call.shared.log;
        let cluster = cluster_after_change(log, log.bootstrap().await).await?;
        Ok(wire::BootstrapClusterResponse { cluster })
    });
    methods.add_unary(|call, request: wire::AddMemberRequest| async move {
        let log = &call.shared.log;
        let cluster = cluster_after_change(log, log.add_member(&request.address).await).await?;
        Ok(wire::AddMemberResponse { cluster })
    });
    methods.add_unary(|call, request: wire::PromoteMemberRequest| async move {
        let log = &call.shared.log;
        let cluster =
            cluster_after_change(log, log.promote_member(NodeId(request.node)).await).await?;
        Ok(wire::PromoteMemberResponse { cluster })
    });
    methods.add_unary(|call, request: wire::RemoveMemberRequest| async move {
        let log = &call.shared.log;
        let cluster =
            cluster_after_change(log, log.remove_member(NodeId(request.node)).await).await?;
        Ok(wire::RemoveMemberResponse { cluster })
    });
    methods.add_unary(|call, request: wire::TransferLeaderRequest| async move {
        let log = &call.shared.log;
        let cluster =
            cluster_after_change(log, log.transfer_leader(NodeId(request.node)).await).await?;
        Ok(wire::TransferLeaderResponse { cluster })
    });
}

/// Builds the response to a membership change whose result is `done`. Returns the cluster's current description if the
/// change succeeded, and the change's error as a gRPC status if it failed.
async fn cluster_after_change<T>(
    log: &LogHandle,
    done: Result<T, MembershipChangeError>,
) -> Result<Option<wire::Cluster>, Status> {
    done.map_err(|error| membership_error_status(&error))?;
    Ok(Some(to_wire(log.describe_cluster().await)))
}

fn to_wire(cluster: ClusterStatus) -> wire::Cluster {
    wire::Cluster {
        cluster: cluster.id.map(|id| id.to_string()).unwrap_or_default(),
        node: cluster.node.0,
        term: cluster.term.0,
        leader: cluster.leader.map(|leader| leader.0),
        level: cluster.level,
        members: cluster.members.into_iter().map(member_to_wire).collect(),
    }
}

fn member_to_wire(member: Member) -> wire::ClusterMember {
    let role = match member.role {
        RaftRole::Leader => wire::ClusterRole::Leader,
        RaftRole::Voter => wire::ClusterRole::Voter,
        RaftRole::Learner => wire::ClusterRole::Learner,
    };
    let status = member.description;
    wire::ClusterMember {
        node: member.node.0,
        address: member.address,
        role: role.into(),
        answers: status.is_some(),
        level: status.as_ref().map_or(0, |status| status.level),
        revision: status.as_ref().map_or(0, |status| status.revision.0),
        applied: status.as_ref().map_or(0, |status| status.applied),
    }
}

fn membership_error_status(error: &MembershipChangeError) -> Status {
    let text = match std::error::Error::source(error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    };
    let conflict = |reason| ApiError::new(ErrorCode::Conflict, reason, &text);
    let later =
        |reason, wait| ApiError::new(ErrorCode::Unavailable, reason, &text).with_retry_after(wait);
    let (soon, second) = (Duration::from_millis(100), Duration::from_secs(1));
    let reject = match error {
        MembershipChangeError::AlreadyBootstrapped(_) => conflict("CLUSTER_FOUNDED"),
        MembershipChangeError::Claimed(_) => conflict("CLUSTER_CLAIMED"),
        MembershipChangeError::NoAddress => conflict("CLUSTER_NO_ADDRESS"),
        MembershipChangeError::Unknown(_) => {
            ApiError::new(ErrorCode::NotFound, "MEMBER_UNKNOWN", &text).with_field("node")
        }
        MembershipChangeError::OtherNode { .. } => conflict("MEMBER_OTHER_NODE"),
        MembershipChangeError::OtherCluster { .. } => conflict("MEMBER_OTHER_CLUSTER"),
        MembershipChangeError::Removed(_) => conflict("MEMBER_REMOVED"),
        MembershipChangeError::Level { .. } => conflict("MEMBER_LEVEL"),
        MembershipChangeError::NotVoter(_) => conflict("MEMBER_NOT_VOTER").with_field("node"),
        MembershipChangeError::LastVoter => conflict("MEMBER_LAST_VOTER").with_field("node"),
        MembershipChangeError::Behind { .. } => later("MEMBER_BEHIND", second),
        MembershipChangeError::Unreachable { .. }
        | MembershipChangeError::NoNodeAtAddress { .. } => {
            later("MEMBER_UNREACHABLE", second).with_field("address")
        }
        MembershipChangeError::NoCluster => later("CONTROL_NO_CLUSTER", second),
        MembershipChangeError::NotLeader { .. } => later(NOT_LEADER, soon),
        MembershipChangeError::Busy => later("CLUSTER_BUSY", soon),
        MembershipChangeError::Timeout => later("CONTROL_TIMEOUT", soon),
        MembershipChangeError::Stopped => later(STOPPED, second),
        MembershipChangeError::Storage(source) => {
            tracing::error!(error = source as &dyn std::error::Error, "{error}");
            ApiError::new(ErrorCode::Internal, "CONTROL_STORAGE", &text)
        }
    };
    reject.to_grpc_status()
}
