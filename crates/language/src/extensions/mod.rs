//! The settings of a scenario that are newer than the types of [`schema`](crate::schema), which cannot gain a field.
//!
//! For example, a file can have `whole: true` in its first fault, but `Fault` has no such field. The value is in
//! [`Inputs::extensions`](crate::inputs::Inputs::extensions), and applies wherever a function takes those inputs:
//!
//! ```
//! use language::extensions::Setting;
//!
//! const WHOLE: Setting<bool> = Setting::new("Fault", "faults.*.whole", "");
//!
//! # let inputs = language::inputs::Inputs::default();
//! let whole: Option<&bool> = inputs.extensions.get(&WHOLE, "faults[0]");
//! ```
//!
//! Each value is stored under the path of its owner, such as `faults[1]`. A program that moves or copies part of a
//! scenario must do the same to the values, with [`Extensions::remove`] or [`Extensions::copy`]. A value whose owner no
//! longer exists is ignored.

mod conversion;
mod stated_defaults;
mod typed_values;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::marker::PhantomData;

use indexmap::IndexMap;

use self::typed_values::TypedValue;
use crate::schema::Unknown;

/// The name of a setting whose values have the type `T`.
#[derive(Debug)]
pub struct Setting<T> {
    path: &'static str,
    value: PhantomData<T>,
}

impl<T> Setting<T> {
    /// Names a setting by its `path`, such as `services.*.owner`. Only the last step of the path matters.
    pub const fn new(_owner: &'static str, path: &'static str, _description: &'static str) -> Setting<T> {
        Setting { path, value: PhantomData }
    }
}

/// The values that a scenario gives to the newer settings.
#[derive(Clone, Default)]
pub struct Extensions {
    values: BTreeMap<Place, Value>,
    /// The unknowns that follow from the values marked `// guess`.
    pub(crate) guessed: IndexMap<String, Unknown>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    /// The path of the struct that has the setting. That of the scenario itself is empty.
    owner: String,
    field: String,
}

impl Place {
    fn path(&self) -> String {
        if self.owner.is_empty() { self.field.clone() } else { format!("{}.{}", self.owner, self.field) }
    }
}

#[derive(Clone)]
struct Value {
    /// The value in RON.
    text: String,
    /// The name before the owner's bracket, which is that of its variant if it is an enum.
    owner_name: String,
    typed: TypedValue,
}

impl fmt::Debug for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = self.values.iter().map(|(place, value)| (place.path(), &value.text));
        f.debug_map().entries(values).entries(&self.guessed).finish()
    }
}

impl Extensions {
    /// The value of `setting` in the struct at the path `owner`, such as `services.shop` or `faults[0]`. The path of the
    /// scenario itself is empty.
    pub fn get<T: Any>(&self, setting: &Setting<T>, owner: &str) -> Option<&T> {
        self.value(owner, setting.path.rsplit('.').next()?)
    }

    pub(crate) fn value<T: Any>(&self, owner: &str, field: &str) -> Option<&T> {
        let value = self.values.get(&Place { owner: owner.to_owned(), field: field.to_owned() })?;
        value.typed.get(&value.text)
    }

    /// Whether the fault with this index has `whole: true`.
    #[inline]
    pub fn slows_whole_response(&self, fault: usize) -> bool {
        self.value(&format!("faults[{fault}]"), "whole") == Some(&true)
    }

    /// Removes the values in and below the struct, list or map at `path`.
    pub fn remove(&mut self, path: &str) {
        self.values.retain(|place, _| below(&place.owner, path).is_none());
    }

    /// Copies the values in and below the struct at the path `from` to the one at `to`.
    pub fn copy(&mut self, from: &str, to: &str) {
        for (Place { owner, field }, value) in self.values.clone() {
            if let Some(rest) = below(&owner, from) {
                self.values.insert(Place { owner: format!("{to}{rest}"), field }, value);
            }
        }
    }

    /// Returns the paths of the settings that differ between `self` and `other`, or that only one of them sets.
    pub fn differences(&self, other: &Extensions) -> BTreeSet<String> {
        let places = self.values.keys().chain(other.values.keys());
        places.filter(|place| self.text_at(place) != other.text_at(place)).map(Place::path).collect()
    }

    fn text_at(&self, place: &Place) -> Option<&String> {
        self.values.get(place).map(|value| &value.text)
    }

    /// Inserts these values into `text`, the output of [`Scenario::written`](crate::schema::Scenario::written) for the
    /// same scenario.
    pub fn add_to(&self, text: String) -> String {
        self.insert_into(&text)
    }
}

/// The rest of `path` after `ancestor`, or `None` if `path` is not in or below it.
fn below<'a>(path: &'a str, ancestor: &str) -> Option<&'a str> {
    path.strip_prefix(ancestor).filter(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}
