//! The search loop. It runs a baseline without faults, replays the schedules of earlier findings, and then tries new
//! schedules in rounds. A violation is confirmed on a second seed and shrunk.
//!
//! Rounds have fixed sizes and are evaluated in order, so the result does not depend on the number of threads. Faults
//! are shrunk before the duration and the system, because a smaller system could fail under faults that the real one
//! tolerates.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use scenarios::study::{ClaimResult, Progress, Store, gather};
use sim_core::order::Order;
use sim_core::rng::hash_name;
use sim_core::search::{Coverage, Explorer, shrink};
use sim_core::stats::Interval;
use sim_core::{Seed, SimDuration, Time};

use crate::faults::ScheduledFault;
use crate::goal::{Goal, Measured};
use crate::states::magnitude;
use crate::subject::{Case, Subject, edited};
use crate::trial::Trial;

/// Schedules of the first round, and of each at most: where runs are long, what is easily found is confirmed before time is up.
const ROUND: (u64, u64) = (2, 16);
/// If so many proposals hold no new schedule, there is none.
const PROPOSALS_MAX: usize = 2_000;
/// A finding has to fail its check with so many replications, or fewer.
const REPLICATIONS_MAX: u32 = 4;
/// What must never happen may be a rare race: so many other seeds are tried for a second time.
const SEEDS_MAX: u32 = 12;
/// The confidence of a check.
const LEVEL: f64 = 0.95;
/// In a smaller system the goal is missed by as much, give or take this factor: otherwise something else has broken.
const ALIKE: f64 = 1.25;

/// When a search ends, and who hears how far it is.
pub struct Limits<'a> {
    /// After so many runs, those that confirm and shrink among them.
    pub runs: u64,
    /// Or when this is set.
    pub stop: &'a AtomicBool,
    /// Where runs are kept, if other processes share them.
    pub store: &'a dyn Store,
    /// Hears of each run.
    pub progress: &'a dyn Progress,
    /// Hears of a finding before it is shrunk.
    pub found: &'a (dyn Fn(&Goal) + Sync),
}

/// A goal that is missed without any fault.
#[derive(Clone, Debug)]
pub struct Missed {
    /// Which.
    pub goal: Goal,
    /// By how much.
    pub calm: Measured,
    /// What the search tried to break instead; none where it cannot get twice as bad.
    pub eased: Option<Goal>,
}

/// Faults that break a goal.
#[derive(Clone, Debug)]
pub struct Finding {
    /// Which goal.
    pub goal: Goal,
    /// The faults, shrunk.
    pub schedule: Vec<ScheduledFault>,
    /// As they were found.
    pub unshrunk: Vec<ScheduledFault>,
    /// Whether they broke it in an earlier search too.
    pub is_known: bool,
    /// What became of the goal on two seeds, in the system as it is.
    pub with: [Measured; 2],
    /// And without the faults.
    pub without: [Measured; 2],
    /// Whether nothing simpler was left to try.
    pub is_minimal: bool,
    /// What its scenario has less of than the user's, as "path=value".
    pub reduced: Vec<String>,
    /// Its scenario, which fails its check.
    pub text: String,
    pub(crate) case: Case,
}

/// What a search has come to.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Goals that need no fault to be missed.
    pub missed: Vec<Missed>,
    /// How many schedules were tried, by their number of faults.
    pub tried: BTreeMap<usize, u64>,
    /// How many of them broke it in earlier searches.
    pub known: u64,
    /// How many missed a goal, but not clearly, not on both seeds, or without their faults too.
    pub doubtful: u64,
    /// How many of those leave the question open: no run was left to confirm them, or what must never happen did.
    pub open: u64,
    /// How many could not be judged: more was under way at once than a world may hold, or a goal's figure was not observed.
    pub unjudged: u64,
    /// The one that used most of a goal's allowance.
    pub closest: Option<(Vec<ScheduledFault>, Goal, Measured)>,
    /// Abstract states that were reached.
    pub states: usize,
    /// All runs.
    pub runs: u64,
    /// What breaks it.
    pub finding: Option<Finding>,
}

