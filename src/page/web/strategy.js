// The engine's registry of strategies, and their texts such as `push:fanout=2`.

/** @typedef {{name: string, about: string, value: string, accepts: string, range: [number, number] | null, choices: string[]}} Field */
/** @typedef {{name: string, summary: string, fields: Field[]}} Form A strategy with its defaults. */

/** @type {Form[]} It is filled from the engine's first answer. */
export const registry = [];

/**
 * A strategy with the values of all its parameters.
 * @param {string} text
 */
export function parseStrategy(text) {
  const [name, given] = text.split(":");
  const form = registry.find((it) => it.name === name) ?? { name, summary: "", fields: [] };
  /** @type {Record<string, string>} */
  const values = Object.fromEntries([...form.fields.map((it) => [it.name, it.value]), ...given?.split(",").map((it) => it.split("=")) ?? []]);
  return { ...form, values };
}

/**
 * A strategy's text without its defaults.
 * @param {string} text
 * @param {Record<string, string>} changes
 */
export function strategyText(text, changes = {}) {
  const { name, fields, values } = parseStrategy(text);
  const given = Object.entries({ ...values, ...changes }).filter(([key, value]) => fields.find((it) => it.name === key)?.value !== value);
  return given.length > 0 ? `${name}:${given.map((pair) => pair.join("=")).join(",")}` : name;
}

/**
 * The length of a round in microseconds, or 0 if the strategy has no rounds.
 * @param {string} text As the engine writes it.
 */
export function roundLength(text) {
  const [, count, unit] = /^(\d+)(m?s)$/.exec(parseStrategy(text).values.round ?? "") ?? [];
  return Number(count ?? 0) * (unit === "s" ? 1e6 : 1e3);
}
