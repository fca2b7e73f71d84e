//! Tests that a slow writer cannot bring back spans that a redaction has removed.

use std::sync::Arc;

use object_store::memory::InMemory;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_store::quarantine::{QuarantineKey, Replacement};
use takt_store::{Error, Metrics, Store, StoredMeta};

use crate::fixture::block;

fn new_store() -> Store {
    let objects = Arc::new(InMemory::new());
    Store::from_client(objects, "blocks".into(), 1 << 20, Metrics::default())
}

#[tokio::test]
async fn a_restore_cannot_finish_its_block_after_a_redaction_has_passed() {
    let store = new_store();
    let (finished, paused) = (block(1, "shop", 1), block(2, "shop", 1));
    let tenant = &finished.meta.tenant;
    for block in [&finished, &paused] {
        store.begin_restore(tenant, block.meta.block).await.unwrap();
    }
    store.put_block(&finished).await.unwrap();

    store.void_unfinished_restores(tenant).await.unwrap();

    let late = store.put_block(&paused).await;
    assert!(matches!(late, Err(Error::BlockExists(_))), "{late:?}");
    assert!(!store.end_restore(tenant, paused.meta.block).await.unwrap());

    let kept = store.read_meta(tenant, finished.meta.block).await.unwrap();
    assert!(matches!(kept, StoredMeta::Block(_)));
    assert!(
        store
            .end_restore(tenant, finished.meta.block)
            .await
            .unwrap()
    );
}

#[tokio::test]
async fn only_the_first_replacement_of_quarantined_spans_stays() {
    let store = new_store();
    let tenant = TenantId::for_single_tenant_mode();
    let old = QuarantineKey::new(BlockId(uuid::Uuid::nil()), UnixNano::from_secs(7));
    let put = store.put_quarantined(&tenant, old, "ada and bob".into());
    put.await.unwrap();

    let first = store.replace_quarantined(&tenant, old, "bob".into()).await;
    let second = store.replace_quarantined(&tenant, old, "ada".into()).await;

    let [new] = store.list_quarantined(&tenant).await.unwrap()[..] else {
        panic!("one object remains");
    };
    assert_eq!(first.unwrap(), Replacement::Written(new));
    assert_eq!(second.unwrap(), Replacement::Outdated);
    assert_eq!(new.arrived, old.arrived);
    let remaining = store.read_quarantined(&tenant, new).await.unwrap();
    assert_eq!(remaining.unwrap(), "bob");
}
