//! Measures how often `test` and `capacity` are right about systems whose true value is known exactly.
//!
//! docs/reference/statistics.md has the targets, and the command that prints the results.

#![expect(clippy::print_stdout, reason = "the counts are the result of a measurement")]

use serde_json::Value;

use crate::support::scratch::Scratch;

const SEEDS: u64 = 200;
/// The seeds that a sample of the long suite includes. Any other run has one.
const SAMPLED_SEEDS: u64 = 10;

/// A system whose workload `users` has a known fraction of bad requests.
struct System {
    /// The fields of the scenario, apart from its name, seed and check.
    fields: String,
    /// The SLO's field `within`, if it has one.
    within: String,
    bad: f64,
}

/// An M/M/c queue with a mean service time of 100 ms. The Erlang C formula gives its slow requests.
#[allow(clippy::disallowed_methods, reason = "a reference value may differ in its last bit")]
fn queue(workers: u32, utilisation: f64, threshold_s: f64) -> System {
    let offered = utilisation * f64::from(workers);
    let blocked = (1..=workers).fold(1.0, |b, k| offered * b / (f64::from(k) + offered * b));
    let waits = blocked / (1.0 - utilisation * (1.0 - blocked));
    let drain = 10.0 * (f64::from(workers) - offered);
    let service = (-10.0 * threshold_s).exp();
    let queued = (10.0 * (-drain * threshold_s).exp() - drain * service) / (10.0 - drain);

    let rate = 10.0 * offered;
    let fields = format!(
        r#"duration: "6min", warm_up: "1min", sample_every: "5s",
        services: {{ "api": (workers: {workers}, endpoints: {{ "get": [Work(Exponential(mean: "100ms"))] }}) }},
        workloads: {{ "users": (to: "api", rate: "{rate:.1}/s") }}"#
    );
    System { fields, within: format!(r#"within: "{threshold_s}s""#), bad: (1.0 - waits) * service + waits * queued }
}

fn errors(percent: f64) -> System {
    let fields = format!(
        r#"duration: "1min", sample_every: "3s",
        services: {{ "api": (workers: 64, error_rate: "{percent}%", endpoints: {{ "get": [Work("1ms")] }}) }},
        workloads: {{ "users": (to: "api", rate: "20/s") }}"#
    );
    System { fields, within: String::new(), bad: percent / 100.0 }
}

/// A fault makes one pod fail for 10 s. Only the database matters, because nobody checks the `others`.
fn outage(others: u32, when: &str, bad: f64) -> System {
    let fields = format!(
        r#"duration: "110s", warm_up: "10s", sample_every: "5s",
        services: {{
            "db": (workers: 64, endpoints: {{ "get": [Work("1ms")] }}),
            "web": (replicas: {others}, workers: 64, endpoints: {{ "get": [Work("1ms")] }}),
        }},
        workloads: {{
            "users": (to: "db", rate: "5/s"),
            "visitors": (to: "web", rate: "1/s", policies: [Retry(attempts: 5, elsewhere: true)]),
        }},
        faults: [(what: Errors("100%"), target: (count: 1), when: {when}, lasts: "10s")]"#
    );
    System { fields, within: String::new(), bad }
}

/// The seeds of this run. `GAMEDAY_SEEDS=5000..5200` selects fresh ones.
fn seeds() -> Vec<u64> {
    if std::env::var_os("GAMEDAY_SEEDS").is_some() || crate::support::slow_case_sampling::is_full("swarm") {
        return crate::support::generated::seeds(0..SEEDS);
    }
    let is_sampled = crate::support::slow_case_sampling::includes("swarm", std::thread::current().name().unwrap());
    Vec::from_iter(0..if is_sampled { SAMPLED_SEEDS } else { 1 })
}

fn scratch(file: &str, text: &str) -> Scratch {
    Scratch::new(&std::thread::current().name().unwrap().replace(':', "-"), file, text)
}

fn json(scratch: &Scratch, arguments: &str) -> Value {
    let output = scratch.run(&Vec::from_iter(arguments.split(' ').chain(["--format", "json"])));
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

fn contains(low: &Value, high: &Value, truth: f64) -> bool {
    low.as_f64().zip(high.as_f64()).is_some_and(|(low, high)| (low..=high).contains(&truth))
}

/// Runs `test` on each seed, with an SLO of which the system uses `budgets` error budgets. Returns how many tests pass,
/// how many fail, and how many print an interval with the true value.
fn outcomes(system: &System, budgets: f64, seeds: &[u64]) -> [usize; 3] {
    let System { fields, within, bad } = system;
    let good = 100.0 - 100.0 * bad / budgets;
    let experiments = String::from_iter(seeds.iter().map(|seed| format!(r#""{seed}": (seed: {seed}),"#)));
    let text = format!(
        r#"Scenario(name: "known", {fields},
        expect: [(slo: "users", good: "{good:.4}%", {within})],
        experiments: {{ {experiments} }})"#
    );

    let suite = json(&scratch("known.ron", &text), "test");
    let tests = suite["tests"].as_array().unwrap();
    let count = |status: &str| tests.iter().filter(|test| test["status"] == status).count();
    let checks = tests.iter().map(|test| &test["checks"][0]);
    let covered = checks.filter(|check| contains(&check["low"], &check["high"], 100.0 - 100.0 * bad)).count();
    [count("pass"), count("fail"), covered]
}

fn assert_calibrated(system: &System) {
    let seeds = seeds();
    if !is_calibrated(system, &seeds) {
        // A few seeds can miss a rate by chance, so all of them decide.
        assert!((seeds.len() as u64) < SEEDS && is_calibrated(system, &Vec::from_iter(0..SEEDS)));
    }
}

fn is_calibrated(system: &System, seeds: &[u64]) -> bool {
    let all = seeds.len();
    let [false_passes, _, covered_twice] = outcomes(system, 2.0, seeds);
    let [passes, false_alarms, covered_half] = outcomes(system, 0.5, seeds);
    println!(
        "{}, of {all}: twice the budget {false_passes} pass; half the budget {passes} pass, {false_alarms} fail; \
         intervals {covered_twice}, {covered_half}",
        std::thread::current().name().unwrap()
    );

    100 * false_passes.max(false_alarms) <= all
        && 100 * passes >= 95 * all
        && 100 * covered_twice.min(covered_half) >= 90 * all
}

#[test]
fn one_worker_at_50_percent() {
    assert_calibrated(&queue(1, 0.5, 0.9));
}

#[test]
fn one_worker_at_80_percent() {
    assert_calibrated(&queue(1, 0.8, 2.0));
}

#[test]
fn four_workers_at_90_percent() {
    assert_calibrated(&queue(4, 0.9, 1.2));
}

#[test]
fn one_worker_at_80_percent_with_a_timeout() {
    // The server still does the work of a request that has timed out, so the queue is the same.
    let system = queue(1, 0.8, 2.0);
    let fields = system.fields.replace(r#"to: "api","#, r#"to: "api", policies: [Timeout("2s")],"#);
    assert_calibrated(&System { fields, within: String::new(), ..system });
}

#[test]
fn one_worker_at_80_percent_with_a_short_queue() {
    // An M/M/1/K queue with room for 16 requests is full with the probability 0.2 × 0.8^16 / (1 − 0.8^17).
    let fields = queue(1, 0.8, 2.0).fields.replace("workers: 1,", "workers: 1, queue: 15,");
    assert_calibrated(&System { fields, within: String::new(), bad: 0.005_759 });
}

#[test]
fn one_worker_at_80_percent_behind_a_bulkhead() {
    // This is the same M/M/1/K queue.
    let fields = queue(1, 0.8, 2.0).fields.replace(r#"to: "api","#, r#"to: "api", policies: [Bulkhead(at_once: 16)],"#);
    assert_calibrated(&System { fields, within: String::new(), bad: 0.005_759 });
}

#[test]
fn one_worker_at_80_percent_beside_a_harmless_fault() {
    let system = queue(1, 0.8, 2.0);
    let fields = system.fields.replace("services: {", r#"services: { "blog": (endpoints: { "get": [Work("1ms")] }),"#);
    let fields = fields.replace("workloads: {", r#"workloads: { "readers": (to: "blog", rate: "1/s"),"#)
        + r#", faults: [(what: Slow(2.0), target: (service: "blog"), when: At("100s"), lasts: "10s")]"#;
    assert_calibrated(&System { fields, ..system });
}

#[test]
fn frequent_errors() {
    assert_calibrated(&errors(1.0));
}

#[test]
fn rare_errors() {
    assert_calibrated(&errors(0.05));
}

#[test]
fn one_harmful_victim_in_three() {
    assert_calibrated(&outage(2, r#"At("40s")"#, 0.1 / 3.0));
}

#[test]
fn one_harmful_victim_in_twelve() {
    assert_calibrated(&outage(11, r#"At("40s")"#, 0.1 / 12.0));
}

#[test]
#[allow(clippy::disallowed_methods, reason = "a reference value may differ in its last bit")]
fn one_harmful_victim_in_four_at_random_times() {
    // The database is hit every 400 s, and is down if that happened in the last 10 s.
    assert_calibrated(&outage(3, r#"Random(mean: "100s")"#, 1.0 - (-10.0_f64 / 400.0).exp()));
}

#[test]
fn the_interval_of_capacity_contains_the_limit_of_a_queue() {
    // 95% of the requests take less than 1.5 s up to 10 - ln(20) / 1.5 req/s.
    const LIMIT: f64 = 8.003;
    let fields = queue(1, 0.3, 1.5).fields;
    let text = format!(r#"Scenario(name: "queue", {fields}, expect: [(slo: "users", good: "95%", within: "1.5s")])"#);
    let scratch = scratch("queue.ron", &text);

    let seeds = seeds();
    let all = seeds.len();
    let answers =
        seeds.iter().map(|seed| json(&scratch, &format!("capacity queue.ron --seed {seed} --cap 16 --out {seed}")));
    let covered = answers.filter(|answer| contains(&answer["max_rate_low"], &answer["max_rate_high"], LIMIT)).count();
    println!("capacity, of {all}: intervals {covered}");
    assert!(100 * covered >= 90 * all);
}
