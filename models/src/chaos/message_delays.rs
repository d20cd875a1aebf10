//! Applies the network's rules to messages that are not simulated as calls, such as lease renewals and scrapes.
//!
//! Such a message takes no bandwidth from others, so observers can use this too. A dropped packet gets through with the
//! first retransmission after its fault's `lasts` has elapsed.

use gameday_algorithms::network;
use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::network_rules::Disturbance;
use super::{Fate, Links, Side, Transmission};
use crate::cluster::Cluster;
use crate::service::Servers;
use crate::world::World;

/// The network at one instant.
#[derive(Clone, Copy)]
pub(crate) struct MessageDelays<'a> {
    pub(crate) now: Time,
    /// The value of `network.loss`.
    pub(crate) loss: f64,
    pub(crate) links: &'a Links,
    pub(crate) servers: &'a Servers,
    pub(crate) cluster: &'a Cluster,
}

impl MessageDelays<'_> {
    /// Whether any message can be late.
    #[inline]
    pub(crate) fn exist(&self) -> bool {
        self.links.are_disturbed() || self.loss > 0.0
    }

    /// Draws how much later than usual a message arrives. `None` if it does not arrive.
    pub(crate) fn one_way(&self, message: &Transmission) -> Option<SimDuration> {
        let Transmission { from, to, round_trip, gap, mut seed, .. } = *message;
        let mut total = network::retransmission_delay_in_stream(self.loss, round_trip, gap, &mut seed)?;

        for rule in self.links.rules() {
            let Some(direction) = rule.direction(from, to, self.servers, self.cluster) else { continue };
            let resent = network::transmission_after(round_trip, self.now, rule.ends).map(|time| time.since(self.now));
            total += match (rule.fate(self.now + total, message, direction), &rule.disturbance) {
                (Fate::Later(delay, _), Disturbance::Loss(_)) => delay.min(resent.unwrap_or(SimDuration::MAX)),
                (Fate::Later(delay, _) | Fate::Refused(delay), _) => delay,
                (Fate::Lost | Fate::Again, _) => resent?,
            };
        }
        Some(total)
    }

    /// Draws how much longer than usual some round trips take. `SimDuration::MAX` if they do not complete.
    pub(crate) fn round_trips(&self, count: u32, client: Side, server: Side, mut rng: RequestRng) -> SimDuration {
        if !self.exist() {
            return SimDuration::ZERO;
        }

        let mut total = SimDuration::ZERO;
        for (from, to) in (0..count).flat_map(|_| [(client, server), (server, client)]) {
            let later = MessageDelays { now: self.now + total, ..*self };
            let message = Transmission::new(from, to, SimDuration::ZERO, RequestRng::new(rng.next_u64()));
            let Some(delay) = later.one_way(&message) else { return SimDuration::MAX };
            total += delay;
        }
        total
    }
}

impl World {
    pub(crate) fn message_delays(&self, now: Time) -> MessageDelays<'_> {
        let World { chaos, servers, cluster, network, .. } = self;
        MessageDelays { now, loss: network.loss(), links: chaos.links(), servers, cluster }
    }
}
