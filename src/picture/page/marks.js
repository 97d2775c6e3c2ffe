// All that nodes sent each other beside first copies. The legend switches each kind on and off.

/** Each kind in words, in the order in which they lie above each other. */
const KINDS = {
  eager: "tree or mesh, as of now",
  text: "later copy with payload",
  bare: "copy without payload",
  announcement: "announcement",
  request: "request",
  graft: "graft",
  prune: "prune",
};

/** Kinds that are signs: each around its place. */
const SIGNS = {
  request: ({ x, y }) => `M${x - 0.12} ${y}a.12 .12 0 1 0 .24 0a.12 .12 0 1 0 -.24 0`,
  graft: ({ x, y }) => `M${x - 0.16} ${y}h.32m-.16 -.16v.32`,
  prune: ({ x, y }) => `M${x - 0.13} ${y - 0.13}l.26 .26m0 -.26l-.26 .26`,
};

/** How far beside its link a mark lies, to the right as one goes. The tree's lie under it. */
const ASIDE = 0.17;

/** The data of a mark's path. It lies in the sender's half of the link, so that one sees who sent it. */
function markPath(kind, a, b) {
  const from = data.nodes[a];
  const { turn, end } = way(a, b, 0.5);
  const aside = kind === "eager" ? 0 : ASIDE / (Math.hypot(end.x - from.x, end.y - from.y) || 1);
  const [x, y] = [-aside * (end.y - from.y), aside * (end.x - from.x)];
  const beside = (point) => ({ x: point.x + x, y: point.y + y });
  if (SIGNS[kind]) return SIGNS[kind](beside(between(from, end, 0.75)));
  const [start, out, middle] = [from, turn, end].map(beside);
  return `M${start.x} ${start.y}Q${out.x} ${out.y} ${middle.x} ${middle.y}`;
}

class Marks {
  /** `under` lies below the links, and `over` above. */
  constructor(under, over) {
    const group = (kind) => [kind, make("g", { class: `marks ${kind}` }, kind === "eager" ? under : over)];
    this.groups = new Map(Object.keys(KINDS).map(group));
  }

  /** Those of another message. Kinds that were switched on stay so. */
  show({ receipts, sent }) {
    /** How many there are of each kind. */
    this.counts = new Map();
    /** The paths of each sender: one for each kind. */
    this.paths = data.nodes.map(() => []);
    for (const [kind, group] of this.groups) {
      group.replaceChildren();
      const bySender = new Map();
      let sum = 0;
      for (const [from, to, count] of sent[kind] ?? []) {
        // The tree shows the first copy.
        const others = count - (kind === "text" && receipts[to]?.from === from ? 1 : 0);
        if (others > 0) bySender.set(from, (bySender.get(from) ?? "") + markPath(kind, from, to));
        sum += others;
      }
      this.counts.set(kind, sum);
      for (const [from, d] of bySender) this.paths[from].push(make("path", { d }, group));
    }
  }

  /** A node has the message, or not yet: then it sent nothing. */
  reach(node, has) {
    for (const path of this.paths[node]) path.classList.toggle("on", has);
  }

  /** A checkbox with a sample for each kind that there is. */
  switches() {
    const kinds = [...this.groups].filter(([kind]) => this.counts.get(kind) > 0);
    return kinds.map(([kind, group]) => {
      const box = document.createElement("input");
      Object.assign(box, { type: "checkbox", id: `show-${kind}`, checked: group.classList.contains("on") });
      box.addEventListener("change", () => group.classList.toggle("on", box.checked));
      const svg = make("svg", { viewBox: "-0.4 -0.4 0.8 0.8", "aria-hidden": "true" });
      const d = SIGNS[kind]?.({ x: 0, y: 0 }) ?? "M-0.4 0H0.4";
      make("path", { class: "on", d }, make("g", { class: `marks on ${kind}` }, svg));
      const label = document.createElement("label");
      // Each end of a link has its own word on whether it is one of the tree.
      label.append(box, svg, kind === "eager" ? KINDS[kind] : `${KINDS[kind]}: ${plain(this.counts.get(kind))}`);
      return label;
    });
  }
}
