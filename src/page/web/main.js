// Connects the source, the panes and the controls, and draws each frame.

import { drawCurves } from "./charts.js";
import { copy, element, input, keepFocus, notify, onChoice, select, setAttribute, setOptions, setText, setValue } from "./dom.js";
import { still } from "./drawing.js";
import { installKeys } from "./keys.js";
import { drawLegend } from "./legend.js";
import { Lesson, installLessons } from "./lesson.js";
import { decodeLink, decodePlace, encodeLink } from "./link.js";
import { Live } from "./live.js";
import { showFilters } from "./log.js";
import { countUntil } from "./model.js";
import { simulateStory } from "./narration.js";
import { COUNTERS, Pane } from "./pane.js";
import { Panel } from "./panel.js";
import { installSettings } from "./settings.js";
import { SETTLED_MS, Simulated, startMs } from "./simulated.js";
import { STORIES } from "./stories.js";
import { parseStrategy, registry } from "./strategy.js";
import { Clock } from "./time.js";
import { ask } from "./transport.js";
import { LOUD_GROUPS } from "./words.js";

/** @import { View } from "./graph.js" */
/** @import { Place } from "./link.js" */
/** @import { NetworkEvent } from "./model.js" */
/** @import { Action, Run } from "./simulated.js" */
/** @import { Form } from "./strategy.js" */

/** @typedef {{canRewind: boolean, strategies: string[], forms: Form[], topologies: string[], run?: Run, network?: string}} Hello */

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
/** The time line ends this many microseconds after the last activity. */
const IDLE_SHOWN = 200_000;

