// One part of an exercise: the controls of its editable settings or questions, its text, and its result.
//
//   a control ──pending value──edit──▶ the file's text ──editable──▶ controls
//   the text area ───────────────────▶                 └─verify───▶ result

import { messageOf, perform } from "./activity.js";
import { assign, button, fill, html, plural, prose, saveFile, textOf, unquoted } from "./dom.js";
import { inline } from "./exercise_markdown.js";
import { Answer } from "./exercise_work.js";
import { resetControl, showValue } from "./reconcile.js";
import { backend } from "./session.js";
import { controlsOf, toRon } from "./settings.js";

/** @import { Task } from "./activity.js" */
/** @import { Exercise, Part, Question } from "./exercise_work.js" */
/** @import { Diagnostic, Setting } from "./types.js" */

/**
 * @typedef {{mark: string, met: boolean, message: string, run: {text: string, seed: string} | null}} Line
 * @typedef {{outcome: string, score: number, lines: Line[], note: string | null, diagnostics: Diagnostic[]}} Result
 * @typedef {{onEdit: () => void, onResult: () => void, openRun: (file: string, text: string, seed: string) => void}} Host
 */

const ROWS_MAX = 30;

/** @param {Diagnostic} diagnostic */
function diagnosticItem({ message, help, start }) {
  const lines = help.map((line) => html("p", { class: "quiet" }, ...prose(line)));
  return html("li", { class: "error" }, `Line ${start.line}, column ${start.column}: `, ...prose(message), ...lines);
}

/** @param {HTMLTextAreaElement} area */
function fitRows(area) {
  area.rows = Math.min(ROWS_MAX, area.value.split("\n").length + 1);
}

/**
 * Removes the indentation that a value's later lines have from their place in the file.
 * @param {string} value
 */
function dedent(value) {
  const depth = Math.min(...[...value.matchAll(/\n( *)\S/g)].map(([, spaces]) => spaces.length), value.length);
  return value.replaceAll(`\n${" ".repeat(depth)}`, "\n");
}

/** @param {HTMLInputElement} control */
const answerOf = ({ value }) => JSON.stringify(unquoted(value) || "?");

export class PartView {
  /** @type {Result | null} The result for the current text. */
  result = null;
  #controls = html("ul", { class: "plain" });
  #diagnostics = html("ul", { class: "plain problems" });
  #feedback = html("div", { class: "feedback" });
  #area = html("textarea", { class: "code", spellcheck: "false", autocapitalize: "off" });
  #source = html("details", { class: "whole-file" }, html("summary", {}, "The whole file"), this.#area);
  #exercise;
  #host;
  /** The answer that this tab has last stored or shown. */
  #known = "";

  /**
   * @param {Exercise} exercise
   * @param {Part} part
   * @param {Host} host
   */
  constructor(exercise, part, host) {
    const { file, goal, points } = part;
    this.part = part;
    this.answer = new Answer(exercise, file);
    this.#exercise = exercise;
    this.#host = host;
    assign(this.#area, {
      "aria-label": `The text of ${file}`,
      input: () => this.#update({ text: this.#area.value, pending: {} }),
      change: () => perform("Checking the text", (task) => this.render(task)),
    });
    this.element = html(
      "section",
      { class: "part", "data-file": file, "aria-label": file },
      html("div", { class: "heading" }, html("h2", {}, html("code", {}, file)), html("span", { class: "quiet" }, plural(points, "point"))),
      html("p", {}, ...inline(goal)),
      this.#controls, this.#diagnostics, this.#source,
      html(
        "p",
        { class: "bar" },
        exercise.scenarios.includes(file) && button({ "data-run": true, click: () => this.#withText((text) => host.openRun(file, text, "1")) }, "Run in the playground"),
        button({ click: () => this.#withText((text) => saveFile(file, text)) }, "Download"),
        button({ "data-reset": true, click: () => this.#reset() }, "Reset"),
      ),
      this.#feedback,
    );
  }

  /** @param {string} type */
  #request(type) {
    return { type, id: this.#exercise.id, file: this.part.file, text: this.answer.text };
  }

  /** @param {Parameters<Answer["update"]>[0]} change */
  #update(change) {
    this.answer.update(change);
    this.#known = this.#stored();
    this.#host.onEdit();
    this.#show(null);
  }

  #stored() {
    return JSON.stringify([this.answer.text, this.answer.pending]);
  }

  /**
   * Shows what another tab has changed.
   * @param {Task} task
   */
  async refresh(task) {
    if (this.#known === this.#stored()) return;
    this.#show(null);
    await this.render(task);
  }

  #reset() {
    if (!confirm(`Discard your changes to ${this.part.file}?`)) return;
    perform("Resetting", (task) => {
      this.#update({ text: this.#exercise.files[this.part.file], pending: {} });
      return this.render(task);
    });
  }

  /** @param {(text: string) => void} use */
  #withText(use) {
    perform("Applying the changes", async (task) => {
      await this.applyPending(task);
      use(this.answer.text);
    });
  }

  /**
   * Saves a value that is being typed.
   * @param {string} path
   * @param {string} value In scenario syntax.
   */
  #stage(path, value) {
    this.#update({ pending: { ...this.answer.pending, [path]: value } });
  }

  /**
   * @param {string} path
   * @param {string} value In scenario syntax.
   */
  #set(path, value) {
    this.#stage(path, value);
    perform("Applying the change", (task) => this.applyPending(task, path));
  }

