//! The event logs in the Cluster section.

use maud::{Markup, html};
use sim_core::results::Results;

use super::parts;
use super::table::{Column, table};
use crate::plot::display_names;
use crate::{cluster_lookup, format};

/// The maximum number of entries shown per log. The CSV file has all of them.
pub(super) const LOG_MAX: usize = 50;
/// A log with more entries than this is collapsed.
const LOG_OPEN: usize = 6;

/// Every log that has entries.
pub(super) fn section(results: &Results) -> Markup {
    let logs = [gitops, stalls, unplaced, releases, pushes, faults, actions, journal, scaling, healing];
    html! { @for log in logs { (log(results)) } }
}

fn gitops(results: &Results) -> Markup {
    let log = Log(&results.logs.gitops);
    let columns = [
        log.text("time", |own| instant(own.t_s)),
        log.text("service", |own| name(&own.service)),
        log.text("what it did", |own| name(&own.details)),
    ];
    render(results, Heading { file: "gitops", title: "Changes that GitOps reverted", note: "" }, log.0.len(), &columns)
}

fn stalls(results: &Results) -> Markup {
    let log = Log(&results.logs.stalls);
    let columns = [
        log.text("from", |own| instant(own.from_s)),
        log.text("until", |own| instant(own.until_s)),
        log.text("reason", |own| name(&own.details)),
    ];
    render(
        results,
        Heading { file: "holdups", title: "StatefulSet pods that could not run", note: "" },
        log.0.len(),
        &columns,
    )
}

fn unplaced(results: &Results) -> Markup {
    let log = Log(&results.logs.unplaced);
    let columns = [
        log.text("deployment", |own| name(&own.deployment)),
        log.numbers("pods", |own| count(own.pods)),
        log.text("reason", |own| label(own.why.as_str())),
    ];
    render(
        results,
        Heading { file: "unplaced", title: "Unschedulable pods at the end of the run", note: "" },
        log.0.len(),
        &columns,
    )
}

fn releases(results: &Results) -> Markup {
    let log = Log(&results.logs.releases);
    let columns = [
        log.text("time", |own| instant(own.t_s)),
        log.text("service", |own| name(&own.service)),
        log.text("version", |own| name(&own.version)),
        log.text("phase", |own| label(own.phase)),
        log.numbers("traffic (%)", |own| count(own.share_pct)),
        log.text("old error rate (%)", |own| error_rate(own.old_errors_pct)),
        log.text("new error rate (%)", |own| error_rate(own.new_errors_pct)),
        log.text("reason", |own| label(own.reason)),
    ];
    render(results, Heading { file: "releases", title: "Release events", note: "" }, log.0.len(), &columns)
}

fn pushes(results: &Results) -> Markup {
    let log = Log(&results.logs.pushes);
    let columns = [
        log.text("time", |own| instant(own.t_s)),
        log.text("team", |own| name(&own.team)),
        log.text("change", |own| name(&own.change)),
        log.text("result", |own| label(own.result)),
        log.text("stopped by", |own| name(own.stopped_by.as_deref().unwrap_or_default())),
        log.text("deployment start", |own| instant(own.deploying_s)),
        log.text("deployment end", |own| instant(own.deployed_s)),
        log.text("failure detected", |own| instant(own.failed_s)),
        log.text("restored", |own| instant(own.restored_s)),
        log.text("in production", |own| instant(own.delivered_s)),
    ];
    let note = "Each run deploys its own change together with all changes that were pushed before it.";
    render(results, Heading { file: "pushes", title: "Pipeline runs", note }, log.0.len(), &columns)
}

fn faults(results: &Results) -> Markup {
    let log = Log(&results.logs.faults);
    let columns = [
        log.text("fault", |own| name(&own.fault)),
        log.text("start", |own| instant(own.begun_s)),
        log.text("end", |own| instant(own.ended_s)),
        log.numbers("target count", |own| count(own.victims)),
        log.text("targets", |own| name(&own.hit)),
        log.numbers("time to detect", |own| duration(own.detect_s)),
        log.numbers("time to recover", |own| duration(own.recover_s)),
        log.text("good requests during fault", |own| {
            format::good_rate(own.good_before_pct.unwrap_or(f64::NAN), own.good_during_pct.unwrap_or(f64::NAN))
        }),
    ];
    let note = "A fault is detected when a steady-state check first fails, and recovery is when all checks pass again. \
                Without steady-state checks, it is detected when a probe fails, a node stops reporting or a pod is \
                replaced, and recovery is when all targets are healthy again.";
    render(results, Heading { file: "faults", title: "Faults", note }, log.0.len(), &columns)
}

