// The guided stories, as data. A new story needs an entry here, and its intended answer in
// tests/study/page/stories.rs.
//
// Texts contain no results. `{have}` is the figure of that name in figures.js, measured in the first
// pane at the step's moment, and `{b.have}` the same in the second pane. Moments are not times but
// events, which moments.js finds in the run. Actions begin at `SETTLED_MS`, when all links are up.

/** @import { GROUPS } from "./figures.js" */
/** @import { Moment } from "./moments.js" */

/**
 * @typedef {object} Story
 * @property {string} id Its name in links.
 * @property {string} title
 * @property {string} teaser
 * @property {object} run What the runs of all panes share.
 * @property {({label: string} & Record<string, unknown>)[]} panes Each pane's heading, and the rest of its run.
 * @property {{label: string, values: number[], first: number}} [slider] Its value replaces `{value}` in `panes`.
 * @property {number} lengthMs How much of the run is searched for moments.
 * @property {string} speed
 * @property {string[]} frames The filters that are on.
 * @property {("round" | "copies" | "cost")[]} counters What the panes show beside the coverage.
 * @property {"coverage" | "rounds"} [chart]
 * @property {string} question
 * @property {Choice[]} choices
 * @property {Step[]} steps
 */
/**
 * @typedef {object} Choice The right one is the first whose condition holds.
 * @property {string} text
 * @property {[string | number, "<", string | number]} [if] Compares figures or numbers.
 */
/**
 * @typedef {object} Step
 * @property {Moment} at
 * @property {string} text
 * @property {keyof typeof GROUPS} [highlight] By default, the nodes that the moment is about.
 * @property {boolean} [answers] Whether the prediction is judged here.
 * @property {number} [value] The slider's value, if not its first.
 * @property {boolean} [slides] Whether the reader gets the slider.
 */

const SEND = { do: "send", node: 1, text: "banana" };
const SEND_LONG = { ...SEND, text: "banana".padEnd(1000, "na") };
const ALL_BUT_IDLE = ["copies", "acknowledgements", "strategy signals", "repair"];
/** Textbook gossip: any node can be a partner, and nothing makes up for bad luck. */
const RANDOM_PARTNERS = { nodes: 100, partners: "everybody", repair: false };

