//! Tests of the shard map: which ranges move, when they change shard, and how strategies react to load and growth.

use sim_core::{Bytes, Draw, Rate, RequestRng, SimDuration, Time};

use super::ranges::{Balance, Split};
use super::*;

fn data(records: u64) -> Data {
    Data { records, record_size: Bytes::new(1 << 20), regions: 3, draws: RequestRng::new(1) }
}

fn ranges(shards: u16, empty: u16) -> Ranges {
    let max_size = Bytes::new(100 << 20);
    let split = Split::ConstantSize;
    let balance = Balance::ByCount;
    Ranges { shards, empty, hashed: false, max_size, split, load_qps_threshold: None, balance }
}

/// Completes all pending splits and moves, checking the shards of sample keys after each move. Returns the number of
/// records copied.
fn settle(shards: &mut Shards, keys: u64) -> u64 {
    let mut copied = 0;
    while let Some(due) = shards.due(Time::ZERO) {
        let Due::Move(migration) = due else { continue };
        let homes = |shards: &Shards| (1..=keys).step_by(50).map(|key| shards.of(key, 0)).collect::<Vec<_>>();
        let before = homes(shards);
        shards.check();
        shards.moved(migration);
        shards.check();
        let changed: Vec<_> = before.iter().zip(homes(shards)).filter(|(before, after)| *before != after).collect();
        assert!(
            changed.iter().all(|(before, after)| (**before, *after) == (migration.from, migration.to)),
            "{migration:?}"
        );
        copied += migration.records;
    }
    copied
}

#[test]
fn rebalancing_gives_a_new_shard_an_equal_number_of_records_and_empties_a_draining_shard() {
    const KEYS: u64 = 1_200;
    let strategies: [(&dyn Settings, std::ops::Range<u64>); 5] = [
        (&Slots { shards: 4, empty: 1 }, 299..302),
        // Going from modulo 3 to modulo 4 changes the shard of 9 keys in 12.
        (&Modulo { shards: 4, empty: 1, hashed: true }, 900..901),
        (&Modulo { shards: 4, empty: 1, hashed: false }, 900..901),
        (&ranges(4, 1), 299..302),
        (&Ranges { hashed: true, ..ranges(4, 1) }, 299..302),
    ];
    for (settings, moves) in strategies {
        let mut shards = settings.build(&data(KEYS));
        assert_eq!(settle(&mut shards, KEYS), 0, "nothing moves until a shard is added");
        assert_eq!(shards.held()[3], Held::default());
        shards.set_draining(3, false);
        let copied = settle(&mut shards, KEYS);
        assert!(moves.contains(&copied), "{copied} records have moved");
        assert!(shards.held().iter().all(|held| (299..302).contains(&held.records)), "{:?}", shards.held());
        shards.set_draining(0, true);
        settle(&mut shards, KEYS);
        assert_eq!(shards.held()[0], Held::default());
        assert_eq!(shards.held().iter().map(|held| held.records).sum::<u64>(), KEYS);
        assert!((1..=KEYS).all(|key| shards.of(key, 0) != 0));
    }
}

#[test]
fn data_set_too_small_to_spread_is_stored_on_the_first_shards() {
    for (records, held) in [(0, [0, 0, 0]), (1, [1, 0, 0]), (2, [1, 1, 0]), (5, [2, 2, 1])] {
        let shards = ranges(3, 0).build(&data(records));
        assert_eq!(shards.held().iter().map(|held| held.records).collect::<Vec<_>>(), held);
    }
}

#[test]
fn regional_and_unsharded_data_never_moves() {
    let mut homes = ByRegion {}.build(&data(300));
    assert_eq!([0, 1, 2].map(|region| homes.of(7, region)), [0, 1, 2]);
    assert_eq!(homes.held(), [Held { records: 100, ranges: 1 }; 3]);
    assert_eq!(settle(&mut homes, 300), 0);
    let mut whole = Whole {}.build(&data(300));
    whole.wrote(301);
    whole.wrote(17);
    assert_eq!(whole.held(), [Held { records: 301, ranges: 1 }]);
}

