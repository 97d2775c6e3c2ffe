// Connects the source, the panes and the controls, and draws each frame.

import { Controls } from "./controls.js";
import { drawCurves } from "./curve.js";
import { Diagram } from "./diagram.js";
import { element, input, keepFocus, notify, onChoice, select, setAttribute, setOptions, setText, setValue } from "./dom.js";
import { decodeLink, encodeLink } from "./link.js";
import { Live } from "./live.js";
import { Log, drawLegend, showFilters } from "./log.js";
import { countUntil } from "./model.js";
import { Pane } from "./pane.js";
import { installSettings } from "./settings.js";
import { Simulated } from "./simulated.js";
import { Stories } from "./stories.js";
import { Clock } from "./time.js";
import { ask } from "./transport.js";
import { LOUD_GROUPS } from "./words.js";

/** @import { View } from "./graph.js" */
/** @import { NetworkEvent } from "./model.js" */
/** @import { Action, Run } from "./simulated.js" */

/** @typedef {{canRewind: boolean, strategies: string[], topologies: string[], run?: Run, network?: string}} Hello */

/** Figures, lists and the log are redrawn this often, and the graph in every frame. */
const FIGURES_INTERVAL_MS = 120;
/** A real network at full speed is redrawn this often, and less often above this many events a second. */
const STILL_INTERVAL_MS = 150;
const BUSY_INTERVAL_MS = 1000;
const BUSY_EVENTS = 1000;
/** The effect of an action on real nodes is shown within this time. */
const REPORTED_WITHIN_MS = 2500;
/** How long the remark about missed events stays, in microseconds. */
const MISSED_SHOWN = 10e6;

class Page {
  /** @type {Pane[]} */
  panes = [];
  /** @type {Pane | null} The pane that the side panel and the log are about: the one last pointed at. */
  focused = null;
  /** @type {View} */
  view = { time: 0, message: "", nodes: [], event: null, groups: new Set(LOUD_GROUPS) };
  /** The latest message so far. While it is the one shown, a newer one takes its place. */
  latestMessage = "";
  /** Actions run one after another, and simulated time stands still meanwhile. */
  actions = Promise.resolve();
  pendingActions = 0;
  /** When the last action ended, in milliseconds. */
  actedAt = -Infinity;
  framedAt = 0;
  figuresAt = -Infinity;

  /** @param {Hello} hello */
  constructor(hello) {
    this.hello = hello;
    this.clock = new Clock(!hello.canRewind);
    this.stories = new Stories(this.clock, (runs) => this.enqueue(() => this.load(runs, true)));
    this.controls = new Controls(this.view, (action, isForOnePane) => this.act(action, isForOnePane), (change) => this.choose(change));
    this.log = new Log((event) => this.highlight(event));
    this.diagram = new Diagram((event) => this.highlight(event));
    showFilters(this.view.groups, () => this.choose({}));
    select("message").addEventListener("change", () => this.choose({ message: select("message").value }));
    addEventListener("keydown", (event) => this.onKey(event));
  }

  get models() {
    return this.panes.map(({ source }) => source.model);
  }

  get runs() {
    return this.panes.flatMap(({ source }) => (source instanceof Simulated ? [source.run] : []));
  }

  async start() {
    const { canRewind, network } = this.hello;
    document.body.dataset.source = canRewind ? "simulated" : "live";
    document.title = canRewind ? "gossip playground" : `gossip network ${network}`;
    setText(element("title"), document.title);
    if (canRewind) await this.startPlayground();
    else this.startLive();
    requestAnimationFrame((now) => this.frame(now));
  }

  startLive() {
    this.show([new Live()]);
    const list = select("slow-motion");
    onChoice(list, () => {
      const milliseconds = Number(list.value);
      this.enqueue(() => ask({ ask: "slow-motion", milliseconds })).catch(notify);
    });
    // The legend has one more entry now.
    drawLegend();
  }

