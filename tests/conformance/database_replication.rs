//! Compares leader-based replication, quorum replication and cross-shard transactions with real database servers and
//! closed-form results.

use models::component::database::CopyId;
use models::component::database::leaderless::{LeaderlessState, LinkDelays};
use models::component::database::log_replication::{Commit, LogReplicationSettings, ShardReplicas, State, Synchronous};
use models::component::database::merge::Conflicts;
use models::component::database::rows::{Lock, Owner, Rows};
use serde::Deserialize;
use serde_json::{Value, json};
use sim_core::stats::redundancy::down;
use sim_core::{Draw, RequestRng, SimDuration, Time};

use crate::json_cases::{expect, parameters, parameters_except};

const MS: SimDuration = SimDuration::from_millis(1);

/// A commit that has not returned within this time counts as blocked.
const COMMIT_TIMEOUT: SimDuration = SimDuration::from_secs(10);

/// A slowdown factor so large that a replica never applies its log.
const NEVER: f64 = 1e12;

/// Converts a PostgreSQL `synchronous_commit` level to the model's. The model does not distinguish written from flushed
/// data.
fn level(name: &str) -> Result<Commit, String> {
    match name {
        "off" => Ok(Commit::Off),
        "local" => Ok(Commit::Local),
        "remote_write" | "on" => Ok(Commit::Received),
        "remote_apply" => Ok(Commit::Applied),
        _ => Err(format!("no level of synchronous_commit: {name:?}")),
    }
}

/// Builds a primary whose standbys are listed in `names`, a value of PostgreSQL's `synchronous_standby_names`. If
/// `names` is empty, there is one standby, named `s`.
fn primary(names: &str, commit: &str, apply: SimDuration) -> Result<(ShardReplicas, Vec<char>), String> {
    let standbys: Vec<char> =
        names.split('(').next_back().unwrap_or_default().chars().filter(|name| "sr".contains(*name)).collect();
    let count = |rule: &str| names.strip_prefix(rule).and_then(|rest| rest.trim().split(' ').next()?.parse().ok());
    let synchronous = match (count("FIRST "), count("ANY ")) {
        _ if names.is_empty() => Synchronous::Nobody,
        (Some(first), _) => Synchronous::First(first),
        (_, Some(any)) => Synchronous::Any(any),
        _ => Synchronous::First(1),
    };
    let standbys = if standbys.is_empty() { vec!['s'] } else { standbys };
    let mut replicas =
        ShardReplicas::new(LogReplicationSettings { commit: level(commit)?, synchronous, patience: None, apply });
    replicas.add(Time::ZERO);
    for (near, _) in standbys.iter().enumerate() {
        let id = replicas.add(Time::ZERO);
        replicas.place(id, SimDuration::from_micros(100) * (near as u64 + 1), 1.0);
    }
    Ok((replicas, standbys))
}

/// Commits one write and returns its latency, or `None` if it does not return within `COMMIT_TIMEOUT`.
fn commits(replicas: &mut ShardReplicas, now: Time) -> Option<SimDuration> {
    if replicas.write(now, 1, 1) {
        return Some(SimDuration::ZERO);
    }
    let mut at = now;
    while let Some(next) = replicas.next(at).filter(|next| *next <= now + COMMIT_TIMEOUT) {
        at = next;
        if replicas.committed(at).is_some() {
            return Some(at.since(now));
        }
    }
    None
}

