//! The plausible ranges of the guessed values and the unknowns in a review, and the versions of the system that have
//! another value.

use std::collections::BTreeMap;
use std::path::Path;

use gameday_loader::guessed_unknowns::{GuessedQuantity, startup_limit, startup_range};
use gameday_loader::schema::{LIMIT_DEFAULT, Scenario, Service, Unknown, UnknownRange};
use gameday_studies::trials::guessed_values::{GuessedValue, changed};
use gameday_studies::trials::rounded;
use gameday_syntax::tree::Item;
use sim_core::SimDuration;

use super::results::DecisiveGuess;
use super::shared_conditions::Candidate;

/// A working system responds within this fraction of its SLO's threshold, and of the timeouts of its probes.
const WITHIN: f64 = 0.8;
/// A range of added time starts at this fraction of its end.
const NEGLIGIBLE: f64 = 0.03;

/// A kind of guessed value. All values of a kind vary together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guess {
    Rates,
    ServiceTimes,
    /// Time that a request waits in a service, for example for a dependency that the files do not show.
    Waits,
    ProbeTimes,
    Startups,
    Workers,
    Memory,
    /// One entry of the scenario's `unknowns`.
    Unknown,
}

impl Guess {
    pub(super) fn name(self) -> &'static str {
        match self {
            Guess::Rates => "request rates",
            Guess::ServiceTimes => "service times",
            Guess::Waits => "waiting times",
            Guess::ProbeTimes => "probe response times",
            Guess::Startups => "start-up times",
            Guess::Workers => "worker counts",
            Guess::Memory => "memory usage",
            Guess::Unknown => "unknowns",
        }
    }

    /// The values that this guess scales, if it is a factor.
    fn quantity(self) -> Option<GuessedQuantity> {
        match self {
            Guess::Rates => Some(GuessedQuantity::Rate),
            Guess::ServiceTimes => Some(GuessedQuantity::ServiceTime),
            Guess::Workers => Some(GuessedQuantity::Workers),
            Guess::Memory => Some(GuessedQuantity::Memory),
            _ => None,
        }
    }

    /// What to put in the assumptions to settle the guess, if anything can.
    fn setting(self) -> Option<&'static str> {
        match self {
            Guess::Rates => Some("the workload's `rate`"),
            Guess::ServiceTimes | Guess::Waits => Some("the steps of the `endpoints`"),
            Guess::ProbeTimes => Some("the steps of the endpoint `health`"),
            Guess::Startups => Some("`pod.startup`"),
            Guess::Workers => Some("`workers` and `cores`"),
            Guess::Memory => Some("`memory.base`"),
            Guess::Unknown => None,
        }
    }

    /// A value with its unit.
    fn describe(self, value: f64) -> String {
        match self {
            Guess::Waits | Guess::ProbeTimes | Guess::Startups => format!("{value} s"),
            _ => format!("{} times the guess", two_digits(value)),
        }
    }
}

/// One side of the range of a kind of guess, from its estimate to an end. The values are factors or seconds.
/// For an unknown they are positions in its whole range, from 0 at its best to 1 at its worst.
#[derive(Clone, Debug)]
pub(super) struct Range {
    pub(super) guess: Guess,
    from: f64,
    to: f64,
    unknown: Option<(String, Unknown)>,
}

impl Range {
    /// The ranges that apply to a change from `old` to `new`.
    pub(super) fn all(old: &Candidate, new: &Candidate) -> Vec<Range> {
        let unknowns = unknowns([old, new]);
        let (Ok(loaded), Some(new)) = (&old.loaded, new.scenario()) else { return Vec::new() };
        let (old, tree) = (&loaded.scenario, gameday_studies::trials::guessed_values::tree(loaded));
        let range = |guess, from, to| Range { guess, from, to, unknown: None };
        let factors = |guess, (low, high)| [range(guess, 1.0, low), range(guess, 1.0, high)];
        let added = |guess, limit: SimDuration| {
            range(guess, NEGLIGIBLE * WITHIN * limit.as_secs_f64(), WITHIN * limit.as_secs_f64())
        };
        let mut all = Vec::new();
        let timeouts = old.services.iter().filter_map(|(name, own)| changed_timeout(own, new.services.get(name)?));
        all.extend(timeouts.max().map(|timeout| added(Guess::ProbeTimes, timeout)));
        let is_guessed = |name: &String| tree.at(&["services", name, "pod", "startup"]).is_some_and(Item::has_guess);
        let startups = old.services.iter().filter(|(name, _)| is_guessed(name));
        let startups = Vec::from_iter(startups.filter_map(|(_, own)| startup_ends(own)));
        let least = |at: usize| startups.iter().map(|own| own[at]).reduce(f64::min);
        let most = |at: usize| startups.iter().map(|own| own[at]).reduce(f64::max);
        for (from, to) in least(1).zip(most(2)).into_iter().chain(most(1).zip(least(0))) {
            all.push(range(Guess::Startups, from, to));
        }
        all.push(added(Guess::Waits, old.expect.iter().filter_map(|own| own.within).min().unwrap_or(LIMIT_DEFAULT)));
        for guess in [Guess::Rates, Guess::ServiceTimes, Guess::Workers, Guess::Memory] {
            all.extend(guess.quantity().into_iter().flat_map(|quantity| factors(guess, quantity.factors())));
        }
        for own in unknowns {
            let ends = [(0.0, 1.0), (1.0, 0.0)];
            all.extend(ends.map(|(from, to)| Range { guess: Guess::Unknown, from, to, unknown: Some(own.clone()) }));
        }
        all
    }

