// The coverage of one message over time, with a line for each pane.

import { find, setChildren } from "./dom.js";
import { make, span } from "./drawing.js";

/** @import { View } from "./graph.js" */
/** @import { Model } from "./model.js" */

/**
 * @param {Model[]} models
 * @param {View} view
 */
export function drawCurves(models, { message: id, time }) {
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
  const { width, height } = svg.getBoundingClientRect();
  setChildren(svg, [curves, end, width, height], () => {
    const [left, right, top, bottom] = [48, width - 6, 12, height - 22];
    const x = (/** @type {number} */ after) => left + (after / end) * (right - left);
    const y = (/** @type {number} */ fraction) => bottom - fraction * (bottom - top);
    const all = make("g");
    /** @type {(text: string, x: number, y: number, anchor: string) => void} */
    const label = (text, x, y, anchor) => { make("text", { x, y, "text-anchor": anchor }, all).textContent = text; };
    for (const fraction of [0, 0.5, 1]) {
      make("path", { class: "axis", d: `M${left} ${y(fraction)}H${right}` }, all);
      label(`${fraction * 100} %`, left - 6, y(fraction) + 4, "end");
    }
    label("sent", left, height - 4, "start");
    if (curves.length > 1) label("dashed: second pane", (left + right) / 2, height - 4, "middle");
    label(span(end), right, height - 4, "end");
    curves.forEach((points, index) => {
      const steps = points.map(({ after, fraction }) => `H${x(after)}V${y(fraction)}`).join("");
      make("path", { class: index === 0 ? "curve-now" : "curve-now second", d: `M${left} ${bottom}${steps}H${right}` }, all);
    });
    return [all];
  });
}
