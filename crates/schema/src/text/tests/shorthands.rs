//! Tests of shorthands and of serialisation round trips.

use super::*;

#[test]
fn shorthands_equal_their_long_forms() {
    let long = GOOD
        .replace("balancer: LeastConnections", "balancer: LeastConnections()")
        .replace("Work(\"5ms\")", "Work(Constant(\"5ms\"))")
        .replace("Work(\"1ms\")", "Work(Constant(\"1ms\"))")
        .replace("rate: \"10/s\"", "rate: Constant(\"10/s\")");
    let short: Scenario = deserialize(&Source::new("short.ron", GOOD)).unwrap();
    assert_eq!(short, deserialize(&Source::new("long.ron", long)).unwrap());
    assert_eq!(
        short.services["stock"].balancer,
        Some(Balancer::LeastConnections(LeastConnections { weighted: false }))
    );
}

#[test]
fn written_scenarios_round_trip_and_mark_defaults() {
    let source = Source::new("shop.ron", GOOD);
    let scenario: Scenario = deserialize(&source).unwrap();
    let text = write_explained("Scenario", &scenario, &source);
    assert_eq!(deserialize::<Scenario>(&Source::new("written.ron", text.clone())).unwrap(), scenario);
    let defaults: Vec<&str> = text.lines().filter(|line| line.ends_with("// default")).map(str::trim).collect();
    let expected = [
        "speed: None, // default",
        "speed: None, // default",
        "weighted: false, // default",
        "autoscaler: None, // default",
        "from: None, // default",
    ];
    assert_eq!(defaults, expected);
}

#[test]
fn many_shorthands_are_expanded_in_few_passes() {
    // Use so many shorthands that expanding one per parsing pass would take hours.
    let steps = "Work(\"5ms\"), ".repeat(20_000);
    let text = GOOD.replace("Work(\"5ms\"), ", &steps);
    let scenario: Scenario = deserialize(&Source::new("large.ron", text)).unwrap();
    assert_eq!(scenario.services["stock"].endpoints["reserve"].len(), 20_001);
}
