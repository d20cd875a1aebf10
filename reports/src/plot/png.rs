//! Converts a chart from SVG to PNG at twice its size, using only the embedded font.

use png::{ColorType, Compression, Encoder, Filter};
use resvg::tiny_skia::{Pixmap, Transform};
use resvg::usvg::{Options, Tree};

use super::Plot;
use super::style::{REGULAR, SEMI_BOLD};

/// PNG pixels per SVG pixel. Doubling keeps charts sharp on high-density screens and in print.
const ZOOM: f32 = 2.0;

/// Renders `plot` as a PNG file.
///
/// # Panics
///
/// If the SVG in `plot` cannot be parsed. This never happens for a plot made by [`plots`](super::plots).
pub fn png(plot: &Plot) -> Vec<u8> {
    let tree = tree(&plot.svg);
    let width = (tree.size().width() * ZOOM).round() as u32;
    let height = (tree.size().height() * ZOOM).round() as u32;
    let mut pixmap = Pixmap::new(width, height).expect("a chart has a size");
    resvg::render(&tree, Transform::from_scale(ZOOM, ZOOM), &mut pixmap.as_mut());
    let mut file = Vec::new();
    let mut encoder = Encoder::new(&mut file, width, height);
    // A chart is opaque, so its premultiplied pixels need no conversion.
    encoder.set_color(ColorType::Rgba);
    encoder.set_compression(Compression::Fast);
    // Always use the `Up` filter, because most pixel rows repeat the row above. Trying every filter on each row would
    // double the encoding time.
    encoder.set_filter(Filter::Up);
    let written = encoder.write_header().and_then(|mut writer| writer.write_image_data(pixmap.data()));
    written.expect("writing to memory cannot fail");
    file
}

/// Parses an SVG with resvg, laying out its text in the embedded font.
pub(crate) fn tree(svg: &str) -> Tree {
    let mut options = Options::default();
    options.fontdb_mut().load_font_data(REGULAR.to_vec());
    options.fontdb_mut().load_font_data(SEMI_BOLD.to_vec());
    Tree::from_str(svg, &options).expect("the charts are well-formed SVG")
}
