//! What an autoscaler sees of a signal: a value that has come through a source, is late, and can be missing.
//!
//! For example, KEDA's Redis trigger reads the length of a list, which omits the messages that workers have prefetched.
//! Its Prometheus trigger gets no value while Prometheus is down, and the HPA then keeps the replica count.
//!
//! Source: KEDA 2.20, `pkg/scalers` and `pkg/fallback`. A slow source is not modelled.

use std::collections::VecDeque;

use gameday_algorithms::ids::{ReplicaId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::Reachability;
use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::Source;
use crate::chaos::Side;
use crate::requests::attribution::{Mechanism, Part};
use crate::world::World;

/// An HPA ignores a metric that exceeds its target by less than this factor.
const TOLERANCE: f64 = 1.1;

/// How one signal reaches its autoscaler. The default is the true value, at once.
#[derive(Clone, Debug, Default)]
pub struct SignalView {
    /// The service that answers the autoscaler's queries.
    pub through: Option<ServiceId>,
    pub age: SimDuration,
    /// Whether a backlog omits the messages that consumers hold.
    pub is_undelivered: bool,
    /// The target per replica.
    pub target: Option<f64>,
    /// The number of replicas beyond which the value is cut off.
    pub replicas_max: Option<u32>,
    /// Whether a missing value is read as zero.
    pub is_missing_zero: bool,
    /// The failures in a row that are tolerated, and the replica count after more.
    pub fallback: Option<(u32, u32)>,
}

/// The state of one signal of an autoscaler.
#[derive(Clone, Default)]
pub(super) struct Observer {
    pub(super) view: SignalView,
    /// The newest value that is old enough to be seen, and all later ones.
    history: VecDeque<(Time, i64)>,
    failures: u32,
}

impl Observer {
    /// The value that the autoscaler gets, in thousandths, if `value` is the present one.
    fn see(&mut self, now: Time, value: i64, is_available: bool) -> Option<i64> {
        self.history.push_back((now, value));
        while self.history.get(1).is_some_and(|(at, _)| now.since(*at) >= self.view.age) {
            self.history.pop_front();
        }
        let of_replicas = |replicas: u32| Some((self.view.target? * 1e3 * f64::from(replicas)) as i64);
        self.failures = if is_available { 0 } else { self.failures + 1 };
        match self.view.fallback {
            _ if is_available => {
                let value = self.history[0].1;
                // KEDA's Kafka trigger divides whole numbers, so it cuts off only what asks for a whole replica more.
                let is_beyond = |most: &u32| of_replicas(most + 1).is_some_and(|limit| value >= limit);
                self.view.replicas_max.filter(is_beyond).and_then(of_replicas).or(Some(value))
            }
            _ if self.view.is_missing_zero => Some(0),
            Some((tolerated, replicas)) if self.failures > tolerated => of_replicas(replicas),
            _ => None,
        }
    }
}

/// KEDA's `KEDA_HTTP_DEFAULT_TIMEOUT`.
const QUERY_TIMEOUT: SimDuration = SimDuration::from_secs(3);

impl World {
    /// Turns the true `value` of a signal into the one that the autoscaler of `id` gets.
    pub(super) fn observe_signal(
        &mut self,
        now: Time,
        id: ReplicaSetId,
        (source, observer): (Source, &mut Observer),
        value: i64,
    ) -> Option<i64> {
        let scaled = self.cluster[id].service;
        let chance = self.cluster[id].rng.branch(now.as_nanos()).unit();
        let mut down = observer
            .view
            .through
            .filter(|service| !self.answers_query(now, *service, scaled, chance))
            .map(Part::Service);
        if let Some(service) = observer.view.through {
            self.requests.note_mechanism(now, Mechanism::MetricQuery(service));
        }
        let mut counted = value;
        if let Source::Backlog(component) = source {
            down = down.or((!self.chaos.for_components().1.is_up(component)).then_some(Part::Component(component)));
            if observer.view.is_undelivered {
                counted = self.components[component].undelivered() as i64 * 1_000;
            }
        }
        let enough = observer.view.target.map(|target| TOLERANCE * target * 1e3 * f64::from(self.cluster.wanted(id)));
        if let Some(source) = down {
            self.requests.note_mechanism(now, Mechanism::MissingMetric { scaled, source });
        } else if enough.is_some_and(|enough| counted as f64 <= enough && value as f64 > enough) {
            self.requests.note_mechanism(now, Mechanism::HiddenBacklog(scaled));
        }
        observer.see(now, counted, down.is_none())
    }

    /// Whether a replica of `source` responds. The query is taken to come from where the pods of `scaled` run. It fails
    /// on a replica whose error rate exceeds `chance`, a random fraction.
    fn answers_query(&self, now: Time, source: ServiceId, scaled: ServiceId, chance: f64) -> bool {
        let is_in_time = |client: ReplicaId, server: ReplicaId| {
            let rng = RequestRng::new(chance.to_bits());
            self.message_delays(now).round_trips(1, Side::Replica(client), Side::Replica(server), rng) < QUERY_TIMEOUT
        };
        let client = self.servers[scaled].all_replicas().next();
        self.servers[source].all_replicas().any(|id| {
            let replica = &self.servers[id];
            replica.is_ready_endpoint
                && replica.reachability == Reachability::Listening
                && !replica.is_paused()
                && replica.settings.error_rate <= chance
                && client.is_none_or(|client| is_in_time(client, id))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is seen of one value every 15 s. `None` stands for a source that is down.
    fn seen(view: SignalView, values: &[Option<i64>]) -> Vec<Option<i64>> {
        let mut observer = Observer { view, ..Observer::default() };
        let see = |(step, value): (u64, &Option<i64>)| {
            let now = Time::ZERO + SimDuration::from_secs(15 * step);
            Some(observer.see(now, 1_000 * value.unwrap_or(0), value.is_some())? / 1_000)
        };
        (0..).zip(values).map(see).collect()
    }

    #[test]
    fn a_value_arrives_after_its_age() {
        let view = SignalView { age: SimDuration::from_secs(30), ..SignalView::default() };
        assert_eq!(seen(view, &[1, 2, 3, 4, 5].map(Some)), [1, 1, 1, 2, 3].map(Some));
    }

    #[test]
    fn the_fallback_starts_after_more_failures_in_a_row_than_its_threshold() {
        let view = SignalView { target: Some(10.0), fallback: Some((2, 6)), ..SignalView::default() };
        let values = [None, None, Some(5), None, None, None];
        assert_eq!(seen(view, &values), [None, None, Some(5), None, None, Some(60)]);
    }

    #[test]
    fn a_lag_is_cut_off_once_it_asks_for_more_replicas_than_partitions() {
        let view = SignalView { target: Some(10.0), replicas_max: Some(3), ..SignalView::default() };
        assert_eq!(seen(view, &[25, 39, 40, 900].map(Some)), [25, 39, 30, 30].map(Some));
    }
}