/// A scenario's text and a replication: all that a run depends on.
type Job = (String, u32);

/// What a run yields: by goal, and nothing where it could not be run to its end.
type Seen = Option<Vec<Measured>>;

/// That a case breaks a goal.
#[derive(Clone)]
struct Proof {
    with: [Measured; 2],
    without: [Measured; 2],
    /// With so many its check fails.
    replications: u32,
}

struct Hunt<'a> {
    subject: &'a mut Subject,
    limits: &'a Limits<'a>,
    explorer: Explorer<Vec<ScheduledFault>>,
    /// By the hash of a text, and the replication.
    seen: BTreeMap<(u64, u32), Seen>,
    /// Whether a run was wanted that the limits did not allow.
    is_spent: bool,
    /// Why a run could not be kept, which ends it.
    unkept: Option<io::Error>,
    outcome: Outcome,
}

/// Searches on rayon's current threads, the schedules that are `known` to have broken it first. Goals of `subject` that are missed
/// without faults are eased.
///
/// # Errors
///
/// If the store cannot be written.
pub fn hunt(subject: &mut Subject, known: &[Vec<ScheduledFault>], limits: &Limits<'_>) -> io::Result<Outcome> {
    let explorer = Explorer::new(Seed::new(subject.given.scenario.seed));
    let allowed = known.iter().filter(|schedule| subject.faults.allow(&subject.given.scenario, schedule));
    let known: Vec<Vec<ScheduledFault>> = allowed.cloned().collect();
    let mut hunt = Hunt {
        subject,
        limits,
        explorer,
        seen: BTreeMap::new(),
        is_spent: false,
        unkept: None,
        outcome: Outcome::default(),
    };
    if hunt.calm() {
        // One by one: the first is the simplest.
        let mut finding = known.into_iter().find_map(|schedule| hunt.round(&[schedule], true));
        hunt.outcome.known = hunt.outcome.tried.values().sum();
        finding = finding.or_else(|| hunt.round(&hunt.subject.faults.obvious(), false));
        while finding.is_none() && !hunt.is_spent {
            let schedules = hunt.propose();
            hunt.is_spent = schedules.is_empty();
            finding = hunt.round(&schedules, false);
        }
        hunt.outcome.finding = finding;
    }
    hunt.unkept.map_or(Ok(Outcome { states: hunt.explorer.states(), ..hunt.outcome }), Err)
}

