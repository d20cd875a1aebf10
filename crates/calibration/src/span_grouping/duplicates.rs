//! Merges duplicate client spans, which arise when two instrumentation libraries trace the same call.

use telemetry::traces::{DatabaseAction, Operation, Protocol};

use super::span_tree::names_peer;
use super::{Call, resolution};

/// Applies to spans that name no instrumentation scope. Such a span counts as a duplicate of an enclosing span if it
/// lasts more than this fraction of that span's duration.
const DUPLICATE_COVERAGE: f64 = 0.9;

/// Removes duplicate client spans, and returns how many were removed. Duplicates are sibling spans from two
/// instrumentation libraries that trace the same call, such as those for SQLAlchemy and psycopg2.
pub(super) fn merge_duplicates(calls: &mut Vec<Call>, operations: &[Operation]) -> usize {
    let before = calls.len();
    calls.dedup_by(|inner, outer| {
        let [first, second] = [&*inner, &*outer].map(|call| &operations[call.operation as usize]);
        let is_checkout = |operation: &Operation| {
            matches!(operation.protocol, Protocol::Database { action: DatabaseAction::Checkout, .. })
        };
        let is_same_kind = std::mem::discriminant(&first.protocol) == std::mem::discriminant(&second.protocol)
            && is_checkout(first) == is_checkout(second);
        let is_same_peer = !names_peer(first) || !names_peer(second) || first.peer_host == second.peer_host;
        let is_inside = inner.end <= outer.end + resolution(inner.start);
        // Spans of the same instrumentation scope are normally parallel calls. They count as duplicates only if the
        // scope is unnamed, their names differ, and their durations are nearly the same.
        let is_second_view = match first.scope == second.scope {
            true => {
                first.name != second.name
                    && first.scope.is_empty()
                    && inner.seconds() > DUPLICATE_COVERAGE * outer.seconds()
            }
            false => true,
        };
        let has_two_callees = inner.callee.is_some() && outer.callee.is_some();
        let is_duplicate = is_same_kind && is_same_peer && is_inside && is_second_view && !has_two_callees;
        if is_duplicate && inner.has_span && outer.has_span {
            outer.callee = outer.callee.or(inner.callee);
            outer.peer = if names_peer(second) { outer.peer } else { inner.peer };
            return true;
        }
        false
    });
    before - calls.len()
}
