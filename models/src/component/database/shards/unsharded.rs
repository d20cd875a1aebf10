//! No sharding: a single shard holds all keys.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::range_table::{Layout, Table};
use super::{Data, Divide, Settings, Shards};

/// No sharding: a single shard holds all keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Whole {}

impl Settings for Whole {
    fn shards(&self, _: u16) -> u16 {
        1
    }

    fn build(&self, data: &Data) -> Shards {
        Shards { divide: Box::new(*self), table: Table::new(Layout::Spread(1), data.records, vec![(0, 0)], 1, 0) }
    }
}

impl Divide for Whole {
    fn position(&self, _: u64, _: u16) -> u64 {
        0
    }
}
