// The small charts: coverage over time, coverage over a slider's values, and what each round leaves.

import { create, element, find, setChildren, setText } from "./dom.js";
import { make, span } from "./drawing.js";
import { figure, sceneOf } from "./figures.js";

/** @import { View } from "./graph.js" */
/** @import { Model } from "./model.js" */
/** @import { Take } from "./narration.js" */

/**
 * Axes with coverage upwards. `x` and `y` turn fractions into pixels.
 * @param {SVGSVGElement} svg
 */
function coverageAxes({ clientWidth: width, clientHeight: height }) {
  const all = make("g");
  const x = (/** @type {number} */ fraction) => 52 + fraction * (width - 62);
  const y = (/** @type {number} */ fraction) => height - 22 - fraction * (height - 32);
  /** @type {(text: string, x: number, anchor: string, y?: number) => void} */
  const label = (text, x, anchor, y = height - 4) => { make("text", { x, y, "text-anchor": anchor }, all).textContent = text; };
  for (const fraction of [0, 0.5, 1]) {
    make("path", { class: "axis", d: `M${x(0)} ${y(fraction)}H${x(1)}` }, all);
    label(`${fraction * 100} %`, x(0) - 10, "end", y(fraction) + 4);
  }
  return { all, x, y, label };
}

/**
 * @param {Model[]} models
 * @param {string[]} labels
 * @param {View} view
 */
export function drawCurves(models, labels, { message: id, time }) {
  const svg = find("#curve", SVGSVGElement);
  const curves = models.map((model) => {
    const message = model.messages.get(id);
    return message ? model.curve(message, time).map(({ at, fraction }) => ({ after: at - message.sent, fraction })) : [];
  });
  // The axis ends soon after the last change, so that waiting does not squeeze the spread.
  const lastChange = Math.max(1, ...curves.map((points) => points.at(-1)?.after ?? 0));
  const elapsed = time - Math.min(...models.map((model) => model.messages.get(id)?.sent ?? time));
  const isComplete = curves.every((points) => points.at(-1)?.fraction === 1);
  const end = Math.max(1, Math.min(elapsed, isComplete ? 1.1 * lastChange : 2 * lastChange + 1e6));
  setChildren(element("curve-key"), labels, () => (labels.length > 1 ? labels.map((text) => create("span", text)) : []));
  setChildren(svg, [curves, end, svg.clientWidth, svg.clientHeight], () => {
    const { all, x, y, label } = coverageAxes(svg);
    label("sent", x(0), "start");
    label(span(end), x(1), "end");
    curves.forEach((points, index) => {
      const steps = points.map(({ after, fraction }) => `H${x(after / end)}V${y(fraction)}`).join("");
      make("path", { class: index === 0 ? "curve-now" : "curve-now second", d: `M${x(0)} ${y(0)}${steps}H${x(1)}` }, all);
    });
    return [all];
  });
}

/**
 * The final coverage for each value of a slider, beside the engine's prediction.
 * @param {Take[]} takes
 * @param {Take} current
 */
export function drawSweep(takes, current) {
  const svg = find("#sweep svg", SVGSVGElement);
  setText(element("theory"), current.sources[0].theory?.source.split(": ").at(-1) ?? "none");
  setChildren(svg, [current.labels, svg.clientWidth, svg.clientHeight], () => {
    const { all, x, y, label } = coverageAxes(svg);
    const across = (/** @type {number} */ index) => x(index / (takes.length - 1));
    const points = takes.flatMap(({ sources: [{ theory }] }, index) => (theory ? [across(index), y(theory.coverage)] : []));
    make("polyline", { class: "curve-now second", points: points.join(" ") }, all);
    takes.forEach((take, index) => {
      const { value } = figure("coverage", [sceneOf(take.sources[0], { time: Infinity })]);
      make("circle", { class: take === current ? "dot current" : "dot", cx: across(index), cy: y(value), r: take === current ? 6 : 4 }, all);
      label(String(take.value), across(index), "middle");
    });
    return [all];
  });
}

/**
 * A table of the nodes that lack the message after each round so far.
 * @param {Take} take
 * @param {number} time
 */
export function drawRounds({ sources, labels }, time) {
  const scenes = sources.map((source) => sceneOf(source, { time: Infinity }));
  const numbers = Array.from({ length: Math.max(...scenes.map((scene) => figure("rounds", [scene]).value)) }, (_, index) => index + 1);
  const rows = scenes.map(({ model, id, sent, round }) =>
    numbers.map((number) => sent + number * round).filter((end) => end <= time).map((end) => model.coverage(id, end)));
  const cell = (/** @type {ReturnType<Model["coverage"]>} */ { lacking, fraction }) => {
    const bar = create("td", String(lacking.length));
    bar.style.backgroundSize = `80% ${100 * (1 - fraction)}%`;
    return bar;
  };
  setChildren(find("#rounds tbody", HTMLElement), [labels, rows[0].length], () => [
    ...rows.map((row, pane) => create("tr", create("th", labels[pane]), ...row.map(cell))),
    create("tr", ...["Round", ...numbers].map((text) => create("th", String(text)))),
  ]);
}
