//! The setting `server.shutdown_delay`.

use anyhow::ensure;
use takt_testkit::{Signal, TIMEOUT, eventually};

use super::{Fixture, complete_count, send};
use crate::shop_requests;

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_process_keeps_serving_while_it_reports_that_it_is_not_ready() {
    let mut fixture = Fixture::new("").await;
    fixture.config = format!("  shutdown_delay: 1h\n{}", fixture.config);
    let [mut a, b] = fixture.start(["a", "b"]).await;

    a.signal(Signal::Terminate).unwrap();
    let unready = eventually(TIMEOUT, || async {
        let ready = a.client().get("/ready").await?;
        ensure!(ready.text().contains("stopping"), "{}", ready.text());
        Ok(())
    });
    unready.await.unwrap();

    let spans = send(&[&a], &shop_requests(1), 0..1).await;
    assert_eq!(complete_count(&a, "").await, spans);

    // The second signal ends the delay.
    a.stop().await.unwrap();
    assert_eq!(complete_count(&b, "").await, spans);
}
