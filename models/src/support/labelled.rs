//! A macro for enums whose variants have a label in results.

/// Declares an enum with a list of all that it can be, and what each is called in results: itself, unless it says more.
macro_rules! labelled {
    ($(#[$about:meta])+ pub enum $name:ident { $($(#[$doc:meta])+ $entry:ident $(= $label:literal)?,)+ }) => {
        $(#[$about])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$doc])+ $entry,)+
        }

        impl $name {
            /// All of them, in the order of their declaration; `one as usize` is its index.
            pub const ALL: [$name; [$($name::$entry),+].len()] = [$($name::$entry),+];

            /// The name in results.
            pub const fn label(self) -> &'static str {
                match self {
                    $($name::$entry => $crate::support::labelled::label!($entry $($label)?),)+
                }
            }
        }
    };
}

macro_rules! label {
    ($entry:ident) => {
        stringify!($entry)
    };
    ($entry:ident $label:literal) => {
        $label
    };
}

pub(crate) use {label, labelled};
