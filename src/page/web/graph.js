// One network as a drawing. Nodes and links are SVG, and the moving datagrams are on a canvas above.

import { clear, colour, setAttribute, setText } from "./dom.js";
import { DIRECTIONS, Viewport, make, nearest, parabola, still } from "./drawing.js";
import { covers } from "./model.js";
import { passes } from "./words.js";

/** @import { Point } from "./drawing.js" */
/** @import { Datagram, Fault, Layout, Mark, Model, NetworkEvent, PlacedNode } from "./model.js" */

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

const circle = (/** @type {number} */ r) => `M${-r} 0a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;

/** Each mark has its own shape, in node diameters. */
export const MARKS = {
  first: { words: "first copy", colour: "first", isFilled: true, shape: new Path2D(circle(0.24)) },
  duplicate: { words: "duplicate", colour: "duplicate", isFilled: false, shape: new Path2D(circle(0.17)) },
  copy: { words: "copy, first or not", colour: "first", isFilled: false, shape: new Path2D("M0 -.2L.2 0L0 .2L-.2 0z") },
  signal: { words: "signal", colour: "signal", isFilled: true, shape: new Path2D("M0 -.18L.17 .13H-.17z") },
  repair: { words: "repair", colour: "repair", isFilled: true, shape: new Path2D("M-.18 -.18h.36v.36h-.36z") },
  idle: { words: "heartbeat or membership", colour: "duplicate", isFilled: true, shape: new Path2D(circle(0.08)) },
  lost: { words: "lost", colour: "lack", isFilled: false, shape: new Path2D("M-.2 -.2l.4 .4m0 -.4l-.4 .4") },
};

/** What is drawn on a node in each state. */
const STATE_SIGNS = { up: "", down: "M-.4 -.4l.8 .8m0 -.8l-.8 .8", paused: "M.6 -.75v.35m.22 0v-.35", silent: "" };

/** With more link ends than this, nobody follows a single link, so further ones stay straight. */
const BENT_LINKS_MAX = 1000;

/** A datagram that takes less time is too fast to follow, and flashes in the middle of its link. */
const FLIGHT_MIN = 20_000;
const FLASH = 250_000;

/**
 * Draws a mark at the origin.
 * @param {CanvasRenderingContext2D} context
 * @param {Mark | "lost"} name
 */
export function drawMark(context, name) {
  const mark = MARKS[name];
  context.fillStyle = context.strokeStyle = colour(mark.colour);
  context.lineWidth = name === "lost" ? 0.12 : 0.08;
  if (mark.isFilled) context.fill(mark.shape);
  else context.stroke(mark.shape);
}

/**
 * Whether faults stop or harm the datagrams between two nodes. Faults on all links are not drawn.
 * @param {Fault[]} faults
 * @param {number} a
 * @param {number} b
 */
function condition(faults, a, b) {
  let worst = "";
  for (const fault of faults) {
    if (fault.fault === "partition") {
      const [one, other] = [a, b].map((node) => fault.groups.findIndex((group) => covers(group, node)));
      if (one >= 0 && other >= 0 && one !== other) return "cut";
    } else if (fault.fault === "effect" && fault.from.length + fault.to.length > 0) {
      const applies = (covers(fault.from, a) && covers(fault.to, b)) || (covers(fault.from, b) && covers(fault.to, a));
      if (applies && fault.effect.loss >= 1) return "cut";
      if (applies) worst = "degraded";
    }
  }
  return worst;
}

export class Graph extends Viewport {
  /** @type {Map<number, PlacedNode>} */
  places = new Map();
  /** @type {Map<string, number>} */
  bends = new Map();
  /** @type {Map<number, {group: SVGGElement, sign: SVGPathElement, side: SVGTextElement}>} */
  nodes = new Map();
  /** @type {[number, number][]} The links that are drawn. */
  links = [];
  /** @type {{datagram: Datagram, at: Point}[]} The datagrams that are drawn. */
  drawn = [];
  isBlank = true;

  /**
   * @param {SVGSVGElement} svg
   * @param {HTMLCanvasElement} canvas
   * @param {Pointing} pointing
   */
  constructor(svg, canvas, pointing) {
    super(svg);
    this.canvas = canvas;
    this.pointing = pointing;
    const classes = ["link", "link unsure", "tree", "link degraded", "link cut", "link picked", "path"];
    /** One path for all lines of a class. */
    this.lines = new Map(classes.map((name) => [name, make("path", { class: name }, svg)]));
    this.nodeLayer = make("g", {}, svg);
    this.listen(make("path", { class: "band" }, svg));
  }

  /** @param {Layout} layout */
  place({ nodes, bends }) {
    this.places = new Map(nodes.map((node) => [node.n, node]));
    this.bends = new Map(bends.flatMap(([a, b, bend]) => [[`${a} ${b}`, bend], [`${b} ${a}`, -bend]]));
    for (const node of nodes.filter(({ n }) => !this.nodes.has(n))) this.addNode(node);
    this.frame(nodes);
  }

  /** @param {PlacedNode} node */
  addNode({ n, x, y, d, label }) {
    const tabindex = this.nodes.size === 0 ? 0 : -1;
    const group = make("g", { role: "button", tabindex, "data-node": n, transform: `translate(${x} ${y})` }, this.nodeLayer);
    make("circle", { class: "rim", r: d / 2 + 0.15 }, group);
    make("circle", { class: "disc", r: d / 2 }, group);
    const number = make("text", {}, group);
    number.textContent = String(n);
    if (n > 9999) number.style.fontSize = `${1.35 / String(n).length}px`;
    if (label) make("text", { class: "label", y: d / 2 + 0.3 }, group).textContent = label;
    const side = make("text", { class: "side", x: -d / 2 - 0.15, y: -d / 2 - 0.05 }, group);
    this.nodes.set(n, { group, side, sign: make("path", { class: "sign" }, group) });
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
    if (!this.bends.has(`${a} ${b}`)) {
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
   * Draws the nodes and links.
   * @param {Model} model
   * @param {View} view
   */
  drawNetwork(model, { time, message, nodes: selected }) {
    const faults = model.faultsAt(time);
    const lines = Object.fromEntries([...this.lines.keys()].map((name) => [name, ""]));
    /** @type {Map<string, {ends: [number, number], aliveEnds: number}>} */
    const links = new Map();
    for (const [n, { group, sign, side }] of this.nodes) {
      const state = model.state(n, time) ?? "silent";
      const receipt = model.receipt(message, n, time);
      const isSelected = selected.includes(n);
      const classes = ["node", state, receipt && "has", receipt?.hops === 0 && "origin", isSelected && "picked"];
      setAttribute(group, "class", classes.filter(Boolean).join(" "));
      setAttribute(group, "aria-label", `Node ${n}, ${state}${receipt ? `, has ${message}` : ""}`);
      setAttribute(group, "aria-pressed", String(isSelected));
      setAttribute(sign, "d", STATE_SIGNS[state]);
      const sides = faults.map((fault) => (fault.fault === "partition" ? fault.groups.findIndex((it) => covers(it, n)) : -1));
      setText(side, sides.filter((index) => index >= 0).map((index) => String.fromCharCode(65 + (index % 26))).join(""));
      lines.tree += this.line(receipt?.path.at(-2), n);
      if (receipt && isSelected && selected.length === 1) {
        lines.path = receipt.path.map((node, index) => this.line(receipt.path[index - 1], node)).join("");
      }
      for (const [peer, peerState] of model.peers(n, time)) {
        /** @type {[number, number]} */
        const ends = [Math.min(n, peer), Math.max(n, peer)];
        const isInUse = ["alive", "joining", "suspected"].includes(peerState);
        if (!this.places.has(peer) || !(isInUse || (peerState !== "removed" && condition(faults, n, peer) === "cut"))) continue;
        const aliveEnds = (links.get(`${ends}`)?.aliveEnds ?? 0) + Number(peerState === "alive");
        links.set(`${ends}`, { ends, aliveEnds });
      }
    }
    for (const { ends: [a, b], aliveEnds } of links.values()) {
      const kind = condition(faults, a, b) || (aliveEnds < 2 ? "unsure" : "");
      lines[`link ${kind}`.trim()] += this.line(a, b);
    }
    if (links.has(`${selected}`)) lines["link picked"] = this.line(selected[0], selected[1]);
    for (const [name, path] of this.lines) setAttribute(path, "d", lines[name]);
    this.links = [...links.values()].map(({ ends }) => ends);
  }

  /**
   * Draws the datagrams that are under way, and those that have just been lost.
   * @param {Model} model
   * @param {View} view
   * @param {boolean} flashes Whether datagrams that are too fast to follow are drawn as flashes.
   */
  drawDatagrams(model, { time, groups, event }, flashes) {
    const flights = model.flights(time - FLASH, time).filter((datagram) => passes(datagram, groups));
    // An idle page leaves the processor to the nodes.
    if (flights.length === 0 && this.isBlank) return;
    this.isBlank = flights.length === 0;
    const { context, width, height } = clear(this.canvas);
    const { x, y, w, h } = this.view;
    const scale = Math.min(width / w, height / h);
    context.translate(width / 2, height / 2);
    context.scale(scale, scale);
    context.translate(-x - w / 2, -y - h / 2);
    // Marks stay visible in a large network.
    const size = Math.max(1, 20 / scale);
    this.drawn = [];
    for (const datagram of flights) {
      const { from, to, at, arrives } = datagram;
      const [start, end] = [this.places.get(from), this.places.get(to)];
      if (!start || !end) continue;
      const death = model.death(datagram, time) ?? Infinity;
      const isFlash = flashes && arrives - at < FLIGHT_MIN;
      const [isDead, lingers] = [death <= time, isFlash ? FLASH : Math.min(FLASH, 0.8 * (arrives - at))];
      if (time >= (isDead ? death + lingers : isFlash ? at + FLASH : arrives)) continue;
      const length = Math.hypot(end.x - start.x, end.y - start.y) || 1;
      const progress = still.matches || isFlash ? 0.5 : (Math.min(time, death) - at) / (arrives - at);
      // Travel from rim to rim, and keep right so that opposite datagrams pass each other.
      const rim = Math.min(0.4, 0.6 / length);
      const point = this.along(from, to, rim + progress * (1 - 2 * rim)).end;
      const aside = 0.16 / length;
      const position = { x: point.x - aside * (end.y - start.y), y: point.y + aside * (end.x - start.x) };
      context.save();
      if (isDead || isFlash) context.globalAlpha = 1 - (0.7 * (time - Math.min(death, arrives))) / lingers;
      context.translate(position.x, position.y);
      context.scale(size, size);
      drawMark(context, isDead ? "lost" : model.mark(datagram));
      if (datagram === event) {
        context.strokeStyle = colour("ink");
        context.stroke(new Path2D(circle(0.42)));
      }
      context.restore();
      if (!isDead) this.drawn.push({ datagram, at: position });
    }
  }
}
