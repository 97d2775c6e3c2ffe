// The small signs on a canvas: datagrams, and a node's timer for a neighbour. Sizes are in node diameters.

import { colour } from "./dom.js";

const circle = (/** @type {number} */ r) => new Path2D(`M${-r} 0a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`);

/** Each mark has its own shape. */
export const MARKS = {
  first: { words: "first copy", colour: "first", isFilled: true, shape: circle(0.24) },
  duplicate: { words: "duplicate", colour: "duplicate", isFilled: false, shape: circle(0.17) },
  copy: { words: "copy, first or not", colour: "first", isFilled: false, shape: new Path2D("M0 -.2L.2 0L0 .2L-.2 0z") },
  signal: { words: "signal (no payload)", colour: "signal", isFilled: true, shape: new Path2D("M0 -.18L.17 .13H-.17z") },
  repair: { words: "repair", colour: "repair", isFilled: true, shape: new Path2D("M-.18 -.18h.36v.36h-.36z") },
  idle: { words: "heartbeat or other upkeep", colour: "belief", isFilled: true, shape: circle(0.1) },
  lost: { words: "lost", colour: "lost", isFilled: false, shape: new Path2D("M-.2 -.2l.4 .4m0 -.4l-.4 .4") },
};

const DIAL_RADIUS = 0.2;
const DIAL = circle(DIAL_RADIUS);
const QUESTION_MARK = new Path2D("M-.06 -.06a.06 .06 0 1 1 .09 .05q-.03 .02 -.03 .06m0 .03v.05");
const HALO = circle(0.42);

/**
 * Draws a mark at the origin.
 * @param {CanvasRenderingContext2D} context
 * @param {keyof typeof MARKS} name
 */
export function drawMark(context, name, isHighlighted = false) {
  if (isHighlighted) {
    Object.assign(context, { fillStyle: colour("halo"), strokeStyle: colour("ink"), lineWidth: 0.04 });
    context.fill(HALO);
    context.stroke(HALO);
  }
  const mark = MARKS[name];
  context.fillStyle = context.strokeStyle = colour(mark.colour);
  context.lineWidth = name === "lost" ? 0.12 : 0.08;
  if (mark.isFilled) context.fill(mark.shape);
  else context.stroke(mark.shape);
}

/**
 * Draws a timer at the origin. One that has run out shows a question mark.
 * @param {CanvasRenderingContext2D} context
 * @param {number} fraction
 */
export function drawDial(context, fraction) {
  Object.assign(context, { fillStyle: colour("paper"), strokeStyle: colour("belief"), lineWidth: 0.04 });
  context.fill(DIAL);
  context.stroke(DIAL);
  Object.assign(context, { fillStyle: colour("belief"), strokeStyle: colour("paper") });
  context.beginPath();
  context.moveTo(0, 0);
  context.arc(0, 0, DIAL_RADIUS, -Math.PI / 2, (2 * fraction - 0.5) * Math.PI);
  context.fill();
  if (fraction >= 1) context.stroke(QUESTION_MARK);
}
