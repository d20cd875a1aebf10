//! A long-lived TCP connection that carries messages in one direction, in order.
//!
//! For example, a heartbeat is lost. The next one arrives, but waits behind the gap. Its acknowledgement reveals the
//! gap, so the sender fills it one round trip later (RFC 8985). If no acknowledgement returns, the sender waits for the
//! retransmission timeout, and then sends one packet at a time. Acknowledgements use the opposite direction, so a
//! one-way cut stops the streams of both directions.
//!
//! A receiver that has read nothing for five seconds reconnects, and the waiting messages are lost. That is etcd's
//! `ConnReadTimeout` in `rafthttp`.
//!
//! Not modelled: message sizes, the growth of the congestion window, and the timeout of a stream with nothing to send.

use std::collections::VecDeque;

use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::transport::initial_rto;

/// How long a receiver waits for data before it reconnects.
pub(crate) const READ_TIMEOUT: SimDuration = SimDuration::from_secs(5);
/// The time between two attempts to connect, which is Linux's first timeout for a SYN.
const DIAL_EVERY: SimDuration = SimDuration::from_secs(1);

/// The network between the ends of a stream at one instant.
pub(crate) struct Path<'a> {
    pub(crate) now: Time,
    /// The probability that a packet to the receiver is lost. It is 1 across a cut.
    pub(crate) loss: f64,
    pub(crate) return_loss: f64,
    pub(crate) round_trip: SimDuration,
    pub(crate) rng: &'a mut RequestRng,
}

impl Path<'_> {
    /// The mean congestion window in packets (Mathis et al., 1997), between Linux's minimum and its initial window.
    fn window(&self) -> usize {
        (1.5 / self.loss).sqrt().clamp(2.0, 10.0) as usize
    }
}

#[derive(Clone, Debug)]
struct Segment<T> {
    messages: Vec<T>,
    is_received: bool,
    is_acknowledged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// An acknowledgement reaches the sender, which has more to send.
    Acknowledgement,
    Retransmission,
    Dial,
}

/// The state of both ends of a stream.
#[derive(Clone, Debug)]
pub(crate) struct Stream<T> {
    unsent: Vec<T>,
    /// The sent segments, from the oldest one that is not acknowledged.
    sent: VecDeque<Segment<T>>,
    /// The messages that have got through in order, which the owner takes.
    pub(crate) delivered: Vec<T>,
    /// The number of retransmission timeouts in a row.
    timeouts: u32,
    timer: Option<(Time, Timer)>,
    read_at: Time,
}

impl<T> Default for Stream<T> {
    fn default() -> Stream<T> {
        Stream {
            unsent: Vec::new(),
            sent: VecDeque::new(),
            delivered: Vec::new(),
            timeouts: 0,
            timer: None,
            read_at: Time::ZERO,
        }
    }
}

impl<T> Stream<T> {
    /// When `wake` is next due. `None` if the stream is connected, and all its messages are acknowledged.
    pub(crate) fn due(&self) -> Option<Time> {
        match self.timer? {
            (at, Timer::Dial) => Some(at),
            (at, _) => Some(at.min(self.read_at + READ_TIMEOUT)),
        }
    }

    /// Sends a message, or drops it while there is no connection.
    pub(crate) fn send(&mut self, path: &mut Path<'_>, message: T) {
        match self.timer {
            Some((_, Timer::Dial)) => return,
            Some(_) => {}
            None => self.read_at = path.now,
        }
        self.unsent.push(message);
        self.flush(path);
    }

    pub(crate) fn wake(&mut self, path: &mut Path<'_>) {
        let Some((_, timer)) = self.timer.take() else { return };
        if timer == Timer::Dial || path.now >= self.read_at + READ_TIMEOUT {
            return self.dial(path);
        }

        if timer == Timer::Retransmission {
            self.timeouts += 1;
        }
        if !self.sent.is_empty() {
            self.transmit(path, 0);
        }
        self.flush(path);
    }

    fn dial(&mut self, path: &mut Path<'_>) {
        self.unsent.clear();
        self.sent.clear();
        self.timeouts = 0;

        if path.rng.chance(path.loss) || path.rng.chance(path.return_loss) {
            self.timer = Some((path.now + DIAL_EVERY, Timer::Dial));
        }
    }

