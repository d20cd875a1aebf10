//! `gameday advise`: what would have helped, tried on the same customers.
#![allow(
    clippy::disallowed_types,
    reason = "people say how long they wait in wall-clock time; with --runs no figure depends on it"
)]

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::Context;
use scenarios::study::{Advice, Factor, INDIFFERENCE, Mitigation, Request, Share, Standing, Store, Work};
use scenarios::text::{Code, Diagnostic, Diagnostics};
use serde_json::json;
use sim_core::figure::{Attention, Metric};
use sim_core::metric;
use sim_core::study::Estimate;

use crate::args::{AdviseArgs, Format};
use crate::command::{self, quoted};
use crate::console::Console;
use crate::exit::Exit;
use crate::folder::{self, Kind};
use crate::interrupt;
use crate::progress::StudyReporter;
use crate::study::{Place, hand_over, stopped, threads};

/// With fewer runs than this hardly a change has been tried twice.
const RUNS_LEAST: u64 = 8;
/// The share of the time that is planned for, since some changes make a run longer.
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
    let Some(advice) = advice.context("cannot keep a finished run")? else {
        console.note(&format!("{} is too short for a single run", args.budget));
        return Ok(Exit::Failure);
    };
    hand_over(&advice.results, &plan, place, console, || match args.format {
        Format::Json => console.result(&format!("{:#}\n", data(&advice))),
        Format::Human => console.result(&console.fit(|width, _| told(&advice, width))),
    })?;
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

/// The advice for programs.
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

/// The advice for people: a line a cure, or two where `columns` are too few.
fn told(advice: &Advice, columns: usize) -> String {
    let metric = &advice.results.metrics[advice.metric];
    let label = metric.label();
    // Of a share of customers who were served, people want to know how many were not.
    let (name, sign) = match label.as_str() {
        metric::GOOD_SHARE => ("served badly", -1.0),
        metric::OK_SHARE => ("failed", -1.0),
        metric::LATENCY_ALL_P99 => ("99 % wait less than", 1.0),
        other => (other, 1.0),
    };
    let value = |estimate: &Estimate| if sign < 0.0 { 100.0 - estimate.mean } else { estimate.mean };
    let unit = &metric.unit;
    let of = |point: usize| {
        let value = value(&advice.results.points[point].estimates[advice.metric]);
        format!("{} {unit}", digits(value, value))
    };
    let mut rows = vec![["", name, "change", "cost", ""].map(str::to_owned)];
    rows.push(["without change".to_owned(), of(0), String::new(), String::new(), String::new()]);
    rows.extend(advice.cures.iter().map(|cure| {
        let half = cure
            .effect
            .interval
            .map(|(low, high)| format!(" ± {}", digits((high - low) / 2.0, cure.effect.difference)));
        let change = format!("{}{}", signed(sign * cure.effect.difference), half.unwrap_or_default());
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
        text.push_str("All is well: nothing to cure.\n");
        return text;
    }
    if let Some(root) = advice.trouble.as_ref().and_then(|trouble| trouble.why.chain.last()) {
        let likely = if root.is_certain { "" } else { " likely" };
        text += &format!("Tried first: what bears on the{likely} cause, that {}.\n", root.claim);
    }
    text += &judged(advice, metric);
    let (tried, all) = advice.tried;
    if advice.cures.is_empty() {
        text.push_str(if advice.runs < RUNS_LEAST {
            "So few runs do not tell what helps.\n"
        } else {
            "Nothing that was tried helps.\n"
        });
    }
    let rest = if tried < all { format!(" of {all}") } else { String::new() };
    let sure = match advice.probability {
        Some(sure) => {
            format!("the first is the best of them, or as good, with a probability of {:.0} %", 100.0 * sure)
        }
        None => "more (--runs, --budget) may change the order".to_owned(),
    };
    let pairs = match advice.pairs {
        0 => String::new(),
        1 => " and a pair of the best".to_owned(),
        pairs => format!(" and {pairs} pairs of the best"),
    };
    text += &format!("{tried}{rest} changes{pairs} tried in {} runs; {sure}.\n", advice.runs);
    text
}

/// By what changes are judged, and in which order they stand.
fn judged(advice: &Advice, metric: &Metric) -> String {
    let within = advice.within.map_or("in time".to_owned(), |within| format!("within {within}"));
    let by = match (advice.standing, metric.label().as_str()) {
        _ if metric.attention == Attention::Loss => {
            "Data was lost, so it goes by that; `--goal \"max good_share\"` goes by customers served in time.\n"
                .to_owned()
        }
        (Standing::NearlyWell, _) => {
            format!("Hardly anybody was served badly (no good answer {within}), so it goes by how long people wait.\n")
        }
        (_, metric::GOOD_SHARE) => format!("Served badly: no good answer {within}.\n"),
        (_, metric::OK_SHARE) => "Failed: no good answer, however late.\n".to_owned(),
        _ => String::new(),
    };
    let alike = 100.0 * INDIFFERENCE;
    let order =
        format!("Where effects differ by less than {alike} % of the largest, the cheaper change stands first.\n");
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
    if hours.abs() < 0.0005 { "free".to_owned() } else { format!("{} server-hours", signed(hours)) }
}
