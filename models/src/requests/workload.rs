//! Workloads: the sources of requests, with their origin regions, target endpoints and keys.
//!
//! Each request draws a seed from its workload's stream, in arrival order. Its origin, target, key and all later random
//! draws derive from that seed, so compared strategies see identical traffic (common random numbers).

pub(crate) mod funnel;
mod journey;
pub(crate) mod pause;

pub use gameday_algorithms::ids::WorkloadId;
use gameday_algorithms::ids::{InjectionId, SiteId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::{NodeId, Place, RegionId, ZoneId};
use gameday_algorithms::traffic::{Arrive, Works};
use sim_core::dist::Sampler;
use sim_core::sim::Cx;
use sim_core::{Draw, KeySampler, RequestRng, Rng, SimDuration, Time};

pub use self::funnel::{Funnel, FunnelStep};
pub use self::pause::CalendarClock;
use crate::requests::Requests;
use crate::requests::call::{CallRecord, Origin};
use crate::requests::clients::Clients;
use crate::requests::tokens::Lengths;
use crate::world::{Event, Fact, World};

/// The minimum think time after an instant response, such as a rejection. Without it, a user with zero think time would
/// send requests forever at one instant.
pub(super) const MIN_THINK_TIME: SimDuration = SimDuration::from_millis(1);

/// Separates the random stream that decides whether a session continues from the request's other streams.
const VISIT: u64 = 1 << 34;

/// The branch of a request's random stream that applies the workload's load factor, by dropping the arrival or adding
/// extra ones. Extra arrivals are spread over `EXTRA_ARRIVAL_SPREAD`.
const LOAD: u64 = (1 << 34) + 1;
const EXTRA_ARRIVAL_SPREAD: SimDuration = SimDuration::from_secs(1);

/// The client that a call is made for. It propagates to all downstream calls.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestClient {
    workload: WorkloadId,
    number: ClientNumber,
    pub(crate) priority: u8,
}

/// Either a user's index in a closed workload or a request's index in a recording. The top bit says which.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientNumber(u32);

impl ClientNumber {
    /// The flag that marks the other bits as the number of a recorded request.
    const RECORDED: u32 = 1 << 31;

    pub(crate) fn user(user: u32) -> ClientNumber {
        ClientNumber(user)
    }
}

impl RequestClient {
    /// No client: the call is a probe or background work.
    pub(crate) const NONE: RequestClient =
        RequestClient { workload: WorkloadId(u16::MAX), number: ClientNumber(0), priority: 0 };

    /// The request's index in its workload's recording, if it has one.
    fn recorded(self) -> Option<usize> {
        (self.number.0 & ClientNumber::RECORDED != 0).then_some((self.number.0 & !ClientNumber::RECORDED) as usize)
    }

    /// Returns the index of the simulated user in a closed-loop workload, or 0 for other workloads.
    #[inline]
    pub(crate) fn user(self) -> u32 {
        if self.recorded().is_none() { self.number.0 } else { 0 }
    }

    /// The client's workload, or `None` if there is no client.
    pub(super) fn workload(self) -> Option<WorkloadId> {
        Some(self.workload).filter(|id| *id != RequestClient::NONE.workload)
    }
}

/// A source of client requests.
#[derive(Clone)]
pub struct Workload {
    source: Source,
    requests: Rng,
    origins: Shares<RegionId>,
    targets: Shares<SiteId>,
    keys: Option<KeySampler>,
    priority: u8,
    /// The number of requests started.
    started: u64,
    /// The recorded service times and token counts of the workload's requests, if any.
    works: Works,
    /// The prompt and output lengths of requests without recorded ones.
    lengths: Lengths,
    /// For sessions, a pair: the probability that a user sends another request, and the think time before that request.
    stays: Option<(f64, Sampler)>,
    journeys: Option<Box<journey::Journeys>>,
    /// The latency above which a response counts as slow.
    pub(super) limit: SimDuration,
    /// The load factors that operators have set. The last one applies.
    loads: Vec<(InjectionId, f64)>,
}

/// How a workload generates its requests.
#[derive(Clone)]
pub enum Source {
    /// An open loop: arrivals are independent of the responses.
    Open(Box<ArrivalStream>),
    /// A closed loop: each user thinks, sends a request, waits for the response, and repeats.
    Closed {
        /// The number of users.
        users: u32,
        /// The think time.
        think: Sampler,
    },
    /// Persistent clients, each of which sends a request only to establish its connection.
    Connected(Box<Clients>),
}

