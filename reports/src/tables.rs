//! Formats the event logs and the other lists of a run as tables of text, which become its CSV files.
//!
//! The names of the tables, columns and values are stored data, and docs/reference/output.md describes them.

use sim_core::harm::Harm;
use sim_core::logs::{Logs, NodeState};
use sim_core::results::Results;
use sim_core::trigger::Attribution;

/// A table of formatted cells.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    /// The name of its file, without the extension.
    pub name: &'static str,
    /// The column headers, which include their units, such as "t_s".
    pub columns: Vec<&'static str>,
    /// The rows, each as long as `columns`.
    pub rows: Vec<Vec<String>>,
}

/// The header of a column, and the function that formats its cell for an entry.
type Column<T> = (&'static str, fn(&T) -> String);

fn table<'a, T: 'a>(name: &'static str, entries: impl IntoIterator<Item = &'a T>, columns: &[Column<T>]) -> Table {
    let mut rows = Vec::new();
    for entry in entries {
        rows.push(columns.iter().map(|(_, cell)| cell(entry)).collect());
    }
    Table { name, columns: columns.iter().map(|(header, _)| *header).collect(), rows }
}

fn optional(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

fn rounded(value: impl Into<Option<f64>>, decimals: usize) -> String {
    optional(value.into().map(|value| format!("{value:.decimals$}")))
}

/// Every table of `results`, including the empty ones.
pub fn tables(results: &Results) -> Vec<Table> {
    let logs = &results.logs;
    [chaos(logs), cluster(logs), releases(logs), calls(logs), alerts(logs), verdict(results)].concat()
}

fn chaos(logs: &Logs) -> Vec<Table> {
    vec![
        table(
            "faults",
            &logs.faults,
            &[
                ("fault", |own| own.fault.clone()),
                ("strike", |own| own.number.to_string()),
                ("begun_s", |own| own.begun_s.to_string()),
                ("ended_s", |own| optional(own.ended_s)),
                ("victims", |own| own.victims.to_string()),
                ("hit", |own| own.hit.clone()),
                ("detect_s", |own| optional(own.detect_s)),
                ("recover_s", |own| optional(own.recover_s)),
                ("good_before_pct", |own| rounded(own.good_before_pct, 3)),
                ("good_during_pct", |own| rounded(own.good_during_pct, 3)),
                ("good_after_pct", |own| rounded(own.good_after_pct, 3)),
                ("bad_during", |own| own.bad_during.to_string()),
            ],
        ),
        table(
            "actions",
            &logs.actions,
            &[
                ("action", |own| own.action.clone()),
                ("done_s", |own| own.done_s.to_string()),
                ("ended_s", |own| optional(own.ended_s)),
            ],
        ),
        table(
            "journal",
            &logs.journal,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("what", |own| own.event.label().to_owned()),
                ("of", |own| own.subject.clone()),
                ("how", |own| own.details.clone()),
            ],
        ),
        table(
            "partitions",
            &logs.partitions,
            &[
                ("from_s", |own| own.from_s.to_string()),
                ("to_s", |own| optional(own.to_s)),
                ("part", |own| own.part.clone()),
                ("region", |own| optional(own.region.as_ref())),
                ("zone", |own| optional(own.zone)),
                ("other_part", |own| own.other_part.clone()),
                ("description", |own| own.description.clone()),
            ],
        ),
    ]
}

fn cluster(logs: &Logs) -> Vec<Table> {
    vec![
        table(
            "unplaced",
            &logs.unplaced,
            &[
                ("deployment", |own| own.deployment.clone()),
                ("pods", |own| own.pods.to_string()),
                ("why", |own| own.why.clone()),
            ],
        ),
        table(
            "healing",
            &logs.healing,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("what", |own| own.subject.clone()),
                ("why", |own| own.cause.to_owned()),
                ("action", |own| own.action.to_owned()),
                ("success", |own| own.end.label().to_owned()),
                ("took_s", |own| own.took_s.to_string()),
            ],
        ),
        table(
            "scaling",
            &logs.scaling,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("deployment", |own| own.deployment.clone()),
                ("from", |own| own.from.to_string()),
                ("to", |own| own.to.to_string()),
                ("reason", |own| own.reason.to_owned()),
            ],
        ),
        table(
            "placement",
            &logs.placement,
            &[
                ("node", |own| own.node.clone()),
                ("deployment", |own| own.deployment.clone()),
                ("pods_at_start", |own| own.pods_at_start.to_string()),
                ("pods_at_end", |own| own.pods_at_end.to_string()),
            ],
        ),
        table(
            "holdups",
            &logs.stalls,
            &[
                ("t_s", |own| own.from_s.to_string()),
                ("until_s", |own| optional(own.until_s)),
                ("pod", |own| own.pod.clone()),
                ("reason", |own| own.reason.label().replace(' ', "_")),
                ("details", |own| own.details.clone()),
            ],
        ),
        table(
            "pod_states",
            &logs.pod_states,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("kind", |own| own.holder.label().to_owned()),
                ("subject", |own| own.name.clone()),
                ("zone", |own| own.zone.clone()),
                ("node_state", |own| optional(own.node_state.map(NodeState::label))),
                ("ready", |own| own.pods.ready.to_string()),
                ("updated", |own| own.pods.updated.to_string()),
                ("unready", |own| own.pods.unready.to_string()),
                ("terminating", |own| own.pods.terminating.to_string()),
                ("down", |own| own.pods.down.to_string()),
            ],
        ),
        table(
            "members",
            &logs.members,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("member", |own| own.member.clone()),
                ("role", |own| own.role.label().to_owned()),
                ("term", |own| own.term.to_string()),
                ("commit", |own| own.commit.to_string()),
            ],
        ),
        table(
            "decisions",
            &logs.decisions,
            &[
                ("from_s", |own| rounded(own.from_s, 3)),
                ("to_s", |own| rounded(own.to_s, 3)),
                ("controller", |own| own.controller.to_owned()),
                ("subject", |own| own.subject.clone()),
                ("kind", |own| own.kind.label().to_owned()),
                ("decision", |own| own.decision.clone()),
                ("settings", |own| own.settings.clone()),
            ],
        ),
    ]
}

