//! Lists every name that a scenario declares, and checks its form.
//!
//! Nearly any text is a valid name. A kind of name has a stricter rule only if other settings write it beside a
//! separator, as in `"service/endpoint"`, or if the real system has such a rule. A stricter rule for any other kind
//! would reject stored scenarios.

use super::Check;
use crate::schema::{Scenario, Service};
use crate::text::{Code, key};

/// The longest name that Kubernetes allows for a container.
const CONTAINER_NAME_MAX: usize = 63;

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NameKind {
    Service,
    Container,
    JourneyStep,
    /// Something that results show by its name alone, with the word for it in a message.
    Label(&'static str),
    /// Anything without a rule, with the word for it in a message.
    Other(&'static str),
}

/// A name where the scenario declares it.
#[derive(Debug)]
pub struct DeclaredName<'a> {
    /// The name.
    pub name: &'a str,
    /// The path of its declaration.
    pub path: String,
    kind: NameKind,
}

/// Every name that `scenario` declares.
pub fn declared_names(scenario: &Scenario) -> Vec<DeclaredName<'_>> {
    use NameKind::{Label, Other};

    let mut names = Names(Vec::new());
    names.keys(NameKind::Service, "services", scenario.services.keys());
    names.keys(Other("workload"), "workloads", scenario.workloads.keys());
    names.keys(Other("component"), "components", scenario.components.keys());
    names.keys(Other("region"), "regions", scenario.regions.keys());
    names.keys(Other("node pool"), "nodes", scenario.nodes.keys());
    names.keys(Other("bundle"), "bundles", scenario.bundles.keys());
    names.keys(Other("pipeline"), "pipelines", scenario.pipelines.keys());
    names.keys(Other("steady state"), "steady_state", scenario.steady_state.keys());
    names.keys(Other("unknown"), "unknowns", scenario.unknowns.keys());
    names.keys(Other("quota"), "quotas", scenario.quotas.keys());

    for (name, service) in &scenario.services {
        names.of_service(&format!("services.{}", key(name)), service);
    }
    for (name, workload) in &scenario.workloads {
        let steps = workload.visit.iter().flat_map(|visit| visit.steps.keys());
        names.keys(NameKind::JourneyStep, &format!("workloads.{}.visit.steps", key(name)), steps);
    }
    for (name, region) in &scenario.regions {
        names.list(Label("zone"), &format!("regions.{}.zone_names", key(name)), &region.zone_names);
    }
    for (name, pool) in &scenario.nodes {
        names.list(Label("node"), &format!("nodes.{}.names", key(name)), &pool.names);
    }
    for (name, pipeline) in &scenario.pipelines {
        names.keys(Other("team"), &format!("pipelines.{}.teams", key(name)), pipeline.teams.keys());
        names.keys(Other("job"), &format!("pipelines.{}.jobs", key(name)), pipeline.jobs.keys());
    }
    for (index, release) in scenario.releases.iter().enumerate() {
        names.field(Label("version"), format!("releases[{index}].version.name"), Some(&release.version.name));
    }
    for (index, fault) in scenario.faults.iter().enumerate() {
        names.field(Label("fault"), format!("faults[{index}].name"), fault.name.as_ref());
    }
    for (index, action) in scenario.actions.iter().enumerate() {
        names.field(Other("action"), format!("actions[{index}].name"), action.name.as_ref());
    }
    if let Some(monitoring) = &scenario.monitoring {
        names.keys(Other("SLO"), "monitoring.slos", monitoring.slos.keys());
        names.keys(Other("anomaly detector"), "monitoring.anomalies", monitoring.anomalies.keys());
    }
    names.0
}

struct Names<'a>(Vec<DeclaredName<'a>>);

impl<'a> Names<'a> {
    fn of_service(&mut self, path: &str, service: &'a Service) {
        self.keys(NameKind::Other("endpoint"), &format!("{path}.endpoints"), service.endpoints.keys());
        self.field(NameKind::Other("version"), format!("{path}.version"), service.version.as_ref());
        self.field(NameKind::Container, format!("{path}.pod.name"), service.pod.name.as_ref());
        for (index, container) in service.pod.containers.iter().enumerate() {
            self.field(NameKind::Container, format!("{path}.pod.containers[{index}].name"), Some(&container.name));
        }
    }

    /// Adds the keys of the map at `path`.
    fn keys(&mut self, kind: NameKind, path: &str, names: impl Iterator<Item = &'a String>) {
        for name in names {
            self.field(kind, format!("{path}.{}", key(name)), Some(name));
        }
    }

    /// Adds the entries of the list at `path`.
    fn list(&mut self, kind: NameKind, path: &str, names: &'a [String]) {
        for (index, name) in names.iter().enumerate() {
            self.field(kind, format!("{path}[{index}]"), Some(name));
        }
    }

    fn field(&mut self, kind: NameKind, path: String, name: Option<&'a String>) {
        self.0.extend(name.map(|name| DeclaredName { name, path, kind }));
    }
}

impl NameKind {
    fn noun(self) -> &'static str {
        match self {
            NameKind::Service => "service",
            NameKind::Container => "container",
            NameKind::JourneyStep => "step",
            NameKind::Label(noun) | NameKind::Other(noun) => noun,
        }
    }

    /// The requirement that `name` misses, if any.
    fn missed_requirement(self, name: &str) -> Option<String> {
        let consists_of = |is_letter: fn(&char) -> bool| name.chars().all(|c| is_letter(&c) || c == '-' || c == '_');
        match self {
            NameKind::Label(_) | NameKind::Container | NameKind::JourneyStep if name.is_empty() => {
                Some("must not be empty".to_owned())
            }
            NameKind::Service if name.contains('/') => {
                Some("must not contain `/`, which separates a service from its endpoint".to_owned())
            }
            NameKind::Container if name.len() > CONTAINER_NAME_MAX || !consists_of(char::is_ascii_alphanumeric) => {
                Some(format!("must be 1 to {CONTAINER_NAME_MAX} letters, digits, `-` or `_`"))
            }
            NameKind::JourneyStep if !consists_of(|c| c.is_alphanumeric()) => {
                Some("must consist of letters, digits, `-` and `_`".to_owned())
            }
            _ => None,
        }
    }
}

impl Check<'_> {
    pub(super) fn names(&mut self) {
        for DeclaredName { name, path, kind } in declared_names(self.scenario) {
            if let Some(requirement) = kind.missed_requirement(name) {
                self.push(Code::InvalidValue, &path, format!("the {} name {name:?} {requirement}", kind.noun()));
            }
        }
    }
}
