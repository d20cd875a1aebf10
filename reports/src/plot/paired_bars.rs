//! Draws pairs of bars, such as the harm of a drill before and after a change.
//!
//! A bar shows a fraction of the largest value in the chart, and says its own value.

use std::cmp::Ordering;

use super::chart::Caption;
use super::primitives::Area;
use super::style::{AXIS, Anchor, Canvas, Font, GREEN, INK, VERMILION};
use super::titles_and_axes::{Header, small};

/// The heights of a row and of its bar, in pixels.
const ROW: f64 = 21.0;
const BAR: f64 = 14.0;

/// Pairs of values in which lower is better.
#[derive(Clone, Debug)]
pub(crate) struct PairChart {
    pub(crate) caption: Caption,
    /// The names of the first and the second bar.
    pub(crate) sides: [String; 2],
    pub(crate) pairs: Vec<Pair>,
}

#[derive(Clone, Debug)]
pub(crate) struct Pair {
    pub(crate) name: String,
    /// Each value with its text. A value is NaN if it was not measured.
    pub(crate) values: [(f64, String); 2],
}

impl PairChart {
    pub(super) fn describe(&self) -> String {
        let [first, second] = &self.sides;
        let sentence =
            |pair: &Pair| format!("{}: {first} {}, {second} {}.", pair.name, pair.values[0].1, pair.values[1].1);
        Vec::from_iter(self.pairs.iter().map(sentence)).join(" ")
    }
}

/// Renders pairs of bars as SVG.
pub(crate) fn svg(chart: &PairChart, canvas: &Canvas) -> String {
    let header = Header::new(&chart.caption, canvas);
    let muted = small(canvas);
    let face = Font { color: INK, ..muted };
    let bold = Font { bold: true, ..face };
    let texts = chart.pairs.iter().flat_map(|pair| &pair.values);
    let value_width = texts.map(|(_, text)| face.width(text)).fold(0.0, f64::max).min(0.4 * canvas.width);
    let left = canvas.margin + chart.sides.iter().map(|side| muted.width(side)).fold(0.0, f64::max) + 10.0;
    let longest = canvas.width - canvas.margin - value_width - 8.0 - left;
    let largest = chart.pairs.iter().flat_map(|pair| &pair.values).map(|(value, _)| *value).fold(0.0, f64::max);
    let height = 3.0 * ROW + 8.0;
    let top = header.height() + 0.6 * face.size;
    header.render(canvas, top + height * chart.pairs.len() as f64, |sheet| {
        for (at, Pair { name, values }) in chart.pairs.iter().enumerate() {
            let baseline = |row: usize| top + height * at as f64 + ROW * (row as f64 + 0.5) + 0.36 * face.size;
            let name = bold.fitted(name, canvas.width - 2.0 * canvas.margin);
            sheet.text(&name, bold, Anchor::Start, canvas.margin, baseline(0));
            let [first, second] = [values[0].0, values[1].0];
            let change = match second.partial_cmp(&first) {
                Some(Ordering::Greater) => VERMILION,
                Some(Ordering::Less) => GREEN,
                _ => AXIS,
            };
            let colors = [AXIS, change];
            for (side, (value, text)) in values.iter().enumerate() {
                let right = left + (longest * value / largest).max(1.0);
                let bottom = baseline(side + 1) - 0.36 * face.size + BAR / 2.0;
                sheet.text(&chart.sides[side], muted, Anchor::Start, canvas.margin, baseline(side + 1));
                sheet.rectangle(Area { left, right, top: bottom - BAR, bottom }, colors[side]);
                sheet.text(&face.fitted(text, value_width), face, Anchor::Start, right + 8.0, baseline(side + 1));
            }
        }
    })
}
