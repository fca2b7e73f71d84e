//! The gRPC server that handles requests from other nodes. [`crate::network`] and [`crate::calls`] are its clients.

use std::io;

use openraft::errors::{Fatal, RaftError};
use openraft::raft::AppendError;
use openraft::rt::WatchReceiver as _;
use sha2::{Digest as _, Sha256};
use takt_control_wire::takt::control::raft::v1 as wire;
use takt_control_wire::takt::control::raft::v1::peer_service_server::{
    PeerService, PeerServiceServer,
};
use takt_domain::cluster::ClusterId;
use takt_kit::Tasks;
use takt_model::{NodeId, Revision};
use tonic::{Request, Response, Status, Streaming};

use crate::backfill;
use crate::calls::MESSAGE_MAX;
use crate::codec::{DecodeError, Stored, vote_to_stored};
use crate::digest::StateDigestTracker;
use crate::handle::LogHandle;
use crate::identity::ClusterAdmission;
use crate::machine::Raft;
use crate::members::{MembershipChangeError, MembershipManager, RaftRole};
use crate::network::{
    append_request_from_wire, append_response_to_wire, snapshot_header_from_wire,
    transfer_request_from_wire, transfer_response_to_wire, vote_request_from_wire,
    vote_response_to_wire,
};
use crate::read::LinearizableReader;
use crate::store::{LogStore, Snapshot, SnapshotWriter};
use crate::types::TypeConfig;

/// The service that the other nodes of the cluster call. Mount it where only they can reach it.
pub type PeerServer = PeerServiceServer<PeerHandler>;

#[derive(Debug, Clone)]
pub struct PeerHandler {
    members: MembershipManager,
    reader: LinearizableReader,
    digests: StateDigestTracker,
    store: LogStore,
    tasks: Tasks,
}

impl LogHandle {
    /// Returns the gRPC service that the other nodes of the cluster call.
    #[must_use]
    pub fn peer_server(&self) -> PeerServer {
        let peers = PeerHandler {
            members: self.members.clone(),
            reader: self.reader.clone(),
            digests: self.digests.clone(),
            store: self.store.clone(),
            tasks: self.tasks.clone(),
        };
        PeerServiceServer::new(peers)
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX)
    }
}

impl PeerHandler {
    /// Returns this node's Raft instance, if `route` shows that the message is for this node and from the same cluster.
    ///
    /// A node that belongs to no cluster rejects all Raft messages. Such a node may be a former voter that lost its
    /// disk, and so has forgotten its votes and the entries that it acknowledged.
    fn raft_for_route(&self, route: Option<wire::Route>) -> Result<&Raft, Status> {
        let from = self.check_recipient(route)?;
        match (self.members.identity.cluster(), from) {
            (Some(own), Some(theirs)) if own == theirs => Ok(&self.members.raft),
            (Some(own), Some(theirs)) => Err(wrong_cluster_status(own, theirs)),
            (None, theirs) => {
                if let Some(cluster) = theirs {
                    self.members.identity.record_former_cluster(cluster);
                }
                let text = "this node does not belong to a cluster yet";
                Err(Status::failed_precondition(text))
            }
            (_, None) => Err(Status::failed_precondition(
                "the calling node does not belong to a cluster",
            )),
        }
    }

    /// Checks that the request is addressed to this node or to any node (ID 0), and returns the caller's cluster.
    fn check_recipient(&self, route: Option<wire::Route>) -> Result<Option<ClusterId>, Status> {
        let route = route.ok_or_else(|| decode_error_status(DecodeError::Missing("route")))?;
        if route.to != 0 && route.to != self.members.node.0 {
            return Err(Status::failed_precondition(format!(
                "this is node {}, but the request is for node {}",
                self.members.node, route.to
            )));
        }
        Stored::from_stored(route.cluster).map_err(decode_error_status)
    }
}