    pub(super) fn is_rising(&self) -> bool {
        self.to > self.from
    }

    /// Whether this side of the range can make life harder for the system. A user may have swapped the ends of a setting.
    pub(super) fn is_unfavourable(&self) -> bool {
        matches!(&self.unknown, Some((_, Unknown { range: UnknownRange::Setting { .. }, .. })))
            || self.is_rising() != (self.guess == Guess::Workers)
    }

    /// The value at `share` of the way from the estimate to the end.
    pub(super) fn value(&self, share: f64) -> f64 {
        two_digits(self.from * libm::pow(self.to / self.from, share))
    }

    /// The name of the unknown, and its value at `share` of the way. `None` for a kind of guess.
    pub(super) fn assumption(&self, share: f64) -> Option<(String, String)> {
        let (name, unknown) = self.unknown.as_ref()?;
        let mut values = unknown.range.values();
        let position = (self.from + share * (self.to - self.from)) * (values.len() - 1) as f64;
        Some((name.clone(), values.swap_remove(position.round() as usize)))
    }

    /// Describes a verdict that holds at the first share of the range, and changes at the second.
    pub(super) fn decisive(&self, shares: [f64; 2]) -> DecisiveGuess {
        let describe =
            |share| self.assumption(share).map_or_else(|| self.guess.describe(self.value(share)), |own| own.1);
        let ([holds_at, changes_at], guess) = (shares.map(describe), self.guess.name());
        let (limit, advice, is_doubled) = match &self.unknown {
            Some((name, own)) => (
                match self.is_rising() {
                    true => format!("{} at {holds_at} or better", own.range.subject()),
                    false => format!("the estimate of {}", own.range.subject()),
                },
                Some(format!("Measure it, and narrow `unknowns.{name}`.")),
                self.is_rising() != own.range.is_more_better(),
            ),
            None => (
                format!("the {guess} at {holds_at} or {}", if self.is_rising() { "less" } else { "more" }),
                self.guess.setting().map(|own| format!("Give {own} with --assume.")),
                self.is_rising(),
            ),
        };
        let unknown = self.unknown.as_ref().map(|(name, _)| name.clone());
        DecisiveGuess { guess, unknown, is_doubled, worse: None, change: None, holds_at, changes_at, limit, advice }
    }

    /// A copy of `version` in which the guesses of this kind are at `share` of the range. `sides` are the old and the new
    /// scenario.
    pub(super) fn apply(
        &self,
        share: f64,
        (version, folder): (&Candidate, &Path),
        sides: [&Scenario; 2],
    ) -> Option<Candidate> {
        let mut tree = Item::parse(version.template.source()).ok()?;
        if self.unknown.is_some() {
            return Candidate::new("", tree.file(), folder).ok();
        }
        let value = self.value(share);
        let scale = |own: &GuessedValue<'_>| match self.guess {
            _ if self.guess.quantity() != Some(own.quantity()) => None,
            Guess::Rates => own.scaled_rate(value),
            Guess::Memory => own.scaled_size(value),
            _ => own.scaled(value),
        };
        tree = changed(&tree, &scale);
        for service in tree.at_mut(&["services"]).into_iter().flat_map(Item::members_in_place) {
            let [Some(old), new] = sides.map(|side| side.services.get(&service.name)) else { continue };
            match self.guess {
                Guess::Startups => self.set_startup(service, startup_ends(old), value),
                Guess::Waits => add_wait(service, value, &|name, steps| {
                    let is_guessed_time = |step: &Item| ["Work", "Sleep"].contains(&step.head()) && step.has_guess();
                    !is_probed(old, name) && steps.members().iter().any(is_guessed_time)
                }),
                Guess::ProbeTimes => {
                    let Some(timeout) = new.and_then(|new| changed_timeout(old, new)) else { continue };
                    let seconds = value.min(WITHIN * timeout.as_secs_f64());
                    add_wait(service, seconds, &|name, steps| is_probed(old, name) && steps.has_guess());
                }
                _ => {}
            }
        }
        Candidate::new("", tree.file(), folder).ok()
    }

    /// Moves a guessed start-up time towards `seconds`, within its `ends`.
    fn set_startup(&self, service: &mut Item, ends: Option<[f64; 3]>, seconds: f64) {
        let (Some(startup), Some([low, guess, high])) = (service.at_mut(&["pod", "startup"]), ends) else { return };
        let seconds = if self.is_rising() { seconds.clamp(guess, high) } else { seconds.clamp(low, guess) };
        *startup = changed(startup, &|own| own.scaled(seconds / guess));
    }
}

