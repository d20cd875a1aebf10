//! Preserves imported timeouts and retries when endpoints from an assumptions file replace the imported endpoints.

use std::collections::BTreeMap;

use gameday_loader::schema::split_reference;
use gameday_syntax::tree::Item;

/// If `item` is a call, returns the name of the called service.
fn callee(item: &Item) -> Option<&str> {
    Some(split_reference(item.get("to")?.head().strip_prefix('"')?.strip_suffix('"')?).0)
}

/// Maps each called service to the policies of the first call to it, searching the endpoint `name` before the other
/// `endpoints`.
fn policies<'a>(endpoints: &'a Item, name: &str) -> BTreeMap<&'a str, &'a [Item]> {
    let mut found = BTreeMap::new();
    for steps in endpoints.get(name).into_iter().chain(endpoints.members()) {
        steps.walk(&mut |item| {
            callee(item).into_iter().for_each(|to| _ = found.entry(to).or_insert(item.all("policies")))
        });
    }
    found.retain(|_, policies| !policies.is_empty());
    found
}

/// Applies `change` to the policies of each call in `item` whose callee has policies in `configured`.
fn edit(item: &mut Item, configured: &BTreeMap<&str, &[Item]>, change: fn(&mut Vec<Item>, &[Item])) {
    let mut is_affected = false;
    item.walk(&mut |inner| is_affected |= callee(inner).is_some_and(|to| configured.contains_key(to)));
    if let Some(policies) = callee(item).and_then(|to| configured.get(to)) {
        change(item.entry("policies", "[]").members_mut(), policies);
        if item.all("policies").is_empty() {
            item.remove("policies");
        }
    } else if is_affected {
        item.members_in_place().iter_mut().for_each(|member| edit(member, configured, change));
    }
}

/// Writes the `assumed` endpoints into `endpoints`. Each call keeps its imported policies, nested inside any policies
/// from the assumptions.
pub(super) fn replace_endpoints(endpoints: &mut Item, assumed: &Item) {
    let imported = endpoints.clone();
    for steps in assumed.members() {
        let mut steps = steps.clone();
        let name = steps.name.clone();
        edit(&mut steps, &policies(&imported, &name), |own, configured| {
            own.retain(|policy| configured.iter().all(|other| other.compact() != policy.compact()));
            own.extend(configured.iter().cloned());
        });
        endpoints.set(&name, steps);
    }
}

/// Copies an endpoint's `steps`, removing each call policy that the `imported` endpoints already set for the same
/// callee.
pub(super) fn without_configured(steps: &Item, imported: &Item) -> Item {
    let mut own = steps.clone();
    edit(&mut own, &policies(imported, &steps.name), |own, configured| {
        own.retain(|policy| configured.iter().all(|other| other.compact() != policy.compact()));
    });
    own
}
