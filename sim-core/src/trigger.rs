//! The events that triggered each incident, and whether they are inferred or confirmed by counterfactual runs.
//!
//! [`Results`] carries this data in the table "triggers". [`Results::triggers`] reads it.

use serde::{Serialize, Serializer};

use crate::results::{Results, Table};

const TABLE: &str = "triggers";
const COLUMNS: [&str; 10] =
    ["incident", "replication", "status", "joint_reduction", "event", "path", "release", "t_s", "role", "reduction"];

/// What is known about the trigger of one incident.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Attribution {
    /// The index of the incident in [`Results::troubles`].
    #[serde(skip)]
    pub incident: usize,
    /// The replication in which the incident occurred, from 0.
    pub replication: u32,
    /// Whether the trigger was only inferred, or what the counterfactual runs showed about it.
    pub status: Status,
    /// The fraction of the incident, from 0 to 1, that disappears when all its causes are removed together. For
    /// [`Status::NoEvent`], the fraction that disappears when all the scenario's events are removed.
    pub joint_reduction: Option<f64>,
    /// The events that were considered, causes first.
    pub events: Vec<Event>,
}

/// The conclusion about the trigger of an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// The trigger was not tested by running again without it. If an event is suspected, that is because it matches the
    /// incident's time, location and mechanism.
    Inferred,
    /// Removing one event makes the incident disappear, or nearly so.
    Confirmed,
    /// The incident shrinks without some events, but no single event accounts for it.
    Contributes,
    /// The incident needs several events together: removing any one of them prevents it.
    Together,
    /// Each of several events is enough to cause the incident, which disappears only when all of them are removed.
    Either,
    /// The incident also occurs without the scenario's events, so its cause is the configuration or the load.
    NoEvent,
    /// The counterfactual runs did not identify a cause.
    Inconclusive,
}

/// A fault, operator action, release or change in traffic.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Event {
    /// A human-readable description, such as "fault Slow database".
    pub description: String,
    /// Where the scenario defines the event, such as `faults[0]`, `releases[1]` or `workloads.users`.
    pub path: String,
    /// The name of the release that the event deploys, such as "shop v2".
    pub release: Option<String>,
    /// When the event began, in simulated seconds.
    pub at_s: f64,
    /// The event's relation to the incident.
    pub role: Role,
    /// The fraction of the incident, from 0 to 1, that disappears without this event alone, if that was measured.
    pub reduction: Option<f64>,
}

/// The relation of an event to an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Role {
    /// The event is a cause of the incident. [`Status`] describes how the causes combine.
    Cause,
    /// The event is the inferred trigger, and was neither confirmed nor refuted.
    Suspect,
    /// The event worsens an incident that has another cause.
    Aggravates,
    /// The event was the inferred trigger, but the incident also occurs without it.
    Refuted,
    /// The incident also occurs without this event.
    Unrelated,
    /// No counterfactual run removed this event on its own.
    Untested,
}

impl Status {
    const ALL: [Status; 7] = [
        Status::Inferred,
        Status::Confirmed,
        Status::Contributes,
        Status::Together,
        Status::Either,
        Status::NoEvent,
        Status::Inconclusive,
    ];

    /// The identifier in machine-readable output, such as "no_event".
    pub const fn id(self) -> &'static str {
        match self {
            Status::Inferred => "inferred",
            Status::Confirmed => "confirmed",
            Status::Contributes => "contributes",
            Status::Together => "together",
            Status::Either => "either",
            Status::NoEvent => "no_event",
            Status::Inconclusive => "inconclusive",
        }
    }
}

impl Role {
    const ALL: [Role; 6] =
        [Role::Cause, Role::Suspect, Role::Aggravates, Role::Refuted, Role::Unrelated, Role::Untested];

    /// The identifier in machine-readable output, such as "refuted".
    pub const fn id(self) -> &'static str {
        match self {
            Role::Cause => "cause",
            Role::Suspect => "suspect",
            Role::Aggravates => "aggravates",
            Role::Refuted => "refuted",
            Role::Unrelated => "unrelated",
            Role::Untested => "untested",
        }
    }
}

impl Serialize for Status {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.id())
    }
}

impl Serialize for Role {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.id())
    }
}

