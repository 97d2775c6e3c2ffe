// One network as a drawing. Nodes and links are SVG, and the moving datagrams are on a canvas above.

import { clear, colour, isStale, setAttribute, setText } from "./dom.js";
import { DIRECTIONS, Viewport, make, nearest, parabola, still } from "./drawing.js";
import { MARKS, drawDial, drawMark } from "./marks.js";
import { covers } from "./model.js";
import { linkKey, linksAt } from "./overlay.js";
import { passes } from "./words.js";

/** @import { Point } from "./drawing.js" */
/** @import { Datagram, Layout, Model, NetworkEvent, PlacedNode } from "./model.js" */
/** @import { Link, Watch } from "./overlay.js" */

/**
 * @typedef {object} View What the viewer has chosen to see.
 * @property {number} time
 * @property {string} message The id of the message whose spread is shown.
 * @property {number[]} nodes The selected nodes, in ascending order.
 * @property {NetworkEvent | null} event The highlighted event.
 * @property {Set<string>} groups The filters that are on.
 */
/**
 * @typedef {object} Pointing What the graph reports.
 * @property {(nodes: number[], adds: boolean) => void} onNodes
 * @property {(datagram: Datagram) => void} onDatagram
 */

/** The classes of lines, from the bottom up. */
const LINES = ["route", "link", "link lazy", "link eager", "tree", "link unsure", "link degraded", "link cut", "link picked", "path"];

/** A smaller layout is spread out, so that its links have room for datagrams and timers. */
const EXTENT_MIN = 11;

/** With more link ends than this, nobody follows a single link, so further ones stay straight. */
const BENT_LINKS_MAX = 1000;

/** A datagram that takes less time is too fast to follow, and flashes in the middle of its link. */
const FLIGHT_MIN = 20_000;
const FLASH = 250_000;

/**
 * Creates the shapes of a node. Its classes choose those that are shown.
 * @param {number} diameter
 * @param {Element} parent
 */
export function makeNode(diameter, parent) {
  const [group, r, corner] = [make("g", {}, parent), diameter / 2, diameter / 2 + 0.25];
  const brackets = [[1, 1], [1, -1], [-1, 1], [-1, -1]].map(([x, y]) => `M${x * corner} ${y * (corner - 0.35)}V${y * corner}h${-x * 0.35}`);
  make("circle", { class: "halo", r: r + 0.3 }, group);
  make("circle", { class: "ring", r: r + 0.16 }, group);
  make("circle", { class: "disc", r }, group);
  make("rect", { class: "box", x: -r, y: -r, width: diameter, height: diameter, rx: 0.22 }, group);
  make("path", { class: "cross", d: "M-.5 -.5l.27 .27m.46 .46l.27 .27m0 -1l-.27 .27m-.46 .46l-.27 .27" }, group);
  make("path", { class: "bars", d: "M.6 -.75v.35m.22 0v-.35" }, group);
  make("path", { class: "brackets", d: brackets.join("") }, group);
  return group;
}

export class Graph extends Viewport {
  /** @type {Map<number, PlacedNode>} */
  places = new Map();
  /** @type {Map<string, number>} */
  bends = new Map();
  /** @type {Map<number, {group: SVGGElement, side: SVGTextElement}>} */
  nodes = new Map();
  /** @type {[number, number][]} The links that are drawn. */
  links = [];
  /** @type {{datagram: Datagram, at: Point}[]} The datagrams that are drawn. */
  drawn = [];
  /** @type {Watch[]} The timers that are drawn. */
  watches = [];
  /** @type {Set<string>} What has been drawn so far, for the legend. */
  shown = new Set();
  /** The factor on the layout's distances. */
  spacing = 1;
  isBlank = true;

  /**
   * @param {SVGSVGElement} svg
   * @param {HTMLCanvasElement} canvas
   * @param {Pointing} pointing
   * @param {boolean} followsLinks Whether copies travel on links. If not, only links of interest are drawn.
   */
  constructor(svg, canvas, pointing, followsLinks) {
    super(svg);
    this.followsLinks = followsLinks;
    this.canvas = canvas;
    this.pointing = pointing;
    /** One path for all lines of a class. */
    this.lines = new Map(LINES.map((name) => [name, make("path", { class: name }, svg)]));
    this.nodeLayer = make("g", {}, svg);
    this.listen(make("path", { class: "band" }, svg));
  }

