//! The time windows of checks: before, during or after faults, or between two times.
//!
//! Windows have exact bounds, and a request stays in its window however late it ends:
//!
//! - `Faults` has every request that was in flight while a fault was active.
//! - `BeforeFaults` is measured as if the run had ended at the first injection.
//! - `AfterFaults` and `Recovered` have the requests that started in them. They restart with each injection, so the
//!   time between two faults belongs to no window.
//! - `Between` has the requests that ended, or passed their latency threshold, in it.
//!
//! A window measures only the subjects (the whole run, a workload, a region or a service) that its checks name. Gauges
//! are only known for whole sampling intervals.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::{During, Scenario};
use models::outcome::Outcome;
use models::place::RegionId;
use models::requests::workload::WorkloadId;
use models::world::Fact;
use sim_core::{SimDuration, Time};

use super::demand::Unsent;
use super::subject::Subject;
use super::{StepMetrics, Tally};

/// A check window's requests are split into at most this many time batches, for its confidence interval. At the limit,
/// adjacent batches are merged in pairs.
const BATCHES_MAX: usize = 20;

/// Measures the windows that a scenario's checks refer to.
#[derive(Clone, Debug, Default)]
pub struct Windows {
    windows: Vec<Window>,
    /// Maps each measured entity, such as a workload or service, to pairs of (window index, the entity's index in that
    /// window).
    by_subject: BTreeMap<Subject, Vec<(usize, usize)>>,
    /// The arguments of [`Windows::each`] for each pair of workload and region, and for each service.
    by_clients: Vec<Vec<(usize, usize, usize)>>,
    by_service: Vec<Vec<(usize, usize, usize)>>,
    regions: usize,
    /// The end of the warm-up.
    start: Time,
    step: SimDuration,
    /// The number of active injections of each fault.
    active: Vec<u32>,
    /// An instantaneous fault counts as active until this time.
    active_until: Time,
    saw_fault: bool,
}

/// The sampling intervals and the length of time that a check's window covers.
#[derive(Clone, Debug, Default)]
pub struct Covered {
    /// The end times of the sampling intervals within the window, in order. A fault window that contains no whole
    /// interval lists the intervals that overlap it.
    pub ends: Vec<Time>,
    /// The exact duration of the window.
    pub span: SimDuration,
}

/// The traffic that a request is counted under: a workload's client requests, or the calls to a service.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stream {
    /// The client requests of a workload from a region.
    Clients { workload: usize, region: usize },
    /// The calls to a service.
    Service(usize),
}

impl Stream {
    pub(super) fn clients(workload: WorkloadId, region: RegionId) -> Stream {
        Stream::Clients { workload: usize::from(workload.0), region: usize::from(region.0) }
    }
}

/// The request counts of one workload, service or other entity during a check's time window.
#[derive(Clone, Debug, Default)]
pub struct WindowRequests {
    /// Batches of equal length, whose variance gives the confidence interval.
    pub tallies: Vec<Tally>,
    /// The successful responses that arrived within the window, whenever their requests started.
    pub responses: u64,
}

/// A request that has ended, or is in flight at the end of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) began: Time,
    pub(super) until: Time,
    pub(super) outcome: Option<Outcome>,
    /// The latency threshold of a good request.
    pub(super) limit: SimDuration,
}

/// A continuous period within a check's time window. A window can consist of several, such as one per fault.
#[derive(Clone, Copy, Debug)]
struct Span {
    from: Time,
    /// The exclusive end of the span, or [`Time::MAX`] until it is known.
    to: Time,
    /// The total duration of the window's earlier spans.
    offset: SimDuration,
}

#[derive(Clone, Debug)]
struct Window {
    during: During,
    spans: Vec<Span>,
    batch_length: SimDuration,
    /// The workloads, services and other entities that this window measures, sorted.
    subjects: Vec<Subject>,
    /// The request counts of each measured entity, in the order of `subjects`.
    requests: Vec<WindowRequests>,
    /// For each stream of requests, the longest latency of a successful request. Requests that ended after their part
    /// of the window are excluded.
    ///
    /// The list starts with one entry per element of `subjects`, of which only the services' entries are used. One
    /// entry per pair of workload and region follows.
    slowest: Vec<SimDuration>,
    covered: Covered,
}

