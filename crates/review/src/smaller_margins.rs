//! Gives the condition under which a smaller margin is safe, if the workload is a guess.
//!
//! For example, a grace period of 30 s instead of 150 s makes no difference to the guessed requests, which take
//! milliseconds. It does to an upload that takes a minute. The drills then show nothing, but must not pass the change.

use std::collections::BTreeMap;

use gameday_loader::layout::each_call;
use gameday_loader::schema::{Scenario, Service, split_reference};
use gameday_studies::trials::guessed_values::has_guessed_rate;
use import::layout::Snapshot;
use models::policy::CallPolicy;
use models::rollout::Rollout;
use sim_core::{Bytes, Cores, SimDuration};

use super::shared_conditions::Candidate;

/// One sentence for each margin that is smaller in `head` than in `base`. `files` are those of `head`.
pub(super) fn conditions(base: &Candidate, head: &Candidate, files: Option<&Snapshot>) -> Vec<String> {
    let guessed = head.loaded.as_ref().ok().filter(|loaded| has_guessed_rate(loaded));
    let Some((old, new)) = base.scenario().zip(guessed.map(|loaded| &loaded.scenario)) else { return Vec::new() };
    let written = [base, head].map(Candidate::tree);
    let mut all = Vec::new();
    for (name, after) in &new.services {
        let Some(before) = old.services.get(name) else { continue };
        // The files do not describe the pods of such a store.
        if files.is_some_and(|files| files.is_external_store(name)) {
            continue;
        }
        all.extend(of_replicas(name, before, after));
        // Loading gives a pod without a CPU request a default, so only the text shows that one was removed.
        let has_request = written.each_ref().map(|tree| tree.at(&["services", name, "pod", "cpu"]).is_some());
        let loses_request = has_request == [true, false] && after.pod.cpu_limit.is_none() && new.nodes.is_empty();
        // An import that adds nodes writes a missing request as 0, which changes nothing.
        let had_none = !has_request[0] && after.pod.cpu == Some(Cores::milli(0));
        let request = if loses_request { Some(Cores::milli(0)) } else { after.pod.cpu.filter(|_| !had_none) };
        all.extend(of_resources(name, before, after, request));
        all.extend(of_shutdown(name, before, after));
        all.extend(of_rollout(name, before, after));
        all.extend(of_liveness(name, before, after));
        all.extend(of_safeguards(name, before, after));
        all.extend(of_nodes(name, before, after).filter(|_| !head.has_real_nodes));
    }
    let [before, after] = [old, new].map(timeouts);
    all.extend(after.iter().filter_map(|(name, after)| of_timeouts(name, before.get(name)?, after)));
    all.into_iter().map(|condition| format!("The change is safe if {condition}.")).collect()
}

fn lower<T: PartialOrd>(old: T, new: T) -> Option<T> {
    (new < old).then_some(new)
}

/// The `new` limit, if there was a higher one or none.
fn lower_limit<T: PartialOrd>(old: Option<T>, new: Option<T>) -> Option<T> {
    new.filter(|new| old.is_none_or(|old| *new < old))
}

fn of_replicas(name: &str, old: &Service, new: &Service) -> Option<String> {
    let [old, new] = [old, new].map(|own| {
        own.autoscaler.limits().map_or((own.replica_count(), own.replica_count()), |limits| (limits.min, limits.max))
    });
    let most = lower(old.1, new.1)
        .map(|count| format!("{name} was less than {}% busy at its peak with {} replicas", 100 * count / old.1, old.1));
    most.or_else(|| {
        lower(old.0, new.0).map(|count| format!("{name} can serve a sudden rise in load with a minimum of {count}"))
    })
}

/// The drills cannot judge requests, because each pod has a node of its own. `request` is the new CPU request.
fn of_resources(name: &str, old: &Service, new: &Service, request: Option<Cores>) -> impl Iterator<Item = String> {
    let limit = lower_limit(old.pod.cpu_limit, new.pod.cpu_limit)
        .map(|limit| format!("a pod of {name} never needs more CPU than {limit}, even while it starts"));
    let cpu = old.pod.cpu.zip(request).and_then(|(old, new)| lower(old, new)).map(|request| match request.as_milli() {
        0 => format!("the node of a pod of {name}, which now requests no CPU, is never saturated"),
        _ => format!("a pod of {name} needs no more CPU than {request} while its node is saturated"),
    });
    // A request that equals the limit is covered by the condition of that.
    let is_own = |request: &Bytes| new.memory.as_ref().is_none_or(|memory| *request < memory.limit);
    let memory = old.pod.memory.zip(new.pod.memory).and_then(|(old, new)| lower(old, new)).filter(is_own);
    let memory = memory.map(|request| {
        format!("a pod of {name} uses less than {request} when its node runs out of memory and evicts pods")
    });
    let no_memory = (old.pod.memory.is_some() && new.pod.memory.is_none())
        .then(|| format!("the node of a pod of {name}, which now requests no memory, never runs out of it"));
    limit.into_iter().chain(cpu).chain(memory).chain(no_memory)
}

