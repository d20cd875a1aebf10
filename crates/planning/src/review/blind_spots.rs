//! Says where a change can affect traffic in a way that no drill shows, which makes a review inconclusive.

use std::collections::BTreeSet;

use import::changes::{Action, Change};
use models::policy::CallPolicy;
use scenarios::layout::each_call;
use scenarios::text;

use super::conditions::Candidate;
use super::renames::Rename;
use crate::tree::Item;

/// The kinds of objects through which requests enter.
const ENTRANCES: [&str; 7] = ["Service", "Ingress", "Gateway", "HTTPRoute", "GRPCRoute", "Route", "VirtualService"];
/// The endings of the names of variables that only describe a release or set its logging.
const DESCRIPTIVE: [&str; 12] = [
    "LOG_LEVEL",
    "LOGLEVEL",
    "LOG_FORMAT",
    "RUST_LOG",
    "APP_VERSION",
    "SERVICE_VERSION",
    "DD_VERSION",
    "SENTRY_RELEASE",
    "GIT_SHA",
    "COMMIT",
    "BUILD_NUMBER",
    "OTEL_RESOURCE_ATTRIBUTES",
];

/// Why no drill shows what a change does, if it can do anything.
pub(super) fn of_change(change: &Change, is_modelled: bool, renames: &[Rename]) -> Option<&'static str> {
    let (kind, section) = (change.object.split(' ').next()?, change.field.split(['.', '[']).next()?);
    let is_policy = ["NetworkPolicy", "AuthorizationPolicy"].contains(&kind) && change.action != Action::Removed;
    let is_gone = ENTRANCES.contains(&kind) && section.is_empty() && change.action == Action::Removed;
    match (kind, section) {
        _ if is_gone || (kind, change.field.as_str()) == ("Service", "metadata.name") => {
            Some("clients outside these files can depend on it")
        }
        (_, "" | "spec") if is_policy && !is_modelled => Some("it can block clients outside these files"),
        ("", "workloads" | "faults") if !is_modelled => {
            Some("both versions get the load and the faults of the old one")
        }
        ("", "") => None,
        _ if !is_modelled && !is_cosmetic(change, renames) => Some("it has no effect in the simulation"),
        _ => None,
    }
}

/// Whether a change is one of a name, a label, an image or the logging.
fn is_cosmetic(change: &Change, renames: &[Rename]) -> bool {
    let field = change.field.as_str();
    let is_label = ["metadata.labels", "metadata.annotations"].iter().any(|path| field.contains(path));
    let variable = field.split_once(".env[").or(field.split_once(".environment.")).map(|(_, rest)| rest);
    let variable = variable.and_then(|rest| rest.split(']').next());
    let follows = |one: &Rename| change.before.as_ref().map(|text| text.replace(&one.old, &one.new)) == change.after;
    is_label
        || field == "metadata.name"
        || field.ends_with(".image")
        || variable.is_some_and(|name| DESCRIPTIVE.iter().any(|ending| name.ends_with(ending)))
        || change.before.is_some() && change.before != change.after && renames.iter().any(follows)
}

/// Whether the new version has a rate limit for each client that the old one lacks, while the clients are a guess.
pub(super) fn limits_guessed_clients(base: &Candidate, head: &Candidate) -> bool {
    let limits = |version: &Candidate| {
        let mut found = BTreeSet::new();
        let mut visit = |_, to: &str, policies: &[CallPolicy]| {
            let own = policies.iter().filter(|one| matches!(one, CallPolicy::RateLimit(limit) if limit.per_key));
            found.extend(own.map(|limit| (to.to_owned(), text::write("", limit))));
        };
        version.scenario().into_iter().for_each(|scenario| each_call(scenario, &mut visit));
        found
    };
    let scenario = Item::parse(head.template.source()).unwrap_or_default();
    let is_guessed = scenario.all("workloads").iter().any(|one| one.get("keys").is_some_and(Item::has_guess));
    is_guessed && !limits(head).is_subset(&limits(base))
}
