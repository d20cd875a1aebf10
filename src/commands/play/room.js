//! The control room: keeps the time, sends commands to the session one after the other, and shows what it answers.
//!
//! The session is in the program (crates/play/src). A transport carries the commands to it: see connect.js.

/// Milliseconds from one frame to the next while time runs; and the most that one frame makes up for.
const FRAME = 100;
const FRAME_MAX = 300;
/// At real speed and below, figures change with every so-manyth frame: more often, nobody could read them.
const CALM = 3;
/// Pixels that the dots on calls move in a frame.
const FLOW = 3;
/// A saved animation shows so many seconds up to now, in so many stills, and lasts so long.
const FILM = { shows: 30, stills: 48, lasts: 6 };
/// While time runs, incidents are analysed at most this often, in milliseconds, and for at most this share of the time.
const ANALYSIS = { every: 1000, share: 0.2 };

/// Pixels of the map's panel that its key, the incidents and the row of zones can take.
const RESERVED = 140;

/// A moment, with what several parts of the page need to know of it.
function enriched(moment, plan, peak) {
  const customers = moment.links.filter((link) => link.from.startsWith('workloads'));
  const ended = sum(customers, (link) => link.ended);
  const offered = sum(customers, (link) => link.rate);
  // Those who still wait weigh as many as end badly in a second.
  const setbacks = [...moment.setbacks, ...moment.overdue].map((one) => ({ ...one, share: (one.rate ?? one.count) / Math.max(offered, ended, 1) }));
  const active = new Set(moment.strikes.filter((one) => one.to === null).map((one) => one.name));
  const inForce = plan.script.filter(({ name }) => active.has(name));
  const isLoss = ({ what, target }) => (what?.LoseZone && Number.isInteger(target.zone)) || (what?.LoseRegion && target.region);
  return {
    ...moment,
    offered,
    setbacks: setbacks.sort((a, b) => b.share - a.share),
    bad: Math.min(sum(moment.setbacks, (one) => one.rate) / ended, 1),
    peak: Math.max(peak, ...moment.links.map((link) => link.attempts)),
    inForce: inForce.map(({ name }) => name),
    struck: inForce.filter(({ settings }) => settings?.what && settings.target.component).map(({ settings }) => `components.${settings.target.component}`),
    lost: inForce.map(({ settings }) => settings ?? {}).filter(isLoss).map(({ target }) => target),
  };
}

class Room {
  constructor() {
    Object.assign(this, { queue: Promise.resolve(), frames: 0, journeys: 0, refusals: 0, history: new FutureCharts(this), editor: new Editor(this) });
    $('close').addEventListener('click', () => $('refusal').close());
  }

  connect(modules, transport) {
    Object.assign(this, { modules, transport });
    this.pins = new modules.Pins($('pins'), $('unlabelled'), (path) => this.jump(path));
    this.viewport = new modules.Viewport($('canvas'), $('map'), () => this.showPins());
    this.faultPanel = new modules.FaultPanel((name, fields) => this.act('faults', name, fields));
  }

  start() {
    this.play(false);
    return this.enqueue(async () => {
      shownFor = new WeakMap();
      Object.assign(this, { stamps: undefined, analysed: null, offered: null, shape: null, selected: null, incidents: [] });
      const { choices, has_task } = await this.ask('choices');
      this.choices = choices;
      $('judge').hidden = !has_task;
      await this.command({ advance: 0 });
      this.viewport.fit();
      if (!this.isListening) this.listen();
      this.isListening = true;
      // Hours pass in a minute or two.
      $('speed').value = this.plan.duration > 4 * 3600 ? 600 : this.plan.duration > 3600 ? 60 : 10;
      this.say(has_task
        ? 'Press Play to watch the outage. To fix it, edit the Scenario tab, apply your changes and press Check solution.'
        : 'Press Play. Then change the load, or select anything on the map and inject a fault.');
    });
  }

