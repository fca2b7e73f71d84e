//! Handlers on the leader for node heartbeats, which other replicas relay to it, and for the nodes' lease requests.

use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::presence_service_server::PresenceService;
use takt_domain::FencingToken;
use takt_domain::nodes::Command;
use takt_kit::{ApiError, ErrorCode};
use takt_log::{Leader, LogHandle};
use takt_reconcile::NodeHeartbeatTracker;
use tonic::{Request, Response, Status};

use crate::call::HandlerRegistry;
use crate::errors::{NOT_LEADER, invalid_argument, read_error_status};
use crate::nodes::{parse_lease_name, parse_node_name};

/// Maximum number of heartbeats in one request.
const HEARTBEATS_MAX: usize = 10_000;

#[derive(Debug)]
pub(crate) struct HeartbeatRelayService {
    pub(crate) log: LogHandle,
    pub(crate) presence: NodeHeartbeatTracker,
}

#[tonic::async_trait]
impl PresenceService for HeartbeatRelayService {
    async fn report_presence(
        &self,
        request: Request<wire::ReportPresenceRequest>,
    ) -> Result<Response<wire::ReportPresenceResponse>, Status> {
        let heartbeats = request.into_inner().heartbeats;
        if heartbeats.len() > HEARTBEATS_MAX {
            let count = heartbeats.len();
            let text =
                format!("the request has {count} heartbeats, but the limit is {HEARTBEATS_MAX}");
            return Err(invalid_argument("HEARTBEATS_TOO_MANY", text));
        }
        if self.log.leader() != Leader::Here {
            let text = "this node is not the control plane leader";
            return Err(ApiError::new(ErrorCode::Unavailable, NOT_LEADER, text).to_grpc_status());
        }
        // The read confirms that this node is still the leader. A former leader must not confirm leases.
        let state = self
            .log
            .read_state()
            .await
            .map_err(|error| read_error_status(&error))?;
        let leases = self.presence.record_relayed_heartbeats(&state, heartbeats);
        let leases =
            leases.map_err(|error| invalid_argument("HEARTBEAT_INVALID", error.to_string()))?;
        Ok(Response::new(wire::ReportPresenceResponse { leases }))
    }
}

pub(crate) fn register_lease_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::AcquireLeaseRequest| async move {
        let (name, node) = (
            parse_lease_name(&request.lease)?,
            parse_node_name(&request.node)?,
        );
        let command = Command::Grant {
            lease: name.clone(),
            node: node.clone(),
            incarnation: request.incarnation,
        };
        let changed = call.execute(command).await?;
        let held = changed.state.nodes.leases.get(&name);
        let lease = held.filter(|held| held.node == node);
        Ok(wire::AcquireLeaseResponse {
            lease: lease.map(|lease| wire::NamedLease {
                name: name.to_string(),
                fence: lease.fence.0,
            }),
        })
    });
    methods.add_unary(|call, request: wire::ReleaseLeaseRequest| async move {
        let command = Command::Release {
            lease: parse_lease_name(&request.lease)?,
            node: parse_node_name(&request.node)?,
            fence: FencingToken(request.fence),
        };
        call.execute(command).await?;
        Ok(wire::ReleaseLeaseResponse {})
    });
}
