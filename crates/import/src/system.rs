//! The system description: workloads, routing and limits, independent of the input format.
//!
//! Each reader fills it in and applies its product's defaults; the scenario writer reads only this. Times are in
//! seconds, CPU in millicores and memory in bytes. Pod counts keep their original form, such as "2" or "25%".

use std::collections::BTreeMap;

use serde::Serialize;

use crate::connections::{Access, Keepalive, MeshPool, Workers};

/// Everything that was found in some files.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct System {
    /// What runs.
    pub workloads: Vec<Workload>,
    /// Names under which workloads are called.
    pub services: Vec<Service>,
    /// Servers that a proxy lists by their addresses.
    pub upstreams: Vec<Upstream>,
    /// How requests are led to services.
    pub routes: Vec<Route>,
    /// What makes workloads larger and smaller.
    pub autoscalers: Vec<Autoscaler>,
    /// How many pods may be missing on purpose.
    pub budgets: Vec<Budget>,
    /// Who calls whom, as far as addresses tell.
    pub calls: Vec<Call>,
    /// Alerting and recording rules.
    pub groups: Vec<RuleGroup>,
    /// The files that hold rules which can be followed, as the scenario names them.
    #[serde(skip)]
    pub rule_files: Vec<String>,
    /// Services that a profile keeps off.
    pub not_started: Vec<String>,
    /// Objects without a counterpart, by kind.
    pub ignored_kinds: BTreeMap<String, u32>,
    /// What is wrong in the files, or left out.
    pub notes: Vec<Note>,
    /// The container of each `ContainerResource` metric, by the indices of its autoscaler and of the metric.
    #[serde(skip)]
    pub(crate) metric_containers: BTreeMap<(usize, usize), String>,
    /// The workload that runs nginx.
    #[serde(skip)]
    pub(crate) proxy: Option<String>,
    /// The ports in the addresses that a workload has of a service, by their names.
    #[serde(skip)]
    pub(crate) called_ports: BTreeMap<(String, String), Vec<String>>,
    /// The limits of the cached connections of each nginx upstream.
    #[serde(skip)]
    pub(crate) keepalives: BTreeMap<String, Keepalive>,
    /// The worker processes of nginx, if the files contain its main configuration.
    #[serde(skip)]
    pub(crate) nginx_workers: Option<Workers>,
}

/// Something that is worth saying, and about what.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Note {
    /// The name of a workload, a service or whatever else it is about; empty for the files as a whole.
    pub about: String,
    /// A sentence without its full stop.
    pub text: String,
}

/// Copies of one program.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Workload {
    /// What it is called.
    pub name: String,
    /// What the file calls such a thing: Deployment, StatefulSet, Rollout; `Container` in Compose; `Proxy` for nginx
    /// itself, and `Server` for those that only an upstream names.
    pub kind: String,
    #[serde(skip)]
    pub(crate) namespace: String,
    /// What selectors find its pods by.
    #[serde(skip)]
    pub(crate) labels: BTreeMap<String, String>,
    /// The containers of a Kubernetes pod template with their roles, including init containers.
    #[serde(skip)]
    pub(crate) members: Vec<crate::kubernetes::Member>,
    /// The image of its main container.
    #[serde(skip)]
    pub(crate) image: String,
    #[serde(skip)]
    pub(crate) stateful: Option<crate::kubernetes::Stateful>,
    /// Whether its calls pass through a mesh proxy; `None` if the files do not say.
    #[serde(skip)]
    pub(crate) is_meshed: Option<bool>,
    /// How many.
    pub replicas: u32,
    /// How it goes from one version to the next.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strategy: Option<Strategy>,
    /// How long a pod must be ready to count.
    pub min_ready_seconds: f64,
    /// Without progress for so long a release has failed.
    pub progress_deadline_seconds: f64,
    /// From being told to end until it is killed.
    pub termination_grace_period_seconds: f64,
    /// How long the hook before that takes.
    pub pre_stop_seconds: f64,
    /// Containers that have to finish before the others start.
    pub init_containers: usize,
    /// What each pod consists of.
    pub containers: Vec<Container>,
    /// When a container that has ended is started again.
    pub restart: String,
    /// What it starts after.
    pub depends_on: Vec<Dependency>,
    /// Through what it can be reached from outside; empty if it cannot.
    pub exposed: Vec<String>,
}

/// Something that has to be there first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Dependency {
    /// Which workload.
    pub service: String,
    /// `service_started`, `service_healthy` or `service_completed_successfully`.
    pub condition: String,
}

