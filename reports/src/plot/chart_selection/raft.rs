//! Builds the chart of a Raft group: the role and term of each member, the faults that hit it, and the elections.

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

/// A row of the table `members`: the time, member, role and term.
type Status<'a> = [&'a str; 4];

/// The name of a member's group, as the journal has it: "etcd" for "etcd member 2".
fn group_of(member: &str) -> &str {
    member.rsplit_once(" member ").map_or("control plane", |(group, _)| group)
}

impl Chooser<'_> {
    /// A chart for each Raft group in which a role or term changed, or a fault hit a member.
    pub(super) fn raft_groups(&self) -> Vec<Chart> {
        let statuses = self.results.entries("members", ["t_s", "member", "role", "term"]);
        let mut groups = distinct(statuses.iter().map(|[_, member, ..]| group_of(member)));
        self.ranking.sort(&mut groups, |group| (("component", *group), 0.0));
        groups.into_iter().filter_map(|group| self.raft_group(group, &statuses)).take(GROUPS_MAX).collect()
    }

    fn raft_group(&self, group: &str, statuses: &[Status<'_>]) -> Option<Chart> {
        let members = distinct(statuses.iter().map(|own| own[1]).filter(|member| group_of(member) == group));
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

    fn member_lane(&self, member: &str, statuses: &[Status<'_>]) -> Lane {
        let end = self.results.simulated_seconds;
        let mut own = Vec::from_iter(statuses.iter().filter(|own| own[1] == member));
        own.dedup_by(|next, kept| next[2..] == kept[2..]);
        let time = |at: usize| own.get(at).and_then(|status| status[0].parse().ok()).unwrap_or(end);
        let role = |(at, [_, _, role, term]): (usize, &&Status<'_>)| {
            let span = |color| Span::new((time(at), time(at + 1)), (FAULT_STRIP, 1.0), color);
            match *role {
                "leader" => span(HEAT[6]).labelled(format!("term {term}"), ON_DARK),
                "follower" => span(GRID).labelled(format!("term {term}"), INK),
                "down" => span(AXIS),
                _ => span(ORANGE),
            }
        };
        let faults = self.results.entries("faults", ["hit", "begun_s", "ended_s"]);
        let hits = faults.into_iter().filter(|[hit, ..]| hit.split("; ").any(|name| name == member));
        let hit = |[_, from, to]: [&str; 3]| {
            Some(Span::new((from.parse().ok()?, to.parse().unwrap_or(end)), (0.0, FAULT_STRIP), PURPLE))
        };
        let spans = own.iter().enumerate().map(role).chain(hits.filter_map(hit)).collect();
        let name = member.rfind("member ").map_or(member, |at| &member[at..]).to_owned();
        Lane { name, note: String::new(), height: HEIGHT, spans }
    }

    /// The lane that shows when the group had no leader, and the number of its new leaders.
    fn leadership_lane(&self, group: &str) -> (Lane, usize) {
        let end = self.results.simulated_seconds;
        let is_own = |[_, what, of]: &[&str; 3]| match *what {
            "leads" => group_of(of) == group,
            "no leader" => of.strip_prefix("control plane of ").unwrap_or(of) == group,
            _ => false,
        };
        let events = Vec::from_iter(self.results.entries("journal", ["t_s", "what", "of"]).into_iter().filter(is_own));
        let time = |at: usize| events.get(at).and_then(|event| event[0].parse().ok()).unwrap_or(end);
        let mut spans = Vec::new();
        let mut elections = 0;
        let mut leaderless = 0.0;
        for (at, [_, what, _]) in events.iter().enumerate() {
            let period = (time(at), time(at + 1));
            if *what == "no leader" {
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
