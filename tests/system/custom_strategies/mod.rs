//! Tests of user-defined strategies and the library API. tests/plugin is a complete crate with one strategy of each
//! kind.

mod registry;
mod scripts;

use gameday::Scenario;

use crate::support::scratch::Scratch;

const WEB: &str = r#"Scenario(
    name: "web", duration: "5min",
    services: {
        "web": (replicas: 3, workers: 4, pod: (cpu: "500m"), endpoints: { "get": [Work(Exponential(mean: "10ms"))] }),
    },
    workloads: { "users": (to: "web", rate: Steps([("0s", "50/s"), ("30s", "250/s"), ("2min", "20/s")])) },
    expect: [(metric: "error_rate", below: "1%")],
)"#;

fn scratch() -> Scratch {
    Scratch::new(&std::thread::current().name().unwrap_or("strategies").replace(':', "-"), "web.ron", WEB)
}

fn web(scratch: &Scratch) -> Scenario {
    Scenario::load(scratch.0.join("web.ron")).unwrap()
}

#[test]
fn the_rust_api_gives_the_same_run_and_sweep_results_as_the_command_line() {
    let scratch = scratch();
    let scenario = web(&scratch).set("duration", "1min");
    let run = scenario.run().unwrap();
    scratch.expect(0, "run web.ron --duration 1min --no-report --out out");
    assert!(scratch.read("out/manifest.json").contains(&format!("{:016x}", run.results().digest)));
    assert!(run.passed() && run.to_string().contains("PASSED") && run.snapshot().contains("[service web]"));
    assert_eq!(
        ["error_rate", "web.replicas", "users.failed.timeout"].map(|name| run.metric(name).unwrap().value),
        [0.0, 3.0, 0.0]
    );
    assert!(run.metric("wep.p99").unwrap_err().to_string().contains("web"));
    assert!(!scenario.clone().set("expect", "[]").run().unwrap().passed());
    assert!(scenario.clone().set("services.web.worker", 1).run().unwrap_err().to_string().contains("`workers`"));

    let sweep = scenario.sweep().vary("services.web.workers", [1, 4]).metric("p99").replications(2).run().unwrap();
    let printed = scratch.run(
        &"sweep web.ron --set duration=1min --param services.web.workers=1,4 --metric p99 --reps 2 --format json"
            .split(' ')
            .collect::<Vec<_>>(),
    );
    let printed: serde_json::Value = serde_json::from_slice(&printed.stdout).unwrap();
    assert_eq!(printed["points"], serde_json::json!(sweep.points));
    assert!(sweep.points[0].estimates[0].mean > sweep.points[1].estimates[0].mean);
}
