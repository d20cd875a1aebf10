//! The data model of a chart, independent of its size and layout.
//!
//! [`choose`](super::chart_selection) builds charts from results, and [`line_chart`](super::line_chart) renders them at any size. The
//! alternative text is derived from the same data, so it always agrees with the picture.

use plotters::style::RGBColor;
use sim_core::logs::Health;

use super::axis::Axis;
use super::event_periods::{Window, kinds};
use super::lanes::LaneChart;
use super::paired_bars::PairChart;
use super::style::{AXIS, GREEN, ORANGE, VERMILION};
use super::verdict_grid::GridChart;
use crate::format;

/// The maximum number of periods, such as faults and releases, that a chart's alternative text lists.
const ALT_PERIODS_MAX: usize = 10;

/// The file name and headings of a chart.
#[derive(Clone, Debug)]
pub(crate) struct Caption {
    pub(crate) name: String,
    /// A stable identifier that is never displayed. If several charts have the same `name`, its hash is added to the
    /// file name. File names are part of the output format, so a key must not be reworded.
    pub(crate) key: String,
    pub(crate) title: String,
    pub(crate) subtitle: String,
}

impl Caption {
    /// Creates a caption that uses `name` as its key. If `name` may not be unique, for example because it is derived
    /// from a service's or metric's name, also call [`Chart::keyed`].
    pub(crate) fn new(name: String, title: String, subtitle: String) -> Caption {
        Caption { key: name.clone(), name, title, subtitle }
    }
}

/// A chart of any type.
#[derive(Clone, Debug)]
pub(crate) enum Chart {
    Lines(LineChart),
    Bars(BarChart),
    Dots(DotChart),
    Heat(HeatChart),
    Health(HealthChart),
    Scatter(ScatterChart),
    Graph(GraphChart),
    Lanes(LaneChart),
    Grid(GridChart),
    Pairs(PairChart),
}

/// A line chart with one or more stacked panels that share the horizontal axis.
#[derive(Clone, Debug)]
pub(crate) struct LineChart {
    pub(crate) caption: Caption,
    pub(crate) x_axis: XAxis,
    pub(crate) panels: Vec<Panel>,
    /// The periods, such as faults, that are shaded on a time axis.
    pub(crate) windows: Vec<Window>,
    /// The end of the warm-up in seconds; 0 if there was none.
    pub(crate) warm_up_s: f64,
}

/// The horizontal axis of a line chart.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum XAxis {
    /// A time range, in seconds since the start of the run.
    Time(f64, f64),
    /// A percentile axis. The value is the number of observations, which limits the highest percentile shown.
    Percentiles(u64),
    /// Any other quantity, with its axis and the axis title.
    Measured(Axis, String),
    /// Non-numeric parameter values, placed at 0, 1, 2 and so on, and the axis title.
    Settings(Vec<String>, String),
}

/// A vertical axis with its lines.
#[derive(Clone, Debug)]
pub(crate) struct Panel {
    /// The title of the vertical axis, including the unit.
    pub(crate) label: String,
    pub(crate) unit: String,
    pub(crate) axis: Axis,
    pub(crate) lines: Vec<Line>,
}

/// A labelled line. A point whose y value is NaN is a gap.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    /// The kind and name of the entity that the line shows, such as a service. The HTML report filters lines by it.
    pub(crate) subject: Option<(String, String)>,
    pub(crate) label: String,
    pub(crate) color: RGBColor,
    pub(crate) style: LineStyle,
    pub(crate) points: Vec<(f64, f64)>,
    /// The shaded bands around the line, widest first.
    pub(crate) bands: Vec<Band>,
}

/// A range or confidence band around a line, as points of x, lower bound and upper bound.
#[derive(Clone, Debug)]
pub(crate) struct Band {
    pub(crate) points: Vec<(f64, f64, f64)>,
}

