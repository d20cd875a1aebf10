// The controls that inject a fault into what is selected on the map.
//
// The session says which faults are possible, in crates/play/src/fault_offers.rs.

/**
 * @typedef {object} FaultOffer
 * @property {string} name
 * @property {string} about
 * @property {string} what The fault in RON, with sample settings.
 * @property {string} selectors Its target in RON.
 * @property {string | null} warning
 *
 * @typedef {{ label: string, faults: FaultOffer[] }} TargetOffer
 */

/** The faults that also have a button of their own, and its label. */
const SHORTCUTS = { LoseRegion: 'Fail', LoseZone: 'Fail', Crash: 'Kill', Pause: 'Pause', Partition: 'Isolate', Flush: 'Flush' };

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {...(Node | string)} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
function create(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

/** @type {(label: string, ...controls: HTMLElement[]) => HTMLElement} */
const labelled = (label, ...controls) => create('div', { className: 'line' }, create('span', { className: 'what' }, label), ...controls);

/** The panel keeps the user's choices while the same thing stays selected. */
export class FaultPanel {
  /** @param {(name: string, fields: string) => void} inject Adds a fault at the current time. */
  constructor(inject) {
    this.inject = inject;
    /** @type {TargetOffer[]} */
    this.targets = [];
    this.isLink = false;

    this.target = create('select', { id: 'fault-target', ariaLabel: 'Target of the fault', onchange: () => this.showTarget() });
    this.kind = create('select', { id: 'fault-kind', ariaLabel: 'Kind of fault', onchange: () => this.showKind() });
    this.what = create('input', { id: 'fault-what', ariaLabel: 'The fault and its settings', required: true, spellcheck: false });
    this.lasts = create('input', { id: 'fault-lasts', ariaLabel: 'Duration, such as 30s', placeholder: 'optional, such as 30s' });
    this.shortcuts = create('div', { className: 'line wrap' });
    this.note = create('p', { className: 'note' });

    const submit = create('button', { id: 'fault-inject', className: 'harm' }, 'Inject');
    this.element = create('form', { id: 'faults', hidden: true }, labelled('Target', this.target), this.shortcuts,
      labelled('Fault', this.kind), labelled('Settings', this.what), labelled('Lasts', this.lasts, submit), this.note);
    this.element.addEventListener('submit', (event) => {
      event.preventDefault();
      this.send(this.fault, this.fault.name, this.what.value);
    });
  }

  get victims() {
    return this.targets[this.target.selectedIndex];
  }

  get fault() {
    return this.victims.faults[this.kind.selectedIndex];
  }

  /**
   * @param {TargetOffer[]} targets
   * @param {boolean} isLink
   */
  show(targets, isLink) {
    this.element.hidden = targets.length === 0;
    if (JSON.stringify(targets) === JSON.stringify(this.targets)) return;

    const before = this.target.value;
    if (!targets.some(({ label }) => label === before)) this.lasts.value = '';
    this.targets = targets;
    this.isLink = isLink;
    this.target.replaceChildren(...targets.map(({ label }) => new Option(label, label, false, label === before)));
    this.target.disabled = targets.length === 1;
    if (targets.length > 0) this.showTarget();
  }

  showTarget() {
    const { faults } = this.victims;
    const before = this.kind.value;
    this.kind.replaceChildren(...faults.map(({ name }) => new Option(name, name, false, name === before)));

    this.shortcuts.replaceChildren();
    for (const [name, verb] of Object.entries(SHORTCUTS)) {
      const fault = faults.find((offer) => offer.name === name);
      if (!fault) continue;
      const label = this.isLink ? name : verb;
      const onclick = () => this.send(fault, label, fault.what);
      this.shortcuts.append(create('button', { id: `inject-${name}`, type: 'button', className: 'harm', title: fault.about, onclick }, label));
    }
    this.showKind();
  }

  showKind() {
    const { what, about, warning } = this.fault;
    this.what.value = what;
    this.note.textContent = warning ? `Warning: ${warning}.` : about.split(/(?<=\.) (?=[A-Z])/)[0].replaceAll('`', '');
    this.note.dataset.health = warning ? 'doubt' : 'idle';
  }

  /**
   * @param {FaultOffer} fault
   * @param {string} title
   * @param {string} what
   */
  send({ selectors }, title, what) {
    const duration = this.lasts.value.trim();
    const lasts = duration ? `, lasts: ${JSON.stringify(duration)}` : '';
    this.inject(selectors ? `${title} ${this.victims.label}` : what, `what: ${what}${selectors}${lasts}`);
  }
}
