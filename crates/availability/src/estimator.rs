//! Runs the rounds of an estimate, and answers questions about its result.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use rayon::prelude::*;
use sim_core::SimDuration;
use sim_core::order::Order as _;
use sim_core::stats::{Interval, mean};

use crate::batch::{self, Batch, Order};
use crate::causes::{self, Cause, Unrecovered};
use crate::data_loss::{self, Frequency};
use crate::episode::CALM_NOISE;
use crate::ledger::{Ledger, Scope, Unavailability};
use crate::omissions::{self, Omission};
use crate::replay::{self, Replay};
use crate::strata::{Behaviour, Stratum};
use crate::system::{Question, System};
use crate::timeline::{Context, Halt};
use crate::{allocation, drift, period_risk, settling, unsampled, whole_period};

/// The batches of the first round, which shows how long the system takes to recover from each fault.
const PILOT_BATCHES: usize = 4;
/// The backlog grows in calm time if it gains this much in a batch, at this level of confidence.
const GROWTH_MIN: f64 = 2.0;
const GROWTH_CONFIDENCE: f64 = 0.999;
/// The chance of meeting an SLO is the mean of this many consecutive periods.
const WINDOWS: u64 = 12;
const DAY: SimDuration = crate::minutes(24 * 60);
/// A plain run contradicts an estimate if even this fraction of its downtime has less than this chance.
const CONTRADICTING_PART: f64 = 0.67;
const CONTRADICTING_CHANCE: f64 = 0.001;

/// Shows the progress of an estimate, and keeps its batches so that it can resume. Several threads call it.
pub trait Session: Sync {
    /// Announces a round with this number of batches.
    fn planned(&self, _batches: usize) {}

    /// The text that was [saved](Session::completed) for a batch of the same question.
    fn load(&self, _batch: u32) -> Option<String> {
        None
    }

    /// Reports that a batch is complete, and how many `events` it took. `text` serialises it.
    fn completed(&self, _batch: u32, _events: u64, _text: &dyn Fn() -> String) {}
}

/// Shows and keeps nothing.
impl Session for () {}

/// The result of [`estimate`]. A measure is an index into those of the question.
pub struct Estimate<'a> {
    system: System<'a>,
    ledger: Ledger,
    /// The first round, in which even frequent faults have episodes.
    pilot: Ledger,
    /// The downtime of each measure in a plain run of the whole period, if there was one.
    plain: Option<Vec<f64>>,
    /// Whether the estimate was stopped. It then rests on the rounds that were complete.
    pub is_partial: bool,
}

/// Estimates the measures of `question` on rayon's current threads.
///
/// # Errors
///
/// If `stop` is set before there is any result, or if an episode exceeds the simulator's size limit.
pub fn estimate<'a>(question: Question<'a>, session: &dyn Session, stop: &AtomicBool) -> Result<Estimate<'a>, Halt> {
    let mut system = System::new(question);
    system.set_settling(settling::measure(&Context::new(&system, stop))?);

    let unknown = vec![Behaviour::default(); system.processes.len()];
    let mut first =
        Rounds { system: &system, session, stop, batches: 0 }.run(&unknown, &allocation::first_tours(&system))?;
    system.has_harmful_stretch = first.iter().flat_map(|batch| &batch.calm.worst).any(|(_, harm)| *harm > CALM_NOISE);

    let mut rounds = Rounds { system: &system, session, stop, batches: first.len() as u32 };
    let pilots = rounds.run(&unknown, &vec![Order::default(); PILOT_BATCHES])?;
    let behaviours = Vec::from_iter((0..system.processes.len()).map(|index| Behaviour::learn(&system, index, &pilots)));
    first.extend(pilots);
    tracing::debug!(?behaviours, "learned how the system recovers");
    let is_restless = behaviours.iter().any(|behaviour| behaviour.is_frequent);
    let mut pilot =
        Ledger::new(behaviours.iter().map(|behaviour| Behaviour { is_frequent: false, ..behaviour.clone() }).collect());
    let mut ledger = Ledger::new(behaviours);
    ledger.add_overlaps(&system);
    for batch in first {
        ledger.add_kinds(&batch.kinds);
        if !is_restless {
            ledger.add(batch.clone());
        }
        pilot.add(batch);
    }

    let mut is_partial = loop {
        match rounds.next(&mut ledger) {
            Ok(true) => {}
            Ok(false) => break false,
            Err(Halt::Stopped) if !ledger.batches.is_empty() => break true,
            Err(halt) => return Err(halt),
        }
    };
    for (stratum, row) in ledger.rows.iter().filter(|(_, row)| row.work > 0) {
        tracing::debug!(?stratum, episodes = row.episodes.len(), events = row.work, "sampled a stratum");
    }

    let mut plain = None;
    if question.effort.checks_itself && !is_partial && causes::unrecovered(&ledger).is_empty() {
        match whole_period::simulate(&Context::new(&system, stop), ledger.work()) {
            Ok(downtime) => plain = downtime,
            Err(Halt::Stopped) => is_partial = true,
            Err(halt) => return Err(halt),
        }
    }
    Ok(Estimate { system, ledger, pilot, plain, is_partial })
}

