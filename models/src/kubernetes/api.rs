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
//! Not modelled: fairness between the clients of a level, differences between servers, and memory. Large lists can
//! exhaust memory long before the seats, which removes the isolation between levels (KEP-3157). `priorities: false`
//! approximates that case.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Draw, SettingsError, SimDuration, Time, forward_check};

use crate::support::refuse::refuse;

/// Seats that a list holds at most, and objects for which it holds one.
const SEATS_MAX: f64 = 10.0;
const OBJECTS_PER_SEAT: f64 = 100.0;

/// The Kubernetes API servers: their capacity, and the load on them from the rest of the cluster.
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
    /// Whether API Priority and Fairness gives nodes, controllers and other clients separate queues and seats.
    /// Default: true. Upstream: Kubernetes `--enable-priority-and-fairness`.
    pub priorities: bool,
    /// The number of nodes in the cluster in addition to those of the scenario. Default: 0.
    pub other_nodes: u32,
    /// The number of pods on those additional nodes. Default: 0.
    pub other_pods: u32,
    /// Makes cluster DNS depend on the API servers, and configures the DNS cache on each node. If omitted, name
    /// resolution never fails, because CoreDNS keeps all records in memory while its pods run.
    pub dns: Option<DnsCache>,
}

/// How long DNS names still resolve during an API outage: first from cluster DNS, then from each node's cache, which
/// models the CoreDNS `cache` plugin.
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
    /// A change worth trying.
    pub fn levers(&self) -> Vec<CandidateChange> {
        vec![CandidateChange::new("", "None", "keep all records in memory")]
    }

    /// How long all names are known after the API has fallen silent.
    pub fn lasts(self) -> SimDuration {
        self.without_api + self.serve_stale
    }

    /// The share of names that are known no longer, so long after the API has fallen silent.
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
    /// Whether the parameters make sense; the error says which does not, and why.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.servers == 0, "servers", "must be at least 1");
        refuse!(self.at_once == 0, "at_once", "must be at least 1");
        refuse!(self.request == SimDuration::ZERO, "request", "must be greater than 0s");
        refuse!(self.patience == SimDuration::ZERO, "patience", "must be greater than 0s");
        refuse!(self.dns.is_some_and(|dns| dns.ttl == SimDuration::ZERO), "dns.ttl", "must be greater than 0s");
        Ok(())
    }

    forward_check!(pub fn check(&self));

    /// Changes worth trying.
    pub fn levers(&self) -> Vec<CandidateChange> {
        let more = self.servers.saturating_mul(3);
        let mut levers = vec![CandidateChange::new("servers", more, format!("run {more} API servers"))];
        if !self.priorities {
            levers.push(CandidateChange::new("priorities", true, "enable API Priority and Fairness"));
        }
        levers
    }

    /// The seats of all servers.
    fn seats(&self) -> f64 {
        f64::from(self.servers) * f64::from(self.at_once)
    }

    /// What a request costs that lists so many objects, in seconds of a seat.
    pub fn list(&self, objects: f64) -> f64 {
        self.tell(objects) * (objects / OBJECTS_PER_SEAT).clamp(1.0, SEATS_MAX)
    }

    /// What a change costs of which so many nodes are told.
    pub fn tell(&self, nodes: f64) -> f64 {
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

/// What part of the seats is a level's own: `system` and `node-high`; `leader-election` and `workload-high`; the rest.
const SHARES: [f64; LEVELS] = [70.0, 50.0, 125.0];
/// What part of its own a level lends to others when it does not need it (`lendablePercent`, weighted by those shares). How
/// much one may borrow is not limited.
const LENDABLE: [f64; LEVELS] = [0.28, 0.4, 0.8];
const LEVELS: usize = 3;

/// What is asked each second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Load {
    /// Requests.
    pub requests: f64,
    /// Seats that they hold all the time.
    pub seats: f64,
}

/// Those of a level who wait.
#[derive(Clone, Copy, Debug, Default)]
struct Line {
    load: Load,
    /// What those need who wait, in seconds of a seat.
    backlog: f64,
    /// The share of newcomers whose turn comes in time, where not everybody's does.
    heard: Option<f64>,
}

/// What becomes of a request, and after how long its client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It is done.
    Done(SimDuration),
    /// Its turn has not come in time.
    Refused(SimDuration),
}

