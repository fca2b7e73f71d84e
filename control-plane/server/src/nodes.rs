//! API handlers for nodes and their leases.

use takt_domain::State;
use takt_domain::nodes::{Command, Lease, LeaseName, Node, NodeName, Rejection, Standing};
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use crate::call::Methods;
use crate::page::Page;
use crate::refusal::{found, invalid};

pub(crate) fn methods(methods: &mut Methods) {
    methods.on(|call, request: wire::GetNodeRequest| async move {
        let name = node_name(&request.node)?;
        let state = call.read().await?;
        let node = found(find(&state, &name), Rejection::Unknown(name))?;
        Ok(wire::GetNodeResponse { node })
    });
    methods.on(|call, request: wire::ListNodesRequest| async move {
        let page = Page::asked(request.page_size, &request.page_token, NodeName::new)?;
        let states: Vec<wire::NodeState> = request.states().collect();
        let state = call.read().await?;
        let nodes = state.nodes.by_name.range(page.range());
        let rows = nodes
            .map(|(name, node)| (name.clone(), to_wire(name, node)))
            .filter(|(_, node)| states.is_empty() || states.contains(&node.state()))
            .filter(|(_, node)| request.role.is_empty() || node.roles.contains(&request.role))
            .filter(|(_, node)| request.zone.is_empty() || node.zone == request.zone);
        let (nodes, next_page_token) = page.cut(rows);
        Ok(wire::ListNodesResponse {
            nodes,
            next_page_token,
        })
    });
    methods.on(|call, request: wire::DrainNodeRequest| async move {
        let name = node_name(&request.node)?;
        let command = Command::Drain {
            node: name.clone(),
            if_match: call.if_match(),
        };
        let (outcome, node) = call.change_one(command, |state| find(state, &name)).await?;
        Ok(wire::DrainNodeResponse { outcome, node })
    });
    methods.on(|call, request: wire::ResumeNodeRequest| async move {
        let name = node_name(&request.node)?;
        let command = Command::Resume {
            node: name.clone(),
            if_match: call.if_match(),
        };
        let (outcome, node) = call.change_one(command, |state| find(state, &name)).await?;
        Ok(wire::ResumeNodeResponse { outcome, node })
    });
    methods.on(|call, request: wire::ForgetNodeRequest| async move {
        let command = Command::Forget {
            node: node_name(&request.node)?,
            if_match: call.if_match(),
        };
        let outcome = call.change(command).await?.outcome;
        Ok(wire::ForgetNodeResponse { outcome })
    });
    methods.on(|call, request: wire::ListLeasesRequest| async move {
        let page = Page::asked(request.page_size, &request.page_token, LeaseName::new)?;
        let state = call.read().await?;
        let leases = state.nodes.leases.range(page.range());
        let rows = leases
            .map(|(name, lease)| (name.clone(), lease_to_wire(name, lease)))
            .filter(|(_, lease)| request.node.is_empty() || lease.node == request.node);
        let (leases, next_page_token) = page.cut(rows);
        Ok(wire::ListLeasesResponse {
            leases,
            next_page_token,
        })
    });
}

pub(crate) fn node_name(text: &str) -> Result<NodeName, Status> {
    NodeName::new(text).map_err(|error| invalid("NODE_NAME_INVALID", error.to_string()))
}

pub(crate) fn lease_name(text: &str) -> Result<LeaseName, Status> {
    LeaseName::new(text).map_err(|error| invalid("LEASE_NAME_INVALID", error.to_string()))
}

/// Looks up a node and converts it to its API message.
pub(crate) fn find(state: &State, name: &NodeName) -> Option<wire::Node> {
    let node = state.nodes.by_name.get(name)?;
    Some(to_wire(name, node))
}

fn to_wire(name: &NodeName, node: &Node) -> wire::Node {
    let state = match node.standing {
        Standing::Joined => wire::NodeState::Joined,
        Standing::Draining => wire::NodeState::Draining,
        Standing::Left => wire::NodeState::Left,
        Standing::Lost => wire::NodeState::Lost,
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

pub(crate) fn lease_to_wire(name: &LeaseName, lease: &Lease) -> wire::Lease {
    wire::Lease {
        lease: name.to_string(),
        node: lease.node.to_string(),
        incarnation: lease.incarnation,
        fence: lease.fence.0,
        granted_at: lease.granted_at.0,
        version: lease.version.0,
    }
}
