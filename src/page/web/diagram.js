// The space-time diagram: a row for each node, time to the right, and a line for each datagram.

import { clear, colour, find, isStale } from "./dom.js";
import { still } from "./drawing.js";
import { MARKS, drawMark } from "./marks.js";
import { countUntil } from "./model.js";
import { passes } from "./words.js";

/** @import { Point } from "./drawing.js" */
/** @import { View } from "./graph.js" */
/** @import { Model, NetworkEvent } from "./model.js" */

/** The diagram spans this many link delays, and at least `WINDOW_MIN` microseconds. */
const WINDOW_HOPS = 8;
const WINDOW_MIN = 20_000;
/** The least distance between ticks. */
const TICK_PIXELS = 60;

/**
 * Round times in a period.
 * @param {number} start
 * @param {number} end
 * @param {number} countMax
 */
function ticks(start, end, countMax) {
  const least = (end - start) / countMax;
  const step = [1, 2, 5, 10].map((factor) => factor * 10 ** Math.floor(Math.log10(least))).find((it) => it >= least) ?? least;
  const first = Math.ceil(start / step);
  return Array.from({ length: Math.floor(end / step) - first + 1 }, (_, index) => (first + index) * step);
}

export class Diagram {
  canvas = find("#diagram", HTMLCanvasElement);
  /** @type {{event: NetworkEvent, from: Point, to: Point}[]} */
  drawn = [];

  /** @param {(event: NetworkEvent) => void} onEvent Called with the event that is clicked. */
  constructor(onEvent) {
    this.canvas.addEventListener("click", ({ offsetX: x, offsetY: y }) => {
      const distances = this.drawn.map(({ from, to }) => {
        const [dx, dy] = [to.x - from.x, to.y - from.y];
        const along = Math.min(1, Math.max(0, ((x - from.x) * dx + (y - from.y) * dy) / (dx * dx + dy * dy || 1)));
        return Math.hypot(from.x + along * dx - x, from.y + along * dy - y) - (dx || dy ? 0 : 4);
      });
      const least = distances.reduce((a, b) => Math.min(a, b), 12);
      if (least < 12) onEvent(this.drawn[distances.indexOf(least)].event);
    });
  }

  /**
   * The period to show: the one with the highlighted event, or else with the latest datagram that
   * the filters let through.
   * @param {Model} model
   * @param {View} view
   */
  period(model, { time, groups, event }) {
    const events = model.eventsFor(groups);
    let index = countUntil(events, event?.at ?? time);
    while (index-- > 0) {
      const latest = events[index];
      if (latest.event !== "datagram" || !passes(latest, groups)) continue;
      const length = Math.max(WINDOW_MIN, WINDOW_HOPS * (latest.arrives - latest.at));
      const end = Math.min(time, event ? event.at + length / 2 : latest.arrives + length / WINDOW_HOPS);
      // With reduced motion, it turns pages instead of scrolling.
      const right = still.matches ? (Math.ceil((2 * end) / length) * length) / 2 : end;
      return [Math.max(0, right - length), Math.max(right, length)];
    }
    return [Math.floor(time / 1e6) * 1e6, Math.floor(time / 1e6 + 1) * 1e6];
  }

  /**
   * @param {Model} model
   * @param {View} view
   */
  draw(model, view) {
    if (!isStale(this.canvas, [model, model.events.length, view.time, view.event, view.nodes, view.groups.size])) return;
    const { context, width, height } = clear(this.canvas);
    const [start, end] = this.period(model, view);
    const now = Math.min(end, view.time);
    const nodes = [...model.states.keys()].sort((a, b) => a - b);
    const rowHeight = (height - 18) / nodes.length;
    const rows = new Map(nodes.map((node, index) => [node, (index + 0.5) * rowHeight]));
    const left = 10 + 7 * String(nodes.at(-1)).length;
    const x = (/** @type {number} */ time) => left + ((time - start) / (end - start)) * (width - left - 6);
    /** @type {(from: Point, to: Point, name: string, lineWidth: number) => void} */
    const line = (from, to, name, lineWidth) => {
      Object.assign(context, { strokeStyle: colour(name), lineWidth });
      context.stroke(new Path2D(`M${from.x} ${from.y}L${to.x} ${to.y}`));
    };
    Object.assign(context, { font: "11px system-ui, sans-serif", fillStyle: colour("soft"), textBaseline: "middle", textAlign: "center" });
    for (const tick of ticks(start, end, width / TICK_PIXELS)) {
      line({ x: x(tick), y: 0 }, { x: x(tick), y: height - 14 }, "line", 1);
      context.fillText(`${tick / 1e6} s`, Math.min(x(tick), width - 18), height - 6);
    }
    context.textAlign = "right";
    nodes.forEach((node, index) => {
      if (index % Math.ceil(11 / rowHeight) === 0) context.fillText(String(node), left - 5, Math.max(6, rows.get(node) ?? 0));
    });
    context.save();
    context.clip(new Path2D(`M${left} 0H${width}V${height}H${left}z`));
    for (const [node, y] of rows) {
      if (rowHeight > 4) line({ x: left, y }, { x: x(end), y }, view.nodes.includes(node) ? "accent" : "line", 0.6);
      model.states.get(node)?.forEach(({ at, state }, index, all) => {
        const until = Math.min(now, all[index + 1]?.at ?? now);
        if (state !== "up" && at < until) line({ x: x(at), y }, { x: x(until), y }, "fault", Math.min(4, rowHeight));
      });
    }
    this.drawn = [];
    for (const datagram of model.flights(start, now).filter((it) => passes(it, view.groups))) {
      const [fromY, toY] = [rows.get(datagram.from), rows.get(datagram.to)];
      if (fromY === undefined || toY === undefined) continue;
      const death = model.death(datagram, now) ?? Infinity;
      const until = Math.min(now, death, datagram.arrives);
      const progress = datagram.arrives > datagram.at ? (until - datagram.at) / (datagram.arrives - datagram.at) : 1;
      const [from, to] = [{ x: x(datagram.at), y: fromY }, { x: x(until), y: fromY + progress * (toY - fromY) }];
      const mark = model.mark(datagram);
      line(from, to, datagram === view.event ? "ink" : MARKS[mark].colour, datagram === view.event ? 3.5 : mark === "first" ? 1.4 : 0.6);
      context.save();
      context.translate(to.x, to.y);
      context.scale(Math.min(16, 6 + rowHeight), Math.min(16, 6 + rowHeight));
      drawMark(context, death <= now ? "lost" : mark);
      context.restore();
      this.drawn.push({ event: datagram, from, to });
    }
    for (const event of model.events.slice(countUntil(model.events, start - 1), countUntil(model.events, now))) {
      if (event.event !== "received") continue;
      const at = { x: x(event.at), y: rows.get(event.node) ?? 0 };
      const reach = event === view.event ? 9 : Math.max(2, rowHeight / 2);
      line({ ...at, y: at.y - reach }, { ...at, y: at.y + reach }, event === view.event ? "ink" : "accent", 3);
      this.drawn.push({ event, from: at, to: at });
    }
    context.restore();
  }
}
