//! Gathers what the output of `availability` shows, and a replay for each cause that it names.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use gameday_analysis::assessment::Assessment;
use gameday_analysis::availability::{Estimation, cause_name, name_of};
use gameday_availability::{Estimate, Indicator, Replay, Stratum, Unavailability};
use gameday_loader::layout::Layout;
use reports::availability::{Availability, Cause, Cost, FaultRate, Loss, Origin, Slo, Subject, YEAR_S};
use sim_core::metric_value::MetricValue;
use sim_core::order::Order;
use sim_core::{SimDuration, metric};

/// At most this many causes are listed, each with at least this part of the downtime.
const CAUSES_MAX: usize = 10;
const SHARE_MIN: f64 = 0.002;
const MONTH: SimDuration = SimDuration::from_secs(30 * 86_400);

/// What a replay shows: the calm time of a measure, or the episodes of a stratum.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Calm(usize),
    Episodes(Stratum),
}

/// The file name, the cause and the scenario of each replay, if one was found.
pub type Replays = BTreeMap<Source, Option<(String, String, Replay)>>;

pub struct Summariser<'a> {
    pub estimation: Estimation<'a>,
    pub estimate: &'a Estimate<'a>,
    pub stop: &'a AtomicBool,
    pub replays: Replays,
    pub is_stopped: bool,
}