impl Windows {
    /// The windows of the checks of `scenario`.
    pub(super) fn new(scenario: &Scenario) -> Windows {
        let start = crate::event_loop::measured_from(scenario);
        let step = scenario.step();
        let mut named: Vec<(During, BTreeSet<Subject>)> = Vec::new();
        for check in scenario.expect.iter().filter(|check| check.during != During::Whole) {
            let at = named.iter().position(|(during, _)| *during == check.during).unwrap_or_else(|| {
                named.push((check.during, BTreeSet::new()));
                named.len() - 1
            });
            named[at].1.extend(Subject::named_by(scenario, check));
        }
        let regions = scenario.regions.len().max(1);
        let mut windows = Vec::new();
        let mut by_subject = BTreeMap::<_, Vec<_>>::new();
        for (during, subjects) in named {
            for (position, subject) in subjects.iter().enumerate() {
                by_subject.entry(*subject).or_default().push((windows.len(), position));
            }
            let subjects = subjects.into_iter().collect();
            windows.push(Window::new(during, (start, step), subjects, scenario.workloads.len() * regions));
        }
        let active = vec![0; scenario.faults.len()];
        Windows { windows, by_subject, regions, start, step, active, ..Windows::default() }
            .with_streams(scenario.workloads.len(), scenario.services.len())
    }

    pub(crate) fn set_fault_count(&mut self, count: usize) {
        self.active.resize(count, 0);
    }

    /// Whether any check has a window.
    #[inline(always)]
    pub(super) fn are_wanted(&self) -> bool {
        !self.windows.is_empty()
    }

    /// Whether any fault has been injected.
    pub fn saw_fault(&self) -> bool {
        self.saw_fault
    }

    fn find(&self, during: During) -> Option<&Window> {
        self.windows.iter().find(|window| window.during == during)
    }

    /// The sampling intervals and the duration that the window `during` covers. `None` for the whole run.
    pub fn covered(&self, during: During) -> Option<&Covered> {
        self.find(during).map(|window| &window.covered)
    }

    /// Returns the workloads, services and other entities that the window `during` measures. `None` if `during` is the
    /// whole run.
    pub fn subjects(&self, during: During) -> Option<&[Subject]> {
        self.find(during).map(|window| &window.subjects[..])
    }

    /// The requests of `subject` in the window `during`, or `None` if the window does not measure that subject.
    pub fn requests(&self, during: During, subject: Subject) -> Option<&WindowRequests> {
        let window = self.find(during)?;
        Some(&window.requests[window.position(subject)?])
    }

    /// Moves the bounds of the windows when a fault is injected or ends.
    pub(super) fn fact(&mut self, now: Time, fact: &Fact) {
        let (Fact::Injected { fault, .. } | Fact::Reverted { fault, .. }) = *fact else { return };
        // Ignore operator actions, whose IDs come after those of the faults.
        let Some(active) = self.active.get_mut(usize::from(fault.0)) else { return };
        match *fact {
            Fact::Injected { at_once: true, .. } => self.active_until = now + self.step,
            Fact::Injected { .. } => *active += 1,
            _ => *active = active.saturating_sub(1),
        }
        self.saw_fault = true;
        let is_over = self.active.iter().all(|active| *active == 0);
        let end = if is_over { self.active_until.max(now) } else { Time::MAX };
        for window in &mut self.windows {
            match window.during {
                During::BeforeFaults => {
                    window.spans.iter_mut().for_each(|span| span.to = span.to.min(now).max(span.from))
                }
                During::Faults => window.extend(now.max(self.start), end),
                During::AfterFaults => window.restart(is_over.then(|| end.max(self.start)), self.step),
                During::Recovered(after) => window.restart(is_over.then(|| (now + after).max(self.start)), self.step),
                During::Whole | During::Between(..) => {}
            }
        }
    }

