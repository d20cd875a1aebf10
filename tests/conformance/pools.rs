//! Compares connection pools with recordings of PgBouncer and HikariCP: which connection each client gets and when, and
//! which clients get none.
//!
//! Clients acquire and release connections at the recorded times. Thread wake-up delays therefore do not accumulate,
//! and only the pool's decisions are compared. The recordings do not say when the pool's periodic maintenance ran, so a
//! case passes if any offset (phase) reproduces the recording. The pool shortens each connection's lifetime by a random
//! amount, which is taken from the recording.

use std::collections::BTreeMap;

use models::component::pool::{Act, Bouncer, Event, HikariCp, Mode, Rules};
use models::component::{PgBouncer, Pool};
use serde::Deserialize;
use serde_json::{Value, json};
use sim_core::{SimDuration, Time};

use crate::case_result::Case;
use crate::nginx_and_haproxy_balancing::each;

#[derive(Deserialize)]
struct Entry {
    id: String,
    kind: String,
    input: Input,
    expected: Expected,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Input {
    about: String,
    config: BTreeMap<String, Value>,
    clients: Vec<Client>,
    #[serde(default)]
    connect_on_arrival: bool,
    /// The sampling times. They are unused, because each expected sample includes its own time.
    #[serde(default, rename = "sample_at")]
    _sample_at: Vec<i64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Client {
    at: i64,
    /// The operations of a PgBouncer client.
    #[serde(default)]
    ops: Vec<Value>,
    /// How long a HikariCP client holds its connection, in ms.
    #[serde(default)]
    hold: i64,
}

#[derive(Deserialize)]
struct Expected {
    clients: Vec<Value>,
    /// PgBouncer samples: time, connections in use, idle connections.
    #[serde(default)]
    server_connections: Vec<Vec<i64>>,
    /// HikariCP samples: time, connections in use, idle connections, total connections, waiting clients.
    #[serde(default)]
    pool: Vec<Vec<i64>>,
    #[serde(default)]
    connections: Vec<(String, u32, i64)>,
}

/// The simulated time, in ms, that corresponds to time zero in a recording. The offset leaves room for recorded events
/// with negative times.
const START: i64 = 100_000;
/// The delay before a client's next operation, in ms. It stands for network latency and late thread wake-ups.
const CLIENT_DELAY_MS: i64 = 2;

/// The tolerances for recorded times, in ms.
struct Tolerance {
    times: i64,
    /// The tolerance for clients that a timeout disconnected.
    closings: i64,
}

fn at(millis: i64) -> Time {
    Time::from_nanos((START + millis) as u64 * 1_000_000)
}

fn millis(time: Time) -> i64 {
    (time.since(Time::ZERO).as_millis_f64()).round() as i64 - START
}

pub(crate) fn pools(file: &str) -> Vec<Case> {
    let name = |entry: &Entry| format!("{} {}", entry.id, entry.input.about);
    each(file, name, |entry| match entry.kind.as_str() {
        "pgbouncer" => pgbouncer(entry),
        "hikaricp" => hikaricp(entry),
        other => Err(format!("unknown kind {other:?}")),
    })
}

/// Tries every phase of the periodic maintenance, in steps of `step` ms. Succeeds if any reproduces the recording.
fn any_phase(period: i64, step: i64, run: impl Fn(i64) -> Result<(), String>) -> Result<(), String> {
    let first = run(0);
    if first.is_ok() || (1..period / step).any(|index| run(index * step).is_ok()) { Ok(()) } else { first }
}

fn pgbouncer(entry: &Entry) -> Result<(), String> {
    let mut settings: PgBouncer =
        crate::json_cases::convert(json!({ "to": "postgres" })).map_err(|error| error.to_string())?;
    let mut size = 0;
    let mut after = 5;
    for (key, value) in &entry.input.config {
        let number = value.as_u64().unwrap_or_default();
        let count = number as u32;
        let span = SimDuration::from_secs(number);
        match (key.as_str(), value.as_str()) {
            ("pool_mode", Some("session")) => settings.mode = Mode::Session,
            ("pool_mode", Some("transaction")) => settings.mode = Mode::Transaction,
            ("pool_mode", Some("statement")) => settings.mode = Mode::Statement,
            ("default_pool_size", None) => settings.max = count,
            ("min_pool_size", None) => settings.min = count,
            ("max_db_connections", None) => settings.max_db_connections = (count > 0).then_some(count),
            ("max_client_conn", None) => settings.clients = count,
            ("query_wait_timeout", None) => settings.timeout = span,
            ("server_idle_timeout", None) => settings.idle_timeout = span,
            ("server_lifetime", None) => settings.lifetime = span,
            ("server_round_robin", None) => settings.round_robin = number > 0,
            ("reserve_pool_size", None) => size = count,
            ("reserve_pool_timeout", None) => after = number,
            _ => return Err(format!("unknown setting {key} = {value}")),
        }
    }
    settings.reserve =
        (size > 0).then_some(models::component::pool::Reserve { size, after: SimDuration::from_secs(after) });
    let tolerance = Tolerance { times: 80, closings: 450 };
    let wanted = entry.expected.clients.iter().map(records).collect::<Result<Vec<_>, _>>()?;
    any_phase(333, 9, |begin| {
        let mut run = Replay::new(Bouncer::new(&settings), wanted.clone(), 10, begin - 2_000);
        for (index, client) in entry.input.clients.iter().enumerate() {
            run.clients.push(client.ops.iter().map(op).collect::<Result<_, _>>()?);
            if entry.input.connect_on_arrival {
                run.add(client.at, ReplayEvent::Connects(index));
            } else {
                // Connect the client 200 ms before time zero, because PgBouncer already opens a server connection when
                // the first client logs in.
                run.add(-200, ReplayEvent::Connects(index));
            }
            run.add(client.at, ReplayEvent::Continues(index));
        }
        if !entry.input.connect_on_arrival {
            run.add(-200, ReplayEvent::Opened);
        }
        let seen = run.finish(&entry.expected.server_connections);
        compare(&wanted, &in_order_of_use(seen.clients), &tolerance, true)?;
        same("server connections", &entry.expected.server_connections, &seen.levels)
    })
}

fn hikaricp(entry: &Entry) -> Result<(), String> {
    let mut settings: Pool =
        crate::json_cases::convert(json!({ "to": "database" })).map_err(|error| error.to_string())?;
    let mut opening = 0;
    let mut housekeeping = 30_000;
    for (key, value) in &entry.input.config {
        let number = value.as_u64().ok_or_else(|| format!("{key}: {value} is no number"))?;
        let count = number as u32;
        let span = SimDuration::from_millis(number);
        match key.as_str() {
            "maximum_pool_size" => settings.max = count,
            "minimum_idle" => settings.min = Some(count),
            "connection_timeout_ms" => settings.timeout = span,
            "idle_timeout_ms" => settings.idle_timeout = Some(span),
            "max_lifetime_ms" => settings.lifetime = span,
            "housekeeping_period_ms" => housekeeping = number as i64,
            "opening_takes_ms" => opening = number as i64,
            _ => return Err(format!("unknown setting {key}")),
        }
    }
    let recorded = &entry.expected.connections;
    let time_of = |what: &str, connection: u32| {
        recorded.iter().find(|(event, number, _)| event == what && *number == connection).map(|(.., time)| *time)
    };
    let first = recorded.iter().map(|(.., time)| *time).min().unwrap_or(0).min(-900);
    let tolerance = Tolerance { times: 40, closings: 40 };
    let wanted =
        entry.expected.clients.iter().map(|client| Ok(vec![record(client)?])).collect::<Result<Vec<_>, String>>()?;
    any_phase(housekeeping, 4, |earlier| {
        let rules = HikariCp::new(&settings, SimDuration::from_millis(housekeeping as u64));
        let mut run = Replay::new(rules, wanted.clone(), opening, first - opening - earlier);
        for (connection, jitter) in (1..).zip(&mut run.jitter) {
            run.filled.extend(time_of("open", connection).filter(|time| *time < 0));
            // HikariCP shortens each connection's lifetime by a random amount of up to 2.5%. Derive that amount from
            // the recorded closing time.
            if let (Some(open), Some(close)) = (time_of("open", connection), time_of("close", connection)) {
                let lived = (close - open) as f64 / settings.lifetime.as_millis_f64();
                *jitter = ((1.0 - lived) * 40.0).clamp(0.0, 1.0);
            }
        }
        for (index, client) in entry.input.clients.iter().enumerate() {
            run.clients.push(vec![Op::Holds { millis: client.hold, for_transaction: true }]);
            run.add(client.at, ReplayEvent::Continues(index));
        }
        let seen = run.finish(&entry.expected.pool);
        // HikariCP may pick any idle connection, so connection numbers are not compared.
        compare(&wanted, &seen.clients, &tolerance, false)?;
        same("the pool", &entry.expected.pool, &seen.levels)?;
        if recorded.is_empty() {
            return Ok(());
        }
        let is_near = |(left, right): (&(String, u32, i64), &(String, u32, i64))| {
            left.0 == right.0 && (left.2 - right.2).abs() <= tolerance.times
        };
        let fits = recorded.len() == seen.connections.len() && recorded.iter().zip(&seen.connections).all(is_near);
        if fits { Ok(()) } else { Err(format!("connections {:?} instead of {recorded:?}", seen.connections)) }
    })
}

/// One step in a replayed client's script: waiting, or holding a connection.
#[derive(Clone, Copy, Debug)]
enum Op {
    Thinks(i64),
    Holds { millis: i64, for_transaction: bool },
}

fn op(value: &Value) -> Result<Op, String> {
    let number = |index: usize| value[index].as_i64().ok_or_else(|| format!("{value}: no number"));
    match value[0].as_str() {
        Some("query") => Ok(Op::Holds { millis: number(1)?, for_transaction: false }),
        Some("tx") => Ok(Op::Holds { millis: number(1)? + number(2)?, for_transaction: true }),
        Some("think") => Ok(Op::Thinks(number(1)?)),
        _ => Err(format!("unknown op {value}")),
    }
}

/// The outcome of a client's request for a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Record {
    Acquired { from: i64, to: i64, connection: u32 },
    CutOff(i64),
}

fn records(value: &Value) -> Result<Vec<Record>, String> {
    value.as_array().ok_or_else(|| format!("{value}: no list"))?.iter().map(record).collect()
}

fn record(value: &Value) -> Result<Record, String> {
    let number = |index: usize| value[index].as_i64().ok_or_else(|| format!("{value}: no number"));
    match value[0].as_str() {
        Some("ok") => Ok(Record::Acquired { from: number(1)?, to: number(2)?, connection: number(3)? as u32 }),
        Some("closed" | "refused" | "timeout") => Ok(Record::CutOff(number(1)?)),
        _ => Err(format!("unknown record {value}")),
    }
}

fn compare(
    wanted: &[Vec<Record>],
    seen: &[Vec<Record>],
    tolerance: &Tolerance,
    by_connection: bool,
) -> Result<(), String> {
    let near = |left: i64, right: i64, by: i64| (left - right).abs() <= by;
    let fits = |(wanted, seen): (&Record, &Record)| match (*wanted, *seen) {
        (Record::Acquired { from, to, connection }, Record::Acquired { from: began, to: ended, connection: other }) => {
            near(from, began, tolerance.times)
                && near(to, ended, tolerance.times)
                && (connection == other || !by_connection)
        }
        (Record::CutOff(left), Record::CutOff(right)) => near(left, right, tolerance.closings),
        _ => false,
    };
    for (index, (wanted, seen)) in wanted.iter().zip(seen).enumerate() {
        if wanted.len() != seen.len() || !wanted.iter().zip(seen).all(fits) {
            return Err(format!("client {}: {seen:?} instead of {wanted:?}", index + 1));
        }
    }
    Ok(())
}

fn same(what: &str, wanted: &[Vec<i64>], seen: &[Vec<i64>]) -> Result<(), String> {
    if wanted == seen { Ok(()) } else { Err(format!("{what}: {seen:?} instead of {wanted:?}")) }
}

/// Renumbers the simulated connections in order of first use, as in the PgBouncer recordings.
fn in_order_of_use(mut clients: Vec<Vec<Record>>) -> Vec<Vec<Record>> {
    let mut used = Vec::new();
    for record in clients.iter().flatten() {
        if let Record::Acquired { from, connection, .. } = record {
            used.push((*from, *connection));
        }
    }
    used.sort_unstable();
    let mut names = BTreeMap::new();
    for (_, connection) in used {
        let next = names.len() as u32 + 1;
        names.entry(connection).or_insert(next);
    }
    for record in clients.iter_mut().flatten() {
        if let Record::Acquired { connection, .. } = record {
            *connection = names[connection];
        }
    }
    clients
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ReplayEvent {
    Begins,
    Connects(usize),
    Opened,
    /// A client starts its next operation.
    Continues(usize),
    Releases(usize),
}

/// Replays clients against a pool.
struct Replay<R> {
    rules: R,
    /// The scheduled events, ordered by time and then by insertion.
    plan: BTreeMap<(Time, u64), ReplayEvent>,
    planned: u64,
    /// How long it takes to open a connection.
    opening: i64,
    /// The recorded opening times of the connections that were opened before time zero.
    filled: Vec<i64>,
    /// The random number that determines each connection's lifetime.
    jitter: [f64; 64],
    /// The remaining operations of each client.
    clients: Vec<Vec<Op>>,
    /// The recorded outcomes of each client.
    recorded: Vec<Vec<Record>>,
    seen: Observed,
}

#[derive(Default)]
struct Observed {
    clients: Vec<Vec<Record>>,
    levels: Vec<Vec<i64>>,
    connections: Vec<(String, u32, i64)>,
    opened: u32,
}

impl<R: Rules> Replay<R> {
    fn new(rules: R, recorded: Vec<Vec<Record>>, opening: i64, begins: i64) -> Replay<R> {
        let mut run = Replay {
            rules,
            plan: BTreeMap::new(),
            planned: 0,
            opening,
            filled: Vec::new(),
            jitter: [0.0; 64],
            clients: Vec::new(),
            recorded,
            seen: Observed::default(),
        };
        run.add(begins, ReplayEvent::Begins);
        run
    }

    fn add(&mut self, time: i64, what: ReplayEvent) {
        self.planned += 1;
        self.plan.insert((at(time), self.planned), what);
    }

    /// Runs all events, and samples the pool at the time in the first column of each sample.
    fn finish(mut self, samples: &[Vec<i64>]) -> Observed {
        self.seen.clients = vec![Vec::new(); self.clients.len()];
        let last = samples.last().map_or(0, |sample| sample[0]);
        let mut samples = samples.iter().peekable();
        // Pool maintenance never ends, so stop after the last event and sample.
        while let Some(now) = self.next().filter(|now| !self.plan.is_empty() || millis(*now) <= last) {
            while let Some(sample) = samples.next_if(|sample| at(sample[0]) < now) {
                self.take_sample(sample);
            }
            if let Some(entry) = self.plan.first_entry().filter(|entry| entry.key().0 == now) {
                let what = entry.remove();
                self.handle(now, what);
            } else {
                self.send_to_pool(now, Event::Passes);
            }
        }
        samples.for_each(|sample| self.take_sample(sample));
        self.seen
    }

    fn take_sample(&mut self, sample: &[i64]) {
        let [active, idle, waiting] = self.rules.shelf().levels().map(|level| level as i64);
        let all = [sample[0], active, idle, active + idle, waiting];
        self.seen.levels.push(all[..sample.len()].to_vec());
    }

    fn next(&self) -> Option<Time> {
        self.plan.keys().map(|(time, _)| *time).chain(self.rules.next()).min()
    }

    fn handle(&mut self, now: Time, what: ReplayEvent) {
        match what {
            ReplayEvent::Begins => self.send_to_pool(now, Event::Begins),
            ReplayEvent::Connects(index) => self.send_to_pool(now, Event::Comes(index as u64)),
            ReplayEvent::Opened => {
                self.seen.opened += 1;
                self.seen.connections.push(("open".to_owned(), self.seen.opened, millis(now)));
                let jitter = self.jitter[self.seen.opened as usize - 1];
                self.send_to_pool(now, Event::Opened { luck: jitter });
            }
            ReplayEvent::Releases(index) => {
                self.send_to_pool(now, Event::GivesBack { client: index as u64, is_sound: true });
                self.add(millis(now) + CLIENT_DELAY_MS, ReplayEvent::Continues(index));
            }
            ReplayEvent::Continues(index) => {
                let client = index as u64;
                match self.clients[index].first().copied() {
                    None => self.send_to_pool(now, Event::Leaves { client, is_sound: true }),
                    Some(Op::Thinks(span)) => {
                        self.clients[index].remove(0);
                        self.add(millis(now) + span, ReplayEvent::Continues(index));
                    }
                    Some(Op::Holds { for_transaction, .. }) => {
                        self.send_to_pool(now, Event::Asks { client, for_transaction })
                    }
                }
            }
        }
    }

    fn send_to_pool(&mut self, now: Time, event: Event) {
        self.rules.happen(now, event);
        while let Some(act) = self.rules.shelf().next_act() {
            match act {
                Act::Open => {
                    let known = self.filled.get(self.seen.opened as usize).copied();
                    self.add(known.unwrap_or(millis(now) + self.opening), ReplayEvent::Opened);
                }
                Act::Close(connection) => {
                    self.seen.connections.push(("close".to_owned(), connection, millis(now)));
                }
                Act::Lend { client, connection } => {
                    let Op::Holds { millis: span, .. } = self.clients[client as usize].remove(0) else {
                        unreachable!("an idle client requests no connection")
                    };
                    let index = client as usize;
                    let from = millis(now);
                    let to = match self.recorded[index].get(self.seen.clients[index].len()) {
                        Some(Record::Acquired { to, .. }) if *to > from => *to,
                        _ => from + span,
                    };
                    self.seen.clients[index].push(Record::Acquired { from, to, connection });
                    self.add(to, ReplayEvent::Releases(index));
                }
                Act::TurnAway(client) => {
                    self.seen.clients[client as usize].push(Record::CutOff(millis(now)));
                    self.clients[client as usize].clear();
                    self.plan.retain(|_, what| *what != ReplayEvent::Continues(client as usize));
                    self.rules.happen(now, Event::Leaves { client, is_sound: true });
                }
            }
        }
    }
}
