//! Packs a [`DegradationCause`] into one 64-bit word, which is cheap to copy and compare.

use std::num::NonZeroU64;

use gameday_algorithms::ids::{ComponentId, ReplicaSetId, ServiceId, SiteId};

use super::{DegradationCause, Kind, Part};

/// The width of each packed field (service or component, call site and version): a 16-bit id plus one flag bit.
const FIELD_BITS: u32 = 17;
const FIELD: u64 = (1 << FIELD_BITS) - 1;
const FLAG: u64 = 1 << 16;
const SITE: u32 = FIELD_BITS;
const PART: u32 = 2 * FIELD_BITS;
const KIND: u32 = 3 * FIELD_BITS;
/// A bit that is set in every packed cause. It makes the value non-zero, so `Option<Cause>` takes no extra space.
const PRESENT: NonZeroU64 = NonZeroU64::new(1 << 63).unwrap();

/// A packed cause, which sorts in the same order as the [`DegradationCause`] that it encodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::requests) struct Cause(NonZeroU64);

impl Cause {
    #[inline(always)]
    pub(super) fn kind(self) -> Kind {
        Kind::ALL[usize::from((self.0.get() >> KIND) as u8)]
    }

    /// Whether this cause equals `other` when the call site is ignored.
    #[inline(always)]
    pub(super) fn is_like(self, other: Cause) -> bool {
        (self.0.get() ^ other.0.get()) & !(FIELD << SITE) == 0
    }
}

impl From<DegradationCause> for Cause {
    #[inline(always)]
    fn from(DegradationCause { kind, at, site, version }: DegradationCause) -> Cause {
        let field = |id: Option<u16>| id.map_or(0, |id| FLAG | u64::from(id));
        let part = match at {
            Part::Service(id) => u64::from(id.0),
            Part::Component(id) => field(Some(id.0)),
        };
        let site = field(site.map(|id| id.0));
        let version = field(version.map(|id| id.0));
        Cause(PRESENT | (kind as u64) << KIND | part << PART | site << SITE | version)
    }
}

impl From<Cause> for DegradationCause {
    #[inline]
    fn from(cause: Cause) -> DegradationCause {
        let word = cause.0.get();
        let flagged = |shift: u32| (word >> shift & FLAG != 0).then_some((word >> shift) as u16);
        let service = Part::Service(ServiceId((word >> PART) as u16));
        DegradationCause {
            kind: cause.kind(),
            at: flagged(PART).map_or(service, |id| Part::Component(ComponentId(id))),
            site: flagged(SITE).map(SiteId),
            version: flagged(0).map(ReplicaSetId),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_cause_round_trips_and_preserves_sort_order() {
        let ids = [None, Some(0), Some(7), Some(u16::MAX)];
        let services = [0, u16::MAX].map(|id| Part::Service(ServiceId(id)));
        let components = [0, u16::MAX].map(|id| Part::Component(ComponentId(id)));
        let mut causes = Vec::new();
        for (kind, at) in
            Kind::ALL.into_iter().flat_map(|kind| services.iter().chain(&components).map(move |at| (kind, *at)))
        {
            for (site, version) in ids.into_iter().flat_map(|site| ids.map(|version| (site, version))) {
                causes.push(DegradationCause { kind, at, site: site.map(SiteId), version: version.map(ReplicaSetId) });
            }
        }
        for pair in causes.windows(2) {
            let cause = Cause::from(pair[0]);
            let next = Cause::from(pair[1]);
            assert!(pair[0] < pair[1] && cause < next, "{pair:?}");
            assert_eq!(DegradationCause::from(cause), pair[0]);
            assert!(cause.is_like(DegradationCause { site: pair[1].site, ..pair[0] }.into()));
            assert!(!cause.is_like(next));
        }
    }
}
