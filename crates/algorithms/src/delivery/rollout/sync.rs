//! The rules of the Kubernetes Deployment controller, as pure functions of pod counts.
//!
//! A sync first scales up the new replica set as far as the surge allows. Only if that changes nothing does it scale
//! down the old sets, as far as the availability limit allows. The same two rules handle pods that never start and
//! scaling during an update.
//!
//! Source: kubernetes/kubernetes, pkg/controller/deployment/{rolling,sync,progress}.go and util/deployment_util.go. Not
//! modelled: paused Deployments.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::order::Order;
use sim_core::{SettingsError, SimDuration};

use super::SetView;
use crate::kubernetes::amount::Amount;

/// Returns the maximum surge, rounded up, and the maximum number of unavailable pods, rounded down. If both are zero,
/// the update could never progress, so one pod may be unavailable.
pub fn fenceposts(max_surge: Amount, max_unavailable: Amount, replicas: u32) -> (u32, u32) {
    match (max_surge.of_rounded_up(replicas), max_unavailable.of_rounded_down(replicas)) {
        (0, 0) => (0, 1),
        posts => posts,
    }
}

/// Validates `max_surge` and `max_unavailable` as the Kubernetes API server does.
///
/// # Errors
///
/// Fails if `max_unavailable` exceeds 100%, or if both are zero, so that the update could not progress.
pub(super) fn check_bounds(max_surge: Amount, max_unavailable: Amount) -> Result<(), SettingsError> {
    let is_none = |amount| matches!(amount, Amount::Count(0) | Amount::Percent(0));
    match max_unavailable {
        Amount::Percent(percent @ 101..) => {
            Err(SettingsError::at("max_unavailable", format_args!("must be at most 100%, found {percent}%")))
        }
        amount if is_none(amount) && is_none(max_surge) => {
            Err(SettingsError::at("max_unavailable", format_args!("must be greater than 0 when `max_surge` is 0")))
        }
        _ => Ok(()),
    }
}

/// Validates the progress deadline, given that a pod becomes available only after `min_ready`.
///
/// # Errors
///
/// Fails unless `progress_deadline` is greater than `min_ready`.
pub(super) fn check_deadline(progress_deadline: SimDuration, min_ready: SimDuration) -> Result<(), SettingsError> {
    match progress_deadline > min_ready {
        true => Ok(()),
        false => Err(SettingsError::at(
            "progress_deadline",
            format_args!("must be greater than `min_ready` ({min_ready}), found {progress_deadline}"),
        )),
    }
}

/// Returns the maximum number of unavailable pods, capped at `replicas`.
pub fn unavailable_max(max_surge: Amount, max_unavailable: Amount, replicas: u32) -> u32 {
    fenceposts(max_surge, max_unavailable, replicas).1.min(replicas)
}

/// The pod replacement policy: when a terminating pod can be replaced during a rolling update.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum PodReplacement {
    /// A pod can be replaced as soon as it starts terminating.
    #[default]
    TerminationStarted,
    /// A pod can be replaced only after it has terminated.
    TerminationComplete,
}

/// Returns how many of a set's pods count towards the surge limit.
pub fn occupied(set: &SetView, replacement: PodReplacement) -> u32 {
    match replacement {
        PodReplacement::TerminationStarted => set.spec,
        PodReplacement::TerminationComplete => set.spec.max(set.pods) + set.ending,
    }
}

/// Returns the next size of the new replica set. `occupied` is the number of pods in all sets, old and new, that count
/// towards the surge limit.
pub fn grown(replicas: u32, surge: u32, new: u32, occupied: u32) -> u32 {
    if new >= replicas {
        return replicas;
    }
    let room = (replicas.saturating_add(surge)).saturating_sub(occupied);
    new + room.min(replicas - new)
}

/// Returns the next sizes of the old sets, newest first. Unavailable pods are removed first, starting with the oldest
/// set, and then as many pods as the availability limit allows.
pub fn shrunk(replicas: u32, unavailable: u32, new: &SetView, old: &[SetView]) -> Vec<u32> {
    let mut sizes: Vec<u32> = old.iter().map(|set| set.spec).collect();
    let available_min = i64::from(replicas) - i64::from(unavailable);
    let all: i64 = i64::from(new.spec) + sizes.iter().map(|&size| i64::from(size)).sum::<i64>();
    let new_unavailable = i64::from(new.spec) - i64::from(new.available);
    let budget = all - available_min - new_unavailable;
    if budget > 0 {
        clean_up(old, &mut sizes, budget as u32);
        let available: u32 = new.available + old.iter().map(|set| set.available).sum::<u32>();
        spare(&mut sizes, i64::from(available) - available_min);
    }
    sizes
}

