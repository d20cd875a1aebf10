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

use super::shelf::{Act, Connection, PoolState};
use super::{Event, PgBouncer, Reserve, Rules};

/// The interval of PgBouncer's periodic maintenance.
const ROUND: SimDuration = SimDuration::from_nanos(333_333_000);
/// The time from the start of a failed connection attempt until the next attempt.
const LOGIN_RETRY: SimDuration = SimDuration::from_secs(15);
/// The smallest time step. It is added to limits that must be strictly exceeded.
const MOMENT: SimDuration = SimDuration::from_nanos(1);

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
    shelf: PoolState,
    /// The connected clients, and whether each has requested a transaction rather than a single statement.
    clients: BTreeMap<u64, bool>,
    is_opening: bool,
    /// Whether the last connection attempt failed.
    has_failed: bool,
    /// The earliest time for the next connection attempt, if the current one fails.
    rests_until: Time,
    /// The time of the next maintenance run.
    round: Time,
    /// When a connection was last closed for exceeding its lifetime.
    retired: Option<Time>,
}

impl Bouncer {
    /// A pool without connections and clients.
    pub fn new(settings: &PgBouncer) -> Bouncer {
        Bouncer {
            settings: settings.clone(),
            shelf: PoolState::default(),
            clients: BTreeMap::new(),
            is_opening: false,
            has_failed: false,
            rests_until: Time::ZERO,
            round: Time::ZERO,
            retired: None,
        }
    }

    /// Returns the index of the idle connection to lend next.
    fn next_idle(&self) -> Option<usize> {
        let last = self.shelf.idle().len().checked_sub(1)?;
        Some(if self.settings.round_robin { 0 } else { last })
    }

    /// Whether a new client would exceed the client limit.
    fn is_too_many(&self, client: u64) -> bool {
        self.clients.len() >= self.settings.clients as usize && !self.clients.contains_key(&client)
    }

    /// Lends idle connections to waiting clients, and opens another connection if clients are still waiting.
    fn serve(&mut self, now: Time) {
        while let Some(next) = self.next_idle()
            && let Some(client) = self.shelf.next_in_line()
        {
            if self.settings.mode == Mode::Statement && self.clients[&client] {
                let number = self.shelf.idle()[next].number;
                self.shelf.close_idle(number);
                self.shelf.want(Act::TurnAway(client));
            } else {
                self.shelf.lend(client, next);
            }
        }
        if !self.shelf.waiting().is_empty() {
            self.open(now);
        }
    }

    /// Starts opening a connection, if the limits allow one.
    fn open(&mut self, now: Time) {
        let has_room = self.shelf.len() < self.settings.pool_size() as usize;
        let may_open = has_room || self.reserve_at().is_some_and(|at| at <= now);
        if !self.is_opening && now >= self.rests_until && may_open {
            (self.is_opening, self.rests_until) = (true, now + LOGIN_RETRY);
            self.shelf.want(Act::Open);
        }
    }

    /// Returns when a reserve connection may be opened for the longest-waiting client.
    fn reserve_at(&self) -> Option<Time> {
        let Reserve { after, .. } = self.settings.reserve?;
        let (_, since) = self.shelf.waiting().front()?;
        let has_more = self.shelf.len() < self.settings.capped(self.settings.with_reserve()) as usize;
        has_more.then_some(*since + after)
    }

    /// Takes back a client's connection, and either closes it or makes it idle.
    fn release(&mut self, now: Time, client: u64, is_sound: bool) {
        let Some(connection) = self.shelf.withdraw(client) else { return };
        if connection.is_spent || !is_sound || self.retires(now, connection) {
            self.shelf.close(connection);
        } else {
            self.shelf.put_back(now, connection);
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

    /// Returns whether the pool is below its minimum size, which applies only while clients are connected.
    fn is_short(&self) -> bool {
        self.shelf.len() < self.settings.capped(self.settings.min) as usize && !self.clients.is_empty()
    }

    fn look_at_clock(&mut self, now: Time) {
        let PgBouncer { min, idle_timeout, timeout, .. } = self.settings;
        for connection in self.shelf.idle().iter().rev().copied().collect::<Vec<Connection>>() {
            let is_spare = min == 0 || self.shelf.len() > min as usize;
            let was_idle = now.since(connection.used) > idle_timeout;
            if was_idle && is_spare || self.retires(now, connection) {
                self.shelf.close_idle(connection.number);
            }
        }
        if self.is_short() {
            self.open(now);
        }
        self.shelf.turn_away(|since| now.since(since) > timeout);
    }
}

impl Rules for Bouncer {
    fn happen(&mut self, now: Time, event: Event) {
        // Skip the maintenance runs that had no work and were therefore not scheduled.
        if self.round < now {
            self.round = self.round + ROUND * now.since(self.round).as_nanos().div_ceil(ROUND.as_nanos());
        }
        match event {
            Event::Comes(client) if self.is_too_many(client) => self.shelf.want(Act::TurnAway(client)),
            Event::Begins => {
                self.round = now + ROUND;
                self.look_at_clock(now);
            }
            Event::Comes(client) => _ = self.clients.insert(client, false),
            Event::Asks { client, .. } if self.is_too_many(client) => self.shelf.want(Act::TurnAway(client)),
            // "Server login has been failing": with no open connection to wait for, clients are rejected at once.
            Event::Asks { client, .. } if self.has_failed && self.shelf.len() == 0 => {
                self.open(now);
                self.shelf.want(Act::TurnAway(client));
            }
            Event::Asks { client, for_transaction } => {
                self.clients.insert(client, for_transaction);
                match self.shelf.lent_to(client) {
                    Some(connection) => self.shelf.want(Act::Lend { client, connection }),
                    None => self.shelf.wait(now, client),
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
                (self.is_opening, self.has_failed, self.rests_until) = (false, false, now);
                self.shelf.add(now, self.settings.lifetime);
            }
            Event::Failed => {
                (self.is_opening, self.has_failed) = (false, true);
            }
            Event::Lost(connection) => {
                if !self.shelf.close_idle(connection) {
                    self.shelf.spend(connection);
                }
            }
            Event::Passes if self.round <= now => {
                self.round = now + ROUND;
                self.look_at_clock(now);
            }
            Event::Passes => {}
        }
        self.serve(now);
    }

    fn next(&self) -> Option<Time> {
        let PgBouncer { min, timeout, idle_timeout, .. } = self.settings;
        let shelf = &self.shelf;
        let gives_up = shelf.waiting().front().map(|(_, since)| *since + timeout + MOMENT);
        let is_wanted = !shelf.waiting().is_empty() && shelf.len() < self.settings.pool_size() as usize;
        let opens = if self.is_short() || is_wanted { Some(self.rests_until) } else { self.reserve_at() };
        let is_spare = min == 0 || shelf.len() > min as usize;
        let idle = shelf.idle().first().filter(|_| is_spare);
        let idles = idle.map(|first| first.used + idle_timeout + MOMENT);
        let retires = shelf.first_end().map(|ends| ends.max(self.next_retirement().unwrap_or(ends)));
        let due = [gives_up, opens.filter(|_| !self.is_opening), idles, retires].into_iter().flatten().min()?;
        // PgBouncer acts only during maintenance, so round up to the next run.
        let rounds = if due > self.round { due.since(self.round).as_nanos().div_ceil(ROUND.as_nanos()) } else { 0 };
        Some(self.round + ROUND * rounds)
    }

    fn shelf(&mut self) -> &mut PoolState {
        &mut self.shelf
    }
}
