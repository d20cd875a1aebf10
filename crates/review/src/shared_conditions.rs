//! Gives every version the same traffic, checks and guesses, so that only the configuration differs.
//!
//! The importer adapts its guesses to the configuration: it lowers the request rate to fit a rate limit, and the
//! start-up time to fit a probe. That would hide a harmful change, so every version uses the old version's guesses.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gameday_analysis::Template;
use gameday_loader::Loaded;
use gameday_loader::guessed_unknowns::MEMORY_GUESS;
use gameday_loader::schema::{Expect, Scenario};
use gameday_loader::text::{self, Diagnostic, Diagnostics, Source};
use gameday_studies::study::gate;
use gameday_studies::trials::runner::{KnownVariants, Shared};
use gameday_syntax::tree::Item;
use sim_core::Bytes;

use super::Case;
use super::independent_groups::{LeftOut, leave_out};
use super::scenario_versions::{Flaw, Version};
use super::traffic_split::Split;
use crate::assumptions::{TRAFFIC, match_workloads, rename_workloads};

/// The maximum size to which a guessed node pool is enlarged.
const NODES_MAX: u32 = 3_000;
/// If the node count is guessed, the review's cluster gets this many nodes per pod.
const NODES_PER_POD: u32 = 2;
/// If the node count is guessed, the review's cluster gets this many spare nodes in addition to those for its pods.
const SPARE_NODES: u32 = 6;

/// One version of the system, prepared with the review's shared traffic and checks and ready to simulate.
pub(super) struct Candidate {
    pub(super) template: Template,
    pub(super) variants: KnownVariants,
    /// The scenario, or why it is invalid.
    pub(super) loaded: Result<Loaded, Diagnostics>,
    pub(super) mistakes: Vec<Flaw>,
    /// Whether this version has a node pool that is configured instead of guessed.
    pub(super) has_real_nodes: bool,
    /// The services that only the user's assumptions file defines. `unused` lists the assumptions that had no effect.
    pub(super) added: Vec<String>,
    pub(super) unused: Vec<String>,
    /// The folder of the data files.
    pub(super) folder: PathBuf,
    /// The results of [`Candidate::without`] so far.
    reduced: Shared<BTreeMap<LeftOut, Option<Arc<Candidate>>>>,
}

impl Candidate {
    pub(super) fn new(name: &str, text: String, folder: &Path) -> Result<Candidate, Diagnostics> {
        let template = Template::new(Source::new(name, text), folder)?;
        Ok(Candidate {
            loaded: template.load(&[]),
            template,
            variants: KnownVariants::default(),
            mistakes: Vec::new(),
            has_real_nodes: false,
            added: Vec::new(),
            unused: Vec::new(),
            folder: folder.to_owned(),
            reduced: Shared::default(),
        })
    }

    pub(super) fn tree(&self) -> Item {
        Item::parse(self.template.source()).unwrap_or_default()
    }

    /// This version without some of its parts. `None` if there are none to leave out, or the rest is not valid alone.
    pub(super) fn without(&self, left_out: &LeftOut) -> Option<Arc<Candidate>> {
        let build = || {
            let mut tree = (!left_out.is_empty() && self.loaded.is_ok()).then(|| self.tree())?;
            leave_out(&mut tree, left_out);
            Candidate::new("", tree.file(), &self.folder).ok().filter(|own| own.loaded.is_ok()).map(Arc::new)
        };
        self.reduced.lock().entry(left_out.clone()).or_insert_with(build).clone()
    }

    pub(super) fn scenario(&self) -> Option<&Scenario> {
        self.loaded.as_ref().ok().map(|loaded| &loaded.scenario)
    }

    /// Whether this version and `other` simulate the same system, ignoring service metadata such as the names used in
    /// metrics.
    pub(super) fn is_like(&self, other: &Candidate) -> bool {
        let plain = |scenario: &Scenario| {
            let mut scenario = scenario.clone();
            scenario.services.values_mut().for_each(|service| service.metadata = None);
            scenario
        };
        match (&self.loaded, &other.loaded) {
            (Ok(own), Ok(theirs)) => plain(&own.scenario) == plain(&theirs.scenario),
            (Err(_), Err(_)) => self.template.source().text() == other.template.source().text(),
            _ => false,
        }
    }
}

/// Whether `scenario` can have the guessed `regions` instead of its own. Its pods may select any region but the unnamed
/// one, `main`.
fn can_take(scenario: &Item, regions: &Item) -> bool {
    let is_kept = |region: &Item| region.name == "main" || regions.get(&region.name).is_some();
    scenario.get("regions").is_none_or(|own| own.has_guess() && own.members().iter().all(is_kept))
}

