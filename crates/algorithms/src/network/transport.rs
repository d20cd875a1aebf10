//! TCP retransmission, which turns a lost message into a delay.
//!
//! The first timeout is the round-trip time plus 200 ms: RFC 6298 adds four times the round-trip variation, and Linux
//! raises that addition to at least `TCP_RTO_MIN`. Each further timeout doubles, up to 120 s (`TCP_RTO_MAX`). The
//! sender gives up after 15 retransmissions (`tcp_retries2`). On a short path that takes 924.6 s, the value in Linux's
//! ip-sysctl documentation.
//!
//! A call sends nothing after its message, so only a stream of messages benefits from fast retransmit.

use sim_core::{Draw, SimDuration, Time};

pub(super) const RTO_MIN: SimDuration = SimDuration::from_millis(200);
pub(super) const RTO_MAX: SimDuration = SimDuration::from_secs(120);
const RETRANSMISSIONS: u32 = 15;

/// Returns TCP's initial retransmission timeout (RTO) for the given round-trip time.
fn initial_rto(round_trip: SimDuration) -> SimDuration {
    (round_trip + RTO_MIN).min(RTO_MAX)
}

/// Samples how long retransmissions delay a message, if each transmission is lost with probability `loss`. Returns
/// `None` if the sender gives up.
pub fn retransmission_delay(loss: f64, round_trip: SimDuration, rng: &mut impl Draw) -> Option<SimDuration> {
    let mut delay = SimDuration::ZERO;
    let mut pause = initial_rto(round_trip);
    for _ in 0..=RETRANSMISSIONS {
        if !rng.chance(loss) {
            return Some(delay);
        }
        delay += pause;
        pause = (pause * 2).min(RTO_MAX);
    }
    None
}

/// The median of [`retransmission_delay`] on a short path, up to the time of the last retransmission.
pub fn median_retransmission_delay(loss: f64) -> SimDuration {
    let losses = libm::log(0.5) / libm::log(loss);
    let tries = transmissions(SimDuration::ZERO, Time::ZERO).take((losses.abs() as usize).saturating_add(1));
    tries.last().unwrap_or_default().since(Time::ZERO)
}

/// Like [`retransmission_delay`], for a message that the next one on its connection follows after `gap`. Unless that is
/// lost too, it reveals the loss before the timeout.
pub fn retransmission_delay_in_stream(
    loss: f64,
    round_trip: SimDuration,
    gap: SimDuration,
    rng: &mut impl Draw,
) -> Option<SimDuration> {
    let delay = retransmission_delay(loss, round_trip, rng)?;
    let is_revealed = gap < RTO_MIN && delay > SimDuration::ZERO && !rng.chance(loss);
    if !is_revealed {
        return Some(delay);
    }
    Some(gap + round_trip + retransmission_delay(loss, round_trip, rng)?)
}

/// The times of all transmissions of a message first sent at `sent`, until the sender gives up.
pub(crate) fn transmissions(round_trip: SimDuration, sent: Time) -> impl Iterator<Item = Time> {
    let pauses = std::iter::successors(Some(initial_rto(round_trip)), |pause| Some((*pause * 2).min(RTO_MAX)));
    let times = pauses.scan(sent, |at, pause| Some(std::mem::replace(at, *at + pause)));
    times.take(RETRANSMISSIONS as usize + 1)
}

/// The first transmission after `now` of a message first sent at `sent`, if any remains.
pub fn transmission_after(round_trip: SimDuration, sent: Time, now: Time) -> Option<Time> {
    transmissions(round_trip, sent).find(|at| *at > now)
}

/// How long after sending a message the sender gives up.
pub(super) fn total_timeout(round_trip: SimDuration) -> SimDuration {
    let mut total = SimDuration::ZERO;
    let mut pause = initial_rto(round_trip);
    for _ in 0..=RETRANSMISSIONS {
        total += pause;
        pause = (pause * 2).min(RTO_MAX);
    }
    total
}

#[cfg(test)]
mod tests {
    use sim_core::Seed;

    use super::*;

    #[test]
    fn the_total_tcp_retransmission_timeout_matches_the_linux_documentation() {
        assert_eq!(total_timeout(SimDuration::ZERO), SimDuration::from_millis(924_600));
    }

    #[test]
    fn zero_loss_delivers_and_total_loss_fails_without_drawing_random_numbers() {
        let mut rng = Seed::new(1).stream("transport");
        let before = rng.clone().next_u64();
        assert_eq!(retransmission_delay(0.0, SimDuration::ZERO, &mut rng), Some(SimDuration::ZERO));
        assert_eq!(retransmission_delay(1.0, SimDuration::ZERO, &mut rng), None);
        assert_eq!(rng.next_u64(), before);
    }

    #[test]
    fn the_median_delay_counts_the_losses_that_most_messages_suffer() {
        assert_eq!(
            [0.0, 0.4, 0.6, 0.8].map(median_retransmission_delay),
            [0, 0, 200, 1_400].map(SimDuration::from_millis)
        );
    }

    #[test]
    fn the_mean_delay_matches_exponential_backoff() {
        // With loss probability p, exactly k consecutive losses have probability p^k (1 - p) and delay the message by
        // (2^k - 1) initial retransmission timeouts.
        let loss = 0.1_f64;
        let pause = 0.3;
        let expected: f64 = (1..8)
            .map(|k| libm::pow(loss, f64::from(k)) * (1.0 - loss) * (libm::exp2(f64::from(k)) - 1.0) * pause)
            .sum();
        let mut rng = Seed::new(2).stream("transport");
        let runs = 400_000;
        let delay: SimDuration =
            (0..runs).filter_map(|_| retransmission_delay(loss, SimDuration::from_millis(100), &mut rng)).sum();
        let mean = delay.as_secs_f64() / f64::from(runs);
        assert!((mean - expected).abs() < 0.02 * expected, "{mean} s, not {expected} s");
    }
}
