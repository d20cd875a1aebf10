// Shows the system map of a finished run at any time of it, with a slider for that time.

/**
 * @typedef {object} Part A workload, service or component.
 * @property {string} kind
 * @property {string} name
 * @property {string} path
 * @property {number[] | null} calls The calls per second that began in each interval.
 * @property {number[] | null} ok
 * @property {number[] | null} failed
 * @property {[number, number[]][] | null} pods From each time on, the number of pods in each of `POD_LETTERS`.
 * @property {[number, string, string][] | null} roles The time, member and new role of each change in a Raft store.
 *
 * @typedef {{ from: string, to: string, rate: number, failed: number }} Calls The mean rates over the whole run.
 * @typedef {{ path: string, from: number, to: number, text: string }} Mark
 *
 * @typedef {object} MapData
 * @property {number[]} times The end of each interval.
 * @property {number} start The time that the map shows first.
 * @property {Part[]} parts
 * @property {Calls[]} links
 * @property {Mark[]} marks A later one replaces an earlier one.
 * @property {{ from: number, to: number, description: string }[]} partitions
 *
 * @typedef {object} Drawing The `SystemMap` of map.js.
 * @property {import('./viewport.js').Box} bounds
 * @property {(moment: object) => void} draw
 * @property {(marks: Map<string, Mark>) => ({ name: string } & import('./viewport.js').Box)[]} failing
 *
 * @typedef {object} Tools What the other scripts of the page provide.
 * @property {(element: SVGSVGElement, moment: object, size: { width: number, height: number }) => Drawing} draw
 * @property {typeof import('./viewport.js').Viewport} Viewport
 * @property {(tag: string, attributes: object, ...children: (Node | string)[]) => HTMLElement} html
 * @property {(seconds: number) => string} clock
 * @property {(seconds: number) => void} onTime Called when the reader moves the slider.
 */

/** The letters of map.js for pods that are ready, ready with a new version, not ready, terminating and down. */
const POD_LETTERS = ['r', 'R', 'u', 'e', 'd'];
const POD_STATES = ['ready', 'new version', 'not ready', 'terminating', 'down'];
const DOWN = POD_STATES.indexOf('down');
/** The maximum number of unhealthy parts that have a button. */
const NAMED_MAX = 8;

/**
 * The state of the system in one interval, in the format of `play`.
 * @param {MapData} data
 * @param {number} at The index of the interval.
 */
function momentAt({ times, parts, links, marks, partitions }, at) {
  const time = times[at];
  const start = times[at - 1] ?? 0;
  /** @type {(end: 'from' | 'to') => Map<string, { part: Part, links: number, rate: number, failed: number }>} */
  const totals = (end) => {
    const all = new Map(parts.map((part) => [part.path, { part, links: 0, rate: 0, failed: 0 }]));
    for (const link of links) {
      const own = all.get(link[end]);
      if (own) Object.assign(own, { links: own.links + 1, rate: own.rate + link.rate, failed: own.failed + link.failed });
    }
    return all;
  };
  const [outgoing, incoming] = [totals('from'), totals('to')];
  const calls = links.map(({ from, to, rate, failed }) => {
    const all = outgoing.get(from)?.part.kind === 'workload' ? outgoing.get(from) : incoming.get(to);
    const share = rate / (all?.rate || 1);
    const [begun, ok, bad] = [all?.part.calls, all?.part.ok, all?.part.failed].map((values) => values?.[at] ?? 0);
    const errors = (bad * failed) / (all?.failed || 1);
    const isEstimate = all?.links !== 1;
    return { from, to, rate: begun * share, attempts: begun * share, ended: ok * share + errors, failed: errors, late: 0, isEstimate };
  });
  const pods = parts.flatMap(({ path, pods }) => {
    let counts = pods?.findLast(([from]) => from <= time)?.[1];
    for (const [from, earlier] of pods ?? []) {
      if (counts && start < from && from <= time && earlier[DOWN] > counts[DOWN]) counts = earlier;
    }
    return counts ? { of: path, zone: 0, states: counts.map((count, state) => POD_LETTERS[state].repeat(count)).join('') } : [];
  });

  /** @type {Record<string, string[]>} */
  const members = {};
  for (const { path, roles } of parts) {
    const latest = new Map(roles?.filter(([from]) => from <= time).map(([, member, role]) => [member, role]));
    if (latest.size) members[path] = [...latest.values()];
  }

  /** @type {(period: { from: number, to: number }) => boolean} */
  const isActive = ({ from, to }) => from < time && to > start;
  const active = new Map(marks.filter(isActive).map((mark) => [mark.path, mark]));
  return { links: calls, pods, members, partitions: partitions.filter(isActive), marks: active, setbacks: [], overdue: [], lost: [] };
}

