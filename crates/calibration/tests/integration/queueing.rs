//! Tests of how calibration attributes waiting inside and before spans to locks, CPU, queues or the network.

use gameday_calibration::Verdict;

use crate::support::fixtures::telemetry::{Servers, Traces, combined, counter, log, reply, traces};
use crate::support::{EMPTY, SHOP, calibrate, near};

fn front(settings: &str) -> String {
    SHOP.replace("workers: None", settings).replace("\"shop\"", "\"front\"")
}

#[test]
fn calibration_reproduces_a_single_threaded_server_whose_spans_include_queueing_time() {
    let mut thread = Servers(vec![0.0]);
    let mut latencies = Vec::new();
    let recording = traces(40, 120, |trace, start| {
        let (_, end) = thread.serve(start, trace.about(15.0));
        latencies.push(end - start);
        trace.root(start + 1.0, end - 1.0);
    });
    sim_core::order::Order::order_by(&mut latencies[..], f64::total_cmp);
    let cpu = reply(&[counter("process_cpu_seconds_total", "job=front", 0.6)]);
    for settings in ["workers: 1", "workers: None, cores: 1"] {
        for files in [&[&*recording][..], &[&recording, &cpu]] {
            let calibrated = calibrate(&front(settings), files);
            near(calibrated.run(40).clients("p50"), latencies[latencies.len() / 2], 0.1);
            near(calibrated.run(100).goodput(), 1e3 / 15.0, 0.05);
        }
    }
}

#[test]
fn no_lock_is_inferred_for_threads_that_share_a_core() {
    // The start, the remaining work and the trace of each request in progress.
    let mut running = Vec::<(f64, f64, (u64, u64))>::new();
    let mut now = 0.0;
    let recording = traces(30, 120, |trace: &mut Traces, start| {
        let id = trace.id;
        while now < start {
            let count = running.len() as f64;
            let least = running.iter().map(|request| request.1).fold(f64::MAX, f64::min);
            let step = if running.is_empty() { start - now } else { (least * count).min(start - now) };
            now += step.max(1e-9);
            running.iter_mut().for_each(|request| request.1 -= step / count);
            for (begin, _, id) in running.extract_if(.., |request| request.1 < 1e-6) {
                trace.id = id;
                trace.root(begin + 1.0, now - 1.0);
            }
        }
        running.push((start, trace.about(15.0), id));
    });
    let cpu = reply(&[counter("process_cpu_seconds_total", "job=front", 0.45)]);
    assert!(!calibrate(&front("workers: None, cores: 1"), &[&recording, &cpu]).text().contains("Lock("));
}

#[test]
fn no_lock_is_inferred_from_a_slight_slowdown_of_concurrent_requests() {
    let mut previous = f64::MIN;
    let recording = traces(30, 150, |trace, start| {
        let end = start + trace.about(20.0) + 0.15 * (previous + 6.0 - start).max(0.0);
        previous = start;
        trace.root(start, end);
    });
    near(calibrate(EMPTY, &[&recording]).run(400).goodput(), 400.0, 0.05);
}

#[test]
fn an_unexplained_gap_between_client_and_server_spans_is_reported_as_a_mismatch() {
    let recording = traces(10, 60, |trace, start| {
        let gap = 1.0 - 40.0 * libm::log(trace.uniform());
        let length = trace.about(80.0);
        let end = trace.delayed_call("a", start, gap, length);
        trace.root(start, end);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    assert!(calibrated.result.verdict != Verdict::Matches && calibrated.reports("before its spans begin"));
}

#[test]
fn network_time_counts_in_both_measured_and_simulated_latency() {
    let recording = traces(10, 60, |trace, start| {
        let end = trace.delayed_call("a", start, 8.0, 2.0);
        trace.root(start, end);
    });
    let result = calibrate(EMPTY, &[&recording]).result;
    let row = result.endpoints.iter().find(|row| row.place == "a/get-item").unwrap();
    near(row.simulated.latency[0].unwrap(), 0.01, 0.03);
    assert_eq!(result.verdict, Verdict::Matches);
}

#[test]
fn assumed_cpu_time_is_reduced_if_latency_is_steady_under_random_arrivals() {
    // Round a third of the timestamps down to an even second, so that the arrivals per second vary as much as random
    // arrivals would.
    let requests = log(10, 120, |number, time| {
        let line = combined(time, "GET /", 200, &format!("0.{}", 100 + number % 9));
        if number / 10 % 3 == 0 {
            line.replace(&time[..8], &format!("{}{}", &time[..7], number / 10 % 10 / 2 * 2))
        } else {
            line
        }
    });
    let calibrated = calibrate(&front("workers: None, cores: 1"), &[&requests]);
    near(calibrated.run(10).clients("p95"), 108.0, 0.15);
    assert!(calibrated.reports("reduced from 0.5"));
    assert!(calibrated.text().lines().any(|line| line.contains("Work(") && line.ends_with("// guess")));
}

#[test]
fn assumed_cpu_time_is_not_reduced_if_arrivals_are_evenly_paced() {
    let second = |second: u32| {
        let time = format!("10:{:02}:{:02}", second / 60, second % 60);
        let line = move |number: u32| combined(&time, "GET /", 200, &format!("0.0{}\n", 43 + number % 5));
        (0..7 + second * 3 % 7).map(line)
    };
    let requests: String = (0..240).flat_map(second).collect();
    let calibrated = calibrate(&front("workers: None, cores: 1"), &[&requests]);
    assert!(calibrated.run(60).goodput() < 40.0 && !calibrated.reports("reduced from"));
}

#[test]
fn weak_evidence_of_a_mutex_leaves_the_scenario_unvalidated() {
    let mut mutex = Servers(vec![0.0]);
    let recording = traces(10, 400, |trace, start| {
        let length = trace.log_normal(100.0, 0.33);
        let (granted, _) = mutex.serve(start, 0.2 * length);
        trace.root(start + 1.0, granted + length - 1.0);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    assert_eq!(calibrated.result.verdict, Verdict::Unvalidated);
    assert!(
        calibrated.result.summary.contains("a lock that would saturate at about 5"),
        "{}",
        calibrated.result.summary
    );
}

#[test]
#[ignore = "long suite: recordings"]
fn calibration_preserves_1000_queries_per_request() {
    let recording = traces(1, 6, |trace, start| {
        let end = (0..1_000).fold(start, |at, _| trace.query("db", at, 0.5));
        trace.root(start, end);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    let rate = |name: &str| {
        calibrated.result.endpoints.iter().find(|row| row.place.starts_with(name)).unwrap().simulated.rate.unwrap()
    };
    near(rate("db/") / rate("front/"), 1_000.0, 0.01);
}