#[test]
fn slot_ranges_match_redis_cli() {
    let shards = Slots { shards: 3, empty: 0 }.build(&data(16_384));
    assert_eq!(shards.held().iter().map(|held| held.records).collect::<Vec<_>>(), [5461, 5462, 5461]);
    for key in [0, 7, 10, 17, 16_384, 9_007_199_254_740_993, u64::MAX] {
        let slot = shards.divide.position(key, 0);
        assert_eq!(slot, u64::from(slots::slot(format!("key:{key}").as_bytes())), "{key}");
    }
}

#[test]
fn moving_range_is_not_split_and_blocks_other_moves() {
    let mut shards = ranges(2, 1).with(&data(100), vec![(0, 0), (50, 0)]);
    shards.set_draining(1, false);
    let Some(Due::Move(first)) = shards.due(Time::ZERO) else { panic!("an empty shard gets a range") };
    assert_eq!((first.from, first.to, first.records), (0, 1, 50));
    shards.wrote(400);
    assert_eq!(shards.due(Time::ZERO), Some(Due::Split { shard: 0 }), "the last range has grown");
    while let Some(due) = shards.due(Time::ZERO) {
        assert_eq!(due, Due::Split { shard: 0 });
    }
    assert_eq!(shards.of(1, 0), 0, "the source owns the key until the move completes");
    shards.moved(first);
    assert_eq!(shards.of(1, 0), 1);
    assert!(matches!(shards.due(Time::ZERO), Some(Due::Move(_))));
}

/// Requests keys at `rate` req/s for a minute, running the pending splits every second. Returns the start of each
/// range.
fn under_load(rate: u64, mut key: impl FnMut(&mut RequestRng) -> u64) -> Vec<u64> {
    let load_qps_threshold = Some(Rate::per_second(1_000.0));
    let settings = Ranges { load_qps_threshold, max_size: Bytes::new(1 << 40), ..ranges(1, 0) };
    let mut shards = settings.build(&data(1_000));
    let mut rng = RequestRng::new(5);
    for request in 0..60 * rate {
        let now = Time::ZERO + SimDuration::from_nanos(request * 1_000_000_000 / rate);
        shards.asked(now, key(&mut rng));
        if request % rate == 0 {
            while shards.due(now).is_some() {}
        }
    }
    shards.ranges().map(|range| range.start).collect()
}

#[test]
fn hot_range_splits_only_if_the_split_divides_its_load() {
    let anywhere = |rng: &mut RequestRng| 1 + rng.below(1_000) as u64;
    assert_eq!(under_load(900, anywhere), [0], "load below the threshold causes no split");
    let halves = under_load(1_500, anywhere);
    assert!(
        halves.len() == 2 && (380..620).contains(&halves[1]),
        "one split brings the load below the threshold: {halves:?}"
    );
    assert_eq!(under_load(5_000, |_| 17), [0], "a single hot key cannot be split");
    let two = under_load(1_500, |rng| if rng.chance(0.5) { 17 } else { 18 });
    assert_eq!(two, [0, 17], "adjacent hot keys are split at offset 17");
}

#[test]
fn invalid_shard_settings_are_rejected() {
    let refused = |settings: &dyn Settings| settings.validate().unwrap_err().to_string();
    assert_eq!(refused(&Slots { shards: 0, empty: 0 }), "shards: must be at least 1");
    assert_eq!(refused(&Slots { shards: 300, empty: 0 }), "shards: must be at most 256, got 300");
    let all_empty = Modulo { shards: 2, empty: 2, hashed: true };
    assert_eq!(refused(&all_empty), "empty: must be less than `shards` (2), so that a shard holds the data");
    let settings: Ranges = crate::test_settings::read("(shards: 3, split: Stepping(), balance: BySize())").unwrap();
    assert_eq!(settings.validate(), Ok(()));
    for wrong in ["max_size: \"0B\"", "split: Stepping(flush_size: \"0B\")", "balance: BySize(range_size: \"0B\")"] {
        let settings: Ranges = crate::test_settings::read(&format!("(shards: 3, {wrong})")).unwrap();
        assert!(settings.validate().unwrap_err().to_string().starts_with(wrong.split(':').next().unwrap()));
    }
}