/// Arrival times, generated in batches from their own random stream. Batching is faster because the real CPU can
/// overlap most of the work for consecutive arrivals. Only the random numbers must be generated one after another.
#[derive(Clone)]
pub struct ArrivalStream {
    arrive: Box<dyn Arrive>,
    rng: Rng,
    /// The arrivals generated ahead, in reverse order.
    ahead: Vec<Time>,
}

impl ArrivalStream {
    const BATCH: usize = 64;

    /// Creates a stream of the arrivals that `arrive` generates from `rng`.
    pub fn new(arrive: Box<dyn Arrive>, rng: Rng) -> ArrivalStream {
        ArrivalStream { arrive, rng, ahead: Vec::with_capacity(ArrivalStream::BATCH) }
    }

    #[inline(always)]
    fn next(&mut self) -> Option<Time> {
        self.ahead.pop().or_else(|| self.draw_batch())
    }

    /// Draws the next arrivals, and returns the first.
    #[inline(never)]
    fn draw_batch(&mut self) -> Option<Time> {
        let ArrivalStream { arrive, rng, ahead } = self;
        arrive.extend(rng, ahead, ArrivalStream::BATCH);
        ahead.reverse();
        ahead.pop()
    }
}

/// A weighted random choice among values.
#[derive(Clone, Debug)]
pub struct Shares<T>(Vec<(f64, T)>);

impl<T: Copy> Shares<T> {
    /// Creates a weighted choice from `(weight, value)` pairs. Returns `None` if no weight is positive.
    pub fn new(weighted: &[(f64, T)]) -> Option<Shares<T>> {
        let total: f64 = weighted.iter().map(|(weight, _)| weight).sum();
        let mut sum = 0.0;
        let cumulative = weighted.iter().filter(|(weight, _)| *weight > 0.0).map(|&(weight, value)| {
            sum += weight;
            (sum / total, value)
        });
        (total > 0.0).then(|| Shares(cumulative.collect()))
    }

    /// Picks a value at random, by weight. If there is only one value, no random number is consumed.
    #[inline(always)]
    pub(crate) fn pick(&self, rng: &mut RequestRng) -> T {
        let (last, others) = self.0.split_last().expect("shares are never empty");
        if others.is_empty() {
            return last.1;
        }
        let at = rng.unit();
        // Find the index by counting the cumulative weights up to `at`. A search would need an unpredictable branch.
        let index = others.iter().map(|(share, _)| usize::from(at >= *share)).sum::<usize>();
        self.0[index].1
    }
}

impl Workload {
    /// Creates a workload that draws the seed of each request from `requests`.
    pub fn new(source: Source, requests: Rng, origins: Shares<RegionId>, targets: Shares<SiteId>) -> Workload {
        let works = Works::default();
        Workload {
            source,
            requests,
            origins,
            targets,
            keys: None,
            priority: 0,
            started: 0,
            works,
            lengths: Lengths::default(),
            stays: None,
            journeys: None,
            limit: SimDuration::MAX,
            loads: Vec::new(),
        }
    }

    /// Gives the requests recorded service times and token counts, in arrival order.
    pub fn with_works(self, works: Works) -> Workload {
        Workload { works, ..self }
    }

    /// Enables sessions: after each response, the user thinks and sends another request with probability `stay`.
    pub fn with_visits(self, stay: f64, think: Sampler) -> Workload {
        Workload { stays: Some((stay, think)), ..self }
    }

    /// Sets the distribution from which each request draws its data key, such as a cache key.
    pub fn with_keys(self, keys: KeySampler) -> Workload {
        Workload { keys: Some(keys), ..self }
    }

    /// Sets the prompt and output lengths.
    pub fn with_lengths(self, lengths: Lengths) -> Workload {
        Workload { lengths, ..self }
    }

    /// Sets the priority of the workload's requests. Higher priorities are served first, and 0 is the lowest.
    pub fn with_priority(self, priority: u8) -> Workload {
        Workload { priority, ..self }
    }

    /// Sets the latency above which a response counts as slow. The cause of each slow response is reported.
    pub fn with_limit(self, limit: SimDuration) -> Workload {
        Workload { limit, ..self }
    }

