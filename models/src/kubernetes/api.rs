//! API servers: how long they let their clients wait, and whom they refuse.
//!
//! Whatever is done to a cluster is asked of them: kubelets say that they are alive, controllers write down what they
//! decide, and programs of all kinds list what there is. A server works on so many requests at once, each of which holds
//! a seat while it lasts; a list lasts longer the more it lists, and holds up to ten. What finds no seat waits in line, and
//! is refused if its turn does not come in time. Each priority level has a line and a share of the seats of its own,
//! and lends some of what it does not need; a level that is flooded leaves the others alone.
//!
//! Thousands of requests a second are not events each, but flow: a line grows by what comes and shrinks by what is worked
//! on. Only those whose fate matters by itself are asked one by one.
//!
//! Source: Kubernetes' API Priority and Fairness (the suggested configuration; `list_work_estimator.go`; a request waits
//! for a quarter of `--request-timeout`). Left out: fairness between the clients of a level; differences between the servers;
//! memory. Large lists can exhaust that long before the seats are taken, and then no level is safe from another (KEP-3157):
//! that is what `priorities: false` is like.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Draw, SettingsError, SimDuration, Time, forward_check};

use crate::support::refuse::refuse;

/// Seats that a list holds at most, and objects for which it holds one.
const SEATS_MAX: f64 = 10.0;
const OBJECTS_PER_SEAT: f64 = 100.0;

/// The API in front of the control plane.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ApiSettings {
    /// Servers that share the requests. Default 3.
    pub servers: u32,
    /// Requests that each works on at once (`--max-requests-inflight` and `--max-mutating-requests-inflight`). Default 600.
    pub at_once: u32,
    /// How long a request takes. Default 10ms.
    pub request: SimDuration,
    /// How much longer for each object that it lists, and each node that is told of a change. Default 50us.
    pub object: SimDuration,
    /// How long a request waits for its turn before it is refused. Default 15s.
    pub patience: SimDuration,
    /// Whether nodes, controllers and all others have a share of their own. Default true.
    pub priorities: bool,
    /// Nodes of the cluster besides those of this scenario. Default none.
    pub other_nodes: u32,
    /// Pods on them. Default none.
    pub other_pods: u32,
    /// Name servers that need the API to answer, and how names are kept on each node. Default names never fail: CoreDNS keeps
    /// all of them in memory as long as its pods live.
    pub dns: Option<DnsCache>,
}

/// How long names are known when the API is silent: to name servers, and then to each node, as by CoreDNS' plugin `cache`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DnsCache {
    /// How long name servers answer without the API, such as until their pods are restarted. Default not at all: they ask it
    /// for each name.
    pub without_api: SimDuration,
    /// How long a name is used before the name server is asked again. Default 30s.
    pub ttl: SimDuration,
    /// How much longer it is used if nobody answers. Default not at all.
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
        vec![CandidateChange::new("", "None", "all names kept in memory")]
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
        refuse!(self.servers == 0, "servers", "without one nothing is ever decided");
        refuse!(self.at_once == 0, "at_once", "a server that works on no request is no use");
        refuse!(self.request == SimDuration::ZERO, "request", "a request takes some time");
        refuse!(self.patience == SimDuration::ZERO, "patience", "a request waits at least for a moment");
        refuse!(
            self.dns.is_some_and(|dns| dns.ttl == SimDuration::ZERO),
            "dns.ttl",
            "a name that is not kept would be asked for by each call"
        );
        Ok(())
    }

    forward_check!(pub fn check(&self));

    /// Changes worth trying.
    pub fn levers(&self) -> Vec<CandidateChange> {
        let more = self.servers.saturating_mul(3);
        let mut levers = vec![CandidateChange::new("servers", more, format!("{more} API servers"))];
        if !self.priorities {
            levers.push(CandidateChange::new("priorities", true, "shares of their own for nodes and controllers"));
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

/// Who shares a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Level {
    /// Kubelets, and who uses their credentials.
    Nodes,
    /// Controllers, name servers, and what else runs in `kube-system`.
    System,
    /// All others.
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
