//! Tests what the slice around a service keeps, and that an audit finds the same with and without slices.
//!
//! `GAMEDAY_FULL=swarm` runs all generated systems.

use gameday_test_support::{assert_rate, sampled};
use serde_json::Value;
use sim_core::rng::mix;

use crate::support::scratch::Scratch;

const SEEDS: std::ops::Range<u64> = 0..12;
const SOUND: &str = r#"replicas: 3, budget: MaxUnavailable(1), probes: (readiness: ()),
    pod: (startup: "5s", termination: (pre_stop: "5s"))"#;

/// A service with these `settings`, which works for 2 ms and then takes the `steps`.
fn service(name: &str, settings: &str, steps: &str) -> String {
    format!("{name:?}: ({settings}, endpoints: {{\"get\": [Work(\"2ms\"), {steps}]}}),\n")
}

fn scenario(services: &[String], rest: &str) -> String {
    let services = services.concat();
    format!(
        r#"Scenario(name: "slices", duration: "1min", services: {{{services}}},
            workloads: {{"users": (to: "s0", rate: "3/s")}}, {rest})"#
    )
}

fn call(to: &str) -> String {
    format!("Call(to: {to:?}),")
}

/// Six services, of which each is called by one or two earlier ones. About half have a weak point.
fn generated(seed: u64) -> String {
    let choice = |index: u64, options: u64| mix(mix(seed) ^ index) % options;
    let services = (0..6).map(|index| {
        let settings = match choice(index, 10) {
            0 => SOUND.replace("replicas: 3", "replicas: 1"),
            1 => SOUND.replace("budget: MaxUnavailable(1),", ""),
            2 => SOUND.replace("MaxUnavailable(1)", "MinAvailable(3)"),
            3 => SOUND.replace("readiness: ()", ""),
            4 => SOUND.replace("pre_stop: \"5s\"", ""),
            5 => format!("{SOUND}, rollout: Recreate()"),
            6 => SOUND.replace("replicas: 3", "replicas: 2"),
            _ => SOUND.to_owned(),
        };
        let is_called =
            |callee: &u64| choice(10 + callee, *callee) == index || choice(20 + callee, 4 * callee) == index;
        let calls = (index + 1..6).filter(is_called).map(|callee| {
            let policies = ["", "", "Timeout(\"1s\")", "Retry(attempts: 2)"][choice(30 + callee, 4) as usize];
            format!("Call(to: \"s{callee}\", policies: [{policies}]),")
        });
        service(&format!("s{index}"), &settings, &String::from_iter(calls))
    });
    scenario(&Vec::from_iter(services), "")
}

fn ids(scratch: &Scratch, options: &[&str]) -> Vec<String> {
    let output = scratch.run(&[&["audit", "system.ron", "--format", "json"], options].concat());
    let audit: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let mut ids = Vec::from_iter(audit["findings"].as_array().unwrap().iter().map(|finding| finding["id"].to_string()));
    ids.sort_unstable();
    ids
}

#[test]
fn slices_keep_the_findings_of_generated_systems() {
    let difference = |seed: &u64| {
        let scratch = Scratch::new(&format!("slices-{seed}"), "system.ron", &generated(*seed));
        let [short, full] = [ids(&scratch, &[]), ids(&scratch, &["--no-shortcuts"])];
        (short != full).then(|| format!("seed {seed}: {short:?} instead of {full:?}"))
    };
    assert_rate(&sampled("swarm", SEEDS), SEEDS, |seeds| {
        let differences = Vec::from_iter(seeds.iter().filter_map(difference));
        if differences.len() * 50 <= seeds.len() { Ok(()) } else { Err(format!("{differences:#?}")) }
    });
}

#[test]
#[ignore = "long suite: commands"]
fn a_slice_replaces_only_the_services_that_its_subject_cannot_affect() {
    // s0 calls the subject, which calls db. It also calls other, which takes `steps`.
    let reproducer = |steps: &str, rest: &str| {
        let services = [
            service("s0", SOUND, &(call("subject") + &call("other"))),
            service("subject", &SOUND.replace("MaxUnavailable(1)", "MinAvailable(3)"), &call("db")),
            service("db", SOUND, ""),
            service("other", SOUND, steps),
        ];
        let scratch = Scratch::new("slices-kept", "system.ron", &scenario(&services, rest));
        let audit = scratch.json(99, "audit system.ron");
        let mut findings = audit["findings"].as_array().unwrap().iter();
        let finding = findings.find(|finding| finding["id"] == "main/subject/wrong-disruption-budget").unwrap();
        scratch.read(finding["command"].as_str().unwrap().trim_start_matches("gameday run "))
    };

    let slice = reproducer("Sleep(\"3ms\")", "");
    assert!(slice.contains("\"db\"") && slice.contains("Sleep(\"5ms\")") && !slice.contains("\"other\""), "{slice}");
    for (steps, rest) in [
        (call("db").as_str(), ""),
        ("Sleep(Exponential(mean: \"3ms\"))", ""),
        ("", r#"nodes: {"all": (count: 30, cpu: "4", memory: "8Gi")}"#),
    ] {
        assert!(reproducer(steps, rest).contains("\"other\""), "{steps}{rest}");
    }
}
