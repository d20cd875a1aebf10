//! Tests that a healthy system has no incident and no degraded period, at any level of traffic.

use super::{assert_incident, fault, periods, run, shop, unhealthy};

#[test]
fn a_healthy_multi_service_system_has_no_incidents_or_degraded_periods() {
    for seed in 1..=4 {
        let results = run("healthy-desk", &[&format!("seed={seed}")]);
        assert_eq!((periods(&results), unhealthy(&results)), (vec![], vec![]), "seed {seed}");
    }
}

#[test]
fn background_errors_within_the_error_budget_are_not_reported_as_an_incident() {
    let cases = [
        ("0.05%", r#"(slo: "users", good: "99.9%", within: "200ms")"#),
        ("0.5%", r#"(metric: "users.p99", below: "100ms")"#),
        ("0.7%", ""),
        ("3%", r#"(slo: "users", good: "95%", within: "100ms")"#),
    ];
    let traffic = [("0.2/s", "1h", 6), ("2/s", "10min", 6), ("20/s", "5min", 4), ("500/s", "1min", 1)];
    for (errors, expect) in cases {
        let errors = fault(&format!(r#"Errors("{errors}")"#), "0s", "");
        let expect = format!("expect=[{expect}]");
        for (rate, duration, seeds) in traffic {
            for seed in 1..=seeds {
                let set =
                    [format!("workloads.users.rate={rate}"), format!("duration={duration}"), format!("seed={seed}")];
                let results = shop(&[&errors, &expect, &set[0], &set[1], &set[2]]);
                assert_eq!((periods(&results), unhealthy(&results)), (vec![], vec![]), "{errors} {expect} {set:?}");
            }
        }
    }
}

#[test]
fn background_errors_do_not_extend_the_reported_duration_of_an_incident() {
    let faults = r#"faults=[
        (what: Errors("2%"), target: (service: "web"), when: At("0s")),
        (what: Errors("20%"), target: (service: "db"), when: At("4min"), lasts: "1min"),
    ]"#;
    for seed in 1..=4 {
        let results = shop(&[faults, r#"expect=[(slo: "users", good: "95%")]"#, &format!("seed={seed}")]);
        assert_incident(&results, (240.0, 300.0), 8.0);
    }
}

#[test]
fn a_slowdown_at_low_traffic_marks_the_service_as_degraded() {
    for seed in 1..=4 {
        let results =
            shop(&[&format!("seed={seed}"), "workloads.users.rate=0.5/s", &fault("Slow(15.0)", "4min", "2min")]);
        let rows = unhealthy(&results);
        let of_db: Vec<_> = rows.iter().filter(|row| row.0 == "db").collect();
        assert!(
            matches!(of_db[..], [(.., from, to)] if (225.0..265.0).contains(from) && (335.0..380.0).contains(to)),
            "{rows:?}"
        );
    }
}
