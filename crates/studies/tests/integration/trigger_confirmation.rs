//! Tests that `--confirm-cause` confirms an incident's trigger by running again without it. The submodules test
//! inferred triggers and which harm is attributed to a release.
#![expect(clippy::print_stderr, reason = "the measurements are read with --nocapture")]

mod inferred_triggers;
mod releases;

use std::hash::Hasher;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use gameday_analysis::Progress;
use gameday_loader::Loaded;
use gameday_loader::schema::Scenario;
use gameday_loader::text::Source;
use gameday_studies::confirm::{RUNS_MAX, confirm, without};
use models::world::{Event, Fact, World};
use rayon::prelude::*;
use sim_core::digest::Digest;
use sim_core::results::Results;
use sim_core::trigger::{self, Attribution, Role, Status};
use sim_core::{Observer, Time};

use crate::support::fixtures::incident_triggers::{fault, faults, text};
use crate::support::generated::{Case, seeds};
use crate::support::{incident_scenarios, simulate};

fn parse(text: &str) -> Loaded {
    let loaded = gameday_analysis::parse(&Source::new("shop.ron", text), Path::new(""));
    loaded.unwrap_or_else(|diagnostics| panic!("{}", diagnostics.render(false)))
}

/// Loads the shop scenario at 30 req/s, with the additional fields in `more`.
fn shop(more: &str) -> Loaded {
    parse(&text("\"30/s\"", more))
}

fn confirmed(loaded: &Loaded) -> Results {
    let mut results = simulate(loaded);
    assert!(confirm(&loaded.scenario, &loaded.inputs, &mut results, &(), &AtomicBool::new(false)));
    results
}

fn worst(results: &Results) -> Attribution {
    results.triggers.first().cloned().expect("the run has an incident")
}

/// The descriptions of the events with this role, sorted.
fn named(found: &Attribution, role: Role) -> Vec<&str> {
    let mut names: Vec<&str> = found.with_role(role).map(|event| event.description.as_str()).collect();
    names.sort_unstable();
    names
}

/// The terminal summary, without line breaks and alignment.
fn summary(results: &Results) -> String {
    reports::terminal::summary(results, 100, false).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_causes(results: &Results, status: Status, causes: &[&str], phrase: &str) {
    let found = worst(results);
    assert_eq!((found.status, &named(&found, Role::Cause)[..]), (status, causes), "{found:?}");
    assert!(summary(results).contains(phrase), "{}", summary(results));
}

#[test]
fn the_harmful_fault_is_confirmed_as_the_trigger_and_a_simultaneous_harmless_one_is_not() {
    let loaded = shop(&faults(&[fault("a", "Errors(\"50%\")", "store", 60), fault("b", "Slow(1.2)", "store", 60)]));
    let results = confirmed(&loaded);
    assert_causes(&results, Status::Confirmed, &["fault a"], "fault a (confirmed): the incident disappears without it");
    assert_eq!(named(&worst(&results), Role::Unrelated), ["fault b"]);
    let plain = simulate(&loaded);
    let described = [0, 1].map(|index| reports::describe_trigger(&plain, index));
    assert_eq!(described, [Some("Preceded by: fault a.".to_owned()), None]);
    assert_eq!((results.digest, results.figures, results.troubles), (plain.digest, plain.figures, plain.troubles));
}

#[test]
fn two_faults_that_harm_only_in_combination_are_confirmed_together() {
    let results =
        confirmed(&shop(&faults(&[fault("a", "Slow(2.1)", "store", 55), fault("b", "Slow(2.1)", "store", 60)])));
    assert_causes(&results, Status::Together, &["fault a", "fault b"], "together (confirmed)");
}

#[test]
fn two_faults_that_each_suffice_are_reported_as_alternative_causes() {
    let both = [fault("a", "Errors(\"100%\")", "store", 60), fault("b", "ExpiredCertificate", "store", 60)];
    let results = confirmed(&shop(&faults(&both)));
    assert_causes(&results, Status::Either, &["fault a", "fault b"], "disappears only if both are removed");
    assert!(results.troubles[0].trigger.as_ref().is_some_and(|trigger| trigger.contains(" or ")));
}

#[test]
fn the_reported_contribution_of_each_fault_matches_the_errors_that_it_adds() {
    let both = [fault("a", "Errors(\"20%\")", "store", 60), fault("b", "Errors(\"10%\")", "shop", 60)];
    let results = confirmed(&shop(&faults(&both)));
    assert_causes(&results, Status::Contributes, &["fault a", "fault b"], "% smaller without it) contribute");
    // The two faults together fail 28% of requests. Removing one leaves 10% or 20%, a reduction by 18/28 or 8/28.
    for (event, expected) in worst(&results).events.iter().zip([0.18 / 0.28, 0.08 / 0.28]) {
        assert!((event.reduction.unwrap() - expected).abs() < 0.06, "{event:?}");
    }
}

#[test]
fn an_inferred_trigger_is_dropped_if_the_incident_also_occurs_without_it() {
    // The store is overloaded from the start, and the slowdown of the shop changes nothing.
    let loaded = parse(&text("\"150/s\"", &faults(&[fault("a", "Slow(3.0)", "shop", 0)])));
    assert_eq!(simulate(&loaded).troubles[0].trigger.as_deref(), Some("fault a"));
    let results = confirmed(&loaded);
    assert_causes(&results, Status::NoEvent, &[], "configuration or load Ruled out fault a");
    assert_eq!((&results.troubles[0].trigger, named(&worst(&results), Role::Refuted)), (&None, vec!["fault a"]));
}

#[test]
fn every_kind_of_traffic_increase_is_confirmed_as_the_trigger_by_a_rerun_at_the_earlier_rate() {
    for rate in [
        r#"Steps([("0s", "30/s"), ("30s", "33/s"), ("1min", "150/s"), ("90s", "33/s")])"#,
        r#"Ramp([("1min", "30/s"), ("70s", "90/s"), ("80s", "150/s"), ("90s", "30/s")])"#,
        r#"Spike(base: "30/s", peak: "150/s", at: "1min", hold: "20s")"#,
        r#"Shaped(rate: "30/s", by: [
            Steps([("0s", "100%"), ("10s", "110%")]), Spike(peak: "500%", at: "1min", hold: "20s"),
        ])"#,
        r#"Sum([Constant("30/s"), Steps([("0s", "0/s"), ("1min", "120/s"), ("80s", "0/s")])])"#,
    ] {
        let loaded = parse(&text(rate, ""));
        let found = worst(&confirmed(&loaded));
        let causes: Vec<_> = found.with_role(Role::Cause).collect();
        assert_eq!((found.status, causes.len(), causes[0].at_s), (Status::Confirmed, 1, 60.0), "{rate}: {found:?}");
        assert_identical_until_removed(&loaded, causes[0]);
    }
}

