//! The network model: the latency of a message between two locations.
//!
//! There are four distance classes: same node, same zone, same region and different regions. A pair of locations maps
//! to a [`Route`]. A message takes the route's latency, plus jitter, plus retransmission timeouts if it is lost. A
//! route without randomness has a constant latency. A route with zero latency needs no event.
//!
//! Not modelled: bandwidth and congestion (messages do not delay each other), and message order within a connection.

mod city;
mod congestion;
pub(crate) mod impairment;
mod settings;
pub(crate) mod stream;
pub(crate) mod transport;

pub use city::City;
pub use settings::{Link, NetworkSettings, Region};
use sim_core::dist::{Distribution, Recordings, Sampler};
use sim_core::rng::hash_name;
use sim_core::units::Ratio;
use sim_core::ziggurat::exponential;
use sim_core::{RequestRng, SimDuration};
pub use transport::{
    median_retransmission_delay, retransmission_delay, retransmission_delay_in_stream, transmission_after,
};

use crate::place::{Place, RegionId};

/// Identifies how far a message travels: within a node, a zone or a region, or from one specific region to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Route(u32);

const SAME_NODE: u32 = 0;
const SAME_ZONE: u32 = 1;
const SAME_REGION: u32 = 2;
/// The first index of the routes between regions, which are ordered by sender and then receiver.
const BETWEEN_REGIONS: u32 = 3;

/// The network, with a latency sampler for each route.
#[derive(Clone, Debug)]
pub struct Network {
    /// The latency of each route, indexed by [`Route`].
    paths: Vec<Path>,
    regions: u32,
    /// The hash of each region's name, which seeds its random streams.
    identities: Vec<u64>,
    jitter: f64,
    loss: f64,
}

/// The latency of one route.
#[derive(Clone, Debug)]
struct Path {
    latency: Sampler,
    mean: SimDuration,
    /// The latency, if nothing about it is random.
    fixed: Option<SimDuration>,
}

impl Path {
    fn new(latency: &Distribution, settings: &NetworkSettings, recordings: &Recordings) -> Path {
        // Replace an infinite mean latency with the maximum duration. That is safe because the mean is used only as a
        // round-trip estimate.
        let mean = latency.mean(recordings).map_or(SimDuration::MAX, SimDuration::from_secs_f64);
        let fixed = match latency {
            Distribution::Constant(span) if settings.loss == Ratio::ZERO => {
                (settings.jitter == Ratio::ZERO || *span == SimDuration::ZERO).then_some(*span)
            }
            _ => None,
        };
        Path { latency: latency.sampler(recordings), mean, fixed }
    }
}

impl Network {
    /// The network of a scenario without regions: nothing takes any time or gets lost.
    pub fn instant() -> Network {
        let zero = Distribution::Constant(SimDuration::ZERO);
        let settings = NetworkSettings {
            same_node: zero.clone(),
            same_zone: zero.clone(),
            same_region: zero,
            ..NetworkSettings::default()
        };
        Network::new(&settings, &[], &Recordings::default())
    }

    /// Creates the network between the named `regions`, given in scenario order. An empty list means a single region.
    ///
    /// Panics if the settings do not pass [`NetworkSettings::validate`] or a recording is missing.
    pub fn new(settings: &NetworkSettings, regions: &[(String, Region)], recordings: &Recordings) -> Network {
        let near = [&settings.same_node, &settings.same_zone, &settings.same_region];
        let mut paths: Vec<Path> = near.iter().map(|latency| Path::new(latency, settings, recordings)).collect();
        for from in regions {
            for to in regions {
                paths.push(Path::new(&between(settings, from, to), settings, recordings));
            }
        }
        let jitter = settings.jitter.fraction();
        let loss = settings.loss.fraction();
        let identities = regions.iter().map(|(name, _)| hash_name(name)).collect();
        Network { paths, regions: regions.len() as u32, identities, jitter, loss }
    }

