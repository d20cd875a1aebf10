//! Per-backend statistics, kept separately for each caller region.
//!
//! Real client-side balancers know only the latency that they observe themselves. With one shared set of statistics,
//! clients in Tokyo would act on latencies measured from New York.

use super::{BackendId, BuildContext};
use crate::place::RegionId;

/// A `T` for each backend and each region that calls come from.
#[derive(Clone)]
pub(crate) struct RegionalStats<T> {
    regions: usize,
    /// The values, indexed by `backend * regions + region`.
    all: Vec<T>,
}

impl<T: Copy + Default> RegionalStats<T> {
    pub(crate) fn new(context: &BuildContext) -> RegionalStats<T> {
        RegionalStats { regions: context.regions.len().max(1), all: Vec::new() }
    }

    /// Resizes the table for this number of backends.
    pub(crate) fn resize(&mut self, backends: usize) {
        self.all.resize(backends * self.regions, T::default());
    }

    /// Resets a backend's statistics for all caller regions.
    pub(crate) fn forget(&mut self, id: BackendId) {
        let first = id.index() * self.regions;
        self.all.iter_mut().skip(first).take(self.regions).for_each(|stats| *stats = T::default());
    }

    #[inline]
    pub(crate) fn get(&self, id: BackendId, from: RegionId) -> T {
        self.all[id.index() * self.regions + usize::from(from.0)]
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, id: BackendId, from: RegionId) -> &mut T {
        &mut self.all[id.index() * self.regions + usize::from(from.0)]
    }
}