  /** @param {Layout} layout */
  place({ nodes: given, bends }) {
    const extent = Math.max(...[given.map(({ x }) => x), given.map(({ y }) => y)].map((all) => Math.max(...all) - Math.min(...all)));
    if (this.places.size === 0) this.spacing = Math.min(2, Math.max(1, EXTENT_MIN / extent));
    const nodes = given.map((node) => ({ ...node, x: node.x * this.spacing, y: node.y * this.spacing }));
    this.places = new Map(nodes.map((node) => [node.n, node]));
    this.bends = new Map(bends.flatMap(([a, b, bend]) => [[`${a} ${b}`, bend * this.spacing], [`${b} ${a}`, -bend * this.spacing]]));
    for (const node of nodes.filter(({ n }) => !this.nodes.has(n))) this.addNode(node);
    this.frame(nodes);
  }

  /** @param {PlacedNode} node */
  addNode({ n, x, y, d, label }) {
    const tabindex = this.nodes.size === 0 ? 0 : -1;
    const group = makeNode(d, this.nodeLayer);
    const attributes = { role: "button", tabindex, "data-node": n, transform: `translate(${x} ${y})` };
    for (const [name, value] of Object.entries(attributes)) group.setAttribute(name, String(value));
    const number = make("text", {}, group);
    number.textContent = String(n);
    if (n > 9999) number.style.fontSize = `${1.35 / String(n).length}px`;
    if (label) make("text", { class: "label", y: d / 2 + 0.3 }, group).textContent = label;
    const side = make("text", { class: "side", x: -d / 2 - 0.15, y: -d / 2 - 0.05 }, group);
    this.nodes.set(n, { group, side });
    group.addEventListener("focus", () => {
      for (const other of this.nodes.values()) setAttribute(other.group, "tabindex", other.group === group ? "0" : "-1");
    });
    group.addEventListener("keydown", (event) => {
      const places = [...this.places.values()];
      const from = places.findIndex((place) => place.n === n);
      if (event.key === "Enter") this.pointing.onNodes([n], event.shiftKey);
      else if (event.key in DIRECTIONS) this.nodes.get(places[nearest(places, from, DIRECTIONS[event.key]) ?? from].n)?.group.focus();
      else return;
      event.preventDefault();
    });
  }

  /**
   * A click selects a node, a datagram or a link, and a drag selects the nodes in a rectangle.
   * @param {SVGPathElement} band
   */
  listen(band) {
    /** @type {PointerEvent | null} */
    let down = null;
    const isDrag = (/** @type {PointerEvent} */ event) =>
      down !== null && Math.hypot(event.clientX - down.clientX, event.clientY - down.clientY) > 8;
    const end = () => {
      down = null;
      band.removeAttribute("d");
    };
    this.svg.addEventListener("pointerdown", (event) => { down = event.button === 0 ? event : null; });
    this.svg.addEventListener("pointercancel", end);
    this.svg.addEventListener("pointermove", (event) => {
      if (!down || !isDrag(event) || this.svg.classList.contains("zoomed")) return;
      this.svg.setPointerCapture(event.pointerId);
      const [a, b] = [this.point(down), this.point(event)];
      band.setAttribute("d", `M${a.x} ${a.y}H${b.x}V${b.y}H${a.x}z`);
    });
    this.svg.addEventListener("pointerup", (event) => {
      const adds = event.shiftKey || event.ctrlKey || event.metaKey;
      if (down && band.hasAttribute("d")) {
        const [a, b] = [this.point(down), this.point(event)];
        const inside = [...this.places.values()].filter(({ x, y }) => (x - a.x) * (x - b.x) <= 0 && (y - a.y) * (y - b.y) <= 0);
        this.pointing.onNodes(inside.map(({ n }) => n), adds);
      } else if (down && !isDrag(event)) {
        this.click(this.point(event), adds);
      }
      end();
    });
  }

  /**
   * @param {Point} point
   * @param {boolean} adds
   */
  click(point, adds) {
    const distance = (/** @type {Point} */ { x, y }) => Math.hypot(x - point.x, y - point.y);
    const candidates = [
      ...[...this.places.values()].map((node) => ({
        distance: distance(node) - node.d / 2, choose: () => this.pointing.onNodes([node.n], adds),
      })),
      ...this.drawn.map(({ datagram, at }) => ({ distance: distance(at) - 0.3, choose: () => this.pointing.onDatagram(datagram) })),
      ...this.links.map(([a, b]) => ({
        distance: Math.min(...Array.from({ length: 41 }, (_, step) => distance(this.along(a, b, step / 40).end))),
        choose: () => this.pointing.onNodes([a, b], false),
      })),
    ];
    const [closest] = candidates.sort((a, b) => a.distance - b.distance);
    // Allow for a fingertip.
    if (closest?.distance < 14 / (this.svg.getScreenCTM()?.a || 1)) closest.choose();
    else if (!adds) this.pointing.onNodes([], false);
  }

