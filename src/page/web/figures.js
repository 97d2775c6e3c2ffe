// What a story can say about a run at some time: figures for its texts, and nodes to highlight.

import { percent, plain, span } from "./drawing.js";
import { linksAt } from "./overlay.js";
import { parseStrategy, roundLength } from "./strategy.js";
import { kilobytes } from "./words.js";

/** @import { Found } from "./moments.js" */
/** @import { Simulated } from "./simulated.js" */

/** @typedef {ReturnType<typeof sceneOf>} Scene */

/**
 * One pane at a moment, with its latest message.
 * @param {Simulated} source
 * @param {Found} moment
 */
export function sceneOf({ model, run, theory }, { time, nodes = [] }) {
  const { id, sent } = model.messagesAt(time).at(-1) ?? { id: "", sent: time };
  const receipts = model.receipts(id, time);
  const took = (receipts.at(-1)?.at ?? sent) - sent;
  return { model, run, theory, time, nodes, id, sent, receipts, took, round: roundLength(run.strategy) };
}

/** @satisfies {Record<string, (scene: Scene) => number[]>} */
export const GROUPS = {
  lacking: ({ model, id, time }) => model.coverage(id, time).lacking,
  /** The nodes that got the message in the last round. */
  gained: ({ receipts, time, round }) => receipts.filter(({ at }) => at > time - round).map(({ node }) => node),
  /** The nodes to which a first copy is on its way. */
  next: ({ model, time }) => model.flights(time, time).filter((it) => model.mark(it) === "first").map(({ to }) => to),
};

/** @type {Record<string, (scene: Scene, all: Scene[]) => number | undefined>} */
const FIGURES = {
  // The scenario.
  nodes: ({ model, id, time }) => model.coverage(id, time).nodes,
  degree: ({ model, run, time }) => (2 * linksAt(model, time).size) / run.nodes,
  fanout: ({ run }) => Number(parseStrategy(run.strategy).values.fanout),
  loss: ({ model, time }) => model.faultsAt(time).find((it) => it.fault === "effect")?.effect.loss,
  theory: ({ theory }) => theory?.coverage,
  logNodes: ({ run }) => Math.log(run.nodes),
  /** The probability that push picks every node, if misses are rare and independent. */
  allReached: ({ run }) => {
    const others = run.nodes - 1;
    const missed = (1 - Number(parseStrategy(run.strategy).values.fanout) / others) ** others;
    return (1 - missed) ** others;
  },
  // The moment.
  node: ({ nodes }) => nodes[0],
  peer: ({ nodes }) => nodes[1],
  silence: ({ model, nodes: [node, peer], time }) => time - (model.belief(node, peer, time)?.timer[0] ?? NaN),
  sinceAction: ({ model, time }) => time - (model.commands.findLast(({ at }) => at <= time)?.at ?? NaN),
  round: ({ time, sent, round }) => Math.ceil((time - sent) / round),
  lazy: ({ model, time }) => [...linksAt(model, time).values()].filter(({ isLazy }) => isLazy).length,
  eager: ({ model, time }) => [...linksAt(model, time).values()].filter(({ isLazy }) => !isLazy).length,
  // The latest message.
  origin: ({ receipts }) => receipts[0]?.node,
  have: ({ receipts }) => receipts.length,
  coverage: ({ model, id, time }) => model.coverage(id, time).fraction,
  repaired: ({ model, id, time }) => model.coverage(id, time).repaired,
  lacking: (scene) => GROUPS.lacking(scene).length,
  gained: (scene) => GROUPS.gained(scene).length,
  next: (scene) => GROUPS.next(scene).length,
  took: ({ took }) => took,
  slowdown: (_, [first, second]) => first.took / second.took,
  hops: ({ receipts }) => receipts.at(-1)?.hops,
  rounds: ({ took, round }) => Math.ceil(took / round),
  copies: ({ model, id, time }) => model.copyCount(id, time).copies,
  payloads: ({ model, id, time }) => model.copyCount(id, time).payloads,
  roundCopies: ({ model, id, time, round }) => model.copyCount(id, time).copies - model.copyCount(id, time - round).copies,
  inFlight: ({ model, time }) => model.flights(time, time).filter(({ purpose }) => purpose === "payload").length,
  requests: ({ model, sent, time }) => model.requestCount(sent, time),
  // The cost of all messages.
  datagrams: ({ model, time }) => model.cost(time).datagrams,
  bytes: ({ model, time }) => model.cost(time).bytes,
  signals: ({ model, time }) => model.cost(time).signal,
  repairs: ({ model, time }) => model.cost(time).repair,
};

/** @type {Record<string, (value: number) => string>} The figures that are not plain numbers. */
const FORMATS = {
  loss: percent, theory: percent, coverage: percent, silence: span, sinceAction: span, took: span, bytes: kilobytes,
  logNodes: (value) => value.toFixed(1), allReached: (value) => percent(Math.round(value * 20) / 20),
};

/**
 * @param {string} reference A figure's name, after `b.` for the second pane.
 * @param {Scene[]} scenes
 */
export function figure(reference, scenes) {
  const name = reference.replace(/^b\./, "");
  const value = FIGURES[name]?.(scenes[name === reference ? 0 : 1], scenes) ?? NaN;
  if (!Number.isFinite(value)) throw new Error(`This story's run has no figure ${reference}, which is a bug.`);
  return { value, text: (FORMATS[name] ?? plain)(value).replace(".0 ", " ").replace(" ", "\u00a0") };
}
