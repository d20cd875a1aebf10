//! Selects the charts for a run and builds their data.
//!
//! Each known time series has a `Recipe` that defines its chart and title. Any other series gets one chart per column.
//! If there are too many services or other subjects for one chart, [`shown_services`] selects which to show, and the
//! subtitle counts the rest. Charts with no non-zero data are omitted.

mod autoscaling;
mod call_graph;
mod cluster;
mod component_impact;
mod exported_charts;
mod health_timeline;
mod heat_map;
mod injections;
mod journeys;
mod latency_distribution;
pub(super) mod mitigation_comparison;
mod pods;
mod raft;
mod release;
mod replication_spread;
pub(super) mod run_overlay;
mod shown_services;

use plotters::style::RGBColor;
use sim_core::cause_kind::CauseKind;
use sim_core::metric;
use sim_core::results::{Distribution, Group, Results, Series};
use sim_core::root_cause::Cause;

use super::axis::Axis;
use super::chart::{Bar, BarChart, Caption, Chart, Line, LineChart, LineStyle, Panel, XAxis};
use super::display_names;
use super::event_periods::{Window, kinds, windows};
use super::shaded_periods::split;
use super::style::{AXIS, BLUE, GREEN, LINES, SKY, VERMILION};
use crate::metrics_by_subject::subject_ranking::Ranking;
use crate::summary::sample;
use crate::summary::total_traffic;
use crate::{format, metrics_by_subject};

/// The approximate number of ticks on a vertical axis.
const TICKS: usize = 5;
/// The maximum number of services or other entities that each get a separate chart. It is enough to compare a handful
/// of variants in full.
const OWN_CHARTS: usize = 6;
/// The maximum number of panels in a chart.
const PANELS: usize = 8;
/// The maximum number of charts in a report, which limits its length and file size.
const CHARTS: usize = 24;
/// The maximum number of bars in a chart.
const BARS: usize = 20;
/// The number of points on a percentile curve.
const PERCENTILE_POINTS: u32 = 160;

/// The definition of a chart that plots one column of a time series, with one line per service, workload or other
/// entity.
struct Recipe {
    series: &'static str,
    kind: &'static str,
    column: &'static str,
    title: &'static str,
    /// The chart is drawn only if the series has at least this many entities. With fewer, another chart shows the same
    /// data.
    subjects_min: usize,
}

const fn recipe(
    series: &'static str,
    kind: &'static str,
    column: &'static str,
    title: &'static str,
    subjects_min: usize,
) -> Recipe {
    Recipe { series, kind, column, title, subjects_min }
}

const CAUSES: Recipe = recipe("causes", "cause", "requests", "Failed or slow requests by first cause", 1);

const RECIPES: [Recipe; 22] = [
    recipe("strength", "fault", "strength", "Strength of scripted faults", 1),
    recipe("traffic", "workload", "offered", "Offered load by workload", 2),
    recipe("traffic", "workload", "failed", "Failed requests by workload", 2),
    recipe("latency", "workload", "p99", "p99 latency by workload", 2),
    recipe("calls", "service", "calls", "Call rate by service", 1),
    recipe("calls", "service", "failed", "Failed calls by service", 1),
    recipe("service_latency", "service", "p99", "p99 latency by service", 1),
    recipe("utilisation", "service", "busy", "Worker utilisation by service", 1),
    recipe("utilisation", "service", "cpu", "CPU utilisation by service", 1),
    recipe("cpu", "service", "throttled", "Throttled CPU periods by service", 1),
    recipe("cpu", "service", "starved", "Time waiting for a saturated node by service", 1),
    recipe("sidecars", "container", "cpu", "CPU usage by sidecar", 1),
    recipe("sidecars", "container", "throttled", "Throttled CPU periods by sidecar", 1),
    recipe("connections", "service", "open", "Open connections by service", 1),
    recipe("connections", "service", "unused_replicas", "Ready replicas without a connection by service", 1),
    recipe("connections", "service", "waiting", "Calls waiting for a connection by service", 1),
    recipe("connections", "service", "errors", "Failed and reset connections by service", 1),
    recipe("queue", "service", "waiting", "Queue length by service", 1),
    recipe("error_budget", "objective", "left", "Remaining error budget by SLO", 1),
    recipe("regions", "region", "offered", "Offered load by client region", 2),
    recipe("regions", "region", "failed", "Failed requests by client region", 1),
    recipe("regions", "region", "p99", "p99 latency by client region", 1),
];