impl Summariser<'_> {
    pub fn summarise(mut self, assessment: &Assessment) -> (Availability, Replays) {
        let Estimation { scenario, targets, .. } = self.estimation;
        let estimate = self.estimate;
        let notes = estimate.omissions().into_iter().filter(|omission| omission.remedy.is_none());
        let mut result = Availability {
            scenario: scenario.name.clone(),
            seed: scenario.seed,
            over_s: targets.over.as_secs_f64(),
            verdict: assessment.verdict(),
            unrecovered: BTreeMap::new(),
            workloads: BTreeMap::new(),
            all_requests: None,
            raft_groups: BTreeMap::new(),
            cost: Cost::of(estimate.cost(), scenario.has_prices(), !scenario.nodes.is_empty()),
            losses: self.losses(),
            rates: Vec::new(),
            checks: assessment.check_results(),
            conditions: assessment.conditions().to_vec(),
            not_covered: notes.map(|omission| omission.message).collect(),
            guesses: 0,
            frequent_faults: estimate.frequent_faults().into_iter().map(str::to_owned).collect(),
            episodes: estimate.episodes(),
            calm_s: estimate.calm_seconds(),
            events: estimate.events(),
            stopped_early: false,
        };

        for unrecovered in estimate.unrecovered().iter().take(CAUSES_MAX) {
            let name = cause_name(estimate, &unrecovered.faults);
            let worst = (0..targets.measures.len())
                .max_by(|first, second| unrecovered.lasting[*first].total_cmp(&unrecovered.lasting[*second]));
            result.unrecovered.insert(
                name.clone(),
                unrecovered.stratum.as_ref().and_then(|stratum| self.replay(Some(stratum), worst?, &name)),
            );
        }
        self.add_subjects(&mut result);
        result.rates = self.rates(result.subjects().first().map(|subject| subject.measure));
        result.stopped_early = self.is_stopped || estimate.is_partial;
        (result, self.replays)
    }

    /// Describes each workload by the SLO that uses most of its budget, or else by its successful requests.
    fn add_subjects(&mut self, result: &mut Availability) {
        let Estimation { scenario, targets, .. } = self.estimation;
        let used = |index| {
            self.limit(index).map_or(-1.0, |limit| self.estimate.unavailability(index).value / limit.max(1e-15))
        };
        let mut measures = Vec::from_iter((0..targets.measures.len()).map(|index| (index, used(index))));
        measures.order_by(|first, second| second.1.total_cmp(&first.1));

        let has_chances = result.has_chances();
        for (index, _) in measures {
            let is_checked = self.limit(index).is_some();
            match targets.measures[index].indicators[..] {
                [Indicator::Requests(id, within)] if is_checked || within.is_none() => {
                    let name = &scenario.workloads.keys()[usize::from(id.0)];
                    result
                        .workloads
                        .entry(name.clone())
                        .or_insert_with(|| self.subject(index, name, within, has_chances));
                }
                [Indicator::Leader(group)] => {
                    let (name, _) = Layout::of(scenario).consensus_group(group);
                    result
                        .raft_groups
                        .insert(name.clone(), self.subject(index, &format!("a leader of {name}"), None, has_chances));
                }
                [Indicator::Requests(..), ..] if is_checked => {
                    _ = result
                        .all_requests
                        .get_or_insert_with(|| self.subject(index, "all requests", None, has_chances))
                }
                _ => {}
            }
        }
    }

    fn losses(&mut self) -> Vec<Loss> {
        let Estimation { scenario, targets, .. } = self.estimation;
        let layout = Layout::of(scenario);
        let mut losses = Vec::new();
        for (name, workload) in &scenario.workloads {
            let metric = MetricValue::new("workload", name, metric::journey::VALUE_LOST, "", 0.0).metric;
            let Some((measure, factor)) = targets.measure_of(&layout, &metric) else { continue };
            let value = workload.journey().and_then(|visit| visit.value);
            losses.push(self.loss(name, "orders", measure, factor / value.unwrap_or(1.0)));
            losses.extend(value.map(|_| self.loss(name, "value", measure, factor)));
        }

        for data_loss in &targets.data_losses {
            let Some(harm) = data_loss.harm else { continue };
            let replay = data_loss.failing_measure(self.estimate).and_then(|measure| self.replay_of_loss(measure));
            let loss = self.loss(&data_loss.component, harm.unit(), data_loss.measure, targets.data_factor());
            losses.push(Loss { harm: Some(harm), replay, ..loss });
        }
        losses
    }

    /// The amount of a `measure` in the period. `factor` turns its unavailability into that.
    fn loss(&self, subject: &str, what: &str, measure: usize, factor: f64) -> Loss {
        let Unavailability { value, low, high, .. } = match self.limit(measure) {
            Some(_) => self.estimate.unavailability(measure),
            None => self.estimate.observed(measure),
        };
        Loss {
            subject: subject.to_owned(),
            what: what.to_owned(),
            amount: value * factor,
            interval: [low * factor, high * factor],
            harm: None,
            replay: None,
        }
    }

    /// The name of the file that replays the largest cause of a `measure` about data.
    fn replay_of_loss(&mut self, measure: usize) -> Option<String> {
        let causes = self.estimate.causes(measure);
        let cause = causes.iter().find(|cause| cause.faults.is_empty() || cause.stratum.is_some())?;
        self.replay(cause.stratum.as_ref(), measure, &name_of(self.estimate, cause))
    }

    /// The assumed rates, with the part of the downtime of a `measure` in which each fault takes part. Largest first.
    fn rates(&self, measure: Option<usize>) -> Vec<FaultRate> {
        let causes = measure.map(|measure| self.estimate.causes(measure)).unwrap_or_default();
        let total: f64 = causes.iter().map(|cause| cause.unavailability).sum();

        let mut rates = Vec::new();
        for (index, (rate, lasts_s)) in self.estimate.fault_rates().into_iter().enumerate() {
            let mut weight = 0.0;
            for cause in &causes {
                let part = match cause.among.len() {
                    0 => f64::from(cause.faults.contains(&index)),
                    count => {
                        f64::from(cause.among.contains(&index)) * (cause.faults.len() as f64 / count as f64).min(1.0)
                    }
                };
                weight += part * cause.unavailability / total;
            }
            rates.push(FaultRate {
                fault: self.estimate.fault_name(index).to_owned(),
                per_year: rate * YEAR_S,
                lasts_s,
                weight,
            });
        }
        rates.order_by(|first, second| second.weight.total_cmp(&first.weight));
        rates
    }

    fn limit(&self, measure: usize) -> Option<f64> {
        self.estimation.targets.measures[measure].limits.iter().copied().reduce(f64::min)
    }

    fn subject(&mut self, measure: usize, name: &str, within: Option<SimDuration>, has_chances: bool) -> Subject {
        let estimate = self.estimate;
        let total = estimate.observed(measure);
        let calm = estimate.calm(measure);
        let slo = self.limit(measure).map(|limit| Slo {
            target: 1.0 - limit,
            error_budget_min: limit * self.estimation.targets.over.as_secs_f64() / 60.0,
            error_budget_used: total.value / limit.max(1e-15),
            chance_in_month: has_chances.then(|| estimate.chance_within(measure, limit, MONTH)),
            chance_in_year: has_chances
                .then(|| estimate.chance_within(measure, limit, SimDuration::from_secs_f64(YEAR_S))),
        });

        Subject {
            measure,
            title: within.map_or(name.to_owned(), |threshold| format!("{name} within {threshold}")),
            availability: 1.0 - total.value,
            interval: [1.0 - total.high, 1.0 - total.low],
            within_s: within.map(SimDuration::as_secs_f64),
            downtime_min: total.value * self.estimation.targets.over.as_secs_f64() / 60.0,
            slo,
            calm: calm.value.min(total.value),
            calm_bound: calm.high.min(estimate.unavailability(measure).high),
            causes: self.causes(measure),
        }
    }

    fn causes(&mut self, measure: usize) -> Vec<Cause> {
        let estimate = self.estimate;
        let over_s = self.estimation.targets.over.as_secs_f64();
        let unavailability = estimate.observed(measure).value;
        let all = estimate.causes(measure);
        let total: f64 = all.iter().map(|cause| cause.unavailability).sum();

        let mut causes = Vec::new();
        for cause in all.into_iter().take(CAUSES_MAX).filter(|cause| cause.unavailability >= SHARE_MIN * total) {
            let name = name_of(estimate, &cause);
            let is_calm = cause.faults.is_empty();
            let replay = (is_calm || cause.stratum.is_some())
                .then(|| self.replay(cause.stratum.as_ref(), measure, &name))
                .flatten();
            let faults = if cause.among.is_empty() { &cause.faults } else { &cause.among };
            let share = cause.unavailability / total;

            causes.push(Cause {
                availability_without: 1.0 - unavailability * (1.0 - share),
                origin: is_calm.then(|| self.origin_of_calm(measure)).flatten(),
                faults: faults.iter().map(|index| estimate.fault_name(*index).to_owned()).collect(),
                share,
                downtime_min: share * unavailability * over_s / 60.0,
                occurrences: (cause.rate > 0.0).then_some(cause.rate * over_s),
                victims: cause.victims,
                replay,
                name,
            });
        }
        causes
    }

    fn origin_of_calm(&self, measure: usize) -> Option<Origin> {
        let (.., replay) = self.replays.get(&Source::Calm(measure))?.as_ref()?;
        let (cause, at) = self.estimation.first_cause(replay, measure, self.stop)?;
        Some(Origin { cause, at })
    }

    /// The name of the file that replays `stratum`, or else calm time.
    fn replay(&mut self, stratum: Option<&Stratum>, measure: usize, cause: &str) -> Option<String> {
        let key = stratum.cloned().map_or(Source::Calm(measure), Source::Episodes);
        if !self.replays.contains_key(&key) {
            let replay = match stratum {
                Some(stratum) => self.estimate.replay(stratum, measure, self.stop),
                None => self.estimate.replay_of_calm(measure, self.stop),
            };
            self.is_stopped |= replay.is_err();

            let file = format!("replay-{}.ron", self.replays.values().flatten().count() + 1);
            self.replays.insert(key.clone(), replay.ok().flatten().map(|replay| (file, cause.to_owned(), replay)));
        }
        self.replays[&key].as_ref().map(|(file, ..)| file.clone())
    }
}