pub(crate) fn postgresql_commit(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        synchronous_standby_names: String,
        condition: String,
    }
    let Input { synchronous_standby_names: names, condition } = parameters(input)?;
    let mut found = serde_json::Map::new();
    for name in ["off", "local", "remote_write", "on", "remote_apply"] {
        let (mut replicas, standbys) = primary(&names, name, MS)?;
        let (affected, what) = condition.split_once(": ").unwrap_or(("", "all well"));
        for (standby, id) in standbys.iter().zip(1..) {
            if affected != "both" && affected != standby.to_string() {
                continue;
            }
            match what {
                "replay paused" => replicas.place(CopyId(id), SimDuration::from_micros(100) * u64::from(id), NEVER),
                "receiver stopped" | "receivers stopped" => {
                    _ = replicas.set_state(Time::ZERO, CopyId(id), State::Frozen)
                }
                "shut down" => _ = replicas.set_state(Time::ZERO, CopyId(id), State::Down),
                _ => return Err(format!("no condition {condition:?}")),
            }
        }
        let returns = commits(&mut replicas, Time::ZERO + MS).is_some();
        found.insert(name.to_owned(), json!(if returns { "returns" } else { "waits" }));
    }
    expect(expected, "commit", found)
}

pub(crate) fn postgresql_read_your_writes(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        synchronous_standby_names: String,
        synchronous_commit: String,
        standby_applies_after_ms: u64,
    }
    let Input { synchronous_standby_names: names, synchronous_commit, standby_applies_after_ms: after } =
        parameters(input)?;
    let (mut replicas, _) = primary(&names, &synchronous_commit, MS * after)?;
    let took = commits(&mut replicas, Time::ZERO).ok_or("the commit does not return")?;
    let is_seen = !replicas.is_stale(Time::ZERO + took, CopyId(1), 1);
    match expected["seen_on_s_at_once"].as_str() {
        Some("always") if !is_seen => return Err("it is not seen".to_owned()),
        Some("never") if is_seen => return Err("it is seen".to_owned()),
        _ => {}
    }
    // Allow a difference of 30 ms. The recorded time includes the cost of the commit itself, which depends on the
    // machine. Only the wait for the standby is compared.
    let median = expected["commit_ms_median"].as_f64().unwrap_or_default();
    let waited = took.as_secs_f64() * 1e3;
    if (median - waited).abs() > 30.0 { Err(format!("{waited} ms instead of {median}")) } else { Ok(()) }
}

/// Writes fifty rows, stops the primary and promotes the standby `s`.
pub(crate) fn postgresql_failover(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        synchronous_standby_names: String,
        synchronous_commit: String,
        condition: String,
    }
    let Input { synchronous_standby_names: names, synchronous_commit, condition } =
        parameters_except(input, &["then"])?;
    expect(input, "then", "the primary is gone for good, s is promoted")?;
    let (mut replicas, _) = primary(&names, &synchronous_commit, SimDuration::ZERO)?;
    if condition.starts_with("s receives nothing") {
        replicas.set_state(Time::ZERO, CopyId(1), State::Cut);
    }
    let mut now = Time::ZERO;
    let mut acknowledged = 0;
    for _ in 0..50 {
        now = now + MS * 10;
        let Some(took) = commits(&mut replicas, now) else { break };
        now = now + took;
        acknowledged += 1;
    }
    let mut lost = replicas.set_state(now, CopyId(0), State::Down);
    lost += replicas.promote(now + COMMIT_TIMEOUT, CopyId(1)).lost;
    expect(expected, "acknowledged", acknowledged)?;
    expect(expected, "found_on_s", acknowledged - lost)
}

/// Fails unless `count` of `trials` is within 3.5 standard errors of the probability `wanted`.
fn is_share(what: &str, count: u32, trials: u32, wanted: f64) -> Result<(), String> {
    let found = f64::from(count) / f64::from(trials);
    let error = (wanted * (1.0 - wanted) / f64::from(trials)).sqrt();
    if (found - wanted).abs() <= 3.5 * error + 1e-9 {
        Ok(())
    } else {
        Err(format!("{what}: {found} instead of {wanted}"))
    }
}

const TRIALS: u32 = 100_000;
const HERE: LinkDelays = Some((SimDuration::ZERO, SimDuration::ZERO));
const LAST: Conflicts = Conflicts::LastWriterWins { clock_error: SimDuration::ZERO };

