//! A steady-state experiment: a system under constant load, with its scenario, replications and their metrics.
//!
//! A queue at a high utilisation `rho` approaches its steady state slowly, over about `1 / (1 - sqrt(rho))^2` service
//! times (its relaxation time). Starting empty would bias most of a run, so the queue is first loaded at full capacity
//! for a quarter of that time. At full capacity, the queue length is a random walk without drift. By the end of that
//! period, the mean of its square has reached the steady-state value.
//!
//! The square is what must match, because the long-run bias from starting with a queue of length `x` depends on `x^2 /
//! 2`. That follows from approximating the queue by reflected Brownian motion and solving its Poisson equation.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use models::outcome::Outcome;
use models::service::ServiceId;
use models::world::{Fact, Gauge, World};
use rayon::iter::{IntoParallelIterator, ParallelIterator};
use sim_core::results::Results;
use sim_core::sim::{Observer, Sim};
use sim_core::stats::Histogram;
use sim_core::{Seed, SimDuration, Time, rng};

/// Runs the scenario `text` and returns its results.
pub(crate) fn results(text: &str) -> Result<Results, String> {
    let loaded = load(text)?;
    Ok(gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results)
}

/// A system under test and its traffic. Test cases that define the same experiment reuse the same simulation runs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Experiment {
    /// The services of the scenario file.
    pub(crate) services: String,
    /// The endpoint that clients call.
    pub(crate) to: String,
    /// The call policies of the clients.
    pub(crate) policies: String,
    /// Client requests per second.
    pub(crate) rate: f64,
    /// The number of calls per client request.
    pub(crate) fan_out: u32,
    /// An optional initial load that fills the queue, as a pair of its request rate and its duration in seconds.
    pub(crate) fill: Option<(f64, f64)>,
    /// The unmeasured warm-up in seconds, which starts after the initial load that fills the queue.
    pub(crate) settle: f64,
    /// The length of the measured period, in seconds.
    pub(crate) length: f64,
    /// The minimum number of replications.
    pub(crate) replications: u32,
    /// Control variates: metrics with known means, which reduce the variance of the others.
    pub(crate) controls: Vec<(Metric, f64)>,
    /// A reference system that receives identical traffic.
    pub(crate) twin: Option<Twin>,
}

/// An M/M/1 reference system that receives the same traffic as the system under test. Its response time is known to be
/// exponential.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Twin {
    /// The `services` section of the reference system's scenario, in RON.
    pub(crate) services: String,
    /// The theoretical mean response time, in seconds.
    pub(crate) response: f64,
}

impl Twin {
    /// Returns a control variate for a tail probability, paired with its known mean, `share`. For example, with a
    /// `share` of 0.01, the variate is the fraction of the reference system's response times that exceed its
    /// theoretical p99.
    pub(crate) fn above(&self, share: f64) -> (Metric, f64) {
        (Metric::TwinAbove(-libm::log(share) * self.response), share)
    }
}

/// A metric of one replication.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Metric {
    /// Mean response time, in seconds.
    Response,
    /// The fraction of response times above the given number of seconds.
    ResponseAbove(f64),
    /// Mean time in the queue, in seconds.
    Wait,
    /// The fraction of attempts that wait in the queue.
    Waited,
    /// The fraction of queueing times above the given number of seconds.
    WaitAbove(f64),
    /// The mean squared difference between the queueing time and the given number of seconds, in s².
    WaitSpread(f64),
    /// Mean number of queued requests.
    Waiting,
    /// Mean number of requests that are queued or in service.
    Present,
    /// Mean number of busy cores or workers.
    Working,
    /// Mean number of idle servers, out of the given number of single-worker servers.
    Idle(u32),
    /// The fraction of requests that are rejected because the queue is full.
    Blocked,
    /// The fraction of requests that fail.
    Failed,
    /// Successful requests per second.
    Throughput,
    /// Attempts per client request.
    Attempts,
    /// Attempts per client request at the last service of the scenario.
    BottomAttempts,
    /// Mean square of the service time, in s². Valid only for a single FIFO server.
    WorkSquare,
    /// Mean response time of the M/M/1 reference system, in seconds.
    Twin,
    /// The fraction of the M/M/1 reference system's response times above the given number of seconds.
    TwinAbove(f64),
}