    /// The route from one place to another.
    #[inline]
    pub fn route(&self, from: Place, to: Place) -> Route {
        if from.region != to.region {
            Route(BETWEEN_REGIONS + u32::from(from.region.0) * self.regions + u32::from(to.region.0))
        } else if from.zone != to.zone {
            Route(SAME_REGION)
        } else if from.node != to.node {
            Route(SAME_ZONE)
        } else {
            Route(SAME_NODE)
        }
    }

    /// Returns the hash of a region's name. It seeds the region's random streams, so that they do not depend on the
    /// order of the regions.
    pub fn identity(&self, region: RegionId) -> u64 {
        self.identities.get(usize::from(region.0)).copied().unwrap_or_default()
    }

    /// Every route, in the order of [`Route::index`].
    pub fn routes(&self) -> impl Iterator<Item = Route> + use<> {
        (0..self.paths.len() as u32).map(Route)
    }

    /// Returns the route's latency if it is constant. If it is zero, a message can be delivered without scheduling an
    /// event.
    #[inline]
    pub fn fixed(&self, route: Route) -> Option<SimDuration> {
        self.path(route).fixed
    }

    /// Samples the delay of one message. Returns `None` if all its retransmissions are lost, which the sender detects
    /// after [`Network::transport_timeout`].
    pub fn delay(&self, route: Route, rng: &mut RequestRng) -> Option<SimDuration> {
        self.delay_with_estimate(route, self.round_trip(route), rng)
    }

    /// Like [`Network::delay`], for a sender whose retransmissions assume this `round_trip`.
    #[inline]
    pub fn delay_with_estimate(
        &self,
        route: Route,
        round_trip: SimDuration,
        rng: &mut RequestRng,
    ) -> Option<SimDuration> {
        let path = self.path(route);
        if path.fixed.is_some() {
            return path.fixed;
        }
        let mut latency = path.latency.draw(rng);
        if self.jitter > 0.0 {
            latency += latency.scale(self.jitter * exponential(rng));
        }
        Some(latency + transport::retransmission_delay(self.loss, round_trip, rng)?)
    }

    /// The mean round-trip time.
    pub fn round_trip(&self, route: Route) -> SimDuration {
        self.path(route).mean * 2
    }

    /// The time from sending a message until TCP stops retransmitting it.
    pub fn transport_timeout(&self, route: Route) -> SimDuration {
        transport::total_timeout(self.path(route).mean * 2)
    }

    /// Returns the matrix of mean one-way latencies between regions, indexed `[from][to]`, without jitter or loss. The
    /// diagonal holds the latency between zones of one region.
    pub fn distances(&self) -> Vec<Vec<SimDuration>> {
        let count = self.regions.max(1) as usize;
        let between = &self.paths[BETWEEN_REGIONS as usize..];
        let row = |from: usize| (0..count).map(move |to| (from, to));
        let distance = |(from, to): (usize, usize)| {
            let near = &self.paths[SAME_REGION as usize];
            if from == to { near.mean } else { between[from * count + to].mean }
        };
        (0..count).map(|from| row(from).map(distance).collect()).collect()
    }

    /// The probability that a packet is lost without any fault.
    pub fn loss(&self) -> f64 {
        self.loss
    }

    fn path(&self, route: Route) -> &Path {
        &self.paths[route.0 as usize]
    }
}

impl Route {
    /// Returns the route's position in [`Network::routes`], for indexing per-route tables.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// The latency between two regions, from an explicit link or else from their cities.
fn between(settings: &NetworkSettings, from: &(String, Region), to: &(String, Region)) -> Distribution {
    if let Some(latency) = settings.between(&from.0, &to.0) {
        return latency.clone();
    }
    let city = |region: &Region| City::named(region.city.as_deref()?);
    let cities = city(&from.1).zip(city(&to.1));
    match cities.map(|(here, there)| here.one_way(there)) {
        Some(Some(latency)) => Distribution::Constant(latency),
        // The two regions are in the same city, so use the latency between zones.
        Some(None) => settings.same_region.clone(),
        None if from.0 == to.0 => settings.same_region.clone(),
        None => panic!("no latency is known between {:?} and {:?}", from.0, to.0),
    }
}

#[cfg(test)]
mod tests;
