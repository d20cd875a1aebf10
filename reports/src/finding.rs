//! Describes a run that a fault search has found, with a summary and a timeline of events.

use sim_core::harm::Harm;
use sim_core::logs::{JournalEntry, JournalEvent};
use sim_core::order::Order;
use sim_core::results::Results;

use crate::format;
use crate::summary::summarise;

/// The maximum number of system reactions, such as leader elections, that a timeline lists. journal.csv has all of
/// them.
const REACTIONS_MAX: usize = 12;

/// The sentences that open the run's report, the most serious finding first.
pub fn why(results: &Results) -> Vec<String> {
    let summary = summarise(results);
    [summary.headline].into_iter().chain(summary.details).collect()
}

/// Formats a value with its unit. An infinite latency is shown as "n/a", because it means that no request succeeded.
pub fn quantity(value: f64, unit: &str) -> String {
    let is_count = Harm::ALL.iter().any(|harm| harm.unit() == unit);
    match unit.strip_suffix('s').filter(|_| is_count && value == 1.0) {
        _ if value.is_infinite() => "n/a (no request succeeded)".to_owned(),
        Some(singular) => format!("1 {singular}"),
        None => format::quantity(value, unit),
    }
}

/// The start and end of an incident in seconds, as text: "from 0:01:00 to 0:02:30".
pub fn period(from_s: Option<f64>, to_s: Option<f64>) -> String {
    let end = to_s.map_or("the end of the run".to_owned(), format::clock);
    format!("from {} to {end}", from_s.map_or("the start".to_owned(), format::clock))
}

/// The faults, the system's reactions to them and the incidents, as pairs of a time and a description, in order.
pub fn timeline(results: &Results) -> Vec<(String, String)> {
    let mut lines: Vec<(f64, String)> = Vec::new();
    let mut reactions = 0;
    let is_reaction = |entry: &&JournalEntry| !matches!(entry.event, JournalEvent::Injected | JournalEvent::Action);
    for JournalEntry { t_s, event: kind, subject, details } in results.logs.journal.iter().skip_while(is_reaction) {
        let details = if details.is_empty() { String::new() } else { format!(": {details}") };
        reactions += usize::from(!matches!(kind, JournalEvent::Injected | JournalEvent::FaultEnded));
        let line = match kind {
            JournalEvent::Injected => format!("{subject} injected{details}"),
            JournalEvent::FaultEnded => format!("{subject} cleared"),
            _ if reactions <= REACTIONS_MAX => format!("{} {subject}{details}", event(*kind)),
            _ if reactions == REACTIONS_MAX + 1 => "(journal.csv of a run lists all further events)".to_owned(),
            _ => continue,
        };
        lines.push((*t_s, line));
    }
    for incident in &results.troubles {
        let subject = match incident.harm() {
            Harm::Requests => incident.subject.clone(),
            harm => format!("{} ({})", incident.subject, harm.label()),
        };
        lines.push((incident.from_s.unwrap_or(0.0), format!("{subject}: incident starts")));
        lines.push(match incident.to_s {
            Some(to) => (to, format!("{subject}: incident ends")),
            None => (results.simulated_seconds, format!("{subject}: not recovered at the end of the run")),
        });
    }
    lines.order_by(|a, b| a.0.total_cmp(&b.0));
    lines.into_iter().map(|(at, line)| (format::clock(at), line)).collect()
}

/// The text of an event in a timeline. The caller appends the name of the event's
/// subject.
fn event(what: JournalEvent) -> &'static str {
    match what {
        JournalEvent::Action => "operator action:",
        JournalEvent::ActionReverted => "operator action reverted:",
        JournalEvent::SteadyStateMet => "steady state restored:",
        JournalEvent::SteadyStateViolated => "steady state violated:",
        JournalEvent::Halted => "experiment halted by",
        JournalEvent::Breaker => "circuit breaker",
        JournalEvent::NewLeader => "new leader",
        JournalEvent::NoLeader => "no leader in",
        JournalEvent::TwoPrimaries => "two primaries in",
        JournalEvent::OnePrimary => "one primary in",
        JournalEvent::WritesLost => "writes lost in",
        JournalEvent::DnsRenewed => "DNS records refreshed by the",
        JournalEvent::DnsStale => "DNS records not refreshed by the",
        JournalEvent::Violation => "consistency guarantee violated by",
        JournalEvent::Healed => "recovered",
        JournalEvent::NotHealed => "failed to recover",
        JournalEvent::NotHealedYet => "still recovering",
        other => other.label(),
    }
}
