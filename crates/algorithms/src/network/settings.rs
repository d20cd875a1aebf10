//! Scenario settings for regions and the network between them.
//!
//! The default one-way latencies are:
//! - Same node: 20 µs. A loopback round trip through the kernel takes about 40 µs.
//! - Same zone: 100 µs. Round trips range from 90 µs (IBM Cloud's published average, 2024) to 500 µs ("within a
//!   datacenter" in Jeff Dean's latency numbers).
//! - Same region: 500 µs. FlashGrid measured round trips of 0.3 to 1.5 ms between AWS zones in 2023, and IBM's reach
//!   2.2 ms.
//!
//! For latency between regions, see [`City`].

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::Distribution;
use sim_core::units::Ratio;
use sim_core::{SettingsError, SimDuration};

use super::City;
use crate::support::validation::refuse;

/// A region: a group of nearby availability zones.
///
/// Limitations: latencies are measured for 13 cities (AWS, year to April 2022). New York and Toronto use the values of
/// Ashburn and Montreal. Those of all other cities are estimated from the distance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Region {
    /// Location of the region, which sets its latency to other regions: a city name, or a cloud region name such as
    /// `us-east-1`. If omitted, `network.wan` must give the latencies.
    pub city: Option<String>,
    /// Number of availability zones. Default: 3.
    pub zones: u16,
}

impl Default for Region {
    fn default() -> Region {
        Region { city: None, zones: 3 }
    }
}

/// Network settings: one-way latencies, jitter and packet loss.
///
/// Limitations: messages do not delay each other: there is no bandwidth limit or congestion, except under a `Bandwidth`
/// fault. Message order within a connection, TCP congestion control and fast retransmit are not modelled. A TLS
/// handshake takes time only on a connection that `upstreams` or `connection` declares.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NetworkSettings {
    /// One-way latency between pods on the same node. Default: 20us.
    pub same_node: Distribution,
    /// One-way latency between nodes in the same zone. Default: 100us.
    pub same_zone: Distribution,
    /// One-way latency between zones in the same region. Default: 500us.
    pub same_region: Distribution,
    /// Explicit latencies between pairs of regions. These override the latencies derived from their cities.
    pub wan: Vec<Link>,
    /// Jitter from router queues: the mean of an exponentially distributed extra delay, as a percentage of each
    /// latency. Default: 0%.
    pub jitter: Ratio,
    /// Packet loss: the percentage of transmissions that are lost. As in TCP, a message is retransmitted after 200 ms
    /// plus one round trip, then with exponential backoff. A call ends as `Lost` only when TCP gives up, after many
    /// minutes. Default: 0%.
    pub loss: Ratio,
}

/// The latency between two regions, equal in both directions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// Names of the two regions.
    pub between: (String, String),
    /// One-way latency.
    pub latency: Distribution,
}

impl Default for NetworkSettings {
    fn default() -> NetworkSettings {
        NetworkSettings {
            same_node: Distribution::Constant(SimDuration::from_micros(20)),
            same_zone: Distribution::Constant(SimDuration::from_micros(100)),
            same_region: Distribution::Constant(SimDuration::from_micros(500)),
            wan: Vec::new(),
            jitter: Ratio::ZERO,
            loss: Ratio::ZERO,
        }
    }
}

impl NetworkSettings {
    /// Validates the settings and the named `regions`, which are given in scenario order.
    pub fn validate(&self, regions: &[(String, Region)]) -> Result<(), SettingsError> {
        regions.iter().try_for_each(check_region)?;
        let distances =
            [("same_node", &self.same_node), ("same_zone", &self.same_zone), ("same_region", &self.same_region)];
        for (name, latency) in distances {
            latency.validate().map_err(|error| error.under(&format!("network.{name}")))?;
        }
        refuse!(self.loss > Ratio::ONE, "network.loss", "must be at most 100%, found {}", self.loss);
        for (index, link) in self.wan.iter().enumerate() {
            link.validate(regions).map_err(|error| error.within(&format!("network.wan[{index}]")))?;
        }
        self.check_connected(regions)
    }

    /// Checks that the latency between every pair of regions is known, either from their cities or from a `wan` link.
    fn check_connected(&self, regions: &[(String, Region)]) -> Result<(), SettingsError> {
        for (index, (name, region)) in regions.iter().enumerate() {
            for (other, other_region) in &regions[..index] {
                refuse!(
                    self.between(name, other).is_none() && (region.city.is_none() || other_region.city.is_none()),
                    "regions",
                    "the latency between {other:?} and {name:?} is unknown; give each a city, or add \
                     (between: ({other:?}, {name:?}), latency: …) to network.wan"
                );
            }
        }
        Ok(())
    }

    /// Returns the latency configured in `wan` between two regions. If several links join them, the last one applies.
    pub(super) fn between(&self, from: &str, to: &str) -> Option<&Distribution> {
        let joins = |link: &&Link| {
            let first = link.between.0.as_str();
            let second = link.between.1.as_str();
            (first, second) == (from, to) || (first, second) == (to, from)
        };
        self.wan.iter().rev().find(joins).map(|link| &link.latency)
    }
}

impl Link {
    fn validate(&self, regions: &[(String, Region)]) -> Result<(), SettingsError> {
        let (from, to) = &self.between;
        for name in [from, to] {
            refuse!(!regions.iter().any(|(known, _)| known == name), "between", "unknown region {name:?}");
        }
        refuse!(
            from == to,
            "between",
            "must name two different regions, found {from:?} twice; use network.same_region within a region"
        );
        self.latency.validate().map_err(|error| error.under("latency"))
    }
}

fn check_region((name, region): &(String, Region)) -> Result<(), SettingsError> {
    refuse!(region.zones == 0, &format!("regions.{name}.zones"), "must be at least 1");
    match region.city.as_deref() {
        Some(city) if City::named(city).is_none() => {
            Err(SettingsError::at(&format!("regions.{name}.city"), format_args!("unknown city {city:?}")))
        }
        _ => Ok(()),
    }
}
