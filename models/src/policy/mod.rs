//! What surrounds a call: timeouts, deadlines, retries, hedges, breakers, bulkheads, limits.
//!
//! Policies are layers, outermost first as a file lists them. A call passes down through
//! [`Policy::admit`] of each; the bottom sends one attempt to a backend. Its end climbs back up
//! through [`Policy::settle`], where a layer may deliver it or send the call down once more. A layer
//! that asked to be woken may end everything below it, or send the call down once more beside what is under way: a
//! fork. The shape follows tower's layers.
//!
//! **Contract.** Each passage down through a layer (an admit that passed, or a retry it asked for)
//! meets exactly one settle of that layer; the outcome is [`Outcome::Cancelled`] if a layer further
//! out gave up, and then the answer is ignored. A retry that waits is a passage too. A fork is one as well, until
//! the layer that sent it delivers: that ends what else it has under way, and it is not told of each.
//!
//! A policy is shared by all calls of its call site, or by those of one server if it goes by what it has seen of others; what
//! belongs to one call is kept in its [`CallState`].

mod adaptive_timeout;
mod breaker;
mod budget;
mod bulkhead;
mod bundle;
pub mod concurrency;
mod deadline;
mod hedge;
pub mod limit;
mod per_caller;
mod retry;
#[cfg(test)]
mod tests;
mod timeout;

use dyn_clone::DynClone;
use sim_core::strategy::CandidateChange;
use sim_core::{RequestRng, SettingsError, SimDuration, Time, strategies};

pub use adaptive_timeout::AdaptiveTimeout;
pub use breaker::{Breaker, CircuitBreaker, State, Window};
pub use budget::Budget;
pub use bulkhead::Bulkhead;
pub use bundle::Bundle;
pub use concurrency::AdaptiveConcurrency;
pub use deadline::Deadline;
pub use hedge::Hedge;
pub use limit::RateLimit;
pub use retry::{CapAt, Jitter, Memory, Retry};
pub use timeout::Timeout;

use crate::ids::CallId;
use crate::outcome::Outcome;
use crate::reading::Reading;

/// A layer around calls.
pub trait Policy: DynClone {
    /// What it does to every call that goes well, if that is always the same: then it is not asked.
    fn habit(&self) -> FastPathHint {
        FastPathHint::None
    }

    /// The call comes down to this layer.
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit;

    /// What this layer let pass has ended.
    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle;

    /// The time has come that this layer asked for.
    fn wake(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Wake {
        Wake::Stay
    }

    /// What its [readings](Settings::readings) read, if it has any.
    fn report(&self) -> Option<Report> {
        None
    }

    /// Has other settings for this share of callers from now on, which may be the next stage of the change before. False if it
    /// cannot.
    fn exchange(&mut self, _new: Box<dyn Policy>, _share: f64, _is_next_stage: bool) -> bool {
        false
    }

    /// The deadline that a call had before this layer changed it, if it has.
    fn deadline_before(&self, _memo: &CallState) -> Option<Time> {
        None
    }
}

dyn_clone::clone_trait_object!(Policy);

/// What a policy's [readings](Settings::readings) read: those that count, in all so far, and the others now, each in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Of the kind `Count`.
    pub counts: [u64; 2],
    /// All others.
    pub levels: [u64; 2],
}

impl std::ops::Add for Report {
    type Output = Report;

    fn add(self, other: Report) -> Report {
        let sum = |one: [u64; 2], other: [u64; 2]| [one[0] + other[0], one[1] + other[1]];
        Report { counts: sum(self.counts, other.counts), levels: sum(self.levels, other.levels) }
    }
}

/// What a layer does to calls that go well.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FastPathHint {
    /// It has to be asked.
    None,
    /// It lets all pass, and hands on that they went well.
    Passes,
    /// The same, and it wants to be woken after this span.
    Wakes(SimDuration),
}

/// Whether a call may pass a layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admit {
    /// It may.
    Pass,
    /// It may, and the layer wants to be woken after this span unless it has settled by then.
    PassThenWake(SimDuration),
    /// It may after this span.
    PassAfter(SimDuration),
    /// It waits until it is [freed](Effect::Frees); the layer wants to be woken if that takes longer than this.
    Hold(Option<SimDuration>),
    /// It may not; it ends so.
    Reject(Outcome),
}

/// What a layer's answer means for others than the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Another call that it has held goes on now, or is refused so.
    Frees(CallId, Option<Outcome>),
    /// A breaker is in another state.
    Turns(Turn),
}

/// How a breaker turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// It lets nobody pass.
    Opens,
    /// It lets a few try again.
    OpensHalf,
    /// It lets everybody pass.
    Closes,
}

impl Turn {
    /// As a journal has it.
    pub const fn label(self) -> &'static str {
        match self {
            Turn::Opens => "opens",
            Turn::OpensHalf => "tries again",
            Turn::Closes => "closes",
        }
    }
}

