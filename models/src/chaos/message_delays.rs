//! Applies the network's rules to messages that are not simulated as calls, such as lease renewals and scrapes.
//!
//! Such a message takes no bandwidth from others, so observers can use this too. A dropped packet gets through with the
//! first retransmission after its fault's `lasts` has elapsed.

use gameday_algorithms::network;
use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::{Fate, Links, Side, Transmission};
use crate::cluster::Cluster;
use crate::service::Servers;
use crate::world::World;

/// The round trip that gives a new connection Linux's first retransmission timeout of 1 s (`TCP_TIMEOUT_INIT`).
pub(crate) const UNKNOWN_ROUND_TRIP: SimDuration = SimDuration::from_millis(800);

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
            total += match rule.fate(self.now + total, message, direction) {
                Fate::Later(delay, _) | Fate::Refused(delay) => delay,
                Fate::Lost | Fate::Again => rule.outlasted(self.now, round_trip)?,
            };
        }
        Some(total)
    }

    /// The most bytes per second that the rules let through in one direction, if any sets a limit.
    pub(crate) fn bandwidth(&self, from: Side, to: Side) -> Option<u64> {
        let rules = self.links.rules().iter();
        let between = rules.filter(|rule| rule.direction(from, to, self.servers, self.cluster).is_some());
        between.filter_map(|rule| rule.bandwidth()).min()
    }

    /// Draws how much longer than usual some round trips take. `SimDuration::MAX` if they do not complete.
    pub(crate) fn round_trips(&self, count: u32, client: Side, server: Side, rng: RequestRng) -> SimDuration {
        self.exchange(std::iter::repeat_n(SimDuration::ZERO, count as usize), client, server, rng)
    }

    /// Like `round_trips`, for a new connection. The first round trip is TCP's handshake.
    pub(crate) fn connect(&self, count: u32, client: Side, server: Side, rng: RequestRng) -> SimDuration {
        let estimates = [UNKNOWN_ROUND_TRIP].into_iter().chain(std::iter::repeat(SimDuration::ZERO));
        self.exchange(estimates.take(count as usize), client, server, rng)
    }

    /// Makes one round trip for each of TCP's `estimates` of its length.
    fn exchange(
        &self,
        estimates: impl Iterator<Item = SimDuration>,
        client: Side,
        server: Side,
        mut rng: RequestRng,
    ) -> SimDuration {
        if !self.exist() {
            return SimDuration::ZERO;
        }

        let mut total = SimDuration::ZERO;
        for (from, to, estimate) in
            estimates.flat_map(|duration| [(client, server, duration), (server, client, duration)])
        {
            let later = MessageDelays { now: self.now + total, ..*self };
            let message = Transmission::new(from, to, estimate, RequestRng::new(rng.next_u64()));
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
