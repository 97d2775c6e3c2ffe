// The legend. It explains only what the picture has shown, and keeps facts apart from beliefs.
//
// A first copy is the one that gives its receiver the message, or would have if it had arrived. A copy is
// "first or not" until its real receiver has reported. A signal is an acknowledgement, or a strategy's
// announcement, request, graft or prune. Repair is a check for a missing acknowledgement, a request, or a
// copy sent again, and a node "has it by repair" if there was one anywhere on its path.
//
// Timers appear at a selected node, at failed nodes and links, and with the filter for heartbeats. A link
// is in doubt while one end has not confirmed it, or suspects the other. Eager and lazy links are those
// of each node's latest message.

import { clear, create, element, setChildren } from "./dom.js";
import { make } from "./drawing.js";
import { makeNode } from "./graph.js";
import { MARKS, drawDial, drawMark } from "./marks.js";

/** The keys are marks, or the classes of nodes and lines. */
const FACTS = {
  "node has origin": "origin",
  "node has": "has the message",
  "node has repaired": "has it by repair",
  // A real node may also have been removed, or stopped with its network.
  get "node down"() { return document.body.dataset.source === "live" ? "not running" : "crashed"; },
  "node paused": "paused",
  ...Object.fromEntries(Object.entries(MARKS).map(([name, { words }]) => [name, words])),
  tree: "who told whom",
  route: "who told whom",
  "link cut": "cut link",
  "link degraded": "degraded link",
};
const BELIEFS = {
  timer: "timer towards suspicion",
  suspicion: "suspects that neighbour",
  "link unsure": "link in doubt",
  "link eager": "eager link",
  "link lazy": "lazy link",
};
const ICON_PIXELS = 20;

/** @param {string} key */
function icon(key) {
  if (key in MARKS || key === "timer" || key === "suspicion") {
    const canvas = create("canvas");
    const { context } = clear(canvas, ICON_PIXELS, ICON_PIXELS);
    context.transform(1.7 * ICON_PIXELS, 0, 0, 1.7 * ICON_PIXELS, ICON_PIXELS / 2, ICON_PIXELS / 2);
    if (key in MARKS) drawMark(context, /** @type {keyof typeof MARKS} */ (key));
    else drawDial(context, key === "timer" ? 0.65 : 1);
    return canvas;
  }
  const svg = make("svg", { viewBox: key.startsWith("node") ? "-.6 -.6 1.2 1.2" : "-.35 -.35 .7 .7", "aria-hidden": "true" });
  (key.startsWith("node") ? makeNode(0.9, svg) : make("path", { d: "M-.4 0H.41" }, svg)).setAttribute("class", key);
  return svg;
}

/** @param {Set<string>[]} shown What each pane has drawn. */
export function drawLegend(shown) {
  const [facts, beliefs] = [FACTS, BELIEFS].map((all) => Object.entries(all).filter(([key]) => shown.some((keys) => keys.has(key))));
  const hasTree = facts.some(([key]) => key === "tree");
  const entry = (/** @type {[string, string]} */ [key, words]) => create("span", icon(key), hasTree && key === "route" ? "told outside the links shown" : words);
  setChildren(element("legend"), [facts, beliefs, document.documentElement.dataset.theme], () => [
    create("p", ...facts.map(entry)),
    ...(beliefs.length > 0 ? [create("p", create("strong", "What nodes believe:"), ...beliefs.map(entry))] : []),
  ]);
}
