//! Integration tests of the admin API. They form one binary, so that the clients and the server are compiled once.
//!
//! They run on a paused clock, except those that use real sockets.

mod abuse;
mod admin;
mod cluster;
mod commerce;
mod follow;
mod sampling;
mod v3;
mod voters;
mod work;

use std::time::Duration;

use takt_control_wire::takt::admin::v1::GetAttentionRequest;
use takt_control_wire::takt::admin::v1::attention_service_client::AttentionServiceClient;
use tonic::service::Routes;

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the summaries of the problems that need an operator, from `GetAttention`.
async fn needs(routes: &Routes) -> Vec<String> {
    let mut attention = AttentionServiceClient::new(routes.clone());
    let told = attention.get_attention(GetAttentionRequest {}).await;
    let needs = told.expect("anybody may ask").into_inner().needs;
    needs.into_iter().map(|need| need.what).collect()
}
