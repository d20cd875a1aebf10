//! Tests StatefulSets and their volumes.

mod lost_nodes;
mod ordering;
mod zones;

use gameday_engine::assemble::assemble;
use models::check::Ledger;
use models::cluster::PodState;
use models::world::World;
use sim_core::{Seed, Sim, SimDuration, Time};

use crate::support::incident_scenarios::{causes, load, path, run};

const SCENARIO: &str = "stateful-set";
const PARALLEL: &str = "services.db.stateful.pod_management=Parallel";

/// The state of a pod at one second of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Pod {
    ordinal: u32,
    /// The pod's version number, which is 0 for the initial version.
    version: u16,
    zone: Option<u16>,
    state: PodState,
}

/// The state of all pods at each second of a run. The world's invariants are checked at each second too.
struct Timeline(Vec<Vec<Pod>>);

impl Timeline {
    fn new(overrides: &[&str]) -> Timeline {
        let loaded = load(SCENARIO, overrides);
        let world = assemble(&loaded.scenario, &loaded.inputs, Seed::new(1));
        let mut sim = Sim::new(world, Ledger::new([Some((0, 10))]));
        sim.prime(World::start);
        let second = |second: u64| {
            sim.run_until(Time::ZERO + SimDuration::from_secs(second) + SimDuration::from_nanos(1));
            sim.world().check();
            let pods = sim.world().pod_states();
            pods.map(|(set, ordinal, zone, state)| Pod {
                ordinal,
                version: set.0,
                zone: zone.map(|zone| zone.0),
                state,
            })
            .collect()
        };
        Timeline((0..loaded.scenario.duration.as_secs_f64() as u64).map(second).collect())
    }

    fn pod(&self, second: usize, ordinal: u32) -> Option<Pod> {
        self.0[second].iter().find(|pod| pod.ordinal == ordinal).copied()
    }

    fn last(&self, ordinal: u32) -> Option<Pod> {
        self.pod(self.0.len() - 1, ordinal)
    }

    /// Returns the first second, at or after `from`, in which the pod with this ordinal satisfies `holds`.
    fn first(&self, from: usize, ordinal: u32, holds: impl Fn(Option<Pod>) -> bool) -> Option<usize> {
        (from..self.0.len()).find(|second| holds(self.pod(*second, ordinal)))
    }

    /// Returns the first second, at or after `from`, in which the pod with this ordinal is ready.
    fn ready(&self, from: usize, ordinal: u32) -> Option<usize> {
        self.first(from, ordinal, |pod| pod.is_some_and(|pod| pod.state == PodState::Ready))
    }

    /// The version of each of the three pods at the end of the run, by ordinal.
    fn versions(&self) -> [Option<u16>; 3] {
        [0, 1, 2].map(|ordinal| self.last(ordinal).map(|pod| pod.version))
    }
}

/// Asserts that something happened at `expected`, or up to two probe periods later.
#[track_caller]
fn assert_at(found: Option<usize>, expected: usize) {
    assert!(found.is_some_and(|found| (expected..=expected + 4).contains(&found)), "{found:?}, expected {expected}");
}

#[track_caller]
fn assert_cause(overrides: &[&str], claim: &str) {
    let causes = causes(&run(SCENARIO, overrides));
    assert!(causes.contains(claim), "{causes}");
}

#[test]
fn impossible_and_ineffective_settings_are_rejected() {
    let release = |rollout: &str| {
        format!(r#"releases=[(service: "db", when: At("1min"), version: (name: "v2"), rollout: {rollout})]"#)
    };
    let cases: [(&[&str], &str); 8] = [
        (&["services.db.rollout=Rolling()"], "`max_surge` must be 0, found 25%"),
        (&["services.db.rollout=Recreate()"], "cannot use the rollout strategy Recreate"),
        (&[&release("BlueGreen()")], "cannot use the rollout strategy BlueGreen"),
        (&["services.db.stateful=(update: OnDelete, partition: 1)"], "no effect with `update: OnDelete`"),
        (&["services.db.stateful.volume.scope=Node"], "never attached"),
        (&["services.db.stateful.volume=(scope: Node)", "services.db.pod.spread=[]", "nodes={}"], "requires `nodes`"),
        (&[r#"cluster.node_lifecycle=(out_of_service_after: "2min", delete_after: "1min")"#], "at most `delete_after`"),
        (&[r#"actions=[(do: OutOfService, when: At("1min"), lasts: "1min")]"#], "removed when the node returns"),
    ];
    for (overrides, message) in cases {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        let Err(diagnostics) = gameday_analysis::load(&path("stateful-set.ron"), &overrides) else {
            panic!("{overrides:?} was accepted");
        };
        let text = diagnostics.render(false);
        assert!(text.contains(message), "{text}");
    }
}

#[test]
fn advice_suggests_valid_node_fencing_pod_management_volume_and_spread_changes() {
    let base = [
        r#"faults=[(what: LoseZone, when: At("2min"))]"#,
        r#"releases=[(service: "db", when: At("1min"), version: (name: "v2"))]"#,
        "services.db.pod.spread=[]",
    ];
    let changes = load(SCENARIO, &base).scenario.candidate_changes();
    for path in [
        "cluster.node_lifecycle.out_of_service_after",
        "services.db.stateful.pod_management",
        "services.db.stateful.volume.scope",
        "services.db.pod.spread",
        "services.db.rollout",
        "nodes.main.count",
    ] {
        let offered: Vec<_> = changes.iter().filter(|change| change.path == path).collect();
        assert!(!offered.is_empty(), "{path}");
        for change in offered {
            load(SCENARIO, &[&base[..], &[&format!("{path}={}", change.value)]].concat());
        }
    }
}

#[test]
fn validation_warns_if_a_partition_or_on_delete_strategy_keeps_a_release_from_updating_all_pods() {
    let release = r#"releases=[(service: "db", when: At("1min"), version: (name: "v2"))]"#;
    let warnings = |overrides: &[&str]| gameday_loader::validate::held_releases(&load(SCENARIO, overrides).scenario);
    for setting in ["services.db.stateful.partition=2", "services.db.stateful.update=OnDelete"] {
        let paths: Vec<String> = warnings(&[release, setting]).into_iter().map(|warning| warning.path).collect();
        assert_eq!(paths, [setting.split('=').next().expect("it has a path")]);
        assert!(warnings(&[setting]).is_empty());
    }
    assert!(warnings(&[release]).is_empty());
}

#[test]
fn the_stuck_stateful_set_scenario_has_the_documented_causes_and_recovery_times() {
    let taint = "cluster.node_lifecycle.out_of_service_after=30s";
    let cases: [(&[&str], Option<f64>, &str); 4] = [
        (&[], None, "is not replaced while its node is unreachable"),
        (&[taint], Some(235.0), "is not replaced while its node is unreachable"),
        (&[r#"actions=[(do: ForceDeletePods, when: At("4min"))]"#], Some(635.0), "to be detached from a lost node"),
        (&[taint, "nodes.main.count=3"], None, "its volume is in eu, zone"),
    ];
    for (overrides, end, claim) in cases {
        let results = crate::support::run("stuck-stateful-set", overrides);
        let found = results.troubles[0].to_s;
        assert!(found.zip(end).map_or(found == end, |(found, end)| (found - end).abs() <= 5.0), "{found:?}");
        assert!(causes(&results).contains(claim), "{}", causes(&results));
    }
}
