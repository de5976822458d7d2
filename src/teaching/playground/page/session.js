// The scenario being edited, its latest run, and the undo history.
//
//   action ──edit──▶ text ──run──▶ Run ──▶ `changed` ──▶ views and panels
//
// The methods that take a `Task` are called inside `perform`, which runs one command at a time.

import { connect } from "./backend.js";
import { Signal } from "./signal.js";

/** @import { Task } from "./activity.js" */
/** @import { Action, Diagnostic, Draft, Run, RunResponse } from "./types.js" */

/** The number of events that a run has in detail, as in a report. */
const DETAILED_EVENTS_MAX = 50_000;
const HISTORY_MAX = 200;

export const backend = connect();

/**
 * Returns a scenario's name without its folder, in characters that are safe in a file name and a command.
 * @param {Draft} draft
 */
export const stemOf = (draft) => draft.name.replace(/^.*\//, "").replace(/^[-.]|[^\p{L}\p{N}_.-]/gu, "_").slice(0, 80) || "scenario";

/**
 * Returns the fields that identify a run in a request.
 * @param {Draft} draft
 */
export const subjectOf = (draft) => ({ name: stemOf(draft), text: draft.text, seed: draft.seed });

class Session {
  /** @type {Draft} */
  draft = { name: "", text: "", seed: "1", shipped: false };
  /** @type {Diagnostic[]} */
  diagnostics = [];
  /** The number of diagnostics that the back end left out. */
  omitted = 0;
  /** @type {Draft | null} A newer draft, whose run has not finished. */
  proposed = null;
  /** @type {Run | null} The run of `draft`; null if it has errors or did not finish. */
  run = null;
  /** @type {number | undefined} The time at which the latest edit asks to pause. */
  pauseAt;
  /** Returns the time that the page shows. The player provides it. */
  currentTime = () => 0;
  /** @type {Draft[]} */
  past = [];
  /** @type {Draft[]} */
  future = [];
  changed = new Signal();
  proposalChanged = new Signal();
  #wasTyped = false;

  /** @param {Draft | null} draft */
  propose(draft) {
    this.proposed = draft;
    this.proposalChanged.emit();
  }

  /**
   * Makes `draft` current, even if it does not run, so that its text can be corrected.
   * @param {Draft} draft
   * @param {Task} task
   */
  async open(draft, task) {
    this.#remember();
    await this.#show(draft, task);
  }

  /**
   * Takes the editor's text. Consecutive typing is one undo step.
   * @param {string} text
   * @param {Task} task
   */
  async type(text, task) {
    if (text === this.draft.text) return this.propose(null);
    if (!this.#wasTyped) this.#remember();
    this.#wasTyped = true;
    await this.#show({ ...this.draft, text, shipped: false }, task);
  }

  /**
   * Applies edits as one undo step. Throws, and changes nothing, if the result does not run.
   * Returns the back end's notes on what else it has changed.
   * @param {Action[]} actions
   * @param {Task} task
   * @param {number} [pauseAt] The time at which to show the new run, instead of the current one.
   */
  async edit(actions, task, pauseAt) {
    let draft = this.draft;
    const notes = [];
    for (const action of actions) {
      const { text, note } = await backend.request({ type: "edit", ...subjectOf(draft), action }, { signal: task.signal });
      draft = { ...draft, text, shipped: false };
      if (note) notes.push(note);
    }
    this.propose(draft);
    try {
      const response = await this.#simulate(draft, task, pauseAt);
      const error = response.diagnostics.find(({ severity }) => severity === "error");
      if (error) throw new Error([error.message, ...error.help].join("\n"));
      this.#remember();
      this.#accept(draft, response, pauseAt);
      return notes;
    } catch (error) {
      this.propose(null);
      throw error;
    }
  }

  /**
   * Repeats the run with its detailed events starting at a time.
   * @param {number} time
   * @param {Task} task
   */
  async detailFrom(time, task) {
    const draft = { ...this.draft, from: Math.floor(time) };
    this.#accept(draft, await this.#simulate(draft, task));
  }

  /** @param {Task} task */
  undo(task) {
    return this.#move(this.past, this.future, task);
  }

  /** @param {Task} task */
  redo(task) {
    return this.#move(this.future, this.past, task);
  }

  /**
   * @param {Draft[]} from
   * @param {Draft[]} to
   * @param {Task} task
   */
  async #move(from, to, task) {
    let draft = from.pop();
    // The text area has undone that typing itself.
    if (this.#wasTyped && draft?.text === this.draft.text) draft = from.pop();
    if (!draft) return;
    to.push(this.draft);
    this.#wasTyped = false;
    await this.#show(draft, task);
  }

  #remember() {
    if (this.draft.name) this.past = [...this.past, this.draft].slice(-HISTORY_MAX);
    this.future = [];
    this.#wasTyped = false;
  }

  /**
   * @param {Draft} draft
   * @param {Task} task
   */
  async #show(draft, task) {
    /** @type {RunResponse} */
    let response = { diagnostics: [], omitted: 0, run: null };
    this.propose(draft);
    try {
      response = await this.#simulate(draft, task);
    } finally {
      this.#accept(draft, response);
    }
  }

  /**
   * @param {Draft} draft
   * @param {RunResponse} response
   * @param {number} [pauseAt]
   */
  #accept(draft, { diagnostics, omitted, run }, pauseAt) {
    Object.assign(this, { draft, diagnostics, omitted, run, pauseAt, proposed: null });
    this.changed.emit();
  }

  /**
   * Runs a draft. An edit keeps the time, so its response can bring the cards, and the picture is drawn once.
   * @param {Draft} draft
   * @param {Task} task
   * @returns {Promise<RunResponse>}
   */
  #simulate(draft, { signal }, time = this.currentTime()) {
    const request = { type: "run", ...subjectOf(draft), detailed_events: DETAILED_EVENTS_MAX, from: draft.from };
    return backend.request({ ...request, cards_at: draft.name === this.draft.name ? Math.floor(time) : undefined }, { signal });
  }
}

export const session = new Session();
