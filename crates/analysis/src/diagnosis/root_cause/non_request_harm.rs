//! Finds the root causes of incidents that clients do not see as failed or slow requests, such as backlogs and lost
//! data.
//!
//! Each kind of harm starts its own chain, such as "consumers fall behind" or "retries repeat the operation". Where the
//! chain reaches calls that fail or are slow, it continues with the same analysis as for client requests.
//! Replication and backups are not traced, so the causes of lost and stale data also refer to the injected faults.

mod backlogs;
mod blocked_operations;
mod degraded_responses;
mod hosted_logs;
mod lost_or_stale_data;
mod message_delivery;
mod repeated_operations;

use std::ops::Range;

use models::component::HarmSignal;
use models::requests::attribution::{Held, Part};
use models::requests::plan::SiteId;
use sim_core::cause_kind::CauseKind;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;
use sim_core::root_cause::{Cause, Evidence, Why};

use super::Analysis;
use super::baseline::change;
use crate::metrics::Replication;

/// A value counts as having risen if it exceeds this multiple of its level before the incident.
const RISEN: f64 = 1.5;
/// How many seconds before an incident to search for its cause. For example, a consumer dies some time before its
/// session expires.
const LOOKBACK: f64 = 60.0;
/// The period analysed for a backlog ends this many sampling intervals after the backlog starts to peak.
const PEAK_STEPS: usize = 2;

/// A causal chain, and the service, component or other part of the system where its root cause lies. The chain is empty
/// if no cause was found.
type Chain = (Why, Option<Part>);

/// Returns the causal chain of `incident`, and the part of the system where its root cause lies. Narrows
/// `analysis` to the period that the chain explains.
pub(super) fn explain(analysis: &mut Analysis<'_>, replication: &Replication, incident: &DegradedPeriod) -> Chain {
    let layout = analysis.layout;
    let steps = analysis.measure.run.steps.len();
    if steps == 0 {
        return Chain::default();
    }
    let start = analysis.during.start.min(steps - 1);
    analysis.during = start..analysis.during.end.max(start + 1);
    let component = || layout.component(&incident.subject);
    let chain = match incident.harm() {
        Harm::Backlog => {
            // Analyse only up to the backlog's peak, because the cause may be gone while the backlog drains.
            let peak = analysis.step_at(incident.worst.1) + PEAK_STEPS;
            let peak = peak.clamp(start + 1, analysis.during.end);
            if !analysis.is_backlog_stuck(component(), peak) {
                analysis.during.end = peak;
            }
            analysis.why_backlog(component())
        }
        Harm::DeadLetters => analysis.why_discarded(component()),
        Harm::Redelivery => analysis.why_redelivered(component()),
        Harm::RepeatedOperations => analysis.why_repeated(component(), incident.size() as f64),
        Harm::LostWrites => analysis.why_lost(component()),
        Harm::StaleReads => analysis.why_stale(component()),
        Harm::DegradedResponses => analysis.why_degraded(layout.workload(&incident.subject)),
        Harm::BlockedDrain => analysis.why_drain_is_blocked(replication, incident),
        Harm::BlockedRollout => analysis.why_rollout_is_blocked(replication, incident),
        _ => Chain::default(),
    };

    if incident.harm().is_permanent() && start == 0 && analysis.is_mostly_from_warm_up(incident) {
        return only_the_direct_cause(chain);
    }
    chain
}

/// Calls and resources are not measured during the warm-up, so deeper causes would rest on what happened later.
fn only_the_direct_cause((why, _): Chain) -> Chain {
    let Some(direct) = why.chain.into_iter().next() else { return Chain::default() };
    let note = "this happened during the warm-up; `--set warm_up=0s` shows the deeper cause".to_owned();
    Finding { cause: Cause { evidence: Vec::new(), is_certain: false, ..direct }, at: None }.noting(note).root()
}

/// A cause in a causal chain, before any deeper cause has been attached to it.
struct Finding {
    cause: Cause,
    at: Option<Part>,
}

