//! Tests of cases that the recordings do not cover: how long partitions pause when consumers join, leave or die.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::{Draw, Seed, SimDuration, Time};

use super::assign::{Assignor, Member, assign};
use super::group::{Group, Rules};
use super::{Settings, Stream};

const ASSIGNORS: [Assignor; 4] = [Assignor::Range, Assignor::RoundRobin, Assignor::Sticky, Assignor::CooperativeSticky];

fn at(millis: u64) -> Time {
    Time::from_nanos(millis * 1_000_000)
}

/// A group with twelve partitions whose members take about 90 ms per batch. It records how long each partition stalls,
/// in ms.
struct Day {
    group: Group,
    now: u64,
    stood: [u64; 12],
    /// When each member finishes its current batch.
    polled: BTreeMap<u32, u64>,
}

impl Day {
    fn new(assignor: Assignor, members: u32) -> Day {
        let rules = Rules {
            assignor,
            heartbeat_interval: SimDuration::from_secs(3),
            session_timeout: SimDuration::from_secs(45),
            max_poll_interval: SimDuration::from_secs(60),
            auto_commit_interval: Some(SimDuration::from_secs(5)),
        };
        let mut day = Day { group: Group::new(rules, 12), now: 0, stood: [0; 12], polled: BTreeMap::new() };
        for member in 1..=members {
            day.group.join(Time::ZERO, member);
        }
        day.pass(10_000);
        day.stood = [0; 12];
        day
    }

    /// Advances to `until`, and returns the members expelled meanwhile.
    fn pass(&mut self, until: u64) -> Vec<u32> {
        let mut expelled = Vec::new();
        while self.now < until {
            self.now += 1;
            let now = at(self.now);
            if self.group.next().is_some_and(|next| next <= now) {
                expelled.extend(self.group.pass(now));
            }
            for (member, _) in self.polled.extract_if(.., |_, end| *end <= self.now) {
                self.group.poll(now, member);
            }
            for partition in 0..12 {
                match self.group.reader(partition) {
                    Some(member) if !self.polled.contains_key(&member) => {
                        self.group.begin(now, member);
                        self.polled.insert(member, self.now + 60 + 13 * u64::from(member));
                    }
                    Some(_) => {}
                    None => {
                        let is_read = self.group.owner(partition).is_some_and(|owner| self.polled.contains_key(&owner));
                        self.stood[partition] += u64::from(!is_read);
                    }
                }
            }
        }
        expelled
    }

    fn die(&mut self, member: u32) {
        self.polled.remove(&member);
        self.group.fall_silent(at(self.now), member);
    }

    /// Returns the number of partitions that have stalled, and the longest stall.
    fn stood(&self) -> (usize, u64) {
        (self.stood.iter().filter(|stood| **stood > 0).count(), self.stood.into_iter().max().expect("there are some"))
    }
}

#[test]
fn who_comes_stops_everybody_unless_they_cooperate() {
    for assignor in ASSIGNORS {
        let mut day = Day::new(assignor, 3);
        // The other members learn of the rebalance at their next heartbeat, two seconds later.
        day.group.join(at(day.now), 4);
        day.pass(30_000);
        let (partitions, longest) = day.stood();
        if assignor == Assignor::CooperativeSticky {
            assert_eq!(partitions, 3, "only what moves stands still");
            assert!((900..=1_100).contains(&longest), "until the newcomer hears of the second rebalance: {longest}");
        } else {
            assert_eq!(partitions, 8, "all but those of the slowest");
            assert!(longest <= 100, "all hear of it at once, and wait for the slowest poll: {longest}");
        }
    }
}

#[test]
fn a_dead_member_is_missed_late_and_whoever_comes_meanwhile_waits_for_it() {
    for assignor in ASSIGNORS {
        let mut day = Day::new(assignor, 4);
        day.die(4);
        day.pass(90_000);
        let (partitions, longest) = day.stood();
        assert!((45_000..=48_200).contains(&longest), "{assignor:?}: {longest}");
        assert_eq!(partitions == 3, assignor == Assignor::CooperativeSticky, "only its own, if they cooperate");

        // The process restarts at once and joins as a new member. With an eager assignor, all consumption stops until
        // the old session times out.
        let mut day = Day::new(assignor, 4);
        day.die(4);
        day.group.join(at(day.now), 5);
        day.pass(90_000);
        let still = day.stood.iter().filter(|stood| **stood > 40_000).count();
        assert_eq!(still, if assignor == Assignor::CooperativeSticky { 3 } else { 12 }, "{assignor:?}");
    }
}

