//! Tests how long partitions pause when consumers join, leave or die. The recordings of real Kafka do not cover this.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::{Draw, Seed, SimDuration, Time};

use super::assign::{Assignor, Member, assign};
use super::group::{Group, Rules};
use super::settings::Stream;
use crate::component::Settings;

const ASSIGNORS: [Assignor; 4] = [Assignor::Range, Assignor::RoundRobin, Assignor::Sticky, Assignor::CooperativeSticky];

fn at(millis: u64) -> Time {
    Time::from_nanos(millis * 1_000_000)
}

/// A test consumer group with twelve partitions. Its members take about 90 ms per batch. The harness records how long
/// each partition stalls, in ms.
struct Harness {
    group: Group,
    now: u64,
    stalled: [u64; 12],
    /// When each member finishes its current batch.
    polled: BTreeMap<u32, u64>,
}

impl Harness {
    fn new(assignor: Assignor, members: u32) -> Harness {
        let rules = Rules {
            assignor,
            heartbeat_interval: SimDuration::from_secs(3),
            session_timeout: SimDuration::from_secs(45),
            max_poll_interval: SimDuration::from_secs(60),
            auto_commit_interval: Some(SimDuration::from_secs(5)),
        };
        let mut harness = Harness { group: Group::new(rules, 12), now: 0, stalled: [0; 12], polled: BTreeMap::new() };
        for member in 1..=members {
            harness.group.join(Time::ZERO, member);
        }
        harness.advance(10_000);
        harness.stalled = [0; 12];
        harness
    }

    /// Advances to `until`, and returns the members expelled meanwhile.
    fn advance(&mut self, until: u64) -> Vec<u32> {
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
                        self.stalled[partition] += u64::from(!is_read);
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
    fn stalled(&self) -> (usize, u64) {
        (
            self.stalled.iter().filter(|stalled| **stalled > 0).count(),
            self.stalled.into_iter().max().expect("the topic has partitions"),
        )
    }
}

#[test]
fn joining_member_pauses_the_group_unless_rebalancing_is_cooperative() {
    for assignor in ASSIGNORS {
        let mut harness = Harness::new(assignor, 3);
        // The other members learn of the rebalance at their next heartbeat, two seconds later.
        harness.group.join(at(harness.now), 4);
        harness.advance(30_000);
        let (partitions, longest) = harness.stalled();
        if assignor == Assignor::CooperativeSticky {
            assert_eq!(partitions, 3, "only reassigned partitions stall");
            assert!(
                (900..=1_100).contains(&longest),
                "the stall lasts until the new member sees the second rebalance: {longest}"
            );
        } else {
            assert_eq!(partitions, 8, "all partitions stall except the slowest member's");
            assert!(longest <= 100, "the stall lasts until the slowest member polls: {longest}");
        }
    }
}

#[test]
fn dead_member_blocks_rebalancing_until_its_session_times_out() {
    for assignor in ASSIGNORS {
        let mut harness = Harness::new(assignor, 4);
        harness.die(4);
        harness.advance(90_000);
        let (partitions, longest) = harness.stalled();
        assert!((45_000..=48_200).contains(&longest), "{assignor:?}: {longest}");
        assert_eq!(
            partitions == 3,
            assignor == Assignor::CooperativeSticky,
            "cooperative rebalancing stalls only that member's partitions"
        );

        // The process restarts at once and joins as a new member. With an eager assignor, all consumption stops until
        // the old session times out.
        let mut harness = Harness::new(assignor, 4);
        harness.die(4);
        harness.group.join(at(harness.now), 5);
        harness.advance(90_000);
        let still = harness.stalled.iter().filter(|stalled| **stalled > 40_000).count();
        assert_eq!(still, if assignor == Assignor::CooperativeSticky { 3 } else { 12 }, "{assignor:?}");
    }
}

#[test]
fn member_exceeding_max_poll_interval_is_expelled_and_rejoins() {
    for assignor in ASSIGNORS {
        let mut harness = Harness::new(assignor, 3);
        harness.group.begin(at(harness.now), 3);
        harness.polled.insert(3, harness.now + 70_000);
        assert!(harness.advance(69_999).is_empty());
        assert_eq!(harness.advance(70_001), [3], "the member is removed a minute after its last poll");
        harness.advance(79_000);
        let owners =
            |harness: &Harness| -> BTreeSet<_> { (0..12).map(|partition| harness.group.owner(partition)).collect() };
        assert_eq!(owners(&harness), [Some(1), Some(2)].into(), "{assignor:?}: its partitions are reassigned");
        harness.advance(95_000);
        assert_eq!(
            owners(&harness),
            [Some(1), Some(2), Some(3)].into(),
            "{assignor:?}: the member rejoins after polling"
        );
    }
}

#[test]
fn paused_member_times_out_and_rejoins_when_it_polls() {
    for assignor in ASSIGNORS {
        let mut harness = Harness::new(assignor, 3);
        let has_partitions = |harness: &Harness| (0..12).any(|partition| harness.group.owner(partition) == Some(3));
        harness.group.fall_silent(at(harness.now), 3);
        assert!(harness.advance(54_999).is_empty());
        harness.group.go_on(3);
        assert!(harness.advance(60_000).is_empty() && has_partitions(&harness), "a short pause causes no rebalance");
        harness.group.fall_silent(at(harness.now), 3);
        assert_eq!(harness.advance(110_000), [3]);
        harness.group.go_on(3);
        harness.advance(120_000);
        assert!(!has_partitions(&harness), "{assignor:?}: the member has not polled yet");
        harness.group.poll(at(harness.now), 3);
        harness.advance(130_000);
        assert!(has_partitions(&harness), "{assignor:?}");
    }
}

#[test]
fn offsets_are_committed_between_batches() {
    let mut harness = Harness::new(Assignor::Range, 1);
    let committed = |harness: &mut Harness| std::iter::from_fn(|| harness.group.next_saved()).count();
    // The member has consumed since 3 s and committed at 8 s. Its next commit is due at 13 s, but its batch lasts until
    // 15 s.
    assert_eq!(committed(&mut harness), 12);
    harness.group.begin(at(10_000), 1);
    assert_eq!(committed(&mut harness), 0);
    harness.group.poll(at(15_000), 1);
    assert_eq!(committed(&mut harness), 12);
    // The member is now idle, and commits at 20 s and 25 s.
    harness.group.begin(at(26_000), 1);
    assert_eq!(committed(&mut harness), 12);
    harness.group.poll(at(29_000), 1);
    assert_eq!(committed(&mut harness), 0);
    harness.group.poll(at(30_000), 1);
    assert_eq!(committed(&mut harness), 12);
    // A member that dies during a batch commits nothing.
    harness.group.begin(at(31_000), 1);
    harness.group.fall_silent(at(40_000), 1);
    assert_eq!(committed(&mut harness), 0);
}

#[test]
fn assignors_assign_every_partition_once_and_evenly() {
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
fn invalid_stream_settings_are_rejected() {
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
            crate::test_settings::read(&format!(r#"(to: "", {settings})"#)).expect("the settings parse");
        let error = stream.validate().expect_err(settings).to_string();
        assert!(error.starts_with(&format!("{field}: ")), "{settings}: {error}");
    }
}
