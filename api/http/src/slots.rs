//! Limits the number of open connections of a port, and shares them fairly among IP addresses and credentials.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use takt_kit::CredentialKey;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::Settings;

/// Divides the connection limit to get the number of reserved slots. Once fewer slots are free, a credential that
/// already has its fair share of connections gets no more.
const RESERVED_DIVISOR: usize = 8;
/// The idle time after which a credential that has its fair share can replace a connection. Most clients no longer
/// reuse a connection after this time.
const ABANDONED_AFTER: Duration = Duration::from_mins(2);

/// Counts the open connections of one port, and enforces its limit. Each connection occupies one slot.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionSlots {
    max: usize,
    /// Whether this port authenticates requests.
    authenticates: bool,
    open: Gauge,
    usage: Arc<Mutex<OpenConnections>>,
}

#[derive(Debug, Default)]
struct OpenConnections {
    /// The connections by their number, and therefore oldest first. Evicted connections are removed at once.
    all: BTreeMap<u64, OpenConnection>,
    next_number: u64,
    by_address: HashMap<IpAddr, usize>,
    by_credential: HashMap<CredentialKey, usize>,
}

#[derive(Debug)]
struct OpenConnection {
    address: IpAddr,
    /// Whether the port requires credentials, and the client has not presented any yet.
    is_unauthenticated: bool,
    credential: Option<CredentialKey>,
    requests_in_flight: usize,
    /// When the last request ended. It is `None` before the first request, and while one is in flight.
    idle_since: Option<Instant>,
    evicted: Arc<Notify>,
}

/// A request of one connection, which is not idle until this value is dropped.
#[derive(Debug)]
pub(crate) struct RequestInFlight {
    usage: Arc<Mutex<OpenConnections>>,
    number: u64,
}

/// The slot of one connection. Dropping it frees the slot.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    slots: ConnectionSlots,
    number: u64,
    /// The credential of the connection's first authenticated request. Contains `None` if that credential already had
    /// too many connections.
    credential: OnceLock<Option<CredentialKey>>,
    rejected: Notify,
    /// Notified when the connection must close at once: a new connection has got its slot, or its client has stalled.
    pub(crate) evicted: Arc<Notify>,
}

impl ConnectionSlots {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            max: settings.max_connections,
            authenticates: settings.authenticates,
            open: settings.open.clone(),
            usage: Arc::default(),
        }
    }

    /// Acquires a slot for a new connection. Returns `None` if the port is full and no connection can be evicted.
    pub(crate) fn acquire(&self, address: IpAddr) -> Option<ConnectionSlot> {
        let mut usage = self.usage.lock();
        if usage.all.len() >= self.max {
            let number = usage.choose_for_eviction(address)?;
            usage.remove(number)?.evicted.notify_one();
        }
        let (number, evicted) = (usage.next_number, Arc::new(Notify::new()));
        usage.next_number += 1;
        *usage.by_address.entry(address).or_default() += 1;
        let connection = OpenConnection {
            address,
            is_unauthenticated: self.authenticates,
            credential: None,
            requests_in_flight: 0,
            idle_since: None,
            evicted: Arc::clone(&evicted),
        };
        usage.all.insert(number, connection);
        self.open.inc();
        Some(ConnectionSlot {
            slots: self.clone(),
            number,
            credential: OnceLock::new(),
            rejected: Notify::new(),
            evicted,
        })
    }

    /// Marks a connection as authenticated, counts it for `credential`, and returns the credential.
    ///
    /// Returns `None` instead if the credential already has its fair share of connections, and more than seven eighths
    /// of the slots are in use, unless this connection can replace one that the credential has abandoned.
    fn try_count_for_credential(
        &self,
        number: u64,
        credential: CredentialKey,
    ) -> Option<CredentialKey> {
        let mut usage = self.usage.lock();
        if let Some(connection) = usage.all.get_mut(&number) {
            connection.is_unauthenticated = false;
        }
        let count = usage.by_credential.get(&credential).copied();
        let count = count.unwrap_or_default();
        let share = self.max / (usage.by_credential.len() + 1);
        if count >= share && self.max - usage.all.len() < self.max / RESERVED_DIVISOR {
            let abandoned = usage.longest_idle(|it| {
                it.credential == Some(credential)
                    && it
                        .idle_since
                        .is_some_and(|at| at.elapsed() >= ABANDONED_AFTER)
            })?;
            usage.remove(abandoned)?.evicted.notify_one();
        }
        if let Some(connection) = usage.all.get_mut(&number) {
            connection.credential = Some(credential);
        }
        usage.by_credential.insert(credential, count + 1);
        Some(credential)
    }
}

