// What the page knows: the network, and how each message spread through it. No drawing here.
"use strict";

/** Everything this page shows. `nodes` and `links` are those of the network, by index. */
const data = JSON.parse(document.getElementById("data").textContent);

/** How one message spread, ready to be asked for any moment. */
class Spread {
  constructor(message) {
    this.message = message;
    /** Deliveries in the order in which they happened; the origin's is the first. Those of nodes that do
     * not tell are known from others, and come as late as they can have been; last, where nobody knows when. */
    this.deliveries = [];
    const last = message.receipts.reduce((last, receipt) => Math.max(last, receipt?.t ?? 0), 0);
    message.receipts.forEach((receipt, node) => {
      if (receipt) this.deliveries.push({ node, ...receipt, t: receipt.t ?? last });
    });
    this.deliveries.sort((a, b) => a.t - b.t || a.hops - b.hops || a.node - b.node);
    this.times = this.deliveries.map((delivery) => delivery.t);
    /** The last delivery; never 0, so that there is a way to go. */
    this.end = Math.max(1, this.times.at(-1) ?? 1);
    this.hops = Math.max(0, ...this.deliveries.map((delivery) => delivery.hops));
    this.flights = this.deliveries.filter((delivery) => delivery.from !== null).map((delivery) => {
      const sender = message.receipts[delivery.from];
      // A sender that tells of a later copy is no measure, and a copy that was asked for left when
      // somebody asked: nobody knows when.
      const known = sender && sender.t !== null && sender.t <= delivery.t && !(delivery.repaired && !sender.repaired);
      return { ...delivery, start: known ? sender.t : delivery.t };
    });
  }

  /** How many nodes have it at this time. */
  count(time) {
    let low = 0;
    let high = this.times.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.times[middle] <= time) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The same with the origin, which had it though it may not tell (any more). */
  have(count) {
    return count + this.message.figures.coverage.have - this.deliveries.length;
  }

  coverage(count) {
    return this.have(count) / Math.max(1, this.message.figures.coverage.node_count);
  }

  /** The time of the next delivery, or of the one before. */
  neighbour(time, forward) {
    if (forward) return this.times.find((other) => other > time) ?? this.end;
    return this.times.findLast((other) => other < time) ?? 0;
  }

  /**
   * Whether true time would show next to nothing: a few stragglers squeeze all others into a corner of the
   * time line, or no copy is under way for most of it, as where a partition was healed.
   */
  straggles() {
    const middle = this.times[this.times.length >> 1] ?? 0;
    let [busy, until] = [0, 0];
    for (const { start, t } of [...this.flights].sort((a, b) => a.start - b.start)) {
      busy += Math.max(0, t - Math.max(start, until));
      until = Math.max(until, t);
    }
    return this.end > 12 * Math.max(middle, 1) || busy < this.end / 2;
  }
}

/** Whether it was so at this time. Each span has its beginning, and its end if there is one. */
function holds(spans, time) {
  return spans.some(([from, until]) => from <= time && (until === null || time < until));
}

/**
 * The way from a position on the time line to a moment and back. "time": positions are
 * microseconds. "even": every delivery takes as long as any other.
 */
class Pace {
  constructor(spread, kind) {
    this.kind = kind;
    this.spread = spread;
    this.steps = [...new Set([0, ...spread.times, spread.end])];
    this.length = kind === "time" ? spread.end : this.steps.length - 1;
  }

  /** The position at a share of the way; at all of it, exactly the last. */
  share(share) {
    return share >= 1 ? this.length : this.length * share;
  }

  moment(position) {
    // Exactly: a rounding error would leave out the last delivery.
    if (position >= this.length) return this.spread.end;
    if (this.kind === "time") return position;
    const at = Math.floor(position);
    return this.steps[at] + (position - at) * (this.steps[at + 1] - this.steps[at]);
  }

  position(moment) {
    if (this.kind === "time") return moment;
    const next = this.steps.findIndex((step) => step > moment);
    if (next < 0) return this.length;
    const before = this.steps[next - 1];
    return next - 1 + (moment - before) / (this.steps[next] - before);
  }
}