fn actions(results: &Results) -> Markup {
    let log = Log(&results.logs.actions);
    let columns = [
        log.text("action", |own| name(&own.action)),
        log.text("start", |own| instant(own.done_s)),
        log.text("end", |own| instant(own.ended_s)),
    ];
    render(results, Heading { file: "actions", title: "Operator actions", note: "" }, log.0.len(), &columns)
}

fn journal(results: &Results) -> Markup {
    let log = Log(&results.logs.journal);
    let columns = [
        log.text("time", |own| instant(own.t_s)),
        log.text("event", |own| name(display_names::event(own.event))),
        log.text("subject", |own| name(&own.subject)),
        log.text("details", |own| name(&display_names::event_details(own.event, &own.details))),
    ];
    render(results, Heading { file: "journal", title: "Fault log", note: "" }, log.0.len(), &columns)
}

fn scaling(results: &Results) -> Markup {
    let log = Log(&results.logs.scaling);
    let columns = [
        log.text("time", |own| instant(own.t_s)),
        log.text("deployment", |own| name(&own.deployment)),
        log.numbers("from", |own| count(own.from)),
        log.numbers("to", |own| count(own.to)),
        log.text("reason", |own| label(own.reason)),
    ];
    render(results, Heading { file: "scaling", title: "Scaling events", note: "" }, log.0.len(), &columns)
}

fn healing(results: &Results) -> Markup {
    let log = Log(&results.logs.healing);
    let columns = [
        log.text("time", |own| instant(own.t_s)),
        log.text("subject", |own| name(&own.subject)),
        log.text("cause", |own| label(own.cause)),
        log.text("action", |own| label(own.action)),
        log.text("succeeded", |own| label(own.end.label())),
        log.numbers("duration", |own| duration(own.took_s)),
    ];
    render(results, Heading { file: "healing", title: "Self-healing events", note: "" }, log.0.len(), &columns)
}

/// The entries of a log, from which its columns are made.
struct Log<'a, T>(&'a [T]);

impl<T> Log<'_, T> {
    fn text(&self, heading: &str, cell: fn(&T) -> String) -> Column {
        Column::text(heading, self.0.iter().take(LOG_MAX).map(cell).collect())
    }

    fn numbers(&self, heading: &str, cell: fn(&T) -> String) -> Column {
        Column::numbers(heading, self.0.iter().take(LOG_MAX).map(cell).collect())
    }
}

struct Heading {
    /// The name of the log's CSV file, without its extension.
    file: &'static str,
    title: &'static str,
    /// An explanation that is shown above the table.
    note: &'static str,
}

/// The table of a log with this number of `entries`. Empty if it has none.
fn render(results: &Results, heading: Heading, entries: usize, columns: &[Column]) -> Markup {
    if entries == 0 {
        return Markup::default();
    }

    let scope = crate::summary::sample::in_described(results);
    html! {
        details.log open=[(entries <= LOG_OPEN).then_some("")] {
            summary { (heading.title) (scope) ": " (format::count(entries as f64)) }
            (parts::note(heading.note))
            (table("", columns))
            @if entries > LOG_MAX {
                p.about { "Showing the first " (LOG_MAX) " entries. See " (heading.file) ".csv for all of them." }
            }
        }
    }
}

fn name(text: &str) -> String {
    if text.is_empty() { format::MISSING } else { text }.to_owned()
}

fn label<'a>(label: impl Into<Option<&'a str>>) -> String {
    name(&label.into().map(cluster_lookup::spaced).unwrap_or_default())
}

fn instant(seconds: impl Into<Option<f64>>) -> String {
    name(&seconds.into().map(format::clock).unwrap_or_default())
}

fn duration(seconds: impl Into<Option<f64>>) -> String {
    name(&seconds.into().map(format::measured_duration).unwrap_or_default())
}

fn count(count: impl Into<Option<u32>>) -> String {
    name(&count.into().map(|count| format::count(count.into())).unwrap_or_default())
}

fn error_rate(percent: Option<f64>) -> String {
    name(&percent.map(|percent| format!("{percent:.3}")).unwrap_or_default())
}
