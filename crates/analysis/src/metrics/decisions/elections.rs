//! Says why a Raft group lost or changed its leader, from the reasons that its members recorded.

use gameday_engine::measure::Measure;
use gameday_loader::layout::Layout;
use models::consensus::{ConsensusGroupId, RaftGroup};
use models::raft::MemberId;
use models::raft::elections::{DECISIONS_MAX, Decision, Reason};
use sim_core::Time;
use sim_core::cause_kind::CauseKind;

use super::Explained;

/// One explanation for each period without a leader. A direct change of leader is a period without length.
pub(crate) fn explain(layout: &Layout<'_>, measure: &Measure, id: ConsensusGroupId, end: Time) -> Vec<Explained> {
    let cluster = &measure.cluster;
    let (Some(leaders), Some(decisions)) = (cluster.leaders.get(&id), cluster.decisions.elections.get(&id)) else {
        return Vec::new();
    };
    let (name, settings) = layout.consensus_group(id);
    let group = Group { name, settings, decisions };

    let log = &leaders.log.0;
    let mut found = Vec::new();
    for (index, &(from, _)) in log.iter().enumerate() {
        if decisions.len() == DECISIONS_MAX && decisions.last().is_some_and(|last| last.at < from) {
            break;
        }
        if index == 0 || log[index - 1].1.is_some() {
            let to = log[index..].iter().find(|(_, leader)| leader.is_some()).map_or(end, |(at, _)| *at);
            let led_since = log[index.saturating_sub(1)].0;
            let reason = group.reason(led_since, from, to);
            found.extend(reason.map(|(kind, claim, settings)| Explained { from, to, kind, claim, settings }));
        }
    }
    found
}

struct Group<'a> {
    name: String,
    settings: RaftGroup,
    decisions: &'a [Decision],
}

impl Group<'_> {
    /// The kind, claim and settings for the time `from` the loss of a leader `to` the next one.
    fn reason(&self, led_since: Time, from: Time, to: Time) -> Option<(CauseKind, String, String)> {
        let Group { name, settings: RaftGroup { raft, members, .. }, .. } = self;
        let (shortest, longest) = raft.election_timeout;
        let timeout = format!("`election_timeout` is {shortest} to {longest}");

        // A follower's timeout comes before the leader steps down.
        let first = self.decisions.partition_point(|decision| decision.at + longest < from || decision.at <= led_since);
        let decisions = self.decisions[first..].iter().take_while(|decision| decision.at <= to);
        // A leader can take one timeout to step down, and its followers another one to notice.
        let mut early = decisions.clone().take_while(|decision| decision.at <= from + longest * 3);

        for decision in early.clone().filter(|decision| decision.at <= from) {
            if let Reason::HigherTerm(member, term) = decision.reason
                && !raft.pre_vote
                && self.was_cut_off(member, decision.at)
            {
                let claim =
                    format!("member {member} of {name} returns with the higher term {term}, and deposes the leader");
                return Some((CauseKind::HigherTerm, claim, "`pre_vote` is false".to_owned()));
            }
        }

        // With a quorum, a period without a leader is either short or full of failed elections.
        let is_long = to > from + longest * 3;
        let no_quorum = (
            CauseKind::NoQuorum,
            format!("{name} cannot elect a leader, because no majority of its members is up and connected"),
            format!("`members` is {members}"),
        );
        let Some(opening) =
            early.clone().find(|decision| decision.has_quorum && !matches!(decision.reason, Reason::HigherTerm(..)))
        else {
            if early.clone().all(|decision| decision.reason == Reason::QuorumUnchecked) && early.next().is_some() {
                let claim = format!("the leader of {name} hears from no majority, but does not step down");
                return Some((CauseKind::NoQuorum, claim, "`check_quorum` is false".to_owned()));
            }
            let lacks_quorum = is_long || early.any(|decision| !decision.has_quorum && decision.at >= from);
            return lacks_quorum.then_some(no_quorum);
        };

        let retries = decisions.filter(|decision| decision.has_quorum && decision.reason == Reason::NoLeader).count();
        let lacked_quorum = early.any(|decision| !decision.has_quorum);
        let (kind, claim) = match opening.reason {
            _ if retries > *members as usize => (
                CauseKind::FailedElections,
                format!("elections in {name} time out before a candidate wins, {retries} times in a row"),
            ),
            reason if is_long && retries < 2 || reason == Reason::NoLeader && (is_long || lacked_quorum) => {
                return Some(no_quorum);
            }
            Reason::LeaderSilent(leader) if opening.connected.contains(leader) && opening.at <= from => (
                CauseKind::NeedlessElection,
                format!("members of {name} start an election, because the network or the disk delays their leader"),
            ),
            Reason::NoQuorum | Reason::QuorumUnchecked => (
                CauseKind::NeedlessElection,
                format!("the leader of {name} is replaced, because its followers respond too late"),
            ),
            _ => (CauseKind::ElectionTimeout, format!("{name} has lost its leader, and waits for an election")),
        };
        Some((kind, claim, timeout))
    }

    /// Whether `member` began its latest series of elections before `at` without a connection to the leader.
    fn was_cut_off(&self, member: MemberId, at: Time) -> bool {
        let earlier = &self.decisions[..self.decisions.partition_point(|decision| decision.at <= at)];
        for decision in earlier.iter().rev().filter(|decision| decision.member == member) {
            match decision.reason {
                _ if !decision.has_quorum => return true,
                Reason::LeaderSilent(leader) => return !decision.connected.contains(leader),
                Reason::NoLeader => {}
                _ => return false,
            }
        }
        false
    }
}
