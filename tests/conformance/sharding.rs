//! Checks sharding: the load on the hottest shard, the data that moves when a shard is added, and which ranges split or
//! move.

use std::collections::BTreeMap;

use models::component::database::shards::ranges::balance::{Load, migration};
use models::component::database::shards::ranges::{Balance, Split};
use models::component::database::shards::{Data, Due, Modulo, Move, Ranges, Settings, Shards, Slots, slots};
use serde::Deserialize;
use serde_json::Value;
use sim_core::{Bytes, Keys, RequestRng, Time};

use crate::case_result::Case;
use crate::database_replication;
use crate::json_cases::{parameters, parameters_except, read};
use crate::nginx_and_haproxy_balancing::each;

/// Compares key slots with those computed by a real Redis server.
pub(crate) fn redis_keyslots(file: &str) -> Vec<Case> {
    #[derive(Deserialize)]
    struct File {
        keys: Vec<Key>,
    }
    #[derive(Deserialize)]
    struct Key {
        key: String,
        slot: u16,
    }
    let file: File = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let run = |Key { key, slot }: &Key| same("slot", slots::slot(key.as_bytes()), *slot);
    file.keys.iter().map(|case| Case::new(format!("{:?}", case.key), || run(case))).collect()
}

#[derive(Deserialize)]
struct Entry {
    id: String,
    kind: String,
    input: Value,
    expected: Value,
}

pub(crate) fn sharding(file: &str) -> Vec<Case> {
    let name = |entry: &Entry| format!("{} {}", entry.id, entry.kind);
    let run = |kind: &str, input: &Value, expected: &Value| match kind {
        "hot-shard" => hot_shard(&parameters_except(input, &["key_names"])?, &read(expected)?),
        "modulo-resharding" => resharding(&parameters(input)?, &read(expected)?),
        "mongodb-balancer" => by_size(&parameters_except(input, &["model"])?, &read(expected)?),
        "mongodb-balancer-chunks" => by_count(&parameters(input)?, &read(expected)?),
        "hbase-split" => split(&parameters(input)?, &read(expected)?),
        "range-growth" => growth(&parameters_except(input, &["rule"])?, &read(expected)?),
        "two-phase-commit" => database_replication::two_phase_commit(input, expected),
        "placement" => placement(&parameters(input)?, &read(expected)?),
        _ => Err(format!("no case of kind {kind:?}")),
    };
    each(file, name, |Entry { kind, input, expected, .. }| run(kind, input, expected))
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, found: T, expected: T) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(format!("{what}: {found:?} instead of {expected:?}")) }
}

fn near(what: &str, found: f64, expected: f64, tolerance: f64) -> Result<(), String> {
    if (found - expected).abs() <= tolerance { Ok(()) } else { Err(format!("{what}: {found} instead of {expected}")) }
}

const MIB: u64 = 1 << 20;

/// A data set with `per_mib` records per mebibyte.
fn data(records: u64, per_mib: u64) -> Data {
    Data { records, record_size: Bytes::new(MIB / per_mib), regions: 1, draws: RequestRng::new(1) }
}

fn ranges(shards: u16, split: Split, balance: Balance) -> Ranges {
    let max_size = Bytes::new(u64::MAX);
    Ranges { shards, empty: 0, hashed: false, max_size, split, load_qps_threshold: None, balance }
}

fn built(settings: impl Settings, data: &Data) -> Result<Shards, String> {
    settings.validate()?;
    Ok(settings.build(data))
}

/// Completes the next migration immediately, and returns it.
fn migrate(shards: &mut Shards) -> Option<Move> {
    let Some(Due::Move(transfer)) = shards.due(Time::ZERO) else { return None };
    shards.moved(transfer);
    shards.check();
    Some(transfer)
}

#[derive(Deserialize)]
struct Popular {
    keys: u64,
    zipf_exponent: f64,
    shards: u16,
}

#[derive(Deserialize)]
struct Shares {
    top_key_share: f64,
    largest_share_by_rank_ranges: f64,
    largest_share_by_rank_modulo: f64,
    largest_share_by_redis_slot_ranges: f64,
    hottest_redis_shard: usize,
}

