//! Tests caches that are full when the run starts.

use crate::support::incident_scenarios::run;

/// Returns the hit ratio in percent over about 5,000 requests. The cache holds 30,000 of 100,000 equally popular keys.
fn hit_ratio(settings: &str, overrides: &[&str]) -> f64 {
    let cache = format!(r#"components={{"pages": Cache(entries: 30000, preloaded: 30000, {settings})}}"#);
    let service = r#"services.proxy=(workers: None, endpoints: {"get": [Use(of: "pages", steps: [Sleep("1ms")])]})"#;
    let users = r#"workloads.users=(to: "proxy/get", rate: "5000/s", keys: Uniform(keys: 100000))"#;
    let results = run("idle-limit", &[&[&cache, service, users, "duration=1s"], overrides].concat());
    results.metric("component", "pages", "hit_ratio").unwrap().value
}

#[test]
fn the_hit_ratio_is_steady_from_the_first_second() {
    for (settings, replicas) in [("shared: true", 1), ("shared: false", 3), ("shared: true, warm: 100", 1)] {
        let found = hit_ratio(settings, &[&format!("services.proxy.replicas={replicas}")]);
        assert!((found - 30.0).abs() < 2.0, "{settings}: {found}");
    }
}

#[test]
fn entries_expire_evenly_over_the_first_ttl() {
    // Expect a hit ratio of 17%, because the cache holds 17,000 of the 100,000 keys on average: 15,000 preloaded
    // entries that have not expired yet, and 2,000 that requests added.
    let found = hit_ratio(r#"shared: true, ttl: "1s""#, &[]);
    assert!((found - 17.0).abs() < 2.0, "{found}");
}

#[test]
fn preloaded_entries_are_not_reloaded_after_a_flush_or_a_restart() {
    for at in ["0s", "100ms"] {
        let flush = format!(r#"faults=[(what: Flush("pages"), when: At("{at}"))]"#);
        let found = hit_ratio("shared: true", &[&flush, "warm_up=200ms"]);
        assert!(found < 5.0, "{at}: {found}");
        let crash = format!(r#"faults=[(what: Crash, target: (service: "proxy"), when: At("{at}"))]"#);
        for settings in ["shared: false", r#"shared: true, server: "proxy""#] {
            let found = hit_ratio(settings, &[&crash, "workloads.users.rate=100/s", "duration=60s", "warm_up=1s"]);
            assert!(found < 5.0, "{settings}, {at}: {found}");
        }
    }
}
