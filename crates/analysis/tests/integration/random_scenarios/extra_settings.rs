//! Adds settings for CPU, routing and remote components to a generated scenario.
//!
//! They use a separate random stream, so that a seed gives the same system with and without them.

use std::path::Path;

use gameday_loader::text::Source;
use models::component::Component;
use sim_core::{Draw, RequestRng};

const SERVICE_SETTINGS: &[&str] = &[
    "cores=1",
    "event_loop=true",
    r#"pod.cpu_limit="1""#,
    r#"pod=(cpu_limit: "200m", startup: "3s", startup_busy: true)"#,
    "pod.startup_busy=true",
    r#"pod.warm_up=(slowdown: 4, duration: "20s")"#,
    "routing.locality=PreferClose",
    "routing.locality=Failover",
    r#"routing.slow_start=(window: "20s")"#,
    "routing.endpoint_lag=3s",
    r#"proxy=(hold: true, queue_timeout: "20s")"#,
    r#"autoscaler=Kpa(target: 2, max: 6, stable_window: "6s")"#,
];
const QUEUE_SETTINGS: &[&str] =
    &["fifo=true", "prefetch=0", "queue_type=Quorum", "visibility_timeout=3s", "consumer_timeout=3s"];
const BROKER_SETTINGS: &[&str] = &[r#"publisher=(timeout: "1s")"#, r#"publisher=(timeout: "1s", buffer: 20)"#];
const CACHE_SETTINGS: &[&str] = &["shared=true", "timeout=50ms", "required=true", "preloaded=5"];
const LOCK_SETTINGS: &[&str] = &["session_timeout=3s"];
const REMOTE_SETTINGS: &[&str] = &["location=(zone: 0)"];
const HOSTED_SETTINGS: &[&str] = &[
    "replication=(factor: 2, unclean_election: true, acks: Leader, volumes: false)",
    r#"replication=(factor: 3, min_in_sync: 2, controllers: true, lag_max: "1s", broker_timeout: "2s")"#,
    r#"replication=(factor: 2, disk_rate: "20kB")"#,
    "publisher.bootstrap_timeout=1s",
    "volumes=false",
    "message_memory=1MiB",
    "connections=3",
];
const FAULTS: &[&str] = &[
    "Partition",
    "LoseNodes",
    "Pause",
    "ExpiredCertificate",
    r#"Errors("30%")"#,
    r#"Loss(share: "30%")"#,
    r#"Latency(delay: Exponential(mean: "300ms"))"#,
];

/// Adds random CPU, routing and remote component settings to a scenario, keeping only those that validate.
pub(super) fn extend(seed: u64, text: &str) -> String {
    let mut rng = RequestRng::new(seed);
    let load = |source: &Source| gameday_analysis::parse(&Source::new("swarm", source.text()), Path::new(".")).ok();
    let mut source = Source::new("swarm", text);
    let scenario = load(&source).expect("a generated scenario is valid").scenario;
    let mut overrides = Vec::new();
    for name in scenario.services.keys() {
        overrides.extend(SERVICE_SETTINGS.iter().map(|setting| format!("services.{name}.{setting}")));
    }
    let mut faults = Vec::new();
    for (name, component) in &scenario.components {
        let settings = match component {
            Component::Queue(_) => [QUEUE_SETTINGS, BROKER_SETTINGS, REMOTE_SETTINGS].concat(),
            Component::Stream(_) => [BROKER_SETTINGS, REMOTE_SETTINGS].concat(),
            Component::Cache(_) => [CACHE_SETTINGS, REMOTE_SETTINGS].concat(),
            Component::Lock(_) => [LOCK_SETTINGS, REMOTE_SETTINGS].concat(),
            _ => continue,
        };
        overrides.extend(settings.iter().map(|setting| format!("components.{name}.{setting}")));
        if let Some((_, host, _)) = scenario.brokers().next().filter(|_| !matches!(component, Component::Lock(_))) {
            // Settings that the component lacks are skipped below. The host is listed twice to make it more likely.
            let host = format!("host={host}");
            let hosted = [host.as_str(), host.as_str()].into_iter().chain(HOSTED_SETTINGS.iter().copied());
            overrides.extend(hosted.map(|setting| format!("components.{name}.{setting}")));
        }
        faults.extend(FAULTS.iter().map(|what| (what, name)));
    }
    for (what, name) in faults {
        let index = (rng.unit() * 3.0) as usize;
        let at = scenario.duration.scale(rng.unit()).as_nanos() / 1_000_000;
        let fault = format!(r#"(what: {what}, target: (component: "{name}"), when: At("{at}ms"), lasts: "5s")"#);
        overrides.push(if scenario.faults.is_empty() {
            format!("faults=[{fault}]")
        } else {
            format!("faults[{index}]={fault}")
        });
    }
    for change in overrides.iter().filter(|_| rng.chance(0.2)) {
        if let Some(changed) = source.set(change).ok().filter(|changed| load(changed).is_some()) {
            source = changed;
        }
    }
    source.text().to_owned()
}
