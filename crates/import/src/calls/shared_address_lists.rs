//! Infers calls from address lists that several workloads share, such as a ConfigMap with the URL of every service.
//!
//! Such a list names possible callees, but not their callers. If every holder (a workload that has the list) called
//! every address, requests would fan out exponentially. A listed service is therefore called only by the holders
//! nearest to the clients. Stores make no calls, so all holders may use them.

use std::collections::{BTreeMap, BTreeSet};

use super::address_setting_names::Name;
use super::dependency_evidence::{Clue, Mention, Strength, Target};
use super::{Exposure, Survey};
use crate::system::Role;
use crate::value_origin::Location;

/// A shared address list is short if it names at most this many services. A workload that has a short list is assumed
/// to call every service in it, unless a shared list names that workload too.
const SHORT_LIST: usize = 2;
/// The maximum number of callers inferred for each service in a shared address list longer than `SHORT_LIST`.
const CALLERS_MAX: usize = 4;
const HTTP_PORTS: [u16; 6] = [80, 443, 3000, 8000, 8080, 8443];
/// Up to this many workloads may have identical addresses by coincidence. More are assumed to share a list.
const COINCIDENT_HOLDERS_MAX: usize = 2;

/// How likely a workload with a shared address list is to call the listed services, most likely first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The workload is exposed to external clients, and no shared address list names it.
    Entry,
    ExposedMember,
    /// An entry point or a proxy calls the workload.
    Fronted,
    /// Another workload has this workload's address, but no shared address list contains it.
    Called,
    Uncalled,
    Member,
}

/// Downgrades the addresses that several workloads share to `Strength::Shared`.
pub(super) fn mark(survey: &Survey<'_>, clues: &mut [Vec<Clue>]) {
    // Count by Service name, so that versions of one service with the same addresses do not look like separate
    // workloads sharing a list.
    let mut places: BTreeMap<&Location, BTreeSet<&str>> = BTreeMap::new();
    let mut variables: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    let mut sets: BTreeMap<BTreeSet<&str>, BTreeSet<&str>> = BTreeMap::new();
    let mut own_sets = Vec::new();
    for (index, own) in clues.iter().enumerate() {
        let holder = survey.front(index);
        let mut set = BTreeSet::new();
        for Clue { mention, strength, .. } in own.iter().filter(|clue| is_address(clue) && survey.serves[index]) {
            let holders = mention.origin.location().map(|place| places.entry(place).or_default());
            holders.filter(|holders| holders.len() < 2).map(|holders| holders.insert(holder));
            if let Some(service) = mention.service().filter(|_| *strength == Strength::Own && !is_leaf(survey, mention))
            {
                variables.entry((&mention.by, service)).or_default().insert(holder);
                set.insert(service);
            }
        }
        // Also compare each workload's set of addresses after adding its own name. This detects lists in which each
        // workload names every service except itself.
        let with_holder: BTreeSet<&str> = set.iter().copied().chain([holder]).collect();
        let both = if set.len() > SHORT_LIST { vec![set, with_holder] } else { Vec::new() };
        both.iter().for_each(|set| _ = sets.entry(set.clone()).or_default().insert(holder));
        own_sets.push(both);
    }
    let shared_flags = clues.iter().zip(&own_sets).map(|(own, own_sets)| {
        let is_identical = own_sets.iter().any(|set| sets[set].len() > COINCIDENT_HOLDERS_MAX);
        let is_shared = |clue: &Clue| {
            let Mention { origin, by, .. } = &*clue.mention;
            let holders = clue.mention.service().and_then(|to| Some((to, variables.get(&(by.as_str(), to))?)));
            // Treat an address variable as shared if the service that it points to has the variable too, as when `cart`
            // has `CART_URL`. That normally happens only when all services get the same variables.
            let is_copied = holders
                .is_some_and(|(to, all)| is_identical || (all.len() > COINCIDENT_HOLDERS_MAX && all.contains(to)));
            let has_others = origin.location().and_then(|place| places.get(place)).is_some_and(|all| all.len() > 1);
            is_address(clue) && (is_copied || has_others)
        };
        own.iter().map(is_shared).collect()
    });
    let shared_flags: Vec<Vec<bool>> = shared_flags.collect();
    for (clue, _) in clues.iter_mut().flatten().zip(shared_flags.into_iter().flatten()).filter(|(_, shared)| *shared) {
        clue.strength = Strength::Shared;
    }
}

