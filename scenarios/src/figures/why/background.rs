//! Root causes of harm that no failed or slow client request shows.

use models::requests::setback::Part;
use sim_core::results::DegradedPeriod;
use sim_core::why::Why;

use super::Inquiry;
use crate::figures::Replication;

/// The causal chain of `incident`, and the part at its root.
pub(super) fn why(
    _inquiry: Inquiry<'_>,
    _replication: &Replication,
    _incident: &DegradedPeriod,
) -> (Why, Option<Part>) {
    Default::default()
}