/// How a line is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineStyle {
    Plain,
    /// Shaded down to the axis.
    Filled,
    /// A wide, pale line, used as a reference for the other lines.
    Backdrop,
    /// Each value is held until the next, for discrete counts.
    Steps,
    /// Stepped, and shaded down to the axis.
    FilledSteps,
    /// With a dot at each point, because the values between them were not measured.
    Dotted,
    /// Dots with error bars and no line, for categories, between which there are no values.
    Points,
}

/// A horizontal bar chart, with confidence intervals where they are known.
#[derive(Clone, Debug)]
pub(crate) struct BarChart {
    pub(crate) caption: Caption,
    pub(crate) unit: String,
    pub(crate) bars: Vec<Bar>,
    /// A value to mark with a line.
    pub(crate) limit: Option<f64>,
}

#[derive(Clone, Debug)]
pub(crate) struct Bar {
    pub(crate) label: String,
    pub(crate) value: f64,
    pub(crate) interval: Option<(f64, f64)>,
}

/// A forest plot: one dot per row with its confidence interval, on a shared horizontal axis.
#[derive(Clone, Debug)]
pub(crate) struct DotChart {
    pub(crate) caption: Caption,
    pub(crate) axis: Axis,
    /// The axis title.
    pub(crate) label: String,
    /// The position of the vertical reference line, such as zero difference; NaN for no line.
    pub(crate) reference: f64,
    pub(crate) groups: Vec<DotGroup>,
}

/// A group of forest plot rows under a common heading. The heading may be empty.
#[derive(Clone, Debug)]
pub(crate) struct DotGroup {
    pub(crate) name: String,
    pub(crate) rows: Vec<Dot>,
}

/// A row of a forest plot.
#[derive(Clone, Debug)]
pub(crate) struct Dot {
    pub(crate) label: String,
    pub(crate) value: f64,
    pub(crate) interval: Option<(f64, f64)>,
    pub(crate) color: RGBColor,
    /// The formatted value and its interpretation.
    pub(crate) note: String,
}

impl Dot {
    /// A row without a value, which shows only its label and `note`.
    pub(crate) fn missing(label: String, note: String) -> Dot {
        Dot { label, value: f64::NAN, interval: None, color: AXIS, note }
    }
}

/// A heat map, in which larger values are darker.
#[derive(Clone, Debug)]
pub(crate) struct HeatChart {
    pub(crate) caption: Caption,
    pub(crate) unit: String,
    pub(crate) rows: Vec<String>,
    pub(crate) columns: HeatColumns,
    /// The values, indexed by row and then by column. NaN leaves a cell blank.
    pub(crate) values: Vec<Vec<f64>>,
    /// The cells that are outlined as the best.
    pub(crate) framed: Vec<Cell>,
    /// The cells that miss a constraint. Their values are shown in parentheses.
    pub(crate) infeasible: Vec<Cell>,
    /// The heat map cells that show "n/a". Their latency is meaningless, because it counts failed requests as taking
    /// one hour.
    pub(crate) unavailable: Vec<Cell>,
    /// Whether the colour scale is logarithmic.
    pub(crate) logarithmic: bool,
}

/// The row and column of a heat map cell.
pub(crate) type Cell = (usize, usize);

/// The columns of a heat map.
#[derive(Clone, Debug)]
pub(crate) enum HeatColumns {
    /// The values of a parameter, and its name. Cells show their values.
    Settings(Vec<String>, String),
    /// One column per time interval. Holds the intervals' end times in seconds, and the kind and name of the entity in
    /// each row. Cells show only a colour.
    Time(Vec<f64>, Vec<(String, String)>),
}

/// A health timeline, with one row per service or other entity.
#[derive(Clone, Debug)]
pub(crate) struct HealthChart {
    pub(crate) caption: Caption,
    pub(crate) rows: Vec<HealthRow>,
    pub(crate) from_s: f64,
    pub(crate) to_s: f64,
}

/// The health of one service or other entity over time.
#[derive(Clone, Debug)]
pub(crate) struct HealthRow {
    /// The kind and name of the entity, such as `("service", "checkout")`.
    pub(crate) key: (String, String),
    pub(crate) name: String,
    pub(crate) periods: Vec<Period>,
}

