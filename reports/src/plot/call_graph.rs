//! Lays out and draws the call graph as layers of boxes.
//!
//! Workloads are in the top layer, and each service is one layer below its lowest caller. Within a layer, boxes are
//! ordered by the positions of their neighbours to reduce crossings (the barycentre heuristic of Sugiyama, Tagawa and
//! Toda, 1981). Edges that span several layers pass between the boxes, and an edge that closes a cycle points upwards.
//! The layout is deterministic.

use std::collections::VecDeque;

use sim_core::order::Order;

use super::chart::{GraphChart, GraphEdge, GraphNode, NodeStyle};
use super::primitives::{Area, Sheet, svg as sheet};
use super::style::{AXIS, Anchor, BLUE, Canvas, Font, INK, PAPER, QUIET_LANE, VERMILION};
use super::titles_and_axes::{Header, small};
use crate::format;

/// An edge or box is drawn in red if its error rate is at least this percentage.
pub(super) const FAILING: f64 = 1.0;
/// The maximum width of a box (`BOX_MAX`) and the gap between boxes (`GAP`), in pixels.
const BOX_MAX: f64 = 210.0;
const GAP: f64 = 14.0;
/// The edges that pass through a layer get `GAP` pixels each, but together at most this fraction of its width.
const PASSING_MAX: f64 = 0.25;
/// Half the width, in pixels, of the translucent band that highlights the path to a root cause.
const HIGHLIGHT: f64 = 7.0;
/// The number of passes that reorder the boxes within each layer to reduce edge crossings.
const SWEEPS: usize = 4;
/// The maximum number of boxes in a layer, on wide and narrow charts. A larger layer is split, so that the edges to
/// its lower part pass between the boxes of its upper part.
const ABREAST: (usize, usize) = (6, 3);

/// Renders a call graph as SVG.
pub(crate) fn svg(chart: &GraphChart, canvas: &Canvas) -> String {
    let header = Header::new(&chart.caption, canvas);
    let face = small(canvas);
    let plan = Plan::new(chart, if canvas.is_narrow() { ABREAST.1 } else { ABREAST.0 });
    let rows = plan.rows(chart);
    let between = 4.6 * face.size;
    let mut top = header.height() + face.size;
    let mut places = vec![Area { left: 0.0, right: 0.0, top: 0.0, bottom: 0.0 }; plan.depth.len()];
    let mut texts = vec![Vec::new(); chart.nodes.len()];
    for nodes in &rows {
        let boxes = nodes.iter().filter(|node| **node < chart.nodes.len()).count();
        let width = canvas.width - 2.0 * canvas.margin;
        let passing = GAP.min(PASSING_MAX * width / (nodes.len() - boxes) as f64);
        let slot = (width - passing * (nodes.len() - boxes) as f64) / boxes as f64;
        let box_width = (slot - GAP).min(BOX_MAX);
        let mut lines = 0;
        for &node in nodes.iter().filter(|node| **node < chart.nodes.len()) {
            texts[node] = box_text(&chart.nodes[node], face, box_width - 6.0);
            lines = lines.max(texts[node].len());
        }
        let bottom = top + face.size * (1.4 * lines as f64 + 0.9);
        let mut left = canvas.margin;
        for &node in nodes {
            let room = if node < chart.nodes.len() { slot } else { passing };
            let width = if node < chart.nodes.len() { box_width } else { 0.0 };
            let middle = left + room / 2.0;
            places[node] = Area { left: middle - width / 2.0, right: middle + width / 2.0, top, bottom };
            left += room;
        }
        top = bottom + between;
    }
    let bottom = top - between;
    sheet(canvas.width, (bottom + canvas.margin).ceil(), |sheet| {
        header.paint(sheet);
        let most = chart.edges.iter().filter_map(|edge| edge.rate).fold(0.0, f64::max);
        let mut routes: Vec<Vec<(f64, f64)>> = plan.paths.iter().map(|path| route(path, &places)).collect();
        for ((edge, route), path) in chart.edges.iter().zip(&mut routes).zip(&plan.paths) {
            if path[0] != edge.from {
                // Shift the ends of an upward edge, so that it does not cover a downward edge between the same boxes.
                route.reverse();
                [0, route.len() - 1].into_iter().for_each(|end| route[end].0 += GAP);
            }
            if edge.is_marked {
                route.windows(2).for_each(|step| paint_highlight(sheet, step[0], step[1]));
            }
        }
        for (edge, route) in chart.edges.iter().zip(&routes) {
            paint_edge(sheet, edge, route, most);
        }
        for ((node, area), text) in chart.nodes.iter().zip(&places).zip(&texts) {
            paint_box(sheet, node, *area, text);
        }
        paint_labels(sheet, &chart.edges, &routes, &places[..chart.nodes.len()], canvas);
    })
}