/// The measurements of one replication.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replication {
    seconds: f64,
    pub(crate) arrived: u64,
    sent: u64,
    sent_to_last: u64,
    ended: [u64; Outcome::ALL.len()],
    responses: Tally,
    twin_responses: Tally,
    waits: Tally,
    work_square: f64,
    busy: f64,
    working: f64,
    waiting: f64,
}

/// Summary statistics of durations.
#[derive(Clone, Debug, Default)]
struct Tally {
    count: u64,
    positive: u64,
    sum: u128,
    /// The sum of squares, in s².
    square: f64,
    distribution: Option<Histogram>,
}

impl Tally {
    fn new(with_distribution: bool) -> Tally {
        Tally { distribution: with_distribution.then(Histogram::default), ..Tally::default() }
    }

    fn record(&mut self, span: SimDuration) {
        self.count += 1;
        self.positive += u64::from(span > SimDuration::ZERO);
        self.sum += u128::from(span.as_nanos());
        self.square += span.as_secs_f64() * span.as_secs_f64();
        if let Some(distribution) = &mut self.distribution {
            distribution.record(span.as_nanos());
        }
    }

    fn mean(&self) -> f64 {
        self.sum as f64 / 1e9 / self.count as f64
    }

    fn above(&self, seconds: f64) -> f64 {
        let distribution = self.distribution.as_ref().expect("a quantile was not announced");
        distribution.fraction_above(SimDuration::from_secs_f64(seconds).as_nanos())
    }
}

impl Replication {
    /// Empty measurements, with the histograms that `metrics` need.
    fn for_metrics(metrics: &[Metric]) -> Replication {
        let any = |wanted: fn(&Metric) -> bool| metrics.iter().any(wanted);
        let of_responses = |metric: &Metric| matches!(metric, Metric::ResponseAbove(_) | Metric::TwinAbove(_));
        Replication {
            responses: Tally::new(any(of_responses)),
            waits: Tally::new(any(|metric| matches!(metric, Metric::WaitAbove(_)))),
            ..Replication::default()
        }
    }
}

impl Metric {
    /// The value of this metric in one replication.
    pub(crate) fn value(self, run: &Replication) -> f64 {
        let share = |count: u64| count as f64 / run.arrived as f64;
        let waits = &run.waits;
        match self {
            Metric::Response => run.responses.mean(),
            Metric::ResponseAbove(seconds) => run.responses.above(seconds),
            Metric::Wait => waits.mean(),
            Metric::Waited => waits.positive as f64 / waits.count as f64,
            Metric::WaitAbove(seconds) => waits.above(seconds),
            Metric::WaitSpread(from) => waits.square / waits.count as f64 - 2.0 * from * waits.mean() + from * from,
            Metric::Waiting => run.waiting,
            Metric::Present => run.busy + run.waiting,
            Metric::Working => run.working,
            Metric::Idle(servers) => f64::from(servers) - run.working,
            Metric::Blocked => share(run.ended[Outcome::QueueFull as usize]),
            Metric::Failed => share(run.ended.iter().sum::<u64>() - run.ended[Outcome::Ok as usize]),
            Metric::Throughput => run.ended[Outcome::Ok as usize] as f64 / run.seconds,
            Metric::Attempts => share(run.sent),
            Metric::BottomAttempts => share(run.sent_to_last),
            Metric::WorkSquare => run.work_square / run.responses.count as f64,
            Metric::Twin => run.twin_responses.mean(),
            Metric::TwinAbove(seconds) => run.twin_responses.above(seconds),
        }
    }
}

/// Records the measurements after the warm-up.
struct Recorder {
    last_service: ServiceId,
    begin: Time,
    run: Replication,
    /// The queueing times of the requests in service, oldest first. Kept only if service times are needed.
    in_service: Option<VecDeque<SimDuration>>,
}

impl Observer<World> for Recorder {
    fn fact(&mut self, now: Time, fact: &Fact) {
        let mut waited_before = None;
        if let Some(in_service) = &mut self.in_service {
            match *fact {
                Fact::Started { waited, .. } => in_service.push_back(waited),
                Fact::Returned { customer: Some(_), .. } => waited_before = in_service.pop_front(),
                _ => {}
            }
        }
        if now < self.begin {
            return;
        }
        let run = &mut self.run;
        match *fact {
            Fact::Called { customer: Some(_), .. } => run.arrived += 1,
            Fact::Sent { service, .. } => {
                run.sent += 1;
                run.sent_to_last += u64::from(service == self.last_service);
            }
            Fact::Started { waited, .. } => run.waits.record(waited),
            Fact::Returned { customer: Some(_), outcome, latency, .. } => {
                run.ended[outcome as usize] += 1;
                if outcome == Outcome::Ok {
                    run.responses.record(latency);
                }
                if let Some(waited) = waited_before {
                    let work = (latency - waited).as_secs_f64();
                    run.work_square += work * work;
                }
            }
            _ => {}
        }
    }
}