  listen() {
    const on = (id, type, listener) => $(id).addEventListener(type, listener);
    on('play', 'click', () => this.play(!this.isPlaying));
    on('step', 'click', () => {
      this.play(false);
      this.goBy(Math.min($('speed').value, 600));
    });
    for (const id of ['back', 'back-far']) on(id, 'click', () => this.goBy(Number($(id).dataset.by)));
    on('time', 'input', () => {
      this.isScrubbing = true;
      this.showTime(Number($('time').value));
    });
    for (const type of ['change', 'pointerup', 'pointercancel']) on('time', type, () => { this.isScrubbing = false; });
    on('time', 'change', () => this.goTo(Number($('time').value)));
    on('futures', 'change', ({ target: { selectedIndex } }) => this.enqueue(() => this.command({ switch: selectedIndex })));
    on('swap', 'click', () => this.enqueue(() => this.command({ switch: this.plan.compared })));
    on('save', 'click', () => this.enqueue(() => this.save('save')));
    on('save-changes', 'click', () => this.enqueue(() => this.save('save_changes')));
    on('judge', 'click', () => this.enqueue(() => this.judge()));
    on('film', 'click', () => this.enqueue(() => this.film()));
    on('zoom-in', 'click', () => this.viewport.zoom(1));
    on('zoom-out', 'click', () => this.viewport.zoom(-1));
    on('zoom-fit', 'click', () => this.viewport.fit());
    for (const id of ['setbacks', 'incidents']) on(id, 'click', ({ target }) => target.dataset.jump && this.jump(target.dataset.jump));
    // The list is not redrawn between a press and its release, which would lose the click.
    on('incidents', 'pointerdown', () => { this.isPressing = true; });
    for (const type of ['pointerup', 'pointercancel']) addEventListener(type, () => { this.isPressing = false; });
    for (const panel of ['controls', 'build', 'editor']) on(`show-${panel}`, 'click', () => this.open(panel));
    addEventListener('keydown', (event) => {
      if (event.key !== ' ' || event.defaultPrevented || !$('play').checkVisibility() || event.target.closest('dialog')) return;
      if (event.target.matches('button, select, textarea, input:not([type="range"])')) return;
      event.preventDefault();
      this.play(!this.isPlaying);
    });
    addEventListener('beforeunload', (event) => this.editor.isTouched && event.preventDefault());
  }

  // The session.

  /// Does `work` when all that was asked for before is done.
  enqueue(work) {
    this.queue = this.queue.then(work).catch((error) => {
      this.play(false);
      if (error.name === 'AbortError') return;
      this.refusals += 1;
      if (this.moment) this.showControls();
      put($('reason'), error.message);
      if (!$('refusal').open) $('refusal').showModal();
    });
    return this.queue;
  }

  ask(command) {
    return this.transport({ command, seen: this.stamps });
  }

  /// Sends a command, and asks on until both futures are at the present, or another moment is wanted.
  async command(command) {
    const { journeys } = this;
    for (let view = await this.ask(command); ; view = await this.ask({ advance: 0 })) {
      if (view.error) throw new Error(view.error);
      $('replaying').hidden = Boolean(view.moment);
      if (view.moment) this.show(view);
      else put($('replaying'), `Simulating up to ${clock(Math.floor(view.of))}: ${Math.floor((100 * view.replayed) / view.of)}%`);
      if (journeys !== this.journeys) return;
      if (view.moment && !view.behind) return this.analyse();
    }
  }

  /// Fetches the incidents up to the present, unless they are known or playback has no time for it.
  async analyse() {
    const [begun, stamp] = [performance.now(), `${this.stamps[0]} ${this.moment.now}`];
    if (stamp === this.analysed || this.isFilming || (this.isPlaying && begun < this.nextAnalysis)) return;
    const { incidents, error } = await this.ask('incidents');
    if (error) throw new Error(error);
    Object.assign(this, { incidents, analysed: stamp, nextAnalysis: begun + Math.max(ANALYSIS.every, (performance.now() - begun) / ANALYSIS.share) });
    if (!this.isPressing || !this.isPlaying) refill($('incidents'), incidents, () => this.modules.listItems(incidents, clock));
    this.showMap();
  }

  act(list, name, fields, isStillWanted = () => true) {
    this.enqueue(async () => {
      if (!isStillWanted()) return;
      await this.command({ act: { list, name, fields } });
      this.say(`${name}: applied at ${clock(this.moment.now)} in branch ${letter(this.plan.shown)}.${this.isPlaying ? '' : ' Press Play to see the effect.'}`);
    });
  }

  rewrite(name, changes) {
    const { plan } = this;
    this.enqueue(async () => {
      // Its paths are those of the text that was on show.
      if (plan !== this.plan) throw new Error('The scenario changed before this edit was applied. Review it and retry.');
      await this.command({ rewrite: { name, changes } });
      this.say(`Branch ${letter(this.plan.shown)} (${name}): the change applies from the start of the run.`);
    });
  }