#[test]
fn who_is_at_its_records_for_too_long_is_expelled_and_comes_back() {
    for assignor in ASSIGNORS {
        let mut day = Day::new(assignor, 3);
        day.group.begin(at(day.now), 3);
        day.polled.insert(3, day.now + 70_000);
        assert!(day.pass(69_999).is_empty());
        assert_eq!(day.pass(70_001), [3], "a minute after it polled");
        day.pass(79_000);
        let owners = |day: &Day| -> BTreeSet<_> { (0..12).map(|partition| day.group.owner(partition)).collect() };
        assert_eq!(owners(&day), [Some(1), Some(2)].into(), "{assignor:?}: the others have its partitions");
        day.pass(95_000);
        assert_eq!(owners(&day), [Some(1), Some(2), Some(3)].into(), "{assignor:?}: it has polled, and is back");
    }
}

#[test]
fn who_stands_still_is_missed_and_comes_back_when_it_polls() {
    for assignor in ASSIGNORS {
        let mut day = Day::new(assignor, 3);
        let has_partitions = |day: &Day| (0..12).any(|partition| day.group.owner(partition) == Some(3));
        day.group.fall_silent(at(day.now), 3);
        assert!(day.pass(54_999).is_empty());
        day.group.go_on(3);
        assert!(day.pass(60_000).is_empty() && has_partitions(&day), "nobody has noticed");
        day.group.fall_silent(at(day.now), 3);
        assert_eq!(day.pass(110_000), [3]);
        day.group.go_on(3);
        day.pass(120_000);
        assert!(!has_partitions(&day), "{assignor:?}: it has not polled yet");
        day.group.poll(at(day.now), 3);
        day.pass(130_000);
        assert!(has_partitions(&day), "{assignor:?}");
    }
}

#[test]
fn positions_are_saved_between_two_batches() {
    let mut day = Day::new(Assignor::Range, 1);
    let saved = |day: &mut Day| std::iter::from_fn(|| day.group.next_saved()).count();
    // The member has consumed since 3 s and committed at 8 s. Its next commit is due at 13 s, but its batch lasts until
    // 15 s.
    assert_eq!(saved(&mut day), 12);
    day.group.begin(at(10_000), 1);
    assert_eq!(saved(&mut day), 0);
    day.group.poll(at(15_000), 1);
    assert_eq!(saved(&mut day), 12);
    // The member is now idle, and commits at 20 s and 25 s.
    day.group.begin(at(26_000), 1);
    assert_eq!(saved(&mut day), 12);
    day.group.poll(at(29_000), 1);
    assert_eq!(saved(&mut day), 0);
    day.group.poll(at(30_000), 1);
    assert_eq!(saved(&mut day), 12);
    // A member that dies during a batch commits nothing.
    day.group.begin(at(31_000), 1);
    day.group.fall_silent(at(40_000), 1);
    assert_eq!(saved(&mut day), 0);
}

#[test]
fn every_partition_has_one_reader_and_all_have_as_many() {
    let mut rng = Seed::new(1).stream("groups");
    for _ in 0..2_000 {
        let assignor = ASSIGNORS[rng.below(4)];
        let partitions = rng.below(40) as u32;
        let mut members = vec![Member { topics: [0].into(), ..Member::default() }; 1 + rng.below(9)];
        for _ in 0..4 {
            members.truncate(1 + rng.below(9));
            members.resize(members.len() + rng.below(3), Member { topics: [0].into(), ..Member::default() });
            // Assign twice, because the cooperative assignor only revokes partitions in the first round.
            for _ in 0..2 {
                let assigned = assign(assignor, &[partitions], &members);
                members.iter_mut().zip(assigned).for_each(|(member, owns)| member.owns = owns);
            }
            let mut all: Vec<u32> = members.iter().flat_map(|member| member.owns.iter().map(|owned| owned.1)).collect();
            all.sort_unstable();
            assert!(all.into_iter().eq(0..partitions), "{assignor:?}");
            let counts = members.iter().map(|member| member.owns.len());
            assert!(counts.clone().max() <= counts.min().map(|least| least + 1), "{assignor:?}");
        }
    }
}

#[test]
fn settings_that_make_no_sense_are_refused() {
    for (field, settings) in [
        ("partitions", "partitions: 0"),
        ("partitions", "partitions: 10001"),
        ("max_poll_records", "partitions: 1, max_poll_records: 0"),
        ("max_poll_interval", r#"partitions: 1, max_poll_interval: "0s""#),
        ("commit", r#"partitions: 1, commit: Every("0s")"#),
        ("heartbeat_interval", r#"partitions: 1, heartbeat_interval: "0s""#),
        ("session_timeout", r#"partitions: 1, session_timeout: "3s""#),
        ("retry_delay", r#"partitions: 1, retry_delay: "0s""#),
    ] {
        let stream: Stream =
            crate::support::settings::read(&format!(r#"(to: "", {settings})"#)).expect("it can be read");
        let complaint = stream.check().expect_err(settings);
        assert!(complaint.starts_with(&format!("{field}: ")), "{settings}: {complaint}");
    }
}
