//! Kubernetes API servers: queueing delay and rejected requests under load.
//!
//! All cluster operations go through the API servers: kubelet heartbeats, controller writes and list requests. Each
//! server has a fixed number of seats (its concurrency limit), and a request holds one while it executes. A list takes
//! longer the more objects it returns, and holds up to ten seats. A request without a seat is queued, and rejected if
//! it waits too long. Each priority level has its own queue and seats and lends some of its idle seats, so an
//! overloaded level does not affect the others.
//!
//! Bulk traffic uses a fluid model instead of one event per request: a queue grows with arrivals and shrinks with
//! completed work. Only requests whose individual outcome matters are simulated one by one.
//!
//! Source: Kubernetes API Priority and Fairness (the suggested configuration; `list_work_estimator.go`; a request waits
//! for at most a quarter of `--request-timeout`).
//!
//! Not modelled: fairness between the clients of a level, differences between servers, and memory. In a real cluster,
//! large lists can exhaust memory long before all seats are taken, which removes the isolation between levels
//! (KEP-3157). `priorities: false` approximates that case.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Draw, SettingsError, SimDuration, Time};

use crate::support::validation::refuse;

/// A list request occupies one seat (a unit of the API server's concurrency limit) per `OBJECTS_PER_SEAT` objects, up
/// to `SEATS_MAX` seats.
const SEATS_MAX: f64 = 10.0;
const OBJECTS_PER_SEAT: f64 = 100.0;

/// The Kubernetes API servers: their capacity, and the load on them from the rest of the cluster.
///
/// Limitations: bulk API traffic is modelled as a continuous flow, and only requests whose own outcome matters are
/// simulated one by one. The model omits fairness between the clients of a priority level, differences between API
/// servers, reads such as those of autoscalers, and the burst of list requests after an API server recovers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ApiSettings {
    /// The number of API servers that share the requests. Default: 3.
    pub servers: u32,
    /// The concurrency limit (seats) of each API server: the sum of `--max-requests-inflight` and
    /// `--max-mutating-requests-inflight`. Default: 600.
    pub at_once: u32,
    /// The base service time of an API request. Default: 10ms.
    pub request: SimDuration,
    /// The additional service time per object listed, and per node notified of a change. Default: 50us.
    pub object: SimDuration,
    /// The maximum time that a request is queued before it is rejected. In Kubernetes, this is a quarter of
    /// `--request-timeout`. Default: 15s.
    pub patience: SimDuration,
    /// Whether API Priority and Fairness gives nodes, controllers and other clients separate queues and seats. API
    /// server memory is not modelled. In a real cluster, large lists can exhaust it before the concurrency limit, which
    /// removes this isolation (KEP-3157). Set false to approximate that case. Default: true. Upstream: Kubernetes
    /// `--enable-priority-and-fairness`.
    pub priorities: bool,
    /// The number of nodes in the cluster in addition to those of the scenario. Default: 0.
    pub other_nodes: u32,
    /// The number of pods on those additional nodes. Default: 0.
    pub other_pods: u32,
    /// Makes cluster DNS depend on the API servers, and configures the DNS cache on each node. If omitted, name
    /// resolution never fails, because CoreDNS keeps all records in memory while its pods run.
    pub dns: Option<DnsCache>,
}

/// How long DNS names still resolve during an API server outage. Cluster DNS keeps responding at first. After that,
/// names resolve from each node's cache, which models the CoreDNS `cache` plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DnsCache {
    /// The time that cluster DNS keeps responding without the API, for example until its pods restart. Default: 0s,
    /// which means that every lookup needs the API.
    pub without_api: SimDuration,
    /// The time that a node caches a record before it queries cluster DNS again. Default: 30s.
    pub ttl: SimDuration,
    /// The time that an expired record is still used while cluster DNS does not respond. Default: 0s.
    /// Upstream: CoreDNS `serve_stale`.
    pub serve_stale: SimDuration,
}

impl Default for DnsCache {
    fn default() -> DnsCache {
        DnsCache { without_api: SimDuration::ZERO, ttl: SimDuration::from_secs(30), serve_stale: SimDuration::ZERO }
    }
}

impl DnsCache {
    /// Returns the changes to these settings that `gameday advise` evaluates.
    pub fn candidate_changes(&self) -> Vec<CandidateChange> {
        vec![CandidateChange::new("", "None", "keep all records in memory")]
    }

    /// Returns how long cluster DNS keeps resolving all names after the API servers stop responding.
    pub fn lasts(self) -> SimDuration {
        self.without_api + self.serve_stale
    }

