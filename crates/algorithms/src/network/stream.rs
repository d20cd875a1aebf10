//! A long-lived TCP connection that carries messages in one direction, in order, as Linux does.
//!
//! For example, a heartbeat is lost. The next one arrives, but waits behind the gap. Its acknowledgement reveals the
//! gap, so the sender fills it (RFC 8985). If no acknowledgement returns, the sender sends a probe, then waits for the
//! retransmission timeout, and then sends one packet at a time. Acknowledgements use the opposite direction, so a
//! one-way cut stops the streams of both directions.
//!
//! A receiver that has read nothing for five seconds reconnects, and the waiting messages are lost. That is etcd's
//! `ConnReadTimeout` in `rafthttp`.
//!
//! Not modelled: message sizes, the receiver's window, and the longer dial timeout that comes with a longer election
//! timeout.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use sim_core::{RequestRng, SimDuration, Time};

use super::congestion::{RoundTrip, Window};
use super::impairment::Impairment;

/// How long a receiver waits for data before it reconnects.
pub(crate) const READ_TIMEOUT: SimDuration = SimDuration::from_secs(5);
/// The time between two keepalives of an idle stream.
pub(crate) const KEEPALIVE_EVERY: SimDuration = SimDuration::from_nanos(READ_TIMEOUT.as_nanos() / 3);
/// The time from one attempt to connect to the next: etcd's `peerDialTimeout`, and the time that Go takes to notice.
const DIAL_EVERY: SimDuration = SimDuration::from_millis(2_001);
/// Linux's first timeout for a SYN, and the steps to which its timer wheel rounds that up.
const SYN_TIMEOUT: SimDuration = SimDuration::from_secs(1);
const TIMER_STEP: SimDuration = SimDuration::from_millis(32);
/// The number of messages of about 100 bytes that fit into one packet.
const MESSAGES_PER_PACKET: usize = 14;

/// The network between the ends of a stream at one instant.
pub(crate) struct Path<'a> {
    pub(crate) now: Time,
    /// The directions to the receiver and back. `None` stands for a cut.
    pub(crate) directions: [Option<&'a Impairment>; 2],
    /// The one-way latency without faults.
    pub(crate) latency: SimDuration,
    pub(crate) rng: &'a mut RequestRng,
}

const THERE: usize = 0;
const BACK: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    InFlight,
    /// Resent in the packet of an earlier segment.
    Merged,
    Lost,
    Acknowledged,
}

#[derive(Clone, Debug)]
struct Segment<T> {
    /// Empty once the receiver has read them.
    messages: Vec<T>,
    size: usize,
    /// What the sender believes.
    state: State,
    /// The latest transmission.
    stamp: Stamp,
    is_resent: bool,
    /// The number of packets that had arrived with the first copy of this segment. `u64::MAX` until then.
    receipt: u64,
}

/// The time of a transmission, and a number that orders simultaneous ones.
type Stamp = (Time, u64);

#[derive(Clone, Debug)]
enum Packet {
    Data { segments: Range<usize>, stamp: Stamp },
    Acknowledgement(Acknowledgement),
}

#[derive(Clone, Copy, Debug)]
struct Acknowledgement {
    /// The number of packets that have arrived.
    receipts: u64,
    /// The transmission that arrived last.
    cause: Stamp,
    /// When the last packet that arrived in order was sent (RFC 7323).
    echo: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Timer {
    Probe,
    Retransmission,
    Keepalive,
    Dial,
    /// Repeats the SYN of the attempt that began at this time.
    Syn(Time),
    Connected,
}

/// An episode of loss, which reduces the window once.
#[derive(Clone, Copy, Debug)]
struct Recovery {
    since: Time,
    /// The episode ends when this many segments are acknowledged.
    segments: usize,
    /// The window to restore if nothing was lost after all (RFC 3522).
    earlier_window: Window,
    has_timed_out: bool,
}

/// The state of both ends of a stream.
#[derive(Clone, Debug)]
pub(crate) struct Stream<T> {
    unsent: VecDeque<T>,
    /// The sent segments, from the oldest one that is not acknowledged. `first` is its number.
    sent: VecDeque<Segment<T>>,
    first: usize,
    /// The packets on their way, by arrival.
    packets: BTreeMap<Stamp, Packet>,
    transmissions: u64,
    /// The latest arrival in each direction.
    arrivals: [Time; 2],
    receipts: u64,
    echo: Time,
    read_at: Time,
    /// The message to send unless another comes first. `read_at` is exact while there is one.
    keepalive: Option<T>,
    /// The messages that have got through in order, which the owner takes.
    pub(crate) delivered: Vec<T>,
    round_trip: RoundTrip,
    window: Window,
    recovery: Option<Recovery>,
    has_probed: bool,
    /// The number of retransmission timeouts in a row.
    timeouts: u32,
    timer: Option<(Time, Timer)>,
}

impl<T> Default for Stream<T> {
    fn default() -> Stream<T> {
        Stream {
            unsent: VecDeque::new(),
            sent: VecDeque::new(),
            first: 0,
            packets: BTreeMap::new(),
            transmissions: 0,
            arrivals: [Time::ZERO; 2],
            receipts: 0,
            echo: Time::ZERO,
            read_at: Time::ZERO,
            keepalive: None,
            delivered: Vec::new(),
            round_trip: RoundTrip::default(),
            window: Window::default(),
            recovery: None,
            has_probed: false,
            timeouts: 0,
            timer: None,
        }
    }
}

impl<T: Clone> Stream<T> {
    /// When `wake` is next due. `None` if the stream is connected, and all its messages are acknowledged.
    pub(crate) fn due(&self) -> Option<Time> {
        let arrival = self.packets.first_key_value().map(|((at, _), _)| *at);
        let timeout = (!self.sent.is_empty()).then(|| self.read_at + READ_TIMEOUT);
        [arrival, timeout, self.timer.map(|(at, _)| at)].into_iter().flatten().min()
    }