fn releases(logs: &Logs) -> Vec<Table> {
    vec![
        table(
            "releases",
            &logs.releases,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("service", |own| own.service.clone()),
                ("release", |own| own.version.clone()),
                ("phase", |own| own.phase.to_owned()),
                ("share_pct", |own| optional(own.share_pct)),
                ("old_errors_pct", |own| rounded(own.old_errors_pct, 3)),
                ("new_errors_pct", |own| rounded(own.new_errors_pct, 3)),
                ("reason", |own| optional(own.reason)),
            ],
        ),
        table(
            "pushes",
            &logs.pushes,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("pipeline", |own| own.pipeline.clone()),
                ("team", |own| own.team.clone()),
                ("change", |own| own.change.clone()),
                ("run", |own| optional(own.result)),
                ("stopped_by", |own| optional(own.stopped_by.as_ref())),
                ("deploying_s", |own| optional(own.deploying_s)),
                ("deployed_s", |own| optional(own.deployed_s)),
                ("failed_s", |own| optional(own.failed_s)),
                ("restored_s", |own| optional(own.restored_s)),
                ("delivered_s", |own| optional(own.delivered_s)),
            ],
        ),
        table(
            "gitops",
            &logs.gitops,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("service", |own| own.service.clone()),
                ("reverted", |own| own.reverted.to_owned()),
                ("details", |own| own.details.clone()),
            ],
        ),
    ]
}

fn calls(logs: &Logs) -> Vec<Table> {
    vec![
        table(
            "call_graph",
            &logs.call_graph,
            &[
                ("caller_kind", |own| own.caller_kind.to_owned()),
                ("caller", |own| own.caller.clone()),
                ("callee", |own| own.callee.clone()),
                ("calls_per_s", |own| rounded(own.calls_per_s, 4)),
                ("failed_pct", |own| rounded(own.failed_pct, 4)),
            ],
        ),
        table(
            "component_uses",
            &logs.component_uses,
            &[
                ("service", |own| own.service.clone()),
                ("component", |own| own.component.clone()),
                ("type", |own| own.component_type.to_owned()),
            ],
        ),
        table(
            "funnel",
            &logs.funnel,
            &[
                ("workload", |own| own.workload.clone()),
                ("step", |own| own.step.clone()),
                ("reached", |own| own.reached.to_string()),
                ("left", |own| own.left.to_string()),
                ("failed", |own| own.failed.to_string()),
                ("gave_up", |own| own.gave_up.to_string()),
                ("stuck", |own| own.stuck.to_string()),
                ("value_lost", |own| rounded(own.value_lost, 2)),
            ],
        ),
        table(
            "health",
            &logs.health,
            &[
                ("kind", |own| own.kind.to_owned()),
                ("subject", |own| own.subject.clone()),
                ("state", |own| own.state.label().to_owned()),
                ("from_s", |own| own.from_s.to_string()),
                ("to_s", |own| own.to_s.to_string()),
                ("evidence", |own| own.evidence.clone()),
            ],
        ),
        table(
            "causes",
            &logs.causes,
            &[
                ("cause", |own| own.cause.to_owned()),
                ("at", |own| own.at.clone()),
                ("caller", |own| own.caller.clone()),
                ("workload", |own| own.workload.clone()),
                ("failed", |own| own.failed.to_string()),
                ("late", |own| own.late.to_string()),
                ("from_s", |own| rounded(own.from_s, 3)),
                ("to_s", |own| rounded(own.to_s, 3)),
            ],
        ),
    ]
}

