//! Tests how often latency confidence intervals contain the exact values for M/M/c queues, and the check verdicts that
//! depend on those intervals.
//!
//! `GAMEDAY_COVERAGE=100 cargo test --release -p gameday-analysis latency_intervals_cover -- --nocapture` runs
//! every case with 100 seeds and prints the table of docs/reference/statistics.md.

use sim_core::results::{Results, Verdict};

use super::load;
use crate::support::simulate;

/// The service rate of one worker, in requests per second.
const SERVICE_RATE: f64 = 10.0;
const METRICS: [&str; 4] = ["latency.mean", "latency.p50", "latency.p95", "latency.p99"];

#[derive(Clone, Copy)]
struct Queue {
    workers: u32,
    load: f64,
}

impl Queue {
    fn rate(self) -> f64 {
        self.load * f64::from(self.workers) * SERVICE_RATE
    }

    /// The exact values of [`METRICS`] in milliseconds, from the Erlang C formula.
    #[allow(clippy::disallowed_methods, reason = "a reference value may differ in its last bit")]
    fn exact(self) -> [f64; 4] {
        let offered = self.rate() / SERVICE_RATE;
        let blocked = (1..=self.workers).fold(1.0, |b, k| offered * b / (f64::from(k) + offered * b));
        let waits = blocked / (1.0 - self.load * (1.0 - blocked));
        let drain = f64::from(self.workers) * SERVICE_RATE - self.rate();
        let tail = |t: f64| {
            let service = (-SERVICE_RATE * t).exp();
            let wait = (-drain * t).exp();
            (1.0 - waits) * service + waits * (SERVICE_RATE * wait - drain * service) / (SERVICE_RATE - drain)
        };
        let quantile = |q: f64| {
            let halve = |(low, high): (f64, f64), _| match (low + high) / 2.0 {
                t if tail(t) > 1.0 - q => (t, high),
                t => (low, t),
            };
            (0..60).fold((0.0, 100.0), halve).0
        };
        [1.0 / SERVICE_RATE + waits / drain, quantile(0.5), quantile(0.95), quantile(0.99)].map(|s| 1e3 * s)
    }

    /// Measures `seconds` of each replication, after a warm-up of one minute.
    fn run(self, seed: u64, replications: u32, seconds: u64, expect: &str) -> Results {
        let overrides = [
            format!("services.s.workers={}", self.workers),
            format!("workloads.w.rate={}/s", self.rate()),
            format!("duration={}s", 60 + seconds),
            format!("replications={replications}"),
            format!("seed={seed}"),
            format!("expect=[{expect}]"),
        ];
        simulate(&load("mmc", &overrides.each_ref().map(String::as_str)))
    }

    /// Counts, for each metric, the runs that report a confidence interval, and the intervals that contain the exact
    /// value.
    fn coverage(self, seeds: u64, replications: u32, seconds: u64) -> [(u64, u64); 4] {
        let mut counts = [(0, 0); 4];
        for seed in 1..=seeds {
            let results = self.run(seed, replications, seconds, "");
            for ((name, exact), (given, covered)) in METRICS.iter().zip(self.exact()).zip(&mut counts) {
                let metric = results.figure("workload", "w", name).unwrap();
                if let Some((low, high)) = metric.low.zip(metric.high) {
                    *given += 1;
                    *covered += u64::from((low..=high).contains(&exact));
                }
            }
        }
        counts
    }
}

const BUSY: Queue = Queue { workers: 4, load: 0.9 };

#[test]
fn the_reference_latencies_match_textbook_queueing_results() {
    // The response time of an M/M/1 queue is exponential. Its rate is the service rate (10/s) minus the arrival rate
    // (5/s).
    let [mean, _, _, p99] = Queue { workers: 1, load: 0.5 }.exact();
    assert!((mean - 200.0).abs() < 1e-6 && (p99 - 200.0 * 2.0 * std::f64::consts::LN_10).abs() < 1e-6);
    assert!((BUSY.exact()[0] - 296.9).abs() < 0.1);
}

