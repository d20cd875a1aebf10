//! Tests results for systems with many services, components and incidents, to exercise the analysis's lookup indexes.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::harm::Harm;
use sim_core::results::{Results, Verdict};
use sim_core::root_cause::Evidence;

use crate::support::simulate;

fn run(fields: &str) -> Results {
    let source = Source::new("large.ron", format!("Scenario(name: \"large\", {fields})"));
    simulate(&gameday_analysis::parse(&source, Path::new("")).unwrap_or_else(|found| panic!("{}", found.render(false))))
}

/// Calls `entry` for each number in `0..count`, and joins the results with commas.
fn each(count: usize, entry: &dyn Fn(usize) -> String) -> String {
    (0..count).map(entry).collect::<Vec<_>>().join(",\n")
}

#[test]
fn each_of_many_simultaneous_incidents_has_its_own_trigger() {
    const TEAMS: usize = 30;
    let services = each(TEAMS, &|at| {
        format!(
            r#""front{at}": (endpoints: {{ "get": [Call(to: "back{at}")] }}),
            "back{at}": (endpoints: {{ "get": [Work("1ms")] }})"#
        )
    });
    let workloads = each(TEAMS, &|at| format!(r#""users{at}": (to: "front{at}", rate: "10/s")"#));
    let faults = each(TEAMS, &|at| {
        format!(r#"(name: "f{at}", what: Errors("80%"), target: (service: "back{at}"), when: At("15s"), lasts: "10s")"#)
    });
    let results = run(&format!(
        r#"duration: "40s", sample_every: "1s", services: {{ {services} }},
        workloads: {{ {workloads} }}, faults: [{faults}]"#
    ));
    assert_eq!(results.troubles.len(), TEAMS);
    for incident in &results.troubles {
        assert_eq!(incident.trigger, Some(incident.subject.replace("users", "fault f")));
    }
}

#[test]
fn only_the_used_cache_among_hundreds_reports_a_hit_ratio() {
    const SERVICES: usize = 300;
    let services = each(SERVICES, &|at| {
        format!(r#""s{at}": (endpoints: {{ "idle": [], "get": [Use(of: "c{at}", steps: [Work("1ms")])] }})"#)
    });
    let components = each(SERVICES, &|at| format!(r#""c{at}": Cache(entries: 10)"#));
    let results = run(&format!(
        r#"duration: "2s", sample_every: "1s", services: {{ {services} }}, components: {{ {components} }},
        workloads: {{ "users": (to: "s217/get", rate: "50/s", keys: Zipf(keys: 5, exponent: 1.0)) }}"#
    ));
    let ratios = results.of_kind("component").filter(|result| result.metric.name == "hit_ratio");
    assert_eq!(ratios.map(|result| result.metric.subject.as_str()).collect::<Vec<_>>(), ["c217"]);
}

#[test]
fn the_html_report_truncates_a_long_replica_table_but_keeps_the_service_that_scaled() {
    let services = each(60, &|at| {
        format!(
            r#""s{at}": (workers: 1, autoscaler: Hpa(min: 1, max: 5, cpu: "50%"),
            endpoints: {{ "get": [Work("10ms")] }})"#
        )
    });
    let results = run(&format!(
        r#"duration: "3min", sample_every: "10s", services: {{ {services} }},
        workloads: {{ "users": (to: "s59", rate: "70/s") }}"#
    ));
    let page = reports::html::report(&results, "", "", "");
    let (_, table) = page.rsplit_once("scaled or changed: 40 of 60").expect("the table is cut");
    let (table, _) = table.split_once("</table>").unwrap();
    assert!(table.contains(">s59<") && table.contains(">s38<") && !table.contains(">s39<"), "{table}");
}

#[test]
fn the_capacity_of_a_throttled_service_does_not_fall_as_requests_pile_up() {
    // The expected capacity is 100 req/s: two replicas with 500m of CPU each, and 10 ms of CPU per request.
    for workers in ["16", "5000", "None"] {
        let results = run(&format!(
            r#"duration: "60s", sample_every: "1s",
            services: {{ "a": (replicas: 2, workers: {workers}, cores: 4, pod: (cpu: "500m", cpu_limit: "500m"),
                endpoints: {{ "get": [Work(Constant("10ms"))] }}) }},
            workloads: {{ "users": (to: "a", rate: Steps([("0s", "40/s"), ("40s", "400/s")])) }}"#
        ));
        let mut evidence = results.troubles[0].why.chain.iter().flat_map(|cause| &cause.evidence);
        let capacity =
            evidence.find_map(|item| if let Evidence::Load { capacity, .. } = item { Some(*capacity) } else { None });
        assert!(capacity.is_some_and(|capacity| (95.0..105.0).contains(&capacity)), "{workers}: {capacity:?}");
    }
}

/// Thirty workloads of 0.2 req/s call `api` through `web`, and `api` fails for 15 s. `more` is another workload.
fn spread_outage(call: &str, more: &str) -> Results {
    let workloads = each(30, &|at| format!(r#""users{at}": (to: "web", rate: "0.2/s")"#));
    run(&format!(
        r#"duration: "2min", workloads: {{ {workloads}, {more} }},
        services: {{
            "web": (endpoints: {{ "get": [{call}] }}),
            "api": (endpoints: {{ "get": [Work("1ms")] }}),
            "static": (endpoints: {{ "get": [Work("10us")] }}),
        }},
        faults: [(name: "down", what: Errors("100%"), target: (service: "api"), when: At("40s"), lasts: "15s")],
        expect: [(metric: "incidents", below: 1)]"#
    ))
}

#[test]
fn an_outage_that_is_spread_over_many_workloads_is_an_incident() {
    let busy = r#""busy": (to: "static", rate: "2000/s")"#;
    for (more, subject) in [("", "all workloads"), (busy, "low-traffic workloads")] {
        let results = spread_outage(r#"Call(to: "api")"#, more);
        let [incident] = &results.troubles[..] else { panic!("{:?}", results.troubles) };
        assert_eq!((&*incident.kind, &*incident.subject), ("run", subject));
        assert!(incident.share() > 0.9 && (incident.from_s.unwrap() - 40.0).abs() <= 2.0, "{incident:?}");
        assert_eq!(incident.trigger.as_deref(), Some("fault down"));
        assert_eq!(incident.why.chain.last().unwrap().at, "api");
        assert_eq!(results.checks[0].verdict, Verdict::Fail);
    }
}

#[test]
fn degraded_responses_that_are_spread_over_many_workloads_are_an_incident() {
    let results = spread_outage(r#"Fallback(of: [(to: "api")], or_default: true)"#, "");
    let [incident] = &results.troubles[..] else { panic!("{:?}", results.troubles) };
    assert!(incident.harm() == Harm::DegradedResponses && incident.size() > 60, "{incident:?}");
}

#[test]
fn each_windowed_check_measures_only_its_own_service_or_workload() {
    let services = each(20, &|at| format!(r#""s.{at}": (endpoints: {{ "get": [Work("{}ms")] }})"#, at + 1));
    let workloads = each(20, &|at| format!(r#""users{at}": (to: "s.{at}", rate: "10/s")"#));
    let checks = each(20, &|at| {
        let window = format!(r#"below: "1s", during: Between("{at}s", "{}s")"#, at + 10);
        format!(r#"(metric: "services.s.{at}.p50", {window}), (metric: "users{at}.latency.mean", {window})"#)
    });
    let results = run(&format!(
        r#"duration: "30s", services: {{ {services} }}, workloads: {{ {workloads} }}, expect: [{checks}]"#
    ));
    assert_eq!(results.checks.len(), 40);
    for (at, check) in results.checks.iter().enumerate() {
        assert!((check.value.unwrap() / (at / 2 + 1) as f64 - 1.0).abs() < 0.02, "{check:?}");
    }
}

/// Builds a rule file as a RON string. Each service gets a recording rule, all with the same name, and an alert on its
/// result.
fn rules_by_service(count: usize) -> String {
    let group = |at| {
        let rate = |more| format!(r#"sum by (job) (rate(http_requests_total{{job="s{at}"{more}}}[1m]))"#);
        let errors = rate(r#",code=~"5..""#);
        let all = rate("");
        format!(
            "- name: g{at}\n  rules:\n  - record: job:errors:ratio\n    expr: {errors} / {all}\n  \
             - alert: Errors{at}\n    expr: job:errors:ratio{{job=\"s{at}\"}} > 0.05\n"
        )
    };
    format!("{:?}", "groups:\n".to_owned() + &(0..count).map(group).collect::<String>())
}

#[test]
fn hundreds_of_recording_rules_with_one_name_are_all_evaluated() {
    const SERVICES: usize = 400;
    let services = each(SERVICES, &|at| format!(r#""s{at}": (endpoints: {{ "get": [Work("1ms")] }})"#));
    let results = run(&format!(
        r#"duration: "2min", sample_every: "10s", services: {{ {services} }}, monitoring: (rules: [{}]),
        workloads: {{ "users": (to: "s399", rate: "10/s") }},
        faults: [(what: Errors("50%"), target: (service: "s399"), when: At("20s"))]"#,
        rules_by_service(SERVICES)
    ));
    let rules = &results.logs.alert_rules;
    assert!(rules.len() == SERVICES && rules.iter().all(|rule| !rule.partial), "{:?}", rules.last());
    let fired: Vec<&str> = rules.iter().filter(|rule| rule.fired_s.is_some()).map(|rule| &*rule.alert).collect();
    assert_eq!(fired, ["Errors399"]);
}

#[test]
fn alerts_are_identical_with_one_or_two_threads_and_with_an_alert_triggered_fault() {
    let with = |threads, fault: &str| {
        let fields = format!(
            r#"duration: "3min", monitoring: (scrape_delay: "0s", rules: [{:?}]),
            services: {{ "s0": (replicas: 2500, endpoints: {{ "get": [Work("1ms")] }}) }},
            workloads: {{ "users": (to: "s0", rate: "10/s") }},
            faults: [(what: Pause, target: (service: "s0", count: 3), when: At("50s"), lasts: "1min"), {fault}]"#,
            "groups:\n- name: g\n  interval: 10s\n  rules:\n  - {alert: Down, expr: up == 0, for: 20s}\n  \
             - {alert: Never, expr: up > 1}\n"
        );
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().unwrap();
        pool.install(|| run(&fields)).tables().iter().find(|table| table.name == "alerts").unwrap().rows.clone()
    };
    let alone = with(1, "");
    assert_eq!(alone.len(), 3);
    assert_eq!(with(2, ""), alone);
    assert_eq!(with(2, r#"(what: Crash, target: (service: "s0"), when: On(fact: Alert("Never")))"#), alone);
}

#[test]
fn a_service_named_like_a_metric_does_not_shadow_the_run_wide_metric() {
    let results = run(r#"duration: "10s", workloads: { "users": (to: "web", rate: "10/s") },
        services: {
            "web": (error_rate: "50%", endpoints: { "get": [Work("20ms")] }),
            "latency": (endpoints: { "get": [] }),
            "failed": (endpoints: { "get": [] }),
        },
        expect: [
            (metric: "run.latency.mean", below: "10ms", during: Between("1s", "9s")),
            (metric: "run.failed.error", below: 1, during: Between("2s", "9s")),
        ]"#);
    assert_eq!(results.checked(Verdict::Fail), 2, "{:?}", results.checks);
}
