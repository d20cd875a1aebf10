//! The released methods that read a scenario. One that returns a reference finds it in the released form.

use std::borrow::Cow;

use gameday_algorithms::delegate_to_internal;
use gameday_algorithms::released::{Released, all_to_internal, to_released};
use gameday_spec::schema::GapEntry;
use indexmap::IndexMap;
use models::api::ApiSettings;
use models::component::{Division, Migration, Reading};
use models::policy::CallPolicy;
use models::scale::Autoscaler;
use sim_core::SimDuration;
use sim_core::strategy::CandidateChange;

use super::{
    Action, Call, Cluster, ConnectionUse, ControlPlane, Gap, RaftGroup, Release, Scenario, Service, Step, Unknown,
    UnknownRange, Version,
};
use crate::inputs::Inputs;
use crate::text::key;

/// The key of `map` that equals `name`, which an internal method has returned.
fn borrowed<'a, T>(map: &'a IndexMap<String, T>, name: &str) -> Option<&'a str> {
    map.get_key_value(name).map(|(key, _)| key.as_str())
}

impl Scenario {
    delegate_to_internal! {
        /// Whether calibration found that the scenario disagrees with its recording.
        pub fn contradicts_recording(&self) -> bool;
        /// Returns every candidate change, with its full path and an imperative description. The changed scenario is not
        /// validated.
        pub fn candidate_changes(&self) -> Vec<CandidateChange>;
        /// Returns the candidates that raise or remove a limit, in addition to `Self::candidate_changes`. Each is a list
        /// of changes that apply together, with full paths. The changed scenario is not validated.
        pub fn raised_limits(&self) -> Vec<Vec<CandidateChange>>;
        /// Proposes changes to how pods share the CPU of a saturated node. Each change has the full path of its setting.
        pub fn cpu_share_changes(&self) -> Vec<CandidateChange>;
        /// The mean prompt length and output length in tokens, weighted by the workloads' request `rates`.
        pub fn tokens(&self, rates: impl Iterator<Item = f64> + Clone) -> (f64, f64);
        /// Whether any service has a `Predict` step, whose predictions can be wrong.
        pub fn predicts(&self) -> bool;
        /// The metrics of a component: its own, followed by those that its host reports for it.
        pub fn metric_specs(&self, component: &str) -> impl Iterator<Item = &'static Reading> + use<>;
        /// The number of shards of the data that a service stores, or 1 if it stores none.
        pub fn shards_of(&self, service: &str) -> u16;
        /// Whether a run is followed by the resilience scorecard.
        pub fn has_scorecard(&self) -> bool;
        /// Whether the cluster must be simulated, because replicas, nodes or the control plane can change during a run.
        pub fn has_cluster(&self) -> bool;
        /// The indices of the service and the endpoint that "service/endpoint" means, if they exist.
        pub fn resolve(&self, reference: &str) -> Option<(usize, usize)>;
        /// The sampling interval. It is `sample_every` if that is set. Otherwise it is the shortest round interval (such as
        /// 10s or 30s) that gives at most 360 samples, but no longer than 1h.
        pub fn step(&self) -> SimDuration;
        /// A workload's latency threshold, from its SLO or else from a steady-state check.
        pub fn limit(&self, workload: &str) -> Option<SimDuration>;
        /// The latency threshold that all workloads share, or `None` if their thresholds differ.
        pub fn limit_of_all(&self) -> Option<SimDuration>;
        /// Whether a team of any pipeline can push the release with this name.
        pub fn is_pushed(&self, release: &str) -> bool;
    }

    /// A copy of the scenario without faults, operator actions, releases or pipelines.
    pub fn uneventful(&self) -> Scenario {
        to_released(&self.to_internal().uneventful())
    }

    /// Returns `policies` with each bundle replaced by the policies in it.
    pub fn expand_bundles(&self, policies: &[CallPolicy]) -> Vec<CallPolicy> {
        to_released(&self.to_internal().expand_bundles(&all_to_internal(policies)))
    }

    /// The policies of the bundle `name`. The scenario's own bundles take precedence over the built-in ones.
    pub fn bundle(&self, name: &str) -> Option<Vec<CallPolicy>> {
        to_released(&self.to_internal().bundle(name))
    }

