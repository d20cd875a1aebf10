//! What a TCP sender learns about its path: the round-trip time (RFC 6298) and the congestion window (RFC 9438).
//!
//! Not modelled: CUBIC's faster growth of large windows, and the gradual reduction of RFC 6937.

use sim_core::SimDuration;

use super::transport::{RTO_MAX, RTO_MIN};

/// Linux's initial window, in packets.
const INITIAL_WINDOW: f64 = 10.0;
/// The share of the window that CUBIC keeps after a loss.
const BETA: f64 = 0.7;
/// The shortest timer of a kernel that ticks 250 times per second, including its rounding.
const TIMER_MIN: SimDuration = SimDuration::from_millis(8);

/// The smoothed round-trip time and its mean deviation.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RoundTrip {
    mean: SimDuration,
    deviation: SimDuration,
}

impl RoundTrip {
    pub(super) fn new(mean: SimDuration) -> RoundTrip {
        RoundTrip { mean, deviation: SimDuration::ZERO }
    }

    pub(super) fn observe(&mut self, sample: SimDuration) {
        let error = sample.max(self.mean) - sample.min(self.mean);
        self.deviation = (self.deviation * 3 + error) / 4;
        self.mean = (self.mean * 7 + sample) / 8;
    }

    /// The retransmission timeout after this many `timeouts` in a row.
    pub(super) fn timeout(&self, timeouts: u32) -> SimDuration {
        let first = (self.mean + (self.deviation * 4).max(RTO_MIN)).min(RTO_MAX);
        (first * (1 << timeouts.min(10))).min(RTO_MAX)
    }

    /// The wait before a tail loss probe (RFC 8985). The receiver may delay the acknowledgement of a single packet.
    pub(super) fn probe_timeout(&self, packets: usize) -> SimDuration {
        self.mean * 2 + if packets == 1 { RTO_MIN } else { TIMER_MIN }
    }
}

/// The number of packets that may be in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    packets: f64,
    /// The size at which slow start ends.
    threshold: f64,
}

impl Default for Window {
    fn default() -> Window {
        Window { packets: INITIAL_WINDOW, threshold: f64::INFINITY }
    }
}

impl Window {
    pub(super) fn packets(&self) -> usize {
        self.packets as usize
    }

    /// Handles the acknowledgement of some of the packets `in_flight`. A window that is hardly used does not grow.
    pub(super) fn grow(&mut self, acknowledged: usize, in_flight: usize) {
        if self.packets < self.threshold && self.packets() < 2 * in_flight {
            self.packets = (self.packets + acknowledged as f64).min(self.threshold);
        } else if self.packets() <= in_flight {
            self.packets += acknowledged as f64 * 3.0 * (1.0 - BETA) / (1.0 + BETA) / self.packets;
        }
    }

    pub(super) fn reduce(&mut self) {
        self.threshold = (self.packets.floor() * BETA).floor().max(2.0);
        self.packets = self.threshold;
    }

    /// Returns to slow start after a timeout.
    pub(super) fn collapse(&mut self) {
        self.packets = 1.0;
    }
}
