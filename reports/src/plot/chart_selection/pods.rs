//! Builds the chart of pods by state over time, with a lane for each zone, service and node.
//!
//! A lane shows counts and not single pods, so the chart has the same size for ten pods and for ten thousand.

use plotters::style::RGBColor;
use sim_core::logs::{NodeState, PodHolder, PodSample};
use sim_core::order::Order;

use super::Chooser;
use crate::format;
use crate::metrics_by_subject::subject_ranking::counted;
use crate::plot::chart::Chart;
use crate::plot::lanes::{Lane, Span};
use crate::plot::style::{AXIS, BLUE, GREEN, INK, ORANGE, PURPLE, SKY, VERMILION};
use crate::pod_states::{History, histories};

/// The colours of the states, in the order of [`Sample::pods`].
const STATES: [(&str, RGBColor); 5] = [
    ("ready", GREEN),
    ("ready, new version", BLUE),
    ("starting or not ready", ORANGE),
    ("terminating", AXIS),
    ("down", VERMILION),
];
/// For each kind of lane: its name in the results, the maximum number of lanes, and their height in pixels.
const KINDS: [(PodHolder, usize, f64); 3] =
    [(PodHolder::Zone, 9, 44.0), (PodHolder::Service, 4, 44.0), (PodHolder::Node, 12, 22.0)];
/// A lane has at most this many samples, each the worst of its period.
const SAMPLES_MAX: f64 = 120.0;
/// A state that has a pod is at least this many pixels high, so that one pod in a thousand is visible.
const VISIBLE: f64 = 2.0;
/// The height in pixels of the strip above a node that shows it cordoned or down.
const STRIP: f64 = 5.0;

impl Chooser<'_> {
    /// The chart of pods, if any of them changed its state.
    pub(super) fn pods(&self) -> Option<Chart> {
        let mut lanes = Vec::new();
        let mut notes = vec!["worst state per interval".to_owned()];
        for (kind, most, height) in KINDS {
            let mut all = histories(self.results, kind);
            let count = all.len();
            if !all.iter().any(|own| own.samples.len() > 1) || (kind == PodHolder::Zone && count == 1) {
                continue;
            }
            all.retain(|own| kind != PodHolder::Service || own.samples.len() > 1);
            // Of many nodes, those that only came and went say nothing that the lanes of their zones do not.
            if kind == PodHolder::Node && count > most {
                all.retain(is_disrupted);
            }
            if all.len() > most || kind == PodHolder::Node && (1..count).contains(&all.len()) {
                self.ranking.sort(&mut all, |own| ((kind.label(), own.name), disruption(own)));
                all.truncate(most);
                notes.push(format!("the {} most affected of {}", all.len(), counted(count, kind.label())));
            }
            all.order_by_key(|own| own.zone);
            let peak = |own: &History<'_>| own.samples.iter().map(|sample| sample.pods.total()).max().unwrap_or(0);
            let shared = all.iter().map(peak).max().unwrap_or(0);
            // Zones and nodes share a scale, so that a reader sees pods move between them.
            let scale = |own: &History<'_>| if kind == PodHolder::Service { peak(own) } else { shared };
            lanes.extend(all.iter().map(|own| self.pod_lane(own, scale(own), height)));
        }
        let description = Vec::from_iter(lanes.iter().map(|lane| format!("{}: {}.", lane.name, lane.note))).join(" ");
        lanes.first()?;
        lanes.splice(..0, self.event_lane());
        let legend = STATES.into_iter().chain([("node cordoned", PURPLE), ("node down", INK), ("node removed", SKY)]);
        let names = ("pods".to_owned(), "Pods by zone, service and node".to_owned());
        Some(self.lane_chart(names, &notes.join(" · "), lanes, legend.collect(), description))
    }

    /// A lane in which `scale` pods have the full `height`.
    fn pod_lane(&self, history: &History<'_>, scale: u32, height: f64) -> Lane {
        let end = self.results.simulated_seconds;
        let slot = |sample: &PodSample| (sample.t_s / end * SAMPLES_MAX) as u32;
        let periods = Vec::from_iter(history.samples.chunk_by(|a, b| slot(a) == slot(b)));
        let is_node = history.samples.iter().any(|sample| sample.node_state.is_some());
        let room = if is_node { 1.0 - (STRIP + 1.0) / height } else { 1.0 };
        let mut spans = Vec::new();
        for (at, samples) in periods.iter().enumerate() {
            let until = periods.get(at + 1).map_or(end, |next| next[0].t_s);
            let last = &samples[samples.len() - 1];
            let worst = samples.iter().max_by_key(|own| (own.pods.down, own.pods.unready)).unwrap_or(last);
            let shown = [(worst, (samples[0].t_s, last.t_s)), (last, (last.t_s, until))];
            for (sample, period) in shown.into_iter().filter(|(_, (from, to))| to > from) {
                spans.extend(stack(sample, period, (room / f64::from(scale), VISIBLE / height), room));
            }
        }
        let [first, last] = [0, history.samples.len() - 1].map(|at| history.samples[at].pods.total());
        let down = history.samples.iter().map(|sample| sample.pods.down).max().filter(|down| *down > 0);
        let peak =
            history.samples.iter().map(|sample| sample.pods.total()).max().filter(|peak| *peak > first.max(last));
        let count = |pods: u32| format::count(f64::from(pods));
        let note = [
            Some(if first == last {
                format::plural(f64::from(last), "pod")
            } else {
                format!("{} to {} pods", count(first), count(last))
            }),
            peak.map(|peak| format!("peak {}", count(peak))),
            down.map(|down| format!("up to {} down", count(down))),
        ];
        let name = match history.zone {
            "" => history.name.to_owned(),
            zone => format!("{} ({zone})", history.name),
        };
        Lane { name, note: Vec::from_iter(note.into_iter().flatten()).join(", "), height, spans }
    }
}

