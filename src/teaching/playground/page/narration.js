// The steps that the page tells: those of the run's story, or of a key that the user follows.
//
//   run.failure ──┬──▶ steps ──go──▶ the player's cursor
//   follow(key) ──┘      └──◀ the last step before the cursor is the current one
//
// A story ends with its violation, as one more step. The summary states it in full.

import { perform } from "./activity.js";
import { player } from "./player.js";
import { backend, session, subjectOf } from "./session.js";
import { Signal } from "./signal.js";

/** @import { Task } from "./activity.js" */
/** @import { Key } from "./fragment.js" */
/** @import { Cursor } from "./trace.js" */
/** @import { Followed, Run, Step } from "./types.js" */

/** How long a step is shown while the story plays. */
const STEP_MS = 2500;

/**
 * @param {Run | null} run
 * @returns {Step[]}
 */
function storySteps(run) {
  if (!run?.failure) return [];
  const { property, steps } = run.failure;
  const citations = run.verdicts.find((verdict) => verdict.property === property)?.citations ?? [], cited = citations.at(-1);
  const at = Math.max(cited?.at ?? run.page.about.end, steps.at(-1)?.at ?? 0);
  const nodes = run.page.ends.flatMap(({ name }, node) => (name === cited?.node ? [node] : []));
  const event = cited?.at === at ? cited.event : null;
  return [...steps, { at, until: null, event, nodes, request: null, kind: "violation", colour: "red", text: `${property} is violated` }];
}

class Narration {
  /** @type {Step[]} In the order of time. */
  steps = [];
  /** @type {Followed | null} */
  followed = null;
  /** The current step, or -1 before the first. */
  index = -1;
  /** Whether the cursor is at the current step, and not past it. */
  isAtStep = false;
  playing = false;
  /** Emitted for new steps, before `moved`. */
  loaded = new Signal();
  moved = new Signal();
  /** Emitted when the page turns to the start of the steps, which an edit never does. */
  opened = new Signal();
  /** @type {{index: number, cursor: Cursor | null}} Several steps can share an event. */
  #chosen = { index: -1, cursor: null };
  #timer = 0;
  #subject = { name: "", seed: "", text: "" };

  /** Follows the session. Another scenario or seed opens on its story, and an edit keeps the cursor. */
  load() {
    const { name, seed, text } = session.draft, before = this.#subject;
    const isOther = name !== before.name || seed !== before.seed;
    this.#subject = { name, seed, text };
    if (!isOther && text === before.text && session.run && this.steps.length > 0) return;
    this.#tell(null);
    if (isOther) this.open();
  }

  /** Shows the first step. */
  open() {
    this.opened.emit();
    this.go(0);
  }

  /**
   * Tells the steps of a key, from the one at the cursor.
   * @param {string} key As `FIELD=VALUE`.
   */
  follow(key) {
    return perform(`Following ${key}`, (task) => this.followFrom({ key, near: Math.floor(player.cursor.time) }, task));
  }

  /**
   * @param {Key} followed
   * @param {Task} task
   */
  async followFrom({ key, near }, { signal }) {
    const request = { type: "follow", ...subjectOf(session.draft), key, at: near };
    this.#tell({ key, near, ...(await backend.request(request, { signal })) });
  }

  /** Returns to the run's story, and keeps the cursor. */
  unfollow() {
    this.#tell(null);
  }

  /**
   * Moves the cursor to a step. In a long run, it first loads the events there.
   * @param {number} index
   */
  go(index) {
    const step = this.steps[index], { trace } = player;
    if (!step || !trace) return;
    this.#stop();
    this.#seek(index);
    const { first, n } = trace.events;
    if (step.event === null || (first <= step.event && step.event < first + n)) return;
    perform("Simulating", async (task) => {
      await session.detailFrom(Math.max(0, step.at - trace.latency), task);
      if (this.steps[index] === step) this.#seek(index);
    });
  }

  /** Goes to the last step before the cursor. */
  back() {
    this.go(this.isAtStep ? this.index - 1 : this.index);
  }

  /** Plays the steps one by one, or stops. */
  toggle() {
    if (!this.playing) return this.#play(this.index < 0 || this.index === this.steps.length - 1 ? 0 : this.index + 1);
    this.#stop();
    this.moved.emit();
  }

  /** Finds the step at the cursor. */
  track() {
    const { cursor, trace } = player, chosen = this.#chosen;
    if (chosen.cursor === cursor) {
      [this.index, this.isAtStep] = [chosen.index, true];
    } else {
      this.#stop();
      const event = trace?.number(cursor.event) ?? 0;
      const hasHappened = (/** @type {Step} */ step) => step.at < cursor.time || (step.at === cursor.time && (step.event ?? 0) <= event);
      this.index = this.steps.map(hasHappened).lastIndexOf(true);
      this.isAtStep = this.steps[this.index]?.at === cursor.time;
    }
    this.moved.emit();
  }

  /** Returns the current step's own nodes, and those that its caption names. */
  involved() {
    const step = this.steps[this.index], { trace, cursor } = player;
    if (!step || !trace || cursor.time > (step.until ?? step.at)) return [];
    const words = new Set(step.text.split(/[\s,;:()]+/));
    return trace.endpoints.slice(0, trace.nodes).flatMap(({ name }, node) => (step.nodes.includes(node) || words.has(name) ? [node] : []));
  }

  /**
   * Returns whether the steps are about a key.
   * @param {string} key
   */
  tells(key) {
    const keys = this.followed ? [this.followed.key] : session.run?.failure?.keys ?? [];
    return keys.includes(key) || this.steps.some(({ request }) => key === `request=${request}`);
  }

  /**
   * Returns the text in a step's disc.
   * @param {number} index
   */
  markOf(index) {
    return this.steps[index].kind === "violation" ? "✗" : String(index + 1);
  }

  /**
   * Returns the classes of a step's disc: its kind, and its colour in the pictures.
   * @param {number} index
   */
  classOf(index) {
    const { kind, colour } = this.steps[index];
    return `is-${kind} is-${colour}`;
  }

  /** @param {Followed | null} followed */
  #tell(followed) {
    this.followed = followed;
    this.steps = followed?.steps ?? storySteps(session.run);
    this.#chosen = { index: -1, cursor: null };
    this.loaded.emit();
    this.track();
  }

  /** @param {number} index */
  #seek(index) {
    const { at, event } = this.steps[index], events = player.trace?.events;
    const offset = (event ?? -1) - (events?.first ?? 0);
    if (events?.at[offset] === at) player.seekEvent(offset);
    else player.seek(at);
    this.#chosen = { index, cursor: player.cursor };
    this.track();
  }

  /** @param {number} index */
  #play(index) {
    this.go(index);
    this.playing = index < this.steps.length - 1;
    if (this.playing) this.#timer = setTimeout(() => this.#play(index + 1), STEP_MS);
    this.moved.emit();
  }

  #stop() {
    clearTimeout(this.#timer);
    this.playing = false;
  }
}

export const narration = new Narration();
session.changed.listen(() => narration.load());
player.moved.listen(() => narration.track());