/// The open entries of `unknowns` in either version, with the ranges of the new one. A setting that the change itself
/// gives another value is left out, because varying it would undo the change.
pub(super) fn unknowns(sides: [&Candidate; 2]) -> BTreeMap<String, Unknown> {
    let [Ok(old), Ok(new)] = sides.map(|side| &side.loaded) else { return BTreeMap::new() };
    let mut all = BTreeMap::new();
    for loaded in [old, new] {
        let mut inputs = loaded.inputs.clone();
        inputs.guessed_unknowns.clear();
        all.extend(inputs.open_unknowns(&loaded.scenario).into_iter().map(|(name, own)| (name.clone(), own.clone())));
    }
    let value =
        |loaded, path: &str| gameday_studies::trials::guessed_values::tree(loaded).find(path).map(Item::compact);
    let is_changed = |own: &Unknown| matches!(&own.range, UnknownRange::Setting { path, .. } if value(old, path) != value(new, path));
    all.retain(|_, own| !is_changed(own));
    all
}

/// A copy of `version` in which each guessed start-up time is half way to the longest that its service in `old` allows.
pub(super) fn with_slower_startups(version: &Candidate, old: &Scenario) -> Option<Candidate> {
    let mut tree = version.tree();
    for service in tree.at_mut(&["services"]).into_iter().flat_map(Item::members_in_place) {
        let ends = old.services.get(&service.name).and_then(startup_ends);
        let Some([_, from, to]) = ends else { continue };
        let range = Range { guess: Guess::Startups, from, to, unknown: None };
        range.set_startup(service, ends, range.value(0.5));
    }
    let mut slower = Candidate::new("", tree.file(), &version.folder).ok().filter(|own| own.loaded.is_ok())?;
    (slower.mistakes, slower.unused) = (version.mistakes.clone(), version.unused.clone());
    Some(slower)
}

/// The shortest, the guessed and the longest start-up time that the `old` version of a service allows, in seconds.
fn startup_ends(old: &Service) -> Option<[f64; 3]> {
    let guess = old.pod.startup.as_ref()?.mean(&Default::default()).filter(|seconds| *seconds > 0.0)?;
    let (low, high) = startup_range(guess);
    Some([low, guess, high.min(startup_limit(old)).max(guess)])
}

fn two_digits(value: f64) -> f64 {
    format!("{value:.1e}").parse().unwrap_or_else(|_| rounded(value))
}

fn time(seconds: f64) -> SimDuration {
    SimDuration::from_millis((seconds * 1e3).round() as u64)
}

/// The longer timeout of a probe whose timeout differs between two versions of a service.
fn changed_timeout(old: &Service, new: &Service) -> Option<SimDuration> {
    let pairs = [(&old.probes.liveness, &new.probes.liveness), (&old.probes.readiness, &new.probes.readiness)];
    let timeouts = pairs.into_iter().filter_map(|(old, new)| Some((old.as_ref()?.timeout, new.as_ref()?.timeout)));
    timeouts.filter(|(old, new)| old != new).map(|(old, new)| old.max(new)).max()
}

fn is_probed(service: &Service, endpoint: &str) -> bool {
    let probes = [&service.probes.startup, &service.probes.liveness, &service.probes.readiness];
    probes.into_iter().flatten().any(|probe| probe.endpoint.as_deref() == Some(endpoint))
}

/// Makes the endpoints of `service` that `is_wanted` selects, by their name and steps, wait first.
fn add_wait(service: &mut Item, seconds: f64, is_wanted: &dyn Fn(&str, &Item) -> bool) {
    for steps in service.at_mut(&["endpoints"]).into_iter().flat_map(Item::members_in_place) {
        if is_wanted(&steps.name, steps) {
            steps.members_mut().insert(0, Item::new(format!("Sleep(\"{}\")", time(seconds))));
        }
    }
}
