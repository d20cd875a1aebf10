//! Finds the cores that the containers of a Compose project share.

use std::collections::BTreeSet;

use super::service::is_swarm;
use crate::system::Host;
use crate::yaml::Node;

/// The highest CPU number in a `cpuset`, as in Linux.
const CPU_MAX: u32 = 8_191;

/// The host of the started `services`. A Swarm stack has none, because it is spread over machines.
pub(super) fn read(services: &[&Node]) -> Option<Host> {
    if services.is_empty() || services.iter().any(|node| is_swarm(node)) {
        return None;
    }
    let sets = BTreeSet::from_iter(services.iter().map(|node| node.key("cpuset").peek().and_then(cpus)));
    let common = sets.first().filter(|_| sets.len() == 1).and_then(Option::as_ref);
    services.iter().filter(|_| common.is_some()).for_each(|node| node.key("cpuset").accept());
    Some(Host { cores: common.map(|cpus| cpus.len() as u32) })
}

/// The CPUs in a list such as "0-3,6".
fn cpus(list: &str) -> Option<BTreeSet<u32>> {
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (first, last): (u32, u32) = (first.trim().parse().ok()?, last.trim().parse().ok()?);
        (first <= last && last <= CPU_MAX).then_some(first..=last)
    };
    Some(list.split(',').map(range).collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
}
