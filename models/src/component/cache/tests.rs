//! Tests of the invariants of every eviction policy, and of request coalescing.

use proptest::collection::vec;
use proptest::prelude::*;
use sim_core::{Bytes, Keys, Seed, SimDuration, Time};

use super::{Cache, Coalesce, EntryState, Eviction, Found, Store, WokenWaiter};
use crate::component::Settings;

fn cache(settings: &str) -> Cache {
    let text = format!("#![enable(implicit_some, unwrap_variant_newtypes)] {settings}");
    let cache: Cache = crate::test_settings::read(&text).unwrap_or_else(|error| panic!("{settings}: {error}"));
    cache.validate().unwrap_or_else(|error| panic!("{settings}: {error}"));
    cache
}

fn at(seconds: u64) -> Time {
    Time::ZERO + SimDuration::from_secs(seconds)
}

const HIT: Found = Found::Fresh(EntryState::Answer);

/// An operation on a cache.
#[derive(Clone, Copy, Debug)]
enum Operation {
    Ask(u64),
    Remove(u64),
    Flush,
}

fn operations() -> impl Strategy<Value = Vec<Operation>> {
    let operation = prop_oneof![40 => (0..60u64).prop_map(Operation::Ask), 3 => (0..60u64).prop_map(Operation::Remove), 1 => Just(Operation::Flush)];
    vec(operation, 0..600)
}

proptest! {
    /// Checks three invariants. A lookup hits only if its key was inserted and not removed. The cache never exceeds its
    /// capacity. Every entry that disappears without being removed is counted as an eviction.
    #[test]
    fn every_policy_respects_capacity_and_counts_evictions(operations in operations(), room in 1..80u64, in_bytes: bool) {
        for listing in Eviction::LIST {
            let room_text = if in_bytes { format!("bytes: \"{}B\"", room * 10) } else { format!("entries: {room}") };
            let mut store = Store::new(&cache(&format!("({room_text}, eviction: {}())", listing.name)));
            let size = |key: u64| if in_bytes { 1 + key % 23 } else { 1 };
            let capacity = if in_bytes { room * 10 } else { room };
            let (mut there, mut lost) = (std::collections::BTreeSet::new(), 0);
            for operation in &operations {
                match *operation {
                    Operation::Ask(key) => match store.ask(Time::ZERO, key, 0) {
                        HIT => prop_assert!(there.contains(&key), "{}: {key} was never inserted", listing.name),
                        found => {
                            prop_assert_eq!(found, Found::Missing);
                            lost += u64::from(there.remove(&key));
                            store.fetched(Time::ZERO, key, 0, size(key), Time::MAX);
                            if size(key) <= capacity {
                                there.insert(key);
                            }
                        }
                    },
                    Operation::Remove(key) => {
                        store.remove(key);
                        // The key may already have been evicted.
                        there.remove(&key);
                    }
                    Operation::Flush => {
                        prop_assert!(store.take_evicted() >= lost);
                        lost = 0;
                        store.flush();
                        there.clear();
                    }
                }
                prop_assert!(store.held() <= capacity, "{}: {} do not fit into {capacity}", listing.name, store.held());
            }
            prop_assert!(store.take_evicted() >= lost, "{}: more entries were lost than evicted", listing.name);
        }
    }

    /// Compares the LRU cache with a plain list of keys, most recently used first.
    #[test]
    fn lru_matches_a_naive_list(keys in vec(0..200u64, 0..2_000), room in 1..150usize) {
        let mut store = Store::new(&cache(&format!("(entries: {room})")));
        let mut naive: Vec<u64> = Vec::new();
        for key in keys {
            let was_there = naive.iter().position(|other| *other == key).map(|place| naive.remove(place)).is_some();
            naive.insert(0, key);
            naive.truncate(room);
            let found = store.ask(Time::ZERO, key, 0);
            prop_assert_eq!(found == HIT, was_there);
            if !was_there {
                store.fetched(Time::ZERO, key, 0, 1, Time::MAX);
            }
        }
    }
}

/// Detects any change in the behaviour of an eviction policy. The `cache-miss-ratios` conformance tests compare miss
/// counts with libCacheSim's, but they need recorded traces that are not always available.
#[test]
fn miss_counts_of_each_policy_match_the_snapshot() {
    let sampler = Keys::Zipf { keys: 5_000, exponent: 0.9 }.sampler();
    let mut rng = Seed::new(1).stream("keys");
    // Make every fourth request part of a sequential scan of all keys, to exercise scan resistance.
    let keys: Vec<u64> =
        (0..40_000).map(|at| if at % 4 == 0 { at / 4 % 5_000 + 1 } else { sampler.draw(&mut rng, &mut 0) }).collect();
    let misses = |name: &str| {
        let mut store = Store::new(&cache(&format!("(entries: 500, eviction: {name}())")));
        let is_missing = |key: &&u64| {
            let is_missing = store.ask(Time::ZERO, **key, 0) == Found::Missing;
            if is_missing {
                store.fetched(Time::ZERO, **key, 0, 1, Time::MAX);
            }
            is_missing
        };
        format!("{name} {}", keys.iter().filter(is_missing).count())
    };
    let all: Vec<String> = Eviction::LIST.iter().map(|listing| misses(listing.name)).collect();
    insta::assert_snapshot!(all.join(", "), @"Lru 24603, Fifo 26134, Lfu 21373, Clock 24177, Slru 21462, TwoQ 22290, Arc 21956, S3Fifo 21609, Sieve 21373, WTinyLfu 20990");
}