fn alerts(logs: &Logs) -> Vec<Table> {
    vec![
        table(
            "alerts",
            &logs.alerts,
            &[
                ("pending_s", |own| own.pending_s.to_string()),
                ("firing_s", |own| optional(own.firing_s)),
                ("ended_s", |own| optional(own.ended_s)),
                ("alert", |own| own.alert.clone()),
                ("labels", |own| {
                    Vec::from_iter(own.labels.iter().map(|(name, value)| format!("{name}={value}"))).join(" ")
                }),
                ("value", |own| own.value.to_string()),
                ("summary", |own| own.summary.clone()),
                ("without_fault", |own| own.without_fault.to_string()),
            ],
        ),
        table(
            "pages",
            &logs.pages,
            &[
                ("t_s", |own| own.t_s.to_string()),
                ("receiver", |own| own.receiver.clone()),
                ("channel", |own| own.channel.clone()),
                ("firing", |own| own.firing.join(" ")),
                ("resolved", |own| own.resolved.join(" ")),
            ],
        ),
        table(
            "alert_rules",
            &logs.alert_rules,
            &[
                ("alert", |own| own.alert.clone()),
                ("group", |own| own.group.clone()),
                ("severity", |own| own.severity.clone()),
                ("outcome", |own| own.outcome.id().to_owned()),
                ("fired_s", |own| optional(own.fired_s)),
                ("partial", |own| own.partial.to_string()),
                ("reason", |own| own.reason.clone()),
            ],
        ),
        table(
            "monitoring",
            &logs.monitoring_flaws,
            &[("of", |own| own.subject.clone()), ("flaw", |own| own.flaw.clone())],
        ),
    ]
}

fn verdict(results: &Results) -> Vec<Table> {
    vec![
        table(
            "conditions",
            &results.conditions,
            &[
                ("kind", |own| own.kind.id().to_owned()),
                ("harm", |own| optional(own.harm.map(Harm::id))),
                ("subject", |own| own.subject.clone()),
                ("service", |own| optional(own.service.as_ref())),
                ("verdict", |own| own.verdict.label().to_owned()),
                ("message", |own| own.message.clone()),
                ("help", |own| own.help.clone()),
            ],
        ),
        table(
            "sample",
            &results.sample,
            &[
                ("replications", |own| own.replications.to_string()),
                ("described", |own| own.described.to_string()),
                ("is_final", |own| own.is_final.to_string()),
            ],
        ),
        table(
            "ranges",
            &results.ranges,
            &[
                ("metric", |own| own.metric.to_owned()),
                ("low", |own| own.low.to_string()),
                ("high", |own| own.high.to_string()),
            ],
        ),
        table(
            "check_causes",
            &results.check_causes,
            &[("check", |own| own.check.clone()), ("why", |own| serde_json::json!(own.why).to_string())],
        ),
        table(
            "guesses",
            &results.qualifications.guesses,
            &[("line", |own| own.line.to_string()), ("text", |own| own.text.clone())],
        ),
        table(
            "caveats",
            &results.qualifications.caveats,
            &[
                ("path", |own| own.path.clone()),
                ("message", |own| own.message.clone()),
                ("help", |own| own.help.clone()),
            ],
        ),
        table(
            "calibration",
            &results.qualifications.calibration,
            &[("verdict", |own| own.verdict.label().to_owned()), ("summary", |own| own.summary.clone())],
        ),
        triggers(&results.triggers),
    ]
}

fn triggers(attributions: &[Attribution]) -> Table {
    let mut rows = Vec::new();
    for attribution in attributions {
        if attribution.events.is_empty() {
            rows.push((attribution, None));
        }
        rows.extend(attribution.events.iter().map(|event| (attribution, Some(event))));
    }

    table(
        "triggers",
        &rows,
        &[
            ("incident", |(own, _)| own.incident.to_string()),
            ("replication", |(own, _)| own.replication.to_string()),
            ("status", |(own, _)| own.status.id().to_owned()),
            ("joint_reduction", |(own, _)| rounded(own.joint_reduction, 3)),
            ("event", |(_, event)| optional(event.map(|event| &event.description))),
            ("path", |(_, event)| optional(event.map(|event| &event.path))),
            ("release", |(_, event)| optional(event.and_then(|event| event.release.as_ref()))),
            ("t_s", |(_, event)| rounded(event.map(|event| event.at_s), 3)),
            ("role", |(_, event)| optional(event.map(|event| event.role.id()))),
            ("reduction", |(_, event)| rounded(event.and_then(|event| event.reduction), 3)),
        ],
    )
}
