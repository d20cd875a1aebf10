//! Tests that `advise` and `search` do only the work that their budget allows on a large system, and that every study
//! can be stopped.

use std::io::Write;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use gameday_analysis::Progress;
use gameday_studies::driver::Driver;
use gameday_studies::study::{Recommendation, Request, Share, Work};
use serde_json::Value;

use crate::support::scratch::Scratch;

/// Sixty independent services, of which `s47` is slow enough to fail its check but causes no incident.
fn system(test: &str) -> Scratch {
    let service = |at: usize| {
        let work = if at == 47 { "60ms" } else { "1ms" };
        format!(r#""s{at}": (replicas: 1, workers: 1, endpoints: {{ "get": [Work(Exponential(mean: "{work}"))] }}),"#)
    };
    let services: String = (0..60).map(service).collect();
    let mix: String = (0..60).map(|at| format!(r#""s{at}/get": {},"#, if at == 47 { 30 } else { 1 })).collect();
    let text = format!(
        r#"Scenario(
            name: "large", duration: "1min", services: {{ {services} }},
            workloads: {{ "users": (mix: {{ {mix} }}, rate: "24/s") }},
            expect: [(metric: "s47.latency.mean", below: "80ms"), (slo: "users", good: "90%", within: "10s")],
        )"#
    );
    Scratch::new(&format!("budgets-{test}"), "system.ron", &text)
}

#[test]
fn advise_tries_the_failing_checks_service_first_and_counts_the_untested_changes() {
    let scratch = system("first");
    let advice: Value =
        serde_json::from_slice(&scratch.run(&["advise", "system.ron", "--runs", "30", "--format", "json"]).stdout)
            .unwrap();
    assert_eq!(advice["incidents"], Value::Array(Vec::new()));
    assert!(advice["cures"][0]["set"][0].as_str().unwrap().starts_with("services.s47."), "{advice:#}");
    let [tried, untested, offered] = ["tried", "untested", "offered"].map(|key| advice[key].as_u64().unwrap());
    assert!(tried <= 20 && untested > 400 && tried + untested == offered, "{advice:#}");
    let text = scratch.expect(0, "advise system.ron --runs 30 -q");
    assert!(text.contains(&format!("{untested} changes were not tested.")), "{text}");
}

/// A progress listener that sets its stop flag once more than this many thousandths of a run are done.
struct StopAfter(AtomicU64, AtomicBool);

impl Progress for StopAfter {
    fn advanced(&self, share: f64, _: u64) {
        let done = (1e3 * share) as u64;
        let left = self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(done));
        self.1.fetch_or(left.is_err(), Ordering::Relaxed);
    }
}

fn recommend(scratch: &Scratch, set: &str, stop_after: u64) -> Option<Recommendation> {
    let mut request = Request::of_scenario(scratch.0.join("system.ron").to_str().unwrap());
    request.set.push(set.to_owned());
    let stop = StopAfter((1_000 * stop_after).into(), false.into());
    let candidates = request.candidates(&[], &stop.1).unwrap();
    let plan = candidates.plan().clone();
    assert_eq!(plan.points.len(), 1, "no change is loaded before it is tested");
    let work = Work { plan: &plan, driver: Driver::new(&(), &stop, &stop.1), share: Share::ALL };
    let thread = rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
    thread.install(|| request.recommend(candidates, &work, &|_, _| 12)).unwrap()
}

#[test]
fn a_stopped_advise_loads_no_more_candidates_and_gives_no_advice_from_a_partial_baseline() {
    let scratch = system("stopped");
    let found = recommend(&scratch, "replications=1", 3).unwrap();
    assert!(found.was_stopped && found.advice.cures.is_empty());
    // The plan may contain only the baseline, the tested changes, and one batch of two that was loaded but not run.
    assert!(
        found.advice.tried.0 > 0 && found.plan.points.len() <= 1 + found.advice.tried.0 + 2,
        "{:?}",
        found.advice.tried
    );
    // Expect no advice if only three of the baseline's ten replications ran, because any of the others could have an
    // incident.
    assert!(recommend(&scratch, "replications=10", 3).is_none());
}

#[test]
fn the_time_budget_includes_preparation_before_the_first_run() {
    let scratch = system("spent");
    let text = scratch.expect(1, "advise system.ron --budget 1us");
    assert!(text.contains("too short to simulate the baseline, so no change was tested"), "{text}");
    let text = scratch.expect(1, "search system.ron --budget 1us");
    assert!(text.contains("No faults were tested") && text.contains("the budget ended after 0 runs"), "{text}");
}

#[cfg(unix)]
fn interrupt(child: Child) -> (String, String) {
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    let output = child.wait_with_output().unwrap();
    let [out, error] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert_eq!(output.status.code(), Some(130), "{out}{error}");
    (out, error)
}

#[cfg(unix)]
#[test]
#[ignore = "long suite: commands"]
fn ctrl_c_keeps_the_completed_runs() {
    let scratch = system("interrupted");
    for command in [
        "advise system.ron --runs 100000",
        "sweep system.ron --reps 2000 --param services.s1.workers=1,2",
        "compare system.ron --reps 2000 --set services.s1.workers=2",
        "search system.ron --runs 100000 --shard auto --expect ok_share>1%",
    ] {
        let name = command.split(' ').next().unwrap();
        let arguments: Vec<&str> = command.split(' ').chain(["--out", name]).collect();
        let mut child = scratch.command(&arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let cells = || {
            let entries = std::fs::read_dir(scratch.0.join(name).join("cells")).into_iter().flatten().flatten();
            entries.filter(|entry| entry.path().extension().is_some_and(|ending| ending == "cell")).count()
        };
        while cells() < 14 {
            assert!(child.try_wait().unwrap().is_none(), "{command} ended");
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        let (out, error) = interrupt(child);
        assert!(error.contains("interrupted: ") && cells() >= 14, "{command}: {error}");
        assert_eq!(out.contains("Tested "), matches!(name, "advise" | "search"), "{command}: {out}");
    }
}

#[cfg(unix)]
#[test]
fn ctrl_c_ends_a_command_that_is_waiting_on_stdin() {
    let scratch = system("reading");
    for arguments in [["check", "/dev/stdin"], ["import", "-"]] {
        let mut child = scratch.command(&arguments).stdin(Stdio::piped()).spawn().unwrap();
        // Write more than the pipe's buffer holds, so that the write returns only once the command has started reading.
        // Keep the pipe open, so that the command waits for more input.
        let mut input = child.stdin.take().unwrap();
        input.write_all("# comment\n".repeat(30_000).as_bytes()).unwrap();
        interrupt(child);
    }
}
