//! Tests which event is reported as the trigger of an incident.

use std::path::Path;

use gameday_loader::text::Source;
use sim_core::results::{DegradedPeriod, Results};

/// Runs a shop that depends on a store, and a mail service that is not on the request path.
fn run(chaos: &str) -> Results {
    let text = format!(
        r#"Scenario(
            name: "causes", duration: "10min",
            services: {{
                "shop": (replicas: 2, workers: None, endpoints: {{ "buy": [Work("1ms"), Call(to: "store/put")] }}),
                "store": (replicas: 2, workers: None, endpoints: {{ "put": [Work("2ms")] }}),
                "mail": (replicas: 2, workers: None, endpoints: {{ "send": [Work("2ms")] }}),
            }},
            workloads: {{
                "buyers": (to: "shop/buy", rate: "50/s"),
                "letters": (to: "mail/send", rate: "50/s"),
            }},
            {chaos}
        )"#
    );
    let loaded = gameday_analysis::parse(&Source::new("causes.ron", text), Path::new(""));
    let loaded = loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}

fn worst(results: &Results) -> &DegradedPeriod {
    results.troubles.first().expect("the run has an incident")
}

#[test]
fn a_fault_on_an_unrelated_service_is_not_the_trigger() {
    let broken =
        r#"(name: "broken", what: Errors("50%"), target: (service: "store"), when: At("5min"), lasts: "1min")"#;
    let blamed = |other: &str| worst(&run(&format!("faults: [{broken}, {other}]"))).trigger.clone();
    let cause = Some("fault broken".to_owned());
    for harmless in [
        r#"(what: Slow(2.0), target: (service: "mail"), when: At("299s"))"#,
        r#"(what: Latency(delay: "1ms"), target: (service: "mail"), when: At("5min"))"#,
    ] {
        assert_eq!(blamed(harmless), cause, "{harmless}");
    }
}

#[test]
fn an_unrecovered_incident_lists_active_operator_actions() {
    let throttle = |lasts: &str| {
        let actions = format!(r#"actions: [(do: Throttle(workload: "buyers", to: "10/s"), when: At("2min"){lasts})]"#);
        let faults = r#"faults: [(what: Errors("50%"), target: (service: "store"), when: At("1min"))]"#;
        run(&format!("{faults}, {actions}"))
    };
    assert_eq!(worst(&throttle("")).in_force, ["operator action Throttle buyers to 10/s"]);
    assert!(worst(&throttle(r#", lasts: "1min""#)).in_force.is_empty());
}
