//! Builds the chart of an autoscaled service: its demand against its desired, starting and ready replicas.
//!
//! For example, if a fully used replica completes 50 calls per second, then 600 offered calls per second are a demand
//! of 12 replicas. With 10 ready, the shortfall is 2. With 15 ready, 3 are idle.

use sim_core::logs::PodHolder;
use sim_core::order::Order;
use sim_core::results::Group;

use super::{Chooser, Scale, TICKS};
use crate::plot::chart::{Band, Chart, Line, LineStyle, Panel};
use crate::plot::style::{BLUE, ORANGE, SKY, VERMILION};
use crate::{cluster_lookup, format, pod_states};

/// The maximum number of services that get a chart.
const SERVICES_MAX: usize = 3;
/// A service may be overloaded if its failure rate exceeds its lowest by this much.
const OVERLOADED: f64 = 0.01;

/// The state of a service at the end of a sampling interval.
struct Step {
    t_s: f64,
    desired: f64,
    ready: f64,
    /// The calls per second that were offered, those that succeeded, and those that failed.
    offered: f64,
    ok: f64,
    failed: f64,
    /// The utilisation of the CPU or of the workers, whichever is higher, from 0 to 1.
    used: f64,
}

/// The calls per second of a fully used replica: the median over the busiest quarter of the intervals. An idle replica
/// says little about its limit. Nor does an overloaded one, because it also works on calls that then time out.
fn throughput(steps: &[Step]) -> Option<f64> {
    let mut busy = Vec::from_iter(steps.iter().filter(|own| own.ok > 0.0 && own.ready * own.used > 0.0));
    let failure_rate = |step: &Step| step.failed / (step.ok + step.failed);
    let usual = busy.iter().map(|step| failure_rate(step)).fold(1.0, f64::min);
    busy.retain(|step| failure_rate(step) <= usual + OVERLOADED);

    busy.order_by(|a, b| b.used.total_cmp(&a.used));
    busy.truncate(busy.len().div_ceil(4));
    sim_core::stats::median_low(&mut Vec::from_iter(busy.iter().map(|own| own.ok / (own.ready * own.used))))
}

impl Chooser<'_> {
    /// A chart for each of the first few autoscaled services.
    pub(super) fn autoscaling(&self) -> Vec<Chart> {
        let mut fleets = cluster_lookup::fleets(self.results);
        fleets.retain(|fleet| fleet.metric(sim_core::metric::SCALED_OUT).is_some());
        self.ranking
            .sort(&mut fleets, |own| (("service", own.service), f64::from(cluster_lookup::changes(own.desired))));
        fleets.iter().filter_map(|fleet| self.autoscaling_of(fleet.service)).take(SERVICES_MAX).collect()
    }

    fn steps_of(&self, service: &str) -> Option<Vec<Step>> {
        let column = |series: &str, column: &str| {
            let series = self.series(series, "service")?;
            let at = series.columns.iter().position(|own| own.name == column)?;
            Some((series.groups.iter().find(|group| group.subject == service)?, at))
        };
        let value = |(group, column): (&Group, usize), t_s: f64| {
            let after = group.t_s.partition_point(|own| *own <= t_s);
            group.values[column][..after].last().copied().filter(|value| value.is_finite()).unwrap_or(0.0)
        };
        let [desired, ready] = [column("replicas", "desired")?, column("replicas", "ready")?];
        let [offered, ok, failed] = [column("calls", "calls")?, column("calls", "ok")?, column("calls", "failed")?];
        let [cpu, busy] = [column("utilisation", "cpu")?, column("utilisation", "busy")?];
        let step = |&t_s: &f64| Step {
            t_s,
            desired: value(desired, t_s),
            ready: value(ready, t_s),
            offered: value(offered, t_s),
            ok: value(ok, t_s),
            failed: value(failed, t_s),
            used: value(cpu, t_s).max(value(busy, t_s)) / 100.0,
        };
        Some(offered.0.t_s.iter().map(step).collect())
    }

    fn autoscaling_of(&self, service: &str) -> Option<Chart> {
        let steps = self.steps_of(service)?;
        let each = throughput(&steps)?;
        let history =
            pod_states::histories(self.results, PodHolder::Service).into_iter().find(|own| own.name == service);
        let starting =
            |t_s| history.as_ref().and_then(|own| own.at(t_s)).map_or(0.0, |own| f64::from(own.pods.unready));
        let demand = |step: &Step| step.offered / each;
        let line = |label: &str, color, style, value: &dyn Fn(&Step) -> f64| Line {
            subject: Some(("service".to_owned(), service.to_owned())),
            label: label.to_owned(),
            color,
            style,
            points: steps.iter().map(|step| (step.t_s, value(step))).collect(),
            bands: Vec::new(),
        };
        // The part of a line that lies above the other of demand and ready replicas.
        let excess = |value: &dyn Fn(&Step) -> f64| Band {
            points: steps.iter().map(|step| (step.t_s, demand(step).min(step.ready), value(step))).collect(),
        };
        let [shortfall, idle] = [excess(&demand), excess(&|step| step.ready)];
        let hours = |band: &Band| {
            let areas = band.points.windows(2).map(|pair| (pair[1].0 - pair[0].0) * (pair[1].2 - pair[1].1));
            format::significant(areas.sum::<f64>() / 3_600.0)
        };
        let notes = format!(
            "red: shortfall, {} replica-hours · blue: idle, {} replica-hours · demand: offered calls, at about {}/s for a \
             fully used replica",
            hours(&shortfall),
            hours(&idle),
            format::significant(each)
        );
        let lines = vec![
            Line { bands: vec![shortfall], ..line("demand", VERMILION, LineStyle::Plain, &demand) },
            Line { bands: vec![idle], ..line("ready", BLUE, LineStyle::Plain, &|step| step.ready) },
            line("ready or starting", SKY, LineStyle::Plain, &|step| step.ready + starting(step.t_s)),
            line("desired", ORANGE, LineStyle::Backdrop, &|step| step.desired),
        ];
        let axis = Scale::Linear.axis(&lines, TICKS)?;
        let panel = Panel { label: "replicas".to_owned(), unit: "replicas".to_owned(), axis, lines };
        let name = format!("autoscaling-{}", format::slug(service));
        let title = format!("Autoscaling of {service}: demand against capacity");
        let calls = self.sample_size("service", service, "call");
        Some(self.over_time_of(calls, &name, &title, vec![panel], &notes)?.keyed(service.to_owned()))
    }
}
