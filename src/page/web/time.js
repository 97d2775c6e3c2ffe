// The time that the page shows, and the controls that move it.
//
// The time line skips the first two seconds, in which the nodes greet each other, and ends when only idle
// traffic follows. Time then waits for the next action, unless the user steps forward or shows heartbeats.

import { element, find, input, select, setAttribute, setText } from "./dom.js";
import { isShown } from "./log.js";
import { countUntil } from "./model.js";
import { seconds } from "./words.js";

/** @import { View } from "./graph.js" */
/** @import { Model } from "./model.js" */

/** A live page runs this far behind the latest report, so that it moves smoothly between reports. */
const LIVE_LAG = 250_000;
/** A step goes no further than this if nothing happens. */
const STEP_MAX = 1e6;

export class Clock {
  /** The time to show, as soon as the sources have reached it. */
  target = 0;
  /** The start of the time line. */
  start = 0;
  /** Only idle traffic comes after this time, so the time line ends here. */
  idleFrom = 0;
  /** Whether playing continues through that idle time. Otherwise it waits for the next action. */
  playsIdle = false;
  /** In a story, time cannot pass this. */
  stopAt = Infinity;
  isPlaying = false;
  slider = input("seek");
  speed = select("speed");

  /** @param {boolean} isLive */
  constructor(isLive) {
    this.isLive = isLive;
    this.slider.addEventListener("input", () => this.seek(this.slider.valueAsNumber * 1000));
    element("play").addEventListener("click", () => { this.isPlaying = !this.isPlaying; });
  }

  get isWaiting() {
    return this.stopAt === Infinity && !this.isLive && !this.playsIdle && this.target >= this.idleFrom;
  }

  playFrom(time = this.start) {
    this.seek(time);
    this.isPlaying = true;
  }

  /**
   * Pauses at a time.
   * @param {number} time
   */
  seek(time) {
    this.isPlaying = false;
    this.target = Math.max(this.start, time);
  }

  /**
   * Returns the time to show in this frame.
   * @param {number} elapsed The real time since the last frame.
   * @param {number} horizon The time up to which events are known.
   * @param {boolean} hasEnded Whether no further events will come.
   */
  tick(elapsed, horizon, hasEnded) {
    if (this.isLive) {
      const behind = horizon - (hasEnded ? 0 : LIVE_LAG) - this.target;
      const caughtUp = behind > 1e6 ? behind : elapsed * Math.min(2, Math.max(0.5, 1 + behind / 1e6));
      this.target = Math.max(0, Math.min(horizon, this.target + caughtUp));
    } else if (this.isPlaying && !this.isWaiting && this.target <= horizon) {
      // A tab that was hidden continues where it was.
      this.target += Math.min(elapsed, 200_000) * Number(this.speed.value);
    }
    const end = Math.min(this.stopAt, hasEnded ? horizon : Infinity);
    if (this.target >= end && !this.isLive) this.seek(end);
    return Math.max(0, Math.min(this.target, horizon));
  }

  /**
   * Pauses at the next or previous moment at which something happens or a datagram is half way.
   * @param {Model[]} models
   * @param {View} view
   * @param {1 | -1} direction
   */
  step(models, view, direction) {
    let distance = STEP_MAX;
    for (const model of models) {
      const [events, { longestFlight }] = [model.eventsFor(view.groups), model];
      const near = events.slice(countUntil(events, view.time - STEP_MAX - longestFlight), countUntil(events, view.time + STEP_MAX));
      for (const event of near.filter((it) => isShown(it, view))) {
        for (const moment of event.event === "datagram" ? [(event.at + event.arrives) / 2, event.arrives] : [event.at]) {
          const ahead = (moment - view.time) * direction;
          if (ahead >= 1) distance = Math.min(distance, ahead);
        }
      }
    }
    this.seek(view.time + distance * direction);
  }

  /** @param {number} time */
  draw(time) {
    setText(element("time"), seconds(time));
    const end = this.stopAt < Infinity ? this.stopAt : Math.max(this.idleFrom, this.playsIdle ? time : 0);
    setAttribute(element("idle"), "class", this.isWaiting ? "on" : "");
    setAttribute(this.slider, "min", String(this.start / 1000));
    setAttribute(this.slider, "max", String(Math.ceil(end / 1000)));
    setAttribute(this.slider, "aria-valuetext", seconds(time));
    const position = Math.round(Math.min(this.target, end) / 1000);
    if (this.slider.valueAsNumber !== position) this.slider.valueAsNumber = position;
    setAttribute(element("play"), "aria-label", this.isPlaying ? "Pause" : "Play");
    setAttribute(find("#play-icon", SVGPathElement), "d", this.isPlaying ? "M5 4h5v16H5zM14 4h5v16h-5z" : "M6 3v18l15-9z");
  }
}
