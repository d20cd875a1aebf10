//! The stream component: a partitioned log read by a consumer group, modelled on Kafka.
//!
//! A record's key determines its partition, and each partition has one consumer. A hot key or a slow record therefore
//! delays its own partition, and consumers beyond the partition count are idle. When consumers join, leave or die, a
//! rebalance reassigns partitions, and consumer lag grows meanwhile.
//!
//! The consumers are the replicas of a service, and processing a record is a call to one of them. A consumer polls a
//! batch, processes it and polls again. It processes one record per partition at a time; with fewer workers than
//! partitions, the partitions take turns. `log` models a partition, `topic` all partitions, `group` the rebalance
//! protocol, `assign` the assignors and `consumers` the poll loops.
//!
//! Without a `host`, the cluster is up or down as a whole. With one, the `hosting` module models its brokers.
//!
//! Not modelled: byte-based fetch limits (batches are limited only by record count), retention for other groups, and
//! transactions. Use a `Ledger` to deduplicate records.

pub mod assign;
mod batch;
mod consumer_lag;
mod consumers;
pub mod group;
pub mod log;
pub(crate) mod settings;
#[cfg(test)]
mod tests;
mod topic;

pub use self::settings::Stream;
