//! Preemption: a pod that fits on no node evicts pods with a lower priority.
//!
//! On each node where evictions could help, the scheduler simulates removing all lower-priority pods. It then adds back
//! as many as possible: first those protected by a disruption budget, then the others, each in order of priority.
//! Finally it picks one of the candidate nodes.
//!
//! Source: `framework/preemption/preemption.go`, `plugins/defaultpreemption/default_preemption.go`.

use std::cmp::Reverse;

use sim_core::order::Order;
use sim_core::{Draw, Time};

use super::node::Placed;
use super::pod_class::{ClassId, PodKey};
use super::scheduler::Scheduler;
use crate::place::NodeId;

/// A pod that preemption would evict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Victim {
    /// The pod.
    pub pod: PodKey,
    /// The pod's priority.
    pub priority: i32,
    /// When the pod was bound to its node.
    pub start: Time,
}

/// A node on which the pod would fit after its victims are evicted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// The pods to evict.
    pub victims: Vec<Victim>,
    /// The number of victims whose eviction violates a disruption budget.
    pub violations: u32,
}

/// Returns the index of the best candidate. The criteria, in order, are: no victims, the fewest budget violations, the
/// lowest maximum victim priority, the lowest sum of priorities, the fewest victims, and the latest start of the
/// highest-priority victims. The first candidate wins a tie.
pub fn pick_node(candidates: &[Candidate]) -> Option<usize> {
    let rank = |candidate: &Candidate| {
        let victims = &candidate.victims;
        let highest = victims.iter().map(|victim| victim.priority).max();
        // Add 2^31 to each priority, so that a victim with a negative priority cannot lower the sum.
        let sum: i64 = victims.iter().map(|victim| i64::from(victim.priority) + (1 << 31)).sum();
        let most_important = victims.iter().filter(|victim| Some(victim.priority) == highest);
        let earliest = most_important.map(|victim| victim.start).min();
        (highest.is_some(), candidate.violations, highest, sum, victims.len(), Reverse(earliest))
    };
    (0..candidates.len()).min_by_key(|&index| rank(&candidates[index]))
}

impl Scheduler {
    /// Chooses a node and victims for a pod that fits nowhere. `potential` lists the nodes where evictions could help.
    pub(super) fn preempt(&mut self, pod: PodKey, class: ClassId, potential: &[NodeId]) -> Option<Candidate> {
        if potential.is_empty() || !self.may_preempt(pod, class) {
            return None;
        }
        let share = potential.len() * self.settings.min_candidate_nodes_percentage as usize / 100;
        let wanted = share.max(self.settings.min_candidate_nodes_absolute as usize);
        let offset = self.ties.below(potential.len());
        let mut clean = Vec::new();
        let mut violating = Vec::new();
        for &node in potential[offset..].iter().chain(&potential[..offset]) {
            if let Some(candidate) = self.victims_on(pod, class, node) {
                if candidate.violations == 0 { &mut clean } else { &mut violating }.push(candidate);
                if !clean.is_empty() && clean.len() + violating.len() >= wanted {
                    break;
                }
            }
        }
        clean.append(&mut violating);
        pick_node(&clean).map(|index| clean.swap_remove(index))
    }

    /// Whether `pod` may preempt other pods. It may not if preemption is disabled, no pod has a lower priority, or its
    /// earlier victims are still terminating.
    fn may_preempt(&self, pod: PodKey, class: ClassId) -> bool {
        let spec = self.cluster.class(class);
        let is_terminating_victim =
            |placed: &Placed| placed.ending.is_some() && self.has_lower_priority(placed.class, spec.priority);
        let awaited = self.nominated_node(pod).filter(|&node| self.cluster.has_node(node));
        self.settings.preemption
            && spec.preempts
            && self.cluster.classes.iter().any(|class| class.pods > 0 && class.spec.priority < spec.priority)
            && !awaited.is_some_and(|node| self.cluster.pods(node).iter().any(is_terminating_victim))
    }

    fn has_lower_priority(&self, class: ClassId, priority: i32) -> bool {
        self.cluster.class(class).priority < priority
    }

    /// Finds the fewest and least important pods to evict from a node so that `pod` fits.
    fn victims_on(&mut self, pod: PodKey, class: ClassId, node: NodeId) -> Option<Candidate> {
        let priority = self.cluster.class(class).priority;
        let before = self.cluster.pods(node).to_vec();
        let mut lower_priority: Vec<Placed> =
            before.iter().filter(|placed| self.has_lower_priority(placed.class, priority)).copied().collect();
        if lower_priority.is_empty() {
            return None;
        }
        for placed in &lower_priority {
            self.cluster.unbind(placed.pod, node);
        }
        let candidate = self.fits_beside_nominated(pod, class, node).is_ok().then(|| {
            lower_priority.order_by_key(|placed| self.importance(placed));
            self.reprieve(pod, class, node, &lower_priority)
        });
        let victims = candidate.as_ref().map(|(victims, _)| victims).unwrap_or(&lower_priority);
        for placed in victims {
            self.cluster.place(*placed, node);
        }
        // Restore the original order of the node's pods.
        self.cluster.nodes.pods[node.0 as usize] = before;
        let (victims, violations) = candidate?;
        let victim = |placed: &Placed| Victim {
            pod: placed.pod,
            priority: self.cluster.class(placed.class).priority,
            start: placed.start,
        };
        Some(Candidate { node, victims: victims.iter().map(victim).collect(), violations })
    }

    /// A sort key that puts the most important pod first.
    fn importance(&self, placed: &Placed) -> (Reverse<i32>, Time, PodKey) {
        (Reverse(self.cluster.class(placed.class).priority), placed.start, placed.pod)
    }

    /// Puts as many lower-priority pods back on the node as still leave room for `pod`. Returns the pods that must be
    /// evicted, and how many of those evictions violate a disruption budget.
    fn reprieve(&mut self, pod: PodKey, class: ClassId, node: NodeId, lower_priority: &[Placed]) -> (Vec<Placed>, u32) {
        let mut budgets = self.cluster.budgets_left();
        let (free, protected): (Vec<Placed>, Vec<Placed>) =
            lower_priority.iter().partition(|placed| budgets.take(&self.cluster, placed.class));
        let mut victims = Vec::new();
        let mut violations = 0;
        for (is_protected, placed) in
            protected.iter().map(|placed| (true, placed)).chain(free.iter().map(|placed| (false, placed)))
        {
            self.cluster.place(*placed, node);
            if self.fits_beside_nominated(pod, class, node).is_err() {
                self.cluster.unbind(placed.pod, node);
                victims.push(*placed);
                violations += u32::from(is_protected);
            }
        }
        victims.order_by_key(|placed| self.importance(placed));
        (victims, violations)
    }
}
