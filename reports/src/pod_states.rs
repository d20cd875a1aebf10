//! Groups the samples of pods by service, zone and node.

use std::collections::BTreeMap;

use sim_core::logs::{PodHolder, PodSample};
use sim_core::results::Results;

/// The pods of one service, zone or node.
pub(crate) struct History<'a> {
    pub(crate) name: &'a str,
    /// The zone of a node, if the scenario has zones.
    pub(crate) zone: &'a str,
    /// Each sample holds until the next.
    pub(crate) samples: Vec<&'a PodSample>,
}

impl History<'_> {
    /// The sample that holds at `t_s`.
    pub(crate) fn at(&self, t_s: f64) -> Option<&PodSample> {
        self.samples[..self.samples.partition_point(|sample| sample.t_s <= t_s)].last().copied()
    }
}

/// The history of each service, zone or node, as `holder` says, in the order of the results.
pub(crate) fn histories(results: &Results, holder: PodHolder) -> Vec<History<'_>> {
    let mut all: Vec<History<'_>> = Vec::new();
    let mut places = BTreeMap::new();
    for sample in results.logs.pod_states.iter().filter(|sample| sample.holder == holder) {
        let at = *places.entry(&sample.name).or_insert(all.len());
        if at == all.len() {
            all.push(History { name: &sample.name, zone: &sample.zone, samples: Vec::new() });
        }
        all[at].samples.push(sample);
    }
    all
}