#[test]
fn a_traffic_increase_is_not_blamed_for_errors_that_do_not_depend_on_load() {
    let surge = r#"Steps([("0s", "2/s"), ("1min", "50/s")])"#;
    let results = confirmed(&parse(&text(surge, &faults(&[fault("a", "Errors(\"50%\")", "store", 60)]))));
    assert_causes(&results, Status::Confirmed, &["fault a"], "fault a (confirmed)");
}

#[test]
fn a_harmless_fault_is_not_blamed_for_the_harmful_fault_scheduled_after_it() {
    let chained = r#"(name: "b", what: Errors("50%"), target: (service: "store"), when: On(fact: Ends("a")))"#;
    let results = confirmed(&shop(&faults(&[fault("a", "Slow(2.0)", "mail", 10), chained.to_owned()])));
    assert_causes(&results, Status::Confirmed, &["fault b"], "fault b (confirmed)");
}

#[test]
fn confirmation_blames_only_the_defective_push_among_several() {
    let loaded = shop(
        r#"releases: [
            (service: "store", version: (name: "good")),
            (service: "store", version: (name: "bad", error_rate: "30%")),
        ],
        pipelines: { "ci": (
            teams: {
                "a": (pushes: At("10s"), changes: { "store good": 1 }),
                "b": (pushes: At("1min"), changes: { "store bad": 1 }),
            },
            jobs: { "deploy": (takes: "10s", deploy: true) },
        ) },"#,
    );
    let results = confirmed(&loaded);
    assert_causes(&results, Status::Confirmed, &["release store bad"], "release store bad (confirmed)");
    assert_identical_until_removed(&loaded, &worst(&results).events[0]);
}

#[test]
fn triggers_of_blocked_drains_and_redeliveries_are_confirmed() {
    for (name, cause) in [("blocked-drain", "actions[0]"), ("visibility", "workloads.users")] {
        let all = confirmed(&incident_scenarios::load(name, &["duration=30min"])).triggers;
        assert!(!all.is_empty(), "{name}");
        for found in all {
            assert_eq!((found.status, found.events[0].path.as_str()), (Status::Confirmed, cause), "{found:?}");
        }
    }
}