fn of_shutdown(name: &str, old: &Service, new: &Service) -> impl Iterator<Item = String> {
    let [old, new] = [old, new].map(|own| &own.pod.termination);
    let grace = lower(old.grace_period, new.grace_period)
        .map(|time| format!("a stopping pod of {name} finishes its requests and jobs within {time}"));
    let hook = lower(old.pre_stop, new.pre_stop).map(|time| {
        format!("{name} gets no requests after the first {time} of a shutdown, or still serves them after SIGTERM")
    });
    grace.into_iter().chain(hook)
}

/// A rollout stops at a pod that crashes within `min_ready` of becoming ready.
fn of_rollout(name: &str, old: &Service, new: &Service) -> Option<String> {
    let [old, new] = [old, new].map(|service| match &service.rollout {
        None => Some(SimDuration::ZERO),
        Some(Rollout::Rolling(rolling)) => Some(rolling.min_ready),
        Some(Rollout::Canary(canary)) => Some(canary.min_ready),
        Some(_) => None,
    });
    lower(old?, new?).map(|time| match time {
        SimDuration::ZERO => format!("no bad release of {name} becomes ready before it crashes"),
        _ => format!("a bad release of {name} crashes within {time} of becoming ready"),
    })
}

/// The drills have a stall of only one length.
fn of_liveness(name: &str, old: &Service, new: &Service) -> Option<String> {
    let [old, new] = [old, new].map(|service| {
        let probe = service.probes.liveness.as_ref()?;
        let retries = f64::from(probe.failure_threshold.saturating_sub(1));
        Some(retries * probe.period.max(probe.timeout).as_secs_f64() + probe.timeout.as_secs_f64())
    });
    lower(old?, new?).map(|seconds| {
        format!("a pod of {name} never stalls for {seconds}s, after which its liveness probe can restart it")
    })
}

/// A drill may end before a patient probe acts, and has nodes enough to spread the pods without a rule.
fn of_safeguards(name: &str, old: &Service, new: &Service) -> impl Iterator<Item = String> {
    let rules = |own: &Service| own.pod.spread.len() + own.pod.apart.len();
    let removed = [
        (old.probes.liveness.is_some() && new.probes.liveness.is_none(), "never hang, since no probe restarts them"),
        (old.probes.readiness.is_some() && new.probes.readiness.is_none(), "can serve whenever they run"),
        (rules(new) < rules(old) && new.replica_count() > 1, "do not end up on one node or in one zone"),
    ];
    removed.into_iter().filter(|(is_removed, _)| *is_removed).map(move |(_, what)| format!("the pods of {name} {what}"))
}

/// The import makes up nodes for whatever a pod requires.
fn of_nodes(name: &str, old: &Service, new: &Service) -> Option<String> {
    let [before, after] = [old, new].map(|own| &own.pod.nodes);
    let is_narrower = after.selector.iter().any(|(key, value)| before.selector.get(key) != Some(value))
        || !after.required.is_empty() && after.required != before.required
        || old.pod.tolerations.iter().any(|own| !new.pod.tolerations.contains(own));
    is_narrower.then(|| format!("the cluster has room on nodes that match the selectors and tolerations of {name}"))
}

/// The timeouts of the calls to the service `name` are compared without those that both versions have.
fn of_timeouts(name: &str, old: &[Option<SimDuration>], new: &[Option<SimDuration>]) -> Option<String> {
    let (mut gone, mut added) = (old.to_vec(), Vec::new());
    for timeout in new {
        match gone.iter().position(|own| own == timeout) {
            Some(at) => _ = gone.swap_remove(at),
            None => added.push(*timeout),
        }
    }
    let shorter = added.iter().flat_map(|new| gone.iter().filter_map(|old| lower_limit(*old, *new)));
    shorter.min().map(|timeout| format!("the calls to {name} that now time out after {timeout} never take that long"))
}

/// The shortest timeout of each call, by the service that it calls.
pub(super) fn timeouts(scenario: &Scenario) -> BTreeMap<String, Vec<Option<SimDuration>>> {
    let mut all = BTreeMap::<String, Vec<_>>::new();
    each_call(scenario, &mut |_, to, policies| {
        let own = policies.iter().filter_map(|own| if let CallPolicy::Timeout(own) = own { Some(own.0) } else { None });
        all.entry(split_reference(to).0.to_owned()).or_default().push(own.min());
    });
    all
}
