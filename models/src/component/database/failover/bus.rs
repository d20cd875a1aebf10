//! Failure detection on the Redis Cluster bus: the time that nodes take to agree that a master has failed.
//!
//! Each node periodically pings a node that it has not heard from recently, and every ping and reply carries gossip
//! about a few others. A failure therefore goes unnoticed until some node pings the failed one. A node that gets no
//! reply within the node timeout marks it PFAIL and gossips that. A node that has marked it PFAIL and has reports from
//! a majority of masters marks it FAIL and broadcasts that.
//!
//! The message exchange determines both the detection time and its variance, so it is simulated tick by tick, from
//! shortly before the failure until a node declares FAIL.
//!
//! Source: `clusterCron`, `clusterSendPing` and `clusterProcessGossipSection` in cluster.c of Redis 7.0.15.
//!
//! Not modelled: network latency, expiry of failure reports (they are renewed long before they expire), and
//! simultaneous failures of other nodes.

use std::collections::BTreeSet;

use sim_core::{Draw, RequestRng, SimDuration};

/// A node looks at the others ten times a second, and a little later than that, as it has other things to do. All times
/// here are in microseconds.
const TICK: u64 = 100_050;
/// From a ping to its answer.
const ANSWER: u64 = 300;
/// Once in so many ticks a node pings one of the others in any case,
const TICKS_A_PING: u64 = 10;
/// namely the one among so many that it has not heard of for longest.
const LOOKED_AT: usize = 5;
/// Of so many others one tells with each message, or of a tenth of all.
const TOLD_OF: usize = 3;
/// As many nodes stand for more, where the time hardly changes any further.
const NODES_MAX: usize = 48;

/// The node that dies.
const DEAD: usize = 0;

/// What a node knows.
struct Node {
    /// When each node last answered somebody.
    answered: Vec<u64>,
    /// Since when it has waited for an answer of the dead one.
    waits_since: Option<u64>,
    /// Whether that has been too long.
    suspects: bool,
    /// The masters that suspect the dead one, as far as it was told.
    reports: BTreeSet<usize>,
}

struct Bus {
    nodes: Vec<Node>,
    /// The masters are those before this one.
    masters: usize,
    /// So many masters have to suspect the dead one.
    majority: usize,
    timeout: u64,
    death: u64,
}

/// From the death of a master until somebody declares it failed, where so many others are up, a majority of masters
/// among them.
pub(super) fn until_failed(
    timeout: SimDuration,
    masters: usize,
    majority: usize,
    replicas: usize,
    draws: &mut RequestRng,
) -> SimDuration {
    let all = masters + replicas;
    let shrunk = |count: usize| if all > NODES_MAX { (count * NODES_MAX).div_ceil(all) } else { count };
    let count = 1 + shrunk(masters) + shrunk(replicas);
    let timeout = timeout.as_nanos() / 1000;
    let mut until = |end: u64| draws.below(end as usize) as u64;
    // All have answered within half a timeout. A whole one later it does not matter any more when that was.
    let mut node = || Node {
        answered: (0..count).map(|_| timeout - until(timeout / 2)).collect(),
        waits_since: None,
        suspects: false,
        reports: BTreeSet::new(),
    };
    let nodes = (0..count).map(|_| node()).collect();
    let death = 2 * timeout + until(TICK * TICKS_A_PING);
    let mut bus = Bus { nodes, masters: 1 + shrunk(masters), majority: shrunk(majority), timeout, death };
    let mut ticks: BTreeSet<(u64, usize, u64)> =
        (0..count).map(|id| (timeout + until(TICK), id, until(TICKS_A_PING))).collect();
    loop {
        let (now, id, tick) = ticks.pop_first().expect("after each tick there is another");
        ticks.insert((now + TICK, id, tick + 1));
        if bus.tick(now, id, tick % TICKS_A_PING == 0, draws) {
            return SimDuration::from_micros(now - death);
        }
    }
}

/// Whether more than a span lies between two times, in whole milliseconds, as Redis counts: with a short timeout it
/// matters that an answer is not more than half a second old after five ticks, while a ping often is more than a second
/// old after ten.
fn is_longer(from: u64, to: u64, span: u64) -> bool {
    (to / 1000).saturating_sub(from / 1000) > span / 1000
}

impl Bus {
    /// What a node does ten times a second; whether somebody declares the dead one failed.
    fn tick(&mut self, now: u64, id: usize, pings_one: bool, draws: &mut RequestRng) -> bool {
        if id == DEAD && now >= self.death {
            return false;
        }
        let node = &mut self.nodes[id];
        node.suspects |= node.waits_since.is_some_and(|since| is_longer(since, now, self.timeout));
        let may_ping = |node: &Node, other: usize| other != id && (other != DEAD || node.waits_since.is_none());
        if pings_one {
            let others = (0..LOOKED_AT).map(|_| draws.below(node.answered.len()));
            let others = others.filter(|other| may_ping(node, *other));
            if let Some(other) = others.min_by_key(|other| node.answered[*other])
                && self.ping(now, id, other, draws)
            {
                return true;
            }
        }
        (0..self.nodes.len()).any(|other| {
            let node = &self.nodes[id];
            let is_due = may_ping(node, other) && is_longer(node.answered[other], now, self.timeout / 2);
            is_due && self.ping(now, id, other, draws)
        })
    }

    /// One pings another, which answers if it can.
    fn ping(&mut self, now: u64, id: usize, other: usize, draws: &mut RequestRng) -> bool {
        if other == DEAD && now >= self.death {
            self.nodes[id].waits_since = Some(now);
            return false;
        }
        self.nodes[id].answered[other] = now + ANSWER;
        self.tell(id, other, draws) || self.tell(other, id, draws)
    }

    /// One tells another of a few nodes, and of the one that it suspects; whether the other then declares that failed.
    fn tell(&mut self, from: usize, to: usize, draws: &mut RequestRng) -> bool {
        let count = self.nodes.len();
        let suspects = self.nodes[from].suspects;
        for _ in 0..TOLD_OF.max(count / 10) {
            let about = draws.below(count);
            let answered = self.nodes[from].answered[about];
            let node = &mut self.nodes[to];
            if about != DEAD || (!suspects && node.waits_since.is_none() && node.reports.is_empty()) {
                node.answered[about] = node.answered[about].max(answered);
            }
        }
        let node = &mut self.nodes[to];
        if suspects && from < self.masters {
            node.reports.insert(from);
        }
        if node.suspects && to < self.masters {
            node.reports.insert(to);
        }
        node.suspects && node.reports.len() >= self.majority
    }
}
