//! Finds an ordinary scenario that shows a cause of downtime. Each is run before it is offered, because its victims and
//! its timing are drawn anew.

mod scenario;

use std::sync::atomic::AtomicBool;

use gameday_loader::schema::{NameOrNumber, Scenario, Target};
use models::chaos::{Aim, Candidate, FaultId, ForcedDraw, MemberChoice, VictimKind};
use serde::{Deserialize, Serialize};
use sim_core::order::Order;
use sim_core::{Seed, SimDuration, Time};

use crate::baseline::{Baseline, Start};
use crate::batch::Batch;
use crate::episode::{self, Episode};
use crate::ledger::Ledger;
use crate::minutes;
use crate::strata::{Behaviour, Stratum};
use crate::system::{Question, System};
use crate::timeline::{Context, Halt, Timeline, Totals};

/// The episodes in which the initial state may show the harm of a stratum, before past faults are replayed too.
const ATTEMPTS: usize = 12;
/// A search for a replay tries this many episodes with this many seeds each, and ends after this many events.
const EXAMPLES_MAX: usize = 4;
const SEEDS: u64 = 6;
const EVENTS_MAX: u64 = 20_000_000;
/// A replay must have this fraction of the downtime of its episode, or this many seconds.
const SHOWN_PART: f64 = 0.1;
const SHOWN_ENOUGH: f64 = 30.0;
/// A replay without a fault should have this many bad requests, and lasts at least this long.
const CALM_REQUESTS: f64 = 10.0;
const CALM_MIN: SimDuration = minutes(10);
/// The fault of a drill lasts at most this long, which is enough to evict pods.
const DRILL_MAX: SimDuration = minutes(7);
/// A drill waits at most this long for the recovery.
const DRILL_RECOVERY_MAX: SimDuration = minutes(120);

/// One injection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Strike {
    fault: usize,
    target: Target,
    at: SimDuration,
    lasts: Option<SimDuration>,
}

impl Strike {
    pub(crate) fn new(
        system: &System<'_>,
        process: usize,
        victim: Candidate,
        at: SimDuration,
        lasts: Option<SimDuration>,
    ) -> Strike {
        let fault = usize::from(system.processes[process].id.0);
        let round = |duration: SimDuration| SimDuration::from_millis(duration.as_nanos().div_ceil(100_000_000) * 100);
        Strike {
            fault,
            target: system
                .recurring
                .faults
                .get(fault)
                .map(|fault| selector(system, &fault.target, victim))
                .unwrap_or_default(),
            at: round(at),
            lasts: lasts.map(round),
        }
    }

    fn end(&self) -> SimDuration {
        self.at + self.lasts.unwrap_or_default()
    }
}

/// Narrows `target` to one victim, as far as a scenario can name it.
fn selector(system: &System<'_>, target: &Target, victim: Candidate) -> Target {
    let scenario = &system.recurring;
    let region_name = |index: u16| scenario.regions.keys().nth(index.into()).cloned();
    let one = Target { count: Some(1), percent: None, ..target.clone() };
    let initial_nodes: u32 = scenario.nodes.values().map(|pool| pool.count).sum();

    match victim.aim {
        Aim::Target => target.clone(),
        Aim::Count(count) => Target { count: Some(count), ..one },
        Aim::Pod(set, serial) => {
            let index = usize::from(system.layout.pods[usize::from(set.0)].service.0);
            let pod = (serial < scenario.services[index].replica_count()).then_some(serial);
            Target { service: scenario.services.keys().nth(index).cloned(), pod, ..one }
        }
        Aim::Node(node) if node.0 < initial_nodes => {
            Target { node: Some(NameOrNumber::Number(node.0)), ..Target::default() }
        }
        Aim::Node(_) => one,
        Aim::Zone(region, zone) => {
            let first = if scenario.regions.is_empty() { 0 } else { system.layout.zones(region)[0].1.0 };
            Target {
                region: region_name(region.0),
                zone: Some(NameOrNumber::Number(zone.0 - first)),
                ..Target::default()
            }
        }
        Aim::Region(region) => Target { region: region_name(region.0), ..Target::default() },
        Aim::Member(..) => {
            let role = if matches!(victim.kind, Some(VictimKind::Leader(_))) {
                MemberChoice::Leader
            } else {
                MemberChoice::Follower
            };
            Target { member: Some(role), count: None, ..one }
        }
    }
}

/// An episode that can be replayed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Example {
    strikes: Vec<Strike>,
    /// The outcomes of the triggered faults and actions with these indices.
    draws: Vec<(u16, ForcedDraw)>,
    start: Start,
    /// The size of each replica set at the start.
    sizes: Vec<u32>,
    is_unrecovered: bool,
    /// The downtime of each measure.
    downtime: Vec<f64>,
    recovery: f64,
}

