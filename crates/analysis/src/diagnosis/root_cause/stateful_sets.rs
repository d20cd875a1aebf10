//! Finds the StatefulSet rule that keeps a service's pods from running.

use std::cmp::Ordering;

use models::requests::attribution::Part;
use models::service::ServiceId;
use models::stateful::{Stall, StallReason};
use sim_core::order::Order;
use sim_core::root_cause::{Cause, Evidence};

use super::{Analysis, LIKELY, MENTIONED};
use crate::metrics::stateful_set_stalls::{describe, kind};

/// A failover within this many sampling intervals of an outage's end is taken to have ended the outage.
const FAILOVER_STEPS: usize = 2;
/// When pod stalls are ranked, the time that a StatefulSet pod waits for its predecessor is divided by this number.
const PREDECESSOR_DISCOUNT: f64 = 2.0;

impl Analysis<'_> {
    /// Finds the main reason why a StatefulSet's pods were stalled for much of the period, if they were. Other reasons
    /// are attached as evidence.
    pub(super) fn stall(&self, id: ServiceId) -> Option<Cause> {
        let from = self.time(self.during.start);
        let to = self.time(self.during.end);
        // If a failover ended the outage, do not blame stalled pods, because recovery did not need a replacement pod.
        let near_end =
            self.time(self.during.end.saturating_sub(FAILOVER_STEPS))..=to + self.layout.scenario.step().as_secs_f64();
        let mut elections = self.measure.cluster.elected.0.iter();
        if elections.any(|(time, pod)| self.is_pod_of(*pod, id) && near_end.contains(&time.as_secs_f64())) {
            return None;
        }
        let overlap = |stall: &Stall| {
            stall.until.map_or(to, |until| until.as_secs_f64().min(to)) - stall.from.as_secs_f64().max(from)
        };
        let all = self.measure.cluster.stalls.iter();
        let own = all.filter(|stall| self.layout.pods[usize::from(stall.replica_set.0)].service == id);
        // For each kind of reason: its longest stall, and the total seconds of all its stalls.
        let mut kinds: Vec<(&Stall, f64)> = Vec::new();
        for stall in own.clone().filter(|stall| overlap(stall) > 0.0) {
            match kinds.iter_mut().find(|(known, _)| kind(known.reason) == kind(stall.reason)) {
                Some((longest, seconds)) => {
                    *seconds += overlap(stall);
                    *longest = if overlap(stall) > overlap(longest) { stall } else { *longest };
                }
                None => kinds.push((stall, overlap(stall))),
            }
        }
        kinds.retain(|(_, seconds)| *seconds >= MENTIONED * (to - from));
        if kinds.iter().map(|(_, seconds)| seconds).sum::<f64>() < LIKELY * (to - from) {
            return None;
        }
        // Waiting for a stuck predecessor is a secondary effect, so it gets half the weight.
        let weight = |(stall, seconds): &(&Stall, f64)| match stall.reason {
            StallReason::Predecessor(_) => seconds / PREDECESSOR_DISCOUNT,
            _ => *seconds,
        };
        kinds.order_by(|first, other| weight(other).total_cmp(&weight(first)));
        let ((main, _), others) = kinds.split_first()?;
        let rule = (main.reason == StallReason::NodeUnreachable)
            .then(|| "a StatefulSet replaces a pod only after it is gone".to_owned());
        // Also report the same pod's next stall, because the analysed period may cover only the start of the incident.
        let follows = |next: &&Stall| {
            (next.replica_set, next.ordinal, Some(next.from)) == (main.replica_set, main.ordinal, main.until)
                && next.reason != StallReason::VolumeAttaching
                && next.until != Some(next.from)
                && others.iter().all(|(other, _)| other != next)
        };
        let others = others.iter().map(|(other, _)| *other).chain(own.clone().find(follows));
        let note = |other: &Stall| {
            let when = match other.from.cmp(&main.from) {
                Ordering::Less => "earlier",
                Ordering::Equal => "meanwhile",
                Ordering::Greater => "later",
            };
            format!("{when}, {}", describe(self.layout, self.replication, other))
        };
        let evidence = rule.into_iter().chain(others.map(note)).map(Evidence::Seen).collect();
        Some(self.finding(
            kind(main.reason),
            Part::Service(id),
            describe(self.layout, self.replication, main),
            evidence,
        ))
    }
}
