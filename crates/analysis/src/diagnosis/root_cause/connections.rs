//! Determines whether calls fail or wait because of their connections.
//!
//! A call's recorded cause says only that it was reset, waited for a connection or reached no replica. The connection
//! statistics of the same period reveal the underlying mechanism.

use gameday_loader::schema::ConnectionUse;
use models::connection::{ClientConnections, ConnectionStats, NameResolution};
use models::requests::attribution::{DegradationCause, Held, Kind, Part};
use models::service::ServiceId;
use sim_core::Time;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};

use super::{Analysis, caller, name};
use sim_core::stats::mean;

impl<'a> Analysis<'a> {
    fn connection_stats(&self, id: ServiceId, from: usize, to: usize) -> ConnectionStats {
        let start = |step: usize| step.checked_sub(1).map_or(Time::ZERO, |before| self.measure.run.steps[before].end);
        self.measure.connection_stats(id, start(from), start(to))
    }

    /// A service's connection statistics for the analysed period and one sampling interval before it. The extra
    /// interval is needed because a call fails some time after its connection does.
    fn connection_counts(&self, id: ServiceId) -> ConnectionStats {
        self.connection_stats(id, self.during.start.saturating_sub(1), self.during.end)
    }

    /// Averages a connection gauge, such as the number of replicas without a connection, over the analysed period.
    pub(super) fn connection_level(&self, id: ServiceId, level: fn(&ConnectionStats) -> u64) -> f64 {
        mean(self.during.clone().map(|step| level(&self.connection_stats(id, step, step + 1)) as f64))
    }