struct Rounds<'a> {
    system: &'a System<'a>,
    session: &'a dyn Session,
    stop: &'a AtomicBool,
    batches: u32,
}

impl Rounds<'_> {
    /// Adds a round to the `ledger`. Returns false if the estimate was already complete.
    fn next(&mut self, ledger: &mut Ledger) -> Result<bool, Halt> {
        let trials = drift::untested(&self.system.question, ledger);
        if !trials.is_empty() && self.system.question.effort.checks_itself {
            let order = Order { episodes: Some(BTreeMap::new()), trials, ..Order::default() };
            let batches = self.run(&ledger.behaviours, &vec![order.clone(); drift::TRIALS])?;
            for (index, (stratum, _)) in order.trials.iter().enumerate() {
                ledger.add_drift(self.system, stratum, batches.iter().filter_map(|batch| batch.drifts[index]).max());
            }
        }

        let orders = allocation::next_round(self.system, ledger);
        for batch in self.run(&ledger.behaviours, &orders)? {
            ledger.add(batch);
        }
        Ok(!orders.is_empty())
    }

    fn run(&mut self, behaviours: &[Behaviour], orders: &[Order]) -> Result<Vec<Batch>, Halt> {
        let indices = self.batches..self.batches + orders.len() as u32;
        self.batches = indices.end;
        self.session.planned(orders.len());

        indices
            .into_par_iter()
            .zip(orders)
            .with_max_len(1)
            .map(|(index, order)| self.batch(behaviours, index, order))
            .collect()
    }

    fn batch(&self, behaviours: &[Behaviour], index: u32, order: &Order) -> Result<Batch, Halt> {
        if let Some(stored) = self.session.load(index).and_then(|text| serde_json::from_str(&text).ok()) {
            return Ok(stored);
        }

        let context = Context::new(self.system, self.stop);
        let batch = batch::simulate(&context, behaviours, index, order)?;
        self.session.completed(index, batch.work, &|| {
            serde_json::to_string(&batch).expect("a batch has only text and numbers")
        });
        Ok(batch)
    }
}

