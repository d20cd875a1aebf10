//! Builds heat maps of latency, utilisation and error rate over time, with one row per service or region.
//!
//! A heat map stays readable with more subjects than a line chart can show.

use sim_core::results::{Group, Series};

use super::subjects::empty_note;
use super::{Chooser, FIRST_REPLICATION};
use crate::figures::ranking::peak;
use crate::plot::chart::{Caption, Chart, HeatChart, HeatColumns};
use crate::words;

/// The maximum number of rows in a heat map.
const ROWS_MAX: usize = 24;
/// The colour scale is logarithmic if the values span more than this factor.
const WIDE_SPAN: f64 = 10.0;

/// A heat map of one column of a series.
struct Field {
    name: &'static str,
    series: &'static str,
    kind: &'static str,
    column: &'static str,
    /// If set, `column` is shown as a percentage of its sum with this column.
    complement: Option<&'static str>,
    title: &'static str,
    /// The minimum number of subjects. With fewer, a line chart is clearer.
    least: usize,
}

const FIELDS: [Field; 5] = [
    Field {
        name: "region-failures",
        series: "regions",
        kind: "region",
        column: "failed",
        complement: Some("ok"),
        title: "Error rate by client region",
        least: 3,
    },
    Field {
        name: "region-latency",
        series: "region_latency",
        kind: "region",
        column: "p99",
        complement: None,
        title: "p99 latency by client region",
        least: 3,
    },
    Field {
        name: "service-failures",
        series: "calls",
        kind: "service",
        column: "failed",
        complement: Some("ok"),
        title: "Error rate by service",
        least: 5,
    },
    Field {
        name: "service-cpu",
        series: "utilisation",
        kind: "service",
        column: "cpu",
        complement: None,
        title: "CPU utilisation by service",
        least: 5,
    },
    Field {
        name: "service-busy",
        series: "utilisation",
        kind: "service",
        column: "busy",
        complement: None,
        title: "Worker utilisation by service",
        least: 5,
    },
];

impl Chooser<'_> {
    /// The heat maps whose values vary.
    pub(super) fn fields(&self) -> Vec<Chart> {
        FIELDS.iter().filter_map(|field| self.field(field)).collect()
    }

    fn field(&self, field: &Field) -> Option<Chart> {
        let series = self.series(field.series, field.kind)?;
        let mut rows: Vec<(&Group, Vec<f64>)> =
            self.ranked(series).into_iter().filter_map(|group| Some((group, values(series, group, field)?))).collect();
        rows.retain(|(_, values)| values.iter().any(|value| value.is_finite()));
        let all = rows.len();
        rows.retain(|(_, values)| peak(values) > 0.0);
        let drawable = rows.len();
        self.ranking.sort(&mut rows, |&(group, ref values)| ((field.kind, &group.subject), peak(values)));
        rows.truncate(ROWS_MAX);
        let known = || rows.iter().flat_map(|(_, values)| values).copied().filter(|value| value.is_finite());
        let (least, most) = known().fold((f64::INFINITY, 0.0_f64), |(a, b), value| (a.min(value), b.max(value)));
        // A constant error rate is still worth showing if only some subjects have it.
        if all < field.least || drawable == 0 || (most <= least && drawable == all) {
            return None;
        }
        let unit = match field.complement {
            Some(_) => "%".to_owned(),
            None => series.columns.iter().find(|column| column.name == field.column)?.unit.clone(),
        };
        let ends = rows.iter().map(|(group, _)| &group.t_s).max_by_key(|ends| ends.len())?.clone();
        let logarithmic = least > 0.0 && most > WIDE_SPAN * least;
        let subjects: Vec<_> = rows.iter().map(|(group, _)| (field.kind, group.subject.as_str())).collect();
        let notes = [
            if self.results.replications > 1 { FIRST_REPLICATION.to_owned() } else { String::new() },
            self.root_note(&subjects),
            self.ranking.cut_note(field.kind, (ROWS_MAX, drawable), "highest peak"),
            empty_note(all - drawable, field.kind),
            if logarithmic { "logarithmic colour scale".to_owned() } else { String::new() },
        ];
        let caption = Caption::new(
            format!("{}-over-time", field.name),
            format!("{} over time", field.title),
            self.subtitle(&notes),
        );
        let labels = subjects.iter().map(|subject| self.label(*subject)).collect();
        let subjects = subjects.iter().map(|(kind, name)| ((*kind).to_owned(), (*name).to_owned())).collect();
        Some(Chart::Heat(HeatChart {
            caption,
            unit: words::printable(&unit),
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

/// The values of one row.
fn values(series: &Series, group: &Group, field: &Field) -> Option<Vec<f64>> {
    let column = |name: &str| {
        let at = series.columns.iter().position(|column| column.name == name)?;
        group.values.get(at)
    };
    let values = column(field.column)?;
    Some(match field.complement {
        // Divide by completed requests, not started ones: a request often fails in a later interval than it started in.
        Some(rest) => values.iter().zip(column(rest)?).map(|(part, rest)| 100.0 * part / (part + rest)).collect(),
        None => values.clone(),
    })
}