/// A program in a pod.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Container {
    /// What it is called.
    pub name: String,
    /// What it is promised; a request that is missing while there is a limit equals the limit.
    pub requests: Resources,
    /// The most that it gets.
    pub limits: Resources,
    /// What it is asked: `startup`, `readiness`, `liveness`, and `health` in Compose.
    pub probes: BTreeMap<&'static str, Probe>,
}

/// Processor and memory, as far as they are given.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Resources {
    /// In thousandths of a core.
    pub cpu_millis: Option<f64>,
    /// In bytes.
    pub memory_bytes: Option<f64>,
}

/// How a container is asked whether it is well.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Probe {
    /// `http`, `grpc`, `tcp` or `exec`.
    #[serde(rename = "type")]
    pub how: &'static str,
    /// Which page is asked for.
    pub path: Option<String>,
    /// How long it is left alone first.
    pub initial_delay_seconds: f64,
    /// From one question to the next.
    pub period_seconds: f64,
    /// How long an answer may take.
    pub timeout_seconds: f64,
    /// Good answers in a row that make it well.
    pub success_threshold: u32,
    /// Bad ones in a row that make it unwell.
    pub failure_threshold: u32,
}

/// How a workload goes from one version to the next.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "type", rename_all_fields = "camelCase")]
pub enum Strategy {
    /// A few pods at a time.
    RollingUpdate {
        /// Pods above the wanted number.
        max_surge: String,
        /// Pods missing below it.
        max_unavailable: String,
    },
    /// All old ones end first.
    Recreate,
    /// Whoever deletes a pod gets a new one in its place.
    OnDelete,
    /// Argo's canary.
    Canary {
        /// What is done, one after the other.
        steps: Vec<Step>,
        /// Pods above the wanted number, where their number divides the traffic.
        max_surge: String,
        /// Pods missing below it.
        max_unavailable: String,
        /// "by replica count", or the router that divides the traffic.
        traffic_routing: String,
    },
    /// Argo's second set beside the first.
    BlueGreen {
        /// The service that customers use.
        active_service: String,
        /// The one that shows the new version.
        preview_service: Option<String>,
        /// Whether it switches by itself.
        auto_promotion: bool,
        /// How long after the new set is there.
        auto_promotion_seconds: f64,
        /// How long the old set stays.
        scale_down_delay_seconds: f64,
    },
    /// Flagger's: more of the traffic at each look at the metrics.
    Progressive {
        /// From one look to the next.
        interval_seconds: f64,
        /// Failed looks after which it goes back.
        threshold: u32,
        /// Percent of the traffic that are added each time.
        step_weight: Option<u32>,
        /// The percentages themselves, instead.
        step_weights: Vec<u32>,
        /// The percentage from which it is promoted.
        max_weight: Option<u32>,
        /// Instead of weights, so many looks.
        iterations: u32,
        /// Whether it first gets a copy of the traffic.
        mirror: bool,
        /// What must hold.
        metrics: Vec<Threshold>,
    },
}

/// A step of a canary.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Step {
    /// Percent of the traffic.
    SetWeight(u32),
    /// So long; `None` until a person goes on.
    PauseSeconds(Option<f64>),
    /// So many pods.
    SetCanaryReplicas(u32),
    /// As many pods as so many percent of the traffic would need.
    SetCanaryWeight(u32),
    /// Anything else, by its name: an analysis, an experiment.
    Other(String),
}

/// A metric and where it has to stay.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Threshold {
    /// Which metric.
    pub name: String,
    /// At least.
    pub min: Option<f64>,
    /// At most.
    pub max: Option<f64>,
}

/// A name under which workloads are called.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Service {
    /// The name.
    pub name: String,
    /// ClusterIP, LoadBalancer, NodePort, ExternalName.
    #[serde(rename = "type")]
    pub kind: String,
    /// Those behind it.
    pub workloads: Vec<String>,
    /// Its ports.
    pub ports: Vec<Port>,
    /// Parts of it that routes can name.
    pub subsets: Vec<Subset>,
    /// What a mesh says of calls to it.
    #[serde(skip)]
    pub(crate) traffic: Traffic,
    #[serde(skip)]
    pub(crate) access: Access,
}

/// A port and where it leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Port {
    /// What callers use.
    pub port: String,
    /// The container's, by number or name.
    pub target_port: String,
}