    /// Calls `count` for every window and entity (run, workload, region or service) under which the requests of
    /// `stream` are counted. Its arguments are the window, the entity's index in it, and the stream's index in
    /// [`Window::slowest`].
    #[inline(always)]
    fn each(&mut self, stream: Stream, count: impl Fn(&mut Window, usize, usize)) {
        let places = match stream {
            Stream::Clients { workload, region } => &self.by_clients[workload * self.regions + region],
            Stream::Service(service) => &self.by_service[service],
        };
        for &(window, position, slowest) in places {
            count(&mut self.windows[window], position, slowest);
        }
    }

    /// Finds the places of every stream, so that a request needs no search.
    fn with_streams(mut self, workloads: usize, services: usize) -> Windows {
        let places = |subject| self.by_subject.get(&subject).into_iter().flatten().copied();
        for clients in 0..workloads * self.regions {
            let subjects =
                [Subject::Run, Subject::Workload(clients / self.regions), Subject::Region(clients % self.regions)];
            let with_slowest =
                |(window, position): (usize, usize)| (window, position, self.windows[window].subjects.len() + clients);
            self.by_clients.push(subjects.into_iter().flat_map(places).map(with_slowest).collect());
        }
        for service in (0..services).map(Subject::Service) {
            self.by_service.push(places(service).map(|(window, position)| (window, position, position)).collect());
        }
        self
    }

    /// Counts a request of `stream` that starts now.
    #[inline(always)]
    pub(super) fn begin(&mut self, now: Time, stream: Stream) {
        self.each(stream, |window, subject, _| {
            if let Some(span) = window.overlapping(now, now) {
                window.batch(subject, span, now).begun += 1;
            }
        });
    }

    /// Counts the outcome of a request of `stream`.
    #[inline(always)]
    pub(super) fn end(&mut self, stream: Stream, request: Request) {
        self.each(stream, |window, subject, slowest| window.end(subject, slowest, request));
    }

    /// Adds the requests that `subject` did not send in `step` to the windows that cover that sampling interval. Call it
    /// after [`finish`](Windows::finish).
    pub(super) fn add_unsent(&mut self, subject: Subject, step: &StepMetrics, unsent: &Unsent) {
        for &(window, position) in self.by_subject.get(&subject).into_iter().flatten() {
            let window = &mut self.windows[window];
            if window.covered.ends.binary_search(&step.end).is_ok()
                && let Some(span) = window.overlapping(step.start(), step.end)
            {
                window.batch(position, span, step.start().max(span.from)).add_unsent(unsent);
            }
        }
    }

    /// Computes the sampling intervals and the duration that each window covers, once the run has ended.
    pub(super) fn finish(&mut self, steps: &[StepMetrics]) {
        let end = steps.last().map_or(Time::ZERO, |step| step.end);
        for window in &mut self.windows {
            let ends = |is_inside: &dyn Fn(Time, Time, Span) -> bool| -> Vec<Time> {
                let inside = steps.iter().filter(|step| {
                    let last = Time::from_nanos(step.end.as_nanos() - 1);
                    window.overlapping(step.start(), last).is_some_and(|span| is_inside(step.start(), step.end, span))
                });
                inside.map(|step| step.end).collect()
            };
            let whole = ends(&|from, to, span| span.from <= from && to <= span.to);
            let ends = if whole.is_empty() && window.during.follows_faults() { ends(&|_, _, _| true) } else { whole };
            let span: SimDuration = window.spans.iter().map(|span| span.to.min(end).since(span.from.min(end))).sum();
            window.covered = Covered { ends, span };
            // Derive the batch length from the window's duration, so that the batches of one workload or service do not
            // depend on the traffic of others.
            while span > window.batch_length * BATCHES_MAX as u64 {
                window.join();
            }
        }
    }
}

