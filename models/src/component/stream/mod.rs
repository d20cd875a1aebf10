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
//! Not modelled: failures of individual brokers (the cluster is up or down as a whole), partition replication,
//! byte-based fetch limits (batches are limited only by record count), retention for other groups, and transactions.
//! Use a `Ledger` to deduplicate records.

pub mod assign;
mod batch;
mod consumer_lag;
mod consumers;
pub mod group;
pub mod log;
#[cfg(test)]
mod tests;
mod topic;

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, forward_check, metric};

use self::assign::Assignor;
use self::consumers::Consumers;
use self::log::Commit;
use super::properties::{MessageBroker, Properties, Relief};
use super::queue::{Publisher, publisher};
use super::{BuildContext, ComponentModel, HarmSignal, Kind, Location, Reading, Settings, Use};

/// A partitioned log read by one consumer group, modelled on Kafka 4.0 with the classic group protocol. A consumer
/// processes as many partitions at once as it has `workers`; a plain poll loop has `workers: 1`.
///
/// Limitations: the broker has no throughput limit, and keeps its records through an outage. The model omits partition
/// replication, byte-based fetch limits, retention for other consumer groups, static membership, rack awareness and the
/// latency of protocol messages. It has no transactions, so use a `Ledger` to deduplicate records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Stream {
    /// Endpoint that consumes the records, as "service/endpoint".
    pub to: String,
    /// Number of partitions, which is also the maximum number of active consumers.
    /// Upstream: Kafka `kafka-topics --partitions`.
    pub partitions: u32,
    /// Partition assignment strategy. Default: `Range`, as in Kafka. Upstream: Kafka `partition.assignment.strategy`.
    #[serde(default)]
    pub assignor: Assignor,
    /// Maximum number of records per poll, over all of a consumer's partitions. The consumer processes them before it
    /// gives up any partition. Default: 500. Upstream: Kafka `max.poll.records`.
    #[serde(default = "five_hundred")]
    pub max_poll_records: u32,
    /// Maximum time to process one polled batch. After that, the consumer's partitions are reassigned and the records
    /// are processed again. Default: 5min. Upstream: Kafka `max.poll.interval.ms`.
    #[serde(default = "five_minutes")]
    pub max_poll_interval: SimDuration,
    /// Offset commit strategy. `Before` gives at-most-once processing. Default: `Every("5s")`, applied between batches.
    #[serde(default = "every_five_seconds")]
    pub commit: Commit,
    /// Time without heartbeats after which a dead or paused consumer is removed from the group. Default: 45s.
    /// Upstream: Kafka `session.timeout.ms`.
    #[serde(default = "session_timeout")]
    pub session_timeout: SimDuration,
    /// Interval between consumer heartbeats, through which consumers also learn of rebalances. Default: 3s.
    /// Upstream: Kafka `heartbeat.interval.ms`.
    #[serde(default = "three_seconds")]
    pub heartbeat_interval: SimDuration,
    /// Delay before a consumer retries a failed record. Later records in the partition wait too. Default: 1s.
    #[serde(default = "a_second")]
    pub retry_delay: SimDuration,
    /// Location of the broker. Default: replicated across the zones of the first region that publishes to it.
    #[serde(default, skip_serializing_if = "Location::is_default")]
    pub location: Location,
    /// Behaviour of publishers while the broker is slow or unreachable. Default: requests wait for it.
    #[serde(default, skip_serializing_if = "Publisher::is_default")]
    pub publisher: Publisher,
}

fn five_hundred() -> u32 {
    500
}

fn five_minutes() -> SimDuration {
    SimDuration::from_secs(300)
}

fn every_five_seconds() -> Commit {
    Commit::Every(SimDuration::from_secs(5))
}

fn session_timeout() -> SimDuration {
    SimDuration::from_secs(45)
}

fn three_seconds() -> SimDuration {
    SimDuration::from_secs(3)
}

fn a_second() -> SimDuration {
    SimDuration::from_secs(1)
}

/// An upper limit on the number of partitions, to catch typing errors.
const PARTITIONS_MAX: u32 = 10_000;

const PUBLISHED: u8 = 0;
const HANDLED: u8 = 1;
const HANDLED_AGAIN: u8 = 2;
const SKIPPED: u8 = 3;
const DELAY: u8 = 4;
const LAG: u8 = 5;
const LAG_OF_WORST: u8 = 6;
const STOPPED: u8 = 7;
const REBALANCES: u8 = 8;
const EXPELLED: u8 = 9;
const FLUSHED: u8 = 10;
const RETRIED: u8 = 11;
const BUFFERED: u8 = 12;

