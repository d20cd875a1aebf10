//! Proposes the usual fixes for an autoscaler that does not see the load, a pool that stays with a former primary, and a
//! migration that queues for its lock.

use sim_core::strategy::CandidateChange;

use crate::schema::{CountedMessages, Scenario};
use crate::text::key;

/// The failed reads that a proposed fallback tolerates.
const FAILURES: u32 = 3;

impl Scenario {
    /// The candidate changes that apply to few scenarios, and are then likely to be the fix.
    pub fn specific_changes(&self) -> Vec<CandidateChange> {
        let mut all = self.pod_rule_changes();
        for (name, service) in &self.services {
            let Some(limits) = service.autoscaler.limits() else { continue };
            for own in service.metric_sources(name) {
                let mut offer = |field: &str, value: String, about: String| {
                    all.push(CandidateChange::new(&format!("{}.{field}", own.path), value, about));
                };
                if own.source.missing_as_zero {
                    offer(
                        "missing_as_zero",
                        false.to_string(),
                        format!("treat a missing metric of {name} as an error"),
                    );
                } else if own.source.service.is_some() && own.average.is_some() {
                    let fallback = format!("(failures: {FAILURES}, replicas: {})", limits.max);
                    let about = format!("scale {name} to {} replicas while its metric is missing", limits.max);
                    offer("fallback", fallback, about);
                }
                if own.source.counts == CountedMessages::Undelivered {
                    let about = format!("scale {name} on unacknowledged messages too");
                    offer("counts", "Unfinished".to_owned(), about);
                }
            }
        }
        for (name, _) in self.pools_that_keep_former_primary() {
            let path = format!("components.{}.keeps_former_primary", key(name));
            all.push(CandidateChange::new(
                &path,
                false,
                format!("close a connection of {name} when its write is refused"),
            ));
        }
        for (index, release) in self.releases.iter().enumerate() {
            if release.version.migration.as_ref().is_some_and(|migration| migration.locks) {
                let path = format!("releases[{index}].version.migration.lock_timeout");
                let about = format!("set a lock timeout of 500ms in {} {}", release.service, release.version.name);
                all.push(CandidateChange::new(&path, "\"500ms\"", about));
            }
        }
        all
    }
}
