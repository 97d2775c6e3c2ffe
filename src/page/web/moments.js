// Finds the moments at which a story stops, in the events of its run.

import { roundLength } from "./strategy.js";

/** @import { Datagram, Mark, Model } from "./model.js" */
/** @import { Simulated } from "./simulated.js" */

/**
 * @typedef {object} Moment
 * @property {keyof typeof FINDERS} on The kind of moment, which says what the other fields mean.
 * @property {number} [pane] Where to look; by default in the first.
 * @property {number} [afterMs] How long to let the run play first.
 * @property {number} [count]
 * @property {number} [coverage]
 * @property {string} [kind]
 * @property {Mark} [mark]
 * @property {boolean} [lost]
 * @property {boolean} [toCrashed]
 * @property {string} [state]
 * @property {string} [do]
 * @property {boolean} [before]
 */
/** @typedef {{time: number, nodes?: number[], datagram?: Datagram}} Found A time, and who is involved. */
/** @typedef {(source: Simulated, moment: Moment, after: number) => Found | undefined} Finder */

/** @type {(datagram: Datagram) => number} */
const halfWay = ({ at, arrives }) => (at + arrives) / 2;

/** @param {Model} model */
const lastReceipts = (model) => model.receipts(model.messagesAt(Infinity).at(-1)?.id ?? "", Infinity);

/** @type {Record<"hop" | "round" | "datagram" | "belief" | "action" | "spread" | "quiet", Finder>} */
const FINDERS = {
  /** The last message is half way through hop number `count`. */
  hop({ model, run }, { count }) {
    const receipts = lastReceipts(model).filter(({ hops }) => hops === count);
    const time = receipts[0]?.at - run["delay-ms"] * 500;
    return receipts[0] && { time, nodes: receipts.filter(({ at }) => at === receipts[0].at).map(({ node }) => node) };
  },

  /** Its round number `count` ends, or the round in which it reaches `coverage`. */
  round({ model, run }, { count, coverage = 0 }) {
    const receipt = lastReceipts(model)[Math.max(0, Math.ceil(coverage * run.nodes) - 1)];
    const length = roundLength(run.strategy);
    return receipt && { time: receipt.sent + length * (count ?? Math.ceil((receipt.at - receipt.sent) / length)) };
  },

  /** The next datagram that fits `kind`, `mark`, `lost` and `toCrashed` is half way. */
  datagram({ model }, { kind, mark, lost = false, toCrashed = false }, after) {
    const datagram = model.flights(after, Infinity).find((it) => halfWay(it) > after
      && it.lost === lost
      && (model.state(it.to, it.at) === "down") === toCrashed
      && (!kind || it.frames.some((frames) => frames.kind === kind))
      && (!mark || model.mark(it) === mark));
    return datagram && { time: halfWay(datagram), nodes: [datagram.from, datagram.to], datagram };
  },

  /** A node next comes to believe that a peer is in this `state`. */
  belief({ model }, { state }, after) {
    for (const event of model.notable) {
      if (event.event !== "links" || event.at <= after) continue;
      const before = new Map(model.peers(event.node, event.at - 1));
      const changed = event.peers.find(([peer, now]) => now === state && before.get(peer) !== state);
      if (changed) return { time: event.at, nodes: [event.node, changed[0]] };
    }
  },

  /** The next action of the kind `do` has happened, or with `before`, is about to. */
  action({ run }, moment, after) {
    const action = run.actions.find((it) => it.do === moment.do && it["at-ms"] * 1000 > after);
    return action && { time: action["at-ms"] * 1000 - (moment.before ? 1000 : 0), nodes: action.nodes };
  },

  /** The last message reaches the last node that will get it. */
  spread({ model }) {
    const last = lastReceipts(model).at(-1);
    return last && { time: last.at, nodes: [last.node] };
  },

  /** The last datagram about a message has arrived. */
  quiet({ model }) {
    const last = model.costs.at(-1);
    return last && { time: last.arrives };
  },
};

/**
 * @param {Simulated[]} sources
 * @param {Moment} moment
 * @param {number} after The time of the previous moment.
 */
export function findMoment(sources, moment, after) {
  const found = FINDERS[moment.on](sources[moment.pane ?? 0], moment, after + (moment.afterMs ?? 0) * 1000);
  if (!found) throw new Error(`This story's run has no moment ${JSON.stringify(moment)}, which is a bug.`);
  return found;
}