  /// What is saved or judged is the future on show, of which unapplied text is no part.
  refuseUnapplied() {
    if (this.editor.isTouched) throw new Error('The Scenario tab has unapplied changes. Apply or discard them first.');
  }

  async save(command) {
    this.refuseUnapplied();
    const { saved, note, error } = await this.ask(command);
    if (error) throw new Error(error);
    this.say(`Saved branch ${letter(this.plan.shown)}. ${note ?? ''}Reproduce it with: gameday run ${saved}`);
  }

  async judge() {
    this.refuseUnapplied();
    this.say('Running the scenario on three seeds…');
    const { verdict, error } = await this.ask('judge');
    this.say(verdict ?? 'Not checked. Only changes in the Scenario tab count: use × to remove the faults and actions that you added in the Actions tab.');
    if (error) throw new Error(error);
  }

  async film() {
    const [{ now }, stills] = [this.moment, []];
    if (now === 0) throw new Error('There is nothing to record yet. An animation shows the last 30 seconds, so press Play first.');
    for (let left = FILM.stills - 1; left >= 0; left -= 1) {
      this.isFilming = true;
      await this.command({ go_to: now - (Math.min(now, FILM.shows) * left) / FILM.stills }).finally(() => { this.isFilming = false; });
      this.map.flow(FLOW * stills.length);
      stills.push(this.map.still(`${this.plan.name} · ${clock(Math.floor(this.moment.now))} · ${$('served').textContent} within SLO`));
    }
    URL.revokeObjectURL(this.filmed);
    this.filmed = URL.createObjectURL(this.map.animation(stills, FILM.lasts, $('map-style').sheet));
    const download = `${this.plan.name} ${Math.floor(now)}s`.toLowerCase().replace(/[^\p{L}\d]+/gu, '-').concat('.svg');
    html('a', { href: this.filmed, download }).click();
    this.say(`Saved ${download} to your downloads folder.`);
  }

  // Time.

  goTo(seconds) {
    const journey = (this.journeys += 1);
    return this.enqueue(() => journey === this.journeys && this.command({ go_to: seconds }));
  }

  goBy(seconds) {
    this.enqueue(() => this.command({ go_to: this.moment.now + seconds }));
  }

  async play(isPlaying) {
    this.isPlaying = isPlaying;
    put($('play'), isPlaying ? 'Pause' : 'Play');
    if (!isPlaying || this.isTicking) return;
    if (this.moment.digest) this.goTo(0);
    this.isTicking = true;
    // The session counts whole milliseconds; what is left over is owed to the next frame.
    for (let [last, owed] = [performance.now() - FRAME, 0]; this.isPlaying; this.frames += 1) {
      const begun = performance.now();
      owed += Math.min(begun - last, FRAME_MAX) * $('speed').value;
      last = begun;
      if ($('speed').value > 1 || this.frames % CALM === 0) {
        await this.enqueue(() => this.isPlaying && this.command({ advance: Math.floor(owed) / 1000 }));
        owed %= 1;
      }
      if (!matchMedia('(prefers-reduced-motion)').matches) this.map.flow(FLOW * this.frames);
      await new Promise((done) => setTimeout(done, begun + FRAME - performance.now()));
    }
    this.isTicking = false;
    this.enqueue(() => this.stamps && this.analyse());
  }

  // The page.

  say(text) {
    put($('status'), text);
  }

  open(panel) {
    for (const tab of document.querySelectorAll('nav button')) {
      const id = tab.getAttribute('aria-controls');
      put(tab, { 'aria-expanded': id === panel });
      $(id).hidden = id !== panel;
    }
  }

  select({ path }, byKeyboard) {
    this.selected = path;
    if (!$('editor').hidden) this.open('controls');
    this.showControls();
    const panel = $('build').hidden ? $('deeds') : $('build').lastChild;
    const { parentElement: around } = panel;
    around.scrollTop += Math.min(panel.getBoundingClientRect().top - around.getBoundingClientRect().top,
      Math.max(panel.getBoundingClientRect().bottom - around.getBoundingClientRect().bottom, 0));
    if (byKeyboard) panel.querySelector('h2').focus();
  }

  /// Zooms to a part of the map and selects it.
  jump(path) {
    if (!this.map.things.has(path)) return;
    this.viewport.jumpTo(this.map.boxOf(path));
    this.select({ path }, false);
    this.map.things.get(path).element.focus({ preventScroll: true });
    $('canvas').scrollIntoView({ block: 'nearest' });
  }

  showMap() {
    this.moment.marks = this.modules.involved(this.incidents, this.moment.now);
    this.map.draw(this.moment);
    this.showPins();
  }