/// The charts of a run.
pub(super) struct Chosen {
    /// The charts of the HTML report, most important first, followed by the charts that are only written as files.
    pub(super) charts: Vec<Chart>,
    /// The number of charts that the report shows.
    pub(super) shown: usize,
    /// The number of charts omitted from the report for lack of room.
    pub(super) cut: usize,
    /// The number of charts after the first that show what happened to journeys, Raft groups, autoscalers, pods and faults.
    pub(super) events: usize,
    /// The index of the chart that best explains the verdict.
    pub(super) lead: usize,
}

pub(super) fn charts(results: &Results) -> Chosen {
    let chooser = Chooser::new(results);
    let Selection { shown: mut charts, redundant, cut } = chooser.select();
    let events = [
        chooser.journeys(),
        chooser.raft_groups(),
        chooser.autoscaling(),
        Vec::from_iter(chooser.pods().into_iter().chain(chooser.injections())),
    ]
    .concat();
    let overview = charts.iter().position(|chart| chart.caption().name == "overview");
    overview.into_iter().for_each(|at| charts[..=at].rotate_right(1));
    let first = charts.len().min(1);
    let lead = chooser.lead(&events).map_or(0, |at| first + at);
    let counts = (charts.len() + events.len(), cut.len(), events.len());
    charts.splice(first..first, events);
    charts.extend(chooser.only_as_files(redundant.into_iter().chain(cut).collect()));
    Chosen { charts, shown: counts.0, cut: counts.1, events: counts.2, lead }
}

/// A run's charts, split into those that the report shows and those that it omits.
struct Selection {
    shown: Vec<Chart>,
    /// Charts that only repeat the curves of other charts.
    redundant: Vec<Chart>,
    /// Charts for which the report has no room.
    cut: Vec<Chart>,
}

fn candidates(chooser: &Chooser<'_>) -> Vec<Chart> {
    let mut charts: Vec<Chart> = chooser.overview().into_iter().collect();
    charts.extend(chooser.by_recipe(&CAUSES));
    charts.extend(chooser.health_timeline());
    charts.extend(chooser.graph());
    charts.extend(chooser.replicas());
    charts.extend(chooser.versions());
    charts.extend(chooser.cluster());
    charts.extend(chooser.api());
    charts.extend(chooser.latency());
    charts.extend(chooser.spread());
    charts.extend(chooser.replications());
    charts.extend(chooser.tails());
    charts.extend(chooser.heat_maps());
    charts.extend(RECIPES.iter().filter_map(|recipe| chooser.by_recipe(recipe)));
    charts.extend(chooser.generic_charts());
    charts.extend(["workload", "service"].into_iter().filter_map(|kind| chooser.distributions(kind)));
    charts.extend(chooser.comparisons());
    charts
}

/// Whether `chart` has a curve that is not yet in `seen`. Adds its curves to `seen`.
fn has_new_curve(chart: &Chart, seen: &mut Vec<Vec<(f64, f64)>>) -> bool {
    let Chart::Lines(chart) = chart else { return true };
    let curves = chart.panels.iter().flat_map(|panel| &panel.lines).map(|line| &line.points);
    // Drop the gaps, because NaN does not compare equal to itself.
    let key = |points: &Vec<(f64, f64)>| -> Vec<(f64, f64)> {
        points.iter().copied().filter(|(_, y)| y.is_finite()).collect()
    };
    let new: Vec<_> = curves.map(key).filter(|curve| !seen.contains(curve)).collect();
    let is_new = !new.is_empty();
    seen.extend(new);
    is_new
}