  async startPlayground() {
    installSettings(this.hello, () => this.runs[0], (run) => this.enqueue(() => {
      const compared = this.runs.slice(1).map(({ strategy }) => ({ ...run, strategy }));
      return this.load([run, ...compared], true);
    }));
    element("previous").addEventListener("click", () => this.step(-1));
    element("next").addEventListener("click", () => this.step(1));
    element("compare").addEventListener("click", () => this.enqueue(() => this.toggleComparison()).catch(notify));
    element("share").addEventListener("click", async () => {
      const isCopied = await navigator.clipboard?.writeText(location.href).then(() => true, () => false);
      notify(`${isCopied ? "Copied." : "Copy the address of this page."} The part from # on reproduces this run in any copy of the playground.`);
    });
    addEventListener("hashchange", () => this.enqueue(() => this.followLink()).catch(notify));
    await this.followLink();
  }

  /** Loads the runs in the address. If they are refused, the current or the default run is shown. */
  async followLink() {
    try {
      await this.load(location.hash ? decodeLink(location.hash) : [this.hello.run]);
    } catch (error) {
      if (this.panes.length === 0) await this.load([this.hello.run]);
      this.record(false);
      notify(`Cannot open the link: ${/** @type {Error} */ (error).message}`);
    }
  }

  /**
   * Plays these runs from the start, each in a pane.
   * @param {unknown[]} runs
   * @param {boolean} discards Whether the current runs are given up, so that Back should restore them.
   */
  async load(runs, discards = false) {
    const sources = await Promise.all(runs.map((run) => Simulated.open(run)));
    if (sources.some(({ run }) => run.nodes !== sources[0].run.nodes)) throw new Error("both panes must have the same number of nodes");
    this.stories.close();
    this.show(sources);
    const lastAction = Math.max(0, ...sources.map(({ run }) => run.actions.at(-1)?.["at-ms"] ?? 0));
    Object.assign(this.clock, { target: 0, isPlaying: true, explored: lastAction && lastAction * 1000 + 5e6 });
    setAttribute(element("compare"), "aria-pressed", String(sources.length > 1));
    this.record(discards);
    notify(null);
  }

  /**
   * Puts the runs into the address, and marks their actions on the time line.
   * @param {boolean} isNewEntry Whether the browser's history keeps the previous address.
   */
  record(isNewEntry) {
    history[isNewEntry ? "pushState" : "replaceState"](null, "", encodeLink(this.runs));
    element("action-times").replaceChildren(...this.runs[0].actions.map((step) => new Option("", String(step["at-ms"]))));
  }

  /** @param {(Simulated | Live)[]} sources */
  show(sources) {
    element("panes").replaceChildren();
    this.panes = sources.map((source) => {
      /** @type {Pane} */
      const pane = new Pane(source, this.hello.strategies, {
        onNodes: (nodes, adds) => this.selectNodes(nodes, adds || input("several").checked),
        onDatagram: (datagram) => this.highlight(datagram),
        onStrategy: (strategy) => this.act({ do: "set-strategy", strategy }, true),
      });
      for (const type of ["pointerdown", "focusin", "input"]) pane.root.addEventListener(type, () => { this.focused = pane; });
      return pane;
    });
    this.focused = this.panes[0];
    this.latestMessage = "";
    this.choose({ time: 0, message: "", nodes: [], event: null });
  }

  /** Adds a pane with the same graph and actions and another strategy, or removes it. */
  async toggleComparison() {
    const [run, other] = this.runs;
    const actions = run.actions.filter((action) => action.do !== "drop" && action.do !== "set-strategy");
    const used = [run.strategy, this.models[0].strategy(this.view.time)];
    const strategy = ["flood", "tree", "push"].find((name) => !used.includes(name));
    const { target, isPlaying } = this.clock;
    await this.load(other ? [run] : [run, { ...run, actions, strategy }]);
    Object.assign(this.clock, { target, isPlaying });
  }

