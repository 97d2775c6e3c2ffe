// One network with its heading and its counters. The playground can show two side by side.
//
// Coverage counts the nodes that are not down, and a crashed node loses its messages. The cost includes
// pull requests and replies since the first message, but no other idle traffic. With two panes, an action
// applies to both, except for a change of strategy and a dropped datagram.

import { create, element, find, notify, setText } from "./dom.js";
import { percent, plain } from "./drawing.js";
import { Graph } from "./graph.js";
import { countUntil } from "./model.js";
import { Simulated } from "./simulated.js";
import { roundLength, strategyText } from "./strategy.js";
import { ask } from "./transport.js";
import { counted, kilobytes } from "./words.js";

/** @import { Pointing, View } from "./graph.js" */
/** @import { Live } from "./live.js" */
/** @import { Layout } from "./model.js" */

export const COUNTERS = ["round", "copies", "cost"];

export class Pane {
  /** @type {Layout | null} */
  layout = null;
  /** What the drawing of nodes and links last showed. */
  drawnKey = "";

  /**
   * @param {Simulated | Live} source
   * @param {Pointing} pointing
   * @param {string} [label] Its heading in a story.
   */
  constructor(source, pointing, label) {
    this.source = source;
    this.label = label;
    const template = find("#pane", HTMLTemplateElement);
    this.root = find(".pane", HTMLElement, document.importNode(template.content, true));
    element("panes").append(this.root);
    const followsLinks = this.run?.partners !== "everybody";
    this.graph = new Graph(find("svg", SVGSVGElement, this.root), find("canvas", HTMLCanvasElement, this.root), pointing, followsLinks);
    this.part(".zoom :first-child").addEventListener("click", () => this.graph.zoom(1.4));
    this.part(".zoom :last-child").addEventListener("click", () => this.graph.zoom(1 / 1.4));
    this.part(".save").addEventListener("click", () => this.save().catch(notify));
  }

  get run() {
    return this.source instanceof Simulated ? this.source.run : null;
  }

  /** @param {string} selector */
  part(selector) {
    return find(selector, HTMLElement, this.root);
  }

  /** Downloads the run as an experiment file. */
  async save() {
    if (!(this.source instanceof Simulated)) return;
    const { text } = await ask({ ask: "experiment", run: this.source.run });
    const href = URL.createObjectURL(new Blob([text], { type: "application/toml" }));
    Object.assign(create("a"), { href, download: "playground.toml" }).click();
    // Safari reads it only after this task.
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
    const { file } = this.source.run;
    notify(`Saved. ${file ? `Put ${file.particulars.file} beside it, then run` : "Run"}: gossip run-experiment playground.toml`);
  }

  forgetDrawing() {
    this.drawnKey = "";
    this.graph.shown.clear();
  }

  /**
   * Draws one frame of the animation.
   * @param {View} view
   * @param {number[]} highlighted
   */
  drawGraph(view, highlighted) {
    const { model, layout } = this.source;
    if (layout !== this.layout && layout.nodes.length > 0) this.graph.place(layout);
    this.layout = layout;
    const key = [countUntil(model.events, view.time), model.events.length, view.message, view.nodes, [...view.groups], highlighted].join(" ");
    if (key !== this.drawnKey) {
      this.graph.drawNodes(model, view, highlighted);
      this.graph.drawLinks(model, view);
    }
    this.drawnKey = key;
    this.graph.drawMotion(model, view);
  }

  /**
   * What describes this network, starting with the strategy of the message that is shown.
   * @param {View} view
   */
  traits({ message, time }) {
    const { run, source: { model, layout } } = this;
    const strategy = model.strategiesOf(message, time).map((text) => strategyText(text)).join(", then ");
    if (!run) return [strategy, counted(layout.nodes.length, "real node")];
    return [
      strategy, run.partners === "everybody" ? "random partners" : run.file?.particulars.file ?? run.topology, counted(run.nodes, "node"),
      `${run["delay-ms"]} ms per hop`, `repair ${run.repair ? "on" : "off"}`, ...(run.healing ? [] : ["fixed overlay"]),
    ];
  }

  /**
   * Names the pane by its strategy and by what sets it apart, and returns that name.
   * @param {Pane[]} panes
   * @param {View} view
   */
  drawHeading(panes, view) {
    const traits = this.traits(view);
    const shared = traits.slice(1).filter((trait) => panes.every((pane) => pane.traits(view).includes(trait)));
    const heading = this.label ?? traits.filter((trait) => !shared.includes(trait)).join(", ");
    setText(this.part("h2"), heading);
    setText(this.part(".about"), shared.join(" · "));
    const { model } = this.source;
    const next = model.strategy(view.time) ?? "";
    this.part(".upcoming").hidden = !next || next === model.strategiesOf(view.message, view.time).at(-1);
    setText(this.part(".upcoming"), `Send a message to see ${strategyText(next)}`);
    return heading;
  }

  /**
   * @param {View} view
   * @param {string[]} wanted The counters to show beside the coverage.
   */
  drawCounters({ time, message: id }, wanted) {
    const { model } = this.source;
    const sent = model.messages.get(id)?.sent;
    /** @type {(name: string, value: string, detail?: string) => void} */
    const show = (name, value, detail = "") => {
      setText(this.part(`.${name} dd`), sent === undefined ? "–" : value);
      setText(this.part(`.${name} dd + dd`), sent === undefined ? "" : detail);
    };
    const bound = (since = 0) => (model.missedAt.datagrams >= since ? "≥ " : "");
    const { have, repaired, nodes, fraction, isExact } = model.coverage(id, time);
    show("coverage", `${isExact ? "" : "≥ "}${percent(fraction)}, ${have} of ${nodes}`, repaired > 0 ? `${repaired} by repair` : "");
    // The rounds of different strategies cannot be added up.
    const strategies = model.strategiesOf(id, time);
    const round = roundLength(strategies.length === 1 ? strategies[0] : "");
    const end = Math.min(time, fraction === 1 ? model.receipts(id, time)[have - 1].at : model.activeUntil);
    const requests = model.isReported ? 0 : model.requestCount(sent ?? time, time);
    show("round", plain(Math.ceil((end - (sent ?? end)) / round)) + (fraction === 1 ? ", done" : ""), requests > 0 ? counted(requests, "request") : "");
    const { copies, payloads } = model.copyCount(id, time);
    show("copies", bound(sent) + plain(copies), payloads < copies ? `${plain(payloads)} with payload` : "");
    const cost = model.cost(time);
    const purposes = ["payload", "signal", "repair", "polling"].filter((it) => cost[it] > 0).map((it) => `${plain(cost[it])} ${it}`);
    // Polling by real nodes can go unreported without notice.
    show("cost", `${model.isReported && cost.polling > 0 ? "≥ " : bound()}${counted(cost.datagrams, "datagram")}, ${kilobytes(cost.bytes)}`, purposes.join(" + "));
    for (const name of COUNTERS) this.part(`.${name}`).hidden = !wanted.includes(name) || (name === "round" && !round);
  }
}
