// The list of stories, and the card that leads through one: a prediction, then a caption at each stop.

import { drawRounds, drawSweep } from "./charts.js";
import { create, element, input, setAttribute, setChildren, setText } from "./dom.js";
import { still } from "./drawing.js";
import { encodePlace } from "./link.js";
import { stopOf } from "./narration.js";
import { STORIES } from "./stories.js";

/** @import { Place } from "./link.js" */
/** @import { Stop, Take } from "./narration.js" */
/** @import { Story } from "./stories.js" */
/** @import { Page } from "./main.js" */

/** @param {Story} [story] Without one, the first screen is shown. */
function visit(story) {
  location.hash = story ? encodePlace({ story: story.id }) : "";
}

/** @param {() => Lesson | null} current */
export function installLessons(current) {
  element("stories").append(...STORIES.map(({ id, title, teaser }) =>
    create("li", Object.assign(create("a", create("strong", title), create("span", teaser)), { href: encodePlace({ story: id }) }))));
  element("home").addEventListener("click", () => visit());
  element("begin").addEventListener("click", () => visit(STORIES[0]));
  element("story-next").addEventListener("click", () => current()?.next());
  element("story-back").addEventListener("click", () => current()?.back());
  input("slider").addEventListener("input", () => current()?.slide(input("slider").valueAsNumber));
}

export class Lesson {
  /** The step that the run is at or is playing towards, from 1. The question is 0. */
  number = 0;
  /** @type {Stop} */
  stop = { time: 0, caption: [], highlights: [] };
  /** Whether the run has reached the stop. Until then, the previous caption stays. */
  hasArrived = false;
  /** @type {Take | undefined} */
  take;

  /**
   * @param {Story} story
   * @param {Take[]} takes
   * @param {Place} place Where to begin.
   * @param {Page} page
   */
  constructor(story, takes, { step = 0, guess, value }, page) {
    this.story = story;
    this.takes = takes;
    this.page = page;
    /** The index of the reader's prediction. */
    this.guess = story.choices[guess ?? -1] && guess;
    page.clock.speed.value = story.speed;
    setText(element("story-title"), story.title);
    element("story-choices").replaceChildren(...story.choices.map(({ text }, index) => {
      const button = create("button", text);
      button.addEventListener("click", () => {
        this.guess = index;
        this.playOn();
        element("story-next").focus({ preventScroll: true });
      });
      return button;
    }));
    this.jump(Math.min(step, story.steps.length), value);
    element("story-title").focus({ preventScroll: true });
  }

  get isAtLastStep() {
    return this.number === this.story.steps.length;
  }

  /**
   * Makes a step the one to stop at.
   * @param {number} number
   * @param {number} [chosen] The reader's value of the slider.
   */
  aim(number, chosen) {
    const { story, takes, page, guess } = this;
    const { slides, value = story.slider?.first } = story.steps[number - 1] ?? {};
    const take = takes.find((it) => slides && it.value === chosen) ?? takes.find((it) => it.value === value) ?? takes[0];
    if (take !== this.take) page.show(take.sources, take.labels);
    Object.assign(this, { number, take, stop: stopOf(story, take.sources, number), hasArrived: false });
    page.clock.stopAt = this.stop.time;
    history.replaceState(null, "", encodePlace({ story: story.id, step: number, guess, value: slides ? take.value : undefined }));
    this.drawButtons();
  }

  /**
   * @param {number} number
   * @param {number} [chosen]
   */
  jump(number, chosen) {
    this.aim(number, chosen);
    this.arrive();
  }

  /** Plays to the next stop. */
  playOn() {
    this.aim(this.number + 1);
    if (still.matches) this.arrive();
    else this.page.clock.isPlaying = true;
  }

  next() {
    if (!this.hasArrived) this.arrive();
    else if (this.isAtLastStep) visit(STORIES[STORIES.indexOf(this.story) + 1]);
    else this.playOn();
  }

  back() {
    this.jump(this.number - 1);
  }

  /** @param {number} index */
  slide(index) {
    this.jump(this.number, this.takes[index].value);
  }

  /** Play continues from a stop, but passes neither the question nor the end of the story. */
  onPlay() {
    const { clock } = this.page;
    if (clock.target < this.stop.time || this.number === 0) return;
    if (this.isAtLastStep) clock.playFrom();
    else this.playOn();
  }

  /** Pauses at the stop, and shows its caption. */
  arrive() {
    const { story: { choices, steps, slider }, stop: { time, caption, answer }, guess, takes, take } = this;
    this.hasArrived = true;
    this.page.clock.seek(time);
    this.page.refresh();
    setChildren(element("caption"), caption, () => caption.map((part, index) => create(index % 2 ? "strong" : "span", part)));
    const verdict = element("verdict");
    verdict.hidden = answer === undefined || guess === undefined;
    verdict.className = guess === answer ? "right" : "wrong";
    setText(verdict, `${guess === answer ? "You were right" : "Not quite. The answer"}: ${choices[answer ?? 0].text}.`);
    element("sweep").hidden = !steps[this.number - 1]?.slides;
    if (slider && take) {
      setText(element("slider-label"), `${slider.label} ${take.value}`);
      Object.assign(input("slider"), { max: takes.length - 1, value: takes.indexOf(take), ariaValueText: take.value });
    }
    this.drawButtons();
  }

  drawButtons() {
    const { story, number, hasArrived } = this;
    const onwards = story === STORIES.at(-1) ? "All stories" : "Next story";
    const position = number === 0 ? "Your prediction" : `Step ${number} of ${story.steps.length}`;
    setText(element("story-position"), `Story ${STORIES.indexOf(story) + 1} of ${STORIES.length} · ${position}`);
    setText(element("story-next"), !hasArrived ? "Skip" : this.isAtLastStep ? onwards : "Next");
    Object.assign(element("story-progress"), { max: story.steps.length, value: number });
    setAttribute(element("narration"), "aria-busy", String(!hasArrived));
    element("story-choices").hidden = number > 0;
    element("story-buttons").hidden = number === 0;
  }

  /**
   * Returns the stop if the run is at it.
   * @param {number} time
   */
  onTime(time) {
    const isThere = time === this.stop.time;
    if (isThere && !this.hasArrived) this.arrive();
    element("narration").classList.toggle("past", !isThere);
    return isThere ? this.stop : null;
  }

  /** @param {number} time */
  drawCharts(time) {
    element("rounds").hidden = this.story.chart !== "rounds" || this.number === 0;
    if (this.take && !element("rounds").hidden) drawRounds(this.take, time);
    if (this.take && !element("sweep").hidden) drawSweep(this.takes, this.take);
  }
}
