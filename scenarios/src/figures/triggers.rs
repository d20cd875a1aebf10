//! Finds the event that preceded an incident: one that affected the root-cause service, or else any affected service.
//!
//! Faults on unrelated parts are ignored, as are faults that were injected repeatedly without an incident. The result
//! is a correlation, not a proof, and there is none if no event fits. Of two faults on the same part, the later is
//! reported.

use std::collections::{BTreeMap, BTreeSet};

use language::layout::{Caller, Layout};
use language::schema::{InjectionSpec, LIMIT_DEFAULT, Service, Step, walk};
use language::text::key;
use models::chaos::{FaultId, Hits, Named};
use models::incident::Affected;
use models::requests::setback::Part;
use sim_core::order::Order;
use sim_core::results::DegradedPeriod;
use sim_core::{SimDuration, Time};

use super::Replication;
use super::troubles::requests::{BAD, PAUSE, Served, served};
use crate::measure::Meter;
use crate::measure::chaos::{DeedRecord, InjectionRecord};

/// A fault that has struck so often without any trouble is not the cause of one.
const HARMLESS: usize = 5;

/// Says of each trouble what happened just before it, and of one that did not end what people have done and not taken back.
///
/// `roots` are what the first of them go back to.
pub(super) fn find(
    layout: &Layout<'_>,
    replication: &Replication,
    troubles: &mut [DegradedPeriod],
    roots: &[Option<Part>],
) {
    let harmless = harmless(&replication.measure.chaos.injections, troubles);
    let strikes: Vec<InjectionSpec<'_>> = layout.scenario.strikes().collect();
    for (index, trouble) in troubles.iter_mut().enumerate() {
        let parts = Parts::of(layout, replication, trouble);
        let trigger = |parts: &Parts<'_>| parts.trigger(replication, trouble.from_s?, &strikes, &harmless);
        let root = roots.get(index).copied().flatten().and_then(|root| parts.only(root));
        let trigger = root.as_ref().and_then(trigger).or_else(|| trigger(&parts));
        let mut in_force = if trouble.to_s.is_none() { parts.in_force(replication, &strikes) } else { Vec::new() };
        in_force.retain(|action| trigger.as_ref() != Some(action));
        (trouble.trigger, trouble.in_force) = (trigger, in_force);
    }
}

/// The faults that have struck so often without any trouble that they are not the cause of one.
fn harmless(injections: &[InjectionRecord], troubles: &[DegradedPeriod]) -> Vec<FaultId> {
    let mut without: BTreeMap<FaultId, usize> = BTreeMap::new();
    for record in injections {
        let at = record.begun.as_secs_f64();
        let is_near = |trouble: &DegradedPeriod| {
            trouble.from_s.unwrap_or(0.0) - trouble.limit_s - PAUSE.1 <= at
                && at <= trouble.to_s.unwrap_or(f64::INFINITY)
        };
        *without.entry(record.fault).or_default() += usize::from(!troubles.iter().any(is_near));
    }
    without.into_iter().filter(|(_, times)| *times >= HARMLESS).map(|(fault, _)| fault).collect()
}

/// Whom a trouble met, and the parts that may have brought it.
struct Parts<'a> {
    layout: &'a Layout<'a>,
    trouble: &'a DegradedPeriod,
    /// By service: whether those whom it met depend on it, and whether its calls went badly too.
    reached: Vec<bool>,
    troubled: Vec<bool>,
    /// The components that they depend on.
    used: BTreeSet<&'a str>,
}

/// Of what happened at one time, what counts for more.
const DEED: u8 = 3;
const FAULT: u8 = 4;

