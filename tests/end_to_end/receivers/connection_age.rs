//! The setting `receivers.otlp.max_connection_age`.

use futures::future::join_all;
use takt_testkit::spans::prelude::*;

use super::restart_with_receivers;
use crate::{LIVE, directory, start};

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_sender_loses_no_span_while_its_connections_are_retired() {
    let dir = directory();
    let mut server = start(&dir, LIVE).await;
    server.otlp = ", max_connection_age: 20ms".to_owned();
    restart_with_receivers(&mut server, String::new(), LIVE).await;

    let sender = server.sender().await.unwrap();
    let send_spans = async |task: u64| {
        let mut sender = sender.clone();
        for number in 1..=50 {
            let request = encode([service("shop", [span(1, task * 50 + number)])]);
            sender.send(request.into()).await.unwrap();
        }
    };
    join_all((0..8).map(send_spans)).await;
    server.settle().await.unwrap();

    let spans = server.client().span_ids(&format!("{:032x}", 1)).await;
    assert_eq!(spans.unwrap().len(), 400);
}
