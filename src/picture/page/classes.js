// Classes of nodes, such as regions: a badge on each node, and a key with each class's results.

/** Okabe and Ito's colours, each with a text colour. They repeat, but the letters do not. */
const BADGE_COLOURS = [
  ["#e69f00", "#000"], ["#009e73", "#000"], ["#cc79a7", "#000"], ["#f0e442", "#000"],
  ["#d55e00", "#000"], ["#56b4e9", "#000"], ["#0072b2", "#fff"],
];

/** The key lists this many classes. Pointing at a node names any class. */
const CLASSES_LISTED = 12;

/** A, B, … Z, AA, AB, … */
function letters(index) {
  const last = String.fromCharCode(65 + (index % 26));
  return index < 26 ? last : letters(Math.floor(index / 26) - 1) + last;
}

/** The badge of a class, centred on the origin of `parent`. */
function badge(index, parent) {
  const [fill, ink] = BADGE_COLOURS[index % BADGE_COLOURS.length];
  const text = letters(index);
  const width = 0.26 + 0.24 * text.length;
  make("rect", { x: -width / 2, y: -0.25, width, height: 0.5, rx: 0.1, fill }, parent);
  make("text", { fill: ink }, parent).textContent = text;
}

/** The classes of a node, as sentences. */
function classesOf(index) {
  return data.groupings.map(({ name, classes, of_nodes }) => `${name}: ${classes[of_nodes[index]]}`);
}

class Classes {
  /** `layer` holds the badges, and `box` the key. */
  constructor(layer, box) {
    this.layer = layer;
    this.body = box.querySelector("tbody");
    this.select = box.querySelector("select");
    box.hidden = data.groupings.length === 0;
    for (const { name } of data.groupings) this.select.append(new Option(name));
    this.select.addEventListener("change", () => this.show(this.message));
  }

  /** Shows the chosen grouping, with the results of this message. */
  show(message) {
    this.message = message;
    const grouping = data.groupings[this.select.selectedIndex];
    if (!grouping) return;
    const members = grouping.classes.map(() => []);
    this.layer.replaceChildren();
    data.nodes.forEach(({ x, y, d }, node) => {
      const index = grouping.of_nodes[node];
      members[index].push(node);
      const transform = `translate(${x + d * 0.48} ${y - d * 0.48})`;
      badge(index, make("g", { class: "badge", transform }, this.layer));
    });
    const listed = grouping.classes.slice(0, CLASSES_LISTED);
    this.body.replaceChildren(...listed.map((name, index) => this.row(name, index, members[index])));
    const more = grouping.classes.length - listed.length;
    if (more > 0) Object.assign(this.body.insertRow().insertCell(), { colSpan: 3, textContent: `and ${more} more` });
  }

  /** How many of a class's nodes the message reached, and their median time without the origin's. */
  row(name, index, nodes) {
    const receipts = nodes.map((node) => this.message.receipts[node]).filter(Boolean);
    const times = receipts.filter(({ hops, t }) => hops > 0 && t !== null).map(({ t }) => t).sort((a, b) => a - b);
    const row = document.createElement("tr");
    const heading = Object.assign(document.createElement("th"), { scope: "row" });
    const svg = make("svg", { class: "badge", viewBox: "-0.3 -0.3 0.6 0.6", "aria-hidden": "true" });
    badge(index, svg);
    heading.append(svg, name);
    row.append(heading);
    row.insertCell().textContent = `${receipts.length} of ${nodes.length}`;
    row.insertCell().textContent = times.length ? span(times[Math.ceil(times.length / 2) - 1]) : "";
    return row;
  }
}
