//! The scenario that calibration starts from: its settings, its text, and which of its values may be replaced.
//!
//! This base scenario is imported from configuration, given with `--into`, or empty. A value may be replaced if it
//! is marked `// guess` or `// measured:`.

mod endpoints;
mod guess_comment_scope;
mod service_matching;

use std::ops::Range;

use gameday_loader::schema::{Scenario, Service, ServiceRole};
use gameday_loader::text::{Diagnostics, Outline, Source, key};
use gameday_syntax::tree::{Item, Mark, Provenance};

pub(crate) use self::endpoints::{BaseEndpoint, Role, Site};
use self::guess_comment_scope::SharedLines;
pub(crate) use self::service_matching::{Names, is_anonymous, words};

/// The prefix of the comment that calibration writes beside a proxy's measured service time. A later calibration
/// recognises proxies by this prefix.
pub(crate) const PROXY_TIME: &str = "proxy overhead";

/// The kinds of stores.
pub(crate) const STORES: [ServiceRole; 3] = [ServiceRole::Database, ServiceRole::Cache, ServiceRole::Broker];

pub(crate) struct Base<'a> {
    pub(crate) source: &'a Source,
    pub(crate) scenario: &'a Scenario,
    outline: Outline<'a>,
    pub(crate) tree: Item,
    pub(crate) shared_lines: SharedLines,
    /// The endpoints of the base scenario, indexed by service and then by endpoint, in the scenario's order.
    pub(crate) endpoints: Vec<Vec<BaseEndpoint<'a>>>,
}

