//! Compares cache eviction with libCacheSim and formulas, and request coalescing and stale responses with Varnish and
//! nginx.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use flate2::read::GzDecoder;
use models::component::cache::{Cache, Entries, EntryId, Evict, Found, IncomingEntry, List, Store};
use serde::Deserialize;
use serde_json::json;
use sim_core::{Draw, Keys, Rng, Seed, SimDuration, Time};

use crate::case_files;
use crate::case_result::Case;
use crate::control_variates::Estimate;
use crate::csv_table::Row;

/// Parses cache settings with the field names of a scenario file.
pub(crate) fn cache(settings: serde_json::Value) -> Cache {
    crate::json_cases::convert(settings).expect("the settings are those of a cache")
}

/// Reads and decompresses the cache trace `name`. Returns `None` if the file is missing.
fn recording(folder: &Path, name: &str) -> Option<Result<String, String>> {
    let packed = std::fs::read(case_files::find(&folder.join("cache-traces"), "cache-traces", name)?).ok()?;
    let mut text = String::new();
    Some(GzDecoder::new(&packed[..]).read_to_string(&mut text).map(|_| text).map_err(|error| error.to_string()))
}

/// Checks the expected values of a row against a request trace.
type Holds = fn(&Row, &[(u64, u64)]) -> Result<(), String>;

/// Runs one case per CSV row, by passing `run` the keys and sizes of a request trace. `file_name` selects the row's
/// trace.
fn recorded(
    file: &str,
    folder: &Path,
    columns: &[&str],
    file_name: fn(&Row) -> Result<String, String>,
    run: Holds,
) -> Vec<Case> {
    let rows = match Row::all(file) {
        Ok(rows) => rows,
        Err(error) => return Case::unreadable(error),
    };
    let mut recordings = BTreeMap::new();
    let case = |row: &Row| {
        let name = columns.iter().map(|column| row.label(column)).collect::<Vec<_>>().join(" ");
        let file_name = match file_name(row) {
            Ok(file_name) => file_name,
            Err(error) => return Case::new(name, || Err(error)),
        };
        let read = || recording(folder, &file_name).map(|text| text.and_then(|text| requests(&text)));
        match recordings.entry(file_name.clone()).or_insert_with(read) {
            None => case_files::missing(name, &file_name),
            Some(requests) => Case::new(name, || row.run(|row| run(row, requests.as_ref().map_err(Clone::clone)?))),
        }
    };
    rows.iter().map(case).collect()
}

/// Parses a trace into keys and sizes. Keys are numbered from 1 in order of first use, as in libCacheSim. The default
/// size is 1.
fn requests(text: &str) -> Result<Vec<(u64, u64)>, String> {
    let mut numbers = BTreeMap::new();
    let lines = text.lines().filter(|line| line.starts_with(|first: char| first.is_ascii_digit()));
    let request = |line| {
        let (key, size) = str::split_once(line, ',').unwrap_or((line, "1"));
        let next = numbers.len() as u64 + 1;
        let size = size.trim().parse().map_err(|_| format!("{size:?} is not a size"))?;
        Ok((*numbers.entry(key.to_owned()).or_insert(next), size))
    };
    lines.map(request).collect()
}

fn trace(row: &Row) -> Result<String, String> {
    Ok(format!("{}.txt.gz", row.text("trace")?))
}

/// Replays one request per nanosecond, and returns the number of misses and their total size.
fn misses(store: &mut Store, settings: &Cache, requests: &[(u64, u64)]) -> (u32, u64) {
    let mut count = 0;
    let mut size_of_all = 0;
    for (now, &(key, size)) in (0..).map(Time::from_nanos).zip(requests) {
        if store.ask(now, key, 0) == Found::Missing {
            let good_until = settings.ttl.map_or(Time::MAX, |ttl| now + ttl);
            store.fetched(now, key, 0, size, good_until);
            (count, size_of_all) = (count + 1, size_of_all + size);
        }
    }
    (count, size_of_all)
}

fn same<T: PartialEq + std::fmt::Display>(what: &str, got: T, expected: T) -> Result<(), String> {
    if got == expected { Ok(()) } else { Err(format!("{what}: expected {expected}, got {got}")) }
}

