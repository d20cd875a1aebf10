//! Tests the invariants that every scenario in the library must satisfy.

use std::fmt::Write as _;

use gameday_loader::schema::{Probes, Service};
use models::world::{Fact, World};
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;
use sim_core::sim::{self, Observer, Sim};
use sim_core::{Seed, Time};

use super::result_helpers::{assert_between, value};
use crate::support::{self, SHORT_SCENARIOS};

/// The comment that opens a scenario.
fn header_comment(name: &str) -> String {
    let text = std::fs::read_to_string(support::folder().join(format!("{name}.ron"))).expect("a readable file");
    text.lines().take_while(|line| line.starts_with("//")).map(|line| format!("{line}\n")).collect()
}

/// The overrides in a line of a header comment: `--set path=value`, quoted or not.
fn overrides(line: &str) -> Vec<String> {
    let after_set = line.split("--set ").skip(1);
    let argument = |text: &str| match text.strip_prefix('\'') {
        Some(quoted) => quoted.split('\'').next().map(str::to_owned),
        None => text.split([' ', ',', ')', ':', ';']).next().map(|word| word.trim_end_matches('.').to_owned()),
    };
    after_set.filter_map(argument).collect()
}

#[test]
fn every_library_scenario_has_a_shortened_version_for_tests() {
    let files =
        std::fs::read_dir(support::folder()).expect("the library's folder").map(|entry| entry.expect("an entry"));
    let mut names: Vec<String> =
        files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".ron")?.to_owned())).collect();
    names.sort();
    assert_eq!(names, SHORT_SCENARIOS.iter().map(|(name, _)| *name).collect::<Vec<_>>());
}

#[test]
fn every_header_comment_suggests_valid_experiments() {
    for &(name, _) in SHORT_SCENARIOS {
        let header_comment = header_comment(name);
        assert!(
            header_comment.contains("// Look at") && header_comment.contains("// Try"),
            "{name} does not say what to look at and try"
        );
        let experiments: Vec<Vec<String>> =
            header_comment.lines().map(overrides).filter(|list| !list.is_empty()).collect();
        assert!(experiments.len() >= 3, "{name} has {} experiments", experiments.len());
        let unchanged = support::load(name, &[]);
        for experiment in &experiments {
            let experiment: Vec<&str> = experiment.iter().map(String::as_str).collect();
            let changed = support::load(name, &experiment);
            assert_ne!(changed.scenario, unchanged.scenario, "{name}: {experiment:?} changes nothing");
        }
    }
}

/// Formats a number with four significant digits and no trailing zeros.
fn four_digits(value: f64) -> String {
    let rounded: f64 = format!("{value:.3e}").parse().expect("a number as written");
    format!("{rounded}")
}

/// The text of a run's snapshot: its digest, which detects any change, and its metrics, which show what changed.
fn summary(results: &Results) -> String {
    let Results { scenario, seed, replications, digest, events, requests, .. } = results;
    let mut text =
        format!("{scenario}: seed {seed}, {replications} replications, {requests} requests, {events} events\n");
    writeln!(text, "digest {digest:016x}").expect("strings take all text");
    let mut subject = None;
    for result in results.figures.iter().filter(|result| result.metric.kind != "server" && result.metric.kind != "run")
    {
        if subject.replace((&result.metric.kind, &result.metric.subject))
            != Some((&result.metric.kind, &result.metric.subject))
        {
            write!(text, "\n{} {}\n", result.metric.kind, result.metric.subject).expect("strings take all text");
        }
        let ends = result.low.zip(result.high);
        let wider = ends.map(|(low, high)| (high - result.value).max(result.value - low));
        let width = wider.map_or(String::new(), |wider| format!(" +-{}", four_digits(wider)));
        writeln!(text, "  {:24} {}{width} {}", result.metric.name, four_digits(result.value), result.metric.unit)
            .expect("as above");
    }
    text
}

#[test]
fn every_short_scenario_matches_its_snapshot() {
    let mut snapshots = insta::Settings::clone_current();
    snapshots.set_snapshot_path("../snapshots");
    snapshots.set_prepend_module_to_snapshot(false);
    for &(name, overrides) in SHORT_SCENARIOS {
        let recorded = format!("library__{name}");
        let results = support::run(name, overrides);
        snapshots.bind(|| insta::assert_snapshot!(recorded, summary(&results)));
        let page = reports::html::report(&results, &support::load(name, overrides).text, "", "");
        assert!(page.len() <= 2_000_000, "the page of {name} has {} bytes", page.len());
    }
}

/// Whether any of the service's probes calls an endpoint.
fn is_probed_by_requests(service: &Service) -> bool {
    let Probes { startup, liveness, readiness, deep } = &service.probes;
    [startup, liveness, readiness, deep].into_iter().flatten().any(|probe| probe.endpoint.is_some())
}

