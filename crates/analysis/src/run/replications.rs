//! Runs a growing number of replications in parallel, and combines them in order.
//!
//! A stated replication keeps its [`Contribution`] to the metrics, and any other only its [`Evidence`]. At most two
//! keep all their measurements: the first, and the one whose incidents the results list.

use std::cmp::Reverse;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::world::World;
use rayon::iter::{IndexedParallelIterator, IntoParallelIterator, ParallelIterator};
use sim_core::digest::Digest;
use sim_core::harm::Harm;
use sim_core::metric_value::MetricValue;
use sim_core::results::{DegradedPeriod, Results};
use sim_core::root_cause::CheckCause;
use sim_core::sample::Sample;
use sim_core::{Seed, SimDuration, Time};

use super::{INTERRUPTED, Run, add_assessment, failed_checks};
use crate::assessment::{self, Assessment, Evidence};
use crate::cell::Cell;
use crate::diagnosis::diagnose;
use crate::metrics::combined::{self, Contribution};
use crate::metrics::{self, pod_states::PodHistory};
use crate::progress::{Progress, increments};
use crate::record::{self, RangeRuns, RunRecord};
use crate::simulation::{Finished, Setup, simulate};

const UNPOISONED: &str = "no thread panics while it holds the lock";

/// Receives the record of each stated replication with its index, as soon as it is complete.
pub(crate) type Keep<'a> = &'a (dyn Fn(u32, RunRecord) + Sync);

/// A scenario to run, and how.
#[derive(Clone, Copy)]
pub(crate) struct Task<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) inputs: &'a Inputs,
    /// Changes the world of each replication before it starts.
    pub(crate) prepare: &'a (dyn Fn(&mut World) + Sync),
    pub(crate) progress: &'a dyn Progress,
    pub(crate) stop: &'a AtomicBool,
}

/// A replication with all its measurements.
struct Whole {
    index: u32,
    finished: Finished,
    metrics: Vec<MetricValue>,
}

/// What the results need of a stated replication.
struct Stated {
    contribution: Contribution,
    digest: u64,
    events: u64,
    requests: u64,
    has_incident: bool,
}

/// What is left of a replication once it has ended.
#[derive(Default)]
struct Ended {
    /// `None` if it did not reach its end.
    evidence: Option<Arc<Evidence>>,
    stated: Option<Stated>,
    /// Whether it, or one of its runs across the unknowns, was cut short.
    is_interrupted: bool,
    overload: Option<String>,
    events: u64,
}

/// The replications of one scenario so far.
pub(crate) struct Replications<'a> {
    task: Task<'a>,
    layout: Layout<'a>,
    /// The number that have been started.
    count: u32,
    evidence: Vec<Arc<Evidence>>,
    stated: Vec<Stated>,
    /// The first complete replication, or else the partial first one.
    first: Mutex<Option<Arc<Whole>>>,
    /// Of the stated replications with an incident, the first with the most kinds of permanent harm, such as data loss.
    worst: Mutex<Option<Arc<Whole>>>,
    is_interrupted: bool,
    overload: Option<String>,
    /// The events of all replications.
    pub(crate) events: u64,
}

