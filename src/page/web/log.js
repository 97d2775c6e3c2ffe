// The event log and its filters.

import { create, element, setAttribute, setText } from "./dom.js";
import { countUntil } from "./model.js";
import { FRAME_GROUPS, eventText, passes, seconds } from "./words.js";

/** @import { View } from "./graph.js" */
/** @import { Model, NetworkEvent } from "./model.js" */

const ROWS_MAX = 100;
/** The most events after the highlighted one that are considered. */
const SCANNED_MAX = 1000;

/**
 * Whether the filters let an event through.
 * @param {NetworkEvent} event
 * @param {View} view
 */
export function isShown(event, { groups }) {
  return event.event !== "datagram" || passes(event, groups);
}

/**
 * Shows a checkbox for each group of frames.
 * @param {Set<string>} groups The filters that are on, which the checkboxes change.
 * @param {() => void} onChange
 */
export function showFilters(groups, onChange) {
  element("filters").replaceChildren(...Object.keys(FRAME_GROUPS).map((group) => {
    const box = Object.assign(create("input"), { type: "checkbox", name: group, checked: groups.has(group) });
    box.addEventListener("change", () => {
      if (box.checked) groups.add(group);
      else groups.delete(group);
      onChange();
    });
    return create("label", box, group);
  }));
}

export class Log {
  list = element("log");
  /** @type {Map<NetworkEvent, HTMLButtonElement>} Rows are kept, so that the focus stays on one. */
  rows = new Map();
  /** @type {NetworkEvent | null} */
  highlighted = null;

  /** @param {(event: NetworkEvent) => void} onEvent Called with the event that is clicked. */
  constructor(onEvent) {
    this.onEvent = onEvent;
  }

  /**
   * Lists the latest events, or those around the highlighted one if it is older. If nodes are
   * selected, it lists only theirs.
   * @param {Model} model
   * @param {View} view
   */
  draw(model, view) {
    const concerns = (/** @type {NetworkEvent} */ event) => {
      const nodes = event.event === "datagram" ? [event.from, event.to] : "node" in event ? [event.node] : view.nodes;
      return view.nodes.length === 0 || nodes.some((node) => view.nodes.includes(node));
    };
    /** @type {Map<NetworkEvent, string>} */
    const texts = new Map();
    const events = model.eventsFor(view.groups);
    let end = countUntil(events, view.time);
    const highlighted = view.event ? events.lastIndexOf(view.event, end - 1) : -1;
    if (highlighted >= 0) end = Math.min(end, highlighted + SCANNED_MAX);
    for (let index = end - 1; index >= 0 && (texts.size < ROWS_MAX || (index >= highlighted && highlighted >= 0)); index--) {
      const event = events[index];
      const text = event === view.event || (isShown(event, view) && concerns(event)) ? eventText(model, event, view.time) : "";
      if (text) texts.set(event, text);
      if (texts.size > ROWS_MAX) texts.delete(/** @type {NetworkEvent} */ (texts.keys().next().value));
    }
    for (const [event, row] of [...this.rows].filter(([event]) => !texts.has(event))) {
      row.parentElement?.remove();
      this.rows.delete(event);
    }
    let next = this.list.firstElementChild;
    for (const [event, text] of texts) {
      const row = this.rows.get(event) ?? this.addRow(event, next);
      setText(row.children[1], text);
      setAttribute(row, "aria-current", String(event === view.event));
      next = row.parentElement?.nextElementSibling ?? null;
    }
    if (view.event && view.event !== this.highlighted && element("events").hasAttribute("open")) {
      this.rows.get(view.event)?.scrollIntoView({ block: "nearest" });
    }
    this.highlighted = view.event;
  }

  /**
   * @param {NetworkEvent} event
   * @param {Element | null} before
   */
  addRow(event, before) {
    const row = create("button", create("time", seconds(event.at)), create("span"));
    row.addEventListener("click", () => this.onEvent(event));
    this.list.insertBefore(create("li", row), before);
    this.rows.set(event, row);
    return row;
  }
}