    /// Whether every message has arrived and the timeout is back to normal, so that the next may bypass the stream.
    pub(crate) fn is_drained(&self) -> bool {
        self.timer.is_none() && self.round_trip.is_settled()
    }

    /// Sends a message, or drops it while there is no connection.
    pub(crate) fn send(&mut self, path: &mut Path<'_>, message: T) {
        if self.is_closed() {
            return;
        }
        if self.transmissions == 0 {
            self.round_trip = RoundTrip::new(path.latency * 2);
        }
        if self.keepalive.take().is_none() && self.sent.is_empty() {
            self.read_at = path.now;
        }

        self.unsent.push_back(message);
        if self.flush(path) && self.timeouts == 0 && !self.has_probed {
            self.set_timer(path.now);
        }
    }

    /// Plans a keepalive on a stream whose receiver has read nothing for `silence`, unless the stream is in use.
    pub(crate) fn keep_alive(&mut self, now: Time, message: T, silence: SimDuration) {
        if self.timer.is_none() {
            self.read_at = Time::ZERO + now.since(Time::ZERO).saturating_sub(silence);
            self.keepalive = Some(message);
            self.timer = Some((now.max(self.read_at + KEEPALIVE_EVERY), Timer::Keepalive));
        }
    }

    /// Handles the next packet or timer, which must be due.
    pub(crate) fn wake(&mut self, path: &mut Path<'_>) {
        if let Some(entry) = self.packets.first_entry().filter(|entry| entry.key().0 <= path.now) {
            return match entry.remove() {
                Packet::Data { segments, stamp } if path.directions[THERE].is_some() => {
                    self.receive(path, segments, stamp)
                }
                Packet::Acknowledgement(acknowledgement) if path.directions[BACK].is_some() => {
                    self.acknowledge(path, acknowledgement)
                }
                // A cut also stops the packets that are on their way.
                _ => {}
            };
        }

        match self.timer.take_if(|(at, _)| *at <= path.now) {
            Some((_, Timer::Probe)) => self.probe(path),
            Some((_, Timer::Retransmission)) => self.time_out(path),
            Some((_, Timer::Connected)) => {}
            Some((_, Timer::Keepalive)) => {
                let message = self.keepalive.clone().expect("the timer has a message");
                self.send(path, message);
            }
            Some((_, Timer::Syn(began))) => self.send_syn(path, (began + DIAL_EVERY, Timer::Dial)),
            Some((_, Timer::Dial)) | None => self.dial(path),
        }
    }

    fn is_closed(&self) -> bool {
        matches!(self.timer, Some((_, Timer::Dial | Timer::Syn(_) | Timer::Connected)))
    }

    fn dial(&mut self, path: &mut Path<'_>) {
        *self = Stream::default();

        let repeated_at = Time::from_nanos((path.now + SYN_TIMEOUT).as_nanos().next_multiple_of(TIMER_STEP.as_nanos()));
        self.send_syn(path, (repeated_at, Timer::Syn(path.now)));
    }

    fn send_syn(&mut self, path: &mut Path<'_>, if_lost: (Time, Timer)) {
        let handshake = self.arrival(path, BACK).zip(self.arrival(path, THERE));
        self.timer = Some(match handshake {
            Some((there, back)) => (there + back.since(path.now), Timer::Connected),
            None => if_lost,
        });
    }

    /// Draws the arrival of a packet that is sent now. `None` if it is lost.
    fn arrival(&mut self, path: &mut Path<'_>, direction: usize) -> Option<Time> {
        let impairment = path.directions[direction]?;
        let arrival = path.now + path.latency + impairment.draw_delay(path.rng)?;
        let earliest = if impairment.has_delay() { self.arrivals[direction] } else { path.now };
        self.arrivals[direction] = arrival.max(earliest);
        Some(self.arrivals[direction] + impairment.draw_detour(path.rng))
    }