fn hot_shard(input: &Popular, expected: &Shares) -> Result<(), String> {
    let &Popular { keys, zipf_exponent: exponent, shards } = input;
    let weights: Vec<f64> = (1..=keys).map(|rank| libm::pow(rank as f64, -exponent)).collect();
    let total: f64 = weights.iter().sum();
    let hottest = |on: Shards| {
        let mut shares = vec![0.0; shards.into()];
        (1..=keys).zip(&weights).for_each(|(key, weight)| shares[usize::from(on.of(key, 0))] += weight / total);
        shares.into_iter().enumerate().max_by(|left, right| left.1.total_cmp(&right.1)).expect("there are shards")
    };
    let data = data(keys, 1);
    let (_, share) = hottest(built(ranges(shards, Split::ConstantSize, Balance::Off), &data)?);
    near("ranges", share, expected.largest_share_by_rank_ranges, 1e-9)?;
    let (_, share) = hottest(built(Modulo { shards, empty: 0, hashed: false }, &data)?);
    near("modulo", share, expected.largest_share_by_rank_modulo, 1e-9)?;
    let (shard, share) = hottest(built(Slots { shards, empty: 0 }, &data)?);
    near("slots", share, expected.largest_share_by_redis_slot_ranges, 1e-9)?;
    same("hottest shard", shard, expected.hottest_redis_shard)?;

    const SAMPLES: u32 = 1_000_000;
    let sampler = Keys::Zipf { keys, exponent }.sampler();
    let mut rng = RequestRng::new(keys);
    let top = (0..SAMPLES).filter(|_| sampler.draw(&mut rng, &mut 0) == 1).count() as f64 / f64::from(SAMPLES);
    let share = expected.top_key_share;
    near("top key", top, share, 3.5 * (share * (1.0 - share) / f64::from(SAMPLES)).sqrt())
}

#[derive(Deserialize)]
struct Resharding {
    shards_before: u16,
    shards_after: u16,
}

#[derive(Deserialize)]
struct Moved {
    keys_moved: f64,
    least_possible: f64,
}

fn resharding(input: &Resharding, expected: &Moved) -> Result<(), String> {
    let &Resharding { shards_before: before, shards_after: after } = input;
    let keys = u64::from(before) * u64::from(after);
    let settings = Modulo { shards: before.max(after), empty: after.saturating_sub(before), hashed: false };
    let mut shards = built(settings, &data(keys, 1))?;
    let homes = shards.clone();
    let held = shards.held();
    (before..after).for_each(|shard| shards.set_draining(shard, false));
    (after..before).for_each(|shard| shards.set_draining(shard, true));
    let copied: u64 = std::iter::from_fn(|| migrate(&mut shards)).map(|transfer| transfer.records).sum();
    let moved = (1..=keys).filter(|key| shards.of(*key, 0) != homes.of(*key, 0)).count() as u64;
    same("copied", copied, moved)?;
    near("keys moved", moved as f64 / keys as f64, expected.keys_moved, 1e-9)?;
    // The minimum number of records that had to move is the sum of each shard's net decrease.
    let less = held.iter().zip(shards.held()).map(|(before, after)| before.records.saturating_sub(after.records));
    near("least possible", less.sum::<u64>() as f64 / keys as f64, expected.least_possible, 1e-9)
}

#[derive(Deserialize)]
struct Sizes {
    shard_mib: Vec<u64>,
    range_size_mib: u64,
}

#[derive(Deserialize)]
struct Balanced {
    first_migration: Option<(u16, u16)>,
    migrations: usize,
    final_mib: Vec<u64>,
}

/// Builds shards from ranges, each given as a record count and a shard.
fn lay_out(settings: Ranges, ranges: impl IntoIterator<Item = (u64, u16)>) -> Result<Shards, String> {
    settings.validate()?;
    let mut records = 0;
    let start = |(has, shard)| {
        records += has;
        (records - has, shard)
    };
    let starts = ranges.into_iter().filter(|(has, _)| *has > 0).map(start).collect();
    Ok(settings.with(&data(records, 1), starts))
}

fn by_size(input: &Sizes, expected: &Balanced) -> Result<(), String> {
    let range_size = Bytes::new(input.range_size_mib * MIB);
    let settings = ranges(input.shard_mib.len() as u16, Split::Never, Balance::BySize { range_size });
    let mut shards = lay_out(settings, input.shard_mib.iter().copied().zip(0..))?;
    let migrations: Vec<Move> = std::iter::from_fn(|| migrate(&mut shards)).collect();
    same("first migration", migrations.first().map(|first| (first.from, first.to)), expected.first_migration)?;
    same("migrations", migrations.len(), expected.migrations)?;
    same("sizes", &shards.held().iter().map(|held| held.records).collect(), &expected.final_mib)
}

#[derive(Deserialize)]
struct Chunks {
    chunks: Vec<u64>,
    draining: Vec<u16>,
    busy_with_another_migration: Vec<u16>,
}

#[derive(Deserialize)]
struct Round {
    migrations: Vec<BTreeMap<String, u16>>,
}

