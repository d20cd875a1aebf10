//! Gives each replica set the rules that place and evict its pods, and adds quotas and shared disruption budgets.

use std::collections::BTreeMap;

use gameday_loader::schema::{Group, Neighbour, PodOwner, Service, Spread, Version};
use models::cluster::{QuotaAmounts, ReplicaSetId, UNREACHABLE_TAINT};
use models::pod::Resources;
use models::schedule::defaults::{HOSTNAME_KEY, REGION_KEY};
use models::schedule::{
    ClassSpec, Effect, Labels, NodeAffinity, NodePolicy, Operator, Owner, PodAffinity, PodTerm, Requests, Requirement,
    Selector, SpreadConstraint, Toleration,
};
use models::service::ServiceId;
use models::world::World;
use sim_core::{Bytes, Cores};

use super::Assembly;
use super::nodes::GPU;

/// The tolerations that the DaemonSet controller gives its pods.
const DAEMON_TOLERATIONS: [(&str, Effect); 3] = [
    (UNREACHABLE_TAINT, Effect::NoExecute),
    ("node.kubernetes.io/unschedulable", Effect::NoSchedule),
    ("node.kubernetes.io/memory-pressure", Effect::NoSchedule),
];

/// The pods of one replica group or version.
pub(super) struct PodSet<'a> {
    pub(super) name: &'a str,
    /// The service, with the pod template of this version.
    pub(super) service: &'a Service,
    /// A number that no other set of the service has.
    pub(super) number: usize,
    pub(super) group: &'a Group,
    /// The version, unless it is the first.
    pub(super) version: Option<&'a Version>,
}

impl Assembly<'_> {
    pub(super) fn add_pod_rules(&self, world: &mut World, id: ReplicaSetId, set: &PodSet<'_>) {
        let is_daemon = set.service.owner == PodOwner::DaemonSet;
        let automatic = DAEMON_TOLERATIONS.iter().filter(|_| is_daemon);
        let automatic = automatic
            .map(|(key, effect)| (Toleration { key: (*key).to_owned(), value: None, effect: Some(*effect) }, None));
        let own = set.service.pod.tolerations.iter().map(|toleration| (toleration.matcher(), toleration.stays_for));
        let tolerations = Vec::from_iter(automatic.chain(own));
        if !self.scenario.nodes.is_empty() {
            let all = tolerations.iter().map(|(own, _)| own.clone()).collect();
            world.set_class(id, ClassSpec { tolerations: all, ..self.class(set) });
        }
        world.set_tolerations(id, tolerations);
    }

    fn class(&self, set: &PodSet<'_>) -> ClassSpec {
        let PodSet { name, service, .. } = *set;
        let pod = service.filled_pod();
        let mut labels = pod.labels.clone();
        labels.extend(set.own_labels(true));
        let gpus = Some(self.scenario.gpus_of(name, set.version)).filter(|gpus| *gpus > 0);
        let gpus = gpus.map(|gpus| (GPU.to_owned(), u64::from(gpus)));
        let owner = match service.owner {
            PodOwner::DaemonSet => Owner::DaemonSet,
            PodOwner::Nobody => Owner::Nobody,
            _ => Owner::Replicated,
        };
        let mut apart = set.affinity(&pod.apart);
        // Without surge, the new pod of a DaemonSet waits until the old one has left its node.
        let bounds = service.filled_rollout().bounds(service.replica_count());
        if owner == Owner::DaemonSet && bounds.is_some_and(|(surge, _)| surge == 0) {
            apart.required.push(term(&set.own_labels(false), HOSTNAME_KEY));
        }
        // The default constraints count the pods of a ReplicaSet, but all pods of a StatefulSet.
        let has_revisions = service.stateful.is_none() && service.groups.len() <= 1;
        let overhead = pod.overhead.unwrap_or_default();
        ClassSpec {
            labels,
            priority: pod.priority,
            preempts: pod.preempts,
            requests: Requests {
                cpu: pod.effective_cpu(),
                memory: pod.effective_memory(),
                extended: gpus.into_iter().collect(),
            },
            overhead: Resources { cpu: overhead.cpu, memory: overhead.memory }.into(),
            node_affinity: set.node_affinity(),
            pod_affinity: set.affinity(&pod.near),
            pod_anti_affinity: apart,
            spread: pod.spread.iter().map(|spread| set.spread(spread)).collect(),
            spread_with: (owner == Owner::Replicated).then(|| selector(&set.own_labels(has_revisions))),
            host_ports: pod.host_ports.clone(),
            owner,
            grace: pod.termination.grace_period,
            ..ClassSpec::default()
        }
    }

    /// Adds the quotas and the budgets that cover several services. All replica sets must have been added.
    pub(super) fn add_shared_limits(&self, world: &mut World) {
        let mut budgets: BTreeMap<&String, Vec<ServiceId>> = BTreeMap::new();
        for (name, service) in &self.scenario.services {
            if let Some(budget) = &service.shared_budget {
                budgets.entry(budget).or_default().push(self.layout.service(name));
            }
        }
        budgets.values().for_each(|services| world.share_budget(services));
        for quota in self.scenario.quotas.values() {
            let all = self.scenario.services.keys().filter(|_| quota.services.is_empty());
            let names = std::collections::BTreeSet::from_iter(quota.services.iter().chain(all));
            let sets = names.into_iter().flat_map(|name| {
                self.layout.pods_of(self.layout.service(name)).map(move |id| (id, self.quota_usage(name, id)))
            });
            let (cpu, memory) =
                (|own: Option<Cores>| own.map(Cores::as_milli), |own: Option<Bytes>| own.map(Bytes::count));
            let hard = [
                quota.pods.map(u64::from),
                cpu(quota.cpu),
                memory(quota.memory),
                cpu(quota.cpu_limit),
                memory(quota.memory_limit),
            ];
            world.add_quota(hard.map(|own| own.unwrap_or(u64::MAX)), sets.collect());
        }
    }

    fn quota_usage(&self, name: &str, id: ReplicaSetId) -> QuotaAmounts {
        let version = self.layout.pods[usize::from(id.0)].version;
        let service = self.scenario.service_at(name, version);
        let mut pod = service.filled_pod();
        let requests = pod.requests().unwrap_or_default();
        // Limits add up over the containers by the same rule as requests.
        (pod.cpu, pod.memory) = (pod.cpu_limit, service.memory.map(|memory| memory.limit));
        pod.containers.iter_mut().for_each(|own| (own.cpu, own.memory) = (own.cpu_limit, own.memory_limit));
        let (limits, overhead) = (pod.requests().unwrap_or_default(), pod.overhead.unwrap_or_default());
        let [[cpu, memory], [cpu_limit, memory_limit]] = [requests, limits]
            .map(|own| [own.cpu.as_milli() + overhead.cpu.as_milli(), own.memory.count() + overhead.memory.count()]);
        [1, cpu, memory, cpu_limit, memory_limit]
    }
}

