// Geometry, zooming and number formats, which the replay page and the interactive page share.

/** @typedef {{x: number, y: number}} Point */
/** @typedef {Point & {d: number}} Disc A node's centre and diameter. */

/** Matches if the viewer prefers reduced motion. */
export const still = matchMedia("(prefers-reduced-motion: reduce)");

/** @type {Record<string, [number, number]>} */
export const DIRECTIONS = { ArrowRight: [1, 0], ArrowLeft: [-1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

/**
 * Creates an SVG element.
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} name
 * @param {Record<string, string | number>} attributes
 * @param {Element | null} parent
 */
export function make(name, attributes = {}, parent = null) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
  parent?.append(element);
  return element;
}

/** @type {(p: Point, q: Point, fraction: number) => Point} */
export const between = (p, q, fraction) => ({ x: p.x + fraction * (q.x - p.x), y: p.y + fraction * (q.y - p.y) });

/**
 * The first `fraction` of a link whose midpoint is offset by `bend`: its control point and its end.
 * @param {Point} from
 * @param {Point} to
 * @param {number} bend
 */
export function parabola(from, to, bend, fraction = 1) {
  const [x, y] = [to.x - from.x, to.y - from.y];
  // The midpoint of a quadratic Bézier curve is half as far out as its control point.
  const aside = (2 * bend) / (Math.hypot(x, y) || 1);
  const control = { x: from.x + x / 2 - aside * y, y: from.y + y / 2 + aside * x };
  const turn = between(from, control, fraction);
  return { turn, end: between(turn, between(control, to, fraction), fraction) };
}

/**
 * The index of the point that an arrow key leads to from the one at index `from`, if there is any.
 * @param {Point[]} points
 * @param {number} from
 * @param {[number, number]} direction
 * @returns {number | null}
 */
export function nearest(points, from, [dx, dy]) {
  let best = null;
  let least = Infinity;
  points.forEach((point, index) => {
    const [x, y] = [point.x - points[from].x, point.y - points[from].y];
    const along = x * dx + y * dy;
    const across = Math.abs(x * dy - y * dx);
    // Search a right angle around the direction, and prefer points straight ahead.
    if (along > 1e-6 && across <= along && along + 2 * across < least) {
      least = along + 2 * across;
      best = index;
    }
  });
  return best;
}

/** An SVG element that zooms with the wheel, and pans by dragging while it is zoomed. */
export class Viewport {
  /** @param {SVGSVGElement} svg */
  constructor(svg) {
    this.svg = svg;
    this.whole = { x: 0, y: 0, w: 1, h: 1 };
    this.view = this.whole;
    svg.addEventListener("wheel", (event) => {
      event.preventDefault();
      this.zoom(event.deltaY < 0 ? 1.2 : 1 / 1.2, this.point(event));
    }, { passive: false });
    /** @type {Point | null} */
    let grabbed = null;
    svg.addEventListener("pointerdown", (event) => { grabbed = this.point(event); });
    svg.addEventListener("pointerup", () => { grabbed = null; });
    svg.addEventListener("pointerleave", () => { grabbed = null; });
    svg.addEventListener("pointermove", (event) => {
      if (!grabbed || !(event.buttons & 1) || !svg.classList.contains("zoomed")) return;
      const { x, y } = this.point(event);
      this.view = { ...this.view, x: this.view.x + grabbed.x - x, y: this.view.y + grabbed.y - y };
      this.look();
    });
    new ResizeObserver(() => this.look()).observe(svg);
  }

  /**
   * Makes the unzoomed view just contain these nodes.
   * @param {Disc[]} nodes
   */
  frame(nodes) {
    const reach = (/** @type {"x" | "y"} */ axis) => nodes.flatMap((node) => [node[axis] - node.d, node[axis] + node.d]);
    const [x, y] = [reach("x"), reach("y")];
    const [left, top] = [Math.min(...x), Math.min(...y)];
    this.whole = { x: left, y: top, w: Math.max(...x) - left, h: Math.max(...y) - top };
    this.fit();
  }

  /**
   * The position of a pointer event in the drawing.
   * @param {MouseEvent} event
   * @returns {Point}
   */
  point(event) {
    return new DOMPoint(event.clientX, event.clientY).matrixTransform(this.svg.getScreenCTM()?.inverse());
  }

  fit() {
    this.view = this.whole;
    this.look();
  }

  /**
   * @param {number} factor
   * @param {Point | null} around
   */
  zoom(factor, around = null) {
    const { x, y, w, h } = this.view;
    const centre = around ?? { x: x + w / 2, y: y + h / 2 };
    const width = Math.max(4, w / factor);
    if (width >= this.whole.w) return this.fit();
    const scale = width / w;
    this.view = { x: centre.x - (centre.x - x) * scale, y: centre.y - (centre.y - y) * scale, w: width, h: h * scale };
    this.look();
  }

  look() {
    const { x, y, w, h } = this.view;
    this.svg.setAttribute("viewBox", `${x} ${y} ${w} ${h}`);
    this.svg.classList.toggle("zoomed", w < this.whole.w - 1e-9);
    // Hide the numbers of nodes when they are too small to read.
    this.svg.classList.toggle("few", (this.svg.getScreenCTM()?.a ?? 0) < 12);
  }
}

/**
 * 850 µs, 1.3 ms, 12.5 s, 5 min 10 s: with as many digits as `gossip` prints.
 * @param {number} microseconds
 */
export function span(microseconds) {
  if (microseconds < 999.5) return `${microseconds.toFixed(0)} µs`;
  if (microseconds < 999950) return `${(microseconds / 1e3).toFixed(1)} ms`;
  if (microseconds < 59.95e6) return `${(microseconds / 1e6).toFixed(1)} s`;
  const seconds = Math.round(microseconds / 1e6);
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min ${seconds % 60} s`;
  return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/**
 * 1,234 or 2.30.
 * @param {number} value
 */
export function plain(value) {
  const digits = Number.isInteger(value) ? 0 : 2;
  return value.toLocaleString("en", { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

/**
 * 99.6 %, and 100 % only for all.
 * @param {number} fraction
 */
export function percent(fraction) {
  if (fraction >= 1) return "100 %";
  return `${Math.min(99.9, Math.round(fraction * 1000) / 10).toFixed(1)} %`;
}
