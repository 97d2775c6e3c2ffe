// Runs as the fragment of a URL: `#v1.` and their JSON in base64url. The engine validates them.

const PREFIX = "#v1.";
/** Browsers refuse addresses that are much longer. */
const FRAGMENT_MAX = 1_000_000;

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
