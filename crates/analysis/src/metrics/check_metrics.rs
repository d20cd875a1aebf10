//! The metrics that a check can name, for the whole run or for a time window.

use gameday_engine::measure::subject::Subject;
use gameday_engine::measure::windows::Covered;
use gameday_engine::measure::{Measure, Readings, ServiceMeter, Tally};
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, Scenario, Service};
use sim_core::metric_value::{Metric, MetricValue};

use super::derived_values::Totals;
use super::{Catalogue, Replication, alerts, derived_values, load, stream};

/// Returns the request outcomes of `subject` in the period `during`, split into batches for the batch-means confidence
/// interval. For a time window, batches exist only for the subjects that the window's checks name.
pub(super) fn tallies(measure: &Measure, subject: Subject, during: During) -> &[Tally] {
    match during {
        During::Whole => &subject.meter(measure).sections,
        _ => measure.windows.requests(during, subject).map_or(&[], |requests| &requests.tallies),
    }
}

/// Returns all metrics if `during` is the whole run. For a time window, returns only the request and load metrics of
/// `subjects`.
fn window_metrics(
    layout: &Layout<'_>,
    (replication, totals): (&Replication, &Totals),
    during: During,
    subjects: &[Subject],
) -> Vec<MetricValue> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let Some(covered) = measure.windows.covered(during) else { return super::metrics(layout, replication) };
    let mut list = Vec::new();
    for &subject in subjects {
        let (kind, name) = subject.label(scenario);
        let sections = tallies(measure, subject, during);
        list.extend(stream(kind, name, (sections, &Tally::total(sections)), covered.span, totals.predicts));
        if let Subject::Service(index) = subject {
            list.extend(gauges(name, &scenario.services[index], &measure.services[index], covered));
        }
    }
    list
}

fn gauges(name: &str, service: &Service, meter: &ServiceMeter, covered: &Covered) -> Vec<MetricValue> {
    let gauges = meter.gauges.each_ref().map(|readings| readings.of_steps(&covered.ends));
    let mean = |readings: &Readings| super::mean(readings.steps.iter().map(|(_, mean)| *mean));
    load(name, &gauges, service, &mean)
}

/// Every metric that a scenario reports for the whole run or for a window.
///
/// The list comes from an empty replication, because every replication has the same metrics in the same order.
pub fn known(layout: &Layout<'_>, during: During) -> Vec<Metric> {
    let empty = empty_replication(layout);
    let metrics =
        window_metrics(layout, (&empty, &Totals::new(layout, &empty)), during, &Subject::all(layout.scenario));
    metrics.into_iter().map(|value| value.metric).collect()
}

/// Every metric that a check or a study can name: the [`known`] ones, those of alerts, derived metrics and aliases.
pub fn catalogue(layout: &Layout<'_>, inputs: &Inputs, during: During) -> Catalogue {
    let empty = empty_replication(layout);
    let mut metrics = nameable(layout, (&empty, &Totals::new(layout, &empty)), during, &Subject::all(layout.scenario));
    if during == During::Whole {
        metrics.extend(alerts::unmeasured(inputs.watch.iter().flat_map(|watch| watch.names()).collect()));
    }
    catalogue_of(layout.scenario, &metrics)
}

pub(super) fn catalogue_of(scenario: &Scenario, values: &[MetricValue]) -> Catalogue {
    Catalogue::new(values.iter().map(|value| value.metric.clone()).collect(), !scenario.nodes.is_empty())
}

/// The reported metrics of a window, followed by the derived ones.
pub(super) fn nameable(
    layout: &Layout<'_>,
    replication: (&Replication, &Totals),
    during: During,
    subjects: &[Subject],
) -> Vec<MetricValue> {
    let mut list = window_metrics(layout, replication, during, subjects);
    list.extend(derived_values::metrics(layout, replication, during, subjects));
    list
}

fn empty_replication(layout: &Layout<'_>) -> Replication {
    Replication {
        measure: Measure::new(layout),
        end: sim_core::Time::ZERO,
        replicas: Vec::new(),
        node_hours: Vec::new(),
        on_demand_hours: Vec::new(),
        warm: Default::default(),
        unplaced: Vec::new(),
        alerts: None,
        telemetry: Default::default(),
        work: 0,
        incidents: Default::default(),
    }
}
