//! A client-side connection pool, modelled on HikariCP.
//!
//! - A request that finds no idle connection queues and triggers the opening of one. It takes the first connection that
//!   becomes available, whether new or returned.
//! - Connections are opened one at a time with a pause in between, so a small pool grows slowly in a burst. A failed
//!   attempt is retried with exponential backoff from 10 ms to 5 s, while the connection is still needed. With
//!   `fail_fast`, which HikariCP does not have, it also fails the waiting request.
//! - Each connection's lifetime is shortened by a small random amount. One that expires in use is closed when returned.
//! - Every 30 s, a housekeeper closes connections past the idle timeout, down to the minimum, and refills the pool to
//!   that minimum.
//! - A connection is validated when borrowed, unless it was used in the last 500 ms. In that case, the borrower gets
//!   the error if it is dead, or hangs if the server's node is lost.
//!
//! Source: `HikariPool` and `ConcurrentBag` of HikariCP 6, and recordings of them.
//!
//! Not modelled: a thread's preference for its previous connection, keepalives on idle connections, and the time to
//! detect an unresponsive connection.

use sim_core::order::Order;
use sim_core::{SimDuration, Time};

use super::Pool;
use super::shelf::{Act, Connection, PoolState};
use super::{Event, Rules};

/// The pause between opening two connections.
const PAUSE: SimDuration = SimDuration::from_millis(30);
/// The delay before a failed connection attempt is retried. It doubles after each failure.
const BACKOFF: SimDuration = SimDuration::from_millis(10);
const BACKOFF_MAX: SimDuration = SimDuration::from_secs(5);
/// The longest backoff with `fail_fast`, where a new request must not wait for the next attempt.
const FAIL_FAST_BACKOFF_MAX: SimDuration = SimDuration::from_millis(80);
/// A connection that was used this recently is assumed to be alive.
const ALIVE: SimDuration = SimDuration::from_millis(500);
/// The maximum fraction by which jitter shortens a connection's lifetime.
const SHORTENING: f64 = 1.0 / 40.0;
/// Lifetimes up to this length get no jitter.
const SHORT: SimDuration = SimDuration::from_secs(10);

/// The state machine of a HikariCP pool.
#[derive(Clone, Debug)]
pub struct HikariCp {
    shelf: PoolState,
    max: usize,
    min: usize,
    timeout: SimDuration,
    idle_timeout: SimDuration,
    lifetime: SimDuration,
    /// The housekeeping interval. `next_housekeeping` is the time of the next run.
    housekeeping: SimDuration,
    round: Time,
    /// The number of queued requests to open a connection, including the one in progress. Each is skipped if it is no
    /// longer needed.
    asked: usize,
    opener: Opener,
    backoff: SimDuration,
    fails_fast: bool,
}

/// The state of the thread that opens connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Opener {
    Rests,
    Opens,
    /// Pausing after a successful or failed connection attempt.
    Pauses {
        until: Time,
        is_done: bool,
    },
}

impl HikariCp {
    /// Creates an empty pool with the given housekeeping interval.
    pub fn new(settings: &Pool, housekeeping: SimDuration) -> HikariCp {
        HikariCp {
            shelf: PoolState::default(),
            max: settings.max as usize,
            min: settings.least() as usize,
            timeout: settings.timeout,
            idle_timeout: settings.effective_idle_timeout(),
            lifetime: settings.lifetime,
            housekeeping,
            round: Time::ZERO,
            asked: 0,
            opener: Opener::Rests,
            backoff: BACKOFF,
            fails_fast: settings.fail_fast,
        }
    }

    /// Returns the index of the oldest idle connection.
    fn first(&self) -> Option<usize> {
        let idle = self.shelf.idle();
        (0..idle.len()).min_by_key(|place| idle[*place].number)
    }

    fn ask(&mut self, now: Time, client: u64) {
        while let Some(place) = self.first() {
            let found = self.shelf.idle()[place];
            if !found.is_spent || now.since(found.used) <= ALIVE {
                return self.shelf.lend(client, place);
            }
            self.shelf.close_idle(found.number);
            self.fill();
        }
        self.shelf.wait(now, client);
        self.ask_for_more();
    }

    /// Requests another connection if there are more waiting clients than queued connection requests.
    fn ask_for_more(&mut self) {
        let queued = self.asked - usize::from(self.opener != Opener::Rests);
        if self.shelf.waiting().len() > queued && queued < self.max {
            self.asked += 1;
        }
    }

    /// Requests enough connections to reach the minimum number of idle connections.
    fn fill(&mut self) {
        if self.is_short() {
            self.asked = (self.asked + self.min - self.shelf.idle().len()).min(self.max + 1);
        }
    }

