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
//! - A connection is validated when borrowed, unless it was used in the last 500 ms. If such an unvalidated
//!   connection is dead, the borrower gets an error, or hangs if the server's node is lost.
//!
//! Source: `HikariPool` and `ConcurrentBag` of HikariCP 6, and recordings of them.
//!
//! Not modelled: a thread's preference for its previous connection, keepalives on idle connections, and the time to
//! detect an unresponsive connection.

use sim_core::order::Order;
use sim_core::{SimDuration, Time};

use super::client_side::Pool;
use super::state::{Act, Connection, PoolState};
use super::{Event, Rules};

/// The pause between opening two connections.
const PAUSE: SimDuration = SimDuration::from_millis(30);
/// The delay before a failed connection attempt is retried. It doubles after each failure.
const BACKOFF: SimDuration = SimDuration::from_millis(10);
const BACKOFF_MAX: SimDuration = SimDuration::from_secs(5);
/// The maximum backoff between connection attempts with `fail_fast`. It is short so that a new request does not wait
/// long for the next attempt.
const FAIL_FAST_BACKOFF_MAX: SimDuration = SimDuration::from_millis(80);
/// A connection that was used within this period is assumed to be alive, and is lent without validation.
const ALIVE: SimDuration = SimDuration::from_millis(500);
/// The maximum fraction by which jitter shortens a connection's lifetime.
const LIFETIME_JITTER: f64 = 1.0 / 40.0;
/// Jitter is applied only to connection lifetimes longer than this.
const JITTER_THRESHOLD: SimDuration = SimDuration::from_secs(10);

/// The state machine of a HikariCP pool.
#[derive(Clone, Debug)]
pub struct HikariCp {
    state: PoolState,
    max: usize,
    min: usize,
    timeout: SimDuration,
    idle_timeout: SimDuration,
    lifetime: SimDuration,
    /// The housekeeping interval. `next_housekeeping` is the time of the next run.
    housekeeping: SimDuration,
    next_housekeeping: Time,
    /// The number of connection attempts that are queued or in progress. A queued attempt is skipped if it is no longer
    /// needed.
    pending_opens: usize,
    opener: Opener,
    backoff: SimDuration,
    fails_fast: bool,
}

/// The state of the thread that opens connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Opener {
    Idle,
    Opening,
    /// Pausing after a successful or failed connection attempt.
    Paused {
        until: Time,
        is_done: bool,
    },
}

impl HikariCp {
    /// Creates an empty pool with the given housekeeping interval.
    pub fn new(settings: &Pool, housekeeping: SimDuration) -> HikariCp {
        HikariCp {
            state: PoolState::default(),
            max: settings.max as usize,
            min: settings.least() as usize,
            timeout: settings.timeout,
            idle_timeout: settings.effective_idle_timeout(),
            lifetime: settings.lifetime,
            housekeeping,
            next_housekeeping: Time::ZERO,
            pending_opens: 0,
            opener: Opener::Idle,
            backoff: BACKOFF,
            fails_fast: settings.fail_fast,
        }
    }

    /// Returns the index of the oldest idle connection.
    fn first(&self) -> Option<usize> {
        let idle = self.state.idle();
        (0..idle.len()).min_by_key(|index| idle[*index].number)
    }

    fn acquire(&mut self, now: Time, client: u64) {
        while let Some(index) = self.first() {
            let found = self.state.idle()[index];
            if !found.is_unusable || now.since(found.used) <= ALIVE {
                return self.state.lend(client, index);
            }
            self.state.close_idle(found.number);
            self.fill();
        }
        self.state.wait(now, client);
        self.request_connection();
    }

    /// Queues another connection attempt if there are more waiting clients than queued attempts.
    fn request_connection(&mut self) {
        let queued = self.pending_opens - usize::from(self.opener != Opener::Idle);
        if self.state.waiting().len() > queued && queued < self.max {
            self.pending_opens += 1;
        }
    }

    /// Requests enough connections to reach the minimum number of idle connections.
    fn fill(&mut self) {
        if self.is_below_minimum() {
            self.pending_opens = (self.pending_opens + self.min - self.state.idle().len()).min(self.max + 1);
        }
    }

    fn is_below_minimum(&self) -> bool {
        self.state.len() < self.max && self.state.idle().len() < self.min
    }