  /**
   * The first `fraction` of the link between two nodes. The layout has the bends of the first links.
   * A later one gets the first of a few that clears all other nodes, towards the centre if possible.
   * @param {number} a
   * @param {number} b
   */
  along(a, b, fraction = 1) {
    const [from, to] = [a, b].map((node) => this.places.get(node) ?? { x: 0, y: 0 });
    if (this.followsLinks && !this.bends.has(`${a} ${b}`)) {
      const others = [...this.places.values()].filter(({ n }) => n !== a && n !== b);
      const isClear = (/** @type {number} */ bend) => Array.from({ length: 25 }, (_, step) => parabola(from, to, bend, step / 24).end)
        .every((point) => others.every(({ x, y, d }) => (x - point.x) ** 2 + (y - point.y) ** 2 > (d / 2 + 0.1) ** 2));
      const inwards = Math.sign(from.x * to.y - from.y * to.x) || 1;
      const bend = this.bends.size > BENT_LINKS_MAX ? 0 : [0, 0.6, -0.6, 1.2, -1.2].map((size) => size * inwards).find(isClear) ?? 0;
      this.bends.set(`${a} ${b}`, bend).set(`${b} ${a}`, -bend);
    }
    return parabola(from, to, this.bends.get(`${a} ${b}`) ?? 0, fraction);
  }

  /**
   * The SVG path of a link. It is empty if an end is unknown or on another host.
   * @param {number | null | undefined} a
   * @param {number | null | undefined} b
   */
  line(a, b) {
    const from = this.places.get(a ?? 0);
    if (!from || !b || !this.places.has(b)) return "";
    const { turn, end } = this.along(from.n, b);
    return `M${from.x} ${from.y}Q${turn.x} ${turn.y} ${end.x} ${end.y}`;
  }

  /**
   * @param {Model} model
   * @param {View} view
   * @param {number[]} highlighted
   */
  drawNodes(model, { time, message, nodes: selected }, highlighted) {
    const faults = model.faultsAt(time);
    for (const [n, { group, side }] of this.nodes) {
      const state = model.state(n, time) ?? "silent";
      const receipt = model.receipt(message, n, time);
      const holding = !receipt ? "" : receipt.hops === 0 ? "has origin" : receipt.repaired ? "has repaired" : "has";
      const isSelected = selected.includes(n);
      const classes = ["node", state, holding, isSelected && "picked", highlighted.includes(n) && "highlighted"];
      setAttribute(group, "class", classes.filter(Boolean).join(" "));
      setAttribute(group, "aria-label", `Node ${n}, ${state}${receipt ? `, has ${message}` : ""}`);
      setAttribute(group, "aria-pressed", String(isSelected));
      const sides = faults.map((fault) => (fault.fault === "partition" ? fault.groups.findIndex((it) => covers(it, n)) : -1));
      setText(side, sides.filter((index) => index >= 0).map((index) => String.fromCharCode(65 + (index % 26))).join(""));
      this.shown.add(`node ${state}`).add(`node ${holding}`);
    }
  }

  /**
   * Draws the links and the ways of first copies, and chooses the timers to show.
   * @param {Model} model
   * @param {View} view
   */
  drawLinks(model, { time, message, nodes: selected, groups }) {
    const isUnsure = (/** @type {Link} */ { watches }) => watches.some(({ state }) => state !== "alive");
    const isOfInterest = (/** @type {Link} */ link) => groups.has("heartbeats") || link.fault === "cut" || isUnsure(link)
      || link.ends.some((node) => model.state(node, time) !== "up" || (selected.length === 1 && node === selected[0]));
    const byKey = linksAt(model, time);
    const links = [...byKey.values()].filter((link) => this.followsLinks || isOfInterest(link));
    const lines = Object.fromEntries(LINES.map((name) => [name, ""]));
    const ordinary = links.some(({ isLazy }) => isLazy) ? "eager" : "";
    for (const link of links) {
      const kind = link.fault || (isUnsure(link) ? "unsure" : link.isLazy ? "lazy" : ordinary);
      lines[`link ${kind}`.trim()] += this.line(...link.ends);
    }
    for (const { node, path } of model.receipts(message, time)) {
      const parent = path.at(-2) ?? 0;
      const link = byKey.get(linkKey(parent, node));
      // A thick line must not suggest a link that is gone, or hide the state of one.
      if (!this.followsLinks || (!link && model.isReported)) lines.route += this.line(parent, node);
      else if (link && link.fault !== "cut" && !isUnsure(link) && !ordinary) lines.tree += this.line(parent, node);
      if (`${selected}` === `${node}`) lines.path = path.map((hop, index) => this.line(path[index - 1], hop)).join("");
    }
    if (byKey.has(`${selected}`)) lines["link picked"] = this.line(selected[0], selected[1]);
    for (const [name, path] of this.lines) {
      setAttribute(path, "d", lines[name]);
      if (lines[name]) this.shown.add(name);
    }
    this.links = links.map(({ ends }) => ends);
    this.watches = links.filter(isOfInterest).flatMap(({ watches }) => watches)
      .filter(({ node, state }) => model.state(node, time) === "up" && (state === "suspected" || (state === "alive" && !model.isReported)));
  }