impl Example {
    pub(crate) fn new(
        episode: &Episode,
        strikes: Vec<Strike>,
        draws: Vec<(FaultId, ForcedDraw)>,
        baseline: &Baseline<'_>,
    ) -> Example {
        Example {
            strikes,
            draws: draws.into_iter().map(|(id, draw)| (id.0, draw)).collect(),
            start: baseline.start_of_replay(),
            sizes: baseline.timeline.normal.status.sizes.clone(),
            is_unrecovered: episode.lasting.is_some(),
            downtime: episode.downtime.clone(),
            recovery: episode.recovery,
        }
    }

    /// Adds this to the `examples`, and keeps the worst one for each measure.
    pub(crate) fn add_to(self, examples: &mut Vec<Example>) {
        let measures = self.downtime.len();
        examples.push(self);

        let mut is_worst = vec![false; examples.len()];
        for measure in 0..measures {
            let rank = |index: usize| {
                let Example { is_unrecovered, downtime, strikes, .. } = &examples[index];
                (*is_unrecovered, downtime[measure], strikes.len())
            };
            is_worst
                [(0..examples.len()).fold(0, |worst, index| if rank(index) > rank(worst) { index } else { worst })] =
                true;
        }
        let mut is_worst = is_worst.into_iter();
        examples.retain(|_| is_worst.next() == Some(true));
    }
}

/// A scenario that shows a cause.
#[derive(Clone, Debug)]
pub struct Replay {
    /// The scenario.
    pub scenario: Scenario,
    /// The names of the faults that never strike. A trigger, a check or a release may refer to them.
    pub placeholders: Vec<String>,
}

/// Finds an episode of `stratum` that is about as bad as those that make up its downtime in a `measure`.
pub(crate) fn find(
    context: &Context<'_>,
    ledger: &Ledger,
    stratum: &Stratum,
    measure: usize,
) -> Result<Option<Replay>, Halt> {
    let mut examples = Vec::new();
    for batch in &ledger.batches {
        let parts = batch.parts.iter().filter(|part| part.stratum == *stratum);
        examples.extend(parts.flat_map(|part| &part.worst).map(|example| (batch, example)));
    }

    let downtimes = || examples.iter().map(|(_, example)| example.downtime[measure].max(0.0));
    let typical = downtimes().map(|seconds| seconds * seconds).sum::<f64>() / downtimes().sum::<f64>().max(1e-12);
    let is_unrecovered = examples.iter().any(|(_, example)| example.is_unrecovered);
    let is_bad_enough = |example: &Example| match is_unrecovered {
        true => example.is_unrecovered,
        false => example.downtime[measure] >= typical / 3.0 && !example.strikes.is_empty(),
    };
    examples.retain(|(_, example)| is_bad_enough(example));
    let complexity =
        |(batch, example): &(&Batch, &Example)| (batch.past.len(), example.strikes.iter().map(Strike::end).max());
    examples.order_by(|first, second| complexity(first).cmp(&complexity(second)));

    if let Some((batch, example)) = examples.first().filter(|(batch, _)| !batch.past.is_empty()) {
        let mut baseline = Baseline::new(context, batch.seed, example.start)?;
        let mut rng = Seed::new(batch.seed).stream("replay");
        for _ in 0..ATTEMPTS {
            let (_, fresh) = episode::simulate(&baseline, &ledger.behaviours, stratum, &mut rng)?;
            if let Some(fresh) = fresh.filter(is_bad_enough) {
                match try_seeds(context, batch.seed, &[], &fresh, measure)? {
                    None => break,
                    found => return Ok(found),
                }
            }
            baseline.advance(SimDuration::from_secs(3))?;
        }
    }

    for (batch, example) in examples.into_iter().take(EXAMPLES_MAX) {
        if let Some(replay) = try_seeds(context, batch.seed, &batch.past, example, measure)? {
            return Ok(Some(replay));
        }
    }
    Ok(None)
}

/// Finds a time without any fault that has downtime in a `measure`.
pub(crate) fn find_calm(context: &Context<'_>, ledger: &Ledger, measure: usize) -> Result<Option<Replay>, Halt> {
    let system = context.system;
    let worst = ledger.calm().map(|(_, calm)| calm.worst[measure]).max_by(|first, second| first.1.total_cmp(&second.1));
    let Some((point, harm)) = worst.filter(|(_, harm)| *harm > 0.0) else { return Ok(None) };
    let span = system.time_for(CALM_REQUESTS / harm).clamp(CALM_MIN, minutes(24 * 60));

    // The harm may need a backlog or a retry storm from the time before.
    for (before, length) in [(SimDuration::ZERO, span), (span * 8, span * 16)] {
        let start = Start { point: system.calendar.before(point, before), ..Start::default() };
        let downtime = vec![harm * span.as_secs_f64(); measure + 1];
        let example = Example { start, downtime, recovery: length.as_secs_f64(), ..Example::default() };
        if let Some(replay) = try_seeds(context, system.recurring.seed, &[], &example, measure)? {
            return Ok(Some(replay));
        }
    }
    Ok(None)
}