/// Removes up to `most` unavailable pods from the old sets, oldest first. Returns the number removed.
pub fn clean_up(old: &[SetView], sizes: &mut [u32], most: u32) -> u32 {
    let mut cleaned = 0;
    for (set, size) in old.iter().zip(sizes).rev() {
        let unhealthy = size.saturating_sub(set.available).min(most - cleaned);
        *size -= unhealthy;
        cleaned += unhealthy;
    }
    cleaned
}

/// Removes `beyond` pods from the old sets, oldest first. `beyond` is the number of available pods in excess of the
/// required minimum.
pub fn spare(sizes: &mut [u32], beyond: i64) {
    let mut left = u32::try_from(beyond).unwrap_or(0);
    for size in sizes.iter_mut().rev() {
        let gone = left.min(*size);
        *size -= gone;
        left -= gone;
    }
}

/// A replica set whose Deployment is scaled in the middle of an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scaled {
    /// The set's current desired size.
    pub size: u32,
    /// The Deployment's replica count plus its maximum surge, as they were when this replica set was last scaled.
    /// `None` if unknown.
    pub max_before: Option<u32>,
}

/// Returns how many pods a replica set gains or loses when its Deployment is scaled, in proportion to the set's size.
///
/// `pods` is the Deployment's pod count, which is used if the set's `max_before` is unknown.
pub fn fraction(set: Scaled, replicas: u32, surge: u32, pods: u32) -> i64 {
    if replicas == 0 {
        return -i64::from(set.size);
    }
    let before = set.max_before.filter(|max| *max > 0).unwrap_or(pods);
    if before == 0 {
        return 0;
    }
    let exact = f64::from(set.size) * (f64::from(replicas) + f64::from(surge)) / f64::from(before);
    (exact + 0.5).floor() as i64 - i64::from(set.size)
}

/// Returns the sizes of the sets, newest first, when their Deployment is scaled during an update.
///
/// Kubernetes has a special case in which it gives all pods to a new set that already has the desired count. That case
/// is omitted because it cannot arise here. It requires the desired count to be unchanged since the set was last
/// scaled, and this function is called only when the count has changed.
pub fn proportional(sets: &[Scaled], replicas: u32, surge: u32, pods: u32) -> Vec<u32> {
    let mut sizes: Vec<u32> = sets.iter().map(|set| set.size).collect();
    let mut active: Vec<usize> = (0..sets.len()).filter(|&index| sets[index].size > 0).collect();
    if active.len() <= 1 {
        // At most one set has pods. That set, or else the newest, gets all replicas.
        if let Some(size) = sizes.get_mut(active.first().copied().unwrap_or(0)) {
            *size = replicas;
        }
        return sizes;
    }
    let allowed = if replicas > 0 { i64::from(replicas) + i64::from(surge) } else { 0 };
    let change = allowed - sizes.iter().map(|&size| i64::from(size)).sum::<i64>();
    // Scale the larger replica sets first. Break ties in favour of the newest set when scaling up, and the oldest when
    // scaling down.
    active.order_by_key(|&index| {
        (std::cmp::Reverse(sets[index].size), if change > 0 { index } else { sets.len() - index })
    });
    let mut left = change;
    for &index in &active {
        let target = fraction(sets[index], replicas, surge, pods);
        let part = if change > 0 { target.min(left) } else { target.max(left) };
        let part = if left == 0 { 0 } else { part };
        sizes[index] = (i64::from(sizes[index]) + part) as u32;
        left -= part;
    }
    let first = &mut sizes[active[0]];
    *first = (i64::from(*first) + left).max(0) as u32;
    sizes
}

/// The pod counts in a Deployment's status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The number of pods of all versions.
    pub replicas: u32,
    /// Pods of the new version.
    pub updated: u32,
    /// Pods that are ready.
    pub ready: u32,
    /// Pods that are available.
    pub available: u32,
}

impl Status {
    /// Whether there are exactly `desired` pods, all of them updated and available.
    pub fn is_complete(&self, desired: u32) -> bool {
        [self.updated, self.replicas, self.available] == [desired; 3]
    }

    /// Whether the rollout has progressed since `before`: more pods are updated, ready or available, or fewer are old.
    pub fn is_progress(&self, before: &Status) -> bool {
        let old = |status: &Status| status.replicas.saturating_sub(status.updated);
        self.updated > before.updated
            || old(self) < old(before)
            || self.ready > before.ready
            || self.available > before.available
    }
}

/// Whether an update has missed its progress deadline. `since` is the time elapsed since its last progress. A complete
/// update is never late.
pub fn is_late(deadline: Option<SimDuration>, since: SimDuration, is_complete: bool) -> bool {
    deadline.is_some_and(|deadline| !is_complete && since > deadline)
}

/// Returns the indices of the old sets to delete: the empty ones beyond the revision history `limit`. `old` holds each
/// set's desired and actual pod counts, newest first.
pub fn forgotten(old: &[(u32, u32)], limit: usize) -> Vec<usize> {
    (limit.min(old.len())..old.len()).filter(|&index| old[index] == (0, 0)).collect()
}
