//! Reads routing configuration: Ingress, and Istio's VirtualService and DestinationRule.

use super::workload::time;
use super::{Object, expose, labels};
use crate::Reading;
use crate::system::{Abort, Delay, Outliers, Retries, Route, Share, Subset, Traffic};
use crate::yaml::{Node, Wrong};

/// Reads an Ingress: each path is a way in.
pub(super) fn ingress(object: &Object<'_>, reading: &mut Reading) -> Result<(), Wrong> {
    let name = object.name(reading);
    let spec = object.node.key("spec");
    let mut backends = Vec::new();
    for rule in spec.key("rules").items()? {
        let host = rule.key("host").text().map(str::to_owned);
        for path in rule.at("http.paths").items()? {
            backends.push((host.clone(), path.key("path").text().map(str::to_owned), path.key("backend")));
        }
    }
    backends.extend([spec.key("defaultBackend"), spec.key("backend")].map(|backend| (None, None, backend)));
    for (host, path, backend) in backends.into_iter().filter(|(.., backend)| !backend.is_null()) {
        // Before version 1 the name stood by itself.
        let service = backend.at("service.name").text().or(backend.key("serviceName").text()).unwrap_or_default();
        let service = reading.called(service, &object.namespace());
        let system = &mut reading.system;
        match system.service(&service).map(|service| service.workloads.clone()) {
            Some(workloads) => expose(system, &workloads, &format!("Ingress {name}")),
            None => system.note(&name, format!("the Ingress {name} routes to {service}, which is not in the files")),
        }
        let split = vec![Share { host: service, subset: None, percent: 100.0 }];
        system.routes.push(Route { by: "Ingress", hosts: host.into_iter().collect(), path, split, ..Route::default() });
    }
    Ok(())
}

/// The service that a host in a mesh stands for: `reviews`, or `reviews.shop.svc.cluster.local`.
fn service_of(host: &str, object: &Object<'_>, reading: &Reading) -> String {
    let mut labels = host.split('.');
    let name = labels.next().unwrap_or_default();
    let namespace = labels.next().map_or_else(|| object.namespace(), str::to_owned);
    let called = reading.called(name, &namespace);
    // A host from outside keeps its whole name.
    if reading.system.service(&called).is_some() { called } else { host.to_owned() }
}

/// Reads a VirtualService: how calls to its hosts are divided, tried again, given up, and spoilt on purpose.
pub(super) fn virtual_service(object: &Object<'_>, reading: &mut Reading) -> Result<(), Wrong> {
    let name = object.name(reading);
    let hosts = object.node.at("spec.hosts").items()?.iter().filter_map(Node::text);
    let hosts: Vec<String> = hosts.map(|host| service_of(host, object, reading)).collect();
    // A gateway lets in who comes from outside; `mesh` stands for those inside.
    let gateways = object.node.at("spec.gateways").items()?.iter().filter_map(Node::text);
    let is_way_in = gateways.into_iter().any(|gateway| gateway != "mesh");
    for http in object.node.at("spec.http").items()? {
        let mut split = Vec::new();
        for route in http.key("route").items()? {
            let destination = route.key("destination");
            split.push(Share {
                host: service_of(&destination.key("host").text_or(""), object, reading),
                subset: destination.key("subset").text().map(str::to_owned),
                percent: route.key("weight").count()?.map_or(f64::NAN, f64::from),
            });
        }
        even_out(&mut split);
        for share in &split {
            let Some(service) = reading.system.service(&share.host).cloned() else {
                let lost = format!("the VirtualService {name} routes to {}, which is not in the files", share.host);
                reading.system.note(&name, lost);
                continue;
            };
            if is_way_in {
                expose(&mut reading.system, &service.workloads, &format!("VirtualService {name}"));
            }
            if let Some(subset) = &share.subset
                && !service.subsets.iter().any(|one| one.subset == *subset)
            {
                let lost =
                    format!("the VirtualService {name} routes to subset {subset}, which no DestinationRule defines");
                reading.system.note(&share.host, lost);
            }
        }
        let fault = http.key("fault");
        let percent = |node: &Node| -> Result<f64, Wrong> {
            let number = |text: &str| text.parse().ok();
            let new = node.at("percentage.value").read("a percentage", number)?;
            Ok(new.or(node.key("percent").read("a percentage", number)?).unwrap_or(100.0))
        };
        let (abort, delay) = (fault.key("abort"), fault.key("delay"));
        let retries = http.key("retries");
        let on = retries.key("retryOn").text_or("");
        reading.system.routes.push(Route {
            by: "VirtualService",
            hosts: hosts.clone(),
            matches: !http.key("match").items()?.is_empty(),
            split,
            timeout_seconds: time(http.key("timeout"))?,
            retries: retries
                .key("attempts")
                .count()?
                .map(|attempts| -> Result<Retries, Wrong> {
                    let on = on.split(',').filter(|word| !word.is_empty()).map(|word| word.trim().to_owned()).collect();
                    Ok(Retries { attempts, per_try_timeout_seconds: time(retries.key("perTryTimeout"))?, on })
                })
                .transpose()?,
            abort: match abort.key("httpStatus").count()? {
                Some(http_status) => Some(Abort { http_status, percent: percent(abort)? }),
                None => None,
            },
            delay: match time(delay.key("fixedDelay"))? {
                Some(fixed_delay_seconds) => Some(Delay { fixed_delay_seconds, percent: percent(delay)? }),
                None => None,
            },
            ..Route::default()
        });
    }
    Ok(())
}

