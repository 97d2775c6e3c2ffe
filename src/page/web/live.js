// A network of processes as a source of events, which arrive as server-sent events.

import { notify } from "./dom.js";
import { Model } from "./model.js";
import { ask } from "./transport.js";

/** @import { Layout } from "./model.js" */
/** @import { Action } from "./simulated.js" */

/** What the page keeps of a network that may run for ever. */
const EVENTS_KEPT = 100_000;
const MESSAGES_KEPT = 200;
const RECONNECT_MS = 2000;

export class Live {
  model = new Model(true);
  /** @type {Layout} */
  layout = { nodes: [], bends: [] };
  /** All nodes have reported up to this time. It is negative before the first batch. */
  until = -1;
  /** Whether the command that serves the page has ended. */
  hasEnded = false;
  cursor = "";
  /** @type {EventSource | null} */
  stream = null;
  isDisconnected = false;

  constructor() {
    document.addEventListener("visibilitychange", () => this.connect());
    this.connect();
  }

  /** Browsers allow six connections to a server, so a hidden tab has none. */
  connect() {
    this.stream?.close();
    if (document.hidden || this.hasEnded) return;
    const stream = new EventSource(`events?${this.cursor}`);
    this.stream = stream;
    stream.addEventListener("message", ({ data }) => this.onBatch(JSON.parse(data)));
    stream.addEventListener("error", () => {
      // The browser's own retry would repeat the old cursor.
      stream.close();
      if (!this.isDisconnected) notify(new Error("The server does not answer, so this picture is out of date. Retrying…"));
      this.isDisconnected = true;
      setTimeout(() => this.connect(), RECONNECT_MS);
    });
  }

  /** @param {{until: number, cursor: string, layout: Layout | null, events: any[]} | null} batch */
  onBatch(batch) {
    if (this.isDisconnected) notify(null);
    this.isDisconnected = false;
    if (batch === null) {
      this.hasEnded = true;
      this.stream?.close();
      return notify("The network has stopped, or the command that showed it has ended. This is its last picture.");
    }
    for (const event of batch.events) this.model.add(event);
    this.model.trim(EVENTS_KEPT, MESSAGES_KEPT);
    Object.assign(this, { until: batch.until, cursor: batch.cursor, layout: batch.layout ?? this.layout });
  }

  /** Events arrive by themselves. */
  async fill() {}

  /** @param {Action | null} action */
  async act(action) {
    await ask({ ask: "act", action });
  }
}