impl<'a> Base<'a> {
    pub(crate) fn new(source: &'a Source, scenario: &'a Scenario) -> Result<Base<'a>, Diagnostics> {
        let outline = Outline::parse(source.text()).map_err(|problem| Diagnostics::locate(&[problem], source))?;
        let tree = Item::parse(source)?;
        let mut base =
            Base { source, scenario, outline, tree, shared_lines: SharedLines::default(), endpoints: Vec::new() };
        base.shared_lines = SharedLines::new(&base);
        base.endpoints = endpoints::describe(&base);
        Ok(base)
    }

    /// The settings of a service in the base scenario, or `None` if the service appears only in the telemetry.
    pub(crate) fn service(&self, service: usize) -> Option<&'a Service> {
        self.scenario.services.get_index(service).map(|(_, settings)| settings)
    }

    pub(crate) fn endpoints_of(&self, service: usize) -> &[BaseEndpoint<'a>] {
        self.endpoints.get(service).map_or(&[], Vec::as_slice)
    }

    /// The role that the scenario gives to a service.
    pub(crate) fn stated_role(&self, name: &str) -> Option<ServiceRole> {
        let role = self.tree.at(&["services", name, "role"])?;
        STORES.into_iter().chain([ServiceRole::Proxy]).find(|known| role.is(&format!("{known:?}")))
    }

    /// Whether the service is a store of this kind. Without a stated role, the names of its endpoints tell.
    pub(crate) fn is_store(&self, service: usize, kind: ServiceRole) -> bool {
        let endpoint = match kind {
            ServiceRole::Database => "read",
            ServiceRole::Cache => "get",
            _ => "publish",
        };
        match self.scenario.services.get_index(service).and_then(|(name, _)| self.stated_role(name)) {
            Some(role) => role == kind,
            None => self.endpoints_of(service).iter().any(|own| own.name == endpoint),
        }
    }

    /// Whether a queue or a stream delivers to the service.
    pub(crate) fn is_consumer(&self, service: usize) -> bool {
        self.queues().any(|(_, to)| self.scenario.resolve(to).is_some_and(|(own, _)| own == service))
    }

    /// The name and the consumer's endpoint of each queue and stream.
    pub(crate) fn queues(&self) -> impl Iterator<Item = (&'a String, &'a str)> {
        self.scenario.brokers().map(|(name, to, _)| (name, to))
    }

    /// The index of the service on whose pods a component runs, if it has a `host`.
    pub(crate) fn host_of(&self, component: &str) -> Option<usize> {
        Some(self.scenario.resolve(self.scenario.components.get(component)?.host_endpoint()?)?.0)
    }

    pub(crate) fn span(&self, path: &str) -> Option<Range<usize>> {
        self.outline.span(path)
    }

    pub(crate) fn text(&self, path: &str) -> Option<&'a str> {
        self.span(path).map(|span| &self.source.text()[span])
    }

    /// The marks of the values that make up the one at `path`, if all have one. A mark on a longer value around it does
    /// not count: a measured `Branch` has configured calls inside.
    fn marks(&self, path: &str) -> Option<Vec<&Mark>> {
        let item = self.tree.find(path).filter(|_| !self.shared_lines.keeps(path))?;
        let mut marks = Vec::new();
        item.walk(&mut |part| marks.extend(part.members().is_empty().then(|| part.mark())));
        marks.into_iter().map(|mark| mark.filter(|mark| (item.line..=item.last_line).contains(&mark.line))).collect()
    }

    /// Whether the value is marked `// guess`.
    pub(crate) fn is_guess(&self, path: &str) -> bool {
        self.marks(path).is_some_and(|marks| marks.iter().all(|mark| mark.provenance == Provenance::Guess))
    }

    /// Whether the value is marked as a guess or as an earlier measurement.
    pub(crate) fn is_open(&self, path: &str) -> bool {
        self.marks(path).is_some()
    }

    /// Whether the step is marked as the measured overhead of a proxy.
    pub(crate) fn is_proxy_time(&self, path: &str) -> bool {
        let is_own = |mark: &&Mark| matches!(&mark.provenance, Provenance::Measured(from) if from.contains(PROXY_TIME));
        self.marks(path).is_some_and(|marks| marks.iter().any(is_own))
    }

    /// Copies the value at `path` with its comments, and applies the (path, new text) `replacements` inside it.
    pub(crate) fn copy(&self, path: &str, replacements: &[(String, String)]) -> Option<Item> {
        let mut item = self.tree.find(path)?.clone().named("");
        let whole = item.mark().filter(|_| self.is_open(path)).map(|mark| mark.provenance.clone());
        if whole.is_none() {
            item = item.unmarked();
        }
        for (inner, text) in replacements {
            let inner = inner.strip_prefix(path).filter(|rest| rest.starts_with(['.', '[']));
            if let Some(old) = inner.and_then(|inner| item.find_mut(inner.trim_start_matches('.'))) {
                let mark = old.mark().filter(|_| whole.is_none()).map(|mark| mark.provenance.clone());
                old.replace(mark.iter().fold(Item::new(text), Item::marked));
            }
        }
        Some(whole.iter().fold(item, Item::marked))
    }

    /// Whether a step is a `Branch` with guessed weights, such as the traffic split between a gateway's paths.
    pub(crate) fn is_guessed_branch(&self, path: &str) -> bool {
        let weight = format!("{path}[0].weight");
        self.span(&weight).is_some() && (self.is_open(path) || self.is_unknown(&weight))
    }

    /// Whether the setting at `path` is omitted, or is marked as guessed or measured. The mark counts only if it covers
    /// none of the setting's neighbours, because it could otherwise refer to one of them.
    pub(crate) fn is_unknown(&self, path: &str) -> bool {
        let Some(setting) = self.tree.find(path) else { return true };
        let parent = path.rsplit_once('.').and_then(|(parent, _)| self.tree.find(parent));
        let neighbours = parent.map_or(&[][..], Item::members).iter().filter(|own| own.name != setting.name);
        let lines = Vec::from_iter(neighbours.filter_map(|own| Some(own.mark()?.line)));
        self.marks(path).is_some_and(|marks| marks.iter().all(|mark| !lines.contains(&mark.line)))
    }
}

pub(crate) fn service_path(name: &str) -> String {
    format!("services.{}", key(name))
}

pub(crate) fn component_path(name: &str) -> String {
    format!("components.{}", key(name))
}

pub(crate) fn workload_path(name: &str) -> String {
    format!("workloads.{}", key(name))
}
