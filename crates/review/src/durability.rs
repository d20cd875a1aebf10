//! Gives the condition under which it is safe to protect acknowledged messages less.
//!
//! For example, `min.insync.replicas` of 1 instead of 2 makes no drill worse, because a record is lost only if a broker
//! fails while its followers are out of sync.

use gameday_loader::schema::{Scenario, split_reference};
use import::changes::Comparison;

use super::shared_conditions::Candidate;

const LOSS: &str = "The change is safe if you can afford to lose messages";

/// One sentence for each way in which a hosted stream or queue is less durable in `head` than in `base`.
pub(super) fn conditions(base: &Candidate, head: &Candidate) -> Vec<String> {
    let Some((old, new)) = base.scenario().zip(head.scenario()) else { return Vec::new() };

    let mut all = Vec::new();
    for name in new.components.keys() {
        let durability = |scenario: &Scenario| {
            let component = scenario.components.get(name)?;
            let (host, service) = scenario.services.get_key_value(split_reference(component.host_endpoint()?).0)?;
            let mut durability = component.properties().broker?.durability?;
            durability.replicas = durability.replicas.min(u16::try_from(service.replica_count()).unwrap_or(u16::MAX));
            durability.acknowledged_by = durability.acknowledged_by.min(durability.replicas);
            Some((host.clone(), durability))
        };
        let Some((host, before)) = durability(old) else { continue };

        let mut losses = Vec::new();
        if let Some((_, after)) = durability(new) {
            if after.replicas < before.replicas {
                losses.push(format!("they are on {} instead of {}", brokers(after.replicas), before.replicas));
            }
            if after.acknowledged_by < before.acknowledged_by {
                let now = brokers(after.acknowledged_by);
                losses.push(format!("it can acknowledge one that is on {now} instead of {}", before.acknowledged_by));
            }
            if after.has_unclean_election && !before.has_unclean_election {
                losses.push("a broker that lacks some of them can become the leader".to_owned());
            }
            if before.has_volumes && !after.has_volumes {
                losses.push("a pod that is replaced starts empty".to_owned());
            }
        } else if before.replicas > 1 {
            losses.push("their replication is off, or is no longer simulated".to_owned());
        }

        for loss in losses {
            let condition = format!("{LOSS} of {host}: {loss}.");
            if !all.contains(&condition) {
                all.push(condition);
            }
        }
    }
    all
}

/// The conditions for lower replication in the files, each with its changes. `known` has the conditions from the
/// scenarios, whose changes need no second one.
pub(super) fn conditions_of_files(
    comparison: &Comparison<'_>,
    known: &[(String, Vec<usize>)],
) -> Vec<(String, Vec<usize>)> {
    let is_known = |index: &usize| known.iter().any(|(text, causes)| text.starts_with(LOSS) && causes.contains(index));

    let mut all = Vec::new();
    for (what, causes) in comparison.lowered_replication() {
        if causes.is_empty() || !causes.iter().all(is_known) {
            all.push((format!("The change is safe if Kafka may survive fewer failures: {what}."), causes));
        }
    }
    all
}

fn brokers(count: u16) -> String {
    if count == 1 { "1 broker".to_owned() } else { format!("{count} brokers") }
}
