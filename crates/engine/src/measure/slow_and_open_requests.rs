//! Accounts for slow requests and for those still in flight, and completes the meters when a replication ends.

use models::place::RegionId;
use models::requests::attribution::DegradationCause;
use models::requests::plan::SiteId;
use models::requests::workload::WorkloadId;
use models::world::World;
use sim_core::{SimDuration, Time};

use super::slow::{self, Ending, Placed, Slow, SlowLog};
use super::windows::{Request, Stream};
use super::{Measure, Meter};

impl Measure {
    /// The index of the sampling interval that contains `time`, which is not in the future.
    pub(super) fn step_at(&self, time: Time) -> usize {
        let step = time.since(self.measured_from.unwrap_or(time)).as_nanos() / self.step.as_nanos();
        (step as usize).min(self.run.steps.len())
    }

    /// Builds the `log` entry for a request whose `latency` exceeds the log's threshold.
    fn slow(&self, log: &SlowLog, now: Time, latency: SimDuration, ending: Ending) -> Slow {
        let passed = Time::from_nanos(now.as_nanos() - (latency - log.objective.threshold).as_nanos());
        let ended = self.run.steps.len();
        let doublings = log.doublings(latency);
        Slow { ended, passed: self.step_at(passed), doublings, ending, client: None }
    }

    /// Logs a call to a service that took longer than its threshold.
    #[inline(never)]
    pub(super) fn slow_call(&mut self, service: usize, now: Time, latency: SimDuration, ending: Ending) {
        let slow = self.slow(&self.services[service].slow, now, latency, ending);
        self.services[service].slow.record(slow);
    }

    /// Logs a request from `site` if that is an entry of a `mix`, and the request took longer than its threshold.
    #[inline(never)]
    pub(super) fn slow_mix_request(&mut self, site: SiteId, now: Time, latency: SimDuration, ending: Ending) {
        let site = usize::from(site.0);
        let entry = self.mix_entries.get(&site).filter(|entry| latency > entry.slow.objective.threshold);
        if let Some(slow) = entry.map(|entry| self.slow(&entry.slow, now, latency, ending)) {
            self.mix_entries.entry(site).and_modify(|entry| entry.slow.record(slow));
        }
    }

    /// Logs a client request that took longer than its threshold.
    pub(super) fn slow_request(
        &mut self,
        (workload, region): (WorkloadId, RegionId),
        cause: DegradationCause,
        now: Time,
        latency: SimDuration,
        ending: Ending,
    ) {
        let overdue = latency - self.slow[usize::from(workload.0)].objective.threshold;
        self.note_onset(workload, cause, Time::from_nanos(now.as_nanos() - overdue.as_nanos()));

        let workload = usize::from(workload.0);
        let slow = self.slow(&self.slow[workload], now, latency, ending);
        self.slow[workload].record(Slow { client: Some((region, cause)), ..slow });
    }

    /// Counts the bad client requests in each sampling interval from `first` on. Each pair is (requests that failed
    /// within their workload's latency threshold, requests that exceeded that threshold). Unlike [`Meter::outcomes`],
    /// the counts are known as soon as the interval has ended.
    pub fn bad_requests(&self, world: &World, thresholds: &[SimDuration], first: usize) -> Vec<(u64, u64)> {
        let steps = &self.run.steps;
        let mut counts: Vec<(u64, u64)> = steps.iter().skip(first).map(|step| (step.failed, 0)).collect();
        let Some(end) = steps.last().map(|step| step.end).filter(|_| !counts.is_empty()) else { return counts };
        let mut passed = Vec::new();
        for (log, threshold) in self.slow.iter().zip(thresholds) {
            for Placed { slow, count, step, .. } in log.place(steps, *threshold, first) {
                if step.is_some() && slow.ending == Ending::Failed {
                    counts[slow.ended - first].0 -= count;
                }
                passed.extend(step.map(|step| (step, count)));
            }
        }
        let deadlines = world.open_requests().map(|(workload, _, began)| began + thresholds[usize::from(workload.0)]);
        let open = deadlines.filter(|deadline| *deadline < end).map(|deadline| (self.step_at(deadline), 1));
        for (step, count) in passed.into_iter().chain(open).filter(|(step, _)| *step >= first) {
            counts[step - first].1 += count;
        }
        counts
    }

