//! Converts a chart from SVG to PNG at twice its size, using only the embedded font.

use std::sync::LazyLock;

use gameday_raster::Painter;
use resvg::tiny_skia::{Pixmap, Transform};
use resvg::usvg::{Options, Tree};

use super::Plot;
use super::primitives::ROOT_STYLE;
use super::style::{REGULAR, SEMI_BOLD};

/// PNG pixels per SVG pixel. Doubling keeps charts sharp on high-density screens and in print.
const ZOOM: f32 = 2.0;

static PAINTER: LazyLock<Painter> = LazyLock::new(|| Painter::new([REGULAR, SEMI_BOLD]));

/// Renders `plot` as a PNG file.
///
/// # Panics
///
/// If the SVG in `plot` cannot be parsed. This never happens for a plot made by [`plots`](super::plots).
pub fn png(plot: &Plot) -> Vec<u8> {
    // A program can put any SVG in a plot, which then needs a general renderer.
    painted(&plot.svg).unwrap_or_else(|| rendered(&plot.svg).encode_png().expect("writing to memory cannot fail"))
}

/// The PNG file of `svg`, if it is one of our charts.
pub(super) fn painted(svg: &str) -> Option<Vec<u8>> {
    svg.contains(ROOT_STYLE).then(|| PAINTER.png(svg, ZOOM))?
}

pub(super) fn rendered(svg: &str) -> Pixmap {
    let tree = tree(svg);
    let width = (tree.size().width() * ZOOM).round() as u32;
    let height = (tree.size().height() * ZOOM).round() as u32;
    let mut pixmap = Pixmap::new(width, height).expect("a chart has a size");
    resvg::render(&tree, Transform::from_scale(ZOOM, ZOOM), &mut pixmap.as_mut());
    pixmap
}

/// Parses an SVG with resvg, laying out its text in the embedded font.
pub(crate) fn tree(svg: &str) -> Tree {
    let mut options = Options::default();
    options.fontdb_mut().load_font_data(REGULAR.to_vec());
    options.fontdb_mut().load_font_data(SEMI_BOLD.to_vec());
    Tree::from_str(svg, &options).expect("the charts are well-formed SVG")
}
