//! Connection pool tests for cases that the recordings of real HikariCP and PgBouncer do not cover: failed connection
//! attempts, lost connections and simultaneous expiry.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use sim_core::{Draw, Seed, SimDuration, Time};

use super::{Act, Bouncer, Event, HikariCp, PgBouncer, Pool, Rules};

fn at(millis: u64) -> Time {
    Time::from_nanos(millis * 1_000_000)
}

/// Drives a connection pool under test. It logs the pool's actions with their times in ms, and tracks the pool state
/// that those actions should produce.
struct Harness<R> {
    rules: R,
    max: usize,
    acts: Vec<(u64, Act)>,
    opened: u32,
    is_opening: bool,
    idle: BTreeSet<u32>,
    lent: BTreeMap<u64, u32>,
    queue: VecDeque<u64>,
}

impl<R: Rules> Harness<R> {
    fn new(rules: R, max: u32) -> Harness<R> {
        let idle = BTreeSet::new();
        let lent = BTreeMap::new();
        let queue = VecDeque::new();
        let max = max as usize;
        let mut harness = Harness { rules, max, acts: Vec::new(), opened: 0, is_opening: false, idle, lent, queue };
        harness.handle(Time::ZERO, Event::Begins);
        harness
    }

    /// Advances to `millis` and sends an event. Returns the pool's actions since the previous call.
    fn send(&mut self, millis: u64, event: Event) -> Vec<(u64, Act)> {
        self.advance(millis);
        self.handle(at(millis), event);
        std::mem::take(&mut self.acts)
    }

    fn advance(&mut self, until: u64) {
        while let Some(next) = self.rules.next().filter(|next| *next < at(until)) {
            self.handle(next, Event::Passes);
        }
    }

    fn handle(&mut self, now: Time, event: Event) {
        match event {
            Event::Opened { .. } => {
                self.opened += 1;
                self.is_opening = false;
                self.idle.insert(self.opened);
            }
            Event::Failed => self.is_opening = false,
            Event::Asks { client, .. } => self.queue.push_back(client),
            Event::GivesBack { client, .. } | Event::Leaves { client, .. } => {
                self.idle.extend(self.lent.remove(&client));
                self.queue.retain(|waiting| *waiting != client);
            }
            _ => {}
        }
        self.rules.happen(now, event);
        while let Some(act) = self.rules.shelf().next_act() {
            match act {
                Act::Open => assert!(!std::mem::replace(&mut self.is_opening, true), "connections open one at a time"),
                Act::Close(connection) => assert!(self.idle.remove(&connection), "only idle connections are closed"),
                Act::Lend { client, connection } => {
                    assert!(self.idle.remove(&connection), "only idle connections are lent");
                    assert_eq!(self.queue.pop_front(), Some(client), "clients are served in FIFO order");
                    self.lent.insert(client, connection);
                }
                Act::TurnAway(client) => {
                    // While logins are failing, the newest client may be rejected out of order.
                    let is_new = self.queue.back() == Some(&client);
                    let rejected = if is_new { self.queue.pop_back() } else { self.queue.pop_front() };
                    assert_eq!(rejected, Some(client), "the wrong client was rejected");
                }
            }
            self.acts.push((now.since(Time::ZERO).as_nanos() / 1_000_000, act));
        }
        let open = self.idle.len() + self.lent.len() + usize::from(self.is_opening);
        assert!(open <= self.max, "{open} connections exceed the maximum");
    }
}

fn hikari(settings: &str) -> Harness<HikariCp> {
    let settings: Pool = crate::test_settings::read(&format!("(to: \"database\", {settings})")).unwrap();
    Harness::new(HikariCp::new(&settings, SimDuration::from_secs(30)), settings.max)
}

fn bouncer(settings: &str) -> Harness<Bouncer> {
    let settings: PgBouncer = crate::test_settings::read(&format!("(to: \"database\", {settings})")).unwrap();
    let reserve = settings.reserve.map_or(0, |reserve| reserve.size);
    let mut harness = Harness::new(Bouncer::new(&settings), settings.max + reserve);
    (1..=9).for_each(|client| _ = harness.send(0, Event::Comes(client)));
    harness
}

fn ask(client: u64) -> Event {
    Event::Asks { client, for_transaction: true }
}

fn give_back(client: u64, is_sound: bool) -> Event {
    Event::GivesBack { client, is_sound }
}

const OPENED: Event = Event::Opened { luck: 0.0 };

/// With its database down, a real PgBouncer 1.18 rejected clients with "Server login has been failing, try again
/// later".
#[test]
fn pgbouncer_rejects_new_clients_while_logins_fail() {
    let mut pool = bouncer("max: 2");
    assert_eq!(pool.send(1_000, ask(1)), [(1_000, Act::Open)]);
    assert_eq!(pool.send(1_001, Event::Failed), []);
    assert_eq!(pool.send(2_000, ask(2)), [(2_000, Act::TurnAway(2))]);
    pool.advance(17_000);
    assert!(matches!(
        pool.send(17_000, OPENED)[..],
        [(16_000..17_000, Act::Open), (17_000, Act::Lend { client: 1, .. })]
    ));
}

