//! Random scenarios: services and workloads, without a cluster.

use sim_core::{Draw, Rng, Seed};

/// Generates the text of a random scenario.
pub(crate) struct Generator {
    pub(crate) rng: Rng,
    pub(crate) services: usize,
    pub(crate) regions: usize,
    /// Whether requests take so long that a few per second keep a server busy.
    pub(crate) slow: bool,
    /// Whether some steps use components.
    pub(crate) components: bool,
    /// Whether the store has more than one member.
    pub(crate) store_is_replicated: bool,
    /// The database that the last service hosts, if any.
    pub(crate) database: Option<DatabaseSpec>,
}

/// A generated database.
pub(crate) struct DatabaseSpec {
    settings: String,
    /// The number of servers that the database needs.
    pub(crate) servers: usize,
    has_transactions: bool,
    pub(crate) has_shards: bool,
    pub(crate) has_backups: bool,
}

/// The last step of every endpoint, so that any endpoint can take part in a vote.
const PREDICT: &str = "Predict(accuracy: \"80%\")";

impl Generator {
    pub(crate) fn new(seed: u64) -> Generator {
        let mut rng = Seed::new(seed).stream("swarm");
        let services = 1 + rng.below(5);
        let regions = rng.below(4);
        let components = rng.chance(0.4);
        Generator { rng, services, regions, slow: false, components, store_is_replicated: false, database: None }
    }

    /// Sometimes adds a service that hosts a database.
    pub(crate) fn maybe_add_database(&mut self) {
        if self.rng.chance(0.4) {
            self.services += 1;
            self.database = Some(self.database());
        }
    }

    /// Chooses a database's sharding and replication.
    fn database(&mut self) -> DatabaseSpec {
        const SHARDINGS: [(&str, usize); 7] = [
            ("Whole", 1),
            ("Modulo(shards: 2)", 2),
            ("Modulo(shards: 3, empty: 1, hashed: false)", 3),
            ("Slots(shards: 3, empty: 1)", 3),
            ("Ranges(shards: 3, max_size: \"64kB\")", 3),
            (
                "Ranges(shards: 2, empty: 1, hashed: true, load_qps_threshold: \"20/s\", balance: BySize(range_size: \"20kB\"))",
                2,
            ),
            ("ByRegion", 0),
        ];
        const REPLICATIONS: [(&str, usize); 17] = [
            ("Leader", 1),
            ("Leader(reads: Any, apply: \"20ms\", failover: After(\"3s\"))", 1),
            ("Leader(commit: Off, reads: Within(\"100ms\"), failover: RedisCluster(node_timeout: \"1s\"))", 1),
            ("Leader(synchronous: Any(1), patience: \"500ms\", failover: After(\"0s\"))", 2),
            ("Leader(synchronous: First(1), commit: Applied, apply: \"5ms\", failover: Manual)", 2),
            ("Leader(synchronous: Majority, reads: Any, failover: Raft)", 2),
            ("Leader(synchronous: Majority, commit: Applied, failover: Raft(pre_vote: false))", 2),
            ("Leader(failover: RedisCluster(node_timeout: \"2s\", require_full_coverage: false))", 1),
            ("Leader(failover: Sentinel(down_after: \"1s\", quorum: 1, failover_timeout: \"2s\"), reads: Any)", 2),
            ("Leader(failover: Sentinel(down_after: \"300ms\", separate: true), persistence: Off, hand_over: true)", 1),
            ("Leader(failover: Sentinel(down_after: \"1s\", failover_timeout: \"2s\"), min_replicas_to_write: 1)", 3),
            (
                "Leader(synchronous: Any(1), failover: After(\"1s\"), fencing: After(\"5s\"), clients: StayUntilError)",
                2,
            ),
            ("Quorum", 2),
            ("Quorum(write: 1, read: 1, local: true, conflicts: Merge)", 1),
            ("Quorum(write: 1, read: 2, conflicts: Siblings)", 2),
            ("Quorum(write: 2, read: 1, conflicts: LastWriterWins(clock_error: \"50ms\"))", 2),
            // This entry must be last, because it is skipped if the scenario has no store.
            ("Leader(synchronous: Any(1), failover: Lease(\"store\"))", 2),
        ];
        let (replication, copies) = REPLICATIONS[self.rng.below(REPLICATIONS.len() - usize::from(!self.components))];
        // Redis Cluster needs three shards to keep a majority of leaders when one is lost.
        let shardings = if replication.contains("RedisCluster") { &SHARDINGS[2..5] } else { &SHARDINGS[..] };
        let (sharding, shards) = shardings[self.rng.below(shardings.len())];
        let shards = if shards == 0 { self.regions.max(1) } else { shards };
        let more = self.pick(&[
            "",
            "",
            "iops: 30",
            "volumes: false, copy_rate: \"50kB\"",
            "record_size: \"100kB\", iops: 200",
            "backup: (every: \"3min\", log_every: \"5s\")",
            "backup: (every: \"2min\", at: \"30s\", keep: \"5min\", broken: \"40%\", drill_every: \"3min\"), copy_rate: \"20kB\"",
        ]);
        // A backup needs data on disk.
        let more = if replication.contains("persistence: Off") && more.contains("backup") { "" } else { more };
        DatabaseSpec {
            settings: format!("sharding: {sharding}, replication: {replication}, records: 1000, {more}"),
            servers: shards * (copies + self.rng.below(3)),
            has_transactions: replication.starts_with("Leader"),
            has_shards: shards > 1,
            has_backups: more.contains("backup"),
        }
    }

