//! Finds what kept an autoscaled service short of replicas.
//!
//! For example, a service needs 12 replicas for ten minutes. For eight of them, its autoscaler has recorded a cooldown,
//! and for two, its new pods are starting. The cooldown is then the cause. Measurements only say when replicas were
//! missing. The reasons are those that the controllers recorded.

use std::ops::Range;

use gameday_loader::layout::Caller;
use models::cluster::decisions::{Evaluation, NodeWait};
use models::cluster::{PoolId, ReplicaSetId, Unready};
use models::requests::attribution::Part;
use models::scale::Autoscaler;
use models::scale::constraint::{Constraint, Rule};
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};
use sim_core::{SimDuration, Time};

use super::{Analysis, LIKELY, REPLICA_PRESENT, name, ranked};
use crate::metrics::decisions::{autoscaler, flapping, quote, quote_constraint, value};

/// The number of evenly spaced instants at which a shortage is examined.
const INSTANTS: u32 = 200;
/// A service is short of replicas if its load needs more than this fraction of them.
const SHORT: f64 = 0.85;
/// A service that uses less than this fraction of its capacity has replicas to spare.
const SPARE: f64 = 0.6;
/// An evaluation that is older than this many seconds is out of date.
const FRESH_S: f64 = 30.0;
/// A step that multiplies the ready replicas by this factor is large, so the wait for its pods is what limits it.
const LARGE_STEP: f64 = 1.4;
/// A further obstacle is mentioned if it applies for this fraction of the shortage.
const ALSO: f64 = 0.25;
/// A scale-in was premature if the replicas are missed within this many seconds, the HPA's default window.
const PREMATURE_S: f64 = 300.0;

/// What stands between a service and the replicas that it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    /// The autoscaler asks for too few. A script or plug-in names no setting.
    Decision(Option<Constraint>),
    /// The next evaluation is not due yet.
    Period,
    /// The metrics of the pods do not show the load yet.
    Metrics,
    /// Pods have no node. `None` if no pool is growing or at a limit.
    Nodes(Option<(NodeWait, PoolId)>),
    Startup,
}

/// An instant at which a replica set has too few replicas.
struct Shortage {
    set: ReplicaSetId,
    at: Time,
    /// The seconds since the shortage began.
    age_s: f64,
    /// The number of fully used replicas that the load needs.
    needed: f64,
    serving: f64,
}

