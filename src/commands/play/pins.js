// Labels the failing parts of the map at a constant size, wherever their cards are too small to read or out of view.

/**
 * @typedef {import('../../../reports/src/html/map/viewport.js').Box} Box
 * @typedef {import('../../../reports/src/html/map/viewport.js').Viewport} Viewport
 * @typedef {Box & { path: string, name: string, isKey: boolean, role?: string }} Failing A card. `role` is set for a root
 *   cause. `isKey` is false if it only passes on the failures of others.
 */

/** The most labels. The others are counted. */
const PINS_MAX = 8;
/** From this scale, the name on a card is legible, and only a root cause needs a label. */
const NAMES_LEGIBLE = 0.36;
/** Pixels: the height of a label, the width of its letters at most, and the space around it. */
const HEIGHT = 24;
const LETTER = 7;
const SPACE = 3;

/** @type {(a: Box, b: Box) => boolean} */
const overlap = (a, b) => a.x < b.x + b.width + SPACE && b.x < a.x + a.width + SPACE && a.y < b.y + b.height && b.y < a.y + a.height;

/** The labels over the map. */
export class Pins {
  /**
   * @param {HTMLElement} layer It covers the map.
   * @param {HTMLElement} counter It counts the failing parts that have no label.
   * @param {(path: string) => void} onJump
   */
  constructor(layer, counter, onJump) {
    this.layer = layer;
    this.counter = counter;
    this.onJump = onJump;
    /** @type {Map<string, HTMLButtonElement>} Buttons are reused, so that a redraw loses no click or focus. */
    this.buttons = new Map();
  }

  /**
   * @param {Failing[]} failing Most important first.
   * @param {Viewport} viewport
   */
  draw(failing, viewport) {
    const { size, scale } = viewport;
    /** @type {Map<string, Box>} */
    const placed = new Map();
    /** @type {Box[]} The cards that have a label. No other label may cover them. */
    const cards = [];
    let unlabelled = 0;
    // In a wide outage, a few labels among the callers would look like a selection of causes.
    const keysOnly = failing.length > PINS_MAX && failing.some((part) => part.isKey);
    for (const part of failing) {
      const card = { ...viewport.toScreen(part), width: part.width * scale, height: part.height * scale };
      const [x, y] = [card.x + card.width / 2, card.y + card.height / 2];
      const arrow = (x < 0 && '← ') || (x > size.width && '→ ') || (y < 0 && '↑ ') || (y > size.height && '↓ ') || '';
      if (!arrow && (part.role ? viewport.isDetailed : scale >= NAMES_LEGIBLE)) continue;
      const text = `${arrow}${part.name}${part.role ? `: ${part.role}` : ''}`;
      const width = Math.min(text.length * LETTER + 16, size.width - 2 * SPACE);
      const left = Math.max(Math.min(x - width / 2, size.width - width - SPACE), SPACE);
      const tops = arrow ? [0, -1, 1, -2, 2].map((row) => Math.min(Math.max(y, HEIGHT), size.height - HEIGHT) + (row - 0.5) * (HEIGHT + SPACE))
        : [card.y - HEIGHT - 1, card.y + card.height + 1];
      const free = placed.size < PINS_MAX && (part.isKey || !keysOnly) && tops.map((top) => ({ x: left, y: top, width, height: HEIGHT }))
        .find((box) => box.y >= 0 && box.y + HEIGHT <= size.height && ![...placed.values(), ...cards].some((other) => overlap(box, other)));
      if (!free) {
        unlabelled += 1;
        continue;
      }
      placed.set(part.path, free);
      cards.push(card);
      this.show(part, text, free);
    }
    for (const [path, button] of this.buttons) {
      if (placed.has(path)) continue;
      button.remove();
      this.buttons.delete(path);
    }
    const note = unlabelled ? `${unlabelled} more failing` : '';
    if (this.counter.textContent !== note) this.counter.textContent = note;
  }

  /**
   * @param {Failing} part
   * @param {string} text
   * @param {Box} box
   */
  show({ path, role }, text, box) {
    let button = this.buttons.get(path);
    if (!button) {
      button = this.layer.appendChild(document.createElement('button'));
      button.dataset.jump = path;
      button.addEventListener('click', () => this.onJump(path));
      this.buttons.set(path, button);
    }
    if (button.textContent !== text) button.textContent = text;
    button.classList.toggle('root', Boolean(role));
    Object.assign(button.style, { left: `${box.x + box.width / 2}px`, top: `${box.y}px`, maxWidth: `${box.width}px` });
  }
}
