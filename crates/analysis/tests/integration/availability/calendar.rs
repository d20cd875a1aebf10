//! An estimate follows the calendar, and waits until the system has settled.

use gameday_loader::Loaded;
use sim_core::SimDuration;
use sim_core::results::Verdict;

use super::traps::{ERRORS, assert_finding, assert_hours, fault, system};
use super::{EFFORT, assessment, first_measure, with_estimate};
use crate::helpers::near;

const MONTH: SimDuration = SimDuration::from_secs(30 * 86_400);
/// The service takes two requests per second, and rejects the others.
const LIMITED: [&str; 3] = [
    r#"services.api=(workers: 1, queue: 1, endpoints: {"get": [Sleep("500ms")]})"#,
    r#"workloads.users=(to: "api/get", rate: "1/s", arrivals: Deterministic)"#,
    r#"expect=[(slo: "users", good: "99.9%", within: "1min")]"#,
];

fn harmless() -> String {
    fault("Slow(1.1)", "db", r#""1min""#)
}

fn chance_in_month(loaded: &Loaded) -> f64 {
    with_estimate(loaded, EFFORT, |_, estimate| estimate.chance_within(0, 0.001, MONTH))
}

#[test]
fn a_yearly_peak_has_its_exact_weight_and_its_own_month() {
    for (hold, seconds) in [("6h", 21_600.0), ("90s", 90.0)] {
        let sale = format!(r#"workloads.users.rate=Spike(base: "1/s", peak: "10/s", at: "335d", hold: "{hold}")"#);
        let loaded = system(&harmless(), &[&LIMITED[..], &["duration=1y", &sale]].concat());

        assert_hours(&loaded, 1e3 * 8.0 * seconds / (365.0 * 86_400.0 + 9.0 * seconds));
        near(chance_in_month(&loaded), if hold == "6h" { 11.0 / 12.0 } else { 1.0 }, 0.001);
    }
}

#[test]
fn the_backlog_of_a_peak_counts_in_the_time_after_it() {
    // An hour at 3/s leaves 3,600 requests, which take another hour to drain. Nearly all of both hours are late.
    let sale = r#"workloads.users.rate=Spike(base: "1/s", peak: "3/s", at: "20d", hold: "1h")"#;
    let loaded = system(&harmless(), &[&LIMITED[..], &["duration=1000h", "services.api.queue=10000", sale]].concat());
    assert_hours(&loaded, 3.9);
}

#[test]
fn the_cost_covers_the_whole_day() {
    let cost =
        |overrides: &[&str]| with_estimate(&system(&harmless(), overrides), EFFORT, |_, estimate| estimate.cost());
    near(cost(&[]), 3.0 * 8_760.0, 1e-6);

    let scheduled = r#"services.api.autoscaler=Scheduled(max: 9, every: "1d", steps: [("12h", 9), ("18h", 2)])"#;
    near(cost(&[scheduled]), (1.0 + 9.0 / 4.0 + 2.0 * 3.0 / 4.0) * 8_760.0, 0.01);
    near(cost(&[r#"nodes={"all": (count: 3, cpu: "8", memory: "8Gi", price: 0.1)}"#]), 2_628.0, 1e-6);
}

#[test]
fn a_maintenance_window_meets_the_load_of_its_time() {
    let daily = ["duration=1d", r#"workloads.users.rate=Wave(mean: "2/s", amplitude: "80%", period: "1d")"#];
    for (from, load) in [("12h", 0.2), ("24h", 1.8)] {
        let window = format!(r#"(what: {ERRORS}, when: Every(interval: "1d", from: "{from}"), lasts: "5min")"#);
        assert_hours(&system(&window, &daily), load * 1e3 * 5.0 / 1_440.0);
    }
}

#[test]
fn every_month_has_four_or_five_weekly_windows() {
    for (lasts, chance) in [("15min", 0.0), ("8min", 1.0), ("10min", 0.75)] {
        let window = format!(r#"(what: {ERRORS}, when: Every(interval: "1w", from: "3d"), lasts: "{lasts}")"#);
        let found = chance_in_month(&system(&window, &["workloads.users.arrivals=Deterministic"]));
        assert!((found - chance).abs() < 0.09, "{lasts}: {found}");
    }
}

#[test]
fn periodic_faults_overlap_only_if_their_times_do() {
    let window = |from: &str| format!(r#"when: Every(interval: "10h", from: "{from}"), lasts: "1h""#);
    let windows = |second: &str| pair(&window("1h"), &window(second));

    assert_hours(&windows("1h"), 100.0);
    assert_hours(&windows("90min"), 50.0);
    assert_eq!(assessment(&windows("5h")).verdict(), Verdict::Pass);
}

/// Two replicas, each with a fault. A request fails only while both have theirs.
fn pair(first: &str, second: &str) -> Loaded {
    let faults = [(0, first), (1, second)]
        .map(|(pod, times)| format!(r#"(what: {ERRORS}, target: (service: "api", pod: {pod}), {times})"#));
    system(
        &faults.join(", "),
        &["services.api.balancer=RoundRobin", r#"workloads.users.policies=[Retry(attempts: 4, first: "1ms")]"#],
    )
}

#[test]
fn a_yearly_window_meets_one_of_the_nightly_ones() {
    let nightly = r#"when: Every(interval: "1d", from: "2h"), lasts: "3h""#;
    assert_hours(&pair(r#"when: Every(interval: "1y", from: "2401h"), lasts: "4h""#, nightly), 3.0 / 8.76);
}

#[test]
fn a_window_in_business_hours_meets_their_faults() {
    // On five days a week, a window of an hour meets a fault that is active for 1% of the business hours.
    let random = r#"when: BusinessHours(mean: "1000min", hour: 0), lasts: "10min""#;
    assert_hours(&pair(r#"when: Every(interval: "1d", from: "12h"), lasts: "1h""#, random), 1e3 * 0.05 / 168.0);
    assert!(first_measure(&pair(r#"when: Every(interval: "1d", from: "2h"), lasts: "1h""#, random)).0.value < 1e-6);
}

#[test]
fn a_spike_repeats_within_a_longer_wave_and_harms_the_next_cycle() {
    let hourly = ["duration=1h", r#"workloads.users.rate=Spike(base: "1/s", peak: "10/s", at: "20min", hold: "1min")"#];
    let other = r#"workloads.other=(to: "db/get", rate: Wave(mean: "0.1/s", amplitude: "50%", period: "1d"))"#;
    assert_hours(&system(&harmless(), &[&LIMITED[..], &hourly, &[other]].concat()), 1e3 * 480.0 / 4_140.0);

    let last = r#"workloads.users.rate=Spike(base: "1/s", peak: "3/s", at: "999h", hold: "1h")"#;
    assert_hours(
        &system(&harmless(), &[&LIMITED[..], &["duration=1000h", "services.api.queue=10000", last]].concat()),
        3.9,
    );
}

/// The database takes 2 of the 5 requests per second, so the service needs a cache that takes hours to fill.
const SLOW_CACHE: [&str; 4] = [
    r#"components.pages=Cache(entries: 20000, shared: true)"#,
    r#"services.api.endpoints.get=[Use(of: "pages", steps: [Call(to: "db/get")])]"#,
    r#"services.db=(workers: 2, queue: 4, endpoints: {"get": [Work("1s")]})"#,
    r#"workloads.users=(to: "api/get", rate: "5/s", keys: Uniform(keys: 10000))"#,
];
const FLUSH: &str = r#"(name: "it", what: Flush("pages"), when: Random(mean: "1000h"))"#;

#[test]
fn a_slow_cache_fills_before_an_episode_and_recovers_in_it() {
    let loaded = system(FLUSH, &[&SLOW_CACHE[..], &["expect[0].within=1min"]].concat());
    assert_hours(&loaded, 0.25);
    assert_eq!(assessment(&loaded).verdict(), Verdict::Pass);
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_cache_that_never_fills_is_inconclusive() {
    let endless = ["components.pages.entries=1000000000", "workloads.users.keys=Uniform(keys: 1000000000)"];
    assert_finding(&system(FLUSH, &[&SLOW_CACHE[..], &endless].concat()), Verdict::Inconclusive, "was still filling");
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_burn_rate_alert_has_the_history_of_its_windows() {
    // The page needs 14.4 × 0.1% ÷ 2% of an hour, and the operator five more minutes.
    let paged = [
        r#"monitoring=(slos: {"api": (objective: "99.9%")})"#,
        r#"actions=[(do: End("it"), when: On(fact: Alert("ErrorBudgetBurn")), takes: "5min")]"#,
    ];
    assert_hours(&system(&fault(r#"Errors("2%")"#, "api", "None"), &paged), 0.02 * 50.0 / 60.0);
}

#[test]
fn a_check_without_requests_ends_at_once() {
    let loaded = system(&harmless(), &["workloads.users.rate=0/s"]);
    assert_finding(&loaded, Verdict::Inconclusive, "sends no requests");
    assert!(with_estimate(&loaded, super::FULL_EFFORT, |_, estimate| estimate.events()) < 1_000_000);
}