/// An observer that computes two hashes: one of all simulation events before `until`, and one of the request arrivals
/// of the whole run.
#[derive(Default)]
struct Fingerprint {
    until: f64,
    events: Digest,
    arrivals: Digest,
    /// The time and the fault of every injection.
    injections: Vec<(Time, u16)>,
}

impl Observer<World> for Fingerprint {
    fn event(&mut self, now: Time, event: &Event) {
        if now.as_secs_f64() < self.until {
            self.events.add(&(now, event));
        }
    }

    fn fact(&mut self, now: Time, fact: &Fact) {
        match *fact {
            Fact::Called { customer: Some(_), number, .. } => self.arrivals.add(&(now, number)),
            Fact::Injected { fault, .. } => self.injections.push((now, fault.0)),
            _ => {}
        }
    }
}

/// Asserts that the runs with and without `event` are identical until it occurs, and returns their fingerprints.
#[track_caller]
fn assert_identical_until_removed(loaded: &Loaded, event: &trigger::Event) -> [Fingerprint; 2] {
    let changed = without(&loaded.scenario, &loaded.inputs, 0, event).expect("the event can be removed");
    let observe = |scenario: &Scenario| {
        // Stop hashing 1 ms before the event, because its recorded time is rounded to milliseconds.
        let fingerprint = Fingerprint { until: event.at_s - 1e-3, ..Fingerprint::default() };
        gameday_analysis::simulation::observe(scenario, &loaded.inputs, fingerprint, &AtomicBool::new(false)).unwrap()
    };
    let [with, without] = [&loaded.scenario, &changed].map(observe);
    assert_ne!(with.events, Digest::default());
    assert_eq!(with.events.finish(), without.events.finish(), "{event:?}");
    [with, without]
}

#[test]
fn removing_an_event_changes_no_earlier_event_and_no_other_random_draw() {
    // The first two faults share a default name on purpose. A fault's name seeds its random times and targets, so this
    // tests that removing one fault does not disturb the other.
    let loaded = shop(
        r#"faults: [
            (what: Slow(1.1), target: (service: "store", count: 1), when: Random(mean: "20s"), lasts: "5s"),
            (what: Slow(1.2), target: (service: "store", count: 1), when: Random(mean: "20s"), lasts: "5s"),
            (what: Errors("50%"), target: (service: "store", version: "v2"), when: At("100s")),
            (what: Deploy("mail v2"), when: At("40s")),
            (what: Slow(1.1), target: (service: "shop"), when: At("30s"), until: Phase("store v2", Promoted)),
        ],
        actions: [(do: Scale(service: "shop", to: 3), when: At("20s"), takes: Exponential(mean: "5s"))],
        releases: [
            (service: "store", when: At("1min"), version: (name: "v2")),
            (service: "mail", version: (name: "v2")),
        ],"#,
    );
    let found = worst(&confirmed(&loaded));
    assert_eq!(found.events.len(), 7, "{found:?}");
    for event in &found.events {
        let [with, without] = assert_identical_until_removed(&loaded, event);
        assert_eq!(with.arrivals, without.arrivals, "{event:?}");
        let index = loaded.scenario.injections().position(|spec| spec.path == event.path);
        let others = with.injections.iter().filter(|(_, fault)| Some(usize::from(*fault)) != index);
        assert_eq!(others.copied().collect::<Vec<_>>(), without.injections, "{event:?}");
    }
}

/// Counts the planned runs, and sets `stop` when there are more than `limit`.
struct Counter {
    runs: AtomicUsize,
    limit: usize,
    stop: AtomicBool,
}

impl Counter {
    fn up_to(limit: usize) -> Counter {
        Counter { runs: AtomicUsize::new(0), limit, stop: AtomicBool::new(false) }
    }
}

impl Progress for Counter {
    fn planned(&self, runs: usize) {
        self.stop.fetch_or(self.runs.fetch_add(runs, Ordering::Relaxed) + runs > self.limit, Ordering::Relaxed);
    }
}

#[test]
fn two_harmful_faults_among_sixty_harmless_ones_are_found_within_the_run_limit() {
    // Put 60 harmless faults before the two harmful faults, so that only bisection can find the second harmful fault
    // within the run budget.
    let mut list: Vec<String> = (0..60).map(|index| fault(&index.to_string(), "Slow(2.0)", "mail", 120)).collect();
    list.extend([fault("a", "Errors(\"100%\")", "store", 120), fault("b", "ExpiredCertificate", "shop", 121)]);
    let loaded = shop(&faults(&list));
    let mut results = simulate(&loaded);
    let counter = Counter::up_to(RUNS_MAX);
    assert!(confirm(&loaded.scenario, &loaded.inputs, &mut results, &counter, &counter.stop));
    assert_causes(&results, Status::Either, &["fault a", "fault b"], "more, individually");
}

