//! Declares a strategy family: an enum of interchangeable algorithms, such as `Balancer`, that other crates can extend.

use std::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, Visitor};

use super::Custom;

/// An enum of interchangeable strategies, such as `Balancer`, that also accepts plug-ins from other crates.
pub trait Family: Sized + 'static {
    /// The name of the enum.
    const NAME: &'static str;
    /// The names of the enum's built-in strategies.
    const BUILT_IN: &'static [&'static str];
    /// The trait that the settings of every strategy in the enum implement.
    type Settings: ?Sized + 'static;

    /// Wraps a plug-in's settings in the enum's `Custom` variant.
    fn custom(custom: Custom<Self::Settings>) -> Self;
}

/// Deserialises the name of an enum variant, accepting only the listed names.
pub struct Name(pub &'static [&'static str]);

impl<'de> DeserializeSeed<'de> for Name {
    type Value = &'static str;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<&'static str, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl Visitor<'_> for Name {
    type Value = &'static str;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("variant identifier")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<&'static str, E> {
        self.0.iter().copied().find(|known| *known == name).ok_or_else(|| E::unknown_variant(name, self.0))
    }
}

/// Declares a strategy enum like [`sim_core::strategies`], with an additional `Custom` variant for plug-ins. Scenario
/// files write the plug-in's registered name instead of `Custom`.
#[macro_export]
macro_rules! open_strategies {
    (
        $(#[doc = $family:literal])+
        $(#[serde(rename = $schema_name:literal)])?
        pub enum $name:ident: $trait:path {
            $(#[doc = $about:literal] $variant:ident($settings:ty) $(=> $instead:literal)?,)+
        }
    ) => {
        $(#[doc = $family])+
        #[derive(Clone, Debug, PartialEq, schema_derive::JsonSchema)]
        #[serde(deny_unknown_fields)]
        $(#[serde(rename = $schema_name)])?
        pub enum $name {
            $(#[doc = $about] $variant($settings),)+
            /// A strategy that another crate has registered.
            #[serde(skip)]
            Custom($crate::plugin::Custom<dyn $trait>),
        }

        sim_core::strategies!(@items $name: $trait { $($about $variant $($instead)?,)+ } Custom);

        impl $crate::plugin::Family for $name {
            const NAME: &'static str = [$($schema_name,)? stringify!($name)][0];
            const BUILT_IN: &'static [&'static str] = &[$(stringify!($variant)),+];
            type Settings = dyn $trait;

            fn custom(custom: $crate::plugin::Custom<dyn $trait>) -> $name {
                $name::Custom(custom)
            }
        }

        const _: () = {
            use serde::de::{EnumAccess, VariantAccess, Visitor};

            use $crate::plugin::{self, Family, Name};

            fn names() -> &'static [&'static str] {
                plugin::names($name::NAME, $name::BUILT_IN)
            }

            impl serde::Serialize for $name {
                fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    let (family, name) = ($name::NAME, self.name());
                    let position = |names: &[&str]| names.iter().position(|known| *known == name);
                    let index = position($name::BUILT_IN).or_else(|| position(names())).unwrap_or_default() as u32;
                    match self {
                        $($name::$variant(own) => serializer.serialize_newtype_variant(family, index, name, own),)+
                        $name::Custom(own) => serializer.serialize_newtype_variant(family, index, name, own),
                    }
                }
            }

            struct Variants(&'static [&'static str]);

            impl<'de> Visitor<'de> for Variants {
                type Value = $name;

                fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                    f.write_str(concat!("enum ", stringify!($name)))
                }

                fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<$name, A::Error> {
                    let (name, content) = data.variant_seed(Name(self.0))?;
                    if let Some(reader) = plugin::reader::<$name>(name) {
                        return content.newtype_variant_seed(reader).map($name::Custom);
                    }
                    match name {
                        $(stringify!($variant) => content.newtype_variant().map($name::$variant),)+
                        _ => unreachable!("{name} is either built in or registered"),
                    }
                }
            }

            impl<'de> serde::Deserialize<'de> for $name {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<$name, D::Error> {
                    let names = names();
                    deserializer.deserialize_enum($name::NAME, names, Variants(names))
                }
            }
        };
    };
}

pub use open_strategies;
