//! Maps the workloads, Raft groups and checks of a scenario to the measures of an estimate.

use gameday_availability::{Estimate, Indicator, Measure, mean_rates, write_rate};
use gameday_engine::measure::objective::Objective;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, Expect, Scenario};
use models::component::ComponentId;
use models::consensus::ConsensusGroupId;
use models::requests::workload::WorkloadId;
use sim_core::harm::Harm;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::{SimDuration, metric};

use super::data_counters::DataCounter;
use crate::assessment::accepted_harm::{accepts_all, decides};
use crate::metrics::catalogue;
use crate::metrics::check_samples::Estimated;
use crate::metrics::check_samples::{CheckSample, Rule, metric_rule, slo_rule};

/// What to estimate for a scenario.
pub struct Targets {
    /// The period.
    pub over: SimDuration,
    /// The measures, each once.
    pub measures: Vec<Measure>,
    /// Each way in which a component can lose data.
    pub data_losses: Vec<DataLoss>,
    counters: Vec<DataCounter>,
    /// Each check, with its quantity if it can be estimated.
    checks: Vec<(Rule, Option<Quantity>)>,
    /// The mean rate of each workload, if any data or journeys can be lost.
    rates: Vec<f64>,
}

/// One kind of harm to the data of one component.
pub struct DataLoss {
    /// The name of the component.
    pub component: String,
    /// The kind of harm. `None` stands for a violation of a Raft store's consistency guarantees.
    pub harm: Option<Harm>,
    /// The index of the measure that counts it.
    pub measure: usize,
    /// The index of the measure that counts the part which neither `allow` nor a check accepts, if there is any.
    pub unaccepted: Option<usize>,
}

impl DataLoss {
    /// The measure of the unaccepted part, if that must be expected in the period and so fails the `estimate`.
    pub fn failing_measure(&self, estimate: &Estimate<'_>) -> Option<usize> {
        self.unaccepted.filter(|measure| estimate.frequency_of_loss(*measure).is_some_and(|found| found.is_likely))
    }
}

/// A metric whose value is `offset + factor × unavailability`.
#[derive(Clone)]
struct Quantity {
    indicators: Vec<Indicator>,
    offset: f64,
    factor: f64,
}

impl Targets {
    /// The targets of a valid scenario that has `estimate_over`.
    pub fn new(scenario: &Scenario, inputs: &Inputs) -> Targets {
        let layout = Layout::of(scenario);
        let known = catalogue(&layout, inputs, During::Whole);
        let over = scenario.estimate_over.expect("the caller has set the period");
        let has_journeys = scenario.workloads.values().any(|workload| workload.journey().is_some());
        let counters = DataCounter::all(scenario);
        let rates = if has_journeys || !counters.is_empty() { mean_rates(scenario, inputs) } else { Vec::new() };
        let mut targets =
            Targets { over, measures: Vec::new(), data_losses: Vec::new(), counters, checks: Vec::new(), rates };

        let mut checked = Vec::new();
        for expect in &scenario.expect {
            let metric = expect.metric.as_ref().and_then(|name| known.find(name).ok());
            checked.extend(metric.map(|metric| (expect, metric)));
            let (rule, quantity) = match &expect.slo {
                Some(name) => (slo_rule(expect, name), Quantity::of_requests(scenario, Some(name), &|_| expect.within)),
                None => (metric_rule(expect, metric), metric.and_then(|metric| targets.quantity(&layout, metric))),
            };
            let quantity = quantity.filter(|_| expect.during == During::Whole);
            if let Some(quantity) = &quantity {
                let limits = [rule.at_least, rule.above, rule.below].into_iter().flatten();
                let measure = targets.measure(quantity);
                measure.limits.extend(limits.map(|limit| (limit - quantity.offset) / quantity.factor + 0.0));
                measure.is_wanted = true;
            }
            targets.checks.push((rule, quantity));
        }

        let has_checks = !targets.measures.is_empty();
        for metric in known.metrics() {
            if let Some(quantity) = targets.quantity(&layout, metric) {
                targets.measure(&quantity).is_wanted |=
                    !has_checks && metric.name != metric::GOOD_SHARE && !quantity.is_loss();
            }
        }
        targets.add_data_losses(scenario, &checked);
        targets
    }

