//! One core, shared equally among its jobs, with the rounding of `models/src/cpu/cgroup.rs`.

const FRACTION_BITS: u32 = 32;

#[derive(Default)]
pub(crate) struct Core {
    /// Each job's remaining work, in units of 2^-32 ns, and its call. The job that ends first is last.
    jobs: Vec<(u64, u32)>,
    updated: u64,
}

impl Core {
    pub(crate) fn is_idle(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(crate) fn start(&mut self, now: u64, work: u64, call: u32) {
        self.advance(now, self.jobs.len());

        let work = work.checked_mul(1 << FRACTION_BITS).expect("a job needs less than 4 s");
        let index = self.jobs.iter().take_while(|job| job.0 > work).count();
        self.jobs.insert(index, (work, call));
    }

    /// Removes the job that is due, and returns its call.
    pub(crate) fn finish(&mut self, now: u64) -> u32 {
        let (_, call) = self.jobs.pop().expect("a job is due");
        self.advance(now, self.jobs.len() + 1);
        call
    }

    /// The time at which the next job ends.
    pub(crate) fn due(&self) -> u64 {
        let (work, _) = *self.jobs.last().expect("the core has a job");
        let shared_work = u128::from(work) * self.jobs.len() as u128;
        self.updated + shared_work.div_ceil(1 << FRACTION_BITS) as u64 + u64::from(self.jobs.len() > 1 && work > 0)
    }

    fn advance(&mut self, now: u64, shares: usize) {
        if !self.is_idle() {
            let progress = (u128::from(now - self.updated) << FRACTION_BITS) / shares as u128;
            for (work, _) in &mut self.jobs {
                *work = work.saturating_sub(progress as u64);
            }
        }
        self.updated = now;
    }
}