fn by_count(input: &Chunks, expected: &Round) -> Result<(), String> {
    let load = |(&amount, shard): (&u64, u16)| Load {
        amount,
        is_empty: amount == 0,
        drains: input.draining.contains(&shard),
        is_busy: input.busy_with_another_migration.contains(&shard),
    };
    let mut loads: Vec<Load> = input.chunks.iter().zip(0..).map(load).collect();
    let migrations = std::iter::from_fn(|| {
        let (from, to) = migration(&loads, 1)?;
        [from, to].iter().for_each(|shard| loads[usize::from(*shard)].is_busy = true);
        Some(BTreeMap::from([("from".to_owned(), from), ("to".to_owned(), to)]))
    });
    same("migrations", &migrations.collect(), &expected.migrations)
}

#[derive(Deserialize)]
struct Region {
    regions_of_the_table_on_this_server: u64,
    flush_mib: u64,
    max_file_mib: u64,
}

#[derive(Deserialize)]
struct Above {
    splits_above_mib_increasing_policy: u64,
    splits_above_mib_stepping_policy: u64,
}

fn split(input: &Region, expected: &Above) -> Result<(), String> {
    let flush_size = Bytes::new(input.flush_mib * MIB);
    let increasing = (Split::IncreasingToUpperBound { flush_size }, expected.splits_above_mib_increasing_policy);
    let stepping = (Split::Stepping { flush_size }, expected.splits_above_mib_stepping_policy);
    for (split, limit) in [increasing, stepping] {
        let settings = Ranges { max_size: Bytes::new(input.max_file_mib * MIB), ..ranges(1, split, Balance::Off) };
        let threshold = split.threshold(settings.max_size, input.regions_of_the_table_on_this_server);
        same(&format!("the threshold of {split:?}"), threshold, Some(Bytes::new(limit * MIB)))?;
        // Skip the split check if the case has no ranges on this server, because there would be no range to split.
        if input.regions_of_the_table_on_this_server == 0 {
            continue;
        }
        for (size, splits) in [(limit, false), (limit + 1, true)] {
            let others = (1..input.regions_of_the_table_on_this_server).map(|_| (1, 0));
            let due = lay_out(settings, [(size, 0)].into_iter().chain(others))?.due(Time::ZERO);
            same(&format!("{split:?} at {size} MiB"), due.is_some(), splits)?;
        }
    }
    Ok(())
}

#[derive(Deserialize)]
struct Growing {
    split_above_mib: u64,
    written_mib: u64,
    keys: String,
}

#[derive(Deserialize)]
struct Grown {
    ranges: usize,
    last_range_takes_all_writes: bool,
    mean_fill: f64,
}

fn growth(input: &Growing, expected: &Grown) -> Result<(), String> {
    let (hashed, per_mib) = match input.keys.as_str() {
        "ascending" => (false, 1),
        // Use 16 records per MiB, because smaller records spread more evenly across ranges.
        "random" => (true, 16),
        other => return Err(format!("no order of keys: {other:?}")),
    };
    let max_size = Bytes::new(input.split_above_mib * MIB);
    let settings = Ranges { hashed, max_size, ..ranges(1, Split::ConstantSize, Balance::Off) };
    let mut shards = built(settings, &data(0, per_mib))?;
    let written = input.written_mib * per_mib;
    for key in 1..=written {
        shards.wrote(key);
        while key % per_mib == 0 && shards.due(Time::ZERO).is_some() {}
    }
    shards.check();
    let sizes = |shards: &Shards| shards.ranges().map(|range| range.records).collect::<Vec<_>>();
    let before = sizes(&shards);
    same("ranges", before.len(), expected.ranges)?;
    let mean = before.iter().sum::<u64>() as f64 / per_mib as f64 / before.len() as f64;
    near("mean fill", mean / input.split_above_mib as f64, expected.mean_fill, 1e-6)?;
    shards.wrote(written + written / 10);
    let grown = before.iter().zip(sizes(&shards)).filter(|(before, after)| *before < after).count();
    same("only the last range grows", grown == 1, expected.last_range_takes_all_writes)
}

#[derive(Deserialize)]
struct Placement {
    replicas_in: Vec<String>,
    round_trip_ms: BTreeMap<String, f64>,
    within_a_region_ms: f64,
    client_shares: BTreeMap<String, f64>,
}

#[derive(Deserialize)]
struct Placed {
    leader_in: BTreeMap<String, Led>,
    best_leader: String,
    survives_loss_of_any_region: bool,
    nearest_replica_read_ms: f64,
}

