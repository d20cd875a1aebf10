//! A recurring fault or surge as a random process: how often it hits each possible victim, and how long its repair
//! takes.

use gameday_loader::layout::Layout;
use gameday_loader::schema::{InjectionSpec, Scenario};
use models::chaos::{Aim, BusinessHours, Candidate, FaultId, Hits, Impact, Named, Schedule, VictimKind};
use sim_core::{Draw, Rng, Seed, SimDuration};

use crate::Question;
use crate::calendar::Calendar;
use crate::durations::Durations;
use crate::timetable::{Grid, Timetable, duty};

/// The rounds of a `Monkey` with at least this many victims are one kind.
const MANY: u32 = 4;
/// A victim whose service is already weakened is drawn this much more readily.
const WEAKENED_PREFERENCE: f64 = 30.0;

pub(crate) struct FailureProcess {
    pub(crate) id: FaultId,
    pub(crate) name: String,
    pub(crate) hits: Hits,
    /// The injections per second, or those of each candidate.
    pub(crate) rate: f64,
    selection: Selection,
    pub(crate) grid: Option<Grid>,
    pub(crate) timetable: Option<Timetable>,
    /// The hours in which it strikes, unless it does at any time.
    pub(crate) hours: Option<BusinessHours>,
    /// Whether it only takes pods, nodes or members away.
    pub(crate) is_outage: bool,
    pub(crate) is_good_release: bool,
    /// The repair times.
    pub(crate) durations: Durations,
}

#[derive(Clone, Copy)]
enum Selection {
    /// Each candidate has the rate.
    Each,
    /// An injection hits one random candidate.
    One,
    /// An injection hits each candidate with this probability.
    Monkey(f64),
    /// An injection hits the whole target, or this many of it.
    Target(Option<u32>),
}

/// One way in which a fault can strike.
#[derive(Clone, Copy)]
pub(crate) struct Choice {
    pub(crate) victim: Candidate,
    /// Its occurrences per second.
    pub(crate) rate: f64,
}

impl FailureProcess {
    /// The process of the fault or action with this index, if it recurs.
    pub(crate) fn new(
        question: &Question<'_>,
        layout: &Layout<'_>,
        calendar: &Calendar,
        index: usize,
    ) -> Option<FailureProcess> {
        let scenario = question.scenario;
        let spec = scenario.injections().nth(index)?;
        let interval = spec.when.interval()?;
        let name = layout.faults[index].clone();
        let seed = Seed::new(scenario.seed).replication(question.replication);
        let stream = |what: &str| seed.stream(&format!("fault/{name}/{what}"));

        let durations = match (spec.random_duration, scenario.faults.get(index)) {
            (Some(lasts), _) => Durations::random(lasts, &question.inputs.recordings, stream("durations")),
            (None, Some(fault)) => Durations::fixed(spec.lasts.or(fault.restart_time())),
            (None, None) if scenario.actions[index - scenario.faults.len()].is_surge() => Durations::fixed(spec.lasts),
            (None, None) => return None,
        };
        let hours = if let Schedule::BusinessHours(hours) = *spec.when { Some(hours) } else { None };
        let release = if let Named::Release(name) = spec.what.names() { layout.release(name) } else { None };
        let impacts = spec.what.properties().impacts;

        Some(FailureProcess {
            id: FaultId(index as u16),
            hits: spec.what.hits(),
            rate: hours.map_or(1.0, duty) / interval.as_secs_f64(),
            selection: selection(&spec),
            grid: Grid::of(spec.when),
            timetable: Timetable::new(
                spec.when,
                calendar,
                question.over.max(calendar.length).max(longest_interval(scenario)),
                stream("times"),
            ),
            hours,
            is_outage: impacts.iter().all(|impact| matches!(impact, Impact::Outage | Impact::Drain)),
            is_good_release: release.is_some_and(|release| !release.version.is_faulty()),
            durations,
            name,
        })
    }

    /// The ways in which the fault can strike these candidates.
    pub(crate) fn choices(&self, candidates: &[Candidate]) -> Vec<Choice> {
        let count = candidates.len() as u32;
        let largest = candidates.iter().map(|candidate| candidate.share).reduce(f64::max).unwrap_or(1.0);
        let singles = |rate| Vec::from_iter(candidates.iter().map(|&victim| Choice { victim, rate }));
        let several = |aim, victims: u32, rate| Choice {
            victim: Candidate { aim, kind: None, share: (largest * f64::from(victims)).min(1.0), is_weakened: false },
            rate,
        };

        let mut choices = match self.selection {
            Selection::Each => singles(self.rate),
            Selection::One => singles(self.rate / f64::from(count)),
            Selection::Target(victims) => vec![several(Aim::Target, victims.unwrap_or(u32::MAX), self.rate)],
            Selection::Monkey(level) => {
                let rate_of = |victims| self.rate * binomial(count, victims, level);
                let mut choices = singles(rate_of(1) / f64::from(count));
                choices.extend((2..=count).map(|victims| several(Aim::Count(victims), victims, rate_of(victims))));
                choices
            }
        };
        choices.retain(|choice| choice.rate > 1e-15 * self.rate);
        choices
    }
}

