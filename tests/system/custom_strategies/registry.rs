//! Tests the registration of custom strategies, and the contract tests that gameday provides for them.

use std::panic::catch_unwind;

use gameday::{Registry, contract};
use models::balance::{PeakEwma, RoundRobin};

use super::{scratch, web};

#[test]
fn a_registered_custom_balancer_works_like_a_built_in_one() {
    let registry = || Registry::new("test", "1.0").balancer::<PeakEwma>("Registered");
    registry().install().unwrap();
    registry().install().unwrap();
    let scratch = scratch();
    let with = |balancer: &str| web(&scratch).set("duration", "40s").set("services.web.balancer", balancer);
    let registered = with("Registered").set("services.web.balancer.choices", 3).run().unwrap();
    assert_eq!(registered.results().digest, with("PeakEwma(choices: 3)").run().unwrap().results().digest);
    for (invalid, help) in [
        ("Registerd()", "did you mean `Registered`?"),
        ("Registered(choice: 3)", "did you mean `choices`?"),
        ("Registered(tau: 3)", "add the unit"),
        ("Registered(choices: 0)", "from 1 to 16"),
    ] {
        let error = with(invalid).run().unwrap_err().to_string();
        assert!(error.contains(help), "{error}");
    }
    let listed = &gameday_loader::catalog::find("Registered").unwrap()[0];
    assert!(
        listed.about.ends_with("From test 1.0.") && listed.example.starts_with("balancer: Registered("),
        "{listed:?}"
    );
    assert!(listed.example.contains("tau: \"10s\""), "{listed:?}");
    for name in ["Registered", "Random", "lower", "Two Words"] {
        assert!(Registry::new("other", "1").balancer::<RoundRobin>(name).install().is_err(), "{name}");
    }
}

#[test]
fn built_in_and_scripted_strategies_pass_the_contract_tests() {
    contract::balancer("LeastConnections");
    contract::balancer(
        r#"Script(code: "let a = sample(); let b = sample(a); if in_flight(b) < in_flight(a) { b } else { a }")"#,
    );
    contract::policy("Bulkhead(at_once: 2, queue: 4)");
    contract::policy(r#"RetryScript(code: "if retries < calls / 10 { random() }")"#);
    contract::autoscaler(r#"Hpa(min: 2, max: 12, cpu: "70%")"#);
    contract::autoscaler(r#"Script(min: 2, max: 12, code: "20 * random()")"#);
    contract::score("NodeResourcesFit");
    contract::rollout("BlueGreen");
    contract::eviction("Sieve");
}

#[test]
fn a_contract_test_fails_for_a_strategy_that_breaks_it() {
    let message = |test: fn()| *catch_unwind(test).unwrap_err().downcast::<String>().unwrap();
    let unfinished = message(|| contract::rollout(r#"Canary(steps: [SetWeight(20), Pause("1h")])"#));
    assert!(unfinished.ends_with("must promote or roll back a healthy release"), "{unfinished}");
    assert_eq!(message(|| contract::autoscaler("None")), "None must declare its limits");
}