  /**
   * Draws each timer on its link, beside the node that runs it.
   * @param {CanvasRenderingContext2D} context
   * @param {number} size
   * @param {Model} model
   * @param {number} time
   */
  drawTimers(context, size, model, time) {
    for (const { node, peer, state } of this.watches) {
      const [from, to] = [this.places.get(node), this.places.get(peer)];
      if (!from || !to) continue;
      const [start, end] = model.belief(node, peer, time)?.timer ?? [time, Infinity];
      const { x, y } = this.along(node, peer, (from.d / 2 + 0.2) / Math.hypot(to.x - from.x, to.y - from.y)).end;
      context.save();
      context.transform(size, 0, 0, size, x, y);
      drawDial(context, state === "suspected" ? 1 : Math.min(0.99, (time - start) / (end - start)));
      context.restore();
      this.shown.add(state === "suspected" ? "suspicion" : "timer");
    }
  }

  /**
   * Draws what moves: timers, the datagrams that are under way, and those that have just been lost.
   * @param {Model} model
   * @param {View} view
   */
  drawMotion(model, { time, groups, event }) {
    // `drawLinks` replaces the watches whenever the events or the filters change.
    if (!isStale(this.canvas, [model, time, event, this.view, this.watches])) return;
    const flights = model.flights(time - FLASH, time).filter((datagram) => passes(datagram, groups));
    const wasBlank = this.isBlank;
    this.isBlank = flights.length + this.watches.length === 0;
    // An idle page leaves the processor to the nodes.
    if (wasBlank && this.isBlank) return;
    const { context, width, height } = clear(this.canvas);
    const { x, y, w, h } = this.view;
    const scale = Math.min(width / w, height / h);
    context.translate(width / 2, height / 2);
    context.scale(scale, scale);
    context.translate(-x - w / 2, -y - h / 2);
    // Marks stay visible in a large network.
    const size = Math.min(Math.max(1, 20 / scale), 1.8);
    this.drawTimers(context, size, model, time);
    this.drawn = [];
    for (const datagram of flights) {
      const { from, to, at, arrives } = datagram;
      const [start, end] = [this.places.get(from), this.places.get(to)];
      if (!start || !end) continue;
      const death = model.death(datagram, time) ?? Infinity;
      const isFlash = model.isReported && arrives - at < FLIGHT_MIN;
      const [isDead, lingers] = [death <= time, isFlash ? FLASH : Math.min(FLASH, 0.8 * (arrives - at))];
      if (time >= (isDead ? death + lingers : isFlash ? at + FLASH : arrives)) continue;
      const length = Math.hypot(end.x - start.x, end.y - start.y) || 1;
      const progress = still.matches || isFlash ? 0.5 : (Math.min(time, death) - at) / (arrives - at);
      // Travel from rim to rim, and keep right so that opposite datagrams pass each other.
      const rim = Math.min(0.4, 0.6 / length);
      const point = this.along(from, to, rim + progress * (1 - 2 * rim)).end;
      const aside = this.followsLinks ? 0.16 / length : 0;
      const position = { x: point.x - aside * (end.y - start.y), y: point.y + aside * (end.x - start.x) };
      context.save();
      if (isDead || isFlash) context.globalAlpha = 1 - (0.7 * (time - Math.min(death, arrives))) / lingers;
      const mark = isDead ? "lost" : model.mark(datagram);
      // Without a link, only a line shows the way of a copy.
      if (!this.followsLinks && datagram.purpose === "payload") {
        const [tail, head] = [rim, 1 - rim].map((fraction) => this.along(from, to, fraction).end);
        Object.assign(context, { strokeStyle: colour(MARKS[mark].colour), lineWidth: datagram === event ? 0.14 : 0.04 });
        context.stroke(new Path2D(`M${tail.x} ${tail.y}L${head.x} ${head.y}`));
      }
      context.transform(size, 0, 0, size, position.x, position.y);
      drawMark(context, mark, datagram === event);
      this.shown.add(mark);
      context.restore();
      if (!isDead) this.drawn.push({ datagram, at: position });
    }
  }
}
