//! Region routing on stale information, shared by [`GeoDns`](super::GeoDns) and [`Anycast`](super::Anycast).
//!
//! A region's failure or recovery is detected after a delay. Later lookups return the new route, but calls and their
//! retries keep using cached results until those expire. A call to a region whose nodes are all down gets no response.
//! If only the processes are down, the call fails because there is no backend.
//!
//! A region counts as up while any of the service's replicas there is listening. The detection delay starts at the
//! first call after the change.
//!
//! Not modelled: links that are cut while replicas are healthy, and clients that try a second address.

use sim_core::rng::hash_words;
use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::geographic::ByRegion;
use super::{BackendId, Backends, Balance, Choice, Follows};
use crate::place::Reachability;

/// Chooses a region by the health that was known at the time of the caller's lookup. Each backend here is a region.
#[derive(Clone)]
pub(super) struct StaleRegionRouter {
    pub(super) by_region: ByRegion,
    /// The detection delays, as a pair: (time to detect a region's failure, time to detect its recovery).
    pub(super) detection_delays: (SimDuration, SimDuration),
    /// How long resolvers cache a lookup result.
    pub(super) ttl: SimDuration,
    /// A pair: (fraction of resolvers that ignore `ttl`, how long those resolvers cache a result).
    pub(super) extended: (f64, SimDuration),
    /// The health changes of each region: when each change is detected, and whether the region is then up.
    pub(super) known: Vec<Vec<(Time, bool)>>,
}

impl StaleRegionRouter {
    /// Returns when the request's DNS resolver last refreshed its cached result. The model assumes a very large number
    /// of resolvers. Each one refreshes as soon as its result expires.
    fn lookup_time(&self, now: Time, mut resolver: RequestRng) -> Time {
        let (extended, extended_ttl) = self.extended;
        let ttl = if resolver.chance(extended) { extended_ttl } else { self.ttl };
        let phase = ttl.scale(resolver.unit());
        let age = (now + phase).as_nanos() % ttl.as_nanos().max(1);
        Time::from_nanos(now.as_nanos().saturating_sub(age))
    }
}

