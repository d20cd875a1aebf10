//! The kinds of fault that `gameday search` picks from, and how a scheduled fault is stored and written to a scenario.
//!
//! A traffic surge is a fault here, but the operator action `Load` in a scenario file.
//!
//! The search never picks faults with more than one numeric parameter, such as releases, scripts, bandwidth limits and
//! clock skew.

use serde::{Deserialize, Serialize};
use sim_core::SimDuration;

/// The unit of a fault's numeric parameter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strength {
    Fixed,
    Factor,
    Percent,
    Millis,
    Mebibytes,
    /// Traffic on top of the workload's own, in percent.
    ExtraTraffic,
}

/// The effect of a fault on its target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Slows,
    /// The target is unavailable while the fault lasts.
    Disables,
    /// The fault has no duration: the system must recover on its own.
    Interrupts,
}

/// The faults that a search can draw. They are named and stored as in scenario files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    Crash,
    DeletePods,
    Disconnect,
    Flush,
    Pause,
    Errors,
    Partition,
    LoseNodes,
    LoseZone,
    LoseRegion,
    LoseMembers,
    Slow,
    DiskStress,
    CpuStress,
    Latency,
    Loss,
    Duplication,
    /// Drains a node and leaves it cordoned. Uncordoning it would cancel a blocked drain, which would then look like a
    /// recovery.
    Drain,
    MemoryStress,
    DnsFailure,
    ExpiredCertificate,
    Load,
    /// A fault kind in stored results that this gameday version does not know. Schedules that contain it are skipped.
    #[serde(other)]
    Unknown,
}

/// Each kind of fault with the unit of its strength and its effect. Reordering this list changes the random draws.
pub(crate) const KINDS: [(Kind, Strength, Effect); 22] = [
    (Kind::Crash, Strength::Fixed, Effect::Interrupts),
    (Kind::DeletePods, Strength::Fixed, Effect::Interrupts),
    (Kind::Disconnect, Strength::Fixed, Effect::Interrupts),
    (Kind::Flush, Strength::Fixed, Effect::Interrupts),
    (Kind::Pause, Strength::Fixed, Effect::Disables),
    (Kind::Errors, Strength::Percent, Effect::Disables),
    (Kind::Partition, Strength::Fixed, Effect::Disables),
    (Kind::LoseNodes, Strength::Fixed, Effect::Disables),
    (Kind::LoseZone, Strength::Fixed, Effect::Disables),
    (Kind::LoseRegion, Strength::Fixed, Effect::Disables),
    (Kind::LoseMembers, Strength::Fixed, Effect::Disables),
    (Kind::Slow, Strength::Factor, Effect::Slows),
    (Kind::DiskStress, Strength::Factor, Effect::Slows),
    (Kind::CpuStress, Strength::Percent, Effect::Slows),
    (Kind::Latency, Strength::Millis, Effect::Slows),
    (Kind::Loss, Strength::Percent, Effect::Slows),
    (Kind::Duplication, Strength::Percent, Effect::Slows),
    (Kind::Drain, Strength::Fixed, Effect::Interrupts),
    (Kind::MemoryStress, Strength::Mebibytes, Effect::Disables),
    (Kind::DnsFailure, Strength::Percent, Effect::Disables),
    (Kind::ExpiredCertificate, Strength::Fixed, Effect::Disables),
    (Kind::Load, Strength::ExtraTraffic, Effect::Slows),
];

impl Kind {
    /// The name of the fault in a scenario file.
    pub(crate) fn name(self) -> String {
        format!("{self:?}")
    }
}

/// How much of its target a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Extent {
    One,
    Pod(u32),
    Percent(u32),
    Members(u32),
    All,
    /// The servers that host a remote component, such as a broker or a shared cache.
    Servers,
}

/// One fault of a schedule. Times are in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledFault {
    pub(crate) kind: Kind,
    /// The name of the targeted service, component or workload. `None` if the fault targets a zone, a region or the
    /// control plane.
    pub(crate) part: Option<String>,
    pub(crate) extent: Extent,
    pub(crate) strength: u64,
    pub(crate) at: u64,
    /// The fault's duration in seconds, or 0 if it is instantaneous.
    pub(crate) lasts: u64,
}

