//! The settings and metrics of a stream.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, metric};

use super::assign::Assignor;
use super::consumers::Consumers;
use super::log::Commit;
use crate::component::hosting::settings::{self as hosting, PartitionReplication};
use crate::component::properties::{MessageBroker, Properties, Relief};
use crate::component::queue::{Publisher, publisher};
use crate::component::{BuildContext, ComponentModel, HarmSignal, Kind, Location, Reading, Settings, Use};

/// A partitioned log read by one consumer group, modelled on Kafka 4.0 with the classic group protocol. A consumer
/// processes as many partitions at once as it has `workers`; a plain poll loop has `workers: 1`.
///
/// Limitations: without a `host`, the broker has no throughput limit, and keeps its records through an outage. The
/// model omits byte-based fetch limits, retention for other consumer groups, static membership, rack awareness and the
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
    /// Number of failed attempts after which a consumer skips a record. Spring Kafka makes 10, with a `retry_delay` of
    /// 0s. Default: unlimited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_deliveries: Option<u32>,
    /// Endpoint of the service whose pods are the brokers, as "service/endpoint". The leader of a partition runs it
    /// for each record. Default: a managed service without limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// How the brokers replicate the partitions. Requires `host`. Default: one replica of each.
    #[serde(default, skip_serializing_if = "PartitionReplication::is_default")]
    pub replication: PartitionReplication,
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

pub(super) const PUBLISHED: u8 = 0;
pub(super) const HANDLED: u8 = 1;
pub(super) const HANDLED_AGAIN: u8 = 2;
pub(super) const SKIPPED: u8 = 3;
pub(super) const DELAY: u8 = 4;
pub(super) const LAG: u8 = 5;
pub(super) const LAG_OF_WORST: u8 = 6;
pub(super) const STOPPED: u8 = 7;
pub(super) const REBALANCES: u8 = 8;
pub(super) const EXPELLED: u8 = 9;
pub(super) const FLUSHED: u8 = 10;
pub(super) const RETRIED: u8 = 11;
pub(super) const BUFFERED: u8 = 12;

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
            self.retry_delay == SimDuration::ZERO && self.max_deliveries.is_none(),
            "retry_delay",
            "must be greater than 0s unless `max_deliveries` is set, or a failing record would loop forever"
        );
        refuse!(self.max_deliveries == Some(0), "max_deliveries", "must be at least 1");
        refuse!(
            self.max_deliveries.is_some() && self.commit == Commit::Before,
            "max_deliveries",
            "has no effect with `commit: Before`, which never repeats a record"
        );

        let is_hosted = self.host.is_some();
        refuse!(!is_hosted && !self.replication.is_default(), "replication", "requires a `host`");
        refuse!(is_hosted && !self.location.is_default(), "location", "cannot be combined with `host`");
        self.replication.validate().map_err(|error| error.within("replication"))?;
        self.publisher.validate(is_hosted)
    }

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
        if self.host.is_some() {
            changes.extend(self.replication.candidate_changes().into_iter().map(|change| change.below("replication")));
        }
        changes
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("publish")] }
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        let host = self.host.as_deref().map(|host| ("host", host));
        [("to", self.to.as_str())].into_iter().chain(host).collect()
    }

    fn host_endpoint(&self) -> Option<&str> {
        self.host.as_deref()
    }

    fn readings(&self) -> &'static [Reading] {
        const READINGS: &[Reading] = &[
            Reading { name: "published", kind: Kind::Count("records"), better: Better::Neither },
            Reading { name: "handled", kind: Kind::Count("records"), better: Better::Neither },
            Reading { name: metric::HANDLED_AGAIN, kind: Kind::Count("records"), better: Better::Lower },
            // Records that were skipped: they reached `max_deliveries`, or their offsets were committed before
            // processing, and then the processing failed or the consumer died.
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
            hosting::READINGS[0],
            hosting::READINGS[1],
            hosting::READINGS[2],
            hosting::READINGS[3],
        ];
        match self.host {
            Some(_) => READINGS,
            None if self.publisher.buffer > 0 => &READINGS[..READINGS.len() - hosting::READINGS.len()],
            None => &READINGS[..usize::from(BUFFERED)],
        }
    }

    fn harms(&self) -> Vec<HarmSignal> {
        let mut signals = vec![
            HarmSignal::backlog(&["lag", "buffered"], &["published"], "delay"),
            HarmSignal::every(Harm::DeadLetters, &[metric::SKIPPED, "flushed", "unsent"]),
            HarmSignal::rate_with_failures(
                Harm::Redelivery,
                &[metric::HANDLED_AGAIN, "retried"],
                &["handled", "retried"],
                &["expelled"],
            ),
        ];
        signals.extend(self.host.as_ref().map(|_| HarmSignal::every(Harm::LostWrites, &[metric::LOST])));
        signals
    }

    fn location(&self) -> Option<&Location> {
        self.host.is_none().then_some(&self.location)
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
            durability: self.host.as_ref().map(|_| hosting::Rules::of_kafka(1, self.replication).durability()),
        };
        let mut limits = vec![
            Relief::LowerTo((self.max_poll_records / 10).max(1)).of("max_poll_records", "records per poll"),
            Relief::Lengthen(self.max_poll_interval).of("max_poll_interval", "maximum poll interval"),
        ];
        if let Some(max) = self.max_deliveries {
            limits.push(Relief::Raise(max).of("max_deliveries", "delivery limit"));
        }

        Properties {
            broker: Some(broker),
            brokers_min: self.host.as_ref().map(|_| self.replication.factor.into()),
            rejects_after: self.host.as_ref().map(|_| SimDuration::ZERO),
            limits,
            ..Properties::default()
        }
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Consumers::new(self, &context))
    }
}
