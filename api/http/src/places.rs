//! Limits the number of open connections in total, per IP address and per credential.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use takt_kit::Credential;
use tokio::sync::Notify;

use crate::Settings;

/// One in this many connection slots is reserved for credentials that have less than their fair share.
const KEPT: usize = 8;

/// The connection slots of one port. No single address or credential can occupy all of them.
#[derive(Debug, Clone)]
pub(crate) struct Places {
    most: usize,
    most_of_one: usize,
    /// Whether requests have credentials.
    asks_who: bool,
    open: Gauge,
    taken: Arc<Mutex<Taken>>,
}

#[derive(Debug, Default)]
struct Taken {
    all: usize,
    by_address: HashMap<IpAddr, usize>,
    by_credential: HashMap<Credential, usize>,
    /// Unauthenticated connections, oldest first. Entries that have since authenticated or closed are removed lazily.
    strangers: VecDeque<Arc<Stranger>>,
}

/// The eviction state of a connection, which can be evicted until it authenticates.
#[derive(Debug)]
pub(crate) struct Stranger {
    address: IpAddr,
    /// Set once the connection has authenticated, closed or been evicted.
    is_none: AtomicBool,
    evicted: Notify,
}

/// The slot of one connection. Dropping it frees the slot.
#[derive(Debug)]
pub(crate) struct Place {
    places: Places,
    /// Credentials of the first authenticated request, or `None` if they already had too many connections.
    credential: OnceLock<Option<Credential>>,
    refused: Notify,
    pub(crate) stranger: Arc<Stranger>,
}

impl Places {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            most: settings.max_connections,
            most_of_one: settings.max_of_one_address,
            asks_who: settings.asks_who,
            open: settings.open.clone(),
            taken: Arc::default(),
        }
    }

    /// Acquires a slot for a new connection. At a limit, it evicts the oldest unauthenticated connection, so that
    /// silent clients cannot block the port. Returns `None` if there is none to evict.
    pub(crate) fn take(&self, address: IpAddr) -> Option<Place> {
        let mut taken = self.taken.lock();
        let theirs = taken.by_address.get(&address).copied().unwrap_or_default();
        let of_one = theirs >= self.most_of_one;
        if (of_one || taken.all >= self.most) && !taken.evict(of_one.then_some(address)) {
            return None;
        }
        taken.all += 1;
        self.open.inc();
        taken.by_address.insert(address, theirs + 1);
        let stranger = Arc::new(Stranger {
            address,
            is_none: AtomicBool::new(false),
            evicted: Notify::new(),
        });
        if self.asks_who {
            if taken.strangers.len() > 2 * taken.all {
                taken.strangers.retain(|stranger| stranger.is_one());
            }
            taken.strangers.push_back(Arc::clone(&stranger));
        }
        Some(Place {
            places: self.clone(),
            credential: OnceLock::new(),
            refused: Notify::new(),
            stranger,
        })
    }

    /// Counts a connection for `credential`. Returns `None` if the credential already has its fair share and only
    /// reserved slots are left, either in total or for `address`.
    fn count(&self, address: IpAddr, credential: Credential) -> Option<Credential> {
        let mut taken = self.taken.lock();
        let theirs = taken.by_credential.get(&credential).copied();
        let theirs = theirs.unwrap_or_default();
        let share = self.most_of_one / (taken.by_credential.len() + 1);
        let of_address = taken.by_address.get(&address).copied().unwrap_or_default();
        let few = |most: usize, taken: usize| most - taken < most / KEPT;
        if theirs >= share && (few(self.most, taken.all) || few(self.most_of_one, of_address)) {
            return None;
        }
        taken.by_credential.insert(credential, theirs + 1);
        Some(credential)
    }
}

impl Taken {
    /// Evicts the oldest unauthenticated connection, only from `address` if given. Returns `false` if there is none.
    fn evict(&mut self, address: Option<IpAddr>) -> bool {
        let is_there = |stranger: &&Arc<Stranger>| {
            stranger.is_one() && address.is_none_or(|address| address == stranger.address)
        };
        let Some(oldest) = self.strangers.iter().find(is_there) else {
            return false;
        };
        oldest.is_none.store(true, Ordering::Relaxed);
        oldest.evicted.notify_one();
        true
    }
}

