//! Draws a chart over time from data, as wide as its place and at any zoom, with a cursor and the values at it.
//!
//! It knows nothing of the page: who owns a `Chart` says which time to show and where the cursor is.
//! Colours are those of plot/style.rs, set as attributes, so that the page's rules for dark screens apply.
//!
//!     chart   { title, subtitle, from, to, times: [[seconds]], panels: [panel], marks: [mark] }
//!     mark    { look: "lane" | "tick" | "pale", name, from, to }
//!     panel   { shape: "lines", label, unit, logarithmic, series }
//!             { shape: "heat", unit, logarithmic, least, most, colors, series }
//!             { shape: "board", series: [{ label, subject, stretches: [[from, to, state, color, height]] }] }
//!     series  { label, subject: [kind, name], times: index of chart.times, values: [number | null], thinned,
//!               color, stepped, filled, backdrop, bands: [[[low, high]]] }
//!
//! A value stands at the end of its interval; a stepped one holds from its time on.

const NOTHING = '–';
/// Seconds by which two times may differ and be the same.
const INSTANT = 1e-7;
const CLOCK_STEPS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200];
/// Pixels: between labels of time, of a letter at most, of a row of names of lanes.
const TICK_ROOM = 64;
const LETTER = 7;
const NAME_ROW = 19;
const NAME_ROWS = 4;

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}
const html = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
const svg = (tag, attributes, ...children) => fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);
const clamp = (value, least, most) => Math.min(Math.max(value, least), most);

// Numbers and times, written as words.rs writes them.

const THREE_DIGITS = new Intl.NumberFormat('en-US', { minimumSignificantDigits: 3, maximumSignificantDigits: 3 });
const PLAIN = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 12 });
const COMPACT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 });

function quantity(value, unit) {
  if (value === null) return NOTHING;
  if (unit === 'ms' && value >= 999.5) return quantity(value / 1000, 's');
  if (unit === '%' && value > 99.9 && value < 100) return `${value}%`;
  const number = Number.isInteger(value) || Math.abs(value) >= 99.95 ? PLAIN.format(Math.round(value)) : THREE_DIGITS.format(value);
  if (unit === '1/s') return `${number}/s`;
  if (unit === '%') return `${number}%`;
  // What is counted ("replicas") stands above the panel.
  return unit && unit.length <= 3 ? `${number} ${unit}` : number;
}

function clock(seconds) {
  const millis = Math.round(seconds * 1000);
  const two = (length) => String(Math.floor(millis / length) % 60).padStart(2, '0');
  const hours = Math.floor(millis / 3600000);
  return `${hours < 100 ? hours : `${Math.floor(hours / 24)}d ${hours % 24}`}:${two(60000)}:${two(1000)}${String((millis % 1000) / 1000).slice(1)}`;
}

// Axes.

function multiples(step, from, to) {
  const first = Math.ceil(from / step - INSTANT);
  return Array.from({ length: Math.floor(to / step + INSTANT) - first + 1 }, (_, at) => (first + at) * step);
}

function roundStep(least) {
  const power = 10 ** Math.floor(Math.log10(least));
  return [1, 2, 5, 10].map((part) => part * power).find((step) => step >= least);
}

/// Round levels that hold all `values`, about `count` of them.
function levels(values, logarithmic, count) {
  if (logarithmic) {
    const powers = values.filter((value) => value > 0).map(Math.log10);
    if (!powers.length) return [1, 10];
    const [least, most] = [Math.floor(Math.min(...powers)), Math.floor(Math.max(...powers)) + 1];
    const step = Math.ceil((most - least) / (count + 1));
    return multiples(step, 0, most - least + step - 1).map((power) => 10 ** (least + power));
  }
  const least = Math.min(0, ...values);
  const most = Math.max(0, ...values) || 1;
  const step = Math.max(roundStep((most - least) / count), values.every(Number.isInteger) ? 1 : 0);
  return multiples(step, Math.floor(least / step) * step, Math.ceil(most / step) * step);
}

