//! Counts the calls of each call site in each phase of a scorecard trial.
//!
//! A call belongs to the phase in which it started. A call that never ends counts as unsuccessful. Duplicate work from
//! hedged requests is not counted.

use std::collections::BTreeMap;

use language::layout::{Caller, Layout};
use language::schema::{LIMIT_DEFAULT, Scenario};
use models::outcome::Outcome;
use models::requests::call::CallId;
use models::service::ServiceId;
use models::world::{Fact, World};
use sim_core::metric;
use sim_core::sim::{self, Observer};
use sim_core::{SimDuration, Time};

/// Nobody means to wait for so long: a call that does has no limit, or none worth the name.
const HUNG: SimDuration = SimDuration::from_secs(30);

/// A part of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stretch {
    /// What is wrong has just begun.
    Early,
    /// It is still wrong, and whoever can has noticed.
    Late,
    /// It has been well again for half a minute, and for half a minute more.
    Settled,
}

impl Stretch {
    /// From when to when, in seconds after the strike.
    const fn seconds(self) -> (u64, u64) {
        match self {
            Stretch::Early => (0, 20),
            Stretch::Late => (20, 60),
            Stretch::Settled => (90, 120),
        }
    }
}

/// How long it is wrong.
pub(super) const LASTS: SimDuration = SimDuration::from_secs(Stretch::Late.seconds().1);
/// How long is looked, with some time for the last calls to end.
pub(super) const WATCHED: SimDuration = SimDuration::from_secs(Stretch::Settled.seconds().1 + 10);

/// Calls that began in a stretch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Calls {
    pub(super) begun: u64,
    pub(super) ended: u64,
    /// Answered, if only with something less.
    pub(super) answered: u64,
    pub(super) degraded: u64,
    /// Answered in time; calls of services are always in time.
    pub(super) good: u64,
    /// Not sent at all, since a breaker or a balancer knew better.
    pub(super) spared: u64,
    /// Took longer than anybody means to wait.
    pub(super) hung: u64,
    /// What those waited in all who were not served well.
    pub(super) waited: SimDuration,
}

/// What was seen in a trial.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// By call site, then stretch.
    pub(super) calls: Vec<[Calls; 3]>,
    /// Attempts by service, then stretch.
    pub(super) sent: Vec<[u64; 3]>,
    /// Attempts in all, by service.
    pub(super) attempts: Vec<u64>,
    /// What it took to run it.
    pub(super) events: u64,
    /// When something told that not all is well: a probe, a lost node, a check of the steady state.
    pub(super) noticed: Option<SimDuration>,
    /// What ledgers know to have been done again, and not to have been.
    pub(super) done_again: u64,
    pub(super) avoided: u64,
    /// Calls that a server took up more than once.
    pub(super) taken_again: u64,
    /// Seconds between the first attempt of a call and the second.
    pub(super) gaps: Vec<f64>,
}

/// The attempts of a call to the service that is in trouble.
#[derive(Clone, Copy, Debug)]
struct Attempts {
    sent: u32,
    taken: u32,
    last: Time,
}

/// Watches a trial.
pub(super) struct Watch<'a> {
    layout: Layout<'a>,
    strike: Time,
    /// Who is in trouble, if it is a service.
    struck: Option<ServiceId>,
    attempts: BTreeMap<CallId, Attempts>,
    seen: Seen,
}