struct Chooser<'a> {
    results: &'a Results,
    windows: Vec<Window>,
    ranking: Ranking<'a>,
}

impl<'a> Chooser<'a> {
    fn new(results: &'a Results) -> Chooser<'a> {
        Chooser { results, windows: windows(results), ranking: Ranking::new(results) }
    }

    fn select(&self) -> Selection {
        let mut seen = Vec::new();
        let (charts, redundant): (Vec<_>, Vec<_>) =
            candidates(self).into_iter().partition(|chart| has_new_curve(chart, &mut seen));
        let mut shown = Vec::new();
        let mut cut = Vec::new();
        let mut promoted = Vec::new();
        for (at, chart) in charts.into_iter().enumerate() {
            match at {
                _ if promoted.len() < OWN_CHARTS && self.is_of_involved_component(&chart) => promoted.push(chart),
                ..CHARTS => shown.push(chart),
                _ => cut.push(chart),
            }
        }
        // If a component is involved in an incident, put its charts right after the call graph. No other chart shows a
        // backlog or lost data.
        let after = shown.iter().rposition(|chart| matches!(chart, Chart::Health(_) | Chart::Graph(_)));
        let rest = shown.split_off(after.map_or(shown.len().min(1), |at| at + 1));
        shown.extend(promoted.into_iter().chain(rest));
        Selection { shown, redundant, cut }
    }

    /// The index of the chart in `events` that explains the worst incident: that of a Raft group in its causal chain, or
    /// of an autoscaled service that was saturated.
    fn lead(&self, events: &[Chart]) -> Option<usize> {
        let chain = &self.results.troubles.first()?.why.chain;
        let explains = |chart: &Chart, cause: &Cause| {
            let Caption { name, key, .. } = chart.caption();
            *key == cause.at && (name.starts_with("raft-") || cause.kind == CauseKind::Overload)
        };
        events.iter().position(|chart| chain.iter().any(|cause| explains(chart, cause)))
    }

    fn is_of_involved_component(&self, chart: &Chart) -> bool {
        let Chart::Lines(chart) = chart else { return false };
        let mut subjects = chart.panels.iter().flat_map(|panel| &panel.lines).filter_map(|line| line.subject.as_ref());
        subjects.any(|(kind, name)| kind == "component" && self.ranking.role((kind, name)).is_some())
    }

    /// Builds the overview chart: traffic, p99 latency, a component's incident metric (such as a backlog) and ready
    /// replicas on one time axis.
    fn overview(&self) -> Option<Chart> {
        let mut panels = vec![self.traffic_panel()?];
        let mut notes = Vec::new();
        let slowest = self.series("latency", "workload").and_then(|series| {
            let (groups, note) = self.lines_of(series, "p99");
            let name = |group: &Group| match series.groups.len() {
                1 => "p99".to_owned(),
                _ => format!("p99 {}", self.label((&series.kind, &group.subject))),
            };
            notes.extend((series.groups.len() > 1).then_some(note));
            let lines = groups
                .into_iter()
                .filter_map(|(group, color)| line(series, group, "p99", &name(group), color, LineStyle::Plain));
            let mut panel = self.panel(series, "p99", lines.collect(), Scale::Fitting)?;
            panel.label = format!("latency of successful requests, {}", panel.label);
            Some(panel)
        });
        panels.extend(slowest);
        panels.extend(self.harm_panel());
        if let Some((panel, note)) = self.sizes() {
            panels.push(panel);
            notes.push(note);
        }
        self.over_time("overview", "Run overview", panels, &shown_services::joined(&notes))
    }

    /// Offered, successful and failed requests of the whole run.
    fn traffic_panel(&self) -> Option<Panel> {
        let series = total_traffic(self.results)?;
        let group = series.groups.first()?;
        let styles = [
            ("failed", VERMILION, LineStyle::Filled),
            ("ok", GREEN, LineStyle::Plain),
            ("offered", AXIS, LineStyle::Backdrop),
        ];
        let lines = styles.into_iter().filter_map(|(name, color, style)| line(series, group, name, name, color, style));
        self.panel(series, "offered", lines.collect(), Scale::Linear)
    }

    /// The latency percentiles of one workload.
    fn latency_panel(&self, series: &Series, group: &Group) -> Option<Panel> {
        let styles = [("p99", VERMILION), ("p95", BLUE), ("p50", SKY)];
        let line = |(name, color)| line(series, group, name, name, color, LineStyle::Plain);
        self.panel(series, "p99", styles.into_iter().filter_map(line).collect(), Scale::Fitting)
    }

    /// A chart of latency percentiles, with one panel per workload.
    fn latency(&self) -> Option<Chart> {
        let series = self.series("latency", "workload")?;
        let groups = self.ranked(series);
        let panel = |group: &&Group| {
            let mut panel = self.latency_panel(series, group)?;
            if groups.len() > 1 {
                panel.label = format!("{}: {}", group.subject, panel.label);
            }
            Some(panel)
        };
        let panels = groups.iter().take(PANELS).filter_map(panel).collect();
        let suffix = if groups.len() == 1 { format!(" of {}", groups[0].subject) } else { String::new() };
        let title = format!("Latency{suffix}: p50, p95 and p99");
        self.over_time("latency", &title, panels, &self.ranking.cut_note("workload", (PANELS, groups.len()), "busiest"))
    }

    fn by_recipe(&self, recipe: &Recipe) -> Option<Chart> {
        let series = self.series(recipe.series, recipe.kind)?;
        if series.groups.len() < recipe.subjects_min {
            return None;
        }
        self.by_subject(series, recipe.column, recipe.title)
    }

    /// Builds a chart of one column of a time series, with one line per service, workload or other entity.
    fn by_subject(&self, series: &Series, column: &str, title: &str) -> Option<Chart> {
        let (shown, notes) = self.lines_of(series, column);
        let label = |group: &Group| match group.subject.as_str() {
            "" => column.to_owned(),
            subject if series.name == CAUSES.series => display_names::located_cause(subject),
            subject => self.label((&series.kind, subject)),
        };
        let lines = shown
            .into_iter()
            .filter_map(|(group, color)| line(series, group, column, &label(group), color, LineStyle::Plain));
        let durations = series.columns.iter().any(|known| known.name == column && known.unit == "ms");
        let scale = if durations { Scale::Fitting } else { Scale::Linear };
        let panel = self.panel(series, column, lines.collect(), scale)?;
        let name = match series.name == column {
            true => format::slug(column),
            false => format!("{}-{}", format::slug(&series.name), format::slug(column)),
        };
        let name = if series.kind == "run" { name } else { format!("{name}-by-{}", format::slug(&series.kind)) };
        self.over_time(&name, title, vec![panel], &notes)
    }

    /// Builds a default chart for each column of every time series that has no purpose-built chart.
    fn generic_charts(&self) -> Vec<Chart> {
        let has_recipe = |name: &str| {
            cluster::SERIES.contains(&name)
                || [journeys::SERIES, release::SERIES, replication_spread::SERIES, run_overlay::SERIES, CAUSES.series]
                    .contains(&name)
                || RECIPES.iter().any(|recipe| recipe.series == name)
        };
        let mut charts = Vec::new();
        for series in self.results.series.iter().filter(|series| !has_recipe(&series.name)) {
            for column in &series.columns {
                let suffix = if series.kind == "run" { String::new() } else { format!(" by {}", series.kind) };
                let what = display_names::series_title(&series.name)
                    .map_or_else(|| format::capitalised(&series.name.replace('_', " ")), str::to_owned);
                let title = match column.name == series.name {
                    true => format!("{what}{suffix}"),
                    false => format!("{what}: {}{suffix}", column.name),
                };
                charts.extend(self.by_subject(series, &column.name, &title));
            }
        }
        charts
    }

    /// Builds a chart of latency by percentile, with one line per entity of `kind`, such as "service".
    fn distributions(&self, kind: &'a str) -> Option<Chart> {
        let (shown, notes) = self.latencies(kind, 1);
        let n = shown.iter().map(|distribution| distribution.histogram.count()).max()?;
        let line = |(distribution, color): (&&Distribution, _)| {
            percentiles(distribution, self.label((kind, &distribution.subject)), color)
        };
        let lines: Vec<Line> = shown.iter().zip(LINES).map(line).collect();
        // Ignore the fastest 1% of requests when scaling the axis. They can be arbitrarily fast, which would stretch a
        // logarithmic axis.
        let measured =
            |line: &Line| line.points.iter().filter(|(x, _)| *x > 1.01).map(|point| point.1).collect::<Vec<_>>();
        let axis = Axis::fitting(lines.iter().flat_map(measured), TICKS, format::plain);
        let panel = Panel { label: axis_label("ms", "", &axis), unit: "ms".to_owned(), axis, lines };
        Some(Chart::Lines(LineChart {
            caption: Caption::new(
                format!("percentiles-by-{kind}"),
                format!("Latency percentiles by {kind}"),
                self.subtitle(&[notes]),
            ),
            x_axis: XAxis::Percentiles(n),
            panels: vec![panel],
            windows: Vec::new(),
            warm_up_s: 0.0,
        }))
    }

    /// Builds bar charts that compare p99 latency and utilisation across services, across workloads, and so on.
    fn comparisons(&self) -> Vec<Chart> {
        let compared = [
            (metric::LATENCY_P99, "p99 latency"),
            (metric::CPU, "CPU utilisation"),
            (metric::UTILISATION, "Worker utilisation"),
        ];
        let kinds = metrics_by_subject::kinds(self.results);
        let pairs = kinds.iter().flat_map(|kind| compared.map(|(metric, title)| (*kind, metric, title)));
        pairs.filter_map(|(kind, metric, title)| self.comparison(kind, metric, title)).collect()
    }

    fn comparison(&self, kind: &str, name: &str, title: &str) -> Option<Chart> {
        let of_kind = self.results.of_kind(kind).filter(|metric| metric.metric.name == name);
        let mut found: Vec<_> = of_kind.filter(|metric| metric.value.is_finite()).collect();
        let unit = found.first()?.metric.unit.clone();
        if found.len() < 2 || found.iter().all(|metric| metric.value <= 0.0) {
            return None;
        }
        let all = found.len();
        if all > BARS {
            found.retain(|metric| metric.value > 0.0);
        }
        let drawable = found.len();
        self.ranking.sort(&mut found, |&metric| ((kind, &metric.metric.subject), metric.value));
        found.truncate(BARS);
        let notes = shown_services::joined(&[
            self.root_note(&found.iter().map(|metric| (kind, metric.metric.subject.as_str())).collect::<Vec<_>>()),
            self.ranking.cut_note(kind, (BARS, drawable), "highest"),
            shown_services::empty_note(all - drawable, kind),
        ]);
        let bar = |metric: &&sim_core::metric_value::MetricValue| Bar {
            label: self.label((kind, &metric.metric.subject)),
            value: metric.value,
            interval: metrics_by_subject::interval(metric),
        };
        let bars: Vec<Bar> = found.iter().map(bar).collect();
        let known = bars.iter().any(|bar| bar.interval.is_some());
        let whiskers =
            if known { "error bars: 95% confidence interval" } else { "too few replications for confidence intervals" };
        Some(Chart::Bars(BarChart {
            limit: None,
            caption: Caption::new(
                format!("{}-bars-by-{kind}", format::slug(name)),
                format!("{title} by {kind} (whole run)"),
                self.subtitle(&[whiskers.to_owned(), notes]),
            ),
            unit,
            bars,
        }))
    }

    fn series(&self, name: &str, kind: &str) -> Option<&'a Series> {
        self.results.series.iter().find(|series| series.name == name && series.kind == kind)
    }