/// How the servers fared since they were last read.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Reading {
    /// The share of seats that were taken.
    pub load: f64,
    /// The longest that anybody waited.
    pub wait: SimDuration,
    /// Requests that were refused.
    pub refused: f64,
}

/// The servers.
#[derive(Clone, Debug)]
pub struct ApiServers {
    settings: ApiSettings,
    lines: [Line; LEVELS],
    /// Until when they have worked.
    now: Time,
    read: Time,
    /// Since they were read: seconds of seats that were taken, and the rest of the reading.
    taken: f64,
    reading: Reading,
}

impl ApiServers {
    /// Servers of which nothing has been asked.
    pub fn new(settings: ApiSettings) -> ApiServers {
        let (lines, reading) = Default::default();
        ApiServers { settings, lines, now: Time::ZERO, read: Time::ZERO, taken: 0.0, reading }
    }

    /// How they are set.
    pub fn settings(&self) -> &ApiSettings {
        &self.settings
    }

    /// The line in which a level waits: without priorities all wait in one.
    fn line(&self, level: Level) -> usize {
        if self.settings.priorities { level as usize } else { 0 }
    }

    /// Nobody asks anything from now on, but for whom [`ApiServers::add`] adds.
    pub fn clear(&mut self, now: Time) {
        self.work_until(now);
        self.lines.iter_mut().for_each(|line| line.load = Load::default());
    }

    /// So much more is asked from now on.
    pub fn add(&mut self, level: Level, load: Load) {
        let line = self.line(level);
        let sum = &mut self.lines[line].load;
        (sum.requests, sum.seats) = (sum.requests + load.requests, sum.seats + load.seats);
    }

    /// The seats that a level has, or could have if it needed them.
    fn pace(&self, line: usize) -> f64 {
        if !self.settings.priorities {
            return self.settings.seats();
        }
        let mut wants = self.lines.map(|line| if line.backlog > 0.0 { f64::INFINITY } else { line.load.seats });
        wants[line] = f64::INFINITY;
        divide(self.settings.seats(), wants)[line]
    }

    /// How long a newcomer waits.
    pub fn wait(&self, level: Level) -> SimDuration {
        let line = self.line(level);
        match self.lines[line].heard {
            Some(_) => self.settings.patience,
            None => SimDuration::from_secs_f64(self.lines[line].backlog / self.pace(line)),
        }
    }

    /// Lets them work until now.
    pub fn work_until(&mut self, now: Time) {
        let seconds = now.since(self.now).as_secs_f64();
        if seconds == 0.0 {
            return;
        }
        self.now = now;
        let paces: [f64; LEVELS] = std::array::from_fn(|line| self.pace(line));
        for (line, pace) in self.lines.iter_mut().zip(paces) {
            let (new, before) = (line.load.seats * seconds, line.backlog);
            let most = pace * self.settings.patience.as_secs_f64();
            let left = (before + new - pace * seconds).max(0.0);
            let in_vain = (left - most).max(0.0);
            line.backlog = left.min(most);
            line.heard = (in_vain > 0.0).then(|| (1.0 - in_vain / new).max(0.0));
            self.taken += before + new - left;
            self.reading.refused += line.heard.map_or(0.0, |heard| (1.0 - heard) * line.load.requests * seconds);
        }
        let wait = [Level::Nodes, Level::System, Level::Workloads].map(|level| self.wait(level)).into_iter().max();
        self.reading.wait = self.reading.wait.max(wait.unwrap_or_default());
    }

    /// One request is asked by itself, which costs so many seconds of a seat.
    pub fn ask(&mut self, now: Time, level: Level, cost: f64, chance: &mut impl Draw) -> Answer {
        self.work_until(now);
        let (wait, line) = (self.wait(level), self.line(level));
        let patience = self.settings.patience;
        self.reading.wait = self.reading.wait.max(wait.min(patience));
        let is_heard = match self.lines[line].heard {
            Some(share) => chance.chance(share),
            None => wait <= patience,
        };
        if !is_heard {
            self.reading.refused += 1.0;
            return Answer::Refused(patience);
        }
        if self.lines[line].heard.is_none() {
            self.lines[line].backlog += cost;
        }
        Answer::Done(wait + self.settings.request)
    }