/// Some of the workloads behind a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Subset {
    /// The service.
    pub host: String,
    /// What the part is called.
    pub subset: String,
    /// Those in it.
    pub workloads: Vec<String>,
}

/// What an Istio DestinationRule says of calls to a service.
#[derive(Clone, Debug, Default)]
pub(crate) struct Traffic {
    /// The balancer as a scenario writes it.
    pub(crate) balancer: Option<&'static str>,
    /// Requests under way at once, and in line for that.
    pub(crate) at_once: Option<u32>,
    pub(crate) queue: Option<u32>,
    /// The limit on connections, which also limits concurrent HTTP/1.1 requests.
    pub(crate) connections: Option<u32>,
    pub(crate) pool: MeshPool,
    pub(crate) warmup_seconds: Option<f64>,
    /// Whether the service has a DestinationRule.
    pub(crate) has_rule: bool,
    pub(crate) outliers: Option<Outliers>,
}

/// When a mesh leaves a pod alone.
#[derive(Clone, Debug)]
pub(crate) struct Outliers {
    pub(crate) in_a_row: u32,
    pub(crate) gateway_errors: Option<u32>,
    pub(crate) interval_seconds: f64,
    pub(crate) ejection_seconds: f64,
    pub(crate) share_max: u32,
}

/// Servers that a proxy lists.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Upstream {
    /// What it is called.
    pub name: String,
    /// How calls are spread, in words.
    pub balancer: &'static str,
    /// `http`, or `tcp` where connections are passed on.
    pub layer: &'static str,
    /// Its servers.
    pub servers: Vec<Server>,
    /// Idle connections that are kept.
    pub keepalive: Option<u32>,
    /// Requests that may wait for a server.
    pub queue: Option<u32>,
    /// For how long.
    pub queue_timeout_seconds: Option<f64>,
}

/// A server of an upstream.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Server {
    /// Its address.
    pub to: String,
    /// Its share of the calls, relative to the others.
    pub weight: u32,
    /// Failures after which it is left alone; 0 never.
    pub max_fails: u32,
    /// For how long.
    pub fail_timeout_seconds: f64,
    /// Whether it is used only when the others are gone.
    pub backup: bool,
    /// Whether it is marked as gone.
    pub down: bool,
    /// Requests it gets at once; 0 for any number.
    pub max_conns: u32,
}

/// How requests for a host or a path are led on.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Route {
    /// Who does it: `Ingress`, `VirtualService`, `nginx`.
    pub by: &'static str,
    /// For which hosts; none for all.
    pub hosts: Vec<String>,
    /// At which port, where that is said.
    pub listen: Option<u32>,
    /// For which path.
    pub path: Option<String>,
    /// Whether only some requests take it, by their headers.
    pub matches: bool,
    /// Where to.
    pub split: Vec<Share>,
    /// How long an answer may take.
    pub timeout_seconds: Option<f64>,
    /// How long a connection may take.
    pub connect_timeout_seconds: Option<f64>,
    /// How long sending may stand still.
    pub send_timeout_seconds: Option<f64>,
    /// How long an answer may stand still.
    pub read_timeout_seconds: Option<f64>,
    /// What is tried again.
    pub retries: Option<Retries>,
    /// Requests that are answered with an error on purpose.
    pub abort: Option<Abort>,
    /// Requests that are held back on purpose.
    pub delay: Option<Delay>,
    /// Statuses that become others.
    pub on_error: BTreeMap<String, u32>,
    /// How many a second are let through.
    #[serde(skip)]
    pub(crate) limit: Option<Limit>,
    /// Whether nginx leaves the upstream connection open after a response.
    #[serde(skip)]
    pub(crate) can_reuse: bool,
    /// How the proxy asks by itself whether servers are well.
    pub health_check: Option<Probe>,
}

/// A part of a route's requests.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Share {
    /// The service or upstream.
    pub host: String,
    /// Which part of it.
    pub subset: Option<String>,
    /// How many of a hundred requests.
    pub percent: f64,
}

/// What a route does about failures.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Retries {
    /// Tries after the first; 0 for as many as there are servers, as nginx has it.
    pub attempts: u32,
    /// How long each may take.
    pub per_try_timeout_seconds: Option<f64>,
    /// After what, in the proxy's own words.
    pub on: Vec<String>,
}

/// Errors on purpose.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Abort {
    /// The status.
    pub http_status: u32,
    /// How many of a hundred requests.
    pub percent: f64,
}

/// Waiting on purpose.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Delay {
    /// How long.
    pub fixed_delay_seconds: f64,
    /// How many of a hundred requests.
    pub percent: f64,
}

