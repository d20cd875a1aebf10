//! Drawing primitives in display pixels, on top of plotters' SVG backend.
//!
//! plotters uses integer coordinates, so everything is drawn [`SCALE`] times larger. The SVG keeps that size as its
//! `viewBox` and has the display size as its width and height, which keeps lines smooth.

use plotters::coord::Shift;
use plotters::prelude::{
    Cartesian2d, Circle, DrawingArea, IntoDrawingArea, PathElement, Polygon, Rectangle, SVGBackend,
};
use plotters::style::{Color, RGBColor, ShapeStyle};

use super::axis::Axis;
use super::style::{Anchor, Font, PAPER, SCALE};
use crate::format;

/// The height of an error bar's end caps, in pixels.
const CAP: f64 = 8.0;
/// The attributes of the root element that all shapes and text inherit.
const ROOT_STYLE: &str = r#"stroke-linejoin="round" stroke-linecap="round" font-variant-numeric="tabular-nums""#;

/// A box in pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Area {
    pub(crate) left: f64,
    pub(crate) top: f64,
    pub(crate) right: f64,
    pub(crate) bottom: f64,
}

/// An SVG drawing surface.
pub(crate) struct Sheet<'a> {
    area: DrawingArea<SVGBackend<'a>, Shift>,
}

/// Renders a `width` by `height` pixel SVG by calling `paint` on a white background.
pub(crate) fn svg(width: f64, height: f64, paint: impl FnOnce(&Sheet<'_>)) -> String {
    let mut text = String::new();
    {
        let area =
            SVGBackend::with_string(&mut text, (scaled(width) as u32, scaled(height) as u32)).into_drawing_area();
        let sheet = Sheet { area };
        sheet.rectangle(Area { left: 0.0, top: 0.0, right: width, bottom: height }, PAPER);
        paint(&sheet);
        sheet.area.present().expect("writing to a String cannot fail");
    }
    let drawn = format!("<svg width=\"{}\" height=\"{}\" ", scaled(width), scaled(height));
    let shown = format!("<svg width=\"{width}\" height=\"{height}\" {ROOT_STYLE} ");
    text.replacen(&drawn, &shown, 1).replace(" opacity=\"1\"", "")
}

impl<'a> Sheet<'a> {
    /// A view of `area` that takes data coordinates on the axes `x` and `y`.
    pub(crate) fn plane(&self, area: Area, x: &Axis, y: &Axis) -> Plane<'a> {
        let pixels = (scaled(area.left)..scaled(area.right), scaled(area.bottom)..scaled(area.top));
        Plane { area: self.area.apply_coord_spec(Cartesian2d::new(x.clone(), y.clone(), pixels)), floor: y.from }
    }

    pub(crate) fn rectangle(&self, area: Area, color: RGBColor) {
        self.tint(area, color, 1.0);
    }

    /// Draws a translucent rectangle.
    pub(crate) fn tint(&self, area: Area, color: RGBColor, opacity: f64) {
        let corners = [(scaled(area.left), scaled(area.top)), (scaled(area.right), scaled(area.bottom))];
        self.area.draw(&Rectangle::new(corners, color.mix(opacity).filled())).expect("writing to a String cannot fail");
    }

    pub(crate) fn line(&self, points: &[(f64, f64)], color: RGBColor, width: f64) {
        let points: Vec<(i32, i32)> = points.iter().map(|(x, y)| (scaled(*x), scaled(*y))).collect();
        self.area.draw(&PathElement::new(points, pen(color, 1.0, width))).expect("writing to a String cannot fail");
    }

    /// Draws a horizontal error bar at the height `y`.
    pub(crate) fn whisker(&self, (low, high): (f64, f64), y: f64, color: RGBColor, width: f64) {
        self.line(&[(low, y), (high, y)], color, width);
        for cap in [low, high] {
            self.line(&[(cap, y - CAP / 2.0), (cap, y + CAP / 2.0)], color, width);
        }
    }

    /// Draws a filled circle centred on `(x, y)`.
    pub(crate) fn disc(&self, x: f64, y: f64, radius: f64, color: RGBColor) {
        let disc = Circle::new((scaled(x), scaled(y)), scaled(radius), color.filled());
        self.area.draw(&disc).expect("writing to a String cannot fail");
    }

    /// Draws a rectangle's outline.
    pub(crate) fn frame(&self, area: Area, color: RGBColor, width: f64) {
        let Area { left, top, right, bottom } = area;
        self.line(&[(left, top), (right, top), (right, bottom), (left, bottom), (left, top)], color, width);
    }

    /// Draws a translucent polygon.
    pub(crate) fn shape(&self, outline: &[(f64, f64)], color: RGBColor, opacity: f64) {
        let outline: Vec<(i32, i32)> = outline.iter().map(|(x, y)| (scaled(*x), scaled(*y))).collect();
        self.area.draw(&Polygon::new(outline, color.mix(opacity))).expect("writing to a String cannot fail");
    }

    /// Writes `text` with its baseline at `y`.
    pub(crate) fn text(&self, text: &str, face: Font, anchor: Anchor, x: f64, y: f64) {
        if text.is_empty() {
            return;
        }
        // Convert the baseline to the top position that plotters expects, which is 0.76 em higher.
        let top = y - 0.76 * face.size;
        let position = (scaled(x), scaled(top));
        self.area
            .draw_text(&format::printable(text), &face.font(anchor), position)
            .expect("writing to a String cannot fail");
    }
}

