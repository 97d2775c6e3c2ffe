// The network as a drawing, and what of it changes from moment to moment.

/** How far to the side the middle of a link lies that would run under a node it has nothing to do with. */
const bends = new Map(data.bends.flatMap(([a, b, bend]) => [[`${a} ${b}`, bend], [`${b} ${a}`, -bend]]));

/** The way from a node to another, as far as this share of it: where it ends, and the point that it bends towards. */
function way(a, b, share = 1) {
  return parabola(data.nodes[a], data.nodes[b], bends.get(`${a} ${b}`) ?? 0, share);
}

/** The same as the data of an SVG path, without its beginning. */
function arc(a, b, share) {
  const { turn, end } = way(a, b, share);
  return `Q${turn.x} ${turn.y} ${end.x} ${end.y}`;
}

const startAt = (a) => `M${data.nodes[a].x} ${data.nodes[a].y}`;

class Graph extends Viewport {
  /** `onPick` is told which node is looked at, or null. */
  constructor(svg, onPick) {
    super(svg);
    this.onPick = onPick;
    this.picked = null;
    const under = make("g", {}, svg);
    this.links = make("g", {}, svg);
    this.trees = make("g", {}, svg);
    this.marks = new Marks(under, make("g", {}, svg));
    this.path = make("path", { class: "path", d: "" }, svg);
    this.copies = make("g", {}, svg);
    const nodes = make("g", {}, svg);
    this.nodes = data.nodes.map((node, index) => this.makeNode(node, index, nodes));
    this.badges = make("g", { "aria-hidden": "true" }, svg);
    this.nodes[0]?.setAttribute("tabindex", "0");
    this.frame(data.nodes);
  }

  makeNode(node, index, parent) {
    const group = make("g", {
      class: "node", role: "button", tabindex: "-1", "data-node": node.n,
      transform: `translate(${node.x} ${node.y})`,
    }, parent);
    group.style.setProperty("--own", node.colour);
    make("circle", { class: "rim", r: node.d / 2 + 0.12 }, group);
    make("circle", { class: "disc", r: node.d / 2 }, group);
    const number = make("text", {}, group);
    number.textContent = node.n;
    // Drawn node numbers have up to ten digits, which must fit the disc.
    const size = node.d * (node.n > 9999 ? 1.35 / String(node.n).length : 0.42);
    if (size !== 0.42) number.style.fontSize = `${size}px`;
    if (node.label) make("text", { class: "label", y: node.d / 2 + 0.3 }, group).textContent = node.label;
    group.addEventListener("pointerenter", () => this.pick(index));
    group.addEventListener("pointerleave", () => this.pick(null));
    group.addEventListener("click", () => group.focus());
    group.addEventListener("focus", () => this.reach(index));
    group.addEventListener("blur", () => this.pick(null));
    return group;
  }

  /** Shows another message: its shades, its tree, who lacks it. */
  show(spread) {
    this.spread = spread;
    this.shown = 0;
    this.links.replaceChildren();
    /** What a class stands for some of the time: elements, and when. */
    this.times = [];
    for (const [a, b, was, cut] of spread.message.links) {
      const line = this.line(a, b, was ? "link" : "link out", this.links);
      if (cut.length) this.times.push([line, "cut", cut]);
    }
    this.nodes.forEach((group, index) => {
      this.dress(group, index);
      const away = spread.message.away[index];
      if (away.length) this.times.push([group, "off", away]);
    });
    this.marks.show(spread.message);
    this.trees.replaceChildren();
    this.copies.replaceChildren();
    this.flights = spread.flights.map((flight) => ({
      ...flight,
      line: this.line(flight.from, flight.node, "tree", this.trees),
      head: this.arrow(flight.from, flight.node),
      dot: make("circle", { class: "copy", r: 0.22 }, this.copies),
      state: "",
    }));
  }

  /** How a node looks apart from time. */
  dress(group, index) {
    const { receipts, has, origin } = this.spread.message;
    const receipt = receipts[index];
    const classes = ["node"];
    if (index === origin) classes.push("origin");
    if (receipt && !receipt.told) classes.push("passed");
    if (has[index] === "no") classes.push("lacks");
    if (has[index] === "unknown") classes.push("unknown");
    group.setAttribute("class", classes.join(" "));
    const [fill, text] = data.shades[receipt ? shadeOf(receipt.hops, this.spread.hops) : 0];
    group.style.setProperty("--shade", fill);
    group.style.setProperty("--on-shade", text);
    group.setAttribute("aria-label", describe(this.spread.message, index).join(". "));
  }

  line(a, b, kind, parent) {
    return make("path", { class: kind, d: startAt(a) + arc(a, b) }, parent);
  }

  /** The head of an arrow that touches the receiver. */
  arrow(a, b) {
    const to = data.nodes[b];
    // Where the way comes to the rim.
    let [low, high] = [0, 1];
    for (let step = 0; step < 20; step++) {
      const middle = (low + high) / 2;
      const { end } = way(a, b, middle);
      if (Math.hypot(to.x - end.x, to.y - end.y) > to.d / 2 + 0.02) low = middle;
      else high = middle;
    }
    const { turn, end: { x: tipX, y: tipY } } = way(a, b, low);
    const length = Math.hypot(tipX - turn.x, tipY - turn.y) || 1;
    const [x, y] = [(tipX - turn.x) / length, (tipY - turn.y) / length];
    const corner = (side) =>
      `${tipX - 0.42 * x - side * 0.2 * y},${tipY - 0.42 * y + side * 0.2 * x}`;
    const points = `${tipX},${tipY} ${corner(1)} ${corner(-1)}`;
    return make("polygon", { class: "head", points }, this.trees);
  }