/// Runs the `cache-miss-ratios` cases, which check each eviction policy's misses on recorded traces.
pub(crate) fn miss_ratios(file: &str, folder: &Path) -> Vec<Case> {
    recorded(file, folder, &["trace", "policy", "capacity_objects"], trace, miss_ratio)
}

fn miss_ratio(row: &Row, requests: &[(u64, u64)]) -> Result<(), String> {
    row.skip(&["requests", "unique", "checked_by"]);
    let capacity = row.count("capacity_objects")?;
    let eviction = match row.text("policy")? {
        "lru" => "Lru",
        "fifo" => "Fifo",
        "lfu" => "Lfu",
        "clock" => "Clock",
        "slru" => "Slru",
        "twoq" => "TwoQ",
        "arc" => "Arc",
        "s3fifo" => "S3Fifo",
        "sieve" => "Sieve",
        "wtinylfu" => "WTinyLfu",
        "belady-min" => "",
        other => return Err(format!("unknown policy {other:?}")),
    };
    let settings = cache(json!({ "entries": capacity }));
    let (settings, mut store) = if eviction.is_empty() {
        let policy = BeladyMin::new(requests);
        (settings.clone(), Store::with_policy(&settings, Box::new(policy)))
    } else {
        let settings = cache(json!({ "entries": capacity, "eviction": { eviction: {} } }));
        (settings.clone(), Store::new(&settings))
    };
    let (misses, _) = misses(&mut store, &settings, requests);
    if !row.text("misses_exact")?.is_empty() {
        row.skip(&["miss_ratio_low", "miss_ratio_high"]);
        return same("misses", misses, row.count("misses_exact")?);
    }
    // The expected range is rounded to four decimal places, so widen it by half of the last digit.
    let ratio = f64::from(misses) / requests.len() as f64;
    let low = row.number("miss_ratio_low")?;
    let high = row.number("miss_ratio_high")?;
    if (low - 5e-5..=high + 5e-5).contains(&ratio) {
        return Ok(());
    }
    Err(format!("expected {low} to {high}, got {ratio:.5}"))
}

/// Belady's MIN eviction policy, which evicts the entry whose next use is furthest away. It is optimal, but needs to
/// know the future. Matching the reference's miss counts with this policy shows that no other part of the cache model
/// affects misses.
#[derive(Clone)]
struct BeladyMin {
    /// For each request, the index of the next use of its key. A key that is never used again sorts last.
    next: Vec<u32>,
    now: usize,
    /// The cached entries, keyed by their next use.
    by_next: BTreeMap<u32, EntryId>,
}

impl BeladyMin {
    fn new(requests: &[(u64, u64)]) -> BeladyMin {
        let mut next = Vec::new();
        let mut uses = BTreeMap::new();
        for (at, (key, _)) in requests.iter().enumerate().rev() {
            next.push(uses.insert(*key, at as u32).unwrap_or(u32::MAX - at as u32));
        }
        next.reverse();
        BeladyMin { next, now: 0, by_next: BTreeMap::new() }
    }

    fn record_use(&mut self, id: EntryId) {
        self.by_next.insert(self.next[self.now], id);
        self.now += 1;
    }
}

impl Evict for BeladyMin {
    fn found(&mut self, _: &mut Entries, id: EntryId) {
        self.by_next.remove(&(self.now as u32));
        self.record_use(id);
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        let (_, last) = self.by_next.pop_last().expect("a full cache has entries");
        entries.drop(last);
    }

    fn admit(&mut self, entries: &mut Entries, incoming: &IncomingEntry) -> EntryId {
        let id = entries.add(incoming, List::ONLY);
        self.record_use(id);
        id
    }
}

/// Runs the `cache-ttl` cases, which check LRU miss counts under three ways of expiring entries.
pub(crate) fn ttl(file: &str, folder: &Path) -> Vec<Case> {
    recorded(file, folder, &["trace", "capacity_objects", TICKS], trace, |row, requests| {
        for (column, field) in [
            ("misses_LRU_expired_purged_before_eviction", "purge_expired"),
            ("misses_LRU_expired_stay_until_touched_or_evicted", ""),
            ("misses_LRU_ttl_restarts_on_hit", "expire_after_access"),
        ] {
            let mut settings = cache(json!({ "entries": row.count("capacity_objects")? }));
            settings.ttl = Some(SimDuration::from_nanos(u64::from(row.count(TICKS)?)));
            settings.purge_expired = field == "purge_expired";
            settings.expire_after_access = field == "expire_after_access";
            let (misses, _) = misses(&mut Store::new(&settings), &settings, requests);
            same(column, misses, row.count(column)?)?;
        }
        Ok(())
    })
}