    /// A panel for `lines`, or `None` if they have no positive value.
    fn panel(&self, series: &Series, column: &str, lines: Vec<Line>, scale: Scale) -> Option<Panel> {
        let unit = series.columns.iter().find(|known| known.name == column).map_or("", |known| &known.unit);
        let axis = scale.axis(&lines, TICKS)?;
        let noun = match series.name.as_str() {
            "calls" => "calls",
            journeys::SERIES => "journeys",
            "connections" => "errors",
            "traffic" | "regions" | "causes" => "requests",
            // Use a generic noun for other series, which may count messages, records or tokens.
            _ => "count",
        };
        Some(Panel { label: axis_label(unit, noun, &axis), unit: unit.to_owned(), axis, lines })
    }

    /// A time series chart of the described replication.
    fn over_time(&self, name: &str, title: &str, panels: Vec<Panel>, notes: &str) -> Option<Chart> {
        self.over_time_of(self.total_sample_size(), name, title, panels, notes)
    }

    /// Builds a time series chart of the described replication, with `n` as the sample size in its subtitle.
    fn over_time_of(&self, n: String, name: &str, title: &str, panels: Vec<Panel>, notes: &str) -> Option<Chart> {
        self.timed(n, name, title, panels, [&sample::qualifier(self.results), notes])
    }