/// The assignment of boxes to layers, and the path of each edge through them.
struct Plan {
    /// The layer of each box, followed by the layer of each dummy node. A dummy node marks where an edge passes through
    /// a layer.
    depth: Vec<usize>,
    /// For each edge, the indices of its upper box, its dummy node in each intermediate layer, and its lower box.
    paths: Vec<Vec<usize>>,
}

impl Plan {
    /// Places each box below its lowest caller, in layers of at most `abreast` boxes.
    fn new(chart: &GraphChart, abreast: usize) -> Plan {
        let mut depth = vec![0_usize; chart.nodes.len()];
        let ends = downward(chart);
        // Repeatedly push each callee below its callers. The edges are acyclic, so each pass settles at least one more
        // layer. One pass per node is therefore enough.
        for _ in 0..chart.nodes.len() {
            for &(upper, lower) in &ends {
                depth[lower] = depth[lower].max(depth[upper] + 1).min(chart.nodes.len());
            }
        }
        let mut depth = split_layers(&depth, abreast);
        let mut paths = Vec::new();
        for &(upper, lower) in &ends {
            let mut path = vec![upper];
            for layer in depth[upper] + 1..depth[lower] {
                path.push(depth.len());
                depth.push(layer);
            }
            path.push(lower);
            paths.push(path);
        }
        Plan { depth, paths }
    }

    /// The nodes of each row, from left to right.
    fn rows(&self, chart: &GraphChart) -> Vec<Vec<usize>> {
        let mut layers = vec![Vec::new(); self.depth.iter().copied().max().unwrap_or(0) + 1];
        self.depth.iter().enumerate().for_each(|(node, depth)| layers[*depth].push(node));
        let weight = |node: usize| chart.nodes.get(node).map_or(0.0, |node| node.weight);
        for layer in &mut layers {
            layer.order_by(|a: &usize, b: &usize| weight(*b).total_cmp(&weight(*a)).then(a.cmp(b)));
        }
        for sweep in 0..SWEEPS {
            let mut place = vec![0.0; self.depth.len()];
            for layer in &layers {
                layer.iter().enumerate().for_each(|(at, node)| place[*node] = (at as f64 + 0.5) / layer.len() as f64);
            }
            for layer in &mut layers {
                let middle = |node: &usize| {
                    let around = self.neighbours(*node, sweep.is_multiple_of(2));
                    let sum: f64 = around.iter().map(|other| place[*other]).sum();
                    if around.is_empty() { place[*node] } else { sum / around.len() as f64 }
                };
                layer.order_by(|a, b| middle(a).total_cmp(&middle(b)));
            }
        }
        layers
    }

    /// The neighbours of `node` in the layer above it, or in the layer below if `above` is false.
    fn neighbours(&self, node: usize, above: bool) -> Vec<usize> {
        let steps = self.paths.iter().flat_map(|path| path.windows(2));
        let joined = steps.filter_map(|step| match above {
            true => (step[1] == node).then_some(step[0]),
            false => (step[0] == node).then_some(step[1]),
        });
        joined.collect()
    }
}

/// Splits the layers that have more than `abreast` boxes into even parts, and returns the new layer of each box.
fn split_layers(depth: &[usize], abreast: usize) -> Vec<usize> {
    let mut split = vec![0; depth.len()];
    let mut first = 0;
    for layer in 0..=depth.iter().copied().max().unwrap_or(0) {
        let nodes = Vec::from_iter((0..depth.len()).filter(|node| depth[*node] == layer));
        let parts = nodes.len().div_ceil(abreast);
        nodes.iter().enumerate().for_each(|(at, node)| split[*node] = first + at * parts / nodes.len());
        first += parts;
    }
    split
}