fn wrong_cluster_status(own: ClusterId, theirs: ClusterId) -> Status {
    Status::failed_precondition(format!(
        "this node belongs to cluster {own}, but the caller belongs to cluster {theirs}"
    ))
}

#[tonic::async_trait]
impl PeerService for PeerHandler {
    async fn append_entries(
        &self,
        request: Request<wire::AppendEntriesRequest>,
    ) -> Result<Response<wire::AppendEntriesResponse>, Status> {
        let mut request = request.into_inner();
        let raft = self.raft_for_route(request.route.take())?;
        let request = append_request_from_wire(request)
            .map_err(|error| self.reject_undecodable_message(error))?;
        let answer = raft
            .append_entries(request)
            .await
            .map_err(raft_error_status)?;
        if !matches!(answer, Err(AppendError::HigherVote(_))) {
            *self.members.last_leader_contact.lock() = Some(tokio::time::Instant::now());
        }
        Ok(Response::new(append_response_to_wire(answer)))
    }

    async fn vote(
        &self,
        request: Request<wire::VoteRequest>,
    ) -> Result<Response<wire::VoteResponse>, Status> {
        let request = request.into_inner();
        let raft = self.raft_for_route(request.route)?;
        let own_vote = raft.metrics().borrow_watched().vote;
        let ballot =
            vote_request_from_wire(request.ballot, own_vote).map_err(decode_error_status)?;
        let verdict = raft.vote(ballot).await.map_err(raft_error_status)?;
        let verdict = Some(vote_response_to_wire(&verdict));
        Ok(Response::new(wire::VoteResponse { verdict }))
    }

