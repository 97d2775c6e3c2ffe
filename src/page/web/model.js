// The events of one network, indexed so that its state at any time can be looked up.
// The types mirror sim/src/playground/event.rs. Times are microseconds.

import { LOUD_GROUPS, passes } from "./words.js";

/** @typedef {"up" | "paused" | "down" | "silent"} NodeState */
/** @typedef {[number, number][]} Ranges An empty list means all nodes. */
/** @typedef {[number, string][]} Peers */
/** @typedef {{secs: number, nanos: number}} Duration */
/** @typedef {{loss: number, delay: Duration, jitter: Duration, duplicate: number, reorder: number, corrupt: number}} Effect */
/**
 * @typedef {{fault: "partition", groups: Ranges[]}
 *   | {fault: "effect", from: Ranges, to: Ranges, effect: Effect}
 *   | {fault: "slow-motion", milliseconds: number}} Fault
 */
/**
 * @typedef {{event: "datagram", at: number, number: number | null, from: number, to: number, arrives: number,
 *   lost: boolean, bytes: number, purpose: string, frames: {kind: string, ids: string[]}[]}} Datagram
 */
/**
 * @typedef {{event: "received", at: number, node: number, id: string, text: string, sent: number, hops: number,
 *   path: (number | null)[], repaired: boolean}} Receipt
 */
/**
 * @typedef {Datagram | Receipt
 *   | {event: "node", at: number, node: number, state: NodeState}
 *   | {event: "links", at: number, node: number, peers: Peers}
 *   | {event: "dropped", at: number, number: number}
 *   | {event: "faults", at: number, faults: Fault[]}
 *   | {event: "strategy", at: number, strategy: string}
 *   | {event: "command", at: number, command: string}
 *   | {event: "missed", at: number, datagrams: number, receipts: number}} NetworkEvent
 */
/** @typedef {{n: number, x: number, y: number, d: number, label: string | null}} PlacedNode */
/** @typedef {{nodes: PlacedNode[], bends: [number, number, number][]}} Layout */
/** @typedef {{id: string, text: string, sent: number, receipts: Map<number, Receipt[]>}} Message */
/** @typedef {{at: number, node: number, peer: number, timer: [number, number], lazy: boolean}} Belief */
/** @typedef {Record<string, number>} Cost Datagrams and bytes, and the datagrams of each purpose. */
/** @typedef {"first" | "duplicate" | "copy" | "signal" | "repair" | "idle"} Mark */

/**
 * The number of items at or before a time, in a list that is sorted by time.
 * @param {{at: number}[]} list
 * @param {number} time
 */