impl Analysis<'_> {
    /// The reason why the autoscaler of a service did not provide enough replicas. A `has_backlog` service takes only
    /// as much work as it can do, so its load says nothing about its need.
    pub(super) fn scaling_cause(&self, id: ServiceId, has_backlog: bool) -> Option<Cause> {
        let start = self.overloaded(id).map_or(self.during.start, |steps| steps.start.min(self.during.start));
        let steps = start..self.during.end;
        let shortages = self.shortages(id, &steps, has_backlog);

        // If most of the time there were replicas to spare, requests queued for another reason, such as a hot key.
        if self.overloaded(id).is_none() && (shortages.len() as f64) < LIKELY * f64::from(INSTANTS) {
            return None;
        }

        let mut main = Vec::new();
        let mut all = Vec::new();
        for shortage in &shortages {
            let share = 1.0 / shortages.len() as f64;
            let obstacles = self.obstacles(id, shortage);
            main.extend(obstacles.first().map(|obstacle| ((shortage.set, *obstacle), share)));
            all.extend(obstacles.into_iter().map(|obstacle| ((shortage.set, obstacle), share)));
        }

        let main = ranked(main);
        tracing::debug!(?main, "obstacles to scaling");
        let mut first = main.first().filter(|_| main.iter().map(|(_, share)| share).sum::<f64>() >= LIKELY)?.0;
        let (set, _) = first;
        if let Some(constraint) = self.premature_scale_in(set, &shortages) {
            first.1 = Obstacle::Decision(Some(constraint));
        }

        let is_content =
            matches!(first.1, Obstacle::Decision(Some(Constraint { rule: Rule::Target | Rule::Tolerance, .. })));
        if is_content && !has_backlog && self.has_other_bottleneck(id) {
            return None;
        }

        let (kind, claim, settings) = self.describe_obstacle(id, first);
        let mut evidence = Vec::from_iter(settings);
        evidence.extend(self.scaling_steps(set, &steps));
        let mut kinds = vec![kind];
        for (other, share) in ranked(all) {
            // A step and the cooldown after it limit the speed together.
            let is_limit = matches!(other.1, Obstacle::Decision(Some(Constraint { rule: Rule::StepLimit, .. })))
                && matches!(first.1, Obstacle::Decision(Some(Constraint { rule: Rule::Cooldown, .. })));
            let (other_kind, _, settings) = self.describe_obstacle(id, other);
            if (share >= ALSO || is_limit) && !kinds.contains(&other_kind) {
                kinds.push(other_kind);
                evidence.extend(settings.filter(|text| !evidence.contains(text)));
            }
        }
        Some(self.finding(kind, Part::Service(id), claim, evidence.into_iter().map(Evidence::Seen).collect()))
    }

    /// Whether more replicas would not help, because some are idle already or a dependency is saturated.
    fn has_other_bottleneck(&self, id: ServiceId) -> bool {
        let mut calls = self.layout.sites.iter().filter(|site| site.caller == Caller::Service(id) && site.callee != id);
        let is_uneven = self.overloaded(id).is_none() && self.utilisation(id, &self.during) < SPARE;
        is_uneven || calls.any(|site| self.is_saturated(site.callee, &self.during))
    }

    fn shortages(&self, id: ServiceId, steps: &Range<usize>, has_backlog: bool) -> Vec<Shortage> {
        let autoscalers = &self.measure.cluster.decisions.autoscalers;
        let sets = Vec::from_iter(self.layout.pods_of(id).filter(|set| autoscalers.contains_key(set)));
        let per_replica = self.capacity(id, steps) / self.gauge(id, Gauge::Running, steps);

        let mut found = Vec::new();
        for instant in 0..INSTANTS {
            let age_s = self.seconds(steps) * (f64::from(instant) + 0.5) / f64::from(INSTANTS);
            let at_s = self.time(steps.start) + age_s;
            let step = self.step_at(at_s)..self.step_at(at_s) + 1;
            let needed = self.first_attempts(id, &step) / per_replica;
            let needed = if has_backlog || needed.is_nan() { f64::INFINITY } else { needed };

            let [needed, serving] = [needed, self.serving(id, &step)].map(|replicas| replicas / sets.len() as f64);
            if needed > SHORT * serving {
                let at = Time::ZERO + SimDuration::from_secs_f64(at_s);
                found.extend(sets.iter().map(|&set| Shortage { set, at, age_s, needed, serving }));
            }
        }
        found
    }

    /// The obstacles at one instant, the main one first.
    fn obstacles(&self, id: ServiceId, shortage: &Shortage) -> Vec<Obstacle> {
        let &Shortage { set, at, age_s, needed, .. } = shortage;
        let cluster = &self.measure.cluster;
        let waits_for_control_plane = cluster.delayed.iter().any(|command| {
            command.service == Some(id) && command.issued <= at && command.applied.is_none_or(|applied| at < applied)
        });
        let Some(limits) = autoscaler(self.layout, set).limits().filter(|_| !waits_for_control_plane) else {
            return Vec::new();
        };

        let period_s = limits.period.1.as_secs_f64();
        let Some(&(since, evaluation)) = cluster.decisions.autoscalers[&set].at(at) else {
            return Vec::from_iter((at.as_secs_f64() < period_s).then_some(Obstacle::Period));
        };
        let Evaluation { desired, constraint, ready, .. } = evaluation;
        // At the maximum, no other setting could have added a replica.
        let constraint = if desired >= limits.max { Some(Rule::Maximum.of("max")) } else { constraint };
        let rule = constraint.map(|constraint| constraint.rule);
        let decision = Obstacle::Decision(constraint);
        let is_enough = f64::from(desired) >= needed;

        // KEDA's `polling` matters only at zero replicas, where it is the recorded reason.
        let has_own_period = !matches!(autoscaler(self.layout, set), Autoscaler::QueueLength(_));
        let is_stale = at.since(since).as_secs_f64() % period_s > FRESH_S.min(age_s);
        let next = cluster.decisions.autoscalers[&set].at(at + limits.period.1);
        let is_last = at + limits.period.1 > self.replication.end && period_s > FRESH_S;
        let acts_next = is_last || next.is_some_and(|(_, next)| next.desired > desired);
        let is_held = matches!(rule, Some(Rule::Cooldown | Rule::Schedule | Rule::Maximum));
        if has_own_period && is_stale && acts_next && !is_enough && !is_held {
            return vec![Obstacle::Period];
        }

        // The pods may have become ready since the evaluation.
        if ready >= desired || shortage.serving + REPLICA_PRESENT >= f64::from(desired) {
            let metrics = &self.layout.scenario.cluster().metrics;
            let is_unseen = age_s < (metrics.every * 2 + metrics.delay).as_secs_f64();
            let reads_pods =
                !autoscaler(self.layout, set).needs().is_empty() && autoscaler(self.layout, set).signals().is_empty();
            let is_content = matches!(rule, Some(Rule::Target | Rule::Tolerance | Rule::ScaleIn));
            return vec![if is_content && is_unseen && reads_pods { Obstacle::Metrics } else { decision }];
        }

        let Some(wait) = self.pod_wait(id, shortage, evaluation) else { return Vec::new() };
        let is_limited = matches!(rule, Some(Rule::StepLimit | Rule::Cooldown | Rule::Proportional));
        let is_stuck = matches!(wait, Obstacle::Nodes(_)) && rule == Some(Rule::Proportional);
        if is_enough || !is_limited {
            vec![wait]
        } else if is_stuck || f64::from(desired) >= LARGE_STEP * f64::from(ready) {
            vec![wait, decision]
        } else {
            vec![decision, wait]
        }
    }

    /// What the pods that an autoscaler has asked for are waiting for. `None` if that may be a failure or a quota.
    fn pod_wait(&self, id: ServiceId, shortage: &Shortage, evaluation: Evaluation) -> Option<Obstacle> {
        let cluster = &self.measure.cluster;
        if 2 * evaluation.unscheduled >= evaluation.desired - evaluation.ready {
            let pools = cluster.decisions.node_pools.iter();
            let waits = pools.filter_map(|(pool, changes)| Some((changes.at(shortage.at)?.1?, *pool)));
            return Some(Obstacle::Nodes(waits.min()));
        }

        let is_over_quota = cluster.unready.contains(&(shortage.set, Unready::OverQuota));
        let step = self.step_at(shortage.at.as_secs_f64());
        let failed: f64 = self.incidents(id, &(step..step + 1)).iter().map(|(_, count)| count).sum();
        (!is_over_quota && 2.0 * failed < f64::from(evaluation.desired - evaluation.ready)).then_some(Obstacle::Startup)
    }

    /// The setting that let the autoscaler remove, just before the shortages, replicas that would have been enough.
    fn premature_scale_in(&self, set: ReplicaSetId, shortages: &[Shortage]) -> Option<Constraint> {
        let onset = shortages.first()?.at;
        let needed = sim_core::stats::mean(shortages.iter().map(|shortage| shortage.needed));

        let (at, _) = flapping::scalings(self.measure, set).into_iter().find(|(at, scaling)| {
            let is_recent = *at <= onset && onset.since(*at).as_secs_f64() < PREMATURE_S;
            is_recent && (f64::from(scaling.to)..=f64::from(scaling.from)).contains(&needed)
        })?;
        let (_, evaluation) = self.measure.cluster.decisions.autoscalers[&set].at(at)?;
        evaluation.constraint.filter(|constraint| constraint.rule == Rule::ScaleIn)
    }

    /// Says how many scale-outs a replica set needed, if there were several.
    fn scaling_steps(&self, set: ReplicaSetId, steps: &Range<usize>) -> Option<String> {
        let period = self.time(steps.start)..self.time(steps.end);
        let mut scalings = flapping::scalings(self.measure, set);
        scalings.retain(|(at, scaling)| period.contains(&at.as_secs_f64()) && scaling.to > scaling.from);

        let [(_, first), .., (_, last)] = scalings[..] else { return None };
        (last.to > first.to)
            .then(|| format!("it takes {} steps from {} to {} replicas", scalings.len(), first.from, last.to))
    }

    /// The kind of cause, its claim, and the settings behind it.
    fn describe_obstacle(
        &self,
        id: ServiceId,
        (set, obstacle): (ReplicaSetId, Obstacle),
    ) -> (CauseKind, String, Option<String>) {
        let scenario = self.layout.scenario;
        let service = name(self.layout, Part::Service(id));
        let settings = autoscaler(self.layout, set);

        let (kind, what, quoted) = match obstacle {
            Obstacle::Decision(None) => (CauseKind::AutoscalerTarget, "asks for too few replicas", None),
            Obstacle::Decision(Some(constraint)) => {
                let (kind, what) = describe_rule(constraint.rule);
                (kind, what, (constraint.rule != Rule::NoMetric).then(|| quote_constraint(settings, constraint)))
            }
            Obstacle::Period => {
                let quoted = settings.limits().map(|limits| quote(settings, limits.period.0));
                (CauseKind::AutoscalerPeriod, "waits for its next evaluation", quoted)
            }
            Obstacle::Metrics => {
                let metrics = &scenario.cluster().metrics;
                let quoted = format!("`cluster.metrics` has `every` {} and `delay` {}", metrics.every, metrics.delay);
                (CauseKind::MetricsDelay, "sees the load too late", Some(quoted))
            }
            Obstacle::Startup => {
                let paths = ["pod.pull", "pod.startup", "probes.readiness.initial_delay"].into_iter();
                let delays = paths.filter(|path| value(self.service(id), path).is_some_and(|value| value != "0s"));
                let horizon = value(settings, "horizon").map(|_| quote(settings, "horizon"));
                let quoted =
                    Vec::from_iter(delays.map(|path| quote(self.service(id), path)).chain(horizon)).join(", and ");
                (
                    CauseKind::PodStartup,
                    "waits for new pods to become ready",
                    Some(quoted).filter(|text| !text.is_empty()),
                )
            }
            Obstacle::Nodes(None) => {
                let scans = &scenario.cluster().node_autoscaler;
                let quoted = (scans.scan_interval.as_secs_f64() > FRESH_S).then(|| quote(scans, "scan_interval"));
                (CauseKind::Unschedulable, "adds pods for which no node has room", quoted)
            }
            Obstacle::Nodes(Some((wait, pool))) => {
                let (name, pool) = scenario.nodes.get_index(usize::from(pool.0)).expect("the pool exists");
                let (kind, what, path) = match wait {
                    NodeWait::Delay => (
                        CauseKind::NodeProvisioning,
                        "waits for the cluster autoscaler to order nodes",
                        "new_pod_scale_up_delay",
                    ),
                    NodeWait::ClusterMaximum => {
                        (CauseKind::NodePoolMaximum, "adds pods, but the cluster is at its maximum", "max_nodes_total")
                    }
                    NodeWait::Provisioning => (CauseKind::NodeProvisioning, "waits for new nodes", "provision"),
                    NodeWait::Maximum => {
                        (CauseKind::NodePoolMaximum, "adds pods, but their node pool is at its maximum", "scale")
                    }
                    NodeWait::SoldOut => {
                        (CauseKind::NodesSoldOut, "adds pods, but the provider has no more nodes", "capacity")
                    }
                };
                let quoted = match wait {
                    NodeWait::Delay | NodeWait::ClusterMaximum => quote(&scenario.cluster().node_autoscaler, path),
                    _ => format!("{} in the pool {name}", quote(pool, path)),
                };
                (kind, what, Some(quoted))
            }
        };
        (kind, format!("the autoscaler of {service} {what}"), quoted)
    }
}