    /// The services whose replica count, version or settings an action changes.
    pub fn services_changed_by(&self, action: &Action) -> Vec<String> {
        self.to_internal().services_changed_by(&action.to_internal())
    }

    /// The service with a GitOps controller that an action changes, if there is one.
    pub fn gitops_service_of(&self, action: &Action) -> Option<String> {
        self.to_internal().gitops_service_of(&action.to_internal())
    }

    /// The operations that `steps` perform on a component, as indices into the component's `uses()`.
    pub fn uses(&self, steps: &[Step], component: &str) -> impl Iterator<Item = usize> + use<> {
        self.to_internal().uses(&all_to_internal(steps), component)
    }

    /// The number of GPUs that each replica of a service needs for its models. Uses the initial version if `version` is
    /// `None`. GPUs that several models share are counted once.
    pub fn gpus_of(&self, name: &str, version: Option<&Version>) -> u32 {
        self.to_internal().gpus_of(name, version.map(Version::to_internal).as_ref())
    }

    /// Whether the replicas of `service` store the data of `component`. They do if one of the service's `Use` steps
    /// performs an operation on the component, and that operation takes no nested steps.
    pub fn keeps(&self, service: &Service, component: &str) -> bool {
        self.to_internal().keeps(&service.to_internal(), component)
    }

    /// Whether a service stores a component's data, so that not every replica can serve every request.
    pub fn keeps_data(&self, service: &Service) -> bool {
        self.to_internal().keeps_data(&service.to_internal())
    }

    /// Whether the service, or any of its groups, has an autoscaler.
    pub fn is_scaled(&self, service: &Service) -> bool {
        self.to_internal().is_scaled(&service.to_internal())
    }

    /// The fan-out of a call: `times`, multiplied by the number of shards for `EachShard`.
    pub fn times(&self, call: &Call) -> u32 {
        self.to_internal().times(&call.to_internal())
    }

    /// Describes the first difference from `outage` that is not a permitted fix, if there is one.
    pub fn unfair_change(&self, outage: &Scenario) -> Option<String> {
        self.to_internal().unfair_change(&outage.to_internal())
    }

    /// Finds the component that `component` runs on, such as the `Gpus` of a model. Returns that host's name, and the
    /// index of `component` among the host's guests.
    pub fn host(&self, component: &str) -> Option<(&str, u8)> {
        let internal = self.to_internal();
        let (host, place) = internal.host(component)?;
        Some((borrowed(&self.components, host)?, place))
    }

    /// The sorted names of the components that run on the component `host`, such as the models on a set of GPUs.
    pub fn guests(&self, host: &str) -> Vec<&str> {
        self.to_internal().guests(host).into_iter().filter_map(|name| borrowed(&self.components, name)).collect()
    }

    /// The regions in which a service runs, in the file's order.
    pub fn regions_with(&self, service: &Service) -> Vec<&str> {
        let internal = self.to_internal();
        internal
            .regions_with(&service.to_internal())
            .into_iter()
            .filter_map(|name| borrowed(&self.regions, name))
            .collect()
    }

    /// Returns the region of a remote component. This is the region in its `location`, or else the first region with a
    /// service that uses the component. Returns `None` if the component is not remote, or the scenario has no regions.
    pub fn region_of_component(&self, name: &str) -> Option<&str> {
        let named = self.components.get(name)?.location()?.region.as_deref();
        named.or_else(|| borrowed(&self.regions, self.to_internal().region_of_component(name)?))
    }

    /// The entries of `not_modelled` with their details.
    pub fn declared_gaps(&self, inputs: &Inputs) -> Vec<Gap> {
        let whole = inputs.extensions.apply_to(self.to_internal());
        whole.not_modelled.into_iter().map(|GapEntry(gap)| gap).collect()
    }