impl Settings for Stream {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.partitions == 0, "partitions", "must be at least 1");
        refuse!(
            self.partitions > PARTITIONS_MAX,
            "partitions",
            "must be at most {PARTITIONS_MAX}, got {}",
            self.partitions
        );
        refuse!(self.max_poll_records == 0, "max_poll_records", "must be at least 1");
        refuse!(self.max_poll_interval == SimDuration::ZERO, "max_poll_interval", "must be greater than 0s");
        refuse!(
            matches!(self.commit, Commit::Every(SimDuration::ZERO) | Commit::Records(0)),
            "commit",
            "must be greater than 0; use `Records(1)` to commit after every record"
        );
        refuse!(self.heartbeat_interval == SimDuration::ZERO, "heartbeat_interval", "must be greater than 0s");
        refuse!(
            self.session_timeout <= self.heartbeat_interval,
            "session_timeout",
            "must be longer than `heartbeat_interval` ({})",
            self.heartbeat_interval
        );
        refuse!(
            self.retry_delay == SimDuration::ZERO,
            "retry_delay",
            "must be greater than 0s, or a failing record would loop forever"
        );
        self.publisher.validate()
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let partitions = self.partitions.saturating_mul(4).min(PARTITIONS_MAX);
        let mut changes = vec![CandidateChange::new("partitions", partitions, format!("{partitions} partitions"))];
        if self.assignor != Assignor::CooperativeSticky {
            changes.push(CandidateChange::new("assignor", "CooperativeSticky", "cooperative rebalancing"));
        }
        let shorter = SimDuration::from_secs(10);
        if self.session_timeout > shorter && shorter > self.heartbeat_interval {
            changes.push(CandidateChange::new(
                "session_timeout",
                format!("\"{shorter}\""),
                "a shorter session timeout",
            ));
        }
        changes.extend(self.publisher.candidate_changes());
        changes
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("publish")] }
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        vec![("to", &self.to)]
    }

    fn readings(&self) -> &'static [Reading] {
        const READINGS: &[Reading] = &[
            Reading { name: "published", kind: Kind::Count("records"), better: Better::Neither },
            Reading { name: "handled", kind: Kind::Count("records"), better: Better::Neither },
            Reading { name: metric::HANDLED_AGAIN, kind: Kind::Count("records"), better: Better::Lower },
            // Records that were skipped: their offsets were committed before processing, and then the processing failed
            // or the consumer died.
            Reading { name: metric::SKIPPED, kind: Kind::Count("records"), better: Better::Lower },
            // The time from publication to the end of processing.
            Reading { name: "delay", kind: Kind::Span, better: Better::Lower },
            Reading { name: "lag", kind: Kind::Level("records"), better: Better::Lower },
            // The lag of the partition that is furthest behind.
            Reading { name: "worst_lag", kind: Kind::Level("records"), better: Better::Lower },
            // Partitions that no consumer is currently reading.
            Reading { name: "stopped", kind: Kind::Level("partitions"), better: Better::Lower },
            Reading { name: "rebalances", kind: Kind::Count("rebalances"), better: Better::Lower },
            // Live consumers that exceeded the session timeout or the poll interval.
            Reading { name: "expelled", kind: Kind::Count("readers"), better: Better::Lower },
            Reading { name: "flushed", kind: Kind::Count("records"), better: Better::Lower },
            Reading { name: "retried", kind: Kind::Count("records"), better: Better::Lower },
            publisher::BUFFERED,
            publisher::UNSENT,
        ];
        if self.publisher.buffer > 0 { READINGS } else { &READINGS[..usize::from(BUFFERED)] }
    }

    fn harms(&self) -> Vec<HarmSignal> {
        vec![
            HarmSignal::backlog(&["lag", "buffered"], &["published"], "delay"),
            HarmSignal::every(Harm::DeadLetters, &[metric::SKIPPED, "flushed", "unsent"]),
            HarmSignal::rate_with_failures(
                Harm::Redelivery,
                &[metric::HANDLED_AGAIN, "retried"],
                &["handled", "retried"],
                &["expelled"],
            ),
        ]
    }

    fn location(&self) -> Option<&Location> {
        Some(&self.location)
    }

    fn client_timeout(&self) -> Option<SimDuration> {
        self.publisher.timeout
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn has_backlog(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        let broker = MessageBroker {
            prefetch: None,
            partitions: Some(self.partitions),
            heartbeat_timeout: Some(self.session_timeout),
            has_publisher_buffer: self.publisher.buffer > 0,
        };
        let limits = vec![
            Relief::LowerTo((self.max_poll_records / 10).max(1)).of("max_poll_records", "records per poll"),
            Relief::Lengthen(self.max_poll_interval).of("max_poll_interval", "maximum poll interval"),
        ];
        Properties { broker: Some(broker), rejects_after: None, limits, ..Properties::default() }
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Consumers::new(self, context.sites[0]))
    }
}
