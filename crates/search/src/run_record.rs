//! One run of a search. Its record and its abstract states are stored, so that processes can share the work, and its goals
//! are measured after loading.

use std::io;

use gameday_analysis::assessment::{CheckId, assess};
use gameday_analysis::record::{self, RunRecord};
use gameday_loader::Loaded;
use gameday_studies::driver::{ClaimResult, Record};
use gameday_studies::study::{CellName, Fingerprint};
use sim_core::Time;
use sim_core::condition::{Condition, ConditionKind};
use sim_core::results::Verdict;
use sim_core::rng::{hash_name, mix};
use sim_core::search::Coverage;

use crate::explore::Limits;
use crate::goal::Measured;
use crate::incident_goals::Incident;
use crate::run_comparison::{RunSummary, RunSummaryCollector};
use crate::searched_scenario::{Edits, SearchedScenario};
use crate::state_coverage::States;

/// The line that separates what only a search records from the record that all commands store.
const SEPARATOR: &str = "\nrecord\n";

/// What a completed run yields.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct CompletedRun {
    /// The measured result of each search goal that is expressed as an `expect` check.
    pub(crate) checks: Vec<Measured>,
    /// The number of stores that violated their consistency guarantees.
    pub(crate) inconsistent: u64,
    /// The number of steady states that were violated, although the scenario does not allow that.
    pub(crate) violated: u64,
    /// The gaps that the run exposed, and a mismatch with the scenario's recording.
    pub(crate) gaps: Vec<Condition>,
    pub(crate) incidents: Vec<Incident>,
    pub(crate) summary: RunSummary,
}

/// The result of trying to run a variant of the searched scenario.
#[derive(Debug, PartialEq)]
pub(crate) enum SearchTrial {
    Completed(CompletedRun, Coverage),
    /// The run exceeded the simulation size limit.
    Oversized,
    /// The variant is not a valid scenario.
    Invalid,
}

impl SearchTrial {
    /// Returns the stored result for this replication of the edited scenario, or simulates it if none is stored.
    pub(crate) fn load_or_run(
        subject: &SearchedScenario,
        edits: &Edits,
        replication: u32,
        limits: &Limits<'_>,
    ) -> io::Result<ClaimResult<SearchTrial>> {
        if limits.driver.is_stopped() {
            return Ok(ClaimResult::Stopped);
        }
        let Ok((loaded, fingerprint)) = subject.variant(edits) else {
            return Ok(ClaimResult::Done(SearchTrial::Invalid));
        };
        let name = CellName { point: Fingerprint(mix(fingerprint.0 ^ hash_name("search"))), replication };
        let simulate = || StoredRun::simulate(&loaded, replication, limits);
        let stored = limits.driver.run(name, simulate)?;
        Ok(stored.map(|stored| stored.assess(subject)))
    }
}

#[derive(Debug, PartialEq)]
struct StoredRun {
    record: RunRecord,
    summary: RunSummary,
    states: Coverage,
}

impl StoredRun {
    fn simulate(loaded: &Loaded, replication: u32, limits: &Limits<'_>) -> Option<StoredRun> {
        let mut observers = (States::new(&loaded.scenario), RunSummaryCollector::new(&loaded.scenario));
        let record = record::simulate(loaded, replication, Some(&mut observers), &(), limits.driver.stop)?;
        limits.driver.progress.advanced(1.0, record.cell.events);
        Some(StoredRun { record, summary: observers.1.finish(), states: observers.0.coverage })
    }

    fn assess(self, subject: &SearchedScenario) -> SearchTrial {
        let Some(evidence) = self.record.evidence.filter(|evidence| evidence.incomplete.is_none()) else {
            return SearchTrial::Oversized;
        };
        let assessment = assess(&[&evidence]);
        // The goals are the last entries of `expect`.
        let goals = subject.goals.iter().filter(|goal| goal.expect.is_some()).rev();
        let mut checks =
            Vec::from_iter(goals.zip(assessment.checks().iter().rev()).map(|(goal, own)| goal.measured(&own.check)));
        checks.reverse();
        let is_violated = |own: &&Condition| own.kind == ConditionKind::SteadyState && own.verdict == Verdict::Fail;
        let run = CompletedRun {
            checks,
            inconsistent: assessment.checks().iter().filter(|own| matches!(own.id, CheckId::Guarantees(_))).count()
                as u64,
            violated: assessment.conditions().iter().filter(is_violated).count() as u64,
            // A drawn fault may find no target, which the scope of the search reports.
            gaps: assessment
                .doubts()
                .filter(|own| !matches!(own.kind, ConditionKind::NoEffect | ConditionKind::Chance))
                .cloned()
                .collect(),
            incidents: evidence.incidents.iter().map(Incident::from_record).collect(),
            summary: self.summary,
        };
        SearchTrial::Completed(run, self.states)
    }
}

/// Lines with tab-separated fields, whose first field names the line, followed by the record.
impl Record for StoredRun {
    fn text(&self) -> String {
        let RunSummary { behaviour, bad_share, latency_s, unready, without_victims } = &self.summary;
        let mut text = format!("run\t{behaviour}\t{bad_share}\t{latency_s}\t{unready}");
        text.extend(without_victims.iter().map(|fault| format!("\nno victim\t{fault}")));
        text.extend(self.states.0.iter().map(|(state, at)| format!("\nstate\t{state}\t{}", at.as_nanos())));
        text + SEPARATOR + &self.record.to_text()
    }

    fn parse(text: &str) -> Option<StoredRun> {
        let (own, record) = text.split_once(SEPARATOR)?;
        let mut summary = RunSummary::default();
        let mut states = Coverage::default();
        for line in own.lines() {
            match line.split('\t').collect::<Vec<_>>()[..] {
                ["run", behaviour, bad_share, latency_s, unready] => {
                    summary.behaviour = behaviour.parse().ok()?;
                    summary.bad_share = bad_share.parse().ok()?;
                    summary.latency_s = latency_s.parse().ok()?;
                    summary.unready = unready.parse().ok()?;
                }
                ["no victim", fault] => summary.without_victims.push(fault.parse().ok()?),
                ["state", state, at] => _ = states.0.insert(state.parse().ok()?, Time::from_nanos(at.parse().ok()?)),
                _ => return None,
            }
        }
        Some(StoredRun { record: RunRecord::from_text(record)?, summary, states })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_run_is_read_back_exactly_and_a_truncated_one_is_rejected() {
        let summary =
            RunSummary { behaviour: u64::MAX, bad_share: 0.1, latency_s: 0.3, unready: 2, without_victims: vec![1] };
        let mut states = Coverage::default();
        states.reach(Time::from_nanos(5), &[1]);
        let stored = StoredRun { record: RunRecord::failed("too large"), summary, states };
        let text = stored.text();
        assert_eq!(StoredRun::parse(&text[..text.len() - 3]), None);
        assert_eq!(StoredRun::parse(&text), Some(stored));
    }
}