impl Watch<'_> {
    pub(super) fn new(scenario: &Scenario, strike: SimDuration, struck: Option<ServiceId>) -> Watch<'_> {
        let layout = Layout::of(scenario);
        let seen = Seen {
            calls: vec![Default::default(); layout.sites.len()],
            sent: vec![Default::default(); scenario.services.len()],
            attempts: vec![0; scenario.services.len()],
            ..Seen::default()
        };
        Watch { layout, strike: Time::ZERO + strike, struck, attempts: BTreeMap::new(), seen }
    }

    pub(super) fn finish(self) -> Seen {
        self.seen
    }

    /// The stretch that a time is in.
    fn stretch(&self, time: Time) -> Option<usize> {
        let after = time.as_nanos().checked_sub(self.strike.as_nanos())? / 1_000_000_000;
        let is_in = |stretch: &Stretch| (stretch.seconds().0..stretch.seconds().1).contains(&after);
        [Stretch::Early, Stretch::Late, Stretch::Settled].iter().position(is_in)
    }

    /// How soon an answer to a call of this site is a good one.
    fn limit(&self, site: usize) -> SimDuration {
        match self.layout.sites[site].caller {
            Caller::Workload(id) => {
                let (name, _) = self.layout.scenario.workloads.get_index(usize::from(id.0)).expect("it has customers");
                self.layout.scenario.limit(name).unwrap_or(LIMIT_DEFAULT)
            }
            Caller::Service(_) | Caller::Probes | Caller::Component(_) => SimDuration::MAX,
        }
    }

    fn returned(&mut self, now: Time, site: usize, outcome: Outcome, latency: SimDuration) {
        let Some(stretch) = self.stretch(Time::from_nanos(now.as_nanos() - latency.as_nanos())) else { return };
        let is_good = outcome.is_served() && latency <= self.limit(site);
        let calls = &mut self.seen.calls[site][stretch];
        calls.ended += 1;
        calls.answered += u64::from(outcome.is_served());
        calls.degraded += u64::from(outcome == Outcome::Degraded);
        calls.good += u64::from(is_good);
        calls.spared += u64::from(matches!(outcome, Outcome::CircuitOpen | Outcome::NoBackend));
        calls.hung += u64::from(latency > HUNG);
        if !is_good {
            calls.waited += latency;
        }
    }

    fn sent(&mut self, now: Time, service: ServiceId, call: CallId) {
        self.seen.attempts[usize::from(service.0)] += 1;
        let Some(stretch) = self.stretch(now) else { return };
        self.seen.sent[usize::from(service.0)][stretch] += 1;
        if self.struck == Some(service) && stretch != Stretch::Settled as usize {
            let attempts = self.attempts.entry(call).or_insert(Attempts { sent: 0, taken: 0, last: now });
            attempts.sent += 1;
            if attempts.sent == 2 {
                self.seen.gaps.push(now.since(attempts.last).as_secs_f64());
            }
            attempts.last = now;
        }
    }

    /// A ledger says what it has done, or not done, again.
    fn told(&mut self, component: usize, reading: usize, value: u64) {
        let Some((_, component)) = self.layout.scenario.components.get_index(component) else { return };
        match component.readings().get(reading).map(|reading| reading.name) {
            Some(metric::DONE_AGAIN) => self.seen.done_again += value,
            Some("avoided") => self.seen.avoided += value,
            _ => {}
        }
    }
}

impl Observer<World> for Watch<'_> {
    fn event(&mut self, _: Time, _: &<World as sim::World>::Event) {
        self.seen.events += 1;
    }

    fn fact(&mut self, now: Time, fact: &<World as sim::World>::Fact) {
        match *fact {
            Fact::Called { site, .. } => {
                if let Some(stretch) = self.stretch(now) {
                    self.seen.calls[usize::from(site.0)][stretch].begun += 1;
                }
            }
            Fact::Returned { site, outcome, latency, .. } => {
                self.returned(now, usize::from(site.0), outcome, latency);
            }
            Fact::Sent { service, call } => self.sent(now, service, call),
            Fact::Started { call, .. } => {
                if let Some(attempts) = self.attempts.get_mut(&call) {
                    attempts.taken += 1;
                    self.seen.taken_again += u64::from(attempts.taken == 2);
                }
            }
            Fact::Component { component, reading, value } => {
                self.told(usize::from(component.0), usize::from(reading), value);
            }
            Fact::Probed { ok: false, .. } | Fact::NodeLost { .. } | Fact::Steady { holds: false, .. } => {
                let is_wrong = self.strike <= now && now < self.strike + LASTS;
                if is_wrong && self.seen.noticed.is_none() {
                    self.seen.noticed = Some(now.since(self.strike));
                }
            }
            _ => {}
        }
    }
}
