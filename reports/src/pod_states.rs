//! Reads the table `pod_states`: the number of pods in each state, by service, zone and node, over time.

use std::collections::BTreeMap;

use sim_core::results::Results;

/// The pods of one service, zone or node.
pub(crate) struct History<'a> {
    pub(crate) name: &'a str,
    /// The zone of a node, if the scenario has zones.
    pub(crate) zone: &'a str,
    /// Each sample holds until the next.
    pub(crate) samples: Vec<Sample<'a>>,
}

#[derive(Clone, Copy)]
pub(crate) struct Sample<'a> {
    pub(crate) t_s: f64,
    /// The state of a node, or an empty string.
    pub(crate) node_state: &'a str,
    /// The pods that are ready, ready with a new version, not ready, terminating and down.
    pub(crate) pods: [u32; 5],
}

impl Sample<'_> {
    pub(crate) fn total(&self) -> u32 {
        self.pods.iter().sum()
    }

    /// The pods that are starting or fail a probe.
    pub(crate) fn unready(&self) -> u32 {
        self.pods[2]
    }

    pub(crate) fn down(&self) -> u32 {
        self.pods[4]
    }
}

impl History<'_> {
    /// The sample that holds at `t_s`.
    pub(crate) fn at(&self, t_s: f64) -> Option<&Sample<'_>> {
        self.samples[..self.samples.partition_point(|sample| sample.t_s <= t_s)].last()
    }
}

/// The history of each service, zone or node, as `kind` says, in the order of the results.
pub(crate) fn histories<'a>(results: &'a Results, kind: &str) -> Vec<History<'a>> {
    let columns =
        ["t_s", "kind", "subject", "zone", "node_state", "ready", "updated", "unready", "terminating", "down"];
    let mut all: Vec<History<'a>> = Vec::new();
    let mut places = BTreeMap::new();
    for [t_s, own, name, zone, node_state, pods @ ..] in results.entries("pod_states", columns) {
        let Some(t_s) = t_s.parse().ok().filter(|_| own == kind) else { continue };
        let at = *places.entry(name).or_insert(all.len());
        if at == all.len() {
            all.push(History { name, zone, samples: Vec::new() });
        }
        all[at].samples.push(Sample { t_s, node_state, pods: pods.map(|count| count.parse().unwrap_or(0)) });
    }
    all
}
