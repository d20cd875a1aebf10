//! Tests that the metrics and the health timeline agree with the detected incidents.

use super::{run, unhealthy};

#[test]
fn hanging_calls_lower_the_success_rate_and_health_of_a_service() {
    let results = run("zone", &[]);
    let ok = |kind, name| results.figure(kind, name, "ok_share").unwrap().value;
    assert!(ok("workload", "customers") < 95.0);
    assert!((ok("service", "web") - ok("workload", "customers")).abs() < 0.01);
    let rows = unhealthy(&results);
    assert!(rows.iter().any(|&(subject, _, from, to)| subject == "web" && from == 120.0 && to > 150.0), "{rows:?}");
}

#[test]
fn a_queue_and_its_consumer_are_degraded_during_a_backlog() {
    for (file, subjects) in [("slow-consumer", ["mails", "mailer"]), ("rebalance-loop", ["orders", "worker"])] {
        let fault = r#"faults=[(what: Slow(10.0), target: (service: "worker"), when: At("2min"), lasts: "2min")]"#;
        let overrides: &[&str] = if file == "rebalance-loop" { &[fault] } else { &[] };
        let results = run(file, overrides);
        let incident = results.troubles.iter().find(|incident| incident.kind == "backlog").expect("a backlog");
        let from = incident.from_s.unwrap_or(0.0);
        let to = incident.to_s.unwrap_or(results.simulated_seconds);
        let rows = unhealthy(&results);
        for subject in subjects {
            let overlaps =
                rows.iter().filter(|row| row.0 == subject).map(|row| (row.3.min(to) - row.2.max(from)).max(0.0));
            assert_eq!(overlaps.sum::<f64>(), to - from, "{file}, {subject}: {rows:?}");
        }
    }
}
