//! The Cluster section: node and pod totals, releases, scaling, self-healing, and the event logs.

use maud::{Markup, html};
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use super::metrics::{SUBJECTS_MAX, shown_of};
use super::parts;
use super::table::{Column, table};
use crate::cluster_lookup::{self, FLEET, Fleet, HealingOutcomes};
use crate::format;
use crate::metrics_by_subject::subject_ranking::Ranking;
use crate::plot::display_names;
use crate::release_lookup::{self, Release};

/// The maximum number of entries shown per log. The CSV file has all of them.
pub(super) const LOG_MAX: usize = 50;
/// A log with more entries than this is collapsed.
const LOG_OPEN: usize = 6;

/// The Cluster section, if the results include a cluster.
pub(super) fn section(results: &Results) -> Markup {
    let facts = cluster_lookup::facts(results);
    let mut fleets = cluster_lookup::fleets(results);
    let healed = cluster_lookup::healing_outcomes(results);
    // If the table is truncated, services that were scaled come first.
    let is_long = fleets.len() > SUBJECTS_MAX;
    let was_scaled = |fleet: &Fleet<'_>| is_long && cluster_lookup::changes(fleet.desired);
    Ranking::new(results).sort(&mut fleets, |fleet| (("service", fleet.service), f64::from(was_scaled(fleet))));
    let releases = release_lookup::releases(results);
    html! {
        (parts::facts(&facts))
        @if !releases.is_empty() { (released(&releases)) }
        @if !fleets.is_empty() { (replicas(&fleets)) }
        @if !healed.is_empty() { (healings(&healed)) }
        @for log in &LOGS { (log.render(results)) }
    }
}

