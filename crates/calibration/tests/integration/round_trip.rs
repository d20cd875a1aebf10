//! Runs a known scenario. Calibration must recover its values from the exported telemetry.

use std::sync::LazyLock;
use std::sync::atomic::AtomicBool;

use gameday_analysis::simulation::observe;
use gameday_calibration::Verdict;
use gameday_engine::access_log::AccessLogObserver;
use gameday_engine::counters::Count;
use gameday_engine::spans::Spans;
use gameday_loader::schema::{Step, walk};
use gameday_loader::text::Source;

use crate::support::{Calibrated, EMPTY, calibrate, load, near};

/// The ground-truth scenario. Its workers are 40% to 65% busy, so that queueing is a significant part of the latency.
const KNOWN: &str = r#"Scenario(
    name: "Known",
    duration: "10min",
    services: {
        "shop": (replicas: 2, workers: 4, endpoints: { "buy": [
            Work(LogNormal(mean: "25ms", cv: 0.8)),
            Call(to: "stock/reserve"),
            Branch([(weight: 0.3, steps: [Call(to: "mail/send")]), (weight: 0.7)]),
        ] }),
        "stock": (replicas: 1, workers: 2, error_rate: "2%", endpoints: {
            "reserve": [Work(Exponential(mean: "8ms"))],
        }),
        "mail": (endpoints: { "send": [Work("10ms")] }),
    },
    workloads: { "crowd": (to: "shop/buy", rate: Steps([("0s", "80/s"), ("4min", "130/s"), ("7min", "80/s")])) },
)"#;

/// The `KNOWN` system with guessed values, as an import of its configuration would give. Calibration starts from it.
const GUESSED: &str = r#"Scenario(
    name: "Guessed",
    duration: "10min",
    services: {
        "shop": (replicas: 2, workers: 4, endpoints: {
            "buy": [
                Work("2ms"), // guess
                Call(to: "stock/reserve"), // guess
                Call(to: "mail/send"), // guess
            ],
        }),
        "stock": (replicas: 1, workers: 2, endpoints: {
            "reserve": [
                Work("2ms"), // guess
                Call(to: "mail/send"), // guess: wrong
            ],
        }),
        "mail": (endpoints: { "send": [Work("2ms")] }), // guess
    },
    workloads: { "crowd": (to: "shop/buy", rate: "10/s") }, // guess
)
"#;

/// The telemetry exported from a run of `KNOWN`: the access log, traces of 10% of the requests, and metrics.
static EXPORTS: LazyLock<[String; 3]> = LazyLock::new(|| {
    let loaded = load(&Source::new("known.ron", KNOWN), &[]);
    let scenario = &loaded.scenario;
    let inputs = &loaded.inputs;
    let stop = AtomicBool::new(false);
    let requests = observe(scenario, inputs, AccessLogObserver::new(scenario), &stop).unwrap().finish();
    let spans = observe(scenario, inputs, Spans::new(scenario, 10), &stop).unwrap().finish();
    let counters = observe(scenario, inputs, Count::new(scenario), &stop).unwrap().finish(scenario);
    let metrics = reports::openmetrics::over_time(&crate::support::simulate(&loaded), &counters);
    [reports::access_log::text(&requests), reports::trace::chrome(&spans, 1), metrics]
});

/// The mean time of a successful request in a service's only endpoint, outside its calls, in milliseconds.
fn own_time(calibrated: &Calibrated, service: &str) -> f64 {
    let endpoints = &calibrated.scenario.services[service].endpoints;
    assert_eq!(endpoints.len(), 1);
    let mut total = 0.0;
    walk("endpoint", &endpoints[0], &mut |path, step| {
        if let (Step::Work(length) | Step::Sleep(length), false) = (step, path.contains("steps")) {
            total += 1e3 * length.mean(&Default::default()).unwrap();
        }
    });
    total
}

#[test]
fn calibration_recovers_the_original_scenario_from_its_log_and_traces() {
    let calibrated = calibrate(&GUESSED.replace(": wrong", ""), &[&EXPORTS[0], &EXPORTS[1]]);
    assert_eq!(calibrated.result.verdict, Verdict::Matches);
    for (service, time) in [("shop", 25.0), ("stock", 8.0), ("mail", 10.0)] {
        near(own_time(&calibrated, service), time, 0.03);
    }
    near(calibrated.rate(), 95.0, 0.02);
    assert!(calibrated.reports("to mail"), "stock never calls mail");
    let run = calibrated.run_with(80, &["replications=4"]);
    near(run.calls("mail"), 0.294, 0.08);
    near(run.error_rate(), 0.02, 0.2);
}

#[test]
fn sampled_traces_alone_recover_the_service_times() {
    // Only 10% of requests are traced, so calibration simulates a tenth of the real load and finds no queueing to
    // subtract. It therefore estimates 26 ms for `shop`: the true 25 ms plus 1 ms of queueing. Queueing at `stock`
    // happens outside its spans, and is attributed to the caller.
    let calibrated = calibrate(&GUESSED.replace(": wrong", ""), &[&EXPORTS[1]]);
    let Step::Work(work) = &calibrated.scenario.services["shop"].endpoints[0][0] else { panic!("Work comes first") };
    near(1e3 * work.mean(&Default::default()).unwrap(), 26.0, 0.03);
    near(own_time(&calibrated, "stock"), 8.0, 0.03);
}

#[test]
fn metrics_recover_the_service_times() {
    let base: String = GUESSED.split_inclusive('\n').filter(|line| !line.contains("wrong")).collect();
    let calibrated = calibrate(&base, &[&EXPORTS[2]]);
    near(own_time(&calibrated, "stock"), 8.0, 0.1);
    near(own_time(&calibrated, "mail"), 10.0, 0.1);
}

#[test]
fn exported_telemetry_gives_a_valid_scenario_without_a_base_scenario() {
    let calibrated = calibrate(EMPTY, &[&EXPORTS[0], &EXPORTS[1]]);
    assert_eq!(calibrated.services(), ["mail", "shop", "stock"]);
    near(own_time(&calibrated, "shop"), 25.0, 0.2);
}