#[derive(Default)]
struct Count {
    arrived: u64,
    completed: u64,
    failed: u64,
}

impl Observer<World> for Count {
    fn fact(&mut self, _now: Time, fact: &<World as sim::World>::Fact) {
        match fact {
            Fact::Called { customer: Some(_), .. } => self.arrived += 1,
            Fact::Returned { customer: Some(_), outcome, .. } => {
                self.completed += 1;
                self.failed += u64::from(!outcome.is_ok());
            }
            _ => {}
        }
    }
}

#[test]
fn no_request_is_lost_or_counted_twice() {
    for &(name, overrides) in support::sampled_library() {
        let overrides = [overrides, &["warm_up=0s", "replications=1"]].concat();
        let loaded = support::load(name, &overrides);
        let scenario = &loaded.scenario;
        let world =
            gameday_engine::assemble::assemble(scenario, &loaded.inputs, Seed::new(scenario.seed).replication(0));
        let mut sim = Sim::new(world, Count::default());
        sim.prime(World::start);
        sim.run_until(Time::ZERO + scenario.duration);
        let digest = sim.digest();
        let (world, count) = sim.into_parts();
        let waiting = count.arrived - count.completed;
        let one_hop = scenario.services.len() == 1 && !scenario.services.values().any(is_probed_by_requests);
        let in_flight = world.calls_in_flight() as u64;
        assert!(if one_hop { waiting == in_flight } else { waiting <= in_flight }, "{name}: {waiting}, {in_flight}");

        // The metrics must agree with the counts of the `Count` observer. Attaching that observer must not change the
        // run's digest.
        let results = support::run(name, &overrides);
        let metric = |name| value(&results, "", name) as u64;
        assert_eq!((metric("requests"), metric("ok") + metric("failed")), (count.arrived, count.completed), "{name}");
        assert_eq!((metric("failed"), results.requests), (count.failed, world.requests()), "{name}");
        assert_eq!(
            results.digest,
            sim_core::digest::Digest::combine(std::iter::once(digest)),
            "{name}: an observer changed the run"
        );
    }
}

#[test]
fn outcome_counts_sum_to_the_request_total_and_confidence_intervals_have_valid_bounds() {
    for &(name, overrides) in support::sampled_library() {
        let results = support::run(name, &[overrides, &["warm_up=2s"]].concat());
        for all in results.figures.iter().filter(|result| result.metric.name == "requests") {
            let same = |result: &&MetricValue| {
                (&result.metric.kind, &result.metric.subject) == (&all.metric.kind, &all.metric.subject)
            };
            let of_name = |wanted: &dyn Fn(&str) -> bool| -> f64 {
                results
                    .figures
                    .iter()
                    .filter(same)
                    .filter(|result| wanted(&result.metric.name))
                    .map(|result| result.value)
                    .sum()
            };
            let failed = of_name(&|name| name == "failed");
            let by_reason = of_name(&|name| name.starts_with("failed."));
            let ended = of_name(&|name| ["ok", "failed", "unfinished"].contains(&name));
            let label = format!("{name}: {} {}", all.metric.kind, all.metric.subject);
            assert!((by_reason - failed).abs() < 1e-6, "{label}: {by_reason} failed for a reason, {failed} in all");
            assert!((ended - all.value).abs() < 1e-6, "{label}: {ended} of {} requests", all.value);
        }
        for result in &results.figures {
            let most = if result.metric.unit == "%" && result.value <= 100.0 { 100.0 } else { f64::INFINITY };
            let ends = result.low.unwrap_or(0.0) >= 0.0 && result.high.unwrap_or(0.0) <= most;
            assert!(ends, "{name}: {result:?}");
        }
    }
}

#[test]
fn no_metric_includes_the_warm_up() {
    // The attempts counted by the servers must add up to the service's total. Only attempts that are queued at the
    // start or end of the measured period can make them differ.
    let results =
        support::run("balancers", &["duration=20s", "warm_up=15s", "services.web.balancer=LeastConnections()"]);
    let taken: f64 = (0..10).map(|server| value(&results, &format!("web[{server}]"), "taken")).sum();
    assert_between(taken / value(&results, "web", "attempts"), 0.99, 1.01);
    assert_between(value(&results, "customers", "requests"), 1_750.0 * 4.9, 1_750.0 * 5.1);
    let working: f64 = (0..10).map(|server| value(&results, &format!("web[{server}]"), "working")).sum();
    assert_between(
        working / 40.0,
        0.99 * value(&results, "web", "cpu") / 100.0,
        1.01 * value(&results, "web", "cpu") / 100.0,
    );
}