fn released(releases: &[Release<'_>]) -> Markup {
    let column = |cell_text: &dyn Fn(&Release<'_>) -> String| releases.iter().map(cell_text).collect::<Vec<String>>();
    let mut columns = vec![
        Column::names("release", column(&|release| release.name.to_owned())),
        Column::text("outcome", column(&|release| release.outcome())),
        Column::text("reason", column(&|release| release.reason.clone().unwrap_or_default())),
    ];
    for (at, (_, heading)) in release_lookup::METRICS.iter().enumerate() {
        columns.push(Column::numbers(heading, column(&|release| release.metric(at))));
    }
    columns.retain(Column::has_content);
    table("Release outcomes and impact", &columns)
}

fn replicas(all: &[Fleet<'_>]) -> Markup {
    let fleets = &all[..all.len().min(SUBJECTS_MAX)];
    let metric = |metric: Option<&MetricValue>| metric.map_or(format::MISSING.to_owned(), cluster_lookup::count);
    let mut columns = vec![Column::names("service", fleets.iter().map(|fleet| fleet.service.to_owned()).collect())];
    for (at, (_, heading)) in FLEET.iter().enumerate() {
        columns.push(Column::numbers(heading, fleets.iter().map(|fleet| metric(fleet.values[at])).collect()));
    }
    columns.retain(Column::has_content);
    table(&format!("Replica counts of services that were scaled or changed{}", shown_of(all.len())), &columns)
}

fn healings(healed: &[HealingOutcomes]) -> Markup {
    let column = |cell_text: &dyn Fn(&HealingOutcomes) -> String| healed.iter().map(cell_text).collect::<Vec<String>>();
    let columns = [
        Column::names("cause", column(&|entry| entry.cause.clone())),
        Column::text("action", column(&|entry| cluster_lookup::spaced(&entry.action))),
        Column::numbers("succeeded", column(&|entry| format::count(entry.succeeded))),
        Column::numbers("failed", column(&|entry| format::count(entry.failed))),
        Column::numbers("in progress at end", column(&|entry| format::count(entry.unfinished))),
        Column::numbers("mean time to recover", column(&|entry| format::measured_duration(entry.took_s))),
    ];
    table("Self-healing, by cause and action", &columns)
}

/// Describes how an event log of the results is shown as a table.
struct Log {
    name: &'static str,
    title: &'static str,
    /// An explanation that is shown above the table.
    note: &'static str,
    /// The name, heading and format of each displayed column.
    columns: &'static [(&'static str, &'static str, Cell)],
}

/// How a column of an event log table is formatted.
#[derive(Clone, Copy)]
enum Cell {
    /// Seconds since the start.
    Instant,
    /// A duration in seconds.
    Duration,
    Number,
    /// The percentage of good requests during a fault. The string names the column that holds the percentage before the
    /// fault.
    GoodRequests(&'static str),
    /// The kind of a journal entry.
    Event,
    /// The details of a journal entry. The string names the column that holds the entry's kind.
    Details(&'static str),
    Label,
    Name,
}

const LOGS: [Log; 10] = [
    Log {
        name: "gitops",
        title: "Changes that GitOps reverted",
        note: "",
        columns: &[
            ("t_s", "time", Cell::Instant),
            ("service", "service", Cell::Name),
            ("details", "what it did", Cell::Name),
        ],
    },
    Log {
        name: "holdups",
        title: "StatefulSet pods that could not run",
        note: "",
        columns: &[
            ("t_s", "from", Cell::Instant),
            ("until_s", "until", Cell::Instant),
            ("details", "reason", Cell::Name),
        ],
    },
    Log {
        name: "unplaced",
        title: "Unschedulable pods at the end of the run",
        note: "",
        columns: &[
            ("deployment", "deployment", Cell::Name),
            ("pods", "pods", Cell::Number),
            ("why", "reason", Cell::Label),
        ],
    },
    Log {
        name: "releases",
        title: "Release events",
        note: "",
        columns: &[
            ("t_s", "time", Cell::Instant),
            ("service", "service", Cell::Name),
            ("release", "version", Cell::Name),
            ("phase", "phase", Cell::Label),
            ("share_pct", "traffic (%)", Cell::Number),
            ("old_errors_pct", "old error rate (%)", Cell::Name),
            ("new_errors_pct", "new error rate (%)", Cell::Name),
            ("reason", "reason", Cell::Label),
        ],
    },
    Log {
        name: "pushes",
        title: "Pipeline runs",
        note: "Each run deploys its own change together with all changes that were pushed before it.",
        columns: &[
            ("t_s", "time", Cell::Instant),
            ("team", "team", Cell::Name),
            ("change", "change", Cell::Name),
            ("run", "result", Cell::Label),
            ("stopped_by", "stopped by", Cell::Name),
            ("deploying_s", "deployment start", Cell::Instant),
            ("deployed_s", "deployment end", Cell::Instant),
            ("failed_s", "failure detected", Cell::Instant),
            ("restored_s", "restored", Cell::Instant),
            ("delivered_s", "in production", Cell::Instant),
        ],
    },
    Log {
        name: "faults",
        title: "Faults",
        note: "A fault is detected when a steady-state check first fails, and recovery is when all checks pass again. \
               Without steady-state checks, it is detected when a probe fails, a node stops reporting or a pod is \
               replaced, and recovery is when all targets are healthy again.",
        columns: &[
            ("fault", "fault", Cell::Name),
            ("begun_s", "start", Cell::Instant),
            ("ended_s", "end", Cell::Instant),
            ("victims", "target count", Cell::Number),
            ("hit", "targets", Cell::Name),
            ("detect_s", "time to detect", Cell::Duration),
            ("recover_s", "time to recover", Cell::Duration),
            ("good_during_pct", "good requests during fault", Cell::GoodRequests("good_before_pct")),
        ],
    },
    Log {
        name: "actions",
        title: "Operator actions",
        note: "",
        columns: &[
            ("action", "action", Cell::Name),
            ("done_s", "start", Cell::Instant),
            ("ended_s", "end", Cell::Instant),
        ],
    },
    Log {
        name: "journal",
        title: "Fault log",
        note: "",
        columns: &[
            ("t_s", "time", Cell::Instant),
            ("what", "event", Cell::Event),
            ("of", "subject", Cell::Name),
            ("how", "details", Cell::Details("what")),
        ],
    },
    Log {
        name: "scaling",
        title: "Scaling events",
        note: "",
        columns: &[
            ("t_s", "time", Cell::Instant),
            ("deployment", "deployment", Cell::Name),
            ("from", "from", Cell::Number),
            ("to", "to", Cell::Number),
            ("reason", "reason", Cell::Label),
        ],
    },
    Log {
        name: "healing",
        title: "Self-healing events",
        note: "",
        columns: &[
            ("t_s", "time", Cell::Instant),
            ("what", "subject", Cell::Name),
            ("why", "cause", Cell::Label),
            ("action", "action", Cell::Label),
            ("success", "succeeded", Cell::Label),
            ("took_s", "duration", Cell::Duration),
        ],
    },
];

impl Log {
    fn render(&self, results: &Results) -> Markup {
        let Some(log) = cluster_lookup::log(results, self.name) else { return Markup::default() };
        let column = |name: &str| log.columns.iter().position(|known| known == name);
        let columns = self.columns.iter().filter_map(|(name, heading, cell)| {
            let at = column(name)?;
            let text = |row: &Vec<String>| match cell {
                Cell::GoodRequests(before) => {
                    let share = |at: usize| row.get(at).and_then(|text| text.parse().ok()).unwrap_or(f64::NAN);
                    format::good_rate(column(before).map_or(f64::NAN, share), share(at))
                }
                Cell::Details(event) => {
                    let field = |at: Option<usize>| at.and_then(|at| row.get(at)).map_or("", String::as_str);
                    cell.shown(&display_names::event_details(field(column(event)), field(Some(at))))
                }
                _ => cell.shown(row.get(at).map_or("", String::as_str)),
            };
            let cells = log.rows.iter().take(LOG_MAX).map(text).collect();
            Some(match cell {
                Cell::Number | Cell::Duration => Column::numbers(heading, cells),
                _ => Column::text(heading, cells),
            })
        });
        let columns: Vec<Column> = columns.collect();
        let all = log.rows.len();
        let title =
            format!("{}{}: {}", self.title, crate::summary::sample::in_described(results), format::count(all as f64));
        html! {
            details.log open=[(all <= LOG_OPEN).then_some("")] {
                summary { (title) }
                (parts::note(self.note))
                (table("", &columns))
                @if all > LOG_MAX {
                    p.about { "Showing the first " (LOG_MAX) " entries. See " (self.name) ".csv for all of them." }
                }
            }
        }
    }
}

impl Cell {
    fn shown(self, text: &str) -> String {
        let number = text.parse::<f64>().ok();
        match (self, number) {
            (_, None) if text.is_empty() => format::MISSING.to_owned(),
            (Cell::Instant, Some(seconds)) => format::clock(seconds),
            (Cell::Duration, Some(seconds)) => format::measured_duration(seconds),
            (Cell::Number, Some(number)) => format::count(number),
            (Cell::Event, _) => display_names::event(text).to_owned(),
            (Cell::Label, _) => cluster_lookup::spaced(text),
            _ => text.to_owned(),
        }
    }
}