/// Where `value` lies from `least` (0) to `most` (1).
function share(value, least, most, logarithmic) {
  return logarithmic ? Math.log(Math.max(value, least) / least) / Math.log(most / least) : (value - least) / (most - least);
}

// Series.

/// The index of the first of the sorted `times` that is not before `time`.
function firstFrom(times, time) {
  let [low, high] = [0, times.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (times[middle] < time - INSTANT) low = middle + 1;
    else high = middle;
  }
  return low;
}

/// When the interval of a sample began.
const begin = (times, at) => times[at - 1] ?? (times.length > 1 ? 2 * times[0] - times[1] : 0);

/// The index of the sample that tells of `time`; out of range if there is none.
function sampleAt({ times, stepped }, time) {
  const at = firstFrom(times, time);
  if (stepped) return times[at] > time + INSTANT ? at - 1 : at;
  return time > begin(times, at) ? at : -1;
}

/// Indexes of the samples that it takes to draw a view, from edge to edge.
function samplesIn({ times }, { from, to }) {
  return multiples(1, Math.max(firstFrom(times, from + 2 * INSTANT) - 1, 0), Math.min(firstFrom(times, to), times.length - 1));
}

/// `samples` in runs between gaps.
function strokes({ values }, samples) {
  const all = [[]];
  for (const at of samples) {
    if (values[at] === null) all.push([]);
    else all.at(-1).push(at);
  }
  return all.filter((stroke) => stroke.length);
}

/// A stretch of time in a plot; what is short is still seen.
function bar(view, from, to, attributes) {
  const left = Math.max(view.x(from), -2);
  return svg('rect', { x: left, width: Math.max(Math.min(view.x(to), view.width + 2) - left, 1.5), ...attributes });
}

const meets = (view, from, to) => from <= view.to && to >= view.from;
const swatch = (color) => svg('svg', { class: 'swatch', 'aria-hidden': true }, svg('rect', { width: '100%', height: '100%', fill: color }));

/// A plot with its cursor, and beside it names and values. Each shape says how to `paint` and what to `tell`.
class Panel {
  constructor(data, series, className) {
    Object.assign(this, { data, series });
    this.picture = svg('svg', { 'aria-hidden': true });
    this.plot = html('div', { class: 'plot' }, this.picture, ...['selection', 'pin', 'cursor'].map((name) => html('i', { class: name })));
    this.legend = html('div', { class: 'legend' });
    this.element = html('div', { class: `panel ${className}` }, this.legend, this.plot);
    for (const one of series) one.readout = html('span', { class: 'value' });
  }

  draw(view) {
    this.view = view;
    this.element.hidden = !this.series.some(view.isListed);
    this.picture.replaceChildren(...this.paint(view));
  }

  point(time) {
    for (const one of this.series) one.readout.textContent = this.view.isOn(one) ? this.tell(one, time) : '';
  }

  /// The value at `time`; without a cursor, the greatest in view.
  tell(series, time) {
    const { times, values, thinned } = series;
    if (time === null) {
      const seen = values.filter((value, at) => value !== null && meets(this.view, times[at], times[at]));
      return seen.length ? `max ${quantity(Math.max(...seen), this.data.unit)}` : NOTHING;
    }
    const at = sampleAt(series, time);
    const isNeighbour = thinned && values[at] !== null && Math.abs(times[at] - time) > INSTANT;
    return (isNeighbour ? '~' : '') + quantity(values[at] ?? null, this.data.unit);
  }
}

class Lines extends Panel {
  constructor(data, series, onSwitch) {
    super(data, series, 'lines');
    this.element.prepend(html('p', { class: 'label' }, data.label));
    this.legend.classList.toggle('long', series.some((one) => one.label.length > 8));
    this.legend.classList.toggle('longer', series.some((one) => one.label.length > 16));
    for (const one of series) {
      one.dot = svg('circle', { r: 4, fill: one.color });
      one.button = html('button', {}, swatch(one.color), html('span', { class: 'name' }, one.label), one.readout);
      one.button.addEventListener('click', () => onSwitch(one));
      this.legend.append(one.button);
    }
  }

