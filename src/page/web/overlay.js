// The links of a network at some time: what faults do to each, and what its ends believe about it.

import { covers } from "./model.js";

/** @import { Fault, Model } from "./model.js" */

/** @typedef {{node: number, peer: number, state: string}} Watch What a node believes of a neighbour. */
/**
 * @typedef {object} Link
 * @property {[number, number]} ends
 * @property {string} fault `cut`, `degraded` or empty.
 * @property {Watch[]} watches The ends that use it. A crashed node believes nothing.
 * @property {boolean} isLazy Whether an end sends no copies on it.
 */

/** @type {(a: number, b: number) => string} */
export const linkKey = (a, b) => (a < b ? `${a},${b}` : `${b},${a}`);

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

/**
 * The links that a node uses, or would use if no fault cut them.
 * @param {Model} model
 * @param {number} time
 */
export function linksAt(model, time) {
  const faults = model.faultsAt(time);
  /** @type {Map<string, Link>} */
  const links = new Map();
  for (const node of model.states.keys()) {
    for (const [peer, state] of model.peers(node, time)) {
      const [key, fault] = [linkKey(node, peer), condition(faults, node, peer)];
      const isInUse = ["alive", "joining", "suspected"].includes(state);
      if (!model.states.has(peer) || !(isInUse || (state !== "removed" && fault === "cut"))) continue;
      const link = links.get(key) ?? { ends: [node, peer], fault, watches: [], isLazy: false };
      links.set(key, link);
      if (isInUse) link.watches.push({ node, peer, state });
      if (isInUse && model.belief(node, peer, time)?.lazy) link.isLazy = true;
    }
  }
  return links;
}
