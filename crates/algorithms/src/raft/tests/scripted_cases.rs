//! Scripted tests of a Raft group, with one transcript per script in `snapshots/`.
//!
//! A script is a file in `scripts/` with one command per line. The transcript shows each command followed by its
//! effects. Members are named by number, or as `leader`, `follower` and `other` (the first two non-leaders), or `dead`.

use sim_core::{Distribution, Seed, SimDuration, Time};

use crate::raft::group::{Group, GroupSettings};
use crate::raft::transcript::Transcript;
use crate::raft::{Input, Loss, MemberId, Members, Output, Reads, Settings};

struct Script {
    group: Group<Transcript>,
    transcript: String,
}

/// Runs a test script against a Raft group, and returns the transcript.
pub(super) fn play(script: &str) -> String {
    let mut played = Script { group: group(""), transcript: String::new() };
    for line in script.lines() {
        let is_command = !line.is_empty() && !line.starts_with('#');
        played.transcript += &format!("{}{line}\n", if is_command { "> " } else { "" });
        if is_command {
            played.command(line);
        }
        played.transcript += &played.group.watch_mut().take();
    }
    played.transcript
}

/// Builds a group from options such as `voters=3 learners=1 pre_vote check_quorum lease batch=2 in_flight=1`.
fn group(words: &str) -> Group<Transcript> {
    let mut settings = GroupSettings {
        members: 3,
        voters: 3,
        raft: Settings {
            election_timeout: (SimDuration::from_millis(150), SimDuration::from_millis(300)),
            heartbeat: SimDuration::from_millis(50),
            pre_vote: false,
            check_quorum: false,
            trailing: 0,
            chunk: 100,
            ..Settings::default()
        },
        delay: Distribution::Constant(SimDuration::from_millis(1)),
        sync: Distribution::Constant(SimDuration::from_millis(1)),
        ..GroupSettings::default()
    };
    let mut seed = 1;
    let mut heartbeats = false;
    for word in words.split_whitespace() {
        let (name, value) = word.split_once('=').unwrap_or((word, "0"));
        let number = || value.parse::<u32>().expect("a number");
        match name {
            "voters" => (settings.voters, settings.members) = (number() as usize, number() as usize),
            "learners" => settings.members = settings.voters + number() as usize,
            "pre_vote" => settings.raft.pre_vote = true,
            "check_quorum" => settings.raft.check_quorum = true,
            "lease" => settings.raft.reads = Reads::Lease(SimDuration::from_millis(100)),
            "batch" => settings.raft.batch = number(),
            "in_flight" => settings.raft.in_flight = number(),
            "seed" => seed = number(),
            "heartbeats" => heartbeats = true,
            _ => panic!("unknown group option `{name}`"),
        }
    }
    let mut group = Group::new(&settings, Seed::new(u64::from(seed)), Transcript::default());
    group.watch_mut().take();
    group.watch_mut().heartbeats = heartbeats;
    group
}

impl Script {
    fn command(&mut self, line: &str) {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        let (target, argument) = rest.split_once(": ").or_else(|| rest.split_once(" -> ")).unwrap_or((rest, ""));
        match word {
            "group" => self.group = group(rest),
            "run" => self.run(rest.parse().expect("a duration")),
            "elect" => self.elect(),
            // Like `elect`, but leaves the election out of the transcript.
            "ready" => {
                self.elect();
                self.group.watch_mut().take();
            }
            "crash" => self.group.crash(self.member(target), Loss::Power),
            "start" => self.group.start(self.member(target)),
            "cut" => self.group.cut(self.member(target), self.members(argument)),
            "partition" => {
                let parts: Vec<Members> = rest.split(" | ").map(|part| self.members(part)).collect();
                self.group.partition(&parts);
            }
            "heal" => self.group.heal(),
            "slow" => self.group.slow_disk(self.member(target), 100.0),
            "propose" => {
                let commands: Vec<u64> = argument.split(' ').map(|word| word.parse().expect("a number")).collect();
                self.group.step(self.member(target), Input::Propose(&commands));
            }
            "read" => self.group.step(self.member(target), Input::Read(argument.parse().expect("a number"))),
            "transfer" => self.group.step(self.member(target), Input::Transfer(self.member(argument))),
            "voters" => {
                let (voters, learners) = rest.split_once(" learners ").unwrap_or((rest, ""));
                let voters = self.members(voters);
                let learners = self.members(learners);
                let leader = self.group.leader().expect("only a leader changes the members");
                self.group.step(leader, Input::Reconfigure { voters, learners });
            }
            "compact" => {
                let id = self.member(target);
                let index = self.group.member(id).applied();
                self.group.step(id, Input::Compact { index, state: index, bytes: 250 });
            }
            "show" => self.show(),
            _ => panic!("unknown command `{line}`"),
        }
    }

    fn elect(&mut self) {
        while self.group.leader().is_none() {
            self.run(SimDuration::from_millis(1));
        }
        self.run(SimDuration::from_millis(10));
    }

    fn run(&mut self, span: SimDuration) {
        let end: Time = self.group.now() + span;
        while let Some((id, output)) = self.group.next(end) {
            if let Output::Apply(index) = output {
                self.group.step(id, Input::Applied(index));
            }
        }
    }

    fn member(&self, word: &str) -> MemberId {
        let leader = self.group.leader();
        let mut others = Members::first(self.group.hosts().len()).iter().filter(|id| Some(*id) != leader);
        match word {
            "leader" => leader.expect("there is a leader"),
            "follower" => others.next().expect("there is a follower"),
            "other" => others.nth(1).expect("there are two followers"),
            "dead" => self.group.hosts().iter().find(|host| !host.is_up()).expect("a member is down").member().id(),
            number => MemberId(number.parse().expect("a member")),
        }
    }

    fn members(&self, words: &str) -> Members {
        let all = Members::first(self.group.hosts().len());
        words.split_whitespace().fold(Members::NONE, |members, word| match word {
            "all" => all,
            "rest" => all.without_all(members),
            word => members.with(self.member(word)),
        })
    }

    /// Appends the state of each member to the transcript.
    fn show(&mut self) {
        let mut shown = String::new();
        for host in self.group.hosts() {
            let member = host.member();
            let state = if host.is_up() { format!("{:?}", member.role()) } else { "down".to_owned() };
            let last = member.log().last();
            let commit = member.commit();
            let applied = member.applied();
            let id = member.id();
            let term = member.term();
            shown += &format!("{id} {state}, term {term}, log to {last}, committed {commit}, applied {applied}\n");
        }
        self.transcript += &shown;
    }
}