    fn post(&mut self, path: &mut Path<'_>, direction: usize, packet: Packet) {
        if let Some(arrival) = self.arrival(path, direction) {
            self.packets.insert((arrival, self.transmissions), packet);
        }
        self.transmissions += 1;
    }

    fn in_flight(&self) -> usize {
        self.sent.iter().filter(|segment| segment.state == State::InFlight).count()
    }

    /// Sends lost segments and then new messages, while the window has room. Returns whether it sent anything.
    fn flush(&mut self, path: &mut Path<'_>) -> bool {
        let earlier = self.transmissions;
        for _ in self.in_flight()..self.window.packets() {
            match self.sent.iter().position(|segment| segment.state == State::Lost) {
                Some(index) => self.resend(path, index),
                None if self.unsent.is_empty() => break,
                None => self.send_segment(path),
            }
        }
        self.transmissions > earlier
    }

    fn send_segment(&mut self, path: &mut Path<'_>) {
        let size = self.unsent.len().min(MESSAGES_PER_PACKET);
        let messages = self.unsent.drain(..size).collect();
        let stamp = (path.now, self.transmissions);
        let number = self.first + self.sent.len();

        self.sent.push_back(Segment {
            messages,
            size,
            state: State::InFlight,
            stamp,
            is_resent: false,
            receipt: u64::MAX,
        });
        self.post(path, THERE, Packet::Data { segments: number..number + 1, stamp });
    }

    /// Resends a segment, with the lost ones after it that fit into its packet (`tcp_retrans_collapse`).
    fn resend(&mut self, path: &mut Path<'_>, index: usize) {
        let stamp = (path.now, self.transmissions);
        let mut segments = self.first + index..self.first + index;
        let mut size = 0;
        for segment in self.sent.range_mut(index..) {
            size += segment.size;
            if !segments.is_empty() && (segment.state != State::Lost || size > MESSAGES_PER_PACKET) {
                break;
            }
            segment.state = if segments.is_empty() { State::InFlight } else { State::Merged };
            segment.stamp = stamp;
            segment.is_resent = true;
            segments.end += 1;
        }

        self.post(path, THERE, Packet::Data { segments, stamp });
    }

    fn receive(&mut self, path: &mut Path<'_>, segments: Range<usize>, stamp: Stamp) {
        let expected = self.first + self.sent.iter().take_while(|segment| segment.receipt < u64::MAX).count();
        if (segments.start..=segments.end).contains(&expected) {
            self.echo = self.echo.max(stamp.0);
        }

        self.receipts += 1;
        for index in segments.filter_map(|number| number.checked_sub(self.first)) {
            self.sent[index].receipt = self.receipts.min(self.sent[index].receipt);
        }

        for segment in self.sent.iter_mut().take_while(|segment| segment.receipt < u64::MAX) {
            if !segment.messages.is_empty() {
                self.read_at = path.now;
                self.delivered.append(&mut segment.messages);
            }
        }

        let acknowledgement = Acknowledgement { receipts: self.receipts, cause: stamp, echo: self.echo };
        self.post(path, BACK, Packet::Acknowledgement(acknowledgement));
    }

    fn acknowledge(&mut self, path: &mut Path<'_>, Acknowledgement { receipts, cause, echo }: Acknowledgement) {
        let in_flight = self.in_flight();
        let mut oldest = None;
        for (index, segment) in self.sent.iter_mut().enumerate() {
            if segment.state != State::Acknowledged && segment.receipt <= receipts {
                segment.state = State::Acknowledged;
                oldest.get_or_insert(index);
            }
        }
        let Some(oldest) = oldest else { return };
        let delivered = in_flight - self.in_flight();

        // The echo is old if an acknowledgement was lost, so each such timeout makes the next one longer.
        if !self.sent[oldest].is_resent {
            self.round_trip.observe(path.now.since(self.sent[oldest].stamp.0));
        } else if oldest == 0 {
            self.round_trip.observe(path.now.since(echo));
        }
        self.timeouts = 0;

        while self.sent.pop_front_if(|segment| segment.state == State::Acknowledged).is_some() {
            self.first += 1;
            self.has_probed = false;
            self.end_recovery(echo);
        }

        let is_new_loss = self.recovery.is_none();
        self.mark_lost(path.now, cause);
        if self.recovery.is_some_and(|recovery| !recovery.has_timed_out) {
            self.window.conserve(delivered, self.in_flight(), is_new_loss);
        } else if oldest == 0 {
            self.window.grow(delivered, in_flight, &self.round_trip);
        }

        self.flush(path);
        self.set_timer(path.now);
    }

