//! Metrics, the health timeline and interactive sessions agree with the incidents.

use gameday_experiments::play::{Command, Session};
use serde_json::Value;

use super::{run, unhealthy};
use crate::diagnosis::path;

#[test]
fn a_service_counts_the_calls_that_hang() {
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

#[test]
fn a_session_counts_a_request_when_it_passes_the_threshold() {
    let view = |stops: &[f64]| {
        let mut session = Session::open(&path("zone.ron"), &[]).unwrap();
        for seconds in stops {
            session.apply(Command::GoTo(*seconds), &|| false).unwrap();
        }
        session.view(&Value::Null)
    };
    let number = |of: &Value, key: &str| of[key].as_f64().unwrap();
    let direct = view(&[150.0]);
    let moment = &direct["moment"];
    let link = moment["links"].as_array().unwrap().iter().find(|link| link["from"] == "workloads.customers").unwrap();
    // A third of `web` and a third of `orders` are lost, so five of nine requests hang.
    assert!((0.35..0.75).contains(&(number(link, "failed") / number(link, "ended"))), "{link}");
    let bad: f64 = moment["setbacks"].as_array().unwrap().iter().map(|cause| number(cause, "rate")).sum();
    assert!((bad - number(link, "late")).abs() < 1e-9, "{moment}");
    let samples = direct["charts"][0].as_array().unwrap();
    assert!(samples[..120].iter().all(|sample| number(sample, "late") < 10.0));
    assert!(samples[121..].iter().all(|sample| number(sample, "late") > 20.0), "{samples:?}");
    assert_eq!(view(&[125.3, 140.0, 130.0, 150.0])["charts"], direct["charts"]);
}

#[test]
fn a_session_does_not_mark_a_system_that_is_slow_by_design() {
    let slow = r#"services.orders.endpoints.request=[Sleep("3s")]"#;
    let mut session = Session::open(&path("zone.ron"), &[slow, "expect=[]", "faults=[]"].map(str::to_owned)).unwrap();
    session.apply(Command::GoTo(60.0), &|| false).unwrap();
    let moment = &session.view(&Value::Null)["moment"];
    let links = moment["links"].as_array().unwrap();
    assert!(links.iter().all(|link| link["failed"] == 0.0 && link["ended"].as_f64() > Some(40.0)), "{moment}");
    assert!(moment["setbacks"] == serde_json::json!([]) && moment["overdue"] == serde_json::json!([]), "{moment}");
}