    /// Returns the fraction of names that no longer resolve once the API has been unresponsive for `after`.
    pub fn forgotten(self, after: SimDuration) -> f64 {
        after.saturating_sub(self.lasts()).as_secs_f64() / self.ttl.as_secs_f64()
    }
}

impl Default for ApiSettings {
    fn default() -> ApiSettings {
        ApiSettings {
            servers: 3,
            at_once: 600,
            request: SimDuration::from_millis(10),
            object: SimDuration::from_micros(50),
            patience: SimDuration::from_secs(15),
            priorities: true,
            other_nodes: 0,
            other_pods: 0,
            dns: None,
        }
    }
}

impl ApiSettings {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.servers == 0, "servers", "must be at least 1");
        refuse!(self.at_once == 0, "at_once", "must be at least 1");
        refuse!(self.request == SimDuration::ZERO, "request", "must be greater than 0s");
        refuse!(self.patience == SimDuration::ZERO, "patience", "must be greater than 0s");
        refuse!(self.dns.is_some_and(|dns| dns.ttl == SimDuration::ZERO), "dns.ttl", "must be greater than 0s");
        Ok(())
    }

    /// Returns the changes to these settings that `gameday advise` evaluates.
    pub fn candidate_changes(&self) -> Vec<CandidateChange> {
        let more = self.servers.saturating_mul(3);
        let mut changes = vec![CandidateChange::new("servers", more, format!("run {more} API servers"))];
        if !self.priorities {
            changes.push(CandidateChange::new("priorities", true, "enable API Priority and Fairness"));
        }
        changes
    }

    /// The combined concurrency limit (seats) of all API servers.
    fn seats(&self) -> f64 {
        f64::from(self.servers) * f64::from(self.at_once)
    }

    /// Returns the cost of a request that lists `objects` objects, in seat-seconds.
    pub fn list(&self, objects: f64) -> f64 {
        self.write_cost(objects) * (objects / OBJECTS_PER_SEAT).clamp(1.0, SEATS_MAX)
    }

    /// Returns the cost of a write, in seat-seconds. `nodes` is the number of nodes that must be notified of it.
    pub fn write_cost(&self, nodes: f64) -> f64 {
        self.request.as_secs_f64() + self.object.as_secs_f64() * nodes
    }
}

/// An API Priority and Fairness priority level: a class of clients that share a queue and seats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Level {
    /// Kubelets, and other clients that use node credentials.
    Nodes,
    /// Controllers, cluster DNS and other components in `kube-system`.
    System,
    /// All other clients.
    #[default]
    Workloads,
}

/// The nominal concurrency shares of each `Level`. `Nodes` combines Kubernetes' `system` and `node-high` priority
/// levels, `System` combines `leader-election` and `workload-high`, and `Workloads` combines all others.
const SHARES: [f64; LEVELS] = [70.0, 50.0, 125.0];
/// The fraction of its concurrency limit that each priority level can lend to others while it is not using it
/// (`lendablePercent`, weighted by the concurrency shares). Borrowing is not limited.
const LENDABLE: [f64; LEVELS] = [0.28, 0.4, 0.8];
const LEVELS: usize = 3;

/// A steady load on the API servers.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Load {
    /// The number of requests per second.
    pub requests: f64,
    /// The mean number of seats (units of the concurrency limit) that these requests occupy.
    pub seats: f64,
}

/// The queue of one priority level.
#[derive(Clone, Copy, Debug, Default)]
struct LevelQueue {
    load: Load,
    /// The work of the queued requests, in seat-seconds (units of concurrency multiplied by execution time).
    backlog: f64,
    /// The fraction of new requests that start executing before they time out in the queue, or `None` if all do.
    admitted: Option<f64>,
}

/// The result of a request, with the time until the client receives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The request completed.
    Done(SimDuration),
    /// The request was rejected because it was queued for too long.
    Refused(SimDuration),
}

/// The metrics of the API servers since they were last read.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Reading {
    /// The mean utilisation of the API servers' concurrency limit, from 0 to 1.
    pub load: f64,
    /// The longest queueing delay.
    pub wait: SimDuration,
    /// The number of rejected requests.
    pub refused: f64,
}

/// The state of all API servers, modelled as one pool of seats.
#[derive(Clone, Debug)]
pub struct ApiServers {
    settings: ApiSettings,
    queues: [LevelQueue; LEVELS],
    /// The time up to which the servers have been simulated.
    now: Time,
    read: Time,
    /// The seat-seconds used since the metrics were last read. `reading` holds the other metrics.
    taken: f64,
    reading: Reading,
}