impl Event {
    /// Creates an event that is an unconfirmed [suspect](Role::Suspect) for triggering an incident.
    pub fn new(description: String, path: String, release: Option<String>, at_s: f64) -> Event {
        Event { description, path, release, at_s, role: Role::Suspect, reduction: None }
    }
}

impl Attribution {
    /// Creates the attribution of an incident to an inferred trigger, or to none.
    pub fn inferred(incident: usize, replication: u32, suspect: Option<Event>) -> Attribution {
        let events = suspect.into_iter().collect();
        Attribution { incident, replication, status: Status::Inferred, joint_reduction: None, events }
    }

    /// Returns the events with this `role`.
    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &Event> {
        self.events.iter().filter(move |event| event.role == role)
    }

    /// Returns the events that are reported as the trigger: the confirmed causes, or else the suspect.
    pub fn blamed(&self) -> impl Iterator<Item = &Event> {
        self.with_role(if self.with_role(Role::Cause).next().is_some() { Role::Cause } else { Role::Suspect })
    }

    /// Formats this attribution as table rows: one per event, or a single row if there are no events.
    fn rows(&self) -> Vec<Vec<String>> {
        let number = |value: Option<f64>| value.map_or_else(String::new, |value| format!("{value:.3}"));
        let common = vec![
            self.incident.to_string(),
            self.replication.to_string(),
            self.status.id().to_owned(),
            number(self.joint_reduction),
        ];
        let row = |event: &Event| {
            let mut row = common.clone();
            row.extend([event.description.clone(), event.path.clone(), event.release.clone().unwrap_or_default()]);
            row.extend([number(Some(event.at_s)), event.role.id().to_owned(), number(event.reduction)]);
            row
        };
        if self.events.is_empty() {
            let mut row = common;
            row.resize(COLUMNS.len(), String::new());
            return vec![row];
        }
        self.events.iter().map(row).collect()
    }
}

impl Results {
    /// Returns what is known about the trigger of each incident, in the order of [`Results::troubles`].
    pub fn triggers(&self) -> Vec<Attribution> {
        let mut all: Vec<Attribution> = Vec::new();
        for row in self.entries(TABLE, COLUMNS) {
            let [incident, replication, status, joint, description, path, release, at_s, role, reduction] = row;
            let status = Status::ALL.into_iter().find(|known| known.id() == status);
            let (Ok(incident), Ok(replication), Some(status)) = (incident.parse(), replication.parse(), status) else {
                continue;
            };
            if all.last().is_none_or(|last| last.incident != incident) {
                let joint_reduction = joint.parse().ok();
                all.push(Attribution { incident, replication, status, joint_reduction, events: Vec::new() });
            }
            let role = Role::ALL.into_iter().find(|known| known.id() == role);
            if let (Some(last), Some(role), Ok(at_s)) = (all.last_mut(), role, at_s.parse()) {
                let release = (!release.is_empty()).then(|| release.to_owned());
                let event = Event::new(description.to_owned(), path.to_owned(), release, at_s);
                last.events.push(Event { role, reduction: reduction.parse().ok(), ..event });
            }
        }
        all.retain(|attribution| attribution.incident < self.troubles.len());
        all
    }

    /// Stores `attributions`, and sets the [`trigger`](crate::results::DegradedPeriod::trigger) of their incidents to
    /// the [blamed](Attribution::blamed) events.
    pub fn set_triggers(&mut self, attributions: &[Attribution]) {
        for attribution in attributions {
            let blamed: Vec<&str> = attribution.blamed().map(|event| event.description.as_str()).collect();
            let separator = if attribution.status == Status::Either { " or " } else { " and " };
            if let Some(incident) = self.troubles.get_mut(attribution.incident) {
                incident.trigger = (!blamed.is_empty()).then(|| blamed.join(separator));
                incident.in_force.retain(|action| !blamed.contains(&action.as_str()));
            }
        }
        self.tables.retain(|table| table.name != TABLE);
        if !attributions.is_empty() {
            let rows = attributions.iter().flat_map(Attribution::rows).collect();
            self.tables.push(Table::new(TABLE, &COLUMNS.join(","), rows));
        }
    }
}
