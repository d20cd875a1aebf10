//! The weak points that have a usual remedy, and the drills that expose each.

use gameday_loader::schema::Service;
use gameday_studies::drills::STALL;
use import::layout::targets::Remedy;
use models::pod::budget::Guarded;
use models::pod::container::ContainerKind;
use models::rollout::Rollout;
use sim_core::SimDuration;

use crate::drill::Kind;

pub(super) struct Weakness {
    /// The last part of the id of a finding.
    pub(super) name: &'static str,
    pub(super) remedy: Remedy,
    /// Whether a service can have the weakness. Only the drills decide whether it matters.
    pub(super) is_possible: fn(&Service) -> bool,
    /// Whether the settings of such a service also suggest it, so that it is announced as a candidate.
    pub(super) is_likely: fn(&Service) -> bool,
    pub(super) drills: &'static [Kind],
    /// The cause, as what follows the name of the service in a sentence.
    pub(super) cause: &'static str,
    /// What the remedy does, as a sentence.
    pub(super) action: &'static str,
    /// What the user must know to be true, as a sentence.
    pub(super) confirm: Option<&'static str>,
    /// The remedy as overrides below the service, for a scenario.
    pub(super) overrides: fn(&Service) -> Vec<&'static str>,
}

impl Weakness {
    /// Whether only a blocked operation can be its harm, and never a bad request.
    pub(super) fn is_blockage(&self) -> bool {
        self.remedy == Remedy::StopFirst
    }
}

/// How long the remedy of an impatient liveness probe lets it fail.
const PATIENCE: SimDuration = SimDuration::from_secs(30);

fn fewest_replicas(service: &Service) -> u32 {
    service.autoscaler.limits().map_or(service.replica_count(), |limits| limits.min)
}

fn has_plain_rollout(service: &Service) -> bool {
    service.stateful.is_none() && matches!(service.rollout, None | Some(Rollout::Rolling(_) | Rollout::Recreate(_)))
}

/// Whether the main container, or an ordinary sidecar that requests pass through, stops without waiting.
fn lacks_hook(service: &Service) -> bool {
    let mut sidecars = service.pod.containers.iter().filter(|container| container.kind == ContainerKind::Sidecar);
    service.pod.termination.pre_stop == SimDuration::ZERO
        || sidecars.any(|sidecar| sidecar.work.is_some() && sidecar.pre_stop == SimDuration::ZERO)
}

/// Whether a rollout can leave the service without a ready pod.
fn stops_pods_first(service: &Service) -> bool {
    let replicas = fewest_replicas(service);
    match service.rollout.clone().unwrap_or_default() {
        Rollout::Rolling(rolling) => rolling.max_unavailable.of_rounded_down(replicas) >= replicas,
        _ => true,
    }
}

/// Whether the disruption budget allows no eviction, or that of all pods.
fn has_extreme_budget(service: &Service) -> bool {
    let pods = fewest_replicas(service);
    let allowed = service.budget.map(|budget| budget.status(&Guarded { pods, healthy: pods, scales: &[pods] }).allowed);
    allowed == Some(0) || pods > 1 && allowed == Some(pods)
}

/// Whether all the failures that cause a restart fit into a short stall.
fn has_impatient_probe(service: &Service) -> bool {
    let probe = service.probes.liveness.as_ref();
    probe.is_some_and(|probe| probe.period * u64::from(probe.failure_threshold.saturating_sub(1)) < STALL)
}

/// Whether the remedy would let the liveness probe fail for longer.
fn can_be_more_patient(service: &Service) -> bool {
    let probe = service.probes.liveness.as_ref();
    has_impatient_probe(service)
        || probe.is_some_and(|probe| probe.period * u64::from(probe.failure_threshold) < PATIENCE)
}

