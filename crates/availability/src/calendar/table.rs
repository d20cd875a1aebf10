//! Tabulates the rates and the scheduled replicas of one cycle.
//!
//! The cycle is the longest wave or repeated schedule. If anything varies in another way, it also covers the
//! `duration`, and that part repeats after each `duration`.

use gameday_loader::inputs::Inputs;
use gameday_loader::schema::{Scenario, Workload};
use models::scale::{Autoscaler, Scale, Scheduled};
use models::traffic::{Arrivals, BuildContext, Profile, Shape};
use sim_core::{Rate, Seed, SimDuration, Time};

/// The steps have about this length, unless that needs too few or too many.
const STEP: SimDuration = SimDuration::from_secs(10);
const STEPS_MIN: u64 = 600;
const STEPS_MAX: u64 = 100_000;
/// A wave needs this many steps, even if the cycle then has up to `WAVE_STEPS_MAX`.
const STEPS_PER_WAVE: u64 = 24;
const WAVE_STEPS_MAX: u64 = 2_000_000;
/// The time between two corners of a profile has at least this many steps.
const STEPS_PER_RAMP: u64 = 10;

pub(super) struct Table {
    pub(super) length: SimDuration,
    /// The start of each step, and the end of the last.
    pub(super) edges: Vec<SimDuration>,
    /// The arrivals per second of each workload in each step, with their means and peaks.
    pub(super) rates: Vec<Vec<f64>>,
    pub(super) means: Vec<f64>,
    pub(super) peaks: Vec<f64>,
    /// The replicas of each scheduled autoscaler in each step.
    pub(super) schedules: Vec<Vec<u32>>,
    pub(super) is_blurred: bool,
}

impl Table {
    pub(super) fn new(scenario: &Scenario, inputs: &Inputs) -> Table {
        let schedules = schedules(scenario);
        let profiles = || scenario.workloads.values().filter_map(|workload| workload.rate.as_ref());
        let length = cycle(scenario, &schedules);

        let shortest_wave = profiles().filter_map(Profile::period_min).min();
        let for_waves = shortest_wave.map_or(0, |period| STEPS_PER_WAVE * (length.as_nanos() / period.as_nanos()));
        let count =
            (length.as_nanos() / STEP.as_nanos()).clamp(STEPS_MIN, STEPS_MAX).max(for_waves.min(WAVE_STEPS_MAX));
        let mut is_blurred = for_waves > WAVE_STEPS_MAX;
        let mut edges = vec![SimDuration::ZERO, length.max(STEP)];
        if length > SimDuration::ZERO {
            edges = (0..count).map(|index| length.scale(index as f64 / count as f64)).chain([length]).collect();
            let mut corners = Vec::new();
            for profile in profiles() {
                add_corners(profile, &mut corners);
            }
            for schedule in &schedules {
                let span = if repeats_itself(schedule) { length } else { scenario.duration };
                add_changes(schedule, span, if repeats_itself(schedule) { &mut edges } else { &mut corners });
            }

            corners.retain(|corner| *corner < scenario.duration);
            corners.extend(corners.first().map(|_| SimDuration::ZERO));
            let rounds = length.as_nanos().div_ceil(scenario.duration.as_nanos());
            is_blurred |= rounds * corners.len() as u64 > WAVE_STEPS_MAX;
            for round in (0..rounds).filter(|_| !is_blurred) {
                edges.extend(corners.iter().map(|corner| scenario.duration * round + *corner));
            }
            edges.retain(|edge| *edge <= length);
            edges.sort_unstable();
            edges.dedup();
        }

        let mut table = Table {
            length,
            edges,
            rates: Vec::new(),
            means: Vec::new(),
            peaks: Vec::new(),
            schedules: Vec::new(),
            is_blurred,
        };
        for workload in scenario.workloads.values() {
            table.add_rates(workload, &inputs.traffic_context(workload, scenario.duration), scenario.duration);
        }
        for schedule in &schedules {
            let time =
                |edge: SimDuration| schedule.calendar_time(Time::ZERO + edge, scenario.duration).unwrap_or(Time::ZERO);
            table.schedules.push(table.edges.iter().map(|edge| schedule.replicas(time(*edge))).collect());
        }
        table
    }

