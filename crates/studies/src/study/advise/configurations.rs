//! Holds the candidate configurations that `gameday advise` has loaded, with the details needed to rank them.

use std::sync::Arc;

use gameday_analysis::Template;
use gameday_loader::Loaded;
use gameday_loader::schema::{Release, Scenario, Service};
use gameday_loader::text::Diagnostics;
use models::component::Component;
use models::rollout::Rollout;

use crate::study::{Configurations, Fingerprint, Level, Plan, PlannedPoint, Study};

/// The baseline and the candidate configurations loaded so far, with a study plan that grows as candidates are added.
#[derive(Clone, Debug)]
pub(super) struct ConfigurationSet {
    pub(super) plan: Plan,
    pub(super) configurations: Configurations,
    /// How each configuration in `plan` differs from the baseline.
    pub(super) differences: Vec<Differences>,
    pub(super) baseline: Arc<Loaded>,
    /// The template that changes are applied to, or the errors from reading it.
    template: Result<Arc<Template>, Diagnostics>,
}

/// A candidate change that has been applied to the baseline and validated, but not yet added to the plan.
pub(super) struct Applied {
    change: Level,
    template: Arc<Template>,
    pub(super) loaded: Loaded,
    fingerprint: Fingerprint,
    differences: Differences,
}

impl ConfigurationSet {
    /// Creates the set from `study`, whose first point is the baseline.
    pub(super) fn new(
        Study { plan, configurations }: Study,
        template: Result<Arc<Template>, Diagnostics>,
    ) -> ConfigurationSet {
        let baseline = Arc::new(configurations.get(0).into_owned());
        let differences =
            configurations.iter().map(|loaded| Differences::between(&baseline.scenario, &loaded.scenario)).collect();
        ConfigurationSet { plan, configurations, differences, baseline, template }
    }

    /// An empty set with the same metrics and baseline.
    pub(super) fn emptied(&self) -> ConfigurationSet {
        let plan = Plan { points: Vec::new(), ..self.plan.clone() };
        let baseline = self.baseline.clone();
        let template = self.template.clone();
        ConfigurationSet {
            plan,
            configurations: Configurations::default(),
            differences: Vec::new(),
            baseline,
            template,
        }
    }

    /// The baseline scenario, with no candidate change applied.
    pub(super) fn base(&self) -> &Scenario {
        &self.baseline.scenario
    }

    /// Applies a change to the baseline, and validates the result.
    pub(super) fn apply(&self, change: Level) -> Result<Applied, Diagnostics> {
        let template = self.template.clone()?;
        let loaded = template.load(&change.settings)?;
        let fingerprint = template.fingerprint(&loaded, &change.settings);
        Ok(Applied {
            differences: Differences::between(self.base(), &loaded.scenario),
            change,
            template,
            loaded,
            fingerprint,
        })
    }

    /// Adds a configuration unless the set already has it. Returns its index in the plan, and whether it was added.
    pub(super) fn add(
        &mut self,
        Applied { change, template, loaded, fingerprint, differences }: Applied,
    ) -> (usize, bool) {
        let points = &mut self.plan.points;
        if let Some(known) = points.iter().position(|point| point.fingerprint == fingerprint) {
            return (known, false);
        }
        self.configurations.add(&template, change.settings.clone(), loaded);
        self.differences.push(differences);
        points.push(PlannedPoint { label: change.label.clone(), levels: vec![change], fingerprint });
        (points.len() - 1, true)
    }
}

/// How a configuration differs from the baseline. It is computed once, because the scenario may be dropped from memory.
#[derive(Clone, Debug)]
pub(super) struct Differences {
    /// For each release of the baseline, whether its rollout strategy is different.
    pub(super) new_strategies: Vec<bool>,
    /// The first service that leaks memory and gets a higher memory limit in this configuration.
    pub(super) postponed_leak: Option<String>,
    /// The number of `Ledger` components that deduplicate operations by idempotency key.
    pub(super) idempotent: usize,
    /// The services whose replicas may use more CPU.
    pub(super) more_cores: Vec<String>,
    pub(super) has_more_memory: bool,
    pub(super) has_more_nodes: bool,
    /// The size of each service.
    pub(super) sizes: Vec<Size>,
}

/// The number of replicas of a service.
#[derive(Clone, Copy, Debug)]
pub(super) enum Size {
    Fixed(u32),
    /// The service is autoscaled, so its replica count must be read from the results. Holds the service's index in the
    /// baseline scenario, if it exists there.
    Scaled(Option<u32>),
}

impl Differences {
    fn between(base: &Scenario, changed: &Scenario) -> Differences {
        let has_new_strategy = |(index, release): (usize, &Release)| {
            strategy(base, release) != changed.releases.get(index).and_then(|release| strategy(changed, release))
        };
        let services = || base.services.iter().filter_map(|(name, old)| Some((name, old, changed.services.get(name)?)));
        let cores = |service: &Service| service.usable_cores().unwrap_or(f64::INFINITY);
        let memory = |service: &Service| service.memory.as_ref().map(|memory| memory.limit);
        let limit = |scenario: &Scenario, name: &str| memory(scenario.services.get(name)?);
        let nodes = |scenario: &Scenario| -> u64 {
            scenario.nodes.values().map(|pool| u64::from(pool.scale.map_or(pool.count, |scale| scale.max))).sum()
        };
        let size = |(name, service): (&String, &Service)| match changed.is_scaled(service) {
            true => Size::Scaled(base.services.get_index_of(name).map(|index| index as u32)),
            false => Size::Fixed(service.replica_count()),
        };
        let mut leaking =
            base.releases.iter().filter(|release| release.version.leak.is_some()).map(|release| &release.service);
        let more_cores = services().filter(|(_, old, new)| cores(new) > 1.001 * cores(old));
        let is_idempotent = |component: &&Component| component.properties().deduplicates == Some(true);
        Differences {
            new_strategies: base.releases.iter().enumerate().map(has_new_strategy).collect(),
            postponed_leak: leaking.find(|name| limit(changed, name) > limit(base, name)).cloned(),
            idempotent: changed.components.values().filter(is_idempotent).count(),
            more_cores: more_cores.map(|(name, ..)| name.clone()).collect(),
            has_more_memory: services().any(|(_, old, new)| memory(new) > memory(old)),
            has_more_nodes: nodes(changed) > nodes(base),
            sizes: changed.services.iter().map(size).collect(),
        }
    }
}

pub(super) fn strategy<'a>(scenario: &'a Scenario, release: &'a Release) -> Option<&'a Rollout> {
    release.rollout.as_ref().or(scenario.services.get(&release.service)?.rollout.as_ref())
}