  paint(view) {
    for (const one of this.series) {
      one.button.hidden = !view.isListed(one);
      one.button.setAttribute('aria-pressed', view.isOn(one));
    }
    // The most important line comes first and is drawn last, on top.
    const shown = this.series.filter(view.isOn).reverse();
    const reach = (one) => samplesIn(one, view).flatMap((at) => [one.values[at], ...(one.bands[0]?.[at] ?? [])]);
    const height = this.plot.clientHeight;
    const ticks = levels(shown.flatMap(reach).filter(Number.isFinite), this.data.logarithmic, height > 160 ? 6 : 4);
    this.y = (value) => height * (1 - share(value, ticks[0], ticks.at(-1), this.data.logarithmic));
    const level = (tick, at) => [
      svg('line', { class: at ? 'grid' : 'floor', x2: view.width, y1: this.y(tick), y2: this.y(tick) }),
      svg('text', { x: -7, y: this.y(tick) + 4, 'text-anchor': 'end' }, (ticks.at(-1) >= 1e5 ? COMPACT : PLAIN).format(tick)),
    ];
    const mark = ({ look, from, to }) => bar(view, from, to, { class: look, ...(look === 'tick' ? { y: -6, height: 6 } : { height }) });
    // Cut off at the sides, with room above and below for ticks and broad lines.
    const clipped = (parts) => svg('svg', { y: -8, width: view.width, height: height + 16 }, svg('g', { transform: 'translate(0 8)' }, ...parts));
    const curves = shown.flatMap((one) => strokes(one, samplesIn(one, view)).flatMap((stroke) => this.curve(one, stroke)));
    const silences = this.silences(shown).map((x) => svg('text', { x, y: height / 2, 'text-anchor': 'middle' }, 'no successes'));
    return [clipped(view.marks.map(mark)), ...ticks.flatMap(level), clipped(curves), ...silences, ...shown.map((one) => one.dot)];
  }

  /// A line between two gaps, with its bands and its tint.
  curve({ times, values, color, stepped, filled, backdrop, bands }, stroke) {
    const x = (at) => this.view.x(times[at]).toFixed(1);
    const y = (value) => this.y(value).toFixed(1);
    const next = (at) => (stepped ? `H${x(at)}V${y(values[at])}` : `L${x(at)},${y(values[at])}`);
    const path = `M${x(stroke[0])},${y(values[stroke[0]])}${stroke.map(next).join('')}`;
    const edge = (band, end) => stroke.map((at) => `${x(at)},${y(band[at][end])}`);
    const tints = bands.map((band) => `M${[...edge(band, 1), ...edge(band, 0).reverse()].join('L')}Z`);
    if (filled) tints.push(`${path}V${y(0)}H${x(stroke[0])}Z`);
    const line = svg('path', { class: backdrop ? 'curve backdrop' : 'curve', d: path, stroke: color });
    return [...tints.map((d) => svg('path', { class: 'tint', d, fill: color })), line];
  }

  /// The middles of long stretches without a latency: blank, they would look like missing data.
  silences(shown) {
    if (this.data.unit !== 'ms' || !shown.length) return [];
    const { times } = shown[0];
    const values = times.map((time) => shown.every((one) => one.values[sampleAt(one, time)] === null) || null);
    const ends = strokes({ values }, samplesIn(shown[0], this.view)).map((gap) => [gap[0], gap.at(-1)].map((at) => this.view.x(times[at])));
    return ends.filter(([left, right]) => right - left > 13 * LETTER).map(([left, right]) => (left + right) / 2);
  }

  point(time) {
    super.point(time);
    for (const one of this.series) {
      const at = time === null ? -1 : sampleAt(one, time);
      const when = one.stepped ? time : one.times[at];
      const isSeen = Number.isFinite(one.values[at]) && meets(this.view, when, when);
      fill(one.dot, isSeen ? { display: 'inline', cx: this.view.x(when), cy: this.y(one.values[at]) } : { display: 'none' }, []);
    }
  }
}

