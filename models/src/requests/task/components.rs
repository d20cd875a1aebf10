//! A task's use of components: entering, leaving, and cleanup if the task ends inside one.

use gameday_algorithms::ids::{CallId, ComponentId, ReplicaId, TaskId};
use gameday_algorithms::network::Route;
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::RegionId;
use sim_core::Time;
use sim_core::sim::Cx;

use super::responses::JoinState;
use super::{ENDPOINT, TaskRecord};
use crate::component::{AccessContext, Admission};
use crate::requests::Requests;
use crate::requests::attribution::{DegradedAt, Kind, WaitOrFailure};
use crate::requests::call::Origin;
use crate::requests::plan::{Op, Position};
use crate::world::{Due, World};

/// An offset that gives a task's component accesses different random streams from its outgoing calls.
const USES: u64 = 1 << 32;

/// The dummy call id of a background task, which has no caller to respond to.
const NO_CALL: u64 = 0;

impl TaskRecord {
    fn user(&self, id: TaskId, enter: Position, op: &Op) -> (ComponentId, AccessContext) {
        let &Op::Enter { component, does, before } = op else { unreachable!("a use starts with Op::Enter") };
        let seed = self.seed.branch(USES | u64::from(before));
        let user = AccessContext {
            task: id,
            does,
            replica: self.replica,
            key: self.key,
            is_errand: self.use_start == enter,
            // Mark the result as wrong only if the task got a wrong response after entering this component. Operation
            // positions increase as steps run, so comparing them shows the order.
            is_wrong: self.wrong_at > enter,
            seed,
            request: self.request,
            client: self.client,
            enter,
        };
        (component, user)
    }

    /// Creates a background task that runs the steps nested in a `Use` step, and responds to no caller.
    fn background(user: &AccessContext, at: RegionId, route: Route, now: Time) -> TaskRecord {
        TaskRecord {
            call: CallId::from_word(NO_CALL),
            attempt: 0,
            replica: user.replica,
            route,
            // Start after the `Enter` and `AwaitAdmission` operations.
            at: user.enter + 2,
            join: JoinState::default(),
            working: false,
            is_queued: false,
            quality: Outcome::Ok,
            wrong_at: 0,
            use_start: user.enter,
            client: user.client,
            // Use the replica's region as the home region of the task's calls.
            home: at,
            key: user.key,
            deadline: Time::MAX,
            reached: now,
            seed: user.seed,
            request: user.request,
            rng: user.seed,
        }
    }
}

impl Requests {
    /// Returns the task that made the call that this task serves, if any.
    pub(crate) fn caller(&self, id: TaskId) -> Option<TaskId> {
        let mut call = self.calls.get(self.tasks.get(id)?.call)?;
        while let Origin::Fork(parent, _) = call.origin {
            call = self.calls.get(parent)?;
        }
        if let Origin::Task(caller, _) = call.origin { Some(caller) } else { None }
    }

    /// Returns the replica on which a task runs, or `None` if the task has ended.
    pub(crate) fn replica(&self, id: TaskId) -> Option<ReplicaId> {
        self.tasks.get(id).map(|task| task.replica)
    }

    /// Whether a caller still waits for the task's response. Always true for a background task.
    pub(crate) fn is_awaited(&self, id: TaskId) -> bool {
        let Some(task) = self.tasks.get(id) else { return false };
        task.use_start != ENDPOINT || self.calls.get(task.call).is_some_and(|call| call.awaits(task.attempt))
    }

    /// Applies a component's admission decision: the task enters the nested steps, skips them, or keeps waiting.
    pub(crate) fn apply_admission(&mut self, id: TaskId, admission: Admission) {
        let task = &mut self.tasks[id];
        let Op::AwaitAdmission { behind } = self.plan.ops[task.at as usize] else {
            unreachable!("a resumed task is at Op::AwaitAdmission")
        };
        match admission {
            Admission::GoIn => task.at += 1,
            Admission::PassOver | Admission::Fail(_) => task.at = behind,
            Admission::Wait => {}
        }
    }