/// What a layer does that was woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wake {
    /// Nothing.
    Stay,
    /// It ends all below it with that outcome.
    End(Outcome),
    /// It sends the call down once more, beside what is under way.
    Fork {
        /// When it wants to be woken again, if at all.
        then: Option<SimDuration>,
        /// Whether the backends that have it already are avoided.
        elsewhere: bool,
    },
}

/// What becomes of an end that climbs up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settle {
    /// It goes on to the next layer, perhaps changed.
    Deliver(Outcome),
    /// It goes no further: something else that this layer sent is still under way.
    Wait,
    /// The call goes down from this layer once more.
    Retry {
        /// How long to wait before; where a fork has ended, the next one is sent at once.
        after: SimDuration,
        /// Where it goes.
        to: To,
        /// Whether a server that had no room or no time may say how long.
        is_told: bool,
    },
}

/// Where a call goes that is sent once more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    /// Where the balancer sends it.
    Any,
    /// The same, but not to a backend that it has tried.
    Another,
    /// To the backend that had it last.
    TheSame,
}

/// A call as a policy sees it.
#[derive(Debug)]
pub struct CallContext<'a> {
    /// The call.
    pub id: CallId,
    /// Which server makes it; 0 for customers.
    pub caller: u32,
    /// How much it matters; higher is more.
    pub priority: u8,
    /// Which client calls: a user's number in a closed workload, otherwise 0.
    pub client: u32,
    /// The key of the customer's request.
    pub key: u64,
    /// The instant after which nobody wants the answer; travels with the call.
    pub deadline: &'a mut Time,
    /// The call's own randomness.
    pub draws: &'a mut RequestRng,
    /// What this layer remembers of this call; default when the call begins.
    pub memo: &'a mut CallState,
    /// What this means for others.
    pub effects: &'a mut Vec<Effect>,
}

/// What a layer remembers of one call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallState {
    /// A number, such as attempts so far.
    pub count: u32,
    /// A span, such as the last wait.
    pub span: SimDuration,
}

/// What a policy is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String>;

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// How many times a call goes down from here at most.
    fn attempts_max(&self) -> u32 {
        1
    }

    /// Whether it tells calls apart by their keys.
    fn needs_keys(&self) -> bool {
        false
    }

    /// Whether it lets only so many calls be under way at once: then slow answers make it turn others away.
    fn limits_concurrency(&self) -> bool {
        false
    }

    /// Whether it goes by what has become of other calls, of which each server knows its own.
    fn is_per_caller(&self) -> bool {
        false
    }

    /// All that it tells of itself, at most as much as a [`Report`] has room for: two counts, and two others.
    fn readings(&self) -> &'static [Reading] {
        &[]
    }

    /// Changes worth trying.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// The running policy; the settings have been checked.
    fn build(&self) -> Box<dyn Policy>;
}

strategies! {
    /// What surrounds a call, outermost first.
    pub enum CallPolicy: Settings {
        /// Ends the call with `timeout` after a span; the server is not told.
        Timeout(Timeout),
        /// Like a timeout, at some times what most calls take.
        AdaptiveTimeout(AdaptiveTimeout),
        /// Like a timeout, but the limit travels with the call: servers drop what is overdue.
        Deadline(Deadline),
        /// Sends the call again after a failure, with back-off and jitter.
        Retry(Retry),
        /// Sends a slow call again without giving up the first attempt, and a failed one at once; the first good answer wins.
        Hedge(Hedge),
        /// Leaves a service alone that fails too often: calls fail at once, and now and then one tries again.
        CircuitBreaker(CircuitBreaker),
        /// Lets so many calls be under way at once; the others wait, or are refused.
        Bulkhead(Bulkhead),
        /// The same with a limit that finds itself: by how quick the answers are.
        AdaptiveConcurrency(AdaptiveConcurrency),
        /// Lets so many calls go on in a time; the others wait for their turn, or are refused.
        RateLimit(RateLimit),
        /// A whole stack of these by its name: one of `bundles`, or of those in `gameday list bundles`.
        Bundle(Bundle),
    }
}

impl CallPolicy {
    /// The running policy around the calls of all who make them.
    pub fn for_all_callers(&self) -> Box<dyn Policy> {
        let policy = self.build();
        if self.is_per_caller() { Box::new(per_caller::PerCaller::new(policy)) } else { policy }
    }
}

/// Half and twice a `limit` of that name.
fn other_limits(name: &str, limit: SimDuration) -> [CandidateChange; 2] {
    let lever =
        |span| CandidateChange::new("", format!("{name}(\"{span}\")"), format!("a {} of {span}", name.to_lowercase()));
    [limit / 2, limit * 2].map(lever)
}

/// A span after which a call ends.
fn check_limit(limit: SimDuration) -> Result<(), SettingsError> {
    match limit {
        SimDuration::ZERO => Err(SettingsError::new(format_args!("a limit of zero ends every call before it begins"))),
        _ => Ok(()),
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `FastPathHint`")]
pub use self::FastPathHint as Habit;

#[doc(hidden)]
#[deprecated(note = "renamed to `CallContext`")]
pub use self::CallContext as Passage;

#[doc(hidden)]
#[deprecated(note = "renamed to `CallState`")]
pub use self::CallState as Memo;
