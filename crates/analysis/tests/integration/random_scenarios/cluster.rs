//! Generates random clusters: nodes, autoscalers, probes, and pod lifecycle and termination settings.

use sim_core::Draw;

use super::generator::Generator;

/// An extra invariant to check on a generated scenario. The generator omits the features that could break it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guarantee {
    /// No additional invariant.
    None,
    /// Disruption budgets are respected. The only faults are drains, and nothing scales.
    RespectsBudgets,
    /// The system recovers. Every fault ends, and no probe restarts a slow pod.
    Recovers,
}

/// Generates a random scenario with a cluster, and records which features it has.
pub(crate) struct Cluster {
    pub(crate) generator: Generator,
    pub(crate) guarantee: Guarantee,
    autoscalers: bool,
    probes: bool,
    memory: bool,
    slow_starts: bool,
    pub(crate) nodes: bool,
    /// Whether the control plane is a Raft group.
    pub(crate) members: bool,
    /// Whether the API server is modelled, and so can be overloaded.
    pub(crate) api: bool,
    /// The services without replica groups. Each has a single set of pods, which a release can replace.
    pub(crate) uniform: Vec<usize>,
    /// The names of the releases, such as "s0 n1". The next field, `deployed`, lists the releases that have no start
    /// time, so that a fault must start them.
    pub(crate) released: Vec<String>,
    pub(crate) deployed: Vec<String>,
    /// The policy and autoscaler overrides that an operator action can apply during the run.
    pub(crate) changes: Vec<String>,
}

impl Cluster {
    pub(crate) fn new(seed: u64) -> Cluster {
        let mut generator = Generator::new(seed);
        generator.slow = true;
        generator.services = generator.services.min(3);
        let guarantee = [
            Guarantee::None,
            Guarantee::None,
            Guarantee::None,
            Guarantee::None,
            Guarantee::RespectsBudgets,
            Guarantee::Recovers,
        ];
        let guarantee = guarantee[generator.rng.below(6)];
        // Use components only if no extra invariant, such as recovery, is checked: a pod that waits for a lock can fail
        // its probes and restart indefinitely.
        generator.components &= guarantee == Guarantee::None;
        generator.maybe_add_database();
        let mut has = |chance| generator.rng.chance(chance) && guarantee == Guarantee::None;
        let autoscalers = has(0.7);
        let probes = has(0.6);
        let memory = has(0.3);
        let slow_starts = generator.rng.chance(0.6);
        let nodes = generator.rng.chance(0.5);
        let (uniform, released, deployed, changes) = Default::default();
        Cluster {
            generator,
            guarantee,
            autoscalers,
            probes,
            memory,
            slow_starts,
            nodes,
            members: false,
            api: false,
            uniform,
            released,
            deployed,
            changes,
        }
    }

