//! The charts of journeys: their outcomes over time, and their funnel.

use sim_core::metric::journey::COMPLETED;

use super::{Chooser, OWN_CHARTS, Scale, line};
use crate::plot::chart::{Bar, BarChart, Caption, Chart, LineStyle};
use crate::plot::style::{AXIS, GREEN, VERMILION};
use crate::{format, metrics_by_subject};

pub(super) const SERIES: &str = "journeys";

impl Chooser<'_> {
    pub(super) fn journeys(&self) -> Vec<Chart> {
        let Some(series) = self.series(SERIES, "workload") else { return Vec::new() };
        let styles = [
            ("lost", VERMILION, LineStyle::Filled),
            ("completed", GREEN, LineStyle::Plain),
            ("started", AXIS, LineStyle::Backdrop),
        ];

        let mut charts = Vec::new();
        for group in series.groups.iter().take(OWN_CHARTS) {
            let lines =
                styles.into_iter().filter_map(|(name, color, style)| line(series, group, name, name, color, style));
            let Some(panel) = self.panel(series, "started", lines.collect(), Scale::Linear) else { continue };
            let name = format!("journeys-{}", format::slug(&group.subject));
            charts.extend(self.over_time(&name, &format!("Journeys of {}", group.subject), vec![panel], ""));
            charts.push(self.funnel(&group.subject));
        }
        charts
    }

    fn funnel(&self, workload: &str) -> Chart {
        let steps = self.results.logs.funnel.iter().filter(|row| row.workload == workload);
        let stages = steps
            .map(|row| (row.step.as_str(), format!("steps.{}.reached", row.step)))
            .chain([("completed", COMPLETED.to_owned())]);

        let mut bars = Vec::new();
        for (label, metric) in stages {
            if let Some(users) = self.results.figure("workload", workload, &metric) {
                bars.push(Bar {
                    label: label.to_owned(),
                    value: users.value,
                    interval: metrics_by_subject::interval(users),
                });
            }
        }

        let subtitle = "users who reached each step, per replication".to_owned();
        let caption =
            Caption::new(format!("funnel-{}", format::slug(workload)), format!("Funnel of {workload}"), subtitle);
        Chart::Bars(BarChart { caption, unit: "users".to_owned(), bars, limit: None })
    }
}
