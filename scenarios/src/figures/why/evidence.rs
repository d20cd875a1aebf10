//! Describes each link of a causal chain and collects the measurements that support it.

use std::ops::Range;

use language::layout::Caller;
use language::schema::{Step, walk};
use models::component::ComponentId;
use models::council::ConsensusGroupId;
use models::incident::{self, Affected};
use models::reading;
use models::requests::setback::{DegradationCause, Held, Holder, Kind, Part};
use models::requests::workload::WorkloadId;
use models::service::{Discipline, ServiceId};
use models::world::Gauge;
use sim_core::figure::Better;
use sim_core::why::{Cause, Evidence};

use super::load::AMPLIFIED;
use super::{CERTAIN, Inquiry, LIKELY, Link, caller, is_overload, name, place, ranked, subject};
use crate::figures::mean;
use crate::figures::reading::{over_time, unit_over_time};
use crate::measure::reading::ReadingMeter;

/// A figure has changed that is so many times what it was, or that much less.
const CHANGED: f64 = 1.25;
/// Readings of a component that are told.
const READINGS: usize = 2;

/// What was measured of one part stands with the last link there; whom parts work for, with the first.
pub(super) fn tell_once(chain: &mut [Cause]) {
    for at in (1..chain.len()).rev() {
        let [upper, lower] = chain.get_disjoint_mut([at - 1, at]).expect("two of the chain");
        let is_alike = |a: &Evidence, b: &Evidence| match (a, b) {
            (Evidence::Share { of: a, .. }, Evidence::Share { of: b, .. })
            | (Evidence::Changed { what: a, .. }, Evidence::Changed { what: b, .. }) => a == b,
            _ => false,
        };
        if upper.at == lower.at {
            upper.evidence.retain(|one| !lower.evidence.iter().any(|other| is_alike(one, other)));
        }
        lower.evidence.retain(|one| {
            matches!(one, Evidence::Changed { .. }) || !upper.evidence.iter().any(|other| is_alike(one, other))
        });
    }
}