#[derive(Deserialize)]
struct Led {
    commit_ms: f64,
    mean_write_ms: f64,
    mean_leader_read_ms: f64,
}

/// Compares the client latencies of a database replicated in three regions, for each location of the leader.
fn placement(input: &Placement, expected: &Placed) -> Result<(), String> {
    let mut best: Option<(f64, &String)> = None;
    for leader in &input.replicas_in {
        let wanted = expected.leader_in.get(leader).ok_or("no such leader")?;
        let (write, read, own) = latencies(input, leader, "Leader", "")?;
        near("write", write, wanted.mean_write_ms, 1e-3)?;
        near("read from the leader", read, wanted.mean_leader_read_ms, 1e-3)?;
        near("commit", own - input.within_a_region_ms, wanted.commit_ms, 1e-3)?;
        best = best.into_iter().chain([(write, leader)]).min_by(|left, right| left.0.total_cmp(&right.0));
    }
    same("best leader", best.map(|(_, leader)| leader), Some(&expected.best_leader))?;
    let (_, nearest, _) = latencies(input, &input.replicas_in[0], "Any", "")?;
    near("read from the nearest", nearest, expected.nearest_replica_read_ms, 1e-3)?;
    let mut survives = true;
    for lost in &input.replicas_in {
        let loss =
            format!(r#"faults: [(what: LoseNodes, target: (region: "{lost}"), when: At("0s"), lasts: "1min")],"#);
        survives &= latencies(input, &input.replicas_in[0], "Leader", &loss).is_ok();
    }
    same("survives", survives, expected.survives_loss_of_any_region)
}

/// Returns three mean latencies in ms: of all writes, of all reads, and of writes from the leader's region. Fails if
/// the clients of any region are not served.
fn latencies(input: &Placement, leader: &str, reads: &str, faults: &str) -> Result<(f64, f64, f64), String> {
    // Put the leader's region first, because the first replica becomes the leader.
    let mut replicas: Vec<&String> = input.replicas_in.iter().collect();
    replicas.sort_by_key(|region| *region != leader);
    let groups: String = replicas.iter().map(|region| format!("(region: {region:?}, replicas: 1), ")).collect();
    let mut regions: Vec<&String> = input.client_shares.keys().chain(&input.replicas_in).collect();
    regions.sort();
    regions.dedup();
    let regions: String = regions.iter().map(|region| format!("{region:?}: (zones: 1), ")).collect();
    let one_way = |ms: f64| format!("{}us", (ms * 500.0).round());
    let wan = input.round_trip_ms.iter().filter_map(|(pair, ms)| {
        let (left, right) = pair.split_once('/')?;
        Some(format!("(between: ({left:?}, {right:?}), latency: {:?}), ", one_way(*ms)))
    });
    let workloads = input.client_shares.keys().map(|from| {
        let workload = |to: &str| {
            format!("\"{from} {to}\": (from: {from:?}, to: \"data/{to}\", rate: \"1/s\", arrivals: Deterministic()), ")
        };
        workload("read") + &workload("write")
    });
    let near = one_way(input.within_a_region_ms);
    let scenario = format!(
        r#"Scenario(
            name: "placement", duration: "60s", warm_up: "45s", regions: {{ {regions} }},
            network: (same_node: "{near}", same_zone: "{near}", same_region: "{near}", jitter: "0%", loss: "0%", wan: [{wan}]),
            components: {{ "rows": Database(replication: Leader(synchronous: Majority, reads: {reads})) }},
            services: {{ "data": (
                groups: [{groups}], workers: None, balancer: Geographic(),
                endpoints: {{ "read": [Use(of: "rows")], "write": [Use(of: "rows", to: "write")] }},
            ) }},
            workloads: {{ {workloads} }}, {faults}
        )"#,
        wan = wan.collect::<String>(),
        workloads = workloads.collect::<String>(),
    );
    let results = crate::steady_state_experiment::results(&scenario)?;
    let latency = |from: &str, to: &str| {
        let metric = |name: &str| results.figure("workload", &format!("{from} {to}"), name).map(|metric| metric.value);
        match metric("ok_share") {
            Some(share) if share > 99.0 => metric("latency.mean").ok_or_else(|| "no mean".to_owned()),
            _ => Err(format!("{from} cannot {to}")),
        }
    };
    let mean = |to: &str| {
        input.client_shares.iter().map(|(from, share)| Ok(share * latency(from, to)?)).sum::<Result<f64, String>>()
    };
    Ok((mean("write")?, mean("read")?, latency(leader, "write").unwrap_or(f64::NAN)))
}
