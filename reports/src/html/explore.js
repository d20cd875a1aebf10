//! Makes the charts of a page one instrument: one cursor, one zoom, one set of switches, and times in the text that
//! lead to their moment. It follows the modules of the map in one script, after chart.js and map.js.
//!
//! It only adds: the drawn pictures stay in the page, for paper and for where no script runs.

/// Pixels that a pointer moves before a click becomes a drag.
const DRAG_MIN = 8;
/// Intervals that the closest zoom shows.
const INTERVALS_MIN = 4;
/// Kinds whose lines are whole runs: to switch one of their lines is to switch all.
const RUNS = ['variant', 'replication'];
/// Kinds of subjects that have switches for the whole page.
const SWITCHED = [...RUNS, 'service', 'workload', 'region'];
const CLOCK = /(?<![\w:.])((?:\d+d )?\d+:[0-5]\d:[0-5]\d(?:\.\d+)?)(?!\w|:\d)/;
const HINT = matchMedia('(pointer: coarse)').matches
  ? 'Tap for values, drag to zoom'
  : 'Drag to zoom, click to pin · keys: ← → + − Esc';

function seconds(text) {
  const [time, days = 0] = text.split('d').reverse();
  return 86400 * days + time.split(':').reduce((sum, part) => 60 * sum + Number(part), 0);
}
const subjectKey = (subject) => JSON.stringify(subject);

function button(text, attributes, onClick) {
  const element = html('button', attributes, text);
  element.addEventListener('click', onClick);
  return element;
}

/// What all charts of the page share.
class Explorer {
  hovered = null;
  pinned = null;
  selection = null;
  /// What is switched off: single series, and subjects by their keys.
  off = new Set();

  constructor(sources) {
    this.charts = sources.map((source) => this.mount(source));
    const data = this.charts.map((chart) => chart.data);
    this.whole = { from: Math.min(...data.map((one) => one.from)), to: Math.max(...data.map((one) => one.to)) };
    this.range = this.whole;
    // Where the cursor stops.
    this.stops = [...new Set([this.whole.from, this.whole.to, ...data.flatMap((one) => one.times.flat())])].sort((a, b) => a - b);
    this.toolbar = new Toolbar(this);
    const section = this.charts[0].element.closest('section');
    section[section.id === 'answer' ? 'after' : 'before'](this.toolbar.element);
    this.draw();
    // Also hears of charts that are unfolded.
    const resized = new ResizeObserver(() => {
      if (this.charts.some((chart) => chart.axis.clientWidth !== chart.view.width)) this.draw();
    });
    this.charts.forEach((chart) => resized.observe(chart.axis));
  }

  mount(source) {
    const onSwitch = (series) => this.toggle(RUNS.includes(series.subject?.[0]) ? subjectKey(series.subject) : series);
    const chart = new Chart(JSON.parse(source.textContent), onSwitch);
    chart.element.setAttribute('aria-label', source.parentElement.querySelector('svg').getAttribute('aria-label'));
    source.parentElement.prepend(chart.element);
    for (const surface of [chart.axis, ...chart.panels.map((panel) => panel.plot)]) followPointer(this, chart, surface);
    followKeys(this, chart);
    return chart;
  }

  get cursor() {
    const time = this.hovered ?? this.pinned;
    return time !== null && meets(this.range, time, time) ? time : null;
  }

  draw() {
    const isOn = (series) => !this.off.has(series) && !this.off.has(subjectKey(series.subject));
    const isListed = ({ subject }) => RUNS.includes(subject?.[0]) || !this.off.has(subjectKey(subject));
    this.charts.forEach((chart) => chart.draw({ ...this.range, isOn, isListed }));
    this.point();
  }

  point(changes = {}) {
    Object.assign(this, changes);
    this.charts.forEach((chart) => chart.point(this.cursor, this.pinned, this.selection));
    this.toolbar.update();
    if (this.cursor !== null) this.onCursor?.(this.cursor);
  }

  toggle(what) {
    if (!this.off.delete(what)) this.off.add(what);
    this.draw();
  }

  /// The stop that is nearest to `time`, or so many further.
  stop(time, further = 0) {
    const after = firstFrom(this.stops, time);
    const nearest = time - this.stops[after - 1] < this.stops[after] - time ? after - 1 : after;
    return this.stops[clamp(nearest + further, 0, this.stops.length - 1)];
  }

  /// Shows so many seconds around `middle`, as far as the run and its intervals allow.
  show(middle, length) {
    const all = this.whole.to - this.whole.from;
    const shown = clamp(length, (INTERVALS_MIN * all) / (this.stops.length - 1), all);
    const from = clamp(middle - shown / 2, this.whole.from, this.whole.to - shown);
    const first = this.stop(from);
    const range = { from: first, to: Math.max(this.stop(first + shown), this.stop(first, 1)) };
    if (range.to > range.from) this.range = range;
    this.draw();
  }