/// Weights to percent; without any all get the same.
fn even_out(split: &mut [Share]) {
    let sum: f64 = split.iter().map(|share| share.percent).filter(|weight| !weight.is_nan()).sum();
    let even = 100.0 / split.len() as f64;
    for share in split {
        share.percent = match share.percent {
            _ if sum == 0.0 => even,
            weight if weight.is_nan() => 0.0,
            weight => weight / sum * 100.0,
        };
    }
}

/// Reads a DestinationRule: the parts of a service, and how calls to it are balanced and limited.
pub(super) fn destination_rule(object: &Object<'_>, reading: &mut Reading) -> Result<(), Wrong> {
    let name = object.name(reading);
    let spec = object.node.key("spec");
    let host = service_of(&spec.key("host").text_or(""), object, reading);
    let mut subsets = Vec::new();
    for subset in spec.key("subsets").items()? {
        subsets.push((subset.key("name").text_or(""), labels(subset.key("labels"))?));
    }
    let traffic = traffic(spec.key("trafficPolicy"))?;
    let system = &mut reading.system;
    let Some(at) = system.services.iter().position(|service| service.name == host) else {
        system.note(&name, format!("the DestinationRule {name} applies to {host}, which is not in the files"));
        return Ok(());
    };
    let those = |wanted: &std::collections::BTreeMap<String, String>| {
        let behind = system.workloads.iter().filter(|one| system.services[at].workloads.contains(&one.name));
        let fits = behind.filter(|one| wanted.iter().all(|(name, value)| one.labels.get(name) == Some(value)));
        fits.map(|one| one.name.clone()).collect::<Vec<_>>()
    };
    let subsets: Vec<Subset> = subsets
        .into_iter()
        .map(|(subset, labels)| Subset { host: host.clone(), subset, workloads: those(&labels) })
        .collect();
    for subset in subsets.iter().filter(|subset| subset.workloads.is_empty()) {
        system.note(&host, format!("subset {} selects nothing: no pod in these files has its labels", subset.subset));
    }
    let service = &mut system.services[at];
    service.subsets = subsets;
    service.traffic = traffic;
    Ok(())
}

fn traffic(policy: &Node) -> Result<Traffic, Wrong> {
    let balancer = policy.key("loadBalancer");
    let outliers = policy.key("outlierDetection");
    let pool = policy.key("connectionPool");
    let in_a_row = match outliers.key("consecutive5xxErrors").count()? {
        None => outliers.key("consecutiveErrors").count()?,
        some => some,
    };
    Ok(Traffic {
        balancer: match balancer.key("simple").text() {
            Some("ROUND_ROBIN") => Some("RoundRobin()"),
            Some("RANDOM") => Some("Random()"),
            Some("LEAST_REQUEST" | "LEAST_CONN") => Some("PowerOfChoices(choices: 2)"),
            _ if !balancer.key("consistentHash").is_null() => Some("ConsistentHash()"),
            _ => None,
        },
        at_once: pool.at("http.http2MaxRequests").count()?.or(pool.at("tcp.maxConnections").count()?),
        queue: pool.at("http.http1MaxPendingRequests").count()?,
        outliers: (!outliers.is_null())
            .then(|| -> Result<Outliers, Wrong> {
                Ok(Outliers {
                    in_a_row: in_a_row.unwrap_or(5),
                    interval_seconds: time(outliers.key("interval"))?.unwrap_or(10.0),
                    ejection_seconds: time(outliers.key("baseEjectionTime"))?.unwrap_or(30.0),
                    share_max: outliers.key("maxEjectionPercent").count()?.unwrap_or(10),
                })
            })
            .transpose()?,
    })
}
