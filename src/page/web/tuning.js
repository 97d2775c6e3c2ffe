// The controls for a pane's strategy and its parameters, and for the network's degree, loss and repair.

import { create, element, input, onChoice, setChildren, setOptions, setText, setValue } from "./dom.js";
import { SETTLED_MS, startMs } from "./simulated.js";
import { parseStrategy, registry, strategyText } from "./strategy.js";

/** @import { Run } from "./simulated.js" */
/** @import { Field } from "./strategy.js" */

export class StrategyForm {
  list = Object.assign(create("select"), { className: "strategy" });
  summary = create("p");
  fields = Object.assign(create("div"), { className: "fields" });
  strategy = "";

  /**
   * @param {string} label
   * @param {(strategy: string) => void} onStrategy
   */
  constructor(label, onStrategy) {
    this.onStrategy = onStrategy;
    this.root = create("div", create("label", create("strong", label), this.list), this.summary, this.fields);
    onChoice(this.list, () => onStrategy(this.list.value));
  }

  /** @param {string} strategy */
  draw(strategy) {
    this.strategy = strategy;
    const { name, summary, fields, values } = parseStrategy(strategy);
    const names = new Set([...registry.map((form) => form.name), name]);
    setOptions(this.list, [...names].map((it) => [it, it || "unknown"]), name);
    setValue(this.list, name);
    setText(this.summary, summary);
    setChildren(this.fields, name, () => fields.map((field) => create("label", field.name, this.control(field), create("small", field.about))));
    for (const list of this.fields.querySelectorAll("select")) setValue(list, values[list.name]);
    for (const box of this.fields.querySelectorAll("input")) {
      if (box !== document.activeElement) box.value = values[box.name];
    }
  }

  /** @param {Field} field */
  control({ name, accepts, range, choices }) {
    const control = choices.length > 0 ? create("select", ...choices.map((it) => new Option(it))) : create("input");
    const apply = () => this.onStrategy(strategyText(this.strategy, { [name]: control.value.trim() }));
    if (control instanceof HTMLSelectElement) onChoice(control, apply);
    else control.addEventListener("change", apply);
    return Object.assign(control, { name, title: accepts }, range && { type: "number", min: range[0], max: range[1] });
  }
}

/** @param {Run["actions"][number]} action The slider's loss is a fault on all links from the start. */
const isInitialLoss = (action) => action.do === "degrade" && action["at-ms"] <= SETTLED_MS && !action.nodes?.length && !action["delay-ms"];

export class NetworkForm {
  /** Whether a control has been moved, but not yet released. */
  isMoving = false;

  /** @param {(change: (run: Run) => Partial<Run>) => void} rerun */
  constructor(rerun) {
    input("degree").addEventListener("change", () => rerun(() => ({ topology: `random:${input("degree").value}` })));
    input("repair").addEventListener("change", () => rerun(() => ({ repair: input("repair").checked })));
    input("initial-loss").addEventListener("change", () => rerun((run) => {
      const loss = { "at-ms": startMs(run), do: "degrade", "loss-percent": input("initial-loss").valueAsNumber };
      return { actions: [...(loss["loss-percent"] > 0 ? [loss] : []), ...run.actions.filter((it) => !isInitialLoss(it))] };
    }));
    for (const type of ["input", "change", "focusout"]) element("network").addEventListener(type, () => { this.isMoving = type === "input"; });
  }

  /**
   * @param {Run} run
   * @param {number} degree
   */
  draw(run, degree) {
    element("degree-row").hidden = Boolean(run.file) || !run.topology.startsWith("random") || run.partners === "everybody" || run.nodes < 4;
    if (!this.isMoving) {
      // A regular graph with an odd number of nodes has an even degree.
      Object.assign(input("degree"), { max: Math.min(run.nodes - 1, Math.max(10, degree)), step: 1 + (run.nodes % 2), value: degree });
      input("initial-loss").value = String(run.actions.find(isInitialLoss)?.["loss-percent"] ?? 0);
      input("repair").checked = run.repair;
    }
    setText(element("degree-value"), input("degree").value);
    setText(element("loss-value"), `${input("initial-loss").value} %`);
  }
}