    /// Returns the position of the `Enter` operation of the innermost component that the task is using.
    #[inline]
    fn innermost(&self, id: TaskId) -> Option<Position> {
        let task = &self.tasks[id];
        let enter = self.plan.entered(task.at)?;
        // For a background task, ignore the component uses that enclose its starting point, because it never entered
        // them.
        (task.use_start == ENDPOINT || enter >= task.use_start).then_some(enter)
    }

    fn component_at(&self, enter: Position) -> ComponentId {
        let Op::Enter { component, .. } = self.plan.ops[enter as usize] else {
            unreachable!("a use starts with Op::Enter")
        };
        component
    }

    /// Returns the component that a task is waiting to be admitted to, if any.
    pub(in crate::requests) fn awaited_component(&self, id: TaskId) -> Option<ComponentId> {
        self.innermost(id).filter(|enter| self.tasks[id].at == enter + 1).map(|enter| self.component_at(enter))
    }

    /// Returns the components that have admitted a task and that it has not yet left, innermost first.
    pub(in crate::requests) fn inside_of(&self, id: TaskId) -> impl Iterator<Item = ComponentId> {
        let task = &self.tasks[id];
        let around = |enter: &Position| self.plan.entered(*enter).filter(|_| task.use_start != *enter);
        let entered = std::iter::successors(self.innermost(id), around);
        entered.filter(|enter| task.at != enter + 1).map(|enter| self.component_at(enter))
    }

    /// Lowers a task's response quality after it has used a degraded or wrong response.
    pub(crate) fn lower_quality(&mut self, id: TaskId, to: Outcome) {
        self.tasks[id].lower_quality(to);
    }

    /// Starts a background task on `user`'s replica. The task runs the steps nested in the `Use` step that `user`
    /// describes.
    pub(crate) fn begin_background(&mut self, user: &AccessContext, at: RegionId, route: Route, now: Time) -> TaskId {
        self.tasks.insert_with(|| TaskRecord::background(user, at, route, now))
    }
}

impl World {
    /// Starts a step that uses a component. Returns false if the task waits or has failed.
    #[inline(never)]
    pub(super) fn enter_component(&mut self, cx: &mut Cx<'_, World>, id: TaskId) -> bool {
        let task = &mut self.requests.tasks[id];
        let (component, user) = task.user(id, task.at, &self.requests.plan.ops[task.at as usize]);
        task.at += 1;
        let admission = self.with_component(cx, component, |component, env| env.admit(component, &user));
        self.requests.apply_admission(id, admission);
        match admission {
            Admission::Wait => self.note_wait(cx.now, id, component),
            Admission::Fail(_) => self.note(id, WaitOrFailure::Failure(Kind::Rejected), Some(component)),
            Admission::GoIn | Admission::PassOver => {}
        }
        self.handle_admission(cx, id, admission)
    }

    /// Records whether a task waits for the network or for the component itself.
    fn note_wait(&mut self, now: Time, id: TaskId, component: ComponentId) {
        let kind = if self.chaos.is_in_transit(id) { Kind::Network } else { Kind::Wait };
        self.note(id, WaitOrFailure::Wait(kind, now), Some(component));
    }

    /// Handles the timer of a request on its way to a remote component.
    pub(crate) fn continue_transit(&mut self, cx: &mut Cx<'_, World>, id: TaskId) {
        let component = self.chaos.for_components().2.destination(id).expect("the request is in transit");
        let kind = match self.with_component(cx, component, |component, env| env.continue_transit(component, id)) {
            Admission::Wait => return self.note_wait(cx.now, id, component),
            Admission::GoIn | Admission::PassOver => return,
            Admission::Fail(Outcome::Timeout | Outcome::Lost) => Kind::Network,
            Admission::Fail(Outcome::Refused) if !self.chaos.for_components().1.is_up(component) => Kind::Refused,
            Admission::Fail(Outcome::Refused) => Kind::Certificate,
            Admission::Fail(Outcome::Error) => Kind::Error,
            Admission::Fail(_) => Kind::Rejected,
        };
        self.note(id, WaitOrFailure::Failure(kind), Some(component));
    }