    fn add_rates(&mut self, workload: &Workload, context: &BuildContext, duration: SimDuration) {
        let widths: Vec<f64> = self.edges.windows(2).map(|step| (step[1] - step[0]).as_secs_f64()).collect();
        let mut rates = vec![0.0; widths.len()];
        if has_own_times(workload) {
            let mut arrivals = workload.arrivals.build(context);
            let mut rng = Seed::new(0).stream("arrivals");
            while let Some(time) = arrivals.next(&mut rng).filter(|time| *time < Time::ZERO + duration) {
                let rounds = (0..).map(|round| duration * round + time.since(Time::ZERO));
                for step in rounds.take_while(|point| *point < self.length).map(|point| self.step_at(point)) {
                    rates[step] += 1.0 / widths[step];
                }
            }
        } else if let Some(profile) = &workload.rate {
            rates = self.rates_of(profile, duration);
        }

        let total: f64 = rates.iter().zip(&widths).map(|(rate, width)| rate * width).sum();
        self.means.push(total / widths.iter().sum::<f64>());
        self.peaks.push(rates.iter().copied().fold(0.0, f64::max));
        self.rates.push(rates);
    }

    /// The mean rate of `profile` in each step. Whatever is not a wave repeats after the `duration`.
    fn rates_of(&self, profile: &Profile, duration: SimDuration) -> Vec<f64> {
        let combine = |parts: Vec<Vec<f64>>, first: f64, operation: fn(f64, f64) -> f64| {
            (0..self.edges.len() - 1).map(|step| parts.iter().map(|rates| rates[step]).fold(first, operation)).collect()
        };

        match profile {
            Profile::Sum(parts) => {
                combine(parts.iter().map(|part| self.rates_of(part, duration)).collect(), 0.0, |sum, rate| sum + rate)
            }
            Profile::Shaped { rate, by } if by.len() > 1 => {
                let alone = |shape: &Shape| Profile::Shaped { rate: Rate::per_second(1.0), by: vec![shape.clone()] };
                let factors = by.iter().map(|shape| self.rates_of(&alone(shape), duration)).collect();
                combine(factors, rate.as_per_second(), |product, factor| product * factor)
            }
            _ => {
                let period = cycle_of(profile, duration).as_nanos().max(1);
                let mean = |step: &[SimDuration]| {
                    let start = Time::from_nanos(step[0].as_nanos() % period);
                    profile.rate_mean(start, start + (step[1] - step[0]))
                };
                self.edges.windows(2).map(mean).collect()
            }
        }
    }

    /// The same point in the first cycle.
    pub(super) fn wrap(&self, point: SimDuration) -> SimDuration {
        SimDuration::from_nanos(point.as_nanos() % self.length.as_nanos().max(1))
    }

    pub(super) fn step_at(&self, point: SimDuration) -> usize {
        let point = self.wrap(point);
        self.edges.partition_point(|edge| *edge <= point) - 1
    }

    pub(super) fn total(&self, step: usize) -> f64 {
        self.rates.iter().map(|rates| rates[step]).sum()
    }

    /// How far the load of a step is above its mean, as a weight for sampling.
    pub(super) fn height(&self, step: usize) -> f64 {
        let mut height = 1e-12;
        for ((rates, mean), peak) in self.rates.iter().zip(&self.means).zip(&self.peaks) {
            height += libm::pow((rates[step] - mean).max(0.0) / peak.max(f64::MIN_POSITIVE), 4.0);
        }
        height
    }
}

pub(super) fn has_own_times(workload: &Workload) -> bool {
    workload.arrivals.have_own_times() || matches!(workload.arrivals, Arrivals::Herd(_))
}