/// A limit as nginx has it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Limit {
    /// "10/s" or "30/min".
    pub(crate) rate: String,
    pub(crate) burst: u32,
    /// Whether those of the burst go on at once.
    pub(crate) at_once: bool,
    /// Whether each customer has one.
    pub(crate) per_key: bool,
}

/// A HorizontalPodAutoscaler.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Autoscaler {
    /// What it is called.
    pub name: String,
    /// Which workload it scales.
    pub target: String,
    /// The fewest pods.
    pub min_replicas: u32,
    /// The most.
    pub max_replicas: u32,
    /// What it goes by.
    pub metrics: Vec<Metric>,
    /// How fast.
    pub behavior: Behavior,
}

/// What an autoscaler goes by.
#[derive(Clone, Debug, Serialize)]
pub struct Metric {
    /// Resource, Pods, Object or External.
    #[serde(rename = "type")]
    pub kind: String,
    /// Which.
    pub metric: String,
    /// Where it shall be.
    pub target: Target,
}

/// Where a metric shall be.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    /// Utilization, AverageValue or Value.
    #[serde(rename = "type")]
    pub kind: String,
    /// Percent of what is requested.
    pub average_utilization: Option<u32>,
    /// So much a pod.
    pub average_value: Option<String>,
    /// So much in all.
    pub value: Option<String>,
}

/// How fast an autoscaler acts.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Behavior {
    /// Upwards.
    pub scale_up: Rules,
    /// Downwards.
    pub scale_down: Rules,
}

/// How fast it goes in one direction.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rules {
    /// How far back recommendations against it count.
    pub stabilization_window_seconds: f64,
    /// Max, Min or Disabled.
    pub select_policy: String,
    /// What may change how fast.
    pub policies: Vec<Pace>,
}

/// A limit to the change within a period.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Pace {
    /// Pods or Percent.
    #[serde(rename = "type")]
    pub kind: String,
    /// How many.
    pub value: u32,
    /// In how long.
    pub period_seconds: f64,
}

/// A PodDisruptionBudget.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Budget {
    /// What it is called.
    pub name: String,
    /// The workloads that it is for.
    pub workloads: Vec<String>,
    /// So many stay.
    pub min_available: Option<String>,
    /// No more than so many are missing.
    pub max_unavailable: Option<String>,
}

/// Somebody who knows somebody's address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Call {
    /// The workload.
    pub from: String,
    /// The service that it knows.
    pub to: String,
    /// The variable that holds the address, or `args`.
    pub by: String,
    /// `certain`, or `possible` where the variable is one of many that workloads share.
    pub certainty: &'static str,
}

/// Rules that are evaluated together.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RuleGroup {
    /// What it is called.
    pub name: String,
    /// How often, if it says so.
    pub interval_seconds: Option<f64>,
    /// Its rules, in order.
    pub rules: Vec<Rule>,
}

/// An alerting rule, or a recording one.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rule {
    /// The alert's name.
    pub alert: Option<String>,
    /// The name of what is recorded.
    pub record: Option<String>,
    /// How long it must hold.
    pub for_seconds: f64,
    /// Its label of that name.
    pub severity: Option<String>,
    /// The metrics that it needs.
    pub metrics: Vec<String>,
    /// The functions and aggregations that it needs.
    pub functions: Vec<String>,
}

impl System {
    pub(crate) fn note(&mut self, about: &str, text: impl Into<String>) {
        let note = Note { about: about.to_owned(), text: text.into() };
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    pub(crate) fn workload(&self, name: &str) -> Option<&Workload> {
        self.workloads.iter().find(|workload| workload.name == name)
    }

    pub(crate) fn service(&self, name: &str) -> Option<&Service> {
        self.services.iter().find(|service| service.name == name)
    }
}

impl Container {
    /// Its limits, without those of zero, which mean no limit.
    pub(crate) fn effective_limits(&self) -> Resources {
        let positive = |limit: Option<f64>| limit.filter(|limit| *limit > 0.0);
        Resources { cpu_millis: positive(self.limits.cpu_millis), memory_bytes: positive(self.limits.memory_bytes) }
    }

    /// Whether it has a request for `cpu` or for `memory`.
    pub(crate) fn has_request(&self, resource: &str) -> bool {
        match resource {
            "cpu" => self.requests.cpu_millis.is_some(),
            "memory" => self.requests.memory_bytes.is_some(),
            _ => false,
        }
    }
}
