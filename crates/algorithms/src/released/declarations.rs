//! The macros that declare a released type together with its conversions.

/// Declares a released struct.
///
/// The first block has the fields whose type is the same in the internal struct. `converted` has those whose type is
/// released too, and `adapted` those that a pair of functions converts to and from the internal type. `added` gives the
/// defaults of the fields that only the internal struct has. `read_with` is passed to `released_serde!`.
#[macro_export]
macro_rules! released_struct {
    (
        $(#[$attribute:meta])*
        $name:ident => $internal:path { $($field:ident: $type:ty,)* }
        $(converted { $($converted:ident: $converted_type:ty,)* })?
        $(adapted { $($adapted:ident: $adapted_type:ty => ($to_internal:expr, $from_internal:expr),)* })?
        $(added { $($added:tt)* })?
        $(read_with $read:path)?
    ) => {
        $(#[$attribute])*
        ///
        /// Each field is the setting of that name in the scenario reference.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(missing_docs, reason = "the scenario reference describes the fields")]
        pub struct $name {
            $(pub $field: $type,)*
            $($(pub $converted: $converted_type,)*)?
            $($(pub $adapted: $adapted_type,)*)?
        }

        impl $crate::released::Released for $name {
            type Internal = $internal;

            #[inline]
            #[allow(clippy::needless_update, reason = "the internal struct can gain fields")]
            fn to_internal(&self) -> $internal {
                $internal {
                    $($field: Clone::clone(&self.$field),)*
                    $($($converted: $crate::released::Released::to_internal(&self.$converted),)*)?
                    $($($adapted: $to_internal(&self.$adapted),)*)?
                    $($($added)*)?
                }
            }

            #[inline]
            fn from_internal(internal: &$internal) -> Result<$name, $crate::released::NewVariant> {
                Ok($name {
                    $($field: Clone::clone(&internal.$field),)*
                    $($($converted: $crate::released::Released::from_internal(&internal.$converted)?,)*)?
                    $($($adapted: $from_internal(&internal.$adapted),)*)?
                })
            }
        }

        $crate::released_serde!($name $(, $read)?);
    };
}

/// Declares a released family of strategies, which dereferences to the trait of their settings.
///
/// `as converted` marks a variant whose settings are a released type too. `custom` adds the variant for plug-ins, and
/// names the built-in strategies that were released as plug-ins.
#[macro_export]
macro_rules! released_family {
    (
        $(#[$attribute:meta])*
        $name:ident: $trait:path => $internal:ty { $($variant:ident($settings:ty) $(as $conversion:ident)?,)+ }
        $(custom $custom:ident { $($built_in:ident),* })?
    ) => {
        $(#[$attribute])*
        ///
        /// Each variant is the strategy of that name in the scenario reference.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(missing_docs, reason = "the scenario reference describes the variants")]
        pub enum $name {
            $($variant($settings),)+
            $($custom($crate::plugin::Custom<dyn $trait>),)?
        }

        impl $name {
            /// The strategies that this enum has a variant for, in declaration order.
            pub const LIST: &'static [sim_core::strategy::Listing] =
                &[$($crate::released::listing(<$internal>::LIST, stringify!($variant)),)+];

            /// The name of this strategy in scenario files.
            #[inline]
            pub fn name(&self) -> &'static str {
                $crate::released::Released::to_internal(self).name()
            }

            /// Candidate changes that replace this strategy with another of its family, with default settings.
            #[inline]
            pub fn others(&self) -> Vec<sim_core::strategy::CandidateChange> {
                $crate::released::Released::to_internal(self).others()
            }
        }

        impl std::ops::Deref for $name {
            type Target = dyn $trait;

            #[inline]
            fn deref(&self) -> &(dyn $trait + 'static) {
                match self {
                    $(Self::$variant(settings) => settings,)+
                    $(Self::$custom(custom) => custom.settings(),)?
                }
            }
        }

        impl $crate::released::Released for $name {
            type Internal = $internal;

            #[inline]
            fn to_internal(&self) -> $internal {
                type Internal = $internal;
                match self {
                    $(Self::$variant(settings) => {
                        Internal::$variant($crate::released_family!(@to_internal settings $($conversion)?))
                    })+
                    $(Self::$custom(custom) => {
                        $(if let Some(settings) = custom.downcast() {
                            return Internal::$built_in(Clone::clone(settings));
                        })*
                        Internal::$custom(custom.clone())
                    })?
                }
            }

            #[inline]
            fn from_internal(internal: &$internal) -> Result<$name, $crate::released::NewVariant> {
                type Internal = $internal;
                Ok(match internal {
                    $(Internal::$variant(settings) => {
                        Self::$variant($crate::released_family!(@from_internal settings $($conversion)?))
                    })+
                    $(
                        Internal::$custom(custom) => Self::$custom(custom.clone()),
                        $(Internal::$built_in(settings) => {
                            let name = stringify!($built_in);
                            Self::$custom($crate::plugin::Custom::new(name, Clone::clone(settings), |same| same))
                        })*
                    )?
                    #[allow(unreachable_patterns, reason = "the internal enum can gain variants")]
                    new => return Err($crate::released::NewVariant::new(stringify!($name), new)),
                })
            }
        }

        $crate::released_family!(@family $name: $trait { $($variant)+ } $($custom)?);
        $crate::released_serde!($name);
    };
    (@to_internal $settings:ident) => { Clone::clone($settings) };
    (@to_internal $settings:ident converted) => { $crate::released::Released::to_internal($settings) };
    (@from_internal $settings:ident) => { Clone::clone($settings) };
    (@from_internal $settings:ident converted) => { $crate::released::Released::from_internal($settings)? };
    (@family $name:ident: $trait:path { $($variant:ident)+ }) => {};
    (@family $name:ident: $trait:path { $($variant:ident)+ } $custom:ident) => {
        impl $crate::plugin::Family for $name {
            const NAME: &'static str = stringify!($name);
            const BUILT_IN: &'static [&'static str] = &[$(stringify!($variant)),+];
            type Settings = dyn $trait;

            fn custom(custom: $crate::plugin::Custom<dyn $trait>) -> $name {
                $name::$custom(custom)
            }
        }
    };
}

/// Implements `Serialize`, `Deserialize` and `JsonSchema` for a released type, through its internal type. The optional
/// function replaces [`without_loss`](crate::released::without_loss).
#[macro_export]
macro_rules! released_serde {
    ($name:ident) => {
        $crate::released_serde!($name, $crate::released::without_loss);
    };
    ($name:ident, $from_internal:path) => {
        const _: () = {
            type Internal = <$name as $crate::released::Released>::Internal;

            impl serde::Serialize for $name {
                fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    serde::Serialize::serialize(&$crate::released::Released::to_internal(self), serializer)
                }
            }

            impl<'de> serde::Deserialize<'de> for $name {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<$name, D::Error> {
                    let internal = <Internal as serde::Deserialize>::deserialize(deserializer)?;
                    $from_internal(&internal).map_err(serde::de::Error::custom)
                }
            }

            impl schemars::JsonSchema for $name {
                #[inline]
                fn schema_name() -> std::borrow::Cow<'static, str> {
                    Internal::schema_name()
                }

                #[inline]
                fn schema_id() -> std::borrow::Cow<'static, str> {
                    Internal::schema_id()
                }

                #[inline]
                fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                    Internal::json_schema(generator)
                }
            }
        };
    };
}

/// Implements `Default` for released types, through their internal types.
#[macro_export]
macro_rules! released_default {
    ($($name:ident),+) => {
        $(impl Default for $name {
            #[inline]
            fn default() -> $name {
                $crate::released::to_released(&Default::default())
            }
        })+
    };
}

/// Declares methods of a released type that call the method of the same name on its internal type. Their arguments and
/// results must be the same for both.
#[macro_export]
macro_rules! delegate_to_internal {
    ($($(#[$attribute:meta])* $visibility:vis fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $result:ty;)+) => {
        $(
            $(#[$attribute])*
            #[inline]
            $visibility fn $name(&self $(, $argument: $type)*) -> $result {
                $crate::released::Released::to_internal(self).$name($($argument),*)
            }
        )+
    };
}
