//! The CPU scheduler of one node: a state machine that divides its cores among control groups.
//!
//! A group gets what its threads can use while the node has cores to spare. Otherwise the groups share the cores in
//! proportion to their weights, and what one leaves unused goes to the others. While the node has cores to spare, a
//! change in one group therefore needs no update of the others.

use sim_core::{SimDuration, Time, prefetch};

use super::cgroup::{CORE, Cgroup};

/// The index of a cgroup on its node.
pub(super) type Slot = u32;

#[derive(Clone, Debug)]
pub(super) struct Scheduler<J> {
    /// The node's CPU capacity, in millionths of a core.
    capacity: u64,
    groups: Vec<Cgroup<J>>,
    free: Vec<Slot>,
    /// The groups that had jobs at their latest [`Scheduler::plan`].
    runnable: Vec<Slot>,
    /// The total CPU rate that the node's cgroups demand.
    demand: u64,
    next: Option<(Time, Slot)>,
}

impl<J: Copy> Scheduler<J> {
    pub(super) fn new(capacity: u64) -> Scheduler<J> {
        Scheduler { capacity, groups: Vec::new(), free: Vec::new(), runnable: Vec::new(), demand: 0, next: None }
    }

    pub(super) fn add(&mut self, group: Cgroup<J>) -> Slot {
        let Some(slot) = self.free.pop() else {
            // Allocate space for exactly one cgroup at first, because most nodes have only one. `Vec`'s default of four
            // would spread a large cluster over more memory pages.
            self.groups.reserve_exact(usize::from(self.groups.is_empty()));
            self.groups.push(group);
            return self.groups.len() as Slot - 1;
        };
        self.groups[slot as usize] = group;
        slot
    }

    /// Removes a cgroup that has no jobs. Returns whether the node now has no cgroups.
    pub(super) fn remove(&mut self, slot: Slot) -> bool {
        assert!(!self.runnable.contains(&slot), "a control group is removed only after its processes have ended");
        self.free.push(slot);
        self.free.len() == self.groups.len()
    }

    pub(super) fn group(&self, slot: Slot) -> &Cgroup<J> {
        &self.groups[slot as usize]
    }

    #[inline(always)]
    pub(super) fn prefetch(&self, slot: Slot) {
        prefetch(self.group(slot));
        self.runnable.first().into_iter().for_each(prefetch);
    }

    /// Advances a cgroup to `now` and returns it for modification. Call [`Scheduler::plan`] for it afterwards.
    #[inline(always)]
    pub(super) fn change(&mut self, now: Time, slot: Slot) -> &mut Cgroup<J> {
        let group = &mut self.groups[slot as usize];
        group.advance(now);
        group
    }

    /// Reallocates the cores after one group has changed. Calls `rated` with that group, and with every other group
    /// whose rate has changed.
    #[inline(always)]
    pub(super) fn plan(&mut self, now: Time, slot: Slot, mut rated: impl FnMut(Slot, &mut Cgroup<J>)) {
        let group = &mut self.groups[slot as usize];
        match (group.is_runnable, group.is_idle()) {
            (false, false) => self.runnable.push(slot),
            (true, true) => self.runnable.retain(|other| *other != slot),
            _ => {}
        }
        group.is_runnable = !group.is_idle();
        let was_saturated = self.demand > self.capacity;
        let earlier = group.demand;
        group.update_demand();
        self.demand = self.demand - earlier + group.demand;
        if was_saturated || self.demand > self.capacity {
            self.share_by_weight(now, slot, &mut rated);
            return self.find_next();
        }
        group.set_rate(group.demand);
        rated(slot, group);
        match self.next {
            Some((due, _)) if group.due < due => self.next = Some((group.due, slot)),
            Some((_, first)) if first != slot => {}
            _ => self.find_next(),
        }
    }

    /// Starts a job in an idle group, if it gets a whole core. That needs no [`Scheduler::plan`].
    #[inline(always)]
    pub(super) fn start_alone(&mut self, now: Time, slot: Slot, job: J, work: SimDuration) -> bool {
        let group = &mut self.groups[slot as usize];
        if self.demand + CORE > self.capacity || !group.start_alone(now, job, work) {
            return false;
        }

        self.demand += CORE;
        self.runnable.push(slot);
        if self.next.is_none_or(|(due, _)| group.due < due) {
            self.next = Some((group.due, slot));
        }
        true
    }

    /// Ends the only job of the group that is due, if that changes no other group. It needs no [`Scheduler::plan`].
    #[inline(always)]
    pub(super) fn finish_alone(&mut self, now: Time, slot: Slot) -> Option<J> {
        if self.demand > self.capacity {
            return None;
        }
        let job = self.groups[slot as usize].finish_alone(now)?;

        self.demand -= CORE;
        if self.runnable.len() == 1 {
            self.runnable.clear();
            self.next = None;
        } else {
            self.runnable.retain(|other| *other != slot);
            self.find_next();
        }
        Some(job)
    }

    /// Returns the time and cgroup of the node's next event. At that time, call `change` and then `plan` for the
    /// cgroup.
    #[inline]
    pub(super) fn next(&self) -> Option<(Time, Slot)> {
        self.next
    }

    #[inline]
    fn find_next(&mut self) {
        self.next = self.runnable.iter().map(|&slot| (self.group(slot).due, slot)).min_by_key(|(due, _)| *due);
    }

    /// Gives the groups their weighted max-min fair shares.
    #[inline(never)]
    fn share_by_weight(&mut self, now: Time, changed: Slot, rated: &mut impl FnMut(Slot, &mut Cgroup<J>)) {
        let groups = || self.runnable.iter().map(|slot| &self.groups[*slot as usize]);
        // The fair share is `spare / weights` per unit of weight. A cgroup that needs less than its share gets only its
        // demand, and is excluded from the next round. This raises the share of the others.
        let mut spare = self.capacity;
        let mut weights = groups().map(|group| group.weight).sum::<u64>();
        let needs_more = |group: &Cgroup<J>, spare: u64, weights: u64| {
            u128::from(group.demand) * u128::from(weights) > u128::from(spare) * u128::from(group.weight)
        };
        loop {
            let mut next_spare = self.capacity;
            let mut next_weights = 0;
            for group in groups() {
                match needs_more(group, spare, weights) {
                    true => next_weights += group.weight,
                    false => next_spare -= group.demand,
                }
            }
            if next_weights == weights {
                break;
            }
            (spare, weights) = (next_spare, next_weights);
        }
        for slot in self.runnable.iter().copied().filter(|slot| *slot != changed).chain([changed]) {
            let group = &mut self.groups[slot as usize];
            let rate = match needs_more(group, spare, weights) {
                true => ((u128::from(spare) * u128::from(group.weight) / u128::from(weights)) as u64).max(1),
                false => group.demand,
            };
            if slot == changed || rate != group.rate {
                group.advance(now);
                group.set_rate(rate);
                rated(slot, group);
            }
        }
    }
}
