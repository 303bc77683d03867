//! Shares the places of a listener among its peers (ADR 80).
//!
//! While there is room, every connection gets a place. In a full table, a new connection displaces
//! one of the owner that has most: the one that has been silent longest. So a flood of connections
//! displaces only itself, and a limit for each owner is not needed.
//!
//! **Invariant:** a connection never displaces one of an owner that has fewer places.
//!
//! **Invariant:** a busy connection gives way only to an owner that has at least two places fewer.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// Whose allowance a connection counts against.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ConnectionOwner {
    /// A host. [`ConnectionOwner::host`] makes it.
    Host(IpAddr),
    /// An identity, on however many hosts.
    Identity(String),
}

impl ConnectionOwner {
    /// The host at an address. One host can have a whole IPv6 network of 64 bits.
    pub fn host(address: IpAddr) -> Self {
        Self::Host(match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        })
    }
}

#[derive(Debug)]
struct ConnectionEntry {
    /// When it was last active, as a number from [`TableState::clock`].
    active: AtomicU64,
    /// Number of [`BusyGuard`]s.
    busy: AtomicUsize,
    close: CancellationToken,
}

#[derive(Debug, Default)]
struct TableEntries {
    by_owner: HashMap<ConnectionOwner, Vec<Arc<ConnectionEntry>>>,
    count: usize,
}

#[derive(Debug)]
struct TableState {
    capacity: usize,
    /// Counts events. Only their order matters.
    clock: AtomicU64,
    entries: Mutex<TableEntries>,
}

#[derive(Debug)]
pub struct ConnectionTable(Arc<TableState>);

/// The place of one connection. Dropping it frees the place.
#[derive(Debug)]
pub struct ConnectionPlace {
    table: Arc<TableState>,
    owner: ConnectionOwner,
    entry: Arc<ConnectionEntry>,
}

/// While it exists, the connection does not count as silent.
#[derive(Debug)]
pub struct BusyGuard(Arc<ConnectionEntry>);

impl ConnectionTable {
    /// A table with so many places.
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(TableState {
            capacity,
            clock: AtomicU64::new(0),
            entries: Mutex::default(),
        }))
    }

    /// Gives a new connection a place; `None` if the caller must close it. The table cancels
    /// `close` when another connection takes that place.
    ///
    /// In a full table, this looks at every connection.
    pub fn admit_connection(
        &self,
        owner: ConnectionOwner,
        close: CancellationToken,
    ) -> Option<ConnectionPlace> {
        let mut entries = self.0.entries.lock();
        if entries.count >= self.0.capacity {
            let (loser, entry) = entries.eviction_candidate(&owner)?;
            entries.remove(&loser, &entry);
            entry.close.cancel();
        }
        let entry = Arc::new(ConnectionEntry {
            active: AtomicU64::new(self.0.clock.fetch_add(1, Ordering::Relaxed)),
            busy: AtomicUsize::new(0),
            close,
        });
        entries.count += 1;
        entries
            .by_owner
            .entry(owner.clone())
            .or_default()
            .push(entry.clone());
        let table = self.0.clone();
        Some(ConnectionPlace {
            table,
            owner,
            entry,
        })
    }
}

impl TableEntries {
    /// The connection that has to give way to a new one of this owner.
    fn eviction_candidate(
        &self,
        newcomer: &ConnectionOwner,
    ) -> Option<(ConnectionOwner, Arc<ConnectionEntry>)> {
        let own = self.by_owner.get(newcomer).map_or(0, Vec::len);
        let larger = self.by_owner.iter().filter(|(_, all)| all.len() >= own);
        let candidates = larger.flat_map(|(owner, all)| {
            all.iter().filter_map(move |entry| {
                let is_busy = entry.busy.load(Ordering::Relaxed) > 0;
                let rank = (
                    Reverse(all.len()),
                    is_busy,
                    entry.active.load(Ordering::Relaxed),
                );
                (!is_busy || all.len() > own + 1).then_some((rank, owner, entry))
            })
        });
        let (_, owner, entry) = candidates.min_by_key(|(rank, ..)| *rank)?;
        Some((owner.clone(), entry.clone()))
    }

    fn remove(&mut self, owner: &ConnectionOwner, entry: &Arc<ConnectionEntry>) {
        let Some(all) = self.by_owner.get_mut(owner) else {
            return;
        };
        if let Some(at) = all.iter().rposition(|other| Arc::ptr_eq(other, entry)) {
            all.swap_remove(at);
            self.count -= 1;
        }
        if all.is_empty() {
            self.by_owner.remove(owner);
        }
    }
}

impl ConnectionPlace {
    /// Records that the connection has made progress.
    fn note_activity(&self) {
        let now = self.table.clock.fetch_add(1, Ordering::Relaxed);
        self.entry.active.store(now, Ordering::Relaxed);
    }

    /// Records that work is under way, until the guard is dropped.
    pub fn begin_work(&self) -> BusyGuard {
        self.note_activity();
        self.entry.busy.fetch_add(1, Ordering::Relaxed);
        BusyGuard(self.entry.clone())
    }
}

impl Drop for ConnectionPlace {
    fn drop(&mut self) {
        self.table.entries.lock().remove(&self.owner, &self.entry);
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.busy.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(table: &ConnectionTable, owner: &str) -> Option<ConnectionPlace> {
        table.admit_connection(
            ConnectionOwner::Identity(owner.into()),
            CancellationToken::new(),
        )
    }

    fn open(places: &[ConnectionPlace]) -> Vec<bool> {
        places
            .iter()
            .map(|place| !place.entry.close.is_cancelled())
            .collect()
    }

    #[test]
    fn a_flood_displaces_its_own_connections_that_were_silent_longest() {
        let table = ConnectionTable::new(4);
        let mut places = Vec::from(
            ["user", "flood", "flood", "flood"].map(|owner| admit(&table, owner).unwrap()),
        );
        places[1].note_activity();
        places.extend(admit(&table, "flood"));
        assert_eq!(open(&places), [true, true, false, true, true]);
        places.extend((0..100).filter_map(|_| admit(&table, "flood")));
        assert_eq!(open(&places).iter().filter(|is_open| **is_open).count(), 4);
        assert!(open(&places)[0]);
        drop(places);
        let entries = table.0.entries.lock();
        assert!(entries.count == 0 && entries.by_owner.is_empty());
    }

    #[test]
    fn busy_connections_give_way_only_until_the_owners_are_even() {
        let table = ConnectionTable::new(4);
        let (mut places, mut guards) = (Vec::new(), Vec::new());
        let mut admit_busy = |owner| {
            let place = admit(&table, owner);
            guards.extend(place.as_ref().map(ConnectionPlace::begin_work));
            place.map(|place| places.push(place)).is_some()
        };
        assert_eq!(
            ["a"; 5].map(&mut admit_busy),
            [true, true, true, true, false]
        );
        assert_eq!(["b"; 3].map(&mut admit_busy), [true, true, false]);
        assert!(!admit_busy("a"));
        guards.clear();
        assert!(admit(&table, "a").is_some());
    }

    #[test]
    fn an_ipv6_network_is_one_host() {
        let host = |text: &str| ConnectionOwner::host(text.parse().unwrap());
        assert_eq!(host("2001:db8::1"), host("2001:db8::2"));
        assert_ne!(host("2001:db8::1"), host("2001:db8:0:1::1"));
        assert_eq!(host("::ffff:10.0.0.1"), host("10.0.0.1"));
        assert_ne!(host("::ffff:10.0.0.1"), host("::ffff:10.0.0.2"));
    }
}