impl ApiServers {
    /// Creates idle API servers.
    pub fn new(settings: ApiSettings) -> ApiServers {
        let (queues, reading) = Default::default();
        ApiServers { settings, queues, now: Time::ZERO, read: Time::ZERO, taken: 0.0, reading }
    }

    /// Returns the servers' settings.
    pub fn settings(&self) -> &ApiSettings {
        &self.settings
    }

    /// Returns the index of a level's queue. Without priorities, all levels share one queue.
    fn queue(&self, level: Level) -> usize {
        if self.settings.priorities { level as usize } else { 0 }
    }

    /// Removes all steady load from `now` on. Use [`ApiServers::add`] to set the new load.
    pub fn clear(&mut self, now: Time) {
        self.work_until(now);
        self.queues.iter_mut().for_each(|queue| queue.load = Load::default());
    }

    /// Adds steady load to a level.
    pub fn add(&mut self, level: Level, load: Load) {
        let queue = self.queue(level);
        let sum = &mut self.queues[queue].load;
        (sum.requests, sum.seats) = (sum.requests + load.requests, sum.seats + load.seats);
    }

    /// Returns the highest concurrency (seats) available to a priority level, including what it could borrow from other
    /// levels.
    fn capacity(&self, queue: usize) -> f64 {
        if !self.settings.priorities {
            return self.settings.seats();
        }
        let mut demands = self.queues.map(|queue| if queue.backlog > 0.0 { f64::INFINITY } else { queue.load.seats });
        demands[queue] = f64::INFINITY;
        divide(self.settings.seats(), demands)[queue]
    }

    /// Returns the queueing delay of a new request.
    pub fn wait(&self, level: Level) -> SimDuration {
        let queue = self.queue(level);
        match self.queues[queue].admitted {
            Some(_) => self.settings.patience,
            None => SimDuration::from_secs_f64(self.queues[queue].backlog / self.capacity(queue)),
        }
    }

    /// Advances the queues to `now`, treating arriving and completed work as continuous flows.
    pub fn work_until(&mut self, now: Time) {
        let seconds = now.since(self.now).as_secs_f64();
        if seconds == 0.0 {
            return;
        }
        self.now = now;
        let capacities: [f64; LEVELS] = std::array::from_fn(|queue| self.capacity(queue));
        for (queue, capacity) in self.queues.iter_mut().zip(capacities) {
            let new = queue.load.seats * seconds;
            let before = queue.backlog;
            let most = capacity * self.settings.patience.as_secs_f64();
            let left = (before + new - capacity * seconds).max(0.0);
            let rejected_work = (left - most).max(0.0);
            queue.backlog = left.min(most);
            queue.admitted = (rejected_work > 0.0).then(|| (1.0 - rejected_work / new).max(0.0));
            self.taken += before + new - left;
            self.reading.refused +=
                queue.admitted.map_or(0.0, |admitted| (1.0 - admitted) * queue.load.requests * seconds);
        }
        let wait = [Level::Nodes, Level::System, Level::Workloads].map(|level| self.wait(level)).into_iter().max();
        self.reading.wait = self.reading.wait.max(wait.unwrap_or_default());
    }

    /// Submits one request, and returns whether and when it completes. `cost` is its concurrency units (seats)
    /// multiplied by its execution time in seconds.
    pub fn ask(&mut self, now: Time, level: Level, cost: f64, rng: &mut impl Draw) -> Answer {
        self.work_until(now);
        let wait = self.wait(level);
        let queue = self.queue(level);
        let timeout = self.settings.patience;
        self.reading.wait = self.reading.wait.max(wait.min(timeout));
        let is_admitted = match self.queues[queue].admitted {
            Some(share) => rng.chance(share),
            None => wait <= timeout,
        };
        if !is_admitted {
            self.reading.refused += 1.0;
            return Answer::Refused(timeout);
        }
        if self.queues[queue].admitted.is_none() {
            self.queues[queue].backlog += cost;
        }
        Answer::Done(wait + self.settings.request)
    }

    /// Returns the metrics since the previous call, and resets them.
    pub fn read(&mut self, now: Time) -> Reading {
        self.work_until(now);
        let seconds = now.since(self.read).as_secs_f64();
        self.read = now;
        let taken = std::mem::take(&mut self.taken);
        let load = if seconds > 0.0 { taken / (self.settings.seats() * seconds) } else { 0.0 };
        Reading { load, ..std::mem::take(&mut self.reading) }
    }
}