/// What a plain run has shown after its warm-up.
#[derive(Clone, Copy, Debug)]
pub struct PlainRun {
    /// The downtime of the measure, in seconds.
    pub downtime: f64,
    /// The cost, in the unit of the metric `cost`.
    pub cost: f64,
    /// The time at which it ended.
    pub end: Time,
}

/// Runs the scenario of `question` for its first measure. The run ends with its `duration`, at the time `until`, or
/// after this many `events`.
///
/// # Errors
///
/// If the simulation ends early.
pub fn plain_run(question: Question<'_>, until: Time, events: u64, stop: &AtomicBool) -> Result<PlainRun, Halt> {
    let system = System::new(question);
    run(&Context::new(&system, stop), question.scenario, 0, (until, events, f64::INFINITY))
}

/// Runs `scenario` up to a time, a number of events or seconds of downtime in a `measure`.
fn run(
    context: &Context<'_>,
    scenario: &Scenario,
    measure: usize,
    (until, events, enough): (Time, u64, f64),
) -> Result<PlainRun, Halt> {
    let mut timeline = Timeline::of_run(context, scenario);
    timeline.simulate(scenario.warm_up)?;
    let before = timeline.totals();
    let end = until.min(Time::ZERO + scenario.duration);
    let limit = context.work.get().saturating_add(events);

    // The faults begin after the first minute.
    let mut run = PlainRun { downtime: 0.0, cost: 0.0, end: timeline.now() };
    let mut step = minutes(2);
    while run.end < end && context.work.get() < limit && run.downtime < enough {
        timeline.simulate(end.since(run.end).min(step))?;
        let Totals { downtime, cost } = timeline.totals().beyond(&before);
        run = PlainRun { downtime: context.system.worst_of(measure, &downtime), cost, end: timeline.now() };
        step = minutes(1);
    }
    Ok(run)
}

fn try_seeds(
    context: &Context<'_>,
    first: u64,
    past: &[Strike],
    example: &Example,
    measure: usize,
) -> Result<Option<Replay>, Halt> {
    let wanted = (SHOWN_PART * example.downtime[measure]).min(SHOWN_ENOUGH);
    for seed in (0..SEEDS).map(|offset| first.wrapping_add(offset)) {
        if context.work.get() > EVENTS_MAX {
            break;
        }

        let replay = Replay::new(context.system, seed, past, example);
        match run(context, &replay.scenario, measure, (Time::MAX, EVENTS_MAX, wanted)) {
            Ok(run) if run.downtime < wanted => {}
            Ok(_) | Err(Halt::Overloaded) => return Ok(Some(replay)),
            Err(halt) => return Err(halt),
        }
    }
    Ok(None)
}

pub(crate) fn drills(context: &Context<'_>, behaviours: &[Behaviour]) -> Vec<Replay> {
    let system = context.system;
    let seed = system.recurring.seed;
    let mut timeline = Timeline::new(context, Seed::new(seed).replication(0));

    let mut drills = Vec::new();
    for (index, process) in system.processes.iter().enumerate() {
        let victims = process.choices(&timeline.candidates(process)).into_iter().map(|choice| choice.victim);
        // Replicas fill the zones from zone 0, so a later zone may be empty.
        let is_first = |victim: &Candidate| !matches!(victim.aim, Aim::Zone(_, zone) if zone.0 > 0);
        let is_single = |victim: &Candidate| !matches!(victim.aim, Aim::Count(_));
        let Some(victim) = victims
            .max_by_key(|victim| (is_single(victim), is_first(victim), (1e6 * victim.share) as u32, victim.kind))
        else {
            continue;
        };

        let lasts = SimDuration::from_secs_f64(process.durations.mean()).min(DRILL_MAX);
        let strike =
            Strike::new(system, index, victim, SimDuration::ZERO, (lasts > SimDuration::ZERO).then_some(lasts));
        let start = Start { point: system.calendar.start(0.625, SimDuration::ZERO).0, ..Start::default() };
        let recovery = behaviours[index].recovery.min(DRILL_RECOVERY_MAX.as_secs_f64());
        let example = Example { strikes: vec![strike], start, recovery, ..Example::default() };
        drills.push(Replay::new(system, seed, &[], &example));
    }
    drills
}
