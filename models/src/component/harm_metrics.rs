//! Lets a component declare which of its metrics indicate harm: damage that fails no request, such as a backlog.
//!
//! The declarations only name [readings](super::Settings::readings). The rules that turn them into incidents are the
//! same for all components; see docs/reference/incidents.md.

use sim_core::harm::Harm;

/// The names of component metrics (readings) whose values are summed.
///
/// Each name is looked up first among the component's own metrics, and then among its per-shard metrics. A metric that
/// does not exist counts as zero.
pub type Names = &'static [&'static str];

/// The readings of a component that show one kind of harm. Returned by [`Settings::harms`](super::Settings::harms).
///
/// ```
/// use models::component::HarmSignal;
/// use sim_core::harm::Harm;
///
/// let signals = [
///     HarmSignal::every(Harm::DeadLetters, &["discarded"]),
///     HarmSignal::rate(Harm::Redelivery, &["resent"], &["sent"]),
/// ];
/// assert_eq!(signals[1].harm(), Harm::Redelivery);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HarmSignal {
    /// Every counted event is harmful, however rare.
    Every {
        /// The kind of harm.
        harm: Harm,
        /// The counters of the events.
        events: Names,
    },
    /// A few events are normal, but a high or rising rate is harm.
    Rate {
        /// The kind of harm.
        harm: Harm,
        /// The counters of the events.
        events: Names,
        /// The metrics (counters or durations) that count all operations. They are the denominator of the event rate.
        total: Names,
        /// The counters of failures that always indicate a problem when they recur, such as consumers being expelled
        /// from their group. While these failures recur, even a low rate of `events` counts as harm.
        failures: Names,
    },
    /// Unprocessed work accumulates. The consumer of that work is the first endpoint in
    /// [`Settings::calls`](super::Settings::calls), if there is one.
    Backlog {
        /// The gauges that count the unprocessed items.
        level: Names,
        /// The counters of new items.
        arrivals: Names,
        /// The metric that measures the time from an item's arrival until it is processed.
        delay: &'static str,
    },
    /// The component degrades responses on purpose, even while nothing fails, so these responses do not count as harm.
    DegradedByDesign {
        /// The counters of the deliberately degraded responses.
        events: Names,
    },
}

impl HarmSignal {
    /// Creates an [`Every`](Self::Every) signal.
    pub const fn every(harm: Harm, events: Names) -> HarmSignal {
        HarmSignal::Every { harm, events }
    }

    /// Creates a [`Rate`](Self::Rate) signal with no `failures` counters.
    pub const fn rate(harm: Harm, events: Names, total: Names) -> HarmSignal {
        HarmSignal::rate_with_failures(harm, events, total, &[])
    }

    /// Creates a [`Rate`](Self::Rate) signal.
    pub const fn rate_with_failures(harm: Harm, events: Names, total: Names, failures: Names) -> HarmSignal {
        HarmSignal::Rate { harm, events, total, failures }
    }

    /// Creates a [`Backlog`](Self::Backlog) signal.
    pub const fn backlog(level: Names, arrivals: Names, delay: &'static str) -> HarmSignal {
        HarmSignal::Backlog { level, arrivals, delay }
    }

    /// Creates a [`DegradedByDesign`](Self::DegradedByDesign) signal.
    pub const fn degraded_by_design(events: Names) -> HarmSignal {
        HarmSignal::DegradedByDesign { events }
    }

    /// The kind of harm that the signal is about.
    pub const fn harm(&self) -> Harm {
        match *self {
            HarmSignal::Every { harm, .. } | HarmSignal::Rate { harm, .. } => harm,
            HarmSignal::Backlog { .. } => Harm::Backlog,
            HarmSignal::DegradedByDesign { .. } => Harm::DegradedResponses,
        }
    }
}