impl Window {
    /// Creates an empty window that measures `subjects`. `client_streams` is the number of workloads times the number
    /// of regions.
    fn new(
        during: During,
        (start, step): (Time, SimDuration),
        subjects: Vec<Subject>,
        client_streams: usize,
    ) -> Window {
        let mut window = Window {
            during,
            spans: Vec::new(),
            batch_length: step,
            requests: vec![WindowRequests::default(); subjects.len()],
            slowest: vec![SimDuration::ZERO; subjects.len() + client_streams],
            subjects,
            covered: Covered::default(),
        };
        match during {
            During::Whole | During::BeforeFaults => window.extend(start, Time::MAX),
            During::Between(from, to) => window.extend((Time::ZERO + from).max(start), Time::ZERO + to),
            During::Faults | During::AfterFaults | During::Recovered(_) => {}
        }
        window
    }

    fn position(&self, subject: Subject) -> Option<usize> {
        self.subjects.binary_search(&subject).ok()
    }

    /// Extends the window to cover `from..to`, by moving the end of the last span if it reaches `from`, or else by
    /// adding a span.
    fn extend(&mut self, from: Time, to: Time) {
        match self.spans.last_mut() {
            Some(last) if last.to >= from => last.to = to.max(last.from),
            last => {
                let offset = last.map_or(SimDuration::ZERO, |last| last.offset + last.to.since(last.from));
                self.spans.push(Span { from, to: to.max(from), offset });
            }
        }
    }

    /// Discards the window's counts and spans, and reopens it at `from` if that is given.
    fn restart(&mut self, from: Option<Time>, step: SimDuration) {
        self.requests.fill_with(WindowRequests::default);
        self.spans.clear();
        self.batch_length = step;
        from.into_iter().for_each(|from| self.extend(from, Time::MAX));
    }

    /// The first span that overlaps the time from `from` to `to`, both inclusive.
    #[inline]
    fn overlapping(&self, from: Time, to: Time) -> Option<Span> {
        let span = match &self.spans[..] {
            [only] => only,
            spans => spans.get(spans.partition_point(|span| span.to <= from))?,
        };
        (span.from <= to && from < span.to && span.from < span.to).then_some(*span)
    }

    fn end(&mut self, subject: usize, stream: usize, Request { began, until, outcome, limit }: Request) {
        let latency = until.since(began);
        let is_served = outcome.is_some_and(Outcome::is_served);
        if is_served && self.overlapping(until, until).is_some() {
            self.requests[subject].responses += 1;
        }
        let (from, to) = match self.during {
            During::Faults => (began, until),
            During::Between(..) => (until.min(began + limit), until.min(began + limit)),
            _ => (began, began),
        };
        let span = self.overlapping(from, to);
        let outlasted = span.filter(|span| span.to <= until).map(|span| span.to.since(began));
        if is_served && outlasted.is_none() {
            self.slowest[stream] = self.slowest[stream].max(latency);
        }
        let Some(span) = span else { return };
        let hang_threshold = self.slowest[stream].max(limit);
        let is_cut_off = self.during == During::BeforeFaults;
        let batch = self.batch(subject, span, from.max(span.from));
        match (outcome, outlasted) {
            (_, Some(waited)) if is_cut_off => batch.wait(waited, limit),
            (None, _) => batch.wait(latency, limit),
            (Some(outcome), _) => {
                batch.end(outcome, latency);
                batch.late += u64::from(is_served && latency > limit);
                batch.hung += u64::from(is_served && outlasted.is_some_and(|waited| waited > hang_threshold));
            }
        }
    }

