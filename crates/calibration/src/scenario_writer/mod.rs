//! Writes the model into the text of the base scenario. Each new value has a `// measured:` comment with its source.

mod calls;
mod components;
mod hosted;
mod patch;
mod ron;
mod service_time;
mod steps;
mod unknowns;
mod workloads;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use gameday_syntax::tree::one_line;

use gameday_loader::text::{Diagnostics, Source};

use self::patch::Patch;
use self::ron::{Item, group, quoted};
use crate::Verdict;
use crate::base_scenario::{Base, Role, service_path};
use crate::inferred_model::{Body, Model};
use crate::load_profile::rate_text;
use crate::validate::Validation;

struct Writer<'a, 'b> {
    base: &'a Base<'b>,
    model: &'a Model,
    by_service: Vec<Vec<usize>>,
    /// The endpoints that must be written because a call, workload or setting refers to them.
    needed: RefCell<BTreeSet<usize>>,
}

/// The text of the calibrated scenario.
pub(crate) fn scenario(base: &Base<'_>, model: &Model, validation: Option<&Validation>) -> String {
    let writer = Writer { base, model, by_service: model.by_service(), needed: RefCell::default() };
    let mut patch = Patch::new(base);
    let mut checks = writer.workloads(&mut patch);
    writer.services(&mut patch);
    checks.extend(writer.components(&mut patch));
    patch.extend("expect", "[", checks);
    writer.wait_for_brokers(&mut patch);
    writer.declare_lost_sharding(&mut patch);
    if let Some(validation) = validation {
        unknowns::write(patch.scenario(), model);
        patch.put("calibration", record(model, validation));
    }
    crate::background_cpu::add(patch.scenario(), model);
    gameday_loader::unknown_values::place_on_host(patch.scenario());
    patch.apply()
}

/// The text of the calibrated scenario with its unknowns, before it is validated.
pub(crate) fn draft(base: &Base<'_>, model: &Model) -> Result<String, Diagnostics> {
    let mut tree = Item::parse(&Source::new(base.source.name(), scenario(base, model, None)))?;
    unknowns::write(&mut tree, model);
    Ok(tree.file())
}

/// Builds the scenario's `calibration` field, which records the verdict, the recorded rates and the unknown limits.
fn record(model: &Model, validation: &Validation) -> Item {
    let text = |name: &str, text: &str| Item::new(quoted(text)).named(name);
    let rate = |workload: &crate::inferred_model::Workload| {
        Some(text(&quoted(&workload.name), &rate_text(workload.profile.as_ref()?.sustained())))
    };
    let peak = |workload: &crate::inferred_model::Workload| {
        Some(text(&quoted(&workload.name), &rate_text(workload.profile.as_ref()?.spike()?)))
    };
    let peaks: Vec<Item> = model.workloads.iter().filter_map(peak).collect();
    let unknown = |entry: &crate::Unknown| {
        group("(", vec![text("about", &entry.about), text("limit", &entry.limit), text("measure", &entry.measure)])
    };
    let verdict = match validation.verdict {
        Verdict::Matches => "Matches",
        Verdict::Mismatch => "Mismatch",
        Verdict::Unvalidated => "Unvalidated",
    };
    let mut fields = vec![
        Item::new(verdict).named("verdict"),
        text("summary", &validation.summary),
        group("{", model.workloads.iter().filter_map(rate).collect()).named("rates"),
    ];
    fields.extend((!peaks.is_empty()).then(|| group("{", peaks).named("peaks")));
    fields.push(group("[", model.unknowns.iter().map(unknown).collect()).named("unknowns"));
    group("(", fields)
}

impl Writer<'_, '_> {
    /// Converts an endpoint's index in the base scenario to its index in the measured model. Within a service, the
    /// model lists the base scenario's endpoints first, in their original order.
    fn of_base(&self, service: usize, endpoint: usize) -> usize {
        self.by_service[service][endpoint]
    }

    /// Returns the other measured endpoints that derive from the same base scenario endpoint as endpoint `index`.
    fn derived(&self, index: usize) -> Vec<usize> {
        let own = &self.model.endpoints[index];
        let is_derived =
            |other: &usize| *other != index && own.base.is_some() && self.model.endpoints[*other].base == own.base;
        self.by_service[own.service].iter().copied().filter(is_derived).collect()
    }

    /// Whether measured endpoints have replaced this guessed endpoint of the base scenario. It is then kept only if
    /// something still calls it.
    fn is_superseded(&self, index: usize) -> bool {
        let endpoint = &self.model.endpoints[index];
        let Some(own) = endpoint.base.map(|own| &self.base.endpoints[endpoint.service][own]) else { return false };
        let is_split = self.by_service[endpoint.service].len() > self.base.endpoints[endpoint.service].len();
        let is_retargeted = |queue: &crate::inferred_model::Queue| {
            self.base.queues().any(|(name, to)| *name == queue.name && *to == self.model.reference(index))
        };
        endpoint.body == Body::Fixed
            && (is_split && own.role != Role::Fixed && (own.is_generic() || !self.derived(index).is_empty())
                || own.is_stand_in() && self.model.queues.iter().any(is_retargeted))
    }