impl Finding {
    fn with(mut self, evidence: impl IntoIterator<Item = Evidence>) -> Finding {
        self.cause.evidence.extend(evidence);
        self
    }

    fn noting(self, text: String) -> Finding {
        self.with([Evidence::Seen(text)])
    }

    fn certain_if(mut self, is_certain: bool) -> Finding {
        self.cause.is_certain = is_certain;
        self
    }

    /// Creates a causal chain whose only entry, and so its root cause, is this finding.
    fn root(self) -> Chain {
        (Why { chain: vec![self.cause], share: 1.0, ..Why::default() }, self.at)
    }

    /// Prepends this finding to a deeper causal chain. If that chain is empty, this finding is the root cause.
    fn or_deeper(self, (mut why, root): Chain) -> Chain {
        if why.chain.is_empty() {
            return self.root();
        }
        why.chain.insert(0, self.cause);
        (why, root)
    }

    /// Prepends this finding, which is only a symptom, to `deeper`. If `deeper` is empty, the finding becomes an
    /// uncertain root cause.
    fn because(self, deeper: Chain) -> Chain {
        let is_certain = self.cause.is_certain && !deeper.0.chain.is_empty();
        self.certain_if(is_certain).or_deeper(deeper)
    }
}

impl Analysis<'_> {
    fn found(&self, kind: CauseKind, at: Part, claim: String) -> Finding {
        Finding { cause: self.finding(kind, at, claim, Vec::new()), at: Some(at) }
    }

    /// Whether most of an `incident` that cannot be undone happened before the measurements began.
    fn is_mostly_from_warm_up(&self, incident: &DegradedPeriod) -> bool {
        let id = self.layout.component(&incident.subject);
        let mut early = 0;
        for signal in self.settings_of(id).1.harms() {
            if let HarmSignal::Every { harm, events, .. } = signal
                && harm == incident.harm()
            {
                let meters = events.iter().flat_map(|name| self.readings_of(id).meters(name));
                early += meters.map(|meter| meter.harm_in_warm_up).sum::<u64>();
            }
        }
        2 * early > incident.size()
    }

    /// A copy of this analysis whose period starts `seconds` earlier.
    fn looking_back(&self, seconds: f64) -> Self {
        let mut earlier = self.clone();
        earlier.during.start = self.step_at(self.time(self.during.start) - seconds).min(self.during.start);
        earlier
    }

    /// The sum of a series over the incident.
    fn total_of(&self, series: &[f64]) -> f64 {
        series[self.during.clone()].iter().sum()
    }

    /// The rate per second of a series of counts, before the incident and during it.
    fn rates_of(&self, series: &[f64]) -> (f64, f64) {
        let rate = |steps: Range<usize>| series[steps.clone()].iter().sum::<f64>() / self.seconds(&steps);
        (rate(0..self.onset), rate(self.during.clone()))
    }

    /// The number of attempts from `sites` that failed during the incident.
    fn failed_attempts(&self, sites: &[SiteId]) -> f64 {
        sites.iter().flat_map(|site| self.holders(Held::Failure(*site))).map(|(_, count)| count).sum()
    }
}

/// Returns evidence of a rise if `during` is more than `RISEN` times `before`.
fn rise(what: &str, unit: &str, (before, during): (f64, f64)) -> Option<Evidence> {
    tracing::debug!(what, before, during, threshold = RISEN * before, "tested for a rise");
    let has_risen = during > RISEN * before && during.is_finite();
    has_risen.then(|| change(what, unit, (before, during)))
}

/// Formats a duration for display: "450 ms", "42 s" or "8 min".
fn duration(seconds: f64) -> String {
    match seconds {
        ..1.0 => format!("{:.0} ms", 1e3 * seconds),
        ..120.0 => format!("{seconds:.0} s"),
        _ => format!("{:.0} min", seconds / 60.0),
    }
}