/// A period with a constant health state, and the evidence for that state.
#[derive(Clone, Debug)]
pub(crate) struct Period {
    pub(crate) health: Health,
    pub(crate) from_s: f64,
    pub(crate) to_s: f64,
    pub(crate) evidence: String,
}

pub(crate) const fn health_color(health: Health) -> RGBColor {
    match health {
        Health::Up => GREEN,
        Health::Degraded => ORANGE,
        Health::Down => VERMILION,
    }
}

/// The height of a state's bar, as a fraction of the row height.
pub(crate) const fn health_height(health: Health) -> f64 {
    match health {
        Health::Up => 0.3,
        Health::Degraded => 0.65,
        Health::Down => 1.0,
    }
}

/// A scatter plot of two metrics.
#[derive(Clone, Debug)]
pub(crate) struct ScatterChart {
    pub(crate) caption: Caption,
    pub(crate) x: Measure,
    pub(crate) y: Measure,
    pub(crate) marks: Vec<Mark>,
    /// Whether a line joins the highlighted points, which then form a Pareto frontier.
    pub(crate) joined: bool,
    /// The place and the label of a horizontal line.
    pub(crate) target: Option<(f64, String)>,
}

/// A quantity with its axis.
#[derive(Clone, Debug)]
pub(crate) struct Measure {
    pub(crate) label: String,
    pub(crate) unit: String,
    pub(crate) axis: Axis,
}

/// A point of a scatter chart.
#[derive(Clone, Debug)]
pub(crate) struct Mark {
    pub(crate) label: String,
    /// The value and the half-width of its confidence interval, on each axis.
    pub(crate) x: (f64, f64),
    pub(crate) y: (f64, f64),
    /// The value that `y` stands for. It differs from `y` on an axis of nines.
    pub(crate) y_value: f64,
    /// Whether the point gets a label and error bars.
    pub(crate) is_highlighted: bool,
    pub(crate) color: RGBColor,
}

/// A call graph, drawn as boxes and arrows.
#[derive(Clone, Debug)]
pub(crate) struct GraphChart {
    pub(crate) caption: Caption,
    pub(crate) nodes: Vec<GraphNode>,
    /// The calls. They can form cycles through queues and streams.
    pub(crate) edges: Vec<GraphEdge>,
}

/// A box in the call graph.
#[derive(Clone, Debug)]
pub(crate) struct GraphNode {
    pub(crate) name: String,
    pub(crate) style: NodeStyle,
    /// The lines of text shown below the node's name.
    pub(crate) lines: Vec<String>,
    pub(crate) is_degraded: bool,
    /// The node's traffic. The initial layout puts the busiest node of each layer on the left.
    pub(crate) weight: f64,
}

/// How a box of the call graph is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeStyle {
    Service,
    /// A workload or component.
    Other,
    RootCause,
    /// A group of several nodes, drawn as a stack of boxes.
    Group,
}

/// An edge from a caller to a callee, given as indices into [`GraphChart::nodes`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct GraphEdge {
    pub(crate) from: usize,
    pub(crate) to: usize,
    /// Calls per second, if known.
    pub(crate) rate: Option<f64>,
    /// The percentage of calls that failed, if known.
    pub(crate) failed: Option<f64>,
    /// Whether this edge is on the path from an entry point to a root cause.
    pub(crate) is_marked: bool,
}

impl Chart {
    pub(crate) fn caption(&self) -> &Caption {
        match self {
            Chart::Lines(chart) => &chart.caption,
            Chart::Bars(chart) => &chart.caption,
            Chart::Dots(chart) => &chart.caption,
            Chart::Heat(chart) => &chart.caption,
            Chart::Health(chart) => &chart.caption,
            Chart::Scatter(chart) => &chart.caption,
            Chart::Graph(chart) => &chart.caption,
            Chart::Lanes(chart) => &chart.caption,
            Chart::Grid(chart) => &chart.caption,
            Chart::Pairs(chart) => &chart.caption,
        }
    }