  /** Shows a moment. `playing` lets what arrives catch the eye. */
  at(time, playing) {
    const count = this.spread.count(time);
    const { deliveries } = this.spread;
    for (let index = this.shown; index < count; index++) {
      const { node } = deliveries[index];
      const group = this.nodes[node];
      this.marks.reach(node, true);
      group.classList.add("has");
      group.classList.toggle("fresh", playing);
    }
    for (let index = count; index < this.shown; index++) {
      const { node } = deliveries[index];
      this.marks.reach(node, false);
      this.nodes[node].classList.remove("has", "fresh");
    }
    this.shown = count;
    for (const [element, kind, spans] of this.times) element.classList.toggle(kind, holds(spans, time));
    for (const flight of this.flights) this.fly(flight, time);
  }

  /** A copy of the tree: not yet, under way, or arrived. */
  fly(flight, time) {
    const state = time >= flight.t ? "on" : time > flight.start && !still.matches ? "flying" : "";
    if (state === flight.state && state !== "flying") return;
    const share = state === "flying" ? (time - flight.start) / (flight.t - flight.start) : 1;
    const { x, y } = way(flight.from, flight.node, share).end;
    if (state !== flight.state) {
      flight.line.classList.toggle("on", state !== "");
      flight.head.classList.toggle("on", state === "on");
      flight.dot.classList.toggle("on", state === "flying");
      flight.state = state;
    }
    flight.line.setAttribute("d", startAt(flight.from) + arc(flight.from, flight.node, share));
    flight.dot.setAttribute("cx", x);
    flight.dot.setAttribute("cy", y);
  }

  /** A node is looked at: its path stands out. Without one, the focused node is. */
  pick(index) {
    const focused = this.nodes.indexOf(document.activeElement);
    const picked = index ?? (focused < 0 ? null : focused);
    if (this.picked !== null) this.nodes[this.picked].classList.remove("picked");
    this.picked = picked;
    this.drawPath();
    if (picked !== null) this.nodes[picked].classList.add("picked");
    this.onPick(picked);
  }

  drawPath() {
    const receipt = this.picked === null ? null : this.spread.message.receipts[this.picked];
    const path = (receipt?.path ?? []).map((number) => indexOf.get(number));
    // Where the middle of a long path is not known, there is a gap that no line can show.
    const whole = path.length > 0 && path.every((node) => node !== undefined);
    const steps = path.slice(1).map((node, at) => arc(path[at], node));
    this.path.setAttribute("d", whole ? startAt(path[0]) + steps.join("") : "");
  }

  /** One node at a time can be reached with Tab, the last one looked at. */
  reach(index) {
    for (const group of this.nodes) {
      if (group.getAttribute("tabindex") === "0") group.setAttribute("tabindex", "-1");
    }
    this.nodes[index].setAttribute("tabindex", "0");
    this.pick(index);
  }

  /** Goes from a node to the nearest one in a direction. */
  walk(from, direction) {
    const best = nearest(data.nodes, from, direction);
    if (best !== null) this.nodes[best].focus();
  }
}

/** The node of a number. */
const indexOf = new Map(data.nodes.map((node, index) => [node.n, index]));

/** Which of the shades stands for so many hops. */
function shadeOf(hops, most) {
  return Math.round((hops / Math.max(1, most)) * (data.shades.length - 1));
}

/** What people call a node: its number, and its name if it has one. */
function called(index) {
  const { n, label } = data.nodes[index];
  return label ? `${n} (${label})` : `${n}`;
}

/** What is known of a message at a node, in sentences. */
function describe(message, index) {
  const sentences = [`Node ${called(index)}`];
  const receipt = message.receipts[index];
  if (receipt?.hops === 0) sentences.push("The message started here");
  else if (receipt) {
    const hops = receipt.hops === 1 ? "1 hop" : `${receipt.hops} hops`;
    const from = receipt.from === null ? "" : ` from node ${called(receipt.from)}`;
    const time = receipt.t === null ? "Time unknown" : `${span(receipt.t)} after sending`;
    const when = receipt.told || receipt.t === null ? time : `At the latest ${time}`;
    sentences.push(`${when}, ${hops}${from}${receipt.repaired ? ", by repair" : ""}`);
  }
  if (receipt?.again != null) sentences.push(`After a restart, it received the message again ${span(receipt.again)} after sending`);
  if (message.why[index]) sentences.push(message.why[index]);
  for (const [from, until, state] of message.away[index]) {
    const since = from > 0 ? `from ${span(from)} after sending` : "since before sending";
    sentences.push(`${state} ${since} ${until === null ? "until now" : `to ${span(until)}`}`);
  }
  if (data.groupings.length) sentences.push(classesOf(index).join(" · "));
  return sentences;
}
