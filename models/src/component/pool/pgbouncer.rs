//! A connection pooler between services and a database, modelled on PgBouncer.
//!
//! - Clients connect to the pooler and request a server connection when they have a query. Waiting clients are served
//!   in FIFO order, and the most recently used idle connection is reused first.
//! - The pool mode sets how long a client keeps the connection: for its session, a transaction or one statement.
//!   Starting a transaction in statement mode closes both the client and the server connection.
//! - Connections are opened one at a time. After a failure, the next attempt starts 15 s after the failed one began.
//!   Meanwhile, clients are rejected if the pool has no other connection.
//! - Maintenance runs three times per second. It disconnects clients that have waited too long, opens reserve
//!   connections, and closes old and idle connections. Old connections are closed one at a time, spread over one
//!   lifetime.
//!
//! Source: `objects.c` and `janitor.c` of PgBouncer 1.18 to 1.25, and recordings of it.
//!
//! Not modelled: per-user pools, limits across databases, the reset query after a session, and client authentication.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SimDuration, Time};

use super::state::{Act, Connection, PoolState};
use super::{Event, PgBouncer, Reserve, Rules};

/// The interval of PgBouncer's periodic maintenance.
const MAINTENANCE_INTERVAL: SimDuration = SimDuration::from_nanos(333_333_000);
/// The time from the start of a failed connection attempt until the next attempt.
const LOGIN_RETRY: SimDuration = SimDuration::from_secs(15);
/// The smallest time step. It is added to limits that must be strictly exceeded.
const TICK: SimDuration = SimDuration::from_nanos(1);

/// PgBouncer pool mode: how long a client keeps its server connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Mode {
    /// Session pooling: until the client disconnects.
    #[default]
    Session,
    /// Transaction pooling: until the transaction ends.
    Transaction,
    /// Statement pooling: for one statement. Transactions are not allowed, so steps must set `to: "statement"`.
    Statement,
}

/// The state machine of a PgBouncer pool.
#[derive(Clone, Debug)]
pub struct Bouncer {
    settings: PgBouncer,
    state: PoolState,
    /// The connected clients, and whether each has requested a transaction rather than a single statement.
    clients: BTreeMap<u64, bool>,
    is_opening: bool,
    /// Whether the last connection attempt failed.
    has_failed: bool,
    /// The earliest time for the next connection attempt, if the current one fails.
    retry_at: Time,
    /// The time of the next maintenance run.
    next_maintenance: Time,
    /// When a connection was last closed for exceeding its lifetime.
    retired: Option<Time>,
}

impl Bouncer {
    /// Creates a pool with no connections or clients.
    pub fn new(settings: &PgBouncer) -> Bouncer {
        Bouncer {
            settings: settings.clone(),
            state: PoolState::default(),
            clients: BTreeMap::new(),
            is_opening: false,
            has_failed: false,
            retry_at: Time::ZERO,
            next_maintenance: Time::ZERO,
            retired: None,
        }
    }

    /// Returns the index of the idle connection to lend next.
    fn next_idle(&self) -> Option<usize> {
        let last = self.state.idle().len().checked_sub(1)?;
        Some(if self.settings.round_robin { 0 } else { last })
    }

    /// Whether a new client would exceed the client limit.
    fn exceeds_client_limit(&self, client: u64) -> bool {
        self.clients.len() >= self.settings.clients as usize && !self.clients.contains_key(&client)
    }

    /// Lends idle connections to waiting clients, and opens another connection if clients are still waiting.
    fn serve(&mut self, now: Time) {
        while let Some(next) = self.next_idle()
            && let Some(client) = self.state.pop_waiter()
        {
            if self.settings.mode == Mode::Statement && self.clients[&client] {
                let number = self.state.idle()[next].number;
                self.state.close_idle(number);
                self.state.push_action(Act::TurnAway(client));
            } else {
                self.state.lend(client, next);
            }
        }
        if !self.state.waiting().is_empty() {
            self.open(now);
        }
    }

    /// Starts opening a connection, if the limits allow one.
    fn open(&mut self, now: Time) {
        let has_room = self.state.len() < self.settings.pool_size() as usize;
        let may_open = has_room || self.reserve_at().is_some_and(|at| at <= now);
        if !self.is_opening && now >= self.retry_at && may_open {
            (self.is_opening, self.retry_at) = (true, now + LOGIN_RETRY);
            self.state.push_action(Act::Open);
        }
    }

    /// Returns when a reserve connection may be opened for the longest-waiting client.
    fn reserve_at(&self) -> Option<Time> {
        let Reserve { after, .. } = self.settings.reserve?;
        let (_, since) = self.state.waiting().front()?;
        let has_more = self.state.len() < self.settings.capped(self.settings.with_reserve()) as usize;
        has_more.then_some(*since + after)
    }

    /// Takes back a client's connection, and either closes it or makes it idle.
    fn release(&mut self, now: Time, client: u64, is_sound: bool) {
        let Some(connection) = self.state.withdraw(client) else { return };
        if connection.is_unusable || !is_sound || self.retires(now, connection) {
            self.state.close(connection);
        } else {
            self.state.put_back(now, connection);
        }
    }

