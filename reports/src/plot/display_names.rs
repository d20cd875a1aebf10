//! Display labels for the enumerated values and series names in results.
//!
//! The values are part of the output format and never change, so pages and charts translate them here. A value that is
//! not listed is shown as it is. The `play` page has the same labels in `html/map/map.js` and `panels.js`.

use sim_core::logs::JournalEvent;

use crate::format;

/// The label of the whole run's row in health views. The run has no name in the results.
pub(crate) const ALL_REQUESTS: &str = "all requests";

/// Converts a `CAUSE at NAME` key of the `causes` series to a label, by replacing the cause with its display name.
pub(super) fn located_cause(subject: &str) -> String {
    subject
        .split_once(" at ")
        .map_or_else(|| subject.to_owned(), |(kind, name)| format!("{} at {name}", format::cause(kind)))
}

/// The label of an event of the journal.
pub(crate) fn event(event: JournalEvent) -> &'static str {
    match event {
        JournalEvent::Injected => "injected",
        JournalEvent::FaultEnded => "fault ended",
        JournalEvent::ActionReverted => "reverted",
        JournalEvent::SteadyStateMet => "steady state met",
        JournalEvent::SteadyStateViolated => "steady state violated",
        JournalEvent::Halted => "experiment aborted",
        JournalEvent::Breaker => "circuit breaker",
        JournalEvent::NewLeader => "leader elected",
        JournalEvent::Violation => "safety violation",
        JournalEvent::DnsRenewed => "DNS updates resumed",
        JournalEvent::DnsStale => "DNS updates stopped",
        JournalEvent::Healed => "recovered",
        JournalEvent::NotHealed => "recovery failed",
        JournalEvent::NotHealedYet => "recovery in progress",
        other => other.label(),
    }
}

/// Converts the details of a journal entry to display text. For the end of a fault, "strike 3" becomes
/// "injection 3".
pub(crate) fn event_details(event: JournalEvent, details: &str) -> String {
    match details.strip_prefix("strike ").filter(|_| event == JournalEvent::FaultEnded) {
        Some(number) => format!("injection {number}"),
        None => details.to_owned(),
    }
}

/// The chart title for a series of a component, shard, policy or workload, if its name is not a clear title.
pub(super) fn series_title(name: &str) -> Option<&'static str> {
    Some(match name {
        "avoided" => "Duplicate operations prevented",
        "away" => "Time to reconnect",
        "copies" => "Available data replicas",
        "cut" => "Dropped connections",
        "done" => "Operations applied",
        "done_again" => "Duplicate operations applied",
        "drill_rpo" => "RPO in restore drills",
        "drill_rto" => "RTO in restore drills",
        "ended" => "Calls that timed out",
        "expelled" => "Consumers removed from their group",
        "fullest" => "Most connections on one replica",
        "gave_up" => "Requests that timed out waiting",
        "handled" => "Records processed",
        "handled_again" => "Records reprocessed",
        "held" => "Delayed calls",
        "in_doubt" => "In-doubt transactions",
        "inside" => "Calls in flight",
        "lost" => "Lost writes",
        "over_budget" => "Retries denied by the retry budget",
        "overrun" => "Lock holders that outlived their lease",
        "refused" => "Rejections",
        "rpo" => "Data loss window (RPO)",
        "rto" => "Restore time (RTO)",
        "stale" => "Stale reads",
        "stopped" => "Partitions without a consumer",
        "unwritten" => "Unflushed writes",
        "violations" => "Safety violations",
        "wait" => "Wait time",
        "waited" => "Row lock wait time",
        "worst_lag" => "Maximum partition lag",
        _ => return None,
    })
}

/// The label of a unit on an axis.
pub(super) fn unit(unit: &str) -> &str {
    match unit {
        "servers" | "copies" => "replicas",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn display_labels_replace_known_values_but_not_user_supplied_names() {
        assert_eq!(located_cause("wait for a worker at slow server"), "queueing for a worker at slow server");
        assert_eq!(located_cause("network at shop at home"), "network at shop at home");
        assert_eq!(event_details(JournalEvent::FaultEnded, "strike 3"), "injection 3");
        assert_eq!(event_details(JournalEvent::Injected, "strike 3"), "strike 3");
    }

    #[test]
    fn series_title_is_overridden_only_for_listed_series() {
        assert_eq!([series_title("handled_again"), series_title("hit_ratio")], [Some("Records reprocessed"), None]);
    }
}