    /// Sets [`Caption::key`].
    pub(crate) fn keyed(mut self, key: String) -> Chart {
        let (Chart::Lines(LineChart { caption, .. })
        | Chart::Bars(BarChart { caption, .. })
        | Chart::Dots(DotChart { caption, .. })
        | Chart::Heat(HeatChart { caption, .. })
        | Chart::Health(HealthChart { caption, .. })
        | Chart::Scatter(ScatterChart { caption, .. })
        | Chart::Lanes(LaneChart { caption, .. })
        | Chart::Grid(GridChart { caption, .. })
        | Chart::Pairs(PairChart { caption, .. })
        | Chart::Graph(GraphChart { caption, .. })) = &mut self;
        caption.key = key;
        self
    }

    /// The chart's alternative text.
    pub(crate) fn alt(&self) -> String {
        let caption = self.caption();
        let what = match self {
            Chart::Lines(chart) => chart.describe(),
            Chart::Bars(chart) => chart.describe(),
            Chart::Dots(chart) => chart.describe(),
            Chart::Heat(chart) => chart.describe(),
            Chart::Health(chart) => chart.describe(),
            Chart::Scatter(chart) => chart.describe(),
            Chart::Graph(chart) => chart.describe(),
            Chart::Lanes(chart) => chart.description.clone(),
            Chart::Grid(chart) => chart.describe(),
            Chart::Pairs(chart) => chart.describe(),
        };
        format!("{}. {} {}.", caption.title, what, caption.subtitle)
    }
}

impl LineChart {
    /// The first and the last point of a line: "51.0 ms at 100/s, 150 ms at 180/s".
    fn ends_of(&self, line: &Line, unit: &str) -> String {
        let known = || line.points.iter().filter(|point| point.1.is_finite());
        let place = |x: f64| match &self.x_axis {
            XAxis::Settings(names, _) => names.get(x as usize).cloned().unwrap_or_default(),
            XAxis::Measured(axis, _) => {
                let named = axis.ticks.iter().find(|tick| tick.at == x);
                named.map_or_else(|| format::significant(x), |tick| tick.label.clone())
            }
            _ => format::significant(x),
        };
        let describe = |point: &(f64, f64)| format!("{} at {}", format::quantity(point.1, unit), place(point.0));
        let ends: Vec<String> = known().next().into_iter().chain(known().next_back()).map(describe).collect();
        ends.join(", ")
    }

    fn describe(&self) -> String {
        let mut sentences = Vec::new();
        for panel in &self.panels {
            for line in &panel.lines {
                let shown = line.points.iter().filter(|point| point.1.is_finite());
                let Some(peak) = shown.clone().max_by(|a, b| a.1.total_cmp(&b.1)) else { continue };
                let value = format::quantity(peak.1, &panel.unit);
                // With several panels, prefix each sentence with the panel's label, because lines in different panels
                // can share a name.
                let panels = self.panels.len() > 1;
                let sentence = match &self.x_axis {
                    XAxis::Time(..) => format!("{}: peak {value} at {}.", line.label, format::clock(peak.0)),
                    XAxis::Percentiles(_) => format!("{}: maximum {value}.", line.label),
                    XAxis::Measured(..) | XAxis::Settings(..) => {
                        format!("{}: {}.", line.label, self.ends_of(line, &panel.unit))
                    }
                };
                sentences.push(if panels { format!("{}: {sentence}", panel.label) } else { sentence });
            }
        }
        let lanes = self.windows.iter().map(|lane| match lane.to_s > lane.from_s {
            true => format!("{} from {} to {}.", lane.name, format::clock(lane.from_s), format::clock(lane.to_s)),
            false => format!("{} at {}.", lane.name, format::clock(lane.from_s)),
        });
        let more = self.windows.len().saturating_sub(ALT_PERIODS_MAX);
        let more = (more > 0).then(|| format!("{more} more {}.", kinds(&self.windows)));
        sentences.into_iter().chain(lanes.take(ALT_PERIODS_MAX)).chain(more).collect::<Vec<_>>().join(" ")
    }
}

