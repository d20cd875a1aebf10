//! The loss and delay of the packets in one direction of a connection.

use sim_core::{Draw, RequestRng, Sampler, SimDuration};

/// What the network does to the packets from one end to another, apart from a cut.
#[derive(Clone, Debug, Default)]
pub struct Impairment {
    /// The probability that a packet is lost.
    pub loss: f64,
    /// Each delay that also holds up later packets, with the fraction of packets that it affects.
    pub delays: Vec<(Sampler, f64)>,
    /// Each delay during which later packets overtake, with the fraction of packets that it affects.
    pub detours: Vec<(SimDuration, f64)>,
}

impl Impairment {
    /// Whether no packet is lost or delayed.
    pub fn is_none(&self) -> bool {
        self.loss == 0.0 && !self.has_delay()
    }

    pub(crate) fn has_delay(&self) -> bool {
        !(self.delays.is_empty() && self.detours.is_empty())
    }

    /// Draws the delay of a packet. `None` if it is lost.
    pub(super) fn draw_delay(&self, rng: &mut RequestRng) -> Option<SimDuration> {
        if rng.chance(self.loss) {
            return None;
        }

        let mut total = SimDuration::ZERO;
        for (delay, share) in &self.delays {
            if rng.chance(*share) {
                total += delay.draw(rng);
            }
        }
        Some(total)
    }

    pub(super) fn draw_detour(&self, rng: &mut RequestRng) -> SimDuration {
        self.detours.iter().filter_map(|(gap, share)| rng.chance(*share).then_some(*gap)).sum()
    }
}
