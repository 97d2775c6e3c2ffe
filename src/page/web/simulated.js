// A simulated run as a source of events. It stays a little ahead of the time that is shown.

import { Model } from "./model.js";
import { roundLength } from "./strategy.js";
import { ask } from "./transport.js";

/** @import { Layout } from "./model.js" */

/** @typedef {{do: string, nodes?: number[]} & Record<string, unknown>} Action An `Operation` of sim/src/simulator/experiment/script.rs. */
/**
 * @typedef {{topology: string, nodes: number, seed: string, "delay-ms": number, strategy: string, repair: boolean,
 *   healing: boolean, partners: string, file?: {particulars: {file: string}}, actions: (Action & {"at-ms": number})[]}} Run
 */

/** By this time the nodes have greeted their neighbours, which the page skips. */
export const SETTLED_MS = 2000;
/** The most simulated time in one request. */
const PERIOD_MAX = 5e6;
/** A run is taken to be idle after this long without activity, which exceeds the protocol's timeouts. */
const IDLE_AFTER = 10e6;
const RETRY_MS = 5000;

/** @type {(run: Run) => number} Where the time line begins, in milliseconds. */
export const startMs = ({ actions }) => Math.min(SETTLED_MS, actions[0]?.["at-ms"] ?? Infinity);

export class Simulated {
  model = new Model(false);
  /** All events up to this time are in the model. It is negative before the first. */
  until = -1;
  /** Whether the run has reached a limit. */
  hasEnded = false;
  /** After a failed request, the time of `performance.now()` at which to try again. */
  retryAt = 0;
  /** Requests are made one after another. */
  queue = Promise.resolve();
  isFilling = false;

  /** @param {{run: Run, layout: Layout, theory: {coverage: number, source: string} | null}} opened */
  constructor({ run, layout, theory }) {
    this.run = run;
    this.layout = layout;
    this.theory = theory;
  }

  /** The time of the last action, or of the last known event other than idle traffic. */
  get activeUntil() {
    return Math.max(SETTLED_MS * 1000, this.model.activeUntil, (this.run.actions.at(-1)?.["at-ms"] ?? 0) * 1000);
  }

  /** Whether enough has been simulated to expect no more activity. */
  get isIdle() {
    const { model } = this;
    return this.until >= this.activeUntil + IDLE_AFTER + 4 * model.longestFlight + roundLength(model.strategy(Infinity) ?? "");
  }

  /**
   * Validates a run, which may leave out what has a default.
   * @param {unknown} run
   */
  static async open(run) {
    return new Simulated(await ask({ ask: "open", run }));
  }

  /** @param {() => Promise<void>} work */
  enqueue(work) {
    const done = this.queue.then(work);
    this.queue = done.catch(() => {});
    return done;
  }

  /**
   * Fetches more events if they end soon after this time. Whether a copy is a duplicate depends on
   * what arrives before it, so they must reach at least one flight further. A step
   * forward looks a second ahead. Near the last activity, it searches for the next.
   * @param {number} time
   */
  async fill(time) {
    const lookahead = Math.max(1_050_000, 1_500 * this.run["delay-ms"], 1.5 * this.model.longestFlight);
    const isSearching = time >= this.activeUntil && !this.isIdle;
    if (this.isFilling || this.hasEnded || (this.until >= time + lookahead && !isSearching) || performance.now() < this.retryAt) return;
    this.isFilling = true;
    const until = Math.ceil(Math.max(time + lookahead + 250_000, isSearching ? this.until + 500_000 : 0));
    await this.enqueue(() => this.fetchEvents(this.run, this.until, until)).catch((error) => {
      this.retryAt = performance.now() + RETRY_MS;
      throw error;
    }).finally(() => { this.isFilling = false; });
  }

  /**
   * Fetches all events up to a time.
   * @param {number} time
   */
  async reach(time) {
    while (this.until < time && !this.hasEnded) await this.enqueue(() => this.fetchEvents(this.run, this.until, time));
  }

  /**
   * Replaces the run and all events after a time. If the run is refused, nothing changes.
   * @param {Run} run
   * @param {number} after
   * @param {number} until
   */
  async fetchEvents(run, after, until) {
    const start = Math.max(0, after);
    const period = { after: after < 0 ? null : after, until: Math.min(Math.max(until, start), start + PERIOD_MAX) };
    const batch = await ask({ ask: "events", run, ...period });
    if (after < this.until) this.model = this.model.upTo(after);
    for (const belief of batch.beliefs) this.model.addBelief(belief);
    for (const event of batch.events) this.model.add(event);
    Object.assign(this, { run, until: batch.until, hasEnded: batch.ended });
  }

  /**
   * Forks the run: later actions are discarded, and the engine replays the rest from the seed.
   * @param {Action | null} action
   * @param {number} time A whole number of milliseconds.
   */
  act(action, time) {
    return this.enqueue(() => {
      const earlier = this.run.actions.filter((step) => step["at-ms"] * 1000 < time);
      const run = { ...this.run, actions: action ? [...earlier, { "at-ms": time / 1000, ...action }] : earlier };
      return this.fetchEvents(run, Math.min(this.until, time - 1), time + 1_300_000);
    });
  }
}
