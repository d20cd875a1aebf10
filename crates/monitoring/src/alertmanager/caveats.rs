//! Explains why a real Alertmanager could treat an alert differently than the simulated one did.

use sim_core::Time;

use super::{Alertmanager, Labels, value_of};
use crate::matcher::Matcher;

impl Alertmanager {
    /// Whether an alert is firing at `now`, and its first notification to some receiver is still to come.
    pub(crate) fn is_waiting(&self, labels: &Labels, now: Time) -> bool {
        let is_firing = self.alerts.get(labels).is_some_and(|activity| !activity.has_ended(now));
        let is_due = |id: usize| {
            let route = &self.config.routes[id];
            let sent = self.notification_log.get(&((id, route.group(labels)), 0));
            !self.config.receivers[&route.receiver].is_empty() && sent.is_none_or(|sent| !sent.firing.contains(labels))
        };
        is_firing && !self.is_muted(labels, now) && self.config.routes_of(labels).into_iter().any(is_due)
    }

    /// Finds a label that a route requires but that simulated alerts never have, such as a Prometheus external label.
    pub(crate) fn unknown_route_label(&self, is_known: &dyn Fn(&str) -> bool) -> Option<&str> {
        let mut matchers = self.config.routes.iter().flat_map(|route| &route.matchers.0);
        matchers.find(|matcher| !matcher.matches("") && !is_known(&matcher.label)).map(|matcher| &*matcher.label)
    }

    /// Returns a reason why an alert could be muted in production although it was not in the simulation. `unevaluated`
    /// holds the static labels of each rule that could not be simulated, whose alerts might inhibit this one.
    pub(crate) fn may_mute(&self, labels: &Labels, unevaluated: &[Labels]) -> Option<String> {
        let routes = self.config.routes_of(labels).into_iter().map(|id| &self.config.routes[id]);
        let mut notifying = routes.filter(|route| !self.config.receivers[&route.receiver].is_empty());
        if let Some(first) = notifying.next().filter(|route| route.has_time_intervals)
            && notifying.all(|route| route.has_time_intervals)
        {
            return Some(format!("the route to {:?} has time intervals, which are not modelled", first.receiver));
        }
        let mut inhibitions = self.config.inhibitions.iter().filter(|rule| rule.target.hold(labels));
        let source = inhibitions.find_map(|rule| {
            unevaluated.iter().find(|source| {
                // An alerting rule's other labels come from its series, so assume that a label that the rule does not
                // set could have any value. The exception is `severity`, which only rules set.
                let is_open = |name: &str| name != "severity" && !source.contains_key(name);
                let holds =
                    |matcher: &Matcher| is_open(&matcher.label) || matcher.matches(value_of(source, &matcher.label));
                rule.source.0.iter().all(holds)
                    && rule.equal.iter().all(|name| is_open(name) || value_of(source, name) == value_of(labels, name))
            })
        })?;
        Some(format!("{} can inhibit it, and is not fully evaluable", value_of(source, "alertname")))
    }
}