/** @type {Story[]} */
export const STORIES = [
  {
    id: "fanout",
    title: "Random partners and fanout",
    teaser: "How many others must each node tell?",
    run: { ...RANDOM_PARTNERS, seed: "12", actions: [{ "at-ms": 2100, ...SEND }] },
    panes: [{ label: "Push with fanout {value}", strategy: "push:fanout={value}" }],
    slider: { label: "Fanout", values: [1, 2, 3, 4, 5, 6, 7], first: 2 },
    lengthMs: 4500,
    speed: "0.25",
    frames: ["copies"],
    counters: ["copies"],
    question: "A node that gets a new message passes it on once, to {fanout} partners picked at random. That number is the fanout. How many of these {nodes} nodes will get the message?",
    choices: [
      { text: "Fewer than half", if: ["coverage", "<", 0.5] },
      { text: "Most, but not all", if: ["coverage", "<", 1] },
      { text: "All of them" },
    ],
    steps: [
      { at: { on: "hop", count: 1 }, text: "Node {origin} picks {fanout} partners at random and sends each a copy. Its work is now done." },
      { at: { on: "hop", count: 3 }, text: "Every receiver does the same, so the copies multiply with each hop. {have} nodes have the message, and {inFlight} more copies are on their way." },
      { at: { on: "datagram", mark: "duplicate" }, text: "Nobody knows who else was picked. Node {node} picks node {peer}, which gets the message from another node first. Such duplicates grow more common as the message spreads." },
      { at: { on: "quiet" }, highlight: "lacking", answers: true, text: "It ends at {have} of {nodes} nodes, and theory predicts {theory}. Nothing was lost: by chance, none of the {copies} copies went to these {lacking} nodes." },
      { at: { on: "quiet" }, highlight: "lacking", value: 3, slides: true, text: "Move the slider. Fanout {fanout} takes {copies} copies and misses {lacking} of the nodes. A higher fanout makes a miss less likely, but each step up costs another copy per node and gains less." },
      { at: { on: "quiet" }, highlight: "lacking", value: 5, text: "Each run is one draw. Fanout {fanout} misses {lacking} here, but in theory reaches everybody in about {allReached} of runs. So each of n nodes must tell a little more than ln n others (ln {nodes} is {logNodes}). Even then, it is never certain." },
    ],
  },
  {
    id: "pull",
    title: "Push against pull",
    teaser: "Is it faster to tell or to ask?",
    // The message is sent just before a round begins. With this `k`, no node stops before all have it.
    run: { ...RANDOM_PARTNERS, seed: "11", "round-phase": "aligned", actions: [{ "at-ms": 2499, ...SEND }] },
    panes: [
      { label: "Push", strategy: "mongering:mode=push,feedback=no,k=20,round=250ms" },
      { label: "Pull", strategy: "mongering:mode=pull,feedback=no,digest=yes,k=20,round=250ms" },
    ],
    lengthMs: 7000,
    speed: "0.25",
    frames: ["copies", "strategy signals"],
    counters: ["round", "copies"],
    chart: "rounds",
    question: "Now nodes keep trying, with one random partner in each round. With push, every node that has the message sends it. With pull, every node asks for what it lacks. Which reaches all {nodes} nodes first?",
    choices: [
      { text: "Push", if: ["rounds", "<", "b.rounds"] },
      { text: "Pull", if: ["b.rounds", "<", "rounds"] },
      { text: "They take equally long" },
    ],
    steps: [
      { at: { on: "hop", count: 1 }, text: "Round {round}. With push, only node {origin} has anything to send. With pull, all {b.nodes} nodes send a request (the triangles), nearly all to a node that has nothing yet." },
      { at: { on: "round", count: 4 }, highlight: "gained", text: "After round {round}, push has reached {have} nodes and pull {b.have}. Both start alike: each node that has the message informs about one more per round." },
      { at: { on: "round", coverage: 0.7, pane: 1 }, highlight: "lacking", text: "Now they differ. With push, a node that lacks the message must wait until somebody happens to pick it. With pull it asks for itself, and {b.coverage} of the nodes can already answer." },
      { at: { on: "round", coverage: 1, pane: 1 }, highlight: "lacking", text: "Pull is done, because almost any partner could answer its last nodes. Push still misses {lacking}: of its {roundCopies} copies in this round, only {gained} found a node that needed one." },
      { at: { on: "round", coverage: 1 }, highlight: "gained", answers: true, text: "Push took {rounds} rounds and pull {b.rounds}. Pull pays with requests: {b.requests} so far, and they continue even when there is no news to spread." },
    ],
  },
  {
    id: "ring",
    title: "A ring and a random graph",
    teaser: "Why do random links spread news so fast?",
    run: { nodes: 32, seed: "1", actions: [{ "at-ms": 2100, ...SEND }] },
    panes: [{ label: "Ring", topology: "circular" }, { label: "Random graph", topology: "random:3" }],
    lengthMs: 4500,
    speed: "0.25",
    frames: ["copies"],
    counters: [],
    chart: "coverage",
    question: "A flood leaves nothing to chance: each node passes the message to all its neighbours. It has {degree} in the ring, and {b.degree} in the random graph. How much sooner does the random graph finish?",
    choices: [
      { text: "Hardly sooner", if: ["slowdown", "<", 1.25] },
      { text: "In proportion to its links", if: ["slowdown", "<", 2] },
      { text: "At least twice as fast" },
    ],
    steps: [
      { at: { on: "hop", count: 1 }, highlight: "next", text: "The first hop is much the same: {next} new nodes in the ring, and {b.next} in the random graph." },
      { at: { on: "hop", count: 3 }, highlight: "next", text: "The ring still gains {next} nodes per hop. Random links lead to fresh parts of the network, so there the front multiplies: this hop gains {b.next}." },
      { at: { on: "spread", pane: 1 }, highlight: "lacking", text: "The random graph is done after {b.hops} hops. In the ring, {lacking} nodes are still waiting." },
      { at: { on: "spread" }, answers: true, text: "The ring took {took}, and the random graph {b.took}. Doubling the nodes would double the ring's time, but add only about one hop to the random graph." },
    ],
  },
  {
    id: "repair",
    title: "Loss and repair",
    teaser: "What does it cost to reach everybody?",
    run: { topology: "random:3", nodes: 32, seed: "8", actions: [{ "at-ms": 2000, do: "degrade", "loss-percent": 40 }, { "at-ms": 2100, ...SEND }] },
    panes: [{ label: "Without repair", repair: false }, { label: "With repair", repair: true }],
    lengthMs: 17000,
    speed: "0.5",
    frames: ALL_BUT_IDLE,
    counters: ["cost"],
    chart: "coverage",
    question: "Every link loses {loss} of its datagrams (packets), at random. Both networks flood. One also repairs: it follows up each copy that is not acknowledged. Which reaches every node?",
    choices: [
      { text: "Both: a flood has copies to spare", if: ["lacking", "<", 1] },
      { text: "Only the one that repairs", if: ["b.lacking", "<", 1] },
      { text: "Neither" },
    ],
    steps: [
      { at: { on: "datagram", mark: "first", lost: true }, text: "The copy from node {node} to node {peer} is lost, and neither can see that. Node {peer} must hope for a copy from another neighbour." },
      { at: { on: "datagram", kind: "have", pane: 1 }, text: "With repair, node {node} has waited in vain for node {peer} to acknowledge a copy. Was the copy lost, or only the reply? It asks. By chance, the two networks lose different datagrams." },
      { at: { on: "datagram", kind: "copy", mark: "repair", pane: 1 }, text: "Node {peer} has replied that it lacks the message, so node {node} sends it again. Checks and replies get lost too, and must be repeated. So do heartbeats: purple marks a silent neighbour." },
      { at: { on: "spread", pane: 1 }, highlight: "lacking", answers: true, text: "The flood alone died out at {have} of {nodes} nodes. The other network reached {b.have}, of which {b.repaired} got it over a path with a repair." },
      { at: { on: "quiet", pane: 1 }, text: "Repair costs traffic: {b.datagrams} datagrams against {datagrams}. Checks and repeats took {b.repairs}, acknowledgements {b.signals}, and the flood itself the rest. It also costs time: the last node waited {b.took}." },
    ],
  },
  {
    id: "crash",
    title: "A crash and healing",
    teaser: "How does anybody notice that a node is gone?",
    run: { topology: "circular", nodes: 12, seed: "1", actions: [{ "at-ms": 4000, do: "kill", nodes: [4, 10] }, { "at-ms": 4200, ...SEND }] },
    panes: [{ label: "Flood with repair" }],
    lengthMs: 12000,
    speed: "0.5",
    frames: ["copies", "repair", "membership", "heartbeats"],
    counters: [],
    question: "Two nodes on opposite sides of this ring will crash, which breaks it into two pieces. Then a message is sent in one piece. Does it reach the other?",
    choices: [
      { text: "No, there is no path", if: ["coverage", "<", 1] },
      { text: "Yes, as fast as before", if: ["took", "<", 1e6] },
      { text: "Yes, but only after seconds" },
    ],
    steps: [
      { at: { on: "datagram", kind: "heartbeat", afterMs: 1000 }, text: "Each node runs a timer for each neighbour, drawn as a dial. This heartbeat from node {node} will reset its timer at node {peer}." },
      { at: { on: "action", do: "kill" }, text: "Nodes {node} and {peer} crash. That is a fact, but nobody knows it: their neighbours still believe in the links." },
      { at: { on: "datagram", kind: "copy", toCrashed: true }, text: "So node {node} sends the message to node {peer} as usual. But no heartbeats come back, and its timer keeps running." },
      { at: { on: "belief", state: "suspected" }, text: "After {silence} of silence, node {node} suspects node {peer}. A slow node or a bad link would look the same, so it sends probes before it decides." },
      { at: { on: "belief", state: "alive" }, text: "No probe was answered, so the crashed node was declared dead. Its neighbours knew of each other, and node {node} now links to node {peer}." },
      { at: { on: "spread" }, answers: true, text: "Repair has carried the message across, and {have} of {nodes} live nodes have it. That took {took}, most of it to make sure of the crash." },
    ],
  },
  {
    id: "partition",
    title: "A partition",
    teaser: "Can a node catch up on what it missed?",
    run: {
      topology: "grid", nodes: 16, seed: "1", healing: false,
      actions: [{ "at-ms": 2100, do: "partition", nodes: [1, 2, 3, 4, 5, 6, 7, 8] }, { "at-ms": 2300, ...SEND }, { "at-ms": 9000, do: "heal" }],
    },
    panes: [{ label: "Flood with repair" }],
    lengthMs: 17000,
    speed: "1",
    frames: [...ALL_BUT_IDLE, "membership"],
    counters: [],
    chart: "coverage",
    question: "The network splits in two, and a message is sent on one side. The partition heals long after the flood has ended, and nobody sends the message again. Does the other side get it?",
    choices: [{ text: "No, the flood is over", if: ["coverage", "<", 1] }, { text: "Yes, the nodes catch up by themselves" }],
    steps: [
      { at: { on: "datagram", kind: "copy", lost: true }, text: "Nothing passes between sides A and B. We can see that, but node {node} cannot, and its copy to node {peer} is lost." },
      { at: { on: "belief", state: "suspected" }, text: "The message is stuck at {have} of {nodes} nodes. Node {node} has heard nothing from node {peer} for {silence}, and suspects it. From inside, a partition looks like a crash." },
      { at: { on: "action", do: "heal" }, highlight: "lacking", text: "The partition has healed, but no node knows yet. The sides have given up their links to each other, and only probe them now and then." },
      { at: { on: "datagram", kind: "copy", mark: "repair" }, text: "A probe got through. Nodes {node} and {peer} have compared summaries of their messages, and the missing one is on its way. This is called anti-entropy." },
      { at: { on: "spread" }, answers: true, text: "{have} of {nodes} nodes have the message, {sinceAction} after the heal. Neighbours compare summaries all the time, so it does not matter why a message was missed." },
    ],
  },
  {
    id: "plumtree",
    title: "Plumtree prunes a flood",
    teaser: "Can a network learn to avoid duplicates?",
    run: { topology: "random:4", nodes: 24, seed: "1", actions: [{ "at-ms": 2100, ...SEND_LONG }, { "at-ms": 3400, ...SEND_LONG }] },
    panes: [{ label: "Flood", strategy: "flood" }, { label: "Plumtree", strategy: "tree" }],
    lengthMs: 6000,
    speed: "0.25",
    frames: ALL_BUT_IDLE,
    counters: ["copies", "cost"],
    question: "Two long messages cross each network. Plumtree starts as a flood, but stops sending the payload, the message's text, on a link that brought a duplicate. What does it save in all?",
    choices: [
      { text: "Datagrams and bytes", if: ["b.datagrams", "<", "datagrams"] },
      { text: "Bytes, but not datagrams", if: ["b.bytes", "<", "bytes"] },
      { text: "Nothing" },
    ],
    steps: [
      { at: { on: "datagram", kind: "prune", pane: 1 }, text: "At first all links are eager: they carry the payload. Node {node} has just got a duplicate from node {peer}, and tells it to make their link lazy." },
      { at: { on: "action", do: "send", before: true }, text: "The first message has made {b.lazy} links lazy. The {b.eager} eager ones form a tree, with exactly one path to each of the {b.nodes} nodes." },
      { at: { on: "datagram", kind: "announce", pane: 1 }, text: "The second message follows the tree. On a lazy link, node {node} only announces its id. If the tree breaks, node {peer} can ask for the payload." },
      { at: { on: "spread", pane: 1 }, text: "Plumtree has reached {b.have} nodes with {b.payloads} copies of the payload. The flood has sent {payloads}." },
      { at: { on: "quiet", pane: 1 }, answers: true, text: "In all, Plumtree sent {b.bytes} against {bytes}, but {b.datagrams} datagrams against {datagrams}. Of those, {b.signals} were small prunes, announcements and acknowledgements." },
    ],
  },
];
