//! The state common to all pools: connections in use, idle connections and the queue of waiting clients.

use std::collections::{BTreeSet, VecDeque};

use sim_core::{SimDuration, Time};

/// An action that a pool asks its owner to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// Open a connection and report the result as an event. Only one is opened at a time.
    Open,
    /// Close this connection.
    Close(u32),
    /// Give a connection to a client.
    Lend {
        /// The id of the client.
        client: u64,
        /// The number of the connection.
        connection: u32,
    },
    /// Reject this client: it gets no connection.
    TurnAway(u64),
}

/// The connections, waiting clients and pending actions of a pool.
#[derive(Clone, Debug, Default)]
pub struct PoolState {
    opened: u32,
    /// The idle connections, in the order in which they were returned.
    idle: Vec<Connection>,
    /// The connections in use, each with its client. This is a list because it is short, and a map would reallocate
    /// each time it became empty.
    in_use: Vec<(u64, Connection)>,
    /// The expiry time and number of each connection that `pop_expired` has not returned yet.
    ends: BTreeSet<(Time, u32)>,
    /// The waiting clients and their arrival times, oldest first.
    waiting: VecDeque<(u64, Time)>,
    actions: VecDeque<Act>,
}

/// A pool's record of one open connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Connection {
    /// The connection's number, counted from 1 in the order of opening.
    pub(super) number: u32,
    /// When the connection was opened or last returned.
    pub(super) used: Time,
    /// When the connection's lifetime ends.
    pub(super) ends: Time,
    /// Whether the connection is dead or expired, and must be closed when that is detected.
    pub(super) is_unusable: bool,
}

impl PoolState {
    /// Removes and returns the next pending action.
    pub fn next_act(&mut self) -> Option<Act> {
        self.actions.pop_front()
    }

    /// Returns the numbers of connections in use, idle connections and waiting clients.
    pub fn levels(&self) -> [usize; 3] {
        [self.in_use.len(), self.idle.len(), self.waiting.len()]
    }

    /// Returns the number of connections opened so far, which is also the number of the newest one.
    pub(super) fn opened(&self) -> u32 {
        self.opened
    }

    pub(super) fn push_action(&mut self, act: Act) {
        self.actions.push_back(act);
    }

    /// Returns the number of open connections, whether in use or idle.
    pub(super) fn len(&self) -> usize {
        self.idle.len() + self.in_use.len()
    }

    pub(super) fn idle(&self) -> &[Connection] {
        &self.idle
    }

    pub(super) fn waiting(&self) -> &VecDeque<(u64, Time)> {
        &self.waiting
    }

    pub(super) fn lent_to(&self, client: u64) -> Option<u32> {
        self.in_use.iter().find(|(holder, _)| *holder == client).map(|(_, connection)| connection.number)
    }

    /// Returns the earliest expiry time among the connections that `pop_expired` has not returned yet.
    pub(super) fn next_expiry(&self) -> Option<Time> {
        self.ends.first().map(|(ends, _)| *ends)
    }

    /// Returns a connection whose lifetime has ended. Each connection is reported only once.
    pub(super) fn pop_expired(&mut self, now: Time) -> Option<u32> {
        let (_, number) = *self.ends.first().filter(|(ends, _)| *ends <= now)?;
        self.ends.pop_first();
        Some(number)
    }

    /// Adds a newly opened connection as idle.
    pub(super) fn add(&mut self, now: Time, lifetime: SimDuration) {
        self.opened += 1;
        let number = self.opened;
        let ends = now + lifetime;
        self.idle.push(Connection { number, used: now, ends, is_unusable: false });
        self.ends.insert((ends, number));
    }

    pub(super) fn wait(&mut self, now: Time, client: u64) {
        self.waiting.push_back((client, now));
    }

    /// Removes and returns the longest-waiting client.
    pub(super) fn pop_waiter(&mut self) -> Option<u64> {
        self.waiting.pop_front().map(|(client, _)| client)
    }

    /// Rejects clients from the head of the queue while `is_too_long` holds for their arrival time.
    pub(super) fn reject_waiters(&mut self, is_too_long: impl Fn(Time) -> bool) {
        while self.waiting.front().is_some_and(|(_, since)| is_too_long(*since))
            && let Some(client) = self.pop_waiter()
        {
            self.push_action(Act::TurnAway(client));
        }
    }

    /// Lends the idle connection at `index` to a client.
    pub(super) fn lend(&mut self, client: u64, index: usize) {
        let connection = self.idle.remove(index);
        self.in_use.push((client, connection));
        self.push_action(Act::Lend { client, connection: connection.number });
    }

    /// Takes back a client's connection, which the caller must put back or close. A client without a connection is
    /// removed from the queue.
    pub(super) fn withdraw(&mut self, client: u64) -> Option<Connection> {
        if let Some(index) = self.in_use.iter().position(|(holder, _)| *holder == client) {
            return Some(self.in_use.swap_remove(index).1);
        }
        self.waiting.retain(|(waiting, _)| *waiting != client);
        None
    }

    /// Makes a returned connection idle.
    pub(super) fn put_back(&mut self, now: Time, connection: Connection) {
        self.idle.push(Connection { used: now, ..connection });
    }

    /// Closes a returned connection.
    pub(super) fn close(&mut self, connection: Connection) {
        self.ends.remove(&(connection.ends, connection.number));
        self.push_action(Act::Close(connection.number));
    }

    /// Closes an idle connection. Returns false if it is not idle.
    pub(super) fn close_idle(&mut self, number: u32) -> bool {
        let index = self.idle.iter().position(|idle| idle.number == number);
        if let Some(index) = index {
            let connection = self.idle.remove(index);
            self.close(connection);
        }
        index.is_some()
    }

    /// Marks a connection as unusable. It may still be in use, or be lent again before this is detected.
    pub(super) fn mark_unusable(&mut self, number: u32) {
        let all = self.idle.iter_mut().chain(self.in_use.iter_mut().map(|(_, connection)| connection));
        all.filter(|connection| connection.number == number).for_each(|connection| connection.is_unusable = true);
    }
}