fn schedules(scenario: &Scenario) -> Vec<Scheduled> {
    let mut all = Vec::new();
    for service in scenario.services.values() {
        for group in service.all_groups() {
            if let Autoscaler::Scheduled(schedule) = group.autoscaler.as_ref().unwrap_or(&service.autoscaler) {
                all.push(schedule.clone());
            }
        }
    }
    all
}

fn repeats_itself(schedule: &Scheduled) -> bool {
    schedule.every.is_some() && schedule.windows.is_empty()
}

fn cycle(scenario: &Scenario, schedules: &[Scheduled]) -> SimDuration {
    let of_workloads = scenario.workloads.values().map(|workload| match &workload.rate {
        _ if has_own_times(workload) => scenario.duration,
        Some(profile) => cycle_of(profile, scenario.duration),
        None => SimDuration::ZERO,
    });
    let of_schedules = schedules.iter().map(|schedule| match schedule.every {
        Some(every) if repeats_itself(schedule) => every,
        every => every.unwrap_or_default().max(scenario.duration),
    });
    of_workloads.chain(of_schedules).max().unwrap_or_default()
}

fn cycle_of(profile: &Profile, duration: SimDuration) -> SimDuration {
    let of_shape = |shape: &Shape| if let Shape::Wave { period, .. } = shape { *period } else { duration };
    match profile {
        Profile::Constant(_) => SimDuration::ZERO,
        Profile::Wave { period, .. } => *period,
        Profile::Shaped { by, .. } => by.iter().map(of_shape).max().unwrap_or_default(),
        Profile::Sum(parts) => parts.iter().map(|profile| cycle_of(profile, duration)).max().unwrap_or_default(),
        Profile::Steps(_) | Profile::Ramp(_) | Profile::Spike { .. } => duration,
    }
}

/// Adds the times at which a profile jumps or bends, so that no step averages a short peak away.
fn add_corners(profile: &Profile, edges: &mut Vec<SimDuration>) {
    match *profile {
        Profile::Constant(_) | Profile::Wave { .. } => {}
        Profile::Steps(ref steps) => edges.extend(steps.iter().map(|(time, _)| *time)),
        Profile::Ramp(ref points) => add_ramps(points.iter().map(|(time, _)| *time).collect(), edges),
        Profile::Spike { at, rise, hold, fall, .. } => add_spike([at, rise, hold, fall], edges),
        Profile::Sum(ref parts) => {
            for part in parts {
                add_corners(part, edges);
            }
        }
        Profile::Shaped { ref by, .. } => {
            for shape in by {
                match *shape {
                    Shape::Wave { .. } => {}
                    Shape::Steps(ref steps) => edges.extend(steps.iter().map(|(time, _)| *time)),
                    Shape::Ramp(ref points) => add_ramps(points.iter().map(|(time, _)| *time).collect(), edges),
                    Shape::Spike { at, rise, hold, fall, .. } => add_spike([at, rise, hold, fall], edges),
                }
            }
        }
    }
}

fn add_spike([at, rise, hold, fall]: [SimDuration; 4], edges: &mut Vec<SimDuration>) {
    add_ramps(vec![at, at + rise, at + rise + hold, at + rise + hold + fall], edges);
}

fn add_ramps(corners: Vec<SimDuration>, edges: &mut Vec<SimDuration>) {
    for ends in corners.windows(2) {
        edges.extend((0..STEPS_PER_RAMP).map(|index| ends[0] + (ends[1] - ends[0]) / STEPS_PER_RAMP * index));
    }
    edges.extend(corners);
}

fn add_changes(schedule: &Scheduled, length: SimDuration, edges: &mut Vec<SimDuration>) {
    edges.extend(schedule.windows.iter().flat_map(|window| [window.from, window.until]));

    let every = schedule.every.unwrap_or(length);
    for round in 0..length.as_nanos().div_ceil(every.as_nanos()).min(STEPS_MAX) {
        edges.extend(schedule.steps.iter().map(|(time, _)| every * round + *time));
    }
}