impl PodSet<'_> {
    /// The labels that select the service's pods, or only those of this set.
    fn own_labels(&self, is_only_this_set: bool) -> Labels {
        let of_set = is_only_this_set.then(|| ("group".to_owned(), self.number.to_string()));
        of_set.into_iter().chain([("app".to_owned(), self.name.to_owned())]).collect()
    }

    fn spread(&self, spread: &Spread) -> SpreadConstraint {
        let own = self.own_labels(spread.per_version);
        let counted = spread.counted.clone().filter(|_| !spread.per_version).unwrap_or(own);
        let policy = |is_honored| if is_honored { NodePolicy::Honor } else { NodePolicy::Ignore };
        SpreadConstraint {
            when_unsatisfiable: spread.otherwise,
            min_domains: spread.min_domains,
            node_affinity_policy: policy(spread.honor_affinity),
            node_taints_policy: policy(spread.honor_taints),
            ..SpreadConstraint::new(spread.over.key(), spread.max_skew, selector(&counted))
        }
    }

    /// Splits the rules of `near` or `apart` into required terms and weighted preferred terms.
    fn affinity(&self, neighbours: &[Neighbour]) -> PodAffinity {
        let mut affinity = PodAffinity::default();
        for Neighbour { labels, on, weight, same_version } in neighbours {
            let mut term = term(labels, on.key());
            if let (Selector::Where(all), true) = (&mut term.selector, *same_version) {
                all.extend(self.own_labels(true).iter().map(|(key, value)| Requirement::equal(key, value)));
            }
            match weight {
                Some(weight) => affinity.preferred.push((*weight, term)),
                None => affinity.required.push(term),
            }
        }
        affinity
    }

    /// The pod's node affinity, restricted to the regions in which the group runs.
    fn node_affinity(&self) -> NodeAffinity {
        let mut affinity = self.service.pod.nodes.clone();
        let regions = self.service.regions_of(self.group);
        if !regions.is_empty() {
            let here = Requirement { key: REGION_KEY.to_owned(), operator: Operator::In, values: regions };
            if affinity.required.is_empty() {
                affinity.required.push(Vec::new());
            }
            affinity.required.iter_mut().for_each(|term| term.push(here.clone()));
        }
        affinity
    }
}

fn selector(labels: &Labels) -> Selector {
    Selector::labels(labels.iter().map(|(key, value)| (key.as_str(), value.as_str())))
}

fn term(labels: &Labels, topology_key: &str) -> PodTerm {
    PodTerm { selector: selector(labels), topology_key: topology_key.to_owned(), ..PodTerm::default() }
}
