//! Tests that checks on paging consider every incident, and take alert routing into account.

use super::{ERRORS, OUTAGE, check, file};
use crate::support::TempFolder;
use crate::support::fixtures::alerts::{PROMPT, faults};

#[test]
fn a_pager_delay_check_fails_unless_every_incident_pages_in_time() {
    assert_eq!(check(&[ERRORS], &[], PROMPT), "Pass");
    assert!(check(&[ERRORS], &[], &PROMPT.replace("2min", "10s")).starts_with("Fail"));
    assert_eq!(
        check(&["{ alert: Down, expr: up == 0 }"], &[], PROMPT),
        "Fail the incident of users at 2min never paged"
    );
    let missed = faults("2min", "8min");
    assert_eq!(
        check(&[ERRORS], &[&missed, "duration=12min"], PROMPT),
        "Fail the incident of users at 8min never paged"
    );
    let unfinished = "Inconclusive the incident of users at 8min had not paged when the run ended";
    assert_eq!(check(&[ERRORS], &[&missed, "duration=9min"], PROMPT), unfinished);
}

#[test]
fn a_missing_page_is_inconclusive_if_no_rule_is_evaluable() {
    assert_eq!(
        check(&["{ alert: Probe, expr: probe_success == 0 }"], &[], PROMPT),
        "Inconclusive the incident of users at 2min never paged; Probe is not evaluable"
    );
}

#[test]
fn a_page_for_one_incident_does_not_satisfy_the_check_for_another() {
    let later = check(&[ERRORS], &[&faults("8min", "2min"), "duration=20min"], &PROMPT.replace("2min", "15min"));
    assert_eq!(later, "Fail the incident of users at 2min never paged");
    let lingering = ERRORS.replace(" }", ", keep_firing_for: 1h }");
    let earlier = check(&[&lingering], &[&faults("2min", "8min"), "duration=12min"], PROMPT);
    assert!(earlier.starts_with("Inconclusive") && earlier.ends_with("Errors was already firing"), "{earlier}");
}

#[test]
fn a_page_about_an_unrelated_service_does_not_pass_the_pager_check() {
    let batch = r#"services.batch=(endpoints: { "run": [Work("1ms")] })"#;
    let faults = r#"faults=[(what: Errors("50%"), target: (service: "shop"), when: At("2min"), lasts: "3min"),
        (what: Pause, target: (service: "batch"), when: At("2min"), lasts: "3min")]"#;
    let down = "{ alert: Down, expr: up == 0 }";
    let result = check(&[down], &[batch, faults], PROMPT);
    assert!(result.ends_with("Down: it is about batch, which users does not call"), "{result}");
    assert_eq!(check(&[down, ERRORS], &[batch, faults], PROMPT), "Pass");
}

#[test]
fn a_pager_check_does_not_rely_on_an_alert_that_fires_before_its_query_has_enough_history() {
    let ratio = r#"sum(rate(http_requests_total{code="500"}[4m])) / sum(rate(http_requests_total[4m])) > 0.1"#;
    let rule = format!("{{ alert: A, expr: '{ratio}' }}");
    assert!(check(&[&rule], &[], PROMPT).ends_with("it fired before the run had the 4min of history that it needs"));
    assert_eq!(check(&[&rule], &[], &PROMPT.replace("2min", "3min")), "Pass");
}

#[test]
fn unsimulated_routes_and_inhibitions_make_a_pager_check_inconclusive() {
    let folder = TempFolder::new("alerts-paging", "outage.ron", OUTAGE);
    let rules = [ERRORS, "{ alert: Disk, expr: disk_free_bytes < 1, labels: { severity: critical } }"];
    let verdict = |rules: &[&str], config: &str, limit: &str| {
        let receivers = "receivers: [{ name: nobody }, { name: on-call, pagerduty_configs: [{}] }]";
        folder.write("alertmanager.yaml", &format!("{config}\n{receivers}\n"));
        folder.write("rules.yaml", &file(rules));
        let monitoring = r#"monitoring: (rules: ["rules.yaml"], alertmanager: "alertmanager.yaml")"#;
        let text = OUTAGE.replace("    faults:", &format!("{monitoring}, expect: [({limit})], faults:"));
        let loaded =
            gameday_analysis::parse(&gameday_loader::text::Source::new("outage.ron", &text), folder.path()).unwrap();
        let check = crate::support::simulate(&loaded).checks.remove(0);
        format!("{:?} {}", check.verdict, check.reason).trim().to_owned()
    };
    let inhibiting = |severity| {
        format!("route: {{ receiver: on-call }}\ninhibit_rules: [{{ source_matchers: [severity={severity}] }}]")
    };
    let quiet = r#"metric: "pager.messages", below: 1"#;
    let lingering = ERRORS.replace(" }", ", keep_firing_for: 1h }");
    let results = [
        verdict(&rules, "route: { receiver: nobody }", PROMPT),
        verdict(&rules, &inhibiting("critical"), PROMPT),
        verdict(&rules, &inhibiting("info"), PROMPT),
        verdict(
            &rules,
            "route: { receiver: nobody, routes: [{ receiver: on-call, mute_time_intervals: [a] }] }",
            PROMPT,
        ),
        verdict(
            &rules[..1],
            "route: { receiver: nobody, routes: [{ receiver: on-call, matchers: [env=prod] }] }",
            quiet,
        ),
        verdict(&[&lingering], "route: { receiver: on-call, group_wait: 10m }", quiet),
        verdict(&rules[..1], "route: { receiver: nobody }", quiet),
    ];
    insta::assert_snapshot!(results.join("\n"), @r#"
    Fail the incident of users at 2min never paged; Disk is not evaluable
    Inconclusive the incident of users at 2min may not page in time: Errors: Disk can inhibit it, and is not fully evaluable
    Pass
    Inconclusive the incident of users at 2min may not page in time: Errors: the route to "on-call" has time intervals, which are not modelled
    Inconclusive Errors: a route needs the label env, which no series or rule has
    Inconclusive Errors: its notification was still due when the run ended
    Pass
    "#);
}