const TICKS: &str = "ttl_ticks (request i happens at tick i; expired when tick>=insert+ttl)";

/// Runs the `cache-bytes` cases, which check LRU and FIFO caches whose capacity is in bytes.
pub(crate) fn bytes(file: &str, folder: &Path) -> Vec<Case> {
    let file_name = |_: &Row| Ok("sized-objects.csv.gz".to_owned());
    recorded(file, folder, &["capacity_bytes"], file_name, |row, requests| {
        for (name, eviction) in [("LRU", "Lru"), ("FIFO", "Fifo")] {
            let bytes = format!("{}B", row.count("capacity_bytes")?);
            let settings = cache(json!({ "bytes": bytes, "eviction": { eviction: {} } }));
            let (count, size) = misses(&mut Store::new(&settings), &settings, requests);
            same(name, count, row.count(&format!("{name}_misses"))?)?;
            same(name, size, row.number(&format!("{name}_missed_bytes"))? as u64)?;
        }
        Ok(())
    })
}

/// Runs one case per CSV row, for tests that generate random requests instead of replaying a trace.
fn drawn(file: &str, columns: &[&str], run: fn(&Row) -> Result<(), String>) -> Vec<Case> {
    let case = |row: &Row| {
        let name = columns.iter().map(|column| row.label(column)).collect::<Vec<_>>().join(" ");
        Case::sampled(name, || row.run(run))
    };
    Row::all(file).map_or_else(Case::unreadable, |rows| rows.iter().map(case).collect())
}

const SAMPLES: u32 = 40;
/// A simulated mean may differ from its expected value by at most this many standard errors.
const ERRORS_MAX: f64 = 3.0;

/// Checks the mean of independent runs against `expected`, with a tolerance of at least `tolerance_min`. After a
/// mismatch, it draws a fresh sample three times as large, and fails only if that sample deviates too.
fn as_expected(what: &str, expected: f64, tolerance_min: f64, sample: impl Fn(Seed) -> f64) -> Result<(), String> {
    let deviation = |from: u32, to: u32| {
        let samples: Vec<f64> = (from..to).map(|run| sample(Seed::new(15).replication(run))).collect();
        let estimate = Estimate::new(&samples, &[]);
        let is_off = (estimate.value - expected).abs() > tolerance_min.max(ERRORS_MAX * estimate.error);
        is_off.then(|| format!("{what}: expected {expected:.5}, got {:.5} ± {:.5}", estimate.value, estimate.error))
    };
    match deviation(0, SAMPLES).and_then(|_| deviation(SAMPLES, 4 * SAMPLES)) {
        Some(message) => Err(message),
        None => Ok(()),
    }
}

/// The steady-state hit ratio of a cache of `capacity` entries under Zipf-distributed keys. The warm-up lasts until the
/// initial contents have turned over several times.
fn hit_ratio(eviction: &str, capacity: u32, keys: Keys, seed: Seed, requests: u32) -> f64 {
    let settings = cache(json!({ "entries": capacity, "eviction": { eviction: {} } }));
    let mut store = Store::new(&settings);
    let sampler = keys.sampler();
    let mut rng = seed.stream("keys");
    (1..=u64::from(capacity)).rev().for_each(|key| store.keep(Time::ZERO, key, 1, Time::MAX));
    let mut draw =
        |count: u32| -> Vec<(u64, u64)> { (0..count).map(|_| (sampler.draw(&mut rng, &mut 0), 1)).collect() };
    misses(&mut store, &settings, &draw(SETTLING + 50 * capacity));
    1.0 - f64::from(misses(&mut store, &settings, &draw(requests)).0) / f64::from(requests)
}

const SETTLING: u32 = 10_000;
const REQUESTS: u32 = 50_000;

fn zipf(row: &Row) -> Result<Keys, String> {
    Ok(Keys::Zipf { keys: u64::from(row.count("objects")?), exponent: row.number("zipf_alpha")? })
}

