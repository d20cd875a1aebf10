//! Builds the charts that show how the compared strategies behave, with one line per configuration on shared axes.

use sim_core::results::{Series, Verdict};

use super::Chooser;
use crate::plot::axis::Axis;
use crate::plot::chart::{Caption, Chart, Line, LineChart, LineStyle, Panel, XAxis};
use crate::plot::style::{AXIS, LINES};
use crate::ranking::{Ranked, Ranking};
use crate::{format, study_text};

/// The most configurations in a chart.
const LINES_MAX: usize = 6;
/// A longer label loses the name of its parameter.
const LABEL_MAX: usize = 20;
const TICKS: usize = 4;
/// The name of the series whose horizontal axis is the replica.
const REPLICA_LOAD: &str = "replica-load";

/// The column, title and unit of a panel, and the column that is drawn once behind its lines.
type PanelSpec = (&'static str, &'static str, &'static str, Option<&'static str>);

const BAD: PanelSpec = ("bad", "failed or slow requests per second", "1/s", None);

/// The name of each series, the title of its chart, and its panels.
const CHARTS: [(&str, &str, &[PanelSpec]); 6] = [
    (
        "autoscaler",
        "Capacity against demand",
        &[("ready", "ready replicas, and the demand in fully used replicas", "replicas", Some("demand")), BAD],
    ),
    ("rollout", "Traffic share and errors", &[("share", "traffic to the new version (%)", "%", None), BAD]),
    (
        "balancer",
        "Tail latency and queues",
        &[("p99", "p99 latency (ms)", "ms", None), ("waiting", "queued requests", "requests", None)],
    ),
    (REPLICA_LOAD, "Load per replica", &[("load", "requests per second, without rejected ones", "1/s", None)]),
    (
        "policies",
        "Goodput against attempts",
        &[
            ("goodput", "successful calls per second", "1/s", Some("calls")),
            ("attempts", "attempts per second", "1/s", Some("calls")),
        ],
    ),
    ("raft", "Time without a leader", &[("leaderless", "total time without a leader (s)", "s", None), BAD]),
];

impl Chooser<'_> {
    /// The charts of the group with the most failures, or else the last one. All its lines have the same traffic.
    pub(super) fn behaviour(&self, ranking: &Ranking) -> Vec<Chart> {
        let hardest = ranking.ranked().into_iter().max_by_key(|group| {
            group.points.iter().filter(|point| ranking.verdict(**point) == Some(Verdict::Fail)).count()
        });
        let Some(mut group) = hardest else { return Vec::new() };

        let mut notes = vec![
            format!("first replication · seed {}", self.results.seed),
            study_text::group_label(self.results, &group.shared),
        ];
        let all = group.points.len();
        if all > LINES_MAX {
            group.points.drain(LINES_MAX - 1..all - 1);
            notes.push(format!("the best {} and the worst of {all}", LINES_MAX - 1));
        }

        notes.retain(|note| !note.is_empty());
        let notes = notes.join(" · ");
        ranking.series.iter().filter_map(|series| self.behaviour_chart(series, &group, &notes)).collect()
    }

    fn behaviour_chart(&self, series: &Series, group: &Ranked<'_>, notes: &str) -> Option<Chart> {
        let (name, title, specs) = CHARTS.into_iter().find(|(name, ..)| *name == series.name)?;
        let mut panels = Vec::from_iter(specs.iter().filter_map(|spec| self.panel(series, group, *spec)));
        panels.first()?;
        if let [first, second] = &mut panels[..]
            && first.unit == second.unit
        {
            first.axis = Axis::linear(first.axis.to.max(second.axis.to), TICKS);
            second.axis = first.axis.clone();
        }

        let end = group.points.iter().filter_map(|point| series.groups[*point].t_s.last().copied()).reduce(f64::max)?;
        let mut x_axis = XAxis::Time(0.0, end);
        let mut warm_up_s = self.results.warm_up_seconds;
        if name == REPLICA_LOAD {
            x_axis = XAxis::Measured(Axis::linear(end, (end as usize).clamp(1, 10)), "replica".to_owned());
            warm_up_s = 0.0;
        }

        let subject = &series.kind;
        let caption =
            Caption::new(format::slug(&format!("{name}-{subject}")), format!("{title}: {subject}"), notes.to_owned());
        Some(Chart::Lines(LineChart { caption, x_axis, panels, windows: Vec::new(), warm_up_s }).keyed(subject.clone()))
    }

    /// `None` if no line has a positive value.
    fn panel(&self, series: &Series, group: &Ranked<'_>, (column, title, unit, backdrop): PanelSpec) -> Option<Panel> {
        let style = if series.name == REPLICA_LOAD { LineStyle::Dotted } else { LineStyle::Plain };
        let mut lines = Vec::new();
        for (&point, color) in group.points.iter().zip(LINES) {
            let mut label = study_text::label_without(self.results, point, &group.shared);
            if let [factor] = &self.results.factors[..]
                && label.len() > LABEL_MAX
            {
                label.clone_from(&factor.levels[self.results.points[point].levels[0]].label);
            }
            lines.extend(line(series, point, column).map(|line| Line { label, color, style, ..line }));
        }
        lines.extend(backdrop.and_then(|column| line(series, group.points[0], column)));

        let values = lines.iter().flat_map(|line| &line.points).map(|point| point.1).filter(|value| *value > 0.0);
        let highest = values.clone().reduce(f64::max)?;
        let axis =
            if unit == "ms" { Axis::fitting(values, TICKS, format::plain) } else { Axis::linear(highest, TICKS) };
        let label = if axis.logarithmic { format!("{title}, log scale") } else { title.to_owned() };
        Some(Panel { label, unit: unit.to_owned(), axis, lines })
    }
}

/// A column of one configuration as a backdrop. `None` if it has no value.
fn line(series: &Series, point: usize, column: &str) -> Option<Line> {
    let group = &series.groups[point];
    let values = &group.values[series.columns.iter().position(|known| known.name == column)?];
    values.iter().find(|value| value.is_finite())?;

    let points = group.t_s.iter().copied().zip(values.iter().copied()).collect();
    Some(Line {
        subject: None,
        label: column.to_owned(),
        color: AXIS,
        style: LineStyle::Backdrop,
        points,
        bands: Vec::new(),
    })
}
