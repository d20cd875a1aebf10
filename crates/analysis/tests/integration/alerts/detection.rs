//! Tests that an alert does not count as detecting an incident if it would also fire without the fault.

use gameday_test_support::WrittenTables;
use sim_core::results::{Notice, Results, Verdict};

use super::{ERRORS, outcomes, run};

const WATCHDOG: &str = "{ alert: Watchdog, expr: vector(1) }";
/// An alert unrelated to the fault. It is pending from the first scrape, and happens to start firing during the outage.
const FEW_PODS: &str = "{ alert: FewPods, expr: count(up) < 3, for: 2m }";
const BUSY: &str = "{ alert: Busy, expr: 'sum(rate(http_requests_total[1m])) > 5' }";
/// An override that raises the traffic during the outage, to a level that the service can handle.
const RISE: &str = r#"workloads.users.rate=Steps([("0s", "3/s"), ("130s", "10/s")])"#;

fn detector(results: &Results) -> Option<&str> {
    match &results.troubles[0].notice {
        Notice::By(alarm) => Some(&alarm.alert),
        _ => None,
    }
}

#[test]
fn an_absent_alert_on_an_unsimulated_series_does_not_page() {
    let gone = "{ alert: SchedulerGone, expr: 'absent(up{job=\"kube-scheduler\"} == 1)', for: 3m }";
    let results = run(&[gone, "{ alert: ShopGone, expr: 'absent(up{job=\"shop\"})' }"], &[]);
    let expected = ["SchedulerGone not_applicable no series of up has job=\"kube-scheduler\"", "ShopGone silent"];
    assert_eq!(outcomes(&results), expected);
    assert_eq!(results.troubles[0].notice, Notice::None(None));
    assert_eq!(results.figure("pager", "", "messages").unwrap().value, 0.0);
}

#[test]
fn alerts_that_also_fire_without_the_fault_do_not_count_as_detections() {
    let results = run(&[WATCHDOG, FEW_PODS, BUSY], &[RISE]);
    let from_start = "fired_without_fault its condition holds from the start";
    let expected =
        [format!("Watchdog {from_start}"), format!("FewPods {from_start}"), "Busy fired_without_fault".into()];
    assert_eq!(outcomes(&results), expected);
    assert_eq!(results.troubles[0].notice, Notice::None(None));
    assert!(results.figure("pager", "", "delay").is_none());
    assert_eq!(results.figure("alert", "Busy", "fired_without_fault").unwrap().value, 1.0);

    let late = ERRORS.replace(" }", ", for: 90s }");
    let with_others = run(&[WATCHDOG, FEW_PODS, BUSY, &late], &[RISE]);
    assert_eq!(detector(&with_others), Some("Errors"));
    assert_eq!(with_others.troubles[0].notice, run(&[&late], &[RISE]).troubles[0].notice);
    assert_eq!(with_others.digest, results.digest);
}

#[test]
fn an_alert_detects_an_overload_caused_by_traffic_alone() {
    let slow = r#"services.shop=(replicas: 1, workers: 1, queue: 2, endpoints: { "buy": [Work("200ms")] })"#;
    let calm = r#"workloads.users.rate=Steps([("0s", "0.3/s"), ("130s", "10/s")])"#;
    let harmless = r#"faults=[(what: Slow(1.01), target: (service: "shop"), when: At("10s"), lasts: "5s")]"#;
    for faults in ["faults=[]", harmless] {
        let results = run(&[WATCHDOG, FEW_PODS, ERRORS], &[slow, calm, faults]);
        assert_eq!(detector(&results), Some("Errors"), "{faults}");
    }
}

#[test]
fn a_check_that_an_alert_fires_passes_only_if_the_fault_caused_the_firing() {
    let fires = r#"expect=[(metric: "FewPods.rang", above: 0), (metric: "pager.messages", above: 0)]"#;
    let verdicts = |results: Results| results.checks.iter().map(|check| check.verdict).collect::<Vec<_>>();
    assert_eq!(verdicts(run(&[FEW_PODS], &[fires])), [Verdict::Fail; 2]);
    assert_eq!(verdicts(run(&[FEW_PODS, ERRORS], &[&fires.replace("FewPods", "Errors")])), [Verdict::Pass; 2]);
    assert_eq!(verdicts(run(&[FEW_PODS], &[r#"expect=[(metric: "FewPods.rang", below: 1)]"#])), [Verdict::Fail]);
}

#[test]
fn operator_actions_ignore_alerts_that_also_fire_without_the_fault() {
    let acts = |alert: &str, faults: &[&str]| {
        let action = format!(r#"actions=[(do: Scale(service: "shop", to: 4), when: On(fact: Alert({alert:?})))]"#);
        let results = run(&[BUSY, ERRORS], &[&[RISE, action.as_str()], faults].concat());
        !results.entries("actions", []).is_empty()
    };
    assert!(acts("Errors", &[]));
    assert!(!acts("Busy", &[]));
    // In a scenario with no faults, the operator action does respond to the `Busy` alert, because there is no
    // fault-free run to mark it as a false alarm.
    assert!(acts("Busy", &["faults=[]"]));
}
