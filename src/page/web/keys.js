// The keyboard's shortcuts.

import { element } from "./dom.js";

/** The keys that press a button, if that is shown. */
const BUTTON_KEYS = new Map([[" ", "play"], [",", "previous"], [".", "next"], ["r", "replay"], ["s", "send"], ["c", "kill"], ["h", "heal"]]);

/** @param {Map<string, () => void>} others What further keys do. */
export function installKeys(others) {
  /** @param {KeyboardEvent} event */
  const onKey = (event) => {
    const [key, { target }] = [event.key.toLowerCase(), event];
    const isTyping = target instanceof Element && target.matches("dialog *, select, input:not([type=range])");
    if (event.ctrlKey || event.metaKey || event.altKey || isTyping) return;
    const id = BUTTON_KEYS.get(key);
    const action = id && element(id).offsetParent ? () => element(id).click() : others.get(key);
    if (!action) return;
    // Space must not also press the focused button, which browsers do when it is released.
    event.preventDefault();
    if (event.type === "keydown" && !(event.repeat && /^[ a-z]$/.test(key))) action();
  };
  addEventListener("keydown", onKey);
  addEventListener("keyup", onKey);
}
