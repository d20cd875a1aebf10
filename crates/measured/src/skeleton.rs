//! Generates services and a workload from telemetry, for a scenario that has none.
//!
//! Every generated value is marked `// guess`, so that calibration then replaces it like any other placeholder.

use std::collections::{BTreeMap, BTreeSet};

use crate::calls::leads;
use crate::places::words;
use crate::seen::{Operation, Seen};

/// Endpoints that less of a service's requests ask for are left out.
const SHARE_MIN: f64 = 0.002;
/// Calls that are made less often than that by a request are left out.
const CALLS_MIN: f64 = 0.02;

/// The values of `services` and of `workloads`; `first` are the operations that customers ask for.
pub(crate) fn skeleton(
    seen: &BTreeMap<Operation, Seen<Operation>>,
    first: &BTreeMap<Operation, f64>,
) -> (String, String) {
    let mut names: BTreeMap<&Operation, (String, String)> = BTreeMap::new();
    let mut services: BTreeMap<String, Vec<&Operation>> = BTreeMap::new();
    for (what, one) in seen {
        let service = service_name(&what.service);
        let all: f64 = seen.iter().filter(|(other, _)| other.service == what.service).map(|(_, one)| one.ended).sum();
        if one.ended < SHARE_MIN * all {
            continue;
        }
        let mut endpoint = words(&what.name).join("-");
        if endpoint.is_empty() {
            endpoint = "request".to_owned();
        }
        if !names.values().any(|known| *known == (service.clone(), endpoint.clone())) {
            services.entry(service.clone()).or_default().push(what);
        }
        names.insert(what, (service, endpoint));
    }
    let mut reached: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut text = String::from("{\n");
    for (service, endpoints) in &services {
        text.push_str(&format!(
            "        {service:?}: (\n            workers: None, // guess\n            endpoints: {{\n"
        ));
        for what in endpoints {
            let (own, one) = (format!("{service}/{}", names[what].1), &seen[what]);
            text.push_str(&format!(
                "                {:?}: [\n                    Work(\"2ms\"), // guess\n",
                names[what].1
            ));
            let often = one.calls.iter().filter(|(_, count)| **count > CALLS_MIN * one.ended);
            let callees: BTreeSet<String> = often
                .filter_map(|(callee, _)| names.get(callee))
                .map(|(service, name)| format!("{service}/{name}"))
                .collect();
            let callees: Vec<String> =
                callees.into_iter().filter(|callee| *callee != own && !leads(&reached, callee, &own)).collect();
            reached.entry(own).or_default().extend(callees.iter().cloned());
            if one.at_once() && callees.len() > 1 {
                let all: Vec<String> = callees.iter().map(|callee| format!("(to: {callee:?})")).collect();
                text.push_str(&format!("                    All([{}]), // guess\n", all.join(", ")));
            } else {
                for callee in callees {
                    text.push_str(&format!("                    Call(to: {callee:?}), // guess\n"));
                }
            }
            text.push_str("                ],\n");
        }
        text.push_str("            },\n        ),\n");
    }
    text.push_str("    }");
    let asked: BTreeSet<String> =
        if first.is_empty() { seen.keys().collect::<Vec<_>>() } else { first.keys().collect() }
            .into_iter()
            .filter_map(|what| names.get(what).map(|(service, name)| format!("{service}/{name}")))
            .collect();
    let targets = match asked.iter().collect::<Vec<_>>()[..] {
        [only] => format!("to: {only:?},"),
        ref all => {
            let all: Vec<String> = all.iter().map(|to| format!("                {to:?}: 1, // guess\n")).collect();
            format!("mix: {{\n{}            }},", all.concat())
        }
    };
    let workloads = format!(
        "{{\n        \"customers\": (\n            {targets}\n            rate: \"10/s\", // guess\n        ),\n    }}"
    );
    (text, workloads)
}

/// A service's name without what a proxy or a cluster puts around it; one that customers know by its address is `app`.
fn service_name(name: &str) -> String {
    let name = name.rsplit('|').next().unwrap_or(name).split('@').next().unwrap_or_default();
    let name = name.split(".svc").next().unwrap_or_default().split(':').next().unwrap_or_default();
    let is_plain = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-_./".contains(c));
    let is_name =
        is_plain(name) && !name.contains("www.") && name != "localhost" && name.parse::<std::net::IpAddr>().is_err();
    if is_name { name.split('.').next().unwrap_or(name).replace('/', "-") } else { "app".to_owned() }
}