    /// A time series chart of all replications.
    fn over_all(&self, name: &str, title: &str, panels: Vec<Panel>) -> Option<Chart> {
        self.timed(self.total_sample_size(), name, title, panels, ["", ""])
    }

    fn timed(
        &self,
        n: String,
        name: &str,
        title: &str,
        panels: Vec<Panel>,
        [first, notes]: [&str; 2],
    ) -> Option<Chart> {
        let points = panels.iter().flat_map(|panel| &panel.lines).flat_map(|line| &line.points);
        let from = points.clone().map(|point| point.0).fold(f64::INFINITY, f64::min);
        let to = points.map(|point| point.0).fold(0.0, f64::max);
        let step = panels.iter().flat_map(|panel| &panel.lines).find_map(|line| match line.points[..] {
            [first, second, ..] => Some(second.0 - first.0),
            _ => None,
        });
        // Each value is plotted at the end of its interval, so start the axis one interval before the first value.
        let from = (from - step.unwrap_or(from)).max(0.0);
        let intervals = step.map_or(String::new(), |step| format!("{} intervals", format::duration(step)));
        let (ticks, lanes) = split(&self.windows);
        let lanes = if lanes.is_empty() { String::new() } else { format!("shaded: {}", kinds(lanes)) };
        let ticks = match ticks[..] {
            [] => String::new(),
            [first, ..] if ticks.iter().all(|tick| tick.name == first.name) => {
                format!("ticks: {} × {}", first.name, format::count(ticks.len() as f64))
            }
            _ => format!("ticks: {} {}", format::count(ticks.len() as f64), kinds(ticks)),
        };
        let notes = [first.to_owned(), intervals, lanes, ticks, notes.to_owned()];
        Some(Chart::Lines(LineChart {
            caption: Caption::new(name.to_owned(), title.to_owned(), self.subtitled(n, &notes)),
            x_axis: XAxis::Time(if from < 0.02 * to { 0.0 } else { from }, to),
            panels,
            windows: self.windows.clone(),
            warm_up_s: self.results.warm_up_seconds,
        }))
    }