impl BarChart {
    fn describe(&self) -> String {
        let value = |bar: &Bar| format!("{}: {}.", bar.label, format::quantity(bar.value, &self.unit));
        self.bars.iter().map(value).collect::<Vec<_>>().join(" ")
    }
}

impl DotChart {
    fn describe(&self) -> String {
        let row = |group: &DotGroup, dot: &Dot| match group.name.is_empty() {
            true => format!("{}: {}.", dot.label, dot.note),
            false => format!("{}, {}: {}.", group.name, dot.label, dot.note),
        };
        let rows = self.groups.iter().flat_map(|group| group.rows.iter().map(move |dot| row(group, dot)));
        rows.collect::<Vec<_>>().join(" ")
    }
}

impl HeatChart {
    /// Describes the cells with the minimum and maximum values.
    fn describe(&self) -> String {
        let column = |at: usize| match &self.columns {
            HeatColumns::Settings(labels, name) => format!("{name}={}", labels[at]),
            HeatColumns::Time(ends, _) => format::clock(ends[at]),
        };
        let cells = self.values.iter().enumerate().flat_map(|(row, values)| {
            values.iter().enumerate().filter(|(_, value)| value.is_finite()).map(move |(at, value)| (row, at, *value))
        });
        let describe = |(row, at, value): (usize, usize, f64)| {
            format!("{} at {}: {}", self.rows[row], column(at), format::quantity(value, &self.unit))
        };
        let least = cells.clone().min_by(|a, b| a.2.total_cmp(&b.2));
        let most = cells.max_by(|a, b| a.2.total_cmp(&b.2));
        match least.zip(most) {
            Some((least, most)) => format!("Minimum: {}. Maximum: {}.", describe(least), describe(most)),
            None => String::new(),
        }
    }
}

impl HealthChart {
    /// Describes the periods in which each service or other entity was degraded or down.
    fn describe(&self) -> String {
        let describe = |row: &HealthRow, period: &Period| {
            let Period { health, from_s, to_s, evidence } = period;
            let from = format::clock(*from_s);
            let to = format::clock(*to_s);
            format!("{} {} from {from} to {to}: {evidence}.", row.name, health.label())
        };
        let periods = self.rows.iter().flat_map(|row| row.periods.iter().map(move |period| (row, period)));
        let unhealthy = periods.filter(|(_, period)| period.health != Health::Up);
        unhealthy.take(ALT_PERIODS_MAX).map(|(row, period)| describe(row, period)).collect::<Vec<_>>().join(" ")
    }
}

impl ScatterChart {
    fn describe(&self) -> String {
        let describe = |mark: &Mark| {
            let x = format::quantity(mark.x.0, &self.x.unit);
            let y = format::quantity(mark.y_value, &self.y.unit);
            format!("{}: {x}, {y}.", mark.label)
        };
        let others = self.marks.iter().filter(|mark| !mark.is_highlighted).count();
        let first = self.marks.iter().filter(|mark| mark.is_highlighted).map(describe).collect::<Vec<_>>().join(" ");
        if others == 0 {
            first
        } else {
            format!("{first} Also plotted: {}.", format::plural(others as f64, "other configuration"))
        }
    }
}

impl GraphChart {
    fn describe(&self) -> String {
        let edge = |edge: &GraphEdge| {
            let known = edge.label().map_or(String::new(), |words| format!(": {words}"));
            format!("{} calls {}{known}.", self.nodes[edge.from].name, self.nodes[edge.to].name)
        };
        let node = |node: &GraphNode| format!("{}: {}.", node.name, node.lines.join(", "));
        let known = self.nodes.iter().filter(|node| !node.lines.is_empty());
        known.map(node).chain(self.edges.iter().map(edge)).collect::<Vec<_>>().join(" ")
    }
}
