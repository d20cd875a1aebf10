//! Finds the changes that lower the replication that Kafka's configuration states.
//!
//! A scenario does not show all of them. It has only the least replicated topic, for example, and no cluster of brokers
//! that each are a workload.

use std::collections::BTreeMap;

use super::Comparison;
use super::object_diff::Documents;
use crate::applications::strimzi_replication;
use crate::layout::Snapshot;
use crate::system::Engine;
use crate::value_origin::{Origin, Sourced};

/// The counts that protect records, by a name such as "the replication factor of topic orders".
type Counts = BTreeMap<String, (u32, Vec<Origin>)>;

fn counts(snapshot: &Snapshot, documents: &Documents) -> Counts {
    let objects: Vec<_> = documents.0.iter().map(|(_, object)| object).collect();
    let mut all: Counts = strimzi_replication(&objects);

    for workload in &snapshot.imported.system.workloads {
        let Some(store) = workload.application.store.as_ref().filter(|store| store.engine == Engine::Kafka) else {
            continue;
        };
        let kafka = &store.kafka;
        for (what, count) in
            [("replication factor", &kafka.replication), ("minimum of in-sync replicas", &kafka.min_in_sync)]
        {
            let Sourced { value, origin } = count.clone().unwrap_or_else(|| Sourced::default_of("Kafka", 1));
            all.insert(format!("the {what} of {}", workload.name), (value, vec![origin]));
        }
    }
    all
}

impl Comparison<'_> {
    /// A description of each count that the new version lowers, with the indices of the changes that set it.
    pub fn lowered_replication(&self) -> Vec<(String, Vec<usize>)> {
        let old = counts(self.base, &self.old_documents);

        let mut all = Vec::new();
        for (name, (after, new_origins)) in counts(self.head, &self.documents) {
            let Some((before, old_origins)) = old.get(&name).filter(|(before, _)| *before > after) else { continue };

            let mut positions = Vec::new();
            for (snapshot, origins) in [(self.base, old_origins), (self.head, &new_origins)] {
                positions
                    .extend(origins.iter().filter_map(Origin::location).map(|location| snapshot.position(location)));
            }
            let causes = (0..self.changes.len()).filter(|index| positions.contains(&self.changes[*index].position));
            all.push((format!("{name} is {after} instead of {before}"), causes.collect()));
        }
        all
    }
}