impl Inquiry<'_> {
    /// The cause as a clause for users.
    pub(super) fn claim(&self, setback: &DegradationCause) -> String {
        let (at, caller) = (place(self.layout, setback), caller(self.layout, setback));
        let is_full =
            matches!(setback.at, Part::Service(of) if is_overload(setback.kind) && self.overloaded(of).is_some());
        match setback.kind {
            _ if is_full => format!("{at} is saturated"),
            Kind::Queue | Kind::FullQueue | Kind::Shed => format!("requests queue at {at}"),
            Kind::Contention => format!("contention slows down requests at {at}"),
            Kind::NoConnection => format!("{at} is at its connection limit"),
            Kind::SlowServer => format!("replicas of {at} are slow"),
            Kind::Paused => format!("replicas of {at} are paused"),
            Kind::LostNode => format!("calls are routed to replicas of {at} on lost nodes"),
            Kind::Refused => format!("replicas of {at} refuse connections"),
            Kind::Reset => format!("replicas of {at} terminate with requests in flight"),
            Kind::NoBackend => format!("{at} has no available replica"),
            Kind::Error => format!("{at} returns errors"),
            Kind::Wait => format!("requests wait for {at}"),
            Kind::Rejected => format!("{at} rejects requests"),
            Kind::Network => format!("the network between {caller} and {at} delays or drops messages"),
            Kind::Distance => format!("calls from {caller} to {at} cross regions"),
            Kind::Unresolved => format!("DNS lookups for {at} fail"),
            Kind::Certificate => format!("the certificate of {at} is rejected"),
            Kind::OpenBreaker => format!("the circuit breaker from {caller} to {at} is open"),
            Kind::Throttled => format!("calls from {caller} to {at} are throttled"),
            Kind::Expired => {
                format!("the time limit on calls from {caller} to {at} is too short for their normal latency")
            }
            Kind::LongWork => format!("the normal service time of {at} is too long"),
        }
    }

    /// A link with its evidence, for the customers of a workload.
    pub(super) fn cause(&self, link: &Link, of: Option<WorkloadId>) -> Cause {
        let (setback, during) = (&link.setback, &self.during);
        let mut onset = None;
        let mut evidence = match (subject(setback).0, setback.at) {
            (_, Part::Component(id)) => self.of_component(id),
            (Kind::Queue, Part::Service(id)) => {
                let overloaded = self.overloaded(id);
                onset = overloaded.as_ref().map(|steps| steps.start).filter(|step| *step > 0);
                self.of_overload(id, overloaded)
            }
            (Kind::NoBackend, Part::Service(id)) => self.of_servers(id, during),
            (Kind::SlowServer | Kind::LongWork | Kind::Expired, Part::Service(id)) => {
                self.time_each(id, self.overloaded(id).as_ref().unwrap_or(during)).into_iter().collect()
            }
            (Kind::Throttled | Kind::NoConnection, Part::Service(id)) => {
                let calls = |steps: &Range<usize>| self.callers(id, steps).iter().map(|(_, rate)| rate).sum();
                self.changed("call rate", "1/s", Better::Lower, during, calls).into_iter().collect()
            }
            (kind, Part::Service(id)) => self.of_calls(id, kind),
        };
        if let (Kind::Refused, Part::Service(id)) = (setback.kind, setback.at)
            && self.layout.scenario.services[usize::from(id.0)].probes.readiness.is_none()
        {
            evidence.push(Evidence::Seen("no readiness probe is configured".to_owned()));
        }
        if is_overload(setback.kind) || setback.kind == Kind::Wait {
            evidence.extend(self.of_holders(setback, of));
        }
        Cause {
            kind: if is_overload(setback.kind) { "overload" } else { setback.kind.label() }.to_owned(),
            at: name(self.layout, setback.at).to_owned(),
            claim: self.claim(setback),
            from_s: onset.map(|step| self.time(step)),
            is_certain: link.is_certain,
            evidence,
        }
    }

    /// A figure, if it is clearly worse in these steps than it was before.
    fn changed(
        &self,
        what: &str,
        unit: &str,
        better: Better,
        steps: &Range<usize>,
        figure: impl Fn(&Range<usize>) -> f64,
    ) -> Option<Evidence> {
        let (before, during) = (self.before(&figure), figure(steps));
        let is_worse = match better {
            Better::Lower => during > CHANGED * before,
            // From 99 % to 90 % is ten times as much of the rest.
            Better::Higher if unit == "%" => 100.0 - during > CHANGED * (100.0 - before) && before - during >= 1.0,
            Better::Higher => CHANGED * during < before,
            Better::Neither => false,
        };
        (is_worse && during.is_finite()).then(|| Evidence::Changed {
            what: what.to_owned(),
            unit: unit.to_owned(),
            before,
            during,
        })
    }

    fn of_overload(&self, id: ServiceId, overloaded: Option<Range<usize>>) -> Vec<Evidence> {
        let mut evidence = match &overloaded {
            Some(steps) => vec![Evidence::Load { capacity: self.capacity(id, steps), demand: self.demand(id, steps) }],
            None => self.of_lines(id),
        };
        let steps = overloaded.as_ref().unwrap_or(&self.during);
        let (times, by) = self.amplification(id, steps);
        let by: Vec<String> = by.into_iter().map(|(_, source)| source).collect();
        let is_amplified = times >= AMPLIFIED && !by.is_empty();
        evidence.extend(is_amplified.then_some(Evidence::Amplified { times, by }));
        let what = if is_amplified { "first-attempt load" } else { "load" };
        evidence.extend(self.changed(what, "1/s", Better::Lower, steps, |steps| self.first_attempts(id, steps)));
        evidence.extend(self.time_each(id, steps));
        evidence.extend(self.of_servers(id, steps));
        let rest = steps.end..self.during.end;
        if 3 * rest.len() > self.during.len()
            && self.is_full(id, &rest)
            && self.gauge(id, Gauge::Waiting, &rest) > self.throughput(id, &rest)
        {
            evidence.push(Evidence::Backlog { from_s: self.time(rest.start) });
        }
        evidence
    }

    /// Where lines are, of a service that is not full as a whole.
    fn of_lines(&self, id: ServiceId) -> Vec<Evidence> {
        let all = self.steps().iter().flat_map(|step| &step.lines);
        let lines: Vec<_> = all.filter(|(of, _)| *of == id).map(|(_, lines)| lines).collect();
        let regions = &self.layout.scenario.regions;
        let places = lines.iter().filter_map(|lines| {
            let region = lines.region.filter(|_| regions.len() > 1).and_then(|id| regions.get_index(usize::from(id.0)));
            lines.shard.map(|shard| format!(", in shard {shard}")).or(region.map(|(name, _)| format!(", in {name}")))
        });
        let places = ranked(places.map(|place| (place, 1.0 / lines.len() as f64)));
        let place = places.first().filter(|(_, share)| *share >= CERTAIN).map_or("", |(place, _)| place);
        let servers = mean(lines.iter().map(|lines| f64::from(lines.servers))).round();
        let running = self.gauge(id, Gauge::Running, &self.during).round();
        let some = (servers < running)
            .then(|| Evidence::Seen(format!("queues are at {servers} of {running} replicas{place}")));
        let share = self.utilisation(id, &self.during);
        let busy = share.is_finite().then(|| Evidence::Share { share, of: "of its capacity is in use".to_owned() });
        some.into_iter().chain(busy).collect()
    }

    /// Whether a service is full that would be so at the speed that it had before, too.
    pub(super) fn is_full_anyway(&self, setback: &DegradationCause) -> bool {
        let Part::Service(id) = setback.at else { return false };
        let anyway = |steps| {
            self.ms_each(id, Gauge::Busy, &steps) <= CHANGED * self.before(|steps| self.ms_each(id, Gauge::Busy, steps))
                || self.first_attempts(id, &steps) > CHANGED * self.before(|steps| self.capacity(id, steps))
        };
        is_overload(setback.kind) && self.overloaded(id).is_some_and(anyway)
    }

    /// What takes most of a request's time may always have done so. Then the cause is likely what takes longer than it did: of the
    /// services on the way whose time has grown by much, one that calls no other such.
    pub(super) fn grown(&self, root: &DegradationCause, reached: &[bool]) -> Option<(ServiceId, Cause)> {
        let rise = |id: ServiceId| {
            let each = |steps: &Range<usize>| self.ms_each(id, Gauge::Busy, steps);
            self.time_each(id, &self.during).map_or(0.0, |_| each(&self.during) - self.before(each))
        };
        let may_be_old = match (root.kind, root.at) {
            (Kind::Distance | Kind::Expired | Kind::LongWork, _) => true,
            (Kind::SlowServer, Part::Service(id)) => rise(id) == 0.0,
            _ => false,
        };
        let all = (0..).map(ServiceId).zip(reached).filter(|(_, is_reached)| may_be_old && **is_reached);
        let rises = ranked(all.map(|(id, _)| (id, rise(id))));
        let much = || rises.iter().filter(|(_, rise)| *rise >= rises[0].1 / 2.0).map(|(id, _)| *id);
        // Who calls across an ocean takes longer because of that.
        let is_below = |id: ServiceId| {
            much().any(|other| other == id) || root.kind == Kind::Distance && root.at == Part::Service(id)
        };
        let calls_such = |id: &ServiceId| {
            self.layout.sites.iter().any(|site| site.caller == Caller::Service(*id) && is_below(site.callee))
        };
        let id = much().find(|id| !calls_such(id)).filter(|id| root.at != Part::Service(*id))?;
        let at = name(self.layout, Part::Service(id)).to_owned();
        let (kind, claim) = ("slower".to_owned(), format!("{at} is slower than before"));
        let evidence = self.time_each(id, &self.during).into_iter().collect();
        Some((id, Cause { kind, at, claim, from_s: None, is_certain: false, evidence }))
    }

    /// How long a request is in service, if that has grown.
    fn time_each(&self, id: ServiceId, steps: &Range<usize>) -> Option<Evidence> {
        let at = Part::Service(id);
        let shares = matches!(self.layout.scenario.services[usize::from(id.0)].discipline, Discipline::Sharing { .. });
        // On a shared processor all take longer because it is full, and not the other way round.
        let (what, gauge) = match shares && self.kept_by(Held::Place(at)).is_none_or(|link| link.setback.at == at) {
            true => ("CPU time per request", Gauge::Working),
            false => ("service time", Gauge::Busy),
        };
        self.changed(what, "ms", Better::Lower, steps, |steps| self.ms_each(id, gauge, steps))
    }

    /// How calls to a service fared.
    fn of_calls(&self, id: ServiceId, kind: Kind) -> Vec<Evidence> {
        let calls = |steps: &Range<usize>| self.measure.services[usize::from(id.0)].calls.steps[steps.clone()].iter();
        let (failed, ok) = calls(&self.during).fold((0, 0), |(failed, ok), step| (failed + step.failed, ok + step.ok));
        let share = failed as f64 / (failed + ok) as f64;
        let of = format!("of calls to {} fail", name(self.layout, Part::Service(id)));
        let p95 = |steps: &Range<usize>| mean(calls(steps).filter_map(|step| Some(step.quantiles?[1] as f64 / 1e6)));
        let slower = self.changed("p95 latency", "ms", Better::Lower, &self.during, p95);
        let slower = slower.filter(|_| matches!(kind, Kind::Network | Kind::Distance));
        (share >= 0.01).then_some(Evidence::Share { share, of }).into_iter().chain(slower).collect()
    }

    /// What has become of a service's servers, and why no others came.
    fn of_servers(&self, id: ServiceId, steps: &Range<usize>) -> Vec<Evidence> {
        let running = |steps: &Range<usize>| self.gauge(id, Gauge::Running, steps);
        let fewer = self.changed("mean replica count", "", Better::Higher, steps, running);
        let within = self.time(steps.start)..=self.time(steps.end);
        let sets = self.layout.pods_of(id).filter_map(|set| self.measure.cluster.replica_sets.get(usize::from(set.0)));
        let (wanted, ready) = sets.fold((0.0, 0.0), |sum, set| {
            let counts = || set.counts.iter().filter(|(at, ..)| within.contains(&at.as_secs_f64()));
            let (wanted, ready) =
                (mean(counts().map(|count| f64::from(count.1))), mean(counts().map(|count| f64::from(count.2))));
            (sum.0 + wanted.max(0.0), sum.1 + ready.max(0.0))
        });
        let is_short = CHANGED * ready < wanted && ready.round() < wanted.round();
        let short = is_short.then(|| Evidence::Seen(format!("{ready:.0} of {wanted:.0} desired replicas are ready")));
        let incidents = self.incidents(id, steps).into_iter().take(2);
        let describe = |(cause, count): (incident::Cause, f64)| {
            let noun = if count == 1.0 { "termination" } else { "terminations" };
            format!("{count} pod {noun} ({})", cause.label().replace('_', " "))
        };
        let incidents: Vec<String> = incidents.map(describe).collect();
        let ended = (!incidents.is_empty()).then(|| Evidence::Seen(incidents.join(", ")));
        [fewer.or(short), ended, self.leaderless(ConsensusGroupId::ControlPlane)].into_iter().flatten().collect()
    }

    /// What was wrong with a service's pods in these steps, and how often; the most frequent first.
    pub(super) fn incidents(&self, id: ServiceId, steps: &Range<usize>) -> Vec<(incident::Cause, f64)> {
        let all = self.measure.cluster.recoveries.0.iter().map(|(until, (recovery, _))| (until, recovery.incident));
        let theirs = all.filter(|(until, incident)| {
            matches!(incident.affected, Affected::Pod(set, _) if self.layout.pods[usize::from(set.0)].service == id)
                && incident.since.as_secs_f64() <= self.time(steps.end)
                && until.as_secs_f64() >= self.time(steps.start)
        });
        ranked(theirs.map(|(_, incident)| (incident.cause, 1.0)))
    }

    /// For how much of the trouble nobody led these members, if that is much.
    fn leaderless(&self, of: ConsensusGroupId) -> Option<Evidence> {
        let log = &self.measure.cluster.leaders.get(&of)?.log.0;
        let (from, to) = (self.time(self.during.start), self.time(self.during.end));
        let at = |index: usize| log.get(index).map_or(to, |(at, _)| at.as_secs_f64().clamp(from, to));
        let without: f64 =
            (0..log.len()).filter(|index| log[*index].1.is_none()).map(|index| at(index + 1) - at(index)).sum();
        let whose = if of == ConsensusGroupId::ControlPlane { "the control plane" } else { "it" };
        let share = without / (to - from);
        (share >= LIKELY).then(|| Evidence::Share { share, of: format!("of the time, {whose} has no leader") })
    }

    fn of_component(&self, id: ComponentId) -> Vec<Evidence> {
        let meters = self.measure.components[usize::from(id.0)].iter();
        // What is counted falls with the traffic, and rises with it.
        let meters =
            meters.filter(|meter| !matches!(meter.reading.kind, reading::Kind::Count(_) | reading::Kind::Loss(_)));
        let worse = meters.filter_map(|meter| self.of_reading(meter)).take(READINGS);
        self.leaderless(ConsensusGroupId::Component(id)).into_iter().chain(worse).collect()
    }

    fn of_reading(&self, meter: &ReadingMeter) -> Option<Evidence> {
        let values = over_time(meter, &self.measure.run.steps);
        let figure =
            |steps: &Range<usize>| mean(values[steps.clone()].iter().copied().filter(|value| value.is_finite()));
        let (name, unit) = (meter.reading.name.replace('_', " "), unit_over_time(meter.reading.kind));
        let what = if let reading::Kind::Level(_) = meter.reading.kind { format!("{name} ({unit})") } else { name };
        // Less than one request, millisecond or percent explains nothing.
        let matters = meter.reading.better == Better::Higher || figure(&self.during) >= 1.0;
        self.changed(&what, unit, meter.reading.better, &self.during, figure).filter(|_| matters)
    }

    /// For whom a part works, where that is not who suffers, and whom it waits for that is as fast as ever.
    fn of_holders(&self, setback: &DegradationCause, suffering: Option<WorkloadId>) -> Vec<Evidence> {
        let holders = || self.holders(Held::Place(setback.at));
        let all: f64 = holders().map(|(_, count)| count).sum();
        let whom = |holder: &Holder| match holder.workload {
            _ if holder.is_in_vain => Some("requests that had already timed out or been cancelled"),
            Some(other) if suffering.is_some_and(|suffering| suffering != other) => {
                Some(self.layout.caller(Caller::Workload(other)))
            }
            _ => None,
        };
        let others = ranked(holders().filter_map(|(holder, count)| Some((whom(holder)?, count / all))));
        let others = others
            .into_iter()
            .filter(|(_, share)| *share >= 0.5)
            .map(|(whom, share)| (share, format!("of its work is for {whom}")));
        let usual = self.behind(setback).filter(|link| link.setback.kind == Kind::LongWork);
        let usual = usual.map(|link| {
            (
                link.share,
                format!("of its time is spent waiting for normal processing at {}", name(self.layout, link.setback.at)),
            )
        });
        others.chain(usual).map(|(share, of)| Evidence::Share { share, of }).collect()
    }

    /// The component that spares a service calls, if it does so less than before. Only likely: a miss is no failure, and is not followed.
    pub(super) fn cold_cache(&self, root: &DegradationCause) -> Option<Cause> {
        let Part::Service(of) = root.at else { return None };
        let scenario = self.layout.scenario;
        let mut in_front = Vec::new();
        for steps in scenario.services.values().flat_map(|service| service.endpoints.values()) {
            walk("", steps, &mut |_, step| {
                let Step::Use(usage) = step else { return };
                walk("", &usage.steps, &mut |_, inside| {
                    let mut callees = inside.calls().iter().filter_map(|call| scenario.resolve(&call.to));
                    in_front.extend(callees.any(|(callee, _)| callee == usize::from(of.0)).then_some(&usage.of));
                });
            });
        }
        in_front.into_iter().filter(|_| is_overload(root.kind) || root.kind == Kind::LongWork).find_map(|at| {
            let meters = self.measure.components[usize::from(self.layout.component(at).0)].iter();
            let fallen = meters
                .filter(|meter| meter.reading.kind == reading::Kind::Share)
                .find_map(|meter| self.of_reading(meter))?;
            let (kind, claim) = ("cold cache".to_owned(), format!("{at} is cold"));
            Some(Cause { kind, at: at.clone(), claim, from_s: None, is_certain: false, evidence: vec![fallen] })
        })
    }
}