  /**
   * Writes the pending values into the text. Throws at one that is malformed, which stays in its control.
   * @param {Task} task
   * @param {string} [only] The path of the one value to write. The user may be typing another.
   */
  async applyPending(task, only) {
    const entries = Object.entries(this.answer.pending).filter(([path]) => path === (only ?? path));
    for (const [path, value] of entries) {
      const before = this.answer.text;
      try {
        const { text } = await backend.request({ ...this.#request("edit"), action: { type: "set", path, value } }, { signal: task.signal });
        // What was typed during the request is newer.
        const pending = Object.fromEntries(Object.entries(this.answer.pending).filter((entry) => entry[0] !== path || entry[1] !== value));
        if (this.answer.text === before) this.#update({ text, pending });
      } catch (cause) {
        task.signal.throwIfAborted();
        document.getElementById(this.#idOf(path))?.setAttribute("aria-invalid", "true");
        // The message quotes the whole value, which may be a handler.
        throw new Error(`${path}: ${messageOf(cause).replace(`\`${value.trim()}\``, "this")}`, { cause });
      }
    }
    if (entries.length > 0) await this.render(task);
  }

  /** @param {string} path */
  #idOf(path) {
    return `answer-${this.part.file}-${path}`;
  }

  /** @param {Task} task */
  async render({ signal }) {
    const request = this.#request("editable");
    /** @type {{settings: Setting[], diagnostics: Diagnostic[]}} */
    const { settings, diagnostics } = await backend.request(request, { signal });
    // Whatever has changed the text meanwhile renders it again.
    if (request.text !== this.answer.text) return;
    this.#known = this.#stored();
    showValue(this.#area, this.answer.text, { replacesTyping: true });
    fitRows(this.#area);
    // After a syntax error there are no controls, and only the text can be corrected.
    this.#source.open ||= settings.length === 0;
    const items = settings.map((saved) => {
      const setting = { ...saved, value: this.answer.pending[saved.path] ?? dedent(saved.value) };
      const question = this.part.questions.find(({ field }) => field === setting.path);
      return question ? this.#questionItem(question, setting.value) : this.#settingItem(setting);
    });
    fill(this.#controls, ...items);
    // Each input is stored at once, so no control holds anything newer.
    this.#controls.querySelectorAll("input, select, textarea").forEach(resetControl);
    fill(this.#diagnostics, ...diagnostics.map(diagnosticItem));
  }

  /** @param {Setting} setting */
  #settingItem(setting) {
    const { path, description, value, choices } = setting;
    const [control] = controlsOf(setting, (_, typed) => this.#set(path, typed));
    const meaning = choices?.find(({ name }) => name === /\w+/.exec(value)?.[0])?.description ?? "";
    assign(control, { id: this.#idOf(path), "data-path": path });
    if (!control.matches("select, [type=checkbox]")) assign(control, { input: ({ target }) => this.#stage(path, toRon(setting, target.value)) });
    if (control instanceof HTMLTextAreaElement) fitRows(assign(control, { class: "code" }));
    return html(
      "li",
      { class: "entry setting" },
      html("label", { for: control.id }, html("code", {}, path)),
      control,
      html("p", { class: "quiet" }, ...inline(`${description} ${meaning}`.trim())),
    );
  }

  /**
   * @param {Question} question
   * @param {string} written
   */
  #questionItem({ field, asks, choices }, written) {
    const value = textOf(written), id = this.#idOf(field);
    const change = (/** @type {{target: HTMLInputElement}} */ { target }) => this.#set(field, answerOf(target));
    const input = (/** @type {{target: HTMLInputElement}} */ { target }) => this.#stage(field, answerOf(target));
    const radio = (/** @type {string} */ choice) => html(
      "label",
      {},
      html("input", { type: "radio", id: `${id}-${choice}`, name: id, value: choice, checked: choice.toLowerCase() === value.toLowerCase(), change }),
      choice,
    );
    const controls = choices.length > 0 ? choices.map(radio) : [html("input", { type: "text", id, value: value === "?" ? "" : value, "aria-label": field, autocomplete: "off", input, change })];
    return html("li", { class: "entry" }, html("fieldset", { "data-path": field }, html("legend", {}, ...inline(asks)), ...controls));
  }

  /** @param {Task} task */
  async verify({ signal, progress }) {
    const request = this.#request("verify"), label = `Verifying ${this.part.file}`;
    const onProgress = ({ done = 0, total = 0 }) => progress(`${label}: ${plural(done, "run")}`, done, total);
    this.#show(null);
    progress(label);
    const result = await backend.request(request, { signal, onProgress });
    if (request.text === this.answer.text && Object.keys(this.answer.pending).length === 0) this.#show(result);
  }

  /** @param {Line} line */
  #lineItem({ mark, met, message, run }) {
    const open = run && button({ class: "link", "data-seed": run.seed, click: () => this.#host.openRun(this.part.file, run.text, run.seed) }, `Open seed ${run.seed}`);
    return html("li", { class: met ? "met" : "unmet" }, html("span", { class: "mark" }, mark), html("div", {}, html("span", { class: "claim" }, ...prose(message)), " ", open));
  }

  /** @param {Result | null} result */
  #show(result) {
    this.result = result;
    assign(this.#feedback, { "data-outcome": result?.outcome });
    fill(this.#feedback, ...(result ? [
      html("h3", {}, `${result.outcome}: ${result.score} of ${plural(this.part.points, "point")}`),
      html("ul", { class: "plain" }, ...result.lines.map((line) => this.#lineItem(line))),
      html("ul", { class: "plain problems" }, ...result.diagnostics.map(diagnosticItem)),
      result.note && html("p", { class: "quiet" }, ...prose(result.note)),
    ] : []));
    this.#host.onResult();
  }
}
