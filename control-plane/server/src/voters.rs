//! Checks client certificates on the port for traffic between nodes, so that only Raft voters can act as voters.

use std::sync::Arc;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use takt_control_wire::methods::AdminMethod;
use takt_http::certificate_names;
use takt_kit::{ApiError, ErrorCode};
use tonic::transport::server::{TcpConnectInfo, TlsConnectInfo};

use crate::auth::{Caller, Principal, is_node_report_method};
use crate::forward::is_forwarded;
use crate::request::AuditActorName;

/// Path prefix of the subscription service. Nodes that are not voters may only call this service and send their own
/// reports.
const SUBSCRIBE_PREFIX: &str = "/takt.control.v1.ControlService/";

/// The names in the voters' certificates: URIs, DNS names, or `CN=` followed by a common name. If there are no names,
/// every client that can connect to the port is trusted.
#[derive(Debug, Clone, Default)]
pub struct VoterAllowlist(Option<Arc<[String]>>);

impl VoterAllowlist {
    #[must_use]
    pub fn new(names: &[String]) -> Self {
        Self((!names.is_empty()).then(|| names.into()))
    }

    /// Handles every request on the port for traffic between nodes. Clients that are not voters may only subscribe and
    /// send their own reports. For such a report, the name in the client's certificate is recorded as the caller.
    pub(crate) async fn handle_request(self, mut request: Request, next: Next) -> Response {
        let path = request.uri().path();
        let method = AdminMethod::of_path(path);
        let reports = method.is_some_and(is_node_report_method) && !is_forwarded(request.headers());
        if !reports && !path.starts_with(SUBSCRIBE_PREFIX) && !self.is_voter(&request) {
            tracing::warn!(
                method = path,
                "request rejected: the client certificate is not listed in `control.tls.voters`"
            );
            let text = "your certificate does not identify a voter; on the voters, add one of its names to `control.tls.voters`";
            let error = ApiError::new(ErrorCode::Denied, "NOT_A_VOTER", text);
            return error.to_grpc_status().into_http();
        }
        if reports {
            let caller = caller_from_certificate(&request);
            request
                .extensions_mut()
                .insert(AuditActorName(caller.to_string()));
        }
        next.run(request).await
    }

    /// Returns whether the client's certificate has one of the voters' names. If no names are configured, returns
    /// `true` for any client.
    fn is_voter(&self, request: &Request) -> bool {
        let Self(Some(voters)) = self else {
            return true;
        };
        client_certificate_names(request)
            .iter()
            .any(|name| voters.contains(name))
    }
}

type TlsConnection = TlsConnectInfo<TcpConnectInfo>;

/// Returns the DER encoding of the connection's client certificate, if there is one.
#[must_use]
pub fn client_certificate(request: &Request) -> Option<Vec<u8>> {
    let connection = request.extensions().get::<TlsConnection>();
    let shown = connection.and_then(TlsConnectInfo::peer_certs);
    // The first certificate is the peer's own. The others form the chain to the certificate authority.
    let own = shown.as_deref().and_then(|chain| chain.first());
    own.map(|own| own.to_vec())
}

fn client_certificate_names(request: &Request) -> Vec<String> {
    let own = client_certificate(request);
    own.map(|own| certificate_names(&own)).unwrap_or_default()
}

fn caller_from_certificate(request: &Request) -> Caller {
    let extensions = request.extensions();
    let connection = extensions
        .get::<TlsConnection>()
        .map(TlsConnectInfo::get_ref);
    let connection = connection.or_else(|| extensions.get::<TcpConnectInfo>());
    let address = connection.and_then(TcpConnectInfo::remote_addr);
    let name = client_certificate_names(request).into_iter().next();
    Caller {
        principal: name.map_or(Principal::Anonymous, Principal::Certificate),
        address: address.map(|address| address.ip().to_canonical()),
        grants: Arc::default(),
        lead: None,
    }
}
