//! An opaque image, and the shapes that a chart paints on it.

use std::ops::Range;

use tiny_skia::{FillRule, Mask, Path, Point, Transform};

use crate::palette::{COVERED, Color, Palette, WHITE};

/// How much of each pixel a shape covers, and the position of the first pixel.
pub(crate) struct Stencil {
    mask: Mask,
    corner: (i32, i32),
}

impl Stencil {
    /// The area within `outline`. Unless it `is_smooth`, a pixel is covered wholly or not at all, which is faster.
    pub(crate) fn of(outline: &Path, is_smooth: bool) -> Option<Stencil> {
        let area = outline.bounds().round_out()?;
        let mut mask = Mask::new(area.width(), area.height())?;
        mask.fill_path(
            outline,
            FillRule::Winding,
            is_smooth,
            Transform::from_translate(-area.x() as f32, -area.y() as f32),
        );
        Some(Stencil { mask, corner: (area.x(), area.y()) })
    }
}

pub(crate) struct Canvas {
    pub(crate) width: usize,
    pub(crate) height: usize,
    /// The index of each pixel's colour in `palette`.
    pub(crate) pixels: Vec<u8>,
    pub(crate) palette: Palette,
    /// How much of each pixel the line that is being painted covers.
    coverage: Vec<u8>,
}

impl Canvas {
    pub(crate) fn white(width: usize, height: usize) -> Canvas {
        Canvas {
            width,
            height,
            pixels: vec![WHITE; width * height],
            palette: Palette::new(),
            coverage: vec![0; width * height],
        }
    }

    pub(crate) fn rectangle(&mut self, corner: Point, size: Point, color: Color) {
        let end = corner + size;
        let mut brush = self.palette.brush(color);
        // How much of the pixel `at` lies between `from` and `to`.
        let covered = |at: usize, from: f32, to: f32| limited(to - at as f32) - limited(from - at as f32);
        let columns = corner.x as usize..(end.x.ceil() as usize).min(self.width);
        for row in (corner.y as usize..(end.y.ceil() as usize).min(self.height)).filter(|_| !columns.is_empty()) {
            let steps = covered(row, corner.y, end.y) * f32::from(COVERED);
            let line = &mut self.pixels[row * self.width..][columns.clone()];
            let [first, last] = [0, line.len() - 1]
                .map(|at| brush.over(line[at], (covered(columns.start + at, corner.x, end.x) * steps + 0.5) as u8));
            match (steps + 0.5) as u8 {
                COVERED if color.opacity == u8::MAX => line.fill(brush.over(WHITE, COVERED)),
                steps => line.iter_mut().for_each(|pixel| *pixel = brush.over(*pixel, steps)),
            }
            (line[0], line[columns.len() - 1]) = (first, last);
        }
    }

    /// Paints everything within `radius` of the line through `points`, which gives round joins and ends.
    pub(crate) fn line(&mut self, points: &[Point], radius: f32, color: Color) {
        // A pixel whose centre is this far from the line is not covered at all.
        let reach = radius + 0.5;
        // The spans are collected first, so that a pixel that several segments cover is painted once.
        let mut spans = Vec::new();
        for (from, to) in points.iter().zip(points.iter().skip(1)) {
            self.cover_segment(*from, *to, reach, &mut spans);
        }
        let mut brush = self.palette.brush(color);
        let (pixels, coverage) = (&mut self.pixels[..], &mut self.coverage[..]);
        for Range { start, end } in spans {
            for at in start..end {
                pixels[at] = brush.over(pixels[at], coverage[at]);
                coverage[at] = 0;
            }
        }
    }

    /// Raises the coverage of the pixels within `reach` of a segment, and adds their indices to `spans`.
    fn cover_segment(&mut self, from: Point, to: Point, reach: f32, spans: &mut Vec<Range<usize>>) {
        let length = from.distance(to);
        let (run, rise) = if length > 0.0 { ((to.x - from.x) / length, (to.y - from.y) / length) } else { (1.0, 0.0) };
        let (slope, spread) = (run / rise, reach / rise.abs());
        let (left, right) = ((from.x.min(to.x) - reach).max(0.0), (from.x.max(to.x) + reach).min(self.width as f32));
        for row in (from.y.min(to.y) - reach) as usize..((from.y.max(to.y) + reach + 1.0) as usize).min(self.height) {
            let y = row as f32 + 0.5 - from.y;
            // For a level line, the crossing is NaN or infinite, and `left` and `right` apply.
            let crossing = from.x + y * slope;
            let start = if crossing - spread > left { crossing - spread } else { left };
            let end = if crossing + spread < right { crossing + spread } else { right };
            let [start, end] = [(start + 0.5) as u32, (end + 0.5) as u32];
            if start >= end {
                continue;
            }
            let span = row * self.width + start as usize..row * self.width + end as usize;
            let x = start as f32 + 0.5 - from.x;
            let (mut along, mut across) = (x * run + y * rise, x * rise - y * run);
            for covered in &mut self.coverage[span.clone()] {
                let beyond = if along < 0.0 { along } else { along - length };
                let is_beside = along >= 0.0 && beyond <= 0.0;
                let distance = if is_beside { across.abs() } else { (across * across + beyond * beyond).sqrt() };
                *covered = (*covered).max((limited(reach - distance) * COVERED as f32 + 0.5) as u8);
                (along, across) = (along + run, across + rise);
            }
            spans.push(span);
        }
    }

    /// Paints `color` through `stencil`, which is moved by `offset`.
    pub(crate) fn stamp(&mut self, stencil: &Stencil, offset: (i32, i32), color: Color) {
        let mut brush = self.palette.brush(color);
        let (left, top) = (stencil.corner.0 + offset.0, stencil.corner.1 + offset.1);
        let lines = stencil.mask.data().chunks(stencil.mask.width() as usize);
        for (row, line) in (top..self.height as i32).zip(lines).filter(|(row, _)| *row >= 0) {
            let pixels = &mut self.pixels[row as usize * self.width..][..self.width];
            let visible = line.get((-left).max(0) as usize..).unwrap_or_default();
            for (pixel, covered) in pixels.get_mut(left.max(0) as usize..).unwrap_or_default().iter_mut().zip(visible) {
                if *covered > 0 {
                    *pixel = brush.over(*pixel, *covered >> 4);
                }
            }
        }
    }
}

/// `share`, limited to the range from 0 to 1.
#[inline(always)]
fn limited(share: f32) -> f32 {
    let share = if share > 0.0 { share } else { 0.0 };
    if share < 1.0 { share } else { 1.0 }
}
