// The side panel: the actions that fit the selection, and the selected node.

import { create, element, input, select, setAttribute, setChildren, setOptions, setText } from "./dom.js";
import { faultText, framesText, rangesOf, rangesText, receiptText } from "./words.js";

/** @import { View } from "./graph.js" */
/** @import { Live } from "./live.js" */
/** @import { Datagram, NodeState } from "./model.js" */
/** @import { Action, Simulated } from "./simulated.js" */

/** @type {Record<string, NodeState[]>} The states of the nodes that each action applies to. */
const NODE_ACTIONS = { kill: ["up", "paused", "silent"], start: ["down"], pause: ["up", "silent"], resume: ["paused"] };
const MESSAGES_SHOWN = 10;

/**
 * Parses `1-4,9` into those of the nodes that it names. Returns `null` for anything else.
 * @param {string} text
 * @param {number[]} all
 */
function parseNodes(text, all) {
  const parts = text.split(/[,\s]+/).filter(Boolean).map((part) => /^(\d+)(?:-(\d+))?$/.exec(part));
  const named = parts.map((part) => (part ? all.filter((node) => Number(part[1]) <= node && node <= Number(part[2] ?? part[1])) : []));
  return named.every((nodes) => nodes.length > 0) ? all.filter((node) => named.flat().includes(node)) : null;
}

export class Controls {
  /** @type {number[]} */
  allNodes = [];
  /** @type {Record<string, number[]>} The selected nodes that each of `NODE_ACTIONS` applies to. */
  targets = {};
  /** @type {number | undefined} */
  sender;
  /** @type {Datagram[]} */
  inFlight = [];

  /**
   * @param {View} view
   * @param {(action: Action, isForOnePane?: boolean) => void} act
   * @param {(change: Partial<View>) => void} choose Changes the view.
   */
  constructor(view, act, choose) {
    /** @type {(id: string, action: () => Action) => void} */
    const onClick = (id, action) => element(id).addEventListener("click", () => act(action(), id === "drop"));
    onClick("send", () => ({ do: "send", node: this.sender, text: input("message-text").value }));
    for (const name of Object.keys(NODE_ACTIONS)) onClick(name, () => ({ do: name, nodes: this.targets[name] }));
    onClick("cut", () => ({ do: "degrade", nodes: view.nodes, "loss-percent": 100 }));
    onClick("degrade", () => ({
      do: "degrade", nodes: view.nodes.length > 1 ? view.nodes : [],
      "loss-percent": Math.round(Number(input("loss").value)), "delay-ms": Math.round(Number(input("delay").value)),
    }));
    onClick("partition", () => ({ do: "partition", nodes: view.nodes }));
    onClick("heal", () => ({ do: "heal" }));
    onClick("drop", () => ({ do: "drop", datagram: Number(select("in-flight").value) }));
    input("message-text").addEventListener("keydown", ({ key, repeat, isComposing }) => {
      if (key === "Enter" && !repeat && !isComposing) element("send").click();
    });
    input("selection").addEventListener("input", () => {
      const nodes = parseNodes(input("selection").value, this.allNodes);
      setAttribute(input("selection"), "aria-invalid", String(nodes === null));
      choose({ nodes: nodes ?? [] });
    });
    select("in-flight").addEventListener("change", () => choose({ event: this.inFlight[select("in-flight").selectedIndex] }));
  }

  /**
   * @param {Simulated | Live} source
   * @param {View} view
   * @param {Datagram[]} inFlight The datagrams that can be dropped.
   */
  draw(source, view, inFlight) {
    this.drawActions(source, view);
    this.inFlight = inFlight;
    element("dropping").hidden = inFlight.length === 0;
    const options = inFlight.map((it) => /** @type {[string, string]} */ ([`${it.number}`, `${it.from} → ${it.to}: ${framesText(it)}`]));
    setOptions(select("in-flight"), options, `${inFlight.find((datagram) => datagram === view.event)?.number}`);
    this.drawNode(source, view);
  }

  /**
   * @param {Simulated | Live} source
   * @param {View} view
   */
  drawActions({ model, layout }, { nodes, time }) {
    this.allNodes = layout.nodes.map(({ n }) => n).sort((a, b) => a - b);
    this.sender = [...nodes, ...this.allNodes].find((node) => model.state(node, time) === "up");
    setText(element("send"), this.sender ? `Send from node ${this.sender}` : "Send");
    element("send").toggleAttribute("disabled", this.sender === undefined);
    element("hint").hidden = nodes.length > 0;
    if (document.activeElement !== input("selection")) {
      input("selection").value = rangesText(rangesOf(nodes));
      setAttribute(input("selection"), "aria-invalid", "false");
    }
    for (const [name, states] of Object.entries(NODE_ACTIONS)) {
      this.targets[name] = nodes.filter((node) => states.includes(model.state(node, time) ?? "down"));
      element(name).hidden = this.targets[name].length === 0;
    }
    const isLink = nodes.length === 2 && model.peers(nodes[0], time).some(([peer]) => peer === nodes[1]);
    element("cut").hidden = !isLink;
    element("partition").hidden = nodes.length === 0 || nodes.length === this.allNodes.length;
    setText(element("degrade"), isLink ? "Degrade the link" : nodes.length > 1 ? "Degrade their links" : "Degrade all links");
    const faults = model.faultsAt(time).filter(({ fault }) => fault !== "slow-motion").map(faultText);
    element("healing").hidden = faults.length === 0;
    setChildren(element("faults"), faults, () => faults.map((text) => create("li", text)));
  }

  /**
   * Shows the messages of the selected node, and how each reached it.
   * @param {Simulated | Live} source
   * @param {View} view
   */
  drawNode({ model, layout }, { nodes, time }) {
    const node = nodes.length === 1 ? layout.nodes.find(({ n }) => n === nodes[0]) : undefined;
    element("details").hidden = !node;
    if (!node) return;
    const peers = model.peers(node.n, time).filter(([, state]) => state !== "removed");
    const neighbours = peers.map(([peer, state]) => (state === "alive" ? peer : `${peer} (${state})`)).join(", ");
    const messages = model.messagesAt(time).slice(-MESSAGES_SHOWN).reverse().map(({ id, text }) => {
      const receipt = model.receipt(id, node.n, time);
      if (receipt) return `Has ${id} “${text}” ${receiptText(receipt)}`;
      return model.hasReported(id, node.n, time) ? `Lacks ${id} “${text}”` : `Has not reported ${id} “${text}”`;
    });
    const title = `Node ${node.n}${node.label ? ` (${node.label})` : ""}: ${model.state(node.n, time) ?? "unknown"}`;
    const lines = [`Neighbours: ${neighbours || "none"}`, ...messages];
    setChildren(element("details"), [title, lines], () => [create("h2", title), ...lines.map((line) => create("p", line))]);
  }
}
