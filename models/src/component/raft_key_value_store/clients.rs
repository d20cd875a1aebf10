//! The clients of a store: which member they ask, and how their requests and responses cross the network.

use gameday_algorithms::network;
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::raft::MemberId;
use sim_core::{Draw, RequestRng, SimDuration};

use super::settings::MemberBalancing;
use super::{ARRIVES, CAMPAIGN, KINDS, LOCK, Operation, PAUSE, RETURNS, Stage, StoreState};
use crate::chaos::{Fate, Side, Transmission};
use crate::component::Env;
use crate::consensus::ConsensusGroup;
use crate::requests::attribution::Mechanism;

/// The time between attempts to connect, after TCP has given up.
const RECONNECT_EVERY: SimDuration = SimDuration::from_secs(1);

/// What becomes of a request or a response when its timer fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transit {
    Arrives,
    IsResent,
    IsRefused,
}

impl StoreState {
    /// Sends an operation to the member that its client chooses, after a delay.
    pub(super) fn send(&mut self, env: &mut Env<'_, '_>, id: u64, after: SimDuration) {
        let member = self.choose_member(env, id);
        self.send_to(env, id, member, after);
    }

    fn choose_member(&self, env: &Env<'_, '_>, id: u64) -> Option<MemberId> {
        let operation = &self.operations[&id];
        let from = env.place(operation.client.replica);
        let group = &self.group;
        let mut usable = group.ids().filter(|member| self.can_use(env, operation, *member));

        match self.settings.balancing {
            MemberBalancing::Nearest => {
                usable.min_by_key(|member| (env.travel(from, group.place(*member)), group.is_stalled(*member)))
            }
            MemberBalancing::RoundRobin => {
                let running = group.ids().filter(|member| self.can_use(env, operation, *member)).count();
                usable.nth(id as usize % running.max(1))
            }
        }
    }

    /// Whether the client of an operation believes that it is connected to `member`.
    pub(super) fn can_use(&self, env: &Env<'_, '_>, operation: &Operation, member: MemberId) -> bool {
        let is_up = self.group.is_up(member);
        match self.settings.balancing {
            MemberBalancing::Nearest => {
                is_up && env.reaches(operation.client.replica, member, self.group.place(member))
            }
            // Without keepalive, only a closed connection shows that a member is gone.
            MemberBalancing::RoundRobin => is_up || self.group.has_lost_power(member),
        }
    }

    /// Whether an operation may be sent again: it is a read, no member has taken it yet, its client retries, or it
    /// only waits for its turn at a lock.
    pub(super) fn is_repeatable(&self, operation: &Operation) -> bool {
        !operation.is_submitted
            || self.settings.retry_writes
            || operation.client.does == CAMPAIGN
            || operation.client.does == LOCK && operation.entry.is_some()
    }

    /// Sends an operation to `member` after a delay.
    pub(super) fn send_to(&mut self, env: &mut Env<'_, '_>, id: u64, member: Option<MemberId>, after: SimDuration) {
        let operation = self.operations.get_mut(&id).expect("the operation is pending");
        operation.member = member;
        operation.stage = Stage::Sending;
        operation.sent = env.now + after;
        operation.transmit(env, id, (&self.group, &mut self.losses), after);
    }

    /// Moves the operations whose clients have lost their member to another one, or fails them if that is not safe.
    pub(super) fn fail_over_clients(&mut self, env: &mut Env<'_, '_>) {
        let stranded = self.operations.iter().filter(|(_, operation)| {
            matches!(operation.stage, Stage::Sending | Stage::Processing)
                && !operation.member.is_some_and(|member| self.can_use(env, operation, member))
        });

        for id in Vec::from_iter(stranded.map(|(id, _)| *id)) {
            let operation = &self.operations[&id];
            if self.is_repeatable(operation) {
                self.send(env, id, SimDuration::ZERO);
            } else if operation.member.is_some_and(|member| !self.group.is_up(member)) {
                self.fail(env, id, Outcome::Reset);
            }
        }
    }

    /// Handles the timer of a request or a response that has not got through.
    pub(super) fn handle_undelivered(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let operation = &self.operations[&id];
        let has_member = operation.member.is_some_and(|member| self.can_use(env, operation, member));

        if operation.transit == Transit::IsRefused {
            self.fail(env, id, Outcome::Refused);
        } else if !has_member && self.is_repeatable(operation) {
            self.send(env, id, PAUSE);
        } else {
            let operation = self.operations.get_mut(&id).expect("the operation is pending");
            operation.transmit(env, id, (&self.group, &mut self.losses), SimDuration::ZERO);
        }
    }
}

impl Operation {
    /// Sends the request or, once there is one, the response. It replaces any message in flight.
    pub(super) fn transmit(
        &mut self,
        env: &mut Env<'_, '_>,
        id: u64,
        (group, rng): (&ConsensusGroup, &mut RequestRng),
        after: SimDuration,
    ) {
        if let Some(timer) = self.message.take() {
            env.cancel(timer);
        }
        let Some(member) = self.member else { return };

        let is_request = self.stage == Stage::Sending;
        let client = (Side::Replica(self.client.replica), env.place(self.client.replica));
        let server = (env.member_side(member, group.place(member)), group.place(member));
        let ((from, start), (to, end)) = if is_request { (client, server) } else { (server, client) };
        let travel = env.travel(start, end);

        let mut delay = travel;
        self.transit = Transit::Arrives;
        if env.message_delays().exist() {
            let message = Transmission::new(from, to, travel * 2, RequestRng::new(rng.next_u64()));
            match env.fate(&Transmission { needs_handshake: is_request, ..message }) {
                Fate::Later(added, _) => delay += added,
                Fate::Refused(_) => self.transit = Transit::IsRefused,
                Fate::Lost | Fate::Again => {
                    let resent = network::transmission_after(travel * 2, self.sent, env.now + after);
                    delay = resent.map_or(RECONNECT_EVERY, |time| time.since(env.now + after));
                    self.transit = Transit::IsResent;
                }
            }
        }

        if delay > travel {
            env.note_mechanism(Mechanism::LateMessages);
        }
        self.message = Some(env.after(after + delay, id * KINDS + if is_request { ARRIVES } else { RETURNS }));
    }
}