    /// The unknowns that the scenario has not settled, with their names.
    #[inline]
    pub fn open_unknowns<'a>(&self, inputs: &'a Inputs) -> Vec<(&'a String, &'a Unknown)> {
        let written = inputs.extensions.value::<IndexMap<String, Unknown>>("", "unknowns");
        let mut all = Vec::from_iter(written.into_iter().flatten().chain(&inputs.extensions.guessed));
        if !self.nodes.is_empty() {
            all.retain(|(_, unknown)| !matches!(unknown.range, UnknownRange::HostCores { .. }));
        }
        all
    }

    /// The autoscalers of all services and their groups.
    pub fn autoscalers(&self) -> impl Iterator<Item = &Autoscaler> {
        self.services.values().flat_map(|service| {
            std::iter::once(&service.autoscaler)
                .chain(service.groups.iter().filter_map(|group| group.autoscaler.as_ref()))
        })
    }

    /// How a component's data is sharded over the replicas of the service that stores it. `None` if no service does.
    pub fn division(&self, component: &str) -> Option<Division<'_>> {
        self.components.get(component)?.divides(1)?;
        let keeper = self.services.values().find(|service| self.keeps(service, component))?;
        self.components[component].divides(self.regions_with(keeper).len().max(1) as u16)
    }

    /// The cluster settings, or the defaults if the scenario has none.
    pub fn cluster(&self) -> Cow<'_, Cluster> {
        self.cluster.as_ref().map_or_else(Default::default, Cow::Borrowed)
    }

    /// The Raft group of the control plane, if it uses Raft.
    pub fn raft_group(&self) -> Option<&RaftGroup> {
        match &self.cluster.as_ref()?.control_plane {
            ControlPlane::Raft(group) => Some(group),
            ControlPlane::Instant | ControlPlane::Delay(_) => None,
        }
    }

    /// The API server's capacity settings, if the scenario has any.
    pub fn api(&self) -> Option<&ApiSettings> {
        self.cluster.as_ref()?.api.as_ref()
    }

    /// Finds the released version of `service` that replaces another endpoint with `endpoint`, if there is one. Only
    /// the replicas of that version serve `endpoint`.
    pub fn version_with(&self, service: &str, endpoint: &str) -> Option<&Version> {
        let versions =
            self.releases.iter().filter(|release| release.service == service).map(|release| &release.version);
        versions.into_iter().find(|version| version.endpoints.values().any(|other| other == endpoint))
    }

    /// The schema migration of a release's version. It can be declared on any release of that version.
    pub fn migration(&self, release: &Release) -> Option<&Migration> {
        self.releases.iter().filter(|other| other.is_of(release)).find_map(|other| other.version.migration.as_ref())
    }

    /// The releases that introduce a new version. Each has its own replica set, numbered after the initial ones.
    pub fn new_versions(&self) -> impl Iterator<Item = &Release> + Clone {
        let is_new = |(index, release): &(usize, &Release)| {
            let present = self.services.get(&release.service).is_some_and(|service| service.is_at(release));
            !present && !self.releases[..*index].iter().any(|other| other.is_of(release))
        };
        self.releases.iter().enumerate().filter(is_new).map(|(_, release)| release)
    }

    /// The connection settings of all services and workloads. A workload has one entry per service that it calls.
    pub fn connection_uses(&self) -> Vec<ConnectionUse<'_>> {
        let mut uses = Vec::new();
        for (caller, service) in &self.services {
            for (to, client) in &service.upstreams {
                let path = format!("services.{}.upstreams.{}", key(caller), key(to));
                uses.push(ConnectionUse::new(path, (caller, false), to, client));
            }
        }
        for (caller, workload) in &self.workloads {
            let Some(client) = &workload.connection else { continue };
            for to in workload.callees() {
                let path = format!("workloads.{}.connection", key(caller));
                uses.push(ConnectionUse::new(path, (caller, true), to, client));
            }
        }
        uses
    }
}

/// The names of earlier releases.
#[doc(hidden)]
impl Scenario {
    pub fn opened(&self, policies: &[CallPolicy]) -> Vec<CallPolicy> {
        self.expand_bundles(policies)
    }

    pub fn levers(&self) -> Vec<CandidateChange> {
        self.candidate_changes()
    }

    pub fn readings(&self, component: &str) -> impl Iterator<Item = &'static Reading> + use<> {
        self.metric_specs(component)
    }
}
