//! Charts that one would show to a manager: SVG through plotters, PNG through resvg.
//!
//! [`plots`] looks at what the results hold and makes the charts that they can support. Nothing
//! depends on installed fonts or libraries, and the same results give the same bytes. What leads
//! from results to picture: `choose` (which charts), `chart` (a chart as data), `draw` (its
//! layout), `lanes` (what is behind the lines), `paint` (plotters), `png`; `windows` knows when faults were active.
//!
//! The style: a title that says what is shown, a subtitle that says of how many requests and from
//! which runs; horizontal grid lines only; names at the ends of the lines, not in a box; faults as
//! tinted lanes.

mod axis;
mod bars;
mod board;
mod chart;
mod choose;
mod data;
mod dots;
mod downsample;
mod draw;
mod frame;
mod graph;
mod heat;
mod labels;
mod lanes;
mod paint;
mod png;
mod scatter;
mod study;
pub(crate) mod style;
pub(crate) mod windows;

#[cfg(test)]
mod tests;

use chart::{Caption, Chart};
use sim_core::results::{Results, Series};
use sim_core::rng::hash_name;
use sim_core::study::StudyResults;

pub use png::png;
use style::{Canvas, PHONE, WIDE};

/// A chart, ready to be written to a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Plot {
    /// A name for its file, without extension: lower case, digits, hyphens.
    pub name: String,
    /// What it shows.
    pub title: String,
    /// What it shows to those who cannot see it: peaks and values in words. Plain text, not escaped.
    pub alt: String,
    /// The picture.
    pub svg: String,
}

/// A chart in all the forms that a page has of it.
pub(crate) struct PagePlot {
    /// For wide screens and paper.
    pub(crate) wide: Plot,
    pub(crate) phone: Plot,
    /// For the script, if it is over time.
    pub(crate) data: Option<serde_json::Value>,
}

/// The charts that `results` can support, the most important first.
pub fn plots(results: &Results) -> Vec<Plot> {
    drawn(&choose::files::charts(results), &WIDE)
}

/// A bad day and the same with a `change`, in one small picture; `None` if nobody asked for anything.
pub fn remedy(bad: &Results, mended: &Results, change: &str) -> Option<Plot> {
    drawn(&[choose::remedy::chart(bad, mended, change)?], &Canvas { width: 880.0, panel_height: 220.0, ..WIDE }).pop()
}

/// The charts of a run, for its page.
pub(crate) fn plots_for_page(results: &Results) -> Vec<PagePlot> {
    for_page(&choose::charts(results))
}

/// The charts that a study can support, the most important first; `variants` are its points over time.
pub fn study_plots(results: &StudyResults, variants: Option<&Series>) -> Vec<Plot> {
    drawn(&study::charts(results, variants), &WIDE)
}

/// The charts of a study, for its page.
pub(crate) fn study_plots_for_page(results: &StudyResults, variants: Option<&Series>) -> Vec<PagePlot> {
    for_page(&study::charts(results, variants))
}

fn for_page(charts: &[Chart]) -> Vec<PagePlot> {
    let pictures = drawn(charts, &WIDE).into_iter().zip(drawn(charts, &PHONE));
    pictures.zip(charts).map(|((wide, phone), chart)| PagePlot { wide, phone, data: data::of(chart) }).collect()
}

fn drawn(charts: &[Chart], canvas: &Canvas) -> Vec<Plot> {
    let plot = |chart: &Chart| Plot {
        name: file_name(charts, chart.caption()),
        title: chart.caption().title.clone(),
        alt: chart.alt(),
        svg: draw::svg(chart, canvas),
    };
    charts.iter().map(plot).collect()
}

/// The name of a chart's file. Subjects called "shop 1" and "shop-1" would share one: what their titles say
/// tells them apart, whichever comes first.
fn file_name(charts: &[Chart], caption: &Caption) -> String {
    let shared = charts.iter().filter(|other| other.caption().name == caption.name).count() > 1;
    let mark = if shared { format!("-{:08x}", hash_name(&caption.title) >> 32) } else { String::new() };
    format!("{}{mark}", caption.name)
}