    async fn pre_vote(
        &self,
        request: Request<wire::PreVoteRequest>,
    ) -> Result<Response<wire::PreVoteResponse>, Status> {
        let request = request.into_inner();
        let raft = self.raft_for_route(request.route)?;
        let own_vote = raft.metrics().borrow_watched().vote;
        let ballot =
            vote_request_from_wire(request.ballot, own_vote).map_err(decode_error_status)?;
        let verdict = raft.pre_vote(ballot).await.map_err(raft_error_status)?;
        let verdict = Some(vote_response_to_wire(&verdict));
        Ok(Response::new(wire::PreVoteResponse { verdict }))
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Result<Response<wire::TransferLeaderResponse>, Status> {
        let mut request = request.into_inner();
        let raft = self.raft_for_route(request.route.take())?;
        let request = transfer_request_from_wire(request).map_err(decode_error_status)?;
        let answer = raft.handle_transfer_leader(request).await;
        let answer = answer.map_err(|fatal| fatal_error_status(&fatal))?;
        Ok(Response::new(transfer_response_to_wire(answer)))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<wire::InstallSnapshotRequest>>,
    ) -> Result<Response<wire::InstallSnapshotResponse>, Status> {
        use wire::install_snapshot_request::Part;
        let mut parts = request.into_inner();
        let Some(Part::Head(mut head)) = parts.message().await?.and_then(|first| first.part) else {
            return Err(Status::invalid_argument(
                "a snapshot stream must start with a header",
            ));
        };
        let raft = self.raft_for_route(head.route.take())?;
        let (length, checksum) = (head.length, std::mem::take(&mut head.checksum));
        let (vote, applied) = snapshot_header_from_wire(head).map_err(decode_error_status)?;
        let sealing = receive_snapshot(&self.store, parts, length, &checksum).await?;
        let meta = applied.snapshot_meta();
        let sealed = self
            .store
            .disk()
            .run_blocking(move || sealing.finish(applied))
            .await;
        let snapshot = Snapshot {
            meta,
            snapshot: sealed.map_err(|error| snapshot_write_status(&error))?,
        };
        let answer = raft.install_full_snapshot(vote, snapshot).await;
        let answer = answer.map_err(|fatal| fatal_error_status(&fatal))?;
        let vote = Some(vote_to_stored(&answer.vote));
        Ok(Response::new(wire::InstallSnapshotResponse { vote }))
    }

    async fn read_index(
        &self,
        request: Request<wire::ReadIndexRequest>,
    ) -> Result<Response<wire::ReadIndexResponse>, Status> {
        self.raft_for_route(request.into_inner().route)?;
        match self.reader.read_index().await {
            Ok(index) => Ok(Response::new(wire::ReadIndexResponse { index })),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }

    async fn digest(
        &self,
        request: Request<wire::DigestRequest>,
    ) -> Result<Response<wire::DigestResponse>, Status> {
        let request = request.into_inner();
        self.raft_for_route(request.route)?;
        let digest = self.digests.get(Revision(request.revision));
        let digest = digest.map(Vec::from).unwrap_or_default();
        Ok(Response::new(wire::DigestResponse { digest }))
    }

    async fn past(
        &self,
        request: Request<wire::PastRequest>,
    ) -> Result<Response<wire::PastResponse>, Status> {
        let request = request.into_inner();
        self.raft_for_route(request.route)?;
        let up_to = Revision(request.up_to);
        if self.members.published.state.load().revision < up_to {
            return Err(Status::unavailable(
                "this node has not reached the requested revision yet",
            ));
        }
        let page = backfill::read_history_page(&self.store, up_to).await;
        let page = page.map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(page))
    }

    async fn describe(
        &self,
        _: Request<wire::DescribeRequest>,
    ) -> Result<Response<wire::DescribeResponse>, Status> {
        let own = self.members.own_member_status();
        Ok(Response::new(wire::DescribeResponse {
            node: own.node.0,
            cluster: own.cluster.to_stored(),
            level: own.level,
            term: own.term.0,
            leader: own.leader.map(|leader| leader.0),
            revision: own.revision.0,
            applied: own.applied,
        }))
    }

    async fn admit(
        &self,
        request: Request<wire::AdmitRequest>,
    ) -> Result<Response<wire::AdmitResponse>, Status> {
        let request = request.into_inner();
        let cluster = self.check_recipient(request.route)?;
        let cluster =
            cluster.ok_or_else(|| decode_error_status(DecodeError::Missing("cluster")))?;
        match self.members.identity.cluster() {
            Some(own) if own == cluster => {}
            Some(own) => return Err(wrong_cluster_status(own, cluster)),
            None => {
                let belongs = ClusterAdmission {
                    cluster,
                    founder: false,
                    admitted_at: request.log_index,
                };
                let settled = self.members.identity.persist(belongs).await;
                settled.map_err(|error| Status::internal(error.to_string()))?;
                tracing::info!(%cluster, "this node was admitted to a cluster");
            }
        }
        Ok(Response::new(wire::AdmitResponse {}))
    }

    async fn join(
        &self,
        request: Request<wire::JoinRequest>,
    ) -> Result<Response<wire::JoinResponse>, Status> {
        use wire::join_response::Answer;
        let request = request.into_inner();
        let from = request.route.as_ref().map_or(0, |route| route.from);
        let cluster = self.check_recipient(request.route)?;
        let (own, members) = (self.members.identity.cluster(), &self.members);
        match (own, cluster) {
            (None, _) => {
                return Err(Status::unavailable(
                    "this node does not belong to a cluster yet",
                ));
            }
            (Some(own), Some(theirs)) if own != theirs => {
                return Err(wrong_cluster_status(own, theirs));
            }
            (Some(_), _) => {}
        }
        let node = NodeId(from);
        members
            .check_format_level(node, request.level)
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        let answer = match members.leader() {
            Some(leader) if leader != members.node => match members.address_of(leader) {
                Some(address) => Answer::LeaderAddress(address),
                None => return Err(Status::unavailable("the control plane has no known leader")),
            },
            Some(_) => {
                let joined = members
                    .handle_join(node, &request.address, cluster.is_none())
                    .await;
                let role = match joined.map_err(|error| membership_error_status(&error))? {
                    RaftRole::Learner => wire::Standing::Learner,
                    RaftRole::Leader | RaftRole::Voter => wire::Standing::Voter,
                };
                Answer::Standing(role.into())
            }
            None => return Err(Status::unavailable("the control plane has no known leader")),
        };
        let answer = Some(answer);
        Ok(Response::new(wire::JoinResponse { answer }))
    }
}

impl PeerHandler {
    /// Converts a decoding error to a status. Also stops this node if the entry comes from a newer version, because
    /// entries must never be skipped.
    fn reject_undecodable_message(&self, error: DecodeError) -> Status {
        let status = Status::invalid_argument(error.to_string());
        if matches!(error, DecodeError::UnknownKind) {
            self.tasks
                .spawn("control_entries", async move { Err(error) });
        }
        status
    }
}

fn membership_error_status(error: &MembershipChangeError) -> Status {
    let text = match std::error::Error::source(error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    };
    match error {
        MembershipChangeError::Busy
        | MembershipChangeError::Timeout
        | MembershipChangeError::Stopped
        | MembershipChangeError::NotLeader { .. }
        | MembershipChangeError::NoCluster
        | MembershipChangeError::Unreachable { .. }
        | MembershipChangeError::NoNodeAtAddress { .. } => Status::unavailable(text),
        MembershipChangeError::AlreadyBootstrapped(_)
        | MembershipChangeError::Claimed(_)
        | MembershipChangeError::NoAddress
        | MembershipChangeError::Unknown(_)
        | MembershipChangeError::OtherNode { .. }
        | MembershipChangeError::OtherCluster { .. }
        | MembershipChangeError::Removed(_)
        | MembershipChangeError::Level { .. }
        | MembershipChangeError::Behind { .. }
        | MembershipChangeError::NotVoter(_)
        | MembershipChangeError::LastVoter => Status::failed_precondition(text),
        MembershipChangeError::Storage(_) => Status::internal(text),
    }
}

/// Writes the chunks of a snapshot to the file as they arrive, then verifies the length and checksum.
async fn receive_snapshot(
    store: &LogStore,
    mut parts: Streaming<wire::InstallSnapshotRequest>,
    length: u64,
    checksum: &[u8],
) -> Result<SnapshotWriter, Status> {
    use wire::install_snapshot_request::Part;
    let mut sealing = SnapshotWriter::begin(store);
    let (mut received, mut hash) = (0, Sha256::new());
    while let Some(next) = parts.message().await? {
        let Some(Part::Bytes(bytes)) = next.part else {
            return Err(Status::invalid_argument(
                "a snapshot stream must have only one header",
            ));
        };
        received += bytes.len() as u64;
        if received > length {
            break;
        }
        hash.update(&bytes);
        let mut sealing_on = sealing;
        let adding = move || sealing_on.write(&bytes).map(|()| sealing_on);
        let added = store.disk().run_blocking(adding).await;
        sealing = added.map_err(|error| snapshot_write_status(&error))?;
    }
    if received != length || hash.finalize().as_slice() != checksum {
        return Err(Status::data_loss("the snapshot was corrupted in transit"));
    }
    Ok(sealing)
}

fn snapshot_write_status(error: &io::Error) -> Status {
    Status::internal(format!("cannot write the snapshot: {error}"))
}

fn decode_error_status(error: DecodeError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn raft_error_status(error: RaftError<TypeConfig>) -> Status {
    match error {
        RaftError::Fatal(fatal) => fatal_error_status(&fatal),
        RaftError::APIError(never) => match never {},
    }
}

fn fatal_error_status(fatal: &Fatal<TypeConfig>) -> Status {
    match fatal {
        Fatal::Stopped => Status::unavailable("the node is stopping"),
        Fatal::StorageError(_) | Fatal::Panicked => Status::internal(fatal.to_string()),
    }
}
