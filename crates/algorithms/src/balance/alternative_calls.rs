//! Load balancing for a `Balance` step, which chooses one of several alternative calls. The calls can go to different
//! services.
//!
//! Each call is one server of a [`Pool`]. Backup servers are used only when no other is available, and a server at its
//! connection limit is skipped.
//!
//! Source: nginx 1.31, `ngx_http_upstream_round_robin.c`.
//!
//! Not modelled: `max_fails` and `fail_timeout` that differ between servers, and separate state per worker process.

use sim_core::{SimDuration, Time};

use super::{BackendId, Balancer, BuildContext, Choice, PassiveHealth, Picked, Pool, Settled};
use crate::outcome::{ErrorDetail, Outcome};
use crate::place::{Place, RegionId};

/// The alternative call targets of a `Balance` step, like an nginx upstream group. They are in the order in which the
/// step lists them.
#[derive(Clone, Debug, PartialEq)]
pub struct ServerGroup {
    balancer: Balancer,
    health: Option<PassiveHealth>,
    servers: Vec<Server>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Server {
    weight: u32,
    is_backup: bool,
    max_conns: Option<u32>,
}

impl ServerGroup {
    /// Creates a group without servers. The balancer must be one that [`ServerGroup::supports`].
    pub fn new(balancer: Balancer, health: Option<PassiveHealth>) -> ServerGroup {
        ServerGroup { balancer, health, servers: Vec::new() }
    }

    /// Adds a server that takes at most `max_conns` calls at once.
    pub fn add(&mut self, weight: u32, is_backup: bool, max_conns: Option<u32>) {
        self.servers.push(Server { weight, is_backup, max_conns });
    }

    /// Returns whether `balancer` can be used for a server group. It must not need replica locations or metrics,
    /// because a group has neither.
    pub fn supports(balancer: &Balancer) -> bool {
        matches!(
            balancer,
            Balancer::Random(_)
                | Balancer::RoundRobin(_)
                | Balancer::SmoothWeightedRoundRobin(_)
                | Balancer::DeadlineRoundRobin(_)
                | Balancer::FastWeightedRoundRobin(_)
                | Balancer::LeastConnections(_)
                | Balancer::PowerOfChoices(_)
                | Balancer::ConsistentHash(_)
                | Balancer::BestModel(_)
        )
    }
}

/// The state of a [`ServerGroup`] during a run.
#[derive(Clone)]
pub struct GroupState {
    settings: ServerGroup,
    pool: Pool,
    /// The servers that the current pick must avoid. It is kept to reuse its memory.
    avoided: Vec<BackendId>,
}

impl GroupState {
    pub fn new(settings: ServerGroup) -> GroupState {
        let context = BuildContext { health: settings.health.clone(), ..BuildContext::default() };
        let mut pool = Pool::new(settings.balancer.build(&context), settings.health.clone());
        for (server, identity) in settings.servers.iter().zip(1..) {
            pool.add(server.weight, Place::default(), identity);
        }
        GroupState { settings, pool, avoided: Vec::new() }
    }

    pub fn settings(&self) -> &ServerGroup {
        &self.settings
    }

    /// Picks a server that is not in `choice.tried`, and counts the call until it is [settled](Self::settle).
    pub fn pick(&mut self, now: Time, choice: &mut Choice<'_>) -> Option<BackendId> {
        [false, true].into_iter().find_map(|wants_backup| {
            self.avoided.clear();
            self.avoided.extend(choice.tried);
            for (server, id) in self.settings.servers.iter().zip((0..).map(BackendId)) {
                let in_flight = self.pool.backends().connections[id.index()];
                let is_full = server.max_conns.is_some_and(|limit| in_flight >= limit);
                if (is_full || server.is_backup != wants_backup) && !choice.tried.contains(&id) {
                    self.avoided.push(id);
                }
            }
            let mut choice = Choice { tried: &self.avoided, draws: &mut *choice.draws, ..*choice };
            self.pool.pick(now, &mut choice).map(|picked| picked.backend)
        })
    }

    /// Records how a call to a server ended.
    pub fn settle(
        &mut self,
        now: Time,
        backend: BackendId,
        (outcome, latency): (Outcome, SimDuration),
        detail: Option<ErrorDetail>,
    ) {
        let settled = Settled { outcome, latency, from: RegionId::default() };
        self.pool.settle_with(now, Picked { backend, via: 0 }, settled, || detail);
    }
}
