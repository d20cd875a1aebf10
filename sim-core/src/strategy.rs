//! The registry of strategies: one line a strategy gives its file syntax and its listing.
//!
//! A strategy is a settings struct (serde, with defaults) with a family's trait: what is wrong with the settings, what
//! they need, and the running thing that they build. [`strategies!`](crate::strategies) joins the settings of a family
//! into one enum, as a scenario file names them. The enum derefs to that trait, so nobody matches on strategies to ask
//! them something, and keeps their one-line descriptions for `gameday list`.

#[doc(hidden)]
pub use schema_derive::JsonSchema;

/// One strategy as `gameday list` prints it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listing {
    /// The name a scenario file uses.
    pub name: &'static str,
    /// One line on what it does.
    pub about: &'static str,
}

/// A change worth trying when a day goes badly: `gameday advise` tries it on the same customers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CandidateChange {
    /// What it brings, in a few plain words: "newest first".
    pub about: String,
    /// What is set, below the thing that offers it; empty for the thing itself.
    pub path: String,
    /// To what, in RON.
    pub value: String,
    /// Whether it is about which of several servers is asked, and so does nothing where there is only one.
    pub is_choice: bool,
}

impl CandidateChange {
    /// Sets `path` to `value`.
    pub fn new(path: &str, value: impl ToString, about: impl Into<String>) -> CandidateChange {
        CandidateChange { about: about.into(), path: path.to_owned(), value: value.to_string(), is_choice: false }
    }

    /// The same, about which of several servers is asked.
    pub fn of_choice(self) -> CandidateChange {
        CandidateChange { is_choice: true, ..self }
    }

    /// The same, as the thing at `path` offers it that holds the one which offers it now.
    pub fn below(self, path: &str) -> CandidateChange {
        let path = if self.path.is_empty() { path.to_owned() } else { format!("{path}.{}", self.path) };
        CandidateChange { path, ..self }
    }
}

/// Declares a family of strategies: an enum of settings for scenario files, with a listing.
///
/// ```ignore
/// strategies! {
///     /// How a service spreads its calls.
///     pub enum Balancer: Settings {
///         /// Each backend in turn.
///         RoundRobin(RoundRobin),
///     }
/// }
/// ```
///
/// `Settings` is the family's trait. Each variant's doc comment is its line in `gameday list`. A strategy that is worth trying
/// where another does badly says so behind it, in a few words: `PowerOfChoices(PowerOfChoices) => "the less busy of two",`.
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

        impl $name {
            /// Every strategy of this family, in the order of its declaration.
            pub const LIST: &'static [$crate::strategy::Listing] = &[
                $($crate::strategy::Listing { name: stringify!($variant), about: $about.trim_ascii() },)+
            ];

            /// The name a scenario file uses for this strategy.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => stringify!($variant),)+
                }
            }

            /// The other strategies of this family that are worth trying instead, as they are by default.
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
                }
            }
        }
    };
}

#[doc(hidden)]
#[deprecated(note = "renamed to `CandidateChange`")]
pub use self::CandidateChange as Lever;