    /// The number of requests started.
    pub(crate) fn started(&self) -> u64 {
        self.started
    }

    /// Returns the workload's persistent clients, or `None` for an open or closed workload.
    #[inline]
    pub(crate) fn clients(&self) -> Option<&Clients> {
        if let Source::Connected(clients) = &self.source { Some(clients) } else { None }
    }

    /// Whether this is a closed-loop workload, which has a fixed number of users.
    pub(super) fn is_closed(&self) -> bool {
        matches!(self.source, Source::Closed { .. })
    }

    pub(super) fn clients_mut(&mut self) -> Option<&mut Clients> {
        if let Source::Connected(clients) = &mut self.source { Some(clients) } else { None }
    }

    #[inline(always)]
    fn next_arrival(&mut self) -> Option<Time> {
        match &mut self.source {
            Source::Open(arrivals) => arrivals.next(),
            Source::Closed { .. } | Source::Connected(_) => None,
        }
    }

    /// Builds a client's call, sampling its region, target and key. Newly created keys are counted in `new_keys`.
    #[inline(always)]
    pub(super) fn call(
        &self,
        id: WorkloadId,
        number: ClientNumber,
        seed: RequestRng,
        now: Time,
        new_keys: &mut u64,
    ) -> CallRecord {
        let mut rng = seed.branch(0);
        let region = self.origins.pick(&mut rng);
        let site = self.targets.pick(&mut rng);
        let key = match &self.keys {
            Some(keys) => keys.draw(&mut rng, new_keys),
            None => rng.next_u64(),
        };
        let client = RequestClient { workload: id, number, priority: self.priority };
        CallRecord { client, key, rng, ..CallRecord::new(Origin::Workload(id), site, client_place(region), seed, now) }
    }

    /// Returns the position of an open workload's next request in the recording that it replays. Returns the default
    /// value if there is no recording.
    #[inline]
    fn next_client(&self) -> ClientNumber {
        self.works
            .index(self.started)
            .map_or(ClientNumber::default(), |index| ClientNumber(index | ClientNumber::RECORDED))
    }
}

/// A client has dummy zone and node ids, so that it is never local to any replica.
#[inline(always)]
fn client_place(region: RegionId) -> Place {
    Place { region, zone: ZoneId(u16::MAX), node: NodeId(u32::MAX) }
}

impl World {
    /// Handles the arrival of an open workload's request, and schedules the next arrival.
    #[inline(always)]
    pub(crate) fn arrive(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId) {
        let workload = &mut self.requests.workloads[id];
        if let Some(next) = workload.next_arrival() {
            cx.at(next, Event::Arrive(id));
        }
        let seed = RequestRng::new(workload.requests.next_u64());
        let number = workload.next_client();
        if workload.loads.is_empty() || self.apply_load_factor(cx, id, seed) {
            self.start_request(cx, id, number, seed);
        }
    }

    /// Applies the load factor to an arrival: schedules any extra requests, and returns whether this one is sent.
    #[cold]
    fn apply_load_factor(&self, cx: &mut Cx<'_, World>, workload: WorkloadId, seed: RequestRng) -> bool {
        let mut rng = seed.branch(LOAD);
        let coming = (self.load(workload) + rng.unit()) as u32;
        for _ in 1..coming {
            let seed = RequestRng::new(rng.next_u64());
            cx.after(EXTRA_ARRIVAL_SPREAD.scale(rng.unit()), Event::AskAgain { workload, seed });
        }
        coming > 0
    }

    /// Returns a workload's current load factor, where 1 is its configured rate.
    pub fn load(&self, workload: WorkloadId) -> f64 {
        self.requests.workloads[workload].loads.last().map_or(1.0, |(_, share)| *share)
    }

    /// Starts a client's request, or their journey.
    pub(crate) fn start_request(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: WorkloadId,
        number: ClientNumber,
        seed: RequestRng,
    ) {
        let workload = &mut self.requests.workloads[id];
        if workload.journeys.is_some() {
            return self.start_journey(cx, id, number, seed);
        }
        let call = workload.call(id, number, seed, cx.now, &mut self.requests.new_keys);
        workload.started += 1;
        self.send_request(cx, id, call);
    }

    #[inline(always)]
    fn send_request(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, call: CallRecord) {
        self.requests.begun += 1;
        if !(self.fast_path && self.request_fast_path(cx, id, &call)) {
            // Pass a copy, so that the compiler need not store the record in memory on the fast path.
            self.start_request_general(cx, id, CallRecord { ..call });
        }
    }

