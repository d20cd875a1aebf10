//! Writes text in the fonts of a painter. Each glyph is rasterised once for all charts, and then copied.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rustybuzz::ttf_parser::{GlyphId, OutlineBuilder};
use rustybuzz::{Direction, Face, GlyphBuffer, ShapePlan, UnicodeBuffer, script};
use tiny_skia::{PathBuilder, Point, Transform};

use crate::canvas::{Canvas, Stencil};
use crate::palette::Color;

/// The number of positions within a pixel at which a glyph can start, in each direction.
const PHASES: f32 = 4.0;
/// The number of shaped texts that a font keeps.
const TEXTS_MAX: usize = 1_024;

struct Font {
    face: Face<'static>,
    plan: ShapePlan,
    /// The texts so far. The charts of a run share most labels.
    shaped: Mutex<BTreeMap<String, Arc<GlyphBuffer>>>,
}

impl Font {
    fn new(bytes: &'static [u8]) -> Font {
        let face = Face::from_slice(bytes, 0).expect("the file is a font");
        Font {
            plan: ShapePlan::new(&face, Direction::LeftToRight, Some(script::LATIN), None, &[]),
            face,
            shaped: Mutex::default(),
        }
    }

    fn shape(&self, words: &str) -> Arc<GlyphBuffer> {
        let shape = || {
            let mut buffer = UnicodeBuffer::new();
            buffer.push_str(words);
            buffer.set_direction(Direction::LeftToRight);
            buffer.set_script(script::LATIN);
            Arc::new(rustybuzz::shape_with_plan(&self.face, &self.plan, buffer))
        };

        let mut known = self.shaped.lock().expect("shaping does not panic");
        if known.len() == TEXTS_MAX {
            known.clear();
        }
        known.entry(words.to_owned()).or_insert_with(shape).clone()
    }
}

pub(crate) struct Text {
    pub(crate) words: String,
    /// A point on the baseline, and the fraction of the text's width that lies to the left of it.
    pub(crate) at: Point,
    pub(crate) anchor: f32,
    /// The size of the font, in pixels.
    pub(crate) size: f32,
    pub(crate) is_bold: bool,
}

/// The fonts of a painter, which the threads that paint charts share.
pub(crate) struct Glyphs {
    /// The regular and the bold font.
    fonts: [Font; 2],
    /// The glyphs so far, by their number, weight, size and position within a pixel. A space has no stencil.
    stencils: Mutex<BTreeMap<[u32; 5], Option<Arc<Stencil>>>>,
}

impl Glyphs {
    pub(crate) fn new(fonts: [&'static [u8]; 2]) -> Glyphs {
        Glyphs { fonts: fonts.map(Font::new), stencils: Mutex::default() }
    }

    pub(crate) fn write(&self, text: &Text, color: Color, canvas: &mut Canvas) {
        let font @ Font { face, .. } = &self.fonts[usize::from(text.is_bold)];
        let shaped = font.shape(&text.words);
        let scale = text.size / face.units_per_em() as f32;
        let width: i32 = shaped.glyph_positions().iter().map(|glyph| glyph.x_advance).sum();
        let mut pen = text.at.x - text.anchor * width as f32 * scale;
        for (glyph, position) in shaped.glyph_infos().iter().zip(shaped.glyph_positions()) {
            let origin = [pen + position.x_offset as f32 * scale, text.at.y - position.y_offset as f32 * scale];
            let [x, y] = origin.map(|own| (own * PHASES).round() / PHASES);
            let phase = Point::from_xy(x - x.floor(), y - y.floor());
            let key = [glyph.glyph_id, text.is_bold.into(), text.size.to_bits(), phase.x.to_bits(), phase.y.to_bits()];
            let draw = || stencil(face, GlyphId(glyph.glyph_id as u16), scale, phase).map(Arc::new);
            let known = self.stencils.lock().expect("drawing does not panic").entry(key).or_insert_with(draw).clone();
            if let Some(stencil) = known {
                canvas.stamp(&stencil, (x.floor() as i32, y.floor() as i32), color);
            }
            pen += position.x_advance as f32 * scale;
        }
    }
}

fn stencil(face: &Face<'_>, glyph: GlyphId, scale: f32, phase: Point) -> Option<Stencil> {
    let mut outline = Outline(PathBuilder::new());
    face.outline_glyph(glyph, &mut outline)?;
    Stencil::of(&outline.0.finish()?.transform(Transform::from_row(scale, 0.0, 0.0, -scale, phase.x, phase.y))?, true)
}

struct Outline(PathBuilder);

impl OutlineBuilder for Outline {
    fn move_to(&mut self, x: f32, y: f32) {
        self.0.move_to(x, y);
    }

    fn line_to(&mut self, x: f32, y: f32) {
        self.0.line_to(x, y);
    }

    fn quad_to(&mut self, x1: f32, y1: f32, x: f32, y: f32) {
        self.0.quad_to(x1, y1, x, y);
    }

    fn curve_to(&mut self, x1: f32, y1: f32, x2: f32, y2: f32, x: f32, y: f32) {
        self.0.cubic_to(x1, y1, x2, y2, x, y);
    }

    fn close(&mut self) {
        self.0.close();
    }
}