    /// Sends the waiting messages as one segment, if the congestion window has room.
    fn flush(&mut self, path: &mut Path<'_>) {
        let window = if self.timeouts > 0 { 1 } else { path.window() };
        let in_flight = self.sent.iter().filter(|segment| !segment.is_acknowledged).count();
        if self.unsent.is_empty() || in_flight >= window {
            return;
        }

        let messages = std::mem::take(&mut self.unsent);
        self.sent.push_back(Segment { messages, is_received: false, is_acknowledged: false });
        self.transmit(path, self.sent.len() - 1);
    }

    fn transmit(&mut self, path: &mut Path<'_>, index: usize) {
        let timeout = initial_rto(path.round_trip) * (1 << self.timeouts);
        self.set_timer(path.now + timeout, Timer::Retransmission);
        if path.rng.chance(path.loss) {
            return;
        }

        self.sent[index].is_received = true;
        for segment in self.sent.iter_mut().take_while(|segment| segment.is_received) {
            if !segment.messages.is_empty() {
                self.read_at = path.now;
                self.delivered.append(&mut segment.messages);
            }
        }

        if !path.rng.chance(path.return_loss) {
            self.acknowledge(path);
        }
    }

    /// Tells the sender which segments the receiver has.
    fn acknowledge(&mut self, path: &Path<'_>) {
        for segment in &mut self.sent {
            segment.is_acknowledged = segment.is_received;
        }
        while self.sent.front().is_some_and(|segment| segment.is_acknowledged) {
            self.sent.pop_front();
            self.timeouts = 0;
            self.timer = None;
        }

        if !self.sent.is_empty() || !self.unsent.is_empty() {
            self.set_timer(path.now + path.round_trip, Timer::Acknowledgement);
        }
    }

    /// Sets the timer, unless it is due earlier.
    fn set_timer(&mut self, at: Time, timer: Timer) {
        if self.timer.is_none_or(|(due, _)| at < due) {
            self.timer = Some((at, timer));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a message every 100 ms for `seconds`. `losses` gives the loss of both directions in each millisecond.
    /// Returns the milliseconds at which each delivered message was sent and delivered.
    fn deliveries(seconds: u64, losses: impl Fn(u64) -> (f64, f64)) -> Vec<(u64, u64)> {
        let mut stream = Stream::default();
        let mut rng = RequestRng::new(1);
        let mut all = Vec::new();
        for ms in 0..seconds * 1_000 {
            let now = Time::ZERO + SimDuration::from_millis(ms);
            let (loss, return_loss) = losses(ms);
            let path = &mut Path { now, loss, return_loss, round_trip: SimDuration::from_millis(1), rng: &mut rng };
            if stream.due() == Some(now) {
                stream.wake(path);
            }
            if ms % 100 == 0 {
                stream.send(path, ms);
            }
            all.extend(stream.delivered.drain(..).map(|sent| (sent, ms)));
        }
        all
    }

    fn cut_until(end: u64) -> impl Fn(u64) -> (f64, f64) {
        move |ms| if ms < end { (1.0, 1.0) } else { (0.0, 0.0) }
    }

    #[test]
    fn the_next_message_reveals_a_lost_one() {
        assert_eq!(deliveries(1, cut_until(1))[..3], [(0, 101), (100, 101), (200, 200)]);
    }

    #[test]
    fn a_short_cut_delays_messages_until_the_next_retransmission() {
        let all = deliveries(1, cut_until(300));
        assert_eq!((all.len(), all[0]), (10, (0, 201 + 402)));
    }

    #[test]
    fn a_long_cut_loses_the_messages_until_the_next_connection() {
        assert_eq!(deliveries(30, cut_until(20_500))[0], (21_000, 21_000));
    }

    #[test]
    fn a_stream_stops_without_acknowledgements() {
        assert_eq!(deliveries(30, |_| (0.0, 1.0)), [(0, 0), (100, 100), (200, 200)]);
    }

    #[test]
    fn a_lossy_stream_delivers_each_message_once_and_in_order() {
        let all = deliveries(110, |ms| if ms < 100_000 { (0.1, 0.1) } else { (0.0, 0.0) });
        assert!(all.iter().map(|(sent, _)| *sent).eq((0..110_000).step_by(100)));
    }
}