/// Runs the `che-irm` cases, which compare hit ratios under Zipf-distributed keys with Che's approximation and related
/// formulas.
pub(crate) fn che_irm(file: &str) -> Vec<Case> {
    drawn(file, &["zipf_alpha", "objects", "capacity"], |row| {
        row.skip(&["che_characteristic_time_requests"]);
        let keys = zipf(row)?;
        let capacity = row.count("capacity")?;
        let seed = Seed::new(15);
        let near = |column: &str, got: f64| match row.number(column)? {
            expected if (got - expected).abs() <= HALF_A_POINT => Ok(()),
            expected => Err(format!("{column}: expected {expected:.4}, got {got:.4}")),
        };
        near("hit_LRU_che", hit_ratio("Lru", capacity, keys, seed, 10 * REQUESTS))?;
        near("hit_FIFO_or_RANDOM_fixed_point", hit_ratio("Fifo", capacity, keys, seed, 10 * REQUESTS))?;
        // The optimal static cache holds only the most popular keys.
        let mut store = Store::new(&cache(json!({ "entries": capacity })));
        (1..=u64::from(capacity)).for_each(|key| store.keep(Time::ZERO, key, 1, Time::MAX));
        let sampler = keys.sampler();
        let mut rng = seed.stream("keys");
        let is_hit = |_: &u32| store.ask(Time::ZERO, sampler.draw(&mut rng, &mut 0), 0) != Found::Missing;
        let hits = (0..10 * REQUESTS).filter(is_hit).count();
        near("hit_static_most_popular (perfect LFU)", hits as f64 / f64::from(10 * REQUESTS))
    })
}

const HALF_A_POINT: f64 = 0.005;

/// Runs the `lru-fifo-exact-small` cases, which compare the hit ratios of small LRU and FIFO caches with exact values.
pub(crate) fn exact_small(file: &str) -> Vec<Case> {
    drawn(file, &["zipf_alpha", "objects", "capacity"], |row| {
        row.skip(&["hit_LRU_che"]);
        let keys = zipf(row)?;
        let capacity = row.count("capacity")?;
        for (column, eviction) in [("hit_LRU_exact", "Lru"), ("hit_FIFO_exact", "Fifo")] {
            let sample = |seed| hit_ratio(eviction, capacity, keys, seed, REQUESTS);
            as_expected(column, row.number(column)?, 0.0, sample)?;
        }
        Ok(())
    })
}

/// Runs the `ttl-formula` cases, which compare a TTL cache's hit ratio and origin fetch rate with the formulas for
/// Poisson arrivals.
pub(crate) fn ttl_formula(file: &str) -> Vec<Case> {
    drawn(file, &["poisson_rate_per_s", "ttl_s"], |row| {
        let rate = row.number("poisson_rate_per_s")?;
        let ttl = SimDuration::from_secs_f64(row.number("ttl_s")?);
        for (hits, fetches, restarts) in [
            ("hit_ttl_from_insert = lT/(1+lT)", "origin_fetch_rate_from_insert", false),
            ("hit_ttl_restarts_on_hit = 1-exp(-lT)", "origin_fetch_rate_restart", true),
        ] {
            let mut settings = cache(json!({ "entries": 1 }));
            (settings.ttl, settings.expire_after_access) = (Some(ttl), restarts);
            let run = |seed: Seed| {
                let mut store = Store::new(&settings);
                let mut now = Time::ZERO;
                let mut rng = seed.stream("gaps");
                let mut missed = |requests: u32| {
                    let begin = now;
                    let mut missed = 0;
                    for _ in 0..requests {
                        now = now + exponential(&mut rng, rate);
                        if store.ask(now, 1, 0) == Found::Missing {
                            store.fetched(now, 1, 0, 1, now + ttl);
                            missed += 1;
                        }
                    }
                    (f64::from(missed), now.since(begin).as_secs_f64())
                };
                missed(SETTLING);
                missed(REQUESTS)
            };
            // Allow an absolute error of `RARE`, because some cases expect misses so rare that most runs see none.
            as_expected(hits, row.number(hits)?, RARE, |seed| 1.0 - run(seed).0 / f64::from(REQUESTS))?;
            as_expected(fetches, row.number(fetches)?, RARE * rate, |seed| {
                let (missed, seconds) = run(seed);
                missed / seconds
            })?;
        }
        Ok(())
    })
}