/// Divides the concurrency limit (`seats`) among the priority levels. Each level gets its demand up to its nominal
/// share, and unused lendable seats go to the levels that need more.
fn divide(seats: f64, demands: [f64; LEVELS]) -> [f64; LEVELS] {
    let all: f64 = SHARES.iter().sum();
    let kept = |level: usize| seats * SHARES[level] / all * (1.0 - LENDABLE[level]);
    let mut given = [0.0; LEVELS];
    let mut left = seats;
    let mut open = [true; LEVELS];
    loop {
        let shares: f64 = (0..LEVELS).filter(|&level| open[level]).map(|level| SHARES[level]).sum();
        let part = |level: usize| left * SHARES[level] / shares;
        let Some(satisfied) = (0..LEVELS).find(|&level| open[level] && demands[level] <= part(level)) else {
            (0..LEVELS).filter(|&level| open[level]).for_each(|level| given[level] = part(level));
            return given;
        };
        (given[satisfied], open[satisfied]) = (demands[satisfied], false);
        left -= demands[satisfied].max(kept(satisfied));
    }
}

#[cfg(test)]
mod tests {
    use sim_core::RequestRng;

    use super::*;

    const SECOND: SimDuration = SimDuration::from_secs(1);

    /// Creates one API server with a concurrency limit of 245, so that each priority level's limit equals its entry in
    /// `SHARES`.
    fn servers(priorities: bool) -> ApiServers {
        let request = SimDuration::from_millis(100);
        ApiServers::new(ApiSettings { servers: 1, at_once: 245, request, priorities, ..ApiSettings::default() })
    }

    fn flood(servers: &mut ApiServers, level: Level, seats: f64) {
        servers.add(level, Load { requests: seats, seats });
    }

    #[test]
    fn priority_levels_lend_only_unused_concurrency() {
        let endless = f64::INFINITY;
        assert_eq!(divide(245.0, [60.0, 40.0, endless]), [60.0, 40.0, 145.0]);
        assert_eq!(divide(245.0, [endless; 3]), [70.0, 50.0, 125.0]);
        // Even when idle, the `Nodes` level keeps 72% of its concurrency limit, and the `System` level keeps 60%. Each
        // lends only the rest.
        let [nodes, _, others] = divide(245.0, [0.0, 0.0, endless]);
        assert_eq!((nodes, others.round()), (0.0, 245.0 - 50.0 - 30.0));
    }

    #[test]
    fn overloaded_priority_level_does_not_delay_other_levels() {
        let mut servers = servers(true);
        flood(&mut servers, Level::Nodes, 70.0);
        flood(&mut servers, Level::System, 50.0);
        flood(&mut servers, Level::Workloads, 250.0);
        // The `Workloads` level gets twice the load that it can serve, so its queueing delay grows by 1 s per second up
        // to the 15 s limit.
        let mut wait = |seconds| {
            servers.work_until(Time::ZERO + SECOND * seconds);
            [servers.wait(Level::Nodes), servers.wait(Level::Workloads)]
        };
        assert_eq!(wait(4), [SimDuration::ZERO, SECOND * 4]);
        assert_eq!(wait(60), [SimDuration::ZERO, SECOND * 15]);
        let reading = servers.read(Time::ZERO + SECOND * 60);
        assert!((reading.load - 1.0).abs() < 1e-9 && reading.refused > 5_000.0, "{reading:?}");
    }

    #[test]
    fn without_priorities_overload_rejects_requests_of_every_level() {
        let mut servers = servers(false);
        flood(&mut servers, Level::Workloads, 490.0);
        (1..=40).for_each(|second| servers.work_until(Time::ZERO + SECOND * second));
        let mut rng = RequestRng::new(1);
        let at = Time::ZERO + SECOND * 40;
        let answers: Vec<Answer> = (0..1_000).map(|_| servers.ask(at, Level::System, 0.1, &mut rng)).collect();
        let done = answers.iter().filter(|answer| matches!(answer, Answer::Done(_))).count();
        assert!((450..550).contains(&done), "{done} of 1,000 requests succeeded");
        assert!(answers.contains(&Answer::Refused(SECOND * 15)));
        // After the overload ends, the queue drains.
        servers.clear(at);
        servers.work_until(at + SECOND * 15);
        assert_eq!(servers.wait(Level::System), SimDuration::ZERO);
    }

    #[test]
    fn simultaneous_requests_queue_behind_each_other() {
        let mut servers = servers(false);
        let mut ask = || servers.ask(Time::ZERO, Level::System, 24.5, &mut RequestRng::new(1));
        let waits: Vec<Answer> = (0..3).map(|_| ask()).collect();
        let after = |millis| Answer::Done(SimDuration::from_millis(millis));
        assert_eq!(waits, [after(100), after(200), after(300)]);
        assert_eq!((0..200).map(|_| ask()).last(), Some(Answer::Refused(SECOND * 15)));
    }
}
