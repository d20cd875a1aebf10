//! Converts a chart from SVG to PNG at twice its size, using only the embedded font.

use std::sync::LazyLock;

use gameday_raster::Painter;

use super::Plot;
use super::style::{REGULAR, SEMI_BOLD};

/// PNG pixels per SVG pixel. Doubling keeps charts sharp on high-density screens and in print.
pub(super) const ZOOM: f32 = 2.0;

static PAINTER: LazyLock<Painter> = LazyLock::new(|| Painter::new([REGULAR, SEMI_BOLD]));

/// Renders `plot` as a PNG file.
pub fn png(plot: &Plot) -> Vec<u8> {
    PAINTER.png(&plot.svg, ZOOM).expect("a chart has only shapes that the painter knows")
}
