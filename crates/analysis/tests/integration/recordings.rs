//! Tests the replay of request logs, in which each request keeps its recorded arrival time and service time.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use gameday_loader::text::Source;
use models::world::{Fact, World};
use sim_core::sim::Observer;
use sim_core::{SimDuration, Time};

/// A temporary folder with the request log. It is removed on drop.
struct Folder(PathBuf);

impl Folder {
    fn new(test: &str) -> Folder {
        let path = std::env::temp_dir().join(format!("gameday-recordings-{}-{test}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        std::fs::write(path.join("log.csv"), "t_ms,cpu_ms,db_ms\n0,10,1\n1000,30,2\n2000,20,3\n").unwrap();
        Folder(path)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A scenario in which shop calls stock, with the given steps for each service and the given workloads.
fn scenario(shop: &str, stock: &str, workloads: &str) -> String {
    format!(
        r#"Scenario(
            name: "log", duration: "10s",
            services: {{
                "shop": (workers: None, endpoints: {{ "buy": [{shop}] }}),
                "stock": (workers: None, endpoints: {{ "reserve": [{stock}] }}),
            }},
            workloads: {{ {workloads} }},
        )"#
    )
}

/// The send time and latency of each request in milliseconds, and whether it succeeded.
#[derive(Default)]
struct Responses(Vec<(u64, u64, bool)>);

impl Observer<World> for Responses {
    fn fact(&mut self, now: Time, fact: &Fact) {
        if let Fact::Returned { customer: Some(_), outcome, latency, .. } = *fact {
            let sent = now.since(Time::ZERO + latency);
            let millis = |span: SimDuration| span.as_nanos() / 1_000_000;
            self.0.push((millis(sent), millis(latency), outcome.is_ok()));
        }
    }
}

fn responses(test: &str, text: &str) -> Vec<(u64, u64, bool)> {
    let folder = Folder::new(test);
    let loaded = gameday_analysis::parse(&Source::new("log.ron", text), &folder.0);
    let loaded = loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    let seen = gameday_analysis::simulation::observe(
        &loaded.scenario,
        &loaded.inputs,
        Responses::default(),
        &AtomicBool::new(false),
    );
    let mut responses = seen.expect("the run is not stopped").0;
    responses.sort_unstable();
    responses
}

#[test]
fn downstream_service_uses_the_work_time_recorded_for_each_request() {
    let log = r#"arrivals: Times(file: "log.csv", column: "t_ms", work: "cpu_ms")"#;
    let text =
        scenario("Work(\"1ms\"), Call(to: \"stock\")", "RecordedWork", &format!("\"log\": (to: \"shop\", {log})"));
    assert_eq!(responses("further-down", &text), [(0, 11, true), (1_000, 31, true), (2_000, 21, true)]);
}

#[test]
fn recorded_work_is_unaffected_by_replay_speed_and_offset() {
    let workloads = r#"
        "cpu": (to: "shop", arrivals: Times(file: "log.csv", column: "t_ms", work: "cpu_ms", speed: "200%")),
        "db": (to: "shop", arrivals: Times(file: "log.csv", column: "t_ms", work: "db_ms", from: "900ms")),
    "#;
    let responses = responses("two", &scenario("RecordedWork", "", workloads));
    assert_eq!(responses, [(0, 10, true), (100, 2, true), (500, 30, true), (1_000, 20, true), (1_100, 3, true)]);
}

#[test]
fn a_retry_repeats_the_same_recorded_work() {
    let log = r#"arrivals: Times(file: "log.csv", column: "t_ms", work: "cpu_ms")"#;
    let policies = r#"policies: [Retry(attempts: 3, first: "0s"), Timeout("25ms")]"#;
    let text = scenario("RecordedWork", "", &format!("\"log\": (to: \"shop\", {log}, {policies})"));
    assert_eq!(responses("retry", &text), [(0, 10, true), (1_000, 75, false), (2_000, 20, true)]);
}

/// The error and help lines of a scenario's diagnostics, without the source excerpts.
fn diagnostics(test: &str, text: &str) -> String {
    let folder = Folder::new(test);
    let errors = gameday_analysis::parse(&Source::new("log.ron", text), &folder.0).expect_err("it should be wrong");
    let messages = errors.render(false).replace(&format!("{}/", folder.0.display()), "");
    let is_message = |line: &&str| line.starts_with("error") || line.trim_start().starts_with("= help");
    messages.lines().filter(is_message).collect::<Vec<_>>().join("\n")
}

#[test]
fn missing_or_unused_recorded_work_is_rejected() {
    let workload = |arrivals: &str| format!("\"log\": (to: \"shop\", {arrivals})");
    let of_column =
        |column: &str| workload(&format!(r#"arrivals: Times(file: "log.csv", column: "t_ms", work: "{column}")"#));
    let messages = [
        scenario("Call(to: \"stock\")", "RecordedWork", &workload("rate: \"1/s\"")),
        scenario("RecordedWork", "", &workload(r#"arrivals: Times(file: "log.csv", column: "t_ms")"#)),
        scenario("Work(\"1ms\")", "RecordedWork", &of_column("cpu_ms")),
        scenario("RecordedWork", "", &of_column("gpu_ms")),
        scenario("RecordedWork", "", &of_column("cpu_ms")).replacen(
            "workers",
            "probes: (liveness: (endpoint: \"buy\")), workers",
            1,
        ),
    ];
    let messages: Vec<String> = messages.iter().map(|text| diagnostics("wrong", text)).collect();
    insta::assert_snapshot!(messages.join("\n\n"), @r#"
    error[E007]: the requests of "log" reach this step, but have no recorded work
      = help: use a duration, such as `Work("20ms")`, or name the recorded column: `arrivals: Times(file: …, column: …, work: "cpu_ms")`

    error[E007]: the requests of "log" reach this step, but have no recorded work
      = help: use a duration, such as `Work("20ms")`, or name the recorded column: `arrivals: Times(file: …, column: …, work: "cpu_ms")`

    error[E007]: `work` is unused: no endpoint that these requests reach has a `RecordedWork` step
      = help: replace `Work(…)` with `RecordedWork` in the endpoint that does this work

    error[E016]: log.csv:1: no column "gpu_ms" in this line

    error[E007]: the probes of "shop" reach this step, but have no recorded work
      = help: use a duration, such as `Work("20ms")`, or name the recorded column: `arrivals: Times(file: …, column: …, work: "cpu_ms")`
    "#);
}

#[test]
fn explain_output_parses_to_the_same_scenario() {
    let folder = Folder::new("explain");
    let log = r#""log": (to: "shop", arrivals: Times(file: "log.csv", column: "t_ms", work: "cpu_ms"))"#;
    let path = folder.0.join("log.ron");
    std::fs::write(&path, scenario("RecordedWork", "", log)).unwrap();
    let explained = gameday_analysis::explain(path.to_str().unwrap(), &[]).unwrap();
    let again = gameday_analysis::parse(&Source::new("log.ron", explained), Path::new(&folder.0)).unwrap();
    assert_eq!(again.scenario, gameday_analysis::load(path.to_str().unwrap(), &[]).unwrap().scenario);
}