const RARE: f64 = 2e-6;

fn exponential(rng: &mut Rng, rate: f64) -> SimDuration {
    SimDuration::from_secs_f64(-libm::log(1.0 - rng.unit()) / rate)
}

#[derive(Deserialize)]
struct ColdCaches {
    cases: Vec<ColdCache>,
}

/// A cache that is flushed, in front of a backend that serves at most `backend_per_s` misses per second.
#[derive(Deserialize)]
struct ColdCache {
    backend_per_s: f64,
    hit_rate_by_second: BTreeMap<u32, f64>,
}

/// The parameters of Brooker's simulation, which sends one request per millisecond: the key distribution (practically
/// unbounded Zipf), the cache size and the time of the flush.
const KEYS: Keys = Keys::Zipf { keys: 1 << 53, exponent: 1.3 };
const ENTRIES: u64 = 1_000;
const FLUSHED_MS: u32 = 4_000;
/// The number of runs in the published results. `RUNS` is the number that is simulated here.
const THEIR_RUNS: f64 = 5.0;
const RUNS: u32 = 50;

/// Runs the `cold-cache-brooker` cases, which compare the recovery of a flushed cache with Brooker's published
/// simulation.
pub(crate) fn cold_cache(file: &str) -> Vec<Case> {
    let file: ColdCaches = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let case =
        |case: &ColdCache| Case::new(format!("{} a second", case.backend_per_s), || matches_published_recovery(case));
    file.cases.iter().map(case).collect()
}

fn matches_published_recovery(case: &ColdCache) -> Result<(), String> {
    let seconds = case.hit_rate_by_second.keys().max().copied().unwrap_or(0);
    let runs: Vec<Vec<f64>> = (0..RUNS).map(|run| cold_run(case, seconds, Seed::new(15).replication(run))).collect();
    for (second, expected) in &case.hit_rate_by_second {
        let rates: Vec<f64> = runs.iter().map(|run| run[*second as usize - 1]).collect();
        let ours = Estimate::new(&rates, &[]);
        // Add the sampling error of the published mean, assuming that its runs have the same variance as the simulated
        // ones.
        let error = ours.error * (1.0 + f64::from(RUNS) / THEIR_RUNS).sqrt();
        if (ours.value - expected).abs() > (0.05 * expected).max(3.5 * error) {
            return Err(format!("second {second}: expected {expected:.3}, got {:.3} ± {error:.3}", ours.value));
        }
    }
    Ok(())
}

/// Simulates one run, and returns the hit ratio in each second.
///
/// Two details follow Brooker's code. First, a one-second interval ends only with the first request that arrives more
/// than 1 s after the interval's start. Second, the cache is pre-filled in an order that makes the most popular keys
/// the first to be evicted.
fn cold_run(case: &ColdCache, seconds: u32, seed: Seed) -> Vec<f64> {
    let mut store = Store::new(&cache(json!({ "entries": ENTRIES })));
    (1..=ENTRIES).for_each(|key| store.keep(Time::ZERO, key, 1, Time::MAX));
    let sampler = KEYS.sampler();
    let mut rng = seed.stream("keys");
    let mut rates = Vec::new();
    let mut counted_from = 0;
    let mut hits = 0;
    let mut requests = 0;
    let mut answers_from = 0;
    let mut answers = 0.0;
    for ms in 1.. {
        if ms - counted_from > 1_000 {
            rates.push(f64::from(hits) / f64::from(requests));
            (counted_from, hits, requests) = (ms, 0, 0);
        }
        if rates.len() == seconds as usize {
            break;
        }
        requests += 1;
        let key = sampler.draw(&mut rng, &mut 0);
        if store.ask(Time::ZERO, key, 0) == Found::Missing {
            if ms - answers_from > 1_000 {
                (answers_from, answers) = (ms, 0.0);
            }
            answers += 1.0;
            if answers <= case.backend_per_s {
                store.fetched(Time::ZERO, key, 0, 1, Time::MAX);
            }
        } else {
            hits += 1;
        }
        if ms == FLUSHED_MS {
            store.flush();
        }
    }
    rates
}
