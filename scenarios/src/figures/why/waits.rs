//! Follows the chain of resources that requests wait for.
//!
//! If a cause is a queue, a pool, a limit or a circuit breaker, the next link is whatever delayed most of the requests
//! that occupied it. This is a wait-for graph, like one read from thread dumps.

use std::ops::Range;

use models::requests::plan::SiteId;
use models::requests::setback::{DegradationCause, Held, Kind, Part};
use models::world::Gauge;

use super::baseline::CHANGED;
use super::{Inquiry, Link, is_overload, links, name, ranked, subject};

impl Inquiry<'_> {
    /// The wait-for chain that starts at `first`.
    pub(super) fn follow(&self, first: Link) -> Vec<Link> {
        let mut chain = vec![first];
        while let Some(next) = self.behind(&chain[chain.len() - 1].setback) {
            let is_known = chain.iter().any(|link| subject(&link.setback) == subject(&next.setback));
            if is_known || self.is_normal(&next.setback) || self.is_full_anyway(&chain[chain.len() - 1].setback) {
                break;
            }
            chain.push(next);
        }
        chain
    }

    /// Whether a delay is part of normal operation, so that it is not to blame for requests that wait behind it.
    fn is_normal(&self, delay: &DegradationCause) -> bool {
        match (delay.kind, delay.at) {
            (Kind::Queue | Kind::Contention, Part::Service(id)) => {
                let each = |steps: &Range<usize>| self.ms_each(id, Gauge::Busy, steps);
                let is_slower = each(&self.during) > CHANGED * self.before(each);
                self.has_headroom(id) && !is_slower
            }
            (kind, _) => kind == Kind::LongWork,
        }
    }

    /// What delayed most of the requests that held the resource for which others waited.
    pub(super) fn behind(&self, setback: &DegradationCause) -> Option<Link> {
        let held = match setback.kind {
            Kind::OpenBreaker => Held::Failure(setback.site?),
            Kind::Throttled => Held::Call(setback.site.filter(|site| self.limits_concurrency(*site))?),
            // A request that waits for a dependency uses no CPU.
            Kind::Contention => {
                return self.kept_by(Held::Place(setback.at)).filter(|link| link.setback.at == setback.at);
            }
            // A request that waits for a model to load does not wait for the model's users.
            Kind::Wait if self.is_host(setback.at) => return None,
            Kind::Queue | Kind::FullQueue | Kind::Shed | Kind::NoConnection | Kind::Wait => Held::Place(setback.at),
            _ => return None,
        };
        self.kept_by(held)
    }

    pub(super) fn kept_by(&self, held: Held) -> Option<Link> {
        let seen = ranked(self.holders(held).map(|(holder, count)| (holder.kept_by, count)));
        // At a service that is slow and therefore saturated, either delay can be a request's largest.
        let is_crowded =
            |at: Part| seen.iter().filter_map(|(met, _)| *met).any(|met| met.at == at && is_overload(met.kind));
        let is_full =
            |at: Part| held != Held::Place(at) && matches!(at, Part::Service(id) if self.overloaded(id).is_some());
        let as_one = |setback: DegradationCause| match setback.kind {
            Kind::SlowServer if is_crowded(setback.at) && is_full(setback.at) => {
                DegradationCause { kind: Kind::Queue, version: None, ..setback }
            }
            _ => setback,
        };
        let links = links(seen.iter().map(|&(setback, count)| (setback.map(as_one), count)));
        links.into_iter().next().filter(|link| link.share >= 0.5)
    }

    /// Whether other components run on this one.
    fn is_host(&self, part: Part) -> bool {
        self.layout.scenario.components.values().any(|guest| guest.on() == Some(name(self.layout, part)))
    }

    /// Whether a site limits concurrent calls, so that their duration decides how many pass.
    fn limits_concurrency(&self, site: SiteId) -> bool {
        let (mut next, mut limits) = (0, false);
        language::layout::each_call(self.layout.scenario, &mut |_, _, policies| {
            limits |= next == site.0 && policies.iter().any(|policy| policy.limits_concurrency());
            next += 1;
        });
        limits
    }

    /// Whether a service would be saturated even at its earlier speed.
    fn is_full_anyway(&self, setback: &DegradationCause) -> bool {
        let Part::Service(id) = setback.at else { return false };
        let anyway = |steps| {
            self.ms_each(id, Gauge::Busy, &steps) <= CHANGED * self.before(|steps| self.ms_each(id, Gauge::Busy, steps))
                || self.first_attempts(id, &steps) > CHANGED * self.before(|steps| self.capacity(id, steps))
        };
        is_overload(setback.kind) && self.overloaded(id).is_some_and(anyway)
    }
}