impl OpenConnections {
    /// Chooses the connection of a full port that gives its slot to a new connection from `address`.
    ///
    /// Unauthenticated connections go first, so that silent clients cannot block the port, and idle ones next. One
    /// address, such as a proxy's, may use every slot, but keeps more than half of them only while no other address
    /// needs one.
    fn choose_for_eviction(&self, address: IpAddr) -> Option<u64> {
        let mut counts = self.by_address.iter();
        let majority = counts.find(|(_, count)| 2 * **count > self.all.len());
        let majority = majority.map(|(address, _)| *address);
        let oldest = |matches: &dyn Fn(&OpenConnection) -> bool| {
            let found = self.all.iter().find(|(_, it)| matches(it));
            found.map(|(number, _)| *number)
        };
        let of_majority = oldest(&|it| it.is_unauthenticated && Some(it.address) == majority);
        if of_majority.is_some() || majority == Some(address) {
            return of_majority.or_else(|| self.longest_idle(|_| true));
        }
        oldest(&|it| it.is_unauthenticated)
            .or_else(|| self.longest_idle(|_| true))
            .or_else(|| oldest(&|it| Some(it.address) == majority))
    }

    /// Returns the number of the matching connection that has been idle for the longest time.
    fn longest_idle(&self, matches: impl Fn(&OpenConnection) -> bool) -> Option<u64> {
        let matching = self.all.iter().filter(|(_, it)| matches(it));
        let idle = matching.filter_map(|(number, it)| Some((it.idle_since?, *number)));
        idle.min().map(|(_, number)| number)
    }

    fn remove(&mut self, number: u64) -> Option<OpenConnection> {
        let connection = self.all.remove(&number)?;
        decrement_or_remove(&mut self.by_address, connection.address);
        Some(connection)
    }
}

impl ConnectionSlot {
    pub(crate) fn begin_request(&self) -> RequestInFlight {
        if let Some(connection) = self.slots.usage.lock().all.get_mut(&self.number) {
            connection.requests_in_flight += 1;
            connection.idle_since = None;
        }
        RequestInFlight {
            usage: Arc::clone(&self.slots.usage),
            number: self.number,
        }
    }

    /// Marks the connection as authenticated. The first call counts the connection towards the limit of `credential`.
    /// Returns `false` if that first credential had too many connections. The connection then closes after the
    /// response.
    pub(crate) fn try_claim_credential_slot(&self, credential: CredentialKey) -> bool {
        let counted = self
            .credential
            .get_or_init(|| self.slots.try_count_for_credential(self.number, credential));
        if counted.is_none() {
            self.rejected.notify_one();
        }
        counted.is_some()
    }

    /// Completes when the connection must close because its credential has too many connections.
    pub(crate) async fn wait_for_rejection(&self) {
        self.rejected.notified().await;
    }
}

/// Decrements the count of `key`, and removes the entry at zero.
fn decrement_or_remove<K: Eq + Hash>(by: &mut HashMap<K, usize>, key: K) {
    match by.get(&key).copied() {
        Some(count) if count > 1 => by.insert(key, count - 1),
        Some(_) | None => by.remove(&key),
    };
}