impl ScheduledFault {
    fn form(&self) -> (Kind, Strength, Effect) {
        KINDS.into_iter().find(|(kind, ..)| *kind == self.kind).expect("only known kinds are allowed")
    }

    pub(crate) fn unit(&self) -> Strength {
        self.form().1
    }

    pub(crate) fn effect(&self) -> Effect {
        self.form().2
    }

    /// Returns the time in seconds at which the fault ends. Recovery time is measured from then.
    pub(crate) fn end(&self) -> u64 {
        self.at.saturating_add(self.lasts)
    }

    /// Whether a scenario lists this fault in `actions` instead of `faults`. This is true of traffic surges.
    pub fn is_action(&self) -> bool {
        self.kind == Kind::Load
    }

    /// Whether this fault can define a check's time window, such as `Recovered`. Operator actions cannot, because such
    /// windows ignore them. Nor can drains, because the search never ends a drain.
    pub(crate) fn defines_windows(&self) -> bool {
        !self.is_action() && self.kind != Kind::Drain
    }

    /// The fault in RON, as an entry of `faults`, or of `actions` if it [is an action](Self::is_action).
    pub fn written(&self) -> String {
        let name = self.kind.name();
        let strength = self.strength;
        let what = match (self.kind, self.unit()) {
            (_, Strength::Fixed) => name,
            (_, Strength::Factor) => format!("{name}({strength}.0)"),
            (Kind::Loss | Kind::DnsFailure, _) => format!("{name}(share: \"{strength}%\")"),
            (_, Strength::Percent) => format!("{name}(\"{strength}%\")"),
            (_, Strength::Millis) => format!("{name}(delay: Constant(\"{strength}ms\"))"),
            (_, Strength::Mebibytes) => format!("{name}(\"{strength}MiB\")"),
            (_, Strength::ExtraTraffic) => {
                format!("{name}(workload: {:?}, to: \"{}%\")", self.part.as_deref().unwrap_or_default(), 100 + strength)
            }
        };
        let target = match (&self.part, self.extent) {
            _ if self.is_action() => String::new(),
            (Some(cache), _) if self.kind == Kind::Flush => format!("({cache:?})"),
            (Some(part), Extent::Members(count)) => format!(", target: (component: {part:?}, count: {count})"),
            (None, Extent::Members(count)) => format!(", target: (count: {count})"),
            (None, _) => String::new(),
            // Partition the pod from the other replicas of its service, but not from its callers.
            (Some(part), Extent::Pod(pod)) if self.kind == Kind::Partition => {
                format!(", from: (service: {part:?}, pod: {pod}), target: (service: {part:?})")
            }
            (Some(part), Extent::Pod(pod)) => format!(", target: (service: {part:?}, pod: {pod})"),
            (Some(part), Extent::One) => format!(", target: (service: {part:?}, count: 1)"),
            (Some(part), Extent::Percent(share)) => format!(", target: (service: {part:?}, percent: \"{share}%\")"),
            (Some(part), Extent::Servers) => format!(", target: (component: {part:?})"),
            (Some(part), Extent::All) => format!(", target: (service: {part:?})"),
        };
        let lasts =
            if self.lasts > 0 { format!(", lasts: \"{}\"", SimDuration::from_secs(self.lasts)) } else { String::new() };
        let field = if self.is_action() { "do" } else { "what" };
        format!("({field}: {what}{target}, when: At(\"{}\"){lasts})", SimDuration::from_secs(self.at))
    }
}

#[cfg(test)]
mod tests {
    use gameday_loader::schema::Scenario;
    use gameday_loader::text::Source;

    use super::*;

    #[test]
    fn every_fault_kind_round_trips_through_scenario_text() {
        for (kind, ..) in KINDS {
            let part = Some("db".to_owned());
            let fault = ScheduledFault { kind, part, extent: Extent::All, strength: 2, at: 5, lasts: 1 };
            let field = if fault.is_action() { "actions" } else { "faults" };
            let text = format!(
                r#"Scenario(name: "kinds", duration: "1min", services: {{}}, workloads: {{}}, {field}: [{}])"#,
                fault.written()
            );
            let scenario = Scenario::from_source(&Source::new("", &text)).expect(&text);
            assert_eq!(scenario.injections().map(|spec| spec.kind).collect::<Vec<_>>(), [kind.name()]);
        }
    }
}
