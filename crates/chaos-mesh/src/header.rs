//! Writes the comment at the top of the manifest: what to expect, what is missing, and what to check.

use std::collections::BTreeMap;

use gameday_analysis::incidents::detect_incidents;
use gameday_analysis::metrics::Replication;
use gameday_loader::layout::Layout;
use sim_core::harm::Harm;
use sim_core::metric_value::MetricValue;
use sim_core::results::DegradedPeriod;
use sim_core::{SimDuration, Time};

use crate::{Notes, Step, whole_seconds};

const WIDTH: usize = 118;
/// The most incidents and faults that a sentence or a list names.
const NAMED_MAX: usize = 5;

pub(crate) fn comment(
    title: &str,
    layout: &Layout<'_>,
    (replication, metrics): (&Replication, &[MetricValue]),
    steps: &[Step],
    notes: &Notes,
) -> String {
    let mut text = String::new();
    wrap(&format!("{title}, for Chaos Mesh 2.8."), ["# ", "# "], &mut text);

    if !steps.is_empty() {
        let mut prediction = requests(layout, metrics);
        prediction.extend(incidents(detect_incidents(layout, replication), steps));
        if !notes.left_out.is_empty() {
            prediction.push("The prediction includes the effects of what is left out.".to_owned());
        }
        section("Predicted result", &prediction, &mut text);
        section("Timing", &timing(layout, steps), &mut text);
    }

    let left_out: Vec<String> = notes.left_out.iter().map(|reason| format!("{reason}.")).collect();
    section("Left out", &left_out, &mut text);
    let differences: Vec<String> =
        notes.differences.iter().map(|(difference, titles)| format!("{}: {difference}", listed(titles))).collect();
    section("How the real faults differ", &differences, &mut text);
    section("Check this before you apply the file in staging", &notes.assumptions, &mut text);
    text
}

/// The load, the errors and the latency of each workload over the whole run.
fn requests(layout: &Layout<'_>, metrics: &[MetricValue]) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, workload) in &layout.scenario.workloads {
        let value = |metric: &str| {
            let is_wanted = |value: &&MetricValue| {
                value.metric.kind == "workload" && value.metric.subject == *name && value.metric.name == metric
            };
            metrics.iter().find(is_wanted).map(|value| value.value).filter(|value| value.is_finite())
        };
        let Some((rate, ok_share)) = value("rate").zip(value("ok_share")) else { continue };

        let endpoints: Vec<String> = workload.targets().into_iter().map(|(_, to)| to.clone()).collect();
        let [rate, errors] = [rate, 100.0 - ok_share].map(rounded);
        let mut line = format!("{name} sends {rate} req/s on average to {}, and {errors}% fail.", listed(&endpoints));
        if let Some((median, tail)) = value("latency.p50").zip(value("latency.p99")) {
            line.push_str(&format!(
                " The others have a p50 of {} ms and a p99 of {} ms.",
                rounded(median),
                rounded(tail)
            ));
        }
        lines.push(line);
    }
    lines
}

/// The harm of each incident, and the time to recover from it.
fn incidents(all: &[DegradedPeriod], steps: &[Step]) -> Vec<String> {
    let mut lines = Vec::new();
    for incident in all.iter().take(NAMED_MAX) {
        let subject = if incident.subject.is_empty() { "all workloads" } else { &incident.subject };
        let harm = match Harm::from_id(&incident.kind) {
            Some(harm) => format!("{subject} has an incident ({})", harm.label()),
            None => format!(
                "{} of {} requests of {subject} fail, and {} more take over {}",
                incident.failed,
                incident.ended,
                incident.late,
                SimDuration::from_secs_f64(incident.limit_s)
            ),
        };

        let begins = Time::ZERO + SimDuration::from_secs_f64(incident.from_s.unwrap_or(0.0));
        let recovery = match incident.to_s {
            Some(seconds) => {
                let time = whole_seconds((Time::ZERO + SimDuration::from_secs_f64(seconds)).since(begins));
                format!("It takes {time} to recover.")
            }
            None => "It does not recover before the run ends.".to_owned(),
        };
        lines.push(format!("From {}, {harm}. {recovery}", whole_seconds(begins.since(Time::ZERO))));
    }

    if all.len() > NAMED_MAX {
        lines.push(format!("The report has {} smaller incidents too.", all.len() - NAMED_MAX));
    } else if all.is_empty() {
        let faults = if steps.len() > 1 { "The faults cause" } else { "The fault causes" };
        lines.push(format!("{faults} no incident, so there is nothing to recover from."));
    }
    lines
}

/// When to apply the file, and when each fault is injected.
fn timing(layout: &Layout<'_>, steps: &[Step]) -> Vec<String> {
    let time = |step: &Step| whole_seconds(step.begins.since(Time::ZERO));
    let mut lines = vec![format!(
        "Run the load for {}, and apply this file {} after it starts. All times count from the start of the load.",
        layout.scenario.duration,
        time(&steps[0])
    )];

    let mut periods: BTreeMap<(usize, (&str, &str)), Vec<String>> = BTreeMap::new();
    for step in steps {
        let length = if step.action.is_instant() { String::new() } else { format!(" for {}", readable(step.lasts)) };
        super::add_once(
            periods.entry((step.fault, step.action.names())).or_default(),
            format!("at {}{length}", time(step)),
        );
    }
    for ((fault, (kind, action)), periods) in periods {
        lines.push(format!("{} ({kind} {action}): {}.", layout.faults[fault], listed(&periods)));
    }
    lines
}

fn readable(length: SimDuration) -> SimDuration {
    let millis = SimDuration::from_millis(length.as_nanos() / 1_000_000);
    if length < SimDuration::from_secs(10) { millis } else { whole_seconds(length) }
}

/// A number with three significant digits, or as a whole number if it has more.
fn rounded(value: f64) -> f64 {
    let mut scale = 1.0;
    while value > 0.0 && value * scale < 100.0 && scale < 1e9 {
        scale *= 10.0;
    }
    (value * scale).round() / scale
}

pub(crate) fn listed(items: &[String]) -> String {
    let named = items[..items.len().min(NAMED_MAX)].join(", ");
    if items.len() > NAMED_MAX { format!("{named} and {} more", items.len() - NAMED_MAX) } else { named }
}

fn section(heading: &str, items: &[String], out: &mut String) {
    if items.is_empty() {
        return;
    }
    out.push_str(&format!("#\n# {heading}\n"));
    for item in items {
        wrap(item, ["#   - ", "#     "], out);
    }
}

/// Adds `text` as lines with these prefixes. A line break in a name cannot end the comment.
fn wrap(text: &str, prefixes: [&str; 2], out: &mut String) {
    let words =
        text.split(|letter: char| letter.is_whitespace() || letter.is_control()).filter(|word| !word.is_empty());
    out.push_str(&reports::terminal::filled(&Vec::from_iter(words).join(" "), WIDTH, prefixes));
    out.push('\n');
}
