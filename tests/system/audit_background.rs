//! Tests that an audit does not blame a drill for the requests that fail without it.

use crate::support::repository::{BUDGET, web};
use crate::support::scratch::Scratch;

/// A route that sends half of its requests to a host outside the files, and a second entry point that calls `web`.
const ROUTES: &str = "---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}
---
{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: edge}, spec: {hosts: [shop.example.com],
  gateways: [edge], http: [{route: [
    {destination: {host: web}, weight: 50}, {destination: {host: legacy.example.com}, weight: 50}]}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: app}, spec: {type: NodePort, selector: {app: app}, ports: [{port: 8080}]}}
---
";

#[test]
#[ignore = "long suite: commands"]
fn a_route_to_an_outside_host_does_not_make_a_rollout_fail() {
    let caller = (web(3) + "          env: [{name: URL, value: 'http://WEB:8080'}]\n" + BUDGET).replace("web", "app");
    let scratch = Scratch::repository(&[("all.yaml", &[&web(3), BUDGET, ROUTES, &caller].concat())]);
    let audit = scratch.json(99, "audit");
    assert_eq!((&audit["verdict"], audit["findings"].to_string()), (&"inconclusive".into(), "[]".to_owned()));
}
