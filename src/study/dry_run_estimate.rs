//! The output of `sweep --dry-run`: the plan, and a duration estimated by simulating the start of a few runs.
#![allow(clippy::disallowed_types, reason = "an estimate of wall-clock time; no metric depends on it")]

use std::fmt::Write as _;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use gameday_analysis::run;
use gameday_studies::study::{Plan, Repeat, Study};

/// The maximum number of configurations that are timed to estimate a sweep's duration.
const TRIED: usize = 5;
/// Each timed run simulates the scenario's duration divided by this number.
const DURATION_DIVISOR: u64 = 20;
/// The maximum number of configurations that `--dry-run` lists.
const LISTED: usize = 40;

/// Describes the plan and its estimated duration on `threads` threads.
pub(crate) fn describe(prepared: &Study, threads: usize, stop: &AtomicBool) -> String {
    let plan = &prepared.plan;
    let mut text = String::new();
    let points = plan.points.len();
    let most = plan.repeat.most();
    // Writing to a String cannot fail.
    let _ = match &plan.repeat {
        Repeat::Times(times) => {
            writeln!(
                text,
                "{}: {points} configurations, {times} replications each, {} runs",
                plan.name,
                points as u64 * u64::from(*times)
            )
        }
        Repeat::Until(precision, _) => {
            let least = precision.least;
            let width = precision.ci_width;
            writeln!(
                text,
                "{}: {points} configurations, {least} to {most} replications each, target interval ±{width}",
                plan.name
            )
        }
    };
    let _ =
        writeln!(text, "metrics: {}", plan.metrics.iter().map(|metric| metric.label()).collect::<Vec<_>>().join(", "));
    let found = if plan.warm_up_found { " (detected)" } else { "" };
    let _ = writeln!(text, "warm-up: {}{found}", plan.warm_up);
    let _ = writeln!(text, "configurations:");
    for (index, point) in plan.points.iter().take(LISTED).enumerate() {
        let settings: Vec<&str> = point.levels.iter().flat_map(|level| &level.settings).map(String::as_str).collect();
        let label = if settings.is_empty() { point.label.clone() } else { settings.join("  ") };
        let _ = writeln!(text, "  {index:3}  {label}");
    }
    if points > LISTED {
        let _ = writeln!(text, "  … and {} more", points - LISTED);
    }
    let seconds = seconds_per_run(prepared, stop) / threads as f64;
    let all = |replications: u32| seconds * points as f64 * f64::from(replications);
    let _ = match &plan.repeat {
        Repeat::Times(times) => {
            writeln!(text, "estimated duration: {} on {threads} threads", format_estimate(all(*times)))
        }
        Repeat::Until(precision, _) => {
            let from = format_estimate(all(precision.least));
            let to = format_estimate(all(most));
            writeln!(text, "estimated duration: {from} to {to} on {threads} threads")
        }
    };
    text
}

/// The mean wall-clock seconds per run, extrapolated from the start of a few runs.
fn seconds_per_run(prepared: &Study, stop: &AtomicBool) -> f64 {
    let Plan { points, .. } = &prepared.plan;
    let tried = points.len().min(TRIED);
    let mut seconds = 0.0;
    for index in 0..tried {
        let loaded = prepared.configurations.get(index * points.len() / tried);
        let mut shortened = loaded.scenario.clone();
        (shortened.duration, shortened.warm_up, shortened.replications) =
            (shortened.duration / DURATION_DIVISOR, sim_core::SimDuration::ZERO, 1);
        let begun = Instant::now();
        run::run(&shortened, &loaded.inputs, &(), stop);
        seconds += begun.elapsed().as_secs_f64() * DURATION_DIVISOR as f64;
    }
    seconds / tried as f64
}

/// Formats an estimated duration with suitably low precision.
pub(crate) fn format_estimate(seconds: f64) -> String {
    match seconds {
        s if s < 1.0 => "1 s".to_owned(),
        s if s < 90.0 => format!("{s:.0} s"),
        s if s < 5_400.0 => format!("{:.0} min", s / 60.0),
        s => format!("{:.1} h", s / 3_600.0),
    }
}