export function countUntil(list, time) {
  let [low, high] = [0, list.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle].at <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Inserts an item by its time. Real nodes report in turn, so events can arrive out of order.
 * @template {{at: number}} T
 * @param {T[]} list
 * @param {T} item
 */
function insert(list, item) {
  list.splice(countUntil(list, item.at), 0, item);
}

/**
 * @template K, V
 * @param {Map<K, V[]>} map
 * @param {K} key
 */
function listOf(map, key) {
  const list = map.get(key) ?? [];
  map.set(key, list);
  return list;
}

/**
 * @template {{at: number}} T
 * @param {T[] | undefined} list
 * @param {number} time
 * @returns {T | undefined}
 */
function latest(list, time) {
  return list?.[countUntil(list, time) - 1];
}

/** @type {(ranges: Ranges, node: number) => boolean} */
export const covers = (ranges, node) => ranges.length === 0 || ranges.some(([first, last]) => first <= node && node <= last);

/** The frames that count as a copy. A manifest starts the transfer of a long payload. */
const COPY_KINDS = ["copy", "manifest", "bare-copy"];
/** A pull request and its reply. */
const POLLING_KINDS = ["call", "reply"];

/**
 * @param {Cost} cost
 * @param {Datagram} datagram
 */
function charge(cost, { bytes, purpose }) {
  cost.datagrams += 1;
  cost.bytes += bytes;
  cost[purpose] += 1;
  return cost;
}

/** The changes of state that `trim` keeps of each node. */
const STATES_KEPT = 100;

export class Model {
  /** @type {NetworkEvent[]} All events in order of time. */
  events = [];
  /** @type {NetworkEvent[]} The same without the datagrams that the filters hide at first, which are most. */
  notable = [];
  /** @type {Map<number, {at: number, state: NodeState}[]>} */
  states = new Map();
  /** @type {Map<number, {at: number, peers: Peers}[]>} */
  links = new Map();
  /** @type {{at: number, faults: Fault[]}[]} */
  faults = [];
  /** @type {{at: number, strategy: string}[]} */
  strategies = [];
  /** @type {{at: number, command: string}[]} */
  commands = [];
  /** @type {Map<string, Message>} */
  messages = new Map();
  /** @type {Map<string, {at: number, kind: string, purpose: string}[]>} The copies of each message. They may be reported before any receipt. */
  copies = new Map();
  /** @type {Map<string, Map<number, number>>} When each node was first sent a chunk of a message. */
  downloads = new Map();
  /** @type {Datagram[]} All datagrams but idle ones, and the polling since the first message. */
  costs = [];
  /** @type {Cost} The totals of those that were forgotten. */
  forgotten = { datagrams: 0, bytes: 0, payload: 0, signal: 0, repair: 0, polling: 0 };
  /** @type {Datagram[]} The pull requests. The engine counts them as idle traffic, since they need no message. */
  requests = [];
  /** @type {Map<string, Belief[]>} By node and peer. Only the simulator reports them. */
  beliefs = new Map();
  /** The time of the last event other than idle traffic, and of the last delivery. */
  activeUntil = 0;
  deliveredUntil = 0;
  /** @type {Map<number, number>} When the user dropped each datagram. */
  dropped = new Map();
  /** When datagrams and receipts last went unreported, and when a known number of either did. */
  missedAt = { datagrams: -1, receipts: -1, counted: -Infinity };
  longestFlight = 0;
  /** @type {{key: string, points: {at: number, fraction: number}[]}} The last result of `curve`. */
  lastCurve = { key: "", points: [] };

  /** @param {boolean} isReported Whether the events are reports of real nodes, which can be incomplete. */
  constructor(isReported) {
    this.isReported = isReported;
  }

  /** @param {NetworkEvent} event */
  add(event) {
    if (event.event === "missed") {
      if (event.datagrams > 0) this.missedAt.datagrams = event.at;
      if (event.receipts > 0) this.missedAt.receipts = event.at;
      // The time line starts with a message from before the page was opened, which needs no remark.
      if (event.at > 0) this.missedAt.counted = event.at;
      return;
    }
    // A process takes its latest reports with it.
    const isExit = event.event === "node" && event.state === "down" && this.states.has(event.node);
    if (isExit && this.isReported) this.missedAt.datagrams = event.at;
    insert(this.events, event);
    if (event.event !== "datagram" || passes(event, LOUD_GROUPS)) insert(this.notable, event);
    if (event.event !== "datagram") this.activeUntil = Math.max(this.activeUntil, event.at);
    else if (event.purpose !== "idle") this.activeUntil = Math.max(this.activeUntil, event.arrives);
    switch (event.event) {
      case "node": return insert(listOf(this.states, event.node), event);
      case "links": return insert(listOf(this.links, event.node), event);
      case "faults": return insert(this.faults, event);
      case "strategy": return insert(this.strategies, event);
      case "command": return insert(this.commands, event);
      case "dropped": return void this.dropped.set(event.number, event.at);
      case "received": {
        const { id, text, sent } = event;
        const message = this.messages.get(id) ?? { id, text, sent, receipts: new Map() };
        this.deliveredUntil = Math.max(this.deliveredUntil, event.at);
        this.messages.set(id, message);
        return insert(listOf(message.receipts, event.node), event);
      }
      case "datagram":
        this.longestFlight = Math.max(this.longestFlight, event.arrives - event.at);
        if (event.purpose !== "idle") insert(this.costs, event);
        else if (this.messages.size > 0 && event.frames.some(({ kind }) => POLLING_KINDS.includes(kind))) insert(this.costs, { ...event, purpose: "polling" });
        for (const { kind, ids } of event.frames) {
          if (kind === "call") insert(this.requests, event);
          if (COPY_KINDS.includes(kind)) for (const id of ids) insert(listOf(this.copies, id), { at: event.at, kind, purpose: event.purpose });
          if (kind === "chunk") for (const id of ids) this.addDownload(id, event);
        }
    }
  }

  /**
   * @param {string} id
   * @param {Datagram} datagram It carries a chunk of that message.
   */
  addDownload(id, { to, at }) {
    const starts = this.downloads.get(id) ?? new Map();
    this.downloads.set(id, starts.set(to, Math.min(at, starts.get(to) ?? at)));
  }

  /** @param {Belief} belief */
  addBelief(belief) {
    listOf(this.beliefs, `${belief.node} ${belief.peer}`).push(belief);
  }

  /**
   * A copy without what came after a time.
   * @param {number} time
   */
  upTo(time) {
    const model = new Model(this.isReported);
    for (const event of this.events.slice(0, countUntil(this.events, time))) model.add(event);
    for (const [key, list] of this.beliefs) model.beliefs.set(key, list.slice(0, countUntil(list, time)));
    return model;
  }

  /**
   * Keeps only the latest events and messages, and the current state. For a source that cannot rewind.
   * @param {number} eventsMax
   * @param {number} messagesMax
   */
  trim(eventsMax, messagesMax) {
    for (const { id } of this.messagesAt(Infinity).slice(0, -messagesMax)) this.messages.delete(id);
    const orphans = [...this.copies.keys()].filter((id) => !this.messages.has(id));
    for (const id of orphans.slice(0, -messagesMax)) this.copies.delete(id);
    for (const id of this.downloads.keys()) if (!this.copies.has(id) && !this.messages.has(id)) this.downloads.delete(id);
    for (const list of this.states.values()) list.splice(0, list.length - STATES_KEPT);
    if (this.events.length <= eventsMax) return;
    this.events = this.events.slice(-eventsMax / 2);
    const before = this.events[0].at;
    this.notable.splice(0, this.notable.length - eventsMax / 2);
    for (const datagram of this.costs.splice(0, countUntil(this.costs, before))) charge(this.forgotten, datagram);
    for (const list of [...this.links.values(), this.faults, this.strategies, this.commands, this.requests]) {
      list.splice(0, countUntil(list, before) - 1);
    }
  }

  /**
   * The shortest list that has all events which these filters let through.
   * @param {Set<string>} groups
   */
  eventsFor(groups) {
    return [...groups].every((group) => LOUD_GROUPS.has(group)) ? this.notable : this.events;
  }

  /** @type {(node: number, time: number) => NodeState | undefined} */
  state = (node, time) => latest(this.states.get(node), time)?.state;

  /** @type {(node: number, time: number) => Peers} */
  peers = (node, time) => (this.state(node, time) === "down" ? [] : latest(this.links.get(node), time)?.peers ?? []);

  /** @type {(node: number, peer: number, time: number) => Belief | undefined} */
  belief = (node, peer, time) => latest(this.beliefs.get(`${node} ${peer}`), time);

  /** @type {(after: number, until: number) => number} */
  requestCount = (after, until) => countUntil(this.requests, until) - countUntil(this.requests, after);

  /** @type {(id: string, time: number) => Receipt[]} Of all nodes that have a message, earliest first. */
  receipts = (id, time) => [...this.states.keys()].flatMap((node) => this.receipt(id, node, time) ?? []).sort((a, b) => a.at - b.at);

  /** @type {(time: number) => Fault[]} */
  faultsAt = (time) => latest(this.faults, time)?.faults ?? [];

  /** @type {(time: number) => string | undefined} */
  strategy = (time) => latest(this.strategies, time)?.strategy;

  /**
   * The strategies that have spread a message, in order. A later one counts only if it sent copies,
   * and more than repair delivered since. Without a message, the current one.
   * @param {string} id
   * @param {number} time
   */
  strategiesOf(id, time) {
    const sent = this.messages.get(id)?.sent ?? time;
    const lastCopy = latest(this.copies.get(id)?.filter(({ purpose }) => purpose !== "repair"), time)?.at ?? sent;
    const receipts = [...this.messages.get(id)?.receipts.values() ?? []].flat().filter(({ at, repaired }) => at <= time && !repaired);
    const later = this.strategies.filter(({ at }) => sent < at && at <= lastCopy && receipts.some((receipt) => at < receipt.at));
    return [this.strategy(sent) ?? "strategy unknown", ...later.map(({ strategy }) => strategy)];
  }

  /** @type {(time: number) => Message[]} Oldest first. */
  messagesAt = (time) => [...this.messages.values()].filter(({ sent }) => sent <= time).sort((a, b) => a.sent - b.sent);

  /**
   * How a node got a message, if it has it at this time. A crash loses all messages.
   * @param {string} id
   * @param {number} node
   * @param {number} time
   */
  receipt(id, node, time) {
    const receipt = latest(this.messages.get(id)?.receipts.get(node), time);
    const isCrash = (/** @type {{at: number, state: NodeState}} */ { at, state }) =>
      state === "down" && receipt && receipt.at < at && at <= time;
    return this.state(node, time) === "down" || this.states.get(node)?.some(isCrash) ? undefined : receipt;
  }

  /**
   * Whether a node would have reported a message by now, if it had it.
   * @param {string} id
   * @param {number} node
   * @param {number} time
   */
  hasReported(id, node, time) {
    const [sent, state] = [this.messages.get(id)?.sent, latest(this.states.get(node), time)];
    if (!this.isReported) return true;
    if (sent === undefined || this.missedAt.receipts >= sent) return false;
    return state?.state !== "silent" && !(state?.state === "paused" && state.at >= sent);
  }

  /**
   * How many of the nodes that are not down have a message. If `isExact` is false, more may have it.
   * @param {string} id
   * @param {number} time
   */
  coverage(id, time) {
    const nodes = [...this.states.keys()].filter((node) => (this.state(node, time) ?? "down") !== "down");
    const lacking = nodes.filter((node) => !this.receipt(id, node, time));
    const isExact = lacking.every((node) => this.hasReported(id, node, time));
    const have = nodes.length - lacking.length;
    const repaired = nodes.filter((node) => this.receipt(id, node, time)?.repaired).length;
    return { have, repaired, lacking, nodes: nodes.length, fraction: have / Math.max(1, nodes.length), isExact };
  }

  /**
   * The coverage of a message after each change, up to a time.
   * @param {Message} message
   * @param {number} until
   */
  curve({ id, sent, receipts }, until) {
    const times = new Set([...receipts.values(), ...this.states.values()].flat().map(({ at }) => at));
    const sorted = [...times].filter((at) => sent <= at && at <= until).sort((a, b) => a - b);
    const key = `${id} ${sorted.length} ${sorted.at(-1)} ${receipts.size}`;
    if (key !== this.lastCurve.key) {
      const points = sorted.map((at) => ({ at, fraction: this.coverage(id, at).fraction }));
      this.lastCurve = { key, points: points.filter(({ fraction }, index) => fraction !== points[index - 1]?.fraction) };
    }
    return this.lastCurve.points;
  }

  /** @param {number} time */
  cost(time) {
    return this.costs.slice(0, countUntil(this.costs, time)).reduce(charge, { ...this.forgotten });
  }

  /**
   * A message's copies as `trace-message` counts them: all, and those with the payload. A manifest has
   * none. Instead, the chunks for one node count as one payload.
   * @param {string} id
   * @param {number} time
   */
  copyCount(id, time) {
    const sent = this.copies.get(id)?.filter(({ at }) => at <= time) ?? [];
    const downloads = [...this.downloads.get(id)?.values() ?? []].filter((at) => at <= time);
    return { copies: sent.length, payloads: sent.filter(({ kind }) => kind === "copy").length + downloads.length };
  }

  /**
   * The datagrams that were under way at some time in a period.
   * @param {number} from
   * @param {number} until
   */
  flights(from, until) {
    const sent = this.events.slice(countUntil(this.events, from - this.longestFlight - 1), countUntil(this.events, until));
    // A paused process holds its delayed datagrams back, so their arrival time is unknown.
    const isHeld = (/** @type {Datagram} */ { from: sender, at, arrives }) =>
      this.isReported && at < arrives && this.state(sender, Math.min(arrives, until)) === "paused";
    return sent.filter((event) => event.event === "datagram").filter((it) => it.arrives >= from && !isHeld(it));
  }

  /**
   * When a datagram is lost, as far as that is known at `time`. One that a fault drops is shown as
   * dying half way.
   * @param {Datagram} datagram
   * @param {number} time
   */
  death({ number, at, arrives, lost, from, to }, time) {
    if (lost) return (at + arrives) / 2;
    const dropped = this.dropped.get(number ?? 0);
    if (dropped !== undefined && dropped <= time) return dropped;
    // A real node delays its datagrams in its own queue, which dies with it.
    const exit = this.states.get(from)?.find((change) => change.state === "down" && at <= change.at && change.at < arrives);
    if (this.isReported && exit && exit.at <= time) return exit.at;
    return arrives <= time && this.state(to, arrives) === "down" ? arrives : null;
  }

  /**
   * What a datagram is for. A copy counts as a first copy unless its receiver is known to get the
   * message in another way. It is just a copy if that report may be missing.
   * @param {Datagram} datagram
   * @returns {Mark}
   */
  mark(datagram) {
    const { purpose, from, to, at, arrives, lost } = datagram;
    if (purpose === "repair" || purpose === "signal") return purpose;
    // Calls of a pull strategy are idle traffic, but they are how messages spread.
    if (purpose === "idle") return datagram.frames.some(({ kind }) => kind === "call" || kind === "reply") ? "signal" : "idle";
    const markFor = (/** @type {string} */ id) => {
      const receipt = this.receipt(id, to, at) ?? this.messages.get(id)?.receipts.get(to)?.find((other) => other.at >= at);
      if (!receipt) return this.hasReported(id, to, at) ? "first" : "copy";
      const isLost = lost || this.death(datagram, Infinity) !== null;
      const isFirst = isLost ? receipt.at > arrives : receipt.at >= at && receipt.path.at(-2) === from;
      return isFirst ? "first" : "duplicate";
    };
    const ids = datagram.frames.filter(({ kind }) => ["copy", "manifest", "chunk"].includes(kind)).flatMap((group) => group.ids);
    const marks = ids.map(markFor);
    return marks.includes("first") ? "first" : marks.includes("copy") ? "copy" : "duplicate";
  }
}