export class Page {
  /** @type {"welcome" | "story" | "explore"} */
  mode = "welcome";
  /** @type {Lesson | null} */
  lesson = null;
  /** @type {Pane[]} */
  panes = [];
  /** @type {Pane | null} The pane that the side panel and the log are about: the one last pointed at. */
  focused = null;
  /** @type {View} */
  view = { time: 0, message: "", nodes: [], event: null, groups: new Set(LOUD_GROUPS) };
  /** The message that the user has picked. Without one, the latest is shown. */
  pickedMessage = "";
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
    registry.push(...hello.forms);
    /** @type {Panel} */
    this.panel = new Panel(this);
    const messages = select("message");
    messages.addEventListener("change", () => { this.pickedMessage = messages.selectedIndex < messages.length - 1 ? messages.value : ""; });
    installKeys(new Map([
      ["escape", () => this.selectNodes([], false)], ["f", () => this.focused?.graph.fit()],
      ["+", () => this.focused?.graph.zoom(1.4)], ["-", () => this.focused?.graph.zoom(1 / 1.4)],
    ]));
  }

  get models() {
    return this.panes.map(({ source }) => source.model);
  }

  get runs() {
    return this.panes.flatMap(({ run }) => run ?? []);
  }

  /** Whether all actions have taken effect. Until then, a control keeps the user's choice. */
  get isSettled() {
    return this.pendingActions === 0 && (!this.clock.isLive || performance.now() > this.actedAt + REPORTED_WITHIN_MS);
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
    this.enter("explore", LOUD_GROUPS);
    this.show([new Live()]);
    const list = select("slow-motion");
    onChoice(list, () => {
      const milliseconds = Number(list.value);
      this.enqueue(() => ask({ ask: "slow-motion", milliseconds })).catch(notify);
    });
  }

  async startPlayground() {
    installSettings(this.hello, () => this.runs[0], (run) => this.enqueue(() => {
      const compared = this.runs.slice(1).map(({ strategy }) => ({ ...run, strategy }));
      return this.load([run, ...compared], true);
    }));
    installLessons(() => this.lesson);
    element("explore").addEventListener("click", () => this.enqueue(() => this.load([this.hello.run], true)).catch(notify));
    element("story-close").addEventListener("click", () => this.takeOver());
    element("play").addEventListener("click", () => this.lesson?.onPlay());
    element("replay").addEventListener("click", () => this.replay());
    element("previous").addEventListener("click", () => this.step(-1));
    element("next").addEventListener("click", () => this.step(1));
    element("compare").addEventListener("click", () => this.enqueue(() => this.toggleComparison()).catch(notify));
    element("share").addEventListener("click", async () => {
      const isCopied = await copy(location.href);
      notify(`${isCopied ? "Copied." : "Copy the address of this page."} The part from # on reproduces this run in any copy of the playground.`);
    });
    addEventListener("hashchange", () => this.enqueue(() => this.followLink()).catch(notify));
    await this.followLink();
  }

  /** Shows what the address names. If that is refused, the current or the default run is shown. */
  async followLink() {
    try {
      const place = decodePlace(location.hash);
      if (place) await this.beginStory(place);
      else if (location.hash) await this.load(decodeLink(location.hash));
      else await this.welcome();
    } catch (error) {
      await this.load(this.panes.length > 0 ? this.runs : [this.hello.run]);
      notify(new Error(`Cannot open the link: ${/** @type {Error} */ (error).message}`));
    }
  }

  /**
   * @param {Page["mode"]} mode
   * @param {Iterable<string>} groups The filters to switch on.
   */
  enter(mode, groups) {
    if (this.mode === "welcome") this.clock.speed.value = "0.25";
    document.body.dataset.mode = this.mode = mode;
    this.lesson = null;
    this.clock.stopAt = Infinity;
    this.choose({ groups: new Set(groups) });
    showFilters(this.view.groups, () => this.choose({}));
    scrollTo(0, 0);
  }

  /** The first screen, on which a message spreads again and again. */
  async welcome() {
    const source = await Simulated.open({ ...this.hello.run, actions: [{ "at-ms": SETTLED_MS, do: "send", node: 1, text: "banana" }] });
    await source.reach(SETTLED_MS * 1000);
    this.enter("welcome", ["copies"]);
    this.show([source]);
    this.clock.speed.value = "0.1";
    if (still.matches) this.clock.seek(this.clock.start + 1500 * source.run["delay-ms"]);
  }

  /** @param {Place} place */
  async beginStory(place) {
    const story = STORIES.find(({ id }) => id === place.story);
    if (!story) throw new Error("there is no such story");
    const takes = await simulateStory(story);
    this.enter("story", story.frames);
    this.lesson = new Lesson(story, takes, place, this);
  }

  /** Draws everything anew, so that the legend lists only what is visible now. */
  refresh() {
    for (const pane of this.panes) pane.forgetDrawing();
    this.choose({});
  }

  /** Leaves the story or the first screen, and gives the user control of its runs. */
  takeOver() {
    this.enter("explore", [...LOUD_GROUPS, ...this.view.groups]);
    for (const pane of this.panes) pane.label = undefined;
    this.clock.isPlaying = true;
    this.record(true);
  }

  /**
   * Plays these runs from the start, each in a pane.
   * @param {unknown[]} runs
   * @param {boolean} discards Whether the current runs are given up, so that Back should restore them.
   */
  async load(runs, discards = false) {
    const sources = await Promise.all(runs.map((run) => Simulated.open(run)));
    if (sources.some(({ run }) => run.nodes !== sources[0].run.nodes)) throw new Error("both panes must have the same number of nodes");
    await Promise.all(sources.map((source) => source.reach(SETTLED_MS * 1000)));
    if (this.mode !== "explore") this.enter("explore", LOUD_GROUPS);
    this.show(sources);
    this.record(discards);
    notify(null);
  }

  /**
   * Replays the current message under other conditions.
   * @param {(run: Run) => Partial<Run>} change
   */
  async rerun(change) {
    const [from, runs] = [this.sentAt, this.runs.map((run) => ({ ...run, ...change(run) }))];
    // The number of a dropped datagram would now name another.
    await this.load(runs.map((run) => ({ ...run, actions: run.actions.filter((action) => action.do !== "drop") })), true);
    this.clock.playFrom(from);
  }

  /** When the message that is shown was sent. */
  get sentAt() {
    return this.focused?.source.model.messages.get(this.view.message)?.sent;
  }

  replay() {
    if (!this.lesson) this.pickedMessage = this.view.message;
    this.clock.playFrom(this.sentAt);
  }

  /**
   * Puts the runs into the address, and marks their actions on the time line.
   * @param {boolean} isNewEntry Whether the browser's history keeps the previous address.
   */
  record(isNewEntry) {
    history[isNewEntry ? "pushState" : "replaceState"](null, "", encodeLink(this.runs));
    element("action-times").replaceChildren(...this.runs[0].actions.map((step) => new Option("", String(step["at-ms"]))));
  }

  /**
   * Plays these sources from the start.
   * @param {(Simulated | Live)[]} sources
   * @param {string[]} labels
   */
  show(sources, labels = []) {
    for (const id of ["panes", "action-times"]) element(id).replaceChildren();
    this.panes = sources.map((source, index) => new Pane(source, {
      onNodes: (nodes, adds) => this.selectNodes(nodes, adds || input("several").checked),
      onDatagram: (datagram) => this.highlight(datagram),
    }, labels[index]));
    for (const pane of this.panes) {
      for (const type of ["pointerdown", "focusin"]) pane.root.addEventListener(type, () => { this.focused = pane; });
    }
    this.panel.onPanes(this.panes);
    setAttribute(element("compare"), "aria-pressed", String(sources.length > 1));
    this.focused = this.panes[0];
    this.pickedMessage = "";
    if (this.hello.canRewind) this.clock.start = Math.min(...this.runs.map(startMs)) * 1000;
    this.clock.playFrom();
    this.choose({ time: this.clock.start, message: "", nodes: [], event: null });
  }

  /** Adds a pane with the same graph and actions and another strategy, or removes it. */
  async toggleComparison() {
    const [run, other] = this.runs;
    const actions = run.actions.filter((action) => action.do !== "drop" && action.do !== "set-strategy");
    const used = [run.strategy, this.models[0].strategy(this.view.time) ?? ""].map((text) => parseStrategy(text).name);
    const strategy = ["flood", "push", "tree"].find((name) => !used.includes(name));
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
    if (this.mode === "welcome" && nodes.length > 0) this.takeOver();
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
   * @param {Pane | null} only The pane that it applies to, if not to all. The other is forked too.
   */
  act(action, only) {
    const [panes, first] = [this.panes, only ?? this.focused];
    if (action.do === "send") this.pickedMessage = "";
    this.enqueue(async () => {
      if (panes !== this.panes) return;
      // The action comes after everything that is already shown.
      const time = (Math.floor(this.view.time / 1000) + 1) * 1000;
      const discards = this.runs.some(({ actions }) => actions.some((step) => step["at-ms"] * 1000 >= time));
      for (const pane of [...panes].sort((a, b) => Number(b === first) - Number(a === first))) {
        await pane.source.act(only && pane !== only ? null : action, time);
      }
      if (!this.hello.canRewind) return;
      this.view.time = this.clock.target = time;
      this.record(discards);
      if (discards) notify("The run forks here, without its later actions. The browser's Back button restores them.");
    }).catch(notify);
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
    clock.idleFrom = Math.max(...sources.map((source) => (source instanceof Simulated ? source.activeUntil : 0))) + IDLE_SHOWN;
    clock.playsIdle = view.groups.has("heartbeats");
    if (this.mode === "welcome" && clock.isPlaying && clock.isWaiting) clock.playFrom();
    if (clock.isLive || this.pendingActions === 0) view.time = clock.tick((now - this.framedAt) * 1000, horizon, hasEnded);
    this.framedAt = now;
    // A story has its events already.
    if (!this.lesson) for (const source of sources) source.fill(clock.target).catch(notify);
    if (clock.isPlaying) view.event = null;
    const stop = this.lesson?.onTime(view.time);
    if (this.lesson) view.event = stop?.datagram ?? null;
    if (now - this.figuresAt >= FIGURES_INTERVAL_MS && this.focused) {
      this.figuresAt = now;
      this.drawFigures(this.focused);
      this.panel.draw(this.focused);
      this.drawStatus(this.focused, hasEnded && view.time >= horizon);
      keepFocus();
    }
    this.panes.forEach((pane, index) => pane.drawGraph(view, stop?.highlights[index] ?? []));
    if (this.mode === "explore" && this.focused) this.panel.drawDiagram(this.focused);
    if (this.figuresAt === now) drawLegend(this.panes.map(({ graph }) => graph.shown));
    clock.draw(view.time);
  }

  /** @param {Pane} focused */
  drawFigures(focused) {
    const { view, panes, lesson } = this;
    const messages = focused.source.model.messagesAt(view.time);
    view.message = (messages.find(({ id }) => id === this.pickedMessage) ?? messages.at(-1))?.id ?? "";
    setOptions(select("message"), messages.map(({ id, text }) => [id, `${id} ${text}`]), view.message);
    element("replay").toggleAttribute("disabled", messages.length === 0);
    for (const pane of panes) {
      pane.drawCounters(view, lesson?.story.counters ?? COUNTERS);
      setAttribute(pane.root, "aria-current", String(!lesson && panes.length > 1 && pane === focused));
    }
    element("coverage").hidden = messages.length === 0 || (this.mode !== "explore" && lesson?.story.chart !== "coverage");
    drawCurves(this.models, panes.map((pane) => pane.drawHeading(panes, view)), view);
    lesson?.drawCharts(view.time);
  }

  /**
   * @param {Pane} focused
   * @param {boolean} isAtEnd
   */
  drawStatus({ source: { model } }, isAtEnd) {
    const { clock, view } = this;
    const slowMotion = model.faultsAt(Infinity).find((fault) => fault.fault === "slow-motion");
    if (this.isSettled) setValue(select("slow-motion"), String(slowMotion?.milliseconds ?? 0));
    let remark = "";
    if (view.time < model.missedAt.counted + MISSED_SHOWN) {
      remark = "This page missed some events, because there were too many or it was hidden. Figures with ≥ may be higher.";
    } else if (isAtEnd && !clock.isLive) {
      remark = "This run has reached its limit of time or datagrams. Step back, or start a new network.";
    }
    element("missed").hidden = remark === "";
    setText(element("missed"), remark);
  }
}

/** @param {boolean} isDark */
function setTheme(isDark) {
  document.documentElement.dataset.theme = isDark ? "dark" : "light";
}

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
setTheme(prefersDark.matches);
prefersDark.addEventListener("change", () => setTheme(prefersDark.matches));
element("theme").addEventListener("click", () => setTheme(document.documentElement.dataset.theme !== "dark"));
element("dismiss").addEventListener("click", () => notify(null));
ask({ ask: "hello" }).then((hello) => new Page(hello).start()).catch(notify);
