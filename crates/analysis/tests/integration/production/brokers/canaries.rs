//! Tests the rollout analysis of a service that only consumes messages.

use super::{assert_between, value};
use crate::support::incident_scenarios::run;

const STREAM: &str = r#"components.jobs=Stream(to: "worker/job", partitions: 10)"#;

#[test]
fn a_canary_that_fails_messages_is_rolled_back() {
    for overrides in [&[][..], &[STREAM]] {
        let results = run("consumer-canary", overrides);
        assert!(value(&results, "worker v2", "harmed") > 0.0);
        // The bad canary is detected within two analysis intervals of its first failure.
        assert_between(value(&results, "worker v2", "detect"), 0.0, 40.0);
        assert!(value(&results, "worker v2", "rolled_back") > 0.0);
    }
}

#[test]
fn a_healthy_canary_of_a_consumer_is_promoted() {
    for kind in [&[][..], &[STREAM]] {
        let results = run("consumer-canary", &[kind, &["releases[0].version.error_rate=0%"]].concat());
        assert_eq!(value(&results, "worker v2", "harmed"), 0.0);
        assert!(value(&results, "worker v2", "promoted") > 0.0);
    }
}
