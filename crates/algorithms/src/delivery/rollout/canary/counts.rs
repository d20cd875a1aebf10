//! The replica counts of the canary and stable sets, following Argo Rollouts.
//!
//! Without a traffic router, traffic splits by the number of endpoints, so the counts approximate the weight as closely
//! as whole numbers allow, within the surge and unavailability limits. With a router, the canary needs only enough pods
//! for its traffic, and the stable set either keeps its size or scales with its own percentage.
//!
//! Source: argoproj/argo-rollouts, utils/replicaset/canary.go.

use super::super::SetView;

/// The replica counts of the canary and stable sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    /// Pods of the canary.
    pub canary: u32,
    /// Pods of the stable version.
    pub stable: u32,
}

/// Returns the pod counts that best approximate a traffic weight, using `replicas` pods, or one more if `surge` allows
/// it.
///
/// Ties go to the larger canary. With a weight of 1% to 99% and at least two pods, neither set is empty.
pub fn approximate(replicas: u32, weight: u32, weight_max: u32, surge: bool) -> Counts {
    if replicas == 0 {
        return Counts { canary: 0, stable: 0 };
    }
    let weight = u64::from(weight);
    let weight_max = u64::from(weight_max);
    let zero_allowed = weight == 0 || weight == weight_max || (replicas == 1 && !surge);
    let replicas = u64::from(replicas);
    let floor = replicas * weight / weight_max;
    let ceil = (replicas * weight).div_ceil(weight_max);
    let mut best: Option<(u64, u64)> = None;
    for total in (replicas..).take(if surge { 2 } else { 1 }) {
        let is_tied = 2 * (total * weight % weight_max) == weight_max;
        let options = [
            (ceil < total || zero_allowed).then_some(ceil),
            (!is_tied && (floor != 0 || zero_allowed)).then_some(floor),
        ];
        for canary in options.into_iter().flatten() {
            // The error is |canary/total - weight/max|, cross-multiplied to stay in integers.
            let off = |(canary, total): (u64, u64)| (canary * weight_max).abs_diff(weight * total);
            let is_closer = |other: (u64, u64)| off((canary, total)) * other.1 < off(other) * total;
            if best.is_none_or(is_closer) {
                best = Some((canary, total));
            }
        }
    }
    let (canary, total) = best.unwrap_or((0, replicas));
    Counts { canary: canary as u32, stable: (total - canary) as u32 }
}

/// Returns the number of pods needed for a traffic weight, rounded up.
pub fn weight_to_replicas(replicas: u32, weight: u32, weight_max: u32) -> u32 {
    (u64::from(replicas) * u64::from(weight)).div_ceil(u64::from(weight_max)) as u32
}

/// The inputs for sizing a canary without a traffic router.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Basic {
    /// The desired total number of pods.
    pub replicas: u32,
    /// The canary's traffic weight.
    pub weight: u32,
    /// The maximum traffic weight, which means 100% of the traffic.
    pub weight_max: u32,
    /// The maximum number of pods above the desired count.
    pub surge: u32,
    /// The maximum number of unavailable pods.
    pub unavailable: u32,
}

impl Basic {
    /// Returns the next replica counts on the way to the target split. `older` is the total desired size of the older
    /// sets.
    pub fn step(&self, stable: &SetView, canary: &SetView, older: u32) -> Counts {
        let target = approximate(self.replicas, self.weight, self.weight_max, self.surge > 0);
        let max_total = self.replicas + self.surge;
        let mut room = max_total.saturating_sub(stable.spec + canary.spec + older);
        let mut next = Counts { canary: canary.spec, stable: stable.spec };
        // Grow the stable replica set first. The canary gets whatever is left of the surge allowance.
        let grow = |spec: u32, target: u32, room: &mut u32| {
            let more = target.saturating_sub(spec).min(*room);
            *room -= more;
            spec + more
        };
        next.stable = grow(stable.spec, target.stable, &mut room);
        next.canary = grow(canary.spec, target.canary, &mut room);
        if older > 0 {
            return next;
        }
        let min_available = self.replicas.saturating_sub(self.unavailable);
        // Availability is ignored for the set that is being drained, because its pods might never become available.
        let drains_stable = target.canary >= canary.spec;
        let safe = counted(canary, !drains_stable) + counted(stable, drains_stable);
        let Some(spare) = safe.checked_sub(min_available).filter(|spare| *spare > 0) else { return next };
        if drains_stable {
            next.stable = drained(stable, target.stable, spare, next.stable);
            (next.stable, next.canary) =
                within_limits(stable, canary, next.stable, next.canary, (min_available, max_total));
        } else {
            next.canary = drained(canary, target.canary, spare, next.canary);
            (next.canary, next.stable) =
                within_limits(canary, stable, next.canary, next.stable, (min_available, max_total));
        }
        next
    }
}

/// Returns how many of a set's pods count towards the minimum availability during a scale-down.
fn counted(set: &SetView, ignore_availability: bool) -> u32 {
    if ignore_availability { set.spec } else { set.spec.min(set.available) }
}

fn drained(set: &SetView, target: u32, spare: u32, next: u32) -> u32 {
    if set.spec > target { set.spec.saturating_sub(spare).max(target) } else { next }
}