/// Narrows the callers of a shared address variable to the workloads whose source code mentions the variable.
pub(super) fn check_against_code(survey: &Survey<'_>, clues: &mut [Vec<Clue>]) {
    let code = |index: usize| survey.workload(index).process.main()?.code.as_deref().filter(|code| !code.is_empty());
    let mut users: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
    for (index, code) in survey.serving().filter_map(|index| Some((index, code(index)?))) {
        users.entry(code.as_ptr().addr()).or_default().insert(survey.front(index));
    }
    // Ignore code that several services run, such as a monolith's, because it cannot show which of them makes a call.
    let words = |index: usize| {
        let lines = code(index).filter(|code| users.get(&code.as_ptr().addr()).is_some_and(|all| all.len() == 1))?;
        let words = lines
            .iter()
            .flat_map(|line| line.value.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_'));
        Some(words.collect::<BTreeSet<&str>>())
    };
    let words: Vec<Option<BTreeSet<&str>>> = (0..clues.len()).map(words).collect();
    let is_spread = |clue: &Clue| clue.strength == Strength::Shared && !is_leaf(survey, &clue.mention);
    let mut mentioned = BTreeSet::new();
    for (own, words) in clues.iter_mut().zip(&words) {
        let is_mentioned = |clue: &Clue| words.as_ref().is_some_and(|words| words.contains(clue.mention.by.as_str()));
        for clue in own.iter_mut().filter(|clue| is_spread(clue) && is_mentioned(clue)) {
            clue.strength = Strength::Listed;
            mentioned.insert(clue.mention.by.clone());
        }
    }
    for (index, own) in clues.iter_mut().enumerate() {
        retain(own, &survey.workload(index).name, "only the code of other workloads reads the variable", |clue| {
            !is_spread(clue) || !mentioned.contains(&clue.mention.by)
        });
    }
}

/// Removes the addresses for which `is_kept` is false, and logs `rule` as the reason for each.
fn retain(clues: &mut Vec<Clue>, caller: &str, rule: &'static str, is_kept: impl Fn(&Clue) -> bool) {
    clues.retain(|clue| {
        let keep = is_kept(clue);
        if !keep {
            clue.mention.log_rejection(caller, rule);
        }
        keep
    });
}

fn is_address(clue: &Clue) -> bool {
    clue.strength < Strength::Startup
}

/// Whether the address belongs to a store, a telemetry sink or another host that calls no imported service.
fn is_leaf(survey: &Survey<'_>, mention: &Mention) -> bool {
    *mention.is_leaf.get_or_init(|| match &mention.target {
        Target::Service(name) => mention.is_telemetry || !survey.backends(name).any(|index| survey.serves[index]),
        Target::Outside { scheme, .. } if !matches!(scheme.as_str(), "" | "http" | "https") => true,
        Target::Outside { .. } if mention.port.is_some_and(|port| !HTTP_PORTS.contains(&port)) => true,
        _ => mention.is_telemetry || !Name::new(&mention.by).engines().is_empty(),
    })
}

/// Removes the addresses from shared lists that are not treated as calls. Returns the number of targets removed per
/// workload.
pub(super) fn prune(survey: &Survey<'_>, clues: &mut [Vec<Clue>]) -> Vec<usize> {
    let is_spread = |clue: &&Clue| clue.strength == Strength::Shared && !is_leaf(survey, &clue.mention);
    let lists: Vec<BTreeSet<&Target>> =
        clues.iter().map(|own| own.iter().filter(is_spread).map(|clue| &clue.mention.target).collect()).collect();
    let ranks = ranks(survey, clues);
    let mut holders: Vec<usize> = (0..clues.len()).filter(|index| survey.serves[*index]).collect();
    holders.sort_by_key(|index| (ranks[*index].0, !survey.names[*index].is_front()));
    // For each address: the best rank among the workloads that have it, and the workloads chosen as its callers.
    let mut callers: BTreeMap<&Target, (Rank, BTreeSet<&str>)> = BTreeMap::new();
    let mut kept = vec![BTreeSet::new(); clues.len()];
    for index in holders {
        let (rank, is_outsider) = ranks[index];
        let holder = survey.front(index);
        for target in &lists[index] {
            let (best, chosen) = callers.entry(target).or_insert((rank, BTreeSet::new()));
            let max_callers = if matches!(rank, Rank::Entry | Rank::Uncalled) { CALLERS_MAX } else { 1 };
            let is_short = is_outsider && lists[index].len() <= SHORT_LIST;
            if (rank == *best && chosen.len() < max_callers) || is_short || chosen.contains(holder) {
                chosen.insert(holder);
                kept[index].insert((*target).clone());
            }
        }
    }
    let lost = lists.iter().zip(&kept).map(|(list, kept)| list.len() - kept.len()).collect();
    let are_short: Vec<bool> = lists.iter().map(|list| list.len() <= SHORT_LIST).collect();
    for (index, (own, kept)) in clues.iter_mut().zip(kept).enumerate() {
        let is_short = are_short[index];
        retain(own, &survey.workload(index).name, "shared list: another holder ranks higher", |clue| {
            !is_spread(&clue) || kept.contains(&clue.mention.target)
        });
        own.iter_mut().filter(|clue| is_short && is_spread(&&**clue)).for_each(|clue| clue.strength = Strength::Listed);
    }
    keep_own_stores(survey, clues);
    lost
}

/// Returns a pair for each workload: how likely it is to call the services in a shared address list, and whether no
/// shared list names it.
fn ranks(survey: &Survey<'_>, clues: &[Vec<Clue>]) -> Vec<(Rank, bool)> {
    let mut members = BTreeSet::new();
    let mut called = BTreeSet::new();
    let mut fronted = BTreeSet::new();
    for index in survey.serving() {
        let services = |is_shared: bool| {
            let own = clues[index].iter().filter(move |clue| (clue.strength == Strength::Shared) == is_shared);
            own.filter_map(|clue| clue.mention.service())
        };
        members.extend(services(true));
        let routed = survey.system.proxy_callees(&survey.workload(index).name).into_iter().flatten();
        let routed = routed.filter_map(|(_, name)| survey.system.workload_position(&name));
        let callees: Vec<usize> = services(false).flat_map(|service| survey.backends(service)).chain(routed).collect();
        fronted.extend(
            callees
                .iter()
                .copied()
                .filter(|_| survey.exposure[index] == Exposure::Public || survey.role(index) == Role::Proxy),
        );
        called.extend(callees);
    }
    let members: BTreeSet<usize> = members.into_iter().flat_map(|service| survey.backends(service)).collect();
    let rank = |index| {
        let is_member = members.contains(&index);
        let is_called = called.contains(&index);
        let rank = match survey.exposure[index] {
            Exposure::Public if is_member => Rank::ExposedMember,
            Exposure::Public => Rank::Entry,
            Exposure::Port if !is_called && is_member => Rank::ExposedMember,
            Exposure::Port if !is_called => Rank::Entry,
            _ if fronted.contains(&index) => Rank::Fronted,
            _ if is_member => Rank::Member,
            _ if is_called => Rank::Called,
            _ => Rank::Uncalled,
        };
        (rank, !is_member)
    };
    (0..clues.len()).map(rank).collect()
}

/// If a shared list has per-service stores, such as `carts-db` and `orders-db`, keeps only each service's own store.
fn keep_own_stores(survey: &Survey<'_>, clues: &mut [Vec<Clue>]) {
    let stems: Vec<Vec<&str>> = survey.names.iter().map(Name::stem).collect();
    let store = |clue: &Clue| {
        let service = clue.mention.service().filter(|_| clue.strength == Strength::Shared)?;
        survey.backends(service).find(|index| survey.role(*index).is_store() && !stems[*index].is_empty())
    };
    let mut owned = BTreeSet::new();
    for (index, own) in clues.iter().enumerate().filter(|(index, _)| survey.serves[*index]) {
        owned.extend(own.iter().filter_map(store).map(|store| &stems[store]).filter(|stem| **stem == stems[index]));
    }
    for (index, own) in clues.iter_mut().enumerate() {
        let is_owned = |clue: &Clue| store(clue).map(|store| &stems[store]).filter(|stem| owned.contains(stem));
        if own.iter().filter_map(is_owned).collect::<BTreeSet<_>>().len() > 1 {
            retain(own, &survey.workload(index).name, "shared list: the store of another service", |clue| {
                is_owned(clue).is_none_or(|stem| stems[index].starts_with(stem))
            });
        }
    }
}