/// The longest interval of a periodic fault. A timetable covers it, so that it has the times which meet that fault.
fn longest_interval(scenario: &Scenario) -> SimDuration {
    scenario.injections().filter_map(|spec| Some(Grid::of(spec.when)?.interval)).max().unwrap_or_default()
}

fn selection(fault: &InjectionSpec<'_>) -> Selection {
    let hits = fault.what.hits();
    let target = fault.target;
    let count = target.count.or(matches!(hits, Hits::Zones | Hits::Regions).then_some(1));

    match *fault.when {
        Schedule::Each(_) => Selection::Each,
        _ if target.is_outside_pods() || matches!(hits, Hits::Members | Hits::Seats | Hits::Named) => {
            Selection::Target(None)
        }
        Schedule::Monkey(monkey) => Selection::Monkey(monkey.level),
        _ if count == Some(1) && target.percent.is_none() => Selection::One,
        _ => Selection::Target(target.count),
    }
}

/// The probability of exactly `hits` in `trials`.
fn binomial(trials: u32, hits: u32, chance: f64) -> f64 {
    if hits >= trials {
        return libm::pow(chance, hits.into());
    }

    let misses = trials - hits;
    let [all, chosen, others] = [trials, hits, misses].map(|count| libm::lgamma(f64::from(count) + 1.0));
    libm::exp(all - chosen - others + f64::from(hits) * libm::log(chance) + f64::from(misses) * libm::log1p(-chance))
}

impl Choice {
    /// Draws one of `choices`, with a preference for the dangerous ones. Returns it with the rate that it stands for.
    pub(crate) fn draw(choices: &[Choice], rng: &mut Rng) -> Option<(Candidate, f64)> {
        let rate = Choice::total_rate(choices);
        let danger: f64 = choices.iter().map(Choice::danger).sum();
        let probability = |choice: &Choice| (choice.rate / rate + choice.danger() / danger) / 2.0;

        let choice = draw_by(choices, probability, rng)?;
        Some((choice.victim, choice.rate / probability(choice)))
    }

    pub(crate) fn total_rate(choices: &[Choice]) -> f64 {
        choices.iter().map(|choice| choice.rate).sum()
    }

    fn danger(&self) -> f64 {
        let Candidate { share, is_weakened, .. } = self.victim;
        self.rate * (1e-9 + share * share) * if is_weakened { WEAKENED_PREFERENCE } else { 1.0 }
    }

    /// The kind of victim in words, which also names its stratum. Empty if the fault has only one kind.
    pub(crate) fn label(&self, layout: &Layout<'_>) -> String {
        let scenario = layout.scenario;
        let service = |index: u16| scenario.services.keys()[usize::from(index)].clone();

        match (self.victim.aim, self.victim.kind) {
            (_, Some(VictimKind::Primary(id))) => format!("the primary of {}", service(id.0)),
            (_, Some(VictimKind::Service(id))) => format!("a pod of {}", service(id.0)),
            (_, Some(VictimKind::AllPods(id))) => format!("a node with all pods of {}", service(id.0)),
            (_, Some(VictimKind::Leader(_))) => "the leader".to_owned(),
            (Aim::Member(..), _) => "a follower".to_owned(),
            (Aim::Node(_), _) => "an ordinary node".to_owned(),
            (Aim::Count(MANY..), _) => format!("{MANY} or more at once"),
            (Aim::Count(count), _) => format!("{count} at once"),
            (Aim::Zone(region, zone), _) if !scenario.regions.is_empty() => {
                layout.place((region, zone)).replace(", zone", " zone")
            }
            (Aim::Region(region), _) => scenario.regions.keys().nth(region.0.into()).cloned().unwrap_or_default(),
            _ => String::new(),
        }
    }
}

/// Draws one of `items` with a probability that is proportional to its `weight`.
pub(crate) fn draw_by<'a, T>(items: &'a [T], weight: impl Fn(&T) -> f64, rng: &mut Rng) -> Option<&'a T> {
    let mut point = rng.unit() * items.iter().map(&weight).sum::<f64>();
    for item in items {
        point -= weight(item);
        if point < 0.0 {
            return Some(item);
        }
    }
    items.last()
}