/// A panel of one subject, as low as its name.
class Row extends Panel {
  constructor(data, series) {
    super(data, [series], 'row');
    this.legend.append(html('div', {}, html('span', { class: 'name' }, series.label), series.readout));
  }
}

class HeatRow extends Row {
  paint(view) {
    const [{ times, values }] = this.series;
    const { colors, least, most, logarithmic } = this.data;
    const cells = [];
    for (const at of samplesIn({ times }, view).filter((at) => values[at] !== null)) {
      const step = clamp(Math.floor(share(values[at], least, most, logarithmic) * colors.length), 0, colors.length - 1);
      const last = cells.at(-1);
      if (last?.step === step && last.to === times[at - 1]) last.to = times[at];
      else cells.push({ step, from: begin(times, at), to: times[at] });
    }
    // The worst on top: a peak must not drown.
    return cells.sort((a, b) => a.step - b.step).map(({ step, from, to }) => bar(view, from, to, { y: '4%', height: '92%', fill: colors[step] }));
  }
}

class BoardRow extends Row {
  /// The stretches in view, the worst last.
  seen() {
    return this.series[0].stretches.filter(([from, to]) => from < this.view.to && to > this.view.from).sort((a, b) => a[4] - b[4]);
  }

  paint(view) {
    return this.seen().map(([from, to, , color, height]) => bar(view, from, to, { y: `${50 - 40 * height}%`, height: `${80 * height}%`, fill: color }));
  }

  tell({ stretches }, time) {
    return time === null ? '' : (stretches.findLast(([from, to]) => from <= time && time <= to)?.[2] ?? NOTHING);
  }
}

/// What the colours of rows mean.
function colorKey({ shape, series, colors, least, most, unit }) {
  if (shape === 'lines') return [];
  if (shape === 'heat') return html('p', { class: 'key' }, quantity(least, unit), html('span', {}, ...colors.map(swatch)), quantity(most, unit));
  const states = new Map(series.flatMap((row) => row.stretches).sort((a, b) => a[4] - b[4]).map(([, , state, color]) => [state, color]));
  return html('p', { class: 'key' }, ...[...states].flatMap(([state, color]) => [swatch(color), state]));
}

/// Panels over one axis of time. `onSwitch` hears of a series whose name was pressed.
class Chart {
  constructor(data, onSwitch) {
    this.data = { marks: [], times: [], ...data };
    this.panels = data.panels.flatMap((panel) => {
      const series = panel.series.map((one) => ({ bands: [], ...one, times: this.data.times[one.times] }));
      if (panel.shape === 'lines') return new Lines(panel, series, onSwitch);
      return series.map((one) => (panel.shape === 'heat' ? new HeatRow(panel, one) : new BoardRow(panel, one)));
    });
    this.series = this.panels.flatMap((panel) => panel.series);
    this.names = svg('svg', { class: 'names', 'aria-hidden': true });
    this.ticks = svg('svg', { 'aria-hidden': true });
    this.flag = html('span', { class: 'flag' });
    this.axis = html('div', { class: 'axis', role: 'slider', tabindex: 0, 'aria-label': `Time cursor: ${data.title}` }, this.ticks, this.flag);
    this.off = html('p', { class: 'subtitle', hidden: '' }, 'All series in this chart are hidden.');
    const thinned = this.series.some((one) => one.thinned) ? ' · downsampled, keeping minima and maxima; ~ marks a value from a nearby sample' : '';
    this.element = html('div', { class: 'chart', 'data-shape': data.panels[0]?.shape, role: 'group', 'data-panels': this.panels.length },
      html('p', { class: 'title' }, data.title), html('p', { class: 'subtitle' }, data.subtitle + thinned), this.off,
      ...this.panels.map((panel) => panel.element), this.axis, ...data.panels.flatMap(colorKey));
  }

