//! The events that triggered each incident, and whether they are inferred or confirmed by counterfactual runs.

use serde::{Serialize, Serializer};

use crate::results::Results;

/// What is known about the trigger of one incident.
#[derive(Clone, Debug, PartialEq, Serialize)]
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
}

impl Results {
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

        self.triggers = attributions.to_vec();
        // Further digits would only show the noise of the runs.
        let rounded = |value: f64| (value * 1e3).round_ties_even() / 1e3;
        for attribution in &mut self.triggers {
            attribution.joint_reduction = attribution.joint_reduction.map(rounded);
            for event in &mut attribution.events {
                event.reduction = event.reduction.map(rounded);
                event.at_s = rounded(event.at_s);
            }
        }
    }
}