/// In the order in which they are tried. A later remedy can need an earlier one, as a budget needs a second replica.
pub(super) static ALL: [Weakness; 9] = [
    Weakness {
        name: "single-replica",
        remedy: Remedy::SecondReplica,
        is_possible: |service| fewest_replicas(service) == 1,
        is_likely: |_| true,
        drills: &[Kind::Zone, Kind::PodKill, Kind::Drain],
        cause: "can run on one pod, so its requests fail whenever that pod is down",
        action: "Run two replicas.",
        confirm: Some(
            "Confirm that two copies can run at once, with no local state and no work that must be done only once.",
        ),
        overrides: |service| match service.autoscaler.limits() {
            _ if service.stateful.is_some() => Vec::new(),
            Some(_) => vec!["autoscaler.min=2", "replicas=2"],
            None => vec!["replicas=2"],
        },
    },
    Weakness {
        name: "no-readiness-probe",
        remedy: Remedy::ReadinessProbe,
        is_possible: |service| service.probes.readiness.is_none(),
        is_likely: |_| true,
        drills: &[Kind::Rollout, Kind::NeverStarts, Kind::PodKill],
        cause: "has no readiness probe, so its pods get requests before they can answer them",
        action: "Add a readiness probe.",
        confirm: Some(
            "Confirm that the application is ready when the probe succeeds. If it has a health endpoint, use that.",
        ),
        overrides: |_| vec!["probes.readiness=(period: \"5s\")"],
    },
    Weakness {
        name: "rollout-stops-pods-first",
        remedy: Remedy::SurgeFirst,
        is_possible: has_plain_rollout,
        is_likely: stops_pods_first,
        drills: &[Kind::Rollout, Kind::NeverStarts],
        cause: "stops old pods in a rollout before new ones are ready",
        action: "Start a new pod before an old one stops.",
        confirm: Some("Confirm that the old and the new version can run at the same time."),
        overrides: |_| vec!["rollout=Rolling(max_surge: 1, max_unavailable: 0)"],
    },
    Weakness {
        name: "blocked-rollout",
        remedy: Remedy::StopFirst,
        is_possible: has_plain_rollout,
        is_likely: |_| false,
        drills: &[Kind::Rollout],
        cause: "cannot start a new pod beside the old ones, so its rollouts never finish",
        action: "Stop an old pod before a new one starts.",
        confirm: Some("Confirm that the service can do with one pod less during a rollout."),
        overrides: |_| vec!["rollout=Rolling(max_surge: 0, max_unavailable: 1)"],
    },
    Weakness {
        name: "wrong-disruption-budget",
        remedy: Remedy::BudgetOfOne,
        is_possible: |service| service.budget.is_some(),
        is_likely: has_extreme_budget,
        drills: &[Kind::Drain, Kind::OneDrain],
        cause: "has a disruption budget that allows no eviction, or too many at once",
        action: "Allow one eviction at a time.",
        confirm: None,
        overrides: |_| vec!["budget=MaxUnavailable(1)"],
    },
    Weakness {
        name: "no-disruption-budget",
        remedy: Remedy::Budget,
        is_possible: |service| service.budget.is_none() && fewest_replicas(service) > 1,
        is_likely: |_| true,
        drills: &[Kind::Drain, Kind::OneDrain],
        cause: "has no disruption budget, so drains can evict all its pods at once",
        action: "Add a disruption budget. A drain then waits for each new pod.",
        confirm: None,
        overrides: |_| vec!["budget=MaxUnavailable(1)"],
    },
    Weakness {
        name: "no-pre-stop",
        remedy: Remedy::PreStop,
        is_possible: lacks_hook,
        is_likely: |_| true,
        drills: &[Kind::Rollout, Kind::Drain],
        cause: "has no preStop hook, so its pods stop while requests are still sent to them",
        action: "Wait 10 s before a pod stops. Rollouts and drains take that much longer.",
        confirm: Some("Confirm that the cluster has Kubernetes 1.30 or later, which the `sleep` hook needs."),
        overrides: |_| vec!["pod.termination.pre_stop=10s"],
    },
    Weakness {
        name: "impatient-liveness-probe",
        remedy: Remedy::PatientLiveness,
        is_possible: can_be_more_patient,
        is_likely: has_impatient_probe,
        drills: &[Kind::Stall],
        cause: "has a liveness probe that restarts its pods after a short stall",
        action: "Let the liveness probe fail for 30 s before a restart. A hung pod is then restarted later.",
        confirm: None,
        overrides: |_| vec!["probes.liveness.period=10s", "probes.liveness.failure_threshold=3"],
    },
    Weakness {
        name: "no-restart",
        remedy: Remedy::Restart,
        is_possible: |service| service.pod.stays_down,
        is_likely: |_| true,
        drills: &[Kind::AllKilled, Kind::PodKill],
        cause: "is not restarted when it exits",
        action: "Restart it unless it was stopped.",
        confirm: None,
        overrides: |_| vec!["pod.stays_down=false"],
    },
];