/// Orients each edge as a pair of its upper and lower box. Edges are visited breadth-first from the entry points, and
/// an edge that would close a cycle is reversed.
fn downward(chart: &GraphChart) -> Vec<(usize, usize)> {
    let mut ends: Vec<Option<(usize, usize)>> = vec![None; chart.edges.len()];
    let is_entry = |node: &usize| !chart.edges.iter().any(|edge| edge.to == *node);
    let mut queue: VecDeque<usize> = (0..chart.nodes.len()).filter(is_entry).collect();
    let unvisited = |ends: &[Option<_>]| ends.iter().position(Option::is_none).map(|at| chart.edges[at].from);
    while let Some(node) = queue.pop_front().or_else(|| unvisited(&ends)) {
        for (at, edge) in chart.edges.iter().enumerate() {
            if edge.from == node && ends[at].is_none() {
                ends[at] = Some(if reaches(&ends, edge.to, node) { (edge.to, node) } else { (node, edge.to) });
                queue.push_back(edge.to);
            }
        }
    }
    ends.into_iter().flatten().collect()
}

fn reaches(edges: &[Option<(usize, usize)>], from: usize, to: usize) -> bool {
    let mut reached = vec![from];
    let mut next = 0;
    while let Some(&node) = reached.get(next) {
        for &(upper, lower) in edges.iter().flatten() {
            if upper == node && !reached.contains(&lower) {
                reached.push(lower);
            }
        }
        next += 1;
    }
    reached.contains(&to)
}

/// The points of an edge, from the bottom of its caller through the intermediate layers to the top of its callee.
fn route(path: &[usize], places: &[Area]) -> Vec<(f64, f64)> {
    let middle = |area: &Area| (area.left + area.right) / 2.0;
    // Shift each edge's attachment point towards the box at its other end, so that edges do not all meet at a box's
    // centre.
    let lean = |area: &Area, towards: &Area| {
        let half = (area.right - area.left) / 2.0;
        middle(area) + (middle(towards) - middle(area)).clamp(-half, half) * 0.35
    };
    let first = &places[path[0]];
    let last = &places[path[path.len() - 1]];
    let second = &places[path[1]];
    let before = &places[path[path.len() - 2]];
    let mut points = vec![(lean(first, second), first.bottom)];
    for passed in &path[1..path.len() - 1] {
        let place = &places[*passed];
        points.extend([(middle(place), place.top), (middle(place), place.bottom)]);
    }
    points.push((lean(last, before), last.top));
    points
}

fn paint_edge(sheet: &Sheet<'_>, edge: &GraphEdge, route: &[(f64, f64)], most: f64) {
    let [.., from, to] = route else { return };
    let color = if edge.failed.is_some_and(|failed| failed >= FAILING) { VERMILION } else { AXIS };
    // The line width is from 1 to 4 pixels. It grows with the square root of the edge's call rate, relative to the
    // busiest edge.
    let width = edge.rate.map_or(1.5, |rate| if most > 0.0 { 1.0 + 3.0 * (rate / most).sqrt() } else { 1.0 });
    let dx = to.0 - from.0;
    let dy = to.1 - from.1;
    let length = (dx * dx + dy * dy).sqrt().max(1.0);
    let ux = dx / length;
    let uy = dy / length;
    let size = 9.0;
    let spread = 4.0;
    let neck = (to.0 - size * ux, to.1 - size * uy);
    let mut shaft = route.to_vec();
    shaft.pop();
    shaft.push(neck);
    sheet.line(&shaft, color, width);
    let wings = [(neck.0 - spread * uy, neck.1 + spread * ux), (neck.0 + spread * uy, neck.1 - spread * ux)];
    sheet.shape(&[*to, wings[0], wings[1]], color, 1.0);
}

/// A translucent band behind one segment of the path to a root cause.
fn paint_highlight(sheet: &Sheet<'_>, from: (f64, f64), to: (f64, f64)) {
    let dx = to.0 - from.0;
    let dy = to.1 - from.1;
    let scale = HIGHLIGHT / (dx * dx + dy * dy).sqrt().max(1.0);
    let x = -dy * scale;
    let y = dx * scale;
    let outline = [(from.0 + x, from.1 + y), (to.0 + x, to.1 + y), (to.0 - x, to.1 - y), (from.0 - x, from.1 - y)];
    sheet.shape(&outline, VERMILION, 0.25);
}

