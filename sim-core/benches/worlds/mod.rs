//! The benchmark workloads: an M/M/1 queue, PHOLD (a standard event queue benchmark), and requests whose timeouts are
//! almost all cancelled.
//!
//! `cargo bench` times them on this kernel, and tests/peers runs the same work on other simulation engines. All engines
//! use [`BenchRng`], so they draw the same random numbers at the same cost.

use std::collections::VecDeque;

use sim_core::{Cx, Draw, EventHandle, Rng, Seed, Sim, SimDuration, Time, World, ziggurat};

/// The randomness of a run: one ChaCha8 stream.
pub(crate) struct BenchRng(Rng);

impl BenchRng {
    pub(crate) fn new() -> BenchRng {
        BenchRng(Seed::new(1).stream("engines"))
    }

    /// Samples an exponential distribution with mean 1.
    pub(crate) fn exponential(&mut self) -> f64 {
        ziggurat::exponential(&mut self.0)
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound)
    }
}

/// The result of a benchmark run: the units of work done, for computing the time per unit, and a checksum to verify
/// that all engines did the same work.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    /// Events executed (M/M/1, PHOLD) or requests ended (cancellation).
    pub(crate) units: u64,
    /// A checksum: the sum of response times in ns (M/M/1), the sum of the visited objects' indices (PHOLD), or the
    /// number of timeouts (cancellation).
    pub(crate) check: u64,
}

/// The arrivals per second in the M/M/1 benchmark, whose server has a mean service time of 1 s.
pub(crate) const ARRIVAL_RATE: f64 = 0.9;

#[derive(Clone, Copy, Hash)]
enum Visit {
    Arrival,
    Departure,
}

struct Shop {
    rng: BenchRng,
    /// The arrival times of the requests in the system, oldest first.
    present: VecDeque<Time>,
    response_total: SimDuration,
}

impl World for Shop {
    type Event = Visit;
    type Fact = ();

    fn handle(&mut self, cx: &mut Cx<'_, Self>, event: Visit) {
        let begins_service = match event {
            Visit::Arrival => {
                cx.after(SimDuration::from_secs_f64(self.rng.exponential() / ARRIVAL_RATE), Visit::Arrival);
                self.present.push_back(cx.now);
                self.present.len() == 1
            }
            Visit::Departure => {
                let arrival = self.present.pop_front().expect("a request is in service");
                self.response_total += cx.now.since(arrival);
                !self.present.is_empty()
            }
        };
        if begins_service {
            cx.after(SimDuration::from_secs_f64(self.rng.exponential()), Visit::Departure);
        }
    }
}

/// Simulates an M/M/1 queue for `horizon` of simulated time.
pub(crate) fn mm1(horizon: SimDuration) -> Tally {
    let shop = Shop { rng: BenchRng::new(), present: VecDeque::new(), response_total: SimDuration::ZERO };
    let mut sim = Sim::new(shop, ());
    sim.prime(|_, cx| cx.after(SimDuration::ZERO, Visit::Arrival));
    sim.run_until(Time::ZERO + horizon);
    Tally { units: sim.events(), check: sim.world().response_total.as_nanos() }
}

struct Objects {
    rng: BenchRng,
    visits: Vec<u32>,
}

impl World for Objects {
    /// The index of the object that receives the event.
    type Event = u32;
    type Fact = ();

    fn handle(&mut self, cx: &mut Cx<'_, Self>, object: u32) {
        self.visits[object as usize] += 1;
        let next = self.rng.below(self.visits.len()) as u32;
        cx.after(SimDuration::from_secs_f64(self.rng.exponential()), next);
    }
}

/// Runs the PHOLD benchmark (Fujimoto 1990). Each of the `objects` starts with one event, which keeps moving to a
/// random object after an exponential delay with a mean of 1 s.
pub(crate) fn phold(objects: u32, horizon: SimDuration) -> Tally {
    let mut sim = Sim::new(Objects { rng: BenchRng::new(), visits: vec![0; objects as usize] }, ());
    sim.prime(|_, cx| (0..objects).for_each(|object| _ = cx.after(SimDuration::ZERO, object)));
    sim.run_until(Time::ZERO + horizon);
    Tally { units: sim.events(), check: visits_check(&sim.world().visits) }
}

/// Computes the PHOLD checksum: the sum of each object's index times its visit count.
pub(crate) fn visits_check(visits: &[u32]) -> u64 {
    visits.iter().zip(0..).map(|(&visits, object): (_, u64)| u64::from(visits) * object).sum()
}

/// The number of clients in the cancellation benchmark. Each keeps one request in flight.
pub(crate) const CLIENTS: u32 = 1_024;

/// The request timeout in seconds. With a mean response time of 1 s, 1% of the requests exceed it.
pub(crate) const TIMEOUT: f64 = 4.605;

#[derive(Clone, Copy, Hash)]
enum Ending {
    Response(u32),
    Timeout(u32),
}

struct Clients {
    rng: BenchRng,
    timeout: SimDuration,
    /// The pending response and timeout events of each client's request.
    pending: Vec<Option<(EventHandle, EventHandle)>>,
    ended: u64,
    timed_out: u64,
}

impl Clients {
    fn request(&mut self, cx: &mut Cx<'_, Clients>, client: u32) {
        let response = cx.after(SimDuration::from_secs_f64(self.rng.exponential()), Ending::Response(client));
        let timeout = cx.after(self.timeout, Ending::Timeout(client));
        self.pending[client as usize] = Some((response, timeout));
    }
}

impl World for Clients {
    type Event = Ending;
    type Fact = ();

    fn handle(&mut self, cx: &mut Cx<'_, Self>, event: Ending) {
        let (Ending::Response(client) | Ending::Timeout(client)) = event;
        let (response, timeout) = self.pending[client as usize].take().expect("a request is in flight");
        self.ended += 1;
        if let Ending::Timeout(_) = event {
            self.timed_out += 1;
            cx.cancel(response);
        } else {
            cx.cancel(timeout);
        }
        self.request(cx, client);
    }
}

/// Runs the cancellation benchmark, in which [`CLIENTS`] clients send requests back to back. Each request schedules a
/// response (exponential, mean 1 s) and a timeout. The earlier event cancels the other, so 99% of the timeouts are
/// cancelled.
pub(crate) fn cancel(horizon: SimDuration) -> Tally {
    let pending = vec![None; CLIENTS as usize];
    let clients =
        Clients { rng: BenchRng::new(), timeout: SimDuration::from_secs_f64(TIMEOUT), pending, ended: 0, timed_out: 0 };
    let mut sim = Sim::new(clients, ());
    sim.prime(|clients, cx| (0..CLIENTS).for_each(|client| clients.request(cx, client)));
    sim.run_until(Time::ZERO + horizon);
    Tally { units: sim.world().ended, check: sim.world().timed_out }
}
