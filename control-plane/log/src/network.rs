//! Client for Raft's calls to other nodes. [`crate::peers`] is the server.

mod messages;

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use sha2::{Digest as _, Sha256};
use takt_control_wire::takt::control::raft::v1 as wire;
use takt_control_wire::takt::control::raft::v1::peer_service_client::PeerServiceClient;
use takt_model::NodeId;
use tonic::transport::Channel;

use crate::calls::{ClusterPeerClient, MESSAGE_MAX, PeerCallError, call_with_timeout};
use crate::codec::{DecodeError, hash_to_end};
use crate::dial::Dialer;
use crate::metrics::{self, Metrics};
use crate::store::{Snapshot, StoredSnapshot};
use crate::types::{TypeConfig, Vote};

pub(crate) use messages::{
    append_request_from_wire, append_response_to_wire, snapshot_header_from_wire,
    transfer_request_from_wire, transfer_response_to_wire, vote_request_from_wire,
    vote_response_to_wire,
};
use messages::{
    append_request_to_wire, append_response_from_wire, snapshot_header_to_wire,
    transfer_request_to_wire, transfer_response_from_wire, vote_request_to_wire,
    vote_response_from_wire,
};

/// Maximum bytes of entries in one append request. The remaining entries go in the next request.
const APPEND_BYTES: usize = 8 << 20;

/// Creates a Raft client for each other node.
#[derive(Debug, Clone)]
pub(crate) struct RaftNetwork {
    pub(crate) caller: ClusterPeerClient,
    /// Opens separate connections for Raft, so that other traffic does not delay it.
    pub(crate) dial: Arc<dyn Dialer>,
    pub(crate) metrics: Metrics,
    /// How long another node may take to write entries to its disk.
    pub(crate) append_timeout: Duration,
}

/// Raft client for one other node.
#[derive(Debug)]
pub(crate) struct RaftClient {
    network: RaftNetwork,
    node: u64,
    address: String,
    client: Option<PeerServiceClient<Channel>>,
}

impl RaftNetworkFactory<TypeConfig> for RaftNetwork {
    type Network = RaftClient;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> RaftClient {
        RaftClient {
            network: self.clone(),
            node: target,
            address: node.addr.clone(),
            client: None,
        }
    }
}

impl RaftClient {
    fn route_header(&self) -> wire::Route {
        self.network.caller.route_header(Some(NodeId(self.node)))
    }

