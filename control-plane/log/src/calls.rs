//! Client for Takt's own requests between nodes, such as asking for a node's status or joining the cluster. Raft's
//! messages use [`crate::network`] instead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_control_wire::takt::control::raft::v1 as wire;
use takt_control_wire::takt::control::raft::v1::peer_service_client::PeerServiceClient;
use takt_domain::cluster::ClusterId;
use takt_model::{NodeId, Revision, Term};
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::codec::Stored;
use crate::dial::{DialError, Dialer};
use crate::digest::Digest;
use crate::identity::ClusterIdentity;

/// Maximum size in bytes of a message between nodes. Commands are much smaller.
pub(crate) const MESSAGE_MAX: usize = 64 << 20;
/// Maximum number of cached channels. The cache is emptied when it is full.
const MAX_CHANNELS: usize = 64;

/// Cache of gRPC channels to other nodes, by address. Clones share the cache. Raft replication uses separate channels,
/// so that it and other requests do not delay each other.
#[derive(Debug, Clone)]
pub(crate) struct ChannelCache {
    dial: Arc<dyn Dialer>,
    open: Arc<Mutex<BTreeMap<String, Channel>>>,
}

impl ChannelCache {
    pub(crate) fn new(dial: Arc<dyn Dialer>) -> Self {
        Self {
            dial,
            open: Arc::default(),
        }
    }

    pub(crate) fn channel_to(&self, address: &str) -> Result<Channel, DialError> {
        let mut open = self.open.lock();
        if let Some(channel) = open.get(address) {
            return Ok(channel.clone());
        }
        if open.len() >= MAX_CHANNELS {
            open.clear();
        }
        let channel = self.dial.dial(address)?;
        open.insert(address.to_owned(), channel.clone());
        Ok(channel)
    }
}

/// Error from a call to another node.
#[derive(Debug, thiserror::Error)]
pub enum PeerCallError {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("the request to the other node timed out")]
    Timeout,
    #[error("{}", .0.message())]
    Rejected(Box<Status>),
    #[error("invalid response from the other node: {0}")]
    InvalidResponse(String),
}

/// The identity and Raft status that a node reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    pub node: NodeId,
    /// The node's cluster, or `None` if it does not belong to one yet.
    pub cluster: Option<ClusterId>,
    /// Highest feature level that the node can decode.
    pub level: u32,
    pub term: Term,
    pub leader: Option<NodeId>,
    pub revision: Revision,
    /// Index of the last Raft log entry that the node has applied.
    pub applied: u64,
}

/// Response to a request to join the cluster: a redirect to the leader's address, or the role that this node now has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JoinOutcome {
    Redirect(String),
    Learner,
    Voter,
}

/// Client with which this node calls other nodes.
#[derive(Debug, Clone)]
pub(crate) struct ClusterPeerClient {
    pub(crate) node: NodeId,
    pub(crate) identity: ClusterIdentity,
    pub(crate) channels: ChannelCache,
}

impl ClusterPeerClient {
    /// Returns the header that names a request's cluster, sender and recipient. If `to` is `None`, any node may accept
    /// the request.
    pub(crate) fn route_header(&self, to: Option<NodeId>) -> wire::Route {
        wire::Route {
            cluster: self.identity.cluster().to_stored(),
            from: self.node.0,
            to: to.map_or(0, |to| to.0),
        }
    }

    fn client(&self, address: &str) -> Result<PeerServiceClient<Channel>, PeerCallError> {
        Ok(PeerServiceClient::new(self.channels.channel_to(address)?))
    }

    pub(crate) async fn fetch_member_status(
        &self,
        address: &str,
        deadline: Duration,
    ) -> Result<MemberStatus, PeerCallError> {
        let mut client = self.client(address)?;
        let send = |request| async move { client.describe(request).await };
        let response = call_with_timeout(deadline, wire::DescribeRequest {}, send).await?;
        let cluster = Stored::from_stored(response.cluster);
        Ok(MemberStatus {
            node: NodeId(response.node),
            cluster: cluster.map_err(|error| PeerCallError::InvalidResponse(error.to_string()))?,
            level: response.level,
            term: Term(response.term),
            leader: response.leader.map(NodeId),
            revision: Revision(response.revision),
            applied: response.applied,
        })
    }

