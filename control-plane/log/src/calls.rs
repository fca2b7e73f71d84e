//! Client for the calls between nodes that openraft does not make itself, such as describe, join and read index.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_domain::cluster::ClusterId;
use takt_model::{NodeId, Revision, Term};
use takt_wire::takt::control::raft::v1 as wire;
use takt_wire::takt::control::raft::v1::peer_service_client::PeerServiceClient;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::codec::Stored;
use crate::dial::{Dial, DialError};
use crate::digest::Digest;
use crate::identity::Identity;

/// Maximum size in bytes of a message between nodes. Commands are much smaller.
pub(crate) const MESSAGE_MAX: usize = 64 << 20;
/// Maximum number of cached channels. A cluster has fewer nodes than this.
const LINES_MAX: usize = 64;

/// Cache of gRPC channels by address, shared by clones. Raft has separate channels, so that neither kind of traffic
/// delays the other.
#[derive(Debug, Clone)]
pub(crate) struct Lines {
    dial: Arc<dyn Dial>,
    open: Arc<Mutex<BTreeMap<String, Channel>>>,
}

impl Lines {
    pub(crate) fn new(dial: Arc<dyn Dial>) -> Self {
        Self {
            dial,
            open: Arc::default(),
        }
    }

    pub(crate) fn to(&self, address: &str) -> Result<Channel, DialError> {
        let mut open = self.open.lock();
        if let Some(channel) = open.get(address) {
            return Ok(channel.clone());
        }
        if open.len() >= LINES_MAX {
            open.clear();
        }
        let channel = self.dial.dial(address)?;
        open.insert(address.to_owned(), channel.clone());
        Ok(channel)
    }
}

/// Error from a call to another node.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("the request to the other node timed out")]
    Late,
    #[error("{}", .0.message())]
    Refused(Box<Status>),
    #[error("invalid response from the other node: {0}")]
    Garbled(String),
}

/// The identity and Raft status that a node reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub node: NodeId,
    /// The node's cluster, or `None` if it does not belong to one yet.
    pub cluster: Option<ClusterId>,
    /// Highest event format level that the node supports.
    pub level: u32,
    pub term: Term,
    pub leader: Option<NodeId>,
    pub revision: Revision,
    /// Index of the last Raft log entry that the node has applied.
    pub applied: u64,
}

/// Response to a join request: the leader's address, or this node's role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Joined {
    AskAt(String),
    Learner,
    Voter,
}

/// Client with which this node calls other nodes.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(crate) node: NodeId,
    pub(crate) identity: Identity,
    pub(crate) lines: Lines,
}

impl Caller {
    /// Returns the routing header of a request. If `to` is `None`, the request is addressed to any node.
    pub(crate) fn route(&self, to: Option<NodeId>) -> wire::Route {
        wire::Route {
            cluster: self.identity.cluster().to_stored(),
            from: self.node.0,
            to: to.map_or(0, |to| to.0),
        }
    }

    fn client(&self, address: &str) -> Result<PeerServiceClient<Channel>, CallError> {
        Ok(PeerServiceClient::new(self.lines.to(address)?))
    }

    pub(crate) async fn describe(
        &self,
        address: &str,
        deadline: Duration,
    ) -> Result<Description, CallError> {
        let mut client = self.client(address)?;
        let asked = |request| async move { client.describe(request).await };
        let said = within(deadline, wire::DescribeRequest {}, asked).await?;
        let cluster = Stored::from_stored(said.cluster);
        Ok(Description {
            node: NodeId(said.node),
            cluster: cluster.map_err(|error| CallError::Garbled(error.to_string()))?,
            level: said.level,
            term: Term(said.term),
            leader: said.leader.map(NodeId),
            revision: Revision(said.revision),
            applied: said.applied,
        })
    }