/// Adjusts the sizes of the replica set being scaled down (`drain`) and of the `other` set to respect the surge and
/// availability limits. Returns the sizes in that order.
fn within_limits(
    drain: &SetView,
    other: &SetView,
    drained: u32,
    next: u32,
    (min_available, max_total): (u32, u32),
) -> (u32, u32) {
    let over = |drained: u32, next: u32| (drained + next).saturating_sub(max_total);
    let kept = next.saturating_sub(over(drained, next));
    let available = drain.available.min(drained) + other.available.min(kept);
    // If too few pods would be available, keep more pods in the `other` replica set, and shrink the set being drained
    // to stay within the surge limit.
    let lost = other.available.saturating_sub(kept);
    let kept = kept + lost.min(min_available.saturating_sub(available));
    (drained.saturating_sub(over(drained, kept)), kept)
}

/// A canary size that a step sets independently of the traffic weight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// A fixed number of pods.
    Replicas(u32),
    /// The number of pods needed for this traffic weight.
    Weight(u32),
}

/// The inputs for sizing a canary behind a traffic router.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Routed {
    /// The desired total number of pods.
    pub replicas: u32,
    /// The canary's traffic weight.
    pub weight: u32,
    /// The maximum traffic weight, which means 100% of the traffic.
    pub weight_max: u32,
    /// The canary's size, if a step has set it.
    pub scale: Option<Scale>,
    /// The minimum number of pods in a non-empty set.
    pub pods_min: u32,
    /// Whether the stable set scales with its traffic weight.
    pub dynamic: bool,
    /// Whether the rollout has been aborted.
    pub aborted: bool,
}

impl Routed {
    /// Returns the replica counts. `actual` is the canary's current traffic weight, if known.
    pub fn counts(&self, actual: Option<u32>) -> Counts {
        let pods = |weight| weight_to_replicas(self.replicas, weight, self.weight_max);
        let enough = |count: u32| if count == 0 { 0 } else { count.max(self.pods_min.min(self.replicas)) };
        let mut weight = self.weight;
        let mut canary = match self.scale {
            Some(Scale::Replicas(replicas)) => {
                // When a step fixes the canary's replica count, Argo Rollouts sizes the stable set as if the canary's
                // weight were zero.
                weight = 0;
                replicas
            }
            Some(Scale::Weight(scale)) => {
                weight = scale;
                enough(pods(scale))
            }
            None => enough(pods(weight)),
        };
        if !self.dynamic {
            return Counts { canary, stable: self.replicas };
        }
        let mut stable = pods(self.weight_max.saturating_sub(weight));
        if let Some(actual) = actual {
            // Keep enough pods for the traffic that is still routed to a replica set, until the router has moved that
            // traffic away.
            stable = stable.max(pods(self.weight_max.saturating_sub(actual)));
            if self.aborted {
                canary = canary.max(pods(actual));
            }
        }
        Counts { canary: enough(canary), stable: enough(stable) }
    }
}

/// The gradual rollback of an aborted canary, used when the stable replica set has been scaled down. The canary's
/// traffic weight falls through the release's steps in reverse, so that the stable set need not start all its pods at
/// once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retreat<'a> {
    /// The desired total number of pods.
    pub replicas: u32,
    /// The weights of all steps.
    pub steps: &'a [u32],
    /// The maximum traffic weight, which means 100% of the traffic.
    pub weight_max: u32,
    /// Pods of the stable version that are available.
    pub stable: u32,
    /// Pods of the canary that are available.
    pub canary: u32,
}

impl Retreat<'_> {
    /// Returns the canary weight that the rollback moves to next. This is the weight of the last step that needs fewer
    /// canary pods than there are now. The canary's current size is taken to be its available pods, or the number of
    /// pods that the stable set is missing, whichever is larger.
    pub fn weight(&self) -> u32 {
        let pods = self.canary.max(self.replicas.saturating_sub(self.stable));
        let needs_fewer = |step: &u32| weight_to_replicas(self.replicas, *step, self.weight_max) < pods;
        self.steps.iter().rev().copied().find(needs_fewer).unwrap_or(0)
    }

    /// Returns the canary's next traffic weight, given its current weight `routed`. The weight never rises, and falls
    /// only when the stable set can carry the remaining traffic.
    pub fn routed(&self, routed: u32) -> u32 {
        if self.replicas == 0 {
            return 0;
        }
        let carried = (u64::from(self.weight_max) * u64::from(self.stable) / u64::from(self.replicas)) as u32;
        let left = self.weight_max.saturating_sub(carried);
        match self.weight() {
            0 => routed.min(left),
            weight if weight < left => routed,
            weight => routed.min(weight),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_aborted_canary_keeps_the_traffic_that_the_stable_set_cannot_carry() {
        // The cases come from Argo Rollouts: TestDynamicScaling...WhenAborted in trafficrouting_test.go, and
        // TestGetDesiredCanaryWeightOnAbortWithScaleDownDelay in canary_test.go.
        let retreat = |replicas, steps, stable, canary| Retreat { replicas, steps, weight_max: 100, stable, canary };
        assert_eq!(retreat(5, &[50], 3, 4).routed(100), 50);
        assert_eq!(retreat(5, &[], 1, 4).routed(100), 80);
        assert_eq!(retreat(5, &[50], 4, 0).routed(0), 0, "traffic does not return to unavailable stable pods");
        assert_eq!(retreat(0, &[50], 0, 0).routed(50), 0);
        assert_eq!(retreat(10, &[10, 50], 9, 5).weight(), 10);
        assert_eq!(retreat(10, &[10, 50], 9, 0).weight(), 0);
    }
}
