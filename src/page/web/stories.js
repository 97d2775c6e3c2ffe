// Guided stories. Each asks for a prediction, plays its runs, and reads the answer from their events.

import { create, element, notify, onChoice, select, setText } from "./dom.js";
import { percent, span } from "./drawing.js";
import { countUntil } from "./model.js";
import { counted } from "./words.js";

/** @import { Model } from "./model.js" */
/** @import { Clock } from "./time.js" */

/**
 * @typedef {object} Story
 * @property {string} title
 * @property {string} question
 * @property {string[]} choices
 * @property {object[]} runs
 * @property {number} speed
 * @property {number} end
 * @property {(models: Model[], end: number) => [number, string]} result The index of the right choice, and why.
 */

/** Stories begin here, when all links are up. */
const START = 1_900_000;

/** @type {(milliseconds: number, action: object) => object} */
const at = (milliseconds, action) => ({ "at-ms": milliseconds, ...action });
/** @type {(milliseconds: number) => object} */
const sendAt = (milliseconds) => at(milliseconds, { do: "send", node: 1, text: "banana" });

/**
 * How a message had spread by a time: its coverage, when that last changed, and its copies.
 * @param {Model} model
 * @param {number} time
 */
function spread(model, time, id = "1.1") {
  const message = model.messages.get(id);
  if (!message) throw new Error(`message ${id} was not sent`);
  const lastAt = model.curve(message, time).at(-1)?.at ?? message.sent;
  return { ...model.coverage(id, time), lastAt, took: lastAt - message.sent, copies: countUntil(message.copies, time) };
}

/** @type {Story[]} */
const STORIES = [
  {
    title: "A ring and a random graph",
    question: "Two networks have 32 nodes each. In the ring, each node has two neighbours; in the other, three random ones. How much sooner does a message reach all of the random graph?",
    choices: ["Hardly sooner", "About 1.5 times as fast: three links instead of two", "At least twice as fast"],
    runs: ["circular", "random:3"].map((topology) => ({ topology, nodes: 32, actions: [sendAt(2000)] })),
    speed: 0.25,
    end: 4e6,
    result(models, end) {
      const [ring, random] = models.map((model) => spread(model, end).took);
      return [ring / random >= 2 ? 2 : Number(ring / random >= 1.25), `The ring took ${span(ring)} and the random graph ${span(random)}. In a ring, each hop informs two more nodes. In a random graph, the number of new nodes doubles with each hop until few are left.`];
    },
  },
  {
    title: "Loss, with and without repair",
    question: "Every link loses 40 % of its datagrams. The first network only floods. The second also repairs: it repeats what is not acknowledged. Which gets the message to every node?",
    choices: ["Both: a flood has enough redundancy", "Only the one that repairs", "Neither"],
    runs: [false, true].map((repair) => ({
      topology: "random:3", nodes: 32, repair, actions: [at(1950, { do: "degrade", "loss-percent": 40 }), sendAt(2000)],
    })),
    speed: 0.5,
    end: 10e6,
    result(models, end) {
      const [plain, repaired] = models.map((model) => spread(model, end));
      return [repaired.fraction < 1 ? 2 : Number(plain.fraction < 1), `The flood alone reached ${percent(plain.fraction)} of the nodes: a node misses the message if all copies to it are lost. With repair it reached ${percent(repaired.fraction)} after ${span(repaired.took)}, and used ${repaired.copies} copies instead of ${plain.copies}.`];
    },
  },
  {
    title: "A partition",
    question: "The network splits in two, and node 1 sends a message on its side. Six seconds later the partition heals, and nobody sends the message again. Does the other side get it?",
    choices: ["No, the flood is over", "Yes, the nodes pass it on by themselves"],
    runs: [{
      topology: "grid", nodes: 16,
      actions: [at(2000, { do: "partition", nodes: [1, 2, 3, 4, 5, 6, 7, 8] }), sendAt(2500), at(8500, { do: "heal" })],
    }],
    speed: 1,
    end: 14e6,
    result([model], end) {
      const [before, after] = [spread(model, 8.5e6), spread(model, end)];
      return [Number(after.fraction === 1), `During the partition ${before.have} of ${before.nodes} nodes had it. Within ${span(Math.max(0, after.lastAt - 8.5e6))} of the heal, it had reached ${counted(after.have, "node")}. Nodes keep probing the peers that they lost, and try new ones: hence the new links. Once linked again, they compare summaries of their messages and fetch what is missing. This is anti-entropy.`];
    },
  },
  {
    title: "A crash and healing",
    question: "Nodes 4 and 10 crash, which breaks the ring into two pieces. Then node 1 sends a message. Does it reach node 7, in the other piece?",
    choices: ["Yes, as fast as before", "Yes, but only after seconds", "No, there is no path"],
    runs: [{ topology: "circular", nodes: 12, actions: [at(2000, { do: "kill", nodes: [4, 10] }), sendAt(2500)] }],
    speed: 1,
    end: 11e6,
    result([model], end) {
      const receipt = model.receipt("1.1", 7, end);
      if (!receipt) return [2, "Node 7 did not get the message."];
      const took = receipt.at - receipt.sent;
      return [Number(took > 1e6), `Node 7 got it after ${span(took)}, via ${receipt.path.join(" → ")}. The neighbours of a crashed node miss its heartbeats and probe it. They know its other neighbours, so they link to each other and close the ring. In the end ${percent(spread(model, end).fraction)} of the live nodes had the message.`];
    },
  },
  {
    title: "Plumtree prunes a flood",
    question: "Node 1 sends three messages through 24 nodes. The first network floods them. The second runs Plumtree, which stops using a link when it carries a duplicate. How many copies does its third message take?",
    choices: ["As many as the flood", "A few less than the flood", "One for each other node"],
    runs: ["flood", "tree"].map((strategy) => ({ topology: "random:4", nodes: 24, strategy, actions: [2000, 3200, 4400].map(sendAt) })),
    speed: 0.25,
    end: 5.6e6,
    result([flood, tree], end) {
      const [first, third, flooded] = [spread(tree, end), spread(tree, end, "1.3"), spread(flood, end, "1.3")];
      return [third.copies < third.nodes ? 2 : Number(third.copies < flooded.copies), `Plumtree's first message took ${first.copies} copies, and its third ${third.copies} for ${counted(third.have, "node")}. The flood still took ${flooded.copies}. The pruned links now carry only announcements, so that a node can graft one back if the tree breaks.`];
    },
  },
];

