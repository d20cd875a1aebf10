//! Builds the release charts: the traffic percentage, error rate and ready replicas of each version.

use sim_core::results::{Group, Series};

use super::{Chooser, LINES, Line, LineStyle, OWN_CHARTS, Panel, Scale, line};
use crate::format;
use crate::plot::chart::Chart;

/// The name of the time series that holds the per-version metrics.
pub(super) const SERIES: &str = "versions";

/// The column, title, unit and line style of each panel.
const PANELS: [(&str, &str, &str, LineStyle); 3] = [
    ("share", "traffic (%)", "%", LineStyle::Steps),
    ("error_rate", "error rate (%)", "%", LineStyle::Plain),
    ("ready", "ready replicas", "replicas", LineStyle::Steps),
];

/// The approximate number of ticks on a panel's vertical axis.
const TICKS: usize = 3;

impl Chooser<'_> {
    /// Charts all versions over time. There are several charts if there are more versions than colours.
    pub(super) fn versions(&self) -> Vec<Chart> {
        let Some(series) = self.series(SERIES, "version") else { return Vec::new() };
        let all = series.groups.len();
        let pages = all.div_ceil(LINES.len());
        // Distribute the versions evenly, so that no chart is nearly empty.
        let each = all.div_ceil(pages.max(1)).max(1);
        let shown = (each * OWN_CHARTS).min(all);
        let page = |(at, groups): (usize, &[Group])| {
            let note = match (pages, all - shown) {
                (0 | 1, _) => String::new(),
                (_, 0) => format!("{} to {} of {all} versions", at * each + 1, at * each + groups.len()),
                (_, more) => {
                    format!("{} to {} of {all} versions, {more} not shown", at * each + 1, at * each + groups.len())
                }
            };
            let number = if at == 0 { String::new() } else { format!("-{}", at + 1) };
            self.page(series, groups, &format!("{}{number}", format::slug(SERIES)), &note)
        };
        series.groups.chunks(each).take(OWN_CHARTS).enumerate().filter_map(page).collect()
    }

    /// Returns the service of a version such as "shop v2", so that the report's filters can toggle all versions of a
    /// service together.
    fn service_of(&self, version: &Group) -> Option<(String, String)> {
        let released = self.windows.iter().filter_map(|window| window.service.as_ref());
        let service = released.filter(|service| version.subject.starts_with(&format!("{service} "))).max()?;
        Some(("service".to_owned(), service.clone()))
    }

    /// One chart, for the versions in `groups`.
    fn page(&self, series: &Series, groups: &[Group], name: &str, note: &str) -> Option<Chart> {
        let panels = PANELS.iter().filter_map(|(column, label, unit, style)| {
            let lines = groups.iter().zip(LINES);
            let lines = lines.filter_map(|(group, color)| {
                let line = line(series, group, column, &group.subject, color, *style)?;
                Some(Line { subject: self.service_of(group), ..line })
            });
            let lines: Vec<Line> = lines.collect();
            let axis = Scale::Linear.axis(&lines, TICKS)?;
            Some(Panel { label: (*label).to_owned(), unit: (*unit).to_owned(), axis, lines })
        });
        let panels = panels.collect();
        self.over_time(name, "Traffic, error rate and replicas by version", panels, note)
    }
}
