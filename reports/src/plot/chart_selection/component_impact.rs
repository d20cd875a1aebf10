//! Builds the overview panel for a component's incident, such as a backlog or lost writes, which the traffic and
//! latency panels do not show.

use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::results::{DegradedPeriod, Group, Series};

use super::{Chooser, Scale, line};
use crate::plot::chart::{LineStyle, Panel};
use crate::plot::style::VERMILION;

/// Returns the names of the built-in components' time series that measure this kind of harm.
fn series_of(harm: Harm) -> &'static [&'static str] {
    match harm {
        Harm::Backlog => &["lag", "waiting", "unacknowledged"],
        Harm::DeadLetters => &[metric::DEAD_LETTERS, metric::DROPPED, metric::SKIPPED, "expired", "flushed"],
        Harm::Redelivery => &["redelivered", metric::HANDLED_AGAIN, "retried"],
        Harm::RepeatedOperations => &[metric::DONE_AGAIN],
        Harm::LostWrites => &[metric::LOST, metric::DESTROYED],
        Harm::StaleReads => &[metric::STALE],
        _ => &[],
    }
}

fn peak(group: &Group) -> f64 {
    group.values[0].iter().copied().fold(0.0, f64::max)
}

impl Chooser<'_> {
    /// Builds a panel for the worst component incident, plotting whichever of its related time series has the highest
    /// peak.
    pub(super) fn harm_panel(&self) -> Option<Panel> {
        let shown = |incident: &DegradedPeriod| -> Option<(&Series, &Group)> {
            let all = series_of(incident.harm()).iter().filter_map(|name| self.series(name, "component"));
            let own = all.filter_map(|series| {
                Some((series, series.groups.iter().find(|group| group.subject == incident.subject)?))
            });
            own.filter(|(_, group)| peak(group) > 0.0).max_by(|a, b| peak(a.1).total_cmp(&peak(b.1)))
        };
        let (harm, (series, group)) =
            self.results.troubles.iter().find_map(|incident| Some((incident.harm(), shown(incident)?)))?;
        let lines = line(series, group, &series.name, &group.subject, VERMILION, LineStyle::Plain);
        let mut panel = self.panel(series, &series.name, lines.into_iter().collect(), Scale::Linear)?;
        panel.label = format!("{} of {}, {}", harm.label(), group.subject, panel.label);
        Some(panel)
    }
}