/// Chooses `count` of `total` items at random.
fn random_subset(rng: &mut RequestRng, count: usize, total: usize) -> Vec<bool> {
    let mut chosen = vec![false; total];
    let mut left = count;
    for (at, is_chosen) in chosen.iter_mut().enumerate() {
        *is_chosen = rng.below(total - at) < left;
        left -= usize::from(*is_chosen);
    }
    chosen
}

#[derive(Deserialize)]
struct Quorums {
    replicas: usize,
    write_quorum: usize,
    read_quorum: usize,
}

/// Checks stale reads when only the write quorum has each write, and a read goes to a random read quorum.
pub(crate) fn quorum_overlap(input: &Value, expected: &Value) -> Result<(), String> {
    let Quorums { replicas, write_quorum, read_quorum } = parameters_except(input, &["model"])?;
    let mut rng = RequestRng::new(replicas as u64);
    let depth = 5;
    let mut missed = vec![0; depth + 1];
    for _ in 0..TRIALS {
        let mut state = LeaderlessState::new(LAST);
        for write in 0..depth as u64 {
            let has = random_subset(&mut rng, write_quorum, replicas);
            let late = Some((SimDuration::from_secs(3600), SimDuration::ZERO));
            let ways: Vec<LinkDelays> = has.iter().map(|has| if *has { HERE } else { late }).collect();
            let at = has.iter().position(|has| *has).ok_or("no copy writes")?;
            state.write((Time::ZERO + MS * write, write as i64), 1, at, &ways, |_| true, write_quorum);
        }
        let asked = random_subset(&mut rng, read_quorum, replicas);
        let read = state.read(Time::ZERO + MS * 10, 1, &vec![HERE; replicas], |replica| asked[replica], read_quorum);
        missed[read.ok_or("no replica responds")?.1] += 1;
    }
    let at_least = |count: usize| missed[count..].iter().sum();
    is_share("last write", at_least(1), TRIALS, expected["read_misses_last_write"].as_f64().ok_or("no share")?)?;
    let last = expected["read_misses_last_k_writes"].as_object().into_iter().flatten();
    last.into_iter().try_for_each(|(count, wanted)| {
        let count = count.parse().map_err(|_| format!("no number: {count:?}"))?;
        is_share(&format!("last {count}"), at_least(count), TRIALS, wanted.as_f64().ok_or("no share")?)
    })
}

/// Checks the probability of a stale read at various times after a quorum acknowledges a write, when replicas receive
/// it after exponential delays.
pub(crate) fn staleness_after_commit(input: &Value, expected: &Value) -> Result<(), String> {
    let Quorums { replicas, write_quorum, read_quorum } = parameters_except(input, &["copy_delay", "other_delays"])?;
    expect(input, "other_delays", 0)?;
    let mean = input["copy_delay"]
        .as_str()
        .and_then(|delay| delay.split("mean ").nth(1)?.split(' ').next()?.parse::<u64>().ok());
    let mean = MS * mean.ok_or("no mean delay")?;
    let mut rng = RequestRng::new(replicas as u64);
    for (after, wanted) in expected["stale_probability_at_ms"].as_object().ok_or("no shares")? {
        let after = MS * after.parse::<u64>().map_err(|_| format!("no time: {after:?}"))?;
        let mut stale = 0;
        for _ in 0..TRIALS {
            // Draw a network delay for each replica. The write's coordinator is not a replica, so it gets its own entry
            // at the end.
            let delay = |rng: &mut RequestRng| mean.scale(-libm::log(1.0 - rng.unit()));
            let mut ways: Vec<LinkDelays> = (0..replicas).map(|_| Some((delay(&mut rng), SimDuration::ZERO))).collect();
            ways.push(HERE);
            let mut state = LeaderlessState::new(LAST);
            let written = state.write((Time::ZERO, 0), 1, replicas, &ways, |replica| replica < replicas, write_quorum);
            let asked = random_subset(&mut rng, read_quorum, replicas);
            let at = written.at.ok_or("it is not written")? + after;
            let read =
                state.read(at, 1, &vec![HERE; replicas], |replica| replica < replicas && asked[replica], read_quorum);
            stale += u32::from(read.ok_or("no replica responds")?.1 > 0);
        }
        is_share(&format!("after {after}"), stale, TRIALS, wanted.as_f64().ok_or("no share")?)?;
    }
    Ok(())
}

