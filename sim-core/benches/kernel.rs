//! Measures wall-clock nanoseconds per event for each workload: `cargo bench -p sim-core`.
//!
//! Results are medians of interleaved runs, so background load affects all workloads equally. docs/performance.md
//! explains the results, and tests/peers compares them with other engines.

#![expect(clippy::print_stdout, reason = "a benchmark prints its result")]

use sim_core::SimDuration;

mod worlds;

use worlds::{ARRIVAL_RATE, CLIENTS, Tally};

const RUNS: usize = 7;
const EVENTS: f64 = 4e6;

struct Workload {
    name: &'static str,
    unit: &'static str,
    run: fn() -> Tally,
}

const WORKLOADS: [Workload; 5] = [
    Workload {
        name: "M/M/1",
        unit: "event",
        run: || worlds::mm1(SimDuration::from_secs_f64(EVENTS / 2.0 / ARRIVAL_RATE)),
    },
    Workload { name: "PHOLD 1,024", unit: "event", run: || phold(1_024) },
    Workload { name: "PHOLD 65,536", unit: "event", run: || phold(65_536) },
    Workload { name: "PHOLD 262,144", unit: "event", run: || phold(262_144) },
    Workload {
        name: "99 % cancelled",
        unit: "request",
        run: || worlds::cancel(SimDuration::from_secs_f64(EVENTS / f64::from(CLIENTS))),
    },
];

fn phold(objects: u32) -> Tally {
    worlds::phold(objects, SimDuration::from_secs_f64(EVENTS / f64::from(objects)))
}

#[expect(clippy::disallowed_types, reason = "a benchmark measures the wall clock")]
fn time_ns(run: fn() -> Tally) -> (f64, Tally) {
    let start = std::time::Instant::now();
    let tally = run();
    (start.elapsed().as_nanos() as f64 / tally.units as f64, tally)
}

fn main() {
    let mut timings = [const { Vec::new() }; WORKLOADS.len()];
    let expected = WORKLOADS.map(|workload| (workload.run)().check);
    for _ in 0..RUNS {
        for ((timings, workload), expected) in timings.iter_mut().zip(&WORKLOADS).zip(expected) {
            let (ns, tally) = time_ns(workload.run);
            assert_eq!(tally.check, expected, "two runs of {} differ", workload.name);
            timings.push(ns);
        }
    }
    for (mut timings, workload) in timings.into_iter().zip(&WORKLOADS) {
        timings.sort_by(f64::total_cmp);
        let [least, median] = [timings[0], timings[RUNS / 2]];
        println!("{:<16} {median:6.1} ns a {} (best {least:.1})", workload.name, workload.unit);
    }
}
