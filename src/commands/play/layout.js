// Places the cards of the map: each in a column to the right of its callers.
//
// A large system would be one tall column or one long row, too small to read when it fits the window. Tall columns are
// therefore split, and long rows continue below, until the map has about the shape of the window.

/**
 * @typedef {object} Card A workload, service or component. The layout sets `x` and `y`.
 * @property {string} kind
 * @property {number} width
 * @property {number} height
 * @property {number} x
 * @property {number} y
 *
 * @typedef {object} Link The layout adds to `via` the points that lead it past other cards.
 * @property {Card} from
 * @property {Card} to
 * @property {number[][]} via
 *
 * @typedef {{ width: number, height: number }} Size
 * @typedef {{ x: number, y: number }} Gap The space between columns, and between the cards of a column.
 */

/** At this scale the plain layout is legible, so it is kept. */
const LEGIBLE = 0.55;
/** A layout with more splits must be this much larger on the screen to be preferred. */
const GAIN = 1.15;
/** The most links that get a lane of their own below a column. More than these pass between its cards. */
const DETOURS_MAX = 4;
/** The limits that are tried for the cards in a column, and for the columns in a row. */
const LIMITS = [Infinity, 48, 32, 24, 18, 14, 11, 8, 6];

/**
 * @template T
 * @param {T[]} items
 * @param {number} most
 * @returns {T[][]} The fewest parts of nearly equal length with at most `most` items.
 */
function split(items, most) {
  const length = Math.ceil(items.length / Math.max(Math.ceil(items.length / most), 1));
  return Array.from({ length: Math.ceil(items.length / length) }, (_, at) => items.slice(at * length, (at + 1) * length));
}

/**
 * Splits a tall column. Neighbours end up side by side, so that every card stays at the height of its callers.
 * @param {Card[]} tier
 * @param {number} most
 * @returns {Card[][]}
 */
function deal(tier, most) {
  return split(tier, most).map((_, column, all) => tier.filter((_, at) => at % all.length === column));
}

/**
 * Groups the cards by their distance from the workloads, and orders each group by the positions of its callers.
 * @param {Card[]} cards
 * @param {Link[]} links
 * @returns {Card[][]}
 */
function tiers(cards, links) {
  /** @type {Map<Card, Card[]>} */
  const callers = new Map(cards.map((card) => [card, []]));
  for (const { from, to } of links) callers.get(to)?.push(from);
  /** @type {Map<Card, number>} */
  const depths = new Map();
  /** @type {(card: Card) => number} */
  const depth = (card) => {
    if (!depths.has(card)) {
      const least = card.kind === 'workload' ? 0 : 1;
      // Set before the recursion, because a queue can close a cycle.
      depths.set(card, least);
      depths.set(card, Math.max(least, ...(callers.get(card) ?? []).map((caller) => depth(caller) + 1)));
    }
    return depths.get(card) ?? 0;
  };
  /** @type {Map<Card, number>} */
  const places = new Map();
  /** @type {(card: Card) => number} */
  const pull = (card) => (callers.get(card) ?? []).reduce((mean, one, _, all) => mean + (places.get(one) ?? 0) / all.length, 0);
  /** @type {Card[][]} */
  const byDepth = [];
  for (const card of cards) (byDepth[depth(card)] ??= []).push(card);
  return byDepth.filter(Boolean).map((tier) => {
    const pulls = new Map(tier.map((card) => [card, pull(card)]));
    tier.sort((a, b) => (pulls.get(a) ?? 0) - (pulls.get(b) ?? 0));
    tier.forEach((card, place) => places.set(card, (place + 0.5) / tier.length));
    return tier;
  });
}

/**
 * Positions one row of columns, starting at `top`.
 * @param {Card[][]} columns
 * @param {Link[]} links
 * @param {Gap} gap
 * @param {number} top
 * @returns {Size}
 */
function placeRow(columns, links, gap, top) {
  const indexes = new Map(columns.flatMap((column, at) => column.map((card) => [card, at])));
  const passing = columns.map((_, at) => links.filter(({ from, to }) => (indexes.get(from) ?? at) < at && at < (indexes.get(to) ?? at)));
  const detours = passing.map((all) => (all.length > DETOURS_MAX ? [] : all));
  const heights = columns.map((column, at) => column.reduce((sum, card) => sum + card.height + gap.y, 2 * gap.y * detours[at].length));
  const height = Math.max(...heights);
  let x = 0;
  columns.forEach((column, at) => {
    const width = Math.max(...column.map((card) => card.width));
    const air = (height - heights[at]) / (column.length + 1);
    let y = top;
    for (const card of column) {
      Object.assign(card, { x, y: y + air });
      y = card.y + card.height + gap.y;
    }
    x += width + gap.x;
  });
  columns.forEach((column, at) => {
    const { x } = column[0];
    const width = Math.max(...column.map((card) => card.width));
    const gaps = column.map((card) => card.y + card.height + gap.y / 2);
    passing[at].forEach((link, lane) => {
      const level = link.to.y + link.to.height / 2;
      const nearest = gaps.reduce((best, y) => (Math.abs(y - level) < Math.abs(best - level) ? y : best));
      const y = detours[at].length ? gaps[gaps.length - 1] + (2 * lane + 1.5) * gap.y : nearest;
      link.via.push([x, y], [x + width, y]);
    });
  });
  return { width: x - gap.x, height };
}

/**
 * Positions rows of columns below each other. A link to a later row runs along the gap above that row.
 * @param {Card[][][]} rows
 * @param {Link[]} links
 * @param {Gap} gap
 * @returns {Size}
 */
function place(rows, links, gap) {
  for (const link of links) link.via = [];
  const size = { width: 0, height: -2 * gap.y };
  /** @type {Set<Card>} */
  const earlier = new Set();
  for (const row of rows) {
    const top = size.height + 2 * gap.y;
    const { width, height } = placeRow(row, links, gap, top);
    const cards = new Set(row.flat());
    for (const link of links.filter(({ from, to }) => earlier.has(from) && cards.has(to))) {
      link.via = [link.from.x + link.from.width, link.to.x].map((x) => [x, top - 1.5 * gap.y]);
    }
    for (const card of cards) earlier.add(card);
    Object.assign(size, { width: Math.max(size.width, width), height: top + height });
  }
  return size;
}

/**
 * Positions the cards so that they are as large as possible in a window of this size.
 * @param {Card[]} cards
 * @param {Link[]} links
 * @param {Gap} gap
 * @param {Size} view
 * @returns {Size} The size of the layout.
 */
export function arrange(cards, links, gap, view) {
  const all = tiers(cards, links);
  let best = { rows: [all], scale: 0 };
  for (const [across, down] of LIMITS.flatMap((across) => LIMITS.map((down) => [across, down]))) {
    const rows = split(all.flatMap((tier) => deal(tier, down)), across);
    const { width, height } = place(rows, [], gap);
    const scale = Math.min(view.width / width, view.height / height, LEGIBLE);
    if (scale > GAIN * best.scale) best = { rows, scale };
  }
  return place(best.rows, links, gap);
}
