//! API handlers for nodes and their leases.

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::nodes::{Command, LeaseName, Node, NodeError, NodeLease, NodeName, NodeStatus};
use tonic::Status;

use crate::call::HandlerRegistry;
use crate::errors::{invalid_argument, require_found};
use crate::page::PageRequest;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetNodeRequest| async move {
        let name = parse_node_name(&request.node)?;
        let state = call.read_state().await?;
        let node = require_found(find(&state, &name), NodeError::Unknown(name))?;
        Ok(wire::GetNodeResponse { node })
    });
    methods.add_unary(|call, request: wire::ListNodesRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, NodeName::new)?;
        let states: Vec<wire::NodeState> = request.states().collect();
        let state = call.read_state().await?;
        let nodes = state.nodes.by_name.range(page.key_range());
        let rows = nodes
            .map(|(name, node)| (name.clone(), to_wire(name, node)))
            .filter(|(_, node)| states.is_empty() || states.contains(&node.state()))
            .filter(|(_, node)| request.role.is_empty() || node.roles.contains(&request.role))
            .filter(|(_, node)| request.zone.is_empty() || node.zone == request.zone);
        let (nodes, next_page_token) = page.take_page(rows);
        Ok(wire::ListNodesResponse {
            nodes,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::DrainNodeRequest| async move {
        let name = parse_node_name(&request.node)?;
        let command = Command::Drain {
            node: name.clone(),
            if_match: call.expected_version(),
        };
        let (outcome, node) = call
            .execute_and_get(command, |state| find(state, &name))
            .await?;
        Ok(wire::DrainNodeResponse { outcome, node })
    });
    methods.add_unary(|call, request: wire::ResumeNodeRequest| async move {
        let name = parse_node_name(&request.node)?;
        let command = Command::Resume {
            node: name.clone(),
            if_match: call.expected_version(),
        };
        let (outcome, node) = call
            .execute_and_get(command, |state| find(state, &name))
            .await?;
        Ok(wire::ResumeNodeResponse { outcome, node })
    });
    methods.add_unary(|call, request: wire::ForgetNodeRequest| async move {
        let command = Command::Forget {
            node: parse_node_name(&request.node)?,
            if_match: call.expected_version(),
        };
        let outcome = call.execute(command).await?.outcome;
        Ok(wire::ForgetNodeResponse { outcome })
    });
    methods.add_unary(|call, request: wire::ListLeasesRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, LeaseName::new)?;
        let state = call.read_state().await?;
        let leases = state.nodes.leases.range(page.key_range());
        let rows = leases
            .map(|(name, lease)| (name.clone(), lease_to_wire(name, lease)))
            .filter(|(_, lease)| request.node.is_empty() || lease.node == request.node);
        let (leases, next_page_token) = page.take_page(rows);
        Ok(wire::ListLeasesResponse {
            leases,
            next_page_token,
        })
    });
}

pub(crate) fn parse_node_name(text: &str) -> Result<NodeName, Status> {
    NodeName::new(text).map_err(|error| invalid_argument("NODE_NAME_INVALID", error.to_string()))
}

pub(crate) fn parse_lease_name(text: &str) -> Result<LeaseName, Status> {
    LeaseName::new(text).map_err(|error| invalid_argument("LEASE_NAME_INVALID", error.to_string()))
}

/// Looks up a node and converts it to its API message.
pub(crate) fn find(state: &State, name: &NodeName) -> Option<wire::Node> {
    let node = state.nodes.by_name.get(name)?;
    Some(to_wire(name, node))
}

fn to_wire(name: &NodeName, node: &Node) -> wire::Node {
    let state = match node.status {
        NodeStatus::Joined => wire::NodeState::Joined,
        NodeStatus::Draining => wire::NodeState::Draining,
        NodeStatus::Left => wire::NodeState::Left,
        NodeStatus::Lost => wire::NodeState::Lost,
    };
    let profile = &node.profile;
    wire::Node {
        node: name.to_string(),
        incarnation: node.incarnation,
        state: state.into(),
        roles: profile
            .roles
            .iter()
            .map(|role| role.name().to_owned())
            .collect(),
        zone: profile.zone.to_string(),
        build: profile.build.clone(),
        feature_level: profile.feature_level,
        address: profile.address.clone(),
        since: node.since.0,
        joined_at: node.joined_at.0,
        version: node.version.0,
    }
}

pub(crate) fn lease_to_wire(name: &LeaseName, lease: &NodeLease) -> wire::Lease {
    wire::Lease {
        lease: name.to_string(),
        node: lease.node.to_string(),
        incarnation: lease.incarnation,
        fence: lease.fence.0,
        granted_at: lease.granted_at.0,
        version: lease.version.0,
    }
}