  /// Shows the time `from` to `to`: the names of the series that are listed, the lines of those that are on.
  draw({ from, to, isListed = () => true, isOn = () => true }) {
    const width = this.axis.clientWidth;
    const marks = this.data.marks.filter((mark) => mark.from <= to && (mark.to > from || mark.from === from));
    this.view = { from, to, isListed, isOn, width, marks, x: (time) => width * share(time, from, to) };
    this.panels.forEach((panel) => panel.draw(this.view));
    const first = this.panels.find((panel) => !panel.element.hidden);
    first?.plot.before(this.names);
    this.off.hidden = Boolean(first);
    this.nameLanes();
    this.drawAxis();
  }

  /// Each name, over a rule as long as its lane, in the lowest row that has room for it.
  /// Rows once needed stay, or plots would jump under the hand.
  nameLanes() {
    const { marks, width, x } = this.view;
    const ends = Array(NAME_ROWS).fill(-Infinity);
    const placed = marks.filter((mark) => mark.look !== 'tick').flatMap(({ name, from, to }) => {
      const length = name.length * LETTER;
      const left = Math.max(Math.min(x(from), width - length), 0);
      const row = ends.findIndex((end) => end <= left);
      if (row < 0) return [];
      ends[row] = Math.max(left + length + LETTER, x(to));
      return { name, from, to, left, row };
    });
    this.rows = Math.max(this.rows ?? 0, ...placed.map(({ row }) => row + 1));
    this.names.style.height = `${this.rows * NAME_ROW}px`;
    this.names.replaceChildren(...placed.flatMap(({ name, from, to, left, row }) => {
      const y = (this.rows - row) * NAME_ROW - 2;
      return [bar(this.view, from, to, { class: 'tick', y, height: 2 }), svg('text', { x: left, y: y - 4 }, name)];
    }));
  }

  drawAxis() {
    const { from, to, width, x } = this.view;
    const least = (to - from) / clamp(width / Math.max(TICK_ROOM, LETTER * (clock(Math.round(to)).length + 1)), 1, 10);
    const step = CLOCK_STEPS.find((one) => one >= least) ?? 86400 * roundStep(Math.max(least / 86400, 1));
    this.ticks.replaceChildren(...multiples(step, from, to).flatMap((time) => [
      svg('line', { class: 'floor', x1: x(time), x2: x(time), y2: 5 }),
      svg('text', { x: Math.min(x(time), width - 2 * LETTER), y: 20, 'text-anchor': 'middle' }, step < 86400 ? clock(time) : `${time / 86400} d`),
    ]));
  }

  /// Puts the cursor at `time`, a pin at `pinned`, a tint over the two times of `selection`; each may be null.
  point(time, pinned = null, selection = null) {
    const places = { cursor: time, pin: pinned, from: selection?.[0] ?? null, to: selection?.[1] ?? null };
    for (const [name, at] of Object.entries(places)) {
      this.element.classList.toggle(`has-${name}`, at !== null && meets(this.view, at, at));
      this.element.style.setProperty(`--${name}`, `${this.view.x(at ?? 0)}px`);
    }
    this.panels.forEach((panel) => panel.point(time));
    const { from, to, isOn } = this.view;
    this.flag.textContent = clock(time ?? from);
    for (const label of this.ticks.querySelectorAll('text')) {
      const room = (this.flag.textContent.length + 1.5) * LETTER;
      label.classList.toggle('covered', time !== null && Math.abs(label.getAttribute('x') - this.view.x(time)) < room);
    }
    const told = [this.flag.textContent, ...this.series.filter(isOn).map((one) => `${one.label} ${one.readout.textContent}`)];
    fill(this.axis, { 'aria-valuemin': from, 'aria-valuemax': to, 'aria-valuenow': time ?? from, 'aria-valuetext': told.join('; ') }, []);
  }

  /// The time under a pointer.
  timeAt({ clientX }) {
    const { left, width } = this.axis.getBoundingClientRect();
    return this.view.from + clamp((clientX - left) / width, 0, 1) * (this.view.to - this.view.from);
  }
}

