//! The logs of faults and operator actions.

/// One injection of a fault.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Injection {
    pub fault: String,
    /// Its sequence number, counted over all faults.
    pub number: u32,
    pub begun_s: f64,
    pub ended_s: Option<f64>,
    /// The number of victims.
    pub victims: u32,
    /// The names of the victims.
    pub hit: String,
    /// The time from the start until the fault was detected.
    pub detect_s: Option<f64>,
    /// The time from the start until the system had recovered.
    pub recover_s: Option<f64>,
    pub good_before_pct: Option<f64>,
    pub good_during_pct: Option<f64>,
    pub good_after_pct: Option<f64>,
    /// The number of failed or slow requests during the fault.
    pub bad_during: u64,
}

/// An operator action. One that has nothing to revert ends when it is done.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Action {
    pub action: String,
    pub done_s: f64,
    pub ended_s: Option<f64>,
}

/// One injection of a network partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Partition {
    pub from_s: f64,
    pub to_s: Option<f64>,
    /// The service, workload or component on one side. Empty if that side is only a place.
    pub part: String,
    pub region: Option<String>,
    pub zone: Option<u16>,
    pub other_part: String,
    pub description: String,
}

/// A fault, an operator action or one of the system's reactions.
#[derive(Clone, Debug, PartialEq)]
pub struct JournalEntry {
    pub t_s: f64,
    pub event: JournalEvent,
    pub subject: String,
    pub details: String,
}

/// What a [`JournalEntry`] records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JournalEvent {
    Injected,
    FaultEnded,
    Action,
    ActionReverted,
    SteadyStateMet,
    SteadyStateViolated,
    Halted,
    Breaker,
    NewLeader,
    NoLeader,
    MemberReplaced,
    Elected,
    SteppedDown,
    TwoPrimaries,
    OnePrimary,
    WritesLost,
    CannotStart,
    DnsRenewed,
    DnsStale,
    Violation,
    Release,
    Healed,
    NotHealed,
    NotHealedYet,
    Scaled,
}

impl JournalEvent {
    /// The name in the result files.
    pub const fn label(self) -> &'static str {
        match self {
            JournalEvent::Injected => "strike",
            JournalEvent::FaultEnded => "mended",
            JournalEvent::Action => "action",
            JournalEvent::ActionReverted => "taken back",
            JournalEvent::SteadyStateMet => "steady",
            JournalEvent::SteadyStateViolated => "broken",
            JournalEvent::Halted => "halted",
            JournalEvent::Breaker => "breaker",
            JournalEvent::NewLeader => "leads",
            JournalEvent::NoLeader => "no leader",
            JournalEvent::MemberReplaced => "replaced",
            JournalEvent::Elected => "elected",
            JournalEvent::SteppedDown => "stepped down",
            JournalEvent::TwoPrimaries => "two primaries",
            JournalEvent::OnePrimary => "one primary",
            JournalEvent::WritesLost => "writes lost",
            JournalEvent::CannotStart => "cannot start",
            JournalEvent::DnsRenewed => "names renewed",
            JournalEvent::DnsStale => "names not renewed",
            JournalEvent::Violation => "promise broken",
            JournalEvent::Release => "release",
            JournalEvent::Healed => "healed",
            JournalEvent::NotHealed => "not healed",
            JournalEvent::NotHealedYet => "not healed yet",
            JournalEvent::Scaled => "scaled",
        }
    }
}
