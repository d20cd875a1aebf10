//! Tests that `gameday search` injects faults into brokers, shared caches and shared locks.

use serde_json::{Value, json};

use crate::support::scratch::Scratch;

/// The database can serve half of the traffic, so it is saturated without the cache.
const SHOP: &str = r#"Scenario(
    name: "shop", duration: "80s",
    components: {
        "pages": Cache(shared: true, entries: 100, warm: 20, timeout: "50ms"),
        "mails": Queue(to: "mailer/send"),
    },
    services: {
        "shop": (workers: None, endpoints: { "view": [Use(of: "pages", steps: [Call(to: "db")]), Use(of: "mails")] }),
        "db": (workers: 1, endpoints: { "read": [Work("200ms")] }),
        "mailer": (endpoints: { "send": [Work("1ms")] }),
    },
    workloads: { "users": (to: "shop/view", rate: "10/s", keys: Uniform(keys: 20), policies: [Timeout("1s")]) },
)"#;

fn search(test: &str, bounds: &str, more: &[&str]) -> (i32, Value) {
    let scratch = Scratch::new(test, "shop.ron", SHOP);
    let bounds = format!(r#"search=(at_most: 1, lasts: "20s", {bounds})"#);
    let fixed = ["search", "shop.ron", "--runs", "24", "--format", "json", "-q", "--set", &bounds];
    let output = scratch.run(&[&fixed[..], more].concat());
    let stderr = String::from_utf8_lossy(&output.stderr);
    (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).expect(&stderr))
}

#[test]
fn search_finds_that_losing_an_optional_cache_fails_requests() {
    let (code, found) =
        search("search-cache", r#"faults: ["LoseNodes"], targets: ["pages"]"#, &["--expect", "ok_share > 99%"]);
    let fault = found["finding"]["faults"][0].as_str().unwrap_or_default();
    assert!(code == 99 && fault.contains(r#"LoseNodes, target: (component: "pages")"#), "{found}");
}

#[test]
fn search_injects_latency_but_no_partition_into_a_broker_without_a_fallback() {
    let bounds = r#"faults: ["Partition", "Latency"], targets: ["mails"], delay: "10ms""#;
    let (code, held) = search("search-broker", bounds, &[]);
    assert_eq!((code, &held["essential_components"]), (0, &json!(["mails"])), "{held}");
    assert_eq!(held["scope"]["untested"]["no_redundancy"], json!(["Partition"]));
    assert!(held["scope"]["injected"]["Latency"].as_u64().unwrap() > 0);
    assert_eq!(held["scope"]["untargeted_components"], json!(["pages"]));
}

#[test]
fn search_finds_a_broker_outage_that_overflows_the_publishers_buffer() {
    let buffer = r#"components.mails.publisher=(timeout: "10ms", buffer: 1000, buffer_ttl: "3s")"#;
    let (code, found) = search("search-buffer", r#"faults: ["Partition"], targets: ["mails"]"#, &["--set", buffer]);
    let fault = found["finding"]["faults"][0].as_str().unwrap_or_default();
    assert!(code == 99 && fault.contains(r#"Partition, target: (component: "mails")"#), "{found}");
}
