//! A shard in each region, for the customers who are at home there.
//!
//! As CockroachDB's REGIONAL BY ROW and laws on data residency have it: the region is part of the key, so the same number means
//! another record elsewhere. Left out: customers who move to another region, and regions of different size.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::table::{Line, Table};
use super::{Data, Divide, Settings, Shards};

/// Keeps the data of customers in their region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ByRegion {}

impl Settings for ByRegion {
    fn shards(&self, regions: u16) -> u16 {
        regions
    }

    fn build(&self, data: &Data) -> Shards {
        let pieces = (0..data.regions).map(|region| (region.into(), region)).collect();
        let line = Line::Spread(data.regions.into());
        Shards { divide: Box::new(*self), table: Table::new(line, data.records, pieces, data.regions, 0) }
    }
}

impl Divide for ByRegion {
    fn position(&self, _: u64, region: u16) -> u64 {
        region.into()
    }
}
