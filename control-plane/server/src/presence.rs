//! Handlers on the leader for the heartbeats that other replicas relay, and for the nodes' lease requests.

use takt_domain::Fence;
use takt_domain::nodes::Command;
use takt_kit::{Code, Reject};
use takt_log::{Handle, Leader};
use takt_reconcile::Presence;
use takt_wire::takt::control::v1 as wire;
use takt_wire::takt::control::v1::presence_service_server::PresenceService;
use tonic::{Request, Response, Status};

use crate::call::Methods;
use crate::nodes::{lease_name, node_name};
use crate::refusal::{NOT_LEADER, invalid, reading};

/// Maximum number of heartbeats in one request.
const HEARTBEATS_MAX: usize = 10_000;

#[derive(Debug)]
pub(crate) struct PresenceApi {
    pub(crate) log: Handle,
    pub(crate) presence: Presence,
}

#[tonic::async_trait]
impl PresenceService for PresenceApi {
    async fn report_presence(
        &self,
        request: Request<wire::ReportPresenceRequest>,
    ) -> Result<Response<wire::ReportPresenceResponse>, Status> {
        let heartbeats = request.into_inner().heartbeats;
        if heartbeats.len() > HEARTBEATS_MAX {
            let count = heartbeats.len();
            let text =
                format!("the request has {count} heartbeats, but the limit is {HEARTBEATS_MAX}");
            return Err(invalid("HEARTBEATS_TOO_MANY", text));
        }
        if self.log.leader() != Leader::Here {
            let text = "this node is not the control plane leader";
            return Err(Reject::new(Code::Unavailable, NOT_LEADER, text).status());
        }
        // The read confirms that this node is still the leader. A former leader must not confirm leases.
        let state = self.log.read().await.map_err(|error| reading(&error))?;
        let leases = self.presence.report(&state, heartbeats);
        let leases = leases.map_err(|error| invalid("HEARTBEAT_INVALID", error.to_string()))?;
        Ok(Response::new(wire::ReportPresenceResponse { leases }))
    }
}

pub(crate) fn leases(methods: &mut Methods) {
    methods.on(|call, request: wire::AcquireLeaseRequest| async move {
        let (name, node) = (lease_name(&request.lease)?, node_name(&request.node)?);
        let command = Command::Grant {
            lease: name.clone(),
            node: node.clone(),
            incarnation: request.incarnation,
        };
        let changed = call.change(command).await?;
        let held = changed.state.nodes.leases.get(&name);
        let lease = held.filter(|held| held.node == node);
        Ok(wire::AcquireLeaseResponse {
            lease: lease.map(|lease| wire::NamedLease {
                name: name.to_string(),
                fence: lease.fence.0,
            }),
        })
    });
    methods.on(|call, request: wire::ReleaseLeaseRequest| async move {
        let command = Command::Release {
            lease: lease_name(&request.lease)?,
            node: node_name(&request.node)?,
            fence: Fence(request.fence),
        };
        call.change(command).await?;
        Ok(wire::ReleaseLeaseResponse {})
    });
}