    pub(crate) fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        self.generator.pick(choices)
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.generator.rng.below(end)
    }

    pub(crate) fn maybe(&mut self, chance: f64, text: impl FnOnce(&mut Self) -> String) -> String {
        if self.generator.rng.chance(chance) { text(self) } else { String::new() }
    }

    /// A scenario with a cluster.
    pub(crate) fn scenario(&mut self) -> String {
        let regions: String = (0..self.generator.regions).map(|index| self.generator.region(index)).collect();
        let cluster = self.cluster();
        let nodes = if self.nodes { self.pools() } else { String::new() };
        let services: String = (0..self.generator.services).map(|index| self.service(index)).collect();
        let workloads: String = (0..1 + self.below(2)).map(|index| self.workload(index)).collect();
        let releases = self.releases();
        let pipelines = self.pipelines();
        let workloads_count = workloads.lines().count();
        let components = self.generator.components();
        let chaos = self.chaos(workloads_count);
        format!(
            "Scenario(name: \"swarm\", duration: \"10min\", sample_every: \"10s\",\nregions: {{{regions}}},\n\
             cluster: ({cluster}),\nnodes: {{{nodes}}},\n{components}services: {{\n{services}}},\nworkloads: {{\n{workloads}}},\n{chaos}releases: [{releases}]{pipelines})\n"
        )
    }

    fn cluster(&mut self) -> String {
        let control_plane = self.pick(&[
            "Instant",
            "Delay(\"200ms\")",
            "Delay(\"20s\")",
            "Raft",
            "Raft(members: 5, sync: Exponential(mean: \"20ms\"))",
            "Raft(members: 1, raft: (pre_vote: false, check_quorum: false))",
        ]);
        self.members = control_plane.starts_with("Raft");
        let api = self.pick(&[
            "",
            "api: (), ",
            "api: (servers: 1, at_once: 3, request: \"50ms\", other_nodes: 200, dns: (ttl: \"1min\")), ",
            "api: (servers: 2, at_once: 20, other_nodes: 500, other_pods: 9000, priorities: false, dns: (serve_stale: \"20s\")), ",
        ]);
        let api = if self.guarantee == Guarantee::None { api } else { "" };
        self.api = !api.is_empty();
        let provider = self.pick(&["", "", "provider: (), ", "provider: (launches: \"2/min\", burst: 1), "]);
        let provider = if self.guarantee == Guarantee::None { provider } else { "" };
        let lag = self.pick(&["\"0s\"", "\"1s\"", "Exponential(mean: \"2s\")"]);
        let metrics = self.pick(&["()", "(every: \"5s\")", "(every: \"10s\", delay: \"15s\")"]);
        let crash_loop = self.pick(&["()", "(initial: \"1s\", max: \"5s\")", "(initial: \"3s\", stable: \"20s\")"]);
        let lifecycle = self.pick(&[
            "()",
            "(monitor_period: \"1s\", monitor_grace_period: \"15s\", toleration: \"10s\", eviction_rate: \"1/s\")",
            "(monitor_grace_period: \"20s\", toleration: \"0s\", eviction_rate: \"2/s\", unhealthy_zone_threshold: \"100%\")",
        ]);
        let autoscaler = self.pick(&[
            "()",
            "(scan_interval: \"3s\", scale_down_unneeded_time: \"30s\", scale_down_delay_after_add: \"20s\", \
             max_node_provision_time: \"1min\", expander: MostPods, scale_down_utilization_threshold: \"90%\")",
            "(scale_down: false, max_nodes_total: 40, expander: Random)",
        ]);
        let scheduler = self.pick(&[
            "()",
            "()",
            "(preemption: false, ties: Name)",
            "(pod_max_backoff: \"2s\", unschedulable_flush: \"30s\")",
        ]);
        format!(
            "node_autoscaler: {autoscaler}, scheduler: {scheduler}, control_plane: {control_plane}, {api}{provider}endpoint_lag: {lag}, metrics: {metrics}, crash_loop: {crash_loop}, \
             node_lifecycle: {lifecycle}"
        )
    }

    fn pools(&mut self) -> String {
        if self.guarantee != Guarantee::None {
            // Enough capacity for all pods, whichever nodes are drained.
            return "\"p0\": (count: 30, cpu: \"8\", memory: \"64GiB\", scale: (min: 20, max: 60), provision: \"10s\"), ".to_owned();
        }
        let pool = |this: &mut Cluster, index: usize| {
            let count = this.below(5) + usize::from(index == 0);
            let cpu = this.pick(&["4", "8", "16"]);
            let pods = this.maybe(0.2, |this| format!("pods: {}, ", 1 + this.below(4)));
            let scale = this.maybe(0.6, |this| {
                let capacity = this.maybe(0.3, |this| format!("capacity: {}, ", (count + this.below(4)).max(2)));
                format!(
                    "{capacity}scale: (min: {}, max: {}), ",
                    this.below(3).min(count),
                    (4 + this.below(12)).max(count)
                )
            });
            let provision =
                this.pick(&["provision: \"0s\", ", "provision: Exponential(mean: \"30s\"), ", "provision: \"2min\", "]);
            let notice = this.pick(&["0s", "20s", "2min"]);
            let reserved = this.pick(&["", "", "reserved: (count: 2, price: 0.1), "]);
            let spot =
                this.maybe(0.3, |_| format!("spot: (lifetime: Exponential(mean: \"3min\"), notice: \"{notice}\"), "));
            let taint = if index > 0 { this.pick(&["", "NoSchedule", "PreferNoSchedule"]) } else { "" };
            let taints =
                if taint.is_empty() { String::new() } else { format!("taints: [(key: \"odd\", effect: {taint})], ") };
            format!(
                "\"p{index}\": (count: {count}, cpu: \"{cpu}\", memory: \"2GiB\", gpus: 100, price: 0.{index}, {reserved}{pods}{scale}{provision}{spot}{taints}), "
            )
        };
        (0..1 + self.below(3)).map(|index| pool(self, index)).collect()
    }

    fn service(&mut self, index: usize) -> String {
        let size = if self.generator.hosts_database(index) { self.database_size() } else { self.size() };
        if size.starts_with("replicas") && size.contains("autoscaler: Hpa") {
            self.changes.push(format!("services.s{index}.autoscaler.sync_period=7s"));
        }
        let workers = self.pick(&["1", "2", "4", "None"]);
        let queue = self.pick(&["0", "5", "1000"]);
        let discipline = self.pick(&["Fifo", "Lifo", "Priority", "Sharing(cores: 2)"]);
        let health = self.pick(&["None", "None", "(max_fails: 2, fail_timeout: \"10s\", counts: Any)"]);
        let balancer = self.generator.balancer(index);
        let connections = self.generator.connections(index);
        if size.starts_with("replicas") {
            self.uniform.push(index);
        }
        let [base, held, limit] = match self.below(3) {
            _ if !self.memory => ["1MiB", "1kB", "500MiB"],
            0 => ["1MiB", "1MiB", "4MiB"],
            1 => ["1MiB", "1MiB", "8MiB"],
            // Use a lot of memory, so that several such pods put a node under memory pressure if they request less than
            // they use.
            _ => ["300MiB", "20MiB", "500MiB"],
        };
        let pod = self.pod(workers == "None" && !discipline.starts_with("Sharing"));
        let probes = self.probes();
        // Omit the disruption budget if the system must recover, because it could block a drain indefinitely.
        let lax = self.guarantee == Guarantee::Recovers;
        let budget = self.pick(if lax {
            &["None"]
        } else {
            &["None", "MinAvailable(2)", "MinAvailable(\"60%\")", "MaxUnavailable(1)", "MaxUnavailable(\"30%\")"]
        });
        let endpoints = self.generator.endpoints(index, &[1, 2]);
        format!(
            "\"s{index}\": ({size}, workers: {workers}, queue: {queue}, discipline: {discipline}, health: {health}, \
             balancer: {balancer}, {connections}memory: (base: \"{base}\", per_request: \"{held}\", limit: \"{limit}\"), {pod}{probes}\
             budget: {budget}, endpoints: {{{endpoints}}}),\n"
        )
    }

    /// Generates a service's replica counts and autoscalers.
    fn size(&mut self) -> String {
        match self.below(if self.guarantee == Guarantee::RespectsBudgets { 2 } else { 3 }) {
            0 => format!("replicas: {}, autoscaler: {}", 1 + self.below(8), self.autoscaler()),
            1 => {
                let first = self.autoscaler();
                let second = self.autoscaler();
                let few = 1 + self.below(2);
                let many = 1 + self.below(4);
                format!(
                    "groups: [(replicas: {few}, speed: 0.5, autoscaler: {first}), (replicas: {many}, weight: 3, autoscaler: {second})]"
                )
            }
            _ => format!(
                "groups: [(replicas: 1, down: true), (replicas: 3, error_rate: \"20%\"), (replicas: 1, weight: 0)], autoscaler: {}",
                self.autoscaler()
            ),
        }
    }

    /// Replica settings for the database service, with enough servers for every shard at all times.
    fn database_size(&mut self) -> String {
        let servers = self.generator.database_servers();
        let autoscaler = match self.below(3) {
            0 if self.autoscalers => {
                format!("Hpa(min: {servers}, max: {}, cpu: \"60%\", sync_period: \"20s\")", 2 * servers)
            }
            _ => "None".to_owned(),
        };
        format!("replicas: {servers}, autoscaler: {autoscaler}")
    }

    fn autoscaler(&mut self) -> String {
        if !self.autoscalers {
            return "None".to_owned();
        }
        let period = self.pick(&["5s", "15s", "40s"]);
        let min = 1 + self.below(3);
        let max = 3 + self.below(12);
        let hpa = format!(
            "max: {max}, sync_period: \"{period}\", downscale_stabilization: \"30s\", cpu_initialization: \"20s\""
        );
        match self.below(10) {
            0 => "None".to_owned(),
            1 => format!("Hpa({hpa}, min: {min}, cpu: \"60%\")"),
            2 => format!("Hpa({hpa}, memory: \"50%\", metrics: [Requests(average: \"2/s\"), InFlight(average: 1.5)])"),
            3 => format!("Hpa({hpa}, min: 0, metrics: [External(signal: Workload(\"w0\"), average: 3)])"),
            4 => format!(
                "Hpa({hpa}, metrics: [Object(signal: Rate(\"s0\"), value: 5)], behavior: (scale_up: (policies: \
                 [Pods(value: 2, period: \"15s\")]), scale_down: (window: \"0s\", policies: [Percent(value: \"50%\", period: \"20s\")])))"
            ),
            5 => format!(
                "Threshold(min: {min}, max: {max}, above: \"50%\", step: Pods(2), cooldown_out: \"10s\", cooldown_in: \"30s\", period: \"{period}\")"
            ),
            6 => format!(
                "Scheduled(max: {max}, steps: [(\"0s\", 1), (\"50s\", {max}), (\"90s\", 2)], every: \"2min\", \
                 windows: [(from: \"3min\", until: \"4min\", replicas: 20)], period: \"{period}\")"
            ),
            7 => format!(
                "Predictive(min: {min}, max: {max}, per_replica: \"1.5/s\", horizon: \"1min\", season: \"2min\", step: \"40s\", \
                 hold: \"20s\", period: \"{period}\")"
            ),
            8 => format!(
                "QueueLength(max: {max}, average: 1.5, polling: \"{period}\", cooldown: \"20s\", downscale_stabilization: \"10s\")"
            ),
            _ => format!(
                "QueueLength(min: {min}, max: {max}, average: 3, idle: true, activation: 2, polling: \"{period}\", cooldown: \"1min\")"
            ),
        }
    }

    fn pod(&mut self, unlimited: bool) -> String {
        let cpu = if unlimited || self.generator.rng.chance(0.3) { "cpu: \"1\", " } else { "" };
        let limit = if unlimited { "" } else { self.pick(&["", "", "cpu_limit: \"1500m\", "]) };
        let (pull, startup) = if self.slow_starts {
            let pull = self.pick(&["None", "\"5s\"", "Exponential(mean: \"20s\")"]);
            (pull, self.pick(&["None", "\"2s\"", "LogNormal(mean: \"15s\", cv: 1)", "\"1min\""]))
        } else {
            ("None", "None")
        };
        let termination = self.pick(&[
            "()",
            "(grace_period: \"3s\", on_term: Ignore)",
            "(grace_period: \"20s\", pre_stop: \"5s\", on_term: Exit)",
            "(grace_period: \"10s\", pre_stop: \"30s\")",
            "(grace_period: \"0s\")",
            "(on_term: Exit)",
        ]);
        // Generate `needs` and `stays_down` only if no extra invariant, such as recovery, is checked. A pod that
        // depends on its own service or stays down would break it.
        let needs = match self.guarantee {
            Guarantee::None => {
                self.pick(&["", "stays_down: true, ", "needs: [\"s0\"], ", "needs: [\"s0\"], waits: true, "])
            }
            _ => "",
        };
        let scheduling =
            if self.nodes && self.guarantee == Guarantee::None { self.scheduling() } else { String::new() };
        format!("pod: ({scheduling}{needs}{cpu}{limit}pull: {pull}, startup: {startup}, termination: {termination}), ")
    }

    /// Generates a pod's scheduling constraints.
    fn scheduling(&mut self) -> String {
        let priority = self.maybe(0.5, |this| format!("priority: {}, ", this.pick(&["10", "5", "-5", "-20"])));
        let memory = self.maybe(0.5, |_| "memory: \"4MiB\", ".to_owned());
        let tolerations = self.maybe(0.4, |_| "tolerations: [(key: \"odd\")], ".to_owned());
        let spread = self.maybe(0.3, |this| {
            let otherwise = this.pick(&["DoNotSchedule", "ScheduleAnyway"]);
            format!("spread: [(over: {}, otherwise: {otherwise})], ", this.pick(&["Zone", "Node"]))
        });
        let near = self.maybe(0.2, |this| {
            format!("near: [(labels: {{\"app\": \"s0\"}}, on: Zone, {})], ", this.pick(&["", "weight: 50"]))
        });
        let apart = self.maybe(0.2, |this| {
            format!("apart: [(labels: {{\"app\": \"s0\"}}, on: Node, {})], ", this.pick(&["", "weight: 50"]))
        });
        format!("{priority}{memory}{tolerations}{spread}{near}{apart}")
    }

    fn probes(&mut self) -> String {
        if !self.probes {
            let readiness =
                if self.slow_starts { "probes: (readiness: (period: \"1s\", failure_threshold: 1)), " } else { "" };
            return readiness.to_owned();
        }
        let startup = self.maybe(0.4, |this| format!("startup: {}, ", this.probe(&["3", "20", "60"])));
        let liveness = self.maybe(0.5, |this| format!("liveness: {}, ", this.probe(&["1", "3"])));
        let readiness = self.maybe(0.6, |this| format!("readiness: {}, ", this.probe(&["1", "3"])));
        let deep = self.maybe(0.3, |this| {
            let timeout = this.pick(&["500ms", "5s"]);
            format!("deep: (endpoint: \"e0\", period: \"7s\", timeout: \"{timeout}\", success_threshold: 2), ")
        });
        format!("probes: ({startup}{liveness}{readiness}{deep}), ")
    }

    fn probe(&mut self, failures: &[&str]) -> String {
        let endpoint = self.pick(&["None", "\"e0\"", "\"e1\""]);
        let period = self.pick(&["1s", "3s", "10s"]);
        let timeout = self.pick(&["1ms", "200ms", "1s", "15s"]);
        let delay = self.pick(&["0s", "0s", "5s"]);
        let failures = self.pick(failures);
        format!(
            "(endpoint: {endpoint}, period: \"{period}\", timeout: \"{timeout}\", initial_delay: \"{delay}\", failure_threshold: {failures})"
        )
    }

    fn workload(&mut self, index: usize) -> String {
        let arrivals = self.pick(&[
            "rate: \"4/s\"",
            "rate: Steps([(\"0s\", \"1/s\"), (\"1min\", \"12/s\"), (\"4min\", \"2/s\"), (\"7min\", \"0/s\")])",
            "rate: Ramp([(\"0s\", \"0/s\"), (\"5min\", \"10/s\"), (\"10min\", \"0/s\")]), arrivals: Deterministic",
            "users: (count: 5, think: Exponential(mean: \"2s\"))",
            "users: (count: 2, think: \"0s\")",
        ]);
        // Give users without think time a retry backoff, because immediate failures would otherwise loop endlessly.
        let policies = if arrivals.contains("\"0s\")") && arrivals.starts_with("users") {
            "Retry(attempts: 1000, first: \"500ms\", max: \"1s\")".to_owned()
        } else {
            let policies = self.generator.policies();
            self.changes.extend(changes(&policies).map(|change| format!("workloads.w{index}.policies{change}")));
            policies
        };
        let keys = self.generator.keys();
        let from = match self.generator.regions {
            0 => String::new(),
            regions => format!("from: \"r{}\", ", self.below(regions)),
        };
        let endpoint = self.below(2);
        format!("\"w{index}\": (to: \"s0/e{endpoint}\", {arrivals}, {from}{keys}policies: [{policies}]),\n")
    }

    /// Generates releases, which may overlap, of services without replica groups.
    fn releases(&mut self) -> String {
        // Generate no releases if the test checks disruption budgets or recovery: a release ignores budgets, and a bad
        // version does not recover.
        if self.guarantee != Guarantee::None || self.uniform.is_empty() || !self.generator.rng.chance(0.6) {
            return String::new();
        }
        let release = |this: &mut Cluster, number: usize| {
            let index = this.below(this.uniform.len());
            let service = this.uniform[index];
            let rollout = this.rollout(this.generator.hosts_database(service));
            let version = this.version();
            // Prefix the name of a release that has a migration with `m`, so that the pipeline generator can skip it
            // rather than deploy it repeatedly.
            let kind = if version.starts_with("migration") { "m" } else { "n" };
            let name = format!("s{service} {kind}{number}");
            this.released.push(name.clone());
            let when = if this.generator.rng.chance(0.3) {
                this.deployed.push(name);
                String::new()
            } else {
                format!("when: At(\"{}s\"), ", 5 + this.below(400))
            };
            format!(
                "(service: \"s{service}\", {when}version: (name: \"{kind}{number}\", {version}), \
                 slow: \"200ms\", rollout: {rollout}), "
            )
        };
        (0..1 + self.below(4)).map(|number| release(self, number)).collect()
    }

    fn version(&mut self) -> &'static str {
        if self.generator.database.is_some() && self.generator.rng.chance(0.2) {
            return self.pick(&[
                "migration: (of: \"rows\")",
                "migration: (of: \"rows\", takes: \"5s\", locks: false, expands: true)",
            ]);
        }
        self.generator.pick(&[
            "",
            "",
            "latency: 3.0",
            "error_rate: \"30%\"",
            "leak: (per_request: \"50kB\", per_hour: \"1MiB\")",
            "crash_after: Exponential(mean: \"20s\")",
            "startup: Constant(\"90s\")",
            "under_load: (above: 1, error_rate: \"50%\", latency: 2.0)",
            "bad_keys: \"10%\"",
        ])
    }

    /// Sometimes adds a pipeline that repeatedly deploys a release without a start time.
    fn pipelines(&mut self) -> String {
        let pushed = self.deployed.iter().find(|release| !release.contains(" m")).cloned();
        let Some(change) = pushed.filter(|_| self.generator.rng.chance(0.7)) else {
            return String::new();
        };
        let group = self.pick(&["", "concurrency: (group: \"g\", cancel_in_progress: true), ", "runners: 1, "]);
        let condition = self.pick(&["success()", "always()", "!cancelled() && needs.test.result != 'skipped'"]);
        let timeout = self.pick(&["20s", "10min"]);
        format!(
            ",\npipelines: {{ \"p\": (teams: {{ \"t\": (pushes: Random(mean: \"40s\"), changes: {{ {change:?}: 1 }}) }}, \
             {group}jobs: {{ \"test\": (takes: Exponential(mean: \"10s\"), flaky: \"20%\", catches: \"20%\"), \
             \"deploy\": (needs: [\"test\"], if: \"{condition}\", deploy: true, timeout: \"{timeout}\", \
             concurrency: (group: \"production\")) }}) }}"
        )
    }

    /// Generates a rollout strategy. For a database service, it never picks one that splits traffic by version.
    fn rollout(&mut self, hosts_database: bool) -> String {
        let checks = self.pick(&[
            "[ErrorRate(max: \"5%\")]",
            "[ErrorRate(above_stable: \"3%\"), Latency(times_stable: 2.0)]",
            "[MannWhitney(), Latency(percentile: \"90%\", max: \"1s\")]",
            "[Accuracy(min: \"70%\", below_stable: \"5%\")]",
        ]);
        let interval = self.pick(&["5s", "20s"]);
        let analysis =
            format!("(checks: {checks}, interval: \"{interval}\", count: 3, min_requests: 3, inconclusive_limit: 3)");
        let deadline = self.pick(&["20s", "2min", "10min"]);
        let late = self.pick(&["", "progress_deadline_abort: true, "]);
        let min_ready = self.pick(&["0s", "3s"]);
        let common = format!("min_ready: \"{min_ready}\", progress_deadline: \"{deadline}\"");
        match self.below(if hosts_database { 4 } else { 9 }) {
            0 => format!("Rolling({common})"),
            1 => format!("Rolling({common}, max_surge: 1, max_unavailable: 0, undo: true, analysis: {analysis})"),
            2 => format!("Rolling({common}, max_surge: 0, max_unavailable: 2, pod_replacement: TerminationComplete)"),
            3 if self.below(2) == 0 => "DeployScript(pull: \"5s\", backup: \"10s\", checks: 3)".to_owned(),
            3 => format!("Recreate({common})"),
            4 => format!(
                "BlueGreen({common}, {late}mirror: true, before: {analysis}, after: {analysis}, preview_replicas: 1)"
            ),
            5 => format!(
                "Canary({common}, {late}steps: [SetWeight(10), Pause(\"10s\"), Analysis{analysis}, \
                 SetCanaryScale(Replicas(2)), SetWeight(60), SetCanaryScale(MatchTraffic), Pause(\"20s\")], \
                 dynamic_stable_scale: {}, analysis: {analysis})",
                self.pick(&["true", "false"])
            ),
            6 => format!(
                "Canary({common}, {late}router: false, steps: [SetWeight(30), Analysis{analysis}, SetWeight(70)])"
            ),
            7 => format!(
                "AbTest(baseline: \"90%\", effect: \"60%\", checks: {checks}, interval: \"{interval}\", {})",
                self.pick(&[
                    "",
                    "within: \"50ms\", sticky: true",
                    "looks: None",
                    "share: 20, bandit: Some(Thompson())"
                ])
            ),
            _ => {
                let way = self.pick(&[
                    "step_weight: 30, max_weight: 60",
                    "step_weights: [5, 50], step_weight_promotion: 40, mirror: true",
                    "iterations: 3, matching: \"30%\"",
                    "iterations: 2, mirror: true",
                ]);
                format!(
                    "Progressive(interval: \"15s\", threshold: 2, checks: {checks}, progress_deadline: \"{deadline}\", {way})"
                )
            }
        }
    }
}

/// Lists overrides that can be applied to `policies` during a run. Each starts with the policy's index, as in
/// "[1].attempts=2".
fn changes(policies: &str) -> impl Iterator<Item = String> {
    const KINDS: [(&str, &str); 7] = [
        ("Hedge(", ""),
        ("Bulkhead(", "at_once=2"),
        ("CircuitBreaker(", "minimum_calls=3"),
        ("RateLimit(", ""),
        ("Timeout(", ""),
        ("Deadline(", ""),
        ("Retry(", "attempts=2"),
    ];
    let found = KINDS.iter().flat_map(|(kind, change)| policies.match_indices(kind).map(move |(at, _)| (at, change)));
    let mut found: Vec<_> = found.collect();
    found.sort_unstable();
    let indexed = found.into_iter().enumerate().filter(|(_, (_, change))| !change.is_empty());
    indexed.map(|(index, (_, change))| format!("[{index}].{change}"))
}