impl<'a> Parts<'a> {
    fn of(layout: &'a Layout<'a>, replication: &Replication, trouble: &'a DegradedPeriod) -> Parts<'a> {
        let (reached, used) = reached(layout, trouble);
        let (from, to) = (trouble.from_s.unwrap_or(0.0), trouble.to_s.unwrap_or(f64::INFINITY));
        let is_troubled = |(index, is_reached): (usize, &bool)| {
            let steps = served(&replication.measure.services[index].calls, LIMIT_DEFAULT, 0.0);
            let inside = steps.iter().filter(|step| step.from >= from && step.to <= to);
            let (bad, ended) = inside.fold((0.0, 0.0), |sum, step| (sum.0 + step.bad(), sum.1 + step.ended));
            *is_reached && bad > 0.0 && bad >= BAD * ended
        };
        let troubled: Vec<bool> = reached.iter().enumerate().map(is_troubled).collect();
        let mut troubled = if troubled.contains(&true) { troubled } else { reached.clone() };
        // Who is asked over so many connections only answers well whoever has one: its trouble shows in front of the pool.
        let pooled = used.iter().filter_map(|name| layout.scenario.components[*name].connects_to());
        let pooled = pooled.filter_map(|service| layout.scenario.services.get_index_of(service));
        pooled.for_each(|index| troubled[index] = true);
        Parts { layout, trouble, reached, troubled, used }
    }

    /// Of these, the service at the root of the trouble, if it is one.
    fn only(&self, root: Part) -> Option<Parts<'a>> {
        let Part::Service(id) = root else { return None };
        let troubled = (0..self.troubled.len()).map(|index| index == usize::from(id.0)).collect();
        Some(Parts { troubled, reached: self.reached.clone(), used: self.used.clone(), ..*self })
    }

    fn is_troubled(&self, service: &str) -> bool {
        self.layout.scenario.services.get_index_of(service).is_some_and(|index| self.troubled[index])
    }

    /// Whether a fault, or what people did, was about any of them.
    fn concerns(&self, strike: &InjectionSpec<'_>) -> bool {
        let is_hers = |workload: &str| self.trouble.kind != "workload" || workload == self.trouble.subject;
        let named = match strike.what.names() {
            Named::Emptied(component) | Named::Divided(component) | Named::Restored(component) => {
                self.used.contains(component)
            }
            Named::Workload(workload) | Named::Arrivals(workload) => is_hers(workload),
            Named::Scaled(service, _) => self.is_troubled(service),
            Named::Values(set) => set.values.iter().any(|value| self.is_about(value)),
            // What its end did depends on what it was.
            Named::Nothing | Named::Release(_) | Named::Fault(_) => true,
        };
        let sides = [strike.target, strike.from];
        let services: Vec<&str> = sides.iter().filter_map(|side| side.service.as_deref()).collect();
        // The members of the control plane answer no customer.
        let is_about_members = strike.what.hits().are_members();
        named
            && (services.is_empty() || services.iter().any(|service| self.is_troubled(service)))
            && services.iter().all(|service| self.reached[usize::from(self.layout.service(service).0)])
            && sides.iter().all(|side| side.workload.as_deref().is_none_or(is_hers))
            && strike.target.component.as_deref().map_or(!is_about_members, |component| self.used.contains(component))
    }

    /// Whether a setting, "services.shop.queue=20", is one of theirs.
    fn is_about(&self, value: &str) -> bool {
        let is_below = |kind: &str, name: &str| {
            let rest = value.strip_prefix(kind).and_then(|rest| rest.strip_prefix(&*key(name)));
            rest.is_some_and(|rest| rest.starts_with('.'))
        };
        let services = self.layout.scenario.services.keys().zip(&self.reached);
        let of_service = services.filter(|(_, is_reached)| **is_reached).any(|(name, _)| is_below("services.", name));
        let is_hers = |name: &String| self.trouble.kind != "workload" || *name == self.trouble.subject;
        of_service || self.layout.scenario.workloads.keys().any(|name| is_hers(name) && is_below("workloads.", name))
    }

    /// Whether a fault hit any of them.
    fn were_hit(&self, strike: &InjectionSpec<'_>, record: &InjectionRecord) -> bool {
        let is_part = |victim: &Affected| match victim {
            Affected::Pod(replica_set, _) => {
                self.troubled[usize::from(self.layout.pods[usize::from(replica_set.0)].service.0)]
            }
            Affected::Node(_) => true,
        };
        match strike.what.hits() {
            _ if !self.concerns(strike) => false,
            // Not all are known by name where there are many.
            Hits::Pods => record.hit.len() < record.victims as usize || record.hit.iter().any(is_part),
            Hits::Nodes | Hits::Zones | Hits::Regions => record.victims > 0,
            Hits::Messages | Hits::Calls | Hits::Members | Hits::Seats | Hits::Named => true,
        }
    }