/// Integrals of the gauges, summed over services, in value times seconds.
#[derive(Clone, Copy, Debug)]
struct Integrals {
    busy: f64,
    working: f64,
    waiting: f64,
}

impl Integrals {
    fn read(world: &World, now: Time) -> Integrals {
        let mut all = Integrals { busy: 0.0, working: 0.0, waiting: 0.0 };
        for fact in world.gauges(now) {
            let Fact::Sampled { gauge, integral, .. } = fact else { continue };
            let seconds = integral as f64 / 1e9;
            match gauge {
                Gauge::Busy => all.busy += seconds,
                Gauge::Working => all.working += seconds,
                Gauge::Waiting => all.waiting += seconds,
                Gauge::Running => {}
            }
        }
        all
    }
}

impl Experiment {
    /// The scenario file with these services.
    fn text(&self, services: &str) -> String {
        let rate = match self.fill {
            Some((rate, seconds)) => format!("Steps([(\"0s\", \"{rate}/s\"), (\"{seconds}s\", \"{}/s\")])", self.rate),
            None => format!("\"{}/s\"", self.rate),
        };
        let Experiment { to, policies, .. } = self;
        format!(
            "Scenario(name: \"conformance\", duration: \"3650d\", sample_every: \"3650d\", services: {{ {services} }}, \
             workloads: {{ \"customers\": (to: \"{to}\", rate: {rate}, policies: [{policies}]) }})"
        )
    }

    /// Runs the replications with the given `numbers`, recording what `metrics` need.
    pub(crate) fn runs(&self, numbers: Range<u32>, metrics: &[Metric]) -> Result<Vec<Replication>, String> {
        let text = self.text(&self.services);
        let system = load(&text)?;
        let twin = self.twin.as_ref().map(|twin| load(&self.text(&twin.services))).transpose()?;
        // Each system has its own seed, so that one unlucky seed cannot fail or pass many cases at once.
        let seed = Seed::new(rng::hash_words(&text.bytes().map(u64::from).collect::<Vec<_>>()));
        let run = |number: u32| {
            let seed = seed.replication(number);
            let mut run = self.run(&system, seed, metrics);
            if let Some(twin) = &twin {
                run.twin_responses = self.run(twin, seed, metrics).responses;
            }
            run
        };
        Ok(numbers.into_par_iter().map(run).collect())
    }

    fn run(&self, system: &Loaded, seed: Seed, metrics: &[Metric]) -> Replication {
        let begin =
            Time::ZERO + SimDuration::from_secs_f64(self.fill.map_or(0.0, |(_, seconds)| seconds) + self.settle);
        let recorder = Recorder {
            last_service: ServiceId(system.scenario.services.len() as u16 - 1),
            begin,
            run: Replication::for_metrics(metrics),
            in_service: self.controls.iter().any(|(metric, _)| *metric == Metric::WorkSquare).then(VecDeque::new),
        };
        let mut sim = Sim::new(assemble(&system.scenario, &system.inputs, seed), recorder);
        sim.prime(World::start);
        let mut integrals_at = |time: Time| {
            sim.run_until(time);
            Integrals::read(sim.world(), sim.now())
        };
        let ends = [integrals_at(begin), integrals_at(begin + SimDuration::from_secs_f64(self.length))];
        let mean = |integral: fn(&Integrals) -> f64| (integral(&ends[1]) - integral(&ends[0])) / self.length;
        let busy = mean(|all| all.busy);
        let working = mean(|all| all.working);
        let waiting = mean(|all| all.waiting);
        Replication { seconds: self.length, busy, working, waiting, ..sim.into_parts().1.run }
    }
}

fn load(text: &str) -> Result<Loaded, String> {
    let loaded = gameday_analysis::parse(&Source::new("conformance", text), Path::new("."));
    loaded.map_err(|errors| format!("{}\n{text}", errors.render(false)))
}