    /// Returns the request counts of the entity with index `subject` for the time batch that contains `time`, which
    /// must lie in `span`.
    #[inline(never)]
    fn batch(&mut self, subject: usize, span: Span, time: Time) -> &mut Tally {
        let position = (span.offset + time.since(span.from)).as_nanos();
        while position / self.batch_length.as_nanos() >= BATCHES_MAX as u64 {
            self.join();
        }
        let index = (position / self.batch_length.as_nanos()) as usize;
        let tallies = &mut self.requests[subject].tallies;
        if tallies.len() <= index {
            tallies.resize_with(index + 1, Tally::default);
        }
        &mut tallies[index]
    }

    #[cold]
    fn join(&mut self) {
        self.batch_length = self.batch_length * 2;
        for requests in &mut self.requests {
            requests.tallies = requests.tallies.chunks(2).map(Tally::total).collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use models::chaos::{FaultId, InjectionId};

    use super::*;

    const STEP: SimDuration = SimDuration::from_secs(10);

    fn time(seconds: u64) -> Time {
        Time::ZERO + SimDuration::from_secs(seconds)
    }

    fn windows(during: During) -> Windows {
        let windows = vec![Window::new(during, (Time::ZERO, STEP), vec![Subject::Run], 1)];
        let by_subject = BTreeMap::from([(Subject::Run, vec![(0, 0)])]);
        Windows { windows, by_subject, regions: 1, step: STEP, active: vec![0], ..Windows::default() }
            .with_streams(1, 0)
    }

    /// Replays the fault events `facts` in a 100 s run, and returns the (start, end) seconds of each part of the window
    /// `during`.
    fn spans(during: During, facts: &[(u64, Fact)]) -> Vec<(f64, f64)> {
        let mut windows = windows(during);
        for (at, fact) in facts {
            windows.fact(time(*at), fact);
        }
        let seconds = |span: &Span| (span.from.as_secs_f64(), span.to.min(time(100)).as_secs_f64());
        windows.windows[0].spans.iter().map(seconds).collect()
    }

    #[test]
    fn fault_windows_start_and_end_at_the_exact_injection_times() {
        let fault = FaultId(0);
        let injection = InjectionId(0);
        let injected = Fact::Injected { fault, injection, victims: 1, at_once: false };
        let reverted = Fact::Reverted { fault, injection };
        let instant = [(25, Fact::Injected { fault, injection, victims: 1, at_once: true })];
        let twice = [(25, injected), (45, reverted), (65, injected), (67, reverted)];
        assert_eq!(spans(During::BeforeFaults, &twice), [(0.0, 25.0)]);
        assert_eq!(spans(During::Faults, &twice), [(25.0, 45.0), (65.0, 67.0)]);
        assert_eq!(spans(During::AfterFaults, &twice), [(67.0, 100.0)], "the time between faults does not count");
        assert_eq!(spans(During::Faults, &twice[..1]), [(25.0, 100.0)], "a fault without an end lasts");
        assert_eq!(spans(During::Faults, &instant), [(25.0, 35.0)], "an instantaneous fault counts for one step");
        assert_eq!(spans(During::AfterFaults, &instant), [(35.0, 100.0)]);
        assert_eq!(spans(During::Recovered(SimDuration::from_secs(30)), &instant), [(55.0, 100.0)]);
        assert_eq!(spans(During::BeforeFaults, &[]), [(0.0, 100.0)]);
        let between = During::Between(SimDuration::from_secs(15), SimDuration::from_secs(60));
        assert_eq!(spans(between, &[]), [(15.0, 60.0)]);
    }

    #[test]
    fn merging_batches_preserves_request_counts() {
        let mut windows = windows(During::BeforeFaults);
        for step in 0..100 {
            (0..=step).for_each(|_| windows.begin(time(10 * step), Stream::Clients { workload: 0, region: 0 }));
            assert!(windows.windows[0].requests[0].tallies.len() <= BATCHES_MAX);
        }
        let tallies = &windows.windows[0].requests[0].tallies;
        assert_eq!(tallies.iter().map(|tally| tally.begun).sum::<u64>(), 5_050);
        assert_eq!(tallies[0].begun, (1..=8).sum::<u64>(), "100 steps in batches of 8");
    }
}