    /// Ends the recovery if it is complete, or if a packet that was `sent` before it has filled the gap.
    fn end_recovery(&mut self, sent: Time) {
        if let Some(recovery) = self.recovery.take_if(|recovery| sent < recovery.since) {
            self.window = recovery.earlier_window;
            for segment in self.sent.iter_mut().filter(|segment| segment.state == State::Lost) {
                segment.state = State::InFlight;
            }
        }

        let completed = self.recovery.take_if(|recovery| recovery.segments <= self.first);
        if completed.is_some_and(|recovery| !recovery.has_timed_out) {
            self.window.reopen();
        }
    }

    /// Gives up the unacknowledged segments that were sent `before` a transmission.
    fn mark_lost(&mut self, now: Time, before: Stamp) {
        let segments = self.first + self.sent.len();
        for segment in &mut self.sent {
            if segment.state == State::Acknowledged || segment.stamp >= before {
                continue;
            }
            segment.state = State::Lost;
            if self.recovery.is_none() {
                self.recovery =
                    Some(Recovery { since: now, segments, earlier_window: self.window, has_timed_out: false });
                self.window.reduce();
            }
        }
    }

    fn probe(&mut self, path: &mut Path<'_>) {
        if self.unsent.is_empty() {
            self.resend(path, self.sent.len() - 1);
        } else {
            self.send_segment(path);
        }

        self.has_probed = true;
        self.timer = Some((path.now + self.round_trip.timeout(0), Timer::Retransmission));
    }

    fn time_out(&mut self, path: &mut Path<'_>) {
        self.mark_lost(path.now, (Time::MAX, 0));
        if let Some(recovery) = &mut self.recovery {
            recovery.has_timed_out = true;
        }
        self.window.collapse();
        self.timeouts += 1;

        self.flush(path);
        self.set_timer(path.now);
    }

    fn set_timer(&mut self, now: Time) {
        self.timer = self.sent.front().map(|segment| {
            let timeout = now.max(segment.stamp.0 + self.round_trip.timeout(self.timeouts));
            if self.recovery.is_some() || self.has_probed {
                return (timeout, Timer::Retransmission);
            }
            (timeout.min(now + self.round_trip.probe_timeout(self.sent.len())), Timer::Probe)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a message every 100 ms for `seconds`, with a latency of 1 ms. `losses` gives the loss of both directions in
    /// each millisecond. Returns the milliseconds at which each delivered message was sent and delivered.
    fn deliveries(seconds: u64, losses: impl Fn(u64) -> [f64; 2]) -> Vec<(u64, u64)> {
        let mut stream = Stream::default();
        let mut rng = RequestRng::new(1);
        let mut all = Vec::new();
        for ms in 0..seconds * 1_000 {
            let now = Time::ZERO + SimDuration::from_millis(ms);
            let impairments = losses(ms).map(|loss| Impairment { loss, ..Impairment::default() });
            let directions = impairments.each_ref().map(Some);
            let path = &mut Path { now, directions, latency: SimDuration::from_millis(1), rng: &mut rng };

            while stream.due().is_some_and(|time| time <= now) {
                stream.wake(path);
            }
            if ms % 100 == 0 {
                stream.send(path, ms);
            }
            all.extend(stream.delivered.drain(..).map(|sent| (sent, ms)));
        }
        all
    }

    fn cut_until(end: u64) -> impl Fn(u64) -> [f64; 2] {
        move |ms| [f64::from(ms < end); 2]
    }

    #[test]
    fn the_next_message_reveals_a_lost_one() {
        assert_eq!(deliveries(1, cut_until(1))[..3], [(0, 103), (100, 103), (200, 201)]);
    }

    #[test]
    fn a_short_cut_delays_messages_until_the_next_retransmission() {
        // The probe follows the second message by 12 ms. Two timeouts of 202 ms and 404 ms come next.
        let all = deliveries(1, cut_until(500));
        assert_eq!((all.len(), all[0]), (10, (0, 112 + 202 + 404 + 1)));
    }

    #[test]
    fn a_long_cut_loses_the_messages_until_the_next_connection() {
        assert_eq!(deliveries(30, cut_until(20_500))[0], (21_100, 21_101));
    }

    #[test]
    fn a_stream_stops_without_acknowledgements() {
        assert_eq!(deliveries(30, |_| [0.0, 1.0]), [(0, 1), (100, 101), (200, 201), (300, 301)]);
    }

    #[test]
    fn a_lossy_stream_delivers_each_message_once_and_in_order() {
        let all = deliveries(110, |ms| [if ms < 100_000 { 0.1 } else { 0.0 }; 2]);
        assert!(all.iter().map(|(sent, _)| *sent).eq((0..110_000).step_by(100)));
    }
}