pub(super) struct Conditions<'a> {
    case: &'a Case<'a>,
    /// Whether to apply the user's assumptions file to each version.
    is_assumed: bool,
    base: Item,
    head: Item,
    /// The guessed `regions` setting, taken from the old or the new version, whichever has more zones.
    regions: Option<Item>,
    /// The checks of the old version, and then those that only the new one has.
    checks: Vec<Expect>,
    nodes: u32,
    /// The gaps that the new version declares.
    not_modelled: Option<Item>,
    pub(super) splits: Vec<Split>,
}

impl<'a> Conditions<'a> {
    /// Derives the shared traffic, checks and cluster size from the old and new versions.
    ///
    /// # Errors
    ///
    /// If either version is invalid on its own.
    pub(super) fn new(
        case: &'a Case<'a>,
        [base, head]: [&Version; 2],
        is_assumed: bool,
    ) -> Result<Conditions<'a>, Diagnostics> {
        let mut conditions = Conditions {
            case,
            is_assumed,
            base: Item::default(),
            head: Item::default(),
            regions: None,
            checks: Vec::new(),
            nodes: 0,
            not_modelled: None,
            splits: Vec::new(),
        };
        conditions.base = conditions.assumed(base, "the old version")?.0;
        let mut new = conditions.assumed(head, "the new version")?.0;
        conditions.not_modelled = new.get("not_modelled").cloned();
        let names = match_workloads(new.all("workloads"), conditions.base.all("workloads"));
        rename_workloads(&mut new, &names);
        let sides = [("the old version", &conditions.base, case.base), ("the new version", &new, case.head)];
        let mut regions = Vec::new();
        for (name, tree, side) in sides {
            let Candidate { loaded, template, .. } = Candidate::new(name, tree.file(), side.folder())?;
            // A new limit below the assumed usage is a finding of the review, and no mistake in its input.
            let is_too_small =
                |error: &Diagnostic| error.path.as_ref().is_some_and(|own| own.ends_with(".memory.limit"));
            let scenario = match loaded {
                Err(errors) if std::ptr::eq(tree, &new) && errors.0.iter().all(is_too_small) => {
                    template.scenario().clone()
                }
                loaded => loaded?.scenario,
            };
            let is_known = |check: &Expect| {
                // Keep only one SLO per workload for imported versions. Each import merely guesses its SLO from the
                // timeouts, so a second adds nothing.
                let is_alike = |own: &Expect| side.snapshot().is_some() && own.slo.is_some() && own.slo == check.slo;
                conditions.checks.iter().any(|own| own == check || is_alike(own))
            };
            let added: Vec<Expect> = scenario.expect.iter().filter(|check| !is_known(check)).cloned().collect();
            conditions.checks.extend(added);
            let pods: u32 = scenario.services.values().map(|service| service.replica_count()).sum();
            let zones = scenario.regions.values().map(|region| u32::from(region.zones)).sum::<u32>().max(1);
            conditions.nodes =
                conditions.nodes.max((NODES_PER_POD * pods + SPARE_NODES).min(NODES_MAX).next_multiple_of(zones));
            regions.extend(
                tree.get("regions").filter(|regions| regions.has_guess()).map(|regions| (zones, regions.clone())),
            );
        }
        conditions.regions = regions.into_iter().max_by_key(|(zones, _)| *zones).map(|(_, regions)| regions);
        conditions.splits =
            case.head.snapshot().map(|own| Split::all([&conditions.base, &new], own)).unwrap_or_default();
        conditions.head = new;
        Ok(conditions)
    }

    /// Applies the assumptions file and the overrides to a version. Returns the scenario, the services that the
    /// assumptions added, and the assumptions that had no effect.
    fn assumed(&self, version: &Version, name: &str) -> Result<(Item, Vec<String>, Vec<String>), Diagnostics> {
        let mut scenario = version.scenario.clone();
        ["description", "task", "search", "scorecard"].iter().for_each(|name| scenario.remove(name));
        scenario.set("name", Item::string("review"));
        let no_parts = LeftOut::new();
        let left_out = self.case.left_out.unwrap_or(&no_parts);
        if self.case.assumptions.is_none() && self.case.overrides.is_empty() {
            leave_out(&mut scenario, left_out);
        }
        let mut source = Source::new(name, scenario.file());
        let mut added = Vec::new();
        let mut unused = Vec::new();
        if let Some(assumptions) = self.case.assumptions.filter(|_| self.is_assumed) {
            let assumed = assumptions.apply(&source)?;
            (source, added, unused) = (Source::new(name, assumed.text), assumed.added, assumed.unused);
        }
        // Assumptions and overrides can name any part, so they need the whole system.
        let mut scenario = Item::parse(&source.set_all(self.case.overrides)?)?;
        leave_out(&mut scenario, left_out);
        Ok((scenario, added, unused))
    }

    /// Gives `version` the traffic, checks and guessed values that all versions in the review share. Its data files are
    /// in `folder`.
    pub(super) fn prepare(&self, version: &Version, name: &str, folder: &Path) -> Result<Candidate, Diagnostics> {
        let (mut scenario, added, unused) = self.assumed(version, name)?;
        self.same_traffic(&mut scenario);
        self.same_guesses(&mut scenario);
        self.spacious_cluster(&mut scenario);
        scenario.set("expect", Item::new("[]"));
        scenario.remove("not_modelled");
        self.not_modelled.iter().for_each(|gaps| scenario.set("not_modelled", gaps.clone()));
        let own = scenario.clone();
        ["duration", "warm_up", "seed", "faults", "allow"].iter().for_each(|name| scenario.copy(name, &self.base));
        let mut candidate = Candidate::new(name, scenario.file(), folder)?;
        // Fall back to this version's own run settings if the old version's are invalid here, for example if a fault
        // targets a removed service.
        if candidate.loaded.is_err() {
            candidate = Candidate::new(name, own.file(), folder)?;
            scenario = own;
        }
        if let Ok(Loaded { scenario: typed, inputs, .. }) = &candidate.loaded {
            let checks = text::write("", &gate::applicable_with(typed, inputs, &self.checks));
            scenario.set("expect", Item::new(Item::new(checks.trim()).compact()));
            candidate = Candidate::new(name, scenario.file(), folder)?;
        }
        let has_real_nodes = scenario.all("nodes").iter().any(|pool| !pool.has_guess());
        Ok(Candidate { mistakes: version.mistakes.clone(), has_real_nodes, added, unused, ..candidate })
    }

    fn same_traffic(&self, scenario: &mut Item) {
        let names = match_workloads(scenario.all("workloads"), self.base.all("workloads"));
        rename_workloads(scenario, &names);
        let regions = Vec::from_iter(scenario.all("regions").iter().map(|region| region.name.clone()));
        for old in self.base.all("workloads") {
            let Some(workload) = scenario.at_mut(&["workloads", &old.name]) else { continue };
            // Copy the old version's traffic settings, but keep `keys` if the old version has none. A new cache or hash
            // balancer needs them, and they change nothing else.
            let shared = TRAFFIC.iter().filter(|name| **name != "keys" || old.get(name).is_some());
            shared.for_each(|name| workload.copy(name, old));

            let guessed_region = old.get("from").filter(|from| from.has_guess()).and_then(Item::as_string);
            if guessed_region.is_some_and(|region| !regions.contains(&region)) {
                workload.remove("from");
            }
        }
        self.splits.iter().for_each(|split| split.apply(scenario, &self.base));
    }

    fn same_guesses(&self, scenario: &mut Item) {
        for old in self.base.all("services") {
            let is_guess = |scenario: &Item, path: [&str; 2]| {
                scenario.at(&["services", &old.name, path[0], path[1]]).is_some_and(Item::has_guess)
            };
            let mut set = |path: [&str; 2], value: Option<Item>| {
                let value = value.filter(|_| is_guess(scenario, path));
                value.into_iter().for_each(|value| {
                    scenario.entry("services", "{}").entry(&old.name, "()").entry(path[0], "()").set(path[1], value)
                });
            };
            set(["pod", "startup"], old.at(&["pod", "startup"]).filter(|startup| startup.has_guess()).cloned());
            let size = |service: &Item, path: [&str; 2]| {
                service.at(&path)?.as_string()?.parse::<Bytes>().ok().map(Bytes::count).filter(|size| *size > 0)
            };
            let part = |size: u64| (size as f64 * MEMORY_GUESS / 1_048_576.0).max(1.0) as u64 * 1_048_576;
            let request = size(old, ["pod", "memory"]).or(size(old, ["memory", "limit"]));
            let new_limit = self.head.at(&["services", &old.name]).and_then(|new| size(new, ["memory", "limit"]));
            let used = size(old, ["memory", "base"]).or(request.map(part));
            // A lower limit is a regression only if it is below the whole range of the guess.
            let used = used.map(|used| new_limit.filter(|limit| (used / 4..used).contains(limit)).map_or(used, part));
            set(["memory", "base"], used.map(|size| Item::string(&Bytes::new(size).to_string()).guessed()));
        }
    }

    /// Enlarges guessed node pools until each pod can have its own node, so that a node fault hits only the service
    /// under test.
    fn spacious_cluster(&self, scenario: &mut Item) {
        if let Some(regions) = self.regions.as_ref().filter(|regions| can_take(scenario, regions)) {
            scenario.set("regions", regions.clone());
        }
        for pool in scenario.at_mut(&["nodes"]).into_iter().flat_map(Item::members_mut) {
            let count = pool.get("count").filter(|count| count.is_guess() && pool.get("scale").is_none());
            if let Some(count) = count.and_then(|count| count.compact().parse::<u32>().ok()).filter(|count| *count > 1)
            {
                pool.set("count", Item::new(count.max(self.nodes).to_string()).guessed());
            }
        }
    }
}