#[test]
fn a_harmless_fault_is_not_confirmed_for_incidents_that_arise_by_chance() {
    // At 88% load, the store's short queues overflow now and then. The fault only reorders its requests.
    let jitter =
        r#"faults: [(what: Latency(delay: Exponential(mean: "5ms")), target: (service: "store"), when: At("1s"))],"#;
    let mut incidents = 0;
    for seed in 1..=10 {
        let system = text("\"88/s\"", &format!("{jitter} seed: {seed},")).replace("queue: 10", "queue: 16");
        for found in confirmed(&parse(&system.replace("Work(\"20ms\")", "Work(Exponential(mean: \"20ms\"))"))).triggers
        {
            assert_eq!(found.blamed().count(), 0, "seed {seed}: {found:?}");
            incidents += 1;
        }
    }
    assert!(incidents >= 6, "{incidents}");
}

#[test]
fn an_interrupted_confirmation_leaves_the_inferred_triggers_unchanged() {
    let loaded = shop(&faults(&[fault("a", "Errors(\"50%\")", "store", 60)]));
    let inferred = simulate(&loaded);
    for limit in [0, 1, 2] {
        let mut results = inferred.clone();
        let counter = Counter::up_to(limit);
        assert!(!confirm(&loaded.scenario, &loaded.inputs, &mut results, &counter, &counter.stop), "{limit}");
        assert_eq!(results.triggers, inferred.triggers);
    }
}

#[test]
fn confirmation_reruns_the_replication_that_had_the_incident() {
    let rare =
        r#"faults: [(name: "rare", what: Errors("50%"), target: (service: "store"), when: Random(mean: "10min"))],"#;
    let later = (1..20)
        .map(|seed| shop(&format!("{rare} replications: 4, seed: {seed},")))
        .find(|loaded| simulate(loaded).triggers.first().is_some_and(|found| found.replication > 0));
    let results = confirmed(&later.expect("the first replication of some seed has no incident"));
    assert_causes(&results, Status::Confirmed, &["fault rare"], "fault rare (confirmed)");
}

/// Returns the scenario path of the decoy, a harmless event that a generated test case contains. It is the only event
/// in the `healthy` scenario, and the last entry of its list in the `harmed` scenario.
fn decoy(case: &Case) -> String {
    let [harmed, healthy] = [&case.harmed, &case.healthy].map(|text| case.load(text).scenario);
    match (healthy.faults.len(), healthy.releases.len()) {
        (1, _) => format!("faults[{}]", harmed.faults.len() - 1),
        (_, 1) => format!("releases[{}]", harmed.releases.len() - 1),
        _ => format!("actions[{}]", harmed.actions.len() - 1),
    }
}

#[test]
fn a_harmless_event_in_a_generated_scenario_is_never_confirmed_as_the_trigger() {
    let is_blamed = |seed: &u64| {
        let case = Case::generate(*seed);
        let decoy = decoy(&case);
        let all = confirmed(&case.load(&case.harmed)).triggers;
        eprintln!("seed {seed}: {}: {:?}", case.change, all.iter().map(|found| found.status).collect::<Vec<_>>());
        let blames = |found: &&Attribution| found.blamed().any(|event| event.path == decoy);
        all.iter().find(blames).inspect(|found| eprintln!("{found:?}")).is_some()
    };
    let blamed: Vec<u64> = seeds(0..8).into_par_iter().filter(is_blamed).collect();
    assert_eq!(blamed, [0; 0]);
}

#[test]
fn an_event_that_only_postpones_an_incident_is_not_confirmed() {
    let found = worst(&confirmed(&incident_scenarios::load("leak", &[])));
    assert_eq!((found.status, found.blamed().count()), (Status::Contributes, 2), "{found:?}");
}

#[test]
fn a_fault_is_only_a_contributing_cause_if_some_errors_remain_without_it() {
    let list = [fault("a", "Errors(\"1.2%\")", "shop", 60), fault("b", "Errors(\"0.6%\")", "shop", 60)];
    let found = worst(&confirmed(&parse(&text("\"300/s\"", &faults(&list)).replace("20ms", "1ms"))));
    assert_eq!(found.status, Status::Contributes, "{found:?}");
}

#[test]
fn confirmation_is_inconclusive_if_removing_the_event_removes_all_traffic() {
    let system = text(r#"Steps([("0s", "0/s"), ("30s", "20/s")])"#, "").replace("queue: 10", "down: true");
    assert_eq!(worst(&confirmed(&parse(&system))).status, Status::Inconclusive);
}
