//! The measurements: counts, quantiles and gauges per sampling interval, and a latency histogram per batch.

use sim_core::Time;
use sim_core::stats::{Histogram, TimeWeighted};

use crate::system::{MS, SECOND, SERVICES, WORKERS, WORKLOADS};

pub(crate) const INTERVAL: u64 = 2 * SECOND;
const BATCHES: u64 = 20;
const PERCENTILES: [usize; 3] = [50, 95, 99];

pub(crate) struct Measure {
    pub(crate) workloads: [Meter; WORKLOADS.len()],
    pub(crate) services: [Meter; SERVICES.len()],
    pub(crate) cache_lookups: u64,
    pub(crate) cache_hits: u64,
    batch_length: u64,
}

pub(crate) struct Meter {
    pub(crate) begun: u64,
    failed: u64,
    pub(crate) busy: TimeWeighted,
    pub(crate) cpu: TimeWeighted,
    /// The latencies of the current interval.
    latencies: Vec<u64>,
    samples: Vec<Sample>,
    batches: [Histogram; BATCHES as usize],
}

/// An interval's quantiles, and the counts and integrals of the gauges up to its end.
struct Sample {
    quantiles: Option<[u64; 3]>,
    begun: u64,
    failed: u64,
    integrals: [u128; 2],
}

impl Measure {
    pub(crate) fn new(end: u64) -> Measure {
        let workloads = WORKLOADS.map(|_| Meter::new());
        let services = SERVICES.map(|_| Meter::new());
        Measure { workloads, services, cache_lookups: 0, cache_hits: 0, batch_length: end / BATCHES }
    }

    pub(crate) fn sample(&mut self, now: u64) {
        let batch = ((now - INTERVAL) / self.batch_length) as usize;
        for meter in self.workloads.iter_mut().chain(&mut self.services) {
            meter.sample(Time::from_nanos(now), batch);
        }
    }
}

impl Meter {
    fn new() -> Meter {
        let busy = TimeWeighted::new(Time::ZERO, 0);
        let cpu = TimeWeighted::new(Time::ZERO, 0);
        let batches = Default::default();
        Meter { begun: 0, failed: 0, busy, cpu, latencies: Vec::new(), samples: Vec::new(), batches }
    }

    pub(crate) fn end(&mut self, is_ok: bool, latency: u64) {
        if is_ok {
            self.latencies.push(latency);
        } else {
            self.failed += 1;
        }
    }

    fn sample(&mut self, now: Time, batch: usize) {
        let sorted = &mut self.latencies;
        sorted.sort_unstable();
        let quantiles = (!sorted.is_empty()).then(|| PERCENTILES.map(|percent| percentile(sorted, percent)));
        let integrals = [self.busy.integral(now), self.cpu.integral(now)];
        self.samples.push(Sample { quantiles, begun: self.begun, failed: self.failed, integrals });

        for latency in sorted.drain(..) {
            self.batches[batch].record(latency);
        }
    }

    pub(crate) fn print_requests(&self, name: &str) {
        let mut total = Histogram::default();
        for batch in &self.batches {
            total.merge(batch);
        }

        let Sample { begun, failed, .. } = self.samples.last().expect("a run lasts at least a minute");
        println!("{name}.requests {begun}\n{name}.ok {}\n{name}.failed {failed}", total.count());
        println!("{name}.latency.mean {}", total.mean() / MS as f64);
        for percent in PERCENTILES {
            println!("{name}.latency.p{percent} {}", total.quantile(percent as f64 / 100.0) as f64 / MS as f64);
        }

        for (number, sample) in (1..).zip(&self.samples) {
            for (latency, percent) in sample.quantiles.into_iter().flatten().zip(PERCENTILES) {
                println!("{name}.p{percent}@{} {}", number * INTERVAL / SECOND, latency as f64 / MS as f64);
            }
        }
    }

    pub(crate) fn print_gauges(&self, name: &str, replicas: usize) {
        for (index, (gauge, capacity)) in [("busy", replicas * WORKERS as usize), ("cpu", replicas)].iter().enumerate()
        {
            let mut previous = 0;
            for (number, sample) in (1..).zip(&self.samples) {
                let mean = (sample.integrals[index] - previous) as f64 / INTERVAL as f64;
                println!("{name}.{gauge}@{} {}", number * INTERVAL / SECOND, 100.0 * mean / *capacity as f64);
                previous = sample.integrals[index];
            }
        }
    }
}

/// A nearest-rank percentile, rounded to the middle of its bucket as [`Histogram`] would.
fn percentile(sorted: &[u64], percent: usize) -> u64 {
    let value = sorted[(percent * sorted.len()).div_ceil(100) - 1];
    let low_bits = (1 << value.ilog2().saturating_sub(7)) - 1;
    ((value & !low_bits) + low_bits / 2).clamp(sorted[0], sorted[sorted.len() - 1])
}
