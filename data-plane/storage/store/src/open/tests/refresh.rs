//! The background refresh around the providers of `object_store`.
//!
//! Those providers read the system's clock, so the tests of outages use a fake one on a paused clock.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::join_all;
use object_store::CredentialProvider;
use object_store::gcp::GcpCredential;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::assert_contains;
use crate::open::refresh::{SharedCredentialProvider, with_background_refresh};

const MINUTE: Duration = Duration::from_secs(60);

/// Behaves like a provider of `object_store`: it reuses a token of one hour until five minutes remain.
#[derive(Debug, Default)]
struct FakeProvider {
    cached: Mutex<Option<(Arc<GcpCredential>, Instant)>>,
    /// The time after which each request to the token endpoint fails, during an outage.
    outage: Mutex<Option<Duration>>,
    /// The number of requests to the token endpoint. A token is the number of its request.
    requests: Mutex<u32>,
}

#[async_trait]
impl CredentialProvider for FakeProvider {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let cached = self.cached.lock().clone();
        if let Some((credential, _)) = cached.filter(|(_, at)| at.elapsed() < 55 * MINUTE) {
            return Ok(credential);
        }
        *self.requests.lock() += 1;
        let outage = *self.outage.lock();
        if let Some(delay) = outage {
            sleep(delay).await;
            let (store, source) = ("fake", "outage".into());
            return Err(object_store::Error::Generic { store, source });
        }
        let bearer = self.requests.lock().to_string();
        let credential = Arc::new(GcpCredential { bearer });
        *self.cached.lock() = Some((Arc::clone(&credential), Instant::now()));
        Ok(credential)
    }
}

fn providers() -> (Arc<FakeProvider>, SharedCredentialProvider<GcpCredential>) {
    let fake = Arc::new(FakeProvider::default());
    let shared: SharedCredentialProvider<GcpCredential> = Arc::<FakeProvider>::clone(&fake);
    let provider = with_background_refresh(&shared, "http://127.0.0.1:9/token");
    (fake, provider)
}

#[tokio::test(start_paused = true)]
async fn a_valid_token_is_used_while_its_endpoint_hangs_or_fails() {
    for delay in [10 * MINUTE, Duration::ZERO] {
        let (fake, provider) = providers();
        provider.get_credential().await.unwrap();
        *fake.outage.lock() = Some(delay);
        sleep(58 * MINUTE).await;
        assert!(*fake.requests.lock() > 1, "a refresh has started");
        let credential = provider.get_credential().now_or_never();
        assert_eq!(credential.expect("it does not wait").unwrap().bearer, "1");

        sleep(2 * MINUTE).await;
        let error = provider.get_credential().await.unwrap_err();
        assert_contains(&error.to_string(), "from `127.0.0.1:9`: outage");
        *fake.outage.lock() = None;
        sleep(20 * MINUTE).await;
        assert_ne!(provider.get_credential().await.unwrap().bearer, "1");
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_client_refreshes_its_token_until_it_is_dropped() {
    let (fake, provider) = providers();
    provider.get_credential().await.unwrap();
    sleep(70 * MINUTE).await;
    assert_eq!(*fake.requests.lock(), 2);
    assert_eq!(provider.get_credential().await.unwrap().bearer, "2");
    drop(provider);
    sleep(70 * MINUTE).await;
    assert_eq!(*fake.requests.lock(), 2);
}

#[tokio::test(start_paused = true)]
async fn requests_without_a_token_share_one_timeout() {
    let (fake, provider) = providers();
    *fake.outage.lock() = Some(MINUTE);
    let results = join_all((0..3).map(|_| provider.get_credential())).await;
    assert!(results.iter().all(Result::is_err));
    assert_eq!(*fake.requests.lock(), 1);
}
