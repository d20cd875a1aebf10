//! Geo-partitioning: one shard per region, for the clients whose home is that region.
//!
//! It models CockroachDB's REGIONAL BY ROW tables and data residency rules. The region is part of the key, so the same
//! key refers to a different record in each region.
//!
//! Not modelled: clients that move to another region, and regions with different amounts of data.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::range_table::{Layout, Table};
use super::{Data, Divide, Settings, Shards};

/// Geo-partitioning: keeps each client's data in its home region.
///
/// Limitations: clients never change region, and all regions hold the same amount of data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ByRegion {}

impl Settings for ByRegion {
    fn shards(&self, regions: u16) -> u16 {
        regions
    }

    fn build(&self, data: &Data) -> Shards {
        let pieces = (0..data.regions).map(|region| (region.into(), region)).collect();
        let line = Layout::Spread(data.regions.into());
        Shards { divide: Box::new(*self), table: Table::new(line, data.records, pieces, data.regions, 0) }
    }
}

impl Divide for ByRegion {
    fn position(&self, _: u64, region: u16) -> u64 {
        region.into()
    }
}
