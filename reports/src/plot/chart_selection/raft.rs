//! Builds the chart of a Raft group: the role and term of each member, the faults that hit it, and the elections.

use sim_core::logs::{Injection, JournalEntry, JournalEvent, MemberRole, MemberStatus};
use sim_core::metric;

use super::Chooser;
use crate::format;
use crate::plot::chart::Chart;
use crate::plot::lanes::{Lane, Span};
use crate::plot::style::{AXIS, GREEN, GRID, HEAT, INK, ON_DARK, ORANGE, PURPLE, VERMILION};

/// The maximum number of groups that get a chart.
const GROUPS_MAX: usize = 3;
/// The height of a lane in pixels, and the fraction of it that marks a fault.
const HEIGHT: f64 = 30.0;
const FAULT_STRIP: f64 = 0.25;

/// The name of a member's group, as the journal has it: "etcd" for "etcd member 2".
fn group_of(member: &str) -> &str {
    member.rsplit_once(" member ").map_or("control plane", |(group, _)| group)
}

impl Chooser<'_> {
    /// A chart for each Raft group in which a role or term changed, or a fault hit a member.
    pub(super) fn raft_groups(&self) -> Vec<Chart> {
        let statuses = &self.results.logs.members;
        let mut groups = distinct(statuses.iter().map(|status| group_of(&status.member)));
        self.ranking.sort(&mut groups, |group| (("component", *group), 0.0));
        groups.into_iter().filter_map(|group| self.raft_group(group, statuses)).take(GROUPS_MAX).collect()
    }

    fn raft_group(&self, group: &str, statuses: &[MemberStatus]) -> Option<Chart> {
        let members =
            distinct(statuses.iter().map(|own| own.member.as_str()).filter(|member| group_of(member) == group));
        let mut lanes = Vec::from_iter(members.iter().map(|member| self.member_lane(member, statuses)));
        let (leadership, elections) = self.leadership_lane(group);
        if lanes.iter().all(|lane| lane.spans.len() < 2) && elections == 0 {
            return None;
        }
        let description = format!("{}; {}.", format::plural(members.len() as f64, "member"), leadership.note);
        lanes.insert(0, leadership);
        lanes.splice(..0, self.event_lane());
        let legend = vec![
            ("follower", GRID),
            ("leader", HEAT[6]),
            ("candidate", ORANGE),
            ("down", AXIS),
            ("partitioned, or hit by another fault", PURPLE),
            ("the group has a leader", GREEN),
            ("no leader", VERMILION),
            ("a leader is elected", INK),
        ];
        let names =
            (format!("raft-{}", format::slug(group)), format!("Raft group {group}: roles, terms and elections"));
        let note = "roles are sampled, and elections are exact";
        Some(self.lane_chart(names, note, lanes, legend, description).keyed(group.to_owned()))
    }

    fn member_lane(&self, member: &str, statuses: &[MemberStatus]) -> Lane {
        let end = self.results.simulated_seconds;
        let mut own = Vec::from_iter(statuses.iter().filter(|own| own.member == member));
        own.dedup_by(|next, kept| (next.role, next.term) == (kept.role, kept.term));
        let time = |at: usize| own.get(at).map_or(end, |status| status.t_s);
        let role = |(at, MemberStatus { role, term, .. }): (usize, &&MemberStatus)| {
            let span = |color| Span::new((time(at), time(at + 1)), (FAULT_STRIP, 1.0), color);
            match *role {
                MemberRole::Leader => span(HEAT[6]).labelled(format!("term {term}"), ON_DARK),
                MemberRole::Follower => span(GRID).labelled(format!("term {term}"), INK),
                MemberRole::Down => span(AXIS),
                MemberRole::PreCandidate | MemberRole::Candidate => span(ORANGE),
            }
        };
        let hits = self.results.logs.faults.iter().filter(|own| own.hit.split("; ").any(|name| name == member));
        let hit = |own: &Injection| Span::new((own.begun_s, own.ended_s.unwrap_or(end)), (0.0, FAULT_STRIP), PURPLE);
        let spans = own.iter().enumerate().map(role).chain(hits.map(hit)).collect();
        let name = member.rfind("member ").map_or(member, |at| &member[at..]).to_owned();
        Lane { name, note: String::new(), height: HEIGHT, spans }
    }

    /// The lane that shows when the group had no leader, and the number of its new leaders.
    fn leadership_lane(&self, group: &str) -> (Lane, usize) {
        let end = self.results.simulated_seconds;
        let is_own = |entry: &&JournalEntry| match entry.event {
            JournalEvent::NewLeader => group_of(&entry.subject) == group,
            JournalEvent::NoLeader => {
                entry.subject.strip_prefix("control plane of ").unwrap_or(&entry.subject) == group
            }
            _ => false,
        };
        let events = Vec::from_iter(self.results.logs.journal.iter().filter(is_own));
        let time = |at: usize| events.get(at).map_or(end, |entry| entry.t_s);
        let mut spans = Vec::new();
        let mut elections = 0;
        let mut leaderless = 0.0;
        for (at, entry) in events.iter().enumerate() {
            let period = (time(at), time(at + 1));
            if entry.event == JournalEvent::NoLeader {
                leaderless += period.1 - period.0;
                spans.push(Span::new(period, (0.0, 0.75), VERMILION));
                continue;
            }
            spans.push(Span::new(period, (0.0, 0.25), GREEN));
            if period.0 > 0.0 {
                elections += 1;
                spans.push(Span::new((period.0, period.0), (0.8, 1.0), INK));
            }
        }
        // A run without faults has no journal, but it has the total.
        let total = self.ranking.metrics.metric(("component", group), metric::LEADERLESS).map(|own| own.value);
        let note = match (events.is_empty(), total) {
            (true, Some(total)) => format!("no leader for {}", format::measured_duration(total)),
            (true, None) => String::new(),
            (false, _) => format!(
                "{}, no leader for {}",
                format::plural(elections as f64, "election"),
                format::measured_duration(leaderless)
            ),
        };
        (Lane { name: "leader".to_owned(), note, height: HEIGHT, spans }, elections)
    }
}

/// The names in order of their first appearance.
fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = std::collections::BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}
