//! Puts the cluster's DNS server and its ingress controllers on the path of requests, if the files have their pods.
//!
//! For example, a request for an Ingress first goes to a pod of ingress-nginx, and a service looks up a name before it
//! makes its calls. The files do not show what clients cache, so each request is taken to need one lookup.

use std::collections::BTreeMap;

use super::endpoints::Plan;
use super::span;
use crate::ron_output::{Entry, element, entry, field, fields, list, map, plain, text};
use crate::system::{Role, Router, System, Workload};

/// The parts of an image name that mark a DNS server.
const DNS_IMAGES: [&str; 2] = ["coredns", "k8s-dns-kube-dns"];
/// The parts of an image name that mark the proxy of each kind of router.
const PROXY_IMAGES: [(Router, &[&str]); 4] = [
    (Router::IngressNginx, &["ingress-nginx/controller", "nginx-ingress-controller"]),
    (Router::Istio, &["istio/proxyv2", "istio-release/proxyv2"]),
    (Router::EnvoyGateway, &["envoyproxy/envoy"]),
    (Router::Other, &["traefik", "haproxy-ingress", "kubernetes-ingress", "nginx/nginx-ingress"]),
];
/// The guessed CPU time of a lookup, or of forwarding a request.
const WORK_SECONDS: f64 = 100e-6;
/// The defaults of `resolv.conf`: the attempts of a lookup, and the seconds for each.
const RESOLVER: (u32, f64) = (2, 5.0);
/// The time for which CoreDNS keeps answering after SIGTERM, with the `lameduck` of the usual Corefile.
pub(super) const LAME_DUCK_SECONDS: f64 = 5.0;
/// The time after which Linux gives up connecting, with the default `tcp_syn_retries`.
const CONNECT_SECONDS: f64 = 127.0;

/// The requests of one entry point, as an ingress controller forwards them.
pub(super) struct Forwarded {
    pub(super) controller: String,
    pub(super) endpoint: String,
    pub(super) steps: Vec<Entry>,
    pub(super) upstreams: Vec<(String, Entry)>,
}

impl Forwarded {
    /// The fields of the workload that sends these requests.
    pub(super) fn client(&self) -> Vec<Entry> {
        let timeout = element(fields("Timeout", vec![element(span(CONNECT_SECONDS))]));
        vec![
            field("to", text(format!("{}/{}", self.controller, self.endpoint))),
            field("policies", list(vec![timeout])).guessed("clients give up on a controller that does not respond"),
        ]
    }
}

/// The workloads through which the requests of other workloads pass.
#[derive(Default)]
pub(super) struct Platform {
    dns: Option<String>,
    controllers: BTreeMap<Router, String>,
}

impl Platform {
    /// Finds the workloads. If several have the same function, the files do not show which one a request uses.
    pub(super) fn new(system: &System) -> Platform {
        let only = |images: &[&str]| {
            let is_match = |own: &&Workload| {
                own.role() == Role::Infrastructure
                    && !own.live.is_stopped
                    && images.iter().any(|image| own.image.contains(image))
            };
            let mut found = system.workloads.iter().filter(is_match);
            found.next().filter(|_| found.next().is_none()).map(|own| own.name.clone())
        };
        let controllers = PROXY_IMAGES.iter().filter_map(|(router, images)| Some((*router, only(images)?)));
        Platform { dns: only(&DNS_IMAGES), controllers: controllers.collect() }
    }

    pub(super) fn controller(&self, router: Router) -> Option<&String> {
        self.controllers.get(&router)
    }

    pub(super) fn is_dns(&self, workload: &Workload) -> bool {
        self.dns.as_ref() == Some(&workload.name)
    }

    /// The step with which a request looks up the names that it calls.
    pub(super) fn lookup(&self) -> Option<Entry> {
        let retry = fields("Retry", vec![field("attempts", plain(RESOLVER.0)), field("first", text("0s"))]);
        let policies = list(vec![element(retry), element(fields("Timeout", vec![element(span(RESOLVER.1))]))]);
        let call = fields("Call", vec![field("to", text(self.dns.as_ref()?)), field("policies", policies)]);
        Some(element(call).guessed("the files do not show whether it caches names or keeps its connections"))
    }
}

impl Plan<'_> {
    fn forwarded_by(&self, workload: &Workload) -> impl Iterator<Item = &Forwarded> {
        self.streams.iter().filter_map(|stream| stream.forwarded()).filter(|own| own.controller == workload.name)
    }

    /// Whether requests pass through `workload` as a DNS server or an ingress controller.
    pub(super) fn is_platform(&self, workload: &Workload) -> bool {
        self.platform.is_dns(workload) || self.forwarded_by(workload).next().is_some()
    }

    /// The fields that describe what such a workload does.
    pub(super) fn platform_endpoints(&self, workload: &Workload) -> Vec<Entry> {
        let work =
            || element(fields("Work", vec![element(span(WORK_SECONDS))])).guessed("typical of a proxy or a DNS server");
        if self.platform.is_dns(workload) {
            return vec![field("endpoints", map(vec![entry("lookup", list(vec![work()]))]))];
        }
        let upstreams = BTreeMap::from_iter(self.forwarded_by(workload).flat_map(|own| own.upstreams.iter().cloned()));
        let endpoint = |own: &Forwarded| entry(&own.endpoint, list([vec![work()], own.steps.clone()].concat()));
        vec![
            field("upstreams", map(upstreams.into_values().collect())).optional(),
            field("endpoints", map(self.forwarded_by(workload).map(endpoint).collect())),
        ]
    }
}