impl Drop for RequestInFlight {
    fn drop(&mut self) {
        if let Some(connection) = self.usage.lock().all.get_mut(&self.number) {
            connection.requests_in_flight -= 1;
            connection.idle_since = (connection.requests_in_flight == 0).then(Instant::now);
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut usage = self.slots.usage.lock();
        usage.remove(self.number);
        self.slots.open.dec();
        if let Some(credential) = self.credential.get().copied().flatten() {
            decrement_or_remove(&mut usage.by_credential, credential);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn slots(max_connections: usize, authenticates: bool) -> ConnectionSlots {
        ConnectionSlots::new(&Settings {
            max_connections,
            authenticates,
            ..Settings::default()
        })
    }

    /// Opens connections from `address` until the port rejects one.
    fn fill(slots: &ConnectionSlots, address: IpAddr) -> Vec<ConnectionSlot> {
        std::iter::from_fn(|| slots.acquire(address)).collect()
    }

    fn is_evicted(slot: &ConnectionSlot) -> bool {
        slot.evicted.notified().now_or_never().is_some()
    }

    #[test]
    fn one_address_gets_every_slot_until_another_needs_its_half() {
        let (proxy, other) = ([127, 0, 0, 1].into(), [127, 0, 0, 2].into());
        let slots = slots(4, false);
        let of_proxy = fill(&slots, proxy);
        let of_other = fill(&slots, other);
        let evicted: Vec<_> = of_proxy.iter().map(is_evicted).collect();
        assert_eq!(evicted, [true, true, false, false]);
        assert_eq!(of_other.len(), 2);
        assert!(slots.acquire(proxy).is_none());
        drop((of_proxy, of_other));
        assert!(slots.usage.lock().by_address.is_empty());
    }

    #[test]
    fn silent_clients_do_not_block_a_port_that_authenticates() {
        let (slots, address) = (slots(2, true), [127, 0, 0, 1].into());
        let [known, silent] = [(); 2].map(|()| slots.acquire(address).unwrap());
        assert!(known.try_claim_credential_slot(CredentialKey(1)));
        let next = slots.acquire(address).unwrap();
        assert!(is_evicted(&silent) && !is_evicted(&known));
        assert!(next.try_claim_credential_slot(CredentialKey(2)));
        assert!(slots.acquire(address).is_none(), "all are authenticated");
    }

    #[test]
    fn a_flood_from_one_address_does_not_evict_the_handshakes_of_others() {
        let slots = slots(4, true);
        let handshake = slots.acquire([127, 0, 0, 2].into()).unwrap();
        let flood = [(); 10].map(|()| slots.acquire([127, 0, 0, 1].into()).unwrap());
        assert!(is_evicted(&flood[0]) && !is_evicted(&handshake));
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_port_evicts_the_longest_idle_connection_but_no_busy_one() {
        let (slots, address) = (slots(3, false), [127, 0, 0, 1].into());
        let open = fill(&slots, address);
        let _in_flight = open[0].begin_request();
        for slot in open.iter().rev() {
            drop(slot.begin_request());
            tokio::time::advance(Duration::from_secs(1)).await;
        }

        let _first = slots.acquire(address).unwrap();
        assert!(is_evicted(&open[2]) && !is_evicted(&open[1]));
        let _second = slots.acquire(address).unwrap();
        assert!(is_evicted(&open[1]));
        assert!(slots.acquire(address).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_credential_at_its_limit_replaces_an_abandoned_connection() {
        let (slots, address) = (slots(8, false), [127, 0, 0, 1].into());
        let claim = |slot: &ConnectionSlot| slot.try_claim_credential_slot(CredentialKey(1));
        let open = [(); 7].map(|()| slots.acquire(address).unwrap());
        assert!(open.iter().all(claim));
        drop(open[3].begin_request());
        assert!(!claim(&slots.acquire(address).unwrap()));

        tokio::time::advance(ABANDONED_AFTER).await;
        assert!(claim(&slots.acquire(address).unwrap()));
        assert!(is_evicted(&open[3]));
    }

    #[test]
    fn the_last_slots_are_for_credentials_that_have_few() {
        let (slots, address) = (slots(16, false), [127, 0, 0, 1].into());
        let connect = |credential| {
            let slot = slots.acquire(address).unwrap();
            let is_admitted = slot.try_claim_credential_slot(CredentialKey(credential));
            (slot, is_admitted)
        };
        let mut open: Vec<_> = (0..14).map(|_| connect(1)).collect();
        assert!(open.iter().all(|(_, is_admitted)| *is_admitted));
        assert!(!connect(1).1);
        let (other, is_admitted) = connect(2);
        assert!(is_admitted);
        open.truncate(12);
        assert!(connect(1).1);
        drop((open, other));
        assert!(slots.usage.lock().by_credential.is_empty());
    }
}
