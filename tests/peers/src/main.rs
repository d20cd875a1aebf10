//! Benchmarks the same workloads on gameday's kernel, simcore, nexosim and a bare BinaryHeap loop, in one process:
//! `cargo run --release --manifest-path tests/peers/Cargo.toml`.
//!
//! Timings depend on the machine and its load, so compare ratios. Runs are interleaved: each round runs every engine on
//! every workload, and the result is the median over the rounds. Each engine is used in its fastest documented way,
//! draws the same numbers from the same generator, and must produce the same result. The last line of output is a JSON
//! object of nanoseconds per unit of work.

use serde_json::{Map, Value};

mod binary_heap;
mod gameday;
mod nexosim;
mod simcore;
#[path = "../../../sim-core/benches/worlds/mod.rs"]
mod worlds;

use worlds::{ARRIVAL_RATE, CLIENTS, Tally};

const ROUNDS: usize = 5;

/// A benchmark and its implementation on each engine. gameday's kernel comes first.
struct Workload {
    name: &'static str,
    unit: &'static str,
    entries: Vec<Entry>,
}

struct Entry {
    engine: &'static str,
    run: Box<dyn Fn() -> Tally>,
}

fn entry(engine: &'static str, run: impl Fn() -> Tally + 'static) -> Entry {
    Entry { engine, run: Box::new(run) }
}

fn workloads() -> Vec<Workload> {
    let mm1_s = 1e6 / ARRIVAL_RATE;
    let cancel_s = 1e6 / f64::from(CLIENTS);
    vec![
        Workload {
            name: "mm1",
            unit: "event",
            entries: vec![
                entry("gameday", move || gameday::mm1(mm1_s)),
                entry("simcore", move || simcore::mm1(mm1_s)),
                entry("nexosim", move || nexosim::mm1(mm1_s)),
                entry("binary_heap", move || binary_heap::mm1(mm1_s)),
            ],
        },
        phold("phold_1024", 1_024),
        phold("phold_65536", 65_536),
        Workload {
            name: "cancel",
            unit: "request",
            entries: vec![
                entry("gameday", move || gameday::cancel(cancel_s)),
                entry("simcore", move || simcore::cancel(cancel_s)),
                entry("nexosim", move || nexosim::cancel(cancel_s)),
                entry("binary_heap", move || binary_heap::cancel(cancel_s)),
            ],
        },
    ]
}

/// Builds a PHOLD benchmark that runs about two million events, whatever the number of objects.
fn phold(name: &'static str, objects: u32) -> Workload {
    let horizon_s = 2e6 / f64::from(objects);
    Workload {
        name,
        unit: "event",
        entries: vec![
            entry("gameday", move || gameday::phold(objects, horizon_s)),
            entry("simcore", move || simcore::phold(objects, horizon_s)),
            entry("nexosim", move || nexosim::phold(objects, horizon_s)),
            entry("binary_heap", move || binary_heap::phold(objects, horizon_s)),
        ],
    }
}

#[expect(clippy::disallowed_types, reason = "a benchmark measures the wall clock")]
fn time_ns(entry: &Entry) -> (f64, Tally) {
    let start = std::time::Instant::now();
    let tally = (entry.run)();
    (start.elapsed().as_nanos() as f64 / tally.units as f64, tally)
}

/// Asserts that all engines did roughly the same work. An engine may run one more event at the end of the run. An
/// engine with floating-point time may also order nearly simultaneous events differently.
fn assert_same_work(workload: &Workload, tallies: &[Tally]) {
    for (entry, tally) in workload.entries.iter().zip(tallies) {
        let relative_difference = |of: fn(&Tally) -> u64| (of(tally) as f64 / of(&tallies[0]) as f64 - 1.0).abs();
        let same = relative_difference(|tally| tally.units) < 0.01 && relative_difference(|tally| tally.check) < 0.05;
        assert!(same, "{} did different work on {}: {tally:?}, not {:?}", entry.engine, workload.name, tallies[0]);
    }
}

fn median(mut timings: Vec<f64>) -> f64 {
    timings.sort_by(f64::total_cmp);
    timings[timings.len() / 2]
}

fn main() {
    let workloads = workloads();
    // The timings are indexed by workload, then engine, then round.
    let mut timings: Vec<Vec<Vec<f64>>> =
        workloads.iter().map(|workload| vec![Vec::new(); workload.entries.len()]).collect();
    for _ in 0..ROUNDS {
        for (workload, timings) in workloads.iter().zip(&mut timings) {
            let runs: Vec<(f64, Tally)> = workload.entries.iter().map(time_ns).collect();
            timings.iter_mut().zip(&runs).for_each(|(timings, (ns, _))| timings.push(*ns));
            assert_same_work(workload, &runs.iter().map(|(_, tally)| *tally).collect::<Vec<_>>());
        }
    }
    report(&workloads, timings);
}

/// Prints the median timings as a Markdown table for docs/reference/benchmarks.md, and then as one line of JSON.
fn report(workloads: &[Workload], timings: Vec<Vec<Vec<f64>>>) {
    println!("{}\n", machine());
    let engines: Vec<&str> = workloads[0].entries.iter().map(|entry| entry.engine).collect();
    println!("| ns (times gameday's) | {} |\n|---|{}", engines.join(" | "), "---|".repeat(engines.len()));
    let mut summary = Map::new();
    for (workload, timings) in workloads.iter().zip(timings) {
        let medians: Vec<f64> = timings.into_iter().map(median).collect();
        let cells: Vec<String> = medians.iter().map(|ns| format!("{ns:.1} ({:.2})", ns / medians[0])).collect();

        println!("| {}, {} | {} |", workload.name, workload.unit, cells.join(" | "));
        let rounded = medians.iter().map(|ns| Value::from((ns * 10.0).round() / 10.0));
        let by_engine = workload.entries.iter().map(|entry| entry.engine.to_owned()).zip(rounded);
        summary.insert(workload.name.to_owned(), Value::Object(by_engine.collect()));
    }
    println!("\n{}", Value::Object(summary));
}

/// The CPU model, if the operating system reports it, the core count and the OS.
fn machine() -> String {
    let cpuinfo = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpuinfo.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get());
    format!("{}, {cores} cores, {}", model.map_or("unknown processor", |(_, name)| name), std::env::consts::OS)
}
