//! Builds the chart of injected faults: the victims of each, when it was detected, when it was repaired, and its harm.

use sim_core::logs::Injection;
use sim_core::order::Order;

use super::Chooser;
use crate::format;
use crate::plot::chart::{Caption, Chart};
use crate::plot::event_periods::Window;
use crate::plot::lanes::{Lane, LaneChart, Span};
use crate::plot::style::{FAULT_BAR, ON_PALE, SKY, VERMILION};
use crate::summary::sample;

/// The maximum number of injections in the chart.
const LANES_MAX: usize = 20;
/// The height of a lane, in pixels.
const HEIGHT: f64 = 20.0;

/// The lane of an injection, in a run that ends at `end_s`.
fn lane(injection: &Injection, end_s: f64) -> Lane {
    let Injection { fault, hit, begun_s, ended_s, detect_s, recover_s, bad_during, .. } = injection;
    let mut spans = vec![Span::new((*begun_s, ended_s.unwrap_or(end_s)), (0.0, 1.0), FAULT_BAR)];
    let detected = begun_s + detect_s.unwrap_or(0.0);
    spans.extend(detect_s.map(|_| Span::new((*begun_s, detected), (0.2, 0.8), VERMILION)));
    spans.extend(recover_s.map(|after| Span::new((detected, begun_s + after), (0.2, 0.8), SKY)));

    let after = |label: &str, seconds: f64| format!("{label} {}", format::measured_duration(seconds));
    let facts = [
        Some(detect_s.map_or("not detected".to_owned(), |seconds| after("detected", seconds))),
        recover_s.map(|seconds| after("recovered", seconds)),
        Some(format!("{} bad", format::count(*bad_during as f64))),
    ];
    let name = if hit.is_empty() { fault.clone() } else { format!("{fault}: {hit}") };
    Lane { name, note: Vec::from_iter(facts.into_iter().flatten()).join(", "), height: HEIGHT, spans }
}

impl Chooser<'_> {
    /// The chart of the injections, if there are any.
    pub(super) fn injections(&self) -> Option<Chart> {
        let mut all = Vec::from_iter(&self.results.logs.faults);
        let count = Some(all.len()).filter(|count| *count > 0)?;
        let good = |injection: &Injection| injection.good_during_pct.unwrap_or(100.0);
        all.order_by(|a, b| b.bad_during.cmp(&a.bad_during).then(good(a).total_cmp(&good(b))));
        all.truncate(LANES_MAX);
        all.order_by(|a, b| a.begun_s.total_cmp(&b.begun_s));
        let lanes = Vec::from_iter(all.iter().map(|injection| lane(injection, self.results.simulated_seconds)));
        let mut note =
            "bad: requests that failed or were slow during a fault, or in the minute after a kill".to_owned();
        if count > LANES_MAX {
            note += &format!(" · the {LANES_MAX} most harmful of {}", format::plural(count as f64, "injection"));
        }
        let description = Vec::from_iter(lanes.iter().map(|lane| format!("{}: {}.", lane.name, lane.note))).join(" ");
        let legend = vec![("fault", FAULT_BAR), ("from detection to recovery", SKY), ("until detection", VERMILION)];
        let names = ("injections".to_owned(), "Faults: victims, detection, recovery and harm".to_owned());
        Some(self.lane_chart(names, &note, lanes, legend, description))
    }

    /// A lane with the faults, actions and releases, if there are any.
    pub(super) fn event_lane(&self) -> Option<Lane> {
        let span =
            |own: &Window| Span::new((own.from_s, own.to_s), (0.0, 1.0), FAULT_BAR).labelled(own.name.clone(), ON_PALE);
        let spans = Vec::from_iter(self.windows.iter().filter(|own| own.kind != "alerts").map(span));
        (!spans.is_empty()).then(|| Lane { name: "events".to_owned(), note: String::new(), height: HEIGHT, spans })
    }

    /// A lane chart of the whole described replication, with a file name and a title.
    pub(super) fn lane_chart(
        &self,
        (name, title): (String, String),
        note: &str,
        lanes: Vec<Lane>,
        mut legend: Vec<(&'static str, plotters::style::RGBColor)>,
        description: String,
    ) -> Chart {
        if legend.iter().all(|(_, color)| *color != FAULT_BAR) {
            legend.push(("fault, action or release", FAULT_BAR));
        }
        let caption = Caption::new(name, title, self.subtitle(&[sample::qualifier(self.results), note.to_owned()]));
        let to_s = self.results.simulated_seconds;
        Chart::Lanes(LaneChart { caption, from_s: 0.0, to_s, lanes, legend, description })
    }
}
