// Carries requests to the engine: to the WebAssembly in this file if there is any, or else to the server.

/** @typedef {{memory: WebAssembly.Memory, buffer: (length: number) => number, answer: () => number}} Engine */

/** @param {string} base64 The module, compressed with gzip. */
async function instantiate(base64) {
  const compressed = new Blob([Uint8Array.from(atob(base64), (character) => character.charCodeAt(0))]);
  const bytes = await new Response(compressed.stream().pipeThrough(new DecompressionStream("gzip"))).arrayBuffer();
  return /** @type {Engine} */ ((await WebAssembly.instantiate(bytes)).instance.exports);
}

const embedded = document.getElementById("engine")?.textContent;
const engine = embedded ? instantiate(embedded) : null;

/**
 * @param {Engine} exports
 * @param {string} request
 */
function call({ memory, buffer, answer }, request) {
  const bytes = new TextEncoder().encode(request);
  // Both calls may grow the memory, which replaces its buffer.
  const input = buffer(bytes.length);
  new Uint8Array(memory.buffer, input).set(bytes);
  const length = answer();
  const output = buffer(length);
  return new TextDecoder().decode(new Uint8Array(memory.buffer, output, length));
}

/** @param {string} body */
async function post(body) {
  const response = await fetch("ask", { method: "POST", body, signal: AbortSignal.timeout(70_000) }).catch(() => {
    throw new Error("The server does not answer. Is the gossip command still running?");
  });
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

/**
 * Sends a request, and returns the answer or throws its error.
 * @param {{ask: string} & Record<string, unknown>} request
 * @returns {Promise<any>}
 */
export async function ask(request) {
  const text = JSON.stringify(request);
  const answer = JSON.parse(engine ? call(await engine, text) : await post(text));
  if (answer.error) throw new Error(answer.error);
  return answer;
}
