//! Builds heat maps of latency, utilisation and error rate over time, with one row per service or region.
//!
//! A heat map stays readable with more services or regions than a line chart can show.

use sim_core::results::{Group, Series};

use super::Chooser;
use super::shown_services::empty_note;
use crate::format;
use crate::metrics_by_subject::subject_ranking::peak;
use crate::plot::chart::{Caption, Chart, HeatChart, HeatColumns};
use crate::summary::sample;

/// The maximum number of rows in a heat map.
const ROWS_MAX: usize = 24;
/// The colour scale is logarithmic if the values span more than this factor.
const WIDE_SPAN: f64 = 10.0;

/// A heat map of one column of a series.
struct HeatMapSpec {
    name: &'static str,
    series: &'static str,
    kind: &'static str,
    column: &'static str,
    /// If set, the heat map shows `100 * column / (column + complement)`, such as failed requests as a percentage of
    /// all.
    complement: Option<&'static str>,
    title: &'static str,
    /// The heat map is drawn only if it has at least this many rows. With fewer, a line chart is clearer.
    subjects_min: usize,
}

const HEAT_MAPS: [HeatMapSpec; 5] = [
    HeatMapSpec {
        name: "region-failures",
        series: "regions",
        kind: "region",
        column: "failed",
        complement: Some("ok"),
        title: "Error rate by client region",
        subjects_min: 3,
    },
    HeatMapSpec {
        name: "region-latency",
        series: "region_latency",
        kind: "region",
        column: "p99",
        complement: None,
        title: "p99 latency by client region",
        subjects_min: 3,
    },
    HeatMapSpec {
        name: "service-failures",
        series: "calls",
        kind: "service",
        column: "failed",
        complement: Some("ok"),
        title: "Error rate by service",
        subjects_min: 5,
    },
    HeatMapSpec {
        name: "service-cpu",
        series: "utilisation",
        kind: "service",
        column: "cpu",
        complement: None,
        title: "CPU utilisation by service",
        subjects_min: 5,
    },
    HeatMapSpec {
        name: "service-busy",
        series: "utilisation",
        kind: "service",
        column: "busy",
        complement: None,
        title: "Worker utilisation by service",
        subjects_min: 5,
    },
];

impl Chooser<'_> {
    /// Builds the heat maps, omitting any whose values are all the same.
    pub(super) fn heat_maps(&self) -> Vec<Chart> {
        HEAT_MAPS.iter().filter_map(|spec| self.heat_map(spec)).collect()
    }

    fn heat_map(&self, heat_map: &HeatMapSpec) -> Option<Chart> {
        let series = self.series(heat_map.series, heat_map.kind)?;
        let mut rows: Vec<(&Group, Vec<f64>)> = self
            .ranked(series)
            .into_iter()
            .filter_map(|group| Some((group, values(series, group, heat_map)?)))
            .collect();
        rows.retain(|(_, values)| values.iter().any(|value| value.is_finite()));
        let all = rows.len();
        rows.retain(|(_, values)| peak(values) > 0.0);
        let drawable = rows.len();
        self.ranking.sort(&mut rows, |&(group, ref values)| ((heat_map.kind, &group.subject), peak(values)));
        rows.truncate(ROWS_MAX);
        let known = || rows.iter().flat_map(|(_, values)| values).copied().filter(|value| value.is_finite());
        let (least, most) = known().fold((f64::INFINITY, 0.0_f64), |(a, b), value| (a.min(value), b.max(value)));
        // Skip a heat map whose values are all equal. The exception is a map from which all-zero rows were dropped: a
        // constant error rate on only some services is still worth showing.
        if all < heat_map.subjects_min || drawable == 0 || (most <= least && drawable == all) {
            return None;
        }
        let unit = match heat_map.complement {
            Some(_) => "%".to_owned(),
            None => series.columns.iter().find(|column| column.name == heat_map.column)?.unit.clone(),
        };
        let ends = rows.iter().map(|(group, _)| &group.t_s).max_by_key(|ends| ends.len())?.clone();
        let logarithmic = least > 0.0 && most > WIDE_SPAN * least;
        let subjects: Vec<_> = rows.iter().map(|(group, _)| (heat_map.kind, group.subject.as_str())).collect();
        let notes = [
            sample::qualifier(self.results),
            self.root_note(&subjects),
            self.ranking.cut_note(heat_map.kind, (ROWS_MAX, drawable), "highest peak"),
            empty_note(all - drawable, heat_map.kind),
            if logarithmic { "logarithmic colour scale".to_owned() } else { String::new() },
        ];
        let caption = Caption::new(
            format!("{}-over-time", heat_map.name),
            format!("{} over time", heat_map.title),
            self.subtitle(&notes),
        );
        let labels = subjects.iter().map(|subject| self.label(*subject)).collect();
        let subjects = subjects.iter().map(|(kind, name)| ((*kind).to_owned(), (*name).to_owned())).collect();
        Some(Chart::Heat(HeatChart {
            caption,
            unit: format::printable(&unit),
            rows: labels,
            columns: HeatColumns::Time(ends, subjects),
            values: rows.into_iter().map(|(_, values)| values).collect(),
            framed: Vec::new(),
            infeasible: Vec::new(),
            unavailable: Vec::new(),
            logarithmic,
        }))
    }
}

/// Returns the values over time of one heat map row.
fn values(series: &Series, group: &Group, spec: &HeatMapSpec) -> Option<Vec<f64>> {
    let column = |name: &str| {
        let at = series.columns.iter().position(|column| column.name == name)?;
        group.values.get(at)
    };
    let values = column(spec.column)?;
    Some(match spec.complement {
        // Divide by completed requests, not started ones: a request often fails in a later interval than it started in.
        Some(rest) => values.iter().zip(column(rest)?).map(|(part, rest)| 100.0 * part / (part + rest)).collect(),
        None => values.clone(),
    })
}
