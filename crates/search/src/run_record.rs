//! One run of a search: its checks, incidents and abstract states, stored so that processes can share the work.

use std::io;
use std::sync::atomic::Ordering;

use gameday_experiments::study::{CellName, ClaimResult, Fingerprint, Record, once};
use language::Loaded;
use sim_core::Time;
use sim_core::harm::Harm;
use sim_core::rng::{hash_name, mix};
use sim_core::search::Coverage;

use crate::explore::Limits;
use crate::goal::{self, Goal, Measured};
use crate::incident_goals::Incident;
use crate::run_comparison::{RunSummary, RunSummaryCollector};
use crate::searched_scenario::{Edits, Subject};
use crate::state_coverage::States;

/// The marker that ends a stored search run, to show that it was written completely.
const END: &str = "end\n";

/// What a completed run yields.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct CompletedRun {
    /// The measured result of each search goal that is expressed as an `expect` check.
    pub(crate) checks: Vec<Measured>,
    /// The number of stores that violated their consistency guarantees.
    pub(crate) inconsistent: u64,
    pub(crate) incidents: Vec<Incident>,
    pub(crate) summary: RunSummary,
}

/// The result of trying to run a variant of the searched scenario.
#[derive(Debug, PartialEq)]
pub(crate) enum SearchTrial {
    Completed(CompletedRun, Coverage),
    /// The run exceeded the simulation size limit.
    Oversized,
    /// The variant is not a valid scenario. This result is never stored.
    Invalid,
}

impl SearchTrial {
    /// Returns the stored result for this replication of the edited scenario, or simulates it if none is stored.
    pub(crate) fn load_or_run(
        subject: &Subject,
        edits: &Edits,
        replication: u32,
        limits: &Limits<'_>,
    ) -> io::Result<ClaimResult<SearchTrial>> {
        if limits.stop.load(Ordering::Relaxed) {
            return Ok(ClaimResult::Stopped);
        }
        let Ok((loaded, fingerprint)) = subject.variant(edits) else {
            return Ok(ClaimResult::Done(SearchTrial::Invalid));
        };
        let identity = |goal: &Goal| hash_name(&goal.expect.as_ref().map(goal::written).unwrap_or_default());
        let all = subject.goals.iter().fold(fingerprint.0, |hash, goal| mix(hash ^ identity(goal)));
        let make = || {
            let oversized = || (!limits.stop.load(Ordering::Relaxed)).then_some(SearchTrial::Oversized);
            run(subject, &loaded, replication, limits).or_else(oversized)
        };
        let name = CellName { point: Fingerprint(all), replication };
        once((limits.store, limits.stop), name, || limits.progress.advanced(1.0, 0), Some(make))
    }
}

fn run(subject: &Subject, loaded: &Loaded, replication: u32, limits: &Limits<'_>) -> Option<SearchTrial> {
    let Loaded { scenario, inputs, .. } = loaded;
    let mut observers = (States::new(scenario), RunSummaryCollector::new(scenario));
    let found = gameday_analysis::run::assess((scenario, inputs), replication, &|_| {}, &mut observers, limits.stop)?;
    limits.progress.advanced(1.0, found.events);
    // Take the goals' results from the end of the checks. Violated store guarantees and the other `expect` entries
    // precede them.
    let goals: Vec<&Goal> = subject.goals.iter().filter(|goal| goal.expect.is_some()).collect();
    let checks = &found.checks[found.checks.len() - goals.len()..];
    let run = CompletedRun {
        checks: goals.iter().zip(checks).map(|(goal, check)| goal.measured(check)).collect(),
        inconsistent: (found.checks.len() - scenario.expect.len()) as u64,
        incidents: found.incidents.iter().map(Incident::from_period).collect(),
        summary: observers.1.finish(),
    };
    Some(SearchTrial::Completed(run, observers.0.coverage))
}

/// One record per line, with tab-separated fields. The first field names the record.
impl Record for SearchTrial {
    fn text(&self) -> String {
        let SearchTrial::Completed(CompletedRun { checks, inconsistent, incidents, summary }, states) = self else {
            return END.to_owned();
        };
        let RunSummary { behaviour, bad_share, latency_s, unready, without_victims } = summary;
        let time = |seconds: &Option<f64>| seconds.map(|seconds| seconds.to_string()).unwrap_or_default();
        let mut text = format!("run\t{inconsistent}\t{behaviour}\t{bad_share}\t{latency_s}\t{unready}\n");
        for Measured { value, unit, used, fails, .. } in checks {
            text += &format!("check\t{value}\t{unit}\t{used}\t{fails}\n");
        }
        for Incident { harm, subject, from_s, to_s, size } in incidents {
            text += &format!("incident\t{}\t{subject}\t{}\t{}\t{size}\n", harm.id(), time(from_s), time(to_s));
        }
        text.extend(without_victims.iter().map(|fault| format!("no victim\t{fault}\n")));
        text.extend(states.0.iter().map(|(state, at)| format!("state\t{state}\t{}\n", at.as_nanos())));
        text + END
    }

    fn parse(text: &str) -> Option<SearchTrial> {
        let mut run = CompletedRun::default();
        let mut states = Coverage::default();
        let time = |text: &str| if text.is_empty() { Some(None) } else { text.parse::<f64>().ok().map(Some) };
        for line in text.strip_suffix(END)?.lines() {
            match line.split('\t').collect::<Vec<_>>()[..] {
                ["run", inconsistent, behaviour, bad_share, latency_s, unready] => {
                    run.inconsistent = inconsistent.parse().ok()?;
                    run.summary.behaviour = behaviour.parse().ok()?;
                    run.summary.bad_share = bad_share.parse().ok()?;
                    run.summary.latency_s = latency_s.parse().ok()?;
                    run.summary.unready = unready.parse().ok()?;
                }
                ["check", value, unit, used, fails] => run.checks.push(Measured {
                    value: value.parse().ok()?,
                    unit: unit.to_owned(),
                    used: used.parse().ok()?,
                    fails: fails.parse().ok()?,
                    is_ongoing: false,
                }),
                ["incident", harm, subject, from_s, to_s, size] => run.incidents.push(Incident {
                    harm: *Harm::ALL.iter().find(|known| known.id() == harm)?,
                    subject: subject.to_owned(),
                    from_s: time(from_s)?,
                    to_s: time(to_s)?,
                    size: size.parse().ok()?,
                }),
                ["no victim", fault] => run.summary.without_victims.push(fault.parse().ok()?),
                ["state", state, at] => _ = states.0.insert(state.parse().ok()?, Time::from_nanos(at.parse().ok()?)),
                _ => return None,
            }
        }
        Some(if text == END { SearchTrial::Oversized } else { SearchTrial::Completed(run, states) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_trial_is_read_back_exactly() {
        let incident =
            Incident { harm: Harm::Backlog, subject: "jobs".to_owned(), from_s: Some(0.5), to_s: None, size: 7 };
        let summary =
            RunSummary { behaviour: u64::MAX, bad_share: 0.1, latency_s: 0.3, unready: 2, without_victims: vec![1] };
        let run = CompletedRun {
            checks: vec![Measured::count(3, "writes")],
            inconsistent: 1,
            incidents: vec![incident],
            summary,
        };
        let mut states = Coverage::default();
        states.reach(Time::from_nanos(5), &[1]);
        for trial in [SearchTrial::Completed(run, states), SearchTrial::Oversized] {
            assert_eq!(SearchTrial::parse(&trial.text()), Some(trial));
        }
    }
}
