//! Routes the traffic of controllers, kubelets and cluster DNS through the API servers.
//!
//! Every second, the load on the [API servers](gameday_algorithms::api) is summed: one lease renewal per kubelet every
//! 10 s, and the list requests of agents that run on every node. Most controller commands take one request, but
//! creating a pod takes about ten. Every node is notified when a pod is added or removed. A rejected command is retried
//! with exponential backoff, as in client-go's work queues (from 5 ms, doubling up to 1,000 s), unless a newer decision
//! has superseded it.
//!
//! A client is cut off when it gets no response within its own timeout. Kubelets time out after 10 s, so their nodes
//! appear lost. Controllers lose their leader lease after the same time, and then do not evict pods from nodes. Cluster
//! DNS times out after 5 s. It then responds from memory for the configured time, after which each node uses its cached
//! records until they expire.
//!
//! Not modelled: the burst of re-list requests when an API server recovers, and reads through the API such as those of
//! autoscalers.

use gameday_algorithms::api::{Answer, ApiServers, ApiSettings, Level, Load};
use gameday_algorithms::ids::InjectionId;
use gameday_algorithms::node::lifecycle::LEASE_RENEW_INTERVAL;
use sim_core::sim::Cx;
use sim_core::{Rng, Seed, SimDuration, Time};

use super::command::{Command, IssuedId};
use super::{Cluster, Node};
use crate::chaos::GreedyAgents;
use crate::world::{Event, Fact, World};

/// The interval at which the load on the API servers is recomputed.
const LOAD_INTERVAL: SimDuration = SimDuration::from_secs(1);
/// The API timeout of kubelets (`nodeStatusUpdateFrequency`) and of controllers (`--leader-elect-renew-deadline`).
pub(super) const LEASE_TIMEOUT: SimDuration = SimDuration::from_secs(10);
/// The timeout of a DNS lookup (`resolv.conf`).
const DNS_TIMEOUT: SimDuration = SimDuration::from_secs(5);
/// The API requests needed to start a pod: creating it, binding it, fetching its secrets and reporting its status.
const REQUESTS_PER_POD: f64 = 10.0;
/// The initial and maximum backoff after a rejected request (`DefaultTypedControllerRateLimiter`).
const BACKOFF: (SimDuration, SimDuration) = (SimDuration::from_millis(5), SimDuration::from_secs(1_000));

/// The API servers and the state of their clients.
#[derive(Clone)]
pub(crate) struct Api {
    servers: ApiServers,
    rng: Rng,
    /// The node agents that load the API, each with the fault injection that added it.
    agents: Vec<(InjectionId, GreedyAgents)>,
    /// The total numbers of nodes and pods at the last count.
    nodes: f64,
    pods: f64,
    /// The rejected commands that are waiting for a retry.
    refused: Vec<IssuedId>,
    /// The start and end of the latest period in which kubelets could not renew their leases.
    lease_outage: (Time, Time),
    /// Whether controllers are cut off from the API. `is_dns_cut_off` is the same for cluster DNS.
    are_controllers_cut_off: bool,
    is_dns_cut_off: bool,
}

impl Api {
    pub(super) fn new(settings: &ApiSettings, seed: Seed) -> Api {
        Api {
            servers: ApiServers::new(settings.clone()),
            rng: seed.stream("api"),
            agents: Vec::new(),
            nodes: 0.0,
            pods: 0.0,
            refused: Vec::new(),
            lease_outage: (Time::ZERO, Time::ZERO),
            are_controllers_cut_off: false,
            is_dns_cut_off: false,
        }
    }

    /// Whether the queueing delay of an API priority level exceeds a client's timeout.
    fn times_out(&self, level: Level, timeout: SimDuration) -> bool {
        self.servers.wait(level) >= timeout.min(self.servers.settings().patience)
    }

    /// Recomputes the steady load from kubelets and agents.
    fn update_load(&mut self, now: Time) {
        self.servers.clear(now);
        let settings = self.servers.settings().clone();
        let mut add = |level, requests: f64, cost: f64| {
            self.servers.add(level, Load { requests, seats: requests * cost });
        };
        add(Level::Nodes, self.nodes / LEASE_RENEW_INTERVAL.as_secs_f64(), settings.write_cost(0.0));
        for (_, agents) in &self.agents {
            let nodes = self.nodes * agents.nodes.fraction();
            let listed = if agents.own_node { self.pods / self.nodes.max(1.0) } else { self.pods };
            add(agents.level, nodes / agents.every.as_secs_f64(), settings.list(listed));
        }
    }

    /// Starts or ends the period in which kubelets cannot renew their leases.
    fn update_lease_outage(&mut self, now: Time) {
        let (since, until) = self.lease_outage;
        self.lease_outage = match self.times_out(Level::Nodes, LEASE_TIMEOUT) {
            true if until == Time::MAX => (since, until),
            true => (now, Time::MAX),
            false => (since, until.min(now)),
        };
    }

    /// Returns the API server capacity that a command uses, in the seat-seconds of API Priority and Fairness.
    fn cost_of(&self, command: Command) -> f64 {
        let settings = self.servers.settings();
        match command {
            Command::Create { .. } => {
                settings.write_cost(self.nodes) + (REQUESTS_PER_POD - 1.0) * settings.write_cost(0.0)
            }
            Command::Delete { .. } => settings.write_cost(self.nodes),
            _ => settings.write_cost(0.0),
        }
    }
}

