//! Tests that a verdict does not depend on where in its range a guessed start-up time lies.

use super::{edited, review, scratch};
use crate::support::repository::web;

const INGRESS: &str = "---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}
---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web}, spec: {ingressClassName: nginx, rules: [
  {http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 8080}}}}]}}]}}
";

/// Without a budget, a drain stops all old pods after 10 s, which is just when the new ones are guessed to be ready.
fn on_the_edge() -> String {
    let probed = edited(&web(3), "periodSeconds: 2", "initialDelaySeconds: 5, periodSeconds: 5");
    edited(&probed, "{seconds: 5}", "{seconds: 10}") + INGRESS
}

#[test]
#[ignore = "long suite: reviews"]
fn a_second_more_is_no_worse_if_only_the_guessed_start_up_time_shows_it() {
    let old = on_the_edge();
    let new =
        edited(&old, "      containers:", "      initContainers: [{name: fetch, image: fetch}]\n      containers:");
    let (_, found) = review(&scratch(), &old, &new, "");
    assert_eq!(found["verdict"], "no_regression", "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_much_later_start_still_does_not_pass() {
    let old = on_the_edge();
    let (_, found) = review(&scratch(), &old, &edited(&old, "initialDelaySeconds: 5", "initialDelaySeconds: 15"), "");
    assert_ne!(found["verdict"], "no_regression", "{found:#}");
}