impl Estimate<'_> {
    /// The long-run value of a measure. In its upper bound, an outage that does not end lasts for half the period.
    pub fn unavailability(&self, measure: usize) -> Unavailability {
        self.sum(measure, Scope::All)
    }

    /// The same, but if only faults have done harm, the interval leaves out the bound on [calm](Estimate::calm) time.
    pub fn observed(&self, measure: usize) -> Unavailability {
        let observed = self.sum(measure, Scope::Observed);
        if observed.value > 0.0 { observed } else { self.unavailability(measure) }
    }

    fn sum(&self, measure: usize, scope: Scope) -> Unavailability {
        let sum = self.ledger.sum(&self.ledger.terms(measure), scope);
        let rate: f64 =
            self.unrecovered().iter().map(|unrecovered| unrecovered.rate * unrecovered.lasting[measure]).sum();
        let lasting = rate * self.system.question.over.as_secs_f64() / 2.0;
        let guessed: f64 = unsampled::guesses(&self.system, &self.ledger, measure).iter().map(|(_, part)| part).sum();
        let guessed = guessed.min(sum.unseen);

        // A system that has not settled may be worse than it will be.
        let low = if self.system.settling.unsettled.is_some() { 0.0 } else { sum.low };
        Unavailability {
            value: (sum.value + guessed).min(1.0),
            low,
            high: (sum.high + lasting).min(1.0),
            unseen: (sum.unseen - guessed + lasting).min(1.0),
        }
    }

    /// The cost of the period without its rare faults, in the unit of the metric `cost`.
    pub fn cost(&self) -> f64 {
        let cost: f64 = self.ledger.calm().map(|(_, calm)| calm.cost).sum();
        cost / self.calm_seconds() * self.system.question.over.as_secs_f64()
    }

    /// The value of a measure without any fault.
    pub fn calm(&self, measure: usize) -> Unavailability {
        let ledger = if self.frequent_faults().is_empty() { &self.ledger } else { &self.pilot };
        ledger.sum(&ledger.terms(measure), Scope::Calm)
    }

    /// The causes of a measure, largest first.
    pub fn causes(&self, measure: usize) -> Vec<Cause> {
        causes::rank(&self.system, &self.ledger, &self.pilot, measure)
    }

    /// How often the system loses any of the data that a measure counts. `None` if it was never seen to.
    pub fn frequency_of_loss(&self, measure: usize) -> Option<Frequency> {
        let seconds = self.system.question.over.as_secs_f64();
        let mut rate = data_loss::rate(&self.ledger, measure);
        if !self.frequent_faults().is_empty() {
            rate = rate.max(data_loss::rate(&self.pilot, measure));
        }
        if self.plain.as_ref().is_some_and(|downtime| downtime[measure] > 0.0) {
            rate = rate.max(1.0 / seconds);
        }
        (rate > 0.0).then_some(Frequency { rate, is_likely: rate * seconds >= causes::LIKELY })
    }

    /// What the system has not recovered from, the most frequent first.
    pub fn unrecovered(&self) -> Vec<Unrecovered> {
        let mut found = causes::unrecovered(&self.ledger);
        for alone in causes::unrecovered(&self.pilot) {
            if found.iter().all(|unrecovered| unrecovered.faults != alone.faults) {
                found.push(alone);
            }
        }
        found.order_by(|first, second| second.rate.total_cmp(&first.rate));
        found
    }

    /// The chance that a measure stays within `limit` over one `period`.
    pub fn chance_within(&self, measure: usize, limit: f64, period: SimDuration) -> f64 {
        let seconds = period.as_secs_f64();
        let System { processes, .. } = &self.system;

        let mut random = Vec::new();
        let mut periodic = vec![Vec::new(); processes.len()];
        for (stratum, episode, rate) in self.ledger.episodes() {
            match processes[stratum.process].grid {
                Some(_) => periodic[stratum.process].push((rate, episode.downtime[measure])),
                None => random.push((rate * seconds, episode.downtime[measure])),
            }
        }
        for (stratum, unavailability) in unsampled::guesses(&self.system, &self.ledger, measure) {
            let row = &self.ledger.rows[stratum];
            random.push((row.probability * row.rate * seconds, unavailability / (row.probability * row.rate)));
        }
        for unrecovered in self.unrecovered() {
            random.push((unrecovered.rate * seconds, unrecovered.lasting[measure] * seconds / 2.0));
        }

        // The chance that a round has a victim is known, and the episodes only divide it.
        for (index, outcomes) in periodic.iter_mut().enumerate() {
            let sampled: f64 = outcomes.iter().map(|(rate, _)| rate).sum();
            let chance = (self.ledger.behaviours[index].rate / processes[index].rate).min(1.0);
            for (rate, _) in outcomes {
                *rate *= chance / sampled.max(f64::MIN_POSITIVE);
            }
        }

        mean((0..WINDOWS).map(|window| {
            let (from, until) = (period * window, period * (window + 1));
            let grids =
                processes.iter().zip(&periodic).filter_map(|(process, outcomes)| Some((process.grid?, outcomes)));
            let rounds: Vec<_> = grids
                .map(|(grid, outcomes)| (grid.rounds_before(until) - grid.rounds_before(from), &outcomes[..]))
                .collect();
            period_risk::chance_within(limit * seconds - self.calm_downtime(measure, from, period), &random, &rounds)
        }))
    }

    /// The downtime without a rare fault in the `period` that starts `from` this point of the calendar.
    fn calm_downtime(&self, measure: usize, from: SimDuration, period: SimDuration) -> f64 {
        let cycle = self.system.calendar.length;
        if period >= cycle || period < DAY {
            return self.ledger.sum(&self.ledger.terms(measure), Scope::Calm).value * period.as_secs_f64();
        }

        let first = (from.as_nanos() % cycle.as_nanos() / DAY.as_nanos()) as usize;
        let count = (period.as_nanos() / DAY.as_nanos()) as usize;
        let of_tour = |days: &[Vec<f64>]| (first..first + count).map(|day| days[day % days.len()][measure]).sum();
        mean(self.ledger.calm().map(|(_, calm)| of_tour(&calm.days)))
    }

    /// A gap if a plain run of the period has missed a limit by more than the episodes explain.
    fn contradiction(&self) -> Option<Omission> {
        let Question { over, measures, .. } = self.system.question;
        let seconds = self.plain.iter().flatten().enumerate().find_map(|(index, seconds)| {
            let share = seconds / over.as_secs_f64();
            let is_unlikely =
                || self.chance_within(index, CONTRADICTING_PART * share, over) > 1.0 - CONTRADICTING_CHANCE;
            let is_missed =
                |limit: &f64| self.unavailability(index).high < *limit && *limit < CONTRADICTING_PART * share;
            (measures[index].limits.iter().any(is_missed) && is_unlikely()).then_some(seconds)
        })?;

        let downtime = SimDuration::from_secs(seconds.ceil() as u64);
        let message =
            format!("a plain run of the whole period had {downtime} of downtime, which the estimate does not explain");
        Some(Omission::gap("faults", message, "simulate the period with `gameday run --duration`"))
    }

    /// The time in which the system settles after its start. The estimate describes it only from then on.
    pub fn settling_time(&self) -> SimDuration {
        self.system.ramp + self.system.warm_up
    }

    /// What the estimate does not cover.
    pub fn omissions(&self) -> Vec<Omission> {
        let mut found = omissions::find(&self.system);
        found.extend(self.contradiction());
        found.extend(omissions::of_frequent_faults(&self.system, &causes::frequent_faults(&self.ledger)));
        for (process, _) in
            self.system.processes.iter().zip(&self.ledger.behaviours).filter(|(_, behaviour)| behaviour.rate == 0.0)
        {
            found.push(Omission::gap(
                &process.name,
                format!("the fault {} matches nothing", process.name),
                "correct its `target`",
            ));
        }

        if self.ledger.episodes().any(|(_, episode, _)| episode.stretch > 1.0) {
            let message = "harm that begins only after millions of requests in one fault; a replay skips no time";
            found.push(Omission::note("faults", message.to_owned()));
        }
        found.extend(drift::gaps(&self.system, &self.ledger));

        let growth = Vec::from_iter(self.ledger.calm().map(|(_, calm)| calm.growth));
        let signed_roots = Vec::from_iter(growth.iter().map(|change| change.signum() * change.abs().sqrt()));
        if Interval::of(&signed_roots, GROWTH_CONFIDENCE).is_some_and(|interval| interval.low > GROWTH_MIN.sqrt()) {
            let message =
                "requests or messages pile up in calm time, and episodes are too short to show where that leads";
            found.push(Omission::gap(
                "services",
                message.to_owned(),
                "add capacity; `gameday run` names the bottleneck",
            ));
        }
        found
    }

    /// The name of a fault of a [`Cause`].
    pub fn fault_name(&self, index: usize) -> &str {
        &self.system.processes[index].name
    }

    /// The occurrences per second and the mean seconds until the repair of each fault, by its index.
    pub fn fault_rates(&self) -> Vec<(f64, f64)> {
        let faults = self.ledger.behaviours.iter().zip(&self.system.processes);
        faults.map(|(behaviour, process)| (behaviour.rate, process.durations.mean())).collect()
    }

    /// The names of the faults that leave no calm time, and that were measured in ordinary runs.
    pub fn frequent_faults(&self) -> Vec<&str> {
        causes::frequent_faults(&self.ledger).into_iter().map(|index| self.fault_name(index)).collect()
    }

    /// For each fault, a short scenario in which it hits its most important victim.
    pub fn drills(&self, stop: &AtomicBool) -> Vec<Replay> {
        replay::drills(&Context::new(&self.system, stop), &self.ledger.behaviours)
    }

    /// A scenario that shows what the injections of `stratum` do. It has been run, and is `None` if no run showed that.
    ///
    /// # Errors
    ///
    /// If a simulation ends early.
    pub fn replay(&self, stratum: &Stratum, measure: usize, stop: &AtomicBool) -> Result<Option<Replay>, Halt> {
        let ledger = if self.ledger.rows.contains_key(stratum) { &self.ledger } else { &self.pilot };
        replay::find(&Context::new(&self.system, stop), ledger, stratum, measure)
    }

    /// A scenario that has bad requests without any fault, if one is found.
    ///
    /// # Errors
    ///
    /// If a simulation ends early.
    pub fn replay_of_calm(&self, measure: usize, stop: &AtomicBool) -> Result<Option<Replay>, Halt> {
        let ledger = if self.frequent_faults().is_empty() { &self.ledger } else { &self.pilot };
        replay::find_calm(&Context::new(&self.system, stop), ledger, measure)
    }

    /// The number of episodes.
    pub fn episodes(&self) -> usize {
        self.ledger.episodes().count()
    }

    /// The simulated seconds outside episodes.
    pub fn calm_seconds(&self) -> f64 {
        self.ledger.calm_seconds()
    }

    /// The number of events.
    pub fn events(&self) -> u64 {
        self.ledger.work()
    }
}