  showPins() {
    if (this.moment?.marks) this.pins.draw(this.map.failing(this.moment.marks), this.viewport);
  }

  show({ plan, charts, stamps, reached, moment }) {
    Object.assign(this, { stamps, plan: plan ?? this.plan, charts: charts?.filter(Boolean) ?? this.charts });
    this.moment = enriched(moment, this.plan, this.charts[0].reduce((most, one) => Math.max(most, one.offered), 1));
    this.history.show(this.charts, stamps);
    if (plan) this.showPlan();
    this.showMap();
    showTiles(this.plan, this.moment, this.modules.jumpLink);
    showJournal(this.moment);
    this.showControls();
    if (!this.isScrubbing) this.showTime(moment.now);
    $('time').style.setProperty('--seen', `${((100 * reached) / this.plan.duration).toFixed(1)}%`);
    const branches = moment.now < reached || this.plan.shown === 0;
    put($('hint'), moment.digest ? `Run complete. Digest ${moment.digest}` : branches ? 'Your next action starts a new branch.' : 'Rewind, then take an action to start a new branch.');
    if (moment.halted) this.say(`The simulation stopped: ${moment.halted}`);
    if (moment.digest || moment.halted) this.play(false);
  }

  showPlan() {
    const { name, duration, futures, shown, compared, parts } = this.plan;
    document.title = `${name} · control room`;
    put($('name'), name);
    put($('duration'), `of ${clock(duration)}`);
    put($('time'), { max: duration, step: duration >= 60 && Number.isInteger(duration) ? 1 : 'any' });
    $('futures').replaceChildren(...futures.map((title, at) => new Option(`${letter(at)}: ${title}`, at, false, at === shown)));
    $('swap').hidden = compared === null;
    if (compared !== null) put($('compared'), `vs. ${letter(compared)}: ${futures[compared]}`);
    // The layout keeps its first shape, so that cards stay in place when a panel opens.
    this.shape ??= { width: $('canvas').clientWidth, height: $('system').clientHeight - RESERVED };
    this.map = new SystemMap($('map'), this.plan, this.moment, {
      onSelect: (thing, byKeyboard) => this.select(thing, byKeyboard),
      onWire: (from, to) => wire(this, from, endpointsOf(to)[0]),
      arrange: (cards, links, gap) => this.modules.arrange(cards, links, gap, this.shape),
      fit: (cards, links, gap) => this.modules.fit(cards, links, gap, this.shape),
    });
    this.viewport.setBounds(this.map.bounds);
    if (!this.map.things.has(this.selected)) this.selected = parts.find((part) => part.kind === 'service').path;
    this.editor.show();
  }

  showControls() {
    const [thing, edition] = [this.map.things.get(this.selected), this.stamps[0]];
    this.map.select(thing.path);
    if (this.offered !== `${edition} ${thing.path}`) this.showFaults(thing, `${edition} ${thing.path}`);
    refill($('dials'), [edition, this.moment.loads, this.refusals], () => dials(this));
    refill($('deeds'), [edition, thing.path, ['balancer', 'queue'].map((one) => setByHand(this, `${thing.path}.${one}`))], () => deeds(this, thing));
    refill($('script'), [edition, this.moment.inForce], () => script(this));
    refill($('build'), [edition, thing.path], () => building(this, thing));
  }

  /// Asks which faults `thing` can have. Those of another thing must not be pressed meanwhile.
  showFaults(thing, stamp) {
    const subject = ({ kind, name, region, zone, from, to }) => ({ kind, name, region, zone, from: from && subject(from), to: to && subject(to) });
    if (!this.offered?.endsWith(` ${thing.path}`)) this.faultPanel.element.hidden = true;
    this.offered = stamp;
    this.enqueue(async () => {
      if (stamp !== this.offered) return;
      const { targets, error } = await this.ask({ faults: subject(thing) });
      if (error) throw new Error(error);
      if (stamp === this.offered) this.faultPanel.show(targets, thing.kind === 'link');
    });
  }

  showTime(seconds) {
    const told = clock(Math.floor(seconds)) + ($('speed').value < 1 ? (seconds % 1).toFixed(3).slice(1) : '');
    put($('now'), told);
    put($('time'), { 'aria-valuetext': told });
    $('time').value = seconds;
    $('time').style.setProperty('--at', `${((100 * seconds) / this.plan.duration).toFixed(1)}%`);
  }
}

globalThis.room = new Room();
