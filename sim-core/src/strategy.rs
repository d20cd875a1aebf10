//! The registry of pluggable strategies, such as load balancers and autoscalers.
//!
//! A strategy is a serde settings struct that implements its family's trait, which validates the settings and builds
//! the running algorithm. [`strategies!`](crate::strategies) combines a family into the enum that scenario files use,
//! and keeps each strategy's description for `gameday list`. The enum dereferences to the trait, so callers do not need
//! to match on it.

pub use schema_derive::JsonSchema;

/// The entry of one strategy in `gameday list`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listing {
    /// The name of the strategy in scenario files.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
}

/// A change to a scenario that may mitigate an incident. `gameday advise` evaluates it on identical traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CandidateChange {
    /// A short description, such as "retry once".
    pub about: String,
    /// The path of the value to set, relative to the settings that propose the change. Empty to replace those settings.
    pub path: String,
    /// The new value, in RON.
    pub value: String,
    /// Whether the change affects only which replica is selected, and so has no effect with a single replica.
    pub is_choice: bool,
}

impl CandidateChange {
    /// Creates a change that sets `path` to `value`, described by `about`.
    pub fn new(path: &str, value: impl ToString, about: impl Into<String>) -> CandidateChange {
        CandidateChange { about: about.into(), path: path.to_owned(), value: value.to_string(), is_choice: false }
    }

    /// Marks the change as affecting only which replica is selected.
    pub fn of_choice(self) -> CandidateChange {
        CandidateChange { is_choice: true, ..self }
    }

    /// Prefixes the change's path with `path`, which names the field that holds the settings proposing the change.
    pub fn below(self, path: &str) -> CandidateChange {
        let path = if self.path.is_empty() { path.to_owned() } else { format!("{path}.{}", self.path) };
        CandidateChange { path, ..self }
    }
}

/// Declares a family of strategies as an enum of settings that scenario files can name.
///
/// ```ignore
/// strategies! {
///     /// Load balancing algorithm.
///     pub enum Balancer: Settings {
///         /// Selects each backend in turn.
///         RoundRobin(RoundRobin),
///         /// Selects the less loaded of two random backends.
///         PowerOfChoices(PowerOfChoices) => "use the less loaded of two backends",
///     }
/// }
/// ```
///
/// - `Settings` is the family's trait, which each variant's settings type implements. The enum dereferences to it.
/// - Each variant has a doc comment of exactly one line, which is its description in `gameday list`.
/// - `=> "description"` makes the strategy, with default settings, a candidate change for `gameday advise`.
///
/// The enum implements `Serialize`, `Deserialize` and `JsonSchema`, and has the items `LIST`, `name` and `others`. The
/// calling crate must depend on `serde` and `schemars`.
#[macro_export]
macro_rules! strategies {
    (
        $(#[doc = $family:literal])+
        $(#[serde(rename = $schema_name:literal)])?
        pub enum $name:ident: $trait:path {
            $(#[doc = $about:literal] $variant:ident($settings:ty) $(=> $instead:literal)?,)+
        }
    ) => {
        $(#[doc = $family])+
        #[derive(Clone, Debug, PartialEq, ::serde::Serialize, ::serde::Deserialize, $crate::strategy::JsonSchema)]
        #[serde(deny_unknown_fields)]
        $(#[serde(rename = $schema_name)])?
        pub enum $name {
            $(#[doc = $about] $variant($settings),)+
        }

        $crate::strategies!(@items $name: $trait { $($about $variant $($instead)?,)+ });
    };
    // This rule generates the items that every strategy enum has. `$custom` names an optional extra variant. The value
    // in that variant must have the methods `name` and `settings`.
    (@items $name:ident: $trait:path { $($about:literal $variant:ident $($instead:literal)?,)+ } $($custom:ident)?) => {
        impl $name {
            /// All built-in strategies of this family, in declaration order.
            pub const LIST: &'static [$crate::strategy::Listing] = &[
                $($crate::strategy::Listing { name: stringify!($variant), about: $about.trim_ascii() },)+
            ];

            /// The name of this strategy in scenario files.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => stringify!($variant),)+
                    $(Self::$custom(custom) => custom.name(),)?
                }
            }

            /// Candidate changes that replace this strategy with another of its family, with default settings.
            pub fn others(&self) -> Vec<$crate::strategy::CandidateChange> {
                let all: &[(&str, &str)] = &[$($((stringify!($variant), $instead),)?)+];
                let others = all.iter().filter(|(name, _)| *name != self.name());
                others.map(|(name, about)| $crate::strategy::CandidateChange::new("", format!("{name}()"), *about)).collect()
            }
        }

        impl ::std::ops::Deref for $name {
            type Target = dyn $trait;

            fn deref(&self) -> &(dyn $trait + 'static) {
                match self {
                    $(Self::$variant(settings) => settings,)+
                    $(Self::$custom(custom) => custom.settings(),)?
                }
            }
        }
    };
}