    /// Decides whether to close a connection now for exceeding its lifetime, and records the time if so.
    fn retires(&mut self, now: Time, connection: Connection) -> bool {
        let is_over = connection.ends <= now && self.next_retirement().is_none_or(|next| next <= now);
        if is_over {
            self.retired = Some(now);
        }
        is_over
    }

    /// Returns the earliest time at which another connection may be closed for exceeding its lifetime.
    fn next_retirement(&self) -> Option<Time> {
        self.retired.map(|last| last + self.settings.lifetime / u64::from(self.settings.max))
    }

    /// Returns whether the pool is below its minimum size. The minimum applies only while clients are connected.
    fn is_below_minimum(&self) -> bool {
        self.state.len() < self.settings.capped(self.settings.min) as usize && !self.clients.is_empty()
    }

    fn run_maintenance(&mut self, now: Time) {
        let PgBouncer { min, idle_timeout, timeout, .. } = self.settings;
        for connection in self.state.idle().iter().rev().copied().collect::<Vec<Connection>>() {
            let is_spare = min == 0 || self.state.len() > min as usize;
            let was_idle = now.since(connection.used) > idle_timeout;
            if was_idle && is_spare || self.retires(now, connection) {
                self.state.close_idle(connection.number);
            }
        }
        if self.is_below_minimum() {
            self.open(now);
        }
        self.state.reject_waiters(|since| now.since(since) > timeout);
    }
}

impl Rules for Bouncer {
    fn happen(&mut self, now: Time, event: Event) {
        // Maintenance runs that have nothing to do are not scheduled, so advance `next_maintenance` past any that were
        // skipped.
        if self.next_maintenance < now {
            self.next_maintenance = self.next_maintenance
                + MAINTENANCE_INTERVAL
                    * now.since(self.next_maintenance).as_nanos().div_ceil(MAINTENANCE_INTERVAL.as_nanos());
        }
        match event {
            Event::Comes(client) if self.exceeds_client_limit(client) => self.state.push_action(Act::TurnAway(client)),
            Event::Begins => {
                self.next_maintenance = now + MAINTENANCE_INTERVAL;
                self.run_maintenance(now);
            }
            Event::Comes(client) => _ = self.clients.insert(client, false),
            Event::Asks { client, .. } if self.exceeds_client_limit(client) => {
                self.state.push_action(Act::TurnAway(client))
            }
            // Reject the client at once if the last login failed and there is no open connection to wait for. PgBouncer
            // reports "Server login has been failing".
            Event::Asks { client, .. } if self.has_failed && self.state.len() == 0 => {
                self.open(now);
                self.state.push_action(Act::TurnAway(client));
            }
            Event::Asks { client, for_transaction } => {
                self.clients.insert(client, for_transaction);
                match self.state.lent_to(client) {
                    Some(connection) => self.state.push_action(Act::Lend { client, connection }),
                    None => self.state.wait(now, client),
                }
            }
            Event::GivesBack { client, is_sound } => {
                if self.settings.mode != Mode::Session || !is_sound {
                    self.release(now, client, is_sound);
                }
            }
            Event::Leaves { client, is_sound } => {
                self.clients.remove(&client);
                self.release(now, client, is_sound);
            }
            Event::Opened { .. } => {
                (self.is_opening, self.has_failed, self.retry_at) = (false, false, now);
                self.state.add(now, self.settings.lifetime);
            }
            Event::Failed => {
                (self.is_opening, self.has_failed) = (false, true);
            }
            Event::Lost(connection) => {
                if !self.state.close_idle(connection) {
                    self.state.mark_unusable(connection);
                }
            }
            Event::Passes if self.next_maintenance <= now => {
                self.next_maintenance = now + MAINTENANCE_INTERVAL;
                self.run_maintenance(now);
            }
            Event::Passes => {}
        }
        self.serve(now);
    }

    fn next(&self) -> Option<Time> {
        let PgBouncer { min, timeout, idle_timeout, .. } = self.settings;
        let state = &self.state;
        let gives_up = state.waiting().front().map(|(_, since)| *since + timeout + TICK);
        let is_wanted = !state.waiting().is_empty() && state.len() < self.settings.pool_size() as usize;
        let opens = if self.is_below_minimum() || is_wanted { Some(self.retry_at) } else { self.reserve_at() };
        let is_spare = min == 0 || state.len() > min as usize;
        let idle = state.idle().first().filter(|_| is_spare);
        let idles = idle.map(|first| first.used + idle_timeout + TICK);
        let retires = state.next_expiry().map(|ends| ends.max(self.next_retirement().unwrap_or(ends)));
        let due = [gives_up, opens.filter(|_| !self.is_opening), idles, retires].into_iter().flatten().min()?;
        // PgBouncer acts only during maintenance, so round up to the next run.
        let rounds = if due > self.next_maintenance {
            due.since(self.next_maintenance).as_nanos().div_ceil(MAINTENANCE_INTERVAL.as_nanos())
        } else {
            0
        };
        Some(self.next_maintenance + MAINTENANCE_INTERVAL * rounds)
    }

    fn shelf(&mut self) -> &mut PoolState {
        &mut self.state
    }
}
