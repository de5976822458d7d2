// A student's work on one exercise. Every change is saved in the browser's local storage.

import { notify } from "./activity.js";

/**
 * @typedef {object} Question
 * @property {string} field
 * @property {string} asks
 * @property {string[]} choices Empty for a seed or a measurement.
 *
 * @typedef {{file: string, goal: string, points: number, fence: string[], questions: Question[]}} Part
 *
 * @typedef {object} Exercise
 * @property {string} id
 * @property {number} number
 * @property {string} level
 * @property {number} minutes
 * @property {Record<string, string>} files The task and the starter files, by name.
 * @property {string[]} scenarios The names of the files that can be run.
 * @property {Part[]} parts
 * @property {string[]} hints
 * @property {string} debrief
 */

const PREFIX = "splitbrain.exercise.";

/** @type {Map<string, string>} What the browser refused to store. It lasts until the page is closed. */
const unsaved = new Map();

/** @param {string} key */
export function recall(key) {
  try {
    return JSON.parse(unsaved.get(key) ?? localStorage.getItem(PREFIX + key) ?? "null");
  } catch {
    return null;
  }
}

/**
 * @param {string} key
 * @param {unknown} value
 */
export function store(key, value) {
  const text = JSON.stringify(value);
  try {
    localStorage.setItem(PREFIX + key, text);
    unsaved.delete(key);
  } catch {
    unsaved.set(key, text);
    notify("This browser does not store your work. Download your files before you leave the page.", "error");
  }
}

/**
 * Calls a function whenever another tab has changed the work.
 * @param {() => void} listener
 */
export function onChangeElsewhere(listener) {
  addEventListener("storage", ({ key }) => {
    if (key === null || key.startsWith(PREFIX)) listener();
  });
}

/** One editable file. It keeps no copy of its own, which would overwrite the changes of another tab. */
export class Answer {
  #key;
  #starter;

  /**
   * @param {Exercise} exercise
   * @param {string} file
   */
  constructor(exercise, file) {
    this.#key = `${exercise.id}/${file}`;
    this.#starter = exercise.files[file];
  }

  /** @returns {string} */
  get text() {
    const text = recall(this.#key)?.text;
    return typeof text === "string" ? text : this.#starter;
  }

  /** @returns {Record<string, string>} By path, the typed values that are not yet in the text, such as an unbalanced list. */
  get pending() {
    return { ...recall(this.#key)?.pending };
  }

  /** @param {{text?: string, pending?: Record<string, string>}} change */
  update(change) {
    store(this.#key, { text: this.text, pending: this.pending, ...change });
  }
}