    /// The last thing that happened to them just before: a fault, a release, servers taken away, more traffic.
    fn trigger(
        &self,
        replication: &Replication,
        from: f64,
        strikes: &[InjectionSpec<'_>],
        harmless: &[FaultId],
    ) -> Option<String> {
        let (layout, measure) = (self.layout, &replication.measure);
        let steps = served(self.meter(replication)?, LIMIT_DEFAULT, 0.0);
        let length = steps[0].to - steps[0].from;
        // Who fails has waited before; and some things take time to show.
        let run = steps[steps.len() - 1].to - steps[0].from;
        let until = from + length;
        let since = from - self.trouble.limit_s - (2.0 * PAUSE.0 * run).min(2.0 * PAUSE.1).max(2.0 * length);
        let mut events: Vec<(f64, u8, String)> = Vec::new();
        let mut note = |at: Time, order: u8, what: String| {
            let at = at.as_secs_f64();
            if (since..until).contains(&at) {
                events.push((at.min(from), order, what));
            }
        };
        for record in measure.chaos.injections.iter().filter(|record| !harmless.contains(&record.fault)) {
            let index = usize::from(record.fault.0);
            if self.were_hit(&strikes[index], record) {
                note(record.begun, FAULT, format!("fault {}", layout.faults[index]));
            }
        }
        for deed in &measure.chaos.deeds {
            let strike = &strikes[usize::from(deed.action.0)];
            // Who reacts to something has not begun it.
            if strike.when.trigger().is_none() && self.concerns(strike) {
                note(deed.done, DEED, self.action(deed));
            }
        }
        for (at, release, _) in &measure.releases.log {
            let name = &layout.releases[usize::from(release.0)];
            let service = layout.service(&layout.scenario.releases[usize::from(release.0)].service);
            if self.reached[usize::from(service.0)] {
                note(*at, 2, format!("release {name}"));
            }
        }
        for (at, scaling) in measure.cluster.scalings.0.iter().filter(|(_, scaling)| scaling.to < scaling.from) {
            let of = &layout.pods[usize::from(scaling.replica_set.0)];
            if self.reached[usize::from(of.service.0)] {
                note(*at, 1, format!("scale-in of {} from {} to {} replicas", of.name, scaling.from, scaling.to));
            }
        }
        for (at, what) in nameless(layout, replication, strikes) {
            note(at, FAULT + 1, what);
        }
        // Those who have lost their connections come back; that is no crowd.
        let all_stay = layout.scenario.workloads.values().all(|workload| workload.clients.is_some());
        events.extend(if all_stay { None } else { rise(&steps, since, from) });
        events.order_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
        // Who repairs comes late, and is not to blame for what was broken.
        let is_deed = |(_, order, _): &(f64, u8, String)| *order == DEED;
        let last = events
            .iter()
            .rfind(|event| !is_deed(event) && event.1 == FAULT)
            .filter(|_| events.last().is_some_and(is_deed));
        last.or(events.last()).map(|(.., what)| what.clone())
    }

    fn meter<'b>(&self, replication: &'b Replication) -> Option<&'b Meter> {
        let (scenario, measure, subject) = (self.layout.scenario, &replication.measure, &self.trouble.subject);
        match self.trouble.kind.as_str() {
            "workload" => measure.workloads.get(scenario.workloads.get_index_of(subject)?),
            _ => measure.regions.get(scenario.regions.get_index_of(subject)?),
        }
    }

    /// What people have done to them and not taken back.
    fn in_force(&self, replication: &Replication, strikes: &[InjectionSpec<'_>]) -> Vec<String> {
        let deeds = replication.measure.chaos.deeds.iter().filter(|deed| deed.ended.is_none());
        deeds.filter(|deed| self.concerns(&strikes[usize::from(deed.action.0)])).map(|deed| self.action(deed)).collect()
    }

    fn action(&self, deed: &DeedRecord) -> String {
        format!("operator action {}", self.layout.faults[usize::from(deed.action.0)])
    }
}

