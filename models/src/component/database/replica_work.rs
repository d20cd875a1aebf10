//! The work that a replica does besides its requests: applying its leader's writes, and answering pings.
//!
//! Each piece runs in a thread on the replica's CPU, where it competes with requests or waits for the event loop.
//! Applied writes then take their turn on the disk.

use sim_core::{SimDuration, Time};

use super::{CopyId, Data, Due, Shard};
use crate::component::Env;

/// A follower yields its CPU after applying writes for this long.
const BATCH_MAX: SimDuration = SimDuration::from_millis(10);
/// The CPU time of a reply to a ping.
const PING: SimDuration = SimDuration::from_micros(10);
/// How often work that cannot go on looks again.
const RETRY: SimDuration = SimDuration::from_millis(100);

#[derive(Clone, Copy)]
pub(super) struct Work {
    shard: u16,
    copy: CopyId,
    stage: Stage,
}

#[derive(Clone, Copy)]
enum Stage {
    /// `started` counts the requests that the replica had started when the ping arrived.
    Ping {
        started: u64,
    },
    Cpu {
        writes: u64,
        cpu: SimDuration,
    },
    Disk {
        writes: u64,
    },
}

impl Data {
    /// Starts the work that is due on a shard. Returns when the next is.
    pub(super) fn start_work(&mut self, env: &mut Env<'_, '_>, number: u16) -> Option<Time> {
        let index = usize::from(number);
        while let Some(copy) = self.shards[index].replication.take_ping() {
            if let Some(member) = self.shards[index].members.get(copy).filter(|member| member.is_up) {
                let stage = Stage::Ping { started: env.requests_started(member.replica) };
                self.run_on_cpu(env, Work { shard: number, copy, stage }, PING);
            }
        }

        let mut next: Option<Time> = None;
        for copy in (0..self.shards[index].members.len()).map(CopyId::from_index) {
            let Shard { members, replication, applying, .. } = &mut self.shards[index];
            let is_idle = members.get(copy).is_some_and(|member| member.runs(env)) && !applying.contains(&copy);
            let Some(batch) = replication.unapplied(env.now, copy).filter(|_| is_idle) else { continue };
            if batch.due > env.now {
                next = Some(next.map_or(batch.due, |time| time.min(batch.due)));
                continue;
            }

            let writes = batch.writes.min(BATCH_MAX.as_nanos() / batch.each.as_nanos().max(1)).max(1);
            let cpu = batch.each * writes;
            applying.insert(copy);
            self.run_on_cpu(env, Work { shard: number, copy, stage: Stage::Cpu { writes, cpu } }, cpu);
        }
        next
    }

    fn run_on_cpu(&mut self, env: &mut Env<'_, '_>, work: Work, cpu: SimDuration) {
        let replica = self.shards[usize::from(work.shard)].members.get(work.copy).expect("it is a member").replica;
        let id = self.number() as u32;
        self.work.insert(id, work);
        if let Some(duration) = env.run_on_cpu(replica, cpu, id) {
            self.later(env, duration, Due::Work(id));
        }
    }

    /// Goes on with the work `id`, whose current stage has had its time.
    pub(super) fn continue_work(&mut self, env: &mut Env<'_, '_>, id: u32) {
        let Some(&Work { shard, copy, stage }) = self.work.get(&id) else { return };
        let replica = self.shards[usize::from(shard)].members.get(copy).expect("it is a member").replica;
        let lacks_worker = matches!(stage, Stage::Ping { started } if env.has_had_no_worker(replica, started));
        if env.is_paused(replica) || lacks_worker {
            return self.later(env, RETRY, Due::Work(id));
        }

        if let Stage::Cpu { writes, cpu } = stage {
            let stored =
                self.reserve_iops(env, replica, env.now, writes).max(env.now + env.added_disk_time(replica, cpu));
            if stored > env.now {
                self.work.insert(id, Work { shard, copy, stage: Stage::Disk { writes } });
                return self.later(env, stored.since(env.now), Due::Work(id));
            }
        }

        self.work.remove(&id);
        let Shard { replication, applying, .. } = &mut self.shards[usize::from(shard)];
        match stage {
            Stage::Ping { .. } => replication.answer_ping(env.now, copy),
            Stage::Cpu { writes, .. } | Stage::Disk { writes } => {
                applying.remove(&copy);
                replication.applied(env.now, copy, writes);
            }
        }
        self.poll_shard(env, shard);
    }

    /// Drops the work of a member whose process has exited, or that leaves its shard.
    pub(super) fn cancel_work(&mut self, number: u16, copy: CopyId) {
        self.work.retain(|_, work| (work.shard, work.copy) != (number, copy));
        let shard = &mut self.shards[usize::from(number)];
        shard.applying.remove(&copy);
        shard.copying.remove(&copy);
    }
}
