//! Starts and stops the timers of a call on the fast path, which follows the hints of its policies.

use gameday_algorithms::ids::CallId;
use gameday_algorithms::policy::{CallState, FastPathHint};
use sim_core::sim::Cx;

use super::{Layer, stop_timer};
use crate::requests::plan::{CallSite, SitePolicy};
use crate::world::{Event, World};

impl CallSite {
    /// Admits a new call without invoking its policies, which must all have a [`FastPathHint`]. Starts their timers,
    /// and returns the number of policies.
    #[inline(always)]
    pub(in crate::requests) fn pass_by_hints(
        &self,
        cx: &mut Cx<'_, World>,
        id: CallId,
        layers: &mut [Layer],
        depth: usize,
    ) -> u8 {
        // The innermost policy is usually the only one with a timer, which is cheaper to start outside a loop.
        let Some((innermost, outer)) = self.policies.split_last() else { return 0 };
        let first = id.index() * depth;
        if !outer.is_empty() {
            pass_outer(cx, id, outer, &mut layers[first..]);
        }
        layers[first + outer.len()] = innermost.pass_by_hint(cx, id, outer.len() as u8);
        self.policies.len() as u8
    }
}

#[inline(always)]
fn pass_outer(cx: &mut Cx<'_, World>, id: CallId, policies: &[SitePolicy], layers: &mut [Layer]) {
    for (index, policy) in policies.iter().enumerate() {
        layers[index] = match policy.hint {
            FastPathHint::Wakes(_) => policy.pass_with_outer_timer(cx, id, index as u8),
            _ => Layer::default(),
        };
    }
}

impl SitePolicy {
    #[inline(always)]
    fn pass_by_hint(&self, cx: &mut Cx<'_, World>, id: CallId, layer: u8) -> Layer {
        let FastPathHint::Wakes(after) = self.hint else { return Layer::default() };
        Layer { memo: CallState::default(), timer: Some(cx.after(after, Event::Wake { call: id, layer })) }
    }

    #[cold]
    #[inline(never)]
    fn pass_with_outer_timer(&self, cx: &mut Cx<'_, World>, id: CallId, layer: u8) -> Layer {
        self.pass_by_hint(cx, id, layer)
    }
}

/// Cancels the timers of a call that has succeeded, and whose policies all have a [`FastPathHint`].
#[inline(always)]
pub(in crate::requests) fn stop_timers(cx: &mut Cx<'_, World>, layers: &mut [Layer]) {
    let Some((innermost, outer)) = layers.split_last_mut() else { return };
    if outer.iter().any(|layer| layer.timer.is_some()) {
        stop_outer_timers(cx, outer);
    }
    stop_timer(cx, innermost);
}

#[cold]
#[inline(never)]
fn stop_outer_timers(cx: &mut Cx<'_, World>, layers: &mut [Layer]) {
    for layer in layers {
        stop_timer(cx, layer);
    }
}