    /// Starts the next queued connection attempt that is still needed.
    fn open(&mut self, now: Time) {
        if let Opener::Paused { until, is_done } = self.opener
            && until <= now
        {
            self.pending_opens -= usize::from(is_done);
            self.opener = Opener::Idle;
        }
        while self.opener == Opener::Idle && self.pending_opens > 0 {
            let idle = self.state.idle().len();
            let is_wanted = idle < self.min || self.state.waiting().len() > idle;
            if self.state.len() < self.max && is_wanted {
                self.opener = Opener::Opening;
                self.state.push_action(Act::Open);
            } else {
                self.pending_opens -= 1;
                self.backoff = BACKOFF;
            }
        }
    }

    fn release(&mut self, now: Time, client: u64, is_sound: bool) {
        let Some(connection) = self.state.withdraw(client) else { return };
        if is_sound && !connection.is_unusable {
            return self.state.put_back(now, connection);
        }
        self.state.close(connection);
        self.fill();
    }

    /// Fails the oldest waiting request after a connection attempt has failed. If the pool has no open connection to
    /// wait for, fails all waiting requests.
    fn fail_waiting(&mut self) {
        self.backoff = self.backoff.min(FAIL_FAST_BACKOFF_MAX);
        if self.state.len() == 0 {
            self.state.reject_waiters(|_| true);
        } else if let Some(client) = self.state.pop_waiter() {
            self.state.push_action(Act::TurnAway(client));
        }
    }

    /// Handles the wait timeouts, connection expiries and housekeeping that are due.
    fn advance(&mut self, now: Time) {
        self.state.reject_waiters(|since| since + self.timeout <= now);
        while let Some(ended) = self.state.pop_expired(now) {
            if self.state.close_idle(ended) {
                self.fill();
                self.request_connection();
            } else {
                self.state.mark_unusable(ended);
            }
        }
        if self.next_housekeeping <= now {
            self.next_housekeeping = now + self.housekeeping;
            self.run_housekeeping(now);
        }
    }

    fn run_housekeeping(&mut self, now: Time) {
        if self.min < self.max {
            let too_long = |idle: &&Connection| now.since(idle.used) > self.idle_timeout;
            let mut spare: Vec<u32> = self.state.idle().iter().filter(too_long).map(|idle| idle.number).collect();
            spare.order_by(Ord::cmp);
            let most = self.state.idle().len().saturating_sub(self.min);
            spare.into_iter().rev().take(most).for_each(|number| _ = self.state.close_idle(number));
        }
        self.fill();
    }
}

impl Rules for HikariCp {
    fn happen(&mut self, now: Time, event: Event) {
        // Housekeeping runs that have nothing to do are not scheduled, so advance `next_housekeeping` past any that
        // were skipped.
        if self.next_housekeeping < now {
            let missed = now.since(self.next_housekeeping).as_nanos().div_ceil(self.housekeeping.as_nanos());
            self.next_housekeeping = self.next_housekeeping + self.housekeeping * missed;
        }
        match event {
            Event::Begins => {
                self.next_housekeeping = now + self.housekeeping;
                self.fill();
            }
            Event::Comes(_) => {}
            Event::Asks { client, .. } => self.acquire(now, client),
            Event::GivesBack { client, is_sound } | Event::Leaves { client, is_sound } => {
                self.release(now, client, is_sound);
            }
            Event::Opened { luck } => {
                let shortening = if self.lifetime > JITTER_THRESHOLD { LIFETIME_JITTER * luck } else { 0.0 };
                self.state.add(now, self.lifetime.scale(1.0 - shortening));
                self.backoff = BACKOFF;
                if self.opener == Opener::Opening {
                    self.opener = Opener::Paused { until: now + PAUSE, is_done: true };
                }
            }
            Event::Failed => {
                self.opener = Opener::Paused { until: now + self.backoff, is_done: false };
                self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
                if self.fails_fast {
                    self.fail_waiting();
                }
            }
            Event::Lost(connection) => self.state.mark_unusable(connection),
            Event::Passes => self.advance(now),
        }
        while !self.state.waiting().is_empty()
            && let Some(first) = self.first()
            && let Some(client) = self.state.pop_waiter()
        {
            self.state.lend(client, first);
        }
        self.open(now);
    }

    fn next(&self) -> Option<Time> {
        let waits = self.state.waiting().front().map(|(_, since)| *since + self.timeout);
        let opens = if let Opener::Paused { until, .. } = self.opener { Some(until) } else { None };
        let has_spare = self.min < self.max && self.state.idle().len() > self.min;
        let keeps_house = (has_spare || self.is_below_minimum()).then_some(self.next_housekeeping);
        [waits, opens, keeps_house, self.state.next_expiry()].into_iter().flatten().min()
    }

    fn shelf(&mut self) -> &mut PoolState {
        &mut self.state
    }
}