/// A delay distribution fitted by Bailis et al. It is a mixture of a Pareto distribution, which has most of the weight,
/// and an exponential one.
#[derive(Deserialize)]
struct Delay {
    pareto_share: f64,
    pareto_min_ms: f64,
    pareto_shape: f64,
    else_exponential_rate_per_ms: f64,
}

impl Delay {
    fn draw(&self, rng: &mut RequestRng) -> SimDuration {
        let is_pareto = rng.chance(self.pareto_share);
        let left = 1.0 - rng.unit();
        let ms = match is_pareto {
            true => self.pareto_min_ms * libm::pow(left, -1.0 / self.pareto_shape),
            false => -libm::log(left) / self.else_exponential_rate_per_ms,
        };
        SimDuration::from_secs_f64(ms / 1e3)
    }
}

/// Checks staleness when writes and reads go to all replicas, with delays fitted to production measurements.
pub(crate) fn staleness_real_delays(input: &Value, expected: &Value) -> Result<(), String> {
    let Quorums { replicas, write_quorum, read_quorum } = parameters_except(input, &["write", "ack_request_response"])?;
    let write: Delay = parameters(&input["write"])?;
    let other: Delay = parameters(&input["ack_request_response"])?;
    let mut rng = RequestRng::new(1);
    let mut consistent = |after: SimDuration| {
        let mut count = 0;
        for _ in 0..4 * TRIALS {
            let mut ways = |outbound: &Delay| -> Vec<LinkDelays> {
                let mut ways: Vec<LinkDelays> =
                    (0..replicas).map(|_| Some((outbound.draw(&mut rng), other.draw(&mut rng)))).collect();
                ways.push(HERE);
                ways
            };
            let mut state = LeaderlessState::new(LAST);
            let there = ways(&write);
            let back = ways(&other);
            let written = state.write((Time::ZERO, 0), 1, replicas, &there, |replica| replica < replicas, write_quorum);
            let read =
                written.at.and_then(|at| state.read(at + after, 1, &back, |replica| replica < replicas, read_quorum));
            count += u32::from(read.is_some_and(|(_, missed)| missed == 0));
        }
        f64::from(count) / f64::from(4 * TRIALS)
    };
    let number = |key: &str| expected[key].as_f64().ok_or_else(|| format!("no {key}"));
    let found = consistent(SimDuration::ZERO);
    let wanted = number("consistent_at_commit")?;
    // Double the variance in the tolerance, because the expected value also comes from a simulation with the same
    // number of trials.
    let error = 3.5 * (2.0 * wanted * (1.0 - wanted) / f64::from(4 * TRIALS)).sqrt();
    if (found - wanted).abs() > error.max(0.001) {
        return Err(format!("consistent at commit: {found} instead of {wanted}"));
    }
    let until = number("ms_until_99.9%_consistent")?;
    let after = |share: f64| SimDuration::from_secs_f64(until * share / 1e3);
    if until > 0.0 && (consistent(after(0.85)) > 0.999 || consistent(after(1.15)) < 0.999) {
        return Err(format!("99.9 % are not consistent after {until} ms"));
    }
    Ok(())
}

pub(crate) fn sloppy_quorum(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        home_replicas: usize,
        write_quorum: usize,
        nodes: usize,
        each_up: f64,
    }
    let Input { home_replicas, write_quorum, nodes, each_up } = parameters(input)?;
    for (key, all) in [("strict_write_succeeds", home_replicas), ("sloppy_write_succeeds", nodes)] {
        let found = 1.0 - down(&vec![1.0 - each_up; all], all - write_quorum);
        let wanted = expected[key].as_f64();
        if wanted.is_some_and(|wanted| (found - wanted).abs() > 1e-9) {
            return Err(format!("{key}: {found} instead of {wanted:?}"));
        }
    }
    Ok(())
}

