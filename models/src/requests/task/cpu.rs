//! Runs the CPU work of tasks, on a worker's own core or through the scheduler of their node.

use gameday_algorithms::ids::{ReplicaId, TaskId};
use sim_core::SimDuration;
use sim_core::sim::Cx;

use crate::cluster::{Container, MAIN, PodEvent};
use crate::cpu::{CgroupId, Job};
use crate::requests::attribution::{Kind, WaitOrFailure};
use crate::world::{Event, World};

impl World {
    /// Starts a piece of CPU work that takes `usual` on a healthy, idle replica.
    #[inline(always)]
    pub(super) fn work(&mut self, cx: &mut Cx<'_, World>, id: TaskId, usual: SimDuration) {
        let task = &mut self.requests.tasks[id];
        let (replica, service) = self.servers.with_service(task.replica);
        let contended = usual + service.settings.contention * u64::from(replica.busy - 1);
        let work =
            if replica.settings.speed == 1.0 { contended } else { contended.scale(1.0 / replica.settings.speed) };
        let work = match replica.settings.defects {
            None => work,
            Some(defects) => self.cluster[defects].under_load(work, replica.held()),
        };
        let replica_id = task.replica;
        let cgroup = replica.cgroup;
        task.working = cgroup.is_none();
        if task.working {
            replica.working.rise(cx.now);
            service.levels.working.rise(cx.now);
        }
        let is_warming_up = replica.warming_since.is_some();
        let work = if is_warming_up { self.servers.while_warming_up(cx.now, replica_id, work) } else { work };
        match cgroup {
            None => _ = cx.after(work, Event::Step(id)),
            Some(cgroup) => self.start_thread(cx, id, cgroup, work),
        }
        self.note_longer(id, Kind::Contention, usual, contended);
        self.note_longer(id, Kind::SlowServer, contended, work);
    }

    /// Gives a task's CPU work to the scheduler of its node.
    #[inline(never)]
    pub(super) fn start_thread(&mut self, cx: &mut Cx<'_, World>, id: TaskId, cgroup: CgroupId, work: SimDuration) {
        let replica = self.requests.tasks[id].replica;
        if !(self.fast_path && self.servers.start_job_alone(cx, replica, Job::Task(id), work)) {
            self.servers.start_job(cx, cgroup, Job::Task(id), work);
        }
        self.note_delayed_threads();
    }

    #[inline(always)]
    fn note_delayed_threads(&mut self) {
        while let Some((task, on_time)) = self.servers.cpus.pop_delayed() {
            self.note(task, WaitOrFailure::Wait(Kind::Contention, on_time), None);
        }
    }

    /// Handles the CPU timer of a replica's node. If CPU work has finished, continues the task or the process start-up
    /// that it belongs to.
    #[inline(never)]
    pub(crate) fn share(&mut self, cx: &mut Cx<'_, World>, replica_id: ReplicaId) {
        let alone = if self.fast_path { self.servers.finish_job_alone(cx, replica_id) } else { None };
        let job = if alone.is_some() { alone } else { self.servers.finish_job(cx, replica_id) };
        self.note_delayed_threads();
        match job {
            Some(Job::Task(id)) => {
                self.requests.tasks[id].at += 1;
                self.run_last(cx, id);
            }
            Some(Job::Component(component, id)) => {
                self.with_component(cx, component, |component, env| component.finish_cpu_work(env, id));
            }
            Some(Job::Startup { is_last: true }) => {
                // Start listening only if the container is still running, and is not being stopped.
                if let Some(pod) = self.servers[replica_id].pod
                    && self.cluster[pod].container() == Container::Running
                {
                    self.cluster.schedule_container(cx, pod, MAIN, SimDuration::ZERO, PodEvent::Listen);
                }
            }
            _ => {}
        }
    }

    /// Handles a node's CPU timer that was set for a sidecar's cgroup.
    pub(crate) fn share_with_sidecar(&mut self, cx: &mut Cx<'_, World>, host: u32) {
        let (cgroup, replica_id) = self.servers.cpus.due_sidecar(host);
        let (_, job) = self.servers.cpus.finish(cx.now, cgroup);
        self.servers.reschedule_and_wake(cx, cgroup);
        self.note_delayed_threads();
        if let Some(Job::Sidecar(container, job)) = job {
            self.sidecar_job_done(cx, replica_id, container, job);
        }
    }
}
