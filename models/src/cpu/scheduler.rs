//! The CPU scheduler of one node: a state machine that divides its cores among control groups.
//!
//! A group gets what its threads can use while the node has cores to spare. Otherwise the groups share the cores in
//! proportion to their weights, and what one leaves unused goes to the others.

use sim_core::{SimDuration, Time};

use super::cgroup::{Cgroup, Counters};

/// The index of a group on its node.
pub(super) type Slot = u32;

#[derive(Clone, Debug)]
pub(super) struct Scheduler<J> {
    /// The node's cores as a CPU rate.
    capacity: u64,
    groups: Vec<Cgroup<J>>,
    free: Vec<Slot>,
    /// The groups that had jobs at the latest [`Scheduler::plan`], or got one since.
    runnable: Vec<Slot>,
    updated: Time,
}

impl<J: Copy + Ord> Scheduler<J> {
    pub(super) fn new(capacity: u64) -> Scheduler<J> {
        Scheduler { capacity, groups: Vec::new(), free: Vec::new(), runnable: Vec::new(), updated: Time::ZERO }
    }

    pub(super) fn add(&mut self, group: Cgroup<J>) -> Slot {
        let Some(slot) = self.free.pop() else {
            self.groups.push(group);
            return self.groups.len() as Slot - 1;
        };
        self.groups[slot as usize] = group;
        slot
    }

    /// Removes a group that has no jobs. Returns whether it was the last.
    pub(super) fn remove(&mut self, slot: Slot) -> bool {
        assert!(!self.runnable.contains(&slot), "a control group is removed only after its processes have ended");
        self.free.push(slot);
        self.free.len() == self.groups.len()
    }

    pub(super) fn group(&self, slot: Slot) -> &Cgroup<J> {
        &self.groups[slot as usize]
    }

    /// The counters of a group at `now`.
    pub(super) fn counters(&self, now: Time, slot: Slot) -> Counters {
        self.group(slot).counters_after(now.since(self.updated).as_nanos())
    }

    /// A group, to be changed at `now`. Call [`Scheduler::plan`] afterwards.
    pub(super) fn change(&mut self, now: Time, slot: Slot) -> &mut Cgroup<J> {
        self.advance(now);
        &mut self.groups[slot as usize]
    }

    /// Makes a thread with this much work runnable. Call [`Scheduler::plan`] afterwards.
    pub(super) fn start(&mut self, now: Time, slot: Slot, job: J, work: SimDuration) {
        self.change(now, slot).push(job, work);
        if !self.runnable.contains(&slot) {
            self.runnable.push(slot);
        }
    }

    /// Removes the jobs whose work is done by `now`. Call [`Scheduler::plan`] afterwards.
    pub(super) fn finish(&mut self, now: Time, mut done: impl FnMut(Slot, J)) {
        self.advance(now);
        for &slot in &self.runnable {
            while let Some(job) = self.groups[slot as usize].pop_finished() {
                done(slot, job);
            }
        }
    }

    /// Divides the cores anew, and shows each group whose rate may have changed to `rated`.
    ///
    /// Returns when [`Scheduler::finish`] must be called next, and the group that needs it.
    pub(super) fn plan(&mut self, mut rated: impl FnMut(Slot, &Cgroup<J>)) -> Option<(SimDuration, Slot)> {
        let (now, groups) = (self.updated, &mut self.groups);
        let mut demand = 0;
        self.runnable.retain(|&slot| {
            let group = &mut groups[slot as usize];
            if group.is_idle() {
                group.rate = 0;
                rated(slot, group);
                return false;
            }
            group.enforce_quota(now);
            group.rate = group.demand();
            demand += group.rate;
            true
        });
        if demand > self.capacity {
            self.share_by_weight();
        }
        let mut next: Option<(u64, Slot)> = None;
        for &slot in &self.runnable {
            let group = &self.groups[slot as usize];
            rated(slot, group);
            if let Some(after) = group.next_change(now).filter(|after| next.is_none_or(|(first, _)| *after < first)) {
                next = Some((after, slot));
            }
        }
        next.map(|(after, slot)| (SimDuration::from_nanos(after), slot))
    }

    /// Lowers the rates, which hold the demands, to their weighted max-min fair shares.
    fn share_by_weight(&mut self) {
        let groups = || self.runnable.iter().map(|slot| &self.groups[*slot as usize]);
        // The fair share is `spare / weights` per unit of weight. It rises as groups that need less drop out.
        let (mut spare, mut weights) = (self.capacity, groups().map(|group| group.weight).sum::<u64>());
        let needs_more = |group: &Cgroup<J>, spare: u64, weights: u64| {
            u128::from(group.rate) * u128::from(weights) > u128::from(spare) * u128::from(group.weight)
        };
        loop {
            let (mut next_spare, mut next_weights) = (self.capacity, 0);
            for group in groups() {
                match needs_more(group, spare, weights) {
                    true => next_weights += group.weight,
                    false => next_spare -= group.rate,
                }
            }
            if next_weights == weights {
                break;
            }
            (spare, weights) = (next_spare, next_weights);
        }
        for &slot in &self.runnable {
            let group = &mut self.groups[slot as usize];
            if needs_more(group, spare, weights) {
                group.rate = ((u128::from(spare) * u128::from(group.weight) / u128::from(weights)) as u64).max(1);
            }
        }
    }

    fn advance(&mut self, now: Time) {
        let nanos = now.since(std::mem::replace(&mut self.updated, now)).as_nanos();
        if nanos > 0 {
            self.runnable.iter().for_each(|slot| self.groups[*slot as usize].run(nanos));
        }
    }
}
