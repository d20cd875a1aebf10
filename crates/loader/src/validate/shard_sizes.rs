//! Warns about checks on a database shard's size that could pass in the simulation although the real shard would be too
//! large.

use std::collections::BTreeSet;

use sim_core::Keys;

use crate::layout::{Caller, each_call};
use crate::schema::{Expect, Scenario, Workload, walk};
use crate::text::{Code, Problem};

/// Returns a warning for each check on a shard's `size.max` metric, if the simulated shard does not grow as a real one
/// would.
pub fn unreliable_sizes(scenario: &Scenario) -> Vec<Problem> {
    let warning = |(index, check): (usize, &Expect)| {
        let shard = check.metric.as_deref()?.strip_suffix(".size.max")?;
        let name = shard.rsplit_once('[').map_or(shard, |(name, _)| name);
        let component = scenario.components.get(name)?;
        let records = component.properties().data?.records;
        let first_key = |workload: &Workload| match workload.keys {
            Some(Keys::New { keys }) if writes(scenario, workload, name) => Some(keys),
            _ => None,
        };
        let first_keys = Vec::from_iter(scenario.workloads.values().filter_map(first_key));
        let inserts = format!("give one workload that inserts records `keys: New(keys: {records})`");
        let (reason, help) = match first_keys[..] {
            _ if component.divides(1).is_some_and(|division| division.by_region) => (
                "assumes that every region has the same number of records".to_owned(),
                "to check the largest region, give it a database of its own".to_owned(),
            ),
            [] => ("does not grow, because no workload writes new keys".to_owned(), inserts),
            [keys] if keys == records => return None,
            [keys] => (format!("follows the highest key, but new keys start at {keys} instead of {records}"), inserts),
            _ => ("follows the highest key, so the inserts of several workloads do not add up".to_owned(), inserts),
        };
        let message = format!("the size of {shard} {reason}");
        Some(Problem::new(Code::Unmeasured, format!("expect[{index}].metric"), message).help(help))
    };
    scenario.expect.iter().enumerate().filter_map(warning).collect()
}

/// Whether requests of `workload` can reach a write to `database`, through calls or messages.
fn writes(scenario: &Scenario, workload: &Workload, database: &str) -> bool {
    let mut consumers = Vec::new();
    each_call(scenario, &mut |caller, to, _| {
        if let Caller::Component(id) = caller {
            consumers.extend(scenario.components.get_index(usize::from(id.0)).map(|(name, _)| (name, to.to_owned())));
        }
    });
    let mut next: Vec<&str> = workload.endpoints().map(String::as_str).collect();
    let mut seen = BTreeSet::new();
    while let Some(to) = next.pop() {
        let Some((service, endpoint)) = scenario.resolve(to).filter(|found| seen.insert(*found)) else { continue };
        let steps = &scenario.services[service].endpoints[endpoint];
        // Any operation index above 0 writes to the database, because operation 0 is the read.
        if scenario.uses(steps, database).any(|usage| !scenario.components[database].only_reads(usage)) {
            return true;
        }
        walk("", steps, &mut |_, step| next.extend(step.calls().iter().map(|call| call.to.as_str())));
        let used = consumers.iter().filter(|(name, _)| scenario.uses(steps, name).next().is_some());
        next.extend(used.map(|(_, to)| to.as_str()));
    }
    false
}
