// Fits, zooms and pans the map with buttons, the wheel, the keyboard, and by dragging and pinching.
//
// The map stays fitted to its element until the user moves it.

/**
 * @typedef {{ x: number, y: number, width: number, height: number }} Box A rectangle in the units of the map.
 * @typedef {{ x: number, y: number }} Point
 */

/** The largest scale, in pixels per unit of the map: when zooming, and when fitting. */
const SCALE_MAX = 3;
const FITTED_MAX = 1.6;
/** Below this scale, the details of cards are illegible and only their names are drawn. */
const DETAILED = 0.55;
/** The factor of one zoom step. */
const STEP = 1.4;
/** Pixels: of one arrow key press, and from which a press is a drag instead of a click. */
const KEY_PAN = 80;
const PAN_MIN = 5;
/** @type {Record<string, [number, number] | undefined>} */
const ARROWS = { ArrowLeft: [1, 0], ArrowRight: [-1, 0], ArrowUp: [0, 1], ArrowDown: [0, -1] };

/** @type {(value: number, least: number, most: number) => number} */
const clamp = (value, least, most) => Math.min(Math.max(value, least), most);

/** The visible part of the map. */
export class Viewport {
  /**
   * @param {HTMLElement} frame The element that receives input.
   * @param {SVGSVGElement} map It fills `frame`.
   * @param {() => void} onChange Called after each move.
   */
  constructor(frame, map, onChange) {
    this.frame = frame;
    this.map = map;
    this.onChange = onChange;
    this.size = { width: frame.clientWidth, height: frame.clientHeight };
    /** @type {Box} */
    this.bounds = { x: 0, y: 0, width: 1, height: 1 };
    this.centre = { x: 0, y: 0 };
    this.scale = 1;
    this.isFitted = true;
    /** @type {Map<number, Point>} The last position of each pressed pointer. */
    this.pointers = new Map();
    new ResizeObserver(() => {
      this.size = { width: frame.clientWidth, height: frame.clientHeight };
      this.setBounds(this.bounds);
    }).observe(frame);
    frame.addEventListener('wheel', (event) => this.wheel(event), { passive: false });
    frame.addEventListener('keydown', (event) => this.key(event));
    frame.addEventListener('focusin', (event) => this.follow(event.target));
    frame.addEventListener('pointerdown', (event) => {
      // A drag from a port adds a call.
      if (event.button === 0 && event.target instanceof Element && !event.target.closest('.port, button')) {
        this.pointers.set(event.pointerId, this.pointAt(event));
      }
    });
    frame.addEventListener('pointermove', (event) => this.drag(event));
    addEventListener('pointerup', (event) => this.pointers.delete(event.pointerId));
    addEventListener('pointercancel', (event) => this.pointers.delete(event.pointerId));
  }

  /** Whether cards are large enough to show their details. */
  get isDetailed() {
    return this.scale >= DETAILED;
  }

  /** @param {Box} bounds The extent of the map. */
  setBounds(bounds) {
    this.bounds = bounds;
    this.move(this.centre, this.isFitted ? 0 : this.scale);
  }

  fit() {
    this.move(this.centre, 0);
  }

  /** @param {number} steps Positive to zoom in. */
  zoom(steps) {
    this.move(this.centre, this.scale * STEP ** steps);
  }

  /** @param {Box} box It is centred at a legible size, as far as the edges of the map allow. */
  jumpTo({ x, y, width, height }) {
    this.move({ x: x + width / 2, y: y + height / 2 }, Math.max(this.scale, Math.min(1, (0.9 * this.size.width) / width)));
  }

  /**
   * @param {Point} point In the units of the map.
   * @returns {Point} In pixels from the top left corner of the frame.
   */
  toScreen({ x, y }) {
    const { centre, scale, size } = this;
    return { x: (x - centre.x) * scale + size.width / 2, y: (y - centre.y) * scale + size.height / 2 };
  }

