//! The copies of a shard: on which server each is, and how that is.

use super::CopyId;
use crate::component::Env;
use crate::ids::ReplicaId;
use crate::place::Place;

/// A copy, and the server that has its disk.
#[derive(Clone, Copy, Debug)]
pub struct Member {
    pub replica: ReplicaId,
    /// Which pod that is: others may come after it to the same place.
    pub identity: u64,
    pub place: Place,
    /// Whether its program runs.
    pub is_up: bool,
    /// Whether it came while all disks were taken, as in a release that starts the next before the last has ended: it copies to one of its
    /// own until another is free.
    pub is_early: bool,
}

/// The copies of a shard, by number; those that are gone for good are `None`.
#[derive(Clone, Debug, Default)]
pub struct Members(Vec<Option<Member>>);

impl Members {
    /// Adds one, under the first number that is free.
    pub fn add(&mut self, member: Member) -> CopyId {
        let free = self.0.iter().position(Option::is_none);
        match free {
            Some(index) => self.0[index] = Some(member),
            None => self.0.push(Some(member)),
        }
        CopyId::of(free.unwrap_or(self.0.len() - 1))
    }

    /// Takes one out.
    pub fn remove(&mut self, id: CopyId) {
        self.0[id.index()] = None;
    }

    /// A copy's server.
    pub fn get(&self, id: CopyId) -> Option<&Member> {
        self.0.get(id.index())?.as_ref()
    }

    pub fn get_mut(&mut self, id: CopyId) -> Option<&mut Member> {
        self.0.get_mut(id.index())?.as_mut()
    }

    /// Those that are there.
    pub fn iter(&self) -> impl Iterator<Item = (CopyId, &Member)> {
        self.0.iter().enumerate().filter_map(|(index, member)| Some((CopyId::of(index), member.as_ref()?)))
    }

    /// The copy that this server has.
    pub fn on(&self, replica: ReplicaId) -> Option<CopyId> {
        self.iter().find(|(_, member)| member.replica == replica).map(|(id, _)| id)
    }

    /// How many numbers were given out.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether two of them run and reach each other.
    pub fn are_in_touch(&self, env: &Env<'_, '_>, one: CopyId, other: CopyId) -> bool {
        let (Some(one), Some(other)) = (self.get(one), self.get(other)) else { return false };
        let is_well = |member: &Member| member.is_up && !env.is_paused(member.replica);
        is_well(one)
            && is_well(other)
            && (one.replica == other.replica || env.are_in_touch(Some(one.replica), other.replica))
    }
}
