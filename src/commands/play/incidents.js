// Lists the incidents of the session, and says which parts of the map they involve.
//
// The data comes from `Session::incidents` in crates/play/src/incidents.rs.

/**
 * @typedef {{ name: string, path: string | null }} Named A part of the system; without a path, it is not on the map.
 * @typedef {Named & { claim: string, certain: boolean }} Cause
 * @typedef {object} Details
 * @property {string} harm The identifier of the kind of harm.
 * @property {string} label Its name.
 * @property {number} size
 * @property {string} unit
 * @property {number | null} from In seconds; null if it was present from the start.
 * @property {number | null} to In seconds; null if it is ongoing.
 * @property {Cause[]} chain The root cause is first.
 * @typedef {Named & Details} Incident
 * @typedef {{ text: string, isRoot: boolean }} Mark What the card of a part says about an incident.
 */

/** @type {(incident: Incident) => string} */
const rootLabel = ({ chain }) => (chain.every((cause) => cause.certain) ? 'root cause' : 'likely root cause');

/**
 * The parts in the incidents that are ongoing at `now`: root causes, then their chains, then the subjects.
 * @param {Incident[]} incidents
 * @param {number} now
 * @returns {Map<string, Mark>} By path.
 */
export function involved(incidents, now) {
  const ongoing = incidents.filter(({ from, to }) => (from ?? 0) <= now && now < (to ?? Infinity));
  const all = [
    ...ongoing.map((incident) => ({ path: incident.chain[0]?.path, text: rootLabel(incident), isRoot: true })),
    ...ongoing.flatMap(({ chain }) => chain.map(({ path }) => ({ path, text: 'causal chain', isRoot: false }))),
    ...ongoing.map(({ path, label }) => ({ path, text: label, isRoot: false })),
  ];
  const marks = new Map();
  for (const { path, ...mark } of all) if (path && !marks.has(path)) marks.set(path, mark);
  return marks;
}

/**
 * A name that jumps to its part of the map. The page handles clicks on everything with `data-jump`.
 * @param {Named} part
 * @param {string} id Lets the keyboard's focus survive a redraw.
 * @returns {HTMLElement | string}
 */
export function jumpLink({ name, path }, id) {
  if (!path) return name;
  const button = Object.assign(document.createElement('button'), { id, className: 'jump', textContent: name, title: `Show ${name} on the map` });
  button.dataset.jump = path;
  return button;
}

/**
 * One list item per incident, ongoing ones first.
 * @param {Incident[]} incidents
 * @param {(seconds: number) => string} clock
 * @returns {HTMLElement[]}
 */
export function listItems(incidents, clock) {
  return incidents.toSorted((a, b) => Number(a.to !== null) - Number(b.to !== null)).map((incident, at) => {
    const { harm, label, size, unit, from, to, chain: [root] } = incident;
    const item = document.createElement('li');
    const start = clock(Math.floor(from ?? 0));
    const time = Object.assign(document.createElement('b'), { textContent: to === null ? `Since ${start}` : `${start} to ${clock(Math.floor(to))}` });
    item.dataset.health = to === null ? 'bad' : 'idle';
    const count = size.toLocaleString('en-US');
    const impact = harm === 'requests' ? `${count} ${label}` : `${label}, ${count} ${size === 1 ? unit.replace(/s$/, '') : unit}`;
    item.append(time, ' ', jumpLink(incident, `incident-${at}`), `: ${impact}`);
    if (root) item.append(` · ${rootLabel(incident)} `, jumpLink(root, `cause-${at}`), ` (${root.claim})`);
    return item;
  });
}
