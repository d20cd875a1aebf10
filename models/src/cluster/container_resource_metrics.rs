//! The resource metrics of one container, as metrics-server computes them from consecutive scrapes.

use gameday_algorithms::scale::PodSample;
use sim_core::{Bytes, Cores, SimDuration, Time};

/// What one scrape reads of a running container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Scrape {
    pub(super) at: Time,
    /// Cumulative CPU time, in nanoseconds.
    pub(super) cpu: u128,
    pub(super) memory: Bytes,
    /// The cumulative number of requests that the pod has started.
    pub(super) requests: u64,
    pub(super) in_flight: u32,
}

/// A container's recent usage samples: the one that autoscalers currently see, and newer ones that are not visible yet.
#[derive(Clone, Debug, Default)]
pub(super) struct MetricSeries {
    latest: Option<Scrape>,
    /// The result of each scrape. metrics-server keeps nothing of a container for which its last scrape gave no rate.
    samples: Vec<(Time, Option<PodSample>)>,
}

impl MetricSeries {
    /// Records that the container did not run at a scrape.
    pub(super) fn miss(&mut self, now: Time, delay: SimDuration) {
        self.latest = None;
        self.push(now, None, delay);
    }

    fn push(&mut self, now: Time, sample: Option<PodSample>, delay: SimDuration) {
        let visible = self.samples.iter().rposition(|(at, _)| *at + delay <= now).unwrap_or(0);
        self.samples.drain(..visible);
        self.samples.push((now, sample));
    }

    /// Records a scrape of a container that has run since `started`. A rate needs two scrapes of the same process.
    pub(super) fn record(&mut self, scrape: Scrape, started: Time, delay: SimDuration) {
        let Some(before) = self.latest.replace(scrape).filter(|before| (started..scrape.at).contains(&before.at))
        else {
            return self.push(scrape.at, None, delay);
        };
        let window = scrape.at.since(before.at);
        let nanos = window.as_nanos() as f64;
        let cpu = scrape.cpu.saturating_sub(before.cpu) as u64 as f64 * 1e3 / nanos;
        let sample = PodSample {
            at: scrape.at,
            window,
            cpu: Cores::milli((cpu + 0.5) as u64),
            memory: scrape.memory,
            requests: ((scrape.requests - before.requests) as f64 * 1e12 / nanos) as i64,
            in_flight: i64::from(scrape.in_flight) * 1_000,
        };
        self.push(scrape.at, Some(sample), delay);
    }

    /// The latest sample that is at least `delay` old, and therefore visible to autoscalers.
    pub(super) fn visible(&self, now: Time, delay: SimDuration) -> Option<PodSample> {
        self.samples.iter().rfind(|(at, _)| *at + delay <= now)?.1
    }
}
