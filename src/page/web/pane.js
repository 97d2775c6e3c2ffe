// One network with its strategy and its figures. The playground can show two side by side.

import { create, element, find, notify, onChoice, setOptions, setText, setValue } from "./dom.js";
import { percent, plain } from "./drawing.js";
import { Graph } from "./graph.js";
import { countUntil } from "./model.js";
import { Simulated } from "./simulated.js";
import { ask } from "./transport.js";
import { counted } from "./words.js";

/** @import { Pointing, View } from "./graph.js" */
/** @import { Live } from "./live.js" */
/** @import { Layout } from "./model.js" */

export class Pane {
  /** @type {Layout | null} */
  layout = null;
  /** What the drawing of nodes and links last showed. */
  drawnKey = "";

  /**
   * @param {Simulated | Live} source
   * @param {string[]} strategies
   * @param {Pointing & {onStrategy: (strategy: string) => void}} handlers
   */
  constructor(source, strategies, handlers) {
    this.source = source;
    this.strategies = strategies;
    const template = find("#pane", HTMLTemplateElement);
    this.root = find(".pane", HTMLElement, document.importNode(template.content, true));
    element("panes").append(this.root);
    this.graph = new Graph(find("svg", SVGSVGElement, this.root), find("canvas", HTMLCanvasElement, this.root), handlers);
    this.strategy = find(".strategy", HTMLSelectElement, this.root);
    onChoice(this.strategy, () => handlers.onStrategy(this.strategy.value));
    this.part(".zoom :first-child").addEventListener("click", () => this.graph.zoom(1.4));
    this.part(".zoom :last-child").addEventListener("click", () => this.graph.zoom(1 / 1.4));
    this.part(".save").addEventListener("click", () => this.save().catch(notify));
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

  /**
   * Draws one frame of the animation.
   * @param {View} view
   */
  drawGraph(view) {
    const { model, layout } = this.source;
    if (layout !== this.layout && layout.nodes.length > 0) this.graph.place(layout);
    this.layout = layout;
    const key = `${countUntil(model.events, view.time)} ${model.events.length} ${view.message} ${view.nodes}`;
    if (key !== this.drawnKey) this.graph.drawNetwork(model, view);
    this.drawnKey = key;
    this.graph.drawDatagrams(model, view, !(this.source instanceof Simulated));
  }

  /**
   * @param {View} view
   * @param {boolean} isSettled Whether no action is waiting to take effect.
   */
  drawFigures({ time, message: id }, isSettled) {
    const { model, layout } = this.source;
    const strategy = model.strategy(time) ?? "";
    const names = [...new Set([...this.strategies, strategy])];
    setOptions(this.strategy, names.map((name) => [name, name || "strategy unknown"]), strategy);
    if (isSettled) setValue(this.strategy, strategy);
    const run = this.source instanceof Simulated ? this.source.run : null;
    const about = [
      run && (run.file?.particulars.file ?? run.topology), counted(layout.nodes.length, run ? "node" : "real node"),
      run && `${run["delay-ms"]} ms per link`, run?.repair === false && "repair off", run?.healing === false && "fixed overlay",
    ];
    setText(this.part(".about"), about.filter(Boolean).join(" · "));
    const message = model.messages.get(id);
    const { have, nodes, fraction, isExact } = model.coverage(id, time);
    setText(this.part(".which"), message ? `Coverage of message ${id}` : "Coverage");
    setText(this.part(".coverage"), message ? `${isExact ? "" : "≥ "}${percent(fraction)}, ${have} of ${nodes}` : "–");
    const bound = (/** @type {number} */ since) => (model.missedAt.datagrams >= since ? "≥ " : "");
    setText(this.part(".copies"), message ? bound(message.sent) + plain(countUntil(message.copies, time)) : "–");
    const { datagrams, bytes } = model.cost(time);
    setText(this.part(".cost"), `${bound(0)}${counted(datagrams, "datagram")}, ${(bytes / 1000).toFixed(1)} kB`);
  }
}
