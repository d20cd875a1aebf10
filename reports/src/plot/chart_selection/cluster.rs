//! Builds the cluster charts: one per service whose replica count changed, one for nodes and pods, and one for the API
//! server.
//!
//! A service's chart puts load, replicas, CPU, latency and failures on one time axis. Together they show whether
//! scaling kept up with the load, and how requests were affected until it did.

use std::collections::BTreeSet;

use sim_core::results::{Group, Series};

use super::{AXIS, BLUE, Chooser, GREEN, Line, LineStyle, OWN_CHARTS, Panel, SKY, Scale, VERMILION, line};
use crate::cluster_lookup::changes;
use crate::format;
use crate::plot::chart::Chart;
use crate::plot::event_periods::Window;
use crate::plot::style::{LINES, ORANGE, PURPLE};

/// The names of the time series that the cluster charts plot.
pub(super) const SERIES: [&str; 3] = ["replicas", "cluster", "api"];

/// The approximate number of ticks on a panel's vertical axis.
const TICKS: usize = 3;

/// A column to plot: its name, label, colour and line style.
type LineSpec<'a> = (&'a str, &'a str, plotters::style::RGBColor, LineStyle);

impl Chooser<'_> {
    /// One chart per service whose replica count changed.
    pub(super) fn replicas(&self) -> Vec<Chart> {
        let Some(series) = self.series("replicas", "service") else { return Vec::new() };
        let mut changed = self.ranked(series);
        let released = self.released();
        changed.retain(|group| released.contains(&group.subject) || group.values.iter().any(|column| changes(column)));
        // Services that were scaled come before those that only lost replicas.
        let desired = series.columns.iter().position(|column| column.name == "desired");
        self.ranking.sort(&mut changed, |&group| {
            (("service", &group.subject), f64::from(desired.is_some_and(|at| changes(&group.values[at]))))
        });
        let notes = self.ranking.cut_note("service", (OWN_CHARTS, changed.len()), "busiest");
        let scaling_chart = |group: &&Group| {
            let service = group.subject.as_str();
            // Shade only faults and this service's own releases, not the releases of other services.
            let concerns = |window: &&Window| window.service.as_ref().is_none_or(|released| released == service);
            let windows = self.windows.iter().filter(concerns).cloned().collect();
            Chooser { results: self.results, windows, ranking: self.ranking.clone() }.scaling_chart(service, &notes)
        };
        changed.iter().take(OWN_CHARTS).filter_map(scaling_chart).collect()
    }

    /// Builds a panel of ready replicas for the services whose replica count changed. Also returns a subtitle note that
    /// explains the `*` on root causes and counts omitted services.
    pub(super) fn sizes(&self) -> Option<(Panel, String)> {
        let series = self.series("replicas", "service")?;
        let ready = series.columns.iter().position(|column| column.name == "ready")?;
        let mut changed = self.ranked(series);
        let released = self.released();
        changed.retain(|group| released.contains(&group.subject) || changes(&group.values[ready]));
        let all = changed.len();
        changed.truncate(LINES.len());
        let shown: Vec<_> = changed.iter().map(|group| ("service", group.subject.as_str())).collect();
        let lines = changed.iter().zip(&shown).zip(LINES).filter_map(|((group, subject), color)| {
            line(series, group, "ready", &self.label(*subject), color, LineStyle::Steps)
        });
        let notes = [self.root_note(&shown), self.ranking.cut_note("service", (shown.len(), all), "busiest")];
        Some((
            panel("ready replicas", "replicas", lines.collect(), Scale::Linear)?,
            super::shown_services::joined(&notes),
        ))
    }

    /// The services that had a release. They are charted for comparison even if their replica count did not change.
    fn released(&self) -> BTreeSet<&String> {
        self.windows.iter().filter_map(|window| window.service.as_ref()).collect()
    }

    /// A chart of one service's load, replicas, utilisation, latency and failures.
    fn scaling_chart(&self, service: &str, notes: &str) -> Option<Chart> {
        let lines_for = |series: &str, columns: &[LineSpec<'_>]| {
            let series = self.series(series, "service");
            let mut lines = series.map_or(Vec::new(), |series| lines(series, service, columns));
            // Drop the points in the warm-up. Only the replica count has a sample there, and all panels should start
            // together.
            let known = |point: &(f64, f64)| point.0 >= self.results.warm_up_seconds;
            lines.iter_mut().for_each(|line| line.points.retain(known));
            lines
        };
        let calls = lines_for(
            "calls",
            &[("ok", "ok", GREEN, LineStyle::Plain), ("calls", "offered", AXIS, LineStyle::Backdrop)],
        );
        let replicas = lines_for(
            "replicas",
            &[("desired", "desired", ORANGE, LineStyle::Steps), ("ready", "ready", BLUE, LineStyle::FilledSteps)],
        );
        let cpu = lines_for("utilisation", &[("cpu", "CPU", BLUE, LineStyle::Filled)]);
        let busy = lines_for("utilisation", &[("busy", "workers", BLUE, LineStyle::Filled)]);
        let latency = lines_for(
            "service_latency",
            &[
                ("p99", "p99", VERMILION, LineStyle::Plain),
                ("p95", "p95", BLUE, LineStyle::Plain),
                ("p50", "p50", SKY, LineStyle::Plain),
            ],
        );
        let failed = lines_for("calls", &[("failed", "failed", VERMILION, LineStyle::Filled)]);
        let used = panel("CPU utilisation (%)", "%", cpu, Scale::Linear).map(|panel| ("CPU", panel));
        let used = used.or_else(|| Some(("utilisation", panel("worker utilisation (%)", "%", busy, Scale::Linear)?)));
        let no_failures =
            if failed.is_empty() || failed.iter().any(has_positive_value) { "" } else { "no failed calls" };
        let named = |name, panel: Option<Panel>| panel.map(|panel| (name, panel));
        let panels = [
            named("load", panel("calls per second", "1/s", calls, Scale::Linear)),
            named("replicas", panel("replicas", "replicas", replicas, Scale::Linear)),
            used,
            named("latency", panel("latency (ms, log scale)", "ms", latency, Scale::Logarithmic)),
            named("failures", panel("failed calls per second", "1/s", failed, Scale::Linear)),
        ];
        let (names, panels): (Vec<&str>, Vec<Panel>) = panels.into_iter().flatten().unzip();
        // Do not reword this key or the panel names in it, because its hash can be part of the chart's file name.
        let key = format!("{service}: {}", listed(&names));
        let title = format!("Scaling of {service}: {}", listed(&names));
        let released = self.windows.iter().any(|window| window.service.is_some());
        let both = if released { "both versions run during a release" } else { "" };
        let notes =
            [no_failures, both, notes].into_iter().filter(|note| !note.is_empty()).collect::<Vec<_>>().join(" · ");
        let sample_size = self.sample_size("service", service, "call");
        let name = format!("replicas-{}", format::slug(service));
        Some(self.over_time_of(sample_size, &name, &title, panels, &notes)?.keyed(key))
    }

    /// A chart of nodes, pods and node utilisation, if the node count changed or pods were pending.
    pub(super) fn cluster(&self) -> Option<Chart> {
        let series = self.series("cluster", "run")?;
        let values = |name: &str| {
            let at = series.columns.iter().position(|column| column.name == name)?;
            series.groups.first()?.values.get(at)
        };
        let moving = ["nodes", "ready_nodes"].into_iter().filter_map(values).any(|nodes| changes(nodes));
        let waiting = values("pending_pods").is_some_and(|pods| pods.iter().any(|count| *count > 0.0));
        if !moving && !waiting {
            return None;
        }
        let lines_for = |columns: &[LineSpec<'_>]| lines(series, "", columns);
        let nodes = lines_for(&[
            ("ready_nodes", "ready", BLUE, LineStyle::FilledSteps),
            ("nodes", "total", AXIS, LineStyle::Steps),
        ]);
        let pods = lines_for(&[
            ("pending_pods", "pending", VERMILION, LineStyle::Steps),
            ("ending_pods", "terminating", PURPLE, LineStyle::Steps),
            ("running_pods", "running", GREEN, LineStyle::FilledSteps),
        ]);
        let full = |used, requested| {
            lines_for(&[(used, "used", BLUE, LineStyle::Filled), (requested, "requested", ORANGE, LineStyle::Plain)])
        };
        let cpu = full("cpu_used", "cpu_requested");
        let memory = full("memory_used", "memory_requested");
        let panels = [
            panel("nodes", "nodes", nodes, Scale::Linear),
            panel("pods", "pods", pods, Scale::Linear),
            panel("node CPU (%)", "%", cpu, Scale::Linear),
            panel("node memory (%)", "%", memory, Scale::Linear),
        ];
        let panels = panels.into_iter().flatten().collect();
        self.over_time("cluster", "Cluster nodes, pods and utilisation", panels, "")
    }

    /// A chart of the API server's utilisation, wait time and rejections.
    pub(super) fn api(&self) -> Option<Chart> {
        let series = self.series("api", "run")?;
        let lines_for = |column, label, color| lines(series, "", &[(column, label, color, LineStyle::Filled)]);
        let panels = [
            panel("API server utilisation (%)", "%", lines_for("load", "busy", BLUE), Scale::Linear),
            panel("maximum wait (s)", "s", lines_for("wait", "wait", ORANGE), Scale::Linear),
            panel("rejected requests", "requests", lines_for("refused", "rejected", VERMILION), Scale::Linear),
        ];
        let panels = panels.into_iter().flatten().collect();
        self.over_time("api", "API server load, wait time and rejections", panels, "")
    }
}

/// Builds one chart line for each of `columns` that has data for `subject`, which is a service's name, or empty for the
/// whole run.
fn lines(series: &Series, subject: &str, columns: &[LineSpec<'_>]) -> Vec<Line> {
    let Some(group) = series.groups.iter().find(|group: &&Group| group.subject == subject) else { return Vec::new() };
    let shown =
        columns.iter().filter_map(|(column, label, color, style)| line(series, group, column, label, *color, *style));
    shown.filter(|line| line.points.iter().any(|point| point.1.is_finite())).collect()
}

fn panel(label: &str, unit: &str, lines: Vec<Line>, scale: Scale) -> Option<Panel> {
    let axis = scale.axis(&lines, TICKS)?;
    Some(Panel { label: label.to_owned(), unit: unit.to_owned(), axis, lines })
}

fn has_positive_value(line: &Line) -> bool {
    line.points.iter().any(|point| point.1 > 0.0)
}

/// Joins names into a phrase: "load, replicas and latency".
fn listed(names: &[&str]) -> String {
    match names {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}