    pub(crate) async fn notify_node_admitted(
        &self,
        to: NodeId,
        address: &str,
        log_index: u64,
        deadline: Duration,
    ) -> Result<(), PeerCallError> {
        let mut client = self.client(address)?;
        let route = Some(self.route_header(Some(to)));
        let send = |request| async move { client.admit(request).await };
        call_with_timeout(deadline, wire::AdmitRequest { route, log_index }, send).await?;
        Ok(())
    }

    pub(crate) async fn request_join(
        &self,
        at: &str,
        address: &str,
        level: u32,
        deadline: Duration,
    ) -> Result<JoinOutcome, PeerCallError> {
        use wire::join_response::Answer;
        let mut client = self.client(at)?;
        let request = wire::JoinRequest {
            route: Some(self.route_header(None)),
            address: address.to_owned(),
            level,
        };
        let send = |request| async move { client.join(request).await };
        let response = call_with_timeout(deadline, request, send).await?.answer;
        let role = match response {
            Some(Answer::LeaderAddress(address)) => return Ok(JoinOutcome::Redirect(address)),
            Some(Answer::Standing(role)) => wire::Standing::try_from(role),
            None => {
                return Err(PeerCallError::InvalidResponse(
                    "empty response to a join request".into(),
                ));
            }
        };
        match role {
            Ok(wire::Standing::Learner) => Ok(JoinOutcome::Learner),
            Ok(wire::Standing::Voter) => Ok(JoinOutcome::Voter),
            Ok(wire::Standing::Unspecified) | Err(_) => Err(PeerCallError::InvalidResponse(
                "unknown membership status".into(),
            )),
        }
    }

    /// Requests the hash of another node's state at `revision`. Returns `None` if that node has not computed the hash,
    /// or no longer keeps it.
    pub(crate) async fn fetch_state_digest(
        &self,
        to: NodeId,
        address: &str,
        revision: Revision,
        deadline: Duration,
    ) -> Result<Option<Digest>, PeerCallError> {
        let mut client = self.client(address)?;
        let request = wire::DigestRequest {
            route: Some(self.route_header(Some(to))),
            revision: revision.0,
        };
        let send = |request| async move { client.digest(request).await };
        let response = call_with_timeout(deadline, request, send).await?.digest;
        if response.is_empty() {
            return Ok(None);
        }
        let digest = Digest::try_from(response);
        digest.map(Some).map_err(|_| {
            PeerCallError::InvalidResponse("a state checksum (digest) must be 32 bytes long".into())
        })
    }

    /// Requests one page of a node's stored batches, newest first, from the revision `up_to` backwards.
    pub(crate) async fn fetch_history(
        &self,
        to: NodeId,
        address: &str,
        up_to: Revision,
        deadline: Duration,
    ) -> Result<wire::PastResponse, PeerCallError> {
        let client = self.client(address)?;
        let mut client = client.max_decoding_message_size(MESSAGE_MAX);
        let request = wire::PastRequest {
            route: Some(self.route_header(Some(to))),
            up_to: up_to.0,
        };
        let send = |request| async move { client.past(request).await };
        call_with_timeout(deadline, request, send).await
    }

    pub(crate) async fn fetch_read_index(
        &self,
        to: NodeId,
        address: &str,
        deadline: Duration,
    ) -> Result<u64, PeerCallError> {
        let mut client = self.client(address)?;
        let route = Some(self.route_header(Some(to)));
        let send = |request| async move { client.read_index(request).await };
        let response = call_with_timeout(deadline, wire::ReadIndexRequest { route }, send).await?;
        Ok(response.index)
    }
}

/// Makes a call with a timeout, which is also sent to the server.
pub(crate) async fn call_with_timeout<Q, A, F>(
    deadline: Duration,
    request: Q,
    call: impl FnOnce(Request<Q>) -> F,
) -> Result<A, PeerCallError>
where
    F: Future<Output = Result<Response<A>, Status>>,
{
    let mut request = Request::new(request);
    request.set_timeout(deadline);
    match tokio::time::timeout(deadline, call(request)).await {
        Err(_elapsed) => Err(PeerCallError::Timeout),
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) if matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled) => {
            Err(PeerCallError::Timeout)
        }
        Ok(Err(status)) => Err(PeerCallError::Rejected(Box::new(status))),
    }
}
