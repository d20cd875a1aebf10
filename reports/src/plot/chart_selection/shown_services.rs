//! Chooses which services, workloads or other entities a chart shows, following the shared
//! [ranking](crate::metrics_by_subject::subject_ranking), and assigns their labels and colours.

use plotters::style::RGBColor;
use sim_core::order::Order;
use sim_core::results::{Distribution, Group, Series};

use super::Chooser;
use crate::metrics_by_subject::subject_ranking::{Role, Subject, counted, peak};
use crate::plot::style::LINES;

/// The prefix that marks a root cause in a chart label. A suffix would be lost when a long label is truncated.
const ROOT_MARK: &str = "*";

impl<'a> Chooser<'a> {
    /// Returns a time series' per-entity groups: entities involved in incidents first, then by descending traffic.
    pub(super) fn ranked(&self, series: &'a Series) -> Vec<&'a Group> {
        let mut groups: Vec<&Group> = series.groups.iter().collect();
        self.ranking.sort_by_traffic(&series.kind, &mut groups);
        groups
    }

    /// Selects the entities whose `column` is plotted, and their colours. Also returns a subtitle note that explains
    /// the root-cause marker and counts omitted entities.
    pub(super) fn lines_of(&self, series: &'a Series, column: &str) -> (Vec<(&'a Group, RGBColor)>, String) {
        let kind = series.kind.as_str();
        let at = series.columns.iter().position(|known| known.name == column);
        let values = |group: &'a Group| at.and_then(|at| group.values.get(at)).map_or(&[][..], Vec::as_slice);
        let mut groups: Vec<(usize, &Group)> = self.ranked(series).into_iter().enumerate().collect();
        let all = groups.len();
        // For error budgets, the lowest value is the worst, and a line at zero must still be shown.
        let is_budget = series.name == "error_budget";
        if all > LINES.len() && !is_budget {
            groups.retain(|&(_, group)| values(group).iter().any(|value| value.abs() > 0.0));
        }
        let drawable = groups.len();
        let lowest = |group: &'a Group| values(group).iter().copied().fold(f64::NAN, f64::min);
        self.ranking.sort(&mut groups, |&(_, group)| {
            ((kind, &group.subject), if is_budget { -lowest(group) } else { peak(values(group)) })
        });
        groups.truncate(LINES.len());
        // Assign colours by overall rank instead of by this metric, so that a service keeps its colour across charts of
        // the same services.
        let mut places: Vec<usize> = groups.iter().map(|(place, _)| *place).collect();
        places.order_by_key(|place| *place);
        let color = |place: usize| LINES[places.partition_point(|other| *other < place)];
        let notes = [
            self.root_note(&groups.iter().map(|(_, group)| (kind, group.subject.as_str())).collect::<Vec<_>>()),
            self.ranking.cut_note(kind, (groups.len(), drawable), if is_budget { "lowest" } else { "highest peak" }),
            empty_note(all - drawable, kind),
        ];
        (groups.iter().map(|&(place, group)| (group, color(place))).collect(), joined(&notes))
    }

    /// Selects the latency distributions of `kind` to plot, among those with at least `samples` values. Also returns a
    /// subtitle note on root causes and omitted distributions.
    pub(super) fn latencies(&self, kind: &'a str, samples: u64) -> (Vec<&'a Distribution>, String) {
        let wanted = |distribution: &&Distribution| {
            distribution.kind == kind && distribution.name == "latency" && distribution.histogram.count() >= samples
        };
        let mut shown: Vec<&Distribution> = self.results.distributions.iter().filter(wanted).collect();
        let all = shown.len();
        self.ranking.sort(&mut shown, |&distribution| {
            let busy = self.ranking.metrics.traffic((kind, &distribution.subject));
            // If all lines fit, sort them by traffic so that their colours match the other charts. Otherwise, keep the
            // lines with the highest p99.
            (
                (kind, &distribution.subject),
                if all > LINES.len() { distribution.histogram.quantile(0.99) as f64 } else { busy },
            )
        });
        shown.truncate(LINES.len());
        let notes = [
            self.root_note(&shown.iter().map(|distribution| (kind, distribution.subject.as_str())).collect::<Vec<_>>()),
            self.ranking.cut_note(kind, (shown.len(), all), "highest p99"),
        ];
        (shown, joined(&notes))
    }

    /// Returns an entity's chart label: its name, prefixed with `*` if it is a root cause. [`Chooser::root_note`]
    /// explains the marker.
    pub(super) fn label(&self, subject: Subject<'_>) -> String {
        match self.ranking.root(subject) {
            Some(_) => format!("{ROOT_MARK} {}", subject.1),
            None => subject.1.to_owned(),
        }
    }

    /// Returns the subtitle note "* root cause" if `shown` includes a root cause, or else an empty string.
    pub(super) fn root_note(&self, shown: &[Subject<'_>]) -> String {
        let roots: Vec<Role> = shown.iter().filter_map(|subject| self.ranking.root(*subject)).collect();
        let role = roots.iter().find(|role| **role == Role::LikelyRootCause).or(roots.first());
        role.map_or_else(String::new, |role| format!("{ROOT_MARK} {}", role.label()))
    }
}

/// Returns a subtitle note that counts the entities omitted because all their values are zero or missing.
pub(super) fn empty_note(count: usize, kind: &str) -> String {
    if count == 0 { String::new() } else { format!("not shown: {} with no value above zero", counted(count, kind)) }
}

/// Joins the non-empty notes for use in a subtitle.
pub(super) fn joined(notes: &[String]) -> String {
    notes.iter().filter(|note| !note.is_empty()).map(String::as_str).collect::<Vec<_>>().join(" · ")
}
