//! Paints the SVG of a chart as PNG. It is a crate of its own so that its pixel loops are optimised.
//!
//! A chart has only rectangles, lines with round joins, discs, polygons and text, in few colours. Painting just those takes
//! a fifth of the time of a general renderer. plotters would be fast too, but draws text poorly. Anything else is left to the
//! caller. The tests use resvg as the reference.

mod canvas;
mod glyphs;
mod palette;
mod shapes;

use png::{ColorType, Compression, Encoder, Filter};

use self::glyphs::Glyphs;

/// Paints charts in one family of fonts.
pub struct Painter {
    glyphs: Glyphs,
}

impl Painter {
    /// Creates a painter from the files of the regular and the bold font.
    ///
    /// # Panics
    ///
    /// If either is not a font.
    pub fn new(fonts: [&'static [u8]; 2]) -> Painter {
        Painter { glyphs: Glyphs::new(fonts) }
    }

    /// The PNG file of `svg`, with `zoom` pixels for each of its own. Returns `None` if it has anything that a chart lacks.
    pub fn png(&self, svg: &str, zoom: f32) -> Option<Vec<u8>> {
        let canvas = shapes::paint(svg, zoom, &self.glyphs)?;
        let mut file = Vec::new();
        let mut encoder = Encoder::new(&mut file, canvas.width as u32, canvas.height as u32);
        encoder.set_color(ColorType::Indexed);
        encoder.set_palette(canvas.palette.colors.as_flattened());
        encoder.set_compression(Compression::Fast);
        // Most rows repeat the row above. Trying every filter on each row would double the encoding time.
        encoder.set_filter(Filter::Up);
        encoder.write_header().and_then(|mut writer| writer.write_image_data(&canvas.pixels)).ok()?;
        Some(file)
    }
}