    /// `checked` has each check on a metric, with that metric.
    fn add_data_losses(&mut self, scenario: &Scenario, checked: &[(&Expect, &Metric)]) {
        let is_alike = |first: &DataCounter, second: &DataCounter| {
            first.component == second.component && first.harm == second.harm
        };
        for counters in self.counters.chunk_by(is_alike) {
            let DataCounter { component, harm, .. } = &counters[0];
            let checked = || checked.iter().filter(|(expect, _)| decides(expect, *harm)).map(|(_, metric)| *metric);
            let mut unaccepted = Vec::new();
            if !accepts_all(&scenario.allow, checked(), *harm, component) {
                let unchecked = counters.iter().filter(|counter| !checked().any(|metric| counter.is_part_of(metric)));
                unaccepted.extend(unchecked.map(|counter| counter.indicator));
            }

            let all = Vec::from_iter(counters.iter().map(|counter| counter.indicator));
            self.data_losses.push(DataLoss {
                component: component.clone(),
                harm: Some(*harm),
                measure: add_measure(&mut self.measures, &all),
                unaccepted: (!unaccepted.is_empty()).then(|| add_measure(&mut self.measures, &unaccepted)),
            });
        }

        for (id, (name, component)) in (0..).zip(&scenario.components) {
            if component.properties().checks_consistency == Some(true) {
                let measure = add_measure(&mut self.measures, &[Indicator::Guarantees(ComponentId(id))]);
                let component = name.clone();
                self.data_losses.push(DataLoss { component, harm: None, measure, unaccepted: Some(measure) });
            }
        }
    }

    /// The factor from the unavailability of a measure about data to the items that are lost in the period.
    pub fn data_factor(&self) -> f64 {
        write_rate(self.rates.iter().copied()) * self.over.as_secs_f64()
    }

    fn position(&self, quantity: &Quantity) -> Option<usize> {
        self.measures.iter().position(|measure| measure.indicators == quantity.indicators)
    }

    fn measure(&mut self, quantity: &Quantity) -> &mut Measure {
        let index = add_measure(&mut self.measures, &quantity.indicators);
        &mut self.measures[index]
    }

    fn estimated(&self, quantity: &Quantity, estimate: &Estimate<'_>) -> Estimated {
        let unavailability = estimate.unavailability(self.position(quantity).expect("each quantity has a measure"));
        Estimated { unavailability, offset: quantity.offset, factor: quantity.factor }
    }

    pub(super) fn samples(&self, estimate: &Estimate<'_>) -> Vec<CheckSample> {
        let samples = self.checks.iter().map(|(rule, quantity)| CheckSample {
            rule: rule.clone(),
            estimated: quantity.as_ref().map(|quantity| self.estimated(quantity, estimate)),
            ..CheckSample::default()
        });
        samples.collect()
    }

    /// For each check, the lost data that it counts in the `values` of a plain run.
    pub(super) fn lost_by_check(&self, values: &[MetricValue]) -> Vec<f64> {
        let lost = |quantity: &Quantity| {
            let counters = || self.counters.iter().filter(|counter| quantity.indicators.contains(&counter.indicator));
            let of_components = values.iter().filter(|value| value.metric.kind == "component");
            let counted = of_components.filter(|value| counters().any(|counter| counter.is_part_of(&value.metric)));
            counted.map(|value| value.value).sum()
        };
        self.checks.iter().map(|(_, quantity)| quantity.as_ref().map_or(0.0, lost)).collect()
    }

    /// Replaces each of the `values` that has an estimate.
    pub(super) fn replace_metrics(&self, layout: &Layout<'_>, estimate: &Estimate<'_>, values: &mut [MetricValue]) {
        for value in values {
            if let Some(quantity) = self.quantity(layout, &value.metric) {
                let estimated = self.estimated(&quantity, estimate);
                value.value = estimated.at(estimated.unavailability.value);
            } else if value.metric.name == metric::PERIOD_COST {
                value.value = estimate.cost();
            }
        }
    }

    /// The index of the measure behind a metric, and the factor from its unavailability to the metric.
    pub fn measure_of(&self, layout: &Layout<'_>, metric: &Metric) -> Option<(usize, f64)> {
        let quantity = self.quantity(layout, metric)?;
        Some((self.position(&quantity)?, quantity.factor))
    }