/**
 * Adds the map to `figure`.
 * @param {HTMLElement} figure
 * @param {MapData} data
 * @param {Tools} tools
 * @returns {(seconds: number) => void} A function that shows another time.
 */
export function showTimeline(figure, data, { draw, Viewport, html, clock, onTime }) {
  const picture = document.createElementNS('http://www.w3.org/2000/svg', 'svg');
  const frame = html('div', { class: 'frame', role: 'group', tabindex: 0, 'aria-label': 'Map view: plus and minus zoom, arrow keys pan, 0 fits' }, picture);
  const slider = /** @type {HTMLInputElement} */ (html('input', { type: 'range', min: 0, max: data.times.length - 1, 'aria-label': 'Time of the map' }));
  const [now, unhealthy] = [html('b', {}), html('p', { class: 'unhealthy' })];
  /** @type {(text: string, label: string, action: () => void) => HTMLElement} */
  const button = (text, label, action) => Object.assign(html('button', { 'aria-label': label }, text), { onclick: action });
  const zoom = [button('−', 'Zoom the map out', () => viewport.zoom(-1)), button('+', 'Zoom the map in', () => viewport.zoom(1))];
  const key = POD_STATES.map((state, at) => html('span', {}, html('i', { class: POD_LETTERS[at] }), state));
  const hasPods = data.parts.some((part) => part.pods);
  const roles = data.parts.some((part) => part.roles?.length) ? 'Raft members: L leader, F follower, C candidate. ' : '';
  const note = `${roles}~ marks an estimate: a service's calls and errors are divided between its callers as in the whole run.`;
  const controls = html('div', { class: 'controls' }, now, slider, ...zoom, button('Fit', 'Fit the whole map', () => viewport.fit()));
  figure.prepend(html('div', { class: 'system-map' }, controls, unhealthy, frame, html('p', { class: 'pod-key' }, ...(hasPods ? key : []), note)));
  picture.classList.add('map');
  picture.setAttribute('role', 'img');

  const size = { width: frame.clientWidth, height: frame.clientHeight };
  const map = draw(picture, momentAt(data, data.times.length - 1), size);
  frame.style.height = `${Math.min(size.height, Math.max(260, (size.width * map.bounds.height) / map.bounds.width))}px`;
  const viewport = new Viewport(frame, picture, () => {});
  viewport.setBounds(map.bounds);
  const peak = Math.max(1, ...data.parts.map((part) => Math.max(...(part.calls ?? [0]))));
  let shown = -1;
  /** @param {number} seconds */
  const show = (seconds) => {
    const found = data.times.findIndex((time) => time >= seconds - 1e-7);
    const at = found < 0 ? data.times.length - 1 : found;
    if (at === shown) return;
    shown = at;
    const moment = momentAt(data, at);
    map.draw({ ...moment, peak });
    const failing = map.failing(moment.marks);
    const named = failing.slice(0, NAMED_MAX).map((card) => button(card.name, `Show ${card.name}`, () => viewport.jumpTo(card)));
    const more = failing.length > NAMED_MAX ? `and ${failing.length - NAMED_MAX} more` : '';
    const cuts = [...new Set(moment.partitions.map(({ description }) => description))].map((text) => html('b', { class: 'd' }, `Partition: ${text}. `));
    unhealthy.replaceChildren(...cuts, failing.length ? 'Unhealthy:' : `Everything ${cuts.length ? 'else ' : ''}is healthy at this time.`, ...named, more);
    now.textContent = clock(data.times[at]);
    slider.value = String(at);
    slider.setAttribute('aria-valuetext', now.textContent);
    picture.setAttribute('aria-label', `System map at ${now.textContent}. Unhealthy: ${failing.map((card) => card.name).join(', ') || 'nothing'}.`);
  };
  slider.addEventListener('input', () => {
    const time = data.times[Number(slider.value)];
    show(time);
    onTime(time);
  });
  show(data.start);
  return show;
}
