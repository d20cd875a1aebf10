//! Tests that a fault reaches an endpoint that ends with an `Answer` step.

use std::path::Path;

use gameday_loader::text::Source;

use super::errors;
use crate::support::simulate;

#[test]
fn errors_fail_the_requests_that_would_have_succeeded_but_not_the_probes() {
    for outcome in ["Ok", "Degraded"] {
        let text = format!(
            r#"Scenario(name: "answers", duration: "3min",
            services: {{ "web": (
                replicas: 2, probes: (liveness: (endpoint: "health")), pod: (startup: "5min"),
                endpoints: {{ "get": [Work("2ms"), Answer({outcome})], "health": [Answer(Ok)] }},
            ) }},
            workloads: {{ "users": (to: "web/get", rate: "10/s", arrivals: Deterministic) }},
            faults: [(what: Errors("100%"), target: (service: "web"), when: At("1min"), lasts: "1min")])"#
        );
        let loaded = gameday_analysis::parse(&Source::new("answers.ron", text), Path::new(".")).unwrap();

        // After a failed probe, the slow restart would fail the requests of the last minute too.
        let failed = errors(&simulate(&loaded), "users");
        assert!((33.0..34.0).contains(&failed), "{outcome}: {failed}");
    }
}