/// The kind of cause, and what the autoscaler does.
fn describe_rule(rule: Rule) -> (CauseKind, &'static str) {
    match rule {
        Rule::Maximum => (CauseKind::AutoscalerMaximum, "is at its maximum"),
        Rule::StepLimit => (CauseKind::AutoscalerStepLimit, "is held back by its step limit"),
        Rule::Proportional => (CauseKind::AutoscalerStepLimit, "scales out in steps that its target limits"),
        Rule::Cooldown => (CauseKind::AutoscalerCooldown, "waits for a cooldown before it adds replicas"),
        Rule::Averaging => {
            (CauseKind::AutoscalerPeriod, "reacts late, because it averages the load over a long window")
        }
        Rule::Polling => (CauseKind::AutoscalerPeriod, "waits for its next poll"),
        Rule::Tolerance => {
            (CauseKind::AutoscalerTarget, "adds no replicas, because its metric is within the tolerance")
        }
        Rule::Target => (CauseKind::AutoscalerTarget, "asks for too few replicas"),
        Rule::Schedule => (CauseKind::AutoscalerSchedule, "has too few replicas in its schedule"),
        Rule::ScaleIn => (CauseKind::ScaleIn, "removes replicas that are still needed"),
        Rule::NoMetric => (CauseKind::MissingMetric, "has no metric"),
    }
}