/// The name and the other lines of a box, wrapped to `room` pixels.
fn box_text(node: &GraphNode, face: Font, room: f64) -> Vec<(String, Font)> {
    let plain = Font { color: INK, ..face };
    let bold = Font { bold: true, ..plain };
    let mut lines = wrap(node.name.split_inclusive([' ', '-', '_', '.']), bold, room);
    for line in &node.lines {
        if plain.width(line) <= room {
            lines.push((line.clone(), plain));
            continue;
        }
        for part in line.split(" · ").flat_map(|part| part.split(", ")) {
            lines.extend(wrap(part.split_inclusive([' ', '-']), plain, room));
        }
    }
    lines
}

/// Joins `pieces` into lines of at most `room` pixels. A longer piece is truncated.
fn wrap<'t>(pieces: impl Iterator<Item = &'t str>, face: Font, room: f64) -> Vec<(String, Font)> {
    let mut lines: Vec<String> = Vec::new();
    for piece in pieces {
        match lines.last_mut().filter(|line| face.width(format!("{line}{piece}").trim_end()) <= room) {
            Some(line) => line.push_str(piece),
            None => lines.push(piece.to_owned()),
        }
    }
    lines.iter().map(|line| (face.fitted(line.trim_end(), room), face)).collect()
}

fn paint_box(sheet: &Sheet<'_>, node: &GraphNode, area: Area, text: &[(String, Font)]) {
    let color = match node.style {
        _ if node.is_degraded => VERMILION,
        NodeStyle::Other => AXIS,
        _ => BLUE,
    };
    if node.style == NodeStyle::Group {
        let Area { left, right, top, bottom } = area;
        sheet.frame(Area { left: left + 4.0, right: right + 4.0, top: top + 4.0, bottom: bottom + 4.0 }, color, 1.0);
    }
    sheet.rectangle(area, if matches!(node.style, NodeStyle::Service | NodeStyle::Group) { QUIET_LANE } else { PAPER });
    if node.style == NodeStyle::RootCause {
        sheet.tint(area, VERMILION, 0.18);
    }
    sheet.frame(area, color, if node.style == NodeStyle::RootCause { 3.5 } else { 1.5 });
    let height: f64 = text.iter().map(|(_, face)| 1.4 * face.size).sum();
    let mut bottom = (area.top + area.bottom - height) / 2.0;
    for (line, face) in text {
        bottom += 1.4 * face.size;
        sheet.text(line, *face, Anchor::Middle, (area.left + area.right) / 2.0, bottom - 0.35 * face.size);
    }
}

/// Labels the edges for which there is room, starting with the path to the root cause.
fn paint_labels(sheet: &Sheet<'_>, edges: &[GraphEdge], routes: &[Vec<(f64, f64)>], boxes: &[Area], canvas: &Canvas) {
    let face = Font { color: INK, ..small(canvas) };
    let mut taken: Vec<Area> = boxes.to_vec();
    let (marked, others): (Vec<_>, Vec<_>) = edges.iter().zip(routes).partition(|(edge, _)| edge.is_marked);
    for (edge, route) in marked.into_iter().chain(others) {
        let Some(text) = edge.label() else { continue };
        let half = face.width(&text) / 2.0 + 2.0;
        let spots = route.windows(2).flat_map(|step| {
            [0.5, 0.35, 0.62, 0.25, 0.75]
                .map(|share| (step[0].0 + share * (step[1].0 - step[0].0), step[0].1 + share * (step[1].1 - step[0].1)))
        });
        for (x, y) in spots {
            let x = x.clamp(canvas.margin + half, (canvas.width - canvas.margin - half).max(canvas.margin + half));
            let place = Area { left: x - half, right: x + half, top: y - 0.7 * face.size, bottom: y + 0.7 * face.size };
            if place.right <= canvas.width && !taken.iter().any(|other| other.overlaps(&place)) {
                sheet.rectangle(place, PAPER);
                sheet.text(&text, face, Anchor::Middle, x, y + 0.36 * face.size);
                taken.push(place);
                break;
            }
        }
    }
}

impl GraphEdge {
    /// Returns the edge's label, such as "1,200/s, 2.30% errors", or `None` if the call rate is unknown.
    pub(crate) fn label(&self) -> Option<String> {
        let rate = format!("{}/s", format::significant(self.rate?));
        Some(match self.failed {
            Some(failed) if failed > 0.0 => format!("{rate}, {}% errors", format::percentage(failed)),
            _ => rate,
        })
    }
}