  zoom(factor) {
    const { from, to } = this.range;
    this.show(this.cursor ?? (from + to) / 2, (to - from) / factor);
  }

  /// Half a view earlier (-1) or later (1).
  pan(direction) {
    const { from, to } = this.range;
    this.show(direction < 0 ? from : to, to - from);
  }

  reset() {
    Object.assign(this, { range: this.whole, pinned: null, selection: null });
    this.draw();
  }

  /// Leaves the cursor at `time`; the view follows it.
  pin(time) {
    this.point({ pinned: time, hovered: null });
    if (this.cursor === null) this.show(time, this.range.to - this.range.from);
  }
}

/// Mouse, pen and finger: on a plot a drag zooms, on the axis it moves the pin.
function followPointer(explorer, chart, surface) {
  let start = null;
  const timeOf = (event) => explorer.stop(chart.timeAt(event));
  const leave = () => {
    start = null;
    explorer.point({ hovered: null, selection: null });
  };
  surface.addEventListener('pointerdown', (event) => {
    if (event.button !== 0 || !event.isPrimary) return;
    start = event;
    surface.setPointerCapture(event.pointerId);
  });
  surface.addEventListener('pointermove', (event) => {
    const isDrag = start && surface !== chart.axis && Math.abs(event.clientX - start.clientX) >= DRAG_MIN;
    explorer.point({ hovered: timeOf(event), selection: isDrag ? [start, event].map(timeOf).sort((a, b) => a - b) : null });
  });
  surface.addEventListener('pointerup', (event) => {
    if (!start) return;
    const { selection } = explorer;
    leave();
    if (selection) explorer.show((selection[0] + selection[1]) / 2, selection[1] - selection[0]);
    else explorer.pin(timeOf(event));
    chart.axis.focus({ preventScroll: true, focusVisible: false });
  });
  // A finger that scrolls the page leaves, too.
  surface.addEventListener('pointerleave', leave);
  surface.addEventListener('dblclick', () => explorer.reset());
}

