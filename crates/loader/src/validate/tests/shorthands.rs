//! Tests of the shorthand forms of cluster settings, in files, `--set` and `explain`.

use models::scale::Autoscaler;

use super::*;
use crate::schema::Scenario;
use crate::text::write_explained;

fn read(text: &str, overrides: &[&str]) -> Scenario {
    let source = overrides.iter().fold(Source::new("shop.ron", text), |source, set| source.set(set).unwrap());
    crate::parse(&source, Path::new("../../scenarios")).unwrap_or_else(|errors| panic!("{errors}")).scenario
}

/// Asserts that replacing `original` in `GOOD` with `short` or with `long` gives the same scenario.
fn assert_equivalent(original: &str, short: &str, long: &str) {
    assert_eq!(GOOD.matches(original).count(), 1, "{original} must be unique");
    assert_eq!(read(&GOOD.replace(original, short), &[]), read(&GOOD.replace(original, long), &[]), "{short}");
}

#[test]
fn shorthands_equal_their_long_forms() {
    let scaler =
        "Hpa(max: 10, cpu: \"70%\", memory: \"80%\", metrics: [External(signal: Waiting(\"stock\"), average: 9)])";
    assert_equivalent(scaler, "None", "None()");
    assert_equivalent(scaler, "Hpa(max: 10)", "Hpa(max: 10, min: 1)");
    assert_equivalent("Delay(\"300ms\")", "Instant", "Instant");
    assert_equivalent("Exponential(mean: \"1s\")", "\"1s\"", "Constant(\"1s\")");
    assert_equivalent("MinAvailable(\"80%\")", "MinAvailable(\"80%\")", "Some(MinAvailable(\"80%\"))");
    assert_equivalent("readiness: (period: \"2s\")", "readiness: (period: \"2s\")", "readiness: Some(period: \"2s\")");
    assert_equivalent("pull: \"5s\"", "pull: \"5s\"", "pull: Some(Constant(\"5s\"))");
    assert_equivalent("lasts: \"5min\"", "lasts: \"5min\"", "lasts: Some(\"5min\")");
    assert_equivalent("(pool: \"small\", count: 1)", "(service: \"shop\")", "(service: Some(\"shop\"))");
    assert_equivalent("(replicas: 1)", "(replicas: 1, autoscaler: None)", "(replicas: 1)");
}

/// `autoscaler: None` differs from omitting the field, which inherits the service's autoscaler.
#[test]
fn a_replica_group_can_disable_the_autoscaler_inherited_from_its_service() {
    let with = |text: &str| {
        read(
            &GOOD
                .replace("workers: None", "autoscaler: Scheduled(max: 3, steps: [(\"1min\", 3)])")
                .replace("(replicas: 1)", text),
            &[],
        )
    };
    let of = |scenario: Scenario| scenario.services["stock"].groups[1].autoscaler.clone();
    assert_eq!(of(with("(replicas: 1, autoscaler: None)")), Some(Autoscaler::default()));
    assert!(matches!(of(with("(replicas: 1)")), Some(Autoscaler::Scheduled(_))));
}

#[test]
fn cluster_settings_can_be_overridden() {
    for (set, text) in
        [("services.shop.autoscaler=None", "None"), ("services.shop.autoscaler=Hpa(max: 10)", "Hpa(max: 10)")]
    {
        let scaler =
            "Hpa(max: 10, cpu: \"70%\", memory: \"80%\", metrics: [External(signal: Waiting(\"stock\"), average: 9)])";
        assert_eq!(read(GOOD, &[set]), read(&GOOD.replace(scaler, text), &[]), "{set}");
    }
    assert_eq!(read(GOOD, &["faults=[]"]).faults, []);
    let faults = read(GOOD, &["faults[0].lasts=1min", "faults[0].what=Drain", "faults[2].when=At(\"9min\")"]).faults;
    assert_eq!(faults[0].title(), "Drain eu zone 1");
    for set in [
        "cluster.control_plane=Instant",
        "cluster.control_plane=Delay(\"1s\")",
        "cluster.endpoint_lag=3s",
        "cluster.metrics.every=30s",
        "services.shop.probes.readiness=None",
        "services.shop.probes.readiness.period=1s",
        "services.shop.budget=MaxUnavailable(1)",
        "services.shop.pod.startup=LogNormal(mean: \"9s\", cv: 1)",
        "services.shop.pod.termination=(on_term: Exit)",
        "services.shop.pod.cpu_limit=1500m",
        "services.stock.groups[1].autoscaler=QueueLength(average: 3)",
        "services.stock.budget=MinAvailable(\"50%\")",
    ] {
        assert_ne!(read(GOOD, &[set]), read(GOOD, &[]), "{set}");
    }
}

#[test]
fn explain_output_parses_to_the_same_scenario() {
    // A group that explicitly disables autoscaling.
    let text = GOOD.replace("(replicas: 1)", "(replicas: 1, autoscaler: None)");
    let source = Source::new("shop.ron", text.clone());
    let scenario = read(&text, &[]);
    let explained = write_explained("Scenario", &scenario, &source);
    assert_eq!(read(&explained, &[]), scenario, "{explained}");
    for line in [
        "control_plane: Delay(\"300ms\"),",
        "endpoint: None, // default",
        "budget: MinAvailable(\"80%\"),",
        // The first of these two lines is the group's explicit setting, and the second is the service's default.
        "autoscaler: None,",
        "autoscaler: None, // default",
        "lasts: None, // default",
    ] {
        assert!(explained.lines().any(|other| other.trim() == line), "{line} in {explained}");
    }
}