    /// How they have fared since the last reading.
    pub fn read(&mut self, now: Time) -> Reading {
        self.work_until(now);
        let seconds = now.since(self.read).as_secs_f64();
        self.read = now;
        let taken = std::mem::take(&mut self.taken);
        let load = if seconds > 0.0 { taken / (self.settings.seats() * seconds) } else { 0.0 };
        Reading { load, ..std::mem::take(&mut self.reading) }
    }
}

/// Divides seats among levels: each gets what it wants up to its share, and what is left and may be lent goes to those who
/// want more.
fn divide(seats: f64, wants: [f64; LEVELS]) -> [f64; LEVELS] {
    let all: f64 = SHARES.iter().sum();
    let kept = |level: usize| seats * SHARES[level] / all * (1.0 - LENDABLE[level]);
    let (mut given, mut left) = ([0.0; LEVELS], seats);
    let mut open = [true; LEVELS];
    loop {
        let shares: f64 = (0..LEVELS).filter(|&level| open[level]).map(|level| SHARES[level]).sum();
        let part = |level: usize| left * SHARES[level] / shares;
        let Some(content) = (0..LEVELS).find(|&level| open[level] && wants[level] <= part(level)) else {
            (0..LEVELS).filter(|&level| open[level]).for_each(|level| given[level] = part(level));
            return given;
        };
        (given[content], open[content]) = (wants[content], false);
        left -= wants[content].max(kept(content));
    }
}

#[cfg(test)]
mod tests {
    use sim_core::RequestRng;

    use super::*;

    const SECOND: SimDuration = SimDuration::from_secs(1);

    /// One server with 245 seats, of which each level has its share.
    fn servers(priorities: bool) -> ApiServers {
        let request = SimDuration::from_millis(100);
        ApiServers::new(ApiSettings { servers: 1, at_once: 245, request, priorities, ..ApiSettings::default() })
    }

    fn flood(servers: &mut ApiServers, level: Level, seats: f64) {
        servers.add(level, Load { requests: seats, seats });
    }

    #[test]
    fn what_nobody_needs_is_lent_and_what_is_needed_is_not() {
        let endless = f64::INFINITY;
        assert_eq!(divide(245.0, [60.0, 40.0, endless]), [60.0, 40.0, 145.0]);
        assert_eq!(divide(245.0, [endless; 3]), [70.0, 50.0, 125.0]);
        // Of what they could do without, nodes keep 72 %, and controllers 60 %.
        let [nodes, _, others] = divide(245.0, [0.0, 0.0, endless]);
        assert_eq!((nodes, others.round()), (0.0, 245.0 - 50.0 - 30.0));
    }

    #[test]
    fn a_flooded_level_waits_to_the_limit_and_leaves_the_others_alone() {
        let mut servers = servers(true);
        flood(&mut servers, Level::Nodes, 70.0);
        flood(&mut servers, Level::System, 50.0);
        flood(&mut servers, Level::Workloads, 250.0);
        // Half of what is asked finds a seat: after 15 s the line is as long as anybody waits for.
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
    fn without_priorities_all_wait_and_are_heard_by_chance() {
        let mut servers = servers(false);
        flood(&mut servers, Level::Workloads, 490.0);
        (1..=40).for_each(|second| servers.work_until(Time::ZERO + SECOND * second));
        let mut chance = RequestRng::new(1);
        let at = Time::ZERO + SECOND * 40;
        let answers: Vec<Answer> = (0..1_000).map(|_| servers.ask(at, Level::System, 0.1, &mut chance)).collect();
        let done = answers.iter().filter(|answer| matches!(answer, Answer::Done(_))).count();
        assert!((450..550).contains(&done), "{done} of 1,000 are heard");
        assert!(answers.contains(&Answer::Refused(SECOND * 15)));
        // The flood is over, and the line is worked off.
        servers.clear(at);
        servers.work_until(at + SECOND * 15);
        assert_eq!(servers.wait(Level::System), SimDuration::ZERO);
    }

    #[test]
    fn a_crowd_at_one_instant_waits_for_each_other() {
        let mut servers = servers(false);
        let mut ask = || servers.ask(Time::ZERO, Level::System, 24.5, &mut RequestRng::new(1));
        let waits: Vec<Answer> = (0..3).map(|_| ask()).collect();
        let after = |millis| Answer::Done(SimDuration::from_millis(millis));
        assert_eq!(waits, [after(100), after(200), after(300)]);
        assert_eq!((0..200).map(|_| ask()).last(), Some(Answer::Refused(SECOND * 15)));
    }
}