impl Hunt<'_> {
    /// Runs those of `jobs` side by side that have not been run, as far as the limits allow; the states of each that it ran.
    fn run(&mut self, jobs: &[Job]) -> BTreeMap<usize, Coverage> {
        let name = |index: usize| (hash_name(&jobs[index].0), jobs[index].1);
        let mut new: Vec<usize> = (0..jobs.len()).filter(|index| !self.seen.contains_key(&name(*index))).collect();
        let (subject, limits) = (&*self.subject, self.limits);
        let left = usize::try_from(limits.runs - self.outcome.runs).unwrap_or(usize::MAX);
        self.is_spent |= new.len() > left;
        new.truncate(left);
        let ran = gather(&new, |index| Trial::of(subject, &jobs[*index].0, jobs[*index].1, limits));
        let ran = ran.map_err(|error| self.unkept = Some(error)).unwrap_or_default();
        self.is_spent |= limits.stop.load(Ordering::Relaxed) || self.unkept.is_some();
        let mut states = BTreeMap::new();
        for (index, got) in new.into_iter().zip(ran) {
            let ClaimResult::Done(Trial(ran)) = got else { continue };
            let (seen, coverage) = ran.unzip();
            self.outcome.runs += 1;
            self.seen.insert(name(index), seen);
            states.insert(index, coverage.unwrap_or_default());
        }
        states
    }

    fn seen(&self, (text, replication): &Job) -> Option<&Vec<Measured>> {
        self.seen.get(&(hash_name(text), *replication))?.as_ref()
    }

    /// What becomes of a goal in each of `jobs`.
    fn measure<const N: usize>(&mut self, jobs: [(&str, u32); N], goal: usize) -> Option<[Measured; N]> {
        let jobs = jobs.map(|(text, replication)| (text.to_owned(), replication));
        self.run(&jobs);
        let all: Option<Vec<Measured>> = jobs.iter().map(|job| Some(self.seen(job)?[goal].clone())).collect();
        all?.try_into().ok()
    }

    /// Runs it without faults, and eases the goals that it misses so. Whether any is left for faults to break.
    fn calm(&mut self) -> bool {
        let text = self.subject.control(&self.subject.case(Vec::new()));
        for coverage in self.run(&[(text.clone(), 0), (text.clone(), 1)]).values() {
            self.explorer.learn(&Vec::new(), coverage);
        }
        let mut left = Vec::new();
        for (index, goal) in self.subject.goals.clone().into_iter().enumerate() {
            let Some([one, other]) = self.measure([(&text, 0), (&text, 1)], index) else {
                self.outcome.unjudged += u64::from(!self.is_spent);
                return false;
            };
            let calm = if other.used > one.used { other } else { one };
            if calm.is_kept() {
                left.push(goal);
                continue;
            }
            let eased = goal.eased(&calm);
            left.extend(eased.clone());
            self.outcome.missed.push(Missed { goal, calm, eased });
        }
        self.subject.goals = left;
        !self.subject.goals.is_empty()
    }

    /// A round of schedules that have not been tried.
    fn propose(&mut self) -> Vec<Vec<ScheduledFault>> {
        let (subject, mut round) = (&*self.subject, Vec::new());
        let size = self.outcome.tried.values().sum::<u64>().clamp(ROUND.0, ROUND.1) as usize;
        for _ in 0..PROPOSALS_MAX {
            let schedule = self.explorer.propose(&subject.faults);
            let is_new = || !self.seen.contains_key(&(hash_name(&subject.text(&subject.case(schedule.clone()))), 0));
            if subject.faults.allow(&subject.given.scenario, &schedule) && !round.contains(&schedule) && is_new() {
                round.push(schedule);
            }
            if round.len() == size {
                break;
            }
        }
        round
    }

    /// Tries `schedules`; of those that miss a goal, the worst that can be confirmed is the finding.
    fn round(&mut self, schedules: &[Vec<ScheduledFault>], is_known: bool) -> Option<Finding> {
        let cases: Vec<Case> = schedules.iter().map(|schedule| self.subject.case(schedule.clone())).collect();
        let jobs: Vec<Job> = cases.iter().map(|case| (self.subject.text(case), 0)).collect();
        let mut suspects = Vec::new();
        for (index, mut coverage) in self.run(&jobs) {
            let schedule = &schedules[index];
            *self.outcome.tried.entry(schedule.len()).or_default() += 1;
            let seen = self.seen(&jobs[index]).cloned().unwrap_or_default();
            self.outcome.unjudged += u64::from(seen.is_empty() || seen.iter().any(|measured| measured.value.is_nan()));
            self.outcome.doubtful += u64::from(!seen.iter().all(Measured::is_kept));
            for (goal, measured) in seen.into_iter().enumerate() {
                // To have come so near is a state too.
                let nearness = magnitude((measured.used * measured.used * 1_024.0) as u64);
                coverage.reach(Time::ZERO + SimDuration::from_secs(schedule[0].at), &[goal as u64, nearness]);
                suspects.extend(measured.is_clearly_missed().then_some((measured.used, index, goal)));
                if measured.used > self.outcome.closest.as_ref().map_or(0.0, |(.., closest)| closest.used) {
                    self.outcome.closest = Some((schedule.clone(), self.subject.goals[goal].clone(), measured));
                }
            }
            self.explorer.learn(schedule, &coverage);
        }
        suspects.order_by(|a, b| b.0.total_cmp(&a.0));
        suspects.into_iter().find_map(|(_, index, goal)| {
            let proof = self.confirm(&cases[index], goal, &|_| true);
            self.outcome.open += u64::from(proof.is_none() && (self.is_spent || self.subject.goals[goal].is_never()));
            let proof = proof?;
            (self.limits.found)(&self.subject.goals[goal]);
            Some(self.finding(&cases[index], goal, proof, is_known))
        })
    }

    /// Whether a case misses a goal clearly on two seeds, which keep it without its faults, and whether `gameday run` would say so.
    fn confirm(&mut self, case: &Case, goal: usize, is_alike: &dyn Fn(&Measured) -> bool) -> Option<Proof> {
        let (text, control) = (self.subject.text(case), self.subject.control(case));
        let [first] =
            self.measure([(&text, 0)], goal).filter(|[first]| first.is_clearly_missed() && is_alike(first))?;
        let mut other = 1;
        while self.subject.goals[goal].is_never()
            && other < SEEDS_MAX
            && self.measure([(&text, other)], goal)?[0].is_kept()
        {
            other += 1;
        }
        let [second, without @ ..] = self.measure([(&text, other), (&control, 0), (&control, other)], goal)?;
        if !second.is_clearly_missed() || !without.iter().all(Measured::is_kept) {
            return None;
        }
        // One bad minute leaves a single run's interval wide: then it takes several to fail the check.
        let (mut values, mut fails) = (vec![first.value], first.fails);
        while !fails && values.len() < REPLICATIONS_MAX as usize {
            let [next] = self.measure([(&text, values.len() as u32)], goal)?;
            values.push(next.value);
            let Interval { low, high, .. } = Interval::of(&values, LEVEL)?;
            let is_missed = |value: f64| self.subject.goals[goal].used(value.max(0.0), &first.unit) > 1.0;
            fails = is_missed(low) && is_missed(high);
        }
        fails.then_some(Proof { with: [first, second], without, replications: values.len() as u32 })
    }

    /// Shrinks a case that has a proof.
    fn shrunk(
        &mut self,
        (case, mut proof): (Case, Proof),
        goal: usize,
        simpler: &dyn Fn(&Case) -> Vec<Case>,
        is_alike: &dyn Fn(&Measured) -> bool,
    ) -> (Case, Proof) {
        let case = shrink(case, simpler, |case| {
            (!self.is_spent).then(|| self.confirm(case, goal, is_alike).map(|found| proof = found).is_some())
        });
        (case, proof)
    }

    fn finding(&mut self, found: &Case, goal: usize, proof: Proof, is_known: bool) -> Finding {
        let subject = self.subject.clone();
        let milder = |case: &Case| {
            let simpler = subject.faults.simpler(&case.schedule).into_iter();
            let allowed = simpler.filter(|schedule| subject.faults.allow(&subject.given.scenario, schedule));
            allowed.map(|schedule| subject.case(schedule)).collect()
        };
        let mildest = self.shrunk((found.clone(), proof), goal, &milder, &|_| true);
        let Proof { with, without, .. } = mildest.1.clone();
        let shortest = self.shrunk(mildest, goal, &|case| subject.shorter(case), &|_| true);
        let used = shortest.1.with[0].used;
        let is_alike = |measured: &Measured| (used / ALIKE..=used * ALIKE).contains(&measured.used);
        let (case, proof) = self.shrunk(shortest, goal, &|case| subject.smaller(case), &is_alike);
        let goal = subject.goals[goal].clone();
        let mut edits =
            vec![format!("description={:?}", format!("Found by gameday search. Violates the goal: {}.", goal.words()))];
        if proof.replications != subject.given.scenario.replications {
            edits.push(format!("replications={}", proof.replications));
        }
        let shorter = (case.duration < subject.duration).then(|| format!("duration={}", case.duration));
        Finding {
            goal,
            schedule: case.schedule.clone(),
            unshrunk: found.schedule.clone(),
            is_known,
            with,
            without,
            is_minimal: !self.is_spent,
            reduced: shorter
                .into_iter()
                .chain(case.sizes.iter().map(|(path, size)| format!("{path}={size}")))
                .collect(),
            text: edited(&subject.text(&case), &edits),
            case,
        }
    }
}
