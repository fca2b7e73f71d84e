//! Tests what `ListTraffic` reveals about the installation.

use prost::Message as _;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;

use super::bearer;
use super::node::{Node, policy};

#[tokio::test(start_paused = true)]
async fn only_callers_that_may_read_nodes_learn_which_ones_did_not_respond() {
    let node = Node::start().await;
    let usage_reader = node.token("usage", &policy(&["usage:read"], "*")).await;
    let missing_nodes = async |token: &str| {
        let request = wire::ListTrafficRequest::default().encode_to_vec();
        let method = AdminMethod::TrafficListTraffic;
        let answer = node.call(method, &bearer(token), &request).await;
        answer.read::<wire::ListTrafficResponse>().missing_nodes
    };

    assert_eq!(missing_nodes(&node.viewer).await, ["takt-1", "takt-2"]);
    for token in [&node.tenant_admin, &usage_reader] {
        assert_eq!(missing_nodes(token).await, ["at least one process"]);
    }
    node.stop().await;
}
