//! Paints the SVG elements that plotters writes for a chart.

use roxmltree::{Document, Node};
use tiny_skia::{PathBuilder, Point};

use crate::canvas::{Canvas, Stencil};
use crate::glyphs::{Glyphs, Text};
use crate::palette::Color;

/// The attributes that are painted. An element with any other is not of a chart.
const ATTRIBUTES: [&str; 17] = [
    "x",
    "y",
    "width",
    "height",
    "cx",
    "cy",
    "r",
    "points",
    "fill",
    "stroke",
    "stroke-width",
    "opacity",
    "dy",
    "text-anchor",
    "font-family",
    "font-size",
    "font-weight",
];

/// A polygon with more corners is a pale band along a line, whose edge needs no anti-aliasing.
const SMOOTH_CORNERS_MAX: usize = 64;

/// Paints a chart with `zoom` pixels per SVG pixel. Returns `None` if `svg` is not a chart.
pub(crate) fn paint(svg: &str, zoom: f32, glyphs: &Glyphs) -> Option<Canvas> {
    let document = Document::parse(svg).ok()?;
    let root = document.root_element();
    let [width, height] = [number(root, "width")?, number(root, "height")?].map(|size| (size * zoom).round() as usize);
    let drawn_width: f32 = root.attribute("viewBox")?.strip_prefix("0 0 ")?.split(' ').next()?.parse().ok()?;
    let scale = zoom * number(root, "width")? / drawn_width;
    let mut canvas = Canvas::white(width, height);
    for element in root.children().filter(Node::is_element) {
        let is_known = element.attributes().all(|own| ATTRIBUTES.contains(&own.name()));
        is_known.then(|| paint_element(element, scale, &mut canvas, glyphs))??;
    }
    Some(canvas)
}

/// Paints one element, whose lengths are multiplied by `scale`.
fn paint_element(element: Node<'_, '_>, scale: f32, canvas: &mut Canvas, glyphs: &Glyphs) -> Option<()> {
    let length = |name| Some(number(element, name)? * scale);
    let point = |x, y| Some(Point::from_xy(length(x)?, length(y)?));
    let points = || -> Option<Vec<Point>> {
        let point = |pair: &str| {
            let (x, y) = pair.split_once(',')?;
            Some(Point::from_xy(x.parse::<i32>().ok()? as f32 * scale, y.parse::<i32>().ok()? as f32 * scale))
        };
        element.attribute("points")?.split_whitespace().map(point).collect()
    };
    match (element.tag_name().name(), color(element, "fill"), color(element, "stroke")) {
        ("rect", Some(fill), None) => canvas.rectangle(point("x", "y")?, point("width", "height")?, fill),
        ("polygon", Some(fill), None) => polygon(&points()?).iter().for_each(|own| canvas.stamp(own, (0, 0), fill)),
        ("circle", Some(fill), None) => canvas.line(&[point("cx", "cy")?; 2], length("r")?, fill),
        ("polyline", None, Some(stroke)) => canvas.line(&points()?, length("stroke-width")? / 2.0, stroke),
        ("text", Some(fill), None) => {
            let size = length("font-size")?;
            let drop: f32 = element.attribute("dy")?.strip_suffix("em")?.parse().ok()?;
            let anchor =
                ["start", "middle", "end"].iter().position(|own| element.attribute("text-anchor") == Some(own))?;
            let text = Text {
                words: Vec::from_iter(element.text().unwrap_or_default().split_ascii_whitespace()).join(" "),
                at: point("x", "y")? + Point::from_xy(0.0, drop * size),
                anchor: anchor as f32 / 2.0,
                size,
                is_bold: element.attribute("font-weight") == Some("bold"),
            };
            glyphs.write(&text, fill, canvas);
        }
        _ => return None,
    }
    Some(())
}

fn polygon(corners: &[Point]) -> Option<Stencil> {
    let (first, others) = corners.split_first()?;
    let mut outline = PathBuilder::new();
    outline.move_to(first.x, first.y);
    others.iter().for_each(|corner| outline.line_to(corner.x, corner.y));
    Stencil::of(&outline.finish()?, corners.len() <= SMOOTH_CORNERS_MAX)
}

fn number(element: Node<'_, '_>, name: &str) -> Option<f32> {
    element.attribute(name)?.parse().ok()
}

/// The colour of the fill or the stroke, with the opacity of the element.
fn color(element: Node<'_, '_>, name: &str) -> Option<Color> {
    let [_, rgb @ ..] = u32::from_str_radix(element.attribute(name)?.strip_prefix('#')?, 16).ok()?.to_be_bytes();
    Some(Color { rgb, opacity: (255.0 * number(element, "opacity").unwrap_or(1.0)).round() as u8 })
}