  /** @param {Partial<View>} change */
  choose(change) {
    Object.assign(this.view, change);
    this.figuresAt = -Infinity;
  }

  /**
   * @param {number[]} nodes
   * @param {boolean} adds Whether to keep the selection. One node that is in it is then removed.
   */
  selectNodes(nodes, adds) {
    const kept = adds ? this.view.nodes : [];
    const isRemoval = nodes.length === 1 && kept.includes(nodes[0]);
    const all = isRemoval ? kept.filter((node) => node !== nodes[0]) : [...new Set([...kept, ...nodes])];
    this.choose({ nodes: all.sort((a, b) => a - b), event: null });
  }

  /** @param {NetworkEvent} event */
  highlight(event) {
    this.clock.isPlaying = false;
    this.choose({ event: event === this.view.event ? null : event });
  }

  /** @param {1 | -1} direction */
  step(direction) {
    this.clock.step(this.models, this.view, direction);
    this.choose({ event: null });
  }

  /**
   * Runs an action, or loads other runs, after the earlier ones.
   * @param {() => Promise<void>} work
   */
  enqueue(work) {
    this.pendingActions += 1;
    notify(null);
    const done = this.actions.then(work).finally(() => {
      this.pendingActions -= 1;
      this.actedAt = performance.now();
      this.choose({ event: null });
    });
    this.actions = done.catch(() => {});
    return done;
  }

  /**
   * @param {Action} action
   * @param {boolean} isForOnePane Whether it applies only to the focused pane. The other is forked too.
   */
  act(action, isForOnePane = false) {
    const { panes, focused } = this;
    if (action.do === "send") this.view.message = this.latestMessage;
    this.enqueue(async () => {
      if (panes !== this.panes) return;
      // The action comes after everything that is already shown.
      const time = (Math.floor(this.view.time / 1000) + 1) * 1000;
      const discards = this.runs.some(({ actions }) => actions.some((step) => step["at-ms"] * 1000 >= time));
      for (const pane of [...panes].sort((a, b) => Number(b === focused) - Number(a === focused))) {
        await pane.source.act(isForOnePane && pane !== focused ? null : action, time);
      }
      if (!this.hello.canRewind) return;
      this.stories.close();
      this.view.time = this.clock.target = this.clock.explored = time;
      this.record(discards);
      if (discards) notify("The run forks here, without its later actions. The browser's Back button restores them.");
    }).catch(notify);
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const { key, target } = event;
    const isTyping = target instanceof Element && target.matches("dialog *, select, input:not([type=range])");
    const isPressing = key === " " && target instanceof Element && target.matches("button, summary");
    if (event.ctrlKey || event.metaKey || event.altKey || isTyping || isPressing) return;
    const click = (/** @type {string} */ id) => () => element(id).offsetParent && element(id).click();
    const graph = this.focused?.graph;
    const action = new Map([
      [" ", click("play")], [",", click("previous")], [".", click("next")],
      ["s", click("send")], ["c", click("kill")], ["h", click("heal")],
      ["escape", () => this.selectNodes([], false)],
      ["+", () => graph?.zoom(1.4)], ["-", () => graph?.zoom(1 / 1.4)], ["f", () => graph?.fit()],
    ]).get(key.toLowerCase());
    if (!action) return;
    if (!(event.repeat && /^[sch]$/i.test(key))) action();
    event.preventDefault();
  }

  /**
   * Without slow motion nothing moves visibly in a real network, and its nodes need the processor.
   * The page then draws rarely, and least often while they are busy.
   */
  scheduleFrame() {
    const request = () => requestAnimationFrame((now) => this.frame(now));
    const { notable, missedAt } = this.models[0];
    const secondAgo = this.view.time - 1e6;
    const isBusy = missedAt.counted > secondAgo || notable.length - countUntil(notable, secondAgo) > BUSY_EVENTS;
    if (!this.clock.isLive || select("slow-motion").value !== "0") request();
    else setTimeout(request, isBusy ? BUSY_INTERVAL_MS : STILL_INTERVAL_MS);
  }

