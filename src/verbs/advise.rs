//! `gameday advise`: ranks candidate changes by simulating them on identical traffic.
//!
//! The selection itself is in `scenarios::study`. This module sets its budget and prints the ranking.
#![allow(clippy::disallowed_types, reason = "the budget is wall-clock time; with --runs no metric depends on it")]

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::Context;
use scenarios::study::{Advice, Factor, INDIFFERENCE, Mitigation, Request, Share, Standing, Store, Work};
use scenarios::text::{Code, Diagnostic, Diagnostics};
use serde_json::json;
use sim_core::figure::{Attention, Metric};
use sim_core::metric::{self, FAILURE_MS};
use sim_core::study::Estimate;

use crate::args::{AdviseArgs, Format};
use crate::command::{self, quoted};
use crate::console::Console;
use crate::exit::Exit;
use crate::folder::{self, Kind};
use crate::interrupt;
use crate::progress::StudyReporter;
use crate::study::{Place, hand_over, stopped, threads};

/// With fewer runs than this, almost no change has been run twice.
const RUNS_LEAST: u64 = 8;
/// The fraction of the budget that is planned for, because some changes make a run slower.
const PLANNED: f64 = 0.7;

pub(crate) fn advise(args: &AdviseArgs, console: &Console) -> anyhow::Result<Exit> {
    args.out.iter().try_for_each(|path| folder::check(path, Kind::Study))?;
    let (interrupted, threads) = (interrupt::listen()?, threads(args.threads)?);
    let prepared = request(args).and_then(|(mut request, own)| {
        let prepared = request.advisable(&own, interrupted)?;
        Ok((request, prepared))
    });
    let (request, prepared) = match prepared {
        Ok(prepared) => prepared,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    let place =
        args.out.as_ref().map(|path| Place::begin(path, &prepared.plan, args.shard.is_some(), console)).transpose()?;
    let plan = prepared.plan.clone();
    let reporter = StudyReporter::new(args.progress, console.is_quiet());
    let (nowhere, over) = ((), AtomicBool::new(false));
    let work = Work {
        plan: &plan,
        scenarios: &[],
        store: place.as_ref().map_or(&nowhere as &dyn Store, |place| &place.cells),
        progress: &reporter,
        stop: &over,
        share: Share::ALL,
    };
    let (begun, budget) = (Instant::now(), args.budget.as_secs_f64());
    let runs = |enough: u64| {
        let affordable = PLANNED * threads.current_num_threads() as f64 * budget / begun.elapsed().as_secs_f64();
        args.runs.unwrap_or(enough.min(affordable as u64))
    };
    let limit = args.shard.is_none().then_some(args.budget);
    let advice = interrupt::within(limit, &over, || threads.install(|| request.advise(prepared, &work, &runs)));
    reporter.finish();
    if interrupted.load(Ordering::Relaxed) {
        return Ok(stopped(place.as_ref(), console));
    }
    let Some(advice) = advice.context("cannot save a completed run")? else {
        console.note(&format!("a budget of {} is too short for one run; increase --budget", args.budget));
        return Ok(Exit::Failure);
    };
    hand_over(&advice.results, &plan, place, console, || match args.format {
        Format::Json => console.result(&format!("{:#}\n", data(&advice))),
        Format::Human => console.result(&console.fit(|width, _| told(&advice, width))),
    })?;
    if let Some(best) = advice.cures.first() {
        console.next(&command::suggested("run", &args.file, &[&args.overrides.set[..], &best.set].concat()));
    }
    Ok(Exit::Pass)
}

/// What is to be tried, and the user's own changes.
fn request(args: &AdviseArgs) -> Result<(Request, Vec<Factor>), Diagnostics> {
    let mut request = Request::of_scenario(&args.file);
    request.command = command::command(std::slice::from_ref(&args.file));
    request.set.clone_from(&args.overrides.set);
    request.goal.clone_from(&args.goal);
    request.limits.clone_from(&args.subject_to);
    let factor =
        |text: &String| Factor::parse(text).map_err(|why| Diagnostic::new(Code::Override, "--vary", why).into());
    let own = args.vary.iter().map(factor).collect::<Result<_, Diagnostics>>()?;
    Ok((request, own))
}

/// The advice as JSON.
fn data(advice: &Advice) -> serde_json::Value {
    let metric = &advice.results.metrics[advice.metric];
    let value = |point: usize| &advice.results.points[point].estimates[advice.metric];
    let cure = |cure: &Mitigation| {
        json!({
            "change": advice.results.points[cure.point].label,
            "set": cure.set,
            "value": value(cure.point).mean,
            "difference": cure.effect.difference,
            "interval": cure.effect.interval,
            "replications": cure.effect.pairs,
            "server_hours": cure.server_hours,
        })
    };
    json!({
        "scenario": advice.results.scenario,
        "metric": metric.label(),
        "unit": metric.unit,
        "without_change": value(0).mean,
        "is_well": advice.standing == Standing::Well,
        "cures": advice.cures.iter().map(cure).collect::<Vec<_>>(),
        "tried": advice.tried.0,
        "pairs": advice.pairs,
        "runs": advice.runs,
        "probability": advice.probability,
    })
}

/// The advice as a table: one line per change, or two if it is wider than `columns`.
fn told(advice: &Advice, columns: usize) -> String {
    let metric = &advice.results.metrics[advice.metric];
    let label = metric.label();
    // A percentage close to 100 is easier to read as its complement.
    let (name, sign) = match label.as_str() {
        metric::GOOD_SHARE => ("bad requests", -1.0),
        metric::OK_SHARE => ("error rate", -1.0),
        metric::LATENCY_ALL_P99 => ("p99 latency", 1.0),
        other => (other, 1.0),
    };
    let value = |estimate: &Estimate| if sign < 0.0 { 100.0 - estimate.mean } else { estimate.mean };
    let unit = &metric.unit;
    let is_placeholder = |point: usize| {
        let samples = &advice.results.points[point].estimates[advice.metric].samples;
        [metric::LATENCY_ALL_P50, metric::LATENCY_ALL_P99].contains(&metric.name.as_str())
            && samples.iter().any(|value| *value >= FAILURE_MS)
    };
    let of = |point: usize| {
        if is_placeholder(point) {
            return "n/a (failed requests)".to_owned();
        }
        let value = value(&advice.results.points[point].estimates[advice.metric]);
        format!("{}{}{unit}", digits(value, value), if unit == "%" { "" } else { " " })
    };
    let mut rows = vec![["candidate change", name, "difference", "cost", ""].map(str::to_owned)];
    rows.push(["baseline".to_owned(), of(0), String::new(), String::new(), String::new()]);
    rows.extend(advice.cures.iter().map(|cure| {
        let half = cure
            .effect
            .interval
            .map(|(low, high)| format!(" ± {}", digits((high - low) / 2.0, cure.effect.difference)));
        let change = match is_placeholder(0) || is_placeholder(cure.point) {
            true => "n/a".to_owned(),
            false => format!("{}{}", signed(sign * cure.effect.difference), half.unwrap_or_default()),
        };
        let set: Vec<String> = cure.set.iter().map(|set| format!("--set {}", quoted(set))).collect();
        [
            advice.results.points[cure.point].label.clone(),
            of(cure.point),
            change,
            cost(cure.server_hours),
            set.join(" "),
        ]
    }));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let [a, b, c, d, e] = [0, 1, 2, 3, 4].map(width);
    let apart = if a + b + c + d + e + 8 > columns { "\n    " } else { "  " };
    let mut text = String::new();
    for [label, value, change, cost, set] in &rows {
        let line = format!("{label:a$}  {value:>b$}  {change:>c$}  {cost:d$}{apart}{set}");
        let lines: Vec<&str> = line.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect();
        text += &format!("{}\n", lines.join("\n"));
    }
    text.push('\n');
    if advice.standing == Standing::Well {
        text.push_str("The baseline has no bad requests, so there is nothing to fix.\n");
        return text;
    }
    if let Some(root) = advice.trouble.as_ref().and_then(|trouble| trouble.why.chain.last()) {
        let label = if root.is_certain { "Root cause" } else { "Likely root cause" };
        text += &format!("{label}: {}. Changes that address it were tried first.\n", root.claim);
    }
    text += &judged(advice, metric);
    let (tried, all) = advice.tried;
    if advice.cures.is_empty() {
        text.push_str(if advice.runs < RUNS_LEAST {
            "There were too few runs to evaluate the changes.\n"
        } else {
            "None of the tested changes helps.\n"
        });
    }
    let rest = if tried < all { format!(" of {all}") } else { String::new() };
    let sure = match advice.probability {
        Some(sure) => {
            format!("With {:.0}% probability, no tested change is meaningfully better than the top one", 100.0 * sure)
        }
        None => "More runs (--runs, --budget) may change the ranking".to_owned(),
    };
    let pairs = match advice.pairs {
        0 => String::new(),
        1 => " and 1 combination".to_owned(),
        pairs => format!(" and {pairs} combinations"),
    };
    text += &format!("Tested {tried}{rest} changes{pairs} in {} runs.\n{sure}.\n", advice.runs);
    text
}

/// Explains the metric that ranks the changes, and how ties are broken.
fn judged(advice: &Advice, metric: &Metric) -> String {
    let within = advice.within.map_or("its latency threshold".to_owned(), |within| within.to_string());
    let by = match (advice.standing, metric.label().as_str()) {
        _ if metric.attention == Attention::Loss => {
            "Changes are ranked by data loss. Use --goal to rank them by another metric.\n".to_owned()
        }
        (Standing::NearlyWell, _) => {
            format!("Almost no request failed or took longer than {within}, so changes are ranked by latency.\n")
        }
        (_, metric::GOOD_SHARE) => format!("A bad request fails or takes longer than {within}.\n"),
        (_, metric::OK_SHARE) => "The error rate counts failed requests only, not slow ones.\n".to_owned(),
        _ => String::new(),
    };
    let alike = 100.0 * INDIFFERENCE;
    let order =
        format!("If two effects differ by less than {alike}% of the largest effect, the cheaper change ranks first.\n");
    by + if advice.cures.len() > 1 { &order } else { "" }
}

/// `value` with as many places as a figure of the size of `like` needs.
fn digits(value: f64, like: f64) -> String {
    let places = match like.abs() {
        0.0 => 0,
        size if size >= 100.0 => 0,
        size if size >= 1.0 => 1,
        size if size >= 0.1 => 2,
        _ => 3,
    };
    format!("{value:.places$}")
}

fn signed(value: f64) -> String {
    format!("{}{}", if value < 0.0 { '−' } else { '+' }, digits(value.abs(), value))
}

fn cost(hours: f64) -> String {
    if hours.abs() < 0.0005 { "none".to_owned() } else { format!("{} replica-hours", signed(hours)) }
}