export class Stories {
  /** @type {Story | null} */
  story = null;
  /** @type {number | null} */
  prediction = null;
  list = select("stories");

  /**
   * @param {Clock} clock
   * @param {(runs: unknown[]) => Promise<void>} load
   */
  constructor(clock, load) {
    this.clock = clock;
    this.load = load;
    this.list.append(...STORIES.map(({ title }, index) => new Option(`${index + 1}. ${title}`, String(index))));
    onChoice(this.list, () => this.begin(this.list.selectedIndex - 1).catch(notify));
    element("story-next").addEventListener("click", () => this.begin(this.list.selectedIndex).catch(notify));
    element("story-skip").addEventListener("click", () => clock.seek(clock.stopAt));
    element("story-close").addEventListener("click", () => this.close());
  }

  /** @param {number} index */
  async begin(index) {
    const story = STORIES[index];
    if (!story) return this.close();
    await this.load(story.runs);
    Object.assign(this, { story, prediction: null });
    this.list.selectedIndex = index + 1;
    this.clock.seek(START);
    this.clock.stopAt = START;
    this.clock.speed.value = String(story.speed);
    setText(element("story-title"), story.title);
    setText(element("story-question"), story.question);
    setText(element("story-result"), "");
    const buttons = story.choices.map((text, choice) => {
      const button = create("button", text);
      button.addEventListener("click", () => {
        for (const other of buttons) other.disabled = true;
        button.setAttribute("aria-pressed", "true");
        this.prediction = choice;
        Object.assign(this.clock, { isPlaying: true, stopAt: story.end });
        element("story-skip").hidden = false;
        element("story-skip").focus({ preventScroll: true });
      });
      return button;
    });
    element("story-choices").replaceChildren(...buttons);
    element("story-skip").hidden = element("story-next").hidden = true;
    element("story").hidden = false;
    buttons[0].focus({ preventScroll: true });
    element("story").scrollIntoView({ block: "nearest" });
  }

  /** Leaves the story. Its runs stay, to be explored. */
  close() {
    this.story = null;
    this.list.selectedIndex = 0;
    this.clock.stopAt = Infinity;
    element("story").hidden = true;
  }

  /**
   * Shows the result once the story has been played to its end.
   * @param {Model[]} models
   * @param {number} time
   */
  draw(models, time) {
    const { story, prediction } = this;
    if (!story || prediction === null || time < story.end) return;
    const [right, text] = story.result(models, story.end);
    setText(element("story-result"), `${prediction === right ? "Right." : `It was “${story.choices[right]}”.`} ${text}`);
    const buttons = element("story-choices").children;
    buttons[prediction].removeAttribute("aria-pressed");
    buttons[prediction].className = "wrong";
    buttons[right].className = "right";
    this.prediction = null;
    this.clock.stopAt = Infinity;
    element("story-skip").hidden = true;
    element("story-next").hidden = story === STORIES.at(-1);
  }
}