/// The bars of one sample. A pod is `unit` high, a state at least `least`, and all together at most `room`.
fn stack(sample: &PodSample, period: (f64, f64), (unit, least): (f64, f64), room: f64) -> Vec<Span> {
    let heights = sample.pods.by_state().map(|pods| if pods > 0 { (unit * f64::from(pods)).max(least) } else { 0.0 });
    let shrink = (room / heights.iter().sum::<f64>()).min(1.0);
    let mut spans = Vec::new();
    let mut low = 0.0;
    for (height, (_, color)) in heights.into_iter().zip(STATES).filter(|(height, _)| *height > 0.0) {
        spans.push(Span::new(period, (low, low + shrink * height), color));
        low += shrink * height;
    }
    let node = [(NodeState::Cordoned, PURPLE), (NodeState::Down, INK), (NodeState::Removed, SKY)]
        .into_iter()
        .find(|own| Some(own.0) == sample.node_state);
    spans.extend(node.map(|(_, color)| Span::new(period, (room + (1.0 - room) / (STRIP + 1.0), 1.0), color)));
    spans
}

/// Whether a node was down, had a pod down, or was cordoned with pods on it.
fn is_disrupted(history: &History<'_>) -> bool {
    let mut samples = history.samples.iter();
    samples.any(|sample| {
        sample.node_state == Some(NodeState::Down)
            || sample.pods.down > 0
            || sample.node_state == Some(NodeState::Cordoned) && sample.pods.total() > 0
    })
}

/// Ranks the lanes: a node that was not up comes first, then the most pods down, then the most changes.
fn disruption(history: &History<'_>) -> f64 {
    let samples = || history.samples.iter();
    let was_lost = samples().any(|sample| matches!(sample.node_state, Some(NodeState::Cordoned | NodeState::Down)));
    let down = samples().map(|sample| sample.pods.down).max().unwrap_or(0);
    1e9 * f64::from(was_lost) + 1e3 * f64::from(down) + history.samples.len() as f64
}
