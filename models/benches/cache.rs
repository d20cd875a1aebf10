//! Benchmarks cache lookups per CPU second for each eviction policy: `cargo bench -p models --bench cache`.
//!
//! The cache is full and holds a million keys. Key popularity follows a Zipf distribution, which gives a hit ratio of
//! about 90%. A missed key is inserted immediately.

#![expect(clippy::print_stdout, reason = "a benchmark prints its result")]

use models::component::cache::{Cache, Eviction, Found, Store};
use sim_core::{Keys, Seed, Time};

const ENTRIES: u64 = 1_000_000;
const KEYS: Keys = Keys::Zipf { keys: 3_000_000, exponent: 1.0 };
const REQUESTS: usize = 10_000_000;
const RUNS: usize = 5;

/// The CPU time that this thread has used, in seconds.
fn cpu() -> f64 {
    let counted = std::fs::read_to_string("/proc/thread-self/schedstat").expect("the kernel counts CPU time");
    counted
        .split(' ')
        .next()
        .and_then(|ns| ns.parse::<f64>().ok())
        .expect("the first field is the CPU time in nanoseconds")
        / 1e9
}

fn hits(store: &mut Store, keys: &[u64]) -> usize {
    let hit = |key: &&u64| {
        let found = store.ask(Time::ZERO, **key, 0) != Found::Missing;
        if !found {
            store.fetched(Time::ZERO, **key, 0, 1, Time::MAX);
        }
        found
    };
    keys.iter().filter(hit).count()
}

fn main() {
    let sampler = KEYS.sampler();
    let mut rng = Seed::new(1).stream("keys");
    let keys: Vec<u64> = (0..REQUESTS).map(|_| sampler.draw(&mut rng, &mut 0)).collect();
    for listing in Eviction::LIST {
        let text =
            format!("#![enable(unwrap_variant_newtypes)] (entries: Some({ENTRIES}), eviction: {}())", listing.name);
        let settings: Cache = ron::from_str(&text).expect("the cache settings parse");
        let mut store = Store::new(&settings);
        hits(&mut store, &keys);
        let mut share = 0.0;
        let run = |_| {
            let begin = cpu();
            share = hits(&mut store, &keys) as f64 / REQUESTS as f64;
            REQUESTS as f64 / (cpu() - begin) / 1e6
        };
        let best = (0..RUNS).map(run).fold(0.0, f64::max);
        println!("{:9} {best:5.1} million look-ups a second, {:.1} % found", listing.name, 100.0 * share);
    }
}