#[test]
fn failed_connection_is_retried_while_a_client_waits() {
    let mut pool = hikari("max: 2, min: 0");
    assert_eq!(pool.send(1_000, ask(1)), [(1_000, Act::Open)]);
    let mut now = 1_000;
    for wait in [10, 20, 40, 80, 160] {
        pool.send(now, Event::Failed);
        now += wait;
        assert_eq!(pool.send(now + 1, Event::Comes(0)), [(now, Act::Open)]);
    }
    pool.send(now + 1, Event::Leaves { client: 1, is_sound: true });
    pool.send(now + 2, Event::Failed);
    assert_eq!(pool.send(60_000, Event::Passes), [], "no client needs a new connection");

    let mut pool = bouncer("");
    assert_eq!(pool.send(1_000, ask(1)), [(1_000, Act::Open)]);
    assert_eq!(pool.send(1_001, Event::Failed), []);
    assert_eq!(pool.send(30_000, Event::Passes), [(16_333, Act::Open)]);
}

#[test]
fn lost_connection_is_detected_on_borrow_or_use() {
    let mut pool = hikari("max: 1");
    pool.send(1, OPENED);
    pool.send(1_000, ask(1));
    pool.send(2_000, give_back(1, true));
    pool.send(2_100, Event::Lost(1));
    // The connection was used less than 500 ms ago, so it is not validated.
    assert_eq!(pool.send(2_200, ask(2)), [(2_200, Act::Lend { client: 2, connection: 1 })]);
    assert_eq!(pool.send(2_300, give_back(2, false)), [(2_300, Act::Close(1)), (2_300, Act::Open)]);
    pool.send(2_400, OPENED);
    pool.send(2_500, Event::Lost(2));
    assert_eq!(pool.send(9_000, ask(3)), [(9_000, Act::Close(2)), (9_000, Act::Open)]);

    let mut pool = bouncer("");
    pool.send(1, OPENED);
    assert_eq!(pool.send(2_000, Event::Lost(1)), [(2_000, Act::Close(1))], "the loss is detected immediately");
}

#[test]
fn expired_connections_are_closed_one_at_a_time() {
    let mut pool = bouncer("max: 4, lifetime: \"40s\"");
    (1..=4).for_each(|time| _ = pool.send(time, OPENED));
    let closed: Vec<u64> = pool.send(100_000, Event::Passes).into_iter().map(|(time, _)| time / 1_000).collect();
    assert_eq!(closed, [40, 50, 60, 71]);
    let mut pool = hikari("max: 2, lifetime: \"40s\"");
    pool.send(1, Event::Opened { luck: 0.0 });
    pool.send(100, Event::Opened { luck: 1.0 });
    let first = pool.send(100_000, Event::Passes);
    assert_eq!(
        first[..2],
        [(39_100, Act::Close(2)), (39_100, Act::Open)],
        "jitter shortens the lifetime by up to 2.5%"
    );
}

/// Sends random events. The harness's invariants must hold throughout, and every client must eventually be served or
/// rejected.
fn run_random_events(mut pool: Harness<impl Rules>, seed: u64) {
    let mut rng = Seed::new(seed).stream("pool");
    let mut client = 10;
    let mut time = 1;
    for _ in 0..3_000 {
        time += rng.below(300) as u64;
        pool.advance(time);
        let [idle, lent] = [pool.idle.iter().collect::<Vec<_>>(), pool.lent.values().collect()];
        let event = match rng.below(6) {
            0 | 1 if pool.is_opening && rng.chance(0.9) => Event::Opened { luck: rng.unit() },
            0 | 1 if pool.is_opening => Event::Failed,
            2 if rng.chance(0.1) && !idle.is_empty() => Event::Lost(*idle[rng.below(idle.len())]),
            3 if rng.chance(0.1) && !lent.is_empty() => Event::Lost(*lent[rng.below(lent.len())]),
            2..=4 if !pool.lent.is_empty() => {
                let client = *pool.lent.keys().nth(rng.below(pool.lent.len())).expect("a connection is lent");
                Event::Leaves { client, is_sound: rng.chance(0.9) }
            }
            _ => {
                client += 1;
                pool.send(time, Event::Comes(client));
                ask(client)
            }
        };
        pool.send(time, event);
    }
    pool.advance(time + 200_000);
    assert!(pool.queue.is_empty(), "no client waits forever");
}

#[test]
fn pool_invariants_hold_under_random_events() {
    for seed in 0..50 {
        run_random_events(hikari(r#"max: 3, min: 1, idle_timeout: "10s", lifetime: "30s", timeout: "2s""#), seed);
        run_random_events(hikari("max: 5"), seed);
        run_random_events(
            bouncer(r#"max: 3, min: 1, reserve: (size: 2, after: "1s"), idle_timeout: "3s", clients: 9999"#),
            seed,
        );
        run_random_events(bouncer(r#"lifetime: "9s", timeout: "2s", mode: Transaction, clients: 9999"#), seed);
    }
}
