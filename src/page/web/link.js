// Runs as the fragment of a URL: `#v1.` and their JSON in base64url. The engine validates them.
// A place in a story is `#story=fanout&step=2&guess=1`.

/** @typedef {{story: string, step?: number, guess?: number, value?: number}} Place */

const PREFIX = "#v1.";
/** Browsers refuse addresses that are much longer. */
const FRAGMENT_MAX = 1_000_000;

/** @param {Place} place */
export function encodePlace(place) {
  return `#${Object.entries(place).filter(([, value]) => value !== undefined).map((pair) => pair.join("=")).join("&")}`;
}

/**
 * @param {string} fragment
 * @returns {Place | null}
 */
export function decodePlace(fragment) {
  if (!fragment.startsWith("#story=") || fragment.length > FRAGMENT_MAX) return null;
  const fields = new URLSearchParams(fragment.slice(1));
  const number = (/** @type {string} */ name) => (/^\d{1,9}$/.test(fields.get(name) ?? "") ? Number(fields.get(name)) : undefined);
  return { story: fields.get("story") ?? "", step: number("step"), guess: number("guess"), value: number("value") };
}

/** @param {unknown[]} runs One for each pane. */
export function encodeLink(runs) {
  const bytes = new TextEncoder().encode(JSON.stringify(runs));
  const base64 = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  return PREFIX + base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/**
 * @param {string} fragment
 * @returns {unknown[]}
 */
export function decodeLink(fragment) {
  if (fragment.length > FRAGMENT_MAX) throw new Error(`it is longer than ${FRAGMENT_MAX} characters`);
  if (!fragment.startsWith(PREFIX)) throw new Error("it is damaged, or from a later release");
  let runs;
  try {
    const binary = atob(fragment.slice(PREFIX.length).replaceAll("-", "+").replaceAll("_", "/"));
    runs = JSON.parse(new TextDecoder().decode(Uint8Array.from(binary, (character) => character.charCodeAt(0))));
  } catch (cause) {
    throw new Error("it is incomplete or damaged", { cause });
  }
  if (!Array.isArray(runs) || runs.length < 1 || runs.length > 2) throw new Error("it must have one or two runs");
  return runs;
}