    pub(crate) async fn admit(
        &self,
        to: NodeId,
        address: &str,
        log_index: u64,
        deadline: Duration,
    ) -> Result<(), CallError> {
        let mut client = self.client(address)?;
        let route = Some(self.route(Some(to)));
        let asked = |request| async move { client.admit(request).await };
        within(deadline, wire::AdmitRequest { route, log_index }, asked).await?;
        Ok(())
    }

    pub(crate) async fn join(
        &self,
        at: &str,
        address: &str,
        level: u32,
        deadline: Duration,
    ) -> Result<Joined, CallError> {
        use wire::join_response::Answer;
        let mut client = self.client(at)?;
        let request = wire::JoinRequest {
            route: Some(self.route(None)),
            address: address.to_owned(),
            level,
        };
        let asked = |request| async move { client.join(request).await };
        let answer = within(deadline, request, asked).await?.answer;
        let standing = match answer {
            Some(Answer::LeaderAddress(address)) => return Ok(Joined::AskAt(address)),
            Some(Answer::Standing(standing)) => wire::Standing::try_from(standing),
            None => {
                return Err(CallError::Garbled(
                    "empty response to a join request".into(),
                ));
            }
        };
        match standing {
            Ok(wire::Standing::Learner) => Ok(Joined::Learner),
            Ok(wire::Standing::Voter) => Ok(Joined::Voter),
            Ok(wire::Standing::Unspecified) | Err(_) => {
                Err(CallError::Garbled("unknown membership status".into()))
            }
        }
    }

    /// Requests a node's state digest for `revision`. Returns `None` if the node does not have it, or not yet.
    pub(crate) async fn digest(
        &self,
        to: NodeId,
        address: &str,
        revision: Revision,
        deadline: Duration,
    ) -> Result<Option<Digest>, CallError> {
        let mut client = self.client(address)?;
        let request = wire::DigestRequest {
            route: Some(self.route(Some(to))),
            revision: revision.0,
        };
        let asked = |request| async move { client.digest(request).await };
        let said = within(deadline, request, asked).await?.digest;
        if said.is_empty() {
            return Ok(None);
        }
        let digest = Digest::try_from(said);
        digest.map(Some).map_err(|_| {
            CallError::Garbled("a state checksum (digest) must be 32 bytes long".into())
        })
    }

    /// Requests one page of a node's stored batches, newest first, from the revision `up_to` backwards.
    pub(crate) async fn past(
        &self,
        to: NodeId,
        address: &str,
        up_to: Revision,
        deadline: Duration,
    ) -> Result<wire::PastResponse, CallError> {
        let client = self.client(address)?;
        let mut client = client.max_decoding_message_size(MESSAGE_MAX);
        let request = wire::PastRequest {
            route: Some(self.route(Some(to))),
            up_to: up_to.0,
        };
        let asked = |request| async move { client.past(request).await };
        within(deadline, request, asked).await
    }

    pub(crate) async fn read_index(
        &self,
        to: NodeId,
        address: &str,
        deadline: Duration,
    ) -> Result<u64, CallError> {
        let mut client = self.client(address)?;
        let route = Some(self.route(Some(to)));
        let asked = |request| async move { client.read_index(request).await };
        let answer = within(deadline, wire::ReadIndexRequest { route }, asked).await?;
        Ok(answer.index)
    }
}

/// Makes a call with a timeout, which is also sent to the server.
pub(crate) async fn within<Q, A, F>(
    deadline: Duration,
    request: Q,
    call: impl FnOnce(Request<Q>) -> F,
) -> Result<A, CallError>
where
    F: Future<Output = Result<Response<A>, Status>>,
{
    let mut request = Request::new(request);
    request.set_timeout(deadline);
    match tokio::time::timeout(deadline, call(request)).await {
        Err(_elapsed) => Err(CallError::Late),
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) if matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled) => {
            Err(CallError::Late)
        }
        Ok(Err(status)) => Err(CallError::Refused(Box::new(status))),
    }
}