/// A region of the SVG drawing that is addressed in data coordinates instead of pixels.
pub(crate) struct Plane<'a> {
    area: DrawingArea<SVGBackend<'a>, Cartesian2d<Axis, Axis>>,
    /// The lowest value of the vertical axis.
    floor: f64,
}

impl Plane<'_> {
    pub(crate) fn curve(&self, points: &[(f64, f64)], color: RGBColor, opacity: f64, width: f64) {
        let path = PathElement::new(points, pen(color, opacity, width));
        self.area.draw(&path).expect("writing to a String cannot fail");
    }

    /// Shades a band whose points are given as (x, lower bound, upper bound).
    pub(crate) fn band(&self, band: &[(f64, f64, f64)], color: RGBColor, opacity: f64) {
        for known in band.split(|point| !(point.1.is_finite() && point.2.is_finite())).filter(|part| part.len() > 1) {
            let upper = known.iter().map(|point| (point.0, point.2));
            let lower = known.iter().rev().map(|point| (point.0, point.1));
            let outline: Vec<(f64, f64)> = upper.chain(lower).collect();
            self.area.draw(&Polygon::new(outline, color.mix(opacity))).expect("writing to a String cannot fail");
        }
    }

    /// Shades the area between a curve and the bottom of the plot.
    pub(crate) fn tint(&self, points: &[(f64, f64)], color: RGBColor, opacity: f64) {
        let (Some(first), Some(last)) = (points.first(), points.last()) else { return };
        let mut outline = vec![(first.0, self.floor)];
        outline.extend_from_slice(points);
        outline.push((last.0, self.floor));
        self.area.draw(&Polygon::new(outline, color.mix(opacity))).expect("writing to a String cannot fail");
    }
}

impl Area {
    /// Converts a value on a horizontal axis to an x coordinate in pixels.
    pub(crate) fn x(&self, axis: &Axis, value: f64) -> f64 {
        self.left + axis.place(value) * (self.right - self.left)
    }

    /// Converts a value on a vertical axis to a y coordinate in pixels.
    pub(crate) fn y(&self, axis: &Axis, value: f64) -> f64 {
        self.bottom - axis.place(value) * (self.bottom - self.top)
    }

    /// Converts a data point to pixel coordinates.
    pub(crate) fn spot(&self, x: &Axis, y: &Axis, at: (f64, f64)) -> (f64, f64) {
        (self.x(x, at.0), self.y(y, at.1))
    }

    pub(crate) fn overlaps(&self, other: &Area) -> bool {
        self.left < other.right && other.left < self.right && self.top < other.bottom && other.top < self.bottom
    }
}

/// The pen that draws a line `width` pixels wide.
fn pen(color: RGBColor, opacity: f64, width: f64) -> ShapeStyle {
    ShapeStyle { color: color.mix(opacity), filled: false, stroke_width: scaled(width) as u32 }
}

/// Converts display pixels to plotters' scaled integer coordinates.
fn scaled(pixels: f64) -> i32 {
    (pixels * SCALE).round() as i32
}
