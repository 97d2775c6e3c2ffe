// Events and faults in words, and the kinds of frame that the filters choose from.

import { span } from "./drawing.js";

/** @import { Datagram, Duration, Fault, Model, NetworkEvent, Ranges, Receipt } from "./model.js" */

/** @type {Record<string, Record<string, string>>} For each filter, the words for its kinds of frame. */
export const FRAME_GROUPS = {
  copies: { copy: "a copy of", manifest: "the manifest of", chunk: "a chunk of", part: "a further part of a message" },
  acknowledgements: { "bare-copy": "a copy without payload of", got: "an acknowledgement of", transport: "congestion feedback" },
  "strategy signals": {
    announce: "an announcement of", ask: "a request for", fetch: "a request for chunks of", graft: "a graft",
    prune: "a prune", news: "“that was new” about", known: "“that was known” about", call: "a pull request",
    reply: "a pull reply", signal: "a custom signal", "back-pressure": "back-pressure", share: "a share of an aggregate",
  },
  repair: {
    have: "a check for", want: "a repair request for", lacks: "“I do not have it” about",
    ranges: "its list of known ids", offer: "an offer of missing messages",
  },
  membership: {
    handshake: "a handshake", neighbours: "its neighbour list", unlink: "a link closure", leave: "a leave notice",
    probe: "a probe", answer: "a probe reply", "probe-for": "a request for an indirect probe",
    vouch: "a sign of life from another node", shuffle: "a sample of addresses",
  },
  heartbeats: {
    heartbeat: "a heartbeat", summary: "a summary of its ids", component: "its component's id",
    rtt: "an RTT timestamp", extension: "an extension frame",
  },
};

/** The filters that start switched on. */
export const LOUD_GROUPS = new Set(["copies", "acknowledgements", "strategy signals", "repair"]);

const KINDS = new Map(Object.entries(FRAME_GROUPS).flatMap(([group, kinds]) =>
  Object.entries(kinds).map(([kind, words]) => /** @type {const} */ ([kind, { group, words }]))));

/**
 * Whether a datagram has a frame that one of these filters shows.
 * @param {Datagram} datagram
 * @param {Set<string>} groups
 */
export function passes({ frames, purpose }, groups) {
  const groupOf = (/** @type {string} */ kind) =>
    (kind === "copy" && purpose === "repair" ? "repair" : KINDS.get(kind)?.group ?? "heartbeats");
  return frames.some(({ kind }) => groups.has(groupOf(kind)));
}

/** @type {(count: number, noun: string) => string} */
export const counted = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

/** @type {(bytes: number) => string} */
export const kilobytes = (bytes) => `${(bytes / 1000).toFixed(1)} kB`;

/** @type {(time: number) => string} */
export const seconds = (time) => `${(time / 1e6).toFixed(3)} s`;

/** @type {(ranges: Ranges) => string} `1-8,12`, as commands take it. */
export const rangesText = (ranges) => ranges.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(",");

/**
 * Compresses sorted node numbers.
 * @param {number[]} nodes
 */
export function rangesOf(nodes) {
  /** @type {Ranges} */
  const ranges = [];
  for (const node of nodes) {
    const last = ranges.at(-1);
    if (last?.[1] === node - 1) last[1] = node;
    else ranges.push([node, node]);
  }
  return ranges;
}

/** @param {Fault} fault */
export function faultText(fault) {
  if (fault.fault === "slow-motion") return `slow motion: ${fault.milliseconds} ms per link`;
  if (fault.fault === "partition") return `partition: ${fault.groups.map(rangesText).join(" | ")}`;
  const { loss, delay, jitter, duplicate, reorder, corrupt } = fault.effect;
  const share = (/** @type {number} */ fraction) => fraction && `${Number((fraction * 100).toFixed(2))} %`;
  const time = (/** @type {Duration} */ { secs, nanos }) => secs + nanos && span(secs * 1e6 + nanos / 1e3);
  const effects = [
    [share(loss), "loss"], [time(delay), "delay"], [time(jitter), "jitter"],
    [share(duplicate), "duplicated"], [share(reorder), "reordered"], [share(corrupt), "corrupted"],
  ];
  const [from, to] = [fault.from, fault.to].map((ranges) => rangesText(ranges) || "all");
  const where = from !== to ? `from ${from} to ${to}` : from === "all" ? "on all links" : `between ${from}`;
  return `${effects.filter(([amount]) => amount).map((words) => words.join(" ")).join(", ")} ${where}`;
}

/** @param {Datagram} datagram */
export function framesText({ frames }) {
  const one = (/** @type {{kind: string, ids: string[]}} */ { kind, ids }) => {
    const words = KINDS.get(kind)?.words ?? kind;
    const listed = ids.length > 3 ? `${ids.slice(0, 3).join(", ")} and others` : ids.join(", ");
    if (/ (of|for|about)$/.test(words)) return `${words} ${listed || "messages"}`;
    return listed ? `${words} (${listed})` : words;
  };
  // These ride along with other frames, and would only lengthen the line.
  const main = frames.filter(({ kind }) => kind !== "rtt" && kind !== "extension");
  return (main.length > 0 ? main : frames).map(one).join(" and ");
}

/** @param {Receipt} receipt */
export function receiptText({ hops, at, sent, path, repaired }) {
  if (hops === 0) return "as its origin";
  const route = path.map((node) => node ?? "…").join(" → ");
  return `after ${span(Math.max(0, at - sent))}${repaired ? ", by repair" : ""}, via ${route}`;
}

/** @type {Record<string, string>} */
const PEER_CHANGES = {
  joining: "asks for a link to", alive: "is linked to", suspected: "suspects", dead: "gives up on",
  cut: "has lost its link to", removed: "drops its link to",
};
const NODE_CHANGES = { up: "is running", paused: "is paused", down: "is down", silent: "does not report" };

/**
 * An event as a sentence, as far as it is known at `time`. It is empty if there is nothing to say.
 * @param {Model} model
 * @param {NetworkEvent} event
 * @param {number} time
 */
export function eventText(model, event, time) {
  switch (event.event) {
    case "datagram": {
      const mark = model.mark(event);
      const isLost = (model.death(event, time) ?? Infinity) <= time;
      const remarks = [(mark === "duplicate" || mark === "repair") && mark, isLost && "lost"].filter(Boolean);
      return `${event.from} sends ${event.to} ${framesText(event)}${remarks.length > 0 ? ` (${remarks.join(", ")})` : ""}`;
    }
    case "received":
      if (event.hops === 0) return `${event.node} accepts ${event.id}: “${event.text}”`;
      return `${event.node} delivers ${event.id} ${receiptText(event)}`;
    case "node": return `${event.node} ${NODE_CHANGES[event.state]}`;
    case "links": {
      const all = model.links.get(event.node) ?? [];
      const before = new Map(all[all.indexOf(event) - 1]?.peers);
      const changed = event.peers.filter(([peer, state]) => before.get(peer) !== state);
      const changes = changed.map(([peer, state]) => `${PEER_CHANGES[state]} ${peer}`);
      return changes.length > 0 ? `${event.node} ${changes.join(", ")}` : "";
    }
    case "faults": return `Faults: ${event.faults.map(faultText).join("; ") || "none"}`;
    case "strategy": return `The strategy is ${event.strategy}`;
    case "command": return event.command;
    default: return "";
  }
}
