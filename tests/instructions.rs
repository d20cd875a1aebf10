//! Tests the number of CPU instructions per request, which is stable even on a busy machine.
//!
//! The test runs itself under valgrind, and simulates each scenario for two different durations. The difference between
//! the two counts is the cost of the additional requests, without set-up and teardown. After an intended change in
//! cost, update the numbers in this file from the output of
//! `GAMEDAY_FULL=tools cargo test --release --test instructions`.

#![expect(clippy::print_stdout, reason = "a report of its own")]

use std::process::{Command, ExitCode};

use gameday_loader::Loaded;
use gameday_test_support::{sampled, skip};
use sim_core::SimDuration;

#[path = "../scenarios/benches/paths/mod.rs"]
mod paths;

/// For each benchmark scenario: its name, its two run durations in milliseconds, and the baseline instructions per
/// request.
const RECORDED: [(&str, [u64; 2], u64); 7] = [
    ("fleet", [100, 300], 1_960),
    ("fleet-guarded", [100, 300], 3_730),
    ("fleet-apart", [100, 300], 2_435),
    ("fleet-limited", [100, 300], 2_940),
    ("worldcup98", [20_000, 60_000], 2_430),
    ("shop", [120_000, 240_000], 22_850),
    ("imported", [60_000, 180_000], 17_600),
];

/// An increase of more than this percentage fails the test.
const TOLERANCE: u64 = 3;

fn world(name: &str) -> Loaded {
    let load = |file: &str| {
        let path = format!("{}/{file}", env!("CARGO_MANIFEST_DIR"));
        gameday_analysis::load(&path, &["sample_every=2s".to_owned()]).expect("the scenario is valid")
    };
    match name {
        "fleet" => paths::fleet(),
        "fleet-guarded" => paths::fleet_guarded(),
        "fleet-apart" => paths::fleet_apart(),
        "fleet-limited" => paths::fleet_limited(),
        "shop" => load("scripts/benchmark/shop.ron"),
        "imported" => load("scripts/benchmark/imported.ron"),
        _ => load("scenarios/worldcup98.ron"),
    }
}

/// Runs the benchmark scenario `name` under valgrind, and returns its instruction count and request count.
fn measure(name: &str, millis: u64) -> (u64, u64) {
    let this = std::env::current_exe().expect("a test has a file");
    let valgrind = ["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"];
    let mut run = Command::new("valgrind");
    let output = run.args(valgrind).arg(this).args(["run", name, &millis.to_string()]).output().expect("valgrind runs");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    let instructions = stderr.lines().find_map(|line| Some(line.split_once("refs:")?.1.trim().replace(',', "")));
    let instructions = instructions.unwrap_or_else(|| panic!("valgrind says something else: {stderr}"));
    (instructions.parse().expect("a number"), stdout.trim().parse().expect("a number"))
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [run, name, millis] = &arguments[..]
        && run == "run"
    {
        let mut loaded = world(name);
        loaded.scenario.duration = SimDuration::from_millis(millis.parse().expect("milliseconds"));
        println!("{}", paths::run(&loaded).0);
        return ExitCode::SUCCESS;
    }
    if Command::new("valgrind").arg("--version").output().is_err() {
        skip::report("instructions", "valgrind is not installed").unwrap();
        return ExitCode::SUCCESS;
    }
    let mut has_risen = false;
    for (name, [short, long], recorded) in sampled("tools", RECORDED) {
        let short = measure(name, short);
        let long = measure(name, long);
        let each = (long.0 - short.0) / (long.1 - short.1);
        let rises = each * 100 > recorded * (100 + TOLERANCE);
        let falls = each * 100 < recorded * (100 - TOLERANCE);
        let note = if rises {
            ": MORE"
        } else if falls {
            ": fewer; update the recorded count"
        } else {
            ""
        };
        println!("{name:<12} {each:5} instructions per request, recorded {recorded}{note}");
        has_risen |= rises;
    }
    if has_risen { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}
