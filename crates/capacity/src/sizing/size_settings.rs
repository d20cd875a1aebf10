//! The settings that size a system: replicas, the bounds and targets of autoscalers, pools, partitions and nodes.

use gameday_loader::schema::{Scenario, Service};
use gameday_loader::text::key;
use gameday_studies::trials::results::Trial;
use models::scale::{Autoscaler, hpa};

use crate::bottleneck::RELIEF;
use crate::results::Change;

/// The highest and lowest HPA CPU targets to propose, in percent. A current target above the maximum is still allowed.
pub(super) const TARGET_MAX: u32 = 80;
const TARGET_MIN: u32 = 40;
/// The step, in percentage points, by which the search changes an HPA's CPU target.
const TARGET_STEP: u32 = 10;

/// A setting whose higher values give more capacity.
#[derive(Clone, Debug)]
pub(crate) struct Knob {
    /// The name of the service, component or node pool that has this setting.
    pub(super) part: String,
    pub(super) path: String,
    pub(super) kind: Kind,
    pub(super) today: u32,
    /// The lowest value that is proposed.
    pub(super) floor: u32,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Kind {
    Replicas,
    /// An autoscaler's minimum replica count. The initial replica counts must change with it, so `starts` lists them as
    /// (path, current value).
    Minimum {
        starts: Vec<(String, u32)>,
    },
    /// An autoscaler's maximum. It is never set below the setting that precedes it in `Knobs`, which is the minimum
    /// replica count or the initial node count.
    Maximum,
    /// The CPU target of an HPA. A setting value of N means a target of `highest - N * TARGET_STEP` percent.
    Target {
        highest: u32,
    },
    /// A number of pool connections or stream partitions. Raising it costs almost nothing.
    Slots,
    Nodes,
}

/// The settings that determine a scenario's capacity. Lists of values for these settings use the same order.
pub(crate) struct Knobs(pub(super) Vec<Knob>);

impl Knobs {
    /// Collects the scenario's capacity settings. Services that store data, or get no requests in the baseline run
    /// `today`, are not resized.
    pub(crate) fn new(scenario: &Scenario, today: &Trial) -> Knobs {
        let mut knobs = Knobs(Vec::new());
        for (name, service) in &scenario.services {
            if today.metric("service", name, "attempts") != Some(0.0) && !scenario.keeps_data(service) {
                knobs.add_service(name, service);
            }
        }
        for (name, component) in &scenario.components {
            let properties = component.properties();
            let (field, size) = match (properties.pool_limit(), properties.partitions()) {
                (Some(limit), _) => (limit.setting, limit.size as u32),
                (None, Some(partitions)) => ("partitions", partitions),
                (None, None) => continue,
            };
            knobs.add(name, format!("components.{}.{field}", key(name)), Kind::Slots, size, size);
        }
        for (name, pool) in &scenario.nodes {
            let path = format!("nodes.{}", key(name));
            let floor = pool.scale.map_or(1, |scale| scale.min).min(pool.count);
            knobs.add(name, format!("{path}.count"), Kind::Nodes, pool.count, floor);
            if let Some(scale) = pool.scale {
                knobs.add(name, format!("{path}.scale.max"), Kind::Maximum, scale.max, scale.max);
            }
        }
        knobs
    }

    fn add(&mut self, part: &str, path: String, kind: Kind, today: u32, floor: u32) {
        self.0.push(Knob { part: part.to_owned(), path, kind, today, floor });
    }

    fn add_service(&mut self, name: &str, service: &Service) {
        let path = format!("services.{}", key(name));
        let mut shared = Vec::from_iter(service.groups.is_empty().then(|| (path.clone(), service.replica_count())));
        for (index, group) in service.groups.iter().enumerate() {
            let own = (format!("{path}.groups[{index}]"), group.replicas);
            match &group.autoscaler {
                Some(autoscaler) => self.add_replicas(name, &own.0.clone(), autoscaler, vec![own]),
                None => shared.push(own),
            }
        }
        self.add_replicas(name, &path, &service.autoscaler, shared);
    }

