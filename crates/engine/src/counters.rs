//! Monotonic counters for metric export: requests by outcome and latency histograms, read once per sampling interval.
//!
//! Like Prometheus counters, they start at time zero and include the warm-up. Consumers compute rates from them.

use gameday_loader::schema::{BOUNDS_MILLIS, Scenario};
use models::outcome::Outcome;
use models::world::{Fact, World};
use sim_core::results::Counters;
use sim_core::sim::{self, Observer};
use sim_core::{SimDuration, Time};

/// An observer that counts the requests of each workload and the calls to each service in one replication.
pub struct Count {
    workloads: Vec<Stream>,
    services: Vec<Stream>,
    readings: Vec<Time>,
}

/// The current counts of one workload or service, and their values at each sample.
#[derive(Clone, Debug, Default)]
struct Stream {
    now: Counts,
    readings: Vec<Counts>,
}

/// Request counts by outcome, and a latency histogram of successful requests.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) ended: [u64; Outcome::ALL.len()],
    /// Successful requests per latency bucket. The last bucket has no upper bound.
    pub(crate) buckets: [u64; BOUNDS_MILLIS.len() + 1],
    pub(crate) sum_nanos: u128,
}

impl Counts {
    pub(crate) fn end(&mut self, outcome: Outcome, latency: SimDuration) {
        self.ended[outcome as usize] += 1;
        if outcome.is_served() {
            let bucket = BOUNDS_MILLIS.partition_point(|bound| SimDuration::from_millis(*bound) < latency);
            self.buckets[bucket] += 1;
            self.sum_nanos += u128::from(latency.as_nanos());
        }
    }
}

impl Stream {
    fn counters(&self, kind: &str, subject: &str, t_s: &[f64]) -> Counters {
        let happened = Outcome::ALL.into_iter().filter(|outcome| self.now.ended[*outcome as usize] > 0);
        let over_time = |outcome: Outcome| self.readings.iter().map(|counts| counts.ended[outcome as usize]).collect();
        let within = |bound| self.readings.iter().map(|counts| counts.buckets[..=bound].iter().sum()).collect();
        Counters {
            kind: kind.to_owned(),
            subject: subject.to_owned(),
            t_s: t_s.to_vec(),
            ended: happened.map(|outcome| (outcome.label().to_owned(), over_time(outcome))).collect(),
            bounds_s: BOUNDS_MILLIS.iter().map(|millis| *millis as f64 / 1e3).collect(),
            within: (0..BOUNDS_MILLIS.len()).map(within).collect(),
            sum_s: self.readings.iter().map(|counts| counts.sum_nanos as f64 / 1e9).collect(),
        }
    }
}

impl Count {
    /// Creates an observer for a replication of `scenario`.
    pub fn new(scenario: &Scenario) -> Count {
        Count {
            workloads: vec![Stream::default(); scenario.workloads.len()],
            services: vec![Stream::default(); scenario.services.len()],
            readings: Vec::new(),
        }
    }

    /// Returns the counters of all workloads, then of all services. The last sample is at the end of the run.
    pub fn finish(mut self, scenario: &Scenario) -> Vec<Counters> {
        self.read(Time::ZERO + scenario.duration);
        let t_s: Vec<f64> = self.readings.iter().map(|time| time.as_secs_f64()).collect();
        let workloads = scenario.workloads.keys().zip(&self.workloads);
        let services = scenario.services.keys().zip(&self.services);
        let workloads = workloads.map(|(name, stream)| stream.counters("workload", name, &t_s));
        workloads.chain(services.map(|(name, stream)| stream.counters("service", name, &t_s))).collect()
    }

    /// Samples all counters, at most once per instant.
    fn read(&mut self, now: Time) {
        if self.readings.last().is_some_and(|last| *last >= now) {
            return;
        }
        self.readings.push(now);
        self.workloads.iter_mut().chain(&mut self.services).for_each(|stream| stream.readings.push(stream.now));
    }
}

impl Observer<World> for Count {
    fn fact(&mut self, now: Time, fact: &<World as sim::World>::Fact) {
        match *fact {
            Fact::Returned { service, customer: client, outcome, latency, .. } => {
                if let Some((workload, _)) = client {
                    self.workloads[usize::from(workload.0)].now.end(outcome, latency);
                }
                self.services[usize::from(service.0)].now.end(outcome, latency);
            }
            Fact::Sampled { .. } => self.read(now),
            _ => {}
        }
    }
}
