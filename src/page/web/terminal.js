// "In a terminal": a script that repeats a simulated run, or the commands that a real network has run.

import { copy, element, notify, setText } from "./dom.js";
import { Simulated } from "./simulated.js";
import { ask } from "./transport.js";

/** @import { Live } from "./live.js" */
/** @import { Run } from "./simulated.js" */

export class Terminal {
  text = element("commands");
  /** @type {{ask: string, run?: Run, "until-ms"?: number}} The latest request for a script. */
  request = { ask: "script" };

  constructor() {
    element("copy-script").addEventListener("click", async () => {
      notify(await copy(this.text.textContent) ? "Copied. Paste it into a terminal." : "Select the script to copy it.");
    });
  }

  /** @param {Simulated | Live} source */
  async draw(source) {
    const { commands, deliveredUntil } = source.model;
    element("terminal").hidden = commands.length === 0;
    if (!(source instanceof Simulated)) return setText(this.text, commands.map(({ command }) => command).join("\n"));
    const request = { ask: "script", run: source.run, "until-ms": Math.ceil(deliveredUntil / 1e6) * 1000 };
    if (request.run === this.request.run && request["until-ms"] === this.request["until-ms"]) return;
    this.request = request;
    const { text } = await ask(request);
    if (request === this.request) setText(this.text, text);
  }
}
