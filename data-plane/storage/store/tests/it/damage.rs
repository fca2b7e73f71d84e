//! A thousand damaged blocks, in every part of them: each is named with its place, and the rest is served.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use takt_block::{BlockSpec, EncodedBlock};
use takt_kit::{Clock as _, SystemClock};
use takt_model::{BlockId, TenantId};
use takt_store::{Catalogue, Metrics, Store, catalogue};
use takt_test_spans::prelude::*;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};

use crate::fixture;

const DAMAGED: usize = 1000;
/// Every so many blocks one is whole.
const WHOLE: usize = 20;
/// So many are taken out of answers.
const QUARANTINED: usize = 20;

fn in_memory() -> (Arc<InMemory>, Store) {
    let (objects, root) = (Arc::new(InMemory::new()), Path::default());
    let store = Store::from_client(objects.clone(), root, 1 << 20, Metrics::default());
    (objects, store)
}

fn block(number: usize) -> EncodedBlock {
    let spans = (0..5).map(|n| {
        span([n + 1; 16], [n + 1; 8])
            .named(format!("span {n} of {number}"))
            .between(1_000_000_000, 1_000_000_005)
    });
    let request = encode([resource(spans)]);
    let mut columns = SpanColumns::default();
    let limits = DecodeLimits::UNLIMITED;
    let mut decoder = Decoder::default();
    decoder.append(&mut columns, &request, &limits).unwrap();
    let id = BlockId(uuid::Uuid::from_u128(number as u128 + 1));
    takt_block::write(
        &columns,
        &BlockSpec::new(id, TenantId::for_single_tenant_mode()),
    )
    .unwrap()
}

/// One kind of damage after the other, each time elsewhere; `None` takes the object away. The damage does not start in `spared`.
fn damaged(bytes: &Bytes, number: usize, spared: &[Range<u64>]) -> Option<Bytes> {
    let mut damaged = bytes.to_vec();
    let mut offsets = (number * 7919..).map(|at| at % bytes.len());
    let is_spared = |at: usize| spared.iter().any(|it| it.contains(&(at as u64)));
    let at = offsets.find(|at| !is_spared(*at)).unwrap();
    match number % 5 {
        0 => damaged[at] ^= 1 << (number % 8),
        1 => damaged.truncate(at),
        2 => damaged.extend_from_slice(b"more"),
        3 => damaged[at..].fill(0xa5),
        _ => return None,
    }
    Some(damaged.into())
}

#[tokio::test]
async fn each_damaged_block_is_named_with_its_place_and_the_rest_is_served() {
    let (objects, store) = in_memory();
    let clock = Arc::new(SystemClock);
    let settings = catalogue::Settings::default();
    let catalogue = Catalogue::new(store.clone(), settings, clock, Metrics::default());
    let tenant = TenantId::for_single_tenant_mode();
    let mut whole = BTreeSet::new();
    for number in 0..DAMAGED + DAMAGED / WHOLE {
        let block = block(number);
        store.put_block(&block).await.unwrap();
        if number % (WHOLE + 1) == 0 {
            whole.insert(block.meta.block);
            continue;
        }
        let dir = Path::from(format!("{tenant}/{}", block.meta.block));
        let (name, bytes) = match number % 2 {
            0 => ("data.parquet", &block.data),
            _ => ("index", &block.index),
        };
        // Queries can do without the scan index, so its damage is not reported.
        let stripe = block.meta.only_stripe().unwrap().takt.stripe.unwrap();
        let scan_parts = [
            stripe.index.range().end..stripe.tail.offset,
            stripe.scan.unwrap().range(),
        ];
        let spared: &[Range<u64>] = if name == "index" { &scan_parts } else { &[] };
        match damaged(bytes, number / 2, spared) {
            Some(bytes) => drop(objects.put(&dir.join(name), bytes.into()).await.unwrap()),
            None => objects.delete(&dir.join(name)).await.unwrap(),
        }
    }
    let listed = catalogue.blocks(&tenant).await.unwrap().blocks;
    let (mut reasons, mut quarantined) = (BTreeSet::new(), BTreeSet::new());
    let mut damaged = 0;
    for meta in &listed.metas {
        match store.verify_block(meta).await {
            Ok(()) => assert!(whole.contains(&meta.block), "{} is damaged", meta.block),
            Err(error @ takt_store::Error::Block { .. }) => {
                let reason = error.to_string();
                assert!(reason.contains(&meta.block.to_string()), "{reason}");
                assert!(!whole.contains(&meta.block), "{reason}");
                if quarantined.len() < QUARANTINED {
                    let noted = catalogue.quarantine(&tenant, meta.block, reason.clone());
                    noted.await.unwrap();
                    quarantined.insert(meta.block);
                }
                damaged += 1;
                reasons.insert(reason.split("`: ").nth(1).unwrap().to_owned());
            }
            Err(error) => unreachable!("the store is there: {error}"),
        }
    }
    assert_eq!(damaged, DAMAGED);
    let left = catalogue.refresh(&tenant).await.unwrap();
    let unreadable: BTreeSet<BlockId> = left.unreadable.iter().map(|known| known.block).collect();
    assert_eq!(unreadable, quarantined, "answers say that they lack these");
    let all = DAMAGED + DAMAGED / WHOLE;
    assert_eq!(left.metas.len(), all - QUARANTINED);
    // An index that is damaged is as good as none.
    catalogue.clean_up(&tenant, Duration::MAX).await.unwrap();
    let index = Path::from(format!("{tenant}/takt/index"));
    assert!(objects.head(&index).await.is_ok());
    objects.put(&index, "no index".into()).await.unwrap();
    let clock = Arc::new(SystemClock);
    let other = Catalogue::new(store, settings, clock, Metrics::default());
    let found = other.blocks(&tenant).await.unwrap().blocks;
    assert_eq!(found.metas.len(), all - QUARANTINED);

    let said = |part: &str| reasons.iter().any(|reason| reason.contains(part));
    assert!(
        said("at byte") && said("instead of") && said("missing") && said("index"),
        "{reasons:#?}"
    );
}