  /**
   * Shows the map around `centre`. It cannot shrink below its fitted size or leave the frame.
   * @param {Point} centre
   * @param {number} scale
   */
  move(centre, scale) {
    const { bounds, size } = this;
    if (!size.width || !size.height) return;
    const fitted = Math.min(size.width / bounds.width, size.height / bounds.height, FITTED_MAX);
    this.scale = clamp(scale, fitted, SCALE_MAX);
    this.isFitted = this.scale <= fitted * 1.001;
    const [width, height] = [size.width / this.scale, size.height / this.scale];
    /** @type {(at: number, from: number, length: number, seen: number) => number} */
    const inside = (at, from, length, seen) => (seen >= length ? from + length / 2 : clamp(at, from + seen / 2, from + length - seen / 2));
    this.centre = { x: inside(centre.x, bounds.x, bounds.width, width), y: inside(centre.y, bounds.y, bounds.height, height) };
    this.map.setAttribute('viewBox', `${this.centre.x - width / 2} ${this.centre.y - height / 2} ${width} ${height}`);
    this.frame.classList.toggle('far', !this.isDetailed);
    this.frame.classList.toggle('fitted', this.isFitted);
    this.onChange();
  }

  /**
   * Scales the map by `factor`, and moves what was at the pixel `from` to the pixel `to`.
   * @param {Point} from
   * @param {Point} to
   * @param {number} factor
   */
  transform(from, to, factor) {
    const { centre, size } = this;
    const scale = Math.min(this.scale * factor, SCALE_MAX);
    const x = centre.x + (from.x - size.width / 2) / this.scale - (to.x - size.width / 2) / scale;
    const y = centre.y + (from.y - size.height / 2) / this.scale - (to.y - size.height / 2) / scale;
    this.move({ x, y }, scale);
  }

  /** @param {MouseEvent} event */
  pointAt({ clientX, clientY }) {
    const { left, top } = this.frame.getBoundingClientRect();
    return { x: clientX - left, y: clientY - top };
  }

  /** @param {WheelEvent} event */
  wheel(event) {
    // A fitted map cannot shrink, so the page scrolls instead. Pinching a touchpad sets `ctrlKey`.
    if (this.isFitted && event.deltaY > 0 && !event.ctrlKey) return;
    event.preventDefault();
    const pixels = event.deltaY * (event.deltaMode === WheelEvent.DOM_DELTA_PIXEL ? 1 : 30);
    const point = this.pointAt(event);
    this.transform(point, point, STEP ** clamp(-pixels / (event.ctrlKey ? 30 : 100), -2, 2));
  }

  /** @param {KeyboardEvent} event */
  key(event) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const arrow = ARROWS[event.key];
    if (arrow && !this.isFitted) this.transform({ x: 0, y: 0 }, { x: KEY_PAN * arrow[0], y: KEY_PAN * arrow[1] }, 1);
    else if (event.key === '+' || event.key === '=') this.zoom(1);
    else if (event.key === '-') this.zoom(-1);
    else if (event.key === '0') this.fit();
    else return;
    event.preventDefault();
  }

  /** @param {PointerEvent} event One pointer pans, and two also zoom. */
  drag(event) {
    const [from, to] = [this.pointers.get(event.pointerId), this.pointAt(event)];
    if (!from) return;
    if (!this.frame.hasPointerCapture(event.pointerId)) {
      if (Math.hypot(to.x - from.x, to.y - from.y) < PAN_MIN) return;
      // The capture also keeps the release from selecting the card under the pointer.
      this.frame.setPointerCapture(event.pointerId);
    }
    this.pointers.set(event.pointerId, to);
    const other = [...this.pointers].find(([id]) => id !== event.pointerId)?.[1];
    /** @type {(point: Point) => Point} */
    const middle = (point) => (other ? { x: (point.x + other.x) / 2, y: (point.y + other.y) / 2 } : point);
    /** @type {(point: Point) => number} */
    const distance = (point) => (other ? Math.max(Math.hypot(point.x - other.x, point.y - other.y), 1) : 1);
    this.transform(middle(from), middle(to), distance(to) / distance(from));
  }

  /** @param {EventTarget | null} target A part of the map that gets the keyboard's focus is moved into view. */
  follow(target) {
    if (!(target instanceof SVGElement) || !target.matches(':focus-visible')) return;
    const [box, frame] = [target.getBoundingClientRect(), this.frame.getBoundingClientRect()];
    if (box.left >= frame.left && box.right <= frame.right && box.top >= frame.top && box.bottom <= frame.bottom) return;
    const from = { x: box.left + box.width / 2 - frame.left, y: box.top + box.height / 2 - frame.top };
    this.transform(from, { x: frame.width / 2, y: frame.height / 2 }, 1);
  }
}