impl World {
    /// Advances the API servers by one second, and updates which clients are cut off by the queueing delay.
    pub(crate) fn serve_api(&mut self, cx: &mut Cx<'_, World>) {
        let Cluster { api: Some(api), nodes, replica_sets, lifecycles, .. } = &mut self.cluster else { return };
        let settings = api.servers.settings().clone();
        let live_nodes = nodes.iter().filter(|node| node.alive && !node.removed).count() as f64;
        let pods: u32 = replica_sets.iter().map(|set| set.active).sum();
        api.nodes = live_nodes + f64::from(settings.other_nodes);
        api.pods = f64::from(pods) + f64::from(settings.other_pods);
        api.update_load(cx.now);
        api.update_lease_outage(cx.now);
        let are_controllers_cut_off = api.times_out(Level::System, LEASE_TIMEOUT);
        if std::mem::replace(&mut api.are_controllers_cut_off, are_controllers_cut_off) && !are_controllers_cut_off {
            lifecycles.iter_mut().for_each(|lifecycle| lifecycle.reset_grace_periods(cx.now));
        }
        if let Some(cache) = settings.dns {
            let is_dns_cut_off = api.times_out(Level::System, DNS_TIMEOUT);
            if std::mem::replace(&mut api.is_dns_cut_off, is_dns_cut_off) != is_dns_cut_off {
                match is_dns_cut_off {
                    true => self.chaos.start_dns_outage(cx.now, cache),
                    false => self.chaos.end_dns_outage(),
                }
                cx.emit(Fact::NamesRenewed(!is_dns_cut_off));
            }
        }
        cx.after(LOAD_INTERVAL, Event::ServeApi);
    }

    /// Sends a new command to the API, and drops the pending retries of commands that it supersedes.
    pub(super) fn submit_to_api(&mut self, cx: &mut Cx<'_, World>, id: IssuedId) {
        let command = self.cluster.commands[id].command;
        let Some(api) = &mut self.cluster.api else { return };
        let commands = &self.cluster.commands;
        let is_old = |id: &IssuedId| is_replaced(commands[*id].command, command);
        let old: Vec<IssuedId> = api.refused.extract_if(.., |id| is_old(id)).collect();
        for id in old {
            let issued = self.cluster.commands[id];
            self.cluster.commands.remove(id);
            cx.emit(Fact::Applied { command: issued.command, effective: false, after: cx.now.since(issued.at) });
        }
        self.send_to_api(cx, id, 0);
    }

    /// Sends a command to the API, as a first attempt or a retry.
    pub(crate) fn send_to_api(&mut self, cx: &mut Cx<'_, World>, id: IssuedId, refusals: u8) {
        // Do nothing if the command is gone: a newer one may have superseded it while it waited for a retry.
        let (Some(issued), Some(api)) = (self.cluster.commands.get(id), &mut self.cluster.api) else { return };
        let cost = api.cost_of(issued.command);
        api.refused.retain(|other| *other != id);
        match api.servers.ask(cx.now, Level::System, cost, &mut api.rng) {
            Answer::Done(after) => _ = cx.after(after, Event::HandIn(id)),
            Answer::Refused(after) => {
                api.refused.push(id);
                // Controllers back off exponentially, but human operators do not. Cap the exponent at 18, which already
                // exceeds the maximum backoff.
                let is_operator = matches!(issued.command, Command::Act { .. } | Command::Undo { .. });
                let doublings = if is_operator { 0 } else { refusals.min(18) };
                let wait = (BACKOFF.0 * (1 << doublings)).min(BACKOFF.1);
                cx.after(after + wait, Event::AskApi { command: id, refusals: refusals.saturating_add(1) });
            }
        }
    }

    /// Adds node agents that send expensive list requests to the API.
    pub(crate) fn add_agents(&mut self, injection: InjectionId, agents: GreedyAgents) {
        if let Some(api) = &mut self.cluster.api {
            api.agents.push((injection, agents));
        }
    }

    /// Removes the agents of a fault injection.
    pub(crate) fn remove_agents(&mut self, injection: InjectionId) {
        if let Some(api) = &mut self.cluster.api {
            api.agents.retain(|(by, _)| *by != injection);
        }
    }
}

impl Cluster {
    /// Returns the delay that API queueing adds before a pod's status reaches load balancers.
    pub(super) fn api_wait(&self) -> SimDuration {
        self.api.as_ref().map_or(SimDuration::ZERO, |api| api.servers.wait(Level::System))
    }

    /// Whether controllers are cut off from the API.
    pub(super) fn are_controllers_cut_off(&self) -> bool {
        self.api.as_ref().is_some_and(|api| api.are_controllers_cut_off)
    }

    /// Returns the time of a node's last lease renewal that reached the API.
    pub(super) fn renewed(&self, now: Time, node: &Node) -> Time {
        let renewed = node.cut_off_since.unwrap_or_else(|| node.heartbeat(now));
        match &self.api {
            Some(Api { lease_outage: (from, until), .. }) if *from <= renewed && renewed < *until => {
                node.heartbeat(*from).min(*from)
            }
            _ => renewed,
        }
    }

    /// Records the API servers' metrics since the previous sample.
    pub(super) fn emit_api_metrics(&mut self, cx: &mut Cx<'_, World>) {
        if let Some(api) = &mut self.api {
            cx.emit(Fact::ApiRead(api.servers.read(cx.now)));
        }
    }
}

/// Whether the command `newer` supersedes `older`.
fn is_replaced(older: Command, newer: Command) -> bool {
    match (older, newer) {
        (Command::Scale { replica_set: earlier, .. }, Command::Scale { replica_set: other, .. })
        | (Command::Resize { replica_set: earlier, .. }, Command::Resize { replica_set: other, .. }) => {
            earlier == other
        }
        (Command::Route { release: earlier, .. }, Command::Route { release: other, .. }) => earlier == other,
        _ => false,
    }
}
