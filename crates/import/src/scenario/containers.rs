//! Writes the sidecars and init containers of a pod template.

use super::service::{bytes, cores, probes};
use super::span;
use crate::kubernetes::{Member, Role};
use crate::ron::{Entry, Ron, element, field, fields, list, plain, text};
use crate::system::Workload;

/// The placeholder for a proxy's CPU time per request.
const PROXY_WORK: &str = "200us";
/// The placeholder for the run time of an init container.
const INIT_SECONDS: f64 = 1.0;
/// Istio's default `terminationDrainDuration`.
const ISTIO_DRAIN_SECONDS: f64 = 5.0;

/// Returns the services behind a host that the workload calls.
type Callees<'a> = &'a dyn Fn(&str) -> Vec<String>;

/// The fields `name` and `containers` of a pod. `is_named` says that something refers to its main container.
pub(super) fn containers(workload: &Workload, is_named: bool, callees: Callees<'_>) -> Vec<Entry> {
    let Some(main) = workload.main_member().map(|main| main.container.name.as_str()) else { return Vec::new() };
    let others: Vec<Entry> =
        workload.members.iter().filter(|one| one.role != Role::Main).map(|one| container(one, callees)).collect();
    let is_default =
        main == workload.name && main.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-');
    let has_name = (is_named || !others.is_empty()) && !is_default && !main.is_empty();
    let mut all = Vec::from_iter(has_name.then(|| field("name", name(main))));
    let has_choice = workload.members.iter().any(|one| one.role == Role::Sidecar);
    let choice = has_choice.then(|| format!("The service's own settings are those of the container {main}."));
    let is_idle = |one: &Member| matches!(one.role, Role::Sidecar | Role::NativeSidecar) && !one.is_proxy();
    let idle = "Sidecars are idle unless they have `usage`, or `work` to put them on the request path.";
    let comments = choice.into_iter().chain(workload.members.iter().any(is_idle).then(|| idle.to_owned()));
    all.extend((!others.is_empty()).then(|| field("containers", list(others)).comments(comments)));
    all
}

/// A container's name, in which characters that Kubernetes rejects, as in a template's placeholder, become hyphens.
pub(super) fn name(name: &str) -> Ron {
    text(name.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_', "-"))
}

fn container(member: &Member, callees: Callees<'_>) -> Entry {
    let container = &member.container;
    let mut all = vec![field("name", name(&container.name))];
    match member.role {
        Role::Init => all.push(field("kind", plain("Init"))),
        Role::NativeSidecar => all.push(field("kind", plain("NativeSidecar"))),
        Role::Main | Role::Sidecar => {}
    }
    let limits = container.effective_limits();
    all.extend(container.requests.cpu_millis.map(|millis| field("cpu", cores(millis))));
    all.extend(limits.cpu_millis.map(|millis| field("cpu_limit", cores(millis))));
    all.extend(container.requests.memory_bytes.map(|size| field("memory", bytes(size))));
    all.extend(limits.memory_bytes.map(|size| field("memory_limit", bytes(size))));
    if member.role == Role::Init {
        // A command that sleeps may do so in a loop, so its duration is a guess too.
        all.push(field("startup", span(member.sleep_seconds.unwrap_or(INIT_SECONDS))).guess(true));
        return element(fields("", all));
    }
    all.extend(member.is_proxy().then(|| field("work", text(PROXY_WORK)).guess(true)));
    all.extend(probes(container));
    let egress: Vec<Entry> = member.egress.iter().flat_map(|host| callees(host)).map(|to| element(text(to))).collect();
    if member.is_egress_proxy() {
        let comment = "List the services that are called through this proxy. Otherwise, calls succeed while it is down, \
                       as when it exits before the application in a rollout.";
        let is_unknown = egress.is_empty();
        all.push(field("egress", list(egress)).comments(is_unknown.then(|| comment.to_owned())).guess(is_unknown));
    }
    if member.is_istio() && member.role == Role::Sidecar {
        let comment = "Istio's proxy serves for its terminationDrainDuration after SIGTERM, and then exits.".to_owned();
        all.push(
            field("pre_stop", span(member.pre_stop_seconds + ISTIO_DRAIN_SECONDS)).comments([comment]).guess(true),
        );
        all.push(field("on_term", plain("Exit")));
    } else if member.pre_stop_seconds > 0.0 {
        all.push(field("pre_stop", span(member.pre_stop_seconds)));
    }
    element(fields("", all))
}
