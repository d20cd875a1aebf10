//! The users who are on a workload's journey: what each does after a response, and when their patience ends.
//!
//! A user's choices derive from the seed of their arrival, and a repeat does not shift them. Two designs therefore meet
//! the same customers.

use gameday_algorithms::ids::{CallId, SiteId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::RegionId;
use gameday_algorithms::traffic::{OnError, StepKey, Visit};
use sim_core::sim::Cx;
use sim_core::{Draw, EventHandle, Ratio, Recordings, RequestRng, Sampler, SimDuration, Time};

use super::funnel::{Funnel, FunnelStep};
use super::{ClientNumber, MIN_THINK_TIME, RequestClient, VISIT, Workload, client_place};
use crate::requests::Requests;
use crate::requests::call::{CallRecord, Origin};
use crate::world::{Event, IN_FLIGHT_MAX, World};

/// The branch of a step's random stream that gives the user's patience.
const PATIENCE: u64 = VISIT + 2;

#[derive(Clone)]
pub(super) struct Journeys {
    steps: Vec<Step>,
    /// Indexed by the number of a user. `vacant` has the numbers of those who have left.
    users: Vec<User>,
    vacant: Vec<u32>,
    funnel: Funnel,
    pub(super) history: Vec<(Time, Funnel)>,
}

#[derive(Clone)]
struct Step {
    site: SiteId,
    priority: u8,
    key: StepKey,
    next: Vec<(f64, Option<usize>)>,
    think: Sampler,
    patience: Option<Sampler>,
    on_error: Reaction,
    rejects_degraded: bool,
    on_hold: bool,
    /// The longest time that this step has taken to succeed.
    longest: SimDuration,
}

#[derive(Clone)]
enum Reaction {
    Leave,
    Repeat { after: Sampler, attempts: u32, chance: f64 },
    Continue,
    GoTo(usize),
}

#[derive(Clone, Copy)]
struct User {
    /// Gives the user's choices, and the seed of each step.
    rng: RequestRng,
    /// The seed of the latest request.
    seed: RequestRng,
    key: u64,
    /// The key of the latest request.
    step_key: u64,
    region: RegionId,
    /// The user's number in a closed workload.
    client: u32,
    began: Time,
    /// One bit for each step that the user has come to.
    reached: u64,
    is_at_new_step: bool,
    step: u8,
    /// The requests that the user has sent for this step, and the time of the first.
    attempts: u32,
    since: Time,
    obstacle: Option<Obstacle>,
    call: Option<CallId>,
    deadline: Time,
    patience_timer: Option<EventHandle>,
}

/// A step that has failed for a user, and has not succeeded since. Unless the journey completes, it is lost there.
#[derive(Clone, Copy)]
struct Obstacle {
    step: u8,
    since: Time,
    /// The patience goes on if a `GoTo` leads back to this step.
    deadline: Time,
    /// Whether a step that the user had not come to before has succeeded, such as another way to pay.
    is_bypassed: bool,
}

impl User {
    fn meet_obstacle(&mut self) -> Obstacle {
        self.obstacle.take_if(|obstacle| obstacle.is_bypassed && obstacle.step != self.step);
        let new = Obstacle { step: self.step, since: self.since, deadline: self.deadline, is_bypassed: false };
        let obstacle = self.obstacle.get_or_insert(new);
        obstacle.is_bypassed = false;
        *obstacle
    }
}

impl Workload {
    /// Sends each user on a journey, whose steps have these call `sites`. Call this after setting the priority.
    pub fn with_journey(self, visit: &Visit, sites: &[SiteId], recordings: &Recordings) -> Workload {
        let mut steps = Vec::new();
        for (index, step) in visit.steps.values().enumerate() {
            let think = step.think.as_ref().unwrap_or(&visit.think);
            let on_error = match &step.on_error {
                OnError::Leave => Reaction::Leave,
                OnError::Repeat { after, attempts, chance } => Reaction::Repeat {
                    after: after.as_ref().unwrap_or(think).sampler(recordings),
                    attempts: attempts.unwrap_or(u32::MAX),
                    chance: chance.map_or(1.0, Ratio::fraction),
                },
                OnError::Continue => Reaction::Continue,
                OnError::GoTo(name) => Reaction::GoTo(visit.steps.get_index_of(name).expect("the step exists")),
            };
            steps.push(Step {
                site: sites[index],
                priority: step.priority.unwrap_or(self.priority),
                key: step.key.unwrap_or_default(),
                next: visit.transitions(index),
                think: think.sampler(recordings),
                patience: step
                    .patience
                    .as_ref()
                    .or(visit.patience.as_ref())
                    .map(|patience| patience.sampler(recordings)),
                on_error,
                rejects_degraded: step.rejects_degraded,
                on_hold: step.on_hold,
                longest: SimDuration::ZERO,
            });
        }

        let funnel = Funnel { steps: vec![FunnelStep::default(); steps.len()], ..Funnel::default() };
        let journeys = Journeys { steps, users: Vec::new(), vacant: Vec::new(), funnel, history: Vec::new() };
        Workload { journeys: Some(Box::new(journeys)), ..self }
    }

    #[inline]
    fn journeys(&mut self) -> &mut Journeys {
        self.journeys.as_mut().expect("the workload has a journey")
    }
}

impl Journeys {
    pub(super) fn funnel(&self) -> Funnel {
        let mut funnel = self.funnel.clone();
        for user in &self.users {
            funnel.steps[usize::from(user.step)].present += 1;
        }
        for number in &self.vacant {
            funnel.steps[usize::from(self.users[*number as usize].step)].present -= 1;
        }
        funnel
    }

    /// The users who have failed for longer than `threshold`, or have also waited longer than any success took. Each has
    /// the step that holds them up, and their current step.
    pub(super) fn stuck(&self, now: Time, threshold: SimDuration) -> impl Iterator<Item = (usize, usize)> {
        self.users.iter().filter_map(move |user| {
            let hangs = user.call.is_some()
                && now.since(user.since) > threshold.max(self.steps[usize::from(user.step)].longest);
            let failing =
                user.obstacle.filter(|obstacle| !obstacle.is_bypassed && now.since(obstacle.since) > threshold);
            failing
                .map(|obstacle| obstacle.step)
                .or(hangs.then_some(user.step))
                .map(|step| (step.into(), user.step.into()))
        })
    }

    /// Returns how long a user thinks after a response, or `None` if their journey has ended.
    #[inline]
    fn react(&mut self, now: Time, number: u32, outcome: Outcome) -> Option<SimDuration> {
        let user = &mut self.users[number as usize];
        let step = &mut self.steps[usize::from(user.step)];
        if !outcome.is_ok() || step.rejects_degraded && outcome == Outcome::Degraded {
            return self.react_to_error(now, number);
        }

        step.longest = step.longest.max(now.since(user.since));
        user.obstacle.take_if(|obstacle| obstacle.step == user.step);
        if let Some(obstacle) = &mut user.obstacle {
            obstacle.is_bypassed |= user.is_at_new_step;
        }
        self.proceed(now, number)
    }

    #[inline(never)]
    fn react_to_error(&mut self, now: Time, number: u32) -> Option<SimDuration> {
        let user = &mut self.users[number as usize];
        let step = &self.steps[usize::from(user.step)];
        if matches!(step.on_error, Reaction::Continue) && now < user.deadline {
            return self.proceed(now, number);
        }

        let obstacle = user.meet_obstacle();
        let counts = &mut self.funnel.steps[usize::from(obstacle.step)];
        let mut rng = user.seed.branch(VISIT);

        match step.on_error {
            _ if now >= user.deadline.min(obstacle.deadline) => counts.gave_up += 1,
            Reaction::Repeat { ref after, attempts, chance } if user.attempts < attempts && rng.chance(chance) => {
                user.seed = RequestRng::new(rng.next_u64());
                return Some(after.draw(&mut rng));
            }
            Reaction::GoTo(next) => {
                user.step = next as u8;
                user.attempts = 0;
                return Some(step.think.draw(&mut rng));
            }
            Reaction::Leave | Reaction::Continue | Reaction::Repeat { .. } => counts.failed += 1,
        }
        None
    }

    #[inline]
    fn proceed(&mut self, now: Time, number: u32) -> Option<SimDuration> {
        let user = &mut self.users[number as usize];
        let step = &self.steps[usize::from(user.step)];
        let mut point = user.rng.unit();
        let choice = step.next.iter().find(|(chance, _)| {
            point -= chance;
            point < 0.0
        });

        match choice {
            Some(&(_, Some(next))) => {
                user.step = next as u8;
                user.attempts = 0;
                return Some(step.think.draw(&mut user.rng));
            }
            Some((_, None)) => {
                self.funnel.completed += 1;
                self.funnel.completed_seconds += now.since(user.began).as_secs_f64();
            }
            None if let Some(obstacle) = user.obstacle => self.funnel.steps[usize::from(obstacle.step)].failed += 1,
            None => self.funnel.steps[usize::from(user.step)].left += 1,
        }
        None
    }
}

impl Requests {
    #[inline(never)]
    pub(super) fn continue_journey(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: WorkloadId,
        number: u32,
        (outcome, latency): (Outcome, SimDuration),
    ) {
        let least = if latency == SimDuration::ZERO { MIN_THINK_TIME } else { SimDuration::ZERO };
        let journeys = self.workloads[id].journeys();
        let pause = journeys.react(cx.now, number, outcome);
        let user = &mut journeys.users[number as usize];
        user.call = None;

        let repeats = pause.is_some() && user.attempts > 0;
        if !repeats && let Some(timer) = user.patience_timer.take() {
            cx.cancel(timer);
        }

        match pause.map(|pause| cx.now + pause.max(least)) {
            Some(due) if repeats && due >= user.deadline => {}
            Some(due) => _ = cx.at(due, Event::TakeStep { workload: id, user: number }),
            None => self.end_journey(cx, id, number, least),
        }
    }

    fn end_journey(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, number: u32, least_think_time: SimDuration) {
        let journeys = self.workloads[id].journeys();
        journeys.vacant.push(number);
        let user = &mut journeys.users[number as usize];
        user.obstacle = None;

        let client = user.client;
        if self.workloads[id].is_closed() {
            self.think(cx, id, client, least_think_time);
        }
    }
}

impl World {
    #[inline(never)]
    pub(super) fn start_journey(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: WorkloadId,
        client: ClientNumber,
        mut rng: RequestRng,
    ) {
        let Requests { workloads, new_keys, .. } = &mut self.requests;
        let workload = &mut workloads[id];
        let unique = rng.next_u64();
        let key = workload.keys.as_ref().map_or(unique, |keys| keys.draw(&mut RequestRng::new(unique), new_keys));
        let user = User {
            key,
            step_key: key,
            region: workload.origins.pick(&mut rng),
            rng,
            seed: rng,
            client: client.0,
            began: cx.now,
            reached: 0,
            is_at_new_step: true,
            step: 0,
            attempts: 0,
            since: cx.now,
            obstacle: None,
            call: None,
            deadline: Time::MAX,
            patience_timer: None,
        };

        let Journeys { users, vacant, .. } = workload.journeys();
        let number = vacant.pop().unwrap_or(users.len() as u32);
        match users.get_mut(number as usize) {
            Some(place) => *place = user,
            None if number as usize >= IN_FLIGHT_MAX => return cx.halt(),
            None => users.push(user),
        }
        self.take_step(cx, id, number);
    }

    /// Sends the request of a user's current step.
    #[inline(never)]
    pub(crate) fn take_step(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, number: u32) {
        let Requests { workloads, calls, new_keys, .. } = &mut self.requests;
        let Journeys { steps, users, funnel, .. } = workloads[id].journeys();
        let user = &mut users[number as usize];
        let step = &steps[usize::from(user.step)];

        if user.attempts == 0 {
            user.is_at_new_step = user.reached & 1 << user.step == 0;
            user.reached |= 1 << user.step;
            funnel.steps[usize::from(user.step)].reached += u64::from(user.is_at_new_step);
            user.seed = RequestRng::new(user.rng.next_u64());
            user.since = cx.now;
            user.deadline = Time::MAX;
            if let Some(patience) = &step.patience {
                user.deadline = cx.now + patience.draw(&mut user.seed.branch(PATIENCE));
                user.patience_timer = Some(cx.at(user.deadline, Event::EndPatience { workload: id, user: number }));
            }
        }
        user.attempts += 1;
        user.call = Some(calls.next_id());

        let User { seed, key: own_key, step_key, region, attempts, .. } = *user;
        let Step { site, priority, key, .. } = *step;
        let mut rng = seed.branch(0);
        let key = match (key, &workloads[id].keys) {
            (StepKey::User, _) => own_key,
            (StepKey::New, Some(keys)) if attempts == 1 => keys.draw(&mut rng, new_keys),
            (StepKey::New, None) if attempts == 1 => rng.next_u64(),
            (StepKey::New | StepKey::Previous, _) => step_key,
        };
        workloads[id].journeys().users[number as usize].step_key = key;

        let client = RequestClient { workload: id, number: ClientNumber::user(number), priority };
        let call = CallRecord::new(Origin::Workload(id), site, client_place(region), seed, cx.now);
        workloads[id].started += 1;
        self.send_request(cx, id, CallRecord { client, key, rng, ..call });
    }

    pub(crate) fn end_patience(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, number: u32) {
        let Journeys { steps, users, funnel, .. } = self.requests.workloads[id].journeys();
        let user = &mut users[number as usize];
        user.patience_timer = None;

        match user.call {
            Some(call) if steps[usize::from(user.step)].on_hold => self.hang_up(cx, call),
            Some(call) => self.time_out(cx, call),
            None => {
                funnel.steps[usize::from(user.meet_obstacle().step)].gave_up += 1;
                self.requests.end_journey(cx, id, number, MIN_THINK_TIME);
            }
        }
    }
}