    /// The sample size of the whole run, as text: "10,267,055 requests".
    fn total_sample_size(&self) -> String {
        format::plural(self.results.requests as f64, "request")
    }

    /// Formats the number of requests or calls of one workload or service, summed over all replications. `noun` is
    /// "request" or "call".
    fn sample_size(&self, kind: &str, subject: &str, noun: &str) -> String {
        match self.ranking.metrics.traffic((kind, subject)) {
            // Fall back to the run's total if this entity's requests were not counted.
            0.0 => self.total_sample_size(),
            each => format::plural((each * f64::from(self.results.replications.max(1))).round(), noun),
        }
    }

    /// A subtitle with the sample size, the seed and `notes`.
    fn subtitle(&self, notes: &[String]) -> String {
        self.subtitled(self.total_sample_size(), notes)
    }

    fn subtitled(&self, n: String, notes: &[String]) -> String {
        let runs = match self.results.replications {
            0 | 1 => String::new(),
            n => format!(" in {n} replications"),
        };
        let mut parts = vec![format!("n = {n}{runs}"), format!("seed {}", self.results.seed)];
        parts.extend(notes.iter().filter(|note| !note.is_empty()).cloned());
        parts.join(" · ")
    }
}

/// The scale of a vertical axis.
#[derive(Clone, Copy)]
enum Scale {
    Linear,
    /// Logarithmic if the values span a wide range; otherwise linear.
    Fitting,
    Logarithmic,
}