    /// Adds the replica or autoscaler settings for `groups`, given as (path, replica count). Their autoscaler is at
    /// `{path}.autoscaler`.
    fn add_replicas(&mut self, name: &str, path: &str, autoscaler: &Autoscaler, groups: Vec<(String, u32)>) {
        let starts: Vec<_> = groups.into_iter().map(|(path, count)| (format!("{path}.replicas"), count)).collect();
        let Some(limits) = autoscaler.limits().filter(|_| !starts.is_empty()) else {
            return starts
                .into_iter()
                .for_each(|(path, count)| self.add(name, path, Kind::Replicas, count, count.min(1)));
        };
        self.add(name, format!("{path}.autoscaler.min"), Kind::Minimum { starts }, limits.min, limits.min.min(1));
        self.add(name, format!("{path}.autoscaler.max"), Kind::Maximum, limits.max, limits.max);
        if let Autoscaler::Hpa(hpa) = autoscaler {
            let listed = hpa.metrics.iter().enumerate().find_map(|(index, metric)| match metric {
                hpa::Metric::Cpu { utilization, .. } => {
                    Some((format!("metrics[{index}].utilization"), (*utilization)?))
                }
                _ => None,
            });
            if let Some((field, target)) = hpa.cpu.map(|target| ("cpu".to_owned(), target)).or(listed) {
                let percent = (100.0 * target.fraction()).round() as u32;
                let today = TARGET_MAX.saturating_sub(percent) / TARGET_STEP;
                let kind = Kind::Target { highest: percent + today * TARGET_STEP };
                self.add(name, format!("{path}.autoscaler.{field}"), kind, today, 0);
            }
        }
    }

    /// Whether the service or component named `part` has any capacity setting that can be changed.
    pub(crate) fn has(&self, part: &str) -> bool {
        self.0.iter().any(|knob| knob.part == part)
    }

    /// Whether the knob at `index` sizes a node pool.
    pub(super) fn is_of_nodes(&self, index: usize) -> bool {
        self.0[index].path.starts_with("nodes.")
    }

    /// Returns the current value of every capacity setting, multiplied by `factor` for the indices that `is_chosen`
    /// accepts. CPU targets stay unchanged.
    pub(super) fn multiplied(&self, factor: f64, is_chosen: &dyn Fn(usize) -> bool) -> Vec<u32> {
        let times = |count: u32| (f64::from(count.max(1)) * factor).ceil() as u32;
        let value = |(index, knob): (usize, &Knob)| match &knob.kind {
            _ if !is_chosen(index) => knob.today,
            Kind::Target { .. } => knob.today,
            Kind::Minimum { starts } => times(starts.iter().map(|(_, count)| *count).fold(knob.today, u32::max)),
            _ => times(knob.today),
        };
        self.0.iter().enumerate().map(value).collect()
    }

    /// Returns the overrides that give the services and components in `parts` more capacity, and add nodes to fit them.
    pub(crate) fn relieve(&self, parts: &[String]) -> Vec<String> {
        let is_chosen =
            |at: usize| if self.is_of_nodes(at) { !parts.is_empty() } else { parts.contains(&self.0[at].part) };
        self.overrides(&self.multiplied(RELIEF, &is_chosen))
    }

    /// Lists the changes to the scenario that give the capacity settings these `values`.
    pub(super) fn changes(&self, values: &[u32]) -> Vec<Change> {
        let mut changes = Vec::new();
        for (index, (knob, &value)) in self.0.iter().zip(values).enumerate() {
            let value = if knob.kind == Kind::Maximum { value.max(values[index - 1]) } else { value };
            let text = |value| knob.percent(value).map_or_else(|| value.to_string(), |percent| format!("{percent}%"));
            changes.push(Change { path: knob.path.clone(), from: text(knob.today), to: text(value) });
            if let Kind::Minimum { starts } = &knob.kind
                && value != knob.today
            {
                let start = |(path, count): &(String, u32)| Change {
                    path: path.clone(),
                    from: count.to_string(),
                    to: text(value),
                };
                changes.extend(starts.iter().map(start));
            }
        }
        changes.retain(|change| change.from != change.to);
        changes
    }

    pub(super) fn overrides(&self, values: &[u32]) -> Vec<String> {
        self.changes(values).iter().map(Change::as_override).collect()
    }
}

impl Knob {
    /// If this setting is an HPA's CPU target, converts the step count `value` to that target in percent.
    pub(super) fn percent(&self, value: u32) -> Option<u32> {
        if let Kind::Target { highest } = self.kind { Some(highest - value * TARGET_STEP) } else { None }
    }

    /// The highest value to propose for this setting, given an overprovisioned value, `generous`, that is known to
    /// pass.
    pub(super) fn ceiling(&self, generous: u32) -> u32 {
        match self.kind {
            Kind::Target { highest } => (highest.saturating_sub(TARGET_MIN) / TARGET_STEP).max(generous),
            _ => generous,
        }
    }
}

impl Change {
    pub(super) fn as_override(&self) -> String {
        format!("{}={}", self.path, self.to)
    }
}
