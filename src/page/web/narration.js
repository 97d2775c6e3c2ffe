// Runs a story in the engine, and turns its steps into times, highlights and captions.

import { GROUPS, figure, sceneOf } from "./figures.js";
import { findMoment } from "./moments.js";
import { Simulated, startMs } from "./simulated.js";

/** @import { Scene } from "./figures.js" */
/** @import { Datagram } from "./model.js" */
/** @import { Choice, Story } from "./stories.js" */

/**
 * @typedef {object} Stop
 * @property {number} time
 * @property {string[]} caption Words and figures in turn.
 * @property {number[][]} highlights The nodes in each pane.
 * @property {Datagram} [datagram]
 * @property {number} [answer] The index of the right choice.
 */
/**
 * @typedef {object} Take A story's runs for one value of its slider.
 * @property {number | undefined} value
 * @property {Simulated[]} sources
 * @property {string[]} labels
 */

/**
 * Simulates a story for each value of its slider, or once.
 * @param {Story} story
 */
export async function simulateStory({ run, panes, slider, lengthMs }) {
  /** @type {Take[]} */
  const takes = [];
  for (const value of slider?.values ?? [undefined]) {
    /** @type {Story["panes"]} */
    const filled = JSON.parse(JSON.stringify(panes).replaceAll("{value}", String(value)));
    const sources = await Promise.all(filled.map((pane) => Simulated.open({ ...run, ...pane, label: undefined })));
    await Promise.all(sources.map((source) => source.reach(lengthMs * 1000)));
    takes.push({ value, sources, labels: filled.map(({ label }) => label) });
  }
  return takes;
}

/** @type {(text: string, scenes: Scene[]) => string[]} */
const captionOf = (text, scenes) => text.split(/[{}]/).map((part, index) => (index % 2 ? figure(part, scenes).text : part));

/**
 * @param {Choice} choice
 * @param {Scene[]} scenes
 */
function holds(choice, scenes) {
  const valueOf = (/** @type {string | number} */ side) => (typeof side === "number" ? side : figure(side, scenes).value);
  return !choice.if || valueOf(choice.if[0]) < valueOf(choice.if[2]);
}

/**
 * @param {Story} story
 * @param {Simulated[]} sources
 * @param {number} number The step's number from 1, or 0 for the question.
 * @returns {Stop}
 */
export function stopOf({ question, choices, steps }, sources, number) {
  const step = steps[number - 1];
  /** @type {ReturnType<typeof findMoment>} */
  let found = { time: startMs(sources[0].run) * 1000 };
  // Steps with another value of the slider are about another run.
  for (const { at } of steps.slice(0, number).filter(({ value }) => value === step.value)) found = findMoment(sources, at, found.time);
  const scenes = sources.map((source) => sceneOf(source, found));
  if (!step) return { ...found, caption: captionOf(question, scenes), highlights: [] };
  const involved = (/** @type {number} */ pane) => (pane === (step.at.pane ?? 0) && found.nodes) || [];
  return {
    ...found,
    caption: captionOf(step.text, scenes),
    highlights: scenes.map((scene, pane) => (step.highlight ? GROUPS[step.highlight](scene) : involved(pane))),
    answer: step.answers ? choices.findIndex((choice) => holds(choice, scenes)) : undefined,
  };
}