  /** @param {number} now In milliseconds. */
  frame(now) {
    const { clock, view } = this;
    this.scheduleFrame();
    const sources = this.panes.map(({ source }) => source);
    const horizon = Math.min(...sources.map(({ until }) => until));
    const hasEnded = sources.some((source) => source.hasEnded && source.until === horizon);
    if (clock.isLive || this.pendingActions === 0) view.time = clock.tick((now - this.framedAt) * 1000, horizon, hasEnded);
    this.framedAt = now;
    for (const source of sources) source.fill(clock.target).catch(notify);
    if (clock.isPlaying) view.event = null;
    if (now - this.figuresAt >= FIGURES_INTERVAL_MS && this.focused) {
      this.figuresAt = now;
      this.drawFigures(this.focused, hasEnded && view.time >= horizon);
    }
    for (const pane of this.panes) pane.drawGraph(view);
    if (element("events").hasAttribute("open") && this.focused) this.diagram.draw(this.focused.source.model, view);
    clock.draw(view.time);
  }

  /**
   * @param {Pane} focused
   * @param {boolean} isAtEnd
   */
  drawFigures({ source, graph }, isAtEnd) {
    const { clock, view } = this;
    const { model } = source;
    const messages = model.messagesAt(view.time);
    const latest = messages.at(-1)?.id ?? "";
    if (view.message === this.latestMessage || !messages.some(({ id }) => id === view.message)) view.message = latest;
    this.latestMessage = latest;
    element("coverage").hidden = messages.length === 0;
    setOptions(select("message"), messages.map(({ id, text }) => [id, `${id} ${text}`]), view.message);
    drawCurves(this.models, view);
    const isSettled = this.pendingActions === 0 && (!clock.isLive || performance.now() > this.actedAt + REPORTED_WITHIN_MS);
    for (const pane of this.panes) {
      pane.drawFigures(view, isSettled);
      setAttribute(pane.root, "aria-current", String(this.panes.length > 1 && pane === this.focused));
    }
    if (!clock.isLive) graph.drawDatagrams(model, view, false);
    const canDrop = !clock.isLive && !clock.isPlaying;
    const inFlight = canDrop ? graph.drawn.map(({ datagram }) => datagram) : [];
    this.controls.draw(source, view, inFlight.filter(({ arrives, lost }) => !lost && arrives > view.time + 1000));
    if (element("events").hasAttribute("open")) this.log.draw(model, view);
    this.stories.draw(this.models, view.time);
    const slowMotion = model.faultsAt(Infinity).find((fault) => fault.fault === "slow-motion");
    if (isSettled) setValue(select("slow-motion"), String(slowMotion?.milliseconds ?? 0));
    let remark = "";
    if (view.time < model.missedAt.counted + MISSED_SHOWN) {
      remark = "This page missed some events, because there were too many or it was hidden. Figures with ≥ may be higher.";
    } else if (isAtEnd && !clock.isLive) {
      remark = "This run has reached its limit of time or datagrams. Step back, or start a new network.";
    }
    element("missed").hidden = remark === "";
    setText(element("missed"), remark);
    keepFocus();
  }
}

/** @param {boolean} isDark */
function setTheme(isDark) {
  document.documentElement.dataset.theme = isDark ? "dark" : "light";
  drawLegend();
}

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
setTheme(prefersDark.matches);
prefersDark.addEventListener("change", () => setTheme(prefersDark.matches));
element("theme").addEventListener("click", () => setTheme(document.documentElement.dataset.theme !== "dark"));
element("dismiss").addEventListener("click", () => notify(null));
ask({ ask: "hello" }).then((hello) => new Page(hello).start()).catch(notify);