/// Checks two-phase commit with a transfer from account `b` to account `a`, during which the coordinator or the
/// participants crash.
pub(crate) fn two_phase_commit(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        transfer_from_b_to_a: i64,
        coordinator_dies: String,
        participant_killed_and_restarted: String,
    }
    const ID: u64 = 1;
    let Input { transfer_from_b_to_a: amount, coordinator_dies, participant_killed_and_restarted: killed } =
        parameters(input)?;
    let points = [
        "before the first prepare",
        "after a has prepared",
        "after both have prepared, before the decision is logged",
        "after the decision is logged, before anyone is told",
        "after a is told, before b is",
        "never",
    ];
    let dies = points.iter().position(|point| *point == coordinator_dies).ok_or("it dies at no known point")?;
    let (killed, is_early) = match killed.split_once(" before ") {
        Some((killed, "its prepare" | "their prepare" | "their prepares")) => (killed, true),
        _ => (killed.as_str(), false),
    };
    let killed: &[u16] = match killed {
        "none" => &[],
        "a" => &[0],
        "b" => &[1],
        "both" => &[0, 1],
        other => return Err(format!("unknown participant failure {other:?}")),
    };
    let mut rows = Rows::default();
    let mut value = [100, 100];
    let keys = [10, 20];
    rows.begin(ID);
    (0..2).for_each(|shard| _ = rows.lock(Owner::Transaction(ID, 0), shard, keys[usize::from(shard)]));
    if is_early {
        killed.iter().for_each(|shard| _ = rows.restart(*shard));
    }
    // Account `b` (shard 1) holds 100, so it refuses to prepare a larger transfer.
    let mut agree = true;
    for shard in 0..2 {
        if dies > usize::from(shard) {
            let refuses = shard == 1 && amount > 100;
            if refuses {
                rows.restart(shard);
            }
            agree &= !refuses && rows.prepare(ID, shard);
        }
    }
    if agree && dies > 2 {
        rows.commit(ID);
    }
    let deliver_decision = |rows: &mut Rows, value: &mut [i64; 2], shard: u16| {
        if rows.is_committed(ID) && rows.shards(ID).contains(&shard) {
            value[usize::from(shard)] += if shard == 0 { amount } else { -amount };
        }
        rows.notify(ID, shard);
    };
    let is_committed = rows.is_committed(ID);
    if dies > 3 {
        deliver_decision(&mut rows, &mut value, 0);
    }
    if dies > 4 {
        deliver_decision(&mut rows, &mut value, 1);
    } else {
        // Participants that have not prepared abort when the coordinator dies.
        (0..2).for_each(|shard| _ = rows.forget(ID, shard));
    }
    if !is_early {
        killed.iter().for_each(|shard| _ = rows.restart(*shard));
    }
    let of = |found: [Value; 2]| json!({"a": found[0], "b": found[1]});
    let writer = |shard: u16| {
        let lock = rows.clone().lock(Owner::Write(9), shard, keys[usize::from(shard)]);
        json!(if lock == Lock::Got { "ok" } else { "waits" })
    };
    let until = &expected["until_the_coordinator_is_back"];
    expect(until, "value", of(value.map(Value::from)))?;
    expect(until, "in_doubt", of([0, 1].map(|shard| json!(rows.in_doubt(shard)))))?;
    expect(until, "another_writer", of([writer(0), writer(1)]))?;
    for shard in rows.shards(ID) {
        deliver_decision(&mut rows, &mut value, shard);
    }
    expect(&expected["after_recovery"], "value", of(value.map(Value::from)))?;
    expect(&expected["after_recovery"], "outcome", if is_committed { "committed" } else { "aborted" })
}