#[test]
fn an_entry_larger_than_the_cache_evicts_nothing() {
    let mut store = Store::new(&Cache { entries: None, bytes: Some(Bytes::new(10)), ..cache("(entries: 1)") });
    store.keep(Time::ZERO, 1, 10, Time::MAX);
    store.fetched(Time::ZERO, 2, 0, 11, Time::MAX);
    assert_eq!((store.ask(Time::ZERO, 1, 0), store.ask(Time::ZERO, 2, 0)), (HIT, Found::Missing));
}

#[test]
fn concurrent_misses_on_a_key_share_one_fetch() {
    let mut store = Store::new(&cache("(entries: 10, coalesce: Collapse)"));
    assert_eq!(store.ask(at(0), 7, 1), Found::Missing);
    assert_eq!(
        (store.ask(at(0), 7, 2), store.ask(at(0), 7, 3), store.ask(at(0), 8, 4)),
        (Found::Coming, Found::Coming, Found::Missing)
    );
    store.give_up(7, 2);
    assert_eq!(store.fetched(at(1), 7, 1, 1, Time::MAX), WokenWaiter { who: vec![3], found: HIT });
    // After a failed fetch, each request fetches for itself until one succeeds.
    store.remove(7);
    assert_eq!((store.ask(at(2), 7, 5), store.ask(at(2), 7, 6)), (Found::Missing, Found::Coming));
    assert_eq!(store.failed(at(3), 7, 5, EntryState::Failure), WokenWaiter { who: vec![6], found: Found::Missing });
    assert_eq!((store.ask(at(3), 7, 8), store.ask(at(3), 7, 9)), (Found::Missing, Found::Missing));
    store.fetched(at(4), 7, 9, 1, Time::MAX);
    store.remove(7);
    assert_eq!((store.ask(at(5), 7, 10), store.ask(at(5), 7, 11)), (Found::Missing, Found::Coming));
}

#[test]
fn a_request_polls_the_cache_lock_until_its_timeout() {
    let mut store = Store::new(&cache(r#"(entries: 10, coalesce: Lock(timeout: "1200ms"))"#));
    let half = SimDuration::from_millis(500);
    assert_eq!((store.ask(at(0), 7, 1), store.ask(at(0), 7, 2)), (Found::Missing, Found::Later(half)));
    assert_eq!(store.ask_again(at(0), 7, 2, half), Found::Later(half));
    assert_eq!(store.ask_again(at(0), 7, 2, half * 2), Found::Later(SimDuration::from_millis(200)));
    assert_eq!(store.ask_again(at(0), 7, 2, SimDuration::from_millis(1_200)), Found::Missing);
    assert!(store.failed(at(1), 7, 1, EntryState::Failure).who.is_empty());
    assert_eq!((store.ask_again(at(1), 7, 3, half), store.ask(at(1), 7, 4)), (Found::Missing, Found::Later(half)));
}

#[test]
fn stale_responses_are_served_only_within_their_windows() {
    let text = r#"(entries: 10, ttl: "10s", stale_while_revalidate: "5s", stale_if_error: "1min")"#;
    let mut store = Store::new(&cache(text));
    store.fetched(at(0), 7, 0, 1, at(10));
    assert_eq!((store.ask(at(9), 7, 1), store.ask(at(10), 7, 2)), (HIT, Found::Stale { fetch: true }));
    assert_eq!(store.ask(at(11), 7, 3), Found::Stale { fetch: false });
    // The refresh fails, so the next request retries it. Once `stale_while_revalidate` has run out, every request must
    // fetch, but can still fall back to the stale response if the fetch fails.
    store.failed(at(12), 7, 2, EntryState::Failure);
    assert_eq!((store.ask(at(12), 7, 4), store.ask(at(15), 7, 5)), (Found::Stale { fetch: true }, Found::Missing));
    assert!(store.has_old(at(69), 7) && !store.has_old(at(70), 7));
}

#[test]
fn not_found_is_cached_for_the_negative_ttl() {
    let mut store = Store::new(&cache(r#"(entries: 10, negative_ttl: "10s", coalesce: Collapse)"#));
    assert_eq!((store.ask(at(0), 7, 1), store.ask(at(0), 7, 2)), (Found::Missing, Found::Coming));
    assert_eq!(
        store.failed(at(1), 7, 1, EntryState::Nothing),
        WokenWaiter { who: vec![2], found: Found::Fresh(EntryState::Nothing) }
    );
    assert_eq!((store.ask(at(10), 7, 3), store.ask(at(11), 7, 4)), (Found::Fresh(EntryState::Nothing), Found::Missing));
}

#[test]
fn ineffective_cache_settings_are_rejected() {
    let error_for = |change: fn(&mut Cache)| {
        let mut cache = cache("(entries: 10)");
        change(&mut cache);
        cache.validate().unwrap_err().to_string()
    };
    insta::assert_snapshot!([
        error_for(|cache| cache.bytes = Some(Bytes::new(1))),
        error_for(|cache| cache.entry = super::Size::Constant(Bytes::new(1))),
        error_for(|cache| cache.warm = 11),
        error_for(|cache| cache.stale_if_error = SimDuration::from_secs(1)),
        error_for(|cache| cache.background_update = false),
        error_for(|cache| cache.coalesce = Some(Coalesce::Lock { timeout: SimDuration::ZERO })),
    ]
    .join("\n"), @"
    bytes: cannot be combined with `entries`
    entry: requires `bytes`; a capacity in `entries` ignores sizes
    warm: must not exceed the capacity of 10 entries
    stale_if_error: requires `ttl`; without it, entries never expire
    background_update: has no effect without `stale_while_revalidate`
    coalesce.timeout: must be greater than 0s
    ");
}