impl Stranger {
    fn is_one(&self) -> bool {
        !self.is_none.load(Ordering::Relaxed)
    }

    /// Completes when the connection is evicted.
    pub(crate) async fn evicted(&self) {
        self.evicted.notified().await;
    }
}

impl Place {
    /// Marks the connection as authenticated, and returns whether its first credentials may keep the slot. If not, the
    /// connection closes after the response.
    pub(crate) fn is_for(&self, credential: Credential) -> bool {
        self.stranger.is_none.store(true, Ordering::Relaxed);
        let counted = self
            .credential
            .get_or_init(|| self.places.count(self.stranger.address, credential));
        if counted.is_none() {
            self.refused.notify_one();
        }
        counted.is_some()
    }

    /// Completes when `is_for` has denied the slot to the connection's credentials.
    pub(crate) async fn refused(&self) {
        self.refused.notified().await;
    }
}

/// Decrements the count of `key`, and removes the entry at zero.
fn leave<K: Eq + Hash>(by: &mut HashMap<K, usize>, key: K) {
    match by.get(&key).copied() {
        Some(theirs) if theirs > 1 => by.insert(key, theirs - 1),
        Some(_) | None => by.remove(&key),
    };
}

impl Drop for Place {
    fn drop(&mut self) {
        self.stranger.is_none.store(true, Ordering::Relaxed);
        let mut taken = self.places.taken.lock();
        taken.all -= 1;
        self.places.open.dec();
        leave(&mut taken.by_address, self.stranger.address);
        if let Some(credential) = self.credential.get().copied().flatten() {
            leave(&mut taken.by_credential, credential);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_leaves_some_to_the_others() {
        let (greedy, other) = ([127, 0, 0, 1].into(), [127, 0, 0, 2].into());
        let places = Places::new(&Settings {
            max_connections: 4,
            max_of_one_address: 2,
            ..Settings::default()
        });
        let mut theirs: Vec<_> = std::iter::from_fn(|| places.take(greedy)).collect();
        assert_eq!(theirs.len(), 2);
        let others: Vec<_> = std::iter::from_fn(|| places.take(other)).collect();
        assert_eq!(others.len(), 2);
        theirs.pop();
        assert!(places.take(greedy).is_some());
        drop((theirs, others));
        assert!(places.taken.lock().by_address.is_empty());
    }

    #[tokio::test]
    async fn who_says_nothing_keeps_nobody_out() {
        let places = Places::new(&Settings {
            max_connections: 2,
            max_of_one_address: 2,
            asks_who: true,
            ..Settings::default()
        });
        let address = [127, 0, 0, 1].into();
        let (known, silent) = (places.take(address).unwrap(), places.take(address).unwrap());
        assert!(known.is_for(Credential(1)));
        let next = places.take(address).unwrap();
        silent.stranger.evicted().await;
        drop(silent);
        assert!(next.is_for(Credential(2)));
        assert!(places.take(address).is_none(), "all are known");
    }

    #[test]
    fn the_last_places_are_for_credentials_that_have_few() {
        let places = Places::new(&Settings {
            max_connections: 16,
            max_of_one_address: 16,
            ..Settings::default()
        });
        let address = [127, 0, 0, 1].into();
        let connect = |credential| {
            let place = places.take(address).unwrap();
            let is_for = place.is_for(Credential(credential));
            (place, is_for)
        };
        let mut theirs: Vec<_> = (0..14).map(|_| connect(1)).collect();
        assert!(theirs.iter().all(|(_, is_for)| *is_for));
        assert!(!connect(1).1);
        let (other, is_for) = connect(2);
        assert!(is_for);
        theirs.truncate(12);
        assert!(connect(1).1);
        drop((theirs, other));
        assert!(places.taken.lock().by_credential.is_empty());
    }
}