    fn is_short(&self) -> bool {
        self.shelf.len() < self.max && self.shelf.idle().len() < self.min
    }

    /// Starts the next queued connection attempt that is still needed.
    fn open(&mut self, now: Time) {
        if let Opener::Pauses { until, is_done } = self.opener
            && until <= now
        {
            self.asked -= usize::from(is_done);
            self.opener = Opener::Rests;
        }
        while self.opener == Opener::Rests && self.asked > 0 {
            let idle = self.shelf.idle().len();
            let is_wanted = idle < self.min || self.shelf.waiting().len() > idle;
            if self.shelf.len() < self.max && is_wanted {
                self.opener = Opener::Opens;
                self.shelf.want(Act::Open);
            } else {
                self.asked -= 1;
                self.backoff = BACKOFF;
            }
        }
    }

    fn give_back(&mut self, now: Time, client: u64, is_sound: bool) {
        let Some(connection) = self.shelf.withdraw(client) else { return };
        if is_sound && !connection.is_spent {
            return self.shelf.put_back(now, connection);
        }
        self.shelf.close(connection);
        self.fill();
    }

    /// Fails the request for which a connection was being opened, or all of them if no connection can be returned.
    fn fail_waiting(&mut self) {
        self.backoff = self.backoff.min(FAIL_FAST_BACKOFF_MAX);
        if self.shelf.len() == 0 {
            self.shelf.turn_away(|_| true);
        } else if let Some(client) = self.shelf.next_in_line() {
            self.shelf.want(Act::TurnAway(client));
        }
    }

    /// Handles the wait timeouts, connection expiries and housekeeping that are due.
    fn pass(&mut self, now: Time) {
        self.shelf.turn_away(|since| since + self.timeout <= now);
        while let Some(ended) = self.shelf.ended(now) {
            if self.shelf.close_idle(ended) {
                self.fill();
                self.ask_for_more();
            } else {
                self.shelf.spend(ended);
            }
        }
        if self.round <= now {
            self.round = now + self.housekeeping;
            self.keep_house(now);
        }
    }

    fn keep_house(&mut self, now: Time) {
        if self.min < self.max {
            let too_long = |idle: &&Connection| now.since(idle.used) > self.idle_timeout;
            let mut spare: Vec<u32> = self.shelf.idle().iter().filter(too_long).map(|idle| idle.number).collect();
            spare.order_by(Ord::cmp);
            let most = self.shelf.idle().len().saturating_sub(self.min);
            spare.into_iter().rev().take(most).for_each(|number| _ = self.shelf.close_idle(number));
        }
        self.fill();
    }
}

impl Rules for HikariCp {
    fn happen(&mut self, now: Time, event: Event) {
        // Skip the housekeeping runs that had no work and were therefore not scheduled.
        if self.round < now {
            let missed = now.since(self.round).as_nanos().div_ceil(self.housekeeping.as_nanos());
            self.round = self.round + self.housekeeping * missed;
        }
        match event {
            Event::Begins => {
                self.round = now + self.housekeeping;
                self.fill();
            }
            Event::Comes(_) => {}
            Event::Asks { client, .. } => self.ask(now, client),
            Event::GivesBack { client, is_sound } | Event::Leaves { client, is_sound } => {
                self.give_back(now, client, is_sound);
            }
            Event::Opened { luck } => {
                let shortening = if self.lifetime > SHORT { SHORTENING * luck } else { 0.0 };
                self.shelf.add(now, self.lifetime.scale(1.0 - shortening));
                self.backoff = BACKOFF;
                if self.opener == Opener::Opens {
                    self.opener = Opener::Pauses { until: now + PAUSE, is_done: true };
                }
            }
            Event::Failed => {
                self.opener = Opener::Pauses { until: now + self.backoff, is_done: false };
                self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
                if self.fails_fast {
                    self.fail_waiting();
                }
            }
            Event::Lost(connection) => self.shelf.spend(connection),
            Event::Passes => self.pass(now),
        }
        while !self.shelf.waiting().is_empty()
            && let Some(first) = self.first()
            && let Some(client) = self.shelf.next_in_line()
        {
            self.shelf.lend(client, first);
        }
        self.open(now);
    }

    fn next(&self) -> Option<Time> {
        let waits = self.shelf.waiting().front().map(|(_, since)| *since + self.timeout);
        let opens = if let Opener::Pauses { until, .. } = self.opener { Some(until) } else { None };
        let has_spare = self.min < self.max && self.shelf.idle().len() > self.min;
        let keeps_house = (has_spare || self.is_short()).then_some(self.round);
        [waits, opens, keeps_house, self.shelf.first_end()].into_iter().flatten().min()
    }

    fn shelf(&mut self) -> &mut PoolState {
        &mut self.shelf
    }
}