    fn client(&mut self) -> Result<PeerServiceClient<Channel>, PeerCallError> {
        if let Some(client) = &self.client {
            return Ok(client.clone());
        }
        let channel = self.network.dial.dial(&self.address)?;
        let client = PeerServiceClient::new(channel)
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX);
        Ok(self.client.insert(client).clone())
    }

    /// Counts a failed call in the metrics, and converts its error for openraft. A timeout becomes a network error,
    /// which openraft may retry at once. Other errors become `Unreachable`, after which openraft backs off.
    fn to_rpc_error(&self, error: &PeerCallError) -> RPCError<TypeConfig> {
        let failed = &self.network.metrics.call_errors;
        failed
            .get_or_create(&metrics::PeerLabel { node: self.node })
            .inc();
        let text = format!("node {} at `{}`: {error}", self.node, self.address);
        match error {
            PeerCallError::Timeout => NetworkError::from_string(text).into(),
            PeerCallError::Dial(_)
            | PeerCallError::Rejected(_)
            | PeerCallError::InvalidResponse(_) => Unreachable::from_string(text).into(),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for RaftClient {
    type SnapshotData = StoredSnapshot;

    /// Sends as many entries as fit in one message, and reports partial success if some are left.
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let deadline = if rpc.entries.is_empty() {
            option.soft_ttl()
        } else {
            option.soft_ttl().max(self.network.append_timeout)
        };
        let (request, last_sent) = append_request_to_wire(self.route_header(), &rpc, APPEND_BYTES);
        let exchange = async {
            let mut client = self.client()?;
            let call = |request| async move { client.append_entries(request).await };
            let response = call_with_timeout(deadline, request, call).await?;
            append_response_from_wire(response, rpc.prev_log_id, last_sent)
                .map_err(invalid_response_error)
        };
        exchange.await.map_err(|error| self.to_rpc_error(&error))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = wire::VoteRequest {
            route: Some(self.route_header()),
            ballot: Some(vote_request_to_wire(&rpc)),
        };
        let exchange = async {
            let mut client = self.client()?;
            let call = |request| async move { client.vote(request).await };
            let response = call_with_timeout(option.soft_ttl(), request, call).await?;
            vote_response_from_wire(response.verdict).map_err(invalid_response_error)
        };
        exchange.await.map_err(|error| self.to_rpc_error(&error))
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = wire::PreVoteRequest {
            route: Some(self.route_header()),
            ballot: Some(vote_request_to_wire(&rpc)),
        };
        let exchange = async {
            let mut client = self.client()?;
            let call = |request| async move { client.pre_vote(request).await };
            let response = call_with_timeout(option.soft_ttl(), request, call).await?;
            vote_response_from_wire(response.verdict).map_err(invalid_response_error)
        };
        exchange.await.map_err(|error| self.to_rpc_error(&error))
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = transfer_request_to_wire(self.route_header(), &rpc);
        let exchange = async {
            let mut client = self.client()?;
            let call = |request| async move { client.transfer_leader(request).await };
            let response = call_with_timeout(option.soft_ttl(), request, call).await?;
            transfer_response_from_wire(response).map_err(invalid_response_error)
        };
        exchange.await.map_err(|error| self.to_rpc_error(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let exchange = async {
            let parts = snapshot_stream(self.route_header(), &vote, snapshot).await;
            let parts = parts.map_err(|error| PeerCallError::InvalidResponse(error.to_string()))?;
            let mut client = self.client()?;
            let call = |request| async move { client.install_snapshot(request).await };
            let response = call_with_timeout(option.soft_ttl(), parts, call).await?;
            messages::decode_required_vote(response.vote).map_err(invalid_response_error)
        };
        let sent = tokio::select! {
            biased;
            closed = cancel => return Err(StreamingError::Closed(closed)),
            sent = exchange => sent,
        };
        match sent {
            Ok(vote) => Ok(SnapshotResponse::new(vote)),
            Err(error) => Err(self.to_rpc_error(&error).into()),
        }
    }
}

fn invalid_response_error(error: DecodeError) -> PeerCallError {
    PeerCallError::InvalidResponse(error.to_string())
}

#[cfg(test)]
mod tests;

/// Returns the stream that transfers a snapshot: a header, then the chunks as they are stored.
async fn snapshot_stream(
    route: wire::Route,
    vote: &Vote,
    snapshot: Snapshot,
) -> io::Result<impl futures::Stream<Item = wire::InstallSnapshotRequest> + Send + 'static> {
    use wire::install_snapshot_request::Part;
    let sealed = snapshot.snapshot;
    let checksum = sealed.run_blocking(snapshot_checksum).await?;
    let head = snapshot_header_to_wire(route, vote, &sealed, checksum);
    let chunks = stream::unfold((sealed, 0), |(sealed, number)| async move {
        if number == sealed.chunks {
            return None;
        }
        match sealed
            .run_blocking(move |sealed| sealed.read_chunk(number))
            .await
        {
            Ok(chunk) => Some((Part::Bytes(chunk), (sealed, number + 1))),
            Err(error) => {
                // End the stream early. The receiver detects that the snapshot is incomplete.
                tracing::error!(%error, "cannot read a control plane snapshot");
                None
            }
        }
    });
    let parts = stream::once(async { Part::Head(head) }).chain(chunks);
    Ok(parts.map(|part| wire::InstallSnapshotRequest { part: Some(part) }))
}

fn snapshot_checksum(sealed: &StoredSnapshot) -> io::Result<Vec<u8>> {
    let mut checksum = Sha256::new();
    hash_to_end(&mut sealed.reader(), &mut checksum)?;
    Ok(checksum.finalize().to_vec())
}