#[test]
fn latency_intervals_cover_the_true_value_90_percent_of_the_time_and_exist_for_most_long_runs() {
    let full = std::env::var("GAMEDAY_COVERAGE").ok().map(|seeds| seeds.parse::<u64>().unwrap());
    let mut totals = [(0, 0); 4];
    for (workers, load) in [(1, 0.5), (4, 0.5), (1, 0.9), (4, 0.9)] {
        let queue = Queue { workers, load };
        let long = (if load < 0.9 { 40_000.0 } else { 324_000.0 } / queue.rate()) as u64;
        for (replications, seconds, sample) in [(1, 600, 10), (5, 120, 6), (1, long, 2)] {
            let seeds = full.unwrap_or(sample);
            let counts = queue.coverage(seeds, replications, seconds);
            let cells = counts.map(|(given, covered)| format!("{covered} of {given}")).join(" | ");
            let row = format!("| M/M/{workers} at {}% | {replications} x {seconds} s | {cells} |", 100.0 * load);
            println!("{row}");
            for ((given, covered), total) in counts.into_iter().zip(&mut totals) {
                // Allow 10% of the confidence intervals to miss the exact value, and one miss even if there are fewer
                // than ten intervals.
                assert!(given - covered <= (given / 10).max(1), "{row}");
                assert!(seconds != long || given >= seeds * 85 / 100, "{row}");
                *total = (total.0 + given, total.1 + covered);
            }
        }
    }
    assert!(totals.iter().all(|(given, covered)| *given >= 20 && covered * 10 >= given * 9), "{totals:?}");
}

#[test]
fn checks_in_a_short_run_near_saturation_are_conclusive_only_for_thresholds_far_from_the_true_value() {
    // The true p99 is 1,219 ms, so the first check holds and the next two do not.
    let expect = r#"(metric: "w.latency.p99", below: "1250ms"), (metric: "w.latency.p99", below: "1150ms"),
        (slo: "w", good: "99%", within: "1100ms"),
        (metric: "w.latency.p99", below: "10s"), (metric: "w.latency.p99", below: "200ms")"#;
    for seed in 1..=12 {
        let results = BUSY.run(seed, 1, 600, expect);
        let verdicts: Vec<Verdict> = results.checks.iter().map(|check| check.verdict).collect();
        // Expect the first check to be inconclusive, unless the queue had not drained by the end of the run. That is an
        // unrecovered incident, so a missed limit then fails the check.
        let is_unrecovered = results.troubles.iter().any(|incident| incident.to_s.is_none());
        assert!(verdicts[0] == Verdict::Inconclusive || (is_unrecovered && seed > 1), "{seed}: {:?}", results.checks);
        assert!(!verdicts[1..3].contains(&Verdict::Pass), "{seed}: {:?}", results.checks);
        assert_eq!(verdicts[3..], [Verdict::Pass, Verdict::Fail], "{seed}");
        let first = &results.checks[0];
        if first.verdict == Verdict::Inconclusive && first.low.is_none() {
            assert!(first.reason.contains("too few bursts"), "{first:?}");
        }
    }
}

#[test]
fn a_percentile_is_computed_from_the_combined_samples_of_all_replications() {
    let results = BUSY.run(1, 40, 60, "");
    let pooled = results.distributions[0].histogram.quantile(0.99) as f64 / 1e6;
    assert_eq!(results.figure("workload", "w", "latency.p99").unwrap().value, pooled);
    assert!((pooled / BUSY.exact()[3] - 1.0).abs() < 0.2, "{pooled}");
}

#[test]
fn a_short_run_at_light_load_passes_a_generous_limit() {
    // The true p99 is 461 ms. The 240 requests of a run cannot support an SLO of 99%.
    let expect = r#"(metric: "w.latency.p99", below: "2s"), (metric: "w.latency.mean", below: "300ms"),
        (slo: "w", good: "95%", within: "2s")"#;
    for seed in 1..=10 {
        let results = Queue { workers: 4, load: 0.1 }.run(seed, 1, 60, expect);
        assert_eq!(results.checked(Verdict::Pass), 3, "{seed}: {:?}", results.checks);
    }
}

#[test]
fn a_deterministic_system_passes_a_tight_limit() {
    let expect = r#"expect=[(metric: "w.latency.p99", below: "101ms"), (metric: "w.latency.p999", below: "101ms")]"#;
    let mixed = r#"[Branch([(weight: 9, steps: [Work("1ms")]), (weight: 1, steps: [Work("100ms")])])]"#;
    for (steps, duration) in [(r#"[Work("100ms")]"#, "62s"), (r#"[Work("100ms")]"#, "11min"), (mixed, "2min")] {
        let overrides = [
            &format!("services.s.endpoints.e={steps}"),
            &format!("duration={duration}"),
            "services.s.workers=99",
            expect,
        ];
        let results = simulate(&load("mmc", &overrides));
        assert_eq!(results.checked(Verdict::Pass), 2, "{steps} for {duration}: {:?}", results.checks);
    }
}
