//! What a TCP sender learns about its path: the round-trip time (RFC 6298) and the congestion window (RFC 9438).

use sim_core::SimDuration;

use super::transport::{RTO_MAX, RTO_MIN};

/// Linux's initial window, in packets.
const INITIAL_WINDOW: f64 = 10.0;
/// The share of the window that CUBIC keeps after a loss.
const BETA: f64 = 0.7;
/// CUBIC's rate of growth, in packets per cubic second.
const GROWTH: f64 = 0.4;
/// The shortest timer of a kernel that ticks 250 times per second, including its rounding.
const TIMER_MIN: SimDuration = SimDuration::from_millis(8);

/// The smoothed round-trip time and its mean deviation.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RoundTrip {
    mean: SimDuration,
    deviation: SimDuration,
    /// What the timeout adds to the mean. It rises with the deviation at once, and falls gradually.
    margin: SimDuration,
    /// The round-trip time without faults.
    usual: SimDuration,
}

impl RoundTrip {
    pub(super) fn new(mean: SimDuration) -> RoundTrip {
        RoundTrip { mean, deviation: SimDuration::ZERO, margin: RTO_MIN, usual: mean }
    }

    /// Whether the estimate has forgotten all loss and delay.
    pub(super) fn is_settled(&self) -> bool {
        self.mean + self.margin <= self.usual + RTO_MIN + TIMER_MIN
    }

    /// Follows Linux's `tcp_rtt_estimator`, in which a sudden fall counts for an eighth.
    pub(super) fn observe(&mut self, sample: SimDuration) {
        let error = sample.max(self.mean) - sample.min(self.mean);
        let weight = if sample < self.mean && error > self.deviation { 32 } else { 4 };
        self.deviation = (self.deviation * (weight - 1) + error) / weight;
        self.mean = (self.mean * 7 + sample) / 8;

        let needed = (self.deviation * 4).max(RTO_MIN);
        self.margin = needed.max((self.margin * 3 + needed) / 4);
    }

    /// The retransmission timeout after this many `timeouts` in a row.
    pub(super) fn timeout(&self, timeouts: u32) -> SimDuration {
        let first = (self.mean + self.margin).min(RTO_MAX);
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
    /// The size before the last loss.
    peak: f64,
    /// For how long the window has been full since then.
    age: SimDuration,
}

impl Default for Window {
    fn default() -> Window {
        Window { packets: INITIAL_WINDOW, threshold: f64::INFINITY, peak: 0.0, age: SimDuration::ZERO }
    }
}

impl Window {
    pub(super) fn packets(&self) -> usize {
        self.packets as usize
    }

    /// Handles the acknowledgement of some of the packets `in_flight`. A window that is hardly used does not grow.
    pub(super) fn grow(&mut self, acknowledged: usize, in_flight: usize, round_trip: &RoundTrip) {
        if self.packets < self.threshold && self.packets() < 2 * in_flight {
            self.packets = (self.packets + acknowledged as f64).min(self.threshold);
        } else if self.packets() <= in_flight {
            let rounds = acknowledged as f64 / self.packets;
            self.age += round_trip.mean.scale(rounds);

            let past_peak = self.age.as_secs_f64() - libm::cbrt((self.peak - self.threshold) / GROWTH);
            let cubic = self.peak + GROWTH * past_peak * past_peak * past_peak - self.packets;
            let reno = 3.0 * (1.0 - BETA) / (1.0 + BETA);
            self.packets += rounds * cubic.max(reno).min(self.packets / 2.0);
        }
    }

    pub(super) fn reduce(&mut self) {
        self.peak = self.packets.floor();
        self.age = SimDuration::ZERO;
        self.threshold = (self.peak * BETA).floor().max(2.0);
        self.packets = self.threshold;
    }

    /// While a loss is repaired, only replaces the packets that have been `delivered` (RFC 6937). A sender with little
    /// in flight can then send nothing but the repair, and must wait for its timeout if that is lost too.
    pub(super) fn conserve(&mut self, delivered: usize, in_flight: usize, is_new_loss: bool) {
        let least = if is_new_loss { in_flight + 1 } else { 1 };
        self.packets = ((in_flight + delivered) as f64).min(self.threshold).max(least as f64);
    }

    /// Ends `conserve`.
    pub(super) fn reopen(&mut self) {
        self.packets = self.threshold;
    }

    /// Returns to slow start after a timeout.
    pub(super) fn collapse(&mut self) {
        self.packets = 1.0;
    }
}
