//! API handlers for the membership of the control plane's Raft cluster.

use std::time::Duration;

use takt_kit::{Code, Reject};
use takt_log::{Cluster, Handle, Member, MemberError, Role};
use takt_model::NodeId;
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use crate::call::Methods;
use crate::refusal::{NOT_LEADER, STOPPED};

pub(crate) fn methods(methods: &mut Methods) {
    methods.on(|call, _: wire::GetClusterRequest| async move {
        let cluster = now(&call.shared.log, Ok(())).await?;
        Ok(wire::GetClusterResponse { cluster })
    });
    methods.on(|call, _: wire::BootstrapClusterRequest| async move {
        let log = &call.shared.log;
        let cluster = now(log, log.bootstrap().await).await?;
        Ok(wire::BootstrapClusterResponse { cluster })
    });
    methods.on(|call, request: wire::AddMemberRequest| async move {
        let log = &call.shared.log;
        let cluster = now(log, log.add_member(&request.address).await).await?;
        Ok(wire::AddMemberResponse { cluster })
    });
    methods.on(|call, request: wire::PromoteMemberRequest| async move {
        let log = &call.shared.log;
        let cluster = now(log, log.promote_member(NodeId(request.node)).await).await?;
        Ok(wire::PromoteMemberResponse { cluster })
    });
    methods.on(|call, request: wire::RemoveMemberRequest| async move {
        let log = &call.shared.log;
        let cluster = now(log, log.remove_member(NodeId(request.node)).await).await?;
        Ok(wire::RemoveMemberResponse { cluster })
    });
    methods.on(|call, request: wire::TransferLeaderRequest| async move {
        let log = &call.shared.log;
        let cluster = now(log, log.transfer_leader(NodeId(request.node)).await).await?;
        Ok(wire::TransferLeaderResponse { cluster })
    });
}

/// Returns the current cluster description if the operation `done` succeeded, or else its error.
async fn now<T>(
    log: &Handle,
    done: Result<T, MemberError>,
) -> Result<Option<wire::Cluster>, Status> {
    done.map_err(|error| refused(&error))?;
    Ok(Some(to_wire(log.cluster().await)))
}

fn to_wire(cluster: Cluster) -> wire::Cluster {
    wire::Cluster {
        cluster: cluster.id.map(|id| id.to_string()).unwrap_or_default(),
        node: cluster.node.0,
        term: cluster.term.0,
        leader: cluster.leader.map(|leader| leader.0),
        level: cluster.level,
        members: cluster.members.into_iter().map(member).collect(),
    }
}

fn member(member: Member) -> wire::ClusterMember {
    let role = match member.role {
        Role::Leader => wire::ClusterRole::Leader,
        Role::Voter => wire::ClusterRole::Voter,
        Role::Learner => wire::ClusterRole::Learner,
    };
    let said = member.description;
    wire::ClusterMember {
        node: member.node.0,
        address: member.address,
        role: role.into(),
        answers: said.is_some(),
        level: said.as_ref().map_or(0, |said| said.level),
        revision: said.as_ref().map_or(0, |said| said.revision.0),
        applied: said.as_ref().map_or(0, |said| said.applied),
    }
}

fn refused(error: &MemberError) -> Status {
    let text = match std::error::Error::source(error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    };
    let conflict = |reason| Reject::new(Code::Conflict, reason, &text);
    let later = |reason, wait| Reject::new(Code::Unavailable, reason, &text).retry_after(wait);
    let (soon, second) = (Duration::from_millis(100), Duration::from_secs(1));
    let reject = match error {
        MemberError::Founded(_) => conflict("CLUSTER_FOUNDED"),
        MemberError::Claimed(_) => conflict("CLUSTER_CLAIMED"),
        MemberError::NoAddress => conflict("CLUSTER_NO_ADDRESS"),
        MemberError::Unknown(_) => {
            Reject::new(Code::NotFound, "MEMBER_UNKNOWN", &text).at_field("node")
        }
        MemberError::OtherNode { .. } => conflict("MEMBER_OTHER_NODE"),
        MemberError::OtherCluster { .. } => conflict("MEMBER_OTHER_CLUSTER"),
        MemberError::Removed(_) => conflict("MEMBER_REMOVED"),
        MemberError::Level { .. } => conflict("MEMBER_LEVEL"),
        MemberError::NotVoter(_) => conflict("MEMBER_NOT_VOTER").at_field("node"),
        MemberError::LastVoter => conflict("MEMBER_LAST_VOTER").at_field("node"),
        MemberError::Behind { .. } => later("MEMBER_BEHIND", second),
        MemberError::Unreachable { .. } | MemberError::Nobody { .. } => {
            later("MEMBER_UNREACHABLE", second).at_field("address")
        }
        MemberError::NoCluster => later("CONTROL_NO_CLUSTER", second),
        MemberError::NotLeader { .. } => later(NOT_LEADER, soon),
        MemberError::Busy => later("CLUSTER_BUSY", soon),
        MemberError::Timeout => later("CONTROL_TIMEOUT", soon),
        MemberError::Stopped => later(STOPPED, second),
        MemberError::Storage(source) => {
            tracing::error!(error = source as &dyn std::error::Error, "{error}");
            Reject::new(Code::Internal, "CONTROL_STORAGE", &text)
        }
    };
    reject.status()
}
