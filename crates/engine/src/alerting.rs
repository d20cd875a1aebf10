//! Separates the alerts that detect an incident from those that would have fired anyway.
//!
//! The **control run** repeats the replication on identical traffic, without its faults, operator actions, releases and
//! pushes. Suppose that an alert also fires in the control run at about the same time. It then counts as detecting an
//! incident only if the control run has that incident too, as with an overload. Some alerts, such as a Watchdog, have a
//! condition that holds from the first evaluations. They do not count as detecting any incident that started later.
//!
//! The control run happens only if an alert fired, and ends soon after the last alert fired. If an operator action
//! waits for an alert, the control run must come first, and covers the whole duration.

use gameday_loader::schema::{Monitoring, Scenario, Workload};
use models::chaos::{Schedule, Times, Trigger};
use models::traffic::Profile;
use monitoring::rules::{Alert, COINCIDENCE, Firings, Status};
use sim_core::results::DegradedPeriod;
use sim_core::{SimDuration, Time};

use crate::monitor::Alerts;

/// An alert still belongs to an incident if it fires up to this many seconds after the incident ends. This allows for a
/// rule with a 5 min range and a 5 min `for` clause.
const LATE_MAX_S: f64 = 600.0;

/// The alerts of a replication, and what is needed to interpret them.
#[derive(Clone, Debug)]
pub struct Alerting {
    /// What the simulated Prometheus and Alertmanager recorded.
    pub seen: Alerts,
    /// The same replication run without faults. `None` if no alert fired, the scenario has no faults, or the run was
    /// interrupted.
    pub control: Option<Control>,
    /// The earliest time at which a PromQL rate has a value, which is after two scrapes.
    first_rates: Time,
    /// The longest time until an alert rule sees a change: the scrape interval, plus the scrape's delay, plus the
    /// evaluation interval.
    pub reaction: SimDuration,
    /// If any workload's rate varies over time, this is the time at which the warm-up ends. Otherwise it is `None`.
    pub traffic_varies_from: Option<Time>,
    /// The simulated time at which the replication ended.
    pub end: Time,
}

/// What happened in the run without faults.
#[derive(Clone, Debug)]
pub struct Control {
    fired: Firings,
    incidents: Vec<DegradedPeriod>,
    /// The alerts of the fault-free run that belong to none of its incidents.
    pub false_alarms: Vec<Alert>,
}

impl Alerting {
    /// Combines the alerts `seen` in a run that ended at `end` with the timing of its monitoring.
    pub fn new(
        seen: Alerts,
        control: Option<Control>,
        scenario: &Scenario,
        settings: &Monitoring,
        end: Time,
    ) -> Alerting {
        let first_rates = Time::ZERO + settings.scrape_interval * 2 + settings.scrape_delay;
        let reaction = settings.scrape_interval + settings.scrape_delay + settings.evaluation_interval;
        let varies = |workload: &Workload| !matches!(workload.rate, Some(Profile::Constant(_)));
        let traffic_varies_from = scenario.workloads.values().any(varies).then(|| Time::ZERO + scenario.warm_up);
        Alerting { seen, control, first_rates, reaction, traffic_varies_from, end }
    }

    /// The alerts of a rule, including those that were only pending.
    pub fn of_rule<'a>(&'a self, status: &'a Status) -> impl Iterator<Item = &'a Alert> {
        status.alerts.iter().map(|at| &self.seen.all[*at])
    }

    /// The alerts that fired.
    pub(crate) fn fired(&self) -> impl Iterator<Item = &Alert> {
        self.seen.all.iter().filter(|alert| alert.firing_since.is_some())
    }

    /// The time until which the fault-free control run must be simulated. `None` if no alert fired.
    pub fn control_end(&self) -> Option<Time> {
        Some(self.end.min(self.fired().filter_map(|alert| alert.firing_since).max()? + COINCIDENCE))
    }

    /// Builds a `Control` from these alerts and from `incidents`. Both must come from the fault-free run.
    pub fn into_control(self, incidents: Vec<DegradedPeriod>) -> Control {
        let is_false = |alert: &&Alert| !incidents.iter().any(|incident| self.detects(alert, incident));
        let false_alarms = self.fired().filter(is_false).cloned().collect();
        Control { fired: Firings::of(&self.seen.all), incidents, false_alarms }
    }

    /// The start and end of an alert's firing period, in seconds.
    pub fn span(&self, alert: &Alert) -> (f64, f64) {
        let seconds = |time: Option<Time>| time.unwrap_or(self.end).as_secs_f64();
        (seconds(alert.firing_since), seconds(alert.ended))
    }

