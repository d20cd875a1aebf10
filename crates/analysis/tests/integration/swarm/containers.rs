//! Adds sidecars, init containers and faults of them to a generated scenario.
//!
//! They use a separate random stream, so that a seed gives the same system with and without them.

use std::path::Path;

use language::text::Source;
use sim_core::{Draw, RequestRng};

const COMMON_SETTINGS: &[&[&str]] = &[
    &["", "", r#"cpu: "10m","#, r#"cpu: "10m", cpu_limit: "50m","#],
    &["", r#"startup: "2s","#, r#"startup: Exponential(mean: "10s"),"#, r#"startup: "500ms", startup_busy: true,"#],
    &["", "", "", r#"failure_rate: "50%","#, r#"needs: ["s0"],"#],
    &["", "", r#"pre_stop: "4s","#, r#"pre_stop: "1min","#],
    &["", "on_term: Exit,", "on_term: Ignore,"],
];
const SIDECAR_SETTINGS: &[&[&str]] = &[
    &["", "kind: NativeSidecar,"],
    &[
        "",
        r#"work: "1ms","#,
        r#"egress: ["s1"],"#,
        r#"work: Exponential(mean: "20ms"), threads: 1, usage: (cpu: "20m"),"#,
        r#"work: "5ms", usage: (memory_per_request: "1MiB"),"#,
        r#"usage: (cpu: "1500m", leak_per_hour: "200MiB"),"#,
    ],
    &[
        "",
        r#"probes: (startup: (period: "1s", failure_threshold: 5)),"#,
        r#"probes: (liveness: (period: "2s"), readiness: (period: "3s")),"#,
    ],
];
const FAULTS: &[&str] = &["Crash", r#"MemoryStress("1GiB"), lasts: "15s""#, r#"Slow(20), lasts: "15s""#];

fn pick<'a>(rng: &mut RequestRng, choices: &[&'a str]) -> &'a str {
    choices[(rng.unit() * choices.len() as f64) as usize]
}

fn container(rng: &mut RequestRng, index: usize) -> String {
    let own = if rng.chance(0.3) { &[&["kind: Init,"][..]][..] } else { SIDECAR_SETTINGS };
    let fields: Vec<&str> = COMMON_SETTINGS.iter().chain(own).map(|choices| pick(rng, choices)).collect();
    format!(r#"(name: "c{index}", memory: "1MiB", memory_limit: "5MiB", {})"#, fields.concat())
}

/// A scenario of [`Cluster`](super::Cluster) with random containers in each pod, where that is valid.
pub(super) fn extend(seed: u64, text: &str) -> String {
    let mut rng = RequestRng::new(seed);
    let load = |text: &str| gameday_analysis::parse(&Source::new("swarm", text), Path::new(".")).ok();
    let mut text = text.to_owned();
    let mut edit = |text: &mut String, change: &mut dyn FnMut(&mut RequestRng, &str) -> String| {
        let changed = change(&mut rng, text);
        if load(&changed).is_some() {
            *text = changed;
        }
    };
    let pods: Vec<usize> = text.rmatch_indices(" pod: (").map(|(at, found)| at + found.len()).collect();
    for &at in &pods {
        edit(&mut text, &mut |rng, text| {
            let all: Vec<String> = (0..(rng.unit() * 5.0) as usize).map(|index| container(rng, index)).collect();
            format!("{}containers: [{}], {}", &text[..at], all.join(", "), &text[at..])
        });
    }
    assert!(!pods.is_empty(), "the generator writes a pod template for each service");
    for index in 0..4 {
        edit(&mut text, &mut |rng, text| {
            let what = pick(rng, FAULTS);
            let service = pick(rng, &["s0", "s1"]);
            let at = (rng.unit() * 90.0) as u32;
            let target = format!(r#"(service: "{service}", container: "{}")"#, pick(rng, &["c0", "c1"]));
            let fault = format!(r#"(name: "c{index}", what: {what}, target: {target}, when: At("{at}s"))"#);
            text.replacen("faults: [", &format!("faults: [{fault}, "), 1)
        });
    }
    if seed.is_multiple_of(3) {
        let scoped = r#"metrics: [ContainerCpu(container: "c0", average: "10m")])"#;
        edit(&mut text, &mut |_, text| text.replacen(r#"cpu: "60%")"#, scoped, 1));
    }
    text
}
