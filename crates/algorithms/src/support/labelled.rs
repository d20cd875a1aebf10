//! A macro for enums whose variants have a label in results.

/// Declares an enum with a list of all its variants and a label for each, which defaults to the variant's name.
#[macro_export]
macro_rules! labelled {
    ($(#[$about:meta])+ pub enum $name:ident { $($(#[$doc:meta])+ $entry:ident $(= $label:literal)?,)+ }) => {
        $(#[$about])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$doc])+ $entry,)+
        }

        impl $name {
            /// All variants in declaration order, so that `variant as usize` is the index.
            pub const ALL: [$name; [$($name::$entry),+].len()] = [$($name::$entry),+];

            /// Returns the name under which this variant appears in simulation results.
            pub const fn label(self) -> &'static str {
                match self {
                    $($name::$entry => $crate::support::labelled::label!($entry $($label)?),)+
                }
            }
        }
    };
}

#[macro_export]
macro_rules! label {
    ($entry:ident) => {
        stringify!($entry)
    };
    ($entry:ident $label:literal) => {
        $label
    };
}

pub use label;
pub use labelled;
