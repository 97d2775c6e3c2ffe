// The side panel outside stories: actions, settings, the events and the equivalent commands.

import { Controls } from "./controls.js";
import { Diagram } from "./diagram.js";
import { element, notify } from "./dom.js";
import { Log } from "./log.js";
import { Terminal } from "./terminal.js";
import { NetworkForm, StrategyForm } from "./tuning.js";

/** @import { Page } from "./main.js" */
/** @import { Pane } from "./pane.js" */

export class Panel {
  /** @type {StrategyForm[]} One for each pane. */
  strategyForms = [];
  terminal = new Terminal();
  events = element("events");

  /** @param {Page} page */
  constructor(page) {
    this.page = page;
    this.controls = new Controls(page.view, (action, isForOnePane) => page.act(action, isForOnePane ? page.focused : null), (change) => page.choose(change));
    this.networkForm = new NetworkForm((change) => page.enqueue(() => page.rerun(change)).catch(notify));
    this.log = new Log((event) => page.highlight(event));
    this.diagram = new Diagram((event) => page.highlight(event));
    this.events.addEventListener("toggle", () => this.events.scrollIntoView({ block: "nearest" }));
  }

  /** @param {Pane[]} panes */
  onPanes(panes) {
    const names = panes.length > 1 ? ["Left strategy", "Right strategy"] : ["Strategy"];
    this.strategyForms = panes.map((pane, index) => new StrategyForm(names[index], (strategy) => this.page.act({ do: "set-strategy", strategy }, pane)));
    element("strategies").replaceChildren(...this.strategyForms.map(({ root }) => root));
  }

  /** @param {Pane} focused */
  drawDiagram({ source }) {
    if (this.events.hasAttribute("open")) this.diagram.draw(source.model, this.page.view);
  }

  /** @param {Pane} focused */
  draw({ source, graph, run }) {
    const { clock, view, models, mode, isSettled } = this.page;
    if (mode !== "explore") return this.controls.drawNode(source, view);
    const canDrop = !clock.isLive && !clock.isPlaying;
    if (canDrop) graph.drawMotion(source.model, view);
    const inFlight = canDrop ? graph.drawn.map(({ datagram }) => datagram) : [];
    this.controls.draw(source, view, inFlight.filter(({ arrives, lost }) => !lost && arrives > view.time + 1000));
    if (this.events.hasAttribute("open")) this.log.draw(source.model, view);
    this.terminal.draw(source).catch(notify);
    if (!isSettled) return;
    this.strategyForms.forEach((form, index) => form.draw(models[index].strategy(view.time) ?? ""));
    if (run) this.networkForm.draw(run, source.model.peers(1, 0).length);
  }
}
