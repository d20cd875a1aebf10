//! A client's cache of the addresses of a service.

use std::sync::Arc;

use sim_core::{SimDuration, Time};

use super::{Address, ClientConnections, HttpProtocol, NameResolution};
use crate::balance::PassiveHealth;
use crate::outcome::Outcome;

/// The minimum interval between a gRPC client's DNS lookups: grpc-go's `MinResolutionRate`.
const GRPC_RESOLUTION_INTERVAL: SimDuration = SimDuration::from_secs(30);

/// A client's cached DNS result: the addresses from its latest lookup, and which address it uses next.
#[derive(Clone, Debug)]
pub struct Resolver {
    addresses: Arc<[Address]>,
    cursor: usize,
    /// The number of consecutive addresses that have failed.
    failed: usize,
    resolved: Time,
    expires: Time,
    unreachable: Vec<Unreachable>,
}

/// An address whose last attempt has failed.
#[derive(Clone, Debug)]
struct Unreachable {
    address: Address,
    /// The failures since the last success.
    failures: u32,
    /// The time of the last failure, or of the last attempt after an ejection.
    checked: Time,
}

impl Resolver {
    /// Caches the result of a DNS lookup at `now`. The client starts at the address with index `first`, which models
    /// DNS servers shuffling their records.
    pub fn new(now: Time, addresses: Arc<[Address]>, first: usize, resolve: NameResolution) -> Resolver {
        let expires = match resolve {
            _ if addresses.is_empty() => now,
            NameResolution::Every(ttl) => now + ttl,
            _ => Time::MAX,
        };
        let cursor = first % addresses.len().max(1);
        Resolver { cursor, addresses, failed: 0, resolved: now, expires, unreachable: Vec::new() }
    }

    /// Replaces the addresses with those of a later lookup, but keeps the failure count. Otherwise a client that
    /// resolves more often than it connects would never conclude that all addresses have failed.
    pub fn update(&mut self, later: Resolver) {
        self.unreachable.retain(|own| later.addresses.contains(&own.address));
        *self = Resolver { failed: self.failed, unreachable: std::mem::take(&mut self.unreachable), ..later };
    }

    /// Whether the next call needs a lookup.
    pub fn has_expired(&self, now: Time) -> bool {
        self.expires <= now
    }

    pub fn addresses(&self) -> &[Address] {
        &self.addresses
    }

    /// The address for a new connection with L4 balancing.
    pub fn current(&self) -> Option<Address> {
        self.addresses.get(self.cursor).copied()
    }

    /// The next address in round-robin order.
    pub fn advance(&mut self) -> Option<Address> {
        let address = self.current()?;
        self.cursor = (self.cursor + 1) % self.addresses.len();
        Some(address)
    }

    pub fn connected(&mut self) {
        self.failed = 0;
    }

    /// Records the end of an attempt, for [`Resolver::admit`]. One that the caller cancels says nothing about the address.
    pub fn settle(&mut self, now: Time, address: Address, outcome: Outcome, health: &PassiveHealth) {
        if outcome == Outcome::Cancelled {
            return;
        } else if !health.is_failure(outcome) {
            return self.unreachable.retain(|own| own.address != address);
        }
        match self.unreachable.iter_mut().find(|own| own.address == address) {
            Some(own) => (own.failures, own.checked) = (own.failures.saturating_add(1), now),
            None => self.unreachable.push(Unreachable { address, failures: 1, checked: now }),
        }
    }

    /// Whether a request may use `address`. After `max_fails` failures, one request tries it per `fail_timeout`.
    pub fn admit(&mut self, now: Time, address: Address, health: &PassiveHealth) -> bool {
        let can_eject = health.max_fails > 0;
        let is_ejected = |own: &&mut Unreachable| own.address == address && own.failures >= health.max_fails;
        let Some(own) = self.unreachable.iter_mut().find(is_ejected).filter(|_| can_eject) else { return true };
        let is_due = now.since(own.checked) > health.fail_timeout;
        if is_due {
            own.checked = now;
        }
        is_due
    }

    /// Records that `address` has failed under L4 balancing, and moves on to the next address. Returns false once all
    /// addresses have failed in a row.
    pub fn skip(&mut self, address: Address) -> bool {
        if self.current() == Some(address) {
            self.advance();
        }
        self.failed = if self.failed + 1 < self.addresses.len() { self.failed + 1 } else { 0 };
        self.failed > 0
    }

    /// Records that a connection has closed or failed.
    pub fn disconnected(&mut self, settings: &ClientConnections) {
        if settings.resolve == NameResolution::OnReconnect {
            let is_grpc = settings.protocol == HttpProtocol::Grpc;
            let interval = if is_grpc { GRPC_RESOLUTION_INTERVAL } else { SimDuration::ZERO };
            self.expires = self.expires.min(self.resolved + interval);
        }
    }
}