    /// Leaves a component after its nested steps. Returns false if that ends the task.
    #[inline(never)]
    pub(super) fn leave_component(&mut self, cx: &mut Cx<'_, World>, id: TaskId) -> bool {
        let task = &mut self.requests.tasks[id];
        let enter = self.requests.plan.entered(task.at).expect("the task is inside a component");
        let (component, user) = task.user(id, enter, &self.requests.plan.ops[enter as usize]);
        let goes_on = task.use_start != enter;
        task.at += 1;
        self.with_component(cx, component, |component, env| component.leave(env, &user));
        if !goes_on {
            self.finish_task(cx, id, Outcome::Ok);
        }
        goes_on
    }

    /// Reports a failed step to the enclosing components, innermost first, until one supplies a fallback response.
    /// Returns whether one did.
    pub(super) fn fall_back_on_components(&mut self, cx: &mut Cx<'_, World>, id: TaskId, outcome: Outcome) -> bool {
        while let Some(enter) = self.requests.innermost(id) {
            let task = &mut self.requests.tasks[id];
            let (component, user) = task.user(id, enter, &self.requests.plan.ops[enter as usize]);
            let Op::AwaitAdmission { behind } = self.requests.plan.ops[enter as usize + 1] else {
                unreachable!("Op::AwaitAdmission follows Op::Enter")
            };
            task.at = behind;
            // Discard the state of the failed step's calls.
            task.join = JoinState::default();
            let has_fallback = self.with_component(cx, component, |component, env| component.fail(env, &user, outcome));
            if has_fallback {
                self.requests.degrade(id, DegradedAt::Component(component));
                return true;
            }
        }
        false
    }

    /// Ends the task if its admission failed. Returns whether the task continues now.
    fn handle_admission(&mut self, cx: &mut Cx<'_, World>, id: TaskId, admission: Admission) -> bool {
        if let Admission::Fail(outcome) = admission {
            self.finish_task(cx, id, outcome);
        }
        matches!(admission, Admission::GoIn | Admission::PassOver)
    }

    /// Resumes a task that waited for a component, unless it has ended.
    pub(crate) fn resume_task(&mut self, cx: &mut Cx<'_, World>, id: TaskId, admission: Admission) {
        let Some(task) = self.requests.tasks.get(id) else { return };
        let replica = task.replica;
        if self.servers[replica].condition.is_some()
            && self.servers.defer_if_paused(replica, Due::Resume(id, admission))
        {
            return self.note_held(cx.now, id);
        }
        if self.handle_admission(cx, id, admission) {
            self.run(cx, id);
        }
    }

    /// Notifies each component that a task is still using, innermost first, that the task has ended early.
    #[inline]
    pub(super) fn abandon_components(&mut self, cx: &mut Cx<'_, World>, id: TaskId) {
        if let Some(enter) = self.requests.innermost(id) {
            self.abandon_from(cx, id, enter);
        }
    }

    #[cold]
    fn abandon_from(&mut self, cx: &mut Cx<'_, World>, id: TaskId, innermost: Position) {
        let mut next = Some(innermost);
        while let Some(enter) = next {
            let task = &self.requests.tasks[id];
            let (component, user) = task.user(id, enter, &self.requests.plan.ops[enter as usize]);
            // A task at the `AwaitAdmission` operation is still waiting to be admitted.
            let waited = task.at == enter + 1;
            let is_last = task.use_start == enter;
            self.with_component(cx, component, |component, env| {
                if !(waited && env.recall(id)) {
                    component.abandon(env, &user, waited);
                }
            });
            next = if is_last { None } else { self.requests.plan.entered(enter) };
        }
    }
}
