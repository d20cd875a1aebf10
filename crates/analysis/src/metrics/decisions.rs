//! Puts the recorded decisions of controllers into words, for root causes and for the table `decisions`.

pub(crate) mod analyses;
pub(crate) mod elections;
pub(crate) mod flapping;

use gameday_engine::measure::Measure;
use gameday_loader::layout::Layout;
use gameday_loader::text::{self, Outline};
use models::cluster::ReplicaSetId;
use models::scale::Autoscaler;
use models::scale::constraint::{Constraint, Rule};
use serde::Serialize;
use sim_core::Time;
use sim_core::cause_kind::CauseKind;
use sim_core::logs::ControllerDecision;
use sim_core::order::Order;

/// A decision, or a series of them, and the settings behind it.
pub(crate) struct Explained {
    pub(crate) from: Time,
    pub(crate) to: Time,
    /// The kind of cause.
    pub(crate) kind: CauseKind,
    /// What the controller did.
    pub(crate) claim: String,
    /// The settings with their values, such as "`pre_vote` is false".
    pub(crate) settings: String,
}

/// The decisions of flapping autoscalers, release analyses and elections, in order.
pub(crate) fn log(layout: &Layout<'_>, measure: &Measure, end: Time) -> Vec<ControllerDecision> {
    let decisions = &measure.cluster.decisions;
    let mut all = Vec::new();
    for set in decisions.autoscalers.keys() {
        let name = &layout.pods[usize::from(set.0)].name;
        all.extend(
            flapping::explain(layout, measure, *set).into_iter().map(|found| ("autoscaler", name.clone(), found)),
        );
    }
    for release in decisions.analyses.keys() {
        let name = &layout.releases[usize::from(release.0)];
        all.extend(
            analyses::explain(layout, measure, *release).into_iter().map(|found| ("rollout", name.clone(), found)),
        );
    }
    for group in decisions.elections.keys() {
        let (name, _) = layout.consensus_group(*group);
        all.extend(
            elections::explain(layout, measure, *group, end).into_iter().map(|found| ("raft", name.clone(), found)),
        );
    }
    all.order_by_key(|(.., found)| found.from);

    let mut rows = Vec::new();
    for (controller, subject, found) in all {
        rows.push(ControllerDecision {
            from_s: found.from.as_secs_f64(),
            to_s: found.to.as_secs_f64(),
            controller,
            subject,
            kind: found.kind,
            decision: found.claim,
            settings: found.settings,
        });
    }
    rows
}

/// Quotes the setting at `path` within `settings`, as in "`step` is Pods(1)".
pub(crate) fn quote(settings: &impl Serialize, path: &str) -> String {
    match value(settings, path) {
        Some(value) => format!("`{path}` is {value}"),
        None => format!("`{path}` has its default"),
    }
}

/// Quotes the setting behind a decision of an autoscaler, and the one that acts together with it.
pub(crate) fn quote_constraint(settings: &Autoscaler, Constraint { rule, setting }: Constraint) -> String {
    // An HPA's target for CPU or memory can also be an entry of `metrics`.
    let is_listed = ["cpu", "memory"].contains(&setting)
        && value(settings, setting).is_none()
        && value(settings, "metrics").is_some_and(|list| list != "[]");
    let quoted = quote(settings, if is_listed { "metrics" } else { setting });

    let companions: &[&str] = match rule {
        Rule::Tolerance => &["behavior.scale_up.tolerance", "tolerance"],
        Rule::ScaleIn => &["cooldown_in"],
        Rule::Averaging => &["panic_threshold"],
        _ => &[],
    };
    match companions.iter().find(|path| value(settings, path).is_some()) {
        Some(path) => format!("{quoted}, and {}", quote(settings, path)),
        None => quoted,
    }
}

/// The value at `path` within `settings`, on one line. The empty path gives all of them. `None` if it is not set.
pub(crate) fn value(settings: &impl Serialize, path: &str) -> Option<String> {
    let text = text::write("", settings);
    let span = if path.is_empty() { 0..text.len() } else { Outline::parse(&text).ok()?.span(path)? };

    let lines = text[span].lines().map(str::trim).filter(|line| !line.ends_with(": None,"));
    let mut value = Vec::from_iter(lines).join(" ");
    for (from, to) in [("\"", ""), ("( ", "("), ("[ ", "["), (", )", ")"), (", ]", "]")] {
        value = value.replace(from, to);
    }
    let constant = value.strip_prefix("Constant(").and_then(|rest| rest.strip_suffix(')'));
    (value != "None").then(|| constant.unwrap_or(&value).to_owned())
}

/// The settings of the autoscaler of a replica set, as the scenario states them.
pub(crate) fn autoscaler<'a>(layout: &Layout<'a>, set: ReplicaSetId) -> &'a Autoscaler {
    let id = layout.pods[usize::from(set.0)].service;
    let service = &layout.scenario.services[usize::from(id.0)];
    let group = service.groups.iter().zip(layout.pods_of(id)).find(|(_, other)| *other == set);
    group.and_then(|(group, _)| group.autoscaler.as_ref()).unwrap_or(&service.autoscaler)
}
