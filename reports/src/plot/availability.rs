//! Builds the chart of the causes of downtime.

use super::chart::{Bar, BarChart, Caption, Chart};
use super::{Plot, on_page};
use crate::availability::{Availability, Subject, downtime};
use crate::format;

/// The chart of each workload and Raft group that has any downtime.
pub fn cause_plots(result: &Availability) -> Vec<Plot> {
    let charts = Vec::from_iter(result.subjects().into_iter().filter_map(|subject| chart(result, subject)));
    on_page(&charts).into_iter().map(|plot| plot.wide).collect()
}

pub(crate) fn chart(result: &Availability, subject: &Subject) -> Option<Chart> {
    let (unit, per_minute) = match subject.causes.first()?.downtime_min {
        ..2.0 => ("s", 60.0),
        300.0.. => ("h", 1.0 / 60.0),
        _ => ("min", 1.0),
    };
    let bars = subject.causes.iter().map(|cause| Bar {
        label: cause.name.clone(),
        value: per_minute * cause.downtime_min,
        interval: None,
    });

    let budget = subject
        .slo
        .as_ref()
        .map(|slo| format!(" · the red line is the error budget of {}", downtime(slo.error_budget_min)));
    let caption = Caption::new(
        format!("causes-{}", format::slug(&subject.title)),
        format!("Downtime {} by cause", result.period()),
        format!("{}{}", subject.title, budget.unwrap_or_default()),
    );
    Some(Chart::Bars(BarChart {
        caption: Caption { key: subject.title.clone(), ..caption },
        unit: unit.to_owned(),
        bars: bars.collect(),
        limit: subject.slo.as_ref().map(|slo| per_minute * slo.error_budget_min),
    }))
}
