//! Tests where a scenario without `nodes` puts the replacement of a pod.

use std::path::Path;

use gameday_loader::text::Source;

use super::errors;
use crate::support::simulate;

#[test]
fn a_pod_that_is_still_terminating_leaves_its_zone_to_its_replacement() {
    for what in [r#"LoseNodes, lasts: "8min""#, "DeletePods"] {
        // Only a pod in zone 2 can serve once the other zones are lost.
        let text = format!(
            r#"Scenario(name: "zones", duration: "12min", warm_up: "11min", regions: {{ "eu": (zones: 3) }},
            services: {{ "web": (replicas: 3, pod: (termination: (pre_stop: "10s")), endpoints: {{ "get": [] }}) }},
            workloads: {{ "users": (to: "web", rate: "2/s", policies: [Retry(attempts: 3, elsewhere: true), Timeout("1s")]) }},
            faults: [
                (what: {what}, target: (service: "web", pod: 2), when: At("1min")),
                (what: LoseZone, target: (region: "eu", zone: 0), when: At("11min")),
                (what: LoseZone, target: (region: "eu", zone: 1), when: At("11min")),
            ])"#
        );
        let loaded = gameday_analysis::parse(&Source::new("zones.ron", text), Path::new(".")).unwrap();
        assert!(errors(&simulate(&loaded), "users") < 50.0, "{what}");
    }
}