    /// The connection settings with which `from` calls a service, if it has any.
    pub(super) fn client(&self, from: &str, id: ServiceId) -> Option<&'a ClientConnections> {
        let to = name(self.layout, Part::Service(id));
        let uses = self.layout.scenario.connection_uses();
        uses.into_iter().find(|usage| usage.caller == from && usage.to == to).map(|ConnectionUse { client, .. }| client)
    }

    /// Whether `count` events account for at least half of the attempts that failed with this cause.
    fn accounts_for(&self, count: u64, cause: &DegradationCause) -> bool {
        let Some(site) = cause.site.filter(|_| count > 0) else { return false };
        let failures = self.holders(Held::Failure(site)).filter(|(holder, _)| holder.kept_by == Some(*cause));
        2.0 * count as f64 >= failures.map(|(_, count)| count).sum::<f64>()
    }

    /// Builds evidence that gives `count` as a fraction of all attempts to the service.
    fn of_attempts(&self, id: ServiceId, count: u64, what: &str) -> Evidence {
        let sent = self.demand(id, &self.during) * self.seconds(&self.during);
        let all = sent.max(self.connection_counts(id).calls.max(count) as f64);
        Evidence::Share { share: count as f64 / all, of: format!("of calls {what}") }
    }

    /// Refines `cause` into a specific connection problem, if the service's connection statistics show one.
    pub(super) fn connection_cause(&self, cause: &DegradationCause) -> Option<Cause> {
        let Part::Service(id) = cause.at else { return None };
        let stats = self.connection_counts(id);
        let from = caller(self.layout, cause);
        match cause.kind {
            Kind::Reset if self.accounts_for(stats.idle_resets, cause) => self.race(id, from, &stats),
            Kind::Reset if stats.expired > 0 && self.incidents(id, &self.during).is_empty() => self.cut_at_max_age(id),
            Kind::NoConnection if stats.worker_refusals > stats.waits => self.worker_connections(id),
            Kind::NoConnection if stats.waits > 0 || self.connection_level(id, |stats| stats.waiting) > 0.0 => {
                self.client_queue(id, from)
            }
            Kind::Unresolved | Kind::Refused if self.accounts_for(stats.stale_calls, cause) => {
                let calls = self.of_attempts(id, stats.stale_calls, "go to pods that are gone or not ready");
                self.stale_addresses(id, from, calls)
            }
            Kind::Network if self.accounts_for(stats.premature_timeouts, cause) => {
                let limit = self.client(from, id)?.effective_connect_timeout();
                let to = name(self.layout, cause.at);
                let claim =
                    format!("the connect timeout of {limit} from {from} to {to} is shorter than a normal handshake");
                Some(self.finding(CauseKind::ConnectTimeout, cause.at, claim, Vec::new()))
            }
            _ => None,
        }
    }

    /// Describes how an unreachable replica affects the caller's connections. In the causal chain, the result is placed
    /// before `cause`, nearer the symptom.
    pub(super) fn connection_symptom(&self, cause: &DegradationCause) -> Option<Cause> {
        let (Kind::LostNode | Kind::Network, Part::Service(id)) = (cause.kind, cause.at) else { return None };
        let from = caller(self.layout, cause);
        let to = name(self.layout, cause.at);
        let client = self.client(from, id)?;
        let stats = self.connection_counts(id);
        if stats.stalled_calls > stats.connect_timeouts {
            let claim = format!("{from} keeps using connections to unreachable replicas of {to}");
            let silent = client.is_multiplexed() && client.ping.is_none();
            let evidence = silent.then(|| Evidence::Seen("it sends no keepalive pings".to_owned()));
            return Some(self.finding(CauseKind::DeadConnection, cause.at, claim, evidence.into_iter().collect()));
        }
        (stats.connect_timeouts > 0 && self.connection_cause(cause).is_none()).then(|| {
            let limit = Evidence::Seen(format!("the connect timeout is {}", client.effective_connect_timeout()));
            self.finding(
                CauseKind::ConnectTimeout,
                cause.at,
                format!("connections from {from} to {to} time out"),
                vec![limit],
            )
        })
    }

    fn race(&self, id: ServiceId, from: &str, stats: &ConnectionStats) -> Option<Cause> {
        let timeout = self.service(id).server.idle_timeout?;
        let at = Part::Service(id);
        let claim = format!("{} closes idle connections just as {from} reuses them", name(self.layout, at));
        let client_timeout = self.client(from, id).map(|client| match client.idle_timeout {
            Some(client_timeout) => format!(", and that of {from} is {client_timeout}"),
            None => format!(", and {from} has none"),
        });
        let evidence = vec![
            Evidence::Seen(format!("its idle timeout is {timeout}{}", client_timeout.unwrap_or_default())),
            self.of_attempts(id, stats.idle_resets, "are reset by this keep-alive race"),
        ];
        Some(self.finding(CauseKind::KeepAliveRace, at, claim, evidence))
    }

    fn cut_at_max_age(&self, id: ServiceId) -> Option<Cause> {
        let grace = self.service(id).server.max_age_grace?;
        let at = Part::Service(id);
        let claim =
            format!("{} closes connections at their maximum age with requests in flight", name(self.layout, at));
        Some(self.finding(
            CauseKind::ConnectionAge,
            at,
            claim,
            vec![Evidence::Seen(format!("the grace period is {grace}"))],
        ))
    }

    fn worker_connections(&self, id: ServiceId) -> Option<Cause> {
        let limit = self.service(id).server.worker_connections?;
        let at = Part::Service(id);
        let claim = format!("{} has used up its worker_connections", name(self.layout, at));
        let evidence = Evidence::Seen(format!("the limit is {limit} per replica, for clients and upstreams together"));
        Some(self.finding(CauseKind::WorkerConnections, at, claim, vec![evidence]))
    }

    /// Builds the explanation for calls that queue in the client because all its streams or connections are in use.
    fn client_queue(&self, id: ServiceId, from: &str) -> Option<Cause> {
        let client = self.client(from, id)?;
        let at = Part::Service(id);
        let connections = client.effective_max_connections()?;
        let to = name(self.layout, at);
        let noun = if connections == 1 { "connection" } else { "connections" };
        let (kind, what, limit) = match self.service(id).server.max_streams.filter(|_| client.is_multiplexed()) {
            Some(streams) => (CauseKind::StreamLimit, "stream", format!("{connections} {noun} of {streams} streams")),
            None => (CauseKind::ClientConnectionLimit, "connection", format!("{connections} {noun}")),
        };
        let waiting = self.connection_level(id, |stats| stats.waiting);
        let queued = (waiting >= 1.0).then(|| format!("{waiting:.0} calls are queued on average"));
        let evidence = [format!("each client has at most {limit}")].into_iter().chain(queued).map(Evidence::Seen);
        Some(self.finding(kind, at, format!("calls from {from} to {to} wait for a free {what}"), evidence.collect()))
    }

    /// Builds the explanation for a client that still uses addresses from a DNS lookup made before the service's
    /// replicas changed.
    pub(super) fn stale_addresses(&self, id: ServiceId, from: &str, seen: Evidence) -> Option<Cause> {
        let when = match self.client(from, id)?.resolve {
            NameResolution::AtStart => "only when it starts".to_owned(),
            NameResolution::Every(interval) => format!("every {interval}"),
            NameResolution::OnReconnect => "only when it reconnects".to_owned(),
            _ => return None,
        };
        let at = Part::Service(id);
        let claim = format!("{from} has stale addresses for {}", name(self.layout, at));
        Some(self.finding(
            CauseKind::StaleAddresses,
            at,
            claim,
            vec![Evidence::Seen(format!("it resolves the name {when}")), seen],
        ))
    }
}