function followKeys(explorer, chart) {
  chart.element.addEventListener('keydown', (event) => {
    const move = (stops) => explorer.pin(explorer.stop(explorer.cursor ?? explorer.range.from, event.shiftKey ? 10 * stops : stops));
    const action = {
      ArrowLeft: () => move(-1),
      ArrowRight: () => move(1),
      Home: () => explorer.pin(explorer.whole.from),
      End: () => explorer.pin(explorer.whole.to),
      '+': () => explorer.zoom(2),
      '=': () => explorer.zoom(2),
      '-': () => explorer.zoom(1 / 2),
      Escape: () => explorer.reset(),
    }[event.key];
    if (!action || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    action();
  });
}

/// Stays in sight above the charts: where the cursor is and what goes on there, the switches, the zoom.
class Toolbar {
  switches = new Map();

  constructor(explorer) {
    this.explorer = explorer;
    this.time = html('b', {});
    this.note = html('span', {});
    const named = (name) => ({ 'aria-label': name, title: name });
    this.earlier = button('‹', named('Pan left'), () => explorer.pan(-1));
    this.later = button('›', named('Pan right'), () => explorer.pan(1));
    this.out = button('−', named('Zoom out'), () => explorer.zoom(1 / 2));
    this.reset = button('Reset', { class: 'reset' }, () => explorer.reset());
    const zoom = html('div', { class: 'zoom' }, this.earlier, this.out, button('+', named('Zoom in'), () => explorer.zoom(2)), this.later, this.reset);
    const drawer = html('div', { class: 'switches', hidden: '' }, ...SWITCHED.flatMap((kind) => this.switchesOf(kind)));
    this.opener = button('', { class: 'opener', 'aria-expanded': false }, () => {
      drawer.hidden = !drawer.hidden;
      this.opener.setAttribute('aria-expanded', !drawer.hidden);
    });
    this.opener.hidden = !this.switches.size;
    const status = html('p', { class: 'status' }, this.time, this.note);
    this.element = html('div', { class: 'toolbar', role: 'group', 'aria-label': 'Time series controls' }, status, zoom, this.opener, drawer);
  }

  /// A row of switches, if the charts have several subjects of a kind.
  switchesOf(kind) {
    const { explorer } = this;
    const series = explorer.charts.flatMap((chart) => chart.series).filter(({ subject }) => subject?.[0] === kind);
    const names = new Map(series.map(({ subject }) => [subjectKey(subject), subject[1]]));
    if (names.size < 2) return [];
    const keys = [...names.keys()];
    for (const [key, name] of names) this.switches.set(key, button(name, { value: name }, () => explorer.toggle(key)));
    const all = button('toggle all', { class: 'all' }, () => {
      const isAnyOff = keys.some((key) => explorer.off.has(key));
      keys.forEach((key) => (isAnyOff ? explorer.off.delete(key) : explorer.off.add(key)));
      explorer.draw();
    });
    return html('div', { role: 'group', 'aria-label': `${kind}s` }, html('span', {}, `${kind}s`), ...keys.map((key) => this.switches.get(key)), all);
  }

  update() {
    const { cursor, pinned, selection, range, whole, off, charts } = this.explorer;
    const times = selection ?? (cursor === null ? [range.from, range.to] : [cursor]);
    this.time.textContent = times.map(clock).join(' – ');
    // What was over at once is told with the interval that it fell into.
    const isNow = (mark) => mark.from <= cursor && mark.to > this.explorer.stop(cursor, -1);
    this.note.textContent = cursor === null ? HINT : [...new Set(charts[0].data.marks.filter(isNow).map((mark) => mark.name))].join(' · ');
    const [atStart, atEnd] = [range.from <= whole.from, range.to >= whole.to];
    // A button that is really disabled would lose the keyboard's focus.
    this.earlier.ariaDisabled = atStart;
    this.later.ariaDisabled = atEnd;
    this.out.ariaDisabled = atStart && atEnd;
    this.reset.ariaDisabled = atStart && atEnd && pinned === null;
    this.switches.forEach((element, key) => element.setAttribute('aria-pressed', !off.has(key)));
    const hidden = [...this.switches.keys()].filter((key) => off.has(key)).length;
    this.opener.textContent = hidden ? `Series: ${hidden} hidden` : 'Series: all';
  }
}

/// Makes each time of the run in sentences and tables a link, `#t=0:02:04`: it can be sent, and Back leads back.
function linkMoments(explorer) {
  const isInRun = (text) => seconds(text) >= 0 && seconds(text) <= explorer.whole.to;
  const jump = () => {
    const text = location.hash.match(/^#t=(.+)/)?.[1];
    if (!text || !isInRun(text)) return;
    const [{ element, axis }] = explorer.charts;
    explorer.pin(Math.max(seconds(text), explorer.whole.from));
    element.parentElement.scrollIntoView({ block: 'nearest' });
    axis.focus({ preventScroll: true });
  };
  const link = (text) => {
    const element = html('a', { class: 'moment', href: `#t=${text.replace(' ', '')}`, title: 'Show this time in the charts' }, text);
    element.addEventListener('click', () => element.hash === location.hash && jump());
    return element;
  };
  const prose = [...document.body.querySelectorAll('p, li, td, th, dd')].filter((element) => !element.closest('figure, .toolbar, .next'));
  for (const node of prose.flatMap((element) => [...element.childNodes])) {
    if (node.nodeType !== Node.TEXT_NODE || !CLOCK.test(node.data)) continue;
    node.replaceWith(...node.data.split(CLOCK).map((part, at) => (at % 2 && isInRun(part) ? link(part) : part)));
  }
  addEventListener('hashchange', jump);
  jump();
}

/// Opens the collapsed parts around the target of a link, and all of them for paper.
function unfold() {
  const reveal = (hash) => {
    const target = document.getElementById(decodeURIComponent(hash.slice(1)));
    for (let fold = target?.closest('details'); fold; fold = fold.parentElement.closest('details')) fold.open = true;
    target?.scrollIntoView();
  };
  document.querySelector('nav').addEventListener('click', ({ target }) => target.hash && reveal(target.hash));
  addEventListener('hashchange', () => reveal(location.hash));
  addEventListener('beforeprint', () => document.querySelectorAll('.fold').forEach((fold) => (fold.open = true)));
  reveal(location.hash);
}

const sources = [...document.querySelectorAll('figure > script[type="application/json"]')];
const explorer = sources.length ? new Explorer(sources) : null;
const mapSource = document.getElementById('map-data');
if (mapSource) {
  const data = JSON.parse(mapSource.textContent);
  const draw = (element, moment, size) => {
    const plan = { regions: [], parts: data.parts };
    return new SystemMap(element, plan, moment, { arrange: (cards, links, gap) => arrange(cards, links, gap, size) });
  };
  const show = showTimeline(mapSource.previousElementSibling, data, { draw, Viewport, html, clock, onTime: (time) => explorer?.pin(time) });
  if (explorer) explorer.onCursor = show;
}
if (explorer) linkMoments(explorer);
unfold();
