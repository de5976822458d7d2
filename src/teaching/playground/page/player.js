// The position in the run, the selection, and the playback clock.
//
// A message takes milliseconds and a run takes seconds, so playback is not proportional to simulated
// time: at 1× a typical message is in flight for `FLIGHT_MS`, and long gaps between events are shortened.

import { session } from "./session.js";
import { Signal } from "./signal.js";
import { Trace } from "./trace.js";

/** @import { Cursor, Message } from "./trace.js" */

/**
 * @typedef {{kind: "node", node: number} | {kind: "link", from: number, to: number} | {kind: "message", message: Message}} Selection
 */

const FLIGHT_MS = 900;
/** The longest wait for the next event at 1×, with and without messages in flight. */
const BUSY_GAP_MS = 900, IDLE_GAP_MS = 250;
/** A longer frame, as in a background tab, does not skip ahead. */
const FRAME_MS_MAX = 100;

/**
 * Returns the node, link or message of a new trace that was selected in the previous one.
 * @param {Selection} selection
 * @param {Trace} previous
 * @param {Trace} trace
 * @returns {Selection | null}
 */
function counterpartOf(selection, previous, trace) {
  const find = (/** @type {number} */ endpoint) => trace.endpoints.findIndex(({ name }) => name === previous.name(endpoint));
  if (selection.kind === "node") {
    const node = find(selection.node);
    return node >= 0 && !trace.isClient(node) ? { kind: "node", node } : null;
  }
  if (selection.kind === "link") {
    const from = find(selection.from), to = find(selection.to);
    return from >= 0 && to >= 0 ? { kind: "link", from, to } : null;
  }
  const old = selection.message, from = find(old.from), to = find(old.to);
  const same = trace.messages.filter((it) => it.from === from && it.to === to && it.since === old.since && trace.number(it.sent) === previous.number(old.sent));
  const message = same.find(({ until }) => until === old.until) ?? same[0];
  return message ? { kind: "message", message } : null;
}

class Player {
  /** @type {Trace | null} The latest run; it is kept while the text has errors. */
  trace = null;
  /** @type {Cursor} */
  cursor = { time: 0, event: -1 };
  /** @type {Selection | null} */
  selection = null;
  /** @type {number | "real"} */
  speed = 1;
  playing = false;
  /** Emitted for a new trace, before `moved`. */
  loaded = new Signal();
  /** Emitted when the cursor or `playing` changes. */
  moved = new Signal();
  selected = new Signal();
  #frame = 0;
  #scenario = "";

  /** Follows the session. An edit keeps the time and the selection; another scenario resets them. */
  load() {
    const { run, draft, pauseAt } = session;
    if (!run) return this.pause();
    const previous = this.trace, trace = new Trace(run), isEdit = previous && this.#scenario === draft.name;
    this.selection = isEdit && this.selection ? counterpartOf(this.selection, previous, trace) : null;
    this.trace = trace;
    this.#scenario = draft.name;
    this.playing &&= Boolean(isEdit) && pauseAt === undefined;
    const { time, event } = this.cursor, same = isEdit ? previous.number(event) - trace.events.first : -1;
    this.#place(pauseAt ?? (isEdit ? time : trace.openingTime()));
    // Several events can share the time.
    if (pauseAt === undefined && trace.events.at[same] === time) this.cursor = { time, event: same };
    this.loaded.emit();
    this.moved.emit();
    this.selected.emit();
  }

  /** @param {Selection | null} selection */
  select(selection) {
    this.selection = selection;
    if (selection) this.pause();
    this.selected.emit();
  }

  /**
   * Pauses after all events up to a time.
   * @param {number} time
   */
  seek(time) {
    this.#place(time);
    this.pause();
  }

  /**
   * Pauses just after an event.
   * @param {number} event
   */
  seekEvent(event) {
    if (!this.trace || event < 0 || event >= this.trace.events.n) return;
    this.cursor = { time: this.trace.events.at[event], event };
    this.pause();
  }

  /** @param {1 | -1} direction */
  step(direction) {
    this.seekEvent(this.cursor.event + direction);
  }

  pause() {
    this.playing = false;
    this.moved.emit();
  }

  toggle() {
    if (this.playing || !this.trace) return this.pause();
    if (this.cursor.time >= this.trace.end) this.#place(0);
    this.playing = true;
    cancelAnimationFrame(this.#frame);
    let before = performance.now();
    const tick = () => {
      if (!this.playing || !this.trace) return;
      const now = performance.now();
      this.#advance(this.trace, Math.min(now - before, FRAME_MS_MAX));
      before = now;
      this.playing = this.cursor.time < this.trace.end;
      this.moved.emit();
      this.#frame = requestAnimationFrame(tick);
    };
    tick();
  }

  /** @param {number} time */
  #place(time) {
    if (!this.trace) return;
    const bounded = Math.max(0, Math.min(time, this.trace.end));
    this.cursor = { time: bounded, event: this.trace.viewer.lastAt(bounded) };
  }

  /**
   * @param {Trace} trace
   * @param {number} elapsed Wall-clock milliseconds.
   */
  #advance(trace, elapsed) {
    if (this.speed === "real") return this.#place(this.cursor.time + elapsed * 1e6);
    const { at } = trace.events;
    this.#place(this.cursor.time);
    for (let left = elapsed * this.speed; left > 0 && this.cursor.time < trace.end; ) {
      const { time, event } = this.cursor, next = at[event + 1] ?? trace.end;
      const gapMs = trace.inFlight(this.cursor).length ? BUSY_GAP_MS : IDLE_GAP_MS;
      const rate = Math.max(trace.latency / FLIGHT_MS, (next - (at[event] ?? 0)) / gapMs);
      this.#place(Math.min(next, time + left * rate));
      left -= (next - time) / rate;
    }
  }
}

export const player = new Player();
session.currentTime = () => player.cursor.time;
session.changed.listen(() => player.load());