/// When names of services began to run out, since the API renewed none, and who had drowned it.
fn nameless(layout: &Layout<'_>, replication: &Replication, strikes: &[InjectionSpec<'_>]) -> Vec<(Time, String)> {
    let Some(dns) = layout.scenario.api().and_then(|api| api.dns) else { return Vec::new() };
    let measure = &replication.measure;
    let silences = measure.cluster.names.0.iter().filter(|(_, renewed)| !renewed);
    let told = silences.map(|(since, _)| {
        let drowns = |record: &&InjectionRecord| {
            let was_active = record.begun <= *since && record.ended.is_none_or(|ended| ended > *since);
            was_active && strikes[usize::from(record.fault.0)].what.ends_by_command()
        };
        let by = measure.chaos.injections.iter().rfind(drowns);
        let by =
            by.map_or_else(String::new, |record| format!(" (fault {})", layout.faults[usize::from(record.fault.0)]));
        let lasted = dns.lasts();
        let for_long = if lasted > SimDuration::ZERO { format!(" after {lasted}") } else { String::new() };
        (*since + lasted, format!("expiry of service DNS records{for_long}, because the API server was overloaded{by}"))
    });
    told.collect()
}

/// By service: whether those whom a trouble met depend on it; and the components that they use.
pub(super) fn reached<'a>(layout: &'a Layout<'a>, trouble: &DegradedPeriod) -> (Vec<bool>, BTreeSet<&'a str>) {
    let scenario = layout.scenario;
    let mut reached = vec![trouble.kind != "workload"; scenario.services.len()];
    let customers = (trouble.kind == "workload").then(|| Caller::Workload(layout.workload(&trouble.subject)));
    loop {
        let users = scenario.services.values().zip(&reached).filter(|(_, is_reached)| **is_reached);
        let used: BTreeSet<&str> = users.flat_map(|(service, _)| used_by(service)).collect();
        let calls = |caller: Caller| match caller {
            Caller::Service(service) => reached[usize::from(service.0)],
            Caller::Component(id) => {
                scenario.components.get_index(usize::from(id.0)).is_some_and(|(name, _)| used.contains(name.as_str()))
            }
            _ => Some(caller) == customers,
        };
        let next = layout.sites.iter().find(|site| calls(site.caller) && !reached[usize::from(site.callee.0)]);
        let Some(next) = next.map(|site| usize::from(site.callee.0)) else { return (reached, used) };
        reached[next] = true;
    }
}

fn used_by(service: &Service) -> Vec<&str> {
    let mut used = Vec::new();
    for steps in service.endpoints.values() {
        walk("", steps, &mut |_, step| {
            if let Step::Use(usage) = step {
                used.push(usage.of.as_str());
            }
        });
    }
    used
}

/// When more people came than was usual until shortly before, if they did.
fn rise(steps: &[Served], since: f64, from: f64) -> Option<(f64, u8, String)> {
    let rate = |step: &Served| step.begun / (step.to - step.from);
    // What grows for hours is not what happened just before.
    let shortly = since - (from - since);
    let mut before: Vec<f64> = steps.iter().filter(|step| step.to <= since && step.to > shortly).map(rate).collect();
    before.order_by(f64::total_cmp);
    let usual = *before.get(before.len() / 2)?;
    let length = steps[0].to - steps[0].from;
    let near = || steps.iter().filter(|step| step.to > since && step.from < from + 3.0 * length);
    let most = near().map(rate).fold(0.0, f64::max);
    // Five standard deviations of what chance does to a count.
    if most < 1.2 * usual || (most - usual) * length < 5.0 * (usual * length).sqrt() {
        return None;
    }
    let risen = near().find(|step| rate(step) > usual + (most - usual) / 4.0)?;
    // The greatest is chance: what is usual since then.
    let mut since: Vec<f64> = near().map(rate).filter(|rate| *rate > (usual + most) / 2.0).collect();
    since.order_by(f64::total_cmp);
    let most = since[since.len() / 2];
    // As exact as such a figure is.
    let [usual, most] = [usual, most].map(|rate| {
        let grain = libm::exp10(libm::floor(libm::log10(rate.max(1.0))) - 1.0).max(1.0);
        (rate / grain).round() * grain
    });
    let text = format!("a traffic increase from {} to {} req/s", grouped(usual as u64), grouped(most as u64));
    (most > usual).then_some((risen.from.min(from), 0, text))
}

/// A number with thousands separators: "1,600".
fn grouped(number: u64) -> String {
    if number < 1_000 { number.to_string() } else { format!("{},{:03}", grouped(number / 1_000), number % 1_000) }
}