    fn quantity(&self, layout: &Layout<'_>, metric: &Metric) -> Option<Quantity> {
        Quantity::of(layout, metric, self.over)
            .or_else(|| self.lost_data(metric))
            .or_else(|| self.lost_journeys(layout, metric))
    }

    fn lost_data(&self, metric: &Metric) -> Option<Quantity> {
        let counters = self.counters.iter().filter(|counter| counter.is_part_of(metric));
        let indicators = Vec::from_iter(counters.map(|counter| counter.indicator));
        (!indicators.is_empty()).then(|| Quantity { indicators, offset: 0.0, factor: self.data_factor() })
    }

    fn lost_journeys(&self, layout: &Layout<'_>, metric: &Metric) -> Option<Quantity> {
        let (index, _, workload) =
            layout.scenario.workloads.get_full(&metric.subject).filter(|_| metric.kind == "workload")?;
        let visit = workload.journey().filter(|_| self.rates[index] > 0.0)?;
        let id = WorkloadId(index as u16);
        let started = self.rates[index] * self.over.as_secs_f64();

        let (indicator, factor) = match metric.name.as_str() {
            metric::journey::LOST_SHARE => (Indicator::Journeys(id), 100.0),
            metric::journey::LOST => (Indicator::Journeys(id), started),
            metric::journey::VALUE_LOST => (Indicator::Orders(id), started * visit.value.unwrap_or(1.0)),
            _ => return None,
        };
        (factor > 0.0).then(|| Quantity { indicators: vec![indicator], offset: 0.0, factor })
    }
}

/// Returns the index of the measure that has these `indicators`, which is added if it is new.
fn add_measure(measures: &mut Vec<Measure>, indicators: &[Indicator]) -> usize {
    measures.iter().position(|measure| measure.indicators == indicators).unwrap_or_else(|| {
        measures.push(Measure { indicators: indicators.to_vec(), limits: Vec::new(), is_wanted: false });
        measures.len() - 1
    })
}

impl Quantity {
    fn is_loss(&self) -> bool {
        !matches!(self.indicators[0], Indicator::Requests(..) | Indicator::Leader(_))
    }

    fn of(layout: &Layout<'_>, metric: &Metric, over: SimDuration) -> Option<Quantity> {
        let scenario = layout.scenario;
        let workload = (metric.kind == "workload").then_some(&metric.subject);
        let leaderless =
            |group| Quantity { indicators: vec![Indicator::Leader(group)], offset: 0.0, factor: over.as_secs_f64() };

        match (metric.kind.as_str(), metric.name.as_str()) {
            ("run" | "workload", metric::OK_SHARE) => Quantity::of_requests(scenario, workload, &|_| None),
            ("run" | "workload", metric::ERROR_RATE) => {
                Some(Quantity { offset: 0.0, factor: 100.0, ..Quantity::of_requests(scenario, workload, &|_| None)? })
            }
            ("run" | "workload", metric::GOOD_SHARE) => {
                let objectives = Objective::of_workloads(scenario);
                Quantity::of_requests(scenario, workload, &|index| Some(objectives[index].threshold))
            }
            ("component", metric::LEADERLESS) => {
                scenario.components[&metric.subject].group()?;
                Some(leaderless(ConsensusGroupId::Component(layout.component(&metric.subject))))
            }
            ("cluster", metric::LEADERLESS) if layout.control_planes().len() == 1 => {
                Some(leaderless(layout.control_planes()[0]))
            }
            _ => None,
        }
    }

    /// The percentage of good requests of one workload, or of all. `threshold` gets the index of a workload.
    fn of_requests(
        scenario: &Scenario,
        only: Option<&String>,
        threshold: &dyn Fn(usize) -> Option<SimDuration>,
    ) -> Option<Quantity> {
        let mut indicators = Vec::new();
        for (index, (name, workload)) in scenario.workloads.iter().enumerate() {
            if only.is_none_or(|wanted| wanted == name) && workload.clients.is_none() {
                indicators.push(Indicator::Requests(WorkloadId(index as u16), threshold(index)));
            }
        }
        (!indicators.is_empty()).then_some(Quantity { indicators, offset: 100.0, factor: -100.0 })
    }
}