    /// Whether this service hosts the database. All other services may call it.
    pub(crate) fn hosts_database(&self, index: usize) -> bool {
        self.database.is_some() && index + 1 == self.services
    }

    pub(crate) fn database_servers(&self) -> usize {
        self.database.as_ref().map_or(0, |data| data.servers)
    }

    /// The last service that does not host the database.
    fn last_stateless(&self) -> usize {
        self.services - 1 - usize::from(self.database.is_some())
    }

    pub(crate) fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.rng.below(choices.len())]
    }

    /// A scenario without a cluster.
    pub(crate) fn scenario(&mut self) -> String {
        self.maybe_add_database();
        let regions: String = (0..self.regions).map(|index| self.region(index)).collect();
        let services: String = (0..self.services).map(|index| self.service(index)).collect();
        let workloads: String = (0..1 + self.rng.below(3)).map(|index| self.workload(index)).collect();
        let components = self.components();
        let network = if self.regions > 0 && self.rng.chance(0.3) {
            "network: (jitter: \"20%\", loss: \"2%\", same_region: Exponential(mean: \"2ms\")),"
        } else {
            ""
        };
        let warm_up = self.pick(&["0s", "1s", "3s"]);
        format!(
            "Scenario(name: \"swarm\", duration: \"12s\", warm_up: \"{warm_up}\", sample_every: \"1s\", {network}\n\
             regions: {{{regions}}},\n{components}services: {{\n{services}}},\nworkloads: {{\n{workloads}}})\n"
        )
    }

    /// A cache's capacity, expiry and handling of misses.
    fn cache(&mut self) -> &'static str {
        self.pick(&[
            "entries: 3",
            "entries: 50, ttl: \"2s\"",
            "entries: 20, shared: true",
            "bytes: \"20kB\", entry: LogNormal(mean: \"1kB\", cv: 2), warm: 5, write_behind: \"300ms\"",
            "entries: 20, ttl: \"1s\", coalesce: Collapse, stale_while_revalidate: \"1s\", stale_if_error: \"3s\"",
            // A fetch may read the same key in a nested step, which would deadlock without a timeout.
            "entries: 20, ttl: \"1s\", shared: true, coalesce: Lock(timeout: \"700ms\"), negative_ttl: \"500ms\", write_behind: \"1s\"",
            "entries: 20, ttl: \"500ms\", purge_expired: true, expire_after_access: true, warm: 20",
            "entries: 20, ttl: \"1s\", stale_while_revalidate: \"1s\", background_update: false",
        ])
    }

    fn eviction(&mut self) -> &'static str {
        self.pick(&[
            "",
            ", eviction: Fifo",
            ", eviction: Lfu",
            ", eviction: Clock",
            ", eviction: Slru(segments: 2)",
            ", eviction: TwoQ",
            ", eviction: Arc",
            ", eviction: S3Fifo(small: \"30%\")",
            ", eviction: Sieve",
            ", eviction: WTinyLfu",
        ])
    }

    /// Generates one component of each kind. The last stateless service consumes the messages and is the target of the
    /// pools.
    pub(crate) fn components(&mut self) -> String {
        let data =
            self.database.as_ref().map(|data| format!("\"rows\": Database({}), ", data.settings)).unwrap_or_default();
        if !self.components {
            return format!("components: {{ {data} }},\n");
        }
        let cache = format!("{}{}", self.cache(), self.eviction());
        // A lock's holder may acquire it again in a nested step, which would deadlock without a timeout.
        let lock = self.pick(&["holders: 2, shared: false, timeout: \"30ms\"", "timeout: \"1s\""]);
        let queue = self.pick(&[
            "",
            ", prefetch: 3",
            ", redelivery_delay: \"100ms\"",
            ", max_deliveries: 2, redelivery_delay: \"0s\", queue_type: Quorum, single_active_consumer: true",
            ", visibility_timeout: \"50ms\", max_length: 5, overflow: RejectPublish",
            ", max_length: 3, message_ttl: \"500ms\", delivery_delay: \"10ms\", max_priority: 3, prefetch: 2",
        ]);
        let stream = self.pick(&[
            "partitions: 5",
            "partitions: 12, assignor: CooperativeSticky, max_poll_records: 3, max_poll_interval: \"100ms\", \
             session_timeout: \"2s\", heartbeat_interval: \"300ms\"",
            "partitions: 3, assignor: Sticky, commit: Records(2), retry_delay: \"50ms\", session_timeout: \"4s\"",
            "partitions: 2, assignor: RoundRobin, commit: Before, max_poll_interval: \"50ms\", heartbeat_interval: \"1s\", session_timeout: \"2s\"",
        ]);
        let store = self.pick(&[
            "timeout: \"1s\", lease: \"2s\", balancing: RoundRobin, snapshots: (size: \"10MB\")",
            "group: (members: 5, raft: (pre_vote: false)), at_follower: Refuse, timeout: \"500ms\"",
            "group: (members: 1, sync: Exponential(mean: \"5ms\")), lease: \"1s\"",
        ]);
        let pool = self.pick(&[
            "max: 2, timeout: \"300ms\"",
            "max: 4, min: 1, round_trips: 1, timeout: \"1s\"",
            "max: 3, min: 0, shared: true, connect: \"LAST/e0\"",
        ]);
        let bouncer = self.pick(&[
            "max: 2, clients: 5, mode: Transaction, reserve: (size: 1, after: \"500ms\")",
            "max: 4, min: 2, timeout: \"1s\", idle_timeout: \"1s\", lifetime: \"2s\"",
            "max: 1, mode: Statement, shared: false, round_robin: true, connect: \"LAST/e0\"",
        ]);
        let llm = self.pick(&[
            "step_time: Linear(fixed: \"5ms\", per_prompt_token: \"10us\", per_decoding_request: \"100us\")",
            "gpu: A40, num_gpu_blocks: 40, max_model_len: 600, prefix: 100",
        ]);
        let batcher = self.pick(&["", ", max_queue_delay: \"20ms\", preferred_batch_size: [2], instances: 2"]);
        let (gpus, llm_placement, batcher_placement) = match self.rng.below(3) {
            0 => ("", "", ""),
            1 => (
                "\"gpus\": Gpus(keep_alive: \"1s\", max_queue: 3), ",
                ", on: \"gpus\", load_time: \"2s\"",
                ", on: \"gpus\", memory: \"20%\", load_time: \"1s\"",
            ),
            _ => (
                "\"gpus\": Gpus(), ",
                ", on: \"gpus\", load_time: \"500ms\", keep_alive: \"2s\"",
                ", on: \"gpus\", memory: \"10%\", load_time: \"3s\"",
            ),
        };
        self.store_is_replicated = !store.contains("members: 1,");
        let last = self.last_stateless();
        let components = format!(
            "components: {{ {data}\"cache\": Cache({cache}), \"lock\": Lock({lock}), \"queue\": Queue(to: \"LAST/e0\"{queue}), \
             \"stream\": Stream(to: \"LAST/e0\", {stream}), \
             \"store\": Store({store}, check: true), \"pool\": Pool(to: \"LAST\", {pool}), \"bouncer\": PgBouncer(to: \"LAST\", {bouncer}), \
             {gpus}\"llm\": Llm({llm}{llm_placement}), \"batcher\": Batcher(time: [(1, \"2ms\"), (4, \"5ms\")]{batcher}{batcher_placement}) }},\n"
        );
        components.replace("LAST", &format!("s{last}"))
    }

    pub(crate) fn region(&mut self, index: usize) -> String {
        let city = ["mumbai", "london", "sao-paulo"][index];
        format!("\"r{index}\": (city: \"{city}\", zones: {}), ", 1 + self.rng.below(3))
    }

    fn service(&mut self, index: usize) -> String {
        let replicas = match self.rng.below(3) {
            _ if self.hosts_database(index) => format!("replicas: {}", self.database_servers()),
            0 => format!("replicas: {}", 1 + self.rng.below(12)),
            1 => format!("groups: [(replicas: {}, speed: 0.3), (replicas: 2, weight: 3)]", 1 + self.rng.below(3)),
            _ => "groups: [(replicas: 1, down: true), (replicas: 3, error_rate: \"20%\"), (replicas: 1, weight: 0)]"
                .into(),
        };
        let workers = self.pick(&["1", "4", "None"]);
        let queue = self.pick(&["0", "3", "1000"]);
        let disciplines = ["Fifo", "Lifo", "Priority", "Sharing(cores: 2)", "Random", r#"Script(code: "smallest()")"#];
        let discipline = self.pick(if workers == "None" { &disciplines[..4] } else { &disciplines });
        let health = self.pick(&["None", "(max_fails: 2, fail_timeout: \"2s\", counts: Any)"]);
        let proxy = self.pick(&[
            "",
            "",
            "",
            "proxy: (maxconn: 2, queue_timeout: \"300ms\", check: (inter: \"400ms\", fall: 2)), ",
        ]);
        let balancer = self.balancer(index);
        let contention = self.pick(&["0s", "1ms"]);
        let connections = self.connections(index);
        let depths = &[2, 2][self.rng.below(2)..];
        let endpoints = self.endpoints(index, depths);
        format!(
            "\"s{index}\": ({replicas}, workers: {workers}, queue: {queue}, discipline: {discipline}, health: {health}, \
             contention: \"{contention}\", balancer: {balancer}, {proxy}{connections}memory: (base: \"1MiB\", per_request: \"1kB\", limit: \"2MiB\"), \
             endpoints: {{{endpoints}}}),\n"
        )
    }

    /// An optional connection limit, for the service that the pools connect to.
    pub(crate) fn connections(&mut self, index: usize) -> &'static str {
        if self.components && index == self.last_stateless() { self.pick(&["", "connections: 12, "]) } else { "" }
    }

    /// Generates a service's endpoints. The database service reads in `e0` and writes in `e1`.
    pub(crate) fn endpoints(&mut self, index: usize, depths: &[u32]) -> String {
        if self.hosts_database(index) {
            let read = self.distribution();
            let write = self.distribution();
            return format!(
                "\"e0\": [Work({read}), Use(of: \"rows\"), {PREDICT}], \"e1\": [Use(of: \"rows\", to: \"write\"), Work({write}), {PREDICT}]"
            );
        }
        let endpoints = depths.iter().enumerate();
        endpoints.map(|(number, depth)| format!("\"e{number}\": [{}{PREDICT}], ", self.steps(index, *depth))).collect()
    }

    pub(crate) fn balancer(&mut self, index: usize) -> &'static str {
        const ALL: [&str; 18] = [
            "Random",
            "RoundRobin",
            "SmoothWeightedRoundRobin",
            "DeadlineRoundRobin",
            "FastWeightedRoundRobin",
            "LeastConnections",
            "LeastConnections(ties: HaProxy)",
            "JoinIdleQueue",
            "PowerOfChoices(choices: 3, sampling: Repetition)",
            "PeakEwma",
            "Adaptive(memory: 2)",
            "ConsistentHash(load_bound: \"150%\")",
            "ConsistentHash(table: Maglev(size: 101))",
            "CacheAware(balance_abs_threshold: 3)",
            "Geographic(inner: LeastConnections)",
            "GeoDns(ttl: \"5s\", request_interval: \"1s\")",
            "Anycast(convergence: \"3s\")",
            "Tiers([(split: Copies(2)), (split: Zone, balancer: Random), (balancer: PeakEwma)])",
        ];
        // Exclude `Tiers`, the last entry, for the database service, because it cannot route to the server that has the
        // data.
        self.pick(&ALL[..ALL.len() - usize::from(self.hosts_database(index))])
    }

    /// Steps of an endpoint of service `index`, which may call later services only.
    pub(crate) fn steps(&mut self, index: usize, depth: u32) -> String {
        (0..1 + self.rng.below(3)).map(|_| self.step(index, depth) + ", ").collect()
    }

    fn step(&mut self, index: usize, depth: u32) -> String {
        let kinds = if depth == 0 { 3 } else { 11 };
        if depth > 0 && self.database.as_ref().is_some_and(|data| data.has_transactions) && self.rng.chance(0.1) {
            let first = self.database_call();
            let second = self.database_call();
            return format!(
                "Use(of: \"rows\", to: \"transaction\", steps: [Call{first}, {}Call{second}])",
                self.steps(index, depth - 1)
            );
        }
        if self.components && depth > 0 && self.rng.chance(0.3) {
            let inside = self.steps(index, depth - 1);
            return match self.rng.below(9) {
                0 => {
                    format!("Use(of: \"cache\", to: \"{}\", steps: [{inside}])", self.pick(&["read", "read", "write"]))
                }
                1 => format!("Use(of: \"lock\", steps: [{inside}])"),
                2 => "Use(of: \"cache\", to: \"invalidate\")".to_owned(),
                // Use the store's lock only in the last service. Anywhere else, a downstream call could lock the same
                // key again and deadlock.
                3 if index == self.last_stateless() => format!("Use(of: \"store\", to: \"lock\", steps: [{inside}])"),
                3 | 4 => format!("Use(of: \"store\", to: \"{}\")", self.pick(&["get", "put", "peek"])),
                _ if index == self.last_stateless() => format!("Work({})", self.distribution()),
                5 => format!("Use(of: \"{}\")", self.pick(&["queue", "stream", "llm", "batcher"])),
                6 | 7 => {
                    format!("Use(of: \"{}\", steps: [{}, {inside}])", self.pick(&["pool", "bouncer"]), self.query())
                }
                _ => {
                    let queries = [self.query(), self.query()];
                    let [first, second] =
                        queries.map(|query| format!("Use(of: \"bouncer\", to: \"statement\", steps: [{query}])"));
                    format!("Use(of: \"bouncer\", to: \"session\", steps: [{first}, {inside}{second}])")
                }
            };
        }
        match self.rng.below(kinds) {
            0 => format!("Work({})", self.distribution()),
            1 => format!("Sleep({})", self.distribution()),
            2 => {
                self.pick(&["Predict(accuracy: \"80%\")", "Predict(accuracy: \"60%\", correlation: \"0%\")"]).to_owned()
            }
            3..=5 => {
                let first = self.steps(index, depth - 1);
                let second = self.steps(index, depth - 1);
                match self.rng.below(3) {
                    0 => format!(
                        "Branch([(weight: 1, steps: [{first}]), (weight: 3, steps: [{second}]), (weight: 0.5)])"
                    ),
                    1 => format!(
                        "ByDifficulty(mistakes: \"20%\", ways: [(weight: 1, steps: [{first}]), (weight: 3, steps: [{second}])])"
                    ),
                    _ => format!("ByLength([(under: 50, steps: [{first}]), (under: 200, steps: [{second}]), ()])"),
                }
            }
            _ if index + 1 == self.services => format!("Work({})", self.distribution()),
            6 => format!("Call{}", self.call(index)),
            7 => format!("{}([{}, {}])", self.pick(&["All", "Any"]), self.call(index), self.call(index)),
            kind => {
                let wanted = match kind {
                    8 => "Vote(",
                    9 => "Vote(enough: 2, weights: [2, 1.5, 1], ",
                    10 if self.rng.chance(0.5) => "Cascade(caught: \"80%\", false_alarms: \"10%\", ",
                    _ => "Quorum(need: 2, ",
                };
                format!("{wanted}of: [{}, {}, {}])", self.call(index), self.call(index), self.call(index))
            }
        }
    }

    /// A call to the service that the pools connect to.
    fn query(&mut self) -> String {
        format!("Call(to: \"s{}/e0\", policies: [{}])", self.last_stateless(), self.policies())
    }

    fn call(&mut self, from: usize) -> String {
        let to = from + 1 + self.rng.below(self.services - from - 1);
        if self.hosts_database(to) {
            return self.database_call();
        }
        format!("(to: \"s{to}/e0\", times: {}, policies: [{}])", 1 + self.rng.below(2), self.policies())
    }

    /// Generates a call that reads from or writes to the database. It uses the request's key or another key, or goes to
    /// every shard.
    fn database_call(&mut self) -> String {
        let endpoint = self.pick(&["e0", "e1", "e1"]);
        let key = self.pick(&[
            "",
            "key: Another(Uniform(keys: 20)), ",
            "key: Another(Zipf(keys: 5000, exponent: 0.9)), ",
            "key: EachShard, ",
        ]);
        format!("(to: \"s{}/{endpoint}\", {key}policies: [{}])", self.services - 1, self.policies())
    }

    fn distribution(&mut self) -> &'static str {
        if self.slow {
            return self.pick(&[
                "\"100ms\"",
                "Exponential(mean: \"200ms\")",
                "LogNormal(mean: \"300ms\", cv: 1)",
                "Mixture([(0.9, \"50ms\"), (0.1, Uniform(low: \"1s\", high: \"3s\"))])",
            ]);
        }
        self.pick(&[
            "\"3ms\"",
            "\"0s\"",
            "Exponential(mean: \"4ms\")",
            "LogNormal(mean: \"5ms\", cv: 2)",
            "Gamma(mean: \"4ms\", cv: 0.5)",
            "Weibull(mean: \"3ms\", shape: 0.7)",
            "Pareto(low: \"1ms\", alpha: 1.5, high: \"1s\")",
            "Mixture([(0.9, \"1ms\"), (0.1, Uniform(low: \"0s\", high: \"80ms\"))])",
        ])
    }

    pub(crate) fn policies(&mut self) -> String {
        const ALL: [&str; 13] = [
            "Hedge(after: \"10ms\", attempts: 3)",
            "Hedge(share: \"50%\", elsewhere: false)",
            "Bulkhead(at_once: 1, queue: 2, wait: \"30ms\")",
            "Bulkhead(at_once: 3, queue: 100)",
            "CircuitBreaker(window: Calls(20), minimum_calls: 5, wait: \"2s\", trials: 3)",
            "CircuitBreaker(window: Seconds(3), minimum_calls: 10, slow: \"20ms\", wait: \"1s\")",
            "RateLimit(by: LeakyBucket(rate: \"30/s\", burst: 5))",
            "RateLimit(by: TokenBucket(rate: \"20/s\"), shared: true)",
            "Timeout(\"30ms\")",
            "Deadline(\"50ms\")",
            "Retry(attempts: 3, first: \"5ms\")",
            "Retry(attempts: 2, first: \"0s\", elsewhere: true)",
            "Retry(jitter: Decorrelated, memory: PerClient, first: \"1ms\", max: \"20ms\")",
        ];
        (0..self.rng.below(4)).map(|_| format!("{}, ", self.pick(&ALL))).collect()
    }

    /// A workload's key distribution. Always set if there are components, because a cache has no hits without keys.
    pub(crate) fn keys(&mut self) -> &'static str {
        let keys = ["keys: Zipf(keys: 100, exponent: 1.1), ", "keys: Uniform(keys: 10), ", ""];
        self.pick(&keys[..if self.components { 2 } else { 3 }])
    }

    fn workload(&mut self, index: usize) -> String {
        let arrivals = self.pick(&[
            "rate: \"40/s\"",
            "rate: Ramp([(\"0s\", \"5/s\"), (\"6s\", \"120/s\")]), arrivals: Bursty(phases: [(factor: \"300%\", mean: \"1s\"), (factor: \"20%\", mean: \"1s\")])",
            "rate: Steps([(\"0s\", \"20/s\"), (\"4s\", \"300/s\"), (\"5s\", \"0/s\")]), arrivals: Deterministic",
            "users: (count: 20, think: Exponential(mean: \"200ms\"))",
            "users: (count: 3, think: \"0s\")",
        ]);
        let keys = self.keys();
        let from =
            if self.regions > 0 { format!("from: \"r{}\", ", self.rng.below(self.regions)) } else { String::new() };
        let priority = self.rng.below(3);
        let policies = self.policies();
        let tokens = self.pick(&["", "prompt: (mean: 200, cv: 1), output: (mean: 30), ", "output: (mean: 9, cv: 1), "]);
        let journey = r#"visit: (think: "50ms", patience: Exponential(mean: "300ms"), steps: {
            "a": (to: "s0/e0", on_error: Repeat(attempts: 3), on_hold: true),
            "b": (to: "s0/e0", on_error: GoTo("a"), next: { "a": "20%", "done": "50%" }, priority: 2) })"#;
        let requests = self.pick(&[r#"to: "s0/e0""#, r#"to: "s0/e0""#, journey]);
        format!(
            "\"w{index}\": ({requests}, {arrivals}, {from}{keys}{tokens}priority: {priority}, policies: [{policies}]),\n"
        )
    }
}
