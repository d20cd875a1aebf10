//! Tests how interactive sessions show requests that hang.

use gameday_experiments::play::{Command, Session};
use serde_json::Value;

use crate::support::incident_scenarios::path;

#[test]
fn a_session_counts_a_hanging_request_as_late_once_it_exceeds_the_latency_threshold() {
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
    // A third of the replicas of both `web` and `orders` are lost, so 1 - (2/3)² = 5/9 of the requests hang.
    assert!((0.35..0.75).contains(&(number(link, "failed") / number(link, "ended"))), "{link}");
    let bad: f64 = moment["setbacks"].as_array().unwrap().iter().map(|cause| number(cause, "rate")).sum();
    assert!((bad - number(link, "late")).abs() < 1e-9, "{moment}");
    let samples = direct["charts"][0].as_array().unwrap();
    assert!(samples[..120].iter().all(|sample| number(sample, "late") < 10.0));
    assert!(samples[121..].iter().all(|sample| number(sample, "late") > 20.0), "{samples:?}");
    assert_eq!(view(&[125.3, 140.0, 130.0, 150.0])["charts"], direct["charts"]);
}

#[test]
fn a_session_shows_no_failed_or_overdue_requests_for_a_system_that_is_slow_by_design() {
    let slow = r#"services.orders.endpoints.request=[Sleep("3s")]"#;
    let mut session = Session::open(&path("zone.ron"), &[slow, "expect=[]", "faults=[]"].map(str::to_owned)).unwrap();
    session.apply(Command::GoTo(60.0), &|| false).unwrap();
    let moment = &session.view(&Value::Null)["moment"];
    let links = moment["links"].as_array().unwrap();
    assert!(links.iter().all(|link| link["failed"] == 0.0 && link["ended"].as_f64() > Some(40.0)), "{moment}");
    assert!(moment["setbacks"] == serde_json::json!([]) && moment["overdue"] == serde_json::json!([]), "{moment}");
}