#[tokio::test]
async fn a_block_that_was_mended_is_in_answers_again() {
    let (objects, store) = in_memory();
    let settings = catalogue::Settings::default();
    let new = || {
        let (clock, metrics) = (Arc::new(SystemClock), Metrics::default());
        Catalogue::new(store.clone(), settings, clock, metrics)
    };
    let catalogue = new();
    let tenant = TenantId::for_single_tenant_mode();
    let (spoilt, whole) = (block(1), block(2));
    store.put_block(&spoilt).await.unwrap();
    store.put_block(&whole).await.unwrap();
    let id = spoilt.meta.block;
    let data = Path::from(format!("{tenant}/{id}/data.parquet"));
    objects.put(&data, "nonsense".into()).await.unwrap();
    let quarantined = catalogue.quarantine(&tenant, id, "nonsense".to_owned());
    quarantined.await.unwrap();
    let listed = async |catalogue: &Catalogue| {
        catalogue.reactivate_repaired_blocks(&tenant).await.unwrap();
        let blocks = catalogue.refresh(&tenant).await.unwrap();
        (blocks.metas.len(), blocks.unreadable.len())
    };
    assert_eq!(listed(&catalogue).await, (1, 1));
    objects.put(&data, spoilt.data.into()).await.unwrap();
    assert_eq!(listed(&catalogue).await, (2, 0));
    catalogue.clean_up(&tenant, Duration::MAX).await.unwrap();
    assert_eq!(listed(&new()).await, (2, 0));
}

#[tokio::test]
async fn a_full_poll_of_a_new_process_keeps_an_unreadable_merged_block() {
    for is_quarantined in [true, false] {
        let (objects, store) = in_memory();
        let new = || {
            let (settings, metrics) = (catalogue::Settings::default(), Metrics::default());
            Catalogue::new(store.clone(), settings, Arc::new(SystemClock), metrics)
        };
        let (tenant, source, writer) = (TenantId::for_single_tenant_mode(), block(1), new());
        let id = takt_kit::ids::new_block_id(&SystemClock);
        let spec = BlockSpec {
            replaces: vec![source.meta.block],
            ..BlockSpec::new(id, tenant.clone())
        };
        let merged = fixture::block_of(&spec, 3);
        store.put_block(&source).await.unwrap();
        fixture::replace(&writer, &merged).await.unwrap();
        // The state that a release leaves if it cannot read the block's format.
        let mut index = writer.tenant_entry(&tenant).build_index(SystemClock.now());
        index.blocks.clear();
        index.unreadable.insert(id, "unreadable".to_owned());
        index.damaged.extend(is_quarantined.then_some(id));
        let path = store.index_path(&tenant);
        objects.put(&path, index.to_bytes().into()).await.unwrap();

        let report = new().clean_up(&tenant, Duration::ZERO).await.unwrap();
        assert_eq!(report.unfinished, []);
        let reader = new();
        let listed = reader.refresh(&tenant).await.unwrap();
        assert_eq!((listed.metas.len(), listed.unreadable.len()), (0, 1));
        reader.reactivate_repaired_blocks(&tenant).await.unwrap();
        let listed = reader.refresh(&tenant).await.unwrap();
        assert_eq!((listed.metas.len(), listed.unreadable.len()), (1, 0));
    }
}

#[tokio::test]
async fn reading_a_block_with_a_truncated_index_reports_damage() {
    let (objects, store) = in_memory();
    let whole @ EncodedBlock { meta, .. } = &block(1);
    store.put_block(whole).await.unwrap();
    let stripes = store.read_stripes(&Arc::new(meta.clone())).await.unwrap();
    let path = Path::from(format!("{}/{}/index", meta.tenant, meta.block));
    objects.put(&path, Bytes::new().into()).await.unwrap();
    let error = store.open_cached(&stripes[0]).await.unwrap_err();
    assert_eq!(error.damaged_block(), Some(meta.block), "{error}");
}

#[tokio::test]
async fn who_reads_a_block_that_is_cut_short_is_told_so() {
    let (objects, store) = in_memory();
    let whole @ EncodedBlock { meta, data, .. } = &block(1);
    store.put_block(whole).await.unwrap();
    let path = Path::from(format!("{}/{}/data.parquet", meta.tenant, meta.block));
    for length in [0, 10, data.len() - 1] {
        objects
            .put(&path, data.slice(..length).into())
            .await
            .unwrap();
        // A stripe's footer is in the `index` object, so only verification needs the end of the file.
        let error = match length == data.len() - 1 {
            true => Box::pin(store.verify_block(meta)).await.unwrap_err(),
            false => Box::pin(store.read_all_spans(meta)).await.unwrap_err(),
        };
        let said = format!("has {length} bytes instead of {}", data.len());
        assert!(error.to_string().contains(&said), "{error}");
        assert_eq!(error.damaged_block(), Some(meta.block));
    }
}
