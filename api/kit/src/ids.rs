//! Fresh ids. Like the clock, they come from here so that the rest stays reproducible.

use std::hash::{BuildHasher as _, RandomState};

use takt_model::BlockId;
use uuid::{Builder, Uuid};

use crate::Clock;

/// A block id nobody has used: a UUID of version 7, so blocks list in the order they were made.
#[must_use]
pub fn block(clock: &dyn Clock) -> BlockId {
    let [random @ .., _, _, _, _, _, _] = random().into_bytes();
    let millis = clock.now().0 / 1_000_000;
    BlockId(Builder::from_unix_timestamp_millis(millis, &random).into_uuid())
}

/// A name that nothing else has: for commands, and for logs.
#[must_use]
pub fn random() -> Uuid {
    Uuid::from_u64_pair(seed(), seed())
}

/// A number nobody can foretell, to start a reproducible random sequence from. Simulations pass their own.
#[must_use]
pub fn seed() -> u64 {
    #[cfg(debug_assertions)]
    if let Some(drawn) = crate::simulation::draw() {
        return drawn;
    }
    RandomState::new().hash_one(())
}
