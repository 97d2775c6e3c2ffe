// The dialog that starts a new simulated network.

import { element, find, input, select, setText } from "./dom.js";

/** @import { Run } from "./simulated.js" */

/**
 * @param {{topologies: string[], strategies: string[]}} names
 * @param {() => Run} current
 * @param {(run: Run) => Promise<void>} start
 */
export function installSettings({ topologies, strategies }, current, start) {
  const dialog = find("#settings", HTMLDialogElement);
  element("strategy-names").append(...strategies.map((name) => new Option(name)));
  element("new").addEventListener("click", () => {
    const run = current();
    const names = new Set([run.file ? `file:${run.file.particulars.file}` : run.topology, ...topologies]);
    select("set-topology").replaceChildren(...[...names].map((name) => new Option(name === "circular" ? "ring (circular)" : name, name)));
    input("set-nodes").valueAsNumber = run.nodes;
    input("set-strategy").value = run.strategy;
    input("set-delay").valueAsNumber = run["delay-ms"];
    input("set-seed").value = run.seed;
    input("set-repair").checked = run.repair;
    input("set-healing").checked = run.healing;
    input("set-partners").checked = run.partners === "everybody";
    setText(element("settings-error"), "");
    dialog.showModal();
  });
  const submit = () => {
    if (![input("set-nodes"), input("set-delay")].every((field) => field.reportValidity())) return;
    const [run, topology] = [current(), select("set-topology").value];
    const file = topology.startsWith("file:") ? run.file : undefined;
    start({
      ...run, topology, file, nodes: file ? run.nodes : Number(input("set-nodes").value),
      strategy: input("set-strategy").value.trim(), "delay-ms": Number(input("set-delay").value),
      seed: input("set-seed").value.trim(), repair: input("set-repair").checked, healing: input("set-healing").checked,
      partners: input("set-partners").checked ? "everybody" : "neighbours", actions: [],
    }).then(() => dialog.close(), (error) => setText(element("settings-error"), error.message));
  };
  element("settings-start").addEventListener("click", submit);
  element("fields").addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || !(event.target instanceof HTMLInputElement)) return;
    // Otherwise the key would also press the button that gets the focus back.
    event.preventDefault();
    submit();
  });
  element("settings-cancel").addEventListener("click", () => dialog.close());
}