    /// Counts the client requests that are in flight at the end of the run.
    pub(super) fn count_open_requests(&mut self, world: &World, now: Time) {
        let slowest: Vec<u64> = self.workloads.iter().map(|meter| meter.total().latency.max()).collect();
        let counted_from = self.counted_from;
        let open = world.open_requests().zip(world.open_request_causes(now));
        for ((id, origin, began), cause) in open {
            let workload = usize::from(id.0);
            if began < counted_from {
                self.demand.record_from_warm_up(workload, now, Ending::Hanging);
                continue;
            }
            let waited = now.since(began);
            let limit = self.limits[workload];
            let section = self.section(self.measured_from.unwrap_or(began), began);
            for meter in [&mut self.run, &mut self.workloads[workload], &mut self.regions[usize::from(origin.0)]] {
                meter.sections.get_mut(section).into_iter().for_each(|tally| tally.wait(waited, limit));
            }
            self.windows.end(Stream::clients(id, origin), Request { began, until: now, outcome: None, limit });
            if waited > limit {
                self.chaos.record_unfinished(began + limit);
            }
            if waited > self.slow[workload].objective.threshold {
                self.slow_request((id, origin), cause, now, waited, open_ending(waited, slowest[workload]));
            }
        }
    }

    /// Counts the calls to services that are in flight at the end of the run.
    pub(super) fn count_open_calls(&mut self, world: &World, now: Time) {
        let slowest = |meter: &Meter| meter.sections.iter().map(|tally| tally.latency.max()).max().unwrap_or(0);
        let slowest: Vec<u64> = self.services.iter().map(|service| slowest(&service.calls)).collect();
        let counted_from = self.counted_from;
        for (site, service, began) in world.open_calls().filter(|(.., began)| *began >= counted_from) {
            let service = usize::from(service.0);
            let waited = now.since(began);
            let section = self.section(self.measured_from.unwrap_or(began), began);
            let meter = &mut self.services[service];
            let limit = meter.slow.objective.threshold;
            meter.calls.sections.get_mut(section).into_iter().for_each(|tally| tally.wait(waited, limit));
            self.windows.end(Stream::Service(service), Request { began, until: now, outcome: None, limit });
            let ending = open_ending(waited, slowest[service]);
            if waited > limit {
                self.slow_call(service, now, waited, ending);
            }
            self.slow_mix_request(site, now, waited, ending);
        }
    }

    /// Moves slow requests and their causes to the sampling intervals in which the requests exceeded their latency
    /// thresholds. Then adds the requests that were not sent meanwhile.
    pub(super) fn finish_outcomes(&mut self) {
        let by_service: Vec<_> = self.services.iter_mut().map(|service| service.calls.resolve(&service.slow)).collect();
        self.mix_entries.values_mut().for_each(|entry| _ = entry.requests.resolve(&entry.slow));
        let mut by_workload = Vec::new();
        for ((meter, log), workload) in self.workloads.iter_mut().zip(&self.slow).zip((0..).map(WorkloadId)) {
            let placed = meter.resolve(log);
            for &Placed { slow, count, step, .. } in &placed {
                let has_failed = slow.ending == Ending::Failed;
                if let Some((step, (region, cause))) = step.or(has_failed.then_some(slow.ended)).zip(slow.client) {
                    let bad = self.causes[step].bad.entry((cause, (workload, region))).or_default();
                    *(if has_failed { &mut bad.failed } else { &mut bad.late }) += count;
                }
            }
            by_workload.push(placed);
        }
        let threshold = self.workloads.iter().map(|meter| meter.threshold).max().unwrap_or_default();
        for (index, meter) in self.regions.iter_mut().enumerate() {
            let is_local = |placed: &&Placed| placed.slow.client.is_some_and(|(from, _)| usize::from(from.0) == index);
            meter.outcomes = slow::outcomes(&meter.steps, &mut by_workload.iter().flatten().filter(is_local));
            meter.threshold = threshold;
        }
        self.run.outcomes = slow::outcomes(&self.run.steps, &mut by_workload.iter().flatten());
        self.run.threshold = threshold;
        self.count_unsent_requests(&by_workload, &by_service);
    }
}

impl Meter {
    fn resolve(&mut self, log: &SlowLog) -> Vec<Placed> {
        self.threshold = log.threshold(&self.steps);
        let placed = log.place(&self.steps, self.threshold, 0);
        self.outcomes = slow::outcomes(&self.steps, &mut placed.iter());
        placed
    }
}

fn open_ending(waited: SimDuration, slowest_nanos: u64) -> Ending {
    if waited.as_nanos() > slowest_nanos { Ending::Hanging } else { Ending::Unfinished }
}
