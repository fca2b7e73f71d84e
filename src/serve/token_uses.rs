//! Reports the tokens that the gateway authenticates to the control plane.

use takt_control_wire::takt::control::v1::ReportTokenUseRequest;
use takt_control_wire::takt::control::v1::token_use_service_client::TokenUseServiceClient;
use takt_follower::{ControlChannel, ReplicaSelector};
use takt_kit::Tasks;
use takt_kit::token_use::{TokenUseRecorder, TokenUseReport};

use super::ControlPlaneTransport;

/// Returns a recorder whose uses are reported until `tasks` stop.
pub(super) fn start_recorder(replicas: &ControlPlaneTransport, tasks: &Tasks) -> TokenUseRecorder {
    match replicas.clone() {
        ControlPlaneTransport::Local(router) => start_with_replicas(vec![router], tasks),
        ControlPlaneTransport::Remote(channels) => start_with_replicas(channels, tasks),
    }
}

fn start_with_replicas<S: ControlChannel>(replicas: Vec<S>, tasks: &Tasks) -> TokenUseRecorder {
    let replicas = ReplicaSelector::new(replicas);
    let send = move |report: TokenUseReport| {
        // A report that times out is dropped without an error, so each one uses the next replica.
        let mut client = TokenUseServiceClient::new(replicas.take_turn());
        let request = ReportTokenUseRequest {
            command_id: String::new(),
            used_at: report.used_at.0,
            hashes: report.hashes.iter().map(Vec::from).collect(),
        };
        async move { client.report_token_use(request).await.map(drop) }
    };

    let recorder = TokenUseRecorder::default();
    let reporting = recorder.clone().report_periodically(send, tasks.clone());
    tasks.spawn("token_uses", reporting);
    recorder
}
