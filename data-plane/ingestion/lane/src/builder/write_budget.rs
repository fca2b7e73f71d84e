//! Limits the memory and the number of the blocks that are being written.

use tokio::sync::{Semaphore, SemaphorePermit};

/// Maximum number of blocks that are encoded at the same time.
const MAX_CONCURRENT_ENCODINGS: usize = 16;
/// Maximum number of small blocks that are written at the same time. Their uploads mostly wait for
/// the object store, and a shutdown must write one for every tenant.
const MAX_SMALL_BLOCKS: usize = 64;
const PERMIT_BYTES: usize = 64 << 10;

/// Grants memory in the order of the requests, but lets only one batch of small blocks wait for it.
/// A large block therefore does not wait for hundreds of small tenants while the live store fills.
#[derive(Debug)]
pub(super) struct WriteBudget {
    memory: Semaphore,
    permits: usize,
    small_blocks: Semaphore,
}

#[derive(Debug)]
pub(super) struct WriteReservation<'a> {
    memory: Option<SemaphorePermit<'a>>,
    _small_block: Option<SemaphorePermit<'a>>,
}

impl WriteReservation<'_> {
    /// Returns all memory to the budget except `bytes`, which the encoded block needs.
    pub(super) fn shrink_to(&mut self, bytes: usize) {
        if let Some(memory) = &mut self.memory {
            let needed = bytes.div_ceil(PERMIT_BYTES);
            drop(memory.split(memory.num_permits().saturating_sub(needed)));
        }
    }
}

impl WriteBudget {
    pub(super) fn new(bytes: usize) -> Self {
        let permits = (bytes / PERMIT_BYTES).clamp(MAX_CONCURRENT_ENCODINGS, 1 << 20);
        Self {
            memory: Semaphore::new(permits),
            permits,
            small_blocks: Semaphore::new(MAX_SMALL_BLOCKS),
        }
    }

    /// Waits until `bytes` of memory are available for writing one block, and reserves them.
    ///
    /// Reserves at least `1 / MAX_CONCURRENT_ENCODINGS` of the budget, which limits the number of
    /// encoders. Reserves at most the whole budget, so that a very large block still fits.
    pub(super) async fn reserve(&self, bytes: usize) -> WriteReservation<'_> {
        let min_permits = self.permits / MAX_CONCURRENT_ENCODINGS;
        let permits = (bytes / PERMIT_BYTES).clamp(min_permits, self.permits);
        let small_block = if permits == min_permits {
            self.small_blocks.acquire().await.ok()
        } else {
            None
        };
        let permits = u32::try_from(permits).unwrap_or(u32::MAX);
        WriteReservation {
            memory: self.memory.acquire_many(permits).await.ok(),
            _small_block: small_block,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    const WRITE_TIME: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn large_blocks_alternate_with_batches_of_small_ones() {
        let budget = WriteBudget::new(64 << 20);
        let write = async |bytes: usize| {
            let began = Instant::now();
            let mut reserved = budget.reserve(bytes).await;
            let waited = began.elapsed();
            reserved.shrink_to(bytes);
            sleep(WRITE_TIME).await;
            waited
        };
        let small = join_all((0..10 * MAX_SMALL_BLOCKS).map(|_| write(1000)));
        let large = async {
            sleep(WRITE_TIME / 2).await;
            for _ in 0..20 {
                assert!(write(200 << 20).await <= WRITE_TIME);
            }
        };
        let (waits, ()) = tokio::join!(small, large);
        assert!(waits.iter().all(|wait| *wait <= 20 * WRITE_TIME));
    }

    #[tokio::test(start_paused = true)]
    async fn uploads_of_small_blocks_do_not_delay_the_next_encodings() {
        let budget = WriteBudget::new(64 << 20);
        let began = Instant::now();
        let write = async || {
            let mut reserved = budget.reserve(3000).await;
            reserved.shrink_to(1000);
            sleep(WRITE_TIME).await;
        };
        join_all((0..2 * MAX_SMALL_BLOCKS).map(|_| write())).await;
        assert_eq!(began.elapsed(), 2 * WRITE_TIME);
    }
}