impl Balance for StaleRegionRouter {
    fn follows(&self) -> Follows {
        Follows::Nothing
    }

    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let looked_up = self.lookup_time(now, RequestRng::new(choice.request));
        let mut rng = RequestRng::new(hash_words(&[choice.request, looked_up.as_nanos()]));
        let StaleRegionRouter { by_region, known, .. } = self;
        let was_up = |id: BackendId| {
            let known = known[id.index()].iter().rev().find(|(from, _)| *from <= looked_up);
            known.is_some_and(|(_, is_up)| *is_up)
        };
        let chosen = by_region.choose(choice.region, &mut rng, backends, was_up);
        // If no region is known to be up, all are eligible.
        let chosen = chosen.or_else(|| by_region.choose(choice.region, &mut rng, backends, |_| true));
        chosen.filter(|region| !choice.tried.contains(region))
    }

    fn changed(&mut self, now: Time, backends: &Backends) {
        for id in (0..backends.len() as u32).map(BackendId) {
            let is_up = backends.reached(id) == Reachability::Listening;
            let Some(known) = self.known.get_mut(id.index()) else {
                self.known.push(vec![(Time::ZERO, is_up)]);
                continue;
            };
            match known.last() {
                Some((_, last)) if *last == is_up => {}
                // The region's health flipped back before the previous change was detected, so discard that change.
                Some((from, _)) if *from > now => _ = known.pop(),
                _ => {
                    let (lost, back) = self.detection_delays;
                    known.push((now + if is_up { back } else { lost }, is_up));
                }
            }
        }
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Anycast, BuildContext, GeoDns, Geographic, Pool, Settings};
    use super::*;
    use crate::place::{Place, RegionId, ZoneId};

    const LOST: SimDuration = SimDuration::from_secs(100);

    /// The fraction of requests from region 0 that are still routed to it, at each of `seconds` after it fails.
    fn shares(settings: &dyn Settings, seconds: &[f64]) -> Vec<f64> {
        let far = |a: u64, b: u64| SimDuration::from_millis(10 * a.abs_diff(b));
        let distances = (0..3).map(|from| (0..3).map(|to| far(from, to)).collect()).collect();
        let context = BuildContext { distances, ..BuildContext::default() };
        let mut pool = Pool::new(settings.build(&context), None);
        for region in 0..3 {
            pool.add(1, Place { region: RegionId(region), zone: ZoneId(region), ..Place::default() }, region.into());
        }
        let mut rng = RequestRng::new(5);
        let mut share = |pool: &mut Pool, now| {
            let mut there = 0;
            for _ in 0..20_000 {
                let key = rng.next_u64();
                let picked = pool.pick(now, &mut Choice::new(key, RegionId(0), &[], &mut rng));
                there += u32::from(picked.expect("routing always picks a region").backend == BackendId(0));
            }
            f64::from(there) / 20_000.0
        };
        assert_eq!(share(&mut pool, Time::ZERO), 1.0);
        pool.set_reached(BackendId(0), Reachability::Unreachable);
        seconds.iter().map(|after| share(&mut pool, Time::ZERO + LOST + SimDuration::from_secs_f64(*after))).collect()
    }

    #[test]
    fn a_failed_region_gets_traffic_until_cached_routes_expire() {
        // Route 53 detects the failure after 2.82 health check intervals (84.6 s). Traffic then falls linearly as
        // cached DNS records expire.
        let expected = |after: f64| {
            let left = |ttl: f64| (1.0 - (after - 84.6) / ttl).clamp(0.0, 1.0);
            0.91 * left(60.0) + 0.09 * left(300.0)
        };
        let seconds = [0.0, 84.0, 99.6, 114.6, 144.0, 150.0, 234.6, 384.0, 385.0];
        for (after, share) in seconds.iter().zip(shares(&GeoDns::default(), &seconds)) {
            assert!((share - expected(*after)).abs() < 0.015, "{share} after {after} s, not {}", expected(*after));
        }
        // Anycast routes change for all clients at once.
        assert_eq!(shares(&Anycast::default(), &[0.0, 9.9, 10.1]), [1.0, 1.0, 0.0]);
        // `Geographic` only checks whether backends are in service, so it does not notice unreachable machines.
        assert_eq!(shares(&Geographic::default(), &[100.0]), [1.0]);
    }

    #[test]
    fn an_outage_shorter_than_the_detection_delay_goes_unnoticed() {
        let by_region = ByRegion::new(&super::super::Regions::Nearest, &BuildContext::default());
        let known_after = (SimDuration::from_secs(10), SimDuration::from_secs(5));
        let mut router = StaleRegionRouter {
            by_region,
            detection_delays: known_after,
            ttl: SimDuration::ZERO,
            extended: (0.0, SimDuration::ZERO),
            known: Vec::new(),
        };
        let mut backends = Backends::default();
        backends.push(1, Place::default(), 0);
        let mut at = |secs, reached| {
            backends.reach(BackendId(0), reached);
            router.changed(Time::ZERO + SimDuration::from_secs(secs), &backends);
            router.known[0].iter().map(|(from, _)| from.as_secs_f64()).collect::<Vec<_>>()
        };
        assert_eq!(at(0, Reachability::Listening), [0.0]);
        assert_eq!(at(20, Reachability::Refusing), [0.0, 30.0]);
        assert_eq!(at(25, Reachability::Refusing), [0.0, 30.0]);
        assert_eq!(at(29, Reachability::Listening), [0.0]);
        assert_eq!(at(40, Reachability::Unreachable), [0.0, 50.0]);
        assert_eq!(at(60, Reachability::Listening), [0.0, 50.0, 65.0]);
    }
}
