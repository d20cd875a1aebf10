//! Detects the incidents of a replication, for every kind of [harm](sim_core::harm).

pub(super) mod requests;

use language::layout::Layout;
use sim_core::results::DegradedPeriod;

use super::{Replication, alerts};

/// The incidents of a replication, worst first, before they are [explained](super::explain).
pub(crate) fn troubles(layout: &Layout<'_>, replication: &Replication) -> Vec<DegradedPeriod> {
    let mut incidents = requests::incidents(layout, replication);
    alerts::notice_all(replication, &mut incidents);
    incidents
}
