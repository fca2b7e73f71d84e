//! A tenant's requests run on its share of the handler pool, and delay nothing else.

use std::time::Duration;

use takt_model::TenantId;
use tokio::time::timeout;

use super::server::SimulatedServer;

#[tokio::test(start_paused = true)]
async fn a_query_is_parsed_in_its_tenants_turn_for_which_writes_and_probes_do_not_wait() {
    let server = SimulatedServer::cluster("query: { workers: 1 }").await;
    let pool = server.executor.handler_pool();
    let share = pool.share(&TenantId::for_single_tenant_mode(), None);
    let long_request = share.acquire().await;

    // An invalid query needs no worker, so only its parsing can make it wait.
    let mut invalid = Box::pin(server.get("/api/search?q=%7B"));
    assert!(timeout(Duration::from_secs(5), &mut invalid).await.is_err());
    server.send([server.new_trace(1)]).await.unwrap();
    for path in ["/ready", "/metrics"] {
        assert_eq!(server.get(path).await.status, 200, "{path}");
    }

    drop(long_request);
    assert_eq!(invalid.await.status, 400);
}
