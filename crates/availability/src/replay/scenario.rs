//! Writes an episode as an ordinary scenario, with fixed times and named victims.

use gameday_loader::schema::{Allowance, Fault, Scenario, Target};
use gameday_loader::text::{inline, key};
use models::chaos::{At, ForcedDraw, Random, Schedule, Times};
use models::traffic::Profile;
use sim_core::{Distribution, Rate, Ratio, SimDuration};

use super::{Example, Replay, Strike};
use crate::minutes;
use crate::system::System;

/// A replay goes on for this long after the recovery, or after the repair if there is none.
const AFTERMATH: SimDuration = minutes(3);
const UNRECOVERED_AFTERMATH: SimDuration = minutes(30);
/// The schedule of a placeholder, and the chance of a trigger that did not act.
const NEVER: Random = Random { mean: minutes(100 * 365 * 24 * 60), from: SimDuration::ZERO, until: None };
const NO_CHANCE: f64 = 1e-6;
/// The minute before the faults needs several samples, unless the replay would then have too many.
const STEP_MAX: SimDuration = SimDuration::from_secs(20);
const SAMPLES_MAX: u64 = 5_000;
/// The load of a replay has at most this many steps.
const LOAD_STEPS: u64 = 48;

impl Replay {
    pub(super) fn new(system: &System<'_>, seed: u64, past: &[Strike], example: &Example) -> Replay {
        let original = system.question.scenario;
        let warm_up = past.last().map_or(SimDuration::ZERO, |strike| strike.end() + AFTERMATH)
            + system.warm_up
            + example.start.wear;
        let warm_up = minutes(warm_up.as_nanos().div_ceil(minutes(1).as_nanos()));
        let episode =
            example.strikes.iter().map(|strike| Strike { at: warm_up + minutes(1) + strike.at, ..strike.clone() });
        let strikes = Vec::from_iter(past.iter().cloned().chain(episode));

        let aftermath = if example.is_unrecovered {
            UNRECOVERED_AFTERMATH
        } else {
            AFTERMATH + minutes(example.recovery as u64 / 60)
        };
        let duration = strikes.iter().map(Strike::end).fold(warm_up, SimDuration::max) + aftermath;
        let duration = duration + minutes((duration - warm_up).as_secs_f64() as u64 / 600);
        let mut scenario = Scenario {
            seed,
            warm_up,
            duration,
            replications: 1,
            sample_every: None,
            estimate_over: None,
            guard: false,
            ..original.clone()
        };
        scenario.unknowns.clear();
        scenario.sample_every =
            Some(scenario.step().min(STEP_MAX.max(minutes(duration.as_secs_f64() as u64 / 60 / SAMPLES_MAX))));

        let mut replay = Replay { scenario, placeholders: Vec::new() };
        replay.set_load(system, example.start.point, warm_up + minutes(1));
        replay.set_sizes(system, &example.sizes);
        replay.set_draws(&example.draws);
        replay.set_surges(system, &strikes);
        replay.set_faults(system, &strikes);
        replay
    }

    /// Shifts the load, so that it has this `point` of the calendar at the `onset`.
    fn set_load(&mut self, system: &System<'_>, point: SimDuration, onset: SimDuration) {
        let Scenario { workloads, allow, duration, .. } = &mut self.scenario;
        for (index, (name, workload)) in workloads.iter_mut().enumerate() {
            match &mut workload.rate {
                None | Some(Profile::Constant(_)) => continue,
                Some(Profile::Wave { period, peak_at, .. }) => {
                    let point = SimDuration::from_nanos(point.as_nanos() % period.as_nanos());
                    let shifted = (*peak_at + onset + (*period - point)).as_nanos() % period.as_nanos();
                    *peak_at = SimDuration::from_secs(shifted / 1_000_000_000);
                }
                Some(profile) => {
                    let rate = |point| Rate::per_second((1e3 * system.calendar.rate_at(index, point)).ceil() / 1e3);
                    let step = SimDuration::from_secs(((*duration - onset) / LOAD_STEPS).as_secs_f64().max(1.0) as u64);
                    let mut steps = vec![(SimDuration::ZERO, rate(system.calendar.before(point, minutes(1))))];
                    steps.extend((0..LOAD_STEPS).map(|number| (onset + step * number, rate(point + step * number))));
                    steps.dedup_by_key(|(_, rate)| *rate);
                    *profile = Profile::Steps(steps);
                }
            }
            // The episode may end before the next peak.
            allow.push(Allowance::NoEffect(name.clone()));
        }
    }

    /// Starts each autoscaled service with the replicas that it had. `sizes` has those of the replica sets.
    fn set_sizes(&mut self, system: &System<'_>, sizes: &[u32]) {
        for (index, service) in self.scenario.services.values_mut().enumerate() {
            let sets = system.layout.pods.iter().zip(sizes).filter(|(pods, _)| usize::from(pods.service.0) == index);
            let size: u32 = sets.map(|(_, size)| size).sum();
            if size > 0 && service.groups.is_empty() && system.recurring.is_scaled(service) {
                service.replicas = Some(size);
            }
        }
    }

