//! Benchmarks wall-clock nanoseconds per request, from arrival to metrics: `cargo bench -p scenarios`.
//!
//! Reports medians of interleaved runs. As a reference, it also runs PHOLD, the standard event queue benchmark, with
//! 1,024 objects. That distinguishes a slow code path from a slow machine. Arguments select benchmarks by name.

#![expect(clippy::print_stdout, reason = "a benchmark shows its result")]

use gameday_loader::Loaded;
use sim_core::SimDuration;

mod paths;
#[expect(dead_code, reason = "of the kernel's worlds only PHOLD is needed here")]
mod worlds;

const RUNS: usize = 7;
/// The World Cup trace. Its first eight minutes are long enough to amortise the start-up cost.
const WORLD_CUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/worldcup98.ron");
const WORLD_CUP_DURATION: &str = "duration=8min";

struct Path {
    name: &'static str,
    unit: &'static str,
    /// Returns the units of work done, and a checksum that must be the same in every run.
    run: Box<dyn Fn() -> (u64, u64)>,
    timings: Vec<f64>,
}

impl Path {
    fn phold() -> Path {
        let run = || {
            let tally = worlds::phold(1_024, SimDuration::from_secs(2_000));
            (tally.units, tally.check)
        };
        Path { name: "phold", unit: "event", run: Box::new(run), timings: Vec::new() }
    }

    fn requests(name: &'static str, loaded: Loaded) -> Path {
        Path { name, unit: "request", run: Box::new(move || paths::run(&loaded)), timings: Vec::new() }
    }
}

#[expect(clippy::disallowed_types, reason = "a benchmark measures the wall clock")]
fn time_ns(path: &Path, expected: u64) -> f64 {
    let start = std::time::Instant::now();
    let (units, check) = (path.run)();
    let elapsed = start.elapsed();
    assert_eq!(check, expected, "two runs of {} differ", path.name);
    elapsed.as_nanos() as f64 / units as f64
}

fn main() {
    // Ignore flags, because Cargo passes `--bench`.
    let chosen: Vec<String> = std::env::args().skip(1).filter(|argument| !argument.starts_with("--")).collect();
    let world_cup = gameday_analysis::load(WORLD_CUP, &[WORLD_CUP_DURATION.to_owned()]).expect("the scenario is valid");
    let mut all = vec![
        Path::phold(),
        Path::requests("fleet", paths::fleet()),
        Path::requests("fleet-guarded", paths::fleet_guarded()),
        Path::requests("fleet-apart", paths::fleet_apart()),
        Path::requests("fleet-limited", paths::fleet_limited()),
        Path::requests("worldcup98", world_cup),
    ];
    all.retain(|path| chosen.is_empty() || chosen.iter().any(|name| name == path.name));
    let expected: Vec<u64> = all.iter().map(|path| (path.run)().1).collect();
    for _ in 0..RUNS {
        for (path, &expected) in all.iter_mut().zip(&expected) {
            let timing = time_ns(path, expected);
            path.timings.push(timing);
        }
    }
    let mut unit = None;
    for path in &mut all {
        path.timings.sort_by(f64::total_cmp);
        let [least, median] = [path.timings[0], path.timings[RUNS / 2]];
        let ratio = median / *unit.get_or_insert(median);
        println!("{:<12} {median:6.1} ns a {} (best {least:.1}), {ratio:.2} times the first", path.name, path.unit);
    }
}