impl Scale {
    /// An axis that covers `lines`, or `None` if they have no positive value.
    fn axis(self, lines: &[Line], ticks: usize) -> Option<Axis> {
        let values = || lines.iter().flat_map(|line| line.points.iter().map(|point| point.1));
        let known = || values().filter(|value| value.is_finite() && *value > 0.0);
        let max = known().reduce(f64::max)?;
        Some(match self {
            Scale::Linear => Axis::linear(max, ticks),
            Scale::Fitting => Axis::fitting(known(), ticks, format::plain),
            Scale::Logarithmic => Axis::logarithmic(known().fold(max, f64::min), max, ticks, format::plain),
        })
    }
}

/// Builds a chart line from one column of a time series, for the entity in `group`. Returns `None` if the column does
/// not exist.
fn line(series: &Series, group: &Group, column: &str, label: &str, color: RGBColor, style: LineStyle) -> Option<Line> {
    let at = series.columns.iter().position(|known| known.name == column)?;
    let values = group.values.get(at)?;
    let points: Vec<(f64, f64)> = group.t_s.iter().copied().zip(values.iter().copied()).collect();
    let subject = Some((series.kind.clone(), group.subject.clone()));
    Some(Line { subject, label: label.to_owned(), color, style, points, bands: Vec::new() })
}

/// The percentiles of a distribution in milliseconds, evenly spaced on the logarithmic percentile axis.
fn percentiles(distribution: &Distribution, label: String, color: RGBColor) -> Line {
    let n = distribution.histogram.count();
    let furthest = libm::log10((n as f64).clamp(1.0, 1e6));
    let point = |at: u32| {
        let x = libm::exp10(furthest * f64::from(at) / f64::from(PERCENTILE_POINTS));
        (x, distribution.histogram.quantile((1.0 - 1.0 / x).clamp(0.01, 1.0)) as f64 / 1e6)
    };
    let points = (0..=PERCENTILE_POINTS).map(point).collect();
    Line { subject: None, label, color, style: LineStyle::Plain, points, bands: Vec::new() }
}

/// The title of a vertical axis.
fn axis_label(unit: &str, noun: &str, axis: &Axis) -> String {
    let label = match unit {
        "1/s" => format!("{noun} per second"),
        "" => "count".to_owned(),
        unit => display_names::unit(unit).to_owned(),
    };
    if axis.logarithmic { format!("{label} (log scale)") } else { label }
}