    /// Whether the condition of an alert has held since the first evaluation that could have data.
    pub fn holds_from_start(&self, alert: &Alert) -> bool {
        alert.pending_since < self.first_rates + alert.interval
    }

    /// Whether an alert that fired belongs to `incident`.
    pub fn detects(&self, alert: &Alert, incident: &DegradedPeriod) -> bool {
        self.detects_given(alert, incident, || self.fires_in_control(alert), || self.is_in_control(incident))
    }

    /// Whether `alert` belongs to `incident`, like [`detects`](Self::detects). The two closures say whether the alert
    /// and the incident also occur in the fault-free control run, so that the caller can cache those answers.
    pub fn detects_given(
        &self,
        alert: &Alert,
        incident: &DegradedPeriod,
        fires_in_control: impl FnOnce() -> bool,
        is_in_control: impl FnOnce() -> bool,
    ) -> bool {
        let start = incident.from_s.unwrap_or(0.0);
        let (from, to) = self.span(alert);
        if to <= start || from >= incident.to_s.unwrap_or(f64::INFINITY) + LATE_MAX_S {
            return false;
        }
        // Treat an alert that is pending at time zero as older than every incident. Only a rule that reads no series
        // can be pending that early.
        let precedes = alert.pending_since == Time::ZERO || alert.pending_since.as_secs_f64() < start;
        let is_unrelated = precedes && self.holds_from_start(alert);
        match &self.control {
            Some(_) if fires_in_control() => !is_unrelated && is_in_control(),
            Some(_) => true,
            None => !is_unrelated,
        }
    }

    /// Whether this alert also fires in the fault-free control run.
    pub fn fires_in_control(&self, alert: &Alert) -> bool {
        self.control.as_ref().is_some_and(|control| control.fired.has(alert))
    }

    /// Whether this incident also occurs in the fault-free control run.
    pub fn is_in_control(&self, incident: &DegradedPeriod) -> bool {
        self.control.iter().flat_map(|control| &control.incidents).any(|other| is_same(incident, other))
    }

    /// Whether `alert` also fires in the fault-free control run, and detects none of the `incidents`.
    pub fn fires_without_fault(&self, alert: &Alert, incidents: &[DegradedPeriod]) -> bool {
        self.fires_in_control(alert) && !incidents.iter().any(|incident| self.detects(alert, incident))
    }
}

/// Whether two incidents from different runs match: they are of the same kind, affect the same object and start at
/// about the same time.
fn is_same(incident: &DegradedPeriod, other: &DegradedPeriod) -> bool {
    let apart = (incident.from_s.unwrap_or(0.0) - other.from_s.unwrap_or(0.0)).abs();
    incident.kind == other.kind && incident.subject == other.subject && apart <= COINCIDENCE.as_secs_f64()
}

/// Returns `scenario` with its faults, actions and releases disabled, for the control run. Returns `None` if no control
/// run is needed: the scenario has no faults or releases, and its actions are triggered only by alerts.
///
/// Nothing is deleted, so names, indices and random streams stay as they are.
pub fn undisturbed(scenario: &Scenario) -> Option<Scenario> {
    let never = Schedule::Times(Times(Vec::new()));
    let is_cause = |when: &Schedule| *when != never && when.trigger().and_then(awaited).is_none();
    let has_faults = scenario.faults.iter().any(|fault| fault.when != never);
    let has_releases = scenario.releases.iter().any(|release| release.when.is_some()) || !scenario.pipelines.is_empty();
    if !has_faults && !has_releases && !scenario.actions.iter().any(|action| is_cause(&action.when)) {
        return None;
    }
    let mut control = scenario.clone();
    control.faults.iter_mut().for_each(|fault| fault.when = never.clone());
    control.actions.iter_mut().for_each(|action| action.when = never.clone());
    control.releases.iter_mut().for_each(|release| release.when = None);
    let teams = control.pipelines.values_mut().flat_map(|pipeline| pipeline.teams.values_mut());
    teams.for_each(|team| team.pushes = never.clone());
    Some(control)
}

/// The names of the alerts that start or end an operator action. An alert that also starts a fault is omitted, because
/// it is part of the experiment rather than a detection.
pub fn prompts(scenario: &Scenario) -> Vec<&str> {
    let of_actions = scenario.actions.iter().flat_map(|action| action.when.triggers().into_iter().chain(&action.until));
    let starts_fault = |name: &str| {
        scenario
            .faults
            .iter()
            .any(|fault| fault.when.triggers().into_iter().any(|trigger| awaited(trigger) == Some(name)))
    };
    of_actions.filter_map(awaited).filter(|name| !starts_fault(name)).collect()
}

fn awaited(trigger: &Trigger) -> Option<&str> {
    if let Trigger::Alert(name) = trigger { Some(name) } else { None }
}