    /// Gives the triggered faults and actions the outcomes that they had.
    fn set_draws(&mut self, draws: &[(u16, ForcedDraw)]) {
        let Scenario { faults, actions, .. } = &mut self.scenario;
        let round = |time: SimDuration| SimDuration::from_secs(time.as_secs_f64().ceil().max(1.0) as u64);

        for &(id, draw) in draws {
            let action = usize::from(id).checked_sub(faults.len());
            match draw {
                ForcedDraw::Lasts(time) => faults[usize::from(id)].lasts = Some(round(time).into()),
                ForcedDraw::Takes(time) => {
                    actions[action.expect("only an action takes time")].takes = Distribution::Constant(round(time));
                }
                ForcedDraw::Reacts(reacts) => {
                    let when =
                        action.map_or_else(|| &mut faults[usize::from(id)].when, |index| &mut actions[index].when);
                    if let Schedule::On(on) = when {
                        on.chance = (!reacts).then(|| Ratio::new(NO_CHANCE));
                    }
                }
            }
        }
    }

    fn set_surges(&mut self, system: &System<'_>, strikes: &[Strike]) {
        let Scenario { faults, actions, allow, .. } = &mut self.scenario;
        for (index, action) in (faults.len()..).zip(actions).filter(|(_, action)| action.is_surge()) {
            let times: Vec<SimDuration> =
                strikes.iter().filter(|strike| strike.fault == index).map(|strike| strike.at).collect();
            action.takes = Distribution::Constant(SimDuration::ZERO);
            if times.is_empty() {
                action.when = Schedule::Random(NEVER);
                allow.push(Allowance::NoEffect(system.layout.faults[index].clone()));
            } else {
                action.when = Schedule::Times(Times(times));
            }
        }
    }

    fn set_faults(&mut self, system: &System<'_>, strikes: &[Strike]) {
        let scenario = &mut self.scenario;
        let originals = std::mem::take(&mut scenario.faults);

        for (index, (fault, title)) in originals.iter().zip(&system.layout.faults).enumerate() {
            let is_release = matches!(fault.what.names(), models::chaos::Named::Release(_));
            let injections = Vec::from_iter(strikes.iter().filter(|strike| strike.fault == index));

            // Triggers refer to the name, so the last injection keeps it.
            for (number, strike) in (1..).zip(&injections) {
                scenario.faults.push(Fault {
                    name: Some(if number == injections.len() {
                        title.clone()
                    } else {
                        format!("{title}, earlier {number}")
                    }),
                    target: strike.target.clone(),
                    when: Schedule::At(At(strike.at)),
                    lasts: strike.lasts.map(Into::into),
                    ..fault.clone()
                });
            }

            if injections.is_empty() || is_release {
                let title = if injections.is_empty() { title.clone() } else { format!("{title}, later") };
                let mut fault = Fault { name: Some(title.clone()), ..fault.clone() };
                if fault.when.trigger().is_none() {
                    fault.when = Schedule::Random(NEVER);
                    self.placeholders.push(title.clone());
                }
                scenario.faults.push(fault);
                scenario.allow.push(Allowance::NoEffect(title));
            }
        }
    }

    /// The replay without one of its placeholders.
    pub fn without(&self, placeholder: &str) -> Replay {
        let mut replay = self.clone();
        replay.scenario.faults.retain(|fault| fault.name.as_deref() != Some(placeholder));
        replay.scenario.allow.retain(|allowance| *allowance != Allowance::NoEffect(placeholder.to_owned()));
        replay
    }

    /// The overrides that turn the `original` scenario into this one.
    pub fn overrides(&self, original: &Scenario) -> Vec<String> {
        let Scenario { seed, duration, warm_up, faults, actions, allow, services, workloads, .. } = &self.scenario;
        let list = |items: Vec<String>| format!("[\n{}\n]", items.join(",\n"));
        let mut overrides = vec![
            format!("seed={seed}"),
            format!("duration={duration}"),
            format!("warm_up={warm_up}"),
            format!("sample_every={}", self.scenario.step()),
            format!("faults={}", list(faults.iter().map(fault_text).collect())),
        ];

        for (differs, text) in [
            (*actions != original.actions, format!("actions={}", list(actions.iter().map(inline).collect()))),
            (*allow != original.allow, format!("allow={}", list(allow.iter().map(inline).collect()))),
            (original.replications != 1, "replications=1".to_owned()),
            (original.guard, "guard=false".to_owned()),
            (!original.unknowns.is_empty(), "unknowns={}".to_owned()),
        ] {
            overrides.extend(differs.then_some(text));
        }
        for (name, service) in
            services.iter().filter(|(name, service)| original.services[*name].replicas != service.replicas)
        {
            overrides.push(format!("services.{}.replicas={}", key(name), service.replica_count()));
        }
        for (name, workload) in
            workloads.iter().filter(|(name, workload)| original.workloads[*name].rate != workload.rate)
        {
            overrides.extend(
                workload.rate.iter().map(|profile| format!("workloads.{}.rate={}", key(name), inline(profile))),
            );
        }
        overrides
    }
}

/// A fault in RON, without the fields that have their defaults.
fn fault_text(fault: &Fault) -> String {
    let mut text = inline(&Fault { target: Target::default(), from: Target::default(), ..fault.clone() });
    for (field, target) in [("target", &fault.target), ("from", &fault.from)] {
        if *target != Target::default() {
            text.insert_str(text.len() - 1, &format!(", {field}: {}", inline(target)));
        }
    }
    text
}
