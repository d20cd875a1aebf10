//! Parses the text of a value when a program first asks for it.

use std::any::{Any, TypeId};
use std::panic::RefUnwindSafe;
use std::sync::{Arc, OnceLock};

use indexmap::IndexMap;
use models::chaos::{ReplaceNodes, TaintNodes};
use models::schedule::Labels;
use sim_core::SimDuration;

use crate::schema::{
    Allowance, MetricSource, Overhead, Pod, PodOwner, Probes, Quota, RunningPod, ServiceRole, Unknown,
};
use crate::text::{Source, deserialize};

type Parsed = Arc<dyn Any + Send + Sync>;

/// A value in the type of its setting.
#[derive(Clone, Default)]
pub(super) struct TypedValue(OnceLock<Parsed>);

// The types that `parse` returns have no interior mutability.
impl RefUnwindSafe for TypedValue {}
impl std::panic::UnwindSafe for TypedValue {}

impl TypedValue {
    /// Returns the value that is written as `text`. `None` if it is no `T`.
    pub(super) fn get<T: Any>(&self, text: &str) -> Option<&T> {
        if self.0.get().is_none() {
            _ = self.0.set(parse::<T>(text)?);
        }
        self.0.get()?.downcast_ref()
    }
}

/// Parses `text` as a `T`, if that is the type of a setting of the last release that used extensions itself. The
/// released signature does not require `T: Deserialize`, so those types are listed.
fn parse<T: Any>(text: &str) -> Option<Parsed> {
    macro_rules! try_types {
        ($($type:ty),+) => {
            $(if TypeId::of::<T>() == TypeId::of::<$type>() {
                return Some(Arc::new(deserialize::<$type>(&Source::new("", text)).ok()?));
            })+
        };
    }

    try_types!(bool, u32, String, SimDuration, Labels, Vec<String>, Vec<u16>, Vec<Allowance>, Vec<RunningPod>);
    try_types!(IndexMap<String, Unknown>, IndexMap<String, Quota>, Option<ServiceRole>, PodOwner, Probes, Overhead);
    try_types!(Pod, ReplaceNodes, TaintNodes, MetricSource, Vec<MetricSource>, Vec<gameday_spec::schema::GapEntry>);
    None
}
