//! The type-erased settings of a custom strategy.

use std::any::Any;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use super::CustomSettings;

/// The settings of a plug-in strategy from another crate. `T` is the settings trait for that kind of strategy, such as
/// `balance::Settings`.
pub struct Custom<T: ?Sized> {
    name: &'static str,
    value: Arc<dyn Value<T>>,
}

trait Value<T: ?Sized>: Send + Sync + RefUnwindSafe {
    fn settings(&self) -> &T;
    fn as_any(&self) -> &dyn Any;
    fn as_debug(&self) -> &dyn fmt::Debug;
    fn as_serialize(&self) -> &dyn erased_serde::Serialize;
    fn equals(&self, other: &dyn Any) -> bool;
}

/// A plug-in's concrete settings `S`, with the function that upcasts them to the trait object `T`.
struct Typed<S, T: ?Sized>(S, fn(&S) -> &T);

impl<S: CustomSettings, T: ?Sized> Value<T> for Typed<S, T> {
    fn settings(&self) -> &T {
        self.1(&self.0)
    }

    fn as_any(&self) -> &dyn Any {
        &self.0
    }

    fn as_debug(&self) -> &dyn fmt::Debug {
        &self.0
    }

    fn as_serialize(&self) -> &dyn erased_serde::Serialize {
        &self.0
    }

    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(&self.0)
    }
}

impl<T: ?Sized + 'static> Custom<T> {
    pub(crate) fn new<S: CustomSettings>(name: &'static str, settings: S, upcast: fn(&S) -> &T) -> Custom<T> {
        Custom { name, value: Arc::new(Typed(settings, upcast)) }
    }

    /// The name under which the strategy is registered.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the plug-in's settings as the trait object `T`.
    pub fn settings(&self) -> &T {
        self.value.settings()
    }
}

impl<T: ?Sized> Clone for Custom<T> {
    fn clone(&self) -> Custom<T> {
        Custom { name: self.name, value: Arc::clone(&self.value) }
    }
}

impl<T: ?Sized> PartialEq for Custom<T> {
    fn eq(&self, other: &Custom<T>) -> bool {
        self.name == other.name && self.value.equals(other.value.as_any())
    }
}

impl<T: ?Sized> fmt::Debug for Custom<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple(self.name).field(self.value.as_debug()).finish()
    }
}

impl<T: ?Sized> Serialize for Custom<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        erased_serde::serialize(self.value.as_serialize(), serializer)
    }
}