impl<'a> Replications<'a> {
    pub(crate) fn new(task: Task<'a>) -> Replications<'a> {
        Replications {
            task,
            layout: Layout::of(task.scenario),
            count: 0,
            evidence: Vec::new(),
            stated: Vec::new(),
            first: Mutex::default(),
            worst: Mutex::default(),
            is_interrupted: false,
            overload: None,
            events: 0,
        }
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.is_interrupted
    }

    /// Runs replications until there are `count`. The metrics of the results include them.
    pub(crate) fn add_stated(&mut self, count: u32, keep: Keep<'_>) {
        self.add(count, Some(keep));
    }

    /// Runs replications until there are `count`. They serve only the verdict.
    pub(crate) fn add_for_verdict(&mut self, count: u32) {
        self.add(count, None);
    }

    fn add(&mut self, count: u32, keep: Option<Keep<'_>>) {
        let indices = self.count..count;
        let has_idle_thread = indices.len() < rayon::current_num_threads();
        let all: Vec<Ended> =
            indices.into_par_iter().with_max_len(1).map(|index| self.replicate(index, keep, has_idle_thread)).collect();

        self.count = count;
        for ended in all {
            self.evidence.extend(ended.evidence);
            self.stated.extend(ended.stated);
            self.is_interrupted |= ended.is_interrupted;
            self.overload = self.overload.take().or(ended.overload);
            self.events += ended.events;
        }
    }

    fn replicate(&self, index: u32, keep: Option<Keep<'_>>, has_idle_thread: bool) -> Ended {
        let Task { scenario, inputs, prepare, progress, stop } = self.task;
        // The first replication starts even after a stop request, so that there is something to report.
        if index > 0 && stop.load(Ordering::Relaxed) {
            return Ended { is_interrupted: true, ..Ended::default() };
        }

        // The part of a replication's progress that is its run with the estimates of the unknowns.
        let part = if inputs.open_unknowns(scenario).is_empty() { 1.0 } else { 0.5 };
        let ranges = RangeRuns { scenario, inputs, index, prepare, stop };
        let report = increments(progress);
        let estimate = || self.simulate(index, index == 0, &|share, events| report(part * share, events));
        let (finished, worst) = match has_idle_thread && part < 1.0 {
            true => rayon::join(estimate, || ranges.at_worst()),
            false => (estimate(), None),
        };

        let events = finished.events;
        // Beyond the stated replications, one that exceeds the size limit only leaves the verdict inconclusive.
        if !finished.is_complete && (keep.is_some() || finished.overload.is_none()) {
            let overload = finished.overload.clone();
            if index == 0 {
                self.keep_if_first(&Arc::new(self.measure(index, finished)));
            }
            return Ended { is_interrupted: true, overload, events, ..Ended::default() };
        }

        let (metrics, mut estimate) = record::measure(&self.layout, inputs, &finished);
        let mut cell = None;
        let mut stated = None;
        if keep.is_some() {
            estimate.add_diagnosis(&self.layout, &finished.replication);
            cell = Some(Cell::new(metrics.clone(), &finished, index));
            stated = Some(self.state(Arc::new(Whole { index, finished, metrics })));
        } else {
            drop(finished);
        }

        let furthest = Mutex::new(0.0_f64);
        let advanced = |share: f64, _| {
            let mut furthest = furthest.lock().expect(UNPOISONED);
            *furthest = furthest.max(share);
            report(part + (1.0 - part) * *furthest, events);
        };
        let Some(evidence) = ranges.add_to(estimate.clone(), &advanced, has_idle_thread, worst.as_ref()) else {
            return Ended { evidence: Some(Arc::new(estimate)), stated, is_interrupted: true, overload: None, events };
        };

        if let Some((keep, cell)) = keep.zip(cell) {
            keep(index, RunRecord { cell, evidence: Some(Arc::clone(&evidence)) });
        }
        Ended { evidence: Some(evidence), stated, is_interrupted: false, overload: None, events }
    }

    /// Simulates the replication `index`. With `is_charted`, it also samples the states of its pods.
    fn simulate(&self, index: u32, is_charted: bool, advanced: &dyn Fn(f64, u64)) -> Finished {
        let scenario = self.task.scenario;
        let setup = self.setup(scenario, index);
        let pods = (is_charted && scenario.has_cluster()).then(PodHistory::default);
        let end = Time::ZERO + scenario.duration;
        setup.controlled(simulate(setup, (end, None), (setup.prior_control(), pods), (), advanced))
    }

    fn setup<'b>(&'b self, scenario: &'b Scenario, index: u32) -> Setup<'b> {
        let Task { inputs, prepare, stop, .. } = self.task;
        Setup { scenario, inputs, seed: Seed::new(scenario.seed).replication(index), prepare, stop }
    }

    fn measure(&self, index: u32, finished: Finished) -> Whole {
        Whole { index, metrics: metrics::metrics(&self.layout, &finished.replication), finished }
    }

    fn incidents<'b>(&self, whole: &'b Whole) -> &'b [DegradedPeriod] {
        crate::incidents::detect_incidents(&self.layout, &whole.finished.replication)
    }

    /// Reduces a stated replication, and keeps all of it if the results need that.
    fn state(&self, whole: Arc<Whole>) -> Stated {
        let rank = |whole: &Whole| {
            let has = |harm: &&Harm| self.incidents(whole).iter().any(|incident| incident.harm() == **harm);
            (Reverse(Harm::ALL.iter().filter(|harm| harm.is_permanent()).filter(has).count()), whole.index)
        };

        let stated = self.reduce(&whole);
        self.keep_if_first(&whole);
        let mut worst = self.worst.lock().expect(UNPOISONED);
        if stated.has_incident && worst.as_ref().is_none_or(|worst| rank(&whole) < rank(worst)) {
            *worst = Some(whole);
        }
        stated
    }

    fn reduce(&self, whole: &Whole) -> Stated {
        let Finished { ref replication, digest, events, requests, .. } = whole.finished;
        let contribution = Contribution::new(&self.layout, (whole.index, replication), &whole.metrics);
        Stated { contribution, digest, events, requests, has_incident: !self.incidents(whole).is_empty() }
    }

    fn keep_if_first(&self, whole: &Arc<Whole>) {
        let rank = |whole: &Whole| (!whole.finished.is_complete, whole.index);
        let mut first = self.first.lock().expect(UNPOISONED);
        if first.as_ref().is_none_or(|first| rank(whole) < rank(first)) {
            *first = Some(Arc::clone(whole));
        }
    }

    fn first(&self) -> Arc<Whole> {
        self.first.lock().expect(UNPOISONED).clone().expect("the first replication always starts")
    }

    fn worst(&self) -> Option<Arc<Whole>> {
        self.worst.lock().expect(UNPOISONED).clone()
    }

    fn all_evidence(&self) -> Vec<&Evidence> {
        self.evidence.iter().map(Arc::as_ref).collect()
    }

    /// Assesses the replications that are complete.
    pub(crate) fn assess(&self) -> Assessment {
        if !self.evidence.is_empty() {
            return assessment::assess(&self.all_evidence());
        }

        // The end of a partial replication says nothing about recovery, so only its checks are assessed.
        let partial = self.first();
        let mut evidence =
            Evidence::new(&self.layout, self.task.inputs, &partial.finished.replication, &partial.metrics);
        evidence.incomplete = Some(INTERRUPTED.0.to_owned());
        assessment::assess(&[&evidence])
    }

    /// The results of the stated replications, with the verdict of `assessment`. They have no cells.
    pub(crate) fn run(&self, assessment: &Assessment) -> Run {
        let first = self.first();
        let results = if self.stated.is_empty() {
            self.results(&[self.reduce(&first)], &first, Some(&first), assessment)
        } else {
            self.results(&self.stated, &first, self.worst().as_deref(), assessment)
        };
        Run { results, cells: Vec::new(), interrupted: self.is_interrupted, overload: self.overload.clone() }
    }

    /// The results to show beside the verdict of `assessment`, given those of the `stated` replications.
    ///
    /// Their incidents, series and logs are those of one replication: one that shows why the verdict is not a pass,
    /// or else one with an incident, if a stated one or over a tenth of all have any. If it is not a stated one, their
    /// metrics are its own too.
    pub(crate) fn explanation(&self, stated: &Results, assessment: &Assessment) -> Results {
        let first = self.first();
        let listed = self.worst().map_or(first.index, |worst| worst.index);
        let troubled = Vec::from_iter((0..).zip(&self.evidence).filter(|(_, evidence)| !evidence.incidents.is_empty()));
        let is_common = self.worst().is_none() && 10 * troubled.len() > self.evidence.len();
        let wanted = assessment.example().unwrap_or(if is_common { troubled[0].0 } else { listed });

        let replayed = (wanted != first.index && !self.is_interrupted).then(|| self.simulate(wanted, true, &|_, _| {}));
        let replayed = replayed.filter(|finished| finished.is_complete).map(|finished| self.measure(wanted, finished));
        let described = replayed.as_ref().unwrap_or(&first);
        let mut results = if described.index == listed && replayed.is_none() {
            stated.clone()
        } else if (described.index as usize) < self.stated.len() {
            self.results(&self.stated, described, Some(described), assessment)
        } else {
            self.results(&[self.reduce(described)], described, Some(described), assessment)
        };

        let measured = (&described.finished.replication, &described.metrics[..]);
        let causes = failed_checks::unexplained(&self.layout, measured, assessment, &results.troubles);
        results.check_causes = causes.into_iter().map(|(check, why)| CheckCause { check, why }).collect();
        results.qualifications.caveats.extend(metrics::assumed_fencing::notes(&self.layout, measured.0));

        results.digest = stated.digest;
        results.troubled = troubled.len() as u32;
        results.sample = Some(Sample {
            replications: assessment.replications(),
            described: described.index,
            is_final: assessment.is_final(),
        });
        results
    }

    /// Combines `stated` replications into results, with the series and logs of `charted` and the incidents of
    /// `listed`. The incidents that made a check fail come first.
    fn results(&self, stated: &[Stated], charted: &Whole, listed: Option<&Whole>, assessment: &Assessment) -> Results {
        let scenario = self.task.scenario;
        let layout = &self.layout;
        let replication = &charted.finished.replication;
        let contributions: Vec<&Contribution> = stated.iter().map(|stated| &stated.contribution).collect();
        let (figures, distributions) = combined::metrics(&charted.metrics, &contributions);

        let replay = |scenario: &Scenario, index| {
            let finished = (!self.is_interrupted).then(|| self.setup(scenario, index).replicate((), &|_, _| {}))?;
            finished.is_complete.then_some(finished.replication)
        };
        let diagnosed = listed.filter(|whole| !self.incidents(whole).is_empty()).map(|whole| {
            let mut incidents = self.incidents(whole).to_vec();
            failed_checks::put_first(scenario, assessment, &mut incidents);
            diagnose(layout, (whole.index, &whole.finished.replication), incidents, &replay)
        });
        let (attributions, troubles) = diagnosed.unwrap_or_default();

        let mut results = Results {
            scenario: scenario.name.clone(),
            description: scenario.description.clone(),
            seed: scenario.seed,
            replications: stated.len() as u32,
            digest: Digest::combine(stated.iter().map(|stated| stated.digest)),
            events: stated.iter().map(|stated| stated.events).sum(),
            requests: stated.iter().map(|stated| stated.requests).sum(),
            simulated_seconds: replication.end.as_secs_f64(),
            warm_up_seconds: scenario.warm_up.as_secs_f64(),
            figures,
            series: metrics::series(layout, replication).into_iter().chain(combined::series(&contributions)).collect(),
            distributions,
            logs: metrics::logs(layout, replication),
            limit_s: scenario.limit_of_all().map_or(f64::NAN, SimDuration::as_secs_f64),
            troubled: stated.iter().filter(|stated| stated.has_incident).count() as u32,
            troubles,
            ..Results::default()
        };

        if let Some(pods) = &charted.finished.pods {
            results.logs.pod_states = pods.samples(layout, |node| replication.measure.cluster.node_name(node));
        }
        results.set_triggers(&attributions);
        add_assessment(&mut results, assessment, self.is_interrupted);
        if !self.is_interrupted {
            results.ranges = assessment::metric_ranges(&self.all_evidence()[..self.stated.len()]);
        }
        results
    }
}
