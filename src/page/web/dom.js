// Access to the document. Texts are only ever set as text, never as markup.

/**
 * The first element that matches a selector, which must have this type.
 * @template {Element} T
 * @param {string} selector
 * @param {new () => T} type
 * @param {ParentNode} parent
 */
export function find(selector, type, parent = document) {
  const element = parent.querySelector(selector);
  if (!(element instanceof type)) throw new Error(`the page has no ${selector}`);
  return element;
}

/** @param {string} id */
export const element = (id) => find(`#${id}`, HTMLElement);
/** @param {string} id */
export const input = (id) => find(`#${id}`, HTMLInputElement);
/** @param {string} id */
export const select = (id) => find(`#${id}`, HTMLSelectElement);

/**
 * Creates an element. Strings among its children become text.
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} name
 * @param {(Node | string)[]} children
 */
export function create(name, ...children) {
  const created = document.createElement(name);
  created.append(...children);
  return created;
}

/**
 * Sets an element's text, unless it has it already.
 * @param {Element} target
 * @param {string} text
 */
export function setText(target, text) {
  if (target.textContent !== text) target.textContent = text;
}

/**
 * Sets an attribute, unless it has the value already.
 * @param {Element} target
 * @param {string} name
 * @param {string} value
 */
export function setAttribute(target, name, value) {
  if (target.getAttribute(name) !== value) target.setAttribute(name, value);
}

/** @type {WeakMap<Element, string>} */
const contentKeys = new WeakMap();

/**
 * Rebuilds an element's children if `key` has changed, so that focus and open lists survive otherwise.
 * @param {Element} target
 * @param {unknown} key
 * @param {() => Node[]} build
 */
export function setChildren(target, key, build) {
  const text = JSON.stringify(key);
  if (contentKeys.get(target) === text) return;
  contentKeys.set(target, text);
  target.replaceChildren(...build());
}

/** @type {WeakSet<HTMLSelectElement>} The lists in which a choice is being made with the arrow keys. */
const browsed = new WeakSet();

/**
 * Calls `act` when a choice in a list is final. Arrow keys change a closed list at once, so there
 * it waits for Enter, or for the focus to leave.
 * @param {HTMLSelectElement} list
 * @param {() => void} act
 */
export function onChoice(list, act) {
  let isArrowDown = false;
  const commit = () => browsed.delete(list) && act();
  list.addEventListener("keydown", (event) => {
    isArrowDown = event.key !== "Enter" && event.key !== "Tab" && event.key !== " " && !event.altKey;
    if (event.key === "Enter" && browsed.has(list)) {
      event.preventDefault();
      commit();
    }
  });
  for (const type of ["keyup", "pointerdown"]) list.addEventListener(type, () => { isArrowDown = false; });
  list.addEventListener("blur", commit);
  list.addEventListener("change", () => {
    browsed.add(list);
    if (!isArrowDown) commit();
  });
}

/**
 * Selects a value of a list, unless a choice is being made in it.
 * @param {HTMLSelectElement} list
 * @param {string} value
 */
export function setValue(list, value) {
  if (list.value !== value && !browsed.has(list)) list.value = value;
}

/** @type {Element | null} */
let lastFocused = null;
addEventListener("focusin", () => { lastFocused = document.activeElement; });

/** If the focused button has been hidden or disabled, moves the focus to the nearest one that is not. */
export function keepFocus() {
  const isUsable = (/** @type {HTMLButtonElement} */ button) => button.offsetParent !== null && !button.disabled;
  if (!(lastFocused instanceof HTMLButtonElement) || isUsable(lastFocused)) return;
  let replacement;
  for (let parent = lastFocused.parentElement; parent && !replacement; parent = parent.parentElement) {
    replacement = [...parent.querySelectorAll("button")].find(isUsable);
  }
  const isStranded = document.activeElement === lastFocused || document.activeElement === document.body;
  lastFocused = null;
  if (isStranded) replacement?.focus({ preventScroll: true });
}

/**
 * Sets the options of a list, each a value and its text, and selects one.
 * @param {HTMLSelectElement} list
 * @param {[string, string][]} options
 * @param {string} value
 */
export function setOptions(list, options, value) {
  setChildren(list, [options, value], () => options.map(([own, text]) => new Option(text, own, false, own === value)));
}

/** @type {WeakMap<HTMLCanvasElement, unknown[]>} */
const canvasInputs = new WeakMap();

/**
 * Whether a canvas must be redrawn, because its size, the theme or one of `inputs` has changed.
 * @param {HTMLCanvasElement} canvas
 * @param {unknown[]} inputs
 */
export function isStale(canvas, inputs) {
  const before = canvasInputs.get(canvas);
  const now = [...inputs, canvas.clientWidth, canvas.clientHeight, devicePixelRatio, document.documentElement.dataset.theme];
  canvasInputs.set(canvas, now);
  return now.some((value, index) => value !== before?.[index]);
}

/**
 * Clears a canvas, and returns its context and size in CSS pixels.
 * @param {HTMLCanvasElement} canvas
 */
export function clear(canvas, width = canvas.clientWidth, height = canvas.clientHeight) {
  const [across, down] = [width, height].map((size) => Math.round(size * devicePixelRatio));
  if (canvas.width !== across || canvas.height !== down) Object.assign(canvas, { width: across, height: down });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  context.setTransform(devicePixelRatio, 0, 0, devicePixelRatio, 0, 0);
  context.clearRect(0, 0, width, height);
  return { context, width, height };
}

/** @type {Map<string, string>} */
const colours = new Map();

/**
 * A colour of the current theme.
 * @param {string} name
 */
export function colour(name) {
  const root = document.documentElement;
  const key = `${root.dataset.theme} ${name}`;
  const value = colours.get(key) || getComputedStyle(root).getPropertyValue(`--${name}`);
  colours.set(key, value);
  return value;
}

/**
 * Puts a text on the clipboard, and returns whether the browser allowed that.
 * @param {string} text
 */
export const copy = async (text) => navigator.clipboard?.writeText(text).then(() => true, () => false);

/**
 * Shows an `Error` or a remark until it is dismissed. `null` hides it.
 * @param {unknown} problem
 */
export function notify(problem) {
  element("notice").hidden = problem === null;
  element("notice").classList.toggle("error", problem instanceof Error);
  setText(element("notice-text"), problem instanceof Error ? problem.message : String(problem ?? ""));
}