    #[inline(never)]
    fn start_request_general(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, call: CallRecord) {
        let call = if self.requests.workloads[id].clients().is_some() { Clients::with_client_key(call) } else { call };
        let site = call.site;
        let client = Some((id, call.from.region));
        let number = call.seed.number();
        let service = self.requests.plan.sites[site].service;
        let call = self.requests.begin(cx, || call);
        cx.emit(Fact::Called { site, service, customer: client, call, parent: None, number });
        self.admit(cx, call, 0);
    }
}

impl Requests {
    /// Adds a workload and returns its id.
    pub(crate) fn add_workload(&mut self, workload: Workload) -> WorkloadId {
        assert!(workload.works.len() < ClientNumber::RECORDED as usize, "more than 2^31 recorded requests");
        if workload.clients().is_some() {
            // Avoid the fast path, which does not record the replica that a client connects to.
            workload.targets.0.iter().for_each(|(_, site)| self.plan.sites[*site].keep_connected());
        }
        self.workloads.push(workload)
    }

    /// The load factors that operators have set for a workload.
    pub(crate) fn loads(&mut self, id: WorkloadId) -> &mut Vec<(InjectionId, f64)> {
        &mut self.workloads[id].loads
    }

    /// Schedules each workload's first arrivals.
    pub(crate) fn start_workloads(&mut self, cx: &mut Cx<'_, World>) {
        for id in self.workloads.ids() {
            if let Some(first) = self.workloads[id].next_arrival() {
                cx.at(first, Event::Arrive(id));
            }
            if let Source::Closed { users, .. } = self.workloads[id].source {
                (0..users).for_each(|user| self.think(cx, id, user, SimDuration::ZERO));
            }
        }
    }

    /// The recorded service time of a client's request.
    pub(crate) fn recorded_work(&self, client: RequestClient) -> SimDuration {
        let work = client.recorded().and_then(|number| self.workloads[client.workload].works.get(number));
        work.expect("the request has a recorded service time")
    }

    /// Returns the prompt and output token counts of a client's request. For a call without a client, such as a probe,
    /// both counts are 1.
    pub(crate) fn tokens(&self, client: RequestClient, request: RequestRng) -> (u32, u32) {
        if client.workload == RequestClient::NONE.workload {
            return (1, 1);
        }
        let Workload { works, lengths, .. } = &self.workloads[client.workload];
        client.recorded().and_then(|number| works.tokens(number)).unwrap_or_else(|| lengths.for_request(request))
    }

    /// The seed of a workload's next request.
    #[inline(always)]
    pub(crate) fn next_seed(&mut self, workload: WorkloadId) -> RequestRng {
        RequestRng::new(self.workloads[workload].requests.next_u64())
    }

    /// Handles the response to a client's request. A user of a closed workload or session may then think and send
    /// another.
    #[inline(always)]
    pub(crate) fn answered(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: WorkloadId,
        client: RequestClient,
        (outcome, latency): (Outcome, SimDuration),
        seed: RequestRng,
    ) {
        let workload = &self.workloads[id];
        if workload.journeys.is_some() {
            self.continue_journey(cx, id, client.user(), (outcome, latency));
        } else if workload.stays.is_some() || matches!(workload.source, Source::Closed { .. }) {
            self.stay(
                cx,
                id,
                client,
                if latency == SimDuration::ZERO { MIN_THINK_TIME } else { SimDuration::ZERO },
                seed,
            );
        }
    }

    fn stay(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: WorkloadId,
        client: RequestClient,
        least: SimDuration,
        seed: RequestRng,
    ) {
        let Some((stay, think)) = &self.workloads[id].stays else {
            return self.think(cx, id, client.user(), least);
        };
        let mut seed = seed.branch(VISIT);
        if seed.chance(*stay) {
            let span = think.draw(&mut seed).max(least);
            cx.after(span, Event::AskAgain { workload: id, seed });
        }
    }

    fn think(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, user: u32, least: SimDuration) {
        let workload = &mut self.workloads[id];
        let Source::Closed { think, .. } = &workload.source else {
            unreachable!("only closed workloads have think time")
        };
        let span = think.draw(&mut workload.requests).max(least);
        cx.after(span, Event::Think { workload: id, user });
    }
}
