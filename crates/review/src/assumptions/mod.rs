//! Assumptions files, which hold facts that configuration lacks, such as rates and service times, for reuse in every
//! import.
//!
//! The file has the fields of a scenario, all optional. Its traffic, endpoints and checks always apply. Any other value
//! only replaces a guessed or missing value, so that it never hides a change in the imported configuration.

mod apply;
mod call_policies;
mod extract;

use gameday_loader::text::{Code, Diagnostic, Diagnostics, Source, did_you_mean};
use gameday_syntax::tree::Item;

pub(crate) use self::apply::references_in;

/// The allowed top-level fields of an assumptions file.
const SECTIONS: [&str; 13] = [
    "workloads",
    "services",
    "components",
    "expect",
    "nodes",
    "regions",
    "network",
    "cluster",
    "bundles",
    "duration",
    "warm_up",
    "calibration",
    "unknowns",
];
/// The fields of a workload that describe its traffic.
pub(crate) const TRAFFIC: [&str; 8] = ["rate", "arrivals", "users", "clients", "visit", "keys", "from", "origins"];

/// A parsed assumptions file: the rates, service times, calls and SLOs to apply to an imported scenario.
#[derive(Clone, Debug)]
pub struct Assumptions {
    name: String,
    root: Item,
}

/// The result of applying an assumptions file to a scenario.
#[derive(Clone, Debug)]
pub struct Assumed {
    /// The text of the scenario.
    pub text: String,
    /// The services that only the assumptions define.
    pub added: Vec<String>,
    /// A message for each assumption that had no effect, giving the reason. It has no final full stop.
    pub unused: Vec<String>,
}

impl Assumptions {
    /// Reads the file at `path`.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, is not RON, or has an unknown section. Values are validated later, as part of the
    /// scenario.
    pub fn read(path: &str) -> Result<Assumptions, Diagnostics> {
        Assumptions::parse(&Source::read_or_built_in(path, &[])?)
    }

    /// Parses an assumptions file from text.
    ///
    /// # Errors
    ///
    /// If the text is not RON, or has an unknown section.
    pub fn parse(source: &Source) -> Result<Assumptions, Diagnostics> {
        let root = Item::parse(source)?;
        let error = |item: &Item, message: String, help: String| {
            let mut error = Diagnostic::new(Code::Override, source.name(), message).help(help);
            error.line = Some(item.line as u32);
            Err(error.into())
        };
        if root.opening() != "Assumptions(" || !root.has_keys() {
            let help = "`gameday import CONFIGURATION RECORDINGS --write-assumptions FILE` creates one".to_owned();
            return error(&root, "a file of assumptions must start with `Assumptions(`".to_owned(), help);
        }
        for section in root.members() {
            let name = &section.name;
            let bracket = if section.name == "expect" { "[" } else { "{" };
            if !SECTIONS.contains(&name.as_str()) {
                return error(
                    section,
                    format!("unknown field `{name}` in the assumptions"),
                    did_you_mean(name, SECTIONS),
                );
            } else if SECTIONS[..6].contains(&name.as_str()) && section.opening() != bracket {
                return error(
                    section,
                    format!("`{name}` must start with `{bracket}`"),
                    "write it as in a scenario".to_owned(),
                );
            }
        }
        Ok(Assumptions { name: source.name().to_owned(), root })
    }

    /// Applies the assumptions to a scenario.
    ///
    /// # Errors
    ///
    /// If `scenario` is not RON.
    pub fn apply(&self, scenario: &Source) -> Result<Assumed, Diagnostics> {
        Ok(apply::apply(self, Item::parse(scenario)?))
    }

    /// Whether the assumptions describe a service or component with this name.
    pub(crate) fn mentions(&self, name: &str) -> bool {
        ["services", "components"].iter().any(|section| self.root.at(&[section, name]).is_some())
    }

    /// Generates an assumptions file that turns the scenario `imported` into `calibrated`.
    ///
    /// # Errors
    ///
    /// If either scenario is not valid RON.
    pub fn extract(imported: &Source, calibrated: &Source) -> Result<String, Diagnostics> {
        Ok(extract::extract(&Item::parse(imported)?, &Item::parse(calibrated)?))
    }
}

/// The services to which a workload sends its requests.
pub(crate) fn entry_services(workload: &Item) -> std::collections::BTreeSet<String> {
    let mix = workload.all("mix").iter().map(|target| target.name.clone());
    mix.chain(workload.get("to").and_then(Item::as_string))
        .map(|to| gameday_loader::schema::split_reference(&to).0.to_owned())
        .collect()
}

/// Renames workloads by the (old, new) pairs in `names`, and updates the SLO checks that refer to them.
pub(crate) fn rename_workloads(scenario: &mut Item, names: &[(String, String)]) {
    let renamed = |old: &str| names.iter().find(|(from, to)| from == old && from != to).map(|(_, to)| to);
    for workload in scenario.entry("workloads", "{}").members_mut() {
        renamed(&workload.name).into_iter().for_each(|name| workload.rename(name));
    }
    for check in scenario.at_mut(&["expect"]).into_iter().flat_map(Item::members_mut) {
        if let Some(name) = check.get("slo").and_then(Item::as_string).and_then(|old| renamed(&old)) {
            let is_guess = check.is_guess();
            check.set("slo", if is_guess { Item::string(name).guessed() } else { Item::string(name) });
        }
    }
}

/// A predicate that decides whether two workloads from different files describe the same traffic.
type Rule<'a> = &'a dyn Fn(&Item, &Item) -> bool;

/// Pairs the names of corresponding workloads in `own` and `other`. The names can differ, because the importer names a
/// sole workload `customers`, but names each workload after its service if there are several.
pub(crate) fn match_workloads(own: &[Item], other: &[Item]) -> Vec<(String, String)> {
    let is_alias = |short: &Item, long: &Item| short.name == "customers" && long.name.ends_with("-customers");
    let rules: [Rule<'_>; 4] = [
        &|workload, other| workload.name == other.name && entry_services(workload) == entry_services(other),
        &|workload, other| {
            entry_services(workload) == entry_services(other)
                && (workload.name == "customers" || other.name == "customers")
        },
        &|workload, other| workload.name == other.name,
        &|workload, other| {
            entry_services(workload) == entry_services(other) && workload.has_guess()
                || is_alias(workload, other)
                || is_alias(other, workload)
        },
    ];
    let mut own: Vec<&Item> = own.iter().collect();
    let mut other: Vec<&Item> = other.iter().collect();
    let mut pairs = Vec::new();
    for rule in rules {
        own.retain(|workload| {
            let found = other.iter().position(|other| rule(workload, other)).map(|at| other.remove(at));
            pairs.extend(found.map(|other| (workload.name.clone(), other.name.clone())));
            found.is_none()
        });
    }
    pairs
}