    fn services(&self, patch: &mut Patch<'_, '_>) {
        self.refer_from_settings();
        let mut steps: BTreeMap<usize, Vec<Item>> = BTreeMap::new();
        let mut pending: Vec<usize> =
            (0..self.model.endpoints.len()).filter(|index| !self.is_superseded(*index)).collect();
        while !pending.is_empty() {
            steps.extend(pending.iter().map(|index| (*index, self.steps(*index))));
            pending = self.needed.borrow().iter().copied().filter(|index| !steps.contains_key(index)).collect();
        }
        let mut new = Vec::new();
        for (index, service) in self.model.services.iter().enumerate() {
            let entry = |endpoint: &usize| {
                let steps = steps.remove(endpoint)?;
                let endpoint = &self.model.endpoints[*endpoint];
                let mut item = group("[", steps).named(&quoted(&endpoint.name));
                let own = self.base.endpoints_of(index).iter().find(|own| own.name == endpoint.name);
                let kept = own.and_then(|own| self.base.tree.find(&own.path)).map_or(&[][..], Item::comments);
                let is_described = kept.iter().all(String::is_empty) && !endpoint.description.is_empty();
                item.comments_mut().extend_from_slice(kept);
                item.comments_mut().extend(is_described.then(|| format!("// {}", one_line(&endpoint.description))));
                Some(item)
            };
            let endpoints = group("{", self.by_service[index].iter().filter_map(entry).collect());
            let settings = service.settings.iter().map(|(name, value, mark)| (*name, Item::new(value).marked(mark)));
            // The endpoints that tell the role of a store are replaced, so a later calibration needs it stated.
            let role =
                service.store.filter(|_| self.base.stated_role(&service.name).is_none() && self.is_rewritten(index));
            let settings = role.map(|role| ("role", Item::new(format!("{role:?}")))).into_iter().chain(settings);
            if self.base.service(index).is_some() {
                let path = service_path(&service.name);
                settings.for_each(|(name, value)| patch.set(&path, name, value));
                if self.is_changed(index) {
                    patch.set(&path, "endpoints", endpoints);
                }
            } else if !self.by_service[index].is_empty() {
                let has_workers = service.settings.iter().any(|(name, ..)| *name == "workers");
                let unlimited = (!has_workers).then(|| ("workers", Item::new("None").guessed()));
                let fields = unlimited.into_iter().chain(settings).chain([("endpoints", endpoints)]);
                new.push(
                    group("(", fields.map(|(name, value)| value.named(name)).collect()).named(&quoted(&service.name)),
                );
            }
        }
        patch.extend("services", "{", new);
    }

    fn is_rewritten(&self, service: usize) -> bool {
        self.base.service(service).is_none() || self.is_changed(service)
    }

    /// Whether calibration must rewrite this service's endpoints in the scenario file.
    fn is_changed(&self, service: usize) -> bool {
        let is_split = |service: usize| self.by_service[service].len() > self.base.endpoints[service].len();
        let mut sites = self.base.endpoints[service].iter().flat_map(|endpoint| &endpoint.sites);
        self.by_service[service].iter().any(|index| self.model.endpoints[*index].body != Body::Fixed)
            || sites.any(|site| {
                is_split(site.service)
                    || self.model.services[site.service].call_factor.is_some_and(|factor| factor != 1.0)
            })
    }

    /// Marks the endpoints that probes, pools and releases refer to as needed, so that they are not removed.
    fn refer_from_settings(&self) {
        for (service, (name, settings)) in self.base.scenario.services.iter().enumerate() {
            let probed: Vec<&String> =
                settings.probes().into_iter().filter_map(|(.., probe)| probe?.endpoint.as_ref()).collect();
            for (index, endpoint) in self.base.endpoints[service].iter().enumerate() {
                let own = self.of_base(service, index);
                let elsewhere = ["releases", "faults", "actions", "steady_state", "monitoring", "expect"]
                    .iter()
                    .filter_map(|field| self.base.text(field));
                let is_named = || {
                    elsewhere.clone().any(|text| {
                        text.contains(&quoted(endpoint.name)) && text.contains(&quoted(name))
                            || text.contains(&format!("{name}/{}", endpoint.name))
                    })
                };
                if self.is_superseded(own) && (probed.iter().any(|probe| *probe == endpoint.name) || is_named()) {
                    self.refer(own);
                }
            }
        }
        for component in self.base.scenario.components.values() {
            if component.properties().client_connections().is_some() {
                for (service, index) in component.calls().iter().filter_map(|(_, to)| self.base.scenario.resolve(to)) {
                    _ = self.refer(self.of_base(service, index));
                }
            }
        }
        let hosts = self.base.scenario.components.values().filter_map(|component| component.host_endpoint());
        for (service, index) in hosts.filter_map(|to| self.base.scenario.resolve(to)) {
            _ = self.refer(self.of_base(service, index));
        }
        let is_retargeted = |name: &String| self.model.queues.iter().any(|queue| queue.name == *name);
        for (_, to) in self.base.queues().filter(|(name, _)| !is_retargeted(name)) {
            self.base
                .scenario
                .resolve(to)
                .into_iter()
                .for_each(|(service, index)| _ = self.refer(self.of_base(service, index)));
        }
    }
}
