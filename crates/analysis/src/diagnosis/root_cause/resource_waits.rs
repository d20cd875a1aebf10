//! Follows the chain of resources that requests wait for.
//!
//! If a cause is a queue, a pool, a limit or a circuit breaker, the next link is whatever delayed most of the requests
//! that occupied it. This is a wait-for graph, like one read from thread dumps.

use std::ops::Range;

use models::requests::attribution::{DegradationCause, Held, Kind, Part};
use models::requests::plan::SiteId;
use models::world::Gauge;

use super::baseline::CHANGED;
use super::{Analysis, DOMINANT_SHARE, Link, is_overload, links, name, ranked, subject};

impl Analysis<'_> {
    /// The wait-for chain that starts at `first`.
    pub(super) fn follow(&self, first: Link) -> Vec<Link> {
        let mut chain = vec![first];
        while let Some(next) = self.behind(&chain[chain.len() - 1].cause) {
            let is_known = chain.iter().any(|link| subject(&link.cause) == subject(&next.cause));
            if is_known || self.is_normal(&next.cause) || self.is_saturated_anyway(&chain[chain.len() - 1].cause) {
                break;
            }
            chain.push(next);
        }
        chain
    }

    /// Whether a delay is part of normal operation. Such a delay is not blamed for the requests that queue behind it.
    fn is_normal(&self, delay: &DegradationCause) -> bool {
        match (delay.kind, delay.at) {
            (Kind::Queue | Kind::Contention, Part::Service(id)) => {
                let each = |steps: &Range<usize>| self.ms_per_request(id, Gauge::Busy, steps);
                let is_slower = each(&self.during) > CHANGED * self.before(each);
                self.has_headroom(id) && !is_slower
            }
            (kind, _) => kind == Kind::LongWork,
        }
    }

    /// If `cause` is a wait for a resource, finds what delayed most of the requests that held that resource.
    pub(super) fn behind(&self, cause: &DegradationCause) -> Option<Link> {
        let held = match cause.kind {
            Kind::OpenBreaker => Held::Failure(cause.site?),
            Kind::Throttled => Held::Call(cause.site.filter(|site| self.limits_concurrency(*site))?),
            // For CPU contention, follow only causes at the same service, because a request that waits for a dependency
            // uses no CPU.
            Kind::Contention => {
                return self.kept_by(Held::Place(cause.at)).filter(|link| link.cause.at == cause.at);
            }
            // End the chain at a component that hosts machine learning models. A request there waits for its model to
            // load, not for other requests.
            Kind::Wait if self.is_host(cause.at) => return None,
            Kind::Queue | Kind::FullQueue | Kind::Shed | Kind::NoConnection | Kind::Wait => Held::Place(cause.at),
            _ => return None,
        };
        self.kept_by(held)
    }

    pub(super) fn kept_by(&self, held: Held) -> Option<Link> {
        let seen = ranked(self.holders(held).map(|(holder, count)| (holder.kept_by, count)));
        // If a service is both slow and saturated, count its slowness as queueing. Otherwise one problem would be split
        // between two causes, because either can be a request's largest delay.
        let is_crowded = |at: Part| {
            seen.iter().filter_map(|(delay, _)| *delay).any(|delay| delay.at == at && is_overload(delay.kind))
        };
        let is_saturated =
            |at: Part| held != Held::Place(at) && matches!(at, Part::Service(id) if self.overloaded(id).is_some());
        let as_one = |cause: DegradationCause| match cause.kind {
            Kind::SlowServer if is_crowded(cause.at) && is_saturated(cause.at) => {
                DegradationCause { kind: Kind::Queue, version: None, ..cause }
            }
            _ => cause,
        };
        let links = links(seen.iter().map(|&(cause, count)| (cause.map(as_one), count)));
        links.into_iter().next().filter(|link| link.share >= DOMINANT_SHARE)
    }

    /// Whether `part` is a component that hosts other components, which name it in their `on` setting.
    fn is_host(&self, part: Part) -> bool {
        self.layout.scenario.components.values().any(|guest| guest.on() == Some(name(self.layout, part)))
    }

    /// Whether a call site has a policy that limits concurrent calls, so that call duration determines its throughput.
    fn limits_concurrency(&self, site: SiteId) -> bool {
        let mut next = 0;
        let mut limits = false;
        gameday_loader::layout::each_call(self.layout.scenario, &mut |_, _, policies| {
            limits |= next == site.0 && policies.iter().any(|policy| policy.limits_concurrency());
            next += 1;
        });
        limits
    }

    /// Whether the service named by `cause` would be saturated even with the service time that it had before the
    /// incident.
    fn is_saturated_anyway(&self, cause: &DegradationCause) -> bool {
        let Part::Service(id) = cause.at else { return false };
        let anyway = |steps| {
            self.ms_per_request(id, Gauge::Busy, &steps)
                <= CHANGED * self.before(|steps| self.ms_per_request(id, Gauge::Busy, steps))
                || self.first_attempts(id, &steps) > CHANGED * self.before(|steps| self.capacity(id, steps))
        };
        is_overload(cause.kind) && self.overloaded(id).is_some_and(anyway)
    }
}
